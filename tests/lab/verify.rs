//! End-to-end tests of `longhaul verify`.

use std::process::Stdio;

use longhaul_harness::namespaces::run_on_private_host;
use longhaul_harness::{accuracy, skip_without_namespaces};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::host::{Host, eventually};
use super::user::{User, describe};

const MATRIX: &str =
    "# source: made up\n,a,b,c,d\na,0,50,125,8.25\nb,70,0,200,300\nc,0,30,0,40\nd,600,20,10,0\n";

fn tolerance() -> [&'static str; 2] {
    ["--tolerance", accuracy::tolerance()]
}

fn read_json(user: &User, name: &str) -> Value {
    serde_json::from_str(&std::fs::read_to_string(user.folder().join(name)).unwrap()).unwrap()
}

#[test]
fn verify_passes_and_writes_results() {
    run_on_private_host(|| {
        for user in User::all() {
            let user = user.with_all_pictures();
            let before = Host::look();
            user.write("net.csv", MATRIX);
            let printed = user.succeed(
                &[
                    &[
                        "verify",
                        "-v",
                        "net.csv",
                        "--output",
                        "out",
                        "--json",
                        "result.json",
                    ],
                    &tolerance()[..],
                ]
                .concat(),
            );
            assert!(
                printed.contains("PASS") && printed.contains("files: out"),
                "{printed}"
            );
            assert!(
                printed.contains("large packets: delivered from 4 nodes"),
                "{printed}"
            );
            before.assert_unchanged(&user);
            let out = user.folder().join("out");
            for name in ["intended", "measured", "error", "error-cdf"] {
                let svg = std::fs::read_to_string(out.join(format!("{name}.svg"))).unwrap();
                let png = std::fs::read(out.join(format!("{name}.png"))).unwrap();
                assert!(
                    svg.starts_with("<svg") || svg.starts_with("<?xml"),
                    "{name}.svg: {}",
                    &svg[..40]
                );
                assert!(png.starts_with(b"\x89PNG"), "{name}.png");
            }
            let samples = std::fs::read_to_string(out.join("samples.csv")).unwrap();
            assert_eq!(samples.lines().count(), 1 + 12 * 10);
            check_result(&std::fs::read_to_string(user.folder().join("result.json")).unwrap());
            let record = read_json(&user, "out/run.json");
            assert_eq!(record["backends"].as_array().unwrap().len(), 4);
            user.succeed(
                &[
                    &["verify", "out/measured.csv", "--output", "again"],
                    &tolerance()[..],
                ]
                .concat(),
            );
        }
    });
}

fn check_result(text: &str) {
    let result: Value = serde_json::from_str(text).unwrap();
    assert_eq!(result["nodes"], serde_json::json!(["a", "b", "c", "d"]));
    let paths = result["paths"].as_array().unwrap();
    assert_eq!(paths.len(), 12);
    for path in paths {
        let [intended, p50, rtt, error] = [
            &path["intended_ms"],
            &path["one_way_ms"]["p50"],
            &path["rtt_ms"]["p50"],
            &path["error_ms"],
        ]
        .map(|value| value.as_f64().unwrap());
        assert!(p50 >= intended, "{path}");
        assert!(rtt >= p50, "{path}");
        assert!((error - (p50 - intended)).abs() < 1e-6, "{path}");
        assert_eq!(
            (&path["sent"], &path["lost"]),
            (&Value::from(10), &Value::from(0)),
            "{path}"
        );
    }
    assert_eq!(result["summary"]["verdict"], "pass");
    assert_eq!(result["summary"]["lost"], 0);
}

#[test]
fn verifies_ipv6_with_baseline_subtracted() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(
            &[
                &["verify", "net.csv", "--output", "six", "--ipv6"],
                &tolerance()[..],
            ]
            .concat(),
        );
        user.succeed(
            &[
                &["verify", "net.csv", "--output", "base", "--subtract-base"],
                &tolerance()[..],
            ]
            .concat(),
        );
        assert_raw(&user.folder().join("base"));
    }
}

/// Asserts that `samples.csv` keeps the raw delays: their median exceeds the reported one, from
/// which the unimpaired baseline was subtracted.
fn assert_raw(out: &std::path::Path) {
    let [result, samples] =
        ["result.json", "samples.csv"].map(|name| std::fs::read_to_string(out.join(name)).unwrap());
    let result: Value = serde_json::from_str(&result).unwrap();
    for path in result["paths"].as_array().unwrap() {
        let ends = format!(
            "{},{},",
            path["from"].as_str().unwrap(),
            path["to"].as_str().unwrap()
        );
        let mut delays: Vec<f64> = samples
            .lines()
            .filter(|line| line.starts_with(&ends))
            .map(|line| line.split(',').nth(4).unwrap().parse().unwrap())
            .collect();
        delays.sort_by(f64::total_cmp);
        let (raw, reported) = (
            delays[(delays.len() - 1) / 2],
            path["one_way_ms"]["p50"].as_f64().unwrap(),
        );
        // In virtual time the base delay is zero.
        assert!(
            raw > reported || (accuracy::time_is_virtual() && raw >= reported),
            "{raw}: {path}"
        );
    }
}

