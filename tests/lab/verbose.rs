//! Tests what the log of `-vv` shows, and what it must not show or change.

use longhaul_harness::{skip_without_namespaces, wait_until};

use super::user::{User, describe};

const PLAN: &str = "apiVersion: longhaul/v1\nname: log\nquestion: Is it logged?\ntestbed: lab
topologies: [{name: two, matrix: net.csv}]\nstrategies: [{name: one}]\nrepetitions: 1
programs:\n  duration: 1s\n  prepare: [{on: a, run: 'true hunter2', env: {A: hunter2}}]
  load: [{on: a, run: 'cat metric', files: [metric]}]\n  metrics: [{name: any, what: a number}]
timeline: [{at: 200ms, do: {run: 'true hunter2', on: a}}]\n";

fn prepared_user() -> User {
    let user = User::all().pop().unwrap();
    user.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    user
}

/// Runs a command that must succeed and log `expected`, and returns its standard error.
#[track_caller]
fn logged(user: &User, command: &str, expected: &[&str]) -> String {
    let log = user.fail(&command.split(' ').collect::<Vec<_>>(), 0);
    for text in expected {
        assert!(log.contains(text), "no `{text}` from `{command}`:\n{log}");
    }
    log
}

#[test]
fn each_command_gets_the_lines_of_agents_at_its_own_level() {
    skip_without_namespaces!();
    let user = prepared_user();
    logged(
        &user,
        "lab up net.csv --detach -vv",
        &[
            "started: longhaul lab-holder",
            "[lab] netlink: ",
            "[a] netlink: ",
            "[b] backend ",
        ],
    );
    assert_eq!(logged(&user, "set a b --delay 2ms", &[]), "");
    assert_eq!(logged(&user, "-v set a b --delay 3ms", &[]), "");
    assert_eq!(
        user.succeed(&["lab", "list", "-vv"]),
        user.succeed(&["lab", "list"])
    );
    let log = logged(
        &user,
        "-vv set a b --delay 77ms --for 1s",
        &["using lab `net`, as it is the only one", "[a] backend "],
    );
    assert!(!log.contains("TRACE"), "{log}");
    wait_until("the change has ended", || {
        !user.succeed(&["status"]).contains("77ms")
    });
    logged(&user, "clear -vvv", &["TRACE", "[b] netlink: "]);
    logged(&user, "lab down", &[]);
}

#[test]
fn wrapped_program_keeps_its_own_option_and_variables() {
    skip_without_namespaces!();
    let user = prepared_user();
    let output = user.run(&["wrap", "--rtt", "1ms", "--", "echo", "-v"]);
    assert_eq!(output.stdout, b"-v\n");
    assert!(!describe(&output).contains("DEBUG"));
    let script = "env | cut -d = -f 1 | sort";
    assert_eq!(
        user.succeed(&["wrap", "-vvv", "--rtt", "1ms", "--", "sh", "-c", script]),
        user.succeed(&["wrap", "--rtt", "1ms", "--", "sh", "-c", script]),
    );
}

#[test]
fn children_and_phases_are_logged_without_secrets() {
    skip_without_namespaces!();
    let user = prepared_user();
    user.write("plan.yaml", PLAN);
    user.write("metric", "{\"metric\": \"any\", \"value\": 1}\n");
    user.write(
        "lab.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms:\n  start:
    - {name: one, on: a, shell: true, run: 'sleep 600 # hunter2'}\n",
    );
    let ended = &["ended after ", "(exit status: 0): true <hidden>"];
    for (command, expected) in [
        ("-vvv wrap --rtt 1ms -- true hunter2", ended),
        (
            "-vvv lab run lab.yaml --require-traffic=no -- true",
            &["program{name=", "started: longhaul "],
        ),
        (
            "-vvv lab run net.csv --require-traffic=no -- ./longhaul lab exec -vvv a -- true hunter2",
            ended,
        ),
        (
            "-vvv run plan.yaml",
            &[
                "trial{id=p0-t0-r0-s0}: starting the load",
                "applied the event of 0.2 s",
            ],
        ),
        (
            "-vv doctor",
            &["longhaul doctor", "trying the kernel's features"],
        ),
    ] {
        let log = logged(&user, command, expected);
        assert!(!log.contains("hunter2"), "{log}");
    }
}
