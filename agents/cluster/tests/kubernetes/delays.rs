//! Tests of delays between nodes, maintained either by a running command or by `NodeDelays`
//! objects.

use longhaul_harness::manual::assert_shown;
use serde_json::{Value, json};

use crate::cluster::{Cluster, file, node_delays, start};

const NODES: usize = 3;
/// One-way delays from n1, n2 and n3. Round trips are 30, 55 and 20 ms.
const MATRIX: &str = "0,20,30\n10,0,15\n25,5,0\n";

#[test]
fn applies_and_verifies_node_delays() {
    let Some(cluster) = start(NODES, "routes", &[]) else {
        return;
    };
    let none = cluster.longhaul("status --kube");
    none.refused("longhaul manifests testbed | kubectl apply -f -");
    let manifests = cluster.install("testbed");
    cluster.wait_for_testbed(NODES);
    verify_passes(&cluster);
    kept_by_objects(&cluster);
    wrong_input_changes_nothing(&cluster);
    invalid_objects_are_reported(&cluster);

    cluster
        .kubectl_with_objects("delete", &manifests)
        .succeeded();
    nothing_is_left(&cluster);
}

/// Checks that `longhaul verify` passes only while the delays are applied.
fn verify_passes(cluster: &Cluster) {
    let matrix = file(MATRIX);
    let verify = || cluster.verify("--map=sorted", matrix.path());
    let early = verify();
    assert!(
        early.code == Some(1) && early.stdout.contains("has no delays"),
        "{early:?}"
    );

    let apply = format!(
        "apply --kube {} --map=sorted --for=1h",
        matrix.path().display()
    );
    cluster.longhaul(&apply).succeeded();
    verify().succeeded();
    cluster.longhaul("clear --kube").succeeded();
    assert!(cluster.ping("n1", "n2").unwrap() < 10.0, "nothing is left");
}

fn is_delayed(cluster: &Cluster) -> bool {
    [("n1", "n2", 30.0), ("n1", "n3", 55.0), ("n2", "n3", 20.0)]
        .into_iter()
        .all(|(from, to, ms)| {
            cluster
                .ping(from, to)
                .is_some_and(|rtt| (ms..ms + 9.0).contains(&rtt))
        })
}

fn kept_by_objects(cluster: &Cluster) {
    let matrix = file(MATRIX);
    let matrix = matrix.path().display();
    let command = format!("apply --kube {matrix} --for 1h");
    let applied = cluster.longhaul(&command);
    for text in [
        "pings confirm them on 3 of 3 nodes",
        "these ports of the nodes get no delay: tcp:22, ",
    ] {
        applied.printed(text);
    }
    assert_shown(
        "docs/kubernetes/delays.md",
        "longhaul apply --kube net.csv",
        &applied.stdout,
    );
    assert!(is_delayed(cluster));
    let versions = || cluster.field("nodedelays", ".items[*].metadata.generation");
    let before = versions();
    cluster.longhaul(&command).succeeded();
    assert_eq!(versions(), before);
    // Nodes also have an IPv6 address, which early releases do not report.
    let six = cluster.ping("n1", "fd77::12");
    assert!(
        cluster.release().starts_with("1.20") || six.is_some_and(|rtt| (30.0..39.0).contains(&rtt)),
        "{six:?}"
    );
    // Vital services are exempt at the nodes' own addresses, but not in pods.
    let exclusions = cluster.field("nodedelays n1", ".spec.except");
    assert!(
        exclusions.contains("10.77.0.12/32 tcp:10250") && exclusions.contains("tcp:443"),
        "{exclusions}"
    );
    assert!(!exclusions.contains("10.244."), "{exclusions}");

    let measured = cluster.longhaul("measure --kube --probes 5 -v");
    assert!(measured.stdout.contains("6 paths, 30 probes"));
    // Other commands must not change delays that `NodeDelays` objects maintain.
    for other in ["apply", "replay --every 10m"] {
        let refused = cluster.longhaul(&format!("{other} --kube {matrix}"));
        refused.refused("longhaul clear --kube");
    }
    let status = cluster.longhaul("status --kube");
    status.printed("PASS: all 3 nodes of ");
    status.printed("the cluster keeps these delays until");

    objects_follow_applied_files(cluster, &command);
    invalid_input_keeps_the_delays(cluster, &command);
    delays_survive_agent_restart(cluster);
}

/// Checks that the `NodeDelays` objects match the applied files, and that printed objects can be
/// applied with kubectl.
fn objects_follow_applied_files(cluster: &Cluster, command: &str) {
    // n3 delays no packets, and web requests have a separate delay.
    let services = "apiVersion: longhaul/v1\nmatrix: m.csv\npaths: [{from: n1, service: 'tcp:80', delay: 50ms}]\n";
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("m.csv"), "0,20,30\n10,0,15\n0,0,0\n").unwrap();
    std::fs::write(folder.path().join("m.yaml"), services).unwrap();
    let file = folder.path().join("m.yaml");
    let replaced = cluster.longhaul(&format!("apply --kube {} --for 1h", file.display()));
    replaced.succeeded();
    let paths = cluster.field("nodedelays n1", ".spec.paths");
    assert!(paths.contains("tcp:80"), "{paths}");
    cluster.longhaul(command).succeeded();
    cluster.eventually("the delays of the matrix are back", || is_delayed(cluster));

    // Applying the same objects again writes nothing.
    let printed = cluster.longhaul(&format!("{command} --objects"));
    assert!(cluster.apply(&printed.stdout).contains("configured"));
    let again = cluster.apply(&printed.stdout);
    assert_eq!(again.matches("unchanged").count(), NODES, "{again}");
}

