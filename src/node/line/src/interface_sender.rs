//! The part of a line that serves one interface: its capture sockets, schedule and counters.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use crate::capture::{CaptureSockets, ReceiveBuffers};
use crate::counters::{SenderStatus, add};
use crate::error::LineError;
use crate::frame_emitter::FrameEmitter;
use crate::lateness::LatenessMeter;
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::{BufferPool, Packet};
use crate::packet_preprocessor::PacketPreprocessor;
use crate::packet_scheduler::PacketScheduler;
use crate::path_table::PathTable;
use crate::schedulable_packet;
use crate::sender_limit::SenderLimit;
use crate::sender_output::Backlog;
use crate::shared_links::{DropReason, PacketInTransit, SharedLinks};
use crate::timestamp_conversion::{self, TimestampConverter};
use longhaul_core::sync::lock;
use longhaul_core::units::Span;

/// Maximum number of packets received from a single socket before due packets are sent.
const RECEIVE_BUDGET: usize = 256;
/// Maximum number of packets and of bytes sent before the capture sockets are polled again.
const BATCH_PACKETS: usize = 64;
const BATCH_BYTES: usize = 1 << 20;
/// Packet size in bytes, and number of held packets, from which the thread frees memory the next
/// time it is idle.
const LARGE_PACKET: usize = 4096;
const MANY_PACKETS: usize = 4096;
const LINK_CHECK_INTERVAL: Span = Span::from_millis(100);
/// The time that a cut path is said to need while earlier packets are on shared links.
const LINK_WAIT: Span = Span::from_millis(10);

pub(crate) type SenderId = u64;

/// The resources that the senders of one thread use in turn.
#[derive(Debug)]
pub(crate) struct SharedSenderResources {
    pub(crate) pool: BufferPool,
    pub(crate) buffers: ReceiveBuffers,
    pub(crate) converter: TimestampConverter,
    /// Packets that were captured but not yet offered to a schedule.
    pub(crate) arrivals: Vec<(MonotonicTime, Packet)>,
    /// True if a burst has allocated memory.
    pub(crate) needs_shrink: bool,
}

/// The packets that one iteration of a thread sends.
#[derive(Debug, Default)]
pub(crate) struct DueBatch {
    pub(crate) packets: Vec<(SenderId, Packet)>,
    bytes: usize,
    /// The senders that have work in this iteration.
    pub(crate) senders: Vec<SenderId>,
}

impl DueBatch {
    pub(crate) fn is_full(&self) -> bool {
        self.packets.len() >= BATCH_PACKETS || self.bytes >= BATCH_BYTES
    }

    pub(crate) fn add_sender(&mut self, id: SenderId) {
        if !self.senders.contains(&id) {
            self.senders.push(id);
        }
    }

    pub(crate) fn take_packets(&mut self) -> impl Iterator<Item = (SenderId, Packet)> {
        self.bytes = 0;
        self.packets.drain(..)
    }
}

/// The packets of one interface, from their capture until they are sent.
///
/// A held packet is in exactly one place: in `schedule`, on the shared links, or in `backlog`. The
/// links return every packet through `deliver` or `lose`, which keeps `on_links`, `before_cut` and
/// the schedule's memory account correct. The event loop removes a retired sender once it holds no
/// packets.
#[derive(Debug)]
pub(crate) struct InterfaceSender {
    pub(crate) id: SenderId,
    pub(crate) shared: Arc<SenderStatus>,
    pub(crate) capture: Arc<CaptureSockets>,
    pub(crate) schedule: PacketScheduler<Packet>,
    /// The frames that are due, but that the driver has not accepted yet.
    pub(crate) backlog: Backlog,
    preprocessor: PacketPreprocessor,
    lateness: LatenessMeter,
    pub(crate) limit: Option<SenderLimit>,
    /// The time under which the thread has listed this sender.
    pub(crate) listed_at: Option<MonotonicTime>,
    /// True if the sender captures no more packets.
    pub(crate) is_retired: bool,
    /// Time to check whether the capture interface still exists, while it is down.
    next_check: Option<MonotonicTime>,
    /// Number of packets on shared links.
    on_links: usize,
    /// The time of the last change of the paths, if some of them are cut.
    cut_at: Option<MonotonicTime>,
    /// Number of packets on shared links that were captured before `cut_at`.
    before_cut: usize,
}

impl InterfaceSender {
    pub(crate) fn new(
        id: SenderId,
        capture: Arc<CaptureSockets>,
        emitter: &FrameEmitter,
        schedule: PacketScheduler<Packet>,
    ) -> Self {
        let mut preprocessor = PacketPreprocessor::default();
        preprocessor.is_downlink = emitter.returns_to.is_some();
        Self {
            id,
            shared: Arc::default(),
            capture,
            schedule,
            backlog: Backlog::default(),
            preprocessor,
            lateness: LatenessMeter::default(),
            limit: None,
            listed_at: None,
            is_retired: false,
            next_check: None,
            on_links: 0,
            cut_at: None,
            before_cut: 0,
        }
    }

