//! The event queue and simulation clock.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use longhaul_core::units::{Moment, Span};

/// Pending events in time order. The simulation clock is the time of the last dequeued event.
///
/// The clock never goes back. Events with equal times leave in the order in which they were
/// scheduled, which makes simulations reproducible.
#[derive(Debug)]
pub struct EventQueue<E> {
    heap: BinaryHeap<ScheduledEvent<E>>,
    now: Moment,
    next_sequence: u64,
    dequeued: u64,
}

/// An event with its time, and a sequence number that breaks ties.
#[derive(Debug)]
struct ScheduledEvent<E> {
    at: Moment,
    sequence: u64,
    event: E,
}

impl<E> EventQueue<E> {
    /// Creates an empty queue with the clock at the start of the simulation.
    pub fn new() -> Self {
        Self {
            heap: BinaryHeap::new(),
            now: Moment::START,
            next_sequence: 0,
            dequeued: 0,
        }
    }

    /// Returns the current simulation time, which is that of the last dequeued event.
    pub fn now(&self) -> Moment {
        self.now
    }

    /// Returns the number of events dequeued so far.
    pub fn taken(&self) -> u64 {
        self.dequeued
    }

    /// Schedules an event. A time in the past counts as now.
    pub fn at(&mut self, at: Moment, event: E) {
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        self.heap.push(ScheduledEvent {
            at: at.max(self.now),
            sequence,
            event,
        });
    }

    /// Schedules an event `span` from now.
    pub fn after(&mut self, span: Span, event: E) {
        self.at(self.now + span, event);
    }

    /// Takes the next event and advances the clock to it, unless it is after `end`.
    pub fn next_until(&mut self, end: Moment) -> Option<(Moment, E)> {
        if self.heap.peek().is_none_or(|next| next.at > end) {
            return None;
        }
        let ScheduledEvent { at, event, .. } = self.heap.pop()?;
        self.now = at;
        self.dequeued += 1;
        Some((at, event))
    }
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        Self::new()
    }
}

/// Reversed, so that the max-heap yields the earliest event, and among ties the first scheduled.
impl<E> Ord for ScheduledEvent<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.sequence).cmp(&(self.at, self.sequence))
    }
}

impl<E> PartialOrd for ScheduledEvent<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for ScheduledEvent<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<E> Eq for ScheduledEvent<E> {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const END: Moment = Moment::from_nanos(u64::MAX);

    #[test]
    fn past_events_run_at_current_time() {
        let mut queue = EventQueue::new();
        queue.at(Moment::from_millis(5), "later");
        assert_eq!(
            queue.next_until(END),
            Some((Moment::from_millis(5), "later"))
        );
        queue.after(Span::from_millis(1), "after");
        queue.at(Moment::from_millis(2), "late");
        assert_eq!(
            queue.next_until(END),
            Some((Moment::from_millis(5), "late"))
        );
        assert_eq!(queue.next_until(Moment::from_millis(5)), None);
        assert_eq!(
            queue.next_until(END),
            Some((Moment::from_millis(6), "after"))
        );
        assert_eq!(queue.taken(), 3);
    }

    proptest! {
        #[test]
        fn order_matches_stable_sort(moments in prop::collection::vec(0u64..20, 0..200)) {
            let mut queue = EventQueue::new();
            for (index, moment) in moments.iter().enumerate() {
                queue.at(Moment::from_nanos(*moment), index);
            }
            let mut expected: Vec<(Moment, usize)> =
                moments.iter().enumerate().map(|(index, moment)| (Moment::from_nanos(*moment), index)).collect();
            expected.sort_by_key(|(moment, _)| *moment);
            let came: Vec<_> = std::iter::from_fn(|| queue.next_until(END)).collect();
            prop_assert_eq!(came, expected);
        }
    }
}
