//! Takes every job through every way of proving nothing, with default options.
//!
//! The pytest plugin and the Rust library have the same cases among their own tests.

use std::process::{Output, Stdio};

use longhaul_harness::manual::assert_shown;
use longhaul_harness::skip_without_namespaces;

use super::lateness::{SENDER, pause_lines_while_sending};
use super::until_eof::write_lab;
use super::user::{User, describe};

/// Runs the script `$1` as the recipes for other test runners do.
const RECIPE: &str = r#"
rm -f in out; mkfifo in out
./longhaul lab up lab.yaml --json --until-eof $OPTIONS < in > out &
exec 3> in 4< out
read -r ready <&4
LONGHAUL_LAB=$(echo "$ready" | sed 's/.*"lab": *"\([^"]*\)".*/\1/') sh -ec "$1" 3>&-
exec 3>&-
cat <&4 >&2
wait $!"#;

/// Opens a connection, and runs its arguments while that is idle. `close` and `send` use it, and
/// `ask` takes a round trip to a closed port.
const IDLE_CLIENT: &str = "
import os, socket, sys
if os.environ['TARGET'] == '127.0.0.1':
    server = socket.create_server(('', 7000))
client = socket.create_connection((os.environ['TARGET'], 7000))
for command in sys.argv[1:]:
    if command == 'close':
        client.close()
    elif command == 'ask':
        socket.socket().connect_ex((os.environ['TARGET'], 9))
    elif command == 'send':
        client.send(b'x')
        client.settimeout(1)
        try:
            client.recv(1)
        except TimeoutError:
            pass
    else:
        assert os.system(command) == 0
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Job {
    Ci,
    LabRun,
    Recipe,
    Wrap,
}

/// A script that passes, and the reason why its job must not. `send` uses the network.
struct Void {
    script: &'static str,
    finding: &'static str,
    /// True if `--require-traffic=no` excuses it.
    is_idle: bool,
    needs_lab: bool,
}

const fn idle(script: &'static str) -> Void {
    Void {
        script,
        finding: "` met no traffic",
        is_idle: true,
        needs_lab: false,
    }
}

const VOIDS: [Void; 19] = [
    idle("send; ./longhaul partition $SIDES; ./longhaul heal"),
    idle("send; ./longhaul set $SIDES --delay +1ms"),
    idle("send; ./longhaul reject 7001"),
    idle("$ON python3 idle.py './longhaul reject 7000 --drop-open' './longhaul heal'"),
    idle("$ON python3 idle.py \"./longhaul set $SIDES --delay +1ms\" close"),
    Void {
        script: "./longhaul partition $SIDES --require-traffic=no; ./longhaul heal",
        finding: "no packet was delayed",
        is_idle: true,
        needs_lab: true,
    },
    Void {
        script: "send; ./longhaul clear",
        finding: "has lost its delays",
        is_idle: false,
        needs_lab: false,
    },
    Void {
        script: "$ON bash ask b 3 || true
            until ./longhaul lab programs | grep -q 'code 3'; do sleep 0.05; done",
        finding: "program `db` on `b`",
        is_idle: false,
        needs_lab: true,
    },
    Void {
        script: "./longhaul apply a,b --delay 0ms; send",
        finding: "no packet was delayed",
        is_idle: true,
        needs_lab: true,
    },
    Void {
        finding: "met no traffic on port 90;",
        ..idle("./longhaul partition $SIDES --only 9,90; send; ./longhaul heal")
    },
    Void {
        finding: "met no traffic on ports 90-91;",
        ..idle("./longhaul set $SIDES --only 9,90-91 --delay +1ms; send")
    },
    Void {
        finding: "met no traffic on port 7002;",
        ..idle("./longhaul reject --only 7001,7002; connect $TARGET 7001")
    },
    Void {
        finding: "met no traffic on port 7002;",
        ..idle("$ON python3 idle.py './longhaul reject --only 7000,7002' ask")
    },
    Void {
        finding: "met no traffic on port 7002;",
        ..idle("$ON python3 idle.py './longhaul reject --only 7000,7002 --drop-open' send")
    },
    Void {
        script: "./longhaul lab verify lab.yaml --probes 1 --tolerance 1s --output verified",
        finding: "no packet was delayed",
        is_idle: true,
        needs_lab: true,
    },
    Void {
        script: "./longhaul apply spared.yaml; send",
        finding: "no packet was delayed",
        is_idle: true,
        needs_lab: true,
    },
    Void {
        script: "./longhaul apply one-port.yaml; send",
        finding: "no packet was delayed",
        is_idle: true,
        needs_lab: true,
    },
    idle("$ON python3 idle.py close './longhaul reject 7000' ask"),
    Void {
        script: "$ON /usr/bin/python3 send.py $TARGET",
        finding: "exceeds the tolerance",
        is_idle: false,
        needs_lab: false,
    },
];

