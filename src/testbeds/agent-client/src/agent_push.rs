//! Copies this executable to the hosts that lack an agent of its version, over ssh.

use std::fs::File;
use std::io;
use std::time::Duration;

use super::agent_script::{AgentChoice, HostFacts, pushed_file};
use super::ssh::{OWN_PROGRAM, SshCommandBuilder, run_remote};
use super::ssh_diagnosis::last_lines;
use super::ssh_scripts::by_sh;
use crate::inventory::{Host, HostAccess};
use longhaul_core::message::Message;
use longhaul_testbed::file_digest::sha256;
use longhaul_testbed::node_loss::NodeLoss;
use longhaul_testbed::{TestbedError, parallel};

/// The exit code of [`receive_script`] if the copy does not run.
const DOES_NOT_RUN: i32 = 126;

const PANICKED: &str = "the thread that copies the agent panicked";

const REMEDY: &str = if cfg!(target_feature = "crt-static") {
    "install longhaul on the host"
} else {
    "install longhaul on the host, or push the static program that `dist/program` builds"
};

#[derive(Debug, thiserror::Error)]
enum PushError {
    #[error(
        "the host is {machine}, but this longhaul is built for {}; install longhaul for {machine} there",
        std::env::consts::ARCH
    )]
    Architecture { machine: String },
    #[error("the copy does not run: {0}; {REMEDY}")]
    DoesNotRun(String),
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Copies this executable to each host that needs it, and whose outcome is no error yet. Returns a
/// warning for each host that cannot take it, but has an agent of another version.
pub(super) fn push_all(
    hosts: &[Host],
    outcomes: &mut [Result<(), NodeLoss>],
    ssh: &SshCommandBuilder,
    version: &str,
) -> Result<Vec<Message>, TestbedError> {
    let sum = own_checksum()?;

    let (hosts, outcomes): (Vec<_>, Vec<_>) = hosts
        .iter()
        .zip(outcomes)
        .filter(|(host, outcome)| outcome.is_ok() && needs_copy(host))
        .unzip();
    let results = parallel::map(hosts, |host| push(host, ssh, version, &sum));

    let mut warnings = Vec::new();
    for (outcome, pushed) in outcomes.into_iter().zip(results) {
        let pushed = pushed.ok_or_else(|| PANICKED.to_owned())?;
        *outcome = pushed.map(|warning| warnings.extend(warning.map(Message::warning)));
    }
    Ok(warnings)
}

/// Like [`push_all`], for hosts whose present agent is of no use.
pub(super) fn install_all(
    hosts: Vec<&Host>,
    ssh: &SshCommandBuilder,
    version: &str,
) -> Result<Vec<Result<(), NodeLoss>>, TestbedError> {
    let sum = own_checksum()?;
    let results = parallel::map(hosts, |host| {
        if needs_copy(host)
            && let Some(obstacle) = push(host, ssh, version, &sum)?
        {
            return Err(obstacle.into());
        }
        Ok(())
    });
    let results = results.into_iter().collect::<Option<_>>();
    Ok(results.ok_or_else(|| PANICKED.to_owned())?)
}

fn own_checksum() -> Result<String, String> {
    sha256(OWN_PROGRAM.as_ref())
        .map_err(|error| format!("cannot compute the checksum of the longhaul executable: {error}"))
}

/// Local hosts run this executable directly, and address-only nodes have no agent.
fn needs_copy(host: &Host) -> bool {
    host.reach == HostAccess::Program && !host.is_this_machine()
}

/// Returns the reason if the host keeps an agent of another version.
fn push(
    host: &Host,
    ssh: &SshCommandBuilder,
    version: &str,
    sum: &str,
) -> Result<Option<String>, NodeLoss> {
    let facts = ssh.read_facts(host, AgentChoice::new(version, true))?;
    tracing::debug!(?facts, "[{}] looked for an agent", host.name);
    if facts.has_agent_like(version, sum) {
        return Ok(None);
    }

    let script = receive_script(&pushed_file(version), sum);
    match copy(host, ssh, &facts, &script) {
        Ok(()) => Ok(None),
        Err(error) if facts.version.is_empty() => {
            Err(format!("cannot push the agent: {error}").into())
        }
        Err(error) => Ok(Some(format!(
            "`{}` keeps its agent {}: {error}",
            host.name, facts.version
        ))),
    }
}

