//! The event loop of a delay line, which captures packets, holds them and sends them when they are
//! due. A node's own line has one sender, and a central line one for each node.

mod commands;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollTimeout};

use crate::capture::{MAX_SOCKETS, ReceiveBuffers};
use crate::command_queue::CommandQueue;
use crate::cpu_priority::PriorityGuard;
use crate::deadline_timer::{self, DeadlineTimer};
use crate::error::LineError;
use crate::interface_sender::{InterfaceSender, SenderId, SentBatch, SharedSenderResources};
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::{self, BufferPool, Packet};
use crate::shared_links::SharedLinks;
use crate::timestamp_conversion::{self, TimestampConverter};
use crate::wakeup::{self, IterationSummary, SendProgress, WaitPlan, WakeupBudget, WakeupLatency};
use crate::{THREAD_NAME, random_seed};
use longhaul_core::units::{Delay, Span};

/// Minimum number of packets per poll at which periodic polling is cheaper than waking up for each
/// packet.
const MIN_FLOW: u64 = 2;
const TRIM_INTERVAL: Span = Span::from_millis(1_000);

/// The senders that a thread serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineMode {
    /// One sender, with which the thread ends.
    Single,
    Central,
}

/// The state of a delay line's thread.
///
/// Each iteration sleeps, executes at most one command, reads the capture sockets if necessary, and
/// sends one batch of due packets. Between iterations:
///
/// - `events` has one entry for each sender whose `listed_at` is set, under that time. Every change
///   to a sender must therefore be followed by `update`.
/// - `complete_until` is at most `drained_at`. It is earlier if a socket had more packets than were
///   read.
///
/// `links` is advanced only up to `complete_until`, because an unread packet may have to enter a
/// shared queue before those that are already known.
#[derive(Debug)]
pub(crate) struct EventLoop {
    mode: LineMode,
    commands: Arc<CommandQueue>,
    senders: BTreeMap<SenderId, InterfaceSender>,
    links: SharedLinks<Packet>,
    /// The next event of each sender that has one.
    events: BTreeSet<(MonotonicTime, SenderId)>,
    /// The senders that have work in this iteration.
    active: Vec<SenderId>,
    /// All capture sockets, each under its [`token`].
    sockets: Epoll,
    /// Room for an event of each socket.
    ready: Vec<EpollEvent>,
    resources: SharedSenderResources,
    timer: DeadlineTimer,
    /// Next wake-up conditions of the thread.
    plan: WaitPlan,
    /// Determines how early the timer is set for an exact wake-up. The thread spins for the rest.
    wakeup_latency: WakeupLatency,
    wakeup_budget: WakeupBudget,
    /// The shortest delay of any captured packet.
    shortest_delay: Option<Delay>,
    /// Time at which the capture sockets were last drained.
    drained_at: MonotonicTime,
    /// All packets captured up to this time are in their schedules.
    complete_until: MonotonicTime,
    /// True if the last read returned at least `MIN_FLOW` packets, and none without a path.
    is_flowing: bool,
    trimmed_at: MonotonicTime,
    /// The reason why the only sender has ended.
    end_reason: Option<String>,
}

/// Identifies a sender's capture socket in an `epoll` event.
fn token(sender: SenderId, position: usize) -> u64 {
    sender * MAX_SOCKETS as u64 + position as u64
}

fn sender_and_position(event: &EpollEvent) -> (SenderId, usize) {
    let position = usize::try_from(event.data() % MAX_SOCKETS as u64).unwrap_or(0);
    (event.data() / MAX_SOCKETS as u64, position)
}

fn kernel_error(operation: &'static str) -> impl Fn(io::Error) -> LineError {
    move |source| LineError::kernel(operation, "the delay line", source)
}

/// Closes the inbox when the thread ends, even by a panic.
struct QueueCloseGuard(Arc<CommandQueue>, String);

impl Drop for QueueCloseGuard {
    fn drop(&mut self) {
        self.0.close(std::mem::take(&mut self.1));
    }
}

impl EventLoop {
    /// Starts a thread without senders.
    pub(crate) fn spawn(mode: LineMode) -> Result<(Arc<CommandQueue>, JoinHandle<()>), LineError> {
        let worker = Self::new(mode).map_err(kernel_error("set up"))?;
        let inbox = Arc::clone(&worker.commands);
        let thread = std::thread::Builder::new()
            .name(THREAD_NAME.to_owned())
            .spawn(move || worker.run())
            .map_err(kernel_error("start a thread for"))?;
        Ok((inbox, thread))
    }

