//! The keeper: the one process on a host that owns the delays of an interface.
//!
//! It admits sessions, tracks their leases and supervises the worker, and is itself supervised by a
//! watchdog.
//!
//! ```text
//! front (one per session) ──lock───► keeper ──requests, beats──► worker (traffic control, delay line, prober)
//!                                      ▲  └──beats──► watchdog
//!                                      └──── kills and clears when the keeper hangs or dies ────┘
//! ```
//!
//! Keeper, watchdog and worker all hold the lock on the interface. Whichever of them has to clear
//! the node, no other keeper can start before it is done.

mod change_lock;
mod member_state;
mod reconciler;
mod request_forwarding;
mod saved_replay;
mod sessions;
mod watchdog;
mod worker_supervision;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use nix::poll::{PollFd, PollFlags};

use self::change_lock::NodeChangeLock;
use self::reconciler::Reconciler;
use self::request_forwarding::PendingRequest;
use self::sessions::Session;
use self::watchdog::WatchdogProcess;
use super::hold_request::DelayHolder;
use super::lease::{LeaseTable, LeaseTime};
use super::process_control::ready;
use super::request_failure::RequestFailure;
use super::supervised_process::SupervisedProcess;
use crate::host_protocol::HostSettings;
use crate::kernel_node::RuleTimer;
use longhaul_core::units::Delay;
use longhaul_shaping::Row;
use longhaul_tc::TcError;

/// An error from removing all longhaul state from a node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CleanupError {
    #[error(transparent)]
    Tc(#[from] TcError),
    /// Descriptions of the objects that could not be removed.
    #[error("{}", .0.join("; "))]
    Stuck(Vec<String>),
}

/// The kernel operations that a keeper needs.
pub(crate) trait HostKernel {
    /// Probes the kernel in advance, which is the slow part of [`prepare`](Self::prepare).
    fn probe_early(&mut self) {}
    /// Returns the settings that each new worker starts with.
    fn settings(&mut self) -> &mut HostSettings;

    /// Returns the ends of rules that each new worker starts with.
    fn timer(&mut self) -> &mut RuleTimer;

    /// Probes the kernel's capabilities, then drops the privileges that are no longer needed.
    fn prepare(&mut self) -> anyhow::Result<()>;
    /// Serves requests on `stream` until it closes, and returns an exit code. Runs in the worker
    /// process.
    fn work(&mut self, stream: UnixStream) -> i32;
    /// Removes all longhaul state, even if it is inconsistent or the interface is gone.
    fn sweep(&mut self) -> Result<(), CleanupError>;
    /// Impairs the interfaces of a keeper with these `settings` while the callback `meanwhile`
    /// runs. The callback receives the longest delay in `row`.
    fn stand_in(
        &mut self,
        row: &Row,
        settings: &HostSettings,
        meanwhile: &mut dyn FnMut(Delay),
    ) -> Result<(), TcError>;
    /// Removes the leftovers of a process that was killed during [`stand_in`](Self::stand_in).
    fn tidy(&mut self, settings: &HostSettings) -> Result<(), TcError>;
    /// Returns the interface's index, or `None` if it does not exist.
    fn index(&mut self) -> Option<u32>;
    /// Returns a descriptor that is readable when any interface changes, if that can be monitored.
    fn events(&self) -> Option<BorrowedFd<'_>>;
    /// Reads the pending interface changes, and returns `true` if they affect the delays.
    fn changed(&mut self) -> bool;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DaemonConfig {
    pub interface: String,
    pub testbed: String,
    /// The lease that a session asks for when it joins. A new keeper also uses it as the timeout
    /// for detecting a hung process until the first session joins.
    pub lease: Duration,
    /// True if delays that outlive their session are dropped when the interface disappears. A
    /// container never gets the same interface back, and the keeper would keep its old namespace
    /// alive.
    pub ends_with_interface: bool,
}

/// The state of the keeper's single-threaded event loop.
///
/// The watchdog starts before the worker, and learns of each worker before that gets a request. If
/// a worker is lost, the keeper clears the node, fails the requests in `pending`, and lets a new
/// worker restore the desired state in `reconciler`.
///
/// `lock` and `holds` refer only to open sessions, whereas a detached lease outlives its session.
/// When no lease remains, the keeper clears the node and exits, unless a session joins meanwhile.
pub(crate) struct AgentDaemon<'a> {
    config: DaemonConfig,
    user: String,
    /// The keeper's start time in RFC 3339 format.
    started_at: String,
    /// The origin of every `LeaseTime`.
    epoch: Instant,
    host: &'a mut dyn HostKernel,
    listener: UnixListener,
    /// True from a failed `accept` until a session closes. The listener is not polled meanwhile.
    is_out_of_files: bool,
    sessions: BTreeMap<u64, Session>,
    next_session: u64,
    leases: LeaseTable,
    /// The session that has the exclusive right to change the node, if any.
    lock: Option<NodeChangeLock>,
    /// The sessions that have marked the node as in use, and since when. All have the same token.
    holds: BTreeMap<u64, (DelayHolder, SystemTime)>,
    /// Timeout for detecting a hung process: the shortest lease of any open session.
    hang_timeout: Duration,
    worker: Option<SupervisedProcess>,
    watchdog: Option<WatchdogProcess>,
    /// The requests that the worker has yet to answer, by the keeper's request ID.
    pending: BTreeMap<u64, PendingRequest>,
    next_request: u64,
    reconciler: Reconciler,
    /// The reason for a requested shutdown, which happens even if leases are still active.
    shutdown_reason: Option<RequestFailure>,
}

