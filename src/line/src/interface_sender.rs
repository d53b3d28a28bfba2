//! The part of a line that serves one interface: its sockets, schedule and counters.

use std::sync::Arc;
use std::sync::atomic::Ordering;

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
use crate::shared_links::{DropReason, PacketInTransit, SharedLinks};
use crate::timestamp_conversion::{self, TimestampConverter};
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

/// The packets that one iteration of the thread has sent.
#[derive(Debug, Default)]
pub(crate) struct SentBatch {
    pub(crate) packets: usize,
    bytes: usize,
}

impl SentBatch {
    pub(crate) fn is_full(&self) -> bool {
        self.packets >= BATCH_PACKETS || self.bytes >= BATCH_BYTES
    }
}

/// The packets of one interface, from their capture until they are sent.
///
/// A held packet is in exactly one place: in `schedule`, on the shared links, or in `emitter`. The
/// links return every packet through `deliver` or `lose`, which keeps `on_links`, `before_cut` and
/// the schedule's memory account correct. The event loop removes a retired sender once it holds no
/// packets.
#[derive(Debug)]
pub(crate) struct InterfaceSender {
    pub(crate) id: SenderId,
    pub(crate) shared: Arc<SenderStatus>,
    pub(crate) capture: Arc<CaptureSockets>,
    pub(crate) schedule: PacketScheduler<Packet>,
    emitter: FrameEmitter,
    preprocessor: PacketPreprocessor,
    lateness: LatenessMeter,
    /// The time under which the thread has listed this sender.
    pub(crate) listed_at: Option<MonotonicTime>,
    /// True if the sender captures no more packets.
    pub(crate) is_retired: bool,
    /// Time to retry packets that the driver refused.
    retry_at: Option<MonotonicTime>,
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
        emitter: FrameEmitter,
        schedule: PacketScheduler<Packet>,
    ) -> Self {
        let mut preprocessor = PacketPreprocessor::default();
        preprocessor.is_downlink = emitter.returns_to.is_some();
        Self {
            id,
            shared: Arc::default(),
            capture,
            schedule,
            emitter,
            preprocessor,
            lateness: LatenessMeter::default(),
            listed_at: None,
            is_retired: false,
            retry_at: None,
            next_check: None,
            on_links: 0,
            cut_at: None,
            before_cut: 0,
        }
    }

    pub(crate) fn replace(
        &mut self,
        mut paths: PathTable,
        links: &mut SharedLinks<Packet>,
        now: MonotonicTime,
    ) {
        paths.resolve_routes(|hop| links.index(hop, self.schedule.framing, now));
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
        links: &SharedLinks<Packet>,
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
        links: &SharedLinks<Packet>,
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

    fn offer(&mut self, links: &SharedLinks<Packet>, resources: &mut SharedSenderResources) {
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

    /// Takes the packets that are due at `now` from the schedule, until `batch` is full. They enter
    /// their `links`, or wait for the next [`flush`](Self::flush). The sockets have been read up to
    /// `emptied`.
    pub(crate) fn release(
        &mut self,
        [now, emptied]: [MonotonicTime; 2],
        batch: &mut SentBatch,
        links: &mut SharedLinks<Packet>,
        pool: &mut BufferPool,
    ) {
        let is_complete = self.capture.is_single() || self.is_retired;
        let complete = if is_complete {
            MonotonicTime::END
        } else {
            emptied
        };
        while !batch.is_full()
            && self.emitter.len() < BATCH_PACKETS
            && let Some(mut held) = self.schedule.pop_due(now, complete)
        {
            let Some(route) = held.route.take() else {
                self.queue(held.packet, [held.due, now], batch, pool);
                continue;
            };
            self.on_links += 1;
            self.before_cut += usize::from(self.is_before_cut(held.stamp));
            self.schedule.bytes_on_links += held.size;
            links.enter(held.due, PacketInTransit::new(self.id, held, route));
        }
    }

    fn is_before_cut(&self, stamp: MonotonicTime) -> bool {
        self.cut_at.is_some_and(|cut| stamp <= cut)
    }

    /// Takes back a packet that has crossed its links at `due`.
    pub(crate) fn deliver(
        &mut self,
        in_transit: PacketInTransit<Packet>,
        [due, now]: [MonotonicTime; 2],
        batch: &mut SentBatch,
        pool: &mut BufferPool,
    ) {
        if let Some(packet) = self.leave_links(in_transit) {
            self.queue(packet, [due, now], batch, pool);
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

    fn queue(
        &mut self,
        packet: Packet,
        [due, now]: [MonotonicTime; 2],
        batch: &mut SentBatch,
        pool: &mut BufferPool,
    ) {
        self.lateness.record(due, now);
        batch.packets += 1;
        batch.bytes += packet.size();
        self.emitter.kernel_segments = self.shared.kernel_segments.load(Ordering::Relaxed);
        self.emitter.uses_qdisc = self.shared.uses_qdisc.load(Ordering::Relaxed);
        self.emitter.push(packet, now, pool);
    }

    /// Queues all packets of the schedule, whether they are due or not.
    pub(crate) fn release_all(&mut self, now: MonotonicTime, pool: &mut BufferPool) {
        self.schedule.replace(PathTable::default(), now);
        while let Some(held) = self
            .schedule
            .pop_due(MonotonicTime::END, MonotonicTime::END)
        {
            self.emitter.push(held.packet, now, pool);
        }
    }

    /// Sends the queued packets. Fails if an interface is gone.
    pub(crate) fn flush(
        &mut self,
        now: MonotonicTime,
        pool: &mut BufferPool,
    ) -> Result<(), LineError> {
        if self.next_check.is_some_and(|check| check <= now) {
            self.check_alive(nix::errno::Errno::ENODEV.into(), now)?;
        }
        if self.emitter.is_empty() || self.retry_at.is_some_and(|retry| retry > now) {
            return Ok(());
        }
        let flush = self.emitter.flush(now, pool)?;
        add(&self.shared.numbers.emitted, flush.emitted);
        add(&self.shared.numbers.dropped_emit, flush.dropped);
        if let Some(failure) = flush.failure {
            self.shared.fail(failure);
        }
        self.retry_at = flush.again;
        Ok(())
    }

    /// Returns the time to retry packets that the driver has refused.
    pub(crate) fn retry(&self) -> Option<MonotonicTime> {
        self.retry_at
    }

    /// Returns the next time at which this sender has work.
    pub(crate) fn next_event(&self) -> Option<MonotonicTime> {
        // Nothing can be sent before the retry time, even if packets are due.
        let packets = self.retry_at.or_else(|| self.schedule.next_due());
        packets.into_iter().chain(self.next_check).min()
    }

    pub(crate) fn held(&self) -> usize {
        self.schedule.len() + self.on_links + self.emitter.len()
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
        numbers.held.store(self.held() as u64, Ordering::Release);
    }
}
