//! Turns the exit status and error output of ssh or the remote agent into an actionable message.
//! Performs no I/O.

use crate::agent_script::SUDO_FAILED;
use longhaul_agent::request_failure::{EXIT_STOPPED, RequestFailure};
use longhaul_testbed::node_loss::{LossKind, NodeLoss};

/// The exit code with which ssh reports its own errors. Any other code is the remote program's.
const SSH_FAILED: i32 = 255;

const QUOTED_LINES: usize = 3;

/// The starts of ssh's errors for a host that cannot be reached.
const UNREACHABLE: [&str; 5] = [
    "connect to host ",
    "Connection ",
    "Could not resolve ",
    "Timeout, ",
    "kex_exchange_identification",
];

/// Parts of ssh's errors for a connection that the other side has dropped.
const DROPPED: [&str; 5] = [
    "_exchange_identification",
    "Connection closed",
    "Connection reset",
    "closed by remote host",
    "Broken pipe",
];

/// Parts of errors that another attempt would repeat. Behind a jump host, ssh follows each of them
/// with the error for a dropped connection.
const PERMANENT: [&str; 11] = [
    "ssh: connect to host ",
    "Could not resolve ",
    "Connection refused",
    "No route to host",
    "timed out",
    "open failed: ",
    FORWARDING_FAILED,
    SHARED_FORWARDING_FAILED,
    "Permission denied (",
    "Too many authentication failures",
    "Host key verification failed",
];

/// Parts of ssh's errors for a refused login, each with the remedy.
const REFUSALS: [(&str, &str); 4] = [
    (
        "REMOTE HOST IDENTIFICATION HAS CHANGED",
        "if the change is expected, remove the old key with `ssh-keygen -R`",
    ),
    (
        "Host key verification failed",
        "connect to the host once with ssh, or add the key to known_hosts",
    ),
    (
        "Too many authentication failures",
        "name the right key with IdentityFile and IdentitiesOnly",
    ),
    (
        "Permission denied (",
        "check the user and the key that ssh uses for this host",
    ),
];

/// The errors for a jump host that cannot connect, without and with a master connection to it.
const FORWARDING_FAILED: &str = "stdio forwarding failed";
const SHARED_FORWARDING_FAILED: &str = "Stdio forwarding request failed";

/// Starts the line that is added to the error output of an ssh that was killed during its login.
pub(super) const LOGIN_TIMED_OUT: &str = "ssh: the login did not complete within";

/// Returns `true` if a failed login was dropped by the server, so that another one may succeed.
pub(super) fn is_dropped_login(code: Option<i32>, stderr: &str) -> bool {
    code == Some(SSH_FAILED)
        && DROPPED.iter().any(|part| stderr.contains(part))
        && !PERMANENT.iter().any(|part| stderr.contains(part))
}

/// The words with which `start_agent.sh` gives up.
const NO_PROGRAM: &str = "the host has no working longhaul";

/// Describes why a session ended, given its exit code, if any, and its standard error.
pub(super) fn describe(code: Option<i32>, stderr: &str) -> NodeLoss {
    tracing::debug!(?code, stderr, "a remote command has ended");
    let lines: Vec<&str> = stderr
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    if code == Some(EXIT_STOPPED.into()) {
        let reason = RequestFailure::stopped();
        return NodeLoss::new(LossKind::Stopped, format!("the agent has ended: {reason}"));
    }
    let ssh_failed = code == Some(SSH_FAILED) || code.is_none();
    if ssh_failed && let Some(loss) = describe_ssh_error(&lines) {
        return loss;
    }
    if code == Some(1)
        && let Some(refusal) = sudo_refusal(stderr)
    {
        return NodeLoss::new(LossKind::Refused, refusal);
    }

    let quote = last_lines(stderr);
    if code == Some(127) && stderr.contains(NO_PROGRAM) {
        return NodeLoss::new(LossKind::NoAgent, quote);
    }
    let message = match (code, quote.is_empty()) {
        (Some(SSH_FAILED), true) => {
            "ssh could not connect to the host, or lost the connection".to_owned()
        }
        (None, true) => "the connection was lost: ssh was killed".to_owned(),
        (Some(0), true) => "the agent has ended".to_owned(),
        (Some(code), true) => format!("the agent has ended with exit code {code}"),
        (Some(SSH_FAILED), false) => {
            let last = lines
                .last()
                .map_or("", |line| line.trim_start_matches("ssh: "));
            let is_down = UNREACHABLE.iter().any(|start| last.starts_with(start));
            let kind = if is_down {
                LossKind::Down
            } else {
                LossKind::Other
            };
            return NodeLoss::new(kind, format!("ssh: {}", quote.trim_start_matches("ssh: ")));
        }
        (None, false) => format!("the connection was lost: ssh was killed: {quote}"),
        // The shell has not started the agent.
        (Some(126 | 127), false) => quote,
        (Some(_), false) => format!("the agent has ended: {quote}"),
    };
    message.into()
}

