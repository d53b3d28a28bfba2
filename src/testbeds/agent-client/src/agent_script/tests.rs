//! Runs the scripts in a folder that stands for a host.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::process::Command;

use super::{AgentChoice, HostFacts, NeededRights};
use crate::inventory::{Host, SshTarget};
use crate::ssh_diagnosis::describe;
use longhaul_harness::executable;

const VERSION: &str = "0.10.0 (abc)";

struct FakeHost {
    folder: tempfile::TempDir,
    host: Host,
}

impl FakeHost {
    fn new(uid: u32) -> Self {
        let fake = Self {
            folder: tempfile::Builder::new()
                .prefix("my home")
                .tempdir()
                .unwrap(),
            host: Host::for_ssh("a".parse().unwrap(), SshTarget::named("a"), None),
        };
        fake.put("id", &format!("echo {uid}"));
        fake.put("uname", "echo riscv64");
        std::os::unix::fs::symlink("/bin/sh", fake.folder.path().join("sh")).unwrap();
        fake
    }

    fn put(&self, name: &str, script: &str) {
        let file = self.folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        executable::write(file, &format!("#!/bin/sh\n{script}\n"));
    }

    fn put_agent(&self, name: &str, version: &str, rights: &str) {
        let answers = format!("*--version) echo '{version}';; *rights) echo {rights};;");
        self.put(
            name,
            &format!("case $* in {answers} *) echo \"${{0##*/}} $*\";; esac"),
        );
    }

    /// Returns the output of a script, or the error that the user would get.
    fn run(&self, script: &str) -> String {
        let home = self.folder.path();
        let output = Command::new("/bin/sh")
            .args(["-c", script])
            .env_clear()
            .envs([("HOME", home), ("PATH", home)])
            .env("SSH_CLIENT", "192.0.2.9 5 22")
            .output()
            .unwrap();

        if !output.status.success() {
            return describe(
                output.status.code(),
                &String::from_utf8_lossy(&output.stderr),
            )
            .message;
        }
        let stdout = String::from_utf8(output.stdout).unwrap();
        stdout.split_once(crate::MARK).unwrap().1.trim().to_owned()
    }

    fn start(&self, rights: NeededRights) -> String {
        let choice = AgentChoice {
            by_route: true,
            rights,
            ..AgentChoice::new(VERSION, false)
        };
        let args = ["session", "--interface", "auto"].map(str::to_owned);
        self.run(&choice.start_script(&self.host, &args))
            .replace(" session --interface auto", "")
    }
}

#[test]
fn own_version_wins_over_the_newest_that_runs() {
    let fake = FakeHost::new(0);
    fake.put(
        ".cache/longhaul/longhaul-agent-0.10.0--abc",
        "echo no GLIBC_2.39 >&2; exit 1",
    );
    assert_eq!(
        fake.start(NeededRights::Change),
        "no GLIBC_2.39; the host has no working longhaul; install longhaul for riscv64 there"
    );

    for (file, version, started) in [
        (
            "longhaul-agent",
            "longhaul-agent 0.8.0",
            "longhaul-agent --by-route",
        ),
        (
            ".cache/longhaul/longhaul-agent-a",
            "longhaul-agent 0.11.0-dev (1)",
            "longhaul-agent-a --by-route",
        ),
        (
            ".cache/longhaul/longhaul-agent-b",
            "longhaul-agent 0.9.0",
            "longhaul-agent-a --by-route",
        ),
        (
            ".cargo/bin/longhaul",
            "longhaul 0.10.0 (abc)",
            "longhaul --agent --by-route",
        ),
    ] {
        fake.put_agent(file, version, "");
        assert_eq!(fake.start(NeededRights::Change), started);
    }

    let facts =
        HostFacts::parse(&fake.run(&AgentChoice::new(VERSION, true).facts_script(&fake.host)));
    assert!(facts.has_agent_like(VERSION, "0123"), "{facts:?}");
}

#[test]
fn named_agent_is_quoted_and_wins() {
    let mut fake = FakeHost::new(0);
    fake.put_agent("longhaul", "longhaul 0.10.0 (abc)", "");
    fake.put_agent("my 'agent' $HOME", "longhaul 0.7.0", "");
    fake.host.agent = Some("my 'agent' $HOME".to_owned());

    assert_eq!(
        fake.start(NeededRights::Change),
        "my 'agent' $HOME --agent --by-route"
    );
}

#[test]
fn sudo_supplies_only_missing_rights() {
    for (uid, may_sudo, has, needed, expected) in [
        (0, true, "none", NeededRights::Change, false),
        (9, true, "change", NeededRights::Change, false),
        (9, true, "measure", NeededRights::Measure, false),
        (9, false, "none", NeededRights::Change, false),
        (9, true, "measure", NeededRights::Change, true),
        (9, true, "measure", NeededRights::Best, true),
        (9, true, "none", NeededRights::Measure, true),
    ] {
        let mut fake = FakeHost::new(uid);
        fake.host.sudo = may_sudo;
        fake.put("sudo", "echo sudo");
        fake.put_agent("longhaul-agent", "longhaul-agent 0.7.0", has);

        let expected = if expected {
            "sudo"
        } else {
            "longhaul-agent --by-route"
        };
        assert_eq!(fake.start(needed), expected, "{uid} {has} {needed:?}");
    }
}

#[test]
fn refusal_of_sudo_is_quoted_and_stops_only_changes() {
    let fake = FakeHost::new(9);
    fake.put("sudo", "echo 'sudo: you must have a tty' >&2; exit 1");
    fake.put_agent("longhaul-agent", "longhaul-agent 0.7.0", "none");

    assert!(
        fake.start(NeededRights::Change)
            .starts_with("sudo: you must have a tty; ")
    );
    assert_eq!(
        fake.start(NeededRights::Measure),
        "longhaul-agent --by-route"
    );
}

#[test]
fn script_suits_every_login_shell() {
    let script = AgentChoice::new(VERSION, false).facts_script(&FakeHost::new(0).host);
    assert!(
        !script.replace(r"'\''", "").contains(['\n', '\\', '!']),
        "{script}"
    );
}