#[derive(Clone, Copy)]
enum PollSource {
    Listener,
    Session(u64),
    Worker,
    Watchdog,
    Events,
}

impl<'a> AgentDaemon<'a> {
    /// Starts the watchdog and then a worker. The watchdog must exist before there is anything to
    /// clear.
    pub(crate) fn start(
        config: DaemonConfig,
        listener: UnixListener,
        host: &'a mut dyn HostKernel,
    ) -> anyhow::Result<Self> {
        listener
            .set_nonblocking(true)
            .context("cannot set up the agent's socket")?;
        let hang_timeout = config.lease;
        let mut keeper = Self {
            user: super::interface_lock::user_name(nix::unistd::Uid::effective()),
            started_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            config,
            epoch: Instant::now(),
            host,
            listener,
            is_out_of_files: false,
            sessions: BTreeMap::new(),
            next_session: 0,
            leases: LeaseTable::default(),
            lock: None,
            holds: BTreeMap::new(),
            hang_timeout,
            worker: None,
            watchdog: None,
            pending: BTreeMap::new(),
            next_request: 0,
            reconciler: Reconciler::default(),
            shutdown_reason: None,
        };
        keeper.hang_timeout = hang_timeout.max(SLOW_STEP_TIMEOUT);
        keeper
            .monitor_watchdog(keeper.now())
            .context("cannot start the agent's watchdog process")?;
        keeper
            .host
            .prepare()
            .context("cannot initialise the agent daemon")?;
        keeper.reconciler.interface_index = keeper.host.index();
        keeper
            .start_worker()
            .context("cannot start the agent's subprocess")?;
        // Give the starting process time to open a session.
        keeper
            .leases
            .join(FIRST_SESSION, keeper.hang_timeout, keeper.now());
        keeper.hang_timeout = hang_timeout;
        keeper.notify_watchdog(hang_timeout);
        Ok(keeper)
    }

    /// Runs the event loop until all leases have ended and the node has been cleared.
    pub(crate) fn run(&mut self) -> anyhow::Result<()> {
        loop {
            for source in self.wait().context("cannot wait for events")? {
                match source {
                    PollSource::Listener => self.accept(),
                    PollSource::Session(session) => self.serve_session(session),
                    PollSource::Worker => self.serve_worker(),
                    PollSource::Watchdog => {}
                    PollSource::Events => self.reconciler.needs_check |= self.host.changed(),
                }
            }
            let now = self.now();
            self.expire(now);
            self.monitor_watchdog(now)
                .context("cannot restart the agent's watchdog process")?;
            self.watch_worker(now);
            self.reconcile(now);
            if self.settle(now) {
                self.end();
                return Ok(());
            }
        }
    }

    /// Tells the watchdog the maximum time until the next heartbeat.
    fn notify_watchdog(&self, limit: Duration) {
        if let Some(watchdog) = &self.watchdog {
            watchdog.beat(limit);
        }
    }

    fn now(&self) -> LeaseTime {
        self.epoch.elapsed()
    }

    fn wait(&mut self) -> io::Result<Vec<PollSource>> {
        let now = self.now();
        let until = self.next(now);
        let mut accepts = PollFlags::empty();
        accepts.set(PollFlags::POLLIN, !self.is_out_of_files);
        let mut files = vec![(
            PollSource::Listener,
            PollFd::new(self.listener.as_fd(), accepts),
        )];
        for (number, session) in &self.sessions {
            files.push((
                PollSource::Session(*number),
                session.lines.poll_fd(!session.is_input_closed),
            ));
        }
        if let Some(worker) = &self.worker {
            files.push((PollSource::Worker, worker.lines.poll_fd(true)));
            files.push((PollSource::Worker, worker.process.poll_fd()));
        }
        if let Some(watchdog) = &self.watchdog {
            files.push((PollSource::Watchdog, watchdog.poll_fd()));
            files.push((PollSource::Watchdog, watchdog.process.poll_fd()));
        }
        if let Some(events) = self.host.events() {
            files.push((PollSource::Events, PollFd::new(events, PollFlags::POLLIN)));
        }
        ready(files, until.saturating_sub(now))
    }

    /// Returns the time at which the event loop must wake up if no event occurs earlier.
    fn next(&mut self, now: LeaseTime) -> LeaseTime {
        let watched = self
            .worker
            .as_mut()
            .map(|worker| &mut worker.heartbeat)
            .into_iter()
            .chain(
                self.watchdog
                    .as_mut()
                    .map(|watchdog| &mut watchdog.heartbeat),
            );
        let beats = watched.map(|heartbeat| match heartbeat.check(now) {
            super::heartbeat::HeartbeatStatus::Fine(until) => until,
            _ => now,
        });
        beats
            .chain(self.leases.next())
            .chain(self.reconciler.retry_at)
            .min()
            .unwrap_or(now + self.hang_timeout)
    }

    /// Stops the worker and the watchdog, and closes the sessions. The node is already clear.
    fn end(&mut self) {
        if let Some(worker) = self.worker.take() {
            // The worker exits when its input closes, and is killed otherwise.
            drop(worker.lines);
            worker.process.end(self.hang_timeout);
        }
        if let Some(watchdog) = self.watchdog.take() {
            watchdog.shut_down();
        }
        for number in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.send_close(number, &"".into());
        }
    }
}

/// The watchdog's heartbeat timeout while the keeper starts up or clears a node that has no worker.
/// These steps are slow, so the timeout does not depend on the lease.
const SLOW_STEP_TIMEOUT: Duration = Duration::from_secs(20);

/// Placeholder session ID whose lease keeps the keeper alive until the first session connects.
const FIRST_SESSION: u64 = 0;
