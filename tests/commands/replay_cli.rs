//! Dry runs of `longhaul replay`, which show how traces are read.

use serde_json::{Value, json};

use crate::refusals::run;

const BASE: &str = "apiVersion: longhaul/v1
regions: {all: [a, b]}
delays: {all: {all: 10ms}}
defaults: {loss: 1%, except: ['tcp:22']}
";

/// Returns the standard output and standard error of a dry run.
fn dry_run(options: &str, trace: &str) -> (String, String) {
    let files = [
        ("t.csv", trace),
        ("base.yaml", BASE),
        ("one-way.csv", "from,to,delay\na,b,8\na,c,8\nb,c,8\n"),
        ("rtt.csv", "from,to,rtt\na,b,16\na,c,16\nb,c,16\n"),
        ("up.trace", "10\n20\n\n"),
    ];
    let ((code, stderr), stdout) = run(&format!("replay t.csv --dry-run{options}"), &files);
    assert_eq!(code, Some(0), "{stderr}");
    (stdout, stderr)
}

fn plan(options: &str, trace: &str) -> Value {
    serde_json::from_str(&dry_run(&format!("{options} --json"), trace).0).unwrap()
}

#[test]
fn shows_rates_outages_and_missing_samples() {
    let trace = "# base: base.yaml\ntime,from,to,rate_kbps,node,down\n\
                 0,a,b,900\n1,a,b,NaN\n2,a,b,0\n2,,,,b,2mbit\n";
    let (text, notes) = dry_run("", trace);
    for line in [
        "a → b  10ms loss 1% rate 900kbit",
        "rate 0bit (outage)",
        "tcp:22: not impaired",
        "b: downlink 2mbit queue 100ms",
    ] {
        assert!(text.contains(line), "{text}");
    }
    assert!(
        notes.contains("`rate_kbps` has missing samples on 1 of its lines,"),
        "{notes}"
    );
    let plan = plan("", trace);
    assert_eq!(plan["format"], "longhaul/replay-plan/v1");
    assert_eq!(plan["steps"][1]["paths"], json!([]));
    assert_eq!(plan["steps"][2]["downlinks"]["b"]["rate_bps"], 2_000_000);
}

#[test]
fn plays_delays_beside_deliveries() {
    let trace = "# base: base.yaml\ntime,from,to,delay\n0,a,b,20\n1,a,b,80\n";
    for backend in ["userspace", "netem"] {
        let plan = plan(
            &format!(" --rate-trace a,b=up.trace --backend {backend}"),
            trace,
        );
        assert_eq!(plan["end_ms"], 2_000.0);
        for (step, delay) in [(0, 20.0), (1, 80.0)] {
            let path = &plan["steps"][step]["paths"][0];
            assert_eq!(path["delay_ms"], delay);
            assert_eq!(path["rate_bps"], 1_200_000);
            assert!(path["description"].as_str().unwrap().contains("loss 1%"));
        }
    }
}

#[test]
fn splits_the_base_of_round_trips_only_if_it_declares_them() {
    for base in ["one-way.csv", "rtt.csv"] {
        let trace = format!("# base: {base}\ntime,from,to,rtt\n0,a,b,60\n");
        let plan = plan(" --split-rtt halves", &trace);
        let delays = [0, 1, 2].map(|path| plan["steps"][0]["paths"][path]["delay_ms"].clone());
        assert_eq!(delays, [30.0, 8.0, 30.0], "{base}");
    }
}

#[test]
fn split_needs_a_file_that_declares_round_trips() {
    let log = "timestamp,latency_ms\n1800000000,100\n";
    let ((code, stderr), _) = run(
        "replay t.csv --dry-run --base net.csv --path a,b --split-rtt halves",
        &[("t.csv", log), ("net.csv", ",a,b\na,0,20\nb,20,0\n")],
    );
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("`# kind: rtt`"), "{stderr}");
    let (_, notes) = dry_run(" --base rtt.csv --path a,b --split-rtt halves", log);
    assert!(notes.contains("but not this trace"), "{notes}");
    let plan = plan(
        " --base one-way.csv --path a,b --split-rtt halves",
        &format!("# kind: rtt\n{log}"),
    );
    let delays = [0, 1].map(|path| plan["steps"][0]["paths"][path]["delay_ms"].clone());
    assert_eq!(delays, [50.0, 8.0]);
}

#[test]
fn refuses_more_switches_than_a_replay_takes() {
    let lines: Vec<String> = (0..=250_000)
        .map(|time| format!("{time},a,b,{}", 1 + time % 2))
        .collect();
    let trace = format!("time,from,to,delay\n{}\n", lines.join("\n"));
    let ((code, stderr), _) = run("replay t.csv --dry-run", &[("t.csv", trace)]);
    assert_eq!(code, Some(2), "{stderr}");
    assert!(
        stderr.contains("network 250001 times, but the limit is"),
        "{stderr}"
    );
}
