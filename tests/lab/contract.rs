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
fn lab_verify_fails_for_a_named_lab_that_does_not_run() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    let verify = ["lab", "verify", "net.csv", "--probes=2", "--tolerance=1s"];

    let named = user.run(&[&verify[..], &["--name=net"]].concat());
    let unnamed = user.run(&verify);

    assert_eq!(named.status.code(), Some(2), "{named:?}");
    let warning = String::from_utf8_lossy(&unnamed.stderr);
    assert!(unnamed.status.success() && warning.contains("no lab is running"));
}
