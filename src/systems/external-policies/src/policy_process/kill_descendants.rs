//! [`ProcessTag`]: finds and kills a program's descendants, even in other sessions.
//!
//! They are recognised by an inherited environment variable.

use std::fs::File;
use std::io::{self, Read};
use std::process::id;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use longhaul_core::child::Child;
use longhaul_core::processes;

/// Name of the environment variable that tags a policy program and its descendants.
pub(super) const VARIABLE: &str = "LONGHAUL_POLICY";

/// Maximum number of kill passes. Several are needed because processes may fork meanwhile.
const MAX_PASSES: usize = 20;

/// Longest wait for a process that is loading a program, in milliseconds.
const MAX_EXEC_MILLIS: usize = 200;

/// The flags `PF_EXITING` and `PF_KTHREAD` of processes that never have an environment again.
const WITHOUT_MEMORY: u32 = 0x4 | 0x20_0000;

/// Number of programs started so far, used to make each [`ProcessTag`] unique.
static STARTED: AtomicU64 = AtomicU64::new(0);

/// The [`ProcessTag`] values of all policy programs that are currently running.
static RUNNING: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// True if this process is about to exit.
static IS_ENDING: AtomicBool = AtomicBool::new(false);

/// Kills all policy programs that this process started, and their descendants. The caller must exit
/// afterwards, because threads that wait for a program then block forever.
pub fn end_all() {
    IS_ENDING.store(true, Ordering::SeqCst);
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    kill_marked(|mark| running.iter().any(|own| own == mark));
}

/// Kills the policy programs that `processes` started, and their descendants. Use this when killing
/// `processes`, which then get no chance to clean up their own children.
pub fn end_started_by(processes: &[u32]) {
    if !processes.is_empty() {
        kill_marked(|mark| {
            let starter = mark.split_once('-').and_then(|(pid, _)| pid.parse().ok());
            starter.is_some_and(|pid| processes.contains(&pid))
        });
    }
}

/// Blocks until this process exits if [`end_all`] was called, so that the kills are not reported as
/// failures.
pub(super) fn wait_if_ending() {
    while IS_ENDING.load(Ordering::SeqCst) {
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// A unique tag in a program's environment, which its descendants inherit and can be found by.
pub(super) struct ProcessTag(String);

impl Drop for ProcessTag {
    fn drop(&mut self) {
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|mark| *mark != self.0);
    }
}

impl ProcessTag {
    pub(super) fn new() -> Self {
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let nanos = since.map_or(0, |since| since.as_nanos());
        let mark = format!("{}-{number}-{nanos}", id());
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.push(mark.clone());
        Self(mark)
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// Kills the program, its process group and all processes that inherited this tag.
    pub(super) fn end_all(&self, child: &Child) {
        if let Ok(pid) = i32::try_from(child.id()) {
            // This fails if all processes in the group have already exited.
            let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
        }
        kill_marked(|mark| mark == self.0);
    }
}

fn kill_marked(matches: impl Fn(&str) -> bool) {
    for _ in 0..MAX_PASSES {
        let found = marked(&matches);
        if found.is_empty() {
            return;
        }
        for pid in found {
            let _ = kill(pid, Signal::SIGKILL);
        }
    }
}

/// Returns the running processes whose [`ProcessTag`] value satisfies `matches`. Zombies have no
/// environment and are skipped.
fn marked(matches: &impl Fn(&str) -> bool) -> Vec<Pid> {
    let prefix = format!("{VARIABLE}=");
    processes::all()
        .filter(|pid| {
            environment(*pid)
                .split(|byte| *byte == 0)
                .filter_map(|entry| entry.strip_prefix(prefix.as_bytes()))
                .any(|mark| str::from_utf8(mark).is_ok_and(matches))
        })
        .collect()
}

/// Reads the environment of a process, or nothing if it is out of reach.
///
/// It appears empty during `execve`, so this waits for that call to end.
fn environment(pid: Pid) -> Vec<u8> {
    for _ in 0..MAX_EXEC_MILLIS {
        match read_at_once(&format!("/proc/{pid}/environ")) {
            Ok(environment) if !environment.is_empty() => return environment,
            Ok(_) if may_have_environment(pid) => std::thread::sleep(Duration::from_millis(1)),
            _ => break,
        }
    }
    Vec::new()
}

/// Reads a file with one system call. A second call could find that `execve` has replaced the
/// memory that the file shows.
fn read_at_once(path: &str) -> io::Result<Vec<u8>> {
    let mut size = 1 << 14;
    loop {
        let mut bytes = vec![0; size];
        let length = File::open(path)?.read(&mut bytes)?;
        if length < size {
            bytes.truncate(length);
            return Ok(bytes);
        }
        size *= 4;
    }
}

/// Returns `false` if a process has ended, or has loaded a program with an empty environment.
fn may_have_environment(pid: Pid) -> bool {
    // `execve` sets the start of the code last.
    processes::stat(pid).is_some_and(|stat| {
        stat.flags & WITHOUT_MEMORY == 0 && (stat.startcode == 0 || stat.env_start != stat.env_end)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::process::Command;

    use super::*;

    #[test]
    fn environment_is_read_while_programs_are_loaded() {
        let script = r#"exec sh -c "$0" "$0""#;
        let mut command = Command::new("sh");
        command.args(["-c", script, script]).env(VARIABLE, "test");
        let mut child = command.spawn().unwrap();
        let pid = Pid::from_raw(child.id().cast_signed());
        let missed = (0..1_000)
            .filter(|_| !String::from_utf8_lossy(&environment(pid)).contains(VARIABLE))
            .count();
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(missed, 0);
    }
}
