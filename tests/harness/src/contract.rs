//! The contract that every kind of testbed must satisfy, checked through the `longhaul` binary and
//! `ping`.
//!
//! The sixth rule, that only the right namespace is changed, needs a container engine that reports
//! wrong data. It is checked in `tests/containers/contract.rs`.

mod refreshing;
pub mod sequences;

use crate::wait_until;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The round-trip time between any two nodes or regions of the test matrix, in milliseconds.
pub const ROUND_TRIP_MS: f64 = 120.0;

/// The `--tolerance` option for verifications. It is wide, since accuracy has its own tests.
const TOLERANCE: &str = "--tolerance=0%,45ms";

const TIMEOUT: Duration = Duration::from_secs(90);

/// How long to check that cleared delays stay cleared. Any background process would have restored
/// them by then.
const RESTORE_WINDOW: Duration = Duration::from_secs(3);

/// A running testbed whose compliance with the contract is tested.
pub trait Subject {
    /// Returns a folder that longhaul can read and write.
    fn folder(&self) -> PathBuf;

    /// Starts longhaul, with its standard output and standard error redirected to `output`.
    fn start(&self, arguments: &[&str], output: File) -> Child;

    /// Returns the options that select the testbed.
    fn options(&self) -> &'static str;

    /// Returns different options that select some or all of the same nodes, including the first
    /// two.
    fn other_options(&self) -> &'static str {
        self.options()
    }

    /// Returns the names of the nodes or regions to use in a matrix.
    fn entries(&self) -> &'static [&'static str];

    /// Runs `ping` with `options` from the first node or region in [`entries`](Self::entries) to
    /// the second, and returns its output.
    fn ping(&self, options: &str) -> String;

    /// Makes one more node match the selection. Returns false if the nodes are fixed.
    fn add_member(&mut self) -> bool;

    /// Like [`ping`](Self::ping), but from the node that [`add_member`](Self::add_member) added.
    /// Returns `None` if the testbed does not delay nodes that join later.
    fn ping_from_member(&self, _options: &str) -> Option<String> {
        None
    }

    /// Returns the `testbed` of the plans that run on this kind of testbed, or `None` if it refuses
    /// plans.
    fn plan_testbed(&self) -> Option<&'static str> {
        None
    }

    /// Returns `true` if the testbed is a lab, whose delays persist without a running command.
    fn is_lab(&self) -> bool {
        false
    }
}

const PING: &str = "-n -c 3 -i 0.05 -W 1";

/// Returns the fastest round trip in the output of `ping`, in milliseconds, or infinity if there
/// was no reply.
pub fn fastest_ms(output: &str) -> f64 {
    assert!(output.contains("transmitted"), "ping has not run: {output}");
    output
        .split("time=")
        .skip(1)
        .filter_map(|rest| rest.split(' ').next()?.parse().ok())
        .fold(f64::INFINITY, f64::min)
}

fn is_delayed(output: &str) -> bool {
    (ROUND_TRIP_MS..ROUND_TRIP_MS * 1.5).contains(&fastest_ms(output))
}

fn is_bare(output: &str) -> bool {
    fastest_ms(output) < ROUND_TRIP_MS / 4.0
}

/// A running command. Dropping it kills the command.
struct Running {
    child: Child,
    output: PathBuf,
}

impl Running {
    fn output(&self) -> String {
        fs::read_to_string(&self.output).expect("read the output")
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.child
            .try_wait()
            .expect("wait")
            .map(|status| status.code().unwrap_or(-1))
    }

