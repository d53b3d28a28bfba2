//! Measures the accuracy of delays from 1 to 200 ms with every backend, on an idle path and at 1
//! Gbit/s.

use std::time::Duration;

use anyhow::bail;

use super::destinations::{self, DelayedDestination};
use crate::results::{BaselineComparison, ResultRow, ResultUnit, median};
use crate::setup::iperf::{self, RunningTransfer, raise_buffers};
use crate::setup::timer_lateness::LatenessMeter;
use crate::setup::{BenchContext, BenchLab, BenchNodes, PERCENTILES, errors, uniform};
use longhaul_core::units::{Delay, Rate, Span};
use longhaul_measure::percentile;
use longhaul_shaping::Backend;

const NAME: &str = "precision";

/// One-way delays in milliseconds, and whether a quick run also measures them under load.
const DELAYS: [(u64, bool); 8] = [
    (1, true),
    (2, false),
    (5, false),
    (10, true),
    (20, false),
    (50, false),
    (100, true),
    (200, false),
];
const LOAD: Rate = Rate::from_gigabits(1);
const INTERVAL: Span = Span::from_millis(5);
/// Number of round trips that TCP slow start needs to reach the target rate.
const DOUBLINGS: u32 = 14;

/// The results for one delay over all repetitions.
struct DelayAccuracyResults {
    delay: Delay,
    has_load: bool,
    /// Result rows for the median and 99th percentile of the delay error, each comparing the idle
    /// path with the loaded path.
    rows: [ResultRow; 2],
    /// Throughput of the background load in each repetition, in Gbit/s.
    gigabits: Vec<f64>,
}

/// Measures every delay on the idle path and immediately afterwards under load.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut rows = Vec::new();
    let no_iperf = iperf::missing();
    for backend in &context.backends {
        // Use the longest delay, so that the prober waits long enough for replies.
        let mut lab = context.lab(NAME, uniform(2, Delay::from_millis(200))?)?;
        if no_iperf.is_none() {
            raise_buffers(&lab)?;
        }
        let mut paths = DELAYS.map(|(millis, is_quick)| {
            let row = |what: &str| {
                let what = format!("{backend}, {millis} ms: one-way |error| {what}");
                ResultRow::new(NAME, what, ResultUnit::Micros)
                    .beside(BaselineComparison::Difference, [])
            };
            DelayAccuracyResults {
                delay: Delay::from_millis(millis),
                has_load: no_iperf.is_none() && (is_quick || !context.durations.quick),
                rows: [row("p50").at_most(100.0), row("p99").at_most(500.0)],
                gigabits: Vec::new(),
            }
        });
        let mut timers = LatenessMeter::rows(NAME);
        for _ in context.repetitions(&format!("measure delay precision with {backend}")) {
            for path in &mut paths {
                path.measure(context, &mut lab, *backend, &mut timers)?;
            }
        }
        lab.stop()?;
        rows.extend(paths.into_iter().flat_map(DelayAccuracyResults::into_rows));
        rows.extend(timers.into_iter().take(2));
        if let Some(problem) = no_iperf {
            let what = format!("{backend}: under 1 Gbit/s");
            let label = format!("{backend}: delay error under a load of 1 Gbit/s");
            rows.push(ResultRow::not_measured(NAME, what, problem).with_label(label));
        }
    }
    Ok(rows)
}

impl DelayAccuracyResults {
    fn measure(
        &mut self,
        context: &BenchContext<'_>,
        lab: &mut BenchLab,
        backend: Backend,
        timers: &mut [ResultRow],
    ) -> anyhow::Result<()> {
        let destination = DelayedDestination {
            address: lab.address(1),
            delay: self.delay,
        };
        lab.apply_row(destinations::row(&[destination]), backend)?;
        let probes = 10 * context.durations.probes;
        let meter = LatenessMeter::start();
        let idle = self.errors(lab, probes)?;
        meter.stop(timers);
        let loaded = if self.has_load {
            self.errors_under_load(lab, probes)?
        } else {
            Vec::new()
        };
        for (row, (_, percent)) in self.rows.iter_mut().zip(PERCENTILES) {
            row.longhaul.extend(percentile(&idle, percent));
            row.plain.extend(percentile(&loaded, percent));
        }
        lab.clear()
    }

    fn errors(&self, lab: &mut BenchLab, probes: u32) -> anyhow::Result<Vec<f64>> {
        let mut samples = lab.probe(probes, INTERVAL)?;
        samples.retain(|sample| sample.from == 0);
        Ok(errors(&samples, |_| self.delay))
    }

    /// Measures the delay errors while a TCP stream runs on the same path.
    fn errors_under_load(&mut self, lab: &mut BenchLab, probes: u32) -> anyhow::Result<Vec<f64>> {
        let settle = DOUBLINGS * self.delay.as_duration();
        let settle = Duration::from_secs(settle.as_secs() + 1);
        // The stream must also cover the prober's setup and its wait for late replies.
        let length = probes * INTERVAL.as_duration();
        let length = Duration::from_secs(length.as_secs() + 3);
        // A busy machine may take longer to prepare.
        for length in [length, 3 * length, 9 * length] {
            let stream = RunningTransfer::start(lab, (0, 1), length, settle, Some(LOAD))?;
            std::thread::sleep(settle);
            let errors = self.errors(lab, probes)?;
            let has_ended = stream.has_ended();
            let transfer = stream.finish()?;
            if !has_ended {
                self.gigabits.push(transfer.gigabits);
                return Ok(errors);
            }
        }
        bail!("the iperf3 stream ended before the last probe in every attempt")
    }

    fn into_rows(self) -> [ResultRow; 2] {
        let mut rows = self.rows;
        if !self.gigabits.is_empty() {
            let load = ResultUnit::Gigabits.show(median(&self.gigabits));
            for row in &mut rows {
                row.label = Some(format!("{}, idle vs. under a load of {load}", row.what));
                row.what.extend([", beside the same under ", &load]);
            }
        }
        rows
    }
}
