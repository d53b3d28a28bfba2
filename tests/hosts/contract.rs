//! Checks the testbed contract on ssh hosts.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Child;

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
