//! Builds the commands that reach hosts, overriding ssh settings that would break a session.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use longhaul_core::child::Start;

use super::ssh_scripts::{AgentChoice, agent_script, arguments};
use crate::TestbedError;
use crate::inventory::{Host, HostAccess};

/// Path of this executable; valid even if its file has been replaced since the start.
pub(super) const OWN_PROGRAM: &str = "/proc/self/exe";

const VERSION_TIMEOUT: Duration = Duration::from_secs(5);

/// Options that override settings meant for interactive use, each with the OpenSSH release that
/// introduced it. Earlier releases exit on an unknown option.
const NEUTRAL: [(&str, (u32, u32)); 5] = [
    // Another session may already hold the forwarded ports.
    ("ClearAllForwardings=yes", (0, 0)),
    ("RemoteCommand=none", (7, 6)),
    ("SessionType=default", (8, 7)),
    ("StdinNull=no", (8, 7)),
    ("ForkAfterAuthentication=no", (8, 7)),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteShell {
    /// `ssh` or a compatible program, with leading arguments.
    Ssh(Vec<String>),
    /// A program such as `kubectl exec`, with leading arguments. It is passed the host's name, `--`
    /// and a command.
    Exec(Vec<String>),
    /// Runs the agent on this machine, which is the only host.
    Here,
}

#[derive(Debug, Clone)]
pub(super) struct SshCommandBuilder {
    pub(super) name: String,
    leading_args: Vec<String>,
    transport: HostTransport,
}

#[derive(Debug, Clone)]
enum HostTransport {
    /// Hosts are reached by ssh. Contains the options that disable interactive-use settings, as far
    /// as this ssh version supports them.
    Ssh(Vec<&'static str>),
    Exec,
    Here,
}

impl SshCommandBuilder {
    /// Creates the command builder. For ssh, this runs the program to query its version.
    pub(super) fn new(shell: &RemoteShell) -> Self {
        let here = vec!["longhaul-agent".to_owned()];
        let (RemoteShell::Ssh(program) | RemoteShell::Exec(program)) = shell else {
            return Self::with_transport(&here, HostTransport::Here);
        };
        let transport = match shell {
            RemoteShell::Ssh(_) => HostTransport::Ssh(neutral_options(&version(program))),
            _ => HostTransport::Exec,
        };
        Self::with_transport(program, transport)
    }

    fn with_transport(program: &[String], transport: HostTransport) -> Self {
        Self {
            name: program.first().cloned().unwrap_or_default(),
            leading_args: program.iter().skip(1).cloned().collect(),
            transport,
        }
    }

    pub(super) fn failed(&self, error: &io::Error) -> TestbedError {
        let remedy = match error.kind() {
            io::ErrorKind::NotFound => "; install it, or add its folder to PATH",
            _ => "",
        };
        format!("cannot run `{}`: {error}{remedy}", self.name).into()
    }

    /// Builds the command that runs the agent with `args` on `host`.
    pub(super) fn agent(&self, host: &Host, choice: AgentChoice<'_>, args: &[String]) -> Command {
        if let HostAccess::Namespace(file) = &host.reach {
            return local_agent(file, args);
        }
        let agent = host.agent.as_deref().unwrap_or("longhaul-agent");
        let mut command = match self.transport {
            HostTransport::Ssh(_) => return self.command(host, &agent_script(host, choice, args)),
            HostTransport::Here => Command::new(agent),
            HostTransport::Exec => {
                let mut command = Command::new(&self.name);
                command
                    .args(&self.leading_args)
                    .args([&host.ssh.host, "--", agent]);
                command
            }
        };
        if let Some(pod) = &host.pod {
            command.args(["--pod", &pod.to_string()]);
        }
        command.args(args);
        command
    }

    /// Builds the ssh command that runs the shell command `remote` on `host`.
    pub(super) fn command(&self, host: &Host, remote: &str) -> Command {
        let neutral = match &self.transport {
            HostTransport::Ssh(neutral) => neutral.as_slice(),
            _ => &[],
        };
        let mut command = Command::new(&self.name);
        command
            .args(&self.leading_args)
            .args(arguments(host, neutral, remote));
        command
    }
}

/// Builds the command that runs this executable as the agent in a local network namespace.
fn local_agent(namespace: &Path, agent_args: &[String]) -> Command {
    let mut command = Command::new(OWN_PROGRAM);
    command
        .arg0("longhaul-agent")
        .args(agent_args)
        .arg("--netns")
        .arg(namespace);
    command
}

/// Returns the program's output for `-V`, or an empty string if there is none.
fn version(program: &[String]) -> String {
    let mut command = Command::new(program.first().map_or("", String::as_str));
    command
        .args(program.iter().skip(1))
        .arg("-V")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let Ok(mut child) = command.start() else {
        return String::new();
    };
    // The version line fits into the pipe, so it can be read after the process has exited.
    let ended = child.wait_or_kill(VERSION_TIMEOUT).is_some();
    let mut buffer = [0; 512];
    let stderr = child.stderr.take().filter(|_| ended);
    let length = stderr.and_then(|mut stderr| stderr.read(&mut buffer).ok());
    String::from_utf8_lossy(&buffer[..length.unwrap_or(0)]).into_owned()
}

/// Returns the options that disable interactive-use settings and that an ssh of this `version`
/// supports. Programs other than OpenSSH get all of them, as they must accept ssh's options anyway.
fn neutral_options(version: &str) -> Vec<&'static str> {
    let release = version.split_once("OpenSSH_").and_then(|(_, rest)| {
        let (major, minor) = rest.split_once('.')?;
        Some((
            leading_number(major.rsplit('_').next()?)?,
            leading_number(minor)?,
        ))
    });
    NEUTRAL
        .iter()
        .filter(|(_, since)| release.is_none_or(|release| release >= *since))
        .map(|(option, _)| *option)
        .collect()
}

fn leading_number(text: &str) -> Option<u32> {
    text.split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_ssh_gets_only_known_options() {
        for (version, options) in [
            (
                "OpenSSH_9.2p1 Debian-2+deb12u3, OpenSSL 3.0.15 3 Sep 2024",
                5,
            ),
            ("OpenSSH_for_Windows_8.1p1, LibreSSL 3.0.2", 2),
            ("OpenSSH_7.6p1", 2),
            ("OpenSSH_7.4p1, OpenSSL 1.0.2k-fips", 1),
            ("OpenSSH_10.0p2", 5),
            ("", 5),
            ("ssh: unknown option -- V", 5),
        ] {
            assert_eq!(neutral_options(version).len(), options, "{version}");
        }
    }
}
