//! Runs current commands against a recorded first-release lab, and recorded first-release commands
//! against a current lab.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_harness::{fixtures, skip_without_namespaces};
use nix::fcntl::{Flock, FlockArg};
use serde_json::{Value, json};

use crate::recorded::{Session, missing, name, sessions};

const LAB: &str = include_str!("recorded/lab.txt");

/// Runs longhaul, asserts that it succeeds, and returns its output.
fn succeed(folder: &Path, args: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command
        .args(args.split(' '))
        .current_dir(folder)
        .env("LONGHAUL_RUNTIME_DIR", folder.join("run"));
    let output = command.output().unwrap();
    let printed = [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8(bytes).unwrap())
        .concat();
    assert!(output.status.success(), "{args}\n{printed}");
    printed
}

/// Returns the kind of a request, with the target node if it is relayed.
fn key(ask: &Value) -> String {
    match ask.get("relay") {
        Some(relay) => format!("{} of {}", name(&relay["request"]), relay["node"]),
        None => name(ask).to_owned(),
    }
}

/// Returns the recorded response to a request of this kind, or the first release's error for
/// unknown requests.
fn answer(known: &Session, ask: &Value) -> Value {
    let found = known
        .iter()
        .find(|(request, _)| key(&request["ask"]) == key(ask));
    let unknown = json!({ "relayed": { "response": { "failed": { "message": "the request cannot be read: unknown variant" } } } });
    found.map_or(unknown, |(_, answer)| answer["tell"].clone())
}

/// Mocks the control socket of a first-release lab until it receives `stop`.
fn hold(listener: &UnixListener, lock: Flock<File>) {
    let known: Session = sessions(LAB).concat();
    for client in listener.incoming().map(Result::unwrap) {
        for line in BufReader::new(&client).lines().map(Result::unwrap) {
            let line: Value = serde_json::from_str(&line).unwrap();
            if line["ask"] == "stop" {
                return drop(lock);
            }
            let answer = json!({ "id": line["id"], "tell": answer(&known, &line["ask"]) });
            writeln!(&client, "{answer}").unwrap();
        }
    }
}

#[test]
fn current_commands_work_with_lab_from_first_release() {
    let folder = tempfile::tempdir().unwrap();
    let lab = folder.path().join("run/left");
    std::fs::create_dir_all(&lab).unwrap();
    std::fs::write(folder.path().join("far.csv"), "0,30\n30,0\n").unwrap();
    let lock = Flock::lock(
        File::create(lab.join("lock")).unwrap(),
        FlockArg::LockExclusive,
    )
    .unwrap();
    std::fs::write(lab.join("hosts"), "10.77.0.1\tn1\n10.77.0.2\tn2\n").unwrap();
    let listener = UnixListener::bind(lab.join("control")).unwrap();
    let holder = std::thread::spawn(move || hold(&listener, lock));
    let succeed = |args: &str| succeed(folder.path(), args);
    assert!(succeed("lab list").contains("left"));
    let listed: Value = serde_json::from_str(&succeed("lab list --json")).unwrap();
    assert_eq!(
        listed["labs"][0]["version"], "0.1.0 (607e6beabea3)",
        "{listed}"
    );
    assert!(succeed("status --name left").contains("PASS: all 2 nodes of "));
    assert!(succeed("apply far.csv --name left -v").starts_with("4 updates"));
    assert!(succeed("clear --name left").ends_with("cleared lab `left`\n"));
    assert_eq!(succeed("lab down --name left"), "lab `left` is down\n");
    holder.join().unwrap();
}

fn read_json(path: &Path) -> Value {
    std::fs::read_to_string(path).unwrap().parse().unwrap()
}

/// Sends a recorded session's requests and reads the answers.
fn repeat(control: &Path, session: &Session) {
    let client = UnixStream::connect(control).unwrap();
    let mut lines = BufReader::new(&client).lines();
    for (request, _) in session {
        let mut request = request.clone();
        if let Some(start) = request.pointer_mut("/ask/relay/request/probe/start_realtime_ns") {
            let ahead =
                SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + Duration::from_millis(500);
            *start = json!(u64::try_from(ahead.as_nanos()).unwrap());
        }
        writeln!(&client, "{request}").unwrap();
    }
    for _ in session {
        let found: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        let (request, recorded) = session
            .iter()
            .find(|(request, _)| request["id"] == found["id"])
            .unwrap();
        assert_eq!(missing(recorded, &found), None, "{request}\n{found}");
    }
}

#[test]
fn current_lab_accepts_requests_from_first_release() {
    skip_without_namespaces!();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("near.csv"), "0,10\n10,0\n").unwrap();
    succeed(folder.path(), "lab up near.csv --name left --detach");
    let control = folder.path().join("run/left/control");
    let repeated = std::panic::catch_unwind(|| {
        let released = read_json(&fixtures::folder("0.2.0").join("files/lab-registry.json"));
        let current = read_json(&control.with_file_name("lab.json"));
        assert_eq!(missing(&released, &current), None);
        for session in &sessions(LAB) {
            repeat(&control, session);
        }
    });
    succeed(folder.path(), "lab down left");
    assert!(repeated.is_ok(), "see above");
}
