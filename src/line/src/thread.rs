//! The delay line's event loop, which captures packets, holds them and sends them when they are
//! due.

use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::alarm::{self, Alarm};
use super::buffer::{self, Packet, Pool};
use super::capture::Capture;
use super::clock::{self, Converter};
use super::emit::Emit;
use super::error::LineError;

use super::intake::Intake;
use super::moment::Moment;

use super::paths::Paths;
use super::payload;
use super::schedule::Schedule;
use super::shared::{Command, Shared, add};
use super::wakeup::{self, Emission, Lead, Round, Wait};
use longhaul_core::units::Span;

/// Minimum number of packets per poll at which periodic polling is cheaper than waking up for each
/// packet.
const MIN_FLOW: u64 = 2;
/// Maximum number of packets received from a single socket before due packets are sent.
const RECEIVE_BUDGET: u64 = 256;
/// Maximum number of packets sent before the capture sockets are polled again.
const BATCH_PACKETS: usize = 64;
/// Maximum number of bytes sent before the capture sockets are polled again.
const BATCH_BYTES: usize = 1 << 20;
/// Packets that leave more than this long after their due time are counted as late.
const LATE: Span = Span::from_millis(1);
/// Packet size in bytes from which the thread frees memory the next time it is idle.
const LARGE_PACKET: usize = 4096;
/// Number of held packets from which the thread frees memory the next time it is idle.
const MANY_PACKETS: usize = 4096;
const TRIM_INTERVAL: Span = Span::from_millis(1_000);
const LINK_CHECK_INTERVAL: Span = Span::from_millis(100);
const DRAIN_TIMEOUT: Span = Span::from_millis(1_000);

#[derive(Debug)]
pub(crate) struct Worker {
    capture: Capture,
    emit: Emit,
    schedule: Schedule<Packet>,
    intake: Intake,
    pool: Pool,
    converter: Converter,
    alarm: Alarm,
    shared: Arc<Shared>,
    /// Next wake-up conditions of the thread.
    plan: Wait,
    lead: Lead,
    ready: Vec<usize>,
    /// Packets that were captured but not yet offered to the schedule.
    arrivals: Vec<(Moment, Packet)>,
    /// Time at which the capture sockets were last drained.
    emptied: Moment,
    /// All packets captured up to this time are in the schedule, so they can leave in order.
    complete: Moment,
    flowing: bool,
    down: bool,
    trimmed: Moment,
    needs_shrink: bool,
}

#[derive(Debug)]
struct Sent {
    emission: Emission,
    /// Time to retry packets that the driver refused.
    again: Option<Moment>,
}

impl Worker {
    pub(crate) fn new(
        capture: Capture,
        emit: Emit,
        pool: Pool,
        schedule: Schedule<Packet>,
        shared: Arc<Shared>,
    ) -> Result<Self, LineError> {
        let alarm = Alarm::new()
            .map_err(|source| LineError::kernel("make a timer for", "the line", source))?;
        let mut intake = Intake::default();
        intake.is_downlink = emit.returns_to.is_some();
        Ok(Self {
            schedule,
            capture,
            emit,
            intake,
            pool,
            converter: Converter::new(clock::read()),
            alarm,
            shared,
            plan: Wait {
                until: None,
                exact: false,
                empty_at: None,
            },
            lead: Lead::new(),
            ready: Vec::new(),
            arrivals: Vec::new(),
            emptied: Moment::START,
            complete: Moment::END,
            flowing: false,
            down: false,
            trimmed: Moment::START,
            needs_shrink: false,
        })
    }

    /// Runs until it is stopped or an interface is gone.
    pub(crate) fn run(mut self) {
        self.shared
            .numbers
            .niceness
            .store(alarm::raise_priority(), Ordering::Relaxed);
        let reason = loop {
            match self.round() {
                Ok(true) => {}
                Ok(false) => break "it was told to".to_owned(),
                Err(error) => {
                    let reason = error.to_string();
                    self.shared.fail(reason.clone());
                    break reason;
                }
            }
        };
        self.shared.end(reason);
    }

    /// Waits for the next event and handles it. Returns `false` on a stop command.
    fn round(&mut self) -> Result<bool, LineError> {
        let [has_command, arrived] = self.sleep()?;
        if has_command && !self.handle_command()? {
            return Ok(false);
        }
        if self.down {
            self.check_alive(nix::errno::Errno::ENODEV)?;
        }
        let should_poll = arrived || self.plan.empty_at.is_some_and(|at| at <= clock::now());
        let more = should_poll && self.drain_capture()?;
        let sent = self.emit_due(clock::now())?;
        self.plan = self.next(more, &sent);
        self.reclaim_memory();
        Ok(true)
    }

