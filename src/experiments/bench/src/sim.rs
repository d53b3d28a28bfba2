//! `longhaul bench sim`: measures simulated events per second on one core.

use std::hint::black_box;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use rand::Rng;

use super::results::{ResultRow, ResultUnit};
use super::runner::{BenchOptions, BenchRun};
use longhaul_console::progress::Progress;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trials::Plan;
use longhaul_experiment_kinds::balancing::{BalancingScenario, PreparedTrial};
use longhaul_sim::{EventQueue, RandomStreams};

/// Measure how many events per second the simulator processes on one core.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench sim            # about a minute
  longhaul bench sim --quick    # shorter measurements, once each
  longhaul bench sim --repetitions 9 --json sim.json

Runs the plans of experiments/qos-load-balancing (also with jitter and loss) and
experiments/qos-thousand-proxies: each strategy on the first topology, one trial at a time on one
thread. CPU time is measured, not wall time, so other programs matter less; figures and reports are
excluded. An event is a request that is sent, arrives or ends, or a balancer's periodic update.
The event queue is also timed alone, with a constant number of pending events.
Use a release build.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct SimBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
}

/// Target simulation speed on one core, in millions of events per second.
const TARGET: f64 = 2.0;

/// Numbers of pending events at which the event queue is benchmarked.
const WAITING: [u64; 3] = [1_000, 10_000, 100_000];

const PAPER: &str = include_str!("../data/qos-load-balancing.yaml");
/// The text that ends the first topology in the QEdgeProxy plan. Jitter and loss are inserted
/// there.
const QUIET: &str = "noise: 2ms, seed: 1}";
const THOUSAND: &str = include_str!("../data/qos-thousand-proxies.yaml");
const CITIES: &str = include_str!("../data/europe-30.csv");

pub(super) fn run(args: &SimBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut run = BenchRun::start(&args.options, 5)?;
    let repeat = run.durations.repeat;
    let progress = Progress::new();
    run.add_with_heading("queue", "event queue", Ok(queue(repeat, &progress)));
    let disturbed = PAPER.replacen(QUIET, "noise: 2ms, seed: 1, jitter: 0.5ms, loss: 0.1%}", 1);
    let [long, short] = if run.durations.quick {
        [30, 2]
    } else {
        [300, 10]
    };
    for (name, text, seconds) in [
        ("QEdgeProxy, 30 proxies", PAPER, long),
        ("with jitter and loss", &disturbed, long),
        ("1,000 proxies", THOUSAND, short),
    ] {
        let text = with_duration(text, Span::from_secs(seconds));
        run.add(name, strategies(name, &text, repeat, &progress));
    }
    progress.finish();
    let backend = "none; virtual time, one thread";
    run.finish("BASELINE", backend.to_owned(), out)
}

/// Benchmarks the event queue alone, at each size in [`WAITING`].
fn queue(repeat: u32, progress: &Progress) -> Vec<ResultRow> {
    let events = if repeat == 1 { 500_000 } else { 4_000_000 };
    WAITING
        .map(|waiting| {
            progress.set_step(&format!("queue of {waiting} events"));
            ResultRow::new(
                "queue",
                format!("{waiting} waiting"),
                ResultUnit::MegaEvents,
            )
            .with_label(format!("{waiting} pending events"))
            .with_values((0..repeat).map(|repetition| hold(waiting, events, repetition)))
            .at_least(TARGET)
        })
        .into()
}

/// Pops and reschedules `events` events in a queue of size `waiting` (the hold model). Returns
/// millions of events per second.
fn hold(waiting: u64, events: u32, repetition: u32) -> f64 {
    let mut rng = RandomStreams::new(1).stream("hold", u64::from(repetition));
    let mut queue = EventQueue::new();
    for event in 0..waiting {
        queue.at(Moment::from_nanos(u64::from(rng.next_u32())), event);
    }
    let spans: Vec<Span> = (0..4_096)
        .map(|_| Span::from_nanos(u64::from(rng.next_u32())))
        .collect();
    let last = Moment::from_nanos(u64::MAX);
    per_second(|| {
        for index in 0..events {
            if let Some((_, event)) = queue.next_until(last) {
                queue.after(spans[index as usize % spans.len()], black_box(event));
            }
        }
        u64::from(events)
    })
}

