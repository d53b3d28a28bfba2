//! Builds the scripts that choose and start the agent of a host.
//!
//! The agent is the program that the inventory names, or else one of this version, or else the
//! newest that runs. It gets sudo only if the login lacks the rights that the command needs.

use crate::inventory::Host;
use crate::ssh_scripts::by_sh;
use longhaul_core::shell_quoting::always_quoted;

const FUNCTIONS: &str = include_str!("start_agent.sh");

/// Follows sudo's error output if it has not started a session, and precedes the agent's path.
pub(super) const SUDO_FAILED: &str = "longhaul-sudo-failed:";

/// Shell expression for the folder that `--push` copies agents into.
const PUSH_DIR: &str = "${XDG_CACHE_HOME:-$HOME/.cache}/longhaul";

/// Returns the shell expression for the file that `--push` copies this version's agent to.
pub(super) fn pushed_file(version: &str) -> String {
    let version = version.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    let version = version.trim_end_matches('-');
    format!("\"{PUSH_DIR}/longhaul-agent-{version}\"")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NeededRights {
    Measure,
    Change,
    /// Those to change the host if sudo grants them, and otherwise the login's own.
    Best,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct AgentChoice<'a> {
    pub(super) version: &'a str,
    /// Prefer the agent copied by `--push`, even if the inventory names another one.
    pub(super) use_pushed: bool,
    /// Let the agent choose its interfaces by the routes to its peers.
    pub(super) by_route: bool,
    pub(super) rights: NeededRights,
}

impl<'a> AgentChoice<'a> {
    pub(super) const fn new(version: &'a str, use_pushed: bool) -> Self {
        Self {
            version,
            use_pushed,
            by_route: false,
            rights: NeededRights::Change,
        }
    }

    /// Returns a shell command that runs the agent with `args`.
    pub(super) fn start_script(self, host: &Host, args: &[String]) -> String {
        let lacks_hint = args.windows(2).any(|pair| pair == ["--interface", "auto"])
            && !args.iter().any(|arg| arg == "--toward");
        let mut words: Vec<String> = args.iter().map(|word| always_quoted(word)).collect();
        if lacks_hint {
            words.push("$(route_option)".to_owned());
        }
        self.script(
            host,
            &format!(
                "require_agent {}; start_agent {}",
                words[0],
                words.join(" ")
            ),
        )
    }

    /// Returns a shell command that prints the [`HostFacts`].
    pub(super) fn facts_script(self, host: &Host) -> String {
        self.script(host, "print_facts")
    }

    fn script(self, host: &Host, call: &str) -> String {
        let flag = |is_set| if is_set { "yes" } else { "" };
        let needed = match self.rights {
            NeededRights::Measure => "measure",
            NeededRights::Change => "change",
            NeededRights::Best => "best",
        };
        let is_fixed = host.agent.is_some() && !self.use_pushed || host.is_this_machine();
        let variables = [
            ("wanted", self.version),
            ("machine", std::env::consts::ARCH),
            ("named", host.agent.as_deref().unwrap_or_default()),
            ("is_fixed", flag(is_fixed)),
            ("by_route", flag(self.by_route)),
            ("may_sudo", flag(host.sudo)),
            ("needed", needed),
            ("sudo_failed", SUDO_FAILED),
        ];
        let variables = variables.map(|(name, value)| format!("{name}={};", always_quoted(value)));

        let pushed = format!("pushed={};", pushed_file(self.version));
        let mut parts: Vec<&str> = variables
            .iter()
            .chain([&pushed])
            .map(String::as_str)
            .collect();
        if host.is_this_machine() {
            // A rule of sudo names the real path.
            parts.push("named=$(readlink /proc/$PPID/exe);");
        }
        parts.extend(
            FUNCTIONS
                .lines()
                .map(str::trim)
                .filter(|line| !line.starts_with('#')),
        );
        parts.push(call);
        by_sh(&parts.join(" "))
    }
}

/// The findings of a login that chooses an agent without starting it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct HostFacts {
    /// The output of `uname -m`.
    pub(super) machine: String,
    pub(super) user: String,
    /// `root`, or the answer of `longhaul-agent rights`.
    pub(super) rights: String,
    /// The agent's version; empty if none runs.
    pub(super) version: String,
    /// The checksum of a pushed agent, or `installed` for another one that can run trials.
    origin: String,
}

impl HostFacts {
    pub(super) fn parse(output: &str) -> Self {
        let mut lines = output.lines();
        let [machine, user, rights, version, origin] =
            std::array::from_fn(|_| lines.next().unwrap_or_default().to_owned());
        Self {
            machine,
            user,
            rights,
            version,
            origin,
        }
    }

    /// Returns `true` if a copy of the program with this version and checksum would add nothing.
    pub(super) fn has_agent_like(&self, version: &str, checksum: &str) -> bool {
        self.version == version && (self.origin == "installed" || self.origin.starts_with(checksum))
    }
}

#[cfg(test)]
mod tests;
