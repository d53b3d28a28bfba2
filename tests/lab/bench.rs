//! End-to-end tests of `longhaul bench`. They check that results are reported, not their values.

use longhaul_harness::namespaces::run_on_private_host;
use serde_json::Value;

use super::host::{Host, assert_no_process};
use super::user::{User, describe};

#[test]
fn accuracy_benchmark_writes_table_and_json() {
    run_on_private_host(|| {
        for user in User::all() {
            let before = Host::look();
            let printed = user.succeed(&[
                "bench",
                "lab",
                "--quick",
                "--only",
                "accuracy",
                "--json",
                "bench.json",
            ]);
            before.assert_unchanged(&user);
            assert!(
                printed.contains("userspace: one-way |error| p50") && !printed.contains('≤'),
                "{printed}"
            );
            let text = std::fs::read_to_string(user.folder().join("bench.json")).unwrap();
            let result: Value = serde_json::from_str(&text).unwrap();
            assert_eq!(
                (&result["run"]["repeat"], &result["run"]["quick"]),
                (&Value::from(1), &Value::from(true))
            );
            let rows = result["rows"].as_array().unwrap();
            let (timers, errors): (Vec<&Value>, Vec<&Value>) = rows
                .iter()
                .partition(|row| row["what"].as_str().unwrap().contains("timer"));
            // Each backend has three percentiles, and three more if CPUs are kept awake.
            assert!([3, 6].contains(&timers.len()), "{text}");
            assert_eq!(
                errors.len(),
                timers.len() * (1 + usize::from(printed.contains("keeping CPUs awake")))
            );
            // The target for the p99 is 100 µs, or more if the machine's timers are late.
            let p99 = errors
                .iter()
                .find(|row| row["what"].as_str().unwrap().contains("|error| p99"));
            assert!(
                p99.unwrap()["target"]["value"].as_f64() >= Some(100.0),
                "{text}"
            );
            errors.into_iter().for_each(check_row);
            assert!(
                timers
                    .iter()
                    .all(|row| row["longhaul"].is_null() && row["plain"]["median"].is_number()),
                "{text}"
            );
            assert_no_process(user.folder());
        }
    });
}

fn check_row(row: &Value) {
    assert_eq!(
        (&row["measurement"], &row["unit"]),
        (&"accuracy".into(), &"us".into()),
        "{row}"
    );
    for side in ["longhaul", "plain"] {
        assert!(
            statistic(row, side, "min") > 0.0 && statistic(row, side, "max") < 1e7,
            "{row}"
        );
        assert_eq!(row[side]["values"].as_array().unwrap().len(), 1, "{row}");
    }
    let difference = statistic(row, "longhaul", "median") - statistic(row, "plain", "median");
    assert!(
        (row["compared"].as_f64().unwrap() - difference).abs() < 1e-6,
        "{row}"
    );
    match row["target"]["value"].as_f64() {
        Some(target) => {
            let met = statistic(row, "longhaul", "median") <= target;
            assert_eq!(row["verdict"], if met { "met" } else { "not_met" }, "{row}");
        }
        None => assert_eq!(row["verdict"], "no_target", "{row}"),
    }
}

fn statistic(row: &Value, side: &str, name: &str) -> f64 {
    row[side][name]
        .as_f64()
        .unwrap_or_else(|| panic!("{side} {name}: {row}"))
}

/// Returns the benchmark result rows whose description starts with `what`. Panics if there are
/// none.
fn find_rows<'a>(result: &'a Value, what: &str) -> Vec<&'a Value> {
    let found: Vec<&Value> = result["rows"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|row| row["what"].as_str().unwrap().starts_with(what))
        .collect();
    assert!(!found.is_empty(), "no row `{what}`: {result}");
    found
}

#[test]
fn reports_bad_output_path_and_missing_iperf3() {
    let user = User::all().pop().unwrap();
    let text = user.fail(
        &[
            "bench",
            "lab",
            "--only",
            "accuracy",
            "--json",
            "no/such/x.json",
        ],
        2,
    );
    assert!(text.contains("--json no/such/x.json"), "{text}");
    let mut command = user.command(&["bench", "lab", "--quick", "--only", "tcp"]);
    let output = command.env("PATH", user.folder()).output().unwrap();
    let text = describe(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(
        text.contains("not measured: iperf3 is not installed (Debian: iperf3)"),
        "{text}"
    );
}

#[test]
fn inject_benchmark_writes_table_and_json() {
    run_on_private_host(|| {
        let user = User::all().pop().unwrap();
        let before = Host::look();
        // Without tcconfig, which would take minutes.
        let mut command = user.command(&[
            "bench",
            "inject",
            "--quick",
            "--only",
            "apply",
            "update",
            "--json",
            "bench.json",
        ]);
        let output = command
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", describe(&output));
        before.assert_unchanged(&user);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(
            printed.contains("BASELINE") && printed.contains("1000 destinations, 1000 delays"),
            "{printed}"
        );
        let text = std::fs::read_to_string(user.folder().join("bench.json")).unwrap();
        let result: Value = serde_json::from_str(&text).unwrap();
        for row in find_rows(&result, "  beside tc -batch of the same") {
            let [longhaul, plain] =
                ["longhaul", "plain"].map(|side| row[side]["median"].as_f64().unwrap());
            assert!(
                (row["compared"].as_f64().unwrap() - plain / longhaul).abs() < 1e-6,
                "{row}"
            );
            assert_eq!(
                (&row["unit"], &row["relation"]),
                (&"ms".into(), &"speedup".into()),
                "{row}"
            );
        }
        // On any machine, applying an unchanged configuration writes nothing.
        assert!(
            find_rows(&result, "  writes of that")
                .iter()
                .all(|row| row["longhaul"]["median"] == 0.0),
            "{text}"
        );
        assert!(
            find_rows(&result, "  beside tcconfig")
                .iter()
                .all(|row| row["verdict"] == "not_measured"),
            "{text}"
        );
        assert!(
            find_rows(&result, "one change of all delays")[0]["longhaul"]["median"]
                .as_f64()
                .unwrap()
                > 0.0,
            "{text}"
        );
        assert!(
            find_rows(&result, "lost of 15000 while 1000 delays change")[0]["longhaul"]["median"]
                .is_number(),
            "{text}"
        );
        assert_no_process(user.folder());
    });
}

#[test]
fn rejects_missing_tcset() {
    let user = User::all().pop().unwrap();
    let text = user.fail(&["bench", "inject", "--tcconfig", "no/such"], 2);
    assert!(
        text.contains("--tcconfig no/such: tcset not found"),
        "{text}"
    );
}
