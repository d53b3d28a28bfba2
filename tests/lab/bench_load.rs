//! End-to-end tests of `longhaul bench lab --only load`, with a load that leaves the CPUs to other
//! tests.

use serde_json::Value;

use super::host::assert_no_process;
use super::user::User;

#[test]
fn reports_paced_throughput_and_errors() {
    let line = "bench lab --quick --only load --load 18mbit --json bench.json";
    let arguments: Vec<&str> = line.split(' ').collect();
    let user = User::all().pop().unwrap();
    let printed = user.succeed(&arguments);
    let text = std::fs::read_to_string(user.folder().join("bench.json")).unwrap();
    let result: Value = serde_json::from_str(&text).unwrap();
    for (level, offered) in [("full", 18.0_f64), ("half", 9.0), ("double", 36.0)] {
        for (what, expected) in [
            ("offered", offered..=offered),
            ("carried", offered / 4.0..=offered * 2.0),
            // Missing or leftover delays would give an error of 40 ms.
            ("RTT |error| p50", 0.0..=30.0),
            ("RTT |error| p99", 0.0..=10_000.0),
            ("probes lost", 0.0..=50.0),
            ("CPUs busy", 0.0..=100.0),
        ] {
            let what = format!("{level} load: {what}");
            let rows = result["rows"].as_array().unwrap();
            let row = rows.iter().find(|row| row["what"] == what).unwrap();
            for side in ["longhaul", "plain"] {
                let value = row[side]["median"].as_f64().unwrap();
                assert!(expected.contains(&value), "{what}, {side}:\n{printed}");
            }
        }
    }
    assert_no_process(user.folder());
}

#[test]
fn rejects_unused_and_tiny_loads() {
    let user = User::all().pop().unwrap();
    for (only, load, error) in [
        ("tcp", "900mbit", "add one to --only"),
        ("load", "1kbit", "the load must be between"),
    ] {
        let text = user.fail(&["bench", "lab", "--only", only, "--load", load], 2);
        assert!(text.contains(error), "{text}");
    }
}
