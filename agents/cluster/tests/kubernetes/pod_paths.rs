//! Requests between pods get their delays on every way that they can take, or the command fails.

use std::ops::Range;

use longhaul_harness::contract::uniform_matrix;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Finished, file, list, start};
use crate::contract::toolbox;
use crate::shared::connect_ms;

const ONE_WAY_MS: f64 = 60.0;
/// Busybox prints times in hundredths of a second.
const ROUND_TRIP_MS: Range<f64> = 115.0..175.0;
const NODE_PORT: &str = "10.77.0.12 31999";
const PODS: &str = "--pods app=geth";

#[track_caller]
fn assert_delayed(cluster: &Cluster, to: &str) {
    let ms = connect_ms(cluster, to);
    assert!(ROUND_TRIP_MS.contains(&ms), "{to}: {ms} ms");
}

fn apply(cluster: &Cluster, names: [&str; 2], options: &str) -> Finished {
    let matrix = file(&uniform_matrix(&names, ONE_WAY_MS));
    cluster.longhaul(&format!("apply {} {options}", matrix.path().display()))
}

fn apply_to_nodes(cluster: &Cluster) -> Finished {
    apply(cluster, ["n1", "n2"], "--kube --for 10m")
}

/// Runs `ip` commands on both nodes, in which `A` is the node's number and `B` its peer's.
fn on_both(cluster: &Cluster, commands: &[&str]) {
    for (own, peer) in [("1", "2"), ("2", "1")] {
        for command in commands {
            let command = command.replace('A', own).replace('B', peer);
            cluster
                .on(&format!("n{own}"), &format!("ip {command}"))
                .succeeded();
        }
    }
}

/// Routes the pods through a VXLAN device to the address `remote`, or through a bridge before it.
fn use_overlay(cluster: &Cluster, remote: &str, device: &str) {
    let create = format!("link add overlay up type vxlan id 7 dstport 8472 remote {remote}");
    on_both(cluster, &[&create]);
    if device != "overlay" {
        let commands = [
            "link add switch up type bridge",
            "link set overlay master switch",
        ];
        on_both(cluster, &commands);
    }
    let address = format!("address add 10.244.A.0/32 dev {device}");
    let route = format!("route replace 10.244.B.0/24 via 10.244.B.0 dev {device} onlink");
    on_both(cluster, &[&address, &route]);
}

fn second_interface_is_delayed(cluster: &Cluster, server: &str) {
    let peer = cluster.namespace("n2");
    let link = format!(
        "ip link add eth1 type veth peer name eth1 netns {}",
        peer.display()
    );
    cluster.on("n1", &link).succeeded();
    on_both(
        cluster,
        &["address add 10.79.0.A/24 dev eth1", "link set eth1 up"],
    );

    // The agents follow the routes that change beneath their delays.
    apply_to_nodes(cluster).printed("pings confirm them on 2 of 2 nodes");
    on_both(cluster, &["route replace 10.244.B.0/24 via 10.79.0.B"]);
    cluster.eventually("the second interface is delayed", || {
        ROUND_TRIP_MS.contains(&connect_ms(cluster, server))
    });
    let proof = cluster.condition("n1", "Effective", "message");
    assert!(proof.contains("addresses of pod networks"), "{proof}");
    // n1 masquerades this request with its address on eth1.
    assert_delayed(cluster, "10.77.0.11 31999");
    cluster.longhaul("clear --kube").succeeded();

    for remote in ["10.79.0.B", "10.77.0.1B"] {
        use_overlay(cluster, remote, "overlay");
        apply_to_nodes(cluster).printed("pings confirm them on 2 of 2 nodes");
        assert_delayed(cluster, server);
        cluster
            .longhaul("set n1 n2 --only tcp:8080 --delay +100ms --kube")
            .succeeded();
        let ms = connect_ms(cluster, server);
        assert!((215.0..275.0).contains(&ms), "{remote}: {ms} ms");
        cluster.longhaul("clear --kube").succeeded();
        assert!(connect_ms(cluster, server) < ONE_WAY_MS);
        on_both(cluster, &["link delete overlay"]);
    }
}

fn hidden_way_fails(cluster: &Cluster) {
    use_overlay(cluster, "10.79.0.B", "switch");
    apply(cluster, ["n1", "n2"], "--kube").refused("packets to pods bypass");

    let stored = apply_to_nodes(cluster);
    assert!(
        stored.code == Some(1) && stored.stdout.contains("packets to pods bypass"),
        "{stored:?}"
    );
    assert_eq!(cluster.condition("n1", "Effective", "status"), "False");
    cluster.longhaul("clear --kube").succeeded();
    on_both(
        cluster,
        &[
            "link delete switch",
            "route add 10.244.B.0/24 via 10.77.0.1B",
        ],
    );
}

