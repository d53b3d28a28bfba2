//! The client side of an agent session.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::node::Node;

/// Timeout for a response from the agent. It is far longer than any response should take.
const TIMEOUT: Duration = Duration::from_secs(30);

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

/// The standard input of a session, which requests and heartbeats share.
struct Input {
    pipe: Option<ChildStdin>,
    sends_heartbeats: bool,
}

impl Input {
    fn write_line(&mut self, line: &str) {
        if let Some(pipe) = &mut self.pipe {
            let _ = pipe.write_all(format!("{line}\n").as_bytes());
        }
    }
}

/// Renews the lease as real clients do, however long the test takes between its requests.
fn send_heartbeats(input: &Weak<Mutex<Input>>) {
    loop {
        std::thread::sleep(HEARTBEAT_INTERVAL);
        let Some(input) = input.upgrade() else { return };
        let mut input = input.lock().unwrap();
        if input.sends_heartbeats {
            input.write_line(r#"{"alive":true}"#);
        }
    }
}

/// A running `longhaul-agent session` process and its output lines.
pub(crate) struct Session {
    front: Child,
    input: Arc<Mutex<Input>>,
    answers: Receiver<String>,
    next_id: u64,
}

impl Session {
    /// Starts a session of the testbed `test` on the node's interface.
    pub(crate) fn start(node: &Node, lease: Duration) -> Self {
        let lease = format!("{}ms", lease.as_millis());
        Self::with_options(node, &["--lease", &lease])
    }

    /// Starts a session of the testbed `test` with additional options.
    pub(crate) fn with_options(node: &Node, options: &[&str]) -> Self {
        let args = ["session", "--interface", "eth0", "--testbed", "test"];
        Self::from_command(node.agent(&[&args, options].concat()))
    }

    /// Starts a session that delays `paths` paths by 30 ms.
    pub(crate) fn delaying(node: &Node, lease: Duration, paths: u64) -> Self {
        let mut session = Self::start(node, lease);
        session.apply(30, paths);
        session
    }

    /// Starts a session with an arbitrary command.
    pub(crate) fn from_command(mut command: Command) -> Self {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut front = command.spawn().unwrap();
        let (sender, answers) = channel();
        let output = BufReader::new(front.stdout.take().unwrap());
        std::thread::spawn(move || {
            output
                .lines()
                .map_while(Result::ok)
                .try_for_each(|line| sender.send(line))
        });
        let input = Arc::new(Mutex::new(Input {
            pipe: front.stdin.take(),
            sends_heartbeats: true,
        }));
        let shared = Arc::downgrade(&input);
        std::thread::spawn(move || send_heartbeats(&shared));
        Self {
            input,
            front,
            answers,
            next_id: 0,
        }
    }

    pub(crate) fn pid(&self) -> i32 {
        i32::try_from(self.front.id()).unwrap()
    }

    /// Sends a request and returns its ID. Write errors are ignored, because missing responses
    /// already reveal that the session process has died.
    pub(crate) fn send(&mut self, request: &Value) -> u64 {
        self.next_id += 1;
        let line = json!({ "id": self.next_id, "request": request });
        self.write_line(&line.to_string());
        self.next_id
    }

    pub(crate) fn write_line(&mut self, line: &str) {
        self.input.lock().unwrap().write_line(line);
    }

    pub(crate) fn stop_heartbeats(&mut self) {
        self.input.lock().unwrap().sends_heartbeats = false;
    }

    /// Returns the session's next output line, or `None` once its output is closed.
    pub(crate) fn next(&self) -> Option<Value> {
        match self.answers.recv_timeout(TIMEOUT) {
            Ok(line) => Some(serde_json::from_str(&line).unwrap()),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no answer"),
        }
    }

    /// Sends a request and returns its response.
    pub(crate) fn ask(&mut self, request: &Value) -> Value {
        let id = self.send(request);
        let answer = self.next().expect("the front has ended");
        assert_eq!(answer["id"], id, "{answer}");
        answer["response"].clone()
    }

    /// Applies the delays built by [`row`], and asserts that the request succeeds.
    pub(crate) fn apply(&mut self, delay_ms: u64, paths: u64) {
        let answer = self.ask(&row(delay_ms, paths));
        assert!(answer.get("applied").is_some(), "{answer}");
    }

    pub(crate) fn status(&mut self) -> Value {
        self.ask(&json!("status"))["status"].clone()
    }

    /// Closes standard input and waits for the process to exit. Returns its exit code and standard
    /// error.
    pub(crate) fn end(self) -> (Option<i32>, String) {
        self.input.lock().unwrap().pipe = None;
        while self.next().is_some() {}
        self.wait()
    }

    pub(crate) fn wait(mut self) -> (Option<i32>, String) {
        let stderr = self.front.stderr.take().unwrap();
        let errors = std::io::read_to_string(stderr).unwrap();
        (self.front.wait().unwrap().code(), errors)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send(self.pid(), signal);
    }
}

/// Returns a lease of `milliseconds`, lengthened under User-Mode Linux so that slow processes are
/// not mistaken for dead ones.
pub(crate) fn lease(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds) * if slow() { 8 } else { 1 }
}

pub(crate) fn slow() -> bool {
    std::env::var_os("LONGHAUL_UML").is_some()
}

/// Builds a request that applies `paths` paths with the same delay. The first leads to the peer.
pub(crate) fn row(delay_ms: u64, paths: u64) -> Value {
    let paths: Vec<Value> = (0..paths)
        .map(|host| {
            let prefix = format!("10.9.{}.{}/32", host / 250, host % 250 + 2);
            json!({ "prefixes": [prefix], "impairment": { "delay": delay_ms * 1_000_000 } })
        })
        .collect();
    json!({ "apply": { "intent": { "base": { "paths": paths } }, "backend": "auto" } })
}

/// Returns the delayed paths in a node's status.
pub(crate) fn paths(status: &Value) -> &Vec<Value> {
    status["intent"]["base"]["paths"].as_array().unwrap()
}

/// Sends a signal, ignoring the error if the process has exited.
pub(crate) fn send(pid: i32, signal: Signal) {
    let _ = kill(Pid::from_raw(pid), signal);
}
