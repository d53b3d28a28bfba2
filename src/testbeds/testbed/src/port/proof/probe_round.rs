//! Plans one round of probes across a cut, and judges its reports. Performs no I/O.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use super::{CutState, ProbeReports};
use crate::reachability::unspecified;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Span, nanos};
use longhaul_measure::{ProbePattern, ProbeRequest};

/// Bounds on the number of probes per path, and the number that all paths should share.
const MIN_PROBES: u64 = 3;
const MAX_PROBES: u64 = 40;
const TOTAL_PROBES: u64 = 2_000;

const MIN_INTERVAL_NS: u64 = 2_000_000;

/// The state of a path, or the reason why a round has not shown it.
pub(super) type CutEvidence = Result<CutState, String>;

type NodePair = (NodeIndex, NodeIndex);

/// A reading of a node's clock.
pub(super) struct ClockReading {
    /// The kernel's boot ID; empty if unknown.
    pub(super) boot: String,
    pub(super) now_ns: u64,
}

pub(super) struct ProbeRound {
    /// The nodes in ascending order, each with the start of the round on its own clock.
    starts: Vec<(NodeIndex, u64)>,
    /// The maximum difference between the nodes' starts. It also allows for the real network.
    skew_ns: u64,
    margin_ns: u64,
    /// The destination of each path's probes, and their delay if they are not dropped.
    paths: BTreeMap<NodePair, (IpAddr, u64)>,
}

impl ProbeRound {
    /// Creates a round among `readings`, whose clocks were all read within `reading`.
    pub(super) fn new(
        readings: BTreeMap<NodeIndex, ClockReading>,
        reading: Duration,
        margin: Duration,
    ) -> Self {
        let shared_now = readings
            .values()
            .min_by_key(|node| node.now_ns)
            .filter(|first| {
                !first.boot.is_empty() && readings.values().all(|node| node.boot == first.boot)
            })
            .map(|first| first.now_ns);
        let lead = nanos(2 * reading + margin);
        Self {
            starts: readings
                .into_iter()
                .map(|(node, own)| (node, shared_now.unwrap_or(own.now_ns).saturating_add(lead)))
                .collect(),
            skew_ns: shared_now.map_or(nanos(reading), |_| 0),
            margin_ns: nanos(margin),
            paths: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, path: NodePair, address: IpAddr, delay: Duration) {
        self.paths.insert(path, (address, nanos(delay)));
    }

    /// Returns the order of each participant. Only the paths of the round carry probes.
    pub(super) fn orders(&self, run: u64) -> Vec<(NodeIndex, ProbeRequest)> {
        let Some(longest) = self.paths.values().map(|(_, delay)| delay).max() else {
            return Vec::new();
        };
        let window = longest + 3 * self.skew_ns + self.margin_ns;
        let probes = (window / MIN_INTERVAL_NS)
            .min(TOTAL_PROBES / self.paths.len() as u64)
            .clamp(MIN_PROBES, MAX_PROBES);
        let orders = self.starts.iter().enumerate().map(|(me, (node, start))| {
            let order = ProbeRequest {
                run,
                me,
                addresses: self
                    .starts
                    .iter()
                    .map(|(peer, _)| self.address(*node, *peer))
                    .collect(),
                probes: u32::try_from(probes).unwrap_or(u32::MAX),
                warm_up: 0,
                // The window follows the first interval, in which each path gets a probe.
                interval: Span::from_nanos(window / (probes - 1)),
                pattern: ProbePattern::Steady,
                start_realtime_ns: *start,
                grace: Span::ZERO,
            };
            (*node, order)
        });
        orders.collect()
    }

    /// Returns the address of `peer` in the order of `node`. An unspecified one makes the node
    /// listen in that family without sending.
    fn address(&self, node: NodeIndex, peer: NodeIndex) -> IpAddr {
        match (self.paths.get(&(node, peer)), self.paths.get(&(peer, node))) {
            (Some((address, _)), _) => *address,
            (None, Some((own, _))) => unspecified(*own),
            (None, None) => Ipv4Addr::UNSPECIFIED.into(),
        }
    }

    /// Judges a path of the round. It is cut only if a probe would have arrived while its receiver
    /// listened.
    pub(super) fn judge(&self, path: NodePair, reports: &ProbeReports) -> CutEvidence {
        let [from, to] =
            [path.0, path.1].map(|node| self.starts.partition_point(|(other, _)| *other < node));
        let Some(sender) = reports.get(&path.0) else {
            return Ok(CutState::not_probed("neither node has an agent"));
        };
        let sender = sender.as_ref()?;
        let sent = sender.sent.iter().filter(|probe| probe.to == to);
        let receiver = reports.get(&path.1).map(Result::as_ref).transpose()?;
        let mut arrivals = receiver.iter().flat_map(|report| &report.received);
        if arrivals.any(|probe| probe.from == from)
            || sent.clone().any(|probe| probe.rx_ns.is_some())
        {
            return Ok(CutState::Crossed);
        }
        if let Some(refusal) = &sender.first_refusal {
            // A report explains only its first refusal; the next round judges the other paths.
            let is_unroutable = refusal.unroutable.is_some_and(|address| {
                address == self.paths[&path].0 || sender.refused as usize == sender.sent.len()
            });
            if is_unroutable {
                return Ok(CutState::not_probed("the sender has no route"));
            }
            return Err(format!("cannot send probes to {}", refusal.message));
        }
        let Some(receiver) = receiver else {
            return Ok(CutState::not_probed(
                "one node has no agent to confirm the partition, but pings to it get no reply",
            ));
        };
        if receiver.unread > 0 {
            return Err("the receiver's socket buffer overflowed".to_owned());
        }
        let listened = receiver
            .heard_until_ns
            .ok_or("the receiver did not report how long it listened")?
            .saturating_sub(self.starts[to].1);
        let transit = self.paths[&path].1 + 2 * self.skew_ns + self.margin_ns / 2;
        sent.map(|probe| probe.tx_ns.saturating_sub(self.starts[from].1))
            .any(|at| at >= self.skew_ns && at.saturating_add(transit) <= listened)
            .then_some(CutState::Cut)
            .ok_or_else(|| "no probe was sent in time, as the machine is too busy".to_owned())
    }
}
