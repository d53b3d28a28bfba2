//! Flow queuing with Controlled Delay (RFC 8290): flows take turns, and new ones go first. Performs
//! no I/O.

use std::collections::{BTreeMap, VecDeque};

use longhaul_shaping::AqmSettings;

use super::codel::Codel;
use super::{Backlog, QueueDiscipline, QueueEntry, QueueablePacket};
use crate::monotonic_time::MonotonicTime;

/// The number of queues among which flows are hashed.
const BUCKETS: u64 = 1_024;

/// Maximum number of packets dropped per overflow.
const MAX_BATCH: usize = 64;

#[derive(Debug)]
struct FlowQueue<T> {
    codel: Codel<T>,
    /// The bytes that the flow may still send in its turn. Its last packet may overdraw them.
    credit: isize,
    /// True if the flow is in the list of new or old flows.
    is_listed: bool,
}

/// The deficit round-robin scheduler of RFC 8290, section 4, with a quantum of one full frame.
///
/// A flow with packets is in exactly one of `new_flows` and `old_flows`. An empty flow stays listed
/// until its turn comes, and keeps its `CoDel` state in `flows` afterwards. `backlog` is the sum
/// over all flows. An arrival is never rejected: on overflow, the flow with the most bytes loses
/// packets.
#[derive(Debug)]
pub(super) struct FqCodel<T> {
    settings: AqmSettings,
    full_frame: usize,
    /// The queue of each hash bucket that has been used.
    flows: BTreeMap<u64, FlowQueue<T>>,
    new_flows: VecDeque<u64>,
    old_flows: VecDeque<u64>,
    backlog: Backlog,
}

impl<T: QueueablePacket> FqCodel<T> {
    pub(super) fn new(settings: &AqmSettings, full_frame: usize) -> Self {
        Self {
            settings: *settings,
            full_frame,
            flows: BTreeMap::new(),
            new_flows: VecDeque::new(),
            old_flows: VecDeque::new(),
            backlog: Backlog::default(),
        }
    }

    /// Drops up to half of the bytes of the flow with the largest backlog, starting at the head of
    /// its queue.
    fn shorten_longest_flow(&mut self, dropped: &mut Vec<T>) {
        let fifos = self.flows.values_mut().map(|flow| &mut flow.codel.fifo);
        let Some(fifo) = fifos.max_by_key(|fifo| fifo.bytes) else {
            return;
        };
        let half = fifo.bytes / 2;
        for _ in 0..MAX_BATCH {
            let Some(entry) = fifo.pop() else { break };
            self.backlog.packets -= 1;
            self.backlog.bytes -= entry.length;
            dropped.push(entry.item);
            if fifo.bytes <= half {
                break;
            }
        }
    }
}

impl<T: QueueablePacket> QueueDiscipline<T> for FqCodel<T> {
    fn enqueue(
        &mut self,
        _: MonotonicTime,
        entry: QueueEntry<T>,
        is_full: bool,
        dropped: &mut Vec<T>,
    ) -> Result<(), T> {
        let bucket = entry.item.flow_hash() % BUCKETS;
        let flow = self.flows.entry(bucket).or_insert_with(|| FlowQueue {
            codel: Codel::new(&self.settings, self.full_frame),
            credit: 0,
            is_listed: false,
        });
        self.backlog.packets += 1;
        self.backlog.bytes += entry.length;
        flow.codel.fifo.push(entry);
        if !flow.is_listed {
            flow.is_listed = true;
            flow.credit = self.full_frame.cast_signed();
            self.new_flows.push_back(bucket);
        }
        if is_full {
            self.shorten_longest_flow(dropped);
        }
        Ok(())
    }

    fn dequeue(&mut self, now: MonotonicTime, dropped: &mut Vec<T>) -> Option<QueueEntry<T>> {
        loop {
            let is_new = !self.new_flows.is_empty();
            let list = if is_new {
                &mut self.new_flows
            } else {
                &mut self.old_flows
            };
            let bucket = list.pop_front()?;
            let flow = self.flows.get_mut(&bucket)?;
            if flow.credit <= 0 {
                flow.credit += self.full_frame.cast_signed();
                self.old_flows.push_back(bucket);
                continue;
            }
            let before = flow.codel.backlog();
            let entry = flow
                .codel
                .next(now, self.backlog.bytes - before.bytes, dropped);
            let after = flow.codel.backlog();
            self.backlog.packets -= before.packets - after.packets;
            self.backlog.bytes -= before.bytes - after.bytes;
            if let Some(entry) = entry {
                flow.credit -= entry.length.cast_signed();
                list.push_front(bucket);
                return Some(entry);
            }
            // A new flow that becomes empty moves to the list of old flows, so that it cannot
            // starve them.
            if is_new && !self.old_flows.is_empty() {
                self.old_flows.push_back(bucket);
            } else {
                flow.is_listed = false;
            }
        }
    }

    fn backlog(&self) -> Backlog {
        self.backlog
    }

    fn drain(&mut self) -> Vec<QueueEntry<T>> {
        let flows = std::mem::replace(self, Self::new(&self.settings, self.full_frame)).flows;
        let mut entries: Vec<_> = flows
            .into_values()
            .flat_map(|mut flow| flow.codel.drain())
            .collect();
        entries.sort_by_key(|entry| entry.since);
        entries
    }
}
