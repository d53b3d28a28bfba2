//! [`OfflineLine`]: a delay line whose frames and times are arguments. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::units::Span;
use longhaul_shaping::{Impairment, Link, Row, Selector};

use crate::buffer::{OFFLOAD_HEADER, Packet, Pool};
use crate::frame::{self, Medium};
use crate::intake::{Intake, IntakeCounts};
use crate::moment::Moment;
use crate::neighbours::Neighbours;
use crate::paths::Paths;
use crate::schedule::{Arrival, Schedule};
use crate::{LineConfig, LineCounters, Neighbour};

/// The logic of a [`Line`](crate::Line) on an Ethernet link. Times count from any origin, and must
/// not decrease from one call to the next.
#[derive(Debug)]
pub struct OfflineLine {
    schedule: Schedule<Packet>,
    neighbours: Neighbours,
    pool: Pool,
    counters: LineCounters,
}

impl OfflineLine {
    /// Creates a line without paths. `seed` is used for paths that have none.
    pub fn new(_mtu: usize, seed: u64, neighbours: &[Neighbour]) -> Self {
        Self {
            schedule: Schedule::new(LineConfig::default().memory, seed, Medium::Ethernet),
            neighbours: Neighbours::new(neighbours),
            pool: Pool::default(),
            counters: LineCounters::default(),
        }
    }

    /// Makes this the line of a sender with the paths and exclusions of `row`.
    pub fn set_row(&mut self, now: Span, row: &Row) {
        let mut paths = BTreeMap::new();
        for path in &row.paths {
            for selector in &path.selectors {
                paths.insert(*selector, path.impairment.clone());
            }
        }
        for selector in &row.exclusions {
            paths.insert(*selector, Impairment::default());
        }
        self.schedule.replace(Paths::new(&paths), moment(now));
    }

    /// Makes this the line of a receiver with the given downlink.
    pub fn set_downlink(&mut self, now: Span, link: Option<Link>) {
        let paths = [
            ipnet::Ipv4Net::default().into(),
            ipnet::Ipv6Net::default().into(),
        ]
        .map(|prefix| {
            (
                Selector::all(prefix),
                Impairment::default().with_uplink(link),
            )
        });
        self.schedule
            .replace(Paths::new(&paths.into()), moment(now));
    }

    /// Passes an Ethernet frame to the line.
    pub fn send(&mut self, now: Span, frame: &[u8]) {
        let packet = Packet::Copied([&[0; OFFLOAD_HEADER], frame].concat().into());
        let arrival = Arrival {
            stamp: moment(now),
            flow: frame::flow(frame, Medium::Ethernet),
            size: packet.size(),
            packet,
        };
        let mut counts = IntakeCounts::default();
        let mut intake = Intake {
            schedule: &mut self.schedule,
            pool: &mut self.pool,
            medium: Medium::Ethernet,
            counts: &mut counts,
        };
        intake.offer(arrival, &self.neighbours);
        self.counters.captured += counts.captured();
        self.counters.lost += counts.lost;
        self.counters.duplicated += counts.duplicated;
        self.counters.dropped_queue += counts.queue_full;
        self.counters.dropped_memory += counts.dropped;
    }

    /// Removes the frames that leave up to `until`, each with the time at which a line that wakes
    /// up on time sends it. Call this before each change and each frame.
    pub fn receive(&mut self, until: Span) -> Vec<(Span, Vec<u8>)> {
        let mut frames = Vec::new();
        while let Some(now) = self.schedule.next_due().filter(|due| *due <= moment(until)) {
            while let Some(held) = self.schedule.pop_due(now, Moment::END) {
                frames.push((
                    Span::from_nanos(now.as_nanos()),
                    held.packet.frame().to_vec(),
                ));
            }
        }
        self.counters.emitted += frames.len() as u64;
        frames
    }

    /// Returns the counters, in which each copy of a multicast is a captured packet.
    pub fn counters(&mut self) -> LineCounters {
        let deferred = self.schedule.take_deferred();
        self.counters.lost += deferred.lost;
        self.counters.duplicated += deferred.duplicated;
        self.counters.dropped_queue += deferred.queue_full;
        self.counters.dropped_memory += deferred.dropped;
        self.counters.held = self.schedule.len() as u64;
        self.counters.clone()
    }
}

fn moment(time: Span) -> Moment {
    Moment::from_nanos(time.as_nanos())
}
