//! A delayed packet, ordered by due time for use in a heap.

use std::cmp::Ordering;

use crate::monotonic_time::MonotonicTime;
use crate::shared_links::PacketRoute;

#[derive(Debug)]
pub(crate) struct HeldPacket<T> {
    /// The departure time, never before the capture time plus the delay of the path.
    pub(crate) due: MonotonicTime,
    pub(crate) stamp: MonotonicTime,
    pub(crate) sequence: u64,
    pub(crate) size: usize,
    pub(crate) packet: T,
    /// The links that the packet crosses from `due` on.
    pub(crate) route: Option<PacketRoute>,
}

impl<T> HeldPacket<T> {
    fn key(&self) -> (MonotonicTime, MonotonicTime, u64) {
        (self.due, self.stamp, self.sequence)
    }
}

/// The order is reversed, because `BinaryHeap` is a max-heap.
impl<T> Ord for HeldPacket<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.key().cmp(&self.key())
    }
}

impl<T> PartialOrd for HeldPacket<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> PartialEq for HeldPacket<T> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<T> Eq for HeldPacket<T> {}
