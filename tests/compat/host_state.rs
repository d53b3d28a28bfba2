//! Opens what releases left on hosts, and what their cron jobs remembered.
//!
//! In `fixtures/0.8.0.tar.gz`, `agent/status.json` is the keeper of `paris` after `apply --refresh`
//! with `agent/net.csv`, a `set` and a `partition --for`. `state/` has the state of that refresh
//! after `tokyo` went down, and that of `report --check --changes` for the week of 0.7.0.

use std::fs;
use std::path::Path;
use std::process::Command;

use longhaul_agent::predecessor::PredecessorState;
use longhaul_core::units::Delay;
use longhaul_harness::{executable, fixtures};
use longhaul_network::intended::Expiry;
use longhaul_shaping::{BackendChoice, Row};
use serde_json::{Value, json};

use crate::json_fields::missing;

/// Returns the last status in a file of responses, as written and as read.
fn last_status(release: &str, file: &str) -> (Value, PredecessorState) {
    let text = fixtures::text(release, file);
    let mut responses = text
        .lines()
        .map(|line| line.parse::<Value>().unwrap()["response"].take());
    let mut response = responses
        .rfind(|response| response.get("status").is_some())
        .unwrap();
    let state = PredecessorState::read(&response).unwrap();
    (response["status"].take(), state)
}

fn delays(row: &Row) -> Vec<Delay> {
    row.paths.iter().map(|path| path.impairment.delay).collect()
}

#[test]
fn rows_rules_and_members_are_read_whole() {
    for (release, file) in [
        ("0.6.0", "agent/4-status.replies.jsonl"),
        ("0.7.0", "agent/4-status.replies.jsonl"),
        ("0.8.0", "agent/status.json"),
    ] {
        let (mut written, state) = last_status(release, file);
        let members = &mut written["member"]["settings"]["membership"];
        *members = members.as_str().unwrap().parse().unwrap();
        assert_eq!(
            missing(&written["member"], &json!(state.member)),
            None,
            "{release}"
        );

        let paths = written["row"]["paths"].as_array().unwrap();
        assert_eq!(state.intent.row().paths.len(), paths.len(), "{release}");
        for (path, written) in state.intent.row().paths.iter().zip(paths) {
            assert_eq!(json!(path.selectors), written["selectors"], "{release}");
            assert_eq!(
                json!(path.impairment.delay),
                written["impairment"]["delay"],
                "{release}"
            );
        }
        assert!(!state.intent.rules().is_empty(), "{release}");
    }
}

#[test]
fn refreshed_matrix_and_timed_partition_keep_their_values() {
    let (written, state) = last_status("0.8.0", "agent/status.json");
    let row = state.intent.row();

    assert_eq!(state.backend(), Some(BackendChoice::Auto));
    assert_eq!(
        delays(state.intent.base()),
        [15, 110].map(Delay::from_millis)
    );
    let to_oslo = &row.paths[0].impairment;
    assert!(to_oslo.keep_order == Some(true) && to_oslo.per_packet && to_oslo.reorder.is_none());

    let rules = state.intent.rules();
    assert_eq!(
        rules.overrides(),
        ["from paris to oslo: jitter 2ms, keep order true, loss 1%, per packet true"]
    );
    assert_eq!(rules.partitions().count(), 1);
    assert_eq!(rules.next_expiry(), Some(Expiry(1_799_441_144_334)));
    let stored = written["row"]["rules"]["json"].as_str().unwrap();
    assert_eq!(missing(&stored.parse().unwrap(), &json!(rules)), None);

    // The agent derives the row from the rules when one of them ends.
    let derived = state.intent.at_step(state.intent.base().clone());
    assert_eq!(derived.row().paths, row.paths);
}

/// Runs longhaul as cron would, with its state in `folder`. Asserts that the answer is no, and
/// returns all that it printed.
fn run_failing(folder: &Path, line: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .envs(longhaul_harness::ENVIRONMENT)
        .args(line.split(' '))
        .current_dir(folder)
        .env("XDG_STATE_HOME", folder)
        .env("LONGHAUL_SSH", folder.join("ssh"))
        .output()
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(1), "{printed}");
    printed
}

#[test]
fn refresh_remembers_its_lost_host() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(
        folder.join("net.csv"),
        fixtures::text("0.8.0", "agent/net.csv"),
    )
    .unwrap();
    executable::write(
        folder.join("ssh"),
        "#!/bin/sh\necho 'ssh: connect to host h port 22: No route to host' >&2\nexit 255\n",
    );
    let name = "refresh-60bcf29c16f4e4c5.json";
    let state = fixtures::text("0.8.0", &format!("state/{name}"));
    fs::create_dir(folder.join("longhaul")).unwrap();
    fs::write(folder.join("longhaul").join(name), state).unwrap();

    let printed = run_failing(
        folder,
        "apply --hosts paris=10.9.0.1,oslo=10.9.0.2,tokyo=10.9.0.3 net.csv --for 1h --refresh",
    );

    let is_news = |host| printed.contains(&format!("lost: `{host}`"));
    assert_eq!(
        ["paris", "oslo", "tokyo"].map(is_news),
        [true, true, false],
        "{printed}"
    );
}

#[test]
fn check_remembers_its_incidents() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let recording = fixtures::folder("0.7.0").join("files/week.csv.gz");
    fs::copy(recording, folder.join("week.csv.gz")).unwrap();
    let check = || run_failing(folder, "report week.csv.gz --check --changes");
    assert!(check().contains("began: paris ↔ oslo"));
    // The name of the state depends on the folder of the recording.
    let mut states = fs::read_dir(folder.join("longhaul")).unwrap();
    let file = states.next().unwrap().unwrap().path();
    let stored = fixtures::text("0.8.0", "state/report-week.json");
    fs::write(&file, &stored).unwrap();

    assert_eq!(check(), "");

    let saved: Value = fs::read_to_string(file).unwrap().parse().unwrap();
    assert_eq!(saved, stored.parse::<Value>().unwrap());
}
