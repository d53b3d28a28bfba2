//! Restricts a history to its window, after the samples before it have shown what is normal.

use std::time::Duration;

use longhaul_core::units::nanos;

use super::coverage::steady_intervals;
use super::path_log::LATE;
use super::sample::{Sample, mean_loss, median_delay, to_delay, to_probability};
use super::{Analysis, History, PathHistory, buckets};

/// Time before a window that is analysed with it. A rise is wrong for a day, and the level before
/// it takes another day to become normal.
pub const LOOKBACK: Duration = Duration::from_hours(72);

impl Analysis {
    /// Removes the time before `since` from the graphs and figures. Incidents keep their start.
    pub(super) fn crop(&mut self, since: Duration, max_buckets: usize) {
        let history = &mut self.history;
        let parts: Vec<&[Sample]> = (self.samples.iter())
            .map(|all| &all[all.partition_point(|sample| sample.at < nanos(since))..])
            .collect();

        history.start = start(history, &parts, since);
        for (path, samples) in history.paths.iter_mut().zip(&parts) {
            crop_path(path, samples, history.start, max_buckets);
        }
        history.samples = history.paths.iter().map(|path| path.samples).sum();
        if history.interval_range.is_some() {
            update_intervals(history, &parts);
        }
    }
}

/// Returns the time of the first sample in the window, unless the window opens in a gap.
fn start(history: &History, parts: &[&[Sample]], since: Duration) -> Duration {
    let firsts = parts.iter().filter_map(|samples| samples.first());
    let first = firsts.map(|sample| Duration::from_nanos(sample.at)).min();
    let first = first.unwrap_or(history.end);

    let allowed = history.interval.unwrap_or_default().mul_f64(LATE);
    let mut gaps = history.paths.iter().flat_map(|path| &path.gaps);
    if first.saturating_sub(since) > allowed && gaps.any(|gap| gap.start < first && gap.end > since)
    {
        since.max(history.start)
    } else {
        first
    }
}

fn crop_path(path: &mut PathHistory, samples: &[Sample], start: Duration, max_buckets: usize) {
    path.buckets = buckets::reduce(samples, max_buckets);
    path.samples = samples.len() as u64;
    path.usual_delay = median_delay(samples).map(to_delay);
    path.loss = mean_loss(samples).map(to_probability);

    path.gaps
        .retain(|gap| gap.end > start || gap.start >= start);
    if let Some(episode) = &mut path.worst_loss {
        episode.period.start = episode.period.start.max(start);
    }
}

/// Describes only the schedules that the window has.
fn update_intervals(history: &mut History, parts: &[&[Sample]]) {
    let mut steady = Vec::new();
    for samples in parts {
        let pairs = samples.array_windows();
        let intervals: Vec<u64> = pairs.map(|[first, second]| second.at - first.at).collect();
        steady.extend(steady_intervals(&intervals).map(Duration::from_nanos));
    }
    steady.sort_unstable();

    if let Some((&shortest, &longest)) = steady.first().zip(steady.last()) {
        history.interval = Some(steady[steady.len() / 2]);
        history.interval_range = (longest > shortest.mul_f64(LATE)).then_some([shortest, longest]);
    }
}
