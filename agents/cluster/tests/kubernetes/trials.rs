//! Tests of plans that compare placement policies on a user's Kubernetes manifests.

use std::fs;

use crate::cluster::list;
use crate::plans::values;
use crate::shop::{OnFirstNode, config_map, manifests, start_with_nginx};

/// A plan in which only `store` runs far from the clients, so that a single move saves a round trip
/// of 40 ms.
const PLAN: &str = "
apiVersion: longhaul/v1
name: shop
question: Does moving pods help?
testbed: kubernetes
repetitions: 3
topologies: [{name: apart, uniform: {nodes: 3, delay: 20ms}}]
strategies: [{policy: pga}, {name: own, program: [python3, place.py]}, {policy: stay}]
redraw: false
rescheduling:
  application: {manifests: shop/, entry: front, requests: {read: /, find: '/?item=1'}}
  pinned: {front: n1, cart: n1}
  start: spread
  warmUp: 45s
  duration: 60s
  load: {rate: 20/s}
  timeout: 20s
  traffic: calls
  trigger: {every: 2s, target: 10ms, window: 5s, coolDown: 5s}
";

#[test]
fn plan_compares_policies_on_manifests() {
    let Some(cluster) = start_with_nginx() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let [shop, plan, run] = ["shop", "plan.yaml", "run"].map(|name| folder.path().join(name));
    let configuration = list((0..3).map(|index| config_map(index, OnFirstNode::Normal)));
    fs::create_dir(&shop).unwrap();
    fs::write(shop.join("configuration.json"), configuration.to_string()).unwrap();
    fs::write(shop.join("workloads.json"), manifests().to_string()).unwrap();
    fs::write(&plan, PLAN).unwrap();
    let placer = include_str!("../../../../experiments/online-boutique/place.py");
    fs::write(folder.path().join("place.py"), placer).unwrap();
    let command = format!("run {} --output {}", plan.display(), run.display());

    cluster.install("testbed");
    cluster.wait_for_testbed(3);
    cluster
        .longhaul(&command)
        .refused("longhaul manifests rescheduler");
    for set in ["traffic", "measure --every 10s", "rescheduler"] {
        cluster.install(set);
    }
    cluster.wait_for_rescheduler();
    cluster.eventually("all nodes measure their delays", || {
        cluster.field("nodelatencies", ".items[*].metadata.name") == "n1 n2 n3"
    });

    let finished = cluster.longhaul(&format!("{command} --resume"));
    finished.printed("9 trials run");
    println!("{}", finished.stdout);
    let metrics = fs::read_to_string(run.join("metrics.csv")).unwrap();
    assert_eq!(values(&metrics, "lost"), [0.0; 9], "{metrics}");
    let stay = total(&metrics, "stay", "meanTime");
    assert!(stay >= 3.0 * 40.0, "{metrics}");
    for (index, strategy) in ["pga", "own"].into_iter().enumerate() {
        assert!(
            (total(&metrics, strategy, "moves") - 3.0).abs() < 0.5,
            "{metrics}"
        );
        assert!(
            total(&metrics, strategy, "meanTime") <= stay / 2.0,
            "{metrics}"
        );
        let file = run.join(format!("trials/p0-t0-r0-s{index}/placement.csv"));
        let placement = fs::read_to_string(file).unwrap();
        let store = placement
            .lines()
            .find(|row| row.starts_with("store,"))
            .unwrap();
        assert!(
            store.ends_with(",n1") && !store.contains(",n1,"),
            "{placement}"
        );
    }
    assert!(!cluster.kubectl("get namespaces").contains("longhaul-trial"));
}

/// Returns the sum of a metric over the trials of a strategy.
fn total(metrics: &str, strategy: &str, metric: &str) -> f64 {
    let cell = format!(",{strategy},");
    metrics
        .lines()
        .filter(|row| row.contains(&cell))
        .flat_map(|row| values(row, metric))
        .sum()
}
