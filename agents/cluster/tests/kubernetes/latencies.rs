//! Tests that unprivileged agents measure latencies and that the results are published.

use crate::cluster::{Cluster, file, start};

const NODES: usize = 3;

#[test]
fn measures_and_publishes_latencies() {
    let Some(cluster) = start(NODES, "routes", &[]) else {
        return;
    };
    let before = cluster.longhaul("measure --kube");
    let remedy = "longhaul manifests measure | kubectl apply -f -";
    before.refused(remedy);

    for (node, zone) in [("n1", "a"), ("n2", "b"), ("n3", "b")] {
        cluster.kubectl(&format!(
            "label node {node} topology.kubernetes.io/zone={zone} topology.kubernetes.io/region=r{zone}"
        ));
    }
    cluster.apply(NETWORK_TOPOLOGY);
    let manifests = cluster.install("measure --every 10s");
    let additions = ["metrics", "network-topology", "node-labels"].map(|set| cluster.install(set));
    every_path_is_measured(&cluster);
    results_are_published(&cluster);
    accounts_have_least_privilege(&cluster);
    malformed_objects_are_refused(&cluster);
    additions_leave_nothing_behind(&cluster, &additions);
    node_leaves_and_returns(&cluster);
    // The pods of a removed node take longer to terminate.
    cluster
        .kubectl_with_objects("delete --wait=false", &manifests)
        .succeeded();
    cluster.eventually("no kind of longhaul is left", || !cluster.has_kinds());
}

fn every_path_is_measured(cluster: &Cluster) {
    cluster.eventually("all nodes have a result", || {
        let (code, found) = cluster.latencies();
        let nodes = found["nodes"].as_array().map_or(0, Vec::len);
        // The command must not succeed while nodes are missing because their agents have not
        // started yet.
        assert!(nodes == NODES || code != Some(0), "{found}");
        code == Some(0) && found["paths"].as_array().map(Vec::len) == Some(NODES * (NODES - 1))
    });
    let (_, found) = cluster.latencies();
    let paths = found["paths"].as_array().unwrap();
    let mut medians = paths.iter().map(|path| path["p50"].as_f64().unwrap());
    assert!(medians.all(|ms| (0.001..100.0).contains(&ms)), "{found}");
    let watched = cluster.longhaul("watch --kube --rounds=1");
    watched.printed("3 nodes, 6 paths");
}

/// Returns the entry `<key>.csv` of the `ConfigMap` in which the latencies are published.
fn published(cluster: &Cluster, key: &str) -> String {
    let path = format!(".data.{key}\\.csv");
    cluster.field("configmap longhaul-matrix --namespace=longhaul", &path)
}

fn results_are_published(cluster: &Cluster) {
    cluster.eventually("the matrix is published", || {
        published(cluster, "matrix").contains("n1,n2,n3")
    });
    for key in ["matrix", "zones"] {
        let file = file(&published(cluster, key));
        let file = file.path().display();
        cluster
            .longhaul(&format!("matrix check {file}"))
            .succeeded();
    }
    // The nodes are near enough to form one group, and the minimum cost of a path is 1.
    cluster.eventually("nodes have their group", || {
        let group = "get nodes --selector=longhaul.dev/latency-group=g1 --no-headers";
        cluster.kubectl(group).lines().count() == 3
    });
    let costs = ".spec.weights[0].topologyList[1].originList[*].costList[*].networkCost";
    cluster.eventually("the costs between zones are written", || {
        cluster.field("networktopologies longhaul", costs) == "1 1"
    });
    let pods = "pods --namespace=longhaul --selector=app.kubernetes.io/name=longhaul-refresh";
    let address = cluster.field(pods, ".items[0].status.podIP");
    let url = format!("http://{address}:9100/metrics");
    cluster.eventually("there are metrics", || {
        let metrics = cluster.on("n1", &format!("curl -s {url}")).stdout;
        [
            "longhaul_node_missing{node=\"n1\"} 0",
            "longhaul_zone_delay_seconds{from=\"a\",to=\"b\"} 0.0",
        ]
        .iter()
        .all(|start| metrics.lines().any(|line| line.starts_with(start)))
    });
}

/// Lists a service account's permissions, except those that every account has.
fn permissions(cluster: &Cluster, account: &str) -> Vec<String> {
    let account = format!("--as=system:serviceaccount:longhaul:longhaul-{account}");
    cluster
        .kubectl(&format!(
            "auth can-i --list --no-headers --namespace=longhaul {account}"
        ))
        .lines()
        .filter(|line| !line.contains("selfsubject") && !line.trim_start().starts_with('['))
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect()
}

