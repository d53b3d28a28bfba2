//! Tests of `longhaul wrap`, each on a machine of its own: a network namespace with only loopback.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdout, Command, Stdio};

use longhaul_harness::{accuracy, is_root, namespaces, programs};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::user::{User, describe};

pub(super) const PYTHON: &str = "/usr/bin/python3";

/// Time that the relay and Python may add to the fastest of a few exchanges. It is far below the
/// delay of a second pass through the impairments.
const SLACK_MS: f64 = 19.0;

pub(super) fn on_own_machine(body: impl Fn(&User)) {
    let user: &[&str] = if is_root() {
        &[]
    } else {
        &["--user", "--map-current-user", "--keep-caps"]
    };
    namespaces::run(&[user, &["--net"]].concat(), || {
        let up = programs::command("ip")
            .args(["link", "set", "lo", "up"])
            .status();
        assert!(up.unwrap().success());
        for user in User::all() {
            user.write("wrap.py", include_str!("wrap.py"));
            body(&user);
        }
    });
}

/// Returns a `wrap` whose exit code is that of `command`. `void_jobs.rs` tests the verdict.
fn wrap(user: &User, options: &str, command: &[&str]) -> Command {
    let mut wrap = user.command(&["wrap", "--require-traffic=no", "--tolerance=100%,1min"]);
    wrap.args(options.split_whitespace())
        .arg("--")
        .args(command);
    wrap
}

/// Runs a command that succeeds, and returns its standard output and standard error.
#[track_caller]
pub(super) fn outputs(mut command: Command) -> (String, String) {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        describe(&output)
    );
    [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .into()
}

/// Starts a command, and waits for its first line.
fn start(mut command: Command) -> (Child, BufReader<ChildStdout>) {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n");
    (child, stdout)
}

/// Runs `body` while the machine has a server on port 8080.
fn with_server(user: &User, body: impl FnOnce()) {
    let mut command = user.command_for(PYTHON);
    command.args(["wrap.py", "serve", "8080"]);
    let (mut server, _) = start(command);
    body();
    assert!(server.wait().unwrap().success());
}

/// Asserts that TCP and UDP took `intended_ms` over both IP versions.
#[track_caller]
fn assert_exchanges(printed: &str, intended_ms: f64) {
    let times: Vec<f64> = printed
        .lines()
        .filter_map(|line| line.parse().ok())
        .collect();
    assert_eq!(times.len(), 4, "{printed}");
    for time in times {
        accuracy::assert_within(printed, intended_ms, time, SLACK_MS);
    }
}

#[test]
fn own_and_relayed_servers_are_delayed_once() {
    on_own_machine(|user| {
        let (printed, notes) = outputs(wrap(
            user,
            "--rtt 40ms",
            &[PYTHON, "wrap.py", "own", "8080"],
        ));
        assert_exchanges(&printed, 40.0);
        assert!(
            notes.starts_with("longhaul: rtt 40ms\n")
                && notes.contains("note: the command reaches only localhost; "),
            "{notes}"
        );
        assert!(
            notes
                .lines()
                .last()
                .unwrap()
                .starts_with("longhaul: impaired packets: "),
            "{notes}"
        );
        // The machine's server starts after the command.
        let script = format!("echo ready; read go; exec {PYTHON} wrap.py rtt 8080");
        let (mut wrapped, stdout) = start(wrap(user, "--delay 20ms", &["sh", "-c", &script]));
        with_server(user, || {
            writeln!(wrapped.stdin.take().unwrap()).unwrap();
            assert_exchanges(&std::io::read_to_string(stdout).unwrap(), 40.0);
        });
        assert!(wrapped.wait().unwrap().success());
    });
}

#[test]
fn unreachable_destinations_fail_at_once() {
    on_own_machine(|user| {
        let connect = "import socket; socket.socket().connect(('203.0.113.2', 53))";
        let output = wrap(user, "--rtt 2ms", &[PYTHON, "-c", connect])
            .output()
            .unwrap();
        assert!(
            describe(&output).contains("Network is unreachable"),
            "{}",
            describe(&output)
        );
    });
}

