//! Tests that delays are removed safely when the API server is down or unreachable, or when their
//! CRD is deleted.

use std::time::{Duration, SystemTime};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::cluster::{Cluster, node_delays, start};
use crate::processes::processes;

/// Delay of n1's packets to n2.
const DELAY: f64 = 40.0;

#[test]
fn delays_are_removed_after_cluster_failures() {
    let Some(cluster) = start(2, "routes", &[]) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(2);
    delays_expire_without_the_api_server(&cluster);
    isolating_delays_are_removed(&cluster);
    invalid_objects_keep_delays_until_deleted(&cluster);
    deleted_kinds_end_delays(&cluster);
}

/// Checks that an invalid object keeps the last valid delays. The schema is relaxed, so that
/// the API server accepts the object.
fn invalid_objects_keep_delays_until_deleted(cluster: &Cluster) {
    let path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/paths/items/properties/delay/pattern";
    let lenient = json!([{"op": "remove", "path": path}]);
    cluster.kubectl(&format!(
        "patch crd nodedelays.longhaul.dev --type=json --patch {lenient}"
    ));
    for end in ["object", "clear", "panic"] {
        declare(cluster, "n1", 3_600, &to_n2());
        cluster.within(10, "packets are delayed", || is_delayed(cluster));
        let mut wrong = to_n2();
        wrong["delay"] = json!("40 msecs.");
        cluster.eventually("the API server takes the object", || {
            let applied = cluster.kubectl_with_objects("apply", object("n1", 3_600, &wrong));
            applied.is_success()
        });
        cluster.within(10, "the object says what is wrong", || {
            let message = cluster.condition("n1", "Accepted", "message");
            message.starts_with("spec.paths[0].delay: `40 msecs.` is not")
        });
        assert!(is_delayed(cluster));
        match end {
            "object" => {
                cluster.kubectl("delete nodedelays n1");
                cluster.within(10, "the delays end", || is_undelayed(cluster));
            }
            command => _ = cluster.longhaul(&format!("{command} --kube")).succeeded(),
        }
        assert!(is_undelayed(cluster) && cluster.kubectl("get nodedelays").is_empty());
    }
}

/// Creates a `NodeDelays` object that expires in `seconds`.
fn declare(cluster: &Cluster, node: &str, seconds: u64, path: &Value) {
    cluster.apply(object(node, seconds, path));
}

fn object(node: &str, seconds: u64, path: &Value) -> Value {
    let until = SystemTime::now() + Duration::from_secs(seconds);
    let expires = humantime::format_rfc3339_seconds(until).to_string();
    node_delays(node, &json!({"expires": expires, "paths": [path]}))
}

fn to_n2() -> Value {
    json!({"to": "n2", "selectors": ["10.77.0.12"], "delay": format!("{DELAY}ms")})
}

fn is_delayed(cluster: &Cluster) -> bool {
    cluster.ping("n1", "n2").is_some_and(|rtt| rtt >= DELAY)
}

fn is_undelayed(cluster: &Cluster) -> bool {
    cluster
        .ping("n1", "n2")
        .is_some_and(|rtt| rtt < DELAY / 2.0)
}

fn delays_expire_without_the_api_server(cluster: &Cluster) {
    declare(cluster, "n1", 20, &to_n2());
    let began = std::time::Instant::now();
    cluster.within(10, "packets are delayed", || is_delayed(cluster));
    let server = processes(cluster, "plane", "--authorization-mode=Node,RBAC");
    let [server] = server.as_slice() else {
        panic!("{server:?}")
    };
    kill(Pid::from_raw(*server), Signal::SIGSTOP).unwrap();
    std::thread::sleep(Duration::from_secs(12).saturating_sub(began.elapsed()));
    let held = is_delayed(cluster);
    let start = std::time::Instant::now();
    while !is_undelayed(cluster) && start.elapsed() < Duration::from_secs(20) {
        std::thread::sleep(Duration::from_millis(200));
    }
    let ended = began.elapsed();
    kill(Pid::from_raw(*server), Signal::SIGCONT).unwrap();
    assert!(
        held && (17..26).contains(&ended.as_secs()),
        "held: {held}, ended after {ended:?}"
    );
    cluster.within(60, "the object says so", || {
        cluster.condition("n1", "Applied", "reason") == "Expired"
    });
}

/// Checks that delays are removed if they cut a node off from the API server, as a hand-written
/// object can. The server has two addresses in this test.
fn isolating_delays_are_removed(cluster: &Cluster) {
    let path = json!({"to": "plane", "selectors": ["10.77.0.1", "10.96.0.1"], "delay": "1ms", "loss": "100%"});
    // If the server's port is excluded, the node can still reach the server.
    let spec = json!({"permanent": true, "paths": [path], "except": ["10.77.0.1 tcp:443", "10.96.0.1 tcp:443"]});
    cluster.apply(node_delays("n2", &spec));
    cluster.within(10, "the agent says so over the excluded port", || {
        cluster.ping("n2", "10.77.0.1").is_none()
            && cluster.condition("n2", "Applied", "status") == "True"
    });
    cluster.kubectl("delete nodedelays n2");
    cluster.within(10, "a deletion is heard of", || {
        cluster.ping("n2", "10.77.0.1").is_some()
    });

    declare(cluster, "n2", 3_600, &path);
    cluster.within(10, "the node is cut off", || {
        cluster.ping("n2", "10.77.0.1").is_none()
    });
    cluster.within(60, "the agent ends that", || {
        cluster.condition("n2", "Applied", "reason") == "CutOff"
    });
    assert!(cluster.ping("n2", "10.77.0.1").is_some());
    cluster.kubectl("delete nodedelays --all");
}

fn deleted_kinds_end_delays(cluster: &Cluster) {
    declare(cluster, "n1", 3_600, &to_n2());
    cluster.within(10, "packets are delayed", || is_delayed(cluster));
    let began = std::time::Instant::now();
    cluster.kubectl("delete crd nodedelays.longhaul.dev");
    assert!(
        began.elapsed() < Duration::from_secs(10),
        "nothing holds the deletion"
    );
    cluster.within(40, "delays end with their kind", || is_undelayed(cluster));
    cluster.kubectl("delete namespace longhaul-testbed --timeout=60s");
}
