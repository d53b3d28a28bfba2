//! Tests that a command which gates a job fails if it has judged nothing.

use std::fs;

use crate::program::expect_exit;

#[test]
fn comparison_of_too_few_trials_does_not_pass() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    fs::write(
        folder.join("plan.yaml"),
        include_str!("../effects/files/small.yaml"),
    )
    .unwrap();
    fs::write(
        folder.join("abc.csv"),
        include_str!("../effects/files/abc.csv"),
    )
    .unwrap();
    expect_exit(folder, "run plan.yaml --output one", 0);
    expect_exit(folder, "run plan.yaml --seed 2 --output two", 0);

    expect_exit(folder, "compare one two --metric p99", 0);
    let printed = expect_exit(folder, "compare one two --metric p99 --tolerance 1%", 2);
    assert!(printed.contains("more --repetitions"), "{printed}");

    // A verdict on one metric says nothing about another.
    let gate = "compare one two --tolerance 1% --assume deterministic --metric failures";
    expect_exit(folder, gate, 0);
    let printed = expect_exit(folder, &format!("{gate} --metric p99"), 2);
    assert!(printed.contains("no change of `p99`"), "{printed}");
}

#[test]
fn load_without_requests_meets_no_objective() {
    let folder = tempfile::tempdir().unwrap();
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let line = format!(
        "load http://{}/ --arrivals poisson --request-rate 1/s --for 1us --at-least 99%",
        server.local_addr().unwrap()
    );

    let printed = expect_exit(folder.path(), &line, 2);
    assert!(printed.contains("--at-least judged nothing"), "{printed}");
}
