//! Tests that run a plan's trials on the nodes of a cluster.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_harness::executable;

use crate::cluster::{Cluster, program, start, start_with_programs};

const PLAN: &str = "
apiVersion: longhaul/v1
name: on-a-cluster
question: Does it run there?
testbed: kubernetes
topologies: [{name: drawn, random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1}]
strategies: [{policy: round-robin}, {policy: qedgeproxy}]
balancing:
  duration: 6s
  warmUp: 1s
  service: {time: {fixed: 3ms}}
  instances: {on: [n1, n3]}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 60ms, atLeast: 90%, window: 2s}
timeline:
  - {at: 3s, do: {add: n2}}
  - {at: 4s, do: {remove: i1}}
";

const APPLICATION: &str = "
apiVersion: longhaul/v1
services: [{name: a, cpu: 100, memory: 64}, {name: b, cpu: 100, memory: 64}, {name: c, cpu: 100, memory: 64}]
calls: []
requests: {ask: {to: a, then: [{to: b, requestBytes: 500, then: [{to: c, requestBytes: 500}]}]}}
";

const MOVES: &str = "
apiVersion: longhaul/v1
name: moves-on-a-cluster
question: Do services move there?
testbed: kubernetes
topologies: [{name: drawn, random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1}]
strategies: [{policy: search}]
rescheduling:
  application: application.yaml
  nodes: {cpu: 1000, memory: 1000}
  pinned: [a]
  start: spread
  duration: 10s
  load: {rate: 20/s}
  service: {time: {fixed: 1ms}}
  trigger: {every: 1s, target: 5ms, window: 1s, coolDown: 60s}
";

/// Runs a plan and returns the content of its `metrics.csv`.
fn metrics(cluster: &Cluster, text: &str, trials: usize) -> String {
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("plan.yaml");
    let run = folder.path().join("run");
    std::fs::write(&plan, text).unwrap();
    std::fs::write(folder.path().join("application.yaml"), APPLICATION).unwrap();
    let ran = cluster.longhaul(&format!(
        "run {} --output {}",
        plan.display(),
        run.display()
    ));
    let noun = if trials == 1 { "trial" } else { "trials" };
    ran.printed(&format!("{trials} {noun} run"));
    std::fs::read_to_string(run.join("metrics.csv")).unwrap()
}

pub(crate) fn values(metrics: &str, name: &str) -> Vec<f64> {
    let name = format!(",{name},");
    metrics
        .lines()
        .filter_map(|line| line.split_once(&name)?.1.split(',').next()?.parse().ok())
        .collect()
}

#[test]
fn plans_run_on_cluster_nodes() {
    let Some(cluster) = start(3, "routes", &[]) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(3);
    let balanced = metrics(&cluster, PLAN, 2);
    assert_eq!(
        values(&balanced, "failures"),
        [0.0, 0.0],
        "an instance that is removed loses no request: {balanced}"
    );
    // Two of the three client nodes are at least 10 ms of round trip away from their assigned
    // instance.
    let medians = values(&balanced, "p50");
    assert!(
        medians.len() == 2 && medians.iter().all(|ms| (8.0..90.0).contains(ms)),
        "{balanced}"
    );
    let moved = metrics(&cluster, MOVES, 1);
    assert_eq!(
        (values(&moved, "lost"), values(&moved, "moves")),
        (vec![0.0], vec![2.0]),
        "{moved}"
    );
    assert!(cluster.ping("n1", "n2").unwrap() < 5.0, "nothing is left");
}

/// A plan with real programs. `MARK` is replaced by a number that identifies the test's processes.
const PROGRAMS: &str = r#"
apiVersion: longhaul/v1
name: own-programs
question: Do real programs run there?
testbed: kubernetes
topologies: [{name: apart, uniform: {nodes: 3, delay: 10ms}}]
strategies: [{name: one}]
programs:
  duration: DURATION
  start:
    - name: etcd
      run: >
        etcd --name {node} --data-dir {scratch}
        --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{node}:2380
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{node}:2379
        --initial-cluster {each: "{node}=http://{node}:2380"}
      ready: {run: "etcdctl endpoint health"}
    - name: wild
      on: [n1, n2]
      shell: true
      run: |
        trap '' TERM INT HUP
        setsid sh -c 'trap "" TERM; sleep MARK; sleep MARK' &
        (sleep MARK &)
        while true; do sleep 0.1; done
  load: [{on: n2, run: "./put.sh {results}/put.csv"}]
  metrics: [{name: written, what: successful writes, from: put.csv, column: ok, take: sum}]