/// Quotes the reason why sudo has not started a session, if that has happened.
pub(super) fn sudo_refusal(stderr: &str) -> Option<String> {
    let (own, rest) = stderr.split_once(SUDO_FAILED)?;
    let agent = rest.lines().next().unwrap_or_default();
    Some(format!(
        "{}; a login other than root must be able to run `sudo -n {agent}`",
        last_lines(own)
    ))
}

/// Joins the last lines of an error output. An error of longhaul needs none before it.
pub(super) fn last_lines(stderr: &str) -> String {
    let mut lines: Vec<&str> = stderr.lines().map(str::trim).collect();
    // The final line of `kubectl exec` adds no information.
    lines.retain(|line| {
        !line.is_empty()
            && !line.starts_with(SUDO_FAILED)
            && !line.starts_with("command terminated with exit code")
    });
    lines.dedup();

    if let Some(error) = lines.last().and_then(|line| line.strip_prefix("error: ")) {
        return error.to_owned();
    }

    let last = &lines[lines.len().saturating_sub(QUOTED_LINES)..];
    let clauses = last
        .iter()
        .map(|line| line.trim_start_matches("error: ").trim_end_matches('.'));
    clauses.collect::<Vec<_>>().join("; ")
}

fn describe_jump_error(lines: &[&str]) -> Option<NodeLoss> {
    if last_containing(lines, "open failed: administratively prohibited").is_some() {
        let advice = "check AllowTcpForwarding and PermitOpen in its sshd_config";
        return Some(format!("ssh: the jump host does not forward to this host; {advice}").into());
    }
    let reason = lines.iter().find_map(|line| {
        if line.starts_with(FORWARDING_FAILED) || line.starts_with(SHARED_FORWARDING_FAILED) {
            return Some("forwarding failed");
        }
        // ssh knows no address for a connection through a proxy.
        if *line == "Connection to UNKNOWN port 65535 timed out" {
            return Some("Connection timed out");
        }
        Some(line.split_once("open failed: connect failed: ")?.1)
    })?;
    let message = format!(
        "ssh: the host cannot be reached through the jump host: {reason}; check its name, and that \
         it is up and runs sshd"
    );
    Some(NodeLoss::new(LossKind::Down, message))
}

fn last_containing<'a>(lines: &[&'a str], part: &str) -> Option<&'a str> {
    lines.iter().rev().find(|line| line.contains(part)).copied()
}

fn describe_ssh_error(lines: &[&str]) -> Option<NodeLoss> {
    if let Some(loss) = describe_refusal(lines) {
        return Some(loss);
    }

    // The error for an unreachable jump host is not the last line.
    for line in lines.iter().rev() {
        if line.starts_with(LOGIN_TIMED_OUT) {
            return Some(format!("{line}; the host or its login shell may be hung").into());
        }
        if line.starts_with("ssh: Could not resolve ") {
            let message = format!("{line}; correct the name, or define it in ~/.ssh/config");
            return Some(NodeLoss::new(LossKind::Down, message));
        }
        if line.starts_with("ssh: connect to host ") {
            let message = format!("{line}; check that the host is up and runs sshd");
            return Some(NodeLoss::new(LossKind::Down, message));
        }
    }
    describe_jump_error(lines)
}

