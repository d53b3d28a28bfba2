//! Holds the first process of a starting container until its delays are in place.
//!
//! A container runtime forks that process, sets up its network, and only then lets it execute the
//! container's program. In between, the gate attaches to it with `PTRACE_O_TRACEEXEC`, so the
//! kernel stops it before the program's first instruction. The engine sees a running container and
//! answers questions about it, and neither the image nor the container's configuration is changed.
//!
//! Commands of `exec` are held in the same way until then.
//!
//! The gate may lose the race for a process, or lack the permission to attach, and a container's
//! kernel answers its peers regardless. The [guard](super::guard) covers these cases. If this
//! process dies, the kernel lets all held processes continue.
#![allow(unsafe_code)] // `nix` cannot pass on real-time signals, which runtimes use.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::ptrace::{self, Options};
use nix::sys::signal::SigSet;
use nix::unistd::Pid;
use procfs::{Current, LoadAverage};

use longhaul_agent_client::engine::inspect::Container;
use longhaul_agent_client::engine::procfs::container_ids;

use longhaul_core::processes::{self};

/// Environment variable that, when set to `no`, disables pausing containers at startup.
const VARIABLE: &str = "LONGHAUL_HOLD_STARTS";

/// Interval between scans for new container processes. Runtimes take tens of milliseconds between
/// fork and exec.
const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// Maximum time for which a starting container is paused.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of new PIDs to probe one by one; beyond it, `/proc` is listed instead.
const MAX_PROBED: u32 = 2_000;

/// `PF_FORKNOEXEC` of `linux/sched.h`: the process has not executed a program since its fork.
const FORKED_ONLY: u32 = 0x40;

#[derive(Debug, Default)]
struct GateState {
    /// IDs of the containers to pause at startup.
    watched: BTreeSet<String>,
    /// The stopped processes, each with the ID of its container.
    held: BTreeMap<u32, String>,
    /// The init PID of the last admitted run of each container.
    admitted: BTreeMap<String, u32>,
}

impl GateState {
    fn is_admitted(&self, id: &str) -> bool {
        // A zombie has left its namespaces.
        self.admitted
            .get(id)
            .is_some_and(|pid| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok())
    }
}

fn is_enabled() -> bool {
    std::env::var(VARIABLE).as_deref() != Ok("no")
}

/// Returns the cure for a container whose program ran before it had its delays.
pub(super) fn advice() -> &'static str {
    if is_enabled() {
        "let the program wait a second before it uses the network"
    } else {
        "unset LONGHAUL_HOLD_STARTS, so that starting containers are paused until their delays \
         are in place"
    }
}

/// Pauses starting containers until their delays are in place. Dropping the last clone resumes all
/// paused processes.
#[derive(Debug, Clone)]
pub(super) struct StartGate(Arc<Mutex<GateState>>);

impl StartGate {
    pub(super) fn start() -> Self {
        let gate = Self(Arc::default());
        if is_enabled() {
            let shared = Arc::downgrade(&gate.0);
            // A single thread does all the tracing, as only the attaching thread can control a
            // tracee.
            thread::spawn(move || {
                let _ = SigSet::all().thread_block();
                raise_priority();
                Tracer::default().run(&shared);
            });
        }
        gate
    }

    fn lock(&self) -> MutexGuard<'_, GateState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a container to be paused whenever it starts.
    pub(super) fn watch(&self, id: &str) {
        self.lock().watched.insert(id.to_owned());
    }

    /// Discards the state of a removed container.
    pub(super) fn forget(&self, id: &str) {
        let mut shared = self.lock();
        shared.watched.remove(id);
        shared.admitted.remove(id);
    }

    /// Returns `true` if any container is paused at startup.
    pub(super) fn is_holding(&self) -> bool {
        !self.lock().held.is_empty()
    }

    /// Resumes the processes of this run of a container, and pauses no further ones.
    pub(super) fn admit(&self, container: &Container) {
        let mut shared = self.lock();
        shared
            .admitted
            .extend(container.pid.map(|pid| (container.id.clone(), pid)));
        if shared.is_admitted(&container.id) {
            shared.held.retain(|_, id| *id != container.id);
        }
    }

    pub(super) fn release_all(&self) {
        self.lock().held.clear();
    }

    fn release(&self, pid: u32) {
        self.lock().held.remove(&pid);
    }
}

/// Raises the priority of this thread and of the processes that it starts, so that containers are
/// caught before `exec` even on a busy machine. Only root may do that.
pub(super) fn raise_priority() {
    // SAFETY: the call accesses no memory. On Linux it affects only the calling thread.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, -15) };
}

struct Tracee {
    container: String,
    stopped_at: Option<Instant>,
}

#[derive(Default)]
struct Tracer {
    /// Processes of runtimes that have not called `exec` yet, and are not yet known to
    /// belong to a watched container.
    candidates: BTreeSet<u32>,
    tracees: BTreeMap<u32, Tracee>,
}

