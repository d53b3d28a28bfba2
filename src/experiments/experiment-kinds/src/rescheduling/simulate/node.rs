//! [`SimulatedNode`]: the calls that compute on a node, or wait to do so.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use longhaul_core::units::{Moment, Span};
use longhaul_sim::{CpuProgress, FifoServer, SharedCpu};

#[derive(Debug)]
pub(super) struct SimulatedNode {
    cpu: SharedCpu,
    /// The calls in the order of their ends.
    calls: BinaryHeap<Reverse<(CpuProgress, usize)>>,
    /// The time at which the simulation next looks for calls that have ended.
    alarm: Option<Moment>,
}

impl SimulatedNode {
    pub(super) fn new(millicores: u64) -> Self {
        Self {
            cpu: SharedCpu::new(millicores),
            calls: BinaryHeap::new(),
            alarm: None,
        }
    }

    /// Queues a call at an instance with these `threads`.
    pub(super) fn take(&mut self, now: Moment, threads: &mut FifoServer, call: usize, work: Span) {
        let end = self.cpu.take(now, threads, work);
        self.calls.push(Reverse((end, call)));
    }

    /// Removes and returns a call that has ended by `now`.
    pub(super) fn pop_ended(&mut self, now: Moment) -> Option<usize> {
        self.alarm = self.alarm.filter(|alarm| *alarm > now);
        self.next_end().filter(|end| *end <= now)?;
        self.calls.pop().map(|Reverse((_, call))| call)
    }

    /// Returns the time of the next end, unless an alarm is set that is early enough.
    pub(super) fn new_alarm(&mut self) -> Option<Moment> {
        let end = self.next_end()?;
        self.alarm
            .is_none_or(|alarm| end < alarm)
            .then(|| *self.alarm.insert(end))
    }

    fn next_end(&self) -> Option<Moment> {
        let Reverse((end, _)) = self.calls.peek()?;
        Some(self.cpu.reaches(*end))
    }
}