#[test]
fn combinations_that_cannot_work_are_refused() {
    on_own_machine(|user| {
        let bypassed = [
            "wrap",
            "--only",
            "81",
            "--",
            "./longhaul",
            "reject",
            "server:80",
        ];
        let error = user.fail(&bypassed, 2);
        assert!(
            error.contains("bypass the network of `wrap --only 81`"),
            "{error}"
        );
        // A lab of the user's may have the same nodes.
        user.write("net.csv", ",client,server\nclient,0,5\nserver,5,0\n");
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        user.succeed(&["reject", "server:80"]);
        let error = user.fail(
            &["lab", "exec", "client", "--", "./longhaul", "wrap", "true"],
            2,
        );
        assert!(error.contains("`wrap` cannot run on a node"), "{error}");
        user.succeed(&["lab", "down"]);
    });
}

#[test]
fn direction_that_starts_late_in_a_trace_gets_a_note() {
    on_own_machine(|user| {
        for (start, has_note) in [(0, false), (4, true)] {
            user.write(
                "t.csv",
                &format!("time,from,to,delay\n0,a,b,5\n{start},b,a,5\n"),
            );
            let (_, notes) = outputs(wrap(user, "--trace t.csv", &["true"]));
            assert_eq!(
                notes.contains("no delay from server to client before"),
                has_note,
                "{notes}"
            );
        }
    });
}

#[test]
fn curl_takes_two_round_trips() {
    on_own_machine(|user| {
        let script = format!(
            "{PYTHON} -m http.server 8080 --bind 127.0.0.1 2> /dev/null > /dev/null & trap 'kill $!' EXIT
             until curl --noproxy '*' -s localhost:8080 > /dev/null; do sleep 0.05; done
             ./longhaul wrap --rtt 100ms --loss 1% -- curl --noproxy '*' -so /dev/null -w '%{{time_total}}' localhost:8080"
        );
        let mut shell = user.command_for("sh");
        shell.args(["-c", &script]);
        let (seconds, _) = outputs(shell);
        assert!(seconds.parse::<f64>().unwrap() >= 0.2, "{seconds}");
    });
}

#[test]
fn side_that_connects_gets_uplink_and_downlink() {
    on_own_machine(|user| {
        with_server(user, || {
            // 250 kB take 2 s at 1 Mbit/s.
            for (link, slow, fast) in [("--up", "send", "fetch"), ("--down", "fetch", "send")] {
                let script =
                    format!("for way in {slow} {fast}; do {PYTHON} wrap.py $way 8080; done");
                let (printed, _) =
                    outputs(wrap(user, &format!("{link} 1mbit"), &["sh", "-c", &script]));
                let seconds: Vec<f64> = printed.lines().map(|line| line.parse().unwrap()).collect();
                assert!(
                    seconds[0] > 2.0 && seconds[1] < seconds[0] / 2.0,
                    "{link}: {printed}"
                );
            }
        });
    });
}

#[test]
fn profiles_traces_and_changes_set_the_round_trip() {
    on_own_machine(|user| {
        user.write(
            "day.csv",
            "time,from,to,delay\n0,a,b,10\n0,b,a,20\n0,a,c,90\n",
        );
        user.write("rtt.csv", "time,rtt\n0,24\n");
        user.write("hours.csv", "time,rtt\n0,90\n3000,16\n3600.002,60\n");
        for (options, change, intended_ms) in [
            ("--profile lte", "true", 70.0),
            ("--trace day.csv --path a,b", "true", 30.0),
            (
                "--trace hours.csv --since 1h --until 3600001ms",
                "true",
                16.0,
            ),
            ("--trace rtt.csv", "./longhaul set --rtt +20ms", 44.0),
            (
                "--rtt 2ms",
                "./longhaul partition && ! ping -c 1 -W 0.3 127.0.0.1 && ./longhaul heal",
                2.0,
            ),
        ] {
            let script = format!(
                "{change} && ping {} 127.0.0.1",
                accuracy::PING_BATCH.join(" ")
            );
            let (printed, _) = outputs(wrap(user, options, &["sh", "-c", &script]));
            accuracy::assert_within(
                options,
                intended_ms,
                accuracy::minimum_round_trip(&printed),
                SLACK_MS,
            );
        }
    });
}

