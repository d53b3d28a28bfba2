//! Tests with ten pods in four regions, on nodes without pod CIDRs, as on AWS and Azure.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::cluster::{Cluster, file, list, start};

/// Round trips between the regions, and within them.
const REGIONS: &str = "# kind: rtt
,eu-west,us-east,ap-south,sa-east
eu-west,4,80,120,200
us-east,80,4,200,120
ap-south,120,200,4,300
sa-east,200,120,300,4
";
const NAMES: [&str; 4] = ["eu-west", "us-east", "ap-south", "sa-east"];
const PODS: usize = 10;
/// Number of pod starts that are checked for undelayed packets, in batches of `BATCH_SIZE`.
const STARTS: usize = 100;
const BATCH_SIZE: usize = 10;

/// Builds an idle pod on node `node`, optionally with a region label.
pub(crate) fn pod(name: &str, node: usize, region: Option<&str>) -> Value {
    let mut labels = json!({"app": "geth"});
    if let Some(region) = region {
        labels["longhaul.dev/region"] = json!(region);
    }
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "nodeName": format!("n{node}"),
            "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "pause", "image": "localhost/pause:1", "imagePullPolicy": "Never"}],
        },
    })
}

/// Builds the test's pods. Those in `sa-east` have no region label and inherit it from node n3.
fn geths() -> impl Iterator<Item = Value> {
    (0..PODS).map(|number| {
        let region = NAMES[number % 4];
        let is_by_node = region == "sa-east";
        let node = if is_by_node { 3 } else { 1 + number % 2 };
        let label = (!is_by_node).then_some(region);
        pod(&format!("geth-{number}"), node, label)
    })
}

fn with_pods() -> Option<Cluster> {
    let ping = [("localhost/ping:1", PathBuf::from("/usr/bin/ping"))];
    let cluster = start(3, "blocks", &ping)?;
    cluster.install("pods");
    cluster.kubectl("label node n3 topology.kubernetes.io/region=sa-east");
    cluster.eventually("there are accounts", || {
        cluster
            .try_kubectl("get serviceaccount default")
            .is_success()
    });
    cluster.apply(list(geths()));
    cluster.eventually("every node has an agent for pods", || {
        let set = "daemonset longhaul-pods --namespace=longhaul-pods";
        cluster.field(set, ".status.numberReady") == "3"
    });
    Some(cluster)
}

fn on_pods(cluster: &Cluster, command: &str, matrix: &Path) -> crate::cluster::Finished {
    let matrix = matrix.display();
    let options = "--split-rtt halves --kube --pods app=geth";
    cluster.longhaul(&format!("{command} {matrix} {options}"))
}

#[test]
fn pods_are_delayed_according_to_their_region() {
    let Some(cluster) = with_pods() else {
        return;
    };
    let regions = file(REGIONS);
    let regions = regions.path();
    on_pods(&cluster, "apply --for 1h", regions).succeeded();
    let verified = cluster.verify("--split-rtt halves --pods app=geth", regions);
    let verdict = format!("PASS: all {} paths are within", PODS * (PODS - 1));
    assert!(
        verified.is_success() && verified.stdout.contains(&verdict),
        "{verified:?}"
    );
    cluster.longhaul("clear --kube --pods app=geth").succeeded();
    cluster.eventually("the delays end", || !is_delayed(&cluster));

    rejects_pods_that_cannot_be_delayed(&cluster, regions);
    held_delays_end_with_their_command(&cluster, regions);
    pods_start_with_all_delays(&cluster, regions);
}

fn rejects_pods_that_cannot_be_delayed(cluster: &Cluster, regions: &Path) {
    let mut on_host = pod("on-host", 1, Some("eu-west"));
    on_host["spec"]["hostNetwork"] = json!(true);
    for (wrong, expected) in [
        (on_host, "pod `on-host` uses the host network of node `n1`"),
        (pod("lost", 1, None), "label pod lost longhaul.dev/region="),
        (
            pod("far", 1, Some("mars")),
            "pod `far` is in region `mars`, but",
        ),
    ] {
        cluster.apply(&wrong);
        on_pods(cluster, "apply", regions).refused(expected);
        let name = wrong["metadata"]["name"].as_str().unwrap();
        cluster.kubectl(&format!("delete pod {name}"));
    }
    let no_match = cluster.longhaul(&format!(
        "apply --split-rtt halves --kube --pods app=nobody {}",
        regions.display()
    ));
    no_match.refused("matches `app=nobody`");
}

