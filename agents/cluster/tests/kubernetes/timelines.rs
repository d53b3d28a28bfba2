//! Tests of timelines that `NodeDelays` objects keep while no command runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;

use longhaul_harness::contract::fastest_ms;
use longhaul_harness::manual::assert_shown;
use serde_json::json;
use tempfile::TempDir;

use crate::cluster::{Cluster, list, program, root, start};
use crate::contract::toolbox;

const PAGE: &str = "docs/kubernetes/replay.md";
const STEP_SECONDS: f64 = 5.0;

/// The round trips between n1 and n2 in the two matrices of the page.
const ROUND_TRIPS_MS: [f64; 2] = [20.0, 60.0];

fn start_with_pods(nodes: usize, network: &str) -> Option<Cluster> {
    let busybox = longhaul_harness::programs::find_or_skip("busybox")?;
    let cluster = start(nodes, network, &[("localhost/busybox:1", busybox)])?;
    let pods = list([toolbox("one", 1, "eu"), toolbox("two", 2, "eu")].into_iter());
    cluster.eventually("the namespace takes pods", || {
        cluster.kubectl_with_objects("apply", &pods).is_success()
    });
    Some(cluster)
}

/// Returns a folder with the page's files, and the page's commands with shorter times.
fn read_page() -> (TempDir, Vec<String>) {
    let page = fs::read_to_string(root().join(PAGE)).unwrap();
    let folder = tempfile::tempdir().unwrap();
    for block in page.split("```csv\n# ").skip(1) {
        let (name, rest) = block.split_once('\n').unwrap();
        let (text, _) = rest.split_once("```").unwrap();
        fs::write(folder.path().join(name), text).unwrap();
    }

    let commands = page.lines().filter_map(|line| line.strip_prefix("$ "));
    let commands = commands.map(|command| {
        command
            .replace("--every 10m", &format!("--every {STEP_SECONDS}s"))
            .replace("--every 1m --rounds 30", "--every 2s --rounds 6")
    });
    (folder, commands.collect())
}

