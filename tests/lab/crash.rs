//! Tests that killing any longhaul process at any time leaves nothing behind.

use std::io::Read;
use std::process::{Child, Stdio};
use std::time::Duration;

use longhaul_harness::namespaces::run_on_private_host;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::host::{Host, assert_no_process, eventually, processes_of};
use super::user::User;

const MATRIX: &str = "0,100,40\n50,0,30\n50,60,0\n";

fn send_signal(pid: i32, signal: Signal) {
    kill(Pid::from_raw(pid), signal).unwrap();
}

/// Returns the times at which to kill a process. They cover the set-up, measurement and tear-down
/// of a verification of about two seconds. Set-up and tear-down take no virtual time, so the test
/// also runs in real time.
fn instants() -> impl Iterator<Item = Duration> {
    [0, 5, 20, 50, 120, 300, 700, 1_300]
        .into_iter()
        .map(Duration::from_millis)
}

fn start_verification(user: &User) -> Child {
    user.write("net.csv", MATRIX);
    user.command(&["verify", "net.csv", "--output", "out"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

#[test]
fn killing_cli_leaves_nothing() {
    run_on_private_host(|| {
        for user in User::all() {
            let before = Host::look();
            for signal in [Signal::SIGKILL, Signal::SIGINT, Signal::SIGTERM] {
                for instant in instants() {
                    let mut child = start_verification(&user);
                    std::thread::sleep(instant);
                    send_signal(i32::try_from(child.id()).unwrap(), signal);
                    child.wait().unwrap();
                    let what = format!(
                        "as {}: no process after {signal} at {instant:?}",
                        user.name()
                    );
                    eventually(&what, || processes_of(user.folder()).is_empty());
                }
            }
            before.assert_unchanged(&user);
            eventually("no lab folder", || !user.folder().join("run").exists());
        }
    });
}

#[test]
fn killing_lab_supervisor_ends_lab() {
    run_on_private_host(|| {
        for user in User::all() {
            user.write("net.csv", MATRIX);
            let before = Host::look();
            for _ in 0..3 {
                user.succeed(&["lab", "up", "net.csv", "--detach"]);
                let mut sleeper = user
                    .command(&["lab", "exec", "n1", "--", "sleep", "1000"])
                    .spawn()
                    .unwrap();
                for holder in holders(&user) {
                    send_signal(holder, Signal::SIGKILL);
                }
                // All processes in the lab's PID namespace die, so the sleeper's parent exits too.
                sleeper.wait().unwrap();
                eventually("no process", || processes_of(user.folder()).is_empty());
                assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
            }
            before.assert_unchanged(&user);
        }
    });
}

/// Returns the PID of the outermost supervising (holder) process of each of this user's labs.
fn holders(user: &User) -> Vec<i32> {
    let listed = user.succeed(&["lab", "list"]);
    listed
        .lines()
        .skip(1)
        .filter_map(|line| line.split_whitespace().nth(3)?.parse().ok())
        .collect()
}

#[test]
fn killed_agent_fails_open_and_is_reported() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let agents: Vec<i32> = processes_of(user.folder())
            .into_iter()
            .filter(|pid| is_agent(*pid))
            .collect();
        assert_eq!(agents.len(), 3);
        for agent in agents {
            send_signal(agent, Signal::SIGKILL);
        }
        eventually("the delays are gone", || {
            let printed = user.run(&[
                "lab", "exec", "n1", "--", "ping", "-c", "1", "-W", "1", "n2",
            ]);
            let text = String::from_utf8_lossy(&printed.stdout).into_owned();
            let time = text
                .split_once("time=")
                .and_then(|(_, rest)| rest.split(' ').next()?.parse::<f64>().ok());
            time.is_some_and(|time| time < 45.0)
        });
        let status = user.run(&["status"]);
        let message = String::from_utf8_lossy(&status.stdout).into_owned();
        assert_eq!(status.status.code(), Some(1), "{message}");
        assert!(
            message.contains("the agent of node `n1` has exited"),
            "{message}"
        );
        let message = user.fail(&["measure"], 2);
        assert!(
            message.contains("the agent of node `n1` has exited"),
            "{message}"
        );
        user.succeed(&["lab", "down"]);
        assert_no_process(user.folder());
    }
}

/// Stopping an agent simulates a hang. Commands wait for it no longer than the lease.
#[test]
fn stopped_agent_is_killed_and_reported() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let mut up = user.command(&["lab", "up", "net.csv", "--detach"]);
        assert!(
            up.env("LONGHAUL_LAB_LEASE", "2s")
                .stdout(Stdio::null())
                .status()
                .unwrap()
                .success()
        );
        let stopped = processes_of(user.folder())
            .into_iter()
            .find(|pid| is_agent(*pid))
            .unwrap();
        send_signal(stopped, Signal::SIGSTOP);
        let message = user.fail(&["apply", "net.csv"], 2);
        // If programs start slowly, the agent may be killed before the request arrives.
        let expected = "did not respond for 2s and was killed; ";
        assert!(message.contains(expected), "as {}: {message}", user.name());
        assert!(!processes_of(user.folder()).contains(&stopped));
        let status = user.run(&["status"]);
        assert_eq!(status.status.code(), Some(1));
        let message = String::from_utf8_lossy(&status.stdout).into_owned();
        assert!(
            message
                .contains("did not respond for 2s and was killed; take the lab down and up again"),
            "{message}"
        );
        user.succeed(&["lab", "down"]);
    }
}