fn is_delayed(cluster: &Cluster) -> bool {
    let status = cluster.longhaul("status --kube --pods app=geth --json");
    let status: Value = serde_json::from_str(&status.stdout).unwrap_or_default();
    status["nodes"]["geth-0"]["paths"]
        .as_array()
        .is_some_and(|paths| !paths.is_empty())
}

fn held_delays_end_with_their_command(cluster: &Cluster, regions: &Path) {
    let mut command = cluster.spawn(&format!(
        "apply --split-rtt halves --kube --pods app=geth {}",
        regions.display()
    ));
    cluster.eventually("the command delays pods", || is_delayed(cluster));
    let set = "set geth-0 geth-1 --delay 60ms --kube --pods app=geth";
    cluster.longhaul(set).printed("geth-0 → geth-1  60ms");
    command.kill().unwrap();
    command.wait().unwrap();
    cluster.within(30, "its end ends the delays", || !is_delayed(cluster));
}

/// Builds a pod that waits until its delays are applied and then immediately pings `to`.
fn pinging(name: &str, node: usize, region: &str, to: &str) -> Value {
    let mut pod = pod(name, node, Some(region));
    let image = format!("longhaul:{}", env!("CARGO_PKG_VERSION"));
    pod["spec"]["restartPolicy"] = json!("Never");
    pod["spec"]["initContainers"] = json!([{
        "name": "delays", "image": image, "imagePullPolicy": "Never", "args": ["await-delays"],
        "securityContext": {"runAsUser": 65534, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    }]);
    pod["spec"]["containers"] = json!([{
        "name": "ping", "image": "localhost/ping:1", "imagePullPolicy": "Never",
        // Without a deadline, ping waits only two round trips for the last answer.
        "args": ["-n", "-c", "3", "-i", "0.2", "-w", "10", to],
    }]);
    pod
}

fn pods_start_with_all_delays(cluster: &Cluster, regions: &Path) {
    on_pods(cluster, "apply --for 1h", regions).printed("(10 pods now; new pods get them too)");
    // In `us-east`, on n2: 80 ms from `eu-west`.
    let to = cluster.field("pod geth-1", ".status.podIP");
    for round in 0..STARTS / BATCH_SIZE {
        let names: Vec<String> = (0..BATCH_SIZE)
            .map(|index| format!("p{round}-{index}"))
            .collect();
        let pods = names
            .iter()
            .enumerate()
            .map(|(index, name)| pinging(name, 1 + index % 3, "eu-west", &to));
        cluster.apply(list(pods));
        for name in &names {
            let pod = format!("pod {name}");
            cluster.eventually("the pod has pinged", || {
                let phase = cluster.field(&pod, ".status.phase");
                phase == "Succeeded" || phase == "Failed"
            });
            let log = cluster.kubectl(&format!("logs {name} --container ping"));
            // `64 bytes from 10.200.2.3: icmp_seq=1 ttl=62 time=80.3 ms`
            let times: Vec<f64> = log
                .split("time=")
                .skip(1)
                .filter_map(|rest| rest.split(' ').next()?.parse().ok())
                .collect();
            let is_complete = (1..=3).all(|seq| log.contains(&format!("icmp_seq={seq} ttl")));
            let is_delayed = is_complete && times.iter().all(|ms| *ms >= 80.0);
            assert!(is_delayed, "{name}: {log}");
        }
        cluster.kubectl(&format!("delete pod {}", names.join(" ")));
    }
    cluster.longhaul("clear --kube --pods app=geth").succeeded();
    let status = cluster.longhaul("status --kube --pods app=geth");
    assert!(!status.stdout.contains("have network delays"), "{status:?}");
}
