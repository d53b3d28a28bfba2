//! Builds the arguments of ssh and of the agent. Performs no I/O.

use crate::inventory::{Host, InterfaceChoice, Inventory};
use longhaul_core::shell_quoting::always_quoted;
use longhaul_core::topology::NodeIndex;

/// Default ssh options, which the inventory can override.
const DEFAULT_OPTIONS: [&str; 3] = [
    "ConnectTimeout=10",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
];

/// Returns the ssh arguments that run the shell command `remote` on `host`. The `neutral` options
/// disable interactive-session settings in the user's ssh configuration.
pub(super) fn arguments(host: &Host, neutral: &[&str], remote: &str) -> Vec<String> {
    // Batch mode makes prompts fail, as there is no terminal. ssh uses the first value of an
    // option, so the inventory's options precede the defaults.
    let mut arguments = vec!["-T".to_owned(), "-o".to_owned(), "BatchMode=yes".to_owned()];
    let defaults = DEFAULT_OPTIONS.iter().chain(neutral).copied();
    for option in host.ssh_options.iter().map(String::as_str).chain(defaults) {
        arguments.extend(["-o".to_owned(), option.to_owned()]);
    }
    if let Some(port) = host.ssh.port {
        arguments.extend(["-p".to_owned(), port.to_string()]);
    }
    arguments.extend(["--".to_owned(), host.ssh.destination(), remote.to_owned()]);
    arguments
}

/// Marks the start of a script's output. A login shell may print other text first, even a partial
/// line.
pub const MARK: &str = "longhaul:";

/// Starts the line before [`MARK`], which holds the host's `$SSH_CONNECTION`.
pub(super) const CONNECTION_PREFIX: &str = "longhaul-ssh:";

/// Wraps `script` so that `sh` runs it, regardless of the user's login shell.
pub(super) fn by_sh(script: &str) -> String {
    let script = format!("echo; echo {CONNECTION_PREFIX} $SSH_CONNECTION; echo {MARK}; {script}");
    format!("exec sh -c {}", always_quoted(&script))
}

/// Returns `true` if the shell command `remote` was built by [`by_sh`].
pub(super) fn prints_mark(remote: &str) -> bool {
    remote.starts_with(by_sh("").trim_end_matches('\''))
}

/// Returns `true` if a remote command starts a session with an agent.
pub(super) fn starts_session(remote: &str) -> bool {
    // The arguments are quoted twice.
    remote.contains(r"'\''session'\'' '\''--interface'\''")
}

/// How long a host keeps its delays after the controller stops sending heartbeats.
const LEASE: &str = "10s";

/// Returns the agent's arguments for a session on host `node`. With `renew`, a running keeper
/// (the agent's daemon) is replaced first. With `by_route`, the client chooses the interfaces.
pub(super) fn session_args(
    inventory: &Inventory,
    node: NodeIndex,
    by_route: bool,
    renew: bool,
) -> Vec<String> {
    let mut args = vec!["session".to_owned(), "--interface".to_owned()];
    match &inventory.hosts[node].interface {
        InterfaceChoice::Named(name) => args.push(name.clone()),
        InterfaceChoice::Auto if by_route => args.push("auto".to_owned()),
        InterfaceChoice::Auto => {
            args.push("auto".to_owned());
            let hosts = inventory.hosts.iter().enumerate();
            for (_, other) in hosts.filter(|(other, _)| *other != node) {
                let toward = other.addresses.iter();
                args.extend(
                    toward.flat_map(|address| ["--toward".to_owned(), address.to_string()]),
                );
            }
        }
    }
    args.extend(["--testbed", &inventory.testbed, "--lease", LEASE].map(str::to_owned));
    args.extend(renew.then(|| "--renew".to_owned()));
    args
}

/// Returns the agent's arguments for removing all longhaul state.
pub(super) fn panic_args(dry_run: bool) -> Vec<String> {
    let mut args = vec!["panic".to_owned()];
    args.extend(dry_run.then(|| "--dry-run".to_owned()));
    args
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::inventory::parse;

    fn inventory(extra: &str) -> Inventory {
        let text = format!(
            "apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n  - {{name: a, addresses: [10.0.0.1]{extra}}}\n  - {{name: b, addresses: [10.0.0.2]}}\n"
        );
        parse("x", &text).unwrap()
    }

    #[test]
    fn inventory_options_precede_defaults() {
        let host = &inventory(", ssh: \"me@h:2222\", sshOptions: [ConnectTimeout=3]").hosts[0];
        let expected = "-T -o BatchMode=yes -o ConnectTimeout=3 -o ConnectTimeout=10 -o ServerAliveInterval=5 \
                        -o ServerAliveCountMax=3 -o RemoteCommand=none -p 2222 -- me@h true";
        assert_eq!(
            arguments(host, &["RemoteCommand=none"], "true").join(" "),
            expected
        );
    }
}