fn copy(
    host: &Host,
    ssh: &SshCommandBuilder,
    facts: &HostFacts,
    script: &str,
) -> Result<(), PushError> {
    if architecture(&facts.machine) != std::env::consts::ARCH {
        return Err(PushError::Architecture {
            machine: facts.machine.clone(),
        });
    }

    // A copy over a slow link may take any time, and ssh notices a dead connection itself.
    let output = run_remote(
        ssh.command(host, &by_sh(script)),
        Some(File::open(OWN_PROGRAM)?),
        Duration::MAX,
    )?;
    match output.code {
        Some(0) => Ok(()),
        Some(DOES_NOT_RUN) => Err(PushError::DoesNotRun(last_lines(&output.stderr))),
        _ => Err(PushError::Failed(last_lines(&output.stderr))),
    }
}

/// Returns a script that reads the executable from standard input, verifies its checksum, runs it,
/// and only then installs it. Several hosts may share the folder.
fn receive_script(file: &str, sum: &str) -> String {
    format!(
        "set -e; f={file}; mkdir -p \"${{f%/*}}\"; d=$(mktemp -d \"${{f%/*}}/push.XXXXXX\"); \
         trap 'rm -rf \"$d\"' EXIT; t=$d/longhaul-agent; cat > \"$t\"; s=$(sha256sum < \"$t\"); \
         [ \"${{s%% *}}\" = {sum} ] || {{ echo the copy has the wrong checksum >&2; exit 1; }}; \
         chmod 755 \"$t\"; [ -x \"$t\" ] || \
         {{ echo \"${{f%/*}} is mounted noexec; install longhaul on the host\" >&2; exit 1; }}; \
         (cd \"$d\"; ./longhaul-agent --version) || exit {DOES_NOT_RUN}; \
         mv -f \"$t\" \"$f\""
    )
}

/// Maps the output of `uname -m` to Rust's architecture name.
fn architecture(machine: &str) -> &str {
    match machine {
        "arm64" => "aarch64",
        "i386" | "i486" | "i586" | "i686" => "x86",
        "ppc64" | "ppc64le" => "powerpc64",
        arm if arm.starts_with("arm") => "arm",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::process::{Command, Stdio};

    use std::io::Write;

    use super::*;

    /// Runs the install script with `sent` as input. Returns whether it succeeded, and the names of
    /// the files in the target directory.
    fn received(sent: &[u8], sum: &str) -> (bool, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let script = receive_script("\"$XDG_CACHE_HOME/a/agent\"", sum);
        let mut shell = Command::new("sh")
            .args(["-c", &script])
            .env("XDG_CACHE_HOME", folder.path())
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        shell.stdin.take().unwrap().write_all(sent).unwrap();
        let ended = shell.wait().unwrap().success();
        let names = std::fs::read_dir(folder.path().join("a")).unwrap();
        (
            ended,
            names
                .map(|name| name.unwrap().file_name().into_string().unwrap())
                .collect(),
        )
    }

    #[test]
    fn only_a_complete_copy_that_runs_is_installed() {
        let sum = "c22995adc29757a99bc9242926a5d5b5a8007ecc78f30943161cf072af42d9d2";
        assert_eq!(received(b"exit 0", sum), (true, vec!["agent".to_owned()]));
        assert_eq!(received(b"exit", sum), (false, vec![]));

        let sum = "1a21be8bb1dc4721d30cc1850ead617faa55ae9aebf416da4369668bdeaf0824";
        assert_eq!(received(b"exit 1", sum), (false, vec![]));
    }

    #[test]
    fn maps_uname_to_rust_architecture() {
        let names = ["x86_64", "aarch64", "armv7l", "i686", "riscv64"].map(architecture);
        assert_eq!(names, ["x86_64", "aarch64", "arm", "x86", "riscv64"]);
    }
}