timeline:
  - {at: 500ms, do: {pause: wild}}
  - {at: 1s, do: {continue: wild, on: n1}}
  - {at: 1500ms, do: {kill: wild, on: n1}}
"#;

const PUT: &str = "#!/bin/sh\necho ok > $1\nfor i in 1 2 3; do\n  etcdctl --endpoints http://n1:2379 put key $i && echo 1 >> $1\ndone\n";

/// An external balancer that sends every request to the instance named in the file `chosen`.
const BALANCER: &str = r#"
read hello; echo '{"ready":true,"asks":"picks"}'
chosen=$(cat chosen); while read line; do
  case $line in *'"pick"'*) echo '{"instance":"'$chosen'"}';; esac
done
"#;

/// Counts the processes, in all pods, whose command line contains `text`.
fn processes_with(text: &str) -> usize {
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| fs::read(entry.path().join("cmdline")).ok())
        .filter(|cmdline| {
            String::from_utf8_lossy(cmdline)
                .replace('\0', " ")
                .contains(text)
        })
        .count()
}

#[test]
fn programs_run_and_are_cleaned_up() {
    let tools =
        ["etcd", "etcdctl", "sh", "sleep", "setsid", "cat"].map(|name| format!("/usr/bin/{name}"));
    let Some(cluster) = start_with_programs(3, &tools.each_ref().map(String::as_str)) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(3);
    external_program_balances_requests(&cluster);
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let mark = format!("8765432{}", std::process::id());
    let sleeps = format!("sleep {mark}");
    let write = |duration: &str| {
        let plan = PROGRAMS.replace("MARK", &mark);
        fs::write(file("plan.yaml"), plan.replace("DURATION", duration)).unwrap();
    };
    write("3s");
    executable::write(file("put.sh"), PUT);
    let run = |output: &str| {
        let plan = file("plan.yaml");
        let output = file(output);
        format!("run {} --output {}", plan.display(), output.display())
    };
    cluster.longhaul(&run("one")).printed("1 trial run");
    let metrics = fs::read_to_string(file("one/metrics.csv")).unwrap();
    assert_eq!(values(&metrics, "written"), [3.0], "{metrics}");
    assert_eq!(processes_with(&sleeps), 0);

    write("300s");
    let command = run("two");
    let mut killed = Command::new(program("longhaul"))
        .env("LONGHAUL_KUBECTL", cluster.state.join("kubectl"))
        .args(command.split(' '))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    cluster.eventually("programs begin", || processes_with(&sleeps) >= 4);
    killed.kill().unwrap();
    killed.wait().unwrap();
    let begun = Instant::now();
    cluster.eventually("programs end", || processes_with(&sleeps) == 0);
    assert!(begun.elapsed() < Duration::from_mins(1));
    let pods = "--namespace longhaul-testbed";
    let pod = cluster.kubectl(&format!("{pods} get pods --output=name"));
    let pod = pod.lines().next().unwrap();
    cluster.eventually("names and files are gone", || {
        let hosts = cluster.kubectl(&format!("{pods} exec {pod} -c agent -- cat /etc/hosts"));
        let trial = format!("{pods} exec {pod} -c agent -- cat /tmp/longhaul-trial/hosts");
        !hosts.contains("longhaul") && cluster.try_kubectl(&trial).stderr.contains("No such file")
    });

    let plan = PROGRAMS
        .replace("DURATION", "3s")
        .replace("etcd --name", "etcd3 --name");
    fs::write(file("plan.yaml"), plan).unwrap();
    cluster
        .longhaul(&run("three"))
        .refused("the image of the testbed's pods does not contain it");
}

fn external_program_balances_requests(cluster: &Cluster) {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let own = "strategies: [{name: mine, program: [sh, mine.sh]}]";
    let plan = PLAN.replace(
        "strategies: [{policy: round-robin}, {policy: qedgeproxy}]",
        own,
    );
    let (plan, _) = plan.split_once("timeline:").unwrap();
    fs::write(file("plan.yaml"), plan).unwrap();
    fs::write(file("mine.sh"), BALANCER).unwrap();
    fs::write(file("chosen"), "i2").unwrap();
    let run = file("run");
    let command = format!(
        "run {} --output {}",
        file("plan.yaml").display(),
        run.display()
    );
    cluster.longhaul(&command).printed("1 trial run");
    let requests = fs::read_to_string(run.join("trials/p0-t0-r0-s0/requests.csv")).unwrap();
    let sent = requests.lines().count() - 1;
    // A late reply sends a request to the nearest instance instead, which can happen on a busy
    // machine.
    let chosen = requests.matches(",i2,").count();
    assert!(sent > 300 && chosen > sent * 3 / 4, "{chosen} of {sent}");
}