    /// Sleeps until the planned wake-up. Returns two flags: whether a command has arrived, and
    /// whether packets have.
    fn sleep(&mut self) -> Result<[bool; 2], LineError> {
        let listening = self.plan.empty_at.is_none();
        let others = [
            Some(self.shared.wake().as_fd()),
            listening.then(|| self.capture.readable()),
        ];
        let due = self.plan.until.filter(|_| self.plan.exact);
        let set = due.map_or(self.plan.until, |due| {
            Some(self.lead.before(due, clock::now()))
        });
        let woken = self
            .alarm
            .wait(set, others)
            .map_err(|source| LineError::kernel("wait for", "the line", source))?;
        if let (Some(due), Some(set), [false, false]) = (due, set, woken) {
            let mut now = clock::now();
            if set < due {
                self.lead.learn(now.since(set));
            }
            while now < due {
                std::hint::spin_loop();
                now = clock::now();
            }
        }
        Ok(woken)
    }

    fn next(&self, more: bool, sent: &Sent) -> Wait {
        let round = Round {
            now: clock::now(),
            emptied: self.emptied,
            flowing: self.flowing,
            more,
            emission: sent.emission,
            next_due: self.schedule.next_due(),
        };
        let mut wait = wakeup::wait(round, wakeup::quantum(self.schedule.shortest_delay()));
        if let Some(again) = sent.again {
            // Nothing can be sent before the retry time, even if packets are due.
            wait.until = Some(wait.empty_at.map_or(again, |empty_at| empty_at.min(again)));
            wait.exact = false;
        }
        if self.down {
            let next_check = round.now.plus(LINK_CHECK_INTERVAL);
            wait.until = Some(wait.until.map_or(next_check, |until| until.min(next_check)));
            wait.exact = false;
        }
        wait
    }

    /// Executes the pending command, if any. Returns `false` on a stop command.
    fn handle_command(&mut self) -> Result<bool, LineError> {
        match self.shared.next_command() {
            Some(Command::Replace(paths)) => {
                // Packets that were sent before the change still get the old impairments.
                self.drain_capture()?;
                self.schedule.replace(paths, clock::now());
                self.count_held();
                self.shared.done();
                Ok(true)
            }
            Some(Command::Stop) => self.finish().map(|()| false),
            None => Ok(true),
        }
    }

    /// Moves captured packets into the schedule. Returns `true` if more are waiting.
    fn drain_capture(&mut self) -> Result<bool, LineError> {
        self.converter.update(clock::read());
        self.emptied = clock::now();
        let mut ready = std::mem::take(&mut self.ready);
        self.capture
            .ready(&mut ready)
            .map_err(|source| LineError::kernel("watch", "the capture", source))?;
        let mut more = false;
        for position in &ready {
            more |= self.receive_from(*position)?;
        }
        self.ready = ready;
        // With several sockets, packets arrive out of order, but links must see them in order.
        self.arrivals.sort_by_key(|(stamp, _)| *stamp);
        self.offer();
        self.needs_shrink |= self.schedule.len() > MANY_PACKETS;
        self.complete = if self.capture.is_single() {
            Moment::END
        } else {
            self.emptied
        };
        let counts = self.schedule.counts;
        self.down &= counts.captured == counts.dropped_memory;
        self.flowing = counts.captured >= MIN_FLOW && counts.unmatched == 0;
        self.count_held();
        Ok(more)
    }

