//! Measures the error of injected delays over all paths of an idle lab.

use crate::results::{BaselineComparison, ResultRow, ResultUnit, sorted};
use crate::setup::timer_lateness::LatenessMeter;
use crate::setup::{BenchContext, BenchLab, PERCENTILES, asking_for, errors};
use longhaul_agent::awake;
use longhaul_core::units::{Delay, Span};
use longhaul_formats::{ReadOptions, parse};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::percentile;
use longhaul_shaping::Backend;
use longhaul_testbed::own_process::keep_awake;

const NAME: &str = "accuracy";

/// Table I of the `TraDE` paper: 9 nodes with delays of 5 to 40 ms.
const TRADE: &str = include_str!("../../data/trade.csv");

/// Interval between two probes of a path.
const INTERVAL: Span = Span::from_millis(10);

/// Returns the 9-node matrix that several measurements use.
pub(super) fn trade() -> anyhow::Result<DelayMatrix> {
    let matrix = parse("trade.csv", TRADE.as_bytes(), ReadOptions::default())?;
    Ok(matrix)
}

/// Measures the delay accuracy of every backend that works on this machine. If `longhaul verify`
/// would keep the CPUs awake, each repetition runs twice: first with idle CPUs, then with CPUs kept
/// awake.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let keeps_awake = awake::is_wanted()?;
    let mut rows = Vec::new();
    for backend in &context.backends {
        let mut delayed = error_rows(&format!("{backend}: one-way |error| {{}}, 9 nodes"));
        let mut asleep = error_rows("  {} with idle processors");
        for (row, (name, _)) in asleep.iter_mut().zip(PERCENTILES) {
            row.label = Some(format!("  {name} without keeping CPUs awake"));
        }
        let mut timers = LatenessMeter::rows(NAME);
        let mut lab = context.lab(NAME, trade()?)?;
        for _ in context.repetitions(&format!("measure delay accuracy with {backend}")) {
            if keeps_awake {
                repeat(context, &mut lab, *backend, &mut asleep, Some(&mut timers))?;
                let _awake = keep_awake()?;
                repeat(context, &mut lab, *backend, &mut delayed, None)?;
            } else {
                repeat(context, &mut lab, *backend, &mut delayed, Some(&mut timers))?;
            }
        }
        lab.stop()?;
        let bare_p99 = percentile(&sorted(&timers[1].plain), 50).unwrap_or_default();
        let [p50, p99, max] = delayed;
        rows.extend([
            p50.at_most(20.0),
            p99.at_most((bare_p99 / 4.0).max(100.0).round()),
            max,
        ]);
        rows.extend(asleep.into_iter().filter(|_| keeps_awake));
        rows.extend(timers);
    }
    Ok(rows)
}

/// Creates one result row per percentile. Each is labelled `what`, with `{}` replaced by the
/// percentile's name.
fn error_rows(what: &str) -> [ResultRow; PERCENTILES.len()] {
    PERCENTILES.map(|(name, _)| {
        let what = what.replace("{}", name);
        ResultRow::new(NAME, what, ResultUnit::Micros).beside(BaselineComparison::Difference, [])
    })
}

/// Measures once without and once with delays, and adds the results to the row of each percentile.
fn repeat(
    context: &BenchContext<'_>,
    lab: &mut BenchLab,
    backend: Backend,
    rows: &mut [ResultRow; 3],
    timers: Option<&mut [ResultRow; 3]>,
) -> anyhow::Result<()> {
    // Where no delay is intended, the error is the delay itself.
    let bare = errors(&lab.probe(context.durations.probes, INTERVAL)?, |_| {
        Delay::ZERO
    });
    lab.apply_by(asking_for(backend))?;
    let meter = timers.map(|timers| (LatenessMeter::start(), timers));
    let samples = lab.probe(context.durations.probes, INTERVAL)?;
    if let Some((meter, timers)) = meter {
        meter.stop(timers);
    }
    let errors = errors(&samples, |sample| lab.matrix.delay(sample.from, sample.to));
    for (row, (_, percent)) in rows.iter_mut().zip(PERCENTILES) {
        row.longhaul.extend(percentile(&errors, percent));
        row.plain.extend(percentile(&bare, percent));
    }
    lab.clear()?;
    Ok(())
}