/// Measures the simulation speed of each strategy in a plan on the plan's first topology and sweep
/// point, and returns one result row per strategy.
fn strategies(
    name: &str,
    text: &str,
    repeat: u32,
    progress: &Progress,
) -> anyhow::Result<Vec<ResultRow>> {
    let plan = load_builtin(text)?;
    let trials = plan
        .trials()
        .filter(|trial| (trial.id.point, trial.id.topology, trial.id.repetition) == (0, 0, 0));
    let mut rows = Vec::new();
    for trial in trials {
        let strategy = &trial.strategy.name;
        let mut row = ResultRow::new(name, strategy.clone(), ResultUnit::MegaEvents);
        // Round robin costs almost nothing, so this row measures the engine itself.
        if trial.strategy.policy.name == "round-robin" {
            row = row.at_least(TARGET);
        }
        for repetition in 1..=repeat {
            progress.set_step(&format!(
                "{name}, {strategy}: repetition {repetition} of {repeat}"
            ));
            row.longhaul.extend(events(&trial));
        }
        rows.push(row);
    }
    Ok(rows)
}

/// Returns the plan `text` with its duration replaced.
fn with_duration(text: &str, duration: Span) -> String {
    text.lines()
        .map(|line| match line.split_once("duration: ") {
            Some((indent, _)) if indent.trim().is_empty() => {
                format!("{indent}duration: {duration}\n")
            }
            _ => format!("{line}\n"),
        })
        .collect()
}

/// Loads a plan that is embedded in the binary.
fn load_builtin(text: &str) -> Result<Plan, PlanError> {
    let plan = Path::new("plan.yaml");
    Plan::load(plan, |path: &Path| {
        Ok(if path == plan { text } else { CITIES }.as_bytes().to_vec())
    })
}

/// Runs a trial and returns millions of events per second, or `None` if it is not a load-balancing
/// trial.
fn events(trial: &Trial) -> Option<f64> {
    let (balancing, policy) = BalancingScenario::from_trial(trial)?;
    let ready = PreparedTrial::new(balancing, policy, trial);
    Some(per_second(|| ready.run()))
}

/// Runs `work`, which returns a count, and returns that count in millions per CPU second.
fn per_second(work: impl FnOnce() -> u64) -> f64 {
    let start = cpu_time();
    let done = work();
    done as f64 / cpu_time().saturating_sub(start).as_secs_f64().max(1e-9) / 1e6
}

/// Returns the CPU time of this thread.
fn cpu_time() -> Span {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Span::ZERO, |time| {
        Span::from_nanos(u64::try_from(time.num_nanoseconds()).unwrap_or(0))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_strategy_has_one_row() {
        let text = with_duration(PAPER, Span::from_secs(1));
        let rows = strategies("paper", &text, 0, &Progress::new()).expect("a built-in plan");
        assert_eq!(rows.len(), 7);
    }

    #[test]
    fn builtin_plans_produce_events() {
        let second = Span::from_secs(1);
        let plan = load_builtin(&with_duration(PAPER, second)).expect("it comes with longhaul");
        let trial = plan.trials().next().expect("one");
        assert_eq!(
            BalancingScenario::from_trial(&trial).map(|(balancing, _)| balancing.duration),
            Some(second)
        );
        assert!(events(&trial).is_some_and(|rate| rate > 0.0) && hold(100, 10_000, 0) > 0.0);
        assert!(PAPER.contains(QUIET) && CITIES.contains(','));
        let thousand = load_builtin(&with_duration(THOUSAND, Span::from_millis(10)))
            .expect("it comes with longhaul");
        assert_eq!(thousand.points[0].topologies[0].matrix.len(), 1_000);
    }
}
