//! End-to-end tests of applying, reporting and verifying impairments other than delay.

use longhaul_harness::{accuracy, skip_without_namespaces};
use serde_json::Value;

use super::user::User;

const MATRIX: &str = ",a,b\na,0,40\nb,40,0\n";

/// An impairment file with loss and skewed jitter in one direction, and duplication in the other.
const FILE: &str = "\
apiVersion: longhaul/v1
matrix: net.csv
paths:
  - {from: a, loss: 30%, jitter: 8ms, distribution: pareto, keepOrder: false}
  - {from: b, duplicate: 20%}
";

/// Returns the options for a measurement with enough probes to judge loss.
fn many_probes() -> [&'static str; 6] {
    let tolerance = accuracy::tolerance();
    [
        "--probes",
        "400",
        "--interval",
        "5ms",
        "--tolerance",
        tolerance,
    ]
}

/// One run in twenty is outside the printed interval, and is then called tolerated.
fn is_loss_accepted(printed: &str) -> bool {
    printed.contains("intended 30 %: inside") || printed.contains("intended 30 %: tolerated")
}

#[test]
fn verify_checks_loss_duplicates_and_jitter() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("net.yaml", FILE);
    let printed = user.succeed(
        &[
            &[
                "verify",
                "net.yaml",
                "--output",
                "out",
                "--json",
                "result.json",
            ],
            &many_probes()[..],
        ]
        .concat(),
    );
    for part in [
        "loss: ",
        "duplicates: ",
        "jitter on 1 path: ",
        "95 % interval",
        "PASS",
    ] {
        assert!(printed.contains(part), "no `{part}`: {printed}");
    }
    assert!(is_loss_accepted(&printed), "{printed}");
    let result: Value =
        serde_json::from_str(&std::fs::read_to_string(user.folder().join("result.json")).unwrap())
            .unwrap();
    let (lost, doubled) = (&result["beyond"]["lost"], &result["beyond"]["doubled"]);
    assert_eq!(
        (&lost["of"], &lost["judgement"]),
        (&Value::from(400), &Value::from("inside")),
        "{lost}"
    );
    assert_eq!(
        (&doubled["intended"], &doubled["judgement"]),
        (&Value::from(0.2), &Value::from("inside")),
        "{doubled}"
    );
    // The median of tc's Pareto table is −2625/8192 standard deviations, each of 8 ms.
    let median = result["paths"][0]["intended_median_ms"].as_f64().unwrap();
    assert!(
        (median - (40.0 - 2625.0 / 8192.0 * 8.0)).abs() < 0.05,
        "{median}"
    );
    assert_eq!(result["paths"][1].get("intended_median_ms"), None);
}

#[test]
fn verify_spaces_its_probes_for_wandering_jitter() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let verify = |options: &str| {
        let tolerance = accuracy::tolerance();
        let command = format!("verify net.csv --jitter 8ms --tolerance {tolerance} {options}");
        user.succeed(&command.split(' ').collect::<Vec<_>>())
    };
    let spaced = verify("--probes 40");
    assert!(spaced.contains("jitter on 2 paths: "), "{spaced}");
    let dense = verify("--probes 40 --interval 2ms");
    assert!(dense.contains("jitter not judged"), "{dense}");
}

