//! Snapshots of the whole default output of the main commands, and the effects of `-q` and `-v`.
//!
//! After an intended change, run `INSTA_UPDATE=always tests/run lab output::`, and read the diff.

use std::fmt::Write;

use insta::assert_snapshot;
use longhaul_harness::skip_without_namespaces;
use regex::Regex;

use super::user::{User, describe};

/// Delays that are long enough for [`WIDE`] to pass on a busy machine, and to mean something.
const MATRIX: &str = ",paris,oslo,tokyo\nparis,0,200,220\noslo,200,0,240\ntokyo,220,240,0\n";
const WIDE: &str = "--tolerance 180ms";

/// What depends on the machine or on the moment, with its replacement.
const INCIDENTAL: [(&str, &str); 9] = [
    (
        r"(?m)^(! )?(note|warning): .*(\blate\b|only localhost|CONFIG_|firewall|no_proxy| apart).*\n",
        "",
    ),
    (r"(?m)^(wrap|virtual time)  .*(\n   .*)*", "$1 …"),
    (r"\d{4}-\d\d-\d\d[T ][\d:.]+Z?", "TIME"),
    (r"\(most from \w+\)", "(most from NODE)"),
    (r"[+−]?\b\d+([.,]\d+)*", "#"),
    ("─+", "─"),
    (" +", " "),
    (
        r"(?m)^(?:n\d .*\n(?: .*\n)*){9}\nservice ",
        "NODES\n\nservice ",
    ),
    (r"(?m)(^[a-z-]+ -?# # n\d → n\d\n)+", "MOVES\n"),
];