/// Leaves the object of n1 invalid.
fn invalid_input_keeps_the_delays(cluster: &Cluster, command: &str) {
    cluster.longhaul(command).succeeded();
    let expiry = || cluster.field("nodedelays n1", ".spec.expires");
    let before = expiry();
    let refresh = cluster.longhaul("apply --kube missing.csv --for 2h --refresh");
    assert!(refresh.code == Some(1) && expiry() > before, "{refresh:?}");

    for (paths, kind) in [
        (json!([path(1), path(2)]), "Applied"),
        (changed("jitter", json!("9ms")), "Accepted"),
    ] {
        cluster.longhaul(command).succeeded();
        let patch = json!({"spec": {"paths": paths}});
        cluster.kubectl(&format!("patch nodedelays n1 --type=merge --patch={patch}"));
        cluster.eventually("the fault is reported", || {
            cluster.condition("n1", kind, "status") == "False"
        });
        assert!(is_delayed(cluster));
    }
}

/// Checks that delays survive an agent's restart, and are removed when their objects are deleted.
fn delays_survive_agent_restart(cluster: &Cluster) {
    // Deleting an agent's pod removes its delays, and its successor restores them.
    cluster.kubectl("--namespace=longhaul-testbed delete pods --field-selector=spec.nodeName=n1");
    cluster.eventually("the delays of the node are back", || is_delayed(cluster));
    cluster.kubectl("delete nodedelays n1 n3");
    cluster.within(10, "only n2 delays packets", || {
        cluster.ping("n1", "n3").is_some_and(|rtt| rtt < 5.0)
            && cluster.ping("n1", "n2").unwrap_or_default() > 9.9
    });
    cluster.longhaul("clear --kube").succeeded();
    assert!(is_untouched(cluster));
}

fn is_untouched(cluster: &Cluster) -> bool {
    cluster.ping("n1", "n2").unwrap() < 5.0 && cluster.kubectl("get nodedelays").is_empty()
}

fn wrong_input_changes_nothing(cluster: &Cluster) {
    let matrix = file(MATRIX);
    let large = file("0,1,1,1\n1,0,1,1\n1,1,0,1\n1,1,1,0\n");
    let matrix = matrix.path().display();
    let large = large.path().display();
    let too_large = cluster.longhaul(&format!("apply --kube {large}"));
    too_large.refused("has 4 nodes, but testbed `kubernetes` has 3");
    for (options, expected) in [
        ("--map n1=n1,n2=n2,n3=worker-9", "no node `worker-9`"),
        ("--map n1=n1,n2=n1,n3=n3", "repeats a node from"),
        ("--selector pool=none", "no node of the cluster matches"),
        ("--selector kubernetes.io/hostname=n1", "` is selected;"),
        ("--context nowhere", "context \"nowhere\" does not exist"),
        ("--detach", "--for"),
    ] {
        let refused = cluster.longhaul(&format!("apply --kube {matrix} {options}"));
        refused.refused(expected);
    }
    assert!(is_untouched(cluster));
}

fn path(number: usize) -> Value {
    json!({"to": format!("x{number}"), "selectors": ["10.77.0.12"], "delay": format!("{number}ms")})
}

/// Returns a JSON list with one delayed path, whose `field` is set to `value`.
fn changed(field: &str, value: Value) -> Value {
    let mut path = path(1);
    path[field] = value;
    json!([path])
}

fn permanent(paths: &[Value]) -> Value {
    json!({"permanent": true, "paths": paths})
}

fn invalid_objects_are_reported(cluster: &Cluster) {
    let many: Vec<Value> = (1..=6_000).map(path).collect();
    for (paths, field) in [
        (json!(many), "spec.paths"),
        (changed("delay", json!("8 parsec")), "spec.paths[0].delay"),
        (changed("delay", json!("8")), "spec.paths[0].delay"),
        (
            changed("selectors", json!(["n1"])),
            "spec.paths[0].selectors",
        ),
    ] {
        let object = node_delays("n1", &json!({"permanent": true, "paths": paths}));
        let refused = cluster.kubectl_with_objects("create", object);
        assert!(refused.stderr.contains(field), "{refused:?}");
    }
    let wide = json!({"to": "x", "selectors": ["10.77.0.12"], "delay": "8ms", "jitter": "9ms"});
    let past = json!({"expires": "2020-01-01T00:00:00Z", "paths": [path(1)]});
    // The schema cannot detect that this prefix is too long.
    let long = json!({"to": "x", "selectors": ["10.77.0.12/99"], "delay": "9ms"});
    for (spec, kind, expected) in [
        (
            permanent(&[long]),
            "Accepted",
            "spec.paths[0].selectors[0]: `10.77.0.12/99` is neither",
        ),
        (
            permanent(&[wide]),
            "Accepted",
            "path to `x`: a jitter of 9ms",
        ),
        (permanent(&[path(1), path(2)]), "Applied", "10.77.0.12/32"),
        (past, "Applied", "Expired"),
    ] {
        cluster.apply(node_delays("n1", &spec));
        cluster.within(10, expected, || {
            let field = |name| cluster.condition("n1", kind, name);
            field("status") == "False" && (field("reason") + &field("message")).contains(expected)
        });
        assert!(cluster.ping("n1", "n2").unwrap() < 5.0);
        cluster.kubectl("delete nodedelays n1");
    }
}

/// Checks that none of longhaul's devices, qdiscs or CRDs remain.
fn nothing_is_left(cluster: &Cluster) {
    for node in ["n1", "n2", "n3"] {
        cluster.within(40, "no device is left", || {
            !cluster.on(node, "ip link").stdout.contains(": lh")
        });
        let qdiscs = cluster.on(node, "tc qdisc show dev eth0").stdout;
        assert!(!qdiscs.contains("clsact"), "{node}: {qdiscs}");
    }
    assert!(!cluster.has_kinds());
}