#[test]
fn measure_compares_against_applied_impairments() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("net.yaml", FILE);
    user.write("loss.csv", "-,2%\n-,-\n");
    let up = user.succeed(&["lab", "up", "net.yaml", "--name", "impaired", "--detach"]);
    assert!(
        up.contains("other impairments: jitter on 1 path, loss on 1, duplicates on 1"),
        "{up}"
    );
    let measured = user.succeed(&[&["measure", "--name", "impaired"], &many_probes()[..]].concat());
    assert!(is_loss_accepted(&measured), "{measured}");
    let status: Value =
        serde_json::from_str(&user.succeed(&["status", "--name", "impaired", "--json"])).unwrap();
    let path = &status["nodes"]["a"]["paths"][0];
    assert_eq!(
        path["does"], "40ms jitter 8ms pareto loss 30% out of order",
        "{path}"
    );
    assert_eq!(
        path["impairment"]["loss"]["random"]["probability"], 300_000_000,
        "{path}"
    );
    let table = user.succeed(&["status", "--name", "impaired"]);
    assert!(
        table.contains("jitter on 1 path, loss on 1") && table.contains("OTHER IMPAIRMENTS"),
        "{table}"
    );
    user.succeed(&["apply", "net.csv", "--name", "impaired", "--loss", "100%"]);
    let ping = [
        "lab", "exec", "--name", "impaired", "a", "--", "ping", "-c1", "-W0.3", "b",
    ];
    let unanswered = user.command(&ping).output().unwrap();
    assert_eq!(unanswered.status.code(), Some(1), "{unanswered:?}");
    let applied = user.succeed(&[
        "apply", "net.csv", "--name", "impaired", "--loss", "loss.csv",
    ]);
    assert!(
        applied.contains("other impairments: loss on 1 path"),
        "{applied}"
    );
    let few = user.succeed(&[
        "measure",
        "-v",
        "--name",
        "impaired",
        "--tolerance",
        accuracy::tolerance(),
    ]);
    assert!(
        few.contains("intended 2 %: not judged: needs n ≥ 3,136"),
        "{few}"
    );
    assert!(
        few.contains("PASS for delays; loss not judged, add --probes 3136"),
        "{few}"
    );
    user.succeed(&["lab", "down", "impaired"]);
}

#[test]
fn unobservable_impairments_get_no_verdict() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let unproved = "{from: a, rate: 5mbit}, {from: b, service: \"tcp:443\", delay: 60ms}";
    let rules = [
        (
            unproved,
            0,
            "pass",
            "not judged: rules for services on 1 path",
            "rules for services",
        ),
        (
            "{from: a, loss: 100%}",
            0,
            "pass",
            "; 1 path is cut",
            "delay",
        ),
        (
            "{loss: 100%}",
            0,
            "pass",
            "no delay was judged; both paths are cut",
            "delay",
        ),
    ];
    for (rules, code, verdict, expected, what) in rules {
        user.write(
            "net.yaml",
            &format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{rules}]\n"),
        );
        let output = user.run(&[
            "verify",
            "net.yaml",
            "--tolerance",
            accuracy::tolerance(),
            "--output",
            "out",
            "--json",
            "result.json",
        ]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(
            printed.contains(expected) && printed.contains("PASS") == (code == 0),
            "{printed}"
        );
        let result = std::fs::read_to_string(user.folder().join("result.json")).unwrap();
        let summary = serde_json::from_str::<Value>(&result).unwrap()["summary"].take();
        let named = summary["not_judged"]
            .as_array()
            .unwrap()
            .iter()
            .any(|entry| entry["what"] == what);
        assert!(summary["verdict"] == verdict && named, "{summary}");
    }
}

/// A path whose tc filters were removed must fail verification, as the allowance for sampling error
/// never covers the whole delay.
#[test]
fn path_without_its_delay_fails_verification() {
    skip_without_namespaces!();
    // Use the unprivileged user, whose lab captures with filters that the test can delete. Root may
    // use a BPF program instead.
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let rules = [
        ("reorder: 0.1%", "10", 1),
        ("reorder: 25%", "4", 2),
        ("reorder: 60%", "100", 1),
        ("jitter: 10ms, distribution: normal", "5", 1),
        ("jitter: 40ms, reorder: 1%", "30", 1),
    ];
    for (rule, probes, code) in rules {
        let file =
            format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{{from: a, {rule}}}]\n");
        user.write("net.yaml", &file);
        user.succeed(&["lab", "up", "net.yaml", "--detach"]);
        user.succeed(&[
            "lab", "exec", "a", "--", "tc", "filter", "del", "dev", "eth0", "egress",
        ]);
        // Even a tolerance longer than the delay must not let the path pass.
        let output = user.run(&[
            "measure",
            "--probes",
            probes,
            "--tolerance",
            accuracy::tolerance(),
        ]);
        let printed = String::from_utf8(output.stdout).unwrap();
        let broken = printed
            .lines()
            .find(|line| line.starts_with("a     b "))
            .unwrap();
        let verdict = if code == 1 { "FAIL" } else { "not judged" };
        assert!(broken.ends_with(verdict), "{rule}: {printed}");
        assert_eq!(output.status.code(), Some(code), "{rule}: {printed}");
        if code == 2 {
            assert!(
                printed.contains("NOT JUDGED on 1 of 2 paths, add --probes "),
                "{printed}"
            );
        }
        user.succeed(&["lab", "down"]);
    }
}
