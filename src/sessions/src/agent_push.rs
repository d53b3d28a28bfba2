//! Copies this executable to hosts as their agent, over ssh, unless they already have it.

use std::fs::File;
use std::io;
use std::time::Duration;

use super::ssh::{OWN_PROGRAM, SshCommandBuilder, run_remote};
use super::ssh_diagnosis;
use super::ssh_scripts::{by_sh, pushed_file};
use crate::inventory::{Host, HostAccess};
use longhaul_core::shell_quoting::always_quoted;
use longhaul_testbed::file_digest::sha256;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{TestbedError, parallel};

#[derive(Debug, thiserror::Error)]
enum PushError {
    #[error(
        "the host's architecture is {machine}, but this longhaul is built for {}; install \
         longhaul for {machine} on the host",
        std::env::consts::ARCH
    )]
    Architecture { machine: String },
    #[error("cannot read the longhaul executable: {0}")]
    Read(io::Error),
    #[error("cannot run `{program}`: {error}")]
    Run { program: String, error: io::Error },
    #[error("cannot push the agent: {}", .0.message)]
    Failed(NodeLoss),
}

impl From<PushError> for NodeLoss {
    fn from(error: PushError) -> Self {
        let kind = match &error {
            PushError::Failed(loss) => loss.kind,
            _ => LossKind::Other,
        };
        Self::new(kind, error.to_string())
    }
}

/// Copies this executable to every host that lacks it and has not failed `so_far`. Returns the
/// outcome for each host.
pub(super) fn push_all(
    hosts: &[Host],
    so_far: Vec<Result<(), NodeLoss>>,
    ssh: &SshCommandBuilder,
    version: &str,
) -> Result<Vec<Result<(), NodeLoss>>, TestbedError> {
    let sum = sha256(OWN_PROGRAM.as_ref()).map_err(|error| {
        format!("cannot compute the checksum of the longhaul executable for --push: {error}")
    })?;
    let outcomes = parallel::map(
        hosts.iter().zip(so_far).collect(),
        |(host, so_far): (&Host, Result<(), NodeLoss>)| {
            so_far?;
            match host.reach {
                HostAccess::Program => push(host, ssh, version, &sum).map_err(NodeLoss::from),
                // Local hosts run this executable directly, and address-only nodes have no agent.
                _ => Ok(()),
            }
        },
    );
    Ok(outcomes
        .into_iter()
        .map(|pushed| {
            pushed.unwrap_or_else(|| {
                Err("the thread that copies the agent panicked"
                    .to_owned()
                    .into())
            })
        })
        .collect())
}

fn push(host: &Host, ssh: &SshCommandBuilder, version: &str, sum: &str) -> Result<(), PushError> {
    let file = pushed_file(version);
    let script = format!("uname -m; if [ -x {file} ]; then sha256sum < {file}; fi");
    let stdout = run(host, ssh, &script, None)?;
    let mut fields = stdout.split_whitespace();
    let machine = fields.next().unwrap_or_default();
    if architecture(machine) != std::env::consts::ARCH {
        return Err(PushError::Architecture {
            machine: machine.to_owned(),
        });
    }
    if fields.next() == Some(sum) {
        return Ok(());
    }
    let own = File::open(OWN_PROGRAM).map_err(PushError::Read)?;
    run(host, ssh, &receive_script(&file, sum), Some(own)).map(|_| ())
}

/// Returns a script that reads the executable from standard input, verifies its checksum and
/// installs it atomically.
fn receive_script(file: &str, sum: &str) -> String {
    let wrong = always_quoted("error: the copied agent has the wrong checksum");
    format!(
        "set -e; f={file}; t=\"$f.$$\"; mkdir -p \"${{f%/*}}\"; trap 'rm -f \"$t\"' EXIT; cat > \"$t\"; \
         s=$(sha256sum < \"$t\"); [ \"${{s%% *}}\" = {sum} ] || {{ echo {wrong} >&2; exit 1; }}; \
         chmod 755 \"$t\"; mv -f \"$t\" \"$f\""
    )
}

fn run(
    host: &Host,
    ssh: &SshCommandBuilder,
    script: &str,
    input: Option<File>,
) -> Result<String, PushError> {
    // A copy over a slow link may take any time, and ssh notices a dead connection itself.
    let output =
        run_remote(ssh.command(host, &by_sh(script)), input, Duration::MAX).map_err(|error| {
            PushError::Run {
                program: ssh.name.clone(),
                error,
            }
        })?;
    if output.code == Some(0) {
        return Ok(output.stdout);
    }
    let why = ssh_diagnosis::describe(output.code, &output.stderr);
    Err(PushError::Failed(why))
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
    fn copy_is_installed_atomically() {
        // The SHA-256 of `abc`, from the standard (FIPS 180).
        let sum = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(received(b"abc", sum), (true, vec!["agent".to_owned()]));
        assert_eq!(received(b"ab", sum), (false, vec![]));
    }

    #[test]
    fn maps_uname_to_rust_architecture() {
        let names = ["x86_64", "aarch64", "armv7l", "i686", "riscv64"].map(architecture);
        assert_eq!(names, ["x86_64", "aarch64", "arm", "x86", "riscv64"]);
    }
}
