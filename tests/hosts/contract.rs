//! Checks the testbed contract on ssh hosts.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

use longhaul_harness::contract::sequences::{self, Hold, Mesh, Step};
use longhaul_harness::contract::{self, Subject};
use longhaul_harness::wait_until;
use nix::sys::signal::{Signal, kill};

use super::bridged_nodes::v4;
use super::fixture::{Fixture, by_v4, in_own_namespaces};
use super::site::{Layout, Site, name};

impl Subject for Fixture {
    fn folder(&self) -> PathBuf {
        self.path("")
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        self.spawn(arguments, output.try_clone().unwrap(), output)
    }

    fn options(&self) -> &'static str {
        "--hosts edge.yaml"
    }

    fn other_options(&self) -> &'static str {
        "--hosts reversed.yaml"
    }

    fn entries(&self) -> &'static [&'static str] {
        &["n1", "n2"]
    }

    fn ping(&self, options: &str) -> String {
        let output = self.begin_on(0, &format!("ping {options} {}", v4(1)));
        output()
    }

    fn plan_testbed(&self) -> Option<&'static str> {
        Some("hosts")
    }

    fn add_member(&mut self) -> bool {
        fs::copy(self.path("all.yaml"), self.path("edge.yaml")).unwrap();
        true
    }
}

#[test]
fn hosts_satisfy_testbed_contract() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::new(3);
        fixture.inventory("all.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        let all = fs::read_to_string(fixture.path("all.yaml")).unwrap();
        let (first_two, _) = all.trim_end().rsplit_once('\n').unwrap();
        fixture.write("edge.yaml", &format!("{first_two}\n"));
        fixture.reversed("edge.yaml", "reversed.yaml");
        contract::check(&mut fixture);
    });
}

impl Mesh for Fixture {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        ["n1", "n2", "n3"].map(|name| (name, name))
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        (self.command_on(from, "ping"), by_v4(to))
    }

    fn set_running(&mut self, node: usize, is_running: bool) {
        if is_running {
            self.boot(node);
        } else {
            self.shut_down(node);
        }
    }

    fn stopped_nodes_may_hold_cuts(&self) -> bool {
        true
    }
}

#[test]
fn sequences_with_reboots_agree_with_the_model() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::with_separate_kernels(3);
        // Without `addresses`, those of a host that is down are unknown.
        fixture.inventory("edge.yaml", by_v4, |_| "interface: eth0".to_owned());
        sequences::check(&mut fixture, Hold::Attached, &[Step::Stop, Step::Start], 2);
    });
}

#[test]
fn sequences_with_timelines_agree_with_the_model() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        sequences::check(&mut fixture, Hold::Detached, &[Step::Timeline], 1);
    });
}

/// Three hosts of a site, given as a list of names.
struct NameList(Site);

impl Subject for NameList {
    fn folder(&self) -> PathBuf {
        self.0.fixture.path("")
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        self.0.spawn(arguments, output)
    }

    fn options(&self) -> &'static str {
        if self.0.is_second_operator {
            "--hosts h3,h1,h2"
        } else {
            "--hosts h1,h2,h3"
        }
    }

    fn entries(&self) -> &'static [&'static str] {
        &["h1", "h2", "h3"]
    }

    fn ping(&self, options: &str) -> String {
        self.0.fixture.ping(options)
    }

    fn add_member(&mut self) -> bool {
        false
    }
}

impl Mesh for NameList {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        ["h1", "h2", "h3"].map(|host| (host, host))
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        (self.0.fixture.command_on(from, "ping"), name(to))
    }

    fn set_running(&mut self, node: usize, is_running: bool) {
        self.0.fixture.set_running(node, is_running);
    }

    fn stopped_nodes_may_hold_cuts(&self) -> bool {
        true
    }

    fn lose_connection(&mut self, node: usize) {
        let lost = self.0.fixture.sessions(node);
        for session in &lost {
            let _ = kill(*session, Signal::SIGTERM);
        }
        wait_until("the holder connects again", || {
            let sessions = self.0.fixture.sessions(node);
            sessions.iter().any(|session| !lost.contains(session))
        });
    }

    fn switch_operator(&mut self) {
        self.0.is_second_operator = !self.0.is_second_operator;
    }

    fn subset_options(&self, names: &[&str]) -> String {
        format!("--hosts {}", names.join(","))
    }
}

#[test]
fn sequences_with_interruptions_agree_with_the_model() {
    in_own_namespaces(|| {
        let steps = [
            Step::LoseConnection,
            Step::SwitchOperator,
            Step::SetInSubset,
            Step::Deadline,
            Step::Observe,
            Step::Stop,
            Step::Start,
        ];
        let mut hosts = NameList(Site::new(Layout::TwoNetworks, 3));
        sequences::check(&mut hosts, Hold::Attached, &steps, 2);
    });
}

#[test]
fn partition_does_not_cut_its_own_sessions() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        fixture.write("net.csv", "0,1,1\n1,0,1\n1,1,0\n");
        fixture.run_expecting(&["apply", "--hosts=edge.yaml", "net.csv", "--for=5m"], 0);
        let across = fixture.run_from(0, &["partition", "--hosts=edge.yaml", "n2"]);
        assert!(across.status.success(), "{across:?}");
        assert!(contract::fastest_ms(&fixture.ping("-c 1 -W 1")).is_infinite());
        let healed = fixture.run_from(0, &["heal", "--hosts=edge.yaml"]);
        assert!(healed.status.success(), "{healed:?}");
        assert!(fixture.ping_ms(0, 1).is_finite());
        let others = fixture.run_from(0, &["partition", "--hosts=edge.yaml", "n2", "n3"]);
        assert!(others.status.success(), "{others:?}");
    });
}
