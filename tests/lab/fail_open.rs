//! Tests what happens to traffic after an agent is killed and before its supervisor reacts.
//!
//! If a BPF program redirects packets to the delay line, they pass undelayed. If tc filters do,
//! they are lost.

use std::path::PathBuf;
use std::process::Output;

use longhaul_harness::{root_or_skip, skip};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::host::{eventually, processes_of};
use super::user::User;

/// A delay of 200 ms from the first node to the second.
const MATRIX: &str = "0,200\n0,0\n";

/// A running lab, with a process in its first node whose namespaces can be entered.
struct Fixture<'a> {
    user: &'a User,
    inside: i32,
    sleeper: std::process::Child,
}

impl<'a> Fixture<'a> {
    fn start(user: &'a User) -> Self {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach", "--backend", "userspace"]);
        let sleeper = user
            .command(&["lab", "exec", "n1", "--", "sleep", "1000"])
            .spawn()
            .unwrap();
        let mut inside = None;
        eventually("a process is in the node", || {
            inside = child_named(sleeper.id(), "sleep");
            inside.is_some()
        });
        Self {
            user,
            inside: inside.unwrap(),
            sleeper,
        }
    }

    /// Pings the second node once, without involving the lab's own processes.
    fn ping(&self) -> Output {
        let target = self.inside.to_string();
        let mut args = vec!["--target", &target, "--net"];
        // A lab that was started by root has no separate user namespace.
        if !shares_namespace("user", self.inside) {
            args.extend(["--user", "--preserve-credentials"]);
        }
        args.extend(["ping", "-n", "-c", "1", "-W", "1", "10.77.0.2"]);
        self.user.tool("nsenter").args(args).output().unwrap()
    }

    /// Returns the round-trip time in milliseconds, or `None` if the packet was lost.
    fn round_trip(&self) -> Option<f64> {
        let report = String::from_utf8(self.ping().stdout).unwrap();
        report
            .split_once("time=")
            .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok())
    }

    /// Returns the PIDs of all agents and their supervisors.
    fn processes(&self) -> Vec<i32> {
        processes_of(self.user.folder())
            .into_iter()
            .filter(|pid| *pid != self.inside)
            .collect()
    }
}

impl Drop for Fixture<'_> {
    fn drop(&mut self) {
        for pid in self.processes() {
            let _ = kill(Pid::from_raw(pid), Signal::SIGCONT);
        }
        let _ = self.user.run(&["lab", "down"]);
        let _ = self.sleeper.wait();
    }
}

/// Returns `true` if a process is in the same namespace as this one.
fn shares_namespace(kind: &str, pid: i32) -> bool {
    namespace("self", kind) == namespace(&pid.to_string(), kind)
}

/// Returns the identifier of the `kind` namespace of `process`.
fn namespace(process: &str, kind: &str) -> Option<PathBuf> {
    std::fs::read_link(format!("/proc/{process}/ns/{kind}")).ok()
}

/// Returns the PID of a descendant of `pid` that runs the program `name`.
fn child_named(pid: u32, name: &str) -> Option<i32> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    children.split_whitespace().find_map(|child| {
        let comm = std::fs::read_to_string(format!("/proc/{child}/comm")).ok()?;
        if comm.trim() == name {
            child.parse().ok()
        } else {
            child_named(child.parse().ok()?, name)
        }
    })
}

/// Returns `true` if the `fdinfo` of any file descriptor of the process contains `text`.
fn has_fd_with(pid: i32, text: &str) -> bool {
    let folder = PathBuf::from(format!("/proc/{pid}/fdinfo"));
    std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .filter_map(Result::ok)
        .any(|file| {
            std::fs::read_to_string(file.path()).is_ok_and(|details| details.contains(text))
        })
}

/// Returns `true` if the process has a delay line thread.
fn has_line(pid: i32) -> bool {
    std::fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .filter_map(Result::ok)
        .map(|task| std::fs::read_to_string(task.path().join("comm")).unwrap_or_default())
        .any(|name| name.trim() == "longhaul-line")
}

#[test]
fn killed_agent_fails_open_immediately() {
    for user in User::all() {
        let doctor: serde_json::Value =
            serde_json::from_str(&user.succeed(&["doctor", "--json"])).unwrap();
        let by_program = doctor["capture"] == "program";
        if !by_program
            && user.name() == "the user of the tests"
            && std::env::var_os("LONGHAUL_UML").is_none()
            && root_or_skip()
        {
            let why = &doctor["abilities"]["tcx"]["missing"]["why"];
            skip(format!("capture by a BPF program: {why}"));
        }
        let fixture = Fixture::start(&user);
        let delayed = fixture.round_trip();
        assert!(
            delayed.is_some_and(|time| time >= 200.0),
            "as {}: {delayed:?}",
            user.name()
        );
        let agents: Vec<i32> = fixture
            .processes()
            .into_iter()
            .filter(|pid| has_line(*pid))
            .collect();
        let agent = agents
            .iter()
            .copied()
            .find(|pid| in_the_same_network(*pid, fixture.inside))
            .unwrap();
        let with_program: Vec<i32> = fixture
            .processes()
            .into_iter()
            .filter(|pid| has_fd_with(*pid, "link_type:\ttcx"))
            .collect();
        assert_eq!(
            with_program,
            if by_program { agents } else { vec![] },
            "as {}",
            user.name()
        );
        // Stop every process that could clean up.
        for pid in fixture.processes().into_iter().filter(|pid| *pid != agent) {
            kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap();
        }
        kill(Pid::from_raw(agent), Signal::SIGKILL).unwrap();
        eventually("the agent is dead", || is_dead(agent));
        let after = fixture.round_trip();
        if by_program {
            assert!(
                after.is_some_and(|time| time < 150.0),
                "as {}: {after:?}",
                user.name()
            );
        } else {
            assert_eq!(
                after,
                None,
                "as {}: filters lead to a line that has gone",
                user.name()
            );
        }
        for pid in fixture.processes() {
            kill(Pid::from_raw(pid), Signal::SIGCONT).unwrap();
        }
        eventually("the supervisor has cleaned up", || {
            fixture.round_trip().is_some_and(|time| time < 150.0)
        });
    }
}

fn in_the_same_network(first: i32, second: i32) -> bool {
    let [first, second] = [first, second].map(|pid| namespace(&pid.to_string(), "net"));
    first.is_some() && first == second
}

/// Returns `true` if the process is gone, or is a zombie that its stopped parent cannot reap.
///
/// The main thread can be a zombie before the others have exited. The last one closes the files,
/// which detaches the BPF program.
fn is_dead(pid: i32) -> bool {
    let Ok(status) = std::fs::read_to_string(format!("/proc/{pid}/status")) else {
        return true;
    };
    status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n")
}
