//! The senders that one thread of a line serves, with their packets until these are due.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};

use crate::capture::{MAX_SOCKETS, ReceiveBuffers};
use crate::error::LineError;
use crate::interface_sender::{DueBatch, InterfaceSender, SenderId, SharedSenderResources};
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::{self, BufferPool, Packet};
use crate::path_table::PathTable;
use crate::sender_output::Backlog;
use crate::shared_links::{PacketInTransit, SharedLinks};
use crate::timestamp_conversion::{self, TimestampConverter};
use longhaul_core::sync::lock;
use longhaul_core::units::{Delay, Span};

/// Minimum number of packets per poll at which periodic polling is cheaper than waking up for each
/// packet.
const MIN_FLOW: u64 = 2;
const TRIM_INTERVAL: Span = Span::from_millis(1_000);

/// The position of a group, and of its thread, in a line.
pub(crate) type GroupIndex = usize;

/// A share of a line's senders.
///
/// - `events` has one entry for each sender whose `listed_at` is set, under that time. Every change
///   to a sender must therefore be followed by `update`.
/// - `complete_until` is at most `drained_at`. It is earlier if a socket had more packets than were
///   read.
#[derive(Debug)]
pub(crate) struct SenderGroup {
    index: GroupIndex,
    links: Arc<Mutex<SharedLinks<Packet>>>,
    pub(crate) senders: BTreeMap<SenderId, InterfaceSender>,
    /// The removed senders with the reasons, until the group's thread takes them.
    pub(crate) ended: Vec<(InterfaceSender, String)>,
    /// The next event of each sender that has one.
    events: BTreeSet<(MonotonicTime, SenderId)>,
    /// The senders that [`release`](Self::release) is working on.
    active: Vec<SenderId>,
    /// The packets that it has taken for the links, with the times at which they reach them.
    entering: Vec<(MonotonicTime, PacketInTransit<Packet>)>,
    /// Number of the group's packets on the links, including those of removed senders.
    pub(crate) on_links: usize,
    /// All capture sockets, each under its [`token`].
    sockets: Arc<Epoll>,
    /// Room for an event of each socket.
    ready: Vec<EpollEvent>,
    pub(crate) resources: SharedSenderResources,
    /// The shortest delay of any captured packet.
    pub(crate) shortest_delay: Option<Delay>,
    /// Time at which the capture sockets were last drained.
    pub(crate) drained_at: MonotonicTime,
    /// All packets captured up to this time are in their schedules.
    complete_until: MonotonicTime,
    /// True if the last read left packets in a socket.
    pub(crate) has_more: bool,
    /// True if the last read returned at least `MIN_FLOW` packets, and none without a path.
    pub(crate) is_flowing: bool,
    /// True if new packets must stay in the sockets, as the thread is far behind.
    pub(crate) is_overloaded: bool,
    trimmed_at: MonotonicTime,
}

/// Identifies a sender's capture socket in an `epoll` event.
fn token(sender: SenderId, position: usize) -> u64 {
    sender * MAX_SOCKETS as u64 + position as u64
}

fn sender_and_position(event: &EpollEvent) -> (SenderId, usize) {
    let position = usize::try_from(event.data() % MAX_SOCKETS as u64).unwrap_or(0);
    (event.data() / MAX_SOCKETS as u64, position)
}

fn poll_error(errno: Errno) -> LineError {
    LineError::kernel(
        "poll the sockets of",
        "the delay line",
        io::Error::from(errno),
    )
}

impl SenderGroup {
    pub(crate) fn new(
        index: GroupIndex,
        sockets: Arc<Epoll>,
        links: Arc<Mutex<SharedLinks<Packet>>>,
    ) -> io::Result<Self> {
        let mut pool = BufferPool::default();
        Ok(Self {
            index,
            links,
            senders: BTreeMap::new(),
            ended: Vec::new(),
            events: BTreeSet::new(),
            active: Vec::new(),
            entering: Vec::new(),
            on_links: 0,
            sockets,
            ready: vec![EpollEvent::empty()],
            resources: SharedSenderResources {
                buffers: ReceiveBuffers::new(&mut pool)?,
                pool,
                converter: TimestampConverter::new(timestamp_conversion::read()),
                arrivals: Vec::new(),
                needs_shrink: false,
            },
            shortest_delay: None,
            drained_at: MonotonicTime::START,
            complete_until: MonotonicTime::START,
            has_more: false,
            is_flowing: false,
            is_overloaded: false,
            trimmed_at: MonotonicTime::START,
        })
    }

