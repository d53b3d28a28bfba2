//! Starts, supervises and replaces the keeper's worker.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use longhaul_core::log::OrLog;

use super::request_forwarding::PendingRequest;
use super::{AgentDaemon, LeaseTime, SLOW_STEP_TIMEOUT};
use crate::process_control::{ProcessHandle, close_all_but, fork_off, outlast_signals, set_name};
use crate::protocol::{HeartbeatMessage, Response};
use crate::supervised_process::SupervisedProcess;

impl AgentDaemon<'_> {
    /// Starts a worker, and registers it with the watchdog before it gets any request.
    pub(super) fn start_worker(&mut self) -> io::Result<()> {
        let (local, remote) = UnixStream::pair()?;
        let kept = [remote.as_raw_fd(), self.listener.as_raw_fd()];
        let host = &mut *self.host;
        let pid = fork_off(move || {
            close_all_but(&kept);
            set_name("lh-worker");
            outlast_signals();
            host.work(remote)
        })?;
        let process = ProcessHandle::open(pid)?;
        if let Some(watchdog) = &self.watchdog {
            watchdog.watch(&process);
        }
        let start = self.hang_timeout.max(SLOW_STEP_TIMEOUT);
        self.worker = Some(SupervisedProcess::new(process, local, start, self.now())?);
        Ok(())
    }

    /// Handles the worker's responses, and detects its exit.
    pub(super) fn serve_worker(&mut self) {
        let now = self.now();
        let Some(worker) = &mut self.worker else {
            return;
        };
        let (lines, has_ended) = worker.read(now, self.hang_timeout);
        for line in lines {
            if HeartbeatMessage::read(&line).is_none() {
                self.handle_response(&line, now);
            }
        }
        if has_ended {
            self.lose_worker(None);
        }
    }

    /// Pings a worker that has been silent for a while, and replaces one that does not respond.
    pub(super) fn watch_worker(&mut self, now: LeaseTime) {
        let Some(worker) = &mut self.worker else {
            return;
        };
        if worker.process.ends_within(Duration::ZERO) {
            // Handle the worker's remaining responses first.
            self.serve_worker();
            return self.lose_worker(None);
        }
        if worker.hangs(now, self.next_request) {
            let since = worker.heartbeat.silence(now);
            self.reconciler.replay_stalled(since);
            self.lose_worker(Some("it did not respond within the lease timeout"));
        }
    }

    /// Clears the node when the worker has failed to do so. The worker is killed first, as its
    /// delay line may hold packets.
    pub(super) fn clear_without_worker(&mut self) {
        if let Some(worker) = self.worker.take() {
            let _ = worker.process.end(Duration::ZERO);
        }
        self.notify_watchdog(self.hang_timeout.max(SLOW_STEP_TIMEOUT));
        self.host.sweep().or_log("cannot clear the node");
        for request in std::mem::take(&mut self.pending).into_values() {
            self.fail(
                request,
                "the agent's subprocess was stopped during this request",
            );
        }
    }

    /// Replaces the worker: clears the node, fails pending requests, and schedules reapplying the
    /// desired delays. `why` is `None` if the worker has exited by itself.
    pub(super) fn lose_worker(&mut self, why: Option<&str>) {
        let Some(worker) = self.worker.take() else {
            return;
        };
        let end = worker.process.end(if why.is_some() {
            Duration::ZERO
        } else {
            Duration::from_secs(1)
        });
        let reason = match why {
            Some(why) => format!("the agent's subprocess was restarted: {why}"),
            None => format!("the agent's subprocess {end}"),
        };
        self.notify_watchdog(self.hang_timeout.max(SLOW_STEP_TIMEOUT));
        let swept = self.host.sweep().map_err(anyhow::Error::from);
        let pending = std::mem::take(&mut self.pending);
        for (session, id) in pending
            .values()
            .filter_map(|request| request.session().zip(request.id()))
        {
            let message = format!("{}: {reason} during this request", self.config.interface);
            self.answer(session, id, Response::Failed(message.into()));
        }
        let clearing = pending
            .values()
            .any(|request| *request == PendingRequest::Clear);
        let was_reapplying = pending
            .values()
            .any(|request| *request == PendingRequest::Reapply);
        if clearing {
            self.reconciler.cleared();
        }
        let started = self.start_worker().map_err(anyhow::Error::from);
        self.reconciler
            .lost(reason, &swept.and(started), was_reapplying);
        self.notify_watchdog(self.hang_timeout);
        let ended: Vec<u64> = self.sessions.keys().copied().collect();
        for session in ended {
            self.close_if_answered(session);
        }
    }
}
