//! The thread of a delay line, which captures the packets of a group of senders, holds them and
//! sends them when they are due. A node's own line has one thread with one sender. A central line
//! has a sender for each node, and up to one thread for each CPU.

mod commands;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::AsFd;
use std::sync::{Arc, MutexGuard};
use std::thread::JoinHandle;

use crate::THREAD_NAME;
use crate::command_queue::CommandQueue;
use crate::cpu_priority::PriorityGuard;
use crate::deadline_timer::{self, DeadlineTimer};
use crate::error::LineError;
use crate::interface_sender::{DueBatch, SenderId};
use crate::line_state::LineState;
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::BufferPool;
use crate::sender_group::{GroupIndex, SenderGroup};
use crate::sender_output::{Backlog, SenderOutput};
use crate::timestamp_conversion;
use crate::wakeup::{self, IterationSummary, SendProgress, WaitPlan, WakeupBudget, WakeupLatency};
use longhaul_core::units::Span;

/// Time after which to advance the links again, if another group has held them back.
const LINK_RETRY: Span = Span::from_micros(100);

/// The senders that a thread serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineMode {
    /// One sender, with which the thread ends.
    Single,
    Central,
}

/// The state that only one thread of a line uses.
///
/// Each iteration sleeps, executes at most one command, reads the capture sockets if necessary, and
/// sends one batch of due packets.
#[derive(Debug)]
pub(crate) struct EventLoop {
    mode: LineMode,
    line: Arc<LineState>,
    index: GroupIndex,
    outputs: BTreeMap<SenderId, SenderOutput>,
    batch: DueBatch,
    /// The results of sending `batch`, and its buffers, until the group is locked again.
    results: Vec<(SenderId, Result<Backlog, LineError>)>,
    sent_buffers: BufferPool,
    timer: DeadlineTimer,
    /// Next wake-up conditions of the thread.
    plan: WaitPlan,
    /// Determines how early the timer is set for an exact wake-up. The thread spins for the rest.
    wakeup_latency: WakeupLatency,
    wakeup_budget: WakeupBudget,
    /// The reason why the only sender has ended.
    end_reason: Option<String>,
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
    /// Starts the thread of a group that has no senders yet.
    pub(crate) fn spawn(
        mode: LineMode,
        line: Arc<LineState>,
        index: GroupIndex,
    ) -> Result<JoinHandle<()>, LineError> {
        line.groups[index].activate();
        let timer = DeadlineTimer::new().map_err(io::Error::from);
        let worker = Self {
            mode,
            line,
            index,
            outputs: BTreeMap::new(),
            batch: DueBatch::default(),
            results: Vec::new(),
            sent_buffers: BufferPool::default(),
            timer: timer.map_err(kernel_error("set up"))?,
            plan: WaitPlan {
                until: None,
                exact: false,
                empty_at: None,
            },
            wakeup_latency: WakeupLatency::new(),
            wakeup_budget: WakeupBudget::default(),
            end_reason: None,
        };
        std::thread::Builder::new()
            .name(THREAD_NAME.to_owned())
            .spawn(move || worker.run())
            .map_err(kernel_error("start a thread for"))
    }

