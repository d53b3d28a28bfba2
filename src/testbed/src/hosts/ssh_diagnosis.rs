//! Turns the exit status and error output of ssh or the remote agent into an actionable message.
//! Performs no I/O.

/// The exit code with which ssh reports its own errors. Any other code is the remote program's.
const SSH_FAILED: i32 = 255;

/// The start of the message for a session that the agent has ended, as opposed to ssh.
pub(super) const AGENT_ENDED: &str = "the agent has ended";

/// Describes why a session ended, given its exit code, if any, and its standard error.
pub(super) fn describe(code: Option<i32>, stderr: &str) -> String {
    let lines: Vec<&str> = stderr
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let ssh_failed = code == Some(SSH_FAILED) || code.is_none();
    if ssh_failed && let Some(message) = describe_ssh_error(&lines) {
        return message;
    }
    if let Some(line) = last_containing(&lines, "sudo:") {
        return format!(
            "{line}: `sudo -n` needs a rule without a password (NOPASSWD) in sudoers to start the \
             agent"
        );
    }
    // Skip the final line of `kubectl exec`, which adds no information.
    let mut own = lines
        .iter()
        .rev()
        .filter(|line| !line.starts_with("command terminated with exit code"));
    let last = own
        .next()
        .map(|line| line.strip_prefix("error: ").unwrap_or(line));
    match (code, last) {
        (Some(127), Some(line)) => {
            format!(
                "{line}: push the agent with --push, or set its path with `agent` in the inventory"
            )
        }
        (Some(127), None) => {
            "longhaul-agent is not installed on the host; copy it there with --push".to_owned()
        }
        (Some(126), Some(line)) => format!("{line}: the agent cannot be executed on the host"),
        (Some(SSH_FAILED), Some(line)) => {
            format!("ssh: {}", line.strip_prefix("ssh: ").unwrap_or(line))
        }
        (Some(SSH_FAILED), None) => {
            "ssh could not connect to the host, or lost the connection".to_owned()
        }
        (None, last) => {
            let last = last.map_or(String::new(), |line| format!(": {line}"));
            format!("the connection was lost: ssh was killed{last}")
        }
        (Some(0), None) => AGENT_ENDED.to_owned(),
        (Some(_), Some(line)) => format!("{AGENT_ENDED}: {line}"),
        (Some(code), None) => format!("{AGENT_ENDED} with exit code {code}"),
    }
}

/// Returns `true` if the reason for a host's loss is that it does not run or cannot be reached. A
/// host that refuses the login or lacks an agent is not down.
pub(super) fn is_down(why: &str) -> bool {
    const UNREACHABLE: [&str; 5] = [
        "ssh: connect to host ",
        "ssh: Connection ",
        "ssh: Could not resolve ",
        "ssh: Timeout, ",
        "ssh: kex_exchange_identification",
    ];
    UNREACHABLE.iter().any(|start| why.starts_with(start)) || why.ends_with("` does not run")
}

fn last_containing<'a>(lines: &[&'a str], part: &str) -> Option<&'a str> {
    lines.iter().rev().find(|line| line.contains(part)).copied()
}

fn describe_ssh_error(lines: &[&str]) -> Option<String> {
    if last_containing(lines, "REMOTE HOST IDENTIFICATION HAS CHANGED").is_some() {
        let advice = "if the change is expected, remove the old key with `ssh-keygen -R`";
        return Some(format!("ssh: the host key has changed; {advice}"));
    }
    if last_containing(lines, "Host key verification failed").is_some() {
        return Some(
            "ssh: the host key is unknown; connect to the host once with ssh, or add the key to \
             known_hosts"
                .to_owned(),
        );
    }
    if let Some(line) = lines.last() {
        if line.starts_with("ssh: Could not resolve ") {
            return Some(format!(
                "{line}; correct the name, or define it in ~/.ssh/config"
            ));
        }
        if line.starts_with("ssh: connect to host ") {
            return Some(format!("{line}; check that the host is up and runs sshd"));
        }
    }
    let denied = last_containing(lines, "Permission denied (")?;
    let denied = denied.split_once(": ").map_or(denied, |(_, rest)| rest);
    let denied = denied.trim_end_matches('.').replacen('P', "p", 1);
    Some(format!(
        "ssh: {denied}: check the user and the key that ssh uses for this host"
    ))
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
                "ssh: permission denied (publickey): check the user and the key that ssh uses for this host",
            ),
            (
                Some(255),
                "No ED25519 host key is known for [h]:22 and you have requested strict checking.\nHost key verification failed.\n",
                "ssh: the host key is unknown; connect to the host once with ssh, or add the key to known_hosts",
            ),
            (
                Some(255),
                "@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.\n",
                "ssh: the host key has changed; if the change is expected, remove the old key with `ssh-keygen -R`",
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
                "sh: 1: exec: longhaul-agent: not found: push the agent with --push, or set its path with `agent` in the inventory",
            ),
            (
                Some(126),
                "sh: 1: exec: /x: Permission denied\n",
                "sh: 1: exec: /x: Permission denied: the agent cannot be executed on the host",
            ),
            (
                Some(1),
                "sudo: a password is required\n",
                "sudo: a password is required: `sudo -n` needs a rule without a password (NOPASSWD) in sudoers to start the agent",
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
            assert_eq!(describe(code, stderr), expected);
        }
    }
}
