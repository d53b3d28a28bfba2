//! Gives all fragments of a datagram a value that was determined for one of them. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::frame_parser::Flow;

/// Minimum number of recent datagrams that are remembered.
const REMEMBERED: usize = 4_096;

/// The source, destination, protocol and ID of a datagram.
type DatagramKey = (IpAddr, IpAddr, u8, u32);

#[derive(Debug, Default)]
pub(crate) struct FragmentCache<V> {
    recent: BTreeMap<DatagramKey, V>,
    older: BTreeMap<DatagramKey, V>,
}

impl<V: Copy> FragmentCache<V> {
    /// Returns the value of the packet's datagram. `determine` is called for whole packets, first
    /// fragments, and later fragments of unknown datagrams.
    pub(crate) fn value(&mut self, flow: &Flow, determine: impl FnOnce() -> V) -> V {
        let Some(fragment) = flow.fragment else {
            return determine();
        };
        let key = (
            flow.source,
            flow.destination,
            flow.protocol,
            fragment.datagram,
        );
        if !fragment.is_first
            && let Some(value) = self.recent.get(&key).or_else(|| self.older.get(&key))
        {
            return *value;
        }
        if self.recent.len() == REMEMBERED {
            self.older = std::mem::take(&mut self.recent);
        }
        let value = determine();
        self.recent.insert(key, value);
        value
    }
}
