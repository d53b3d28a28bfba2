//! Builds ssh arguments and the scripts that run on a host. Performs no I/O.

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

/// Shell expression for the folder that `--push` copies agents into.
const PUSH_DIR: &str = "${XDG_CACHE_HOME:-$HOME/.cache}/longhaul";

/// Returns the shell expression for the file that `--push` copies this version's agent to.
pub(super) fn pushed_file(version: &str) -> String {
    let version = version.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    let version = version.trim_end_matches('-');
    format!("\"{PUSH_DIR}/longhaul-agent-{version}\"")
}

/// Returns the shell expression that runs `agent` with the privileges that `host` asks for. A list
/// cannot ask, so its hosts use sudo where that works, and can otherwise only be measured.
fn with_sudo(agent: &str, host: &Host, is_list: bool) -> String {
    if !host.sudo {
        return agent.to_owned();
    }
    let unless_refused = if is_list {
        format!("! sudo -n {agent} session --help </dev/null >/dev/null 2>&1 || ")
    } else {
        String::new()
    };
    format!("$([ \"$(id -u)\" = 0 ] || {unless_refused}echo sudo -n) {agent}")
}

/// Shell expression for the agent's option that selects the interface of this ssh connection, if it
/// has come over a network.
const TOWARD_SSH_CLIENT: &str = "$(case $SSH_CLIENT in (127.*|::*|fe80*) ;; ([0-9a-f]*) echo --toward \"${SSH_CLIENT%% *}\" ;; esac)";

/// How long a host keeps its delays after the controller stops sending heartbeats.
const LEASE: &str = "10s";

#[derive(Debug, Clone, Copy)]
pub struct AgentChoice<'a> {
    pub version: &'a str,
    /// Run the agent copied by `--push`, even if the inventory names another one.
    pub use_pushed: bool,
    /// Let an agent that supports it choose its interfaces by the routes to its peers.
    pub by_route: bool,
}