fn prepared_user() -> User {
    let user = User::all().pop().unwrap();
    user.succeed(&["example", "."]);
    user.write("far.csv", MATRIX);
    user.write("farther.csv", &MATRIX.replace("240", "260"));
    user
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// Runs commands that must exit with `code`, and returns all that they print, without the numbers.
/// Lines of standard error start with `!`.
#[track_caller]
fn transcript(user: &User, code: i32, commands: &[&str]) -> String {
    let mut text = String::new();
    for command in commands {
        let output = user.run(&words(&command.replace("WIDE", WIDE)));
        assert_eq!(
            output.status.code(),
            Some(code),
            "{command}: {}",
            describe(&output)
        );

        let mut printed = String::from_utf8(output.stdout).unwrap();
        for line in String::from_utf8(output.stderr).unwrap().lines() {
            writeln!(printed, "! {line}").unwrap();
        }
        for (pattern, replacement) in INCIDENTAL {
            printed = Regex::new(pattern)
                .unwrap()
                .replace_all(&printed, replacement)
                .into_owned();
        }
        for note in printed.lines().filter(|line| line.contains("note: ")) {
            assert!(note.chars().count() < 190, "longer than two lines: {note}");
        }
        write!(text, "$ {command}\n{printed}").unwrap();
    }
    text
}

#[test]
fn first_steps() {
    skip_without_namespaces!();
    let commands = [
        "example first",
        "doctor",
        "matrix check net.csv",
        "verify far.csv WIDE --output proof",
        "place --example",
    ];
    assert_snapshot!(transcript(&prepared_user(), 0, &commands));
}

#[test]
fn changes_to_a_lab() {
    skip_without_namespaces!();
    let commands = [
        "lab up far.csv -d",
        "lab ls",
        "apply farther.csv",
        "watch --rounds 1 WIDE",
        "set paris tokyo --delay 210ms",
        "partition oslo --for 1h",
        "lab status",
        "measure WIDE --append day.csv",
        "heal --all",
        "clear",
        "replay far.csv farther.csv --every 1s",
        "reject paris:80",
        "lab exec paris echo -q --json a.json",
        "lab down",
        "report day.csv",
    ];
    assert_snapshot!(transcript(&prepared_user(), 0, &commands));
}

#[test]
fn commands_of_the_user() {
    skip_without_namespaces!();
    let user = prepared_user();
    user.write("reach", "ping -c 1 $1 > /dev/null");
    let commands = [
        "wrap --rtt 20ms sh reach 127.0.0.1",
        "lab run far.csv -- ./longhaul lab exec paris sh reach oslo",
        "ci --lab far.csv WIDE --on paris --output results -- sh reach oslo",
    ];
    assert_snapshot!(transcript(&user, 0, &commands));
}

#[test]
fn experiments() {
    skip_without_namespaces!();
    let commands = [
        "run plan.yaml --output one",
        "report one",
        "compare one one --tolerance 5%",
        "run --example dreams --set testbed=simulation --output two",
    ];
    assert_snapshot!(transcript(&prepared_user(), 0, &commands));
}

#[test]
fn failures_keep_their_explanation_when_quiet() {
    skip_without_namespaces!();
    let user = prepared_user();
    user.succeed(&words("lab up far.csv -d"));
    user.succeed(&words("lab exec tokyo ip route add blackhole 10.77.0.1/32"));
    user.write("fail", "ping -c 1 oslo > /dev/null; exit 1");

    let commands = [
        "measure WIDE -q",
        "ci --lab far.csv WIDE --on paris --output results -q -- sh fail",
    ];
    assert_snapshot!(transcript(&user, 1, &commands));
    user.succeed(&words("lab down"));
}

#[test]
fn quiet_success_prints_only_data_and_warnings() {
    skip_without_namespaces!();
    let user = prepared_user();
    for command in [
        "example first",
        "doctor",
        "matrix check net.yaml",
        "plan check plan.yaml",
        "run plan.yaml --repetitions 3 --output one",
        "report one",
        "verify far.csv WIDE",
        "lab up far.csv -d",
        "apply farther.csv --for 1h",
        "set paris oslo --rate 1mbit",
        "partition oslo",
        "status",
        "heal",
        "set --clear",
        "measure WIDE",
        "watch --rounds 1 WIDE",
        "replay far.csv farther.csv --every 1s",
        "reject paris:80",
        "clear",
        "lab down",
    ] {
        let command = format!("-q {command}");
        assert_eq!(transcript(&user, 0, &[&command]), format!("$ {command}\n"));
    }

    for command in [
        "matrix convert rtts.csv --split-rtt",
        "matrix check net.csv --json",
        "networks",
    ] {
        assert_eq!(
            user.succeed(&words(&format!("{command} -q"))),
            user.succeed(&words(command))
        );
    }
    let warning = user.fail(&words("replay day.yaml --dry-run --tolerance 1ms -q"), 0);
    assert!(warning.starts_with("warning: --tolerance"), "{warning}");
}

#[test]
fn verbose_output_has_every_row_and_still_ends_with_the_verdict() {
    skip_without_namespaces!();
    let printed = prepared_user().succeed(&words(&format!("verify far.csv -v {WIDE}")));
    assert_eq!(printed.matches("  pass\n").count(), 6, "{printed}");
    for fact in [
        "\n6 paths, 60 probes",
        "\nTCP: ",
        "\nbackend ",
        "\nlarge packets: ",
    ] {
        assert!(printed.contains(fact), "{fact}: {printed}");
    }
    assert!(
        printed.lines().last().unwrap().starts_with("PASS: "),
        "{printed}"
    );
}

#[test]
fn name_of_a_lab_in_the_wrong_place_gets_the_right_command() {
    skip_without_namespaces!();
    let user = prepared_user();
    user.succeed(&words("up far.csv -d"));
    assert!(
        user.fail(&words("lab stop far"), 2)
            .contains("`longhaul lab down far`")
    );
    assert!(
        user.fail(&words("replay --lab far day.yaml"), 2)
            .contains("--name far")
    );
    user.succeed(&words("lab down"));
}

#[test]
fn wrap_suggests_publishing_an_idle_server_on_a_terminal() {
    skip_without_namespaces!();
    let user = prepared_user();
    user.write("idle.py", "import socket, time\nserver = socket.create_server(('127.0.0.1', 8004))\nwhile '--publish' not in open('screen').read(): time.sleep(0.1)\n");
    let wrap = "./longhaul wrap --rtt 2ms timeout 60 python3 idle.py";
    let output = user
        .command_for("script")
        .args(["-qefc", wrap, "screen"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", describe(&output));
}
