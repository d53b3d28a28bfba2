//! Reads the logs of `ping -D` as a series of samples for each target.
//!
//! `runs` splits the logs into runs of `ping`, and `probes` recovers the probes of each run,
//! including those that left no line.

mod probes;
mod runs;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_core::percentiles::median_ns;
use longhaul_core::units::Rtt;

use super::log_reader::header;
use probes::{Probe, ProbeOutcome};
use runs::Run;

pub use runs::PingLogs;

/// Maximum number of probes in all logs. Two lines can stand for any number of lost ones.
pub const MAX_PROBES: u64 = 20_000_000;
/// Runs up to this length are taken for the samples of a periodic job.
const SHORT_RUN: Duration = Duration::from_secs(300);

#[derive(Debug, thiserror::Error)]
#[error("the logs have more than {MAX_PROBES} probes, which is the limit; report fewer at once")]
pub struct TooManyProbes;

/// A single probe, or a short run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PingSample {
    /// The time since the Unix epoch.
    pub at: Duration,
    pub sent: u32,
    pub lost: u32,
    /// The median, the fastest and the slowest round trip.
    pub times: Option<[Rtt; 3]>,
}

/// The samples of each target, by the name or address that `ping` was given.
pub type PingSeries = BTreeMap<String, Vec<PingSample>>;

/// Returns `true` if the `head` of a file is output of `ping`, with or without times.
pub fn is_ping_log(head: &str) -> bool {
    head.lines().any(|line| {
        (line.contains(" icmp_seq=") || line.contains(": seq=")) && !line.starts_with('#')
            || header(line).is_some_and(|host| host.address.is_some())
    })
}

impl PingLogs {
    pub fn into_series(self) -> Result<PingSeries, TooManyProbes> {
        let mut budget = MAX_PROBES;
        let mut series = PingSeries::new();
        for (target, runs) in self.into_runs() {
            let mut expanded = Vec::new();
            for run in &runs {
                expanded.push(probes::recover(run, &mut budget)?);
            }

            let samples = if are_periodic(&expanded) {
                run_samples(&runs, &expanded)
            } else {
                expanded.iter().flatten().map(single).collect()
            };
            if !samples.is_empty() {
                series.insert(target, samples);
            }
        }
        Ok(series)
    }
}

fn is_short(run: &[Probe]) -> bool {
    let ends = run.first().zip(run.last());
    ends.is_none_or(|(first, last)| last.at.saturating_sub(first.at) <= SHORT_RUN)
}

/// Returns `true` for the many short runs of a job such as `ping -D -c 10` from cron.
fn are_periodic(runs: &[Vec<Probe>]) -> bool {
    let short = runs.iter().filter(|run| is_short(run)).count();
    short >= 2 && 2 * short > runs.len()
}

/// Returns one sample for each short run, and the single probes of the others.
fn run_samples(runs: &[Run], expanded: &[Vec<Probe>]) -> Vec<PingSample> {
    let starts: Vec<_> = expanded.iter().map(|run| Some(run.first()?.at)).collect();

    let mut samples = Vec::new();
    for ((run, probes), start) in runs.iter().zip(expanded).zip(fill_starts(&starts)) {
        let Some(at) = start else {
            continue;
        };
        if probes.is_empty() {
            let sent = u32::try_from(run.sent.unwrap_or(0)).unwrap_or(u32::MAX);
            samples.extend(
                (sent > 0 && !run.has_untimed_replies).then_some(PingSample {
                    at,
                    sent,
                    lost: sent,
                    times: None,
                }),
            );
        } else if is_short(probes) {
            samples.push(summary(at, probes));
        } else {
            samples.extend(probes.iter().map(single));
        }
    }
    samples
}

/// Spaces the runs without a time evenly. `ping` prints none if it gets no answer.
fn fill_starts(starts: &[Option<Duration>]) -> Vec<Option<Duration>> {
    let known: Vec<(usize, Duration)> = (0..)
        .zip(starts)
        .filter_map(|(index, start)| Some((index, (*start)?)))
        .collect();

    let estimate = |index: usize| {
        // The two nearest known runs, which are on both sides if possible.
        let later = known.partition_point(|(other, _)| *other < index);
        let second = later.max(1).min(known.len().checked_sub(1)?);
        let (from, from_time) = known[second.checked_sub(1)?];
        let (to, to_time) = known[second];

        let step = to_time.saturating_sub(from_time).as_secs_f64() / (to - from) as f64;
        let seconds = from_time.as_secs_f64() + step * (index as f64 - from as f64);
        Duration::try_from_secs_f64(seconds).ok()
    };
    (0..starts.len())
        .map(|index| starts[index].or_else(|| estimate(index)))
        .collect()
}

fn single(probe: &Probe) -> PingSample {
    summary(probe.at, std::slice::from_ref(probe))
}

fn summary(at: Duration, probes: &[Probe]) -> PingSample {
    let mut times = Vec::new();
    let mut lost = 0;
    for probe in probes {
        match probe.outcome {
            ProbeOutcome::Answered(time) => times.extend(time),
            ProbeOutcome::Lost => lost += 1,
        }
    }
    times.sort_unstable();

    let median = Rtt::from_nanos(median_ns(&times, |time| time.as_nanos()));
    PingSample {
        at,
        sent: u32::try_from(probes.len()).unwrap_or(u32::MAX),
        lost,
        times: (times.first().zip(times.last())).map(|(min, max)| [median, *min, *max]),
    }
}
