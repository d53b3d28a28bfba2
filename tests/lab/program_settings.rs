//! Tests of the `user`, `cores` and `memory` settings of the programs in a lab.

use std::fs;
use std::process::{Command, Output};

use longhaul_harness::executable;
use serde_json::Value;

use super::host::eventually;
use super::user::{User, describe};

/// A fake `getent` that knows one user who is not in `/etc/passwd`.
const GETENT: &str = r#"#!/bin/sh
case "$1 $2" in
    "passwd ada" | "passwd 7001") echo 'ada:*:7001:7002:Ada:/:/bin/sh' ;;
    "initgroups ada") echo 'ada       7003' ;;
    *) exit 2 ;;
esac
"#;

/// Returns the command that starts a lab with one program.
fn lab_up(user: &User, settings: &str, script: &str) -> Command {
    user.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    let lab = format!(
        "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms:\n  start:
    - {{name: one, on: a, shell: true, run: '{script}; echo done; sleep 60', \
         ready: {{log: done}}, {settings}}}\n"
    );
    user.write("lab.yaml", &lab);
    user.command(&["lab", "up", "lab.yaml", "--detach"])
}

/// Takes a lab down, and returns the output of its program.
fn program_log(user: &User, started: &Output) -> String {
    assert!(started.status.success(), "{}", describe(started));
    let list: Value = serde_json::from_str(&user.succeed(&["lab", "programs", "--json"])).unwrap();
    let log = fs::read_to_string(list["programs"][0]["log"].as_str().unwrap()).unwrap();
    user.succeed(&["lab", "down"]);
    eventually("the lab is gone", || {
        user.succeed(&["lab", "list"]) == "no lab is running\n"
    });
    log
}

#[test]
fn users_outside_etc_passwd_are_found() {
    for user in User::all() {
        executable::write(user.folder().join("getent"), GETENT);
        let path = format!("{}:/usr/bin:/bin", user.folder().display());
        for key in ["ada", "'7001'"] {
            let script = "echo $USER $(id -u) $(id -G)";
            let mut command = lab_up(&user, &format!("user: {key}"), script);
            let log = program_log(&user, &command.env("PATH", &path).output().unwrap());
            assert!(log.starts_with("ada 7001 7002"), "{log}");
            let is_root = nix::unistd::geteuid().is_root() && !user.is_other();
            assert_eq!(log.contains("7003"), is_root, "{log}");
        }
        let mut command = lab_up(&user, "user: eve", "true");
        let output = command.env("PATH", &path).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("there is no user `eve`"), "{stderr}");
    }
}

/// Root can limit programs wherever control groups are writable. For other users, it depends on the
/// machine.
#[test]
fn resource_limits_apply_or_fail_with_advice() {
    for user in User::all() {
        let mut command = lab_up(&user, "cores: 0.5, memory: 64Mi", "cat /proc/self/cgroup");
        let output = command.output().unwrap();
        if output.status.success() {
            let log = program_log(&user, &output);
            assert!(log.contains("/longhaul-"), "{log}");
            continue;
        }
        let mut advice = vec!["--privileged", "move them to a subgroup"];
        if user.is_other() || !nix::unistd::geteuid().is_root() {
            advice.extend(["as root", "systemd-run --user --scope"]);
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(advice.iter().any(|text| stderr.contains(text)), "{stderr}");
    }
}