fn service(name: &str, selector: &Value, node_port: u16) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {
            "type": "NodePort", "selector": selector, "externalIPs": [format!("10.96.200.{}", node_port % 100)],
            "ports": [{"port": 80, "targetPort": 8080, "nodePort": node_port}],
        },
    })
}

fn node_ports_are_delayed_and_cut(cluster: &Cluster) {
    let matrix = file(&uniform_matrix(&["eu", "us"], ONE_WAY_MS));
    let mut holder = cluster.spawn(&format!("apply {} {PODS}", matrix.path().display()));
    cluster.eventually("a command delays the node port", || {
        ROUND_TRIP_MS.contains(&connect_ms(cluster, NODE_PORT))
    });

    let assert_delayed_and_cut = || {
        for entrance in [NODE_PORT, "10.77.0.11 31999", "10.96.200.99 80"] {
            assert_delayed(cluster, entrance);
        }
        cluster
            .longhaul(&format!("partition eu us {PODS}"))
            .succeeded();
        assert!(connect_ms(cluster, NODE_PORT).is_infinite());
        cluster.longhaul(&format!("heal {PODS}")).succeeded();
        assert_delayed(cluster, NODE_PORT);
    };
    assert_delayed_and_cut();

    holder.kill().unwrap();
    holder.wait().unwrap();
    cluster.eventually("the delays end", || {
        connect_ms(cluster, NODE_PORT) < ONE_WAY_MS
    });
    apply(cluster, ["eu", "us"], &format!("{PODS} --for 10m")).succeeded();
    assert_delayed_and_cut();
    cluster.longhaul("status --kube").printed("PodDelays");
}

fn undelayed_services_are_named(cluster: &Cluster) {
    let assert_named = |name: &str| {
        let stored = apply(cluster, ["eu", "us"], &format!("{PODS} --for 10m"));
        assert!(
            stored.code == Some(1) && stored.stdout.contains(name),
            "{stored:?}"
        );
        cluster.eventually("`status` names the Service", || {
            let status = cluster.longhaul("status --kube");
            status.code == Some(1) && status.stdout.contains(name)
        });
        cluster.longhaul(&format!("clear {PODS}")).succeeded();
        apply(cluster, ["eu", "us"], PODS).refused(name);
    };
    let mut local = service("local", &json!({"name": "us-0"}), 31_998);
    local["spec"]["externalTrafficPolicy"] = json!("Local");
    apply(cluster, ["eu", "us"], &format!("{PODS} --for 10m")).succeeded();
    cluster.apply(local);
    cluster.eventually("it has its pod", || {
        connect_ms(cluster, "10.77.0.12 31998").is_finite()
    });
    let status = cluster.longhaul(&format!("status {PODS}"));
    assert!(
        status.code == Some(1) && status.stdout.contains("service `local`"),
        "{status:?}"
    );
    assert_named("service `local`");
    cluster.kubectl("annotate service local longhaul.dev/unused=true");
    apply(cluster, ["eu", "us"], &format!("{PODS} --for 10m")).succeeded();

    // This is what `--masquerade-all` does.
    let address = cluster.field("service door", ".spec.clusterIP");
    let rule =
        format!("iptables -t nat -I POSTROUTING -m conntrack --ctorigdst {address} -j MASQUERADE");
    cluster.on("n1", &rule).succeeded();
    assert_named("cluster IP of service `door`");
}

#[test]
fn requests_between_pods_are_delayed_or_the_command_fails() {
    let Some(busybox) = longhaul_harness::programs::find_or_skip("busybox") else {
        return;
    };
    let Some(cluster) = start(2, "services", &[("localhost/busybox:1", busybox)]) else {
        return;
    };
    cluster.apply(list(
        [toolbox("eu-0", 1, "eu"), toolbox("us-0", 2, "us")].into_iter(),
    ));
    cluster.apply(service("door", &json!({"name": "us-0"}), 31_999));
    cluster.install("pods");
    cluster.eventually("the Service answers", || {
        connect_ms(&cluster, NODE_PORT).is_finite()
    });
    cluster.eventually("`status` needs no testbed", || {
        cluster.longhaul("status --kube --json").is_success()
    });

    let testbed = cluster.install("testbed");
    cluster.wait_for_testbed(2);
    let server = format!("{} 8080", cluster.field("pod us-0", ".status.podIP"));
    second_interface_is_delayed(&cluster, &server);
    hidden_way_fails(&cluster);
    cluster
        .kubectl_with_objects("delete --wait=false", testbed)
        .succeeded();

    node_ports_are_delayed_and_cut(&cluster);
    undelayed_services_are_named(&cluster);
}
