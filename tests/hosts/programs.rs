//! Checks that users' programs run on hosts as they do in a lab, and leave nothing behind.

use std::fs;
use std::path::Path;

use longhaul_harness::executable;
use longhaul_harness::wait_until;
use nix::sys::signal::Signal;
use serde_json::Value;

use super::fixture::{Fixture, by_v4, in_own_namespaces};

const HEAD: &str = "apiVersion: longhaul/v1\nname: own\nquestion: Does it run on hosts?\ntestbed: hosts\n\
                    topologies: [{name: two, matrix: net.csv}]\n";

/// A matrix whose node names match no host, so its nodes are mapped to the first hosts.
const MATRIX: &str = ",paris,oslo\nparis,0,20\noslo,20,0\n";

const PLAN: &str = r#"strategies: [{name: one, parameters: {word: "two words"}}]
programs:
  duration: 5s
  prepare: [{on: oslo, run: "cp bin/tick {scratch}/tick"}]
  start:
    - {name: ticker, on: oslo, run: "{scratch}/tick {results}/ticks.csv {word}", ready: {log: "^two words$"}}
    - {name: web, on: paris, run: "python3 -m http.server 8123", ready: {port: 8123}}
  load:
    - on: oslo
      run: >
        curl -sS -o /dev/null -w '{"metric": "answer", "value": %{{time_total}}' http://paris:8123/
    - {on: paris, shell: true, run: 'echo "{\"metric\": \"uid\", \"value\": $(id -u)}"; echo "$scratch"', user: nobody}
  check: {on: paris, shell: true, run: 'test -s "$allResults/oslo/ticks.csv"'}
  metrics:
    - {name: answer, what: time of an answer, unit: s}
    - {name: uid, what: number of the user}
    - {name: ticks, what: ticks, from: ticks.csv, column: at_s, take: count}
timeline:
  - {at: 1s, do: {pause: ticker}}
  - {at: 2500ms, do: {continue: ticker}}
  - {at: 3s, do: {kill: ticker}}
  - {at: 4s, do: {start: ticker}}
"#;

const TICK: &str = "#!/bin/sh\n[ -e \"$1\" ] || echo at_s > \"$1\"\necho \"$2\"\n\
                    while true; do cut -d ' ' -f 1 /proc/uptime >> \"$1\"; sleep 0.05; done\n";

fn set_up(plan: &str) -> Fixture {
    let fixture = Fixture::new(3);
    fixture.inventory("edge.yaml", by_v4, |_| "interface: eth0".to_owned());
    fixture.write("net.csv", MATRIX);
    fixture.write("plan.yaml", &format!("{HEAD}{plan}"));
    fixture
}

/// Asserts that no trial files are left on any host.
fn assert_no_files(fixture: &Fixture) {
    for host in 0..3 {
        let trial = fixture.path(&format!("h{host}/cache/longhaul/trial"));
        assert!(!trial.exists(), "{}", trial.display());
    }
}