#[test]
fn command_keeps_its_surroundings_and_exit_status() {
    on_own_machine(|user| {
        let describe_self = [
            "-c",
            "id -u; id -g; pwd; uname -n; echo $HOME; ulimit -n; grep SigBlk /proc/self/status",
        ];
        let mut plain = user.command_for("sh");
        plain.args(describe_self);
        let (inside, notes) = outputs(wrap(
            user,
            "--rtt 10ms",
            &[&["sh"][..], &describe_self].concat(),
        ));
        assert_eq!(inside, outputs(plain).0);
        assert!(notes.contains("warning: no packet was impaired"), "{notes}");
        for (script, expected) in [
            ("sleep 5 > /dev/null 2>&1 &", " (pid "),
            ("./longhaul wrap -- true", "inside another `wrap`"),
        ] {
            let (_, notes) = outputs(wrap(user, "--rtt 2ms", &["sh", "-c", script]));
            assert!(notes.contains(expected), "{script}: {notes}");
        }
        let cleared = wrap(user, "--rtt 2ms", &["./longhaul", "clear"]).output();
        let printed = describe(&cleared.unwrap());
        assert!(
            printed.contains("the delays were cleared before"),
            "{printed}"
        );
        for (command, code) in [(&["sh", "-c", "exit 7"][..], 7), (&["./missing"], 127)] {
            assert_eq!(
                wrap(user, "", command).output().unwrap().status.code(),
                Some(code)
            );
        }
        let (mut wrapped, _) = start(wrap(user, "", &["sh", "-c", "echo ready; exec sleep 600"]));
        kill(Pid::from_raw(wrapped.id().cast_signed()), Signal::SIGTERM).unwrap();
        assert_eq!(
            wrapped.wait().unwrap().signal(),
            Some(Signal::SIGTERM as i32)
        );
        assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
    });
}

#[test]
fn selectors_spare_other_servers() {
    on_own_machine(|user| {
        with_server(user, || {
            // Total loss would stop the exchanges if they took the path.
            for (options, change, intended_ms, expected) in [
                (
                    "--only localhost:8080,9 --rtt 20ms",
                    "true",
                    20.0,
                    "--only 9 met no packet",
                ),
                (
                    "--only 127.0.0.2 --loss 100%",
                    "true",
                    0.0,
                    "such as tcp:8080, udp:8080",
                ),
                (
                    "--except 8080 --profile 3g --rtt 100ms",
                    "./longhaul partition",
                    0.0,
                    "rtt 400ms (300ms of it from 3g)",
                ),
                (
                    "",
                    "./longhaul set --only 8080 --rtt 20ms",
                    20.0,
                    "busiest: tcp:8080 (relayed), udp:8080",
                ),
                (
                    "",
                    "./longhaul partition --only 9",
                    0.0,
                    "for tcp:9,udp:9` met no traffic",
                ),
                (
                    "",
                    "./longhaul partition --except 8080",
                    0.0,
                    "no impairments yet",
                ),
            ] {
                let script = format!("{change} && exec {PYTHON} wrap.py rtt 8080");
                let (printed, notes) = outputs(wrap(user, options, &["sh", "-c", &script]));
                assert_exchanges(&printed, intended_ms);
                assert!(notes.contains(expected), "{options} {change}: {notes}");
            }
        });
    });
}

#[test]
fn selectors_without_effect_are_reported_at_once() {
    on_own_machine(|user| {
        let script = "for change in 'partition --only 81' 'set --only 85 --rtt 1ms' \
            'set --only 80-84 --rtt 1ms'; do ./longhaul $change > /dev/null; echo $?; done";
        let options = "--only 83-89,5200 --except 85 --publish 5200:3000";
        let (printed, notes) = outputs(wrap(user, options, &["sh", "-c", script]));
        assert_eq!(printed, "2\n2\n0\n", "{notes}");
        for expected in [
            "--only 81 would have no effect",
            "affects only the servers",
            "use --only 3000",
        ] {
            assert!(notes.contains(expected), "{notes}");
        }
    });
}

#[test]
fn closing_line_counts_rejections_and_full_queues() {
    on_own_machine(|user| {
        let script = "./longhaul reject 81; ! bash -c ': < /dev/tcp/127.0.0.1/81'";
        let (_, notes) = outputs(wrap(user, "--only 81", &["sh", "-c", script]));
        assert!(
            notes.contains("longhaul: rejected connections: 1"),
            "{notes}"
        );

        let script = "import socket
socket.socket(type=socket.SOCK_DGRAM).sendto(bytes(60000), ('127.0.0.1', 81))
import time; time.sleep(0.2)";
        let (_, notes) = outputs(wrap(user, "--up 1mbit", &[PYTHON, "-c", script]));
        assert!(notes.contains("up 1mbit; TCP "), "{notes}");
        assert!(notes.contains("dropped by full queues"), "{notes}");
    });
}

