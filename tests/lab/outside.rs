//! Tests that `lab up --outside` lets nodes reach an external network, simulated by a namespace.

use std::process::Command;

use super::user::{User, describe};

const SCRIPT: &str = include_str!("outside.sh");

/// Runs `outside.sh` and returns its output, which is described in the script.
fn run_script(user: &User, end: &str) -> String {
    user.write("net.csv", ",a,b\na,0,20\nb,20,0\n");
    let mut command = Command::new("unshare");
    if !nix::unistd::Uid::effective().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    let as_user = if user.is_other() {
        "setpriv --reuid 65534 --regid 65534 --clear-groups"
    } else {
        ""
    };
    let program = user.folder().join("longhaul");
    let output = command
        .args(["--net", "bash", "-c", SCRIPT, "outside", as_user])
        .arg(program)
        .arg(end)
        .current_dir(user.folder())
        .env_remove("XDG_RUNTIME_DIR")
        .env("HOME", user.folder())
        .env("LONGHAUL_RUNTIME_DIR", user.folder().join("run"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "as {}: {}",
        user.name(),
        describe(&output)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// The external network sees a single address for the whole lab. Nothing is left in that network,
/// even if the lab is killed.
#[test]
fn nodes_reach_outer_network() {
    for user in User::all() {
        for end in ["down", "killed"] {
            let printed = run_script(&user, end);
            let pages = "a page outside\na page outside\n203.0.113.1\ncode 7\n000\n";
            let (_, rest) = printed.split_once("stop it with: ").unwrap();
            let (_, rest) = rest.split_once('\n').unwrap();
            let rest = rest.replace("lab `net` is down\n", "");
            assert_eq!(rest, pages, "as {}, {end}: {printed}", user.name());
        }
    }
}

/// Connecting and the request take a round trip each.
#[test]
fn wrapped_command_reaches_outer_network_with_one_delay() {
    for user in User::all() {
        let printed = run_script(&user, "wrap");
        let seconds = printed.strip_prefix("a page outside\n").map(str::trim);
        let seconds: f64 = seconds.unwrap_or(&printed).parse().expect(&printed);
        assert!(
            (0.4..0.8).contains(&seconds),
            "as {}: {printed}",
            user.name()
        );
    }
}

#[test]
fn wrap_impairs_only_the_selected_hosts() {
    for user in User::all() {
        let expected = "a page outside\na page outside\ncode 28\n";
        assert_eq!(run_script(&user, "select"), expected, "as {}", user.name());
    }
}
