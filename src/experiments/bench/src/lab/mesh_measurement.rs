//! Duration of a full-mesh measurement, and the prober's own noise.

use std::time::Instant;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::{BenchContext, BenchLab, errors, varied};
use longhaul_core::units::{Delay, Rtt, Span};
use longhaul_measure::{ProbeSample, percentile};

const NAME: &str = "mesh";

const NODES: usize = 30;
/// Probes per path.
const PROBES: u32 = 10;
/// Interval between two probes of a path.
const INTERVAL: Span = Span::from_millis(5);

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let what = format!("{NODES} nodes × {PROBES} probes every {INTERVAL}, less the delays");
    let mut duration = ResultRow::new(NAME, what, ResultUnit::Seconds)
        .with_label(format!(
            "time to probe all paths of {NODES} nodes, minus the longest RTT"
        ))
        .beside(BaselineComparison::Difference, [])
        .at_most(3.0);
    let mut lost = ResultRow::new(NAME, "lost probes", ResultUnit::Packets)
        .beside(BaselineComparison::Difference, [])
        .at_most(0.0);
    let mut noise = ResultRow::new(
        NAME,
        "prober's own noise: bare one-way p50",
        ResultUnit::Micros,
    )
    .with_label("measurement noise (one-way p50 without delays)")
    .at_most(20.0);
    let mut lab = context.lab(NAME, varied(NODES)?)?;
    // The last reply cannot arrive sooner than the longest RTT.
    let longest = lab
        .matrix
        .paths()
        .map(|(a, b)| lab.matrix.round_trip(a, b))
        .max()
        .map_or(0.0, |trip: Rtt| trip.as_duration().as_secs_f64());
    for _ in context.repetitions("probe all paths of 30 nodes") {
        let (bare, samples) = timed(&mut lab)?;
        let bare_lost = count_lost(&samples);
        noise
            .longhaul
            .extend(percentile(&errors(&samples, |_| Delay::ZERO), 50));
        lab.apply()?;
        let (delayed, samples) = timed(&mut lab)?;
        lab.clear()?;
        duration.push((delayed - longest).max(0.0), bare);
        lost.push(count_lost(&samples), bare_lost);
    }
    lab.stop()?;
    Ok(vec![duration, lost, noise])
}

/// Probes all paths and returns the duration in seconds and the samples.
fn timed(lab: &mut BenchLab) -> anyhow::Result<(f64, Vec<ProbeSample>)> {
    let clock = Instant::now();
    let samples = lab.probe(PROBES, INTERVAL)?;
    Ok((clock.elapsed().as_secs_f64(), samples))
}

fn count_lost(samples: &[ProbeSample]) -> f64 {
    samples
        .iter()
        .filter(|sample| sample.one_way.is_none() && sample.rtt.is_none())
        .count() as f64
}
