//! Tests of `longhaul place`: the shipped example, infeasible problems and invalid input.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn shipped(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn example(file: &str) -> PathBuf {
    shipped("placements/social-network").join(file)
}

/// Runs `longhaul place` on the example. `overrides` replaces the files of some options.
fn place(overrides: &[(&str, &Path)], args: &[&str]) -> Output {
    let defaults = [
        ("--traffic", example("edges.csv")),
        ("--matrix", shipped("matrices/trade.csv")),
        ("--capacities", example("nodes.yaml")),
        ("--services", example("services.yaml")),
        ("--current", example("current.yaml")),
    ];
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command.arg("place");
    for (option, file) in &defaults {
        let other = overrides.iter().find(|(name, _)| name == option);
        command
            .arg(option)
            .arg(other.map_or(file.as_path(), |(_, file)| file));
    }
    command.args(args).output().unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn example_placement_can_be_read_back() {
    let folder = tempfile::tempdir().unwrap();
    let (file, picture) = (
        folder.path().join("placed.yaml"),
        folder.path().join("placed.svg"),
    );
    let args = [
        "--json",
        "--explain",
        "-o",
        file.to_str().unwrap(),
        "--plot",
        picture.to_str().unwrap(),
    ];
    let output = place(&[], &args);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    // TraDE's example costs 355,866 KB·ms with round trips; one-way delays give half of that.
    assert_eq!(document["before"]["cost_kb_ms"], 177_933.0);
    let after = document["after"]["cost_kb_ms"].as_f64().unwrap();
    assert!(
        after < 40_000.0 && document["after"]["excess_units"] == 0.0,
        "{document:#}"
    );
    assert_eq!(
        (
            &document["placement"]["nginx-thrift"],
            &document["placement"]["jaeger"]
        ),
        (&"n9".into(), &"n4".into())
    );
    let (moves, stays) = (
        document["moves"].as_array().unwrap(),
        document["stays"].as_array().unwrap(),
    );
    assert_eq!(moves.len() + stays.len(), 27);
    let pinned = stays
        .iter()
        .find(|stay| stay["service"] == "jaeger")
        .unwrap();
    assert_eq!(pinned["why"], "pinned: not allowed on any other node");
    assert!(
        std::fs::read_to_string(&picture)
            .unwrap()
            .contains("nginx-thrift")
    );
    // Starting from the result, no further move reduces the cost.
    let again = text(&place(&[("--current", &file)], &[]));
    assert!(again.contains("No moves are recommended."), "{again}");
}

#[test]
fn honours_seed_and_move_limit() {
    let placement = |args: &[&str]| {
        let output = place(&[], args);
        let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        (
            document["placement"].clone(),
            document["after"]["moves"].as_u64().unwrap(),
        )
    };
    assert_eq!(
        placement(&["--json", "--seed", "3"]),
        placement(&["--json", "--seed", "3"])
    );
    assert!(placement(&["--json", "--max-moves", "2"]).1 <= 2);
    assert_eq!(placement(&["--json", "--policy", "stay"]).1, 0);
}

#[test]
fn example_accepts_limits_on_moves() {
    for (limit, most) in [("--max-moves=3", 3), ("--move-price=1e12", 0)] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(["place", "--example", "--json", limit])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(
            report["after"]["moves"].as_u64().unwrap() <= most,
            "{report}"
        );
    }
}

#[test]
fn insufficient_capacity_exits_with_code_1() {
    let folder = tempfile::tempdir().unwrap();
    let services = folder.path().join("services.yaml");
    let wanted = std::fs::read_to_string(example("services.yaml"))
        .unwrap()
        .replace("cpu: 300m", "cpu: 9");
    std::fs::write(&services, wanted).unwrap();
    let output = place(&[("--services", &services)], &[]);
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    for wanted in [
        "Does not fit: the services request 3.9 cpu more than the total capacity of the nodes",
        "Does not fit: `compose-post-service` requests 8 cpu more than any of its allowed nodes has",
        "is over capacity by",
    ] {
        assert!(printed.contains(wanted), "{printed}");
    }
}

#[test]
fn reads_quoted_csv_and_utf16() {
    let folder = tempfile::tempdir().unwrap();
    let (edges, services) = (
        folder.path().join("edges.csv"),
        folder.path().join("services.yaml"),
    );
    let read = |file: &str| std::fs::read_to_string(example(file)).unwrap();
    let traffic = read("edges.csv")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| format!("\"{}\"\n", line.replace(',', "\",\"")))
        .collect::<Vec<_>>()
        .concat();
    std::fs::write(&edges, format!("# unit: KB\n{traffic}")).unwrap();
    let wide: Vec<u8> = read("services.yaml")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    std::fs::write(&services, [b"\xff\xfe", wide.as_slice()].concat()).unwrap();
    let output = place(
        &[("--traffic", &edges), ("--services", &services)],
        &["--json", "--policy", "stay"],
    );
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(document["before"]["cost_kb_ms"], 177_933.0, "{document:#}");
}

