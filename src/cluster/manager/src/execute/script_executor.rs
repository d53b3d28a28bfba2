//! Runs a user's script as `SCRIPT start|check|stop SERVICE FROM TO ID`.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{AccessFlags, Pid, access};

use longhaul_consensus::migration_ledger::MigrationStep;
use longhaul_core::child::Start;
use longhaul_core::processes;
use longhaul_core::remedy;
use longhaul_core::storage;

use super::MigrationExecutor;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Shell wrapper that holds back the script until the manager has recorded its process ID.
const GATE: &str = r#"read -r _ && exec "$@" < /dev/null"#;

/// Returns the absolute path of an executable file.
pub(super) fn find(script: &Path) -> anyhow::Result<PathBuf> {
    let path = std::path::absolute(script)?;
    ensure!(
        path.is_file() && access(&path, AccessFlags::X_OK).is_ok(),
        "{} is not an executable file",
        script.display()
    );
    Ok(path)
}

pub(super) struct ScriptExecutor {
    program: PathBuf,
    /// File that identifies the running script's process. The script survives if the manager is
    /// killed, and its `stop` must not take effect after the `start` of a later rollback.
    record: PathBuf,
    timeout: Duration,
}

/// Returns a string that identifies a running process, even if its PID is reused.
fn identity(pid: i32) -> Option<String> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let stat = processes::stat(Pid::from_raw(pid)).filter(|stat| stat.state != 'Z')?;
    Some(format!("{pid} {} {boot}", stat.starttime))
}

impl ScriptExecutor {
    pub(super) fn new(program: &Path, state: &Path, timeout: Duration) -> Self {
        Self {
            program: program.to_owned(),
            record: state.with_file_name(format!(
                "{}.running",
                state.file_name().unwrap_or_default().to_string_lossy()
            )),
            timeout,
        }
    }

    /// Waits until a process has exited. Returns `false` if its process group had to be killed.
    fn wait_for(&self, pid: i32, recorded: &str) -> bool {
        let start = Instant::now();
        let mut is_in_time = true;
        while identity(pid).is_some_and(|current| current == recorded) {
            if start.elapsed() > self.timeout {
                is_in_time = false;
                // The process may have exited in the meantime.
                let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
            }
            sleep(POLL_INTERVAL);
        }
        is_in_time
    }
}

impl MigrationExecutor for ScriptExecutor {
    fn run(&mut self, step: &MigrationStep) -> anyhow::Result<()> {
        let earlier = std::fs::read_to_string(&self.record).unwrap_or_default();
        if let Some(pid) = earlier.split(' ').next().and_then(|pid| pid.parse().ok()) {
            self.wait_for(pid, &earlier);
        }
        let (from, to) = step.direction();
        let mut child = Command::new("/bin/sh")
            .args(["-c", GATE, "longhaul-manager"])
            .arg(&self.program)
            .args([
                step.verb().name(),
                &step.moved.service,
                from,
                to,
                &step.id.to_string(),
            ])
            .current_dir(self.program.parent().unwrap_or(Path::new("/")))
            .process_group(0)
            .stdin(Stdio::piped())
            // Standard output carries the manager's events.
            .stdout(io::stderr())
            .start()
            .context("cannot start /bin/sh")?;
        let pid = child.id().cast_signed();
        let gate = child.stdin.take();
        let started = identity(pid)
            .context("cannot read /proc")
            .and_then(|recorded| {
                std::fs::write(&self.record, &recorded)
                    .map_err(remedy::writing)
                    .with_context(|| format!("cannot write {}", self.record.display()))?;
                gate.context("cannot open the script's standard input")?
                    .write_all(b"\n")?;
                Ok(self.wait_for(pid, &recorded))
            });
        let status = child.wait()?;
        // A stale record is harmless, because it matches no running process.
        storage::discard_file(&self.record);
        if !started? {
            bail!(
                "{} was killed after {} s",
                self.program.display(),
                self.timeout.as_secs()
            );
        }
        ensure!(
            status.success(),
            "{} failed with {status}",
            self.program.display()
        );
        Ok(())
    }
}
