//! Builds and runs `examples/own_policies`, which adds custom policies to the command line.

use std::path::Path;
use std::process::{Command, Output};

/// Runs the `own_policies` example from the repository root.
fn example(args: &[&str]) -> Output {
    // `tests/run` has built it, and Cargo would wait for any build in the background.
    let mut command = if let Some(folder) = std::env::var_os("LONGHAUL_BUILT_EXAMPLES") {
        Command::new(std::path::Path::new(&folder).join("own_policies"))
    } else {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["run", "--quiet"]);
        cargo.args(["--example", "own_policies", "--"]);
        cargo
    };
    command.args(args).current_dir(env!("CARGO_MANIFEST_DIR"));
    command.output().unwrap()
}

fn printed(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn example_adds_three_policies() {
    let all = printed(&example(&["policies"]));
    for name in ["mine", "outward", "nearest", "qedgeproxy", "search"] {
        assert!(all.contains(&format!("\n{name}: ")), "{all}");
    }
    let files = [
        "traffic edges.csv",
        "capacities nodes.yaml",
        "services services.yaml",
    ];
    let files = files.map(|file| {
        let (option, name) = file.split_once(' ').unwrap();
        format!("--{option}=placements/social-network/{name}")
    });
    let mut args = vec!["place", "--matrix=matrices/trade.csv", "--policy=outward"];
    args.extend(files.iter().map(String::as_str));
    let placed = printed(&example(&args));
    assert!(placed.contains("outward"), "{placed}");

    let folder = tempfile::tempdir().unwrap();
    let run = folder.path().join("run");
    let plan = "examples/own_policies/plan.yaml";
    printed(&example(&["run", plan, "--output", run.to_str().unwrap()]));
    let metrics = std::fs::read_to_string(run.join("metrics.csv")).unwrap();
    assert!(
        mean(&metrics, "mine", "requestsOk") > mean(&metrics, "round robin", "requestsOk"),
        "{metrics}"
    );
    let run = folder.path().join("chains");
    let chains = "examples/own_policies/chains.yaml";
    printed(&example(&[
        "run",
        chains,
        "--output",
        run.to_str().unwrap(),
    ]));
    let metrics = std::fs::read_to_string(run.join("metrics.csv")).unwrap();
    assert!(
        mean(&metrics, "nearest", "makespan") < mean(&metrics, "two", "makespan"),
        "{metrics}"
    );
    // The regular binary does not know these policies.
    let released = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(["plan", "check", plan])
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")))
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&released.stderr);
    assert!(stderr.contains("unknown policy `mine`"), "{stderr}");
}

/// Returns the mean of a strategy's metric in `metrics.csv`.
fn mean(metrics: &str, strategy: &str, metric: &str) -> f64 {
    let which = format!(",{strategy},{metric},");
    let values: Vec<f64> = metrics
        .lines()
        .filter_map(|line| line.split_once(&which))
        .map(|(_, value)| value.split(',').next().unwrap().parse().unwrap())
        .collect();
    values.iter().sum::<f64>() / values.len() as f64
}
