//! Controls: a paper's main claim holds with its system, and not with its baseline in that place.

use std::path::Path;
use std::process::Command;

fn longhaul(folder: &Path, arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .envs(longhaul_harness::ENVIRONMENT)
        .args(arguments)
        .current_dir(folder)
        .output()
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    // The claim that a baseline fails may be an invariant.
    let code = i32::from(printed.contains("FAIL: the invariant"));
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {printed}");
    printed
}

/// Simulates a shipped plan, and returns `true` if the claim that contains `says` holds.
fn holds(plan: &str, says: &str, options: &[&str]) -> bool {
    let folder = tempfile::tempdir().unwrap();
    let plan = format!("{}/experiments/{plan}", env!("CARGO_MANIFEST_DIR"));
    // A shard has no report, which would take most of the time.
    let run = [
        "run",
        &plan,
        "--set=testbed=simulation",
        "--shard=1/1",
        "--output=run",
    ];
    longhaul(folder.path(), &[&run, options].concat());

    let page = longhaul(folder.path(), &["claims", "run"]);
    let row = page
        .lines()
        .find(|row| row.contains(says))
        .unwrap_or_else(|| panic!("{page}"));
    println!("{row}");
    row.contains("| ✓ held |") || row.contains("| ↑ exceeded |")
}

/// The first run shows that `options` leave enough trials for a verdict.
fn assert_needs_system(plan: &str, says: &str, options: &[&str], baseline: &str) {
    assert!(holds(plan, says, options));
    assert!(!holds(
        plan,
        says,
        &[options, &["--set", baseline]].concat()
    ));
}

#[test]
fn trade_claim_fails_with_netmarks() {
    assert_needs_system(
        "trade-example/plan.yaml",
        "compose-post takes less time",
        &[],
        "strategies.2={name: TraDE, policy: netmarks-one}",
    );
}

#[test]
fn qedgeproxy_claim_fails_with_proximity() {
    assert_needs_system(
        "qedgeproxy-example/plan.yaml",
        "more clients than proxy-mity",
        &["--only=QEdgeProxy", "--only=proxy-mity 1.0"],
        "strategies.3={name: QEdgeProxy, policy: proximity, parameters: {alpha: 0.9}}",
    );
}

/// The paper compares with the initial placement, which remains if no manager proposes a move.
#[test]
fn dreams_claim_fails_without_proposals() {
    assert_needs_system(
        "dreams-example/plan.yaml",
        "lower the cross-domain affinity",
        &[],
        "domains.propose.every=60s",
    );
}

#[test]
fn sidecars_claim_fails_with_a_central_scheduler() {
    assert_needs_system(
        "mesh-crossing/plan.yaml",
        "sidecars perform more consistently",
        &[
            "--only=sidecars",
            "--only=central",
            "--set=chains.duration=2s",
            "--set=figures=[]",
            "--set=sweep.0.over=[1/s, 100/s, 1000/s, 5000/s, 15000/s]",
            "--repetitions=2",
        ],
        "strategies.4={name: sidecars, policy: central, parameters: {takes: 2ms, through: true}}",
    );
}

#[test]
fn scheduler_claim_fails_with_the_default_scheduler() {
    assert_needs_system(
        "scheduler-plugins/default.yaml",
        "ACO places pods closer",
        &["--only=ACO", "--only=Kubernetes"],
        "strategies.0={name: ACO, policy: kubernetes, parameters: {ties: random}}",
    );
}
