//! Tests of the relays of `wrap` and `lab forward`. The cases are in `relays.py`.

use longhaul_harness::{is_root, namespaces, programs};

use super::user::{User, describe};

/// Runs a case as the least privileged user, in a network namespace with only loopback.
fn assert_passes(case: &str) {
    let options: &[&str] = if is_root() {
        &["--net"]
    } else {
        &["--user", "--map-current-user", "--keep-caps", "--net"]
    };
    namespaces::run(options, || {
        let up = programs::command("ip")
            .args(["link", "set", "lo", "up"])
            .status();
        assert!(up.unwrap().success());
        let user = User::all().pop().unwrap();
        user.write("relays.py", include_str!("relays.py"));
        let mut python = user.command_for("/usr/bin/python3");
        let output = python.args(["relays.py", case]).output().unwrap();
        assert!(output.status.success(), "{}", describe(&output));
    });
}

#[test]
fn connections_beyond_the_file_limit_wait_with_a_warning() {
    assert_passes("burst");
}

#[test]
fn idle_udp_clients_make_room_and_active_ones_keep_their_port() {
    assert_passes("eviction");
}

#[test]
fn last_data_arrives_while_another_server_sends() {
    assert_passes("last_data");
}

#[test]
fn half_close_and_reset_are_passed_on() {
    assert_passes("endings");
}

#[test]
fn published_servers_are_delayed_and_never_loop() {
    assert_passes("publish");
}

#[test]
fn forwarding_to_the_same_port_of_a_wrapped_server_does_not_loop() {
    assert_passes("forward");
}

#[test]
fn long_wait_is_announced_and_can_be_interrupted() {
    assert_passes("long_wait");
}
