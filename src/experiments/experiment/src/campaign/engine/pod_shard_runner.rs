//! Runs a shard in a pod of a Kubernetes job and delivers its results.
//!
//! Small results are written to the pod's log, which remains after the pod exits. The kubelet
//! rotates a log at 10 MiB, so a pod with large results waits until they are fetched with `kubectl
//! exec`.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context, bail};
use longhaul_core::child::Start;

use super::folder_archive;
use super::job::{DONE, count_trials};

/// The hidden subcommand that runs [`main`].
pub const COMMAND: &str = "pod-shard";

/// Mount path of the volume that holds the plan.
pub(super) const PLAN_VOLUME: &str = "/plan";
pub(super) const WORK_VOLUME: &str = "/tmp";
pub(super) const PLAN_KEY: &str = "plan";

/// Prefix of the progress lines that a pod prints for the longhaul process that monitors the job.
pub(super) const PROGRESS: &str = "longhaul-trials: ";
pub(super) const RESULTS: &str = "longhaul-results: ";
pub(super) const WAITING: &str = "longhaul-waiting";
pub(super) const END: &str = "longhaul-end";

const MAX_LOGGED: usize = 6 << 20;
const POLL: Duration = Duration::from_millis(200);

/// Runs a pod subcommand: `work SHARDS ARGUMENT...` runs the shard, `results` prints its results,
/// and `release` lets a pod exit that is waiting for them to be fetched.
pub fn main(arguments: &[String], out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let work = Path::new(WORK_VOLUME);
    let shard = work.join("shard");
    let released = work.join("released");
    match arguments {
        [verb] if verb == "results" => print(&folder_archive::pack(&shard)?, out)?,
        [verb] if verb == "release" => fs::write(released, "")?,
        [verb, shards, arguments @ ..] if verb == "work" => {
            let code = run(shards, arguments, &shard, out)?;
            // Exit code 1 means that a trial's program failed. That is a result, so do not retry.
            if code > 1 {
                return Ok(ExitCode::from(u8::try_from(code).unwrap_or(2)));
            }
            let results = folder_archive::pack(&shard)?;
            if results.len() <= MAX_LOGGED {
                print(&results, out)?;
            } else {
                writeln!(out, "{WAITING}")?;
                out.flush()?;
                while !released.exists() {
                    thread::sleep(POLL);
                }
            }
        }
        _ => {
            bail!("`{COMMAND}` is only used inside the pods of `longhaul run --engine kubernetes`")
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs the shard in a child process, and returns its exit code as a shell would.
fn run(
    shards: &str,
    arguments: &[String],
    shard: &Path,
    out: &mut dyn Write,
) -> anyhow::Result<i32> {
    let index: usize = env::var("JOB_COMPLETION_INDEX")
        .context("cannot read JOB_COMPLETION_INDEX")?
        .parse()?;
    let plan = Path::new(WORK_VOLUME).join("plan");
    folder_archive::unpack(
        &fs::read_to_string(Path::new(PLAN_VOLUME).join(PLAN_KEY))?,
        &plan,
    )
    .context("cannot unpack the plan")?;
    let mut child = Command::new(env::current_exe()?)
        .arg("run")
        .arg(plan.join("plan.yaml"))
        .args(["--shard", &format!("{}/{shards}", index + 1), "--skip"])
        .arg(plan.join(DONE))
        .arg("--output")
        .arg(shard)
        .args(arguments)
        .start()?;
    let mut printed = 0;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status.code().unwrap_or(128 + status.signal().unwrap_or(0)));
        }
        let trials = count_trials(shard);
        if trials > printed {
            writeln!(out, "{PROGRESS}{trials}")?;
            out.flush()?;
            printed = trials;
        }
        thread::sleep(POLL);
    }
}

fn print(results: &str, out: &mut dyn Write) -> std::io::Result<()> {
    // Container runtimes split lines of more than 16 KiB.
    for line in results.as_bytes().chunks(8_000) {
        writeln!(out, "{RESULTS}{}", String::from_utf8_lossy(line))?;
    }
    writeln!(out, "{END}")
}
