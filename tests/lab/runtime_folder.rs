//! Tests of the default runtime folder.

use longhaul_harness::skip_without_namespaces;

use super::user::{User, describe};

#[test]
fn login_and_cron_find_the_same_labs() {
    const SCRIPT: &str = r#"
        mount -t tmpfs none /run && mkdir -p /run/user/0 && cd /run
        printf '0,5\n5,0\n' > net.csv
        XDG_RUNTIME_DIR=/run/user/0 "$0" lab up -qd net.csv --name login
        "$0" lab up -qd net.csv --name cron
        XDG_RUNTIME_DIR=/run/user/0 "$0" status --name cron
        "$0" status --name login
        "$0" lab down --all
        [ ! -e /run/longhaul/login ]"#;
    skip_without_namespaces!();

    let output = std::process::Command::new("unshare")
        .args([
            "--map-root-user",
            "--net",
            "--pid",
            "--fork",
            "--mount-proc",
        ])
        .args(["sh", "-ec", SCRIPT, env!("CARGO_BIN_EXE_longhaul")])
        .env_remove("XDG_RUNTIME_DIR")
        .env_remove("LONGHAUL_RUNTIME_DIR")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// `wrap` enters the lab's user namespace, in which its user has the ID 0.
#[test]
fn wrap_finds_its_lab_without_the_variables_of_a_login() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    let output = user
        .command_for("./longhaul")
        .args([
            "wrap",
            "--rtt",
            "2ms",
            "--require-traffic=no",
            "--tolerance=100%,1min",
            "--",
            "./longhaul",
            "reject",
            "6379",
        ])
        .env_remove("LONGHAUL_RUNTIME_DIR")
        .output()
        .unwrap();

    assert!(output.status.success(), "{}", describe(&output));
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(notes.contains("port 6379` met no traffic"), "{notes}");
}
