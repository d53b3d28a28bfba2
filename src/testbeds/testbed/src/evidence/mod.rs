//! Counts the packets, connections or programs that each fault of a job affects.
//!
//! Every node counts what it sends by destination and service, before any impairment. The process
//! through which all changes pass reads these counters at each change, and credits the new packets
//! to the faults that were in force for them.

mod impaired_traffic;
mod judgement;
mod lab_paths;
mod ledger;
mod named_servers;
mod packet_counter;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use self::impaired_traffic::ImpairedTraffic;
pub use self::judgement::{JobCriteria, JobEvidence, JobFinding, JobVerdict, judge};
pub use self::lab_paths::PathMeter;
use self::ledger::FaultLedger;
pub use self::named_servers::HostNames;
pub use self::packet_counter::PacketCounter;
pub use self::record::{EffectUnit, FaultRecord};
use longhaul_agent::protocol::{NodeStatus, RejectionTally};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{ActiveFault, PacketClass};
use longhaul_shaping::Row;

/// The evidence of a job so far.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TrafficEvidence {
    /// All faults, in the order of their start.
    pub faults: Vec<FaultRecord>,
    /// The packets on impaired paths, if they were counted all the time.
    pub packets: Option<u64>,
}

/// The counts of delayed packets at one time.
#[derive(Debug, Clone)]
pub struct DelayedPackets {
    /// The total of [`TrafficEvidence::packets`].
    of_programs: Option<u64>,
    /// The agents' counts, which include probes.
    of_agents: Vec<u64>,
}

impl DelayedPackets {
    pub fn new<'a>(total: Option<u64>, statuses: impl Iterator<Item = &'a NodeStatus>) -> Self {
        let counters = statuses.filter_map(|status| status.traffic);
        Self {
            of_programs: total,
            of_agents: counters
                .map(|traffic| traffic.impaired + traffic.impaired_incoming)
                .collect(),
        }
    }

    /// Returns `true` if no packet was delayed since `earlier`. The agents' counts serve only if
    /// a total is missing, as after a node has flushed its firewall.
    pub fn is_unchanged_since(&self, earlier: &Self) -> bool {
        match (earlier.of_programs, self.of_programs) {
            (Some(before), Some(now)) => before == now,
            _ => !earlier.of_agents.is_empty() && earlier.of_agents == self.of_agents,
        }
    }
}

#[derive(Default)]
pub struct FaultMeter {
    ledger: FaultLedger,
    /// The counter of each node, with an ID of its network namespace.
    counters: Vec<(usize, io::Result<PacketCounter>)>,
    addresses: BTreeMap<IpAddr, NodeIndex>,
    packets: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// The packets that add to `impaired`.
    traffic: ImpairedTraffic,
    impaired: u64,
    has_failed: bool,
}

impl FaultMeter {
    /// Credits the packets since the last call. `receivers` resolves other addresses than the
    /// nodes'.
    pub fn collect(&mut self, mut receivers: impl FnMut(IpAddr) -> Vec<NodeIndex>) {
        for (from, (_, counter)) in self.counters.iter_mut().enumerate() {
            let counts = counter
                .as_mut()
                .map_err(|error| error.to_string())
                .and_then(|counter| counter.take().map_err(|error| error.to_string()));
            if let Err(why) = &counts {
                tracing::debug!("cannot count the packets of node {}: {why}", from + 1);
                self.has_failed = true;
                self.ledger.mark_uncounted(from, why);
            }
            for (class, count) in counts.unwrap_or_default() {
                let address = class.destination;
                let known = self.addresses.get(&address);
                for to in known
                    .map_or_else(|| receivers(address), |node| vec![*node])
                    .into_iter()
                    .filter(|to| *to != from)
                {
                    *self.packets.entry((from, to)).or_default() += count;
                    self.ledger.add((from, to), class, count);
                    if self.traffic.includes((from, to), class) {
                        self.impaired += count;
                    }
                }
            }
        }
    }

    /// Replaces the nodes, their rows and the faults, after [`Self::collect`]. `open` is called for
    /// each new ID.
    pub fn switch<'a>(
        &mut self,
        nodes: impl Iterator<Item = (usize, &'a Node)>,
        rows: &[Row],
        faults: &[ActiveFault],
        open: impl Fn(usize) -> io::Result<PacketCounter>,
    ) {
        let (ids, nodes): (Vec<_>, Vec<_>) = nodes.unzip();
        self.addresses.clear();
        for (index, node) in nodes.iter().enumerate() {
            self.addresses
                .extend(node.prefixes().iter().map(|prefix| (prefix.addr(), index)));
        }
        self.traffic = ImpairedTraffic::new(&nodes, rows, &self.addresses);

        let mut ports = vec![BTreeSet::new(); ids.len()];
        for (&(from, to), services) in faults.iter().flat_map(|fault| &fault.paths) {
            for node in [from, to] {
                if let Some(ports) = ports.get_mut(node) {
                    ports.extend(services.ports());
                }
            }
        }

        let mut known: BTreeMap<_, _> = self.counters.drain(..).collect();
        for (index, (id, ports)) in ids.into_iter().zip(ports).enumerate() {
            let ports = ports.into_iter().chain(self.traffic.ports(index));
            let counter = known.remove(&id).unwrap_or_else(|| open(id));
            self.counters
                .push((id, counter.and_then(|counter| counter.with_ports(ports))));
        }
        self.ledger.switch(faults);
    }

    /// Lets the faults from the index `first` to the latest affect nothing.
    pub fn allow_idle(&mut self, first: usize) {
        self.ledger.allow_idle(first);
    }

    /// Takes the names of the hosts that the next faults select.
    pub fn name_hosts(&mut self, names: HostNames) {
        self.ledger.host_names.extend(names);
    }

    pub fn counts_packets(&self) -> bool {
        !self.counters.is_empty()
    }

    pub fn enter(&mut self, record: FaultRecord) {
        self.ledger.enter(record);
    }

    /// Takes the tallies from the status of the node with this ID.
    pub fn count_rejections(&mut self, id: usize, tallies: &[RejectionTally]) {
        for tally in tallies {
            self.ledger.count_rejection(id, tally);
        }
    }

    /// Credits packets that the nodes' counters do not see.
    pub fn credit(&mut self, path: (NodeIndex, NodeIndex), class: PacketClass, packets: u64) {
        *self.packets.entry(path).or_default() += packets;
        self.ledger.add(path, class, packets);
    }

    /// Notes that some packets of `sender` could not be counted.
    pub fn mark_uncounted(&mut self, sender: NodeIndex, why: &str) {
        self.has_failed = true;
        self.ledger.mark_uncounted(sender, why);
    }

    pub fn evidence(&self) -> TrafficEvidence {
        TrafficEvidence {
            faults: self.ledger.records(),
            packets: (!self.has_failed).then_some(self.impaired),
        }
    }
}