/// The lab ends up with one of the two matrices, never a mixture.
#[test]
fn concurrent_applies_are_serialised() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("one.csv", "0,11,11\n11,0,11\n11,11,0\n");
        user.write("two.csv", "0,22,22\n22,0,22\n22,22,0\n");
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        for _ in 0..5 {
            let mut commands = ["one.csv", "two.csv", "one.csv", "two.csv"].map(|file| {
                user.command(&["apply", file])
                    .stdout(Stdio::null())
                    .spawn()
                    .unwrap()
            });
            for command in &mut commands {
                assert!(command.wait().unwrap().success(), "as {}", user.name());
            }
            let printed = user.succeed(&["status", "--json"]);
            let (one, two) = (
                printed.matches("\"delay_ms\": 11.0").count(),
                printed.matches("\"delay_ms\": 22.0").count(),
            );
            assert!(
                matches!((one, two), (6, 0) | (0, 6)),
                "as {}: {one} and {two} in {printed}",
                user.name()
            );
        }
        user.succeed(&["lab", "down"]);
    }
}

fn is_agent(pid: i32) -> bool {
    std::fs::read(format!("/proc/{pid}/cmdline"))
        .is_ok_and(|cmdline| String::from_utf8_lossy(&cmdline).contains("agent-session"))
}

#[test]
fn vanished_interface_is_reported() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        user.succeed(&["lab", "exec", "n2", "--", "ip", "link", "delete", "eth0"]);
        let message = user.fail(&["apply", "net.csv"], 2);
        assert!(
            message.contains("n2") && message.contains("eth0"),
            "as {}: {message}",
            user.name()
        );
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn ctrl_c_ends_foreground_lab() {
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let mut child = user
            .command(&["lab", "up", "net.csv"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut printed = String::new();
        let mut stdout = child.stdout.take().unwrap();
        let mut chunk = [0u8; 256];
        while !printed.contains("press Ctrl-C to stop it") {
            let length = stdout.read(&mut chunk).unwrap();
            assert_ne!(length, 0, "it ended early: {printed}");
            printed.push_str(&String::from_utf8_lossy(&chunk[..length]));
        }
        send_signal(i32::try_from(child.id()).unwrap(), Signal::SIGINT);
        child.wait().unwrap();
        eventually("no process", || processes_of(user.folder()).is_empty());
    }
}
