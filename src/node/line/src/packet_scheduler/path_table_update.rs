//! Replaces the path table of a schedule while it holds packets. Performs no I/O.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;

use longhaul_core::units::Probability;
use longhaul_shaping::{Impairment, PacketSelector};

use super::path_state::{PathState, PathStateIndex, QueuedPacket};
use super::reorder_prevention::OrderingBounds;
use super::{PacketScheduler, SchedulablePacket};
use crate::bottleneck::{Bottleneck, BottleneckConfig};
use crate::impairment_sampler::RandomState;
use crate::monotonic_time::MonotonicTime;
use crate::path_table::{PathIndex, PathTable};

/// Maximum number of random states that are kept for selectors without a lane.
const MAX_DORMANT: usize = 16_384;

/// The seed of an access link's queue, which belongs to no path.
const LINK_SEED: u64 = 0;

/// The lanes of the new table, by their impairment and the lane of their path.
type PathStateIndices = HashMap<(Impairment, Option<PathStateIndex>), PathStateIndex>;

impl<T: SchedulablePacket> PacketScheduler<T> {
    /// Replaces the path table at `now`. Packets in a bottleneck leave at its new rate, or
    /// immediately if the rate was removed, unless their path is now cut. All other packets keep
    /// their due time.
    pub(crate) fn replace(&mut self, paths: PathTable, now: MonotonicTime) {
        self.advance_feeders(now);
        for lane in 0..self.path_states.len() {
            while self.depart(lane, now) {}
        }
        let mut floors = vec![OrderingBounds::default(); paths.len()];
        let mut removed = self.ordering_bounds.clone();
        for (old, new) in paths.inherited(&self.paths) {
            floors[new].inherit(self.ordering_bounds[old]);
            removed[old] = OrderingBounds::default();
        }
        self.removed_due = removed
            .iter()
            .map(|bounds| bounds.last_due)
            .fold(self.removed_due, MonotonicTime::max);
        self.ordering_bounds = floors;
        self.paths = paths;

        let previous = take(&mut self.path_states);
        self.lane_of = vec![None; self.paths.len()];
        let mut indices = PathStateIndices::new();
        for path in 0..self.paths.len() {
            self.assign_lane(path, &mut indices);
        }
        for bottleneck in self.inherit(previous, now) {
            for packet in bottleneck.release() {
                self.stop_waiting(&packet);
                let path = self.path_of(&packet.packet);
                if path.is_some_and(|path| self.is_cut(path)) {
                    self.counts.lost += 1;
                    continue;
                }
                let lane = path.and_then(|path| self.lane_of[path]);
                self.pass_on(
                    now,
                    lane.and_then(|lane| self.path_states[lane].next_stage),
                    packet,
                );
            }
        }
        self.set_uplink(now);
        self.release_hanging(now);
        self.cut_due = (0..self.paths.len())
            .filter(|path| self.is_partitioned(*path))
            .map(|path| self.ordering_bounds[path].last_due.max(self.removed_due))
            .fold(MonotonicTime::START, MonotonicTime::max);
    }

    /// Returns the time at which the paths that lose everything will have delivered their earlier
    /// packets, or `None` if they have.
    pub(crate) fn cut_due(&self) -> Option<MonotonicTime> {
        (self.heap.peek()?.due <= self.cut_due).then_some(self.cut_due)
    }

    /// Returns `true` if any path loses all packets, or holds data.
    pub(crate) fn has_cut_paths(&self) -> bool {
        (0..self.paths.len()).any(|path| self.is_partitioned(path))
    }

    fn is_partitioned(&self, path: PathIndex) -> bool {
        self.is_cut(path) || self.paths.impairment(path).hang.is_some()
    }

    fn is_cut(&self, path: PathIndex) -> bool {
        self.paths.impairment(path).loss.share().probability == Probability::ONE
    }

