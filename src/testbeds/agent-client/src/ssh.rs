//! Builds the commands that reach hosts, overriding ssh settings that would break a session.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use longhaul_core::child::Start;
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::parallel;

use super::agent_script::{AgentChoice, HostFacts};
use super::ssh_login::{Login, io_thread};
use super::ssh_scripts::{arguments, by_sh};
use crate::inventory::{Host, HostAccess};
use longhaul_testbed::TestbedError;

/// Path of this executable; valid even if its file has been replaced since the start.
pub(super) const OWN_PROGRAM: &str = "/proc/self/exe";

/// Timeout for reading ssh's version or configuration, or a boot ID after the login.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for trying the agents of a host, and for the checksum of one.
const FACTS_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum number of bytes that are kept of a command's output.
const MAX_OUTPUT: u64 = 4 << 20;

/// Options that override settings meant for interactive use, each with the OpenSSH release that
/// introduced it. Earlier releases exit on an unknown option.
const NEUTRAL: [(&str, (u32, u32)); 6] = [
    // The user's later logins would end with this one. An existing master is still used.
    ("ControlMaster=no", (0, 0)),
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
pub struct SshCommandBuilder {
    pub(super) name: String,
    leading_args: Vec<String>,
    transport: HostTransport,
}

#[derive(Debug, Clone)]
enum HostTransport {
    Ssh {
        /// The options that disable interactive-use settings, as far as this version has them.
        neutral: Vec<&'static str>,
        is_openssh: bool,
    },
    Exec,
    Here,
}

/// The settings of a host in OpenSSH's configuration.
#[derive(Debug, Clone, Default)]
pub(super) struct SshConfig {
    pub(super) host_name: Option<String>,
    /// The jump host or the command through which it is reached.
    pub(super) proxy: Option<String>,
}

impl SshCommandBuilder {
    /// Creates the command builder. For ssh, this runs the program to query its version.
    pub(super) fn new(shell: &RemoteShell) -> Self {
        let here = vec!["longhaul-agent".to_owned()];
        let (RemoteShell::Ssh(program) | RemoteShell::Exec(program)) = shell else {
            return Self::with_transport(&here, HostTransport::Here);
        };
        let transport = match shell {
            RemoteShell::Ssh(_) => {
                let version = version(program);
                HostTransport::Ssh {
                    neutral: neutral_options(&version),
                    is_openssh: version.contains("OpenSSH_"),
                }
            }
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

    /// Returns `true` if the agents run in pods.
    pub(super) fn is_exec(&self) -> bool {
        matches!(self.transport, HostTransport::Exec)
    }

    pub(super) fn is_ssh(&self) -> bool {
        matches!(self.transport, HostTransport::Ssh { .. })
    }

    pub(super) fn read_configs(&self, hosts: &[Host]) -> Vec<SshConfig> {
        if !self.is_ssh() {
            return vec![SshConfig::default(); hosts.len()];
        }
        let configs = parallel::map(hosts.iter().collect(), |host| self.read_config(host));
        configs
            .into_iter()
            .map(|config| config.flatten().unwrap_or_default())
            .collect()
    }

    fn read_config(&self, host: &Host) -> Option<SshConfig> {
        let HostTransport::Ssh {
            neutral,
            is_openssh,
        } = &self.transport
        else {
            return None;
        };
        if !*is_openssh || host.reach != HostAccess::Program || host.is_this_machine() {
            return None;
        }
        let mut command = Command::new(&self.name);
        command
            .args(&self.leading_args)
            .arg("-G")
            .args(arguments(host, neutral, "true"));
        let output = bounded_command::output_limited(
            &mut command,
            StdinSource::Null,
            QUERY_TIMEOUT,
            MAX_OUTPUT,
        )
        .ok()?;

        let text = String::from_utf8_lossy(&output.stdout);
        let value = |key| {
            text.lines()
                .find_map(|line| line.strip_prefix(key))
                .map(str::to_owned)
        };
        Some(SshConfig {
            host_name: value("hostname "),
            proxy: value("proxyjump ").or_else(|| value("proxycommand ")),
        })
    }

    /// Logs in to an ssh host and returns its boot ID.
    pub(super) fn read_boot_id(&self, host: &Host) -> Result<String, NodeLoss> {
        let mut command = self.command(host, &by_sh("cat /proc/sys/kernel/random/boot_id"));
        // Ctrl-C must not make the host look unreachable.
        command.process_group(0);

        let output = run_remote(command, None, QUERY_TIMEOUT)
            .map_err(|error| NodeLoss::new(LossKind::Down, error.to_string()))?;
        Ok(output.into_stdout()?.trim().to_owned())
    }

    pub(super) fn read_facts(
        &self,
        host: &Host,
        choice: AgentChoice<'_>,
    ) -> Result<HostFacts, NodeLoss> {
        let output = run_remote(
            self.command(host, &choice.facts_script(host)),
            None,
            FACTS_TIMEOUT,
        )
        .map_err(|error| self.failed(&error).to_string())?;
        Ok(HostFacts::parse(&output.into_stdout()?))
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
            HostTransport::Ssh { .. } => {
                return self.command(host, &choice.start_script(host, args));
            }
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
        if host.is_this_machine() {
            let mut shell = Command::new("sh");
            // These describe the user's own login.
            shell.env_remove("SSH_CONNECTION").env_remove("SSH_CLIENT");
            shell.args(["-c", remote]);
            return shell;
        }

        let neutral = match &self.transport {
            HostTransport::Ssh { neutral, .. } => neutral.as_slice(),
            _ => &[],
        };
        let mut command = Command::new(&self.name);
        command
            .args(&self.leading_args)
            .args(arguments(host, neutral, remote));
        command
    }
}

/// Splits a command into words as a shell does, or at whitespace if its quotes are unbalanced.
pub fn split_command(text: &str) -> Vec<String> {
    shlex::split(text).unwrap_or_else(|| text.split_whitespace().map(str::to_owned).collect())
}

pub(super) struct RemoteOutput {
    pub(super) code: Option<i32>,
    /// The output without that of the login shell.
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl RemoteOutput {
    fn into_stdout(self) -> Result<String, NodeLoss> {
        if self.code != Some(0) {
            return Err(crate::ssh_diagnosis::describe(self.code, &self.stderr));
        }
        Ok(self.stdout)
    }
}

/// Runs a command on a host. If it still runs `timeout` after the login, it is killed and the error
/// is [`io::ErrorKind::TimedOut`].
pub(super) fn run_remote(
    command: Command,
    input: Option<File>,
    timeout: Duration,
) -> io::Result<RemoteOutput> {
    let mut login = Login::start(command)?;
    let start = Instant::now();
    let stdout = exchange(&mut login, input, timeout).inspect_err(|_| login.child.stop())?;
    let status = login
        .child
        .wait_or_kill(timeout.saturating_sub(start.elapsed()))
        .ok_or(io::ErrorKind::TimedOut)?;
    Ok(RemoteOutput {
        code: status.code(),
        stdout: String::from_utf8_lossy(&stdout).into_owned(),
        stderr: login.stderr.text(),
    })
}

/// Sends `input` to a process, and reads its output to the end.
fn exchange(login: &mut Login, input: Option<File>, timeout: Duration) -> io::Result<Vec<u8>> {
    if let Some((mut file, mut stdin)) = input.zip(login.child.stdin.take()) {
        // If the process stops reading early, its exit status gives the reason.
        io_thread("write", move || drop(io::copy(&mut file, &mut stdin)))?;
    }
    let stdout = login.child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let (sender, output) = channel();
    io_thread("read", move || drop(sender.send(read_limited(stdout))))?;
    output
        .recv_timeout(timeout)
        .map_err(|_| io::ErrorKind::TimedOut)?
}

fn read_limited(mut pipe: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.by_ref().take(MAX_OUTPUT).read_to_end(&mut bytes)?;
    // The rest is discarded, so that the process does not block.
    io::copy(&mut pipe, &mut io::sink())?;
    Ok(bytes)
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
    let ended = child.wait_or_kill(QUERY_TIMEOUT).is_some();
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
                6,
            ),
            ("OpenSSH_for_Windows_8.1p1, LibreSSL 3.0.2", 3),
            ("OpenSSH_7.6p1", 3),
            ("OpenSSH_7.4p1, OpenSSL 1.0.2k-fips", 2),
            ("OpenSSH_10.0p2", 6),
            ("", 6),
            ("ssh: unknown option -- V", 6),
        ] {
            assert_eq!(neutral_options(version).len(), options, "{version}");
        }
    }

    #[test]
    fn splits_command_as_a_shell_does() {
        assert_eq!(
            split_command("ssh  -F 'my config'"),
            ["ssh", "-F", "my config"]
        );
        assert_eq!(split_command("ssh -l o'neil"), ["ssh", "-l", "o'neil"]);
    }

    #[test]
    fn remote_command_is_bounded_in_time() {
        let mut command = Command::new("sh");
        command.args(["-c", &by_sh("exec sleep 60")]);
        let error = run_remote(command, None, Duration::from_millis(50)).err();
        assert_eq!(
            error.map(|error| error.kind()),
            Some(io::ErrorKind::TimedOut)
        );
    }
}