impl Tracer {
    fn run(&mut self, shared: &Weak<Mutex<GateState>>) {
        let mut last = last_pid();
        let mut previous = Vec::new();
        while let Some(shared) = shared.upgrade() {
            let gate = StartGate(shared);
            let now = last_pid();
            let new = new_pids(last, now);
            last = now;
            // Examine each PID twice, as it is assigned shortly before `/proc` shows the process.
            for pid in previous.iter().chain(&new) {
                self.examine(*pid, &gate);
            }
            previous = new;
            for pid in std::mem::take(&mut self.candidates) {
                self.examine(pid, &gate);
            }
            self.tracees
                .retain(|pid, tracee| tracee.advance(*pid, &gate));
            drop(gate);
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn examine(&mut self, pid: u32, gate: &StartGate) {
        if self.tracees.contains_key(&pid) || !has_only_forked(pid) {
            return;
        }
        if !has_entered_container(pid) {
            return;
        }
        let ids = container_ids(pid);
        let shared = gate.lock();
        match ids.into_iter().find(|id| shared.watched.contains(id)) {
            Some(container) if shared.is_admitted(&container) => {}
            Some(container) => {
                if ptrace::seize(to_pid(pid), Options::PTRACE_O_TRACEEXEC).is_ok() {
                    let tracee = Tracee {
                        container,
                        stopped_at: None,
                    };
                    self.tracees.insert(pid, tracee);
                }
            }
            None => _ = self.candidates.insert(pid),
        }
    }
}

impl Tracee {
    /// Handles pending state changes of the process. Returns `true` if it is still traced.
    fn advance(&mut self, pid: u32, gate: &StartGate) -> bool {
        loop {
            match poll(pid) {
                TraceeState::Running => break,
                TraceeState::Gone => {
                    gate.release(pid);
                    return false;
                }
                TraceeState::Executed => {
                    self.stopped_at = Some(Instant::now());
                    let mut shared = gate.lock();
                    if !shared.is_admitted(&self.container) {
                        shared.held.insert(pid, self.container.clone());
                    }
                }
                // If the process executed its program just before the gate attached, it is detached
                // at its next stop.
                TraceeState::Signalled(signal) if !has_only_forked(pid) => {
                    resume(libc::PTRACE_DETACH, pid, signal);
                    return false;
                }
                TraceeState::Signalled(signal) => resume(libc::PTRACE_CONT, pid, signal),
            }
        }
        let Some(stopped_at) = self.stopped_at else {
            if !has_only_forked(pid) {
                let _ = ptrace::interrupt(to_pid(pid));
            }
            return true;
        };
        let is_held = gate.lock().held.contains_key(&pid);
        if is_held && stopped_at.elapsed() < TIMEOUT {
            return true;
        }
        gate.release(pid);
        resume(libc::PTRACE_DETACH, pid, 0);
        false
    }
}

enum TraceeState {
    Running,
    Gone,
    /// Stopped before the first instruction of its program.
    Executed,
    /// Stopped for the delivery of this signal, or for another reason if 0.
    Signalled(i32),
}

fn to_pid(pid: u32) -> Pid {
    Pid::from_raw(pid.cast_signed())
}

fn poll(pid: u32) -> TraceeState {
    let mut status = 0;
    // SAFETY: `status` is valid for writes.
    match unsafe {
        libc::waitpid(
            pid.cast_signed(),
            &raw mut status,
            libc::WNOHANG | libc::__WALL,
        )
    } {
        0 => TraceeState::Running,
        result if result < 0 || !libc::WIFSTOPPED(status) => TraceeState::Gone,
        _ => match status >> 16 {
            0 => TraceeState::Signalled(libc::WSTOPSIG(status)),
            libc::PTRACE_EVENT_EXEC => TraceeState::Executed,
            _ => TraceeState::Signalled(0),
        },
    }
}

/// Continues or detaches a stopped tracee. A failure means that the tracee was killed, which
/// [`poll`] detects.
fn resume(request: libc::c_uint, pid: u32, signal: i32) {
    // SAFETY: these requests take a signal number and access no memory of this process.
    unsafe {
        libc::syscall(
            libc::SYS_ptrace,
            libc::c_long::from(request),
            libc::c_long::from(pid),
            libc::c_long::from(0),
            libc::c_long::from(signal),
        );
    }
}

/// Returns the most recently assigned PID.
fn last_pid() -> u32 {
    LoadAverage::current().map_or(0, |load| load.latest_pid)
}

fn new_pids(last: u32, now: u32) -> Vec<u32> {
    if now
        .checked_sub(last)
        .is_some_and(|count| count <= MAX_PROBED)
    {
        return (last + 1..=now).collect();
    }
    processes::all()
        .map(|pid| pid.as_raw().cast_unsigned())
        .collect()
}

fn has_only_forked(pid: u32) -> bool {
    processes::stat(to_pid(pid)).is_some_and(|stat| stat.flags & FORKED_ONLY != 0)
}

/// Returns `true` if a process is in a deeper PID namespace than its parent. That holds for the
/// processes that a runtime puts into a container, also one that shares another's namespace.
fn has_entered_container(pid: u32) -> bool {
    processes::stat(to_pid(pid)).is_some_and(|stat| {
        namespace_depth(pid) > namespace_depth(stat.ppid.cast_unsigned()).or(Some(1))
    })
}

/// Returns the number of PID namespaces that contain a process, or `None` for a thread.
fn namespace_depth(pid: u32) -> Option<usize> {
    let status = processes::status(to_pid(pid))?;
    let ids = status.nspid?;
    (ids.first() == Some(&status.tgid)).then_some(ids.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_container_is_forgotten() {
        let gate = StartGate(Arc::default());
        let container = Container {
            pid: Some(std::process::id()),
            ..Container::default()
        };
        gate.watch(&container.id);
        gate.admit(&container);
        gate.forget(&container.id);
        let state = gate.lock();
        assert!(state.watched.is_empty() && state.admitted.is_empty());
    }
}