    fn new(mode: LineMode) -> io::Result<Self> {
        let mut pool = BufferPool::default();
        Ok(Self {
            mode,
            commands: Arc::new(CommandQueue::new()?),
            senders: BTreeMap::new(),
            links: SharedLinks::new(random_seed()),
            events: BTreeSet::new(),
            active: Vec::new(),
            sockets: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            ready: vec![EpollEvent::empty()],
            resources: SharedSenderResources {
                buffers: ReceiveBuffers::new(&mut pool)?,
                pool,
                converter: TimestampConverter::new(timestamp_conversion::read()),
                arrivals: Vec::new(),
                needs_shrink: false,
            },
            timer: DeadlineTimer::new()?,
            plan: WaitPlan {
                until: None,
                exact: false,
                empty_at: None,
            },
            wakeup_latency: WakeupLatency::new(),
            wakeup_budget: WakeupBudget::default(),
            shortest_delay: None,
            drained_at: MonotonicTime::START,
            complete_until: MonotonicTime::START,
            is_flowing: false,
            trimmed_at: MonotonicTime::START,
            end_reason: None,
        })
    }

    fn run(mut self) {
        let mut exit =
            QueueCloseGuard(Arc::clone(&self.commands), "its thread panicked".to_owned());
        let mut priority = PriorityGuard::acquire();
        exit.1 = loop {
            if let Err(error) = self.round(&mut priority) {
                for sender in self.senders.values() {
                    sender.shared.fail(error.to_string());
                }
                break error.to_string();
            }
            if let Some(reason) = self.end_reason.take() {
                break reason;
            }
        };
    }

    /// Waits for the next event and handles it.
    fn round(&mut self, priority: &mut PriorityGuard) -> Result<(), LineError> {
        let [has_command, arrived] = self.sleep()?;
        if has_command {
            self.handle_command(priority)?;
        }
        let quantum = wakeup::quantum(self.shortest_delay);
        // Polling a little early saves a wake-up.
        let slack = Span::from_nanos(quantum.map_or(0, Span::as_nanos) / 4);
        let should_poll = match self.plan.empty_at {
            Some(MonotonicTime::END) => false,
            // Links cannot advance beyond the time up to which all sockets have been read.
            _ if arrived || self.links.has_links() => true,
            empty_at => empty_at.is_some_and(|at| at <= timestamp_conversion::now().plus(slack)),
        };
        let more = should_poll && self.drain_capture()?;
        let progress = self.emit_due(timestamp_conversion::now());
        let now = timestamp_conversion::now();
        let grain = match progress {
            SendProgress::Finished => self.wakeup_budget.spend(now, self.shortest_delay),
            _ => Span::ZERO,
        };
        let iteration = IterationSummary {
            now,
            grain,
            emptied: self.drained_at,
            flowing: self.is_flowing,
            more,
            progress,
            next_due: self.next_due(),
        };
        self.plan = wakeup::wait(iteration, quantum);
        self.reclaim_memory();
        priority.prevent_starvation(now);
        if more || progress == SendProgress::Unfinished {
            priority.yield_to_other_lines();
        }
        Ok(())
    }

    /// Sleeps until the planned wake-up. Returns two flags: whether a command has arrived, and
    /// whether packets have.
    fn sleep(&mut self) -> Result<[bool; 2], LineError> {
        let listening = self.plan.empty_at.is_none();
        let others = [
            Some(self.commands.wake().as_fd()),
            listening.then(|| self.sockets.0.as_fd()),
        ];
        let due = self.plan.until.filter(|_| self.plan.exact);
        let set = due.map_or(self.plan.until, |due| {
            Some(self.wakeup_latency.before(due, timestamp_conversion::now()))
        });
        let woken = match set {
            // A command can wait for the next poll, and a plain sleep is much cheaper.
            Some(set) if !listening => {
                deadline_timer::sleep_until(set).map(|()| [self.commands.has_pending(), false])
            }
            _ => self.timer.wait(set, others),
        };
        let woken = woken
            .map_err(io::Error::from)
            .map_err(kernel_error("wait for the timer of"))?;
        if let (Some(due), Some(set), [false, false]) = (due, set, woken) {
            let mut now = timestamp_conversion::now();
            if set < due {
                self.wakeup_latency.learn(now.since(set));
            }
            while now < due {
                std::hint::spin_loop();
                now = timestamp_conversion::now();
            }
        }
        Ok(woken)
    }