    pub(crate) fn attach(&mut self, sender: InterfaceSender) {
        let id = sender.id;
        let mut sockets = sender.capture.sockets.iter().enumerate();
        let watched = sockets.try_for_each(|(position, socket)| {
            let event = EpollEvent::new(EpollFlags::EPOLLIN, token(id, position));
            self.sockets.add(socket, event)
        });

        let count = self.ready.len() + sender.capture.sockets.len();
        self.ready.resize(count, EpollEvent::empty());
        self.senders.insert(id, sender);
        if let Err(errno) = watched {
            self.fail(id, &poll_error(errno));
        }
    }

    /// Installs a sender's paths. Returns `false` if the sender has ended.
    pub(crate) fn replace(&mut self, id: SenderId, paths: PathTable, now: MonotonicTime) -> bool {
        let Some(sender) = self.senders.get_mut(&id) else {
            return false;
        };
        sender.replace(paths, &self.links, now);
        self.update(id);

        let senders = self.senders.values();
        self.shortest_delay = senders
            .filter_map(|sender| sender.schedule.shortest_delay())
            .min();
        true
    }

    /// Stops reading a sender's sockets. Returns `false` if the sender has ended.
    pub(crate) fn retire(&mut self, id: SenderId) -> bool {
        let Some(sender) = self.senders.get_mut(&id) else {
            return false;
        };
        if !std::mem::replace(&mut sender.is_retired, true) {
            for socket in &sender.capture.sockets {
                // This fails only for a socket that could not be added.
                let _ = self.sockets.delete(socket);
            }
            self.ready
                .truncate(self.ready.len() - sender.capture.sockets.len());
        }
        true
    }

    fn fail(&mut self, id: SenderId, error: &LineError) {
        if let Some(sender) = self.senders.get(&id) {
            sender.shared.fail(error.to_string());
        }
        self.remove(id, error.to_string());
    }

    /// Removes a sender. Its packets on links are dropped when they have crossed them.
    fn remove(&mut self, id: SenderId, reason: String) {
        self.retire(id);
        let Some(sender) = self.senders.remove(&id) else {
            return;
        };
        if let Some(time) = sender.listed_at {
            self.events.remove(&(time, id));
        }
        self.ended.push((sender, reason));
    }

    /// Returns the next time at which a sender has work, apart from its packets on links.
    pub(crate) fn next_event(&self) -> Option<MonotonicTime> {
        self.events.first().map(|(time, _)| *time)
    }

    /// Moves captured packets into the schedules. Returns `true` if any socket was readable.
    pub(crate) fn drain_capture(&mut self) -> Result<bool, LineError> {
        self.resources
            .converter
            .update(timestamp_conversion::read());
        let started = timestamp_conversion::now();
        let polled = self.sockets.wait(&mut self.ready, EpollTimeout::ZERO);
        self.has_more = polled == Err(Errno::EINTR);
        if self.has_more {
            return Ok(false);
        }
        let count = polled.map_err(poll_error)?;

        self.drained_at = started;
        self.complete_until = started;
        let mut ready = std::mem::take(&mut self.ready);
        ready[..count].sort_unstable_by_key(EpollEvent::data);
        let mut captured = 0;
        let mut unmatched = 0;
        let mut failures = Vec::new();
        for events in
            ready[..count].chunk_by(|a, b| sender_and_position(a).0 == sender_and_position(b).0)
        {
            let (id, _) = sender_and_position(&events[0]);
            let Some(sender) = self.senders.get_mut(&id) else {
                continue;
            };
            let positions = events.iter().map(|event| sender_and_position(event).1);
            match sender.receive(positions, started, &self.links, &mut self.resources) {
                Ok(unfinished) => {
                    self.has_more |= unfinished.is_some();
                    self.complete_until = self.complete_until.min(unfinished.unwrap_or(started));
                    captured += sender.schedule.counts.captured;
                    unmatched += sender.schedule.counts.unmatched;
                    self.update(id);
                }
                Err(error) => failures.push((id, error)),
            }
        }
        self.ready = ready;

        for (id, error) in failures {
            self.fail(id, &error);
        }
        self.is_flowing = captured >= MIN_FLOW && unmatched == 0;
        Ok(count > 0)
    }