fn user() -> User {
    let user = User::all().pop().unwrap();
    write_lab(&user);
    // The default tolerance of this delay allows for a busy machine.
    user.write("net.csv", ",a,b\na,0,300\nb,300,0\n");
    let lab = std::fs::read_to_string(user.folder().join("lab.yaml")).unwrap();
    // Only the user-space line can be late.
    user.write("lab.yaml", &(lab + "defaults: {perPacket: true}\n"));
    let file = |rule| format!("apiVersion: longhaul/v1\n{rule}\n");
    let spared = "matrix: net.csv\npaths: [{between: [a, b], except: [\"udp:9\"]}]";
    user.write("spared.yaml", &file(spared));
    let one_port = "matrix: zero.csv\npaths: [{between: [a, b], service: \"udp:90\", delay: 5ms}]";
    user.write("zero.csv", ",a,b\na,0,0\nb,0,0\n");
    user.write("one-port.yaml", &file(one_port));
    user.write("send.py", SENDER);
    user.write("idle.py", IDLE_CLIENT);
    user
}

fn run(user: &User, job: Job, options: &str, script: &str) -> Output {
    let launcher = match job {
        Job::Ci => r#"./longhaul ci --lab lab.yaml $OPTIONS -- sh -ec "$1""#,
        Job::LabRun => r#"./longhaul lab run lab.yaml $OPTIONS -- sh -ec "$1""#,
        Job::Recipe => RECIPE,
        Job::Wrap => r#"./longhaul wrap --rtt 600ms $OPTIONS -- sh -ec "$1""#,
    };
    let [on, sides, target] = match job {
        Job::Wrap => ["", "client server", "127.0.0.1"],
        _ => ["./longhaul lab exec a --", "a b", "b"],
    };
    // A command's own error must not pass for the job's verdict.
    let send = r#"trap '[ $? != 2 ] || exit 99' EXIT
        send() { $ON bash -c "echo > /dev/udp/${1:-$TARGET}/9"; }
        connect() { ! $ON bash -c "echo > /dev/tcp/$1/$2"; }"#;
    let mut child = user
        .command_for("sh")
        .args(["-ec", launcher, "sh", &format!("{send}\n{script}")])
        .envs([("ON", on), ("SIDES", sides), ("TARGET", target)])
        .envs([("OPTIONS", options), ("LONGHAUL_LAB_LEASE", "10min")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    if script.contains("send.py") {
        pause_lines_while_sending(user, &mut child);
    }
    child.wait_with_output().unwrap()
}

#[track_caller]
fn assert_job(user: &User, job: Job, [options, script]: [&str; 2], code: i32, text: &str) {
    let output = run(user, job, options, script);
    let printed = describe(&output);
    assert!(
        output.status.code() == Some(code) && printed.contains(text),
        "{job:?} {options}: {script}: expected {code} and `{text}`: {printed}"
    );
}

fn check_job(job: Job) {
    let user = user();
    for void in VOIDS
        .iter()
        .filter(|void| job != Job::Wrap || !void.needs_lab)
    {
        let is_late = void.script.contains("send.py");
        let code = if job == Job::Recipe && !is_late { 1 } else { 2 };
        assert_job(&user, job, ["", void.script], code, void.finding);
    }

    for void in [&VOIDS[0], &VOIDS[6]] {
        let code = match (void.is_idle, job) {
            (true, _) => 0,
            (false, Job::Recipe) => 1,
            (false, _) => 2,
        };
        let arguments = ["--require-traffic=no", void.script];
        assert_job(&user, job, arguments, code, void.finding);
    }

    let sound = "./longhaul partition $SIDES --require-traffic=no; ./longhaul heal
        ./longhaul set $SIDES --only 9,10 --delay +1ms; send
        $ON bash -c \"echo > /dev/udp/$TARGET/10\"
        ./longhaul reject --only 7001,7002; connect $TARGET 7001; connect $TARGET 7002";
    assert_job(&user, job, ["", sound], 0, "");
    // Only the acknowledgements of the data take the path from the server.
    let reverse = if job == Job::Wrap {
        "server client"
    } else {
        "b a"
    };
    let one_way = format!(
        "$ON python3 idle.py './longhaul partition {reverse} --one-way' send './longhaul heal'"
    );
    assert_job(&user, job, ["", &one_way], 0, "");
    let one_marked = "send; ./longhaul reject 7001 --require-traffic=no; ./longhaul reject 7002";
    let output = describe(&run(&user, job, "", one_marked));
    let advice = "` met no traffic; check";
    assert!(
        output.contains(&format!("7002{advice}")) && !output.contains(&format!("7001{advice}")),
        "{output}"
    );

    if job != Job::Recipe {
        let failing = "./longhaul partition $SIDES; exit 7";
        assert_job(&user, job, ["", failing], 7, "met no traffic");
    }
}

#[test]
fn ci_fails_if_it_is_void() {
    skip_without_namespaces!();
    check_job(Job::Ci);
}

#[test]
fn lab_run_fails_if_it_is_void() {
    skip_without_namespaces!();
    check_job(Job::LabRun);
}

#[test]
fn lab_of_a_test_runner_fails_if_it_is_void() {
    skip_without_namespaces!();
    check_job(Job::Recipe);
}

#[test]
fn wrap_fails_if_it_is_void() {
    skip_without_namespaces!();
    check_job(Job::Wrap);

    let user = user();
    for (options, script, code, text) in [
        ("", "true", 0, "warning: no packet was impaired"),
        ("--only 90", "send", 2, "--only 90 met no packet"),
        ("--only 9,90", "send", 2, "--only 90 met no packet"),
        ("--except 90", "send", 2, "--except 90 met no packet"),
        (
            "--only 9 --except 1-20",
            "send",
            2,
            "--only 9 met no packet",
        ),
        (
            "--between aws:us-east-1,eu-west-1",
            "send",
            2,
            "replaces the delay of --between",
        ),
        ("--only 9", "send", 0, "impaired packets"),
    ] {
        assert_job(&user, Job::Wrap, [options, script], code, text);
    }
    // `localhost` has two addresses, of which one is enough.
    for (fault, meet) in [
        ("partition --only localhost:9,127.0.0.2:9", "send $host"),
        ("set --delay +1ms --only localhost,127.0.0.2", "send $host"),
        ("reject --only localhost:9,127.0.0.2:9", "connect $host 9"),
    ] {
        for (hosts, code, text) in [
            ("127.0.0.1", 2, "127.0.0.2; check"),
            ("127.0.0.2", 2, "localhost; check"),
            ("127.0.0.1 127.0.0.2", 0, ""),
        ] {
            let script = format!("./longhaul {fault}; for host in {hosts}; do {meet}; done");
            assert_job(&user, Job::Wrap, ["", &script], code, text);
        }
    }
    // A stall of the machine would add a finding that this example is not about.
    let shown = "wrap --quiet --tolerance 0%,10s --only 6397 --rtt 20ms -- bash -c";
    let arguments: Vec<_> = shown
        .split(' ')
        .chain(["echo > /dev/udp/127.0.0.1/6379"])
        .collect();
    assert_shown(
        "docs/guides/test-runners.md",
        "longhaul wrap --quiet",
        &user.fail(&arguments, 2),
    );

    // Without impairments, the ports only say which servers the faults can reach.
    for (ports, code) in [("9,90", 0), ("90,91", 2)] {
        let send = "echo > /dev/udp/127.0.0.1/9";
        let error = user.fail(&["wrap", "--only", ports, "--", "bash", "-c", send], code);
        assert!(error.contains("--only 90 met no packet"), "{error}");
    }
}