    pub(crate) fn replace(
        &mut self,
        mut paths: PathTable,
        links: &Mutex<SharedLinks<Packet>>,
        now: MonotonicTime,
    ) {
        paths.resolve_routes(|hop| lock(links).index(hop, self.schedule.framing, now));
        self.schedule.replace(paths, now);
        self.cut_at = self.schedule.has_cut_paths().then_some(now);
        self.before_cut = self.cut_at.map_or(0, |_| self.on_links);
    }

    /// Moves the packets of the sockets at `positions` into the schedule. If more are waiting,
    /// returns the capture time up to which it has read.
    ///
    /// With one socket, packets arrive in order and reading can stop at [`RECEIVE_BUDGET`]. With
    /// several, everything captured before `started` must be read, because the other sockets may
    /// hold older packets.
    pub(crate) fn receive(
        &mut self,
        positions: impl Iterator<Item = usize>,
        started: MonotonicTime,
        links: &Mutex<SharedLinks<Packet>>,
        resources: &mut SharedSenderResources,
    ) -> Result<Option<MonotonicTime>, LineError> {
        let mut unfinished = None;
        for position in positions {
            unfinished = self.receive_from(position, started, links, resources)?;
        }
        // With several sockets, packets arrive out of order, but queues must see them in order.
        resources.arrivals.sort_by_key(|(stamp, _)| *stamp);
        self.offer(links, resources);
        resources.needs_shrink |= self.schedule.len() + self.on_links > MANY_PACKETS;
        let counts = self.schedule.counts;
        self.next_check
            .take_if(|_| counts.captured > counts.dropped_memory);
        Ok(unfinished)
    }

    fn receive_from(
        &mut self,
        position: usize,
        started: MonotonicTime,
        links: &Mutex<SharedLinks<Packet>>,
        resources: &mut SharedSenderResources,
    ) -> Result<Option<MonotonicTime>, LineError> {
        let link_layer = self.schedule.framing.link_layer;
        let mut last = MonotonicTime::START;
        let mut count = 0;
        while count < RECEIVE_BUDGET || !self.capture.is_single() {
            let SharedSenderResources {
                pool,
                buffers,
                converter,
                arrivals,
                needs_shrink,
            } = resources;
            let batch =
                self.capture
                    .receive(position, link_layer, buffers, pool, |stamp, mut packet| {
                        last = converter.moment(stamp, timestamp_conversion::now());
                        schedulable_packet::complete_inner(packet.bytes_mut(), link_layer);
                        *needs_shrink |= packet.bytes().len() > LARGE_PACKET;
                        arrivals.push((last, packet));
                        count += 1;
                    });
            if self.capture.is_single() {
                self.offer(links, resources);
            }
            let batch = match batch {
                Ok(batch) => batch,
                Err(source) => return self.check_alive(source, started).map(|()| None),
            };
            add(&self.shared.numbers.dropped_unsupported, batch.refused);
            if !batch.more || last > started && !self.capture.is_single() {
                return Ok(None);
            }
        }
        Ok(Some(last))
    }

    fn offer(&mut self, links: &Mutex<SharedLinks<Packet>>, resources: &mut SharedSenderResources) {
        for (stamp, packet) in resources.arrivals.drain(..) {
            self.preprocessor.offer(
                stamp,
                packet,
                &mut self.schedule,
                Some(links),
                &mut resources.pool,
            );
        }
    }

    /// Fails if the capture interface has been removed.
    ///
    /// An interface that goes down causes one error, but its subsequent removal causes none. It is
    /// therefore checked periodically while it is down.
    fn check_alive(&mut self, source: std::io::Error, now: MonotonicTime) -> Result<(), LineError> {
        if !self.capture.is_alive() {
            return Err(self.capture.failed(source));
        }
        self.next_check = Some(now.plus(LINK_CHECK_INTERVAL));
        Ok(())
    }

    /// Takes the packets that are due at `now` from the schedule. Those with a route are added to
    /// `entering`, and the others to `batch` while that has room. The sockets have been read up to
    /// `emptied`.
    pub(crate) fn release(
        &mut self,
        [now, emptied]: [MonotonicTime; 2],
        mut batch: Option<&mut DueBatch>,
        entering: &mut Vec<(MonotonicTime, PacketInTransit<Packet>)>,
    ) {
        let is_complete = self.capture.is_single() || self.is_retired;
        let complete = if is_complete {
            MonotonicTime::END
        } else {
            emptied
        };

        while self.backlog.frames < BATCH_PACKETS || self.backlog.retry_at.is_none() {
            let has_room = batch.as_ref().is_some_and(|batch| !batch.is_full());
            let Some(mut held) = self
                .schedule
                .pop_due_if(now, complete, |held| has_room || held.route.is_some())
            else {
                break;
            };

            if let Some(route) = held.route.take() {
                self.on_links += 1;
                self.before_cut += usize::from(self.is_before_cut(held.stamp));
                self.schedule.bytes_on_links += held.size;
                entering.push((held.due, PacketInTransit::new(self.id, held, route)));
            } else if let Some(batch) = &mut batch {
                self.count_departure(held.due, now);
                self.queue(held.packet, batch);
            }
        }
    }