#[test]
fn unattainable_tolerance_fails_verification() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let output = user.run(&[
        "verify",
        "net.csv",
        "--output",
        "out",
        "--probes",
        "2",
        "--tolerance",
        "0%,1ns",
    ]);
    assert_eq!(output.status.code(), Some(1), "{}", describe(&output));
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("FAIL"),
        "{}",
        describe(&output)
    );
}

#[test]
fn bad_input_creates_no_files() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("bad.csv", "0,1\n-2,0\n");
    user.write("file", "");
    for (arguments, expected) in [
        (vec!["verify", "bad.csv"], "bad.csv:2"),
        (
            vec!["verify", "missing.csv"],
            "missing.csv: there is no such file",
        ),
        (
            vec!["verify", "net.csv", "--output", "file"],
            "file is a file, not a folder",
        ),
        (
            vec!["verify", "net.csv", "--json", "."],
            "--json .: it is a folder; specify a file",
        ),
        (
            vec!["verify", "net.csv", "--json", "no/such/x.json"],
            "--json no/such/x.json: cannot write to no/such",
        ),
        (
            vec!["verify", "net.csv", "--tolerance", "x"],
            "invalid tolerance `x`; expected a percentage",
        ),
        (
            vec!["verify", "net.csv", "--interval", "1us"],
            "1us is not between 100us and 1m",
        ),
        (
            vec!["verify", "net.csv", "--probes", "0"],
            "0 is not in 1..=100000",
        ),
    ] {
        let text = user.fail(&arguments, 2);
        assert!(text.contains(expected), "{arguments:?}: {text}");
    }
    assert!(!user.folder().join("runs").exists());
    assert!(!user.folder().join("run").exists());
}

#[test]
fn unavailable_backend_is_explained() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let output = user.run(&[
        "verify",
        "-v",
        "net.csv",
        "--output",
        "out",
        "--backend",
        "netem",
        "--tolerance",
        accuracy::tolerance(),
    ]);
    let text = describe(&output);
    match output.status.code() {
        Some(0) => assert!(text.contains("backend netem (asked for)"), "{text}"),
        Some(2) => assert!(text.contains("CONFIG_NET_SCH_NETEM"), "{text}"),
        _ => panic!("{text}"),
    }
}

#[test]
fn nodes_can_mix_backends() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let arguments = [
        "verify",
        "net.csv",
        "--output",
        "out",
        "--node-backend",
        "b=userspace",
    ];
    let printed = user.succeed(&[&arguments, &tolerance()[..]].concat());
    // The nodes differ only if the kernel has netem. The record lists the backend of each.
    let record = read_json(&user, "out/run.json");
    assert_eq!(record["backends"][1]["backend"], "userspace", "{printed}");
    assert_eq!(record["backends"][1]["reason"], "asked for", "{printed}");
    let unknown = user.fail(&["verify", "net.csv", "--node-backend", "x=netem"], 2);
    assert!(
        unknown.contains("--node-backend: ") && unknown.contains("`x`; known names: "),
        "{unknown}"
    );
    let wrong = user.fail(&["verify", "net.csv", "--node-backend", "b=magic"], 2);
    assert!(
        wrong.contains("unknown backend `magic`; expected auto, netem or userspace"),
        "{wrong}"
    );
}

/// Waits until the first node of the lab of `verify`, or else of `stays`, has delayed this many
/// packets.
fn until_packets(user: &User, count: u64) {
    eventually("the first node delays packets", || {
        let labs = user.succeed(&["lab", "list"]);
        let temporary = labs
            .split_whitespace()
            .find(|word| word.starts_with("verify-"));
        let output = user.run(&["status", "--name", temporary.unwrap_or("stays"), "--json"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        status["nodes"]["a"]["traffic"]["packets"]
            .as_u64()
            .is_some_and(|packets| packets >= count)
    });
}

#[test]
fn interrupted_measurement_keeps_partial_results() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        for command in [&["verify", "net.csv", "--output", "out"][..], &["measure"]] {
            let has_own_lab = command[0] == "verify";
            if !has_own_lab {
                user.succeed(&["lab", "up", "net.csv", "--name", "stays", "--detach"]);
            }
            let arguments = [command, &["--probes", "20000", "--json", "result.json"]].concat();
            let measuring = user
                .command(&arguments)
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            until_packets(&user, 100);
            // Send two signals, as `timeout` does: it signals the program and then its process
            // group.
            for signal in [Signal::SIGINT, Signal::SIGTERM] {
                kill(
                    Pid::from_raw(i32::try_from(measuring.id()).unwrap()),
                    signal,
                )
                .unwrap();
            }
            let output = measuring.wait_with_output().unwrap();
            assert_eq!(output.status.code(), Some(130), "{}", describe(&output));
            assert!(
                String::from_utf8_lossy(&output.stdout).contains("\nINCOMPLETE: interrupted with ")
            );
            let result = read_json(&user, "result.json");
            let summary = &result["summary"];
            assert!(
                summary["incomplete"] == true && summary["verdict"] != "pass",
                "{summary}"
            );
            assert!(summary["sent"].as_u64().unwrap() > 0, "{summary}");
            if has_own_lab {
                assert_eq!(read_json(&user, "out/run.json")["incomplete"], true);
            }
        }
        user.succeed(&["lab", "down", "stays"]);
        assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
    }
}
