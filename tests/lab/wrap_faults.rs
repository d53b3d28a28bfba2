//! Tests of the faults that a wrapped command causes, by what its client sees.

use super::user::User;
use super::wrap::{PYTHON, on_own_machine, outputs};

/// Runs a scenario of `wrap_faults.py`, and returns the messages of `wrap`.
fn run(user: &User, scenario: &str, options: &str) -> String {
    user.write("wrap_faults.py", include_str!("wrap_faults.py"));
    let mut command = user.command_for(PYTHON);
    command.args(["wrap_faults.py", "machine", scenario]);
    command.args(options.split_whitespace());
    outputs(command).1
}

#[test]
fn hung_server_gets_requests_and_replies_after_heal() {
    on_own_machine(|user| drop(run(user, "hang", "--only 8443,8444")));
}

#[test]
fn hosts_with_the_same_port_fail_separately() {
    on_own_machine(|user| drop(run(user, "hosts", "")));
}

#[test]
fn acknowledgements_and_keepalives_are_no_evidence() {
    on_own_machine(|user| {
        for rtt in ["0ms", "2ms", "20ms", "60ms"] {
            run(user, "idle", &format!("--rtt {rtt}"));
        }
    });
}

#[test]
fn ephemeral_ports_of_a_plain_wrap_are_pointed_out() {
    on_own_machine(|user| {
        for (scenario, options, expected) in [
            ("daemon", "--rtt 2ms", Some("warning: only ephemeral ports")),
            ("daemon", "--rtt 2ms --only 1024-65535", None),
            (
                "itself",
                "--rtt 2ms",
                Some("note: the command's connections to itself"),
            ),
        ] {
            let said = run(user, scenario, options);
            let advice: Vec<_> = said
                .lines()
                .filter(|line| line.ends_with("with --only"))
                .collect();
            assert_eq!(advice.len(), usize::from(expected.is_some()), "{said}");
            assert!(
                expected.is_none_or(|start| advice[0].starts_with(start)),
                "{said}"
            );
        }
    });
}
