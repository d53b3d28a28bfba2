//! Tests that domain managers (`longhaul-manager`) move Deployments between the zones of one
//! cluster.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::cluster::{Cluster, program};
use crate::shop::Load;

const ZONES: [&str; 3] = ["a", "b", "c"];

struct Manager(Child);

impl Drop for Manager {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a manager in the control plane's network namespace.
fn start_manager(cluster: &Cluster, folder: &Path, zone: &str) -> Manager {
    let managers = (ZONES.iter().zip(7400..))
        .map(|(zone, port)| format!("{{domain: {zone}, address: '127.0.0.1:{port}'}}"));
    let config = format!(
        "apiVersion: longhaul/v1\ndomain: {zone}\napplication: shop.yaml\nmanagers: [{}]\n\
         propose: {{every: 1s, timeout: 10s}}\nstate: {zone}.state\nsync: false\nview: {zone}.view\nlog: {zone}.log\n\
         key: managers.key\nobserve: {{namespace: shop, every: 10s, window: 10s, full: 50/s}}\n\
         execute: {{namespace: shop, zone: {zone}}}\n",
        managers.collect::<Vec<_>>().join(", ")
    );
    let file = folder.join(format!("{zone}.yaml"));
    fs::write(&file, config).unwrap();
    let manager = Command::new("nsenter")
        .arg(format!("--net={}", cluster.namespace("plane").display()))
        .arg(program("longhaul"))
        .args(["manager", "--config"])
        .arg(file)
        .env("LONGHAUL_KUBECTL", cluster.state.join("kubectl"))
        .stdout(Stdio::null())
        .spawn();
    Manager(manager.unwrap())
}

/// Checks that the managers move `store` next to its caller. Requires `front` on n1, `cart` on n2,
/// `store` on n3, and a running rescheduler.
pub(crate) fn managers_move_store_to_its_caller(cluster: &Cluster, load: &Load) {
    cluster.install("traffic");
    for (zone, number) in ZONES.iter().zip(1..) {
        cluster.kubectl(&format!(
            "label node n{number} topology.kubernetes.io/zone={zone}"
        ));
    }
    let folder = tempfile::tempdir().unwrap();
    let application = "apiVersion: longhaul/v1\naffinities: []\nservices:\n\
        - {name: front, domain: a, fixed: true}\n- {name: cart, domain: b, fixed: true}\n- {name: store, domain: c}\n";
    fs::write(folder.path().join("shop.yaml"), application).unwrap();
    fs::write(folder.path().join("managers.key"), "k".repeat(32)).unwrap();
    let _managers = ZONES.map(|zone| start_manager(cluster, folder.path(), zone));
    cluster.within(240, "the managers have moved store", || {
        let view = fs::read(folder.path().join("a.view")).unwrap_or_default();
        serde_json::from_slice::<Value>(&view).is_ok_and(|view| view["services"]["store"] == "b")
    });
    assert_eq!(cluster.nodes_of("store"), "n2");
    load.assert_lossless();
}
