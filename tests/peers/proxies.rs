//! Short runs of `longhaul bench proxy`. The tests check that results are reported, not their
//! values.

use std::collections::BTreeMap;
use std::process::Command;

use longhaul_harness::programs;
use serde_json::Value;

/// The plausible number of requests at 40/s for two seconds. Arrivals are random.
const REQUESTS: std::ops::Range<f64> = 30.0..150.0;

#[test]
fn footprint_benchmark_writes_results_and_plots() {
    if programs::find_or_skip("nginx").is_none() || programs::find_or_skip("haproxy").is_none() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("figures");
    let json = folder.path().join("bench.json");
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command.args([
        "bench",
        "proxy",
        "--quick",
        "--only",
        "footprint",
        "decisions",
        "--output",
    ]);
    let output = command.arg(&out).arg("--json").arg(&json).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && printed.contains("BASELINE"),
        "{printed}"
    );
    let result: Value = serde_json::from_str(&std::fs::read_to_string(&json).unwrap()).unwrap();
    let number = |what: &str, side: &str| {
        let row = result["rows"]
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["what"].as_str().unwrap().starts_with(what))
            .unwrap_or_else(|| panic!("{what}: {printed}"));
        row[side]["median"]
            .as_f64()
            .unwrap_or_else(|| panic!("{what}, {side}: {printed}"))
    };
    // The load generator and the services count the same number of requests.
    let sent = number("sent", "longhaul");
    assert!(
        REQUESTS.contains(&sent) && (sent - number("sent", "plain")).abs() < f64::EPSILON,
        "{printed}"
    );
    for (instances, target) in [("10", 200.0), ("1000", 2_000.0)] {
        let what = format!("choice among {instances} instances, qedgeproxy");
        let (cost, row) = (number(&what, "longhaul"), what);
        let mut rows = result["rows"].as_array().unwrap().iter();
        let found = rows.find(|found| found["what"] == row.as_str()).unwrap();
        let expected = if cost <= target { "met" } else { "not_met" };
        assert!(
            cost > 0.0 && (found["verdict"] == expected || found["verdict"] == "unclear"),
            "{found}"
        );
    }
    // The time series agrees with the summary.
    let csv = std::fs::read_to_string(out.join("footprint.csv")).unwrap();
    let mut samples = BTreeMap::<&str, Vec<Vec<f64>>>::new();
    for line in csv.lines().skip(1) {
        let (name, numbers) = line.split_once(',').unwrap();
        samples.entry(name).or_default().push(
            numbers
                .split(',')
                .map(|number| number.parse().unwrap())
                .collect(),
        );
    }
    assert_eq!(
        samples.keys().copied().collect::<Vec<_>>(),
        ["HAProxy", "longhaul", "nginx"],
        "Debian: nginx, haproxy"
    );
    for (name, side, what) in [
        (
            "longhaul",
            "longhaul",
            "resident at 40 requests/s, beside nginx",
        ),
        ("nginx", "plain", "resident at 40 requests/s, beside nginx"),
        (
            "HAProxy",
            "plain",
            "resident at 40 requests/s, beside HAProxy",
        ),
    ] {
        let samples = &samples[name];
        assert!(
            samples.len() == 2 && samples[0][1] >= 1.0 && samples[1][1] >= 2.0,
            "{csv}"
        );
        let (last, summary) = (samples[1][3], number(what, side));
        assert!(
            last > 1.0 && (last / summary - 1.0).abs() < 0.2,
            "{name}: {last} and {summary} MB"
        );
        assert!(
            samples
                .iter()
                .all(|sample| sample[2] > 0.0 && sample[2] < 2.0),
            "{csv}"
        );
    }
    assert_drawn(&out);
}

fn assert_drawn(out: &std::path::Path) {
    for name in ["footprint-core", "footprint-memory"] {
        let svg = std::fs::read_to_string(out.join(format!("{name}.svg"))).unwrap();
        assert!(
            svg.contains("HAProxy") && svg.contains("the QEdgeProxy paper"),
            "{svg}"
        );
        assert!(
            std::fs::read(out.join(format!("{name}.png")))
                .unwrap()
                .starts_with(b"\x89PNG")
        );
    }
}

#[test]
fn rejects_unknown_policy_before_measuring() {
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(["bench", "proxy", "--policy", "guess"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("unknown policy `guess`"));
}
