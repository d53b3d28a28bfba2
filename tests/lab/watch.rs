//! Tests of `longhaul watch`: its text and JSON output, its exit codes, and a lab that stops while
//! it is watched.

use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;

use longhaul_harness::accuracy;
use serde_json::Value;

use super::user::User;

const MATRIX: &str = "0,100,200\n50,0,150\n250,0,0\n";

#[test]
fn prints_one_line_per_measurement_round() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let printed = user.succeed(&[
            "watch",
            "--rounds",
            "2",
            "--every",
            "100ms",
            "--tolerance",
            accuracy::tolerance(),
        ]);
        let rounds: Vec<&str> = printed
            .lines()
            .filter(|line| line.contains(" paths, |error| p50 "))
            .collect();
        assert_eq!(rounds.len(), 2, "{printed}");
        for (index, line) in rounds.iter().enumerate() {
            assert!(
                line.contains(&format!("Z round {}: 6 paths, ", index + 1)),
                "{line}"
            );
            assert!(
                line.contains(" of 18 lost, none out of tolerance"),
                "{line}"
            );
        }
        let json = user.succeed(&[
            "watch",
            "--rounds",
            "1",
            "--json",
            "--probes",
            "2",
            "--tolerance",
            accuracy::tolerance(),
        ]);
        let value: Value = serde_json::from_str(&json).unwrap();
        assert_eq!(
            (&value["lab"], &value["paths"], &value["sent"]),
            (&"net".into(), &6.into(), &12.into())
        );
        assert_eq!(value["verdict"], "pass", "{json}");
        user.succeed(&["lab", "down"]);
    }
}

/// The verdict accounts for impairments: total loss, jitter above the tolerance, partial loss with
/// few probes, and a rate that delays every packet.
#[test]
fn intended_impairments_are_not_errors() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let rules = "{from: n1, to: n2, loss: 100%}, {from: n1, to: n3, jitter: 190ms, distribution: normal}, \
                     {from: n2, to: n1, loss: 40%}, {from: n2, to: n3, rate: 200kbit}";
        user.write(
            "net.yaml",
            &format!("apiVersion: longhaul/v1\nmatrix: net.csv\nseed: 3\npaths: [{rules}]\n"),
        );
        user.succeed(&["lab", "up", "net.yaml", "--detach"]);
        let output = user.run(&[
            "watch",
            "--rounds",
            "3",
            "--every",
            "1s",
            "--tolerance",
            accuracy::tolerance(),
        ]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert_eq!(
            printed.matches(" lost, none out of tolerance").count(),
            3,
            "{printed}"
        );
        // Three probes are not always enough to judge such paths.
        let last = printed
            .lines()
            .rfind(|line| line.contains(" lost, none out of tolerance"))
            .unwrap();
        let expected = if last.contains(" not judged") { 2 } else { 0 };
        assert_eq!(output.status.code(), Some(expected), "{printed}");
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn lists_paths_outside_tolerance_and_fails() {
    for user in User::all() {
        // Errors on paths from `n1` and `n2` are tolerated if their delay lines run late. `n3` has
        // no delay line.
        user.write("net.csv", "0,100,200\n50,0,150\n0,0,0\n");
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        // No real measurement can meet this tolerance.
        let output = user.run(&["watch", "--rounds", "1", "--tolerance", "1ns"]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(1), "{printed}");
        let summary = printed.lines().next().unwrap();
        assert!(
            summary.contains(" out of tolerance, ") && summary.contains(", worst n"),
            "{printed}"
        );
        let named = [
            "n1→n2 applied 100 ms",
            "n1→n3 applied 200 ms",
            "n2→n1 applied 50 ms",
            "n2→n3 applied 150 ms",
            "n3→n1 applied 0 ms",
            "n3→n2 applied 0 ms",
        ]
        .map(|path| printed.contains(&format!("out of tolerance: {path}, measured ")));
        let count = named.iter().filter(|is_named| **is_named).count();
        assert!(
            count >= 2 && count == printed.matches("out of tolerance: ").count(),
            "{printed}"
        );
        user.succeed(&["lab", "down"]);
        let none = user.fail(&["watch"], 2);
        assert!(none.contains("no lab is running"), "{none}");
    }
}

#[test]
fn watch_exits_when_lab_stops() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        // In the first run the lab ends between two rounds, in the second probably during one.
        for interval in ["3600s", "100ms"] {
            let mut watching = user
                .command(&[
                    "watch",
                    "--every",
                    interval,
                    "--tolerance",
                    accuracy::tolerance(),
                ])
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            let mut first = String::new();
            let mut printed = BufReader::new(watching.stdout.take().unwrap());
            printed.read_line(&mut first).unwrap();
            assert!(first.contains("round 1: 6 paths"), "{first}");
            user.succeed(&["lab", "down"]);
            std::io::copy(&mut printed, &mut std::io::sink()).unwrap();
            let mut stderr = String::new();
            watching
                .stderr
                .take()
                .unwrap()
                .read_to_string(&mut stderr)
                .unwrap();
            assert_eq!(
                watching.wait().unwrap().code(),
                Some(2),
                "as {}: {stderr}",
                user.name()
            );
            assert!(
                stderr.starts_with("error: lab `net` has stopped: "),
                "{stderr}"
            );
            user.succeed(&["lab", "up", "net.csv", "--detach"]);
        }
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn watch_exits_when_its_terminal_closes() {
    const SCRIPT: &str = "
import os, pty, signal, sys
pid, terminal = pty.fork()
if not pid:
    os.execv(sys.argv[1], ['longhaul', 'watch'])
signal.signal(signal.SIGALRM, lambda *_: os.kill(pid, signal.SIGKILL))
signal.alarm(30)
def wait_for_frames(count):
    shown = b''
    while shown.count(b'[?25l') < count:
        shown += os.read(terminal, 4096)
wait_for_frames(1)
# An incomplete key sequence leaves the program reading when the terminal closes.
os.write(terminal, bytes([27]) + b'[')
wait_for_frames(3)
os.close(terminal)
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
";
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let program = user.command(&[]).get_program().to_str().unwrap().to_owned();
        let code = user.succeed(&[
            "lab",
            "run",
            "net.csv",
            "--require-traffic=no",
            "--",
            "/usr/bin/python3",
            "-c",
            SCRIPT,
            &program,
        ]);
        // The signal of the hangup races with the next attempt to draw.
        assert!(matches!(code.lines().last(), Some("129" | "2")), "{code}");
    }
}
