//! `apply --refresh` on a cluster whose nodes die, return and join. The contract has the rest.

use std::fs;
use std::time::SystemTime;

use longhaul_harness::contract::{fastest_ms, uniform_matrix};
use serde_json::Value;

use crate::cluster::{Cluster, file, list, start};
use crate::contract::toolbox;

/// Asserts that the round trip between two nodes is `expected_ms`, or a little more.
#[track_caller]
pub(crate) fn assert_round_trip(cluster: &Cluster, from: &str, to: &str, expected_ms: f64) {
    let ping = cluster.on(
        from,
        &format!("ping -c 5 -i 0.05 -W 1 10.77.0.1{}", &to[1..]),
    );
    let measured = fastest_ms(&ping.stdout);
    assert!(
        (expected_ms..expected_ms + 15.0).contains(&measured),
        "{measured}"
    );
}

/// Runs the command, and asserts its exit code and the start of each line that it prints.
#[track_caller]
fn assert_news(cluster: &Cluster, command: &str, code: i32, news: &[&str]) {
    let finished = cluster.longhaul(command);
    let lines: Vec<_> = finished
        .stdout
        .lines()
        .chain(finished.stderr.lines())
        .collect();
    let is_as_expected = lines.len() == news.len()
        && (lines.iter().zip(news)).all(|(line, start)| line.starts_with(start));
    assert!(
        finished.code == Some(code) && is_as_expected,
        "{finished:?}"
    );
}

/// Returns the time at which the delays of n2 last changed, according to its agent.
fn changed_at(cluster: &Cluster) -> SystemTime {
    let time = cluster.kubectl("get nodedelays n2 --output=jsonpath={.status.changedAt}");
    humantime::parse_rfc3339(time.trim()).unwrap()
}

fn nodes_are_served_while_one_is_dead(cluster: &Cluster) {
    let names = ["n1", "n2", "n3", "n4"];
    let matrix = file(&uniform_matrix(&names, 10.0));
    let refresh = format!(
        "apply --kube {} --for 1h --refresh",
        matrix.path().display()
    );
    cluster.longhaul(&refresh).succeeded();
    let first_change = changed_at(cluster);
    // Times in objects are whole seconds.
    cluster.eventually("a second has passed", || {
        first_change.elapsed().is_ok_and(|age| age.as_secs() >= 1)
    });
    cluster.longhaul(&refresh.replace("1h", "2h")).succeeded();
    assert_eq!(changed_at(cluster), first_change);
    let partition = "partition --kube n3 n1 --for 1h";
    cluster.longhaul(partition).succeeded();

    cluster.kill_node(3);
    fs::write(matrix.path(), uniform_matrix(&names, 30.0)).unwrap();
    assert_news(cluster, &refresh, 1, &["lost: `n3`"]);
    assert_round_trip(cluster, "n1", "n2", 60.0);
    assert!(changed_at(cluster) > first_change);
    cluster.within(180, "the cluster notices the loss", || {
        cluster.kubectl("get node n3").contains("NotReady")
    });
    assert_news(cluster, &refresh, 1, &[]);

    cluster.restart_node(3);
    cluster.restart_node(4);
    cluster.wait_for_testbed(4);
    cluster.eventually("the agent of n3 is back", || {
        cluster.ping("n3", "n2").is_some_and(|ms| ms >= 60.0)
    });
    assert_news(cluster, &refresh, 0, &["back: `n3`"]);
    assert_round_trip(cluster, "n4", "n3", 60.0);
    assert_eq!(cluster.ping("n1", "n3"), None);
    cluster.longhaul("clear --kube").succeeded();
}

fn pods_are_served_while_a_node_is_dead(cluster: &Cluster) {
    let pods = [("eu-0", 1, "eu"), ("us-0", 2, "us"), ("us-1", 4, "us")];
    let pods = pods.map(|(name, node, region)| toolbox(name, node, region));
    cluster.apply(list(pods.into_iter()));
    cluster.install("pods");
    for namespace in ["default", "longhaul-pods"] {
        let wait = "wait --for=condition=Ready --timeout=120s pods --all";
        cluster.kubectl(&format!("{wait} --namespace={namespace}"));
    }
    let matrix = file(&uniform_matrix(&["eu", "us"], 10.0));
    let refresh = format!(
        "apply --pods app=geth {} --for 1h --refresh",
        matrix.path().display()
    );
    cluster.longhaul(&refresh).succeeded();

    cluster.kill_node(4);
    fs::write(matrix.path(), uniform_matrix(&["eu", "us"], 30.0)).unwrap();
    assert_news(cluster, &refresh, 1, &["lost: `us-1`"]);
    assert_news(cluster, &refresh, 1, &[]);

    let to = cluster.field("pod us-0", ".status.podIP");
    let ping = cluster.kubectl_in("eu-0", &format!("ping -c 5 -i 0.05 {to}"));
    assert!((60.0..75.0).contains(&fastest_ms(&ping)), "{ping}");
}

/// Release 0.7.0 has stored a timeline that repeats for ever, with a rule on top.
fn stored_timeline_plays_and_is_left_alone(cluster: &Cluster) {
    let stored = longhaul_harness::fixtures::folder("0.7.0").join("cluster/nodedelays.json");
    let mut objects: Value = fs::read_to_string(stored).unwrap().parse().unwrap();
    for object in objects["items"].as_array_mut().unwrap() {
        object["metadata"] = serde_json::json!({"name": object["metadata"]["name"]});
        object["spec"]["expires"] = "2999-01-01T00:00:00Z".into();
    }
    cluster.apply(objects);

    // Both steps have 10 ms between n1 and n2, and the rule adds 40 ms.
    cluster.eventually("the timeline plays", || {
        cluster.ping("n1", "n2").is_some_and(|ms| ms >= 60.0)
    });
    let matrix = file(&uniform_matrix(&["n1", "n2", "n3"], 1.0));
    let refresh = format!(
        "apply --kube {} --for 1h --refresh",
        matrix.path().display()
    );
    assert_news(cluster, &refresh, 1, &["not refreshed: "]);

    cluster.longhaul("set --kube --clear").succeeded();
    assert_round_trip(cluster, "n1", "n2", 20.0);
    cluster.longhaul("clear --kube").succeeded();
    assert_news(
        cluster,
        &refresh,
        0,
        &["testbed `kubernetes` is refreshed again"],
    );
}

#[test]
fn refresh_follows_nodes_that_die_return_and_join() {
    let Some(busybox) = longhaul_harness::programs::find_or_skip("busybox") else {
        return;
    };
    let Some(cluster) = start(4, "services", &[("localhost/busybox:1", busybox)]) else {
        return;
    };
    cluster.remove_node(4);
    cluster.install("testbed");
    cluster.wait_for_testbed(3);

    stored_timeline_plays_and_is_left_alone(&cluster);
    nodes_are_served_while_one_is_dead(&cluster);
    pods_are_served_while_a_node_is_dead(&cluster);
}
