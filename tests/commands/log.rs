//! Tests of longhaul's logging to standard error.

use std::process::Command;

#[test]
fn logs_host_requests_starting_with_handshake() {
    let folder = tempfile::tempdir().unwrap();
    let inventory = "\
apiVersion: longhaul/v1
testbed: edge
sshCommand: [\"false\"]
defaults: {interface: eth0}
hosts:
  - {name: paris, addresses: [10.0.0.1]}
  - {name: tokyo, addresses: [10.0.0.2]}
";
    std::fs::write(folder.path().join("edge.yaml"), inventory).unwrap();
    let mut longhaul = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    longhaul
        .args(["status", "--hosts", "edge.yaml"])
        .current_dir(&folder)
        .env("RUST_LOG", "trace");
    let output = longhaul.output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    for part in ["paris", "tokyo", "hello"] {
        assert!(stderr.contains(part), "{part} in {stderr}");
    }
}
