//! Checks the testbed contract on a compose project.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU8, Ordering};

use longhaul_harness::contract::sequences::{self, Hold, Mesh, Step};
use longhaul_harness::contract::{self, Subject};

use super::ci::{DB, WEB, run, shop};
use super::engine::Engine;
use super::in_own_namespaces;

impl Subject for Engine {
    fn folder(&self) -> PathBuf {
        self.path("")
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        let mut command = self.longhaul(arguments);
        command
            .env("XDG_STATE_HOME", self.folder().join("state"))
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap()
    }

    fn options(&self) -> &'static str {
        "--compose compose.yaml"
    }

    fn other_options(&self) -> &'static str {
        "--compose ./compose.yaml --project shop"
    }

    fn entries(&self) -> &'static [&'static str] {
        &["eu", "us"]
    }

    fn ping(&self, options: &str) -> String {
        self.run_in("shop-web-1", &format!("ping {options} 10.77.0.4"))
    }

    fn add_member(&mut self) -> bool {
        let labels = [&WEB[..], &[("com.docker.compose.container-number", "3")]].concat();
        Self::start(self, "shop-web-3", "10.77.0.5", &labels);
        true
    }

    fn ping_from_member(&self, options: &str) -> Option<String> {
        Some(self.run_in("shop-web-3", &format!("ping {options} 10.77.0.4")))
    }
}

#[test]
fn compose_project_satisfies_testbed_contract() {
    in_own_namespaces(|| {
        let mut engine = shop();
        contract::check(&mut engine);
        engine.assert_clean();
    });
}

#[test]
fn wrong_namespace_is_not_modified() {
    in_own_namespaces(|| {
        let mut engine = shop();
        Engine::start(&mut engine, "bystander", "10.77.0.9", &[]);
        engine.misreport_pid("shop-db-1", "bystander");
        let output = run(&engine, "apply regions.csv --split-rtt halves --for 1m", 2);
        assert!(output.contains("10.77.0.4"), "{output}");
        assert!(engine.ping_ms("bystander", "shop-web-1") < 20.0);
        engine.assert_clean();
    });
}

const CONTAINERS: [&str; 3] = ["shop-web-1", "shop-web-2", "shop-db-1"];

impl Mesh for Engine {
    fn nodes(&self) -> [(&'static str, &'static str); 3] {
        [("web-1", "eu"), ("web-2", "eu"), ("db", "us")]
    }

    fn ping_command(&self, from: usize, to: usize) -> (Command, String) {
        (
            self.command_in(CONTAINERS[from], "ping"),
            self.address(CONTAINERS[to]).to_owned(),
        )
    }

    /// A container comes back with an address that none has had.
    fn set_running(&mut self, node: usize, is_running: bool) {
        static NEXT_ADDRESS: AtomicU8 = AtomicU8::new(10);
        if !is_running {
            return self.exit(CONTAINERS[node], 0);
        }
        let number = ("com.docker.compose.container-number", ["1", "2", "1"][node]);
        let labels = [if node == 2 { &DB[..] } else { &WEB[..] }, &[number]].concat();
        let address = format!("10.77.0.{}", NEXT_ADDRESS.fetch_add(1, Ordering::Relaxed));
        Self::start(self, CONTAINERS[node], &address, &labels);
    }
}

#[test]
fn sequences_with_restarts_agree_with_the_model() {
    in_own_namespaces(|| {
        sequences::check(&mut shop(), Hold::Attached, &[Step::Stop, Step::Start], 2);
    });
}

#[test]
fn sequences_with_timelines_agree_with_the_model() {
    in_own_namespaces(|| sequences::check(&mut shop(), Hold::Detached, &[Step::Timeline], 1));
}
