//! Runs the current commands against mock agents that replay recorded first-release responses.

use std::path::Path;
use std::process::Command;

/// Runs longhaul against the two mock hosts. Returns its exit code and output.
fn run(folder: &Path, args: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command
        .args(args.split(' '))
        .args(["--hosts", "edge.yaml"])
        .current_dir(folder)
        .env_remove("LONGHAUL_SSH");
    let output = command.output().unwrap();
    let printed = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .concat();
    (output.status.code().unwrap(), printed)
}

#[test]
fn current_commands_work_with_agents_from_first_release() {
    let folder = tempfile::tempdir().unwrap();
    let ssh = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/recorded/host");
    let host = |host| {
        format!(
            "  - {{name: n{host}, ssh: 10.9.0.{host}, interface: eth0, addresses: [10.9.0.{host}]}}\n"
        )
    };
    let inventory = format!(
        "apiVersion: longhaul/v1\ntestbed: edge\nsshCommand: [sh, {ssh:?}]\nhosts:\n{}{}",
        host(1),
        host(2)
    );
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    write("edge.yaml", &inventory);
    write("far.csv", "0,30\n30,0\n");
    write(
        "samples.txt",
        &(0..100)
            .map(|sample| sample.to_string())
            .collect::<Vec<_>>()
            .join("\n"),
    );
    write(
        "own.yaml",
        "apiVersion: longhaul/v1\nmatrix: far.csv\ndefaults: {jitter: 2ms, distribution: {samples: samples.txt}}\n",
    );
    let (code, status) = run(folder.path(), "status");
    assert!(
        code == 0 && status.contains("10ms") && status.contains("PASS: all 2 nodes of "),
        "{status}"
    );
    let (code, applied) = run(folder.path(), "apply far.csv --detach --for 1h");
    assert!(
        code == 0 && applied.starts_with("applied to testbed `edge`: far.csv"),
        "{applied}"
    );
    let (code, cleared) = run(folder.path(), "clear");
    assert!(
        code == 0 && cleared.contains("cleared testbed `edge`\n"),
        "{cleared}"
    );
    // Requests that the old agents cannot serve fail with advice.
    let (code, refused) = run(folder.path(), "apply own.yaml --detach --for 1h");
    let expected = "; the agent runs longhaul 0.1.0 (607e6beabea3), but this is longhaul ";
    assert!(code == 2 && refused.contains(expected), "{refused}");
    assert!(
        refused.contains(": update the agent with --push"),
        "{refused}"
    );
}
