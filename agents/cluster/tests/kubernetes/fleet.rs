//! Measures the load that a thousand agents put on a real API server.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use longhaul_kubernetes::cluster::measuring_agent::run_with;
use longhaul_measure::{ProbeReport, ProbeRequest, SentProbe};
use nix::sched::{CloneFlags, setns};
use serde_json::{Value, json};

use crate::cluster::{Cluster, start};

const AGENTS: usize = 1_000;
/// Number of peers that each agent probes in one measurement.
const PEERS: usize = 64;
/// Expected size of a `NodeLatencies` object in bytes, within a factor of two.
const OBJECT_BYTES: usize = 10_000;
/// The label that selects `NodeLatencies` requests in the API server's metrics.
const RESOURCE: &str = "resource=\"nodelatencies\"";

#[test]
fn thousand_agents_cause_few_api_writes() {
    let Some(cluster) = start(1, "routes", &[]) else {
        return;
    };
    // A long interval, because each new interval assigns new peers and causes another write per
    // agent.
    cluster.install("measure --every 24h");
    cluster.kubectl("--namespace=longhaul delete daemonset longhaul-agent");
    // The scheduler and the controllers are busy with a thousand new nodes for a while.
    cluster.kubectl("--namespace=longhaul rollout status deployment/longhaul-refresh --timeout=2m");
    cluster.eventually("the node's own agent is gone", || {
        let slices = "endpointslices --namespace=longhaul --selector=kubernetes.io/service-name=longhaul-agent";
        let addresses = "--output=jsonpath={.items[*].endpoints[*].addresses}";
        // Fail if the server does not answer, which would otherwise look like no addresses.
        cluster
            .kubectl(&format!("get {slices} {addresses}"))
            .is_empty()
    });
    let state = cluster.state.clone();
    let namespace = cluster.namespace("plane");
    let is_old = cluster.release().starts_with("1.20");
    let version = if is_old { "v1beta1" } else { "v1" };
    // The thread runs until the test process exits.
    std::thread::spawn(move || {
        setns(File::open(namespace).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(4)
            .build()
            .unwrap();
        runtime.block_on(simulate(&state, version));
    });
    cluster.within(300, "every agent has a result", || {
        rows(&cluster).matches("\"measuredAt\"").count() >= AGENTS
    });
    let bytes = rows(&cluster).len();
    let created = requests(&cluster, &[RESOURCE, "verb=\"POST\"", "subresource=\"\""]);
    let statuses = requests(
        &cluster,
        &[RESOURCE, "verb=\"PATCH\"", "subresource=\"status\""],
    );
    println!(
        "{AGENTS} agents: {bytes} bytes of objects, {created} created, {statuses} written, {:.0} MB resident",
        resident(&cluster)
    );
    assert!(
        (OBJECT_BYTES / 2..OBJECT_BYTES * 2).contains(&(bytes / AGENTS)),
        "{bytes} bytes"
    );
    // The real node may also have got an object before its agent was removed.
    assert!(
        (AGENTS as f64..AGENTS as f64 + 1.5).contains(&created),
        "{created} objects created"
    );
    // One write per agent, plus a few retries.
    assert!(
        (1.0..1.1).contains(&(statuses / AGENTS as f64)),
        "{statuses} writes of results"
    );
}

/// Returns all `NodeLatencies` objects as JSON.
fn rows(cluster: &Cluster) -> String {
    cluster.kubectl("get --raw /apis/longhaul.dev/v1alpha1/nodelatencies")
}

/// Creates an administrator's client, which impersonates `user` if one is given.
async fn client(state: &Path, user: Option<&str>) -> Client {
    let file = Kubeconfig::read_from(state.join("keys/admin.conf")).unwrap();
    let mut config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default())
        .await
        .unwrap();
    config.auth_info.impersonate = user.map(ToOwned::to_owned);
    Client::try_from(config).unwrap()
}

/// Creates simulated nodes with their addresses, and runs an agent for each node.
async fn simulate(state: &Path, version: &str) {
    let names: Vec<String> = (0..AGENTS)
        .map(|number| format!("ip-10-1-{}-{}.example.internal", number / 250, number % 250))
        .collect();
    let admin = client(state, None).await;
    for name in &names {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}});
        create(&admin, "/api/v1/nodes", &node).await;
    }
    let endpoints: Vec<Value> = names
        .iter()
        .map(|name| match version {
            "v1" => json!({"addresses": ["10.1.0.1"], "nodeName": name}),
            _ => json!({"addresses": ["10.1.0.1"], "topology": {"kubernetes.io/hostname": name}}),
        })
        .collect();
    // A single slice, because adding nodes later would assign new peers and cause more writes.
    let slice = json!({
        "apiVersion": format!("discovery.k8s.io/{version}"),
        "kind": "EndpointSlice",
        "addressType": "IPv4",
        "metadata": {"name": "simulated", "labels": {"kubernetes.io/service-name": "longhaul-agent"}},
        "endpoints": endpoints,
    });
    create(
        &admin,
        &format!("/apis/discovery.k8s.io/{version}/namespaces/longhaul/endpointslices"),
        &slice,
    )
    .await;
    // Use the agents' own service account.
    let agent = client(state, Some("system:serviceaccount:longhaul:longhaul-agent")).await;
    let agents: Vec<_> = names
        .into_iter()
        .map(|name| {
            let client = agent.clone();
            tokio::spawn(async move { run_with(client, &name, fake_probe).await })
        })
        .collect();
    for agent in agents {
        agent.await.unwrap().unwrap();
    }
}

async fn create(client: &Client, path: &str, object: &Value) {
    let request = hyper::Request::post(path)
        .header("Content-Type", "application/json")
        .body(serde_json::to_vec(object).unwrap())
        .unwrap();
    client.request::<Value>(request).await.unwrap();
}

/// A fake prober that answers every probe after a time that depends on the peer.
#[allow(clippy::unnecessary_wraps)] // the signature of a prober
fn fake_probe(order: &ProbeRequest) -> Result<ProbeReport, longhaul_measure::ProbeError> {
    assert!(order.addresses.len() <= PEERS + 1);
    let others = (0..order.addresses.len()).filter(|to| *to != order.me);
    let sent = others
        .flat_map(|to| (0..order.probes).map(move |seq| (to, seq)))
        .map(|(to, seq)| {
            let took = Duration::from_micros(400 + 7 * to as u64 + u64::from(seq));
            SentProbe {
                to,
                seq,
                tx_ns: 0,
                rx_ns: u64::try_from(took.as_nanos()).ok(),
            }
        })
        .collect();
    Ok(ProbeReport {
        sent,
        ..ProbeReport::default()
    })
}

/// Returns the API server's own count of successful requests with these labels.
fn requests(cluster: &Cluster, labels: &[&str]) -> f64 {
    let metrics = cluster.kubectl("get --raw /metrics");
    let own = metrics.lines().filter(|line| {
        line.starts_with("apiserver_request_total{")
            && line.contains("code=\"20")
            && labels.iter().all(|label| line.contains(label))
    });
    own.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

/// Returns the API server's resident memory in megabytes.
fn resident(cluster: &Cluster) -> f64 {
    let metrics = cluster.kubectl("get --raw /metrics");
    let line = metrics
        .lines()
        .find(|line| line.starts_with("process_resident_memory_bytes "))
        .unwrap();
    line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() / 1e6
}