    /// Returns the exit code and the output.
    #[track_caller]
    fn finish(mut self) -> (i32, String) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(code) = self.exit_code() {
                return (code, self.output());
            }
            assert!(
                Instant::now() < deadline,
                "it does not end: {}",
                self.output()
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    #[track_caller]
    fn interrupt(self) -> (i32, String) {
        let pid = Pid::from_raw(self.child.id().try_into().expect("a process ID"));
        kill(pid, Signal::SIGTERM).expect("signal");
        self.finish()
    }

    /// Waits until the running command reports that delays were lost. Then interrupts it, unless it
    /// exits by itself, as it does when all delays are lost.
    fn interrupt_unless_it_notices(mut self) -> (i32, String) {
        wait_until("the holder notices", || {
            self.output().contains("another command")
        });
        let start = Instant::now();
        while start.elapsed() < RESTORE_WINDOW {
            if self.exit_code().is_some() {
                return self.finish();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        self.interrupt()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

struct Suite<'a> {
    subject: &'a mut dyn Subject,
    folder: PathBuf,
    commands: usize,
}

/// A part of the contract that can be checked on a testbed of its own.
#[derive(Debug, Clone, Copy)]
pub enum Part {
    Holding,
    CutPaths,
    Plans,
    Refreshing,
    /// Leaves the testbed with one more node, unless its nodes are fixed.
    Membership,
}

/// Checks rules 1 to 5 of the testbed contract. The testbed must start without delays.
pub fn check(subject: &mut dyn Subject) {
    let all = [
        Part::Holding,
        Part::CutPaths,
        Part::Plans,
        Part::Refreshing,
        Part::Membership,
    ];
    check_parts(subject, &all);
}

/// Like [`check`], for some parts.
pub fn check_parts(subject: &mut dyn Subject, parts: &[Part]) {
    let folder = subject.folder();
    write_files(&folder, subject.entries());
    let mut suite = Suite {
        subject,
        folder,
        commands: 0,
    };

    for part in parts {
        match part {
            Part::Holding => {
                suite.one_holder();
                suite.success_covers_the_whole_time();
                suite.removal_is_final();
            }
            Part::CutPaths => suite.cut_path_is_measured(),
            Part::Plans => suite.plans(),
            Part::Refreshing => suite.refreshing(),
            Part::Membership => suite.membership_is_looked_up(),
        }
    }
}

/// Returns a CSV matrix with the same `delay` between all `entries`.
pub fn uniform_matrix(entries: &[&str], delay: f64) -> String {
    let rows = entries.iter().map(|from| {
        let cells = entries
            .iter()
            .map(|to| if to == from { 0.0 } else { delay }.to_string());
        format!("{from},{}", cells.collect::<Vec<_>>().join(","))
    });
    format!(
        ",{}\n{}\n",
        entries.join(","),
        rows.collect::<Vec<_>>().join("\n")
    )
}

fn write_files(folder: &Path, entries: &[&str]) {
    let cut = format!(
        "apiVersion: longhaul/v1\nmatrix: far.csv\npaths:\n  - {{from: {}, to: {}, loss: 100%}}\n",
        entries[0], entries[1]
    );
    for (name, text) in [
        ("far.csv", uniform_matrix(entries, ROUND_TRIP_MS / 2.0)),
        ("near.csv", uniform_matrix(entries, 1.0)),
        ("cut.yaml", cut),
    ] {
        fs::write(folder.join(name), text).expect("write a matrix");
    }
}

/// Returns a plan with short trials on the `network` of a file.
fn plan(testbed: &str, network: &str, repetitions: u32, node: &str) -> String {
    format!(
        "apiVersion: longhaul/v1
name: contract
question: Does a run keep the contract?
testbed: {testbed}
repetitions: {repetitions}
topologies: [{{name: net, {network}}}]
strategies: [{{policy: round-robin}}]
balancing:
  duration: 1s
  timeout: 500ms
  service: {{time: {{fixed: 1ms}}}}
  instances: {{on: [{node}]}}
  clients: {{each: 1, rate: 5/s, arrivals: fixed}}
  qos: {{within: 400ms, atLeast: 90%, window: 1s}}
"
    )
}

impl Suite<'_> {
    /// Starts a command line, in which `@` is replaced with the test's folder.
    fn start(&mut self, command: &str, options: &str) -> Running {
        self.commands += 1;
        let output = self.folder.join(format!("output-{}", self.commands));
        let args: Vec<String> = command
            .split(' ')
            .chain(options.split_whitespace())
            .map(|arg| arg.replace('@', &format!("{}/", self.folder.display())))
            .collect();
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let child = self
            .subject
            .start(&args, File::create(&output).expect("create a file"));
        Running { child, output }
    }

    #[track_caller]
    fn run_with(&mut self, command: &str, options: &str, expected: i32) -> String {
        let (code, output) = self.start(command, options).finish();
        assert_eq!(code, expected, "longhaul {command} {options}: {output}");
        output
    }

    #[track_caller]
    fn run(&mut self, command: &str, expected: i32) -> String {
        self.run_with(command, self.subject.options(), expected)
    }

    /// Starts a command that holds the delays, and waits until they are in place.
    fn hold(&mut self) -> Running {
        let (command, sign) = if self.subject.is_lab() {
            ("replay --every 1h @far.csv @near.csv", "replay on")
        } else {
            ("apply @far.csv", "press Ctrl-C to remove the delays")
        };
        let mut holder = self.start(command, self.subject.options());
        wait_until("the command holds the delays", || {
            assert!(holder.exit_code().is_none(), "{}", holder.output());
            holder.output().contains(sign)
        });
        wait_until("ping is delayed", || is_delayed(&self.subject.ping(PING)));
        holder
    }

    fn one_holder(&mut self) {
        let holder = self.hold();
        let output = self.run_with("apply @near.csv", self.subject.other_options(), 2);
        assert!(output.contains("is held by `longhaul"), "{output}");
        let ping = self.subject.ping(PING);
        assert!(is_delayed(&ping), "{ping}");
        let (code, output) = holder.interrupt();
        assert_eq!(
            code,
            if self.subject.is_lab() { 143 } else { 0 },
            "{output}"
        );
    }

    fn success_covers_the_whole_time(&mut self) {
        let holder = self.hold();
        self.run_with("clear", self.subject.other_options(), 0);
        assert!(is_bare(&self.subject.ping(PING)));
        let (code, output) = holder.interrupt_unless_it_notices();
        assert!(
            [1, 2].contains(&code) && output.contains("another command"),
            "{code}: {output}"
        );
    }

    fn removal_is_final(&mut self) {
        let commands: &[&str] = if self.subject.is_lab() {
            &["clear"]
        } else {
            &["clear", "panic"]
        };
        for command in commands {
            self.run("apply @far.csv --for 10m", 0);
            let ping = self.subject.ping(PING);
            assert!(is_delayed(&ping), "{ping}");
            self.run("status", 0);
            self.run_with(command, self.subject.other_options(), 0);
            let start = Instant::now();
            while start.elapsed() < RESTORE_WINDOW {
                let ping = self.subject.ping(PING);
                assert!(is_bare(&ping), "after {command}: {ping}");
            }
        }
    }

    fn cut_path_is_measured(&mut self) {
        self.run(
            &format!(
                "replay --every 2s @far.csv @cut.yaml --measure {TOLERANCE} --output @replayed"
            ),
            0,
        );
        self.run("apply @cut.yaml --for 10m", 0);
        assert!(fastest_ms(&self.subject.ping(PING)).is_infinite());
        self.run(&format!("measure --probes 5 {TOLERANCE}"), 0);
        self.run(&self.verify_command("cut.yaml"), 0);
        self.run("clear", 0);
    }

    /// Checks rules 2 to 5 for `run`. Its nodes are fixed by the plan.
    fn plans(&mut self) {
        let testbed = self.subject.plan_testbed();
        for (name, network, repetitions) in [
            ("long", "matrix: far.csv", 1_000),
            ("short", "impairments: cut.yaml", 1),
        ] {
            let text = plan(
                testbed.unwrap_or("kubernetes"),
                network,
                repetitions,
                self.subject.entries()[0],
            );
            fs::write(self.folder.join(format!("{name}.yaml")), text).expect("write a plan");
        }
        if testbed.is_none() {
            let output = self.run("run @short.yaml --output @refused", 2);
            assert!(output.contains("plans run "), "{output}");
        } else if self.subject.is_lab() {
            // `run` starts a separate lab.
            self.run_holds_its_delays("");
            self.run_accepts_cut_path("");
        } else {
            self.run_yields_to_holder();
            self.run_holds_its_delays(self.subject.options());
            self.run_accepts_cut_path(self.subject.options());
        }
    }

    fn run_yields_to_holder(&mut self) {
        let holder = self.hold();
        let output = self.run("run @short.yaml --output @second", 2);
        assert!(output.contains("is held by `longhaul apply`"), "{output}");
        let ping = self.subject.ping(PING);
        assert!(is_delayed(&ping), "{ping}");
        let (code, output) = holder.interrupt();
        assert_eq!(code, 0, "{output}");
    }

    fn run_holds_its_delays(&mut self, options: &str) {
        let mut run = self.start("run @long.yaml --output @long", options);
        wait_until("the run has verified its delays", || {
            assert!(run.exit_code().is_none(), "{}", run.output());
            self.folder
                .join("long/matrices/measured-p0-t0.csv")
                .exists()
        });
        let same_nodes = if self.subject.is_lab() {
            let labs = self.run_with("lab list", "", 0);
            let name = labs
                .split_whitespace()
                .find(|word| word.starts_with("run-"));
            format!("--name {}", name.expect("the lab of the run"))
        } else {
            wait_until("ping is delayed", || is_delayed(&self.subject.ping(PING)));
            self.subject.other_options().to_owned()
        };
        let output = self.run_with("apply @near.csv", &same_nodes, 2);
        assert!(output.contains("is held by `longhaul run`"), "{output}");
        self.run_with("clear", &same_nodes, 0);
        let (code, output) = run.finish();
        assert!(
            code == 2 && output.contains("another command"),
            "{code}: {output}"
        );
        wait_until("no delay is left", || is_bare(&self.subject.ping(PING)));
    }

    fn run_accepts_cut_path(&mut self, options: &str) {
        self.run_with("run @short.yaml --output @short", options, 0);
        wait_until("no delay is left", || is_bare(&self.subject.ping(PING)));
    }

    fn membership_is_looked_up(&mut self) {
        let holder = self.hold();
        if !self.subject.add_member() {
            return;
        }
        if self.subject.ping_from_member(PING).is_some() {
            wait_until("the new node is delayed", || {
                self.subject
                    .ping_from_member(PING)
                    .is_some_and(|ping| is_delayed(&ping))
            });
            self.run("status", 0);
            // The new node may have sent packets before it was delayed, which makes the command
            // fail.
            let (code, output) = holder.interrupt();
            assert!(
                code == 1 || output.contains("before its first packet"),
                "{code}: {output}"
            );
        } else {
            let output = self.run("status", 1);
            assert!(output.contains("no delays"), "{output}");
            self.run(&format!("measure --probes 2 {TOLERANCE}"), 1);
            holder.interrupt();
        }
    }
}
