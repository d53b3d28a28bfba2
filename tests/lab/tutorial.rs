//! Follows `docs/start/tutorial.md`: saves its files, runs its commands, and checks their results.

use std::process::Output;

use longhaul_harness::{manual, programs};

use super::user::{User, describe};

const PAGE: &str = include_str!("../../docs/start/tutorial.md");

/// Latency that etcd, its disk and a busy machine may add to a write, in milliseconds.
const OVERHEAD_MS: f64 = 60.0;

/// Simulates a reader's shell in an empty folder. Holds the tutorial's commands that have not run
/// yet.
struct Reader {
    user: User,
    /// Each command with its line number.
    commands: std::vec::IntoIter<(usize, &'static str)>,
}

impl Reader {
    /// Saves each code block that follows a file name and a colon, and collects the commands that
    /// follow a prompt.
    fn new(user: User) -> Self {
        let parts: Vec<&str> = PAGE.split("```").collect();
        let commands: Vec<_> = PAGE
            .lines()
            .enumerate()
            .filter_map(|(index, line)| Some((index + 1, line.strip_prefix("$ ")?)))
            .collect();
        for pair in parts.as_chunks::<2>().0 {
            let (language, code) = pair[1].split_once('\n').unwrap();
            if language == "console" {
                continue;
            }
            if let Some(prose) = pair[0].trim_end().strip_suffix("`:") {
                user.write(prose.rsplit('`').next().unwrap(), code);
            }
        }
        Self {
            user,
            commands: commands.into_iter(),
        }
    }

    /// Runs the next command, which must contain `words` and print what the page shows.
    fn run(&mut self, words: &str) -> Output {
        let (line, command) = self.commands.next().expect("another command");
        assert!(command.contains(words), "`{command}` lacks `{words}`");
        let script = format!("exec 2>&1; PATH=$PWD:$PATH; {command}");
        let mut shell = self.user.command_for("timeout");
        let output = shell.args(["300", "sh", "-c", &script]).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        manual::assert_shown("docs/start/tutorial.md", &line.to_string(), &printed);
        output
    }

    /// Runs the next command, which must succeed, and returns its output.
    fn succeed(&mut self, words: &str) -> String {
        let output = self.run(words);
        assert!(output.status.success(), "{words}: {}", describe(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    fn expect(&mut self, words: &str, expected: &str) {
        let printed = self.succeed(words);
        assert!(printed.contains(expected), "{words}: {printed}");
    }

    /// Returns the latency of the tutorial's next etcd write on `node`, in milliseconds. Repeats a
    /// slow write, as a disk may stall.
    fn write_ms(&mut self, node: &str, expected_ms: f64) -> f64 {
        let commands = self.commands.clone();
        let mut fastest = f64::INFINITY;
        for _ in 0..5 {
            self.commands = commands.clone();
            let printed = self.succeed(&format!("{node} -- sh put.sh"));
            let sample: serde_json::Value = serde_json::from_str(&printed).unwrap();
            fastest = fastest.min(sample["value"].as_f64().unwrap() * 1000.0);
            if fastest < expected_ms + OVERHEAD_MS {
                break;
            }
        }
        fastest
    }
}

fn assert_fits(what: &str, measured_ms: f64, expected_ms: f64) {
    assert!(
        (expected_ms..expected_ms + OVERHEAD_MS).contains(&measured_ms),
        "{what}: {measured_ms} ms, but the matrix predicts {expected_ms} ms"
    );
}

/// Returns the lowest write latency among a strategy's trials in `metrics.csv`, in milliseconds.
fn fastest_trial_ms(metrics: &str, strategy: &str) -> f64 {
    let columns = format!(",{strategy},write,");
    let values: Vec<f64> = metrics
        .lines()
        .filter_map(|line| line.split_once(&columns)?.1.split(',').next()?.parse().ok())
        .collect();
    assert_eq!(values.len(), 3, "{metrics}");
    values.into_iter().fold(f64::INFINITY, f64::min)
}

#[test]
fn tutorial_works_as_written() {
    for program in ["etcd", "etcdctl", "curl"] {
        if programs::find_or_skip(program).is_none() {
            return;
        }
    }
    // The last user is not root. If the test panics, removing that user's folder stops the lab.
    let mut reader = Reader::new(User::all().pop().unwrap().with_all_pictures());

    reader.expect("verify", "PASS");
    reader.succeed("lab up");
    reader.expect("frankfurt -- etcdctl put", "OK");
    reader.expect("singapore -- etcdctl get", "hello");

    for (node, expected_ms) in [
        ("frankfurt", 80.0),
        ("virginia", 160.0),
        ("singapore", 230.0),
    ] {
        assert_fits(node, reader.write_ms(node, expected_ms), expected_ms);
    }

    reader.expect("partition singapore", "4 paths are cut");
    let minority = reader.run("singapore -- sh put.sh");
    let curl_timed_out = minority.status.code() == Some(28);
    assert!(curl_timed_out, "{}", describe(&minority));
    reader.expect("frankfurt -- etcdctl put", "OK");
    reader.succeed("heal");
    reader.succeed("sleep");
    reader.expect("singapore -- etcdctl get", "goodbye");
    reader.succeed("lab down");

    reader.expect("ci --lab", "only the majority accepts writes");

    reader.expect("run plan.yaml", "a local leader is faster");
    let run = reader.user.folder().join("runs/leader");
    assert!(run.join("report.html").exists());
    let metrics = std::fs::read_to_string(run.join("metrics.csv")).unwrap();
    for (leader, expected_ms) in [("Frankfurt", 230.0), ("Singapore", 150.0)] {
        assert_fits(leader, fastest_trial_ms(&metrics, leader), expected_ms);
    }
    assert_eq!(reader.commands.next(), None);
}