    /// Receives the pending packets of one capture socket. Returns `true` if more are waiting.
    ///
    /// If there is only one socket, packets arrive in order and reading can stop at
    /// [`RECEIVE_BUDGET`]. With several, everything captured before this loop iteration must be
    /// read, because the other sockets may hold older packets.
    fn receive_from(&mut self, position: usize) -> Result<bool, LineError> {
        let budget = if self.capture.is_single() {
            RECEIVE_BUDGET
        } else {
            u64::MAX
        };
        let mut last = Moment::START;
        let medium = self.schedule.framing.medium;
        while self.schedule.counts.captured < budget {
            let converter = &mut self.converter;
            let arrivals = &mut self.arrivals;
            let needs_shrink = &mut self.needs_shrink;
            let batch =
                self.capture
                    .receive(position, medium, &mut self.pool, |stamp, mut packet| {
                        last = converter.moment(stamp, clock::now());
                        payload::complete_inner(packet.bytes_mut(), medium);
                        *needs_shrink |= packet.bytes().len() > LARGE_PACKET;
                        arrivals.push((last, packet));
                    });
            if self.capture.is_single() {
                self.offer();
            }
            match batch {
                Ok(batch) => {
                    add(&self.shared.numbers.dropped_unsupported, batch.refused);
                    if !batch.more || last > self.emptied && !self.capture.is_single() {
                        return Ok(false);
                    }
                }
                Err(source) => {
                    self.check_alive(source)?;
                    self.down = true;
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Passes the captured packets to the schedule.
    fn offer(&mut self) {
        for (stamp, packet) in self.arrivals.drain(..) {
            self.intake
                .offer(stamp, packet, &mut self.schedule, &mut self.pool);
        }
    }

    /// Fails if the capture interface has been removed.
    ///
    /// An interface that goes down causes one error, but its subsequent removal causes none. It is
    /// therefore checked periodically while it is down.
    fn check_alive(&self, source: impl Into<std::io::Error>) -> Result<(), LineError> {
        if self.capture.is_alive() {
            Ok(())
        } else {
            Err(self.capture.failed(source.into()))
        }
    }

    /// Sends the packets that are due at `now`, at most one batch so that receiving is not starved.
    fn emit_due(&mut self, now: Moment) -> Result<Sent, LineError> {
        self.emit.kernel_segments = self.shared.kernel_segments.load(Ordering::Relaxed);
        let mut late = 0;
        let mut packets = 0;
        let mut bytes = 0;
        while self.emit.len() < BATCH_PACKETS
            && bytes < BATCH_BYTES
            && let Some(held) = self.schedule.pop_due(now, self.complete)
        {
            late += u64::from(now.since(held.due) > LATE);
            packets += 1;
            bytes += held.size;
            self.emit.push(held.packet, now, &mut self.pool);
        }
        let emission = match self.schedule.next_due() {
            Some(due) if due > now => Emission::after_sending(packets),
            Some(_) if self.emit.len() < BATCH_PACKETS && bytes < BATCH_BYTES => Emission::Blocked,
            Some(_) => Emission::Unfinished,
            None => Emission::after_sending(packets),
        };
        if self.emit.is_empty() {
            self.count_held();
            return Ok(Sent {
                emission,
                again: None,
            });
        }
        let flush = self.emit.flush(now, &mut self.pool)?;
        let numbers = &self.shared.numbers;
        add(&numbers.late, late);
        add(&numbers.emitted, flush.emitted);
        add(&numbers.dropped_emit, flush.dropped);
        if let Some(failure) = flush.failure {
            self.shared.fail(failure);
        }
        self.count_held();
        Ok(Sent {
            emission,
            again: flush.again,
        })
    }

    /// Updates the shared counters with the schedule's state and the outcomes of delayed packets.
    fn count_held(&mut self) {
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
        numbers.uplink_free.store(
            self.schedule.uplink_free(self.emptied).as_nanos(),
            Ordering::Relaxed,
        );
        let cut_due = self.schedule.cut_due().map_or(0, Moment::as_nanos);
        numbers.cut_due.store(cut_due, Ordering::Relaxed);
        let held = self.schedule.len() + self.emit.len();
        numbers.held.store(held as u64, Ordering::Release);
    }

    fn finish(&mut self) -> Result<(), LineError> {
        let start = clock::now();
        while self.drain_capture()? && clock::now().since(start) < DRAIN_TIMEOUT {}
        self.schedule.replace(Paths::default(), clock::now());
        while let Some(held) = self.schedule.pop_due(Moment::END, Moment::END) {
            self.emit.push(held.packet, start, &mut self.pool);
        }
        while let Some(again) = self.emit_due(clock::now())?.again {
            self.alarm
                .wait(Some(again), [])
                .map_err(|source| LineError::kernel("wait for", "the line", source))?;
        }
        Ok(())
    }

    /// Frees memory that was not needed recently, and almost all of it when the line is idle.
    fn reclaim_memory(&mut self) {
        if self.emptied.since(self.trimmed) > TRIM_INTERVAL {
            self.trimmed = self.emptied;
            self.pool.trim();
        }
        if self.needs_shrink && self.plan.until.is_none() && self.schedule.len() == 0 {
            self.capture.shrink(&mut self.pool);
            self.schedule.shrink();
            buffer::release();
            self.needs_shrink = false;
        }
    }
}