#[test]
fn parallel_tests_cannot_end_each_others_faults() {
    // Each shell is a test. The last command keeps it from replacing itself with the one before.
    const SCRIPT: &str = r#"
        PATH=$HOME:$PATH
        mkfifo started checked
        sh -ec 'longhaul partition --only 81; longhaul reject 83; longhaul set --only 84 --loss 5%
            echo > started; read go < checked; longhaul heal; longhaul set --clear; :' >&2 &
        read go < started
        sh -c 'for command in "partition --only 82" heal "heal --only 82" "set --clear" clear \
                "set --only 85 --loss 1%" "set --only 85 --clear" "set --loss 1% --for 9s" \
                "set --only 84 --loss 0%" "reject 83 --for 1s" "reject 83" "reject 83 --clear"
            do longhaul $command >&2; echo $?; done'
        longhaul status | grep -c "^  between .* tcp:81"
        echo > checked; wait $!; echo $?
        sh -c 'longhaul partition --only 81; :' >&2
        sh -c 'longhaul heal >&2; echo $?'
        rm started checked"#;
    on_own_machine(|user| {
        let (printed, errors) = outputs(wrap(
            user,
            "--rtt 2ms",
            &["timeout", "120", "sh", "-c", SCRIPT],
        ));
        assert_eq!(
            printed.replace('\n', " "),
            "0 2 0 2 2 0 0 2 2 2 0 2 1 0 0 ",
            "{errors}"
        );
        assert!(errors.contains("of the parallel process"), "{errors}");
    });
}

#[test]
fn second_terminal_cuts_one_port_of_the_only_wrap() {
    on_own_machine(|user| {
        let script = "echo ready; read go
            for port in 81 82; do curl --noproxy '*' -s -m 2 127.0.0.1:$port; echo $?; done";
        let (mut wrapped, stdout) = start(wrap(user, "--rtt 2ms", &["sh", "-c", script]));
        assert_eq!(user.run(&["lab", "down"]).status.code(), Some(2));
        user.succeed(&["partition", "--only", "81"]);
        assert!(user.succeed(&["status"]).contains("for tcp:81,udp:81"));
        writeln!(wrapped.stdin.take().unwrap()).unwrap();
        // The codes of curl for a timeout and for a refusal.
        assert_eq!(std::io::read_to_string(stdout).unwrap(), "28\n7\n");
        assert!(wrapped.wait().unwrap().success());
    });
}

#[test]
fn quiet_named_wrap_captures_its_first_packet() {
    on_own_machine(|user| {
        let script = "echo $LONGHAUL_LAB; LONGHAUL_LAB= ./longhaul lab down 2> /dev/null
            ping -c 1 127.0.0.1 > /dev/null";
        let options = "--quiet --name demo --capture demo.pcap --rtt 2ms";
        let (printed, notes) = outputs(wrap(user, options, &["sh", "-c", script]));
        assert_eq!(printed, "demo\n");
        assert!(
            notes.lines().all(|line| line.starts_with("warning: ")),
            "{notes}"
        );
        let mut size = user.command_for("stat");
        size.args(["-c", "%s", "demo.pcap"]);
        // The file's header, and two packets of 84 bytes with 32 bytes of headers each.
        assert!(outputs(size).0.trim().parse::<u64>().unwrap() >= 256);
    });
}

#[test]
fn misplaced_impairments_get_a_remedy() {
    on_own_machine(|user| {
        for (words, remedy) in [
            (&["wrap", "50", "true"][..], "--rtt 100ms"),
            (
                &["wrap", "aws:us-east-1,eu-west-1", "--", "true"],
                "--between",
            ),
            (
                &["wrap", "true", "--rtt", "5ms"],
                "--rtt goes to the command",
            ),
            (&["wrap", "./longhaul", "partition", "5s"], "--for 5s"),
        ] {
            let printed = describe(&user.run(words));
            assert!(printed.contains(remedy), "{printed}");
        }
    });
}