fn describe_refusal(lines: &[&str]) -> Option<NodeLoss> {
    let (line, advice) = REFUSALS
        .iter()
        .find_map(|(part, advice)| Some((last_containing(lines, part)?, advice)))?;
    // ssh explains a key that it cannot use before it is refused.
    let key =
        last_containing(lines, "Load key ").or_else(|| last_containing(lines, "no such identity"));
    let quote: Vec<&str> = key
        .into_iter()
        .chain([line.trim_matches(['@', ' ', '.'])])
        .collect();
    let reason = format!("{}; {advice}", quote.join("; "));

    // If the jump host refuses, the outer ssh then reports that its connection was dropped.
    if DROPPED
        .iter()
        .any(|part| last_containing(lines, part).is_some())
    {
        return Some(NodeLoss::new(
            LossKind::RefusedByJumpHost,
            format!("ssh: jump host: {reason}"),
        ));
    }
    Some(NodeLoss::new(LossKind::Refused, format!("ssh: {reason}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_include_advice() {
        let cases = [
            (
                Some(255),
                "root@h: Permission denied (publickey).\r\n",
                "ssh: root@h: Permission denied (publickey); check the user and the key that ssh uses for this host",
            ),
            (
                Some(255),
                "No ED25519 host key is known for [h]:22 and you have requested strict checking.\nHost key verification failed.\n",
                "ssh: Host key verification failed; connect to the host once with ssh, or add the key to known_hosts",
            ),
            (
                Some(255),
                "@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.\n",
                "ssh: WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!; if the change is expected, remove the old key with `ssh-keygen -R`",
            ),
            (
                Some(255),
                "ssh: connect to host h port 22: Connection refused\r\n",
                "ssh: connect to host h port 22: Connection refused; check that the host is up and runs sshd",
            ),
            (
                Some(255),
                "",
                "ssh could not connect to the host, or lost the connection",
            ),
            (
                Some(127),
                "sh: 1: exec: longhaul-agent: not found\n",
                "sh: 1: exec: longhaul-agent: not found",
            ),
            (
                Some(126),
                "sh: 1: exec: /x: Permission denied\n",
                "sh: 1: exec: /x: Permission denied",
            ),
            (
                Some(101),
                "sudo: unable to resolve host h\nout of memory\n",
                "the agent has ended: sudo: unable to resolve host h; out of memory",
            ),
            (
                Some(2),
                "error: no route to 10.0.0.2: look up: ENETUNREACH\n",
                "the agent has ended: no route to 10.0.0.2: look up: ENETUNREACH",
            ),
            (Some(0), "", "the agent has ended"),
            (None, "", "the connection was lost: ssh was killed"),
        ];
        for (code, stderr, expected) in cases {
            assert_eq!(describe(code, stderr).message, expected);
        }
    }

    #[test]
    fn only_unreachable_host_is_down() {
        for (code, stderr, kind) in [
            (255, "ssh: connect to host h port 22", LossKind::Down),
            (255, "ssh: Could not resolve hostname h", LossKind::Down),
            (255, "Timeout, server h not responding.", LossKind::Down),
            (255, "h: Permission denied (publickey).", LossKind::Refused),
            (127, "", LossKind::Other),
            (0, "", LossKind::Other),
            (2, "Connection refused", LossKind::Other),
            (3, "", LossKind::Stopped),
        ] {
            assert_eq!(describe(Some(code), stderr).kind, kind, "{stderr}");
        }
    }

    #[test]
    fn errors_behind_a_jump_host_are_not_dropped_logins() {
        let closed = "kex_exchange_identification: Connection closed by remote host\r\n\
                      Connection closed by UNKNOWN port 65535\r\n";
        assert!(is_dropped_login(Some(255), closed));
        assert!(!is_dropped_login(None, closed));
        for (error, kind, part) in [
            (
                "channel 0: open failed: connect failed: No route to host\nstdio forwarding failed",
                LossKind::Down,
                "jump host: No route to host",
            ),
            ("stdio forwarding failed", LossKind::Down, "jump host"),
            (
                "Connection to UNKNOWN port 65535 timed out",
                LossKind::Down,
                "jump host",
            ),
            (
                "ssh: connect to host j port 22: Connection refused",
                LossKind::Down,
                "host j port 22",
            ),
            (
                "channel 0: open failed: administratively prohibited: open failed",
                LossKind::Other,
                "PermitOpen",
            ),
            (
                "j: Permission denied (publickey).",
                LossKind::RefusedByJumpHost,
                "jump host: j: Permission denied",
            ),
        ] {
            let stderr = format!("{error}\r\n{closed}");
            assert!(!is_dropped_login(Some(255), &stderr), "{error}");
            let loss = describe(Some(255), &stderr);
            assert_eq!(loss.kind, kind, "{error}");
            assert!(loss.message.contains(part), "{loss:?}");
        }
    }
}
