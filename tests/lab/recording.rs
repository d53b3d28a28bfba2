//! Records a network that changes, and plays the trace in another lab.

use std::fs;
use std::time::{Duration, SystemTime};

use longhaul_harness::{accuracy, skip_without_namespaces};
use serde_json::Value;

use super::user::{User, describe};

/// The delays from `a` to `b` at each measurement. The way back takes 5 ms.
const DELAYS_MS: [f64; 3] = [10.0, 40.0, 20.0];

/// Returns the delays from `a` to `b` in a recorded trace.
fn recorded(user: &User) -> Vec<f64> {
    let text = fs::read_to_string(user.folder().join("day.csv")).unwrap();
    let values = text.lines().filter_map(|line| line.split_once(",a,b,"));
    values
        .map(|(_, rest)| rest.split(',').next().unwrap().parse().unwrap())
        .collect()
}

#[test]
fn recorded_network_is_replayed_and_drawn() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,5\nb,5,0\n");
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let tolerance = ["--tolerance", accuracy::tolerance()];
    for delay in DELAYS_MS {
        user.succeed(&["set", "a", "b", "--delay", &format!("{delay}ms")]);
        let measure = [
            "measure",
            "--append",
            "day.csv",
            "--probes",
            "50",
            "--interval",
            "20ms",
        ];
        user.succeed(&[&measure[..], &tolerance].concat());
    }
    user.succeed(&["lab", "down"]);
    let delays = recorded(&user);
    assert_eq!(delays.len(), DELAYS_MS.len());
    for (intended, measured) in DELAYS_MS.into_iter().zip(&delays) {
        accuracy::assert_within("a to b", intended, *measured, 9.0);
    }
    let steps: Value =
        serde_json::from_str(&user.succeed(&["replay", "day.csv", "--dry-run", "--json"])).unwrap();
    for (step, delay) in steps["steps"].as_array().unwrap().iter().zip(&delays) {
        assert_eq!(step["paths"][0]["delay_ms"], *delay, "{step}");
    }
    let replayed = user.succeed(&[&["replay", "day.csv", "--measure"][..], &tolerance].concat());
    assert!(
        replayed.contains("PASS: 3 of 3 judged switches"),
        "{replayed}"
    );
    user.succeed(&["matrix", "plot", "day.csv", "--output", "day.svg"]);
    assert!(
        fs::read_to_string(user.folder().join("day.svg"))
            .unwrap()
            .contains("a → b")
    );
}

#[test]
fn overlapping_and_killed_runs_leave_a_valid_trace() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,5\nb,5,0\n");
    // A replay spans at most a year, so the date cannot be fixed.
    let time = humantime::format_rfc3339_seconds(SystemTime::now() - Duration::from_secs(90));
    let killed = format!("time,from,to,delay_ms,loss\n{time},a,b,7.000,0%\n{time},b,a,1");
    let file = user.write("day.csv", &killed);
    fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o666)).unwrap();
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let measure = ["measure", "--append", "day.csv", "--tolerance", "10s"];
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| user.succeed(&measure));
        }
    });
    let output = user.run(&[
        "watch",
        "--rounds",
        "2",
        "--every",
        "200ms",
        "--append",
        "day.csv",
        "--tolerance",
        "10s",
    ]);
    assert!(output.status.success(), "{}", describe(&output));
    assert_eq!(recorded(&user).len(), 7);
    assert_eq!(fs::read_to_string(&file).unwrap().lines().count(), 14);
    user.succeed(&["replay", "day.csv", "--dry-run"]);
    let error = user.fail(&["measure", "--append", "net.csv"], 2);
    assert!(error.contains("net.csv is not a trace"), "{error}");
    user.succeed(&["lab", "down"]);
}