    fn group(&self) -> MutexGuard<'_, SenderGroup> {
        self.line.groups[self.index].lock()
    }

    fn run(mut self) {
        let commands = Arc::clone(&self.line.groups[self.index].commands);
        let mut exit = QueueCloseGuard(commands, "its thread panicked".to_owned());
        let mut priority = PriorityGuard::acquire();
        exit.1 = loop {
            if let Err(error) = self.round(&mut priority) {
                for sender in self.group().senders.values() {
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

        let mut group = self.group();
        let quantum = wakeup::quantum(group.shortest_delay);
        // Polling a little early saves a wake-up.
        let slack = Span::from_nanos(quantum.map_or(0, Span::as_nanos) / 4);
        let poll_until = timestamp_conversion::now().plus(slack);
        if arrived || self.plan.empty_at.is_some_and(|at| at <= poll_until) {
            group.drain_capture()?;
        }
        drop(group);

        let started = timestamp_conversion::now();
        let are_links_free = self.take_due(started)?;
        let (packets, is_full) = (self.batch.packets.len(), self.batch.is_full());
        self.send(started);

        let now = timestamp_conversion::now();
        let mut group = self.line.groups[self.index].lock();
        let mut next_due = group.next_event();
        if group.on_links > 0 {
            let not_before = (!are_links_free).then(|| now.plus(LINK_RETRY));
            let on_links = self.line.links().next_due(self.index, not_before);
            next_due = next_due.into_iter().chain(on_links).min();
        }
        let progress = match next_due {
            Some(due) if due <= started && is_full => SendProgress::Unfinished,
            Some(due) if due <= started => SendProgress::Blocked,
            _ => SendProgress::after_sending(packets),
        };
        let grain = match progress {
            SendProgress::Finished => self.wakeup_budget.spend(now, group.shortest_delay),
            _ => Span::ZERO,
        };
        let iteration = IterationSummary {
            now,
            grain,
            emptied: group.drained_at,
            flowing: group.is_flowing,
            more: group.has_more,
            progress,
            next_due,
        };
        self.plan = wakeup::wait(iteration, quantum);
        group.is_overloaded = self.plan.empty_at == Some(MonotonicTime::END);
        group.reclaim_memory(self.plan.until.is_none());
        drop(group);

        self.close_ended();
        priority.prevent_starvation(now);
        if iteration.more || progress == SendProgress::Unfinished {
            priority.yield_to_other_lines();
        }
        Ok(())
    }

    /// Sleeps until the planned wake-up. Returns two flags: whether a command has arrived, and
    /// whether packets have.
    fn sleep(&mut self) -> Result<[bool; 2], LineError> {
        let listening = self.plan.empty_at.is_none();
        let handle = &self.line.groups[self.index];
        let others = [
            Some(handle.commands.wake().as_fd()),
            listening.then(|| handle.sockets.0.as_fd()),
        ];
        let due = self.plan.until.filter(|_| self.plan.exact);
        let set = due.map_or(self.plan.until, |due| {
            Some(self.wakeup_latency.before(due, timestamp_conversion::now()))
        });
        let woken = match set {
            // A command can wait for the next poll, and a plain sleep is much cheaper.
            Some(set) if !listening => {
                deadline_timer::sleep_until(set).map(|()| [handle.commands.has_pending(), false])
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

    /// Takes the packets that are due at `now`, at most one batch so that receiving is not starved.
    /// Returns `false` if the links could not advance far enough.
    fn take_due(&mut self, now: MonotonicTime) -> Result<bool, LineError> {
        let handle = &self.line.groups[self.index];
        let mut group = handle.lock();
        handle.release(&mut group, now, Some(&mut self.batch));
        if group.on_links == 0 {
            return Ok(true);
        }
        drop(group);

        let are_links_free = self.line.advance_links(self.index, now)?;
        handle.lock().take_from_links(now, &mut self.batch);
        Ok(are_links_free)
    }

    /// Sends the batch. The group stays unlocked meanwhile, as this also runs the receivers' part
    /// of the kernel.
    fn send(&mut self, now: MonotonicTime) {
        for (id, packet) in self.batch.take_packets() {
            if let Some(output) = self.outputs.get_mut(&id) {
                output.push(packet, now, &mut self.sent_buffers);
            }
        }
        for id in self.batch.senders.drain(..) {
            if let Some(output) = self.outputs.get_mut(&id) {
                let result = output.flush(now, &mut self.sent_buffers);
                self.results.push((id, result));
            }
        }

        let mut group = self.line.groups[self.index].lock();
        group.resources.pool.append(&mut self.sent_buffers);
        for (id, result) in self.results.drain(..) {
            group.record_sending(id, result, now);
        }
    }

    /// Closes the sockets of the senders that have been removed.
    fn close_ended(&mut self) {
        let ended = std::mem::take(&mut self.group().ended);
        for (mut sender, reason) in ended {
            // The node's next line must find the limit lifted.
            sender.limit = None;
            let sockets = (self.outputs.remove(&sender.id), sender);
            match self.mode {
                LineMode::Single => self.end_reason = Some(reason),
                // Closing a packet socket takes milliseconds, which other senders cannot spare.
                LineMode::Central => drop(std::thread::Builder::new().spawn(move || drop(sockets))),
            }
        }
    }
}
