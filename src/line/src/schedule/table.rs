//! Replaces the path table of a schedule while it holds packets. Performs no I/O.

use std::collections::HashMap;

use longhaul_shaping::Impairment;

use super::lane::Lane;
use super::{Payload, Schedule};
use crate::bottleneck::Bottleneck;
use crate::moment::Moment;
use crate::paths::{PathIndex, Paths};

/// A planned lane (the state shared by paths with the same impairment) for the new path table.
struct Planned {
    impairment: Impairment,
    /// Index of the old lane whose queued packets this one takes over.
    previous: Option<usize>,
}

impl<T: Payload> Schedule<T> {
    /// Replaces the path table at `now`. Packets in a bottleneck leave at its new rate, or
    /// immediately if the rate was removed. All other packets keep their due time.
    pub(crate) fn replace(&mut self, paths: Paths, now: Moment) {
        self.advance_uplink(now);
        for lane in 0..self.lanes.len() {
            self.advance_lane(lane, now);
        }
        let inherited: Vec<(PathIndex, PathIndex)> = paths.inherited(&self.paths).collect();
        let (planned, lane_of) = self.plan_lanes(&paths, &inherited);
        self.release_bottlenecks(&planned, now);

        let mut floors = vec![Moment::START; paths.len()];
        for (old, new) in inherited {
            floors[new] = floors[new].max(self.latest[old]).max(self.floors[old]);
        }
        self.latest = vec![Moment::START; floors.len()];
        self.floors = floors;
        self.paths = paths;
        self.lane_of = lane_of;
        self.set_lanes(planned, now);
        self.set_uplink(now);
    }

    /// Returns the lanes (per-impairment state) for a new table, and each path's lane index. A lane
    /// whose impairment is unchanged is kept. Any other lane takes over its path's old lane, unless
    /// that is already taken.
    fn plan_lanes(
        &self,
        paths: &Paths,
        inherited: &[(PathIndex, PathIndex)],
    ) -> (Vec<Planned>, Vec<Option<usize>>) {
        let mut unused: HashMap<Impairment, usize> = self
            .lanes
            .iter()
            .map(|lane| lane.fates.impairment().clone())
            .zip(0..)
            .collect();
        let mut planned = Vec::new();
        let mut indices = HashMap::new();
        let mut lane_of = vec![None; paths.len()];
        for (path, lane) in lane_of.iter_mut().enumerate() {
            let Some(mut impairment) = paths.impairment(path).filter(Impairment::has_memory) else {
                continue;
            };
            // The uplink has a separate bottleneck.
            impairment.uplink = None;
            *lane = Some(*indices.entry(impairment.clone()).or_insert_with(|| {
                planned.push(Planned {
                    impairment: impairment.clone(),
                    previous: unused.remove(&impairment),
                });
                planned.len() - 1
            }));
        }
        for (old, new) in inherited {
            if let (Some(previous), Some(lane)) = (self.lane_of[*old], lane_of[*new])
                && planned[lane].previous.is_none()
            {
                planned[lane].previous = unused.remove(self.lanes[previous].fates.impairment());
            }
        }
        (planned, lane_of)
    }

    /// Releases the packets queued in old bottlenecks that have no rate-limited successor in the
    /// new table.
    fn release_bottlenecks(&mut self, planned: &[Planned], now: Moment) {
        let mut is_kept = vec![false; self.lanes.len()];
        for previous in planned
            .iter()
            .filter_map(|lane| lane.impairment.netem().rate.and(lane.previous))
        {
            is_kept[previous] = true;
        }
        for lane in (0..is_kept.len()).filter(|lane| !is_kept[*lane]) {
            let bottleneck = self.lanes[lane].bottleneck.take();
            for (departure, packet) in bottleneck
                .into_iter()
                .flat_map(|bottleneck| bottleneck.release(now))
            {
                self.leave_lane(lane, departure, packet);
            }
        }
    }

    fn set_lanes(&mut self, planned: Vec<Planned>, now: Moment) {
        let mut previous_lanes: Vec<Option<Lane<T>>> = self.lanes.drain(..).map(Some).collect();
        self.busy_lanes.clear();
        for Planned {
            impairment,
            previous,
        } in planned
        {
            let lane = match previous.and_then(|index| previous_lanes[index].take()) {
                Some(previous) if *previous.fates.impairment() == impairment => previous,
                previous => {
                    self.next_seed = self.next_seed.wrapping_add(1);
                    let mut lane = Lane::new(now, impairment, self.medium, self.next_seed);
                    if let Some(previous) = previous {
                        lane.take_over(now, previous);
                    }
                    lane
                }
            };
            self.busy_lanes
                .extend(lane.next_due().map(|due| (due, self.lanes.len())));
            self.lanes.push(lane);
        }
    }

    fn set_uplink(&mut self, now: Moment) {
        match (self.paths.shared_uplink(), self.uplink.take()) {
            (Some(link), Some(mut uplink)) => {
                uplink.set(now, link.rate, Some(link.queue), None);
                self.uplink = Some(uplink);
            }
            (Some(link), None) => {
                let seed = self.paths.first_seed().unwrap_or(self.next_seed);
                self.uplink = Some(Bottleneck::new(
                    now,
                    link.rate,
                    Some(link.queue),
                    None,
                    self.medium,
                    seed,
                ));
            }
            (None, Some(uplink)) => {
                for (departure, packet) in uplink.release(now) {
                    self.leave_uplink(departure, packet);
                }
            }
            (None, None) => {}
        }
    }
}
