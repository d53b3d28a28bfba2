//! Tests with torn, damaged, replaced and version 1 state files.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use longhaul_consensus::raft::LogEntry;
use longhaul_harness::fixtures;

use super::*;

/// Returns a file of a version 1 manager.
fn stored(name: &str) -> String {
    // Unpack only once: a child process would briefly inherit the locks of other tests.
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| fixtures::folder("0.1.0+e2ccf95"));
    fs::read_to_string(FOLDER.join("manager").join(name)).unwrap()
}

fn domains(application: &str) -> DomainModel {
    let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
    DomainModel::parse("app.yaml", application.as_bytes(), &names).unwrap()
}

fn open(path: &Path, sync: bool) -> anyhow::Result<OpenedStateFile> {
    open_with(path, sync, &stored("app.yaml"), None)
}

fn open_with(
    path: &Path,
    sync: bool,
    application: &str,
    view: Option<&Path>,
) -> anyhow::Result<OpenedStateFile> {
    let group = ConsensusGroup {
        domains: &domains(application),
        own: 0,
        view,
    };
    StateFile::open(path, sync, group)
}

/// Returns the error message of a failed open.
fn error_message(opened: anyhow::Result<OpenedStateFile>) -> String {
    opened.unwrap_err().to_string()
}

fn record(term: u64, entries: &[u64]) -> StateRecord {
    StateRecord {
        term,
        vote: 1,
        snapshot: None,
        entries: entries
            .iter()
            .map(|&index| LogEntry {
                term,
                index,
                data: Vec::new(),
            })
            .collect(),
    }
}

fn snapshot(term: u64, index: u64, entries: &[u64]) -> StateRecord {
    StateRecord {
        snapshot: Some(LogEntry {
            term,
            index,
            data: b"{}".to_vec(),
        }),
        ..record(term, entries)
    }
}

#[test]
fn torn_record_is_discarded() {
    for sync in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        drop(open(&path, sync).unwrap());
        let OpenedStateFile {
            mut state_file,
            records,
            ..
        } = open(&path, sync).unwrap();
        assert_eq!(records, []);
        assert!(error_message(open(&path, sync)).contains("another manager is using"));
        state_file.append(&record(1, &[1])).unwrap();
        state_file.append(&record(2, &[2])).unwrap();
        let torn = fs::read_to_string(&path).unwrap() + "{\"term\":3,";
        fs::write(&path, &torn).unwrap();
        assert!(open(&path, sync).is_err());
        // The other manager may be writing this line.
        assert_eq!(fs::read_to_string(&path).unwrap(), torn);
        drop(state_file);
        let OpenedStateFile {
            mut state_file,
            records,
            ..
        } = open(&path, sync).unwrap();
        assert_eq!((records[0].term, records[0].entries.len()), (2, 2));
        state_file.append(&record(4, &[3])).unwrap();
        drop(state_file);
        assert_eq!(open(&path, sync).unwrap().records[0].entries.len(), 3);
    }
}

#[test]
fn snapshot_replaces_earlier_records() {
    let folder = tempfile::tempdir().unwrap();
    let [real, link] = ["real", "link"].map(|name| folder.path().join(name));
    std::os::unix::fs::symlink(&real, &link).unwrap();
    // Simulate a manager that was killed during an earlier snapshot.
    fs::write(temp_path(&real), "{\"format\":").unwrap();
    let mut state_file = open(&link, true).unwrap().state_file;
    for index in 1..=300 {
        state_file.append(&record(1, &[index])).unwrap();
    }
    let before = fs::metadata(&real).unwrap().len();
    state_file.append(&snapshot(2, 299, &[300])).unwrap();
    assert!(
        fs::metadata(&real).unwrap().len() * 20 < before
            && fs::symlink_metadata(&link).unwrap().is_symlink()
    );
    assert!(!temp_path(&real).exists());
    // The new file is locked too.
    assert!(error_message(open(&link, true)).contains("another manager is using"));
    state_file.append(&record(3, &[301])).unwrap();
    drop(state_file);
    let persistent = open(&link, true).unwrap().records.remove(0);
    assert_eq!((persistent.term, persistent.entries.len()), (3, 2));
    assert_eq!(persistent.snapshot.unwrap().index, 299);
}

fn without_line(text: &str, line: usize) -> String {
    let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
    lines.remove(line);
    lines.concat()
}

fn corrupt(text: &str) -> String {
    text.replacen("{\"term\":2", "nothing", 1)
}

