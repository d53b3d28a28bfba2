//! Tests that node delays reach pods under different kinds of pod networks.

use serde_json::Value;

use crate::cluster::{Cluster, Finished, file, start};

/// Starts a two-node cluster with the measuring agents and the testbed.
fn with_measuring_pods(network: &str) -> Option<Cluster> {
    let cluster = start(2, network, &[])?;
    cluster.install("measure --every 10s");
    cluster.install("testbed");
    cluster.wait_for_testbed(2);
    cluster.eventually("the pods measure", || cluster.latencies().0 == Some(0));
    Some(cluster)
}

/// Applies a mean one-way delay of 15 ms between the two nodes.
fn apply(cluster: &Cluster, options: &str) -> Finished {
    let matrix = file("0,20\n10,0\n");
    let matrix = matrix.path().display();
    cluster.longhaul(&format!("apply --kube {matrix} --for 1h{options}"))
}

fn assert_applied(cluster: &Cluster, options: &str) {
    apply(cluster, options).printed("pings confirm them on 2 of 2 nodes");
}

fn pods_are_delayed(cluster: &Cluster) {
    cluster.eventually("the pods' packets are delayed", || {
        let (_, found) = cluster.latencies();
        let paths = found["paths"].as_array().cloned().unwrap_or_default();
        let is_delayed =
            |path: &Value| (30.0..45.0).contains(&path["p50"].as_f64().unwrap_or_default());
        paths.len() == 2 && paths.iter().all(is_delayed)
    });
}

#[test]
fn delays_apply_to_pods_on_overlay_network() {
    let Some(cluster) = with_measuring_pods("vxlan") else {
        return;
    };
    assert_applied(&cluster, "");
    pods_are_delayed(&cluster);
}

#[test]
fn pods_outside_node_cidr_need_calico_blocks() {
    let Some(cluster) = with_measuring_pods("blocks") else {
        return;
    };
    apply(&cluster, "").refused("have addresses such as 10.200.");
    assert_applied(&cluster, " --nodes-only");
    assert!(cluster.ping("n1", "n2").unwrap() >= 30.0);
    let pods = "pods --namespace=longhaul --selector=app.kubernetes.io/name=longhaul-agent \
                --field-selector=spec.nodeName=n2";
    cluster.eventually("the pod has an address", || {
        !cluster.field(pods, ".items[0].status.podIP").is_empty()
    });
    let pod = cluster.field(pods, ".items[0].status.podIP");
    let rtt = cluster.ping("n1", &pod).unwrap();
    assert!(rtt < 15.0, "as the option says: {rtt}");

    cluster.apply(CALICO);
    cluster.eventually("there are the kind's objects", || {
        cluster.kubectl_with_objects("apply", BLOCKS).is_success()
    });
    assert_applied(&cluster, "");
    pods_are_delayed(&cluster);
}

/// The relevant part of Calico's `BlockAffinity` CRD.
const CALICO: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: blockaffinities.crd.projectcalico.org}
spec:
  group: crd.projectcalico.org
  names: {kind: BlockAffinity, plural: blockaffinities}
  scope: Cluster
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [cidr, deleted, node, state]
              properties:
                cidr: {type: string}
                deleted: {type: string}
                node: {type: string}
                state: {type: string}
";
const BLOCKS: &str = "
apiVersion: crd.projectcalico.org/v1
kind: BlockAffinity
metadata: {name: n1-10-200-1-0-24}
spec: {cidr: 10.200.1.0/24, deleted: 'false', node: n1, state: confirmed}
---
apiVersion: crd.projectcalico.org/v1
kind: BlockAffinity
metadata: {name: n2-10-200-2-0-24}
spec: {cidr: 10.200.2.0/24, deleted: 'false', node: n2, state: confirmed}
";
