//! Tests of the warning on late packets. Pausing a lab's delay lines stands in for a busy machine.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use longhaul_harness::scheduling::line_policy;
use longhaul_harness::{skip_without_namespaces, wait_until};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use serde_json::Value;

use super::host::processes_of;
use super::user::{User, describe};

const NOTE: &str = "packets were late, by ";

/// Sends 60 packets in over a second between two lines of input, and awaits their arrival.
pub(super) const SENDER: &str = "
import socket, sys, time
target = (socket.gethostbyname(sys.argv[1]), 9)
sender = socket.socket(type=socket.SOCK_DGRAM)
def round_trip():
    socket.socket().connect_ex(target)
round_trip()
print('ready', flush=True)
input()
for _ in range(60):
    sender.sendto(b'x', target)
    time.sleep(0.02)
print('sent', flush=True)
input()
round_trip()
";

fn user() -> User {
    let user = User::all().pop().unwrap();
    user.write("net.csv", "0,5\n5,0\n");
    user.write("send.py", SENDER);
    user
}

fn start(user: &User, arguments: &str) -> Child {
    user.command(&[])
        .args(arguments.split_whitespace())
        .env("LONGHAUL_LAB_LEASE", "10min")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

fn await_line(child: &mut Child, expected: &str) {
    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    assert!(
        lines.any(|line| line.unwrap() == expected),
        "no line `{expected}`"
    );
}

/// Signals the agents and the central line of the user's lab.
fn signal_lines(user: &User, signal: Signal) {
    for pid in processes_of(user.folder()) {
        let [command, name] = ["cmdline", "comm"]
            .map(|file| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default());
        if command.contains("agent-session") || name == "lh-line\n" {
            // The processes of an earlier lab may just be exiting.
            let sent = kill(Pid::from_raw(pid), signal);
            assert!(matches!(sent, Ok(()) | Err(Errno::ESRCH)), "{sent:?}");
        }
    }
}

/// Pauses the lines while a `child` that runs [`SENDER`] sends.
pub(super) fn pause_lines_while_sending(user: &User, child: &mut Child) {
    for (line, signal) in [("ready", Signal::SIGSTOP), ("sent", Signal::SIGCONT)] {
        await_line(child, line);
        signal_lines(user, signal);
        child.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
    }
}

/// Runs the sender under a longhaul command, which must exit with `code`.
fn overload(user: &User, command: &str, code: i32) -> Output {
    let mut child = start(user, &format!("{command} -- /usr/bin/python3 send.py n2"));
    pause_lines_while_sending(user, &mut child);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", describe(&output));
    output
}

#[track_caller]
fn assert_note(output: &Output) {
    let printed = describe(output);
    assert_eq!(printed.matches(NOTE).count(), 1, "{printed}");
}

#[track_caller]
fn assert_counts(json: &str) {
    let document: Value = json.parse().unwrap();
    let lateness = &document["lateness"];
    assert!(lateness["late"].as_u64().unwrap() >= 50, "{lateness}");
    assert!(lateness["max_ms"].as_f64().unwrap() > 900.0, "{lateness}");
    assert!(lateness["note"].as_str().unwrap().contains(NOTE));
}

fn lab_up(user: &User, line: &str) -> Child {
    let mut lab = start(
        user,
        &format!("lab up net.csv --backend userspace --line {line}"),
    );
    await_line(&mut lab, "press Ctrl-C to stop it");
    lab
}

#[test]
fn late_packets_are_reported_until_the_lab_is_down() {
    skip_without_namespaces!();
    for line in ["per-node", "central"] {
        let user = user();
        let mut lab = lab_up(&user, line);
        assert!(!user.succeed(&["status"]).contains(NOTE));
        overload(&user, "lab exec n1", 0);
        assert_note(&user.run(&["status"]));
        user.succeed(&["clear"]);
        assert_counts(&user.succeed(&["status", "--json"]));
        assert_note(&user.run(&["lab", "down"]));
        assert_eq!(lab.wait().unwrap().code(), Some(2));
    }
}

#[test]
fn attached_lab_reports_late_packets_and_dies_of_its_signal() {
    skip_without_namespaces!();
    let user = user();
    let lab = lab_up(&user, "per-node");
    overload(&user, "lab exec n1", 0);
    kill(Pid::from_raw(lab.id().cast_signed()), Signal::SIGTERM).unwrap();
    let output = lab.wait_with_output().unwrap();
    assert_note(&output);
    assert_eq!(output.status.signal(), Some(Signal::SIGTERM as i32));
}

#[test]
fn lab_run_only_reports_lateness_within_its_tolerance() {
    skip_without_namespaces!();
    let command = "lab run net.csv --backend userspace --tolerance 1min -- ./longhaul lab exec n1";
    assert_note(&overload(&user(), command, 0));
}

#[test]
fn ci_reports_late_packets_of_a_downlink() {
    skip_without_namespaces!();
    let user = user();
    user.write("net.csv", "0,0\n5,0\n");
    user.write(
        "net.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\nnodes: {n2: {down: 1gbit}}\n",
    );
    let command = "ci --output out --probes 5 --tolerance 0%,19ms --lab net.yaml --on n1";
    assert_note(&overload(&user, command, 2));
    let read = |name| std::fs::read_to_string(user.folder().join("out").join(name)).unwrap();
    assert_counts(&read("ci.json"));
    assert!(read("junit.xml").contains("hold during the test\"><failure"));
}

#[test]
fn lab_goes_down_while_its_agents_hang() {
    skip_without_namespaces!();
    let user = user();
    let mut lab = lab_up(&user, "per-node");
    signal_lines(&user, Signal::SIGSTOP);
    let down = user.run(&["lab", "down"]);
    let printed = describe(&down);
    assert!(down.status.success(), "{printed}");
    assert!(
        printed.contains("late packets were not counted"),
        "{printed}"
    );
    lab.wait().unwrap();
}

#[test]
fn lines_have_their_own_groups_and_programs_keep_their_priority() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", "0,5\n5,0\n");
        let mut lab = lab_up(&user, "per-node");
        let agents: Vec<i32> = processes_of(user.folder())
            .into_iter()
            .filter(|pid| line_policy(*pid).is_some())
            .collect();
        assert_eq!(agents.len(), 2);
        for agent in agents.into_iter().map(Pid::from_raw) {
            assert_eq!(getsid(Some(agent)), Ok(agent));
        }
        // The niceness and the policy.
        let fields = ["-d", " ", "-f", "19,41", "/proc/self/stat"];
        let inside = user
            .command(&["lab", "exec", "n1", "--", "cut"])
            .args(fields)
            .output()
            .unwrap();
        let outside = Command::new("cut").args(fields).output().unwrap();
        assert_eq!(inside.stdout, outside.stdout, "{}", describe(&inside));
        kill(Pid::from_raw(lab.id().cast_signed()), Signal::SIGTERM).unwrap();
        lab.wait().unwrap();
    }
}

