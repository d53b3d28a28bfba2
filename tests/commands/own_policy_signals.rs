//! Tests that a signal to longhaul also stops the user's policy program.

use longhaul_harness::wait_until;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A policy program that starts a process in a new session and never answers.
const PROGRAM: &str = "setsid sleep 1000 & echo $! > \"$0.new\"; mv \"$0.new\" \"$0.pid\"; wait\n";

#[test]
fn signal_stops_descendants_of_policy_program() {
    let place = [
        "place",
        "--matrix=matrices/trade.csv",
        "--traffic=placements/social-network/edges.csv",
        "--capacities=placements/social-network/nodes.yaml",
        "--services=placements/social-network/services.yaml",
        "--program",
    ];
    for command in [&["policy", "try", "--"][..], &place] {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("slow.sh");
        fs::write(&program, PROGRAM).unwrap();
        let mut longhaul = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(command)
            .arg("sh")
            .arg(&program)
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let file = folder.path().join("slow.sh.pid");
        wait_until("it starts", || file.exists());
        let started = fs::read_to_string(file).unwrap();
        let started = Path::new("/proc").join(started.trim());
        let pid = i32::try_from(longhaul.id()).unwrap();
        kill(Pid::from_raw(pid), Signal::SIGTERM).unwrap();
        assert_eq!(longhaul.wait().unwrap().code(), Some(143), "{command:?}");
        // It stays a zombie in a container whose first process reaps no orphans.
        wait_until("it has exited", || {
            fs::read_to_string(started.join("stat")).map_or(true, |stat| stat.contains(") Z "))
        });
    }
}
