//! Tests of host files, Ansible inventories, labels and lists of one host.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::fixture::{Fixture, by_v4, in_own_namespaces};
use longhaul_harness::programs;

const HOSTS: usize = 3;

/// Runs a shell script on the controller, in which `$0` is longhaul.
fn run(fixture: &Fixture, script: &str, code: i32) -> String {
    let script = format!("export LONGHAUL_SSH='ssh -F ssh_config' HOME=\"$PWD\"; {script}");
    let arguments = ["-c", &script, env!("CARGO_BIN_EXE_longhaul")];
    let output = fixture.run_program("sh".as_ref(), HOSTS, &arguments);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{script}: {printed}");
    printed
}

#[test]
fn piped_file_puts_hosts_in_regions() {
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(HOSTS);
        let [a, b, c] = [0, 1, 2].map(by_v4);
        fixture.write(
            "list",
            &format!("\u{feff}# edge\r\nus-east-1={a}\r\n\r\nus-east-1={b}\r\neu-west-1={c}\r\n"),
        );
        let printed = run(
            &fixture,
            "cat list | $0 apply -v --hosts /dev/stdin aws:all --for 5m",
            0,
        );
        assert!(printed.contains("eth0"), "{printed}");
        fixture.assert_round_trip(0, 1, 5.349);
        fixture.assert_round_trip(0, 2, 69.601);
        run(&fixture, "$0 clear --hosts list", 0);
    });
}

#[test]
fn unique_labels_select_from_a_larger_table() {
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(HOSTS);
        let hosts = format!("--hosts eu-west-1={},us-east-1={}", by_v4(0), by_v4(1));
        run(&fixture, &format!("$0 apply {hosts} aws:all --for 5m"), 0);
        fixture.assert_round_trip(0, 1, 69.601);
        run(&fixture, &format!("$0 clear {hosts}"), 0);
    });
}

#[test]
fn one_host_can_be_inspected_but_has_no_paths() {
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(HOSTS);
        let hosts = format!("--hosts a={}", by_v4(0));
        for command in ["status", "heal", "clear"] {
            run(&fixture, &format!("$0 {command} {hosts}"), 0);
        }
        for command in [
            "measure",
            "watch",
            "partition a",
            "set a b --delay 1ms",
            "apply aws:all",
            "verify aws:all",
            "replay --every 1s aws:all aws:all",
        ] {
            let printed = run(&fixture, &format!("$0 {command} {hosts}"), 2);
            assert!(printed.contains("at least two"), "{command}: {printed}");
        }
        fixture.write(
            "edge.yaml",
            "apiVersion: longhaul/v1\ntestbed: edge\ndefaults: {interface: eth0}\n\
             hosts: [{name: a}, {name: b}]\n",
        );
        let printed = run(&fixture, "$0 status --hosts edge.yaml --interface eth0", 2);
        assert!(printed.contains("set `interface`"), "{printed}");
    });
}

#[test]
fn ansible_inventories_name_the_same_hosts() {
    programs::require("ansible-inventory");
    in_own_namespaces(|| {
        let fixture = Fixture::with_separate_kernels(HOSTS);
        let [a, b] = [0, 1].map(by_v4);
        let hosts =
            format!(r#"{{"web": {{"ansible_host": "{a}"}}, "db": {{"ansible_host": "{b}"}}}}"#);
        fs::create_dir(fixture.path("site")).unwrap();
        fixture.write(
            "site/hosts",
            &format!("[shop]\nweb ansible_host={a} token=hunter2\ndb ansible_host={b}\n"),
        );
        fixture.write("site.yml", &format!("all:\n  hosts: {hosts}\n"));
        let listing = format!(r#"{{"shop": ["web", "db"], "_meta": {{"hostvars": {hosts}}}}}"#);
        fixture.write(
            "script",
            &format!("#!/bin/sh\necho run >> runs\necho '{listing}'\n"),
        );
        fs::set_permissions(fixture.path("script"), fs::Permissions::from_mode(0o755)).unwrap();

        let printed = run(
            &fixture,
            "$0 -vvv set --hosts site/hosts web db --delay 30ms",
            0,
        );
        assert!(!printed.contains("hunter2"), "{printed}");
        fixture.assert_round_trip(0, 1, 30.0);
        for source in ["site/", "site.yml", "./script"] {
            run(&fixture, &format!("$0 status --hosts {source}"), 0);
        }
        assert_eq!(fs::read_to_string(fixture.path("runs")).unwrap(), "run\n");
        run(&fixture, "cat site/hosts | $0 clear --hosts /dev/stdin", 0);
        fixture.assert_round_trip(0, 1, 0.0);

        let printed = run(&fixture, "PATH=/nonexistent $0 status --hosts ./site", 2);
        assert!(printed.contains("install ansible-core"), "{printed}");
        fixture.write("site/broken", "[a\nx ansible_password=hunter2 y\n");
        let printed = run(&fixture, "$0 status --hosts ./site", 2);
        assert!(
            printed.contains("--list") && !printed.contains("hunter2"),
            "{printed}"
        );
    });
}
