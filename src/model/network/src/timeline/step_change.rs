//! Counts the changes of each step, for dry runs.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Timeline;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Deviation};
use longhaul_shaping::Impairment;

/// Changes of one step relative to the one before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StepChange {
    /// Number of paths that change in any way.
    pub changed: usize,
    /// Number of paths whose delay increases.
    pub longer: usize,
    /// Number of paths whose delay decreases, so that later packets can overtake.
    pub shorter: usize,
    /// The delay change of the largest magnitude and its path, or `None` if no delay changes.
    pub largest: Option<(Deviation, NodeIndex, NodeIndex)>,
    /// Median magnitude of the delay changes, in nanoseconds.
    pub median_ns: Option<u64>,
    /// The shortest and the longest path delay after the step.
    pub range: (Delay, Delay),
}

/// Lazily computes the changes of each step, starting from unimpaired paths. A repeating timeline
/// gets one more item, for the return from the last step to the first.
pub fn changes(timeline: &Timeline) -> impl Iterator<Item = StepChange> {
    let nodes = timeline.names().len();
    NetworkState::new(vec![Impairment::default(); nodes * nodes], nodes).changes(timeline)
}

/// Like [`changes`], but starts from the row-major impairments in `before`.
pub fn changes_from<'a>(
    timeline: &'a Timeline,
    before: &[Impairment],
) -> impl Iterator<Item = StepChange> + use<'a> {
    NetworkState::new(before.to_vec(), timeline.names().len()).changes(timeline)
}

/// Current impairments of all paths, updated incrementally because a trace step changes few of
/// them.
struct NetworkState {
    nodes: usize,
    /// Impairments in row-major order.
    paths: Vec<Impairment>,
    /// Number of paths with each delay.
    delays: BTreeMap<Delay, usize>,
}

impl NetworkState {
    fn new(paths: Vec<Impairment>, nodes: usize) -> Self {
        let mut delays = BTreeMap::new();
        for (from, to) in pairs(nodes) {
            *delays.entry(paths[from * nodes + to].delay).or_default() += 1;
        }
        Self {
            nodes,
            paths,
            delays,
        }
    }

    fn changes(mut self, timeline: &Timeline) -> impl Iterator<Item = StepChange> {
        let steps = 0..timeline.steps().len();
        let first_again = timeline.begins_again().then_some(0);
        steps.chain(first_again).map(move |step| {
            let named = &timeline.steps()[step].paths;
            if step > 0 {
                return self.apply(named.iter());
            }
            self.apply(pairs(self.nodes).map(|path| (path, named.get(path).unwrap_or_default())))
        })
    }

    /// Applies `paths`, given in row-major order, and counts the changes.
    fn apply(
        &mut self,
        paths: impl Iterator<Item = ((NodeIndex, NodeIndex), Impairment)>,
    ) -> StepChange {
        let mut changed = 0;
        let mut delays = Vec::new();
        for ((from, to), after) in paths.filter(|((from, to), _)| from != to) {
            let before = std::mem::replace(&mut self.paths[from * self.nodes + to], after.clone());
            changed += usize::from(before != after);
            self.recount(before.delay, after.delay);
            // A path without a route has no delay to compare.
            if before.delay != after.delay && has_route(&before) && has_route(&after) {
                delays.push((after.delay.deviation(before.delay), from, to));
            }
        }
        delays.sort_by_key(|(change, ..)| change.magnitude());
        let longer = delays
            .iter()
            .filter(|(change, ..)| change.as_nanos() > 0)
            .count();
        let median = delays.get(delays.len().saturating_sub(1) / 2);
        let shortest = self.delays.keys().next().copied();
        let longest = self.delays.keys().next_back().copied();
        StepChange {
            changed,
            longer,
            shorter: delays.len() - longer,
            largest: delays.last().copied(),
            median_ns: median.map(|(change, ..)| change.magnitude().as_nanos()),
            range: (shortest.unwrap_or_default(), longest.unwrap_or_default()),
        }
    }

    fn recount(&mut self, before: Delay, after: Delay) {
        *self.delays.entry(after).or_default() += 1;
        match self.delays.get_mut(&before) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                self.delays.remove(&before);
            }
        }
    }
}

fn has_route(path: &Impairment) -> bool {
    path.route
        .as_ref()
        .is_none_or(|route| !route.hops.is_empty())
}

/// Iterates over all paths in row-major order.
fn pairs(nodes: usize) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
    (0..nodes)
        .flat_map(move |from| (0..nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;
    use crate::timeline::{RepeatCount, ReplaySchedule};
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Span;

    fn describe(timeline: &Timeline) -> Vec<String> {
        changes(timeline)
            .map(|change| {
                let (largest, from, to) = change.largest.unwrap();
                let counts = format!("{} +{} -{}", change.changed, change.longer, change.shorter);
                format!("{counts} {} {from}>{to}", largest.as_millis_f64())
            })
            .collect()
    }

    #[test]
    fn counts_changes_since_previous_step() {
        let networks = [(0, [0, 10, 20, 0]), (1, [0, 4, 21, 0])].map(|(at, delays)| {
            let delays = delays.map(|ms| Impairment::delay(Delay::from_millis(ms)));
            (Span::from_millis(at), String::new(), delays.to_vec())
        });
        let names = vec![NodeName::numbered(1), NodeName::numbered(2)];
        let once = Timeline::from_networks(names, networks).unwrap();
        assert_eq!(describe(&once), ["2 +2 -0 20 1>0", "2 +1 -1 -6 0>1"]);
        let from_heavy = changes_from(&once, &once.network(1)).next().unwrap();
        assert_eq!(from_heavy.largest.unwrap().0.as_nanos(), 6_000_000);
        let last = changes(&once).nth(1).unwrap();
        assert_eq!(last.median_ns, Some(1_000_000));
        assert_eq!(last.range, (Delay::from_millis(4), Delay::from_millis(21)));
        let twice = once
            .paced(ReplaySchedule {
                length: Some(Span::from_millis(2)),
                repeat: RepeatCount::Times(2),
                until: None,
            })
            .unwrap();
        assert_eq!(describe(&twice)[2], "2 +1 -1 6 0>1");
    }

    proptest! {
        #[test]
        fn incremental_counts_match_full_networks(
            networks in prop::collection::vec(prop::collection::vec(0u64..6, 9), 1..6)
        ) {
            let steps = networks.iter().zip(0..).map(|(delays, at)| {
                let paths = delays.iter().map(|ms| Impairment::delay(Delay::from_millis(*ms)));
                (Span::from_millis(at), String::new(), paths.collect())
            });
            let names = (1..=3).map(NodeName::numbered).collect();
            let timeline = Timeline::from_networks(names, steps).unwrap();
            let paths = [1, 2, 3, 5, 6, 7];
            let mut before = &vec![0; 9];
            for (change, after) in changes(&timeline).zip(&networks) {
                let changed = paths.iter().filter(|path| before[**path] != after[**path]);
                prop_assert_eq!(change.changed, changed.count());
                let mut delays = paths.map(|path| Delay::from_millis(after[path]));
                delays.sort_unstable();
                prop_assert_eq!(change.range, (delays[0], delays[5]));
                before = after;
            }
        }
    }
}