/// Sends a datagram every millisecond until its input ends.
const FLOOD: &str = "
import select, socket, sys
sender = socket.socket(type=socket.SOCK_DGRAM)
print('ready', flush=True)
while not select.select([sys.stdin], [], [], 0.001)[0]:
    sender.sendto(b'x', ('10.77.0.2', 9))
";

const UNSENT_LIMIT: &str = "/proc/sys/net/ipv4/tcp_notsent_lowat";

fn unsent_limit(user: &User, node: &str) -> String {
    let limit = user.succeed(&["lab", "exec", node, "--", "cat", UNSENT_LIMIT]);
    limit.trim().to_owned()
}

/// Pauses the lines for most of a second and a half, in short spells.
fn stutter(user: &User) {
    for _ in 0..30 {
        for (signal, millis) in [(Signal::SIGSTOP, 40), (Signal::SIGCONT, 10)] {
            signal_lines(user, signal);
            std::thread::sleep(Duration::from_millis(millis));
        }
    }
}

#[test]
fn senders_are_slowed_only_while_the_line_cannot_keep_up() {
    skip_without_namespaces!();
    for line in ["per-node", "central"] {
        let user = user();
        user.write("flood.py", FLOOD);
        let mut lab = lab_up(&user, line);
        let default = unsent_limit(&user, "n1");
        let choose = format!("echo 65536 > {UNSENT_LIMIT}");
        let mut flood = start(&user, "lab exec n1 -- /usr/bin/python3 flood.py");
        await_line(&mut flood, "ready");

        wait_until("the senders are slowed", || {
            stutter(&user);
            unsent_limit(&user, "n1") == "32769"
        });
        assert!(describe(&user.run(&["status"])).contains("TCP senders were slowed down"));
        drop(flood.stdin.take());
        flood.wait().unwrap();
        wait_until("the limit is lifted", || {
            unsent_limit(&user, "n1") == default
        });

        user.succeed(&["lab", "exec", "n1", "--", "sh", "-c", &choose]);
        let mut flood = start(&user, "lab exec n1 -- /usr/bin/python3 flood.py");
        await_line(&mut flood, "ready");
        stutter(&user);
        drop(flood.stdin.take());
        flood.wait().unwrap();
        user.succeed(&["clear"]);
        assert_eq!(unsent_limit(&user, "n1"), "65536");

        user.succeed(&["lab", "down"]);
        lab.wait().unwrap();
    }
}
