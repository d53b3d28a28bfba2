//! Times other programs from inside a node, so that entering the node is not counted.

use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use serde::{Deserialize, Serialize};

use super::setup::node_commands::output;

/// Programs to time.
#[derive(Debug, Args)]
pub(super) struct StopwatchArgs {
    /// Run the program once per line of standard input, with the line's words as arguments. By
    /// default, it runs once and reads standard input itself.
    #[arg(long)]
    each: bool,
    /// Stop starting new runs this many seconds after the first.
    #[arg(long, default_value_t = 3_600)]
    limit: u64,
    /// The program and its first arguments.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    command: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StopwatchReport {
    pub(super) calls: usize,
    /// Total time of all invocations of the program, in nanoseconds.
    pub(super) nanos: u64,
}

/// Runs the program and prints the elapsed time as JSON.
pub(super) fn run(args: &StopwatchArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let input = std::io::read_to_string(std::io::stdin()).context("cannot read standard input")?;
    let timed = time(args, &input)?;
    writeln!(out, "{}", serde_json::to_string(&timed)?)?;
    Ok(())
}

fn time(args: &StopwatchArgs, input: &str) -> anyhow::Result<StopwatchReport> {
    let limit = Duration::from_secs(args.limit);
    let start = Instant::now();
    let mut calls = 0;
    if args.each {
        for line in input.lines() {
            if calls > 0 && start.elapsed() > limit {
                break;
            }
            call(&args.command, line.split_whitespace(), "")?;
            calls += 1;
        }
    } else {
        call(&args.command, [], input)?;
        calls = 1;
    }
    let nanos = u64::try_from(start.elapsed().as_nanos())?;
    Ok(StopwatchReport { calls, nanos })
}

fn call<'a>(
    command: &[String],
    extra_args: impl IntoIterator<Item = &'a str>,
    input: &str,
) -> anyhow::Result<()> {
    let (program, first) = command.split_first().context("no program was given")?;
    let mut command = Command::new(program);
    command.args(first).args(extra_args);
    output(command, input, Duration::MAX)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn input_is_passed_whole_or_per_line() {
        let long = "x\n".repeat(200_000) + "b\n";
        for (command, each, limit, input, calls) in [
            ("grep -q b", false, 60, "a\nb\n", Some(1)),
            ("grep -q c", false, 60, "a\nb\n", None),
            ("grep -c b", false, 60, &long, Some(1)),
            ("test 1 -lt", true, 60, "2\n3\n4\n", Some(3)),
            ("test 3 -lt", true, 60, "4\n2\n", None),
            ("sleep", true, 0, "0.02\n0.02\n0.02\n", Some(1)),
        ] {
            let args = StopwatchArgs {
                each,
                limit,
                command: command.split_whitespace().map(str::to_owned).collect(),
            };
            let report = time(&args, input).ok();
            assert_eq!(report.map(|report| report.calls), calls, "{command}");
        }
    }
}
