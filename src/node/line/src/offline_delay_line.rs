//! [`OfflineDelayLine`]: a delay line whose frames and times are arguments. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::units::Span;
use longhaul_shaping::{AccessLink, Impairment, Row};

use crate::frame_parser::{LinkFraming, LinkLayer};
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::{BufferPool, OFFLOAD_HEADER, Packet};
use crate::packet_preprocessor::PacketPreprocessor;
use crate::shared_links::{PacketInTransit, PacketRoute, SharedLinks};

use crate::packet_scheduler::{HeldPacket, PacketScheduler};
use crate::path_table::PathTable;
use crate::{LineConfig, LineCounters, Neighbour};

/// The logic of a [`DelayLine`](crate::DelayLine) on an Ethernet link. Times count from any origin,
/// and must not decrease from one call to the next.
#[derive(Debug)]
pub struct OfflineDelayLine {
    schedule: PacketScheduler<Packet>,
    preprocessor: PacketPreprocessor,
    pool: BufferPool,
    emitted: u64,
}

impl OfflineDelayLine {
    /// Creates a line without paths. `seed` is used for paths that have none.
    pub fn new(mtu: usize, seed: u64, neighbours: &[Neighbour]) -> Self {
        Self {
            schedule: PacketScheduler::new(
                LineConfig::default().memory,
                seed,
                LinkFraming {
                    link_layer: LinkLayer::Ethernet,
                    mtu,
                },
                neighbours,
            ),
            preprocessor: PacketPreprocessor::default(),
            pool: BufferPool::default(),
            emitted: 0,
        }
    }

    /// Makes this the line of a sender with the paths and exclusions of `row`.
    pub fn set_row(&mut self, now: Span, row: &Row) {
        self.schedule.replace(paths_of(row), moment(now));
    }

    /// Makes this the line of a receiver with the given downlink.
    pub fn set_downlink(&mut self, now: Span, link: Option<AccessLink>) {
        self.preprocessor.is_downlink = true;
        let paths = link.map_or_default(PathTable::downlink);
        self.schedule.replace(PathTable::new(&paths), moment(now));
    }

    /// Passes an Ethernet frame to the line.
    pub fn send(&mut self, now: Span, frame: &[u8]) {
        let packet = Packet::Copied([&[0; OFFLOAD_HEADER], frame].concat().into());
        self.preprocessor.offer(
            moment(now),
            packet,
            &mut self.schedule,
            None,
            &mut self.pool,
        );
    }

    /// Removes the frames that leave up to `until`, each with the time at which a line that wakes
    /// up on time sends it. Call this before each change and each frame.
    pub fn receive(&mut self, until: Span) -> Vec<(Span, Vec<u8>)> {
        self.release(until, |_, _| ())
    }

    /// Like [`receive`](Self::receive), but passes the packets that cross links to `enter`.
    fn release(
        &mut self,
        until: Span,
        mut enter: impl FnMut(HeldPacket<Packet>, PacketRoute),
    ) -> Vec<(Span, Vec<u8>)> {
        let mut frames = Vec::new();
        while let Some(now) = self.schedule.next_due().filter(|due| *due <= moment(until)) {
            while let Some(mut held) = self.schedule.pop_due(now, MonotonicTime::END) {
                match held.route.take() {
                    Some(route) => enter(held, route),
                    None => frames.push(timed_frame(now, &held.packet)),
                }
            }
        }
        self.emitted += frames.len() as u64;
        frames
    }

    /// Returns the counters, in which each copy of a multicast is a captured packet.
    pub fn counters(&mut self) -> LineCounters {
        let counts = self.schedule.counts;
        LineCounters {
            emitted: self.emitted,
            held: self.schedule.len() as u64,
            captured: counts.captured,
            unmatched: counts.unmatched,
            lost: counts.lost,
            duplicated: counts.duplicated,
            dropped_memory: counts.dropped_memory,
            dropped_queue: counts.dropped_queue,
            dropped_early: counts.dropped_early,
            marked: counts.marked,
            ..LineCounters::default()
        }
    }
}

/// The logic of a central line: the lines of several senders, and the links that they share.
#[derive(Debug)]
pub struct OfflineCentralLine {
    senders: Vec<OfflineDelayLine>,
    links: SharedLinks<Packet>,
}

impl OfflineCentralLine {
    /// Creates a line without links. `seed` is used for links that have none.
    pub fn new(senders: Vec<OfflineDelayLine>, seed: u64) -> Self {
        Self {
            senders,
            links: SharedLinks::new(seed),
        }
    }

    /// Sets the links and paths of `row` for one sender.
    pub fn set_row(&mut self, sender: usize, now: Span, row: &Row) {
        let schedule = &mut self.senders[sender].schedule;
        for hop in row
            .shared_links()
            .iter()
            .flat_map(|topology| &topology.hops)
        {
            self.links.set(hop, schedule.framing, moment(now));
        }
        let mut paths = paths_of(row);
        paths.resolve_routes(|hop| self.links.index(hop, schedule.framing, moment(now)));
        schedule.replace(paths, moment(now));
    }

    /// Passes an Ethernet frame to the line of a sender.
    pub fn send(&mut self, sender: usize, now: Span, frame: &[u8]) {
        self.senders[sender].send(now, frame);
    }

    /// Like [`OfflineDelayLine::receive`], for all senders and in no particular order.
    pub fn receive(&mut self, until: Span) -> Vec<(Span, Vec<u8>)> {
        let mut frames = Vec::new();
        for (id, sender) in (0..).zip(&mut self.senders) {
            frames.append(&mut sender.release(until, |held, route| {
                self.links
                    .enter(held.due, PacketInTransit::new(id, held, route));
            }));
        }
        self.links.advance(moment(until));
        self.links.take_dropped(0);
        while let Some((due, in_transit)) = self.links.pop_due(0, moment(until)) {
            frames.extend(in_transit.packet.map(|packet| timed_frame(due, &packet)));
        }
        frames
    }
}

fn paths_of(row: &Row) -> PathTable {
    let mut paths = BTreeMap::new();
    for path in &row.paths {
        for selector in &path.selectors {
            paths.insert(*selector, path.impairment.effective());
        }
    }
    for selector in &row.exclusions {
        paths.insert(*selector, Impairment::default());
    }
    PathTable::new(&paths)
}

fn timed_frame(time: MonotonicTime, packet: &Packet) -> (Span, Vec<u8>) {
    (Span::from_nanos(time.as_nanos()), packet.frame().to_vec())
}

fn moment(time: Span) -> MonotonicTime {
    MonotonicTime::from_nanos(time.as_nanos())
}