    /// Returns the lane of a path, which is created if necessary. A plain delay needs none.
    fn assign_lane(
        &mut self,
        path: PathIndex,
        indices: &mut PathStateIndices,
    ) -> Option<PathStateIndex> {
        if self.lane_of[path].is_some() {
            return self.lane_of[path];
        }
        let parent = self
            .paths
            .parent(path)
            .and_then(|parent| self.assign_lane(parent, indices));
        let impairment = self.paths.impairment(path);
        if impairment.is_nothing() || parent.is_none() && !impairment.has_memory() {
            return None;
        }
        let lane = *indices
            .entry((impairment.clone(), parent))
            .or_insert_with(|| {
                let lane = PathState::new(
                    self.paths.selector(path),
                    impairment.clone(),
                    parent,
                    &self.path_states,
                );
                let mut stage = lane.next_stage;
                while let Some(wider) = stage.map(|stage| &mut self.path_states[stage]) {
                    wider.shortest = wider.shortest.min(lane.shortest);
                    stage = wider.next_stage;
                }
                self.path_states.push(lane);
                self.path_states.len() - 1
            });
        self.lane_of[path] = Some(lane);
        Some(lane)
    }

    /// Moves the random states and bottlenecks of the `previous` lanes to the new ones. Returns the
    /// bottlenecks that have no successor.
    fn inherit(
        &mut self,
        mut previous: Vec<PathState<T>>,
        now: MonotonicTime,
    ) -> Vec<Bottleneck<QueuedPacket<T>>> {
        for (lane, state) in previous.iter().zip(take(&mut self.random_states)) {
            if state.is_used() {
                self.dormant.insert(lane.selector, state);
            }
        }
        self.feeders.clear();
        self.last_stages.clear();
        for (index, predecessor) in predecessors(&previous, &self.path_states)
            .into_iter()
            .enumerate()
        {
            let lane = &mut self.path_states[index];
            let predecessor = predecessor.map(|index| &mut previous[index]);
            let selector = predecessor
                .as_ref()
                .map_or(lane.selector, |old| old.selector);
            self.next_seed = self.next_seed.wrapping_add(1);
            let seed = lane.impairment.seed.unwrap_or(self.next_seed);
            let mut state = self
                .dormant
                .remove(&selector)
                .unwrap_or_else(|| RandomState::new(seed));
            state.update(&lane.impairment);
            self.random_states.push(state);
            lane.last_due = predecessor
                .as_ref()
                .map_or(MonotonicTime::START, |old| old.last_due);
            if lane.first_stage == Some(index)
                && let Some(bottleneck_config) = BottleneckConfig::from_impairment(&lane.impairment)
            {
                lane.bottleneck = predecessor.and_then(|old| old.bottleneck.take());
                match &mut lane.bottleneck {
                    Some(bottleneck) => bottleneck.set(now, bottleneck_config),
                    None => {
                        lane.bottleneck =
                            Some(Bottleneck::new(now, bottleneck_config, self.framing, seed));
                    }
                }
                self.reschedule(index, None);
            }
        }
        while self.dormant.len() > MAX_DORMANT {
            self.dormant.pop_first();
        }
        previous
            .into_iter()
            .filter_map(|lane| lane.bottleneck)
            .collect()
    }

    fn set_uplink(&mut self, now: MonotonicTime) {
        match (self.paths.shared_uplink(), &mut self.uplink) {
            (Some(link), Some(uplink)) => uplink.set(now, link.into()),
            (Some(link), None) => {
                self.uplink = Some(Bottleneck::new(now, link.into(), self.framing, LINK_SEED));
            }
            (None, _) => {
                for packet in self.uplink.take().into_iter().flat_map(Bottleneck::release) {
                    self.leave_uplink(now, packet);
                }
            }
        }
    }
}

/// Returns for each new lane the old one with the same first selector. A lane whose receiver has
/// got other addresses is recognised by its unchanged impairment.
fn predecessors<T>(old: &[PathState<T>], new: &[PathState<T>]) -> Vec<Option<PathStateIndex>> {
    let mut by_selector: BTreeMap<PacketSelector, PathStateIndex> =
        old.iter().map(|lane| lane.selector).zip(0..).collect();
    let mut found: Vec<_> = new
        .iter()
        .map(|lane| by_selector.remove(&lane.selector))
        .collect();
    let mut by_impairment: HashMap<&Impairment, PathStateIndex> = by_selector
        .into_values()
        .map(|index| (&old[index].impairment, index))
        .collect();
    for (predecessor, lane) in found.iter_mut().zip(new) {
        *predecessor = predecessor.or_else(|| by_impairment.remove(&lane.impairment));
    }
    found
}
