//! Tests that domain managers can start from the state that earlier releases stored.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_harness::fixtures;
use serde_json::Value;

use crate::files::copy;

/// A manager process that is killed on drop.
struct Manager(Child);

impl Drop for Manager {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn view(folder: &Path, manager: usize) -> Option<Value> {
    serde_json::from_slice(&fs::read(folder.join(format!("{manager}.view"))).ok()?).ok()
}

#[test]
fn resumes_from_state_saved_by_commit_e2ccf95() {
    assert_resumes("0.1.0+e2ccf95", 7400, 570);
}

#[test]
fn resumes_from_state_saved_by_commit_b4d275b7() {
    assert_resumes("0.2.0", 7401, 395);
}

#[test]
fn finishes_migration_interrupted_in_commit_279beea7() {
    let folder = assert_resumes("0.3.0", 7402, 395);
    let steps = fs::read_to_string(folder.path().join("steps.txt")).unwrap();
    // The first five steps ran before the interruption. A new leader may repeat a step.
    let mut steps: Vec<&str> = steps.lines().skip(5).collect();
    steps.dedup();
    assert_eq!(
        steps,
        [
            "stop ms3 asia-southeast1 us-east4 8",
            "check ms3 asia-southeast1 us-east4 8"
        ]
    );
}

/// Asserts that three domain managers, started from the state saved by `release`, elect a leader
/// and keep the saved placement. Returns their folder.
fn assert_resumes(release: &str, port: u16, cut: u64) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    copy(&fixtures::folder(release).join("manager"), folder.path());
    let domains = ["us-east4", "europe-west3", "asia-southeast1"]
        .iter()
        .zip(1..);
    let managers: Vec<String> = domains
        .map(|(domain, number)| {
            format!("{{domain: {domain}, address: '127.77.0.{number}:{port}'}}")
        })
        .collect();
    let managers = managers.join(", ");
    let running: Vec<Manager> = (0..3)
        .map(|number: usize| {
            let file = folder.path().join(format!("{number}.yaml"));
            let text = fs::read_to_string(&file).unwrap();
            let line = text
                .lines()
                .find(|line| line.starts_with("managers:"))
                .unwrap();
            fs::write(
                &file,
                text.replace(line, &format!("managers: [{managers}]")),
            )
            .unwrap();
            fs::remove_file(folder.path().join(format!("{number}.view"))).unwrap();
            let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
            command
                .args(["manager", "--config"])
                .arg(&file)
                .current_dir(&folder)
                .stdout(Stdio::null());
            Manager(command.spawn().unwrap())
        })
        .collect();
    let has_resumed = |number| {
        view(folder.path(), number).is_some_and(|view| {
            view["services"]["ms10"] == "asia-southeast1"
                && view["cut"] == cut
                && view["migration"].is_null()
                && view["leader"].is_string()
        })
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    while !(0..3).all(has_resumed) {
        let views: Vec<_> = (0..3).map(|number| view(folder.path(), number)).collect();
        assert!(Instant::now() < deadline, "{views:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
    drop(running);
    folder
}
