//! Pings any addresses from nodes, without waiting for a measurement that is under way.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use crate::{OperationError, Testbed};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Span, nanos};
use longhaul_measure::{ProbePattern, ProbeRequest};

const PROBES: u32 = 10;

/// The time allowed for a round trip over the real network.
const REAL_LATENCY: Duration = Duration::from_millis(400);

/// The time until the start, in the first attempt and at most. A busy node misses an early one.
const MIN_LEAD: Duration = Duration::from_millis(50);
const MAX_LEAD: Duration = Duration::from_secs(3);

pub type Targets = BTreeMap<NodeIndex, Vec<IpAddr>>;

/// The fastest round trip from each node to each address that has answered.
type Replies = BTreeMap<(NodeIndex, IpAddr), Duration>;

/// Pings the `targets` of each node, to which delays add up to `longest` for a round trip.
pub fn run(
    testbed: &mut dyn Testbed,
    targets: &Targets,
    longest: Duration,
) -> Result<Replies, OperationError> {
    let mut lead = MIN_LEAD;
    loop {
        match attempt(testbed, targets, 3 * longest + REAL_LATENCY, lead) {
            Err(error) if error.missed_start() && lead < MAX_LEAD => lead *= 4,
            replies => return replies,
        }
    }
}

fn attempt(
    testbed: &mut dyn Testbed,
    targets: &Targets,
    window: Duration,
    lead: Duration,
) -> Result<Replies, OperationError> {
    let asked = Instant::now();
    let clocks = testbed.ask_some(
        targets.keys().map(|node| (*node, Request::Hello)).collect(),
        |response| match response {
            Response::Hello {
                now_realtime_ns, ..
            } => Ok(now_realtime_ns),
            other => Err(other),
        },
    )?;
    let lead_ns = nanos(lead + 2 * asked.elapsed());
    let requests = targets
        .iter()
        .zip(clocks)
        .map(|((node, addresses), now_ns)| {
            let request = ProbeRequest {
                run: now_ns ^ (*node as u64).reverse_bits(),
                me: addresses.len(),
                addresses: addresses
                    .iter()
                    .copied()
                    .chain([Ipv4Addr::UNSPECIFIED.into()])
                    .collect(),
                probes: PROBES,
                warm_up: 0,
                interval: Span::from_nanos(nanos(window / (PROBES - 1))),
                pattern: ProbePattern::Steady,
                start_realtime_ns: now_ns + lead_ns,
                grace: Span::ZERO,
            };
            (*node, Request::Probe(request))
        });
    let reports = testbed.ask_some(requests.collect(), |response| match response {
        Response::Probed(report) => Ok(report),
        other => Err(other),
    })?;
    let mut replies = Replies::new();
    for ((node, addresses), report) in targets.iter().zip(reports) {
        for probe in &report.sent {
            if let Some((address, rx_ns)) = addresses.get(probe.to).zip(probe.rx_ns) {
                let rtt = Duration::from_nanos(rx_ns.saturating_sub(probe.tx_ns));
                let fastest = replies.entry((*node, *address)).or_insert(rtt);
                *fastest = rtt.min(*fastest);
            }
        }
    }
    Ok(replies)
}