/// Asserts that `longhaul place` rejects the input, and returns the error message.
fn refused(overrides: &[(&str, &Path)], args: &[&str]) -> String {
    let output = place(overrides, args);
    assert_eq!(output.status.code(), Some(2));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn errors_include_file_position() {
    let folder = tempfile::tempdir().unwrap();
    let edges = folder.path().join("edges.csv");
    std::fs::write(&edges, "from,to,stress\nnginx-thrift,nobody,1\n").unwrap();
    let printed = refused(&[("--traffic", &edges)], &[]);
    assert!(
        printed.ends_with(
            "edges.csv:2: column 2: there is no service `nobody` in the services file\n"
        ),
        "{printed}"
    );
    let printed = refused(&[], &["--policy", "best"]);
    assert!(
        printed.contains("unknown policy `best`; the policies are search, pga"),
        "{printed}"
    );
    let printed = refused(&[], &["--set", "efort=1"]);
    assert!(
        printed.contains(
            "`efort` is not a parameter of search; its parameters: effort, kicks, objective"
        ),
        "{printed}"
    );
    let printed = refused(
        &[("--traffic", Path::new("missing.csv"))],
        &["--plot", "placed.gif"],
    );
    assert_eq!(
        printed, "error: --plot placed.gif: expected a file name that ends in .svg, .png or .pdf\n",
        "before the work"
    );
    let printed = refused(&[], &["--weights", "1"]);
    assert!(
        printed.contains("--weights 1: expected two non-negative numbers, such as 0.5,0.5"),
        "{printed}"
    );
}

/// `web` sends most bytes to `images`, but waits ten times for `db`. Each node has room for two.
const APPLICATION: &str = "\
apiVersion: longhaul/v1
services:
  - {name: web, cpu: 500, memory: 1}
  - {name: db, cpu: 500, memory: 1}
  - {name: images, cpu: 500, memory: 1}
requests:
  get: {to: web, then: [{to: db, times: 10}, {to: images, responseBytes: 900000}]}
";

fn place_application(args: &str) -> (Option<i32>, serde_json::Value) {
    let folder = tempfile::tempdir().unwrap();
    let nodes = "apiVersion: longhaul/v1\nnodes:\n  a: {capacity: {cpu: 1, memory: 1Gi}}\n  \
                 b: {capacity: {cpu: 1, memory: 1Gi}}\n";
    for (name, text) in [
        ("app.yaml", APPLICATION),
        ("nodes.yaml", nodes),
        ("net.csv", ",a,b\na,0,10\nb,10,0\n"),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let line = format!("place -t app.yaml -m net.csv -N nodes.yaml --json --explain {args}");
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(line.split_whitespace())
        .current_dir(folder.path())
        .output()
        .unwrap();
    let document = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code(), document)
}

#[test]
fn application_is_placed_for_its_response_time() {
    let (code, found) = place_application("--clients b");
    let placement = serde_json::json!({"web": "b", "db": "b", "images": "a"});
    assert_eq!((code, &found["placement"]), (Some(0), &placement));
    assert_eq!(found["after"]["response_ms"], 20.0);

    for by_cost in ["--set objective=traffic", "--weights 1,1"] {
        let (_, found) = place_application(by_cost);
        assert_eq!(found["after"]["response_ms"], 200.0, "{by_cost}");
    }
    assert_eq!(place_application("--clients c").0, Some(2));
}

/// At 95 requests a second, `db` needs 95 % of a node, and at 110 more than one.
#[test]
fn load_separates_services_and_fails_if_no_node_keeps_up() {
    let (code, found) = place_application("--service-time 1ms --rate 95/s");
    assert_eq!(code, Some(0), "{found}");
    assert_ne!(found["placement"]["web"], found["placement"]["db"]);

    let (code, found) = place_application("--service-time 1ms --rate 110/s --cores 2");
    assert_eq!(code, Some(1), "{found}");
    assert!(
        found["does_not_fit"]
            .to_string()
            .contains("110 % of its CPU")
    );
}

/// A tree of 150 services on 40 nodes is too large for annealing on the time alone.
#[test]
fn large_application_is_no_slower_than_by_traffic() {
    fn calls(service: usize) -> serde_json::Value {
        let inner = (3 * service + 1..=3 * service + 3).filter(|other| *other < 150);
        serde_json::json!({"to": format!("s{service}"), "then": Vec::from_iter(inner.map(calls))})
    }

    let folder = tempfile::tempdir().unwrap();
    let services = (0..150).map(|number| format!("  - {{name: s{number}, cpu: 300, memory: 1}}\n"));
    let nodes =
        (1..=40).map(|number| format!("  n{number}: {{capacity: {{cpu: 2, memory: 1Gi}}}}\n"));
    let rows = (0..40).map(|from| {
        let delay = (0..40).map(|to| {
            if from == to {
                0
            } else {
                1 + (from * 7 + to * to) % 29
            }
        });
        Vec::from_iter(delay.map(|delay: u32| delay.to_string())).join(",") + "\n"
    });
    let (services, tree) = (String::from_iter(services), calls(0));
    for (name, text) in [
        (
            "app.yaml",
            format!("apiVersion: longhaul/v1\nservices:\n{services}requests: {{get: {tree}}}\n"),
        ),
        (
            "nodes.yaml",
            format!(
                "apiVersion: longhaul/v1\nnodes:\n{}",
                String::from_iter(nodes)
            ),
        ),
        ("net.csv", rows.collect()),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }

    let [by_time, by_traffic] = ["auto", "traffic"].map(|objective| {
        let line = format!("place -t app.yaml -m net.csv -N nodes.yaml --json --set effort=20 --set objective={objective}");
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(line.split_whitespace())
            .current_dir(folder.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        document["after"]["response_ms"].as_f64().unwrap()
    });
    assert!(by_time <= by_traffic, "{by_time} ms against {by_traffic}");
}