fn accounts_have_least_privilege(cluster: &Cluster) {
    let mut agent = permissions(cluster, "agent");
    agent.sort();
    let status = "nodelatencies.longhaul.dev/status [] [] [patch]";
    let own = "nodelatencies.longhaul.dev [] [] [get list watch]";
    let peers = "endpointslices.discovery.k8s.io [] [] [list]";
    assert_eq!(agent, [peers, own, status]);
    let refresh = permissions(cluster, "refresh").join("\n");
    assert!(
        refresh.contains("nodelatencies.longhaul.dev [] [] [get list create patch delete]"),
        "{refresh}"
    );
    // The `refresh` service account may not access other `ConfigMap`s than its own, the statuses
    // that agents write, secrets or pods.
    for others in [
        "configmaps [] [] [",
        "nodelatencies.longhaul.dev/",
        "secrets",
        "pods",
    ] {
        assert!(!refresh.contains(others), "{refresh}");
    }
}

fn malformed_objects_are_refused(cluster: &Cluster) {
    for (spec, field) in [
        ("{interval: often, probes: 10}", "spec.interval"),
        ("{interval: 1.5.0m, probes: 10}", "spec.interval"),
        (
            "{interval: 10m, probes: 10, peers: [{node: n1, address: n1}]}",
            "address",
        ),
        ("{interval: 10m, probes: 0}", "spec.probes"),
        (
            "{interval: 10m, probes: 10, peers: [{node: n1}]}",
            "address",
        ),
    ] {
        let object = format!(
            "apiVersion: longhaul.dev/v1alpha1\nkind: NodeLatencies\nmetadata: {{name: wrong}}\nspec: {spec}\n"
        );
        let refused = cluster.kubectl_with_objects("apply", object);
        assert!(
            !refused.is_success() && refused.stderr.contains(field),
            "{spec}: {refused:?}"
        );
    }
}

fn additions_leave_nothing_behind(cluster: &Cluster, additions: &[String]) {
    for addition in additions {
        cluster.kubectl_with_objects("delete", addition).succeeded();
    }
    let left = |objects: &str| cluster.kubectl(&format!("get {objects} --output=name"));
    cluster.eventually("labels, costs and metrics are gone", || {
        left("nodes --selector=longhaul.dev/latency-group").is_empty()
            && left("networktopologies --all-namespaces").is_empty()
            && !left("configmaps --namespace=default").contains("longhaul")
    });
    assert_eq!(cluster.latencies().0, Some(0), "the agents go on");
}

fn node_leaves_and_returns(cluster: &Cluster) {
    // Agents stay on a node that is drained.
    cluster.kubectl("drain n2 --ignore-daemonsets --force --delete-emptydir-data");
    assert_eq!(cluster.latencies().0, Some(0));
    cluster.kubectl("uncordon n2");
    cluster.remove_node(3);
    cluster.eventually("the others have a matrix", || {
        is_measured(cluster, &["n1", "n2"])
    });
    cluster.restart_node(3);
    cluster.eventually("it is measured again", || {
        is_measured(cluster, &["n1", "n2", "n3"])
    });
}

/// Returns `true` if the measurement is complete and covers exactly `nodes`.
fn is_measured(cluster: &Cluster, nodes: &[&str]) -> bool {
    let (code, found) = cluster.latencies();
    code == Some(0) && found["nodes"] == serde_json::json!(nodes)
}

/// The relevant part of scheduler-plugins' `NetworkTopology` CRD.
const NETWORK_TOPOLOGY: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: networktopologies.networktopology.diktyo.x-k8s.io
  annotations: {api-approved.kubernetes.io: 'unapproved, for a test'}
spec:
  group: networktopology.diktyo.x-k8s.io
  names: {kind: NetworkTopology, plural: networktopologies}
  scope: Namespaced
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [configmapName, weights]
              properties:
                configmapName: {type: string}
                weights:
                  type: array
                  items:
                    type: object
                    required: [name, topologyList]
                    properties:
                      name: {type: string}
                      topologyList:
                        type: array
                        items:
                          type: object
                          required: [topologyKey, originList]
                          properties:
                            topologyKey: {type: string}
                            originList:
                              type: array
                              items:
                                type: object
                                required: [origin]
                                properties:
                                  origin: {type: string}
                                  costList:
                                    type: array
                                    items:
                                      type: object
                                      required: [destination, networkCost]
                                      properties:
                                        destination: {type: string}
                                        networkCost: {type: integer, minimum: 0}
";