/// Returns the agent's arguments for a session on host `node`. With `renew`, a keeper (the agent's
/// daemon) of an earlier version is replaced first.
pub(super) fn session_args(inventory: &Inventory, node: NodeIndex, renew: bool) -> Vec<String> {
    let mut args = vec!["session".to_owned(), "--interface".to_owned()];
    match &inventory.hosts[node].interface {
        InterfaceChoice::Named(name) => args.push(name.clone()),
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

/// Returns a shell script that runs the agent with `args`.
///
/// The script prefers the agent named in the inventory, then the pushed agent of this version, then
/// the newest among the other pushed agents and the one in `PATH`.
pub(super) fn agent_script(host: &Host, choice: AgentChoice<'_>, args: &[String]) -> String {
    if let Some(agent) = host.agent.as_ref().filter(|_| !choice.use_pushed) {
        let agent = with_sudo(&always_quoted(agent), host, choice.by_route);
        return by_sh(&exec_agent(&agent, args, choice.by_route));
    }
    let pushed = pushed_file(choice.version);
    let agent = with_sudo("\"${a:-longhaul-agent}\"", host, choice.by_route);
    let exec = exec_agent(&agent, args, choice.by_route);
    by_sh(&format!(
        "a={pushed}; if [ ! -x \"$a\" ]; then a=; for f in \"{PUSH_DIR}\"/longhaul-agent-* \"$(command -v longhaul-agent)\"; do \
         if [ -x \"$f\" ] && {{ [ -z \"$a\" ] || [ \"$f\" -nt \"$a\" ]; }}; then a=$f; fi; done; fi; \
         {exec}"
    ))
}

/// Returns the statement that runs the shell expression `agent`. It tells the agent how to choose
/// its interface if `args` leave that open.
fn exec_agent(agent: &str, args: &[String], by_route: bool) -> String {
    let lacks_hint = args.windows(2).any(|pair| pair == ["--interface", "auto"])
        && !args.iter().any(|arg| arg == "--toward");
    let mut words: Vec<String> = args.iter().map(|word| always_quoted(word)).collect();
    if lacks_hint && by_route {
        words.push(format!(
            "$(case $({agent} session --help </dev/null 2>/dev/null) in \
             (*--by-route*) echo --by-route ;; (*) echo {TOWARD_SSH_CLIENT} ;; esac)"
        ));
    } else if lacks_hint {
        words.push(TOWARD_SSH_CLIENT.to_owned());
    }
    format!("exec {agent} {}", words.join(" "))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs::{self, File};
    use std::path::Path;
    use std::process::Command;
    use std::time::{Duration, UNIX_EPOCH};

    use longhaul_harness::executable;

    use super::*;
    use crate::inventory::parse;

    const CHOICE: AgentChoice<'_> = AgentChoice {
        version: "0.2.0 (abc)",
        use_pushed: false,
        by_route: true,
    };

    fn printed(output: &str) -> &str {
        output.split_once(&format!("\n{MARK}\n")).unwrap().1
    }

    fn inventory(extra: &str) -> Inventory {
        let text = format!(
            "apiVersion: longhaul/v1\ntestbed: edge\nhosts:\n  - {{name: a, addresses: [10.0.0.1]{extra}}}\n  - {{name: b, addresses: [10.0.0.2]}}\n"
        );
        parse("x", &text).unwrap()
    }

    fn script(inventory: &Inventory, renew: bool) -> String {
        agent_script(
            &inventory.hosts[0],
            CHOICE,
            &session_args(inventory, 0, renew),
        )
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

    #[test]
    fn script_quotes_agent_and_arguments() {
        let folder = tempfile::tempdir().unwrap();
        let agent = folder.path().join("my 'agent' $HOME");
        put(&agent, "#!/bin/sh\nprintf '%s|' \"$@\"\n");
        let inventory = inventory(&format!(", agent: {:?}", agent.to_str().unwrap()));
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", &script(&inventory, true)]).output();
        let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
        assert_eq!(
            printed(&format!("Welcome{stdout}")),
            "session|--interface|auto|--toward|10.0.0.2|--testbed|edge|--lease|10s|--renew|"
        );
    }

    fn put(file: &Path, text: &str) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        executable::write(file, text);
    }

    #[test]
    fn prefers_agent_of_same_version() {
        let folder = tempfile::tempdir().unwrap();
        let cache = folder.path().join("my cache");
        let inventory = inventory(", interface: eth1");
        let path = format!(
            "{}:{}",
            folder.path().display(),
            std::env::var("PATH").unwrap()
        );
        let runs = || {
            let mut shell = Command::new("sh");
            let shell = shell.args(["-c", &script(&inventory, false)]);
            let output = shell
                .env("XDG_CACHE_HOME", &cache)
                .env("PATH", &path)
                .output()
                .unwrap();
            let stdout = String::from_utf8(output.stdout).unwrap();
            (output.status.code().unwrap(), printed(&stdout).to_owned())
        };
        assert_eq!(runs(), (127, String::new()), "there is none");
        let pushed = |version| cache.join(format!("longhaul/longhaul-agent-{version}"));
        // The number is the file's modification time, in seconds since the epoch.
        for (file, seconds, chosen) in [
            (folder.path().join("longhaul-agent"), 20, "longhaul-agent"),
            (pushed("0.1.0--9a"), 10, "longhaul-agent"),
            (pushed("0.1.0--1b"), 30, "longhaul-agent-0.1.0--1b"),
            (pushed("0.2.0--abc"), 5, "longhaul-agent-0.2.0--abc"),
        ] {
            put(&file, "#!/bin/sh\necho \"${0##*/} $1 $3\"\n");
            let changed = UNIX_EPOCH + Duration::from_secs(seconds);
            let file = File::options().write(true).open(file).unwrap();
            file.set_modified(changed).unwrap();
            drop(file);
            assert_eq!(runs(), (0, format!("{chosen} session eth1\n")));
        }
    }

    #[test]
    fn only_agents_that_list_it_get_by_route() {
        let args = ["session", "--interface", "auto"].map(str::to_owned);
        for (help, by_route, expected) in [
            ("--by-route", true, "--by-route"),
            ("--by-route", false, "--toward 192.0.2.9"),
            ("--toward", true, "--toward 192.0.2.9"),
        ] {
            let agent = format!("sh -c '[ $1 = --help ] && echo {help} || echo $3 $4'");
            let output = Command::new("sh")
                .args(["-c", &exec_agent(&agent, &args, by_route)])
                .env("SSH_CLIENT", "192.0.2.9 5 22")
                .output()
                .unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected);
        }
    }
}
