//! Tests of the default runtime folder.

use longhaul_harness::skip_without_namespaces;

#[test]
fn login_and_cron_find_the_same_labs() {
    // Version 0.6.0 put the labs of a login into the folder that `former` gets here.
    const SCRIPT: &str = r#"
        mount -t tmpfs none /run && mkdir -p /run/user/0 && cd /run
        printf '0,5\n5,0\n' > net.csv
        XDG_RUNTIME_DIR=/run/user/0 "$0" lab up -qd net.csv --name login
        LONGHAUL_RUNTIME_DIR=/run/user/0/longhaul "$0" lab up -qd net.csv --name former
        "$0" lab up -qd net.csv --name cron
        XDG_RUNTIME_DIR=/run/user/0 "$0" status --name cron
        "$0" status --name login
        "$0" status --name former
        "$0" lab down --all
        [ ! -e /run/user/0/longhaul/former ] && [ ! -e /run/longhaul/login ]"#;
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
