//! Sends large packets between nodes, to test that each interface can send and receive them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::node_operations::{OperationError, failure_of};
use super::reachability::{addresses, unspecified};
use super::{NodeResponses, Testbed, TestbedError};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::{LargePacketReport, LargePacketRequest, RateTestRequest, SinkPorts};

/// Timeout per protocol and node. Only lost packets take more than a few round trips.
const TIMEOUT: Span = Span::from_millis(10_000);

impl dyn Testbed + '_ {
    /// Sends large packets on all `paths` concurrently, or saturates their links with `streams`.
    /// Returns a report per path. A node's failure is listed as a problem of its paths.
    pub fn send_large(
        &mut self,
        ipv6: bool,
        paths: &[(NodeIndex, NodeIndex)],
        streams: &[RateTestRequest],
    ) -> Result<Vec<LargePacketReport>, OperationError> {
        let (reports, _) = self.send_large_beside(ipv6, paths, streams, |_| Vec::new())?;
        Ok(reports)
    }

    /// Like `send_large`, but also sends the requests that `others` returns for
    /// the time at which the streams start.
    pub fn send_large_beside(
        &mut self,
        ipv6: bool,
        paths: &[(NodeIndex, NodeIndex)],
        streams: &[RateTestRequest],
        others: impl FnOnce(u64) -> Vec<(NodeIndex, Request)>,
    ) -> Result<(Vec<LargePacketReport>, NodeResponses), OperationError> {
        let addresses = addresses(self.nodes(), ipv6)?;
        let receivers: BTreeSet<NodeIndex> = paths.iter().map(|(_, to)| *to).collect();
        let targets: Vec<IpAddr> = paths
            .iter()
            .map(|(from, to)| self.address_toward(*from, *to, addresses[*to]))
            .collect();
        // A node that is reached through several networks listens on its address in each of them.
        let mut listening = addresses.clone();
        for ((_, to), target) in paths.iter().zip(&targets) {
            if *target != addresses[*to] {
                listening[*to] = unspecified(*target);
            }
        }
        let sinks = self.open_sinks(&listening, &receivers)?;
        let mut requests = Vec::new();
        for (index, (from, to)) in paths.iter().enumerate() {
            if let Ok(ports) = &sinks[to] {
                let order = LargePacketRequest {
                    to: targets[index],
                    ports: *ports,
                    patience: TIMEOUT,
                    stream: streams.get(index).copied(),
                };
                requests.push((*from, Request::SendLarge(order)));
            }
        }
        requests.extend(others(self.now_ns()));
        let mut answers = self.ask(requests)?.into_iter();
        let reports = paths
            .iter()
            .map(|(_, to)| match &sinks[to] {
                Ok(_) => match answers.next() {
                    Some(Ok(Response::LargeSent(report))) => report,
                    Some(other) => untried(failure_of(other).message),
                    None => LargePacketReport::default(),
                },
                Err(why) => untried(why.clone()),
            })
            .collect();
        Ok((reports, answers.collect()))
    }

    /// Opens a sink for the large packets on each receiving node, and returns the sinks' ports.
    fn open_sinks(
        &mut self,
        addresses: &[IpAddr],
        receivers: &BTreeSet<NodeIndex>,
    ) -> Result<BTreeMap<NodeIndex, Result<SinkPorts, String>>, TestbedError> {
        let requests = receivers
            .iter()
            .map(|to| {
                let request = Request::OpenSink {
                    address: addresses[*to],
                    // Long enough for both protocols and for slow agents on a busy machine.
                    lifetime: Span::from_nanos(4 * TIMEOUT.as_nanos()),
                };
                (*to, request)
            })
            .collect();
        let ports = self.ask(requests)?.into_iter().map(|answer| match answer {
            Ok(Response::SinkOpen(ports)) => Ok(ports),
            other => Err(failure_of(other).message),
        });
        Ok(receivers.iter().copied().zip(ports).collect())
    }
}

fn untried(why: String) -> LargePacketReport {
    LargePacketReport {
        problems: vec![why],
        ..LargePacketReport::default()
    }
}