#[test]
fn corruption_error_has_line_and_advice() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state");
    let mut state_file = open(&path, false).unwrap().state_file;
    for index in 1..=5 {
        state_file.append(&record(index, &[index])).unwrap();
    }
    drop(state_file);
    let whole = fs::read_to_string(&path).unwrap();
    let lower = whole.replacen("\"term\":3", "\"term\":2", 1);
    for (text, expected) in [
        (
            without_line(&whole, 3),
            "4: checksum mismatch: the line was modified, or an earlier line is missing",
        ),
        (without_line(&whole, 0), "1: the header line is missing"),
        (lower, "4: checksum mismatch: the line was modified"),
        (
            corrupt(&whole),
            "3: checksum mismatch: the line was modified",
        ),
        (
            without_line(&stored("0.state"), 1),
            "3: gap in the log: expected entry 1, found entry 2",
        ),
        (
            without_line(&stored("0.state"), 4),
            "6: gap in the log: expected entry 3, found entry 4",
        ),
        (corrupt(&stored("0.state")), "3: invalid record"),
        ("{}\nnothing\n".to_owned(), "1: invalid record"),
        ("\0\0\0\n".to_owned(), "1: invalid record"),
    ] {
        fs::write(&path, &text).unwrap();
        let message = error_message(open(&path, false));
        assert!(
            message.contains(&format!("state:{expected}")),
            "{expected}: {message}"
        );
        assert!(
            message.contains("replace it with the state file whose last line"),
            "{message}"
        );
        // The file is left untouched for inspection.
        assert_eq!(fs::read_to_string(&path).unwrap(), text);
    }
    fs::write(&path, whole.replace("manager-state/v2", "manager-state/v3")).unwrap();
    let message = error_message(open(&path, false));
    let expected = "has the format `longhaul/manager-state/v3`, which needs a newer version";
    assert!(message.contains(expected), "{message}");
}

#[test]
fn version_1_state_is_upgraded() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state");
    fs::write(&path, stored("0.state")).unwrap();
    let opened = open(&path, false).unwrap();
    let migration = NamedMigration {
        service: "ms10".into(),
        from: "europe-west3".into(),
        to: "asia-southeast1".into(),
    };
    assert_eq!(opened.renamed, [migration]);
    let kept = opened.records;
    assert_eq!((kept[0].term, kept[0].vote), (3, 3));
    assert_eq!(kept[0].entries.len(), 4);
    drop(opened.state_file);
    // After the upgrade, the application may change.
    let first = "services:\n  - {name: ms0, domain: us-east4}\n";
    let more = stored("app.yaml").replace("services:\n", first);
    let again = open_with(&path, false, &more, None).unwrap();
    assert_eq!((again.records, again.renamed), (kept, Vec::new()));
    // Before the upgrade, a changed application would attribute the migration to another service.
    drop(again.state_file);
    fs::write(&path, stored("0.state")).unwrap();
    let message = error_message(open_with(&path, false, &more, None));
    for part in [
        "entry 3 moves service 10 out of europe-west3, but the application's service 10 is `ms9` in asia-southeast1",
        "Start all managers once with the original application file",
    ] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(fs::read_to_string(&path).unwrap(), stored("0.state"));
    // Another service of the same domain takes the index of `ms10`. Only the view reveals that.
    let view = folder.path().join("view");
    let new = "  - {name: new, domain: europe-west3}\n  - {name: ms10";
    let wrong = stored("app.yaml").replace("  - {name: ms10", new);
    fs::write(&view, stored("0.view")).unwrap();
    let message = error_message(open_with(&path, false, &wrong, Some(&view)));
    assert!(
        message.contains("the manager's view file lists different services"),
        "{message}"
    );
    open_with(&path, false, &stored("app.yaml"), Some(&view)).unwrap();
}

/// Another process, such as a second manager, removes unlocked temporary files from the folder.
#[test]
fn replace_survives_concurrent_sweep() {
    let folder = tempfile::tempdir().unwrap();
    let mut state_file = open(&folder.path().join("state"), false)
        .unwrap()
        .state_file;
    std::thread::scope(|scope| {
        let writer = scope.spawn(move || (0..2_000).try_for_each(|_| state_file.replace(&[])));
        while !writer.is_finished() {
            longhaul_core::storage::sweep(folder.path());
        }
        writer.join().unwrap().unwrap();
    });
}
