//! Clients and their requests in virtual time.

use std::ops::{Index, IndexMut};

use crate::balancing::request_generator::RequestGenerator;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_policies::balance::RequestId;

#[derive(Debug)]
pub(super) struct SimulatedClient<'a> {
    pub(super) node: NodeIndex,
    pub(super) left: bool,
    pub(super) generator: RequestGenerator<'a>,
}

/// A request in flight. It fills exactly one cache line, since events access requests in random
/// order.
#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
pub(super) struct Request {
    pub(super) id: RequestId,
    client: u32,
    node: u32,
    instance: u32,
    pub(super) sent: Moment,
    pub(super) work: Span,
    pub(super) arrived: Moment,
    pub(super) done: Moment,
    /// True if the balancer has seen the outcome.
    pub(super) ended: bool,
    /// True if the instance has completed the request, or never received it.
    pub(super) served: bool,
    /// Number of scheduled events that refer to this request. A processor-sharing instance may
    /// answer before or after the timeout.
    pub(super) ends_planned: u8,
    /// Consecutive losses of the request or its answer.
    pub(super) losses: u32,
}

impl Request {
    /// Creates a request from `client` on `node` to `instance`.
    pub(super) fn new(
        id: RequestId,
        (client, node): (usize, NodeIndex),
        instance: usize,
        sent: Moment,
        work: Span,
    ) -> Self {
        Self {
            id,
            client: super::index(client),
            node: super::index(node),
            instance: super::index(instance),
            sent,
            work,
            arrived: sent,
            done: sent,
            ended: false,
            served: false,
            ends_planned: 0,
            losses: 0,
        }
    }

    pub(super) fn client(&self) -> usize {
        self.client as usize
    }

    pub(super) fn node(&self) -> NodeIndex {
        self.node as usize
    }

    pub(super) fn instance(&self) -> usize {
        self.instance as usize
    }
}

/// A slab allocator for the requests in flight.
#[derive(Debug, Default)]
pub(super) struct RequestSlab {
    slots: Vec<Request>,
    free: Vec<u32>,
    last_id: u64,
}

impl RequestSlab {
    /// Returns a fresh request ID.
    pub(super) fn next_id(&mut self) -> RequestId {
        self.last_id += 1;
        RequestId(self.last_id)
    }

    pub(super) fn insert(&mut self, request: Request) -> u32 {
        if let Some(slot) = self.free.pop() {
            self.slots[slot as usize] = request;
            return slot;
        }
        self.slots.push(request);
        super::index(self.slots.len() - 1)
    }

    /// Frees the slot if no further event refers to the request.
    pub(super) fn remove_if_over(&mut self, slot: u32) {
        let request = &self.slots[slot as usize];
        if request.ended && request.served && request.ends_planned == 0 {
            self.free.push(slot);
        }
    }
}

impl Index<u32> for RequestSlab {
    type Output = Request;

    fn index(&self, slot: u32) -> &Request {
        &self.slots[slot as usize]
    }
}

impl IndexMut<u32> for RequestSlab {
    fn index_mut(&mut self, slot: u32) -> &mut Request {
        &mut self.slots[slot as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_fills_one_cache_line() {
        assert_eq!(std::mem::size_of::<Request>(), 64);
    }
}
