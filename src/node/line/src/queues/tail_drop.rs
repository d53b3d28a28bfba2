//! First in, first out, dropping arrivals while the queue is full. Performs no I/O.

use super::{Backlog, Fifo, QueueDiscipline, QueueEntry, QueueablePacket};
use crate::monotonic_time::MonotonicTime;

#[derive(Debug)]
pub(super) struct TailDrop<T> {
    fifo: Fifo<T>,
}

impl<T> Default for TailDrop<T> {
    fn default() -> Self {
        Self {
            fifo: Fifo::default(),
        }
    }
}

impl<T: QueueablePacket> QueueDiscipline<T> for TailDrop<T> {
    fn enqueue(
        &mut self,
        _: MonotonicTime,
        entry: QueueEntry<T>,
        is_full: bool,
        _: &mut Vec<T>,
    ) -> Result<(), T> {
        if is_full {
            return Err(entry.item);
        }
        self.fifo.push(entry);
        Ok(())
    }

    fn dequeue(&mut self, _: MonotonicTime, _: &mut Vec<T>) -> Option<QueueEntry<T>> {
        self.fifo.pop()
    }

    fn backlog(&self) -> Backlog {
        self.fifo.backlog()
    }

    fn drain(&mut self) -> Vec<QueueEntry<T>> {
        self.fifo.drain()
    }
}
