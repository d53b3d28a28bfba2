//! Runs the checks that all testbeds must pass against a lab.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use longhaul_harness::contract::sequences::{self, Hold, Mesh, Step};
use longhaul_harness::contract::{self, Part, Subject};
use longhaul_harness::skip_without_namespaces;

use super::user::User;

struct Lab(User);

impl Subject for Lab {
    fn folder(&self) -> PathBuf {
        self.0.folder().to_owned()
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        let mut command = self.0.command(arguments);
        command
            .env("XDG_STATE_HOME", self.folder().join("state"))
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output);
        command.spawn().unwrap()
    }

    fn options(&self) -> &'static str {
        "--name net"
    }

    fn other_options(&self) -> &'static str {
        ""
    }

    fn entries(&self) -> &'static [&'static str] {
        &["a", "b"]
    }

    fn ping(&self, options: &str) -> String {
        let command = format!("lab exec a -- ping {options} b");
        let output = self.0.run(&command.split(' ').collect::<Vec<_>>());
        String::from_utf8(output.stdout).unwrap()
    }

    fn plan_testbed(&self) -> Option<&'static str> {
        Some("lab")
    }

    fn add_member(&mut self) -> bool {
        false
    }

    fn is_lab(&self) -> bool {
        true
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        self.0.run(&["lab", "down", "--all"]);
    }
}

fn check(parts: &[Part]) {
    skip_without_namespaces!();
    let mut lab = Lab(User::all().pop().unwrap());
    lab.0.write("net.csv", ",a,b\na,0,0\nb,0,0\n");
    lab.0
        .succeed(&["lab", "up", "net.csv", "--name", "net", "--detach"]);
    contract::check_parts(&mut lab, parts);
}

#[test]
fn holders_meet_the_contract() {
    check(&[Part::Holding, Part::Membership]);
}

#[test]
fn cut_paths_meet_the_contract() {
    check(&[Part::CutPaths]);
}

#[test]
fn plans_meet_the_contract() {
    check(&[Part::Plans]);
}

#[test]
fn refreshes_meet_the_contract() {
    check(&[Part::Refreshing]);
}

impl Mesh for Lab {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        ["a", "b", "c"].map(|name| (name, name))
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        let [from, to] = [from, to].map(|node| self.nodes()[node].0);
        (
            self.0.command(&["lab", "exec", from, "--", "ping"]),
            to.to_owned(),
        )
    }
}

#[test]
fn sequences_of_changes_agree_with_the_model() {
    skip_without_namespaces!();
    let mut lab = Lab(User::all().pop().unwrap());
    lab.0
        .write("net.csv", ",a,b,c\na,0,0,0\nb,0,0,0\nc,0,0,0\n");
    lab.0
        .succeed(&["lab", "up", "net.csv", "--name", "net", "--detach"]);
    sequences::check(&mut lab, Hold::Detached, &[Step::Timeline], 2);
}

#[test]
fn only_plain_verify_starts_a_lab() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    let options = ["net.csv", "--probes=2", "--tolerance=1s"];
    let assert_all = |code, text: &str| {
        for command in [
            &["lab", "verify"][..],
            &["verify", "--name=net"],
            &["verify", "--require-delays"],
        ] {
            let output = user.run(&[command, &options].concat());
            let printed = super::user::describe(&output);
            assert!(
                output.status.code() == Some(code) && printed.contains(text),
                "{printed}"
            );
        }
    };

    assert_all(2, "lab");
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    assert_all(0, "; on lab `net`");
    let refused = user.fail(&["lab", "verify", "net.csv", "--backend=userspace"], 2);
    assert!(refused.contains("`longhaul apply`"), "{refused}");
    user.succeed(&["clear"]);
    assert_all(1, "has no delays; run `longhaul apply` with net.csv first");
    user.succeed(&["lab", "down"]);
}

#[test]
fn lab_without_delays_gets_no_pass() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.succeed(&["lab", "up", "a,b,c", "--delay=5ms", "--detach"]);
    for change in [&["clear"][..], &["partition", "a", "b"]] {
        user.succeed(change);
        for command in [
            &["measure"][..],
            &["measure", "-v"],
            &["measure", "-q"],
            &["status"],
        ] {
            let printed = user.succeed(command);
            assert!(
                printed.contains("no delays are applied") && !printed.contains("PASS"),
                "{printed}"
            );
        }
    }

    let watched = user.fail(&["watch", "--rounds=1", "-q"], 0);
    assert!(watched.starts_with("warning: no delays"), "{watched}");
    let result: serde_json::Value =
        serde_json::from_str(&user.succeed(&["measure", "--json"])).unwrap();
    let unjudged = result["summary"]["not_judged"].as_array().unwrap();
    assert!(
        unjudged
            .iter()
            .any(|it| it["what"] == "delay" && it["paths"] == 6),
        "{unjudged:?}"
    );
    assert_eq!(user.succeed(&["measure", "--append=day.csv", "-q"]), "");
    user.succeed(&["lab", "down"]);
}

#[test]
fn quiet_pass_names_what_was_not_judged() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.succeed(&[
        "lab",
        "up",
        "a,b",
        "--delay=5ms",
        "--rate=100mbit",
        "--detach",
    ]);

    let printed = user.succeed(&["measure", "--tolerance=1s", "-q"]);

    assert!(
        printed.starts_with("not judged: rate on 2 paths"),
        "{printed}"
    );
    user.succeed(&["lab", "down"]);
}
