//! `longhaul bench place`: speed and quality of placements, compared with TraDE's parallel greedy
//! algorithm.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::results::{BaselineComparison, ResultRow, ResultUnit};
use super::runner::{BenchOptions, BenchRun};
use longhaul_console::progress::Progress;
use longhaul_formats::{ReadOptions, parse};
use longhaul_policies::parameters::{Given, Parameters};
use longhaul_policies::placement::files::{Files, Source};
use longhaul_policies::placement::generate::{Shape, generate};
use longhaul_policies::placement::{Evaluator, Problem, Setting, build, find};

/// Benchmark placement speed and quality, compared with TraDE's greedy algorithm
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench place            # several minutes
  longhaul bench place --quick    # shorter measurements, once each

Runs the `search` policy with a time limit on these cases:
  - TraDE's example (27 services, 9 nodes), also without a time limit
  - random cases of the same size
  - 1,000 services in applications of 25, on 100 nodes that are 70 % full
  - the same with nodes that are 92 % full, and with a single application

The first three are compared with `pga`, TraDE's greedy algorithm (4 workers,
no time limit). Each repetition has its own seed. The best known cost comes from
much longer searches; for 1,000 services it is the lowest on record. Small cases
are compared with the optimum, which branch and bound finds.
Use a release build on an otherwise idle machine.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct PlaceBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
}

/// A benchmark case with its time limit and targets.
#[derive(Debug, Clone, Copy)]
struct PlacementCase {
    /// Name of the case in JSON.
    name: &'static str,
    /// Name of the case in the table.
    heading: &'static str,
    /// Time limit of the search. It is slightly below the target time, because the search checks
    /// the clock only periodically.
    limit: Duration,
    target_ms: f64,
    /// Maximum acceptable excess over the best known cost, in percent.
    max_excess_percent: Option<f64>,
    /// True if TraDE's parallel greedy algorithm is also run, for comparison.
    with_pga: bool,
    /// The lowest known cost in KB·ms, for problems that do not depend on the seed.
    record: Option<f64>,
}

const EXAMPLE: PlacementCase = PlacementCase {
    name: "TraDE's example",
    heading: "TraDE's example",
    limit: Duration::from_micros(750),
    target_ms: 1.0,
    max_excess_percent: None,
    with_pga: true,
    record: None,
};
const SMALL: PlacementCase = PlacementCase {
    name: "27 x 9 by lot",
    heading: "27 services, 9 nodes, random",
    ..EXAMPLE
};
/// The large benchmark case. The `record` cost of each fixed problem is the best of several hundred
/// searches of a second or more.
const LARGE: PlacementCase = PlacementCase {
    name: "1,000 x 100",
    heading: "1,000 services, 100 nodes",
    limit: Duration::from_millis(950),
    target_ms: 1000.0,
    max_excess_percent: Some(2.0),
    with_pga: true,
    record: Some(5_252.5),
};
const TIGHT: PlacementCase = PlacementCase {
    name: "1,000 x 100, tight",
    heading: "1,000 services, nodes 92 % full",
    with_pga: false,
    record: Some(7_773.0),
    ..LARGE
};
const ONE_GRAPH: PlacementCase = PlacementCase {
    name: "1,000 x 100, one graph",
    heading: "1,000 services in one application",
    with_pga: false,
    record: Some(528_420.0),
    ..LARGE
};

const LARGE_SHAPE: Shape = Shape {
    services: 1000,
    nodes: 100,
    application: 25,
    edges: 1.3,
    fill: 0.7,
};
const TIGHT_SHAPE: Shape = Shape {
    fill: 0.92,
    ..LARGE_SHAPE
};
const ONE_GRAPH_SHAPE: Shape = Shape {
    application: 1000,
    edges: 2.0,
    ..LARGE_SHAPE
};

const EDGES: &str = include_str!("../data/social-network/edges.csv");
const NODES: &str = include_str!("../data/social-network/nodes.yaml");
const SERVICES: &str = include_str!("../data/social-network/services.yaml");
const CURRENT: &str = include_str!("../data/social-network/current.yaml");