    fn count_departure(&mut self, due: MonotonicTime, now: MonotonicTime) {
        self.lateness.record(due, now);
        self.adjust_limit(now);
        if let Some(limit) = &mut self.limit {
            limit.count(due, now);
        }
    }

    fn adjust_limit(&mut self, now: MonotonicTime) {
        let priority = self.shared.priority.get().copied();
        let is_limited = (self.limit.as_mut()).is_some_and(|limit| limit.advance(now, priority));
        add(&self.shared.numbers.slowed, u64::from(is_limited));
    }

    fn is_before_cut(&self, stamp: MonotonicTime) -> bool {
        self.cut_at.is_some_and(|cut| stamp <= cut)
    }

    /// Takes back a packet that has crossed its links at `due`.
    pub(crate) fn deliver(
        &mut self,
        in_transit: PacketInTransit<Packet>,
        [due, now]: [MonotonicTime; 2],
        batch: &mut DueBatch,
    ) {
        if let Some(packet) = self.leave_links(in_transit) {
            self.count_departure(due, now);
            self.queue(packet, batch);
        }
    }

    /// Counts a packet that a link has dropped.
    pub(crate) fn lose(
        &mut self,
        in_transit: PacketInTransit<Packet>,
        reason: DropReason,
        pool: &mut BufferPool,
    ) {
        let counts = &mut self.schedule.counts;
        counts.lost += u64::from(reason == DropReason::Lost);
        counts.dropped_queue += u64::from(reason != DropReason::Lost);
        counts.dropped_early += u64::from(reason == DropReason::Early);
        if let Some(packet) = self.leave_links(in_transit) {
            pool.recycle(packet);
        }
    }

    fn leave_links(&mut self, packet: PacketInTransit<Packet>) -> Option<Packet> {
        self.on_links -= 1;
        self.before_cut -= usize::from(self.is_before_cut(packet.stamp));
        self.schedule.bytes_on_links -= packet.size;
        self.schedule.counts.marked += packet.marks;
        packet.packet
    }

    fn queue(&mut self, packet: Packet, batch: &mut DueBatch) {
        self.backlog.frames += 1;
        batch.bytes += packet.size();
        batch.packets.push((self.id, packet));
    }

    /// Adds all packets of the schedule to `batch`, whether they are due or not.
    pub(crate) fn release_all(&mut self, now: MonotonicTime, batch: &mut DueBatch) {
        self.schedule.replace(PathTable::default(), now);
        while let Some(held) = self
            .schedule
            .pop_due(MonotonicTime::END, MonotonicTime::END)
        {
            self.queue(held.packet, batch);
        }
    }

    /// Fails if the capture interface was down, and has been removed since.
    pub(crate) fn check_interface(&mut self, now: MonotonicTime) -> Result<(), LineError> {
        self.adjust_limit(now);
        if self.next_check.is_some_and(|check| check <= now) {
            self.check_alive(nix::errno::Errno::ENODEV.into(), now)?;
        }
        Ok(())
    }

    /// Returns the next time at which this sender has work.
    pub(crate) fn next_event(&self) -> Option<MonotonicTime> {
        // Nothing can be sent before the retry time, even if packets are due.
        let packets = self.backlog.retry_at.or_else(|| self.schedule.next_due());
        let limit = self.limit.as_ref().and_then(SenderLimit::next_check);
        packets
            .into_iter()
            .chain(self.next_check)
            .chain(limit)
            .min()
    }

    pub(crate) fn held(&self) -> usize {
        self.schedule.len() + self.on_links + self.backlog.frames
    }

    /// Updates the shared counters with the schedule's state and the outcomes of delayed packets.
    pub(crate) fn publish(&mut self, now: MonotonicTime) {
        let numbers = &self.shared.numbers;
        let counts = std::mem::take(&mut self.schedule.counts);
        add(&numbers.captured, counts.captured);
        add(&numbers.unmatched, counts.unmatched);
        add(&numbers.lost, counts.lost);
        add(&numbers.duplicated, counts.duplicated);
        add(&numbers.dropped_memory, counts.dropped_memory);
        add(&numbers.dropped_queue, counts.dropped_queue);
        add(&numbers.dropped_early, counts.dropped_early);
        add(&numbers.marked, counts.marked);
        numbers.add_lateness(self.lateness.take());
        let uplink_free = self
            .schedule
            .uplink_free(now)
            .map_or(0, MonotonicTime::as_nanos);
        numbers.uplink_free.store(uplink_free, Ordering::Relaxed);
        let on_links = (self.before_cut > 0).then(|| now.plus(LINK_WAIT));
        let cut_due = self
            .schedule
            .cut_due()
            .max(on_links)
            .map_or(0, MonotonicTime::as_nanos);
        numbers.cut_due.store(cut_due, Ordering::Relaxed);
        let last_due = self.schedule.last_due.as_nanos();
        numbers.last_due.store(last_due, Ordering::Relaxed);
        numbers.held.store(self.held() as u64, Ordering::Release);
    }
}
