//! Verifies shared links: their receivers see the rate in sum, and probes wait for the queue.

mod plan;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use self::plan::{SaturationStreams, plan, rounds};
use super::link_rates::{NodePair, TOO_BUSY, limiters};
use crate::judgement::{EmulationFaults, TestbedStatus};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span, nanos};
use longhaul_measure::{
    LargePacketReport, LinkVerdict, ProbePattern, ProbeReport, ProbeRequest, QueueWait,
    RateTestRequest, rate_in_sum,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{Hop, QueueLimit};
use longhaul_testbed::reachability::{addresses, unspecified};
use longhaul_testbed::{OperationError, Testbed};

/// Maximum number of probes in a full queue, which drops many of them, and the time that they span.
const MAX_PROBES: u64 = 60;
const PROBE_TIME: Span = Span::from_millis(600);
/// The rate that a link needs for each probe, so that probes take about 2 % of it.
const RATE_PER_PROBE: u64 = 30_000;
/// Time from the first probe until the streams end.
const PROBE_LEAD: Duration = Duration::from_millis(850);
/// Minimum number of answered probes for a verdict on the queue.
const MIN_ANSWERS: usize = 5;
/// Permitted deviation of the wait, relative and absolute.
const WAIT_TOLERANCE: f64 = 0.15;
const WAIT_SLACK: Span = Span::from_millis(2);
/// Size of a full frame in bytes.
const FRAME: u64 = 1_514;

/// Fills each direction of each shared link that has a rate. Returns the verdicts in file order.
pub fn check_links(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    ipv6: bool,
) -> Result<Vec<LinkVerdict>, OperationError> {
    let planned = plan(intended, testbed.present()?.places());
    let fills = planned.iter().filter_map(|(_, fill)| fill.clone().ok());
    let mut found = Vec::new();
    for round in rounds(intended, fills.collect()) {
        found.extend(run(testbed, intended, &round, ipv6)?);
    }
    let verdicts = planned.into_iter().filter_map(|(hop, fill)| match fill {
        Err(obstacle) => Some(verdict(&hop, Vec::new(), Err(obstacle.to_string()))),
        Ok(_) => found
            .extract_if(.., |found| found.link == hop.link && found.from == hop.from)
            .next(),
    });
    Ok(verdicts.collect())
}

/// Returns how long [`check_links`] takes if all nodes are reachable.
pub(super) fn links_take(intended: &IntendedNetwork) -> Duration {
    let nodes: Vec<NodeIndex> = (0..intended.matrix().len()).collect();
    let fills = plan(intended, &nodes)
        .into_iter()
        .filter_map(|(_, fill)| fill.ok());
    let rounds = rounds(intended, fills.collect());
    let longest = rounds
        .iter()
        .filter_map(|round| round.iter().map(SaturationStreams::takes).max());
    longest.sum()
}

fn verdict(hop: &Hop, paths: Vec<NodePair>, found: Result<Rate, String>) -> LinkVerdict {
    LinkVerdict {
        link: hop.link.clone(),
        from: hop.from.clone(),
        to: hop.to.clone(),
        intended: hop.impairment.rate.unwrap_or(Rate::from_bits_per_second(0)),
        paths,
        found,
        wait: None,
    }
}

/// Runs the streams and probes of one round.
fn run(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    round: &[SaturationStreams],
    ipv6: bool,
) -> Result<Vec<LinkVerdict>, OperationError> {
    let addresses = addresses(testbed.nodes(), ipv6)?;
    let streams = round.iter().flat_map(|fill| fill.streams.iter().copied());
    let (paths, orders): (Vec<NodePair>, Vec<RateTestRequest>) = streams.unzip();
    let before = TestbedStatus::query(testbed)?;
    let (reports, responses) = testbed.send_large_beside(ipv6, &paths, &orders, |now_ns| {
        round
            .iter()
            .map(|fill| fill.probes(intended, &addresses, now_ns))
            .collect()
    })?;
    let faults = TestbedStatus::query(testbed)?.faults_since(&before);
    let mut reports = reports.into_iter();
    let verdicts = round.iter().zip(responses).map(|(fill, answer)| {
        let reports: Vec<LargePacketReport> = reports.by_ref().take(fill.streams.len()).collect();
        let probes = match &answer {
            Ok(Response::Probed(report)) => Some(&**report),
            _ => None,
        };
        unless_overloaded(fill.judge(intended, &reports, probes, ipv6), faults)
    });
    Ok(verdicts.collect())
}

/// Withholds a result that a delay line which fell behind would explain.
fn unless_overloaded(mut verdict: LinkVerdict, faults: EmulationFaults) -> LinkVerdict {
    let is_too_fast = verdict.has_wrong_rate()
        && verdict
            .found
            .as_ref()
            .is_ok_and(|rate| *rate > verdict.intended);
    if verdict.is_wrong() && !is_too_fast && faults != EmulationFaults::default() {
        verdict.found = Err(TOO_BUSY.to_owned());
        verdict.wait = None;
    }
    verdict
}

impl SaturationStreams {
    fn takes(&self) -> Duration {
        self.streams[0].1.takes()
    }

    /// Returns the request that probes the path of the first stream while the queue is full.
    fn probes(
        &self,
        intended: &IntendedNetwork,
        addresses: &[IpAddr],
        now_ns: u64,
    ) -> (NodeIndex, Request) {
        let ((from, to), stream) = self.streams[0];
        let probes = (self.limit.rate.bits_per_second() / RATE_PER_PROBE).clamp(1, MAX_PROBES);
        let order = ProbeRequest {
            run: now_ns,
            me: 0,
            addresses: vec![unspecified(addresses[from]), addresses[to]],
            probes: u32::try_from(probes).unwrap_or(1),
            warm_up: 0,
            interval: Span::from_nanos(PROBE_TIME.as_nanos() / probes),
            pattern: ProbePattern::Steady,
            start_realtime_ns: now_ns + nanos(self.takes().saturating_sub(PROBE_LEAD)),
            grace: idle_round_trip(intended, (from, to)).0 + stream.queue + stream.queue,
        };
        (from, Request::Probe(order))
    }

    fn judge(
        &self,
        intended: &IntendedNetwork,
        reports: &[LargePacketReport],
        probes: Option<&ProbeReport>,
        ipv6: bool,
    ) -> LinkVerdict {
        let orders = self.streams.iter().map(|(_, order)| *order);
        let streams = orders
            .zip(reports)
            .map(|(order, report)| match report.stream {
                Some(stream) => Ok((order, stream)),
                None => Err(report.problems.join("; ")),
            });
        let found = streams.collect::<Result<Vec<_>, _>>().and_then(|streams| {
            rate_in_sum(&streams, self.limit.rate, ipv6).map_err(|why| why.to_string())
        });
        // A queue is full only if the senders have reached their rates.
        let probes = probes.filter(|_| self.fills_queue && found.is_ok());
        let paths = self.streams.iter().map(|(path, _)| *path).collect();
        LinkVerdict {
            wait: probes.and_then(|probes| self.wait(intended, probes, ipv6)),
            ..verdict(&self.hop, paths, found)
        }
    }

    /// Compares the round trips of probes through the full queue with those of an idle network.
    fn wait(
        &self,
        intended: &IntendedNetwork,
        probes: &ProbeReport,
        ipv6: bool,
    ) -> Option<QueueWait> {
        let answered = probes
            .sent
            .iter()
            .filter_map(|probe| probe.rx_ns?.checked_sub(probe.tx_ns));
        let mut round_trips: Vec<u64> = answered.collect();
        round_trips.sort_unstable();
        let median = round_trips.get(round_trips.len() / 2)?;
        let (idle, uncertainty) = idle_round_trip(intended, self.streams[0].0);
        let (shortest, longest) = self.full_waits(ipv6);
        let slack = WAIT_SLACK + uncertainty + sending_time(self.limit.rate, 2 * FRAME);
        let allowed = times(shortest, 1.0 - WAIT_TOLERANCE).saturating_sub(slack)
            ..=times(longest, 1.0 + WAIT_TOLERANCE) + slack;
        (round_trips.len() >= MIN_ANSWERS).then(|| QueueWait {
            intended: longest,
            allowed,
            measured: Span::from_nanos(*median).saturating_sub(idle),
        })
    }

    /// Returns the wait in a queue that is full of the streams' smallest and largest frames.
    fn full_waits(&self, ipv6: bool) -> (Span, Span) {
        let QueueLimit::Packets(packets) = self.limit.queue.limit() else {
            return (self.limit.longest_wait(), self.limit.longest_wait());
        };
        let waits = self.streams.iter().map(|(_, order)| {
            sending_time(
                self.limit.rate,
                u64::from(packets) * order.frame_size(ipv6) as u64,
            )
        });
        (
            waits.clone().min().unwrap_or_default(),
            waits.max().unwrap_or_default(),
        )
    }
}

/// Returns the round-trip time of a path without load, and by how much jitter and the frames at
/// other limiters may change it.
fn idle_round_trip(intended: &IntendedNetwork, (from, to): NodePair) -> (Span, Span) {
    let mut delay = Span::ZERO;
    let mut uncertainty = Span::ZERO;
    for path in [(from, to), (to, from)] {
        let pings = intended.path_intent(path.0, path.1).pings().collapsed();
        delay = delay + pings.delay.into();
        uncertainty = uncertainty + super::link_rates::spread(&pings);
        for (link, _) in limiters(intended, path) {
            uncertainty = uncertainty + sending_time(link.rate, FRAME);
        }
    }
    (delay, uncertainty)
}

fn sending_time(rate: Rate, bytes: u64) -> Span {
    Span::from_nanos(bytes.saturating_mul(1_000_000_000) / rate.bytes_per_second().max(1))
}

fn times(span: Span, factor: f64) -> Span {
    Span::from_millis_f64(span.as_millis_f64() * factor).unwrap_or(span)
}
