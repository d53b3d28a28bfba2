//! Tests of running programs in nodes.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;

use longhaul_harness::skip_without_namespaces;

use crate::{ms, two_nodes};

#[test]
fn program_sees_node_host_name_and_callers_files() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(1));
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("input"), "text\n").unwrap();
    let script = "cat input; uname -n; cut -d ' ' -f 1 /proc/$$/stat; exit 3";
    let child = lab
        .node("tokyo")
        .command("sh")
        .args(["-c", script])
        .current_dir(folder.path())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let expected = format!("text\ntokyo\n{}\n", child.id());
    let output = child.wait_with_output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn kill_terminates_program() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(1));
    let mut child = lab
        .node("paris")
        .command("sleep")
        .arg("60")
        .spawn()
        .unwrap();
    child.kill().unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGKILL));
}

#[test]
fn spawn_fails_if_program_is_missing_or_lab_has_ended() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(1));
    let missing = lab.node("paris").command("./missing").status().unwrap_err();
    assert_eq!(missing.kind(), ErrorKind::NotFound);

    let mut command = lab.node("paris").command("true");
    assert!(command.status().unwrap().success());
    drop(lab);
    assert_eq!(command.status().unwrap_err().kind(), ErrorKind::NetworkDown);
}