fn text(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[test]
fn programs_run_on_hosts_as_in_lab() {
    in_own_namespaces(|| {
        let fixture = set_up(PLAN);
        fs::create_dir(fixture.path("bin")).unwrap();
        executable::write(fixture.path("bin/tick"), TICK);
        let run = [
            "run",
            "plan.yaml",
            "--hosts",
            "edge.yaml",
            "--output",
            "out",
        ];
        fixture.run_expecting(&run, 0);
        let trial = fixture.path("out/trials/p0-t0-r0-s0");
        let record: Value = serde_json::from_str(&text(&trial, "trial.json")).unwrap();
        let metric = |name: &str| record["metrics"][name].as_f64().unwrap();
        // A connection and a request take two round trips of 40 ms.
        assert!(metric("answer") >= 0.08, "{record}");
        if nix::unistd::Uid::effective().is_root() {
            assert!((metric("uid") - 65_534.0).abs() < 0.5, "{record}");
        }
        let ticks = text(&trial, "results/oslo/ticks.csv");
        let ticks: Vec<f64> = ticks.lines().skip(1).flat_map(str::parse).collect();
        let gaps = ticks.windows(2).map(|pair| pair[1] - pair[0]);
        let long_gaps = gaps.filter(|gap| *gap > 0.8).count();
        assert!(long_gaps >= 2, "stopped, and killed: {ticks:?}");
        let log = text(&trial, "logs/load-2-paris.log");
        let scratch = log.lines().last().unwrap();
        assert!(scratch.starts_with("/tmp/lhrun"), "{log}");
        assert!(!Path::new(scratch).parent().unwrap().exists(), "{log}");
        let record: Value = serde_json::from_str(&text(&fixture.path("out"), "run.json")).unwrap();
        let curl = &record["programs"]["curl on oslo"];
        let version = curl["version"].as_str().unwrap_or_default();
        assert!(version.starts_with("curl "), "{record}");
        assert_no_files(&fixture);
    });
}

const WHERE: &str = "strategies: [{name: one}]
programs:
  duration: 1s
  prepare: [{run: 'echo {address}'}]
  load: [{on: paris, run: 'true'}]
";

#[test]
fn nodes_run_on_the_hosts_of_their_regions() {
    in_own_namespaces(|| {
        let fixture = set_up(WHERE);
        fixture.inventory("geo.yaml", by_v4, |host| {
            format!(
                "interface: eth0, region: {}",
                ["oslo", "rome", "paris"][host]
            )
        });
        let run = ["run", "plan.yaml", "--hosts", "geo.yaml", "--output", "out"];
        let (summary, _) = fixture.run_expecting(&run, 0);
        assert!(
            summary.contains("hosts: oslo on n1, paris on n3"),
            "{summary}"
        );

        let out = fixture.path("out");
        let record: Value = serde_json::from_str(&text(&out, "run.json")).unwrap();
        assert_eq!(record["hosts"][0]["nodes"]["paris"], "n3");
        for (node, host) in [("oslo", 0), ("paris", 2)] {
            let log = text(
                &out,
                &format!("trials/p0-t0-r0-s0/logs/prepare-1-{node}.log"),
            );
            let address = log.lines().last().unwrap();
            assert!(by_v4(host).ends_with(address), "{node}: {log}");
        }
    });
}

const WILD: &str = r#"strategies: [{name: one}]
programs:
  duration: 300s
  start:
    - name: wild
      shell: true
      run: |
        trap '' TERM INT HUP
        setsid sh -c 'trap "" TERM; sleep MARK; sleep MARK' &
        (sleep MARK &)
        yes this fills the log
  metrics: [{name: none, what: nothing}]
"#;

/// Returns the number of processes whose command line contains `text`.
fn processes_with(text: &str) -> usize {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let cmdline = entries.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
    let texts = cmdline.map(|cmdline| String::from_utf8_lossy(&cmdline).replace('\0', " "));
    texts.filter(|cmdline| cmdline.contains(text)).count()
}

/// Programs that ignore signals and start new sessions are stopped when the run is interrupted,
/// killed or disconnected.
#[test]
fn programs_leave_nothing_behind() {
    in_own_namespaces(|| {
        let mark = format!("7654321{}", std::process::id());
        let sleeps = format!("sleep {mark}");
        let fixture = set_up(&WILD.replace("MARK", &mark));
        for end in ["Ctrl-C", "kill -9", "lost connection"] {
            let output = fixture.path(&format!("{end}.txt"));
            let folder = format!("out-{}", end.len());
            let run = [
                "run",
                "plan.yaml",
                "--hosts",
                "edge.yaml",
                "--output",
                &folder,
            ];
            let running = fixture.start(&run, &output);
            // Expect two processes on each of the two nodes.
            wait_until("the programs do not begin", || processes_with(&sleeps) >= 4);
            match end {
                "Ctrl-C" => running.signal(Signal::SIGINT),
                "kill -9" => running.signal(Signal::SIGKILL),
                _ => drop(fixture.on(3, "ip link set eth0 down")),
            }
            wait_until(end, || processes_with(&sleeps) == 0);
            match (end, running.end()) {
                ("Ctrl-C", Some(1)) | ("kill -9", None) | ("lost connection", Some(1 | 2)) => {}
                (_, code) => panic!("{end}: exit code {code:?}"),
            }
            if end != "lost connection" {
                wait_until("files are left", || {
                    (0..3).all(|host| {
                        !fixture
                            .path(&format!("h{host}/cache/longhaul/trial"))
                            .exists()
                    })
                });
            }
        }
        assert_no_files(&fixture);
    });
}