    /// Takes the packets that are due at `now` from the schedules. They enter their links, or else
    /// `batch` until that is full. Returns the time before which no further packet enters a link.
    pub(crate) fn release(
        &mut self,
        now: MonotonicTime,
        mut batch: Option<&mut DueBatch>,
    ) -> MonotonicTime {
        let mut horizon = self.complete_until.min(now);
        let mut active = std::mem::take(&mut self.active);
        for (time, id) in self.events.iter().take_while(|(time, _)| *time <= now) {
            if batch.as_ref().is_some_and(|batch| batch.is_full()) {
                horizon = horizon.min(*time);
                break;
            }
            let Some(sender) = self.senders.get_mut(id) else {
                continue;
            };

            let times = [now, self.drained_at];
            sender.release(times, batch.as_deref_mut(), &mut self.entering);
            if sender.backlog.retry_at.is_none() {
                horizon = horizon.min(sender.schedule.next_due().unwrap_or(horizon));
            }
            match &mut batch {
                Some(batch) => batch.add_sender(*id),
                None => active.push(*id),
            }
        }

        if !self.entering.is_empty() {
            self.on_links += self.entering.len();
            let mut links = lock(&self.links);
            for (time, packet) in self.entering.drain(..) {
                links.enter(time, packet);
            }
        }
        for id in active.drain(..) {
            self.update(id);
        }
        self.active = active;
        horizon
    }

    /// Takes back the packets that have crossed their links by `now`, until `batch` is full, and
    /// those that the links have dropped.
    pub(crate) fn take_from_links(&mut self, now: MonotonicTime, batch: &mut DueBatch) {
        let mut links = lock(&self.links);
        while !batch.is_full()
            && let Some((due, packet)) = links.pop_due(self.index, now)
        {
            self.on_links -= 1;
            if let Some(sender) = self.senders.get_mut(&packet.sender) {
                batch.add_sender(packet.sender);
                sender.deliver(packet, [due, now], batch);
            }
        }

        for (reason, packet) in links.take_dropped(self.index) {
            self.on_links -= 1;
            if let Some(sender) = self.senders.get_mut(&packet.sender) {
                batch.add_sender(packet.sender);
                sender.lose(packet, reason, &mut self.resources.pool);
            }
        }
    }

    /// Records the result of sending a sender's due packets at `now`.
    pub(crate) fn record_sending(
        &mut self,
        id: SenderId,
        sent: Result<Backlog, LineError>,
        now: MonotonicTime,
    ) {
        let Some(sender) = self.senders.get_mut(&id) else {
            return;
        };
        match sender.check_interface(now).and(sent) {
            Ok(backlog) => {
                sender.backlog = backlog;
                self.update(id);
            }
            Err(error) => self.fail(id, &error),
        }
    }

    /// Publishes a sender's counters and lists its next event. Removes it if it is retired and
    /// holds no packets.
    pub(crate) fn update(&mut self, id: SenderId) {
        let Some(sender) = self.senders.get_mut(&id) else {
            return;
        };
        sender.publish(self.drained_at);
        if sender.is_retired && sender.held() == 0 {
            return self.remove(id, "it was shut down".to_owned());
        }

        let next = sender.next_event();
        let previous = std::mem::replace(&mut sender.listed_at, next);
        if previous != next {
            if let Some(time) = previous {
                self.events.remove(&(time, id));
            }
            self.events.extend(next.map(|time| (time, id)));
        }
    }

    /// Frees memory that was not needed recently, and almost all of it if the thread `is_idle`.
    pub(crate) fn reclaim_memory(&mut self, is_idle: bool) {
        let SharedSenderResources {
            pool,
            buffers,
            needs_shrink,
            ..
        } = &mut self.resources;
        if self.drained_at.since(self.trimmed_at) > TRIM_INTERVAL {
            self.trimmed_at = self.drained_at;
            pool.trim();
        }

        if *needs_shrink && is_idle {
            buffers.shrink(pool);
            for sender in self.senders.values_mut() {
                sender.schedule.shrink();
            }
            packet_buffer::release();
            *needs_shrink = false;
        }
    }
}
