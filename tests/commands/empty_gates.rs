//! Tests that a command which gates a job fails if it has judged nothing.

use std::fs;

use crate::program::expect_exit;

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