    fn next_due(&self) -> Option<MonotonicTime> {
        let own = self.events.first().map(|(time, _)| *time);
        own.into_iter().chain(self.links.next_due()).min()
    }

    /// Moves captured packets into the schedules. Returns `true` if more are waiting.
    fn drain_capture(&mut self) -> Result<bool, LineError> {
        self.resources
            .converter
            .update(timestamp_conversion::read());
        let started = timestamp_conversion::now();
        let count = match self.sockets.wait(&mut self.ready, EpollTimeout::ZERO) {
            Ok(count) => count,
            Err(Errno::EINTR) => return Ok(true),
            Err(errno) => return Err(kernel_error("poll the sockets of")(errno.into())),
        };
        self.drained_at = started;
        self.complete_until = started;
        let mut ready = std::mem::take(&mut self.ready);
        ready[..count].sort_unstable_by_key(EpollEvent::data);
        let mut more = false;
        let mut captured = 0;
        let mut unmatched = 0;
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
                    more |= unfinished.is_some();
                    self.complete_until = self.complete_until.min(unfinished.unwrap_or(started));
                    captured += sender.schedule.counts.captured;
                    unmatched += sender.schedule.counts.unmatched;
                    self.update(id);
                }
                Err(error) => self.fail(id, &error),
            }
        }
        self.ready = ready;
        self.is_flowing = captured >= MIN_FLOW && unmatched == 0;
        Ok(more)
    }

    /// Sends the packets that are due at `now`, at most one batch so that receiving is not starved.
    fn emit_due(&mut self, now: MonotonicTime) -> SendProgress {
        let mut batch = SentBatch::default();
        let mut active = std::mem::take(&mut self.active);
        let pool = &mut self.resources.pool;
        // A shared link must see the packets of all senders in time order. So the links may not
        // advance past a packet that is still in a capture queue or in its sender's schedule.
        let mut horizon = self.complete_until.min(now);
        for (time, id) in self.events.iter().take_while(|(time, _)| *time <= now) {
            if batch.is_full() {
                horizon = horizon.min(*time);
                break;
            }
            if let Some(sender) = self.senders.get_mut(id) {
                sender.release([now, self.drained_at], &mut batch, &mut self.links, pool);
                let unreleased = sender
                    .schedule
                    .next_due()
                    .filter(|_| sender.retry().is_none());
                horizon = horizon.min(unreleased.unwrap_or(horizon));
                active.push(*id);
            }
        }
        self.links.advance(horizon);
        while !batch.is_full()
            && let Some((due, packet)) = self.links.pop_due(now)
        {
            if let Some(sender) = self.senders.get_mut(&packet.sender) {
                active.push(packet.sender);
                sender.deliver(packet, [due, now], &mut batch, pool);
            }
        }
        for (reason, packet) in self.links.dropped.drain(..) {
            if let Some(sender) = self.senders.get_mut(&packet.sender) {
                active.push(packet.sender);
                sender.lose(packet, reason, pool);
            }
        }
        active.dedup();
        for id in active.drain(..) {
            self.flush(id, now);
        }
        self.active = active;
        match self.next_due() {
            Some(due) if due <= now && batch.is_full() => SendProgress::Unfinished,
            Some(due) if due <= now => SendProgress::Blocked,
            _ => SendProgress::after_sending(batch.packets),
        }
    }

    fn flush(&mut self, id: SenderId, now: MonotonicTime) {
        let Some(sender) = self.senders.get_mut(&id) else {
            return;
        };
        match sender.flush(now, &mut self.resources.pool) {
            Ok(()) => self.update(id),
            Err(error) => self.fail(id, &error),
        }
    }

    /// Publishes a sender's counters and lists its next event. Removes it if it is retired and
    /// holds no packets.
    fn update(&mut self, id: SenderId) {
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

    /// Frees memory that was not needed recently, and almost all of it when the line is idle.
    fn reclaim_memory(&mut self) {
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
        if *needs_shrink && self.plan.until.is_none() && self.links.len() == 0 {
            buffers.shrink(pool);
            for sender in self.senders.values_mut() {
                sender.schedule.shrink();
            }
            packet_buffer::release();
            *needs_shrink = false;
        }
    }
}
