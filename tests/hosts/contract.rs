//! Checks the testbed contract on ssh hosts.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

use longhaul_harness::contract::sequences::{self, Hold, Mesh, Step};
use longhaul_harness::contract::{self, Subject};

use super::bridged_nodes::v4;
use super::fixture::{Fixture, by_v4, in_own_namespaces};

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

#[test]
fn partition_does_not_cut_its_own_sessions() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        fixture.write("net.csv", "0,1,1\n1,0,1\n1,1,0\n");
        fixture.run_expecting(&["apply", "--hosts=edge.yaml", "net.csv", "--for=5m"], 0);
        let refused = fixture.run_from(0, &["partition", "--hosts=edge.yaml", "n2"]);
        let error = String::from_utf8_lossy(&refused.stderr);
        assert!(error.contains("would cut this machine"), "{error}");
        assert!(fixture.ping_ms(0, 1).is_finite());
        let others = fixture.run_from(0, &["partition", "--hosts=edge.yaml", "n2", "n3"]);
        assert!(others.status.success(), "{others:?}");
    });
}