pub(super) fn run(args: &PlaceBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut run = BenchRun::start(&args.options, 7)?;
    let progress = Progress::new();
    let repeat = u64::from(run.durations.repeat);
    progress.set_step("TraDE's example");
    let example = example()?;
    run.add(EXAMPLE.name, measure_mapper(&example, repeat));
    run.add(
        EXAMPLE.name,
        measure_size(EXAMPLE, repeat, 1, |_| Ok(example.clone())),
    );
    run.add(EXAMPLE.name, measure_unlimited(&example, repeat));
    progress.set_step("27 services on 9 nodes");
    run.add_with_heading(
        SMALL.name,
        SMALL.heading,
        measure_size(SMALL, repeat, 1, |seed| random(27, 9, 1.3, seed)),
    );
    progress.set_step("small cases with a known optimal placement");
    let (count, effort_factor) = if run.durations.quick {
        (8, 4)
    } else {
        (40, 16)
    };
    run.add_with_heading(
        "up to 15 x 5",
        "up to 15 services, 5 nodes",
        measure_optimality(count),
    );
    progress.set_step("1,000 services on 100 nodes");
    for (case, shape) in [
        (LARGE, LARGE_SHAPE),
        (TIGHT, TIGHT_SHAPE),
        (ONE_GRAPH, ONE_GRAPH_SHAPE),
    ] {
        let rows = measure_size(case, repeat, effort_factor, |_| shaped(shape, 1));
        run.add_with_heading(case.name, case.heading, rows);
    }
    progress.finish();
    run.finish("PGA", "none".to_owned(), out)
}

/// Returns TraDE's example: the social network on the delays of Table I, with one free core per
/// node.
fn example() -> anyhow::Result<Problem> {
    let files = Files {
        traffic: source("edges.csv", EDGES),
        nodes: source("nodes.yaml", NODES),
        services: source("services.yaml", SERVICES),
        current: Some(source("current.yaml", CURRENT)),
    };
    let matrix = include_bytes!("../data/trade.csv");
    let matrix = parse("trade.csv", matrix, ReadOptions::default())?;
    Ok(Problem::new(files.draft(&matrix)?)?)
}

fn source(name: &'static str, text: &'static str) -> Source<'static> {
    Source {
        name,
        bytes: text.as_bytes(),
    }
}

/// Generates a random problem with applications of 25 services.
fn random(services: usize, nodes: usize, edges: f64, seed: u64) -> anyhow::Result<Problem> {
    let shape = Shape {
        services,
        nodes,
        edges,
        ..LARGE_SHAPE
    };
    shaped(shape, seed)
}

fn shaped(shape: Shape, seed: u64) -> anyhow::Result<Problem> {
    let draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(seed));
    Ok(Problem::new(draft)?)
}

/// Measures time and quality for one case. Each repetition passes its own seed to `problem` and to
/// the search.
fn measure_size(
    case: PlacementCase,
    repeat: u64,
    effort_factor: u64,
    problem: impl Fn(u64) -> anyhow::Result<Problem>,
) -> anyhow::Result<Vec<ResultRow>> {
    let mut time = ResultRow::new(case.name, "time", ResultUnit::Millis)
        .with_label("search time")
        .beside(BaselineComparison::Speedup, [])
        .at_most(case.target_ms);
    let mut quality = ResultRow::new(case.name, "cost above the best known", ResultUnit::Percent)
        .with_label("cost above the best known placement")
        .beside(BaselineComparison::Difference, []);
    if let Some(max_excess_percent) = case.max_excess_percent {
        quality = quality.at_most(max_excess_percent);
    }
    let mut known: Option<(Problem, f64)> = None;
    for seed in 1..=repeat {
        let problem = problem(seed)?;
        let effort = [("effort", "1000000")];
        let search = place(&problem, "search", &effort, seed, Some(case.limit))?;
        let pga = if case.with_pga {
            Some(place(&problem, "pga", &[], seed, None)?)
        } else {
            None
        };
        let best = match known.take().filter(|(before, _)| *before == problem) {
            Some((_, best)) => best,
            None => best_known(&problem, effort_factor)?.min(case.record.unwrap_or(f64::INFINITY)),
        };
        let best = [Some(&search), pga.as_ref()]
            .into_iter()
            .flatten()
            .map(|found| found.cost)
            .fold(best, f64::min);
        time.longhaul.push(search.millis);
        quality.longhaul.push(percent_above(search.cost, best));
        if let Some(pga) = pga {
            time.plain.push(pga.millis);
            quality.plain.push(percent_above(pga.cost, best));
        }
        known = Some((problem, best));
    }
    Ok(vec![time, quality])
}

/// Measures the running time of TraDE's greedy algorithm, for comparison with the time that its
/// paper reports.
fn measure_mapper(example: &Problem, repeat: u64) -> anyhow::Result<Vec<ResultRow>> {
    let mut time = ResultRow::new(EXAMPLE.name, "time of TraDE's mapper", ResultUnit::Millis)
        .with_label("run time of TraDE's greedy algorithm (`pga`)")
        .at_most(EXAMPLE.target_ms);
    for seed in 1..=repeat {
        let found = place(example, "pga", &[], seed, None)?;
        time.longhaul.push(found.millis);
    }
    Ok(vec![time])
}