/// Runs a command line that must succeed, with `longhaul` and `kubectl` in its path.
fn shell(cluster: &Cluster, folder: &Path, command: &str) -> String {
    let path = format!(
        "{}:{}:{}",
        program("longhaul").parent().unwrap().display(),
        cluster.state.display(),
        std::env::var("PATH").unwrap()
    );
    let output = Command::new("bash")
        .args(["-o", "pipefail", "-c", command])
        .env("PATH", path)
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn ping_ms(cluster: &Cluster) -> f64 {
    let to = cluster.field("pod two", ".status.podIP");
    let output = cluster.kubectl_in("one", &format!("ping -c 3 -i 0.05 -W 1 {to}"));
    // A pod has no address while its node starts.
    if output.contains("packets transmitted") {
        fastest_ms(&output)
    } else {
        f64::NAN
    }
}

/// Waits until pings between two pods have shown each step at the time when it is due.
fn wait_until_in_step(cluster: &Cluster, event: &str) {
    let start = cluster.field("nodedelays n1", ".spec.timeline.start");
    let start = humantime::parse_rfc3339(&start).unwrap();
    let step = || {
        let seconds = SystemTime::now()
            .duration_since(start)
            .unwrap()
            .as_secs_f64();
        usize::from(seconds % (2.0 * STEP_SECONDS) >= STEP_SECONDS)
    };

    let mut seen = BTreeSet::new();
    cluster.within(180, &format!("pods follow the timeline {event}"), || {
        let (before, ms, after) = (step(), ping_ms(cluster), step());
        let expected = ROUND_TRIPS_MS[before];
        if before == after && (expected..expected + 9.0).contains(&ms) {
            seen.insert(before);
        } else if before == after {
            seen.clear();
        }
        seen.len() == ROUND_TRIPS_MS.len()
    });
}

#[test]
fn page_leads_from_nothing_to_a_report() {
    let Some(cluster) = start_with_pods(3, "routes") else {
        return;
    };
    // The cluster has imported the image at its start.
    let (folder, commands) = read_page();
    let [_, install, replay, watch, report] = &commands[..] else {
        panic!("{commands:?}");
    };
    let run = |command: &str| shell(&cluster, folder.path(), command);

    run(install);
    assert_shown("docs/kubernetes/replay.md", "longhaul replay", &run(replay));
    run(watch);
    assert!(run(report).contains("cluster"));
    let recording = fs::read_to_string(folder.path().join("cluster.csv")).unwrap();
    let delays: Vec<f64> = recording
        .lines()
        .filter_map(|line| {
            line.split_once(",n1,n2,")?
                .1
                .split(',')
                .next()?
                .parse()
                .ok()
        })
        .collect();
    for ms in ROUND_TRIPS_MS {
        let is_recorded = delays.iter().any(|delay| (delay - ms / 2.0).abs() < 4.0);
        assert!(is_recorded, "{ms} ms: {recording}");
    }

    run("kubectl -n longhaul-testbed delete pods --field-selector spec.nodeName=n2");
    wait_until_in_step(&cluster, "after an agent's restart");
    // The agent applies the delays at once, but writes its status only after it has verified them.
    cluster.eventually("the status names the step", || {
        run("kubectl get nodedelays n2").contains(".csv")
    });

    run("longhaul clear --kube");
    assert!(ping_ms(&cluster) < 9.0);
}

fn metrics(cluster: &Cluster) -> String {
    let pods = "pods --namespace=longhaul --selector=app.kubernetes.io/name=longhaul-refresh";
    let address = cluster.field(pods, ".items[0].status.podIP");
    let curl = format!("curl -s --max-time 5 http://{address}:9100/metrics");
    cluster.on("n1", &curl).stdout
}

#[test]
fn survives_rollout_reboot_new_node_and_api_restart() {
    let Some(cluster) = start_with_pods(4, "services") else {
        return;
    };
    cluster.remove_node(4);
    let (folder, commands) = read_page();
    let run = |command: &str| shell(&cluster, folder.path(), command);
    let replay = &commands[2];
    for set in ["testbed", "measure --every 10s", "metrics"] {
        cluster.install(set);
    }

    run(&format!("{replay} --objects --from-creation > all.json"));
    assert!(ping_ms(&cluster) < 9.0);
    run("longhaul apply --kube --map sorted light.csv --for 1h");
    let merged = run("! kubectl apply -f all.json 2>&1");
    assert!(merged.contains("use kubectl replace --force"), "{merged}");
    run("kubectl replace --force -f all.json");
    run("kubectl wait --for=condition=Effective nodedelays --all");
    run(replay);
    wait_until_in_step(&cluster, "at first");

    run("kubectl -n longhaul-testbed delete pods --all");
    wait_until_in_step(&cluster, "after a rollout");
    cluster.kill_node(2);
    cluster.restart_node(2);
    wait_until_in_step(&cluster, "after a reboot");

    cluster.kill_api_server();
    cluster.eventually("the API server is back", || {
        cluster.try_kubectl("get nodedelays n1").is_success()
    });
    wait_until_in_step(&cluster, "after a restart of the API server");

    cluster.restart_node(4);
    cluster.wait_for_testbed(4);
    wait_until_in_step(&cluster, "beside a new node");
    cluster.eventually("only the new node lacks its delays", || {
        let metrics = metrics(&cluster);
        [
            "longhaul_delays_effective{node=\"n2\"} 1",
            "longhaul_delays_effective{node=\"n4\"} 0",
            "longhaul_delays_step{node=\"n2\"} ",
        ]
        .iter()
        .all(|line| metrics.contains(line))
    });
    run(replay);
    wait_until_in_step(&cluster, "after a second replay");

    only_follows_the_target_port(&cluster);
}

fn only_follows_the_target_port(cluster: &Cluster) {
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "two"},
        "spec": {"selector": {"name": "two"}, "ports": [{"port": 80, "targetPort": 8080}]},
    }));
    let address = cluster.field("service two", ".spec.clusterIP");
    let connect = format!("exec one -- busybox nc -w 2 {address} 80 -e busybox true");
    cluster.eventually("the Service answers", || {
        cluster.try_kubectl(&connect).is_success()
    });

    let set = "set n1 n2 --loss 100% --only 80 --selector kubernetes.io/hostname!=n4";
    cluster.longhaul(set).succeeded();
    assert!(!cluster.try_kubectl(&connect).is_success());
    wait_until_in_step(cluster, "under a rule");
}