/// Measures the search without a time limit: the time until it proves optimality, and its gap to
/// the optimum.
fn measure_unlimited(example: &Problem, repeat: u64) -> anyhow::Result<Vec<ResultRow>> {
    let exact = place(example, "exact", &[], 1, None)?;
    anyhow::ensure!(
        exact.proven,
        "the exact solver did not prove an optimal placement for the example"
    );
    let mut time = ResultRow::new(EXAMPLE.name, "time without a limit", ResultUnit::Millis)
        .with_label("search time without a time limit");
    let what = "cost above the optimum without a limit";
    let mut above = ResultRow::new(EXAMPLE.name, what, ResultUnit::Percent)
        .with_label("cost above the optimum without a time limit")
        .at_most(1.0);
    for seed in 1..=repeat {
        let found = place(example, "search", &[], seed, None)?;
        time.longhaul.push(found.millis);
        above.longhaul.push(percent_above(found.cost, exact.cost));
    }
    Ok(vec![time, above])
}

/// Returns the best cost of three searches with `effort_factor` times the default effort.
fn best_known(problem: &Problem, effort_factor: u64) -> anyhow::Result<f64> {
    let effort = (100 * effort_factor).to_string();
    let kicks = (2000 * effort_factor).to_string();
    let parameters = [("effort", effort.as_str()), ("kicks", &kicks)];
    let mut best = f64::INFINITY;
    for seed in [101, 102, 103] {
        let found = place(problem, "search", &parameters, seed, None)?;
        best = best.min(found.cost);
    }
    Ok(best)
}

/// Measures the search's largest gap to the optimum on small problems that branch and bound can
/// solve.
fn measure_optimality(count: u64) -> anyhow::Result<Vec<ResultRow>> {
    let mut above = Vec::new();
    for seed in 1..=count {
        let (services, nodes) = [(6, 4), (9, 4), (12, 5), (15, 5)][usize::try_from(seed % 4)?];
        let problem = random(services, nodes, 1.5, seed)?;
        let exact = place(&problem, "exact", &[("steps", "3000000")], seed, None)?;
        if exact.proven {
            let found = place(&problem, "search", &[], seed, None)?;
            above.push(percent_above(found.cost, exact.cost));
        }
    }
    let what = format!("most above the optimum, {} proved of {count}", above.len());
    let row = ResultRow::new("up to 15 x 5", what, ResultUnit::Percent)
        .with_label(format!(
            "worst cost above the optimum (known in {} of {count} cases)",
            above.len()
        ))
        .with_values(above.into_iter().reduce(f64::max))
        .at_most(1.0);
    Ok(vec![row])
}

fn percent_above(cost: f64, best: f64) -> f64 {
    if best > 0.0 {
        (cost / best - 1.0) * 100.0
    } else {
        100.0 * f64::from(cost > 0.0)
    }
}

/// The result of running a placement policy.
struct PlacementResult {
    /// Cost of the placement; infinite if it is infeasible.
    cost: f64,
    proven: bool,
    millis: f64,
}

fn place(
    problem: &Problem,
    policy: &str,
    given: &[(&str, &str)],
    seed: u64,
    limit: Option<Duration>,
) -> anyhow::Result<PlacementResult> {
    let policy = find(policy).ok_or_else(|| anyhow::anyhow!("unknown policy `{policy}`"))?;
    let given: Given = given
        .iter()
        .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
        .collect();
    let setting = Setting {
        parameters: Parameters::new(policy.name, policy.parameters, &given)?,
        stream: ChaCha8Rng::seed_from_u64(seed),
    };
    let mut policy = build(policy, setting);
    let start = Instant::now();
    let placed = policy.place(problem, &|| {
        limit.is_some_and(|limit| start.elapsed() >= limit)
    });
    let millis = start.elapsed().as_secs_f64() * 1000.0;
    let rank = Evaluator::new(problem, placed.placement).rank();
    let cost = if rank.is_allowed() {
        rank.cost.as_kb_ms()
    } else {
        f64::INFINITY
    };
    Ok(PlacementResult {
        cost,
        proven: placed.proven,
        millis,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The `record` costs are only valid for these exact problems. If the generator changes, they
    /// must be found again.
    #[test]
    fn recorded_problems_are_unchanged() {
        let sums = [LARGE_SHAPE, TIGHT_SHAPE, ONE_GRAPH_SHAPE].map(|shape| {
            let draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(1));
            let sent: u64 = draft
                .edges
                .iter()
                .map(|edge| edge.request + edge.response)
                .sum();
            let total_delay: u64 = draft.delays.iter().map(|delay| delay.as_nanos()).sum();
            let total_capacity: u64 = draft.hosts.iter().flat_map(|host| &host.capacity).sum();
            (sent, total_delay, total_capacity)
        });
        let large = (375_358_500, 203_045_039_358, 389_600);
        assert_eq!(
            sums,
            [
                large,
                (large.0, large.1, 296_400),
                (588_560_041, 235_445_640_126, 389_600)
            ]
        );
    }
}
