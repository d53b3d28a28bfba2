//! Proves with probes that paths are cut.
//!
//! The receiver of each path reports what arrives, so each direction is judged without the other.

mod probe_round;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};

use self::probe_round::{ClockReading, CutEvidence, ProbeRound};
use crate::node_operations::failure_of;
use crate::phrases::first_items;
use crate::reachability::is_this_machine;
use crate::{ErrorKind, Testbed, TestbedError};
use longhaul_agent::protocol::{NodeStatus, Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::nanos;
use longhaul_measure::{IcmpProber, ProbeError, ProbeReport, ProbeRequest, Prober, StopSignal};
use longhaul_shaping::{
    AccessLink, Backend, Impairment, PathImpairments, PathOverride, QueueConfig,
};

/// The time allowed for scheduling in successive rounds. A busy machine needs the later ones.
const MARGINS_MS: [u64; 6] = [8, 25, 75, 250, 750, 2_000];

/// Time limit for packets in flight; it exceeds the longest delay with its jitter.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);

/// The outcome of probing the paths of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCheck {
    pub paths: Vec<PathCutCheck>,
    /// Known ways across the partition that probes do not take.
    pub leaks: Vec<String>,
    /// Describes what could not be checked.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathCutCheck {
    pub from: String,
    pub to: String,
    #[serde(flatten)]
    pub state: CutState,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", content = "reason", rename_all = "snake_case")]
pub enum CutState {
    /// Probes were sent while the receiver listened, and none arrived.
    Cut,
    /// A probe arrived.
    Crossed,
    /// The path cannot be probed, for example because one of its nodes is stopped.
    NotProbed(String),
}

impl CutState {
    fn not_probed(reason: &str) -> Self {
        Self::NotProbed(reason.to_owned())
    }
}

impl PartitionCheck {
    /// Returns `true` if no probe has crossed and no other way across is known.
    pub fn holds(&self) -> bool {
        self.count(&CutState::Crossed) == 0 && self.leaks.is_empty()
    }

    /// Returns the number of paths in `state`.
    pub fn count(&self, state: &CutState) -> usize {
        self.paths
            .iter()
            .filter(|path| path.state == *state)
            .count()
    }
}

/// Probes `paths`, which have just been cut, and waits until their earlier packets have arrived.
/// The cut may have an `end`. Fails if running nodes could not send or listen.
pub(super) fn prove_cut(
    testbed: &mut dyn Testbed,
    paths: &[PathOverride],
    end: Option<SystemTime>,
) -> Result<PartitionCheck, TestbedError> {
    let cut_at = Instant::now();
    let usual = paths.iter().map(|path| (path, None)).collect();
    let mut states = probe_until_decided(testbed, usual, end)?;
    let mut leaks = Vec::new();
    for round in further_rounds(testbed, paths) {
        let further = probe_until_decided(testbed, round.clone(), end)?;
        for (path, address) in round {
            let ends = (path.from, path.to);
            if let Some(address) = address.filter(|_| further[&ends] == CutState::Crossed) {
                states.insert(ends, CutState::Crossed);
                leaks.push(address.to_string());
            } else if states[&ends] == CutState::Cut {
                states.insert(ends, further[&ends].clone());
            }
        }
    }
    let remarks = Vec::from_iter((!leaks.is_empty()).then(|| {
        format!(
            "probes arrive at {}; for a tunnel, use --interface",
            first_items(leaks)
        )
    }));
    drain(testbed, paths, cut_at)?;
    let nodes = testbed.nodes();
    let paths = states.into_iter().map(|((from, to), state)| PathCutCheck {
        from: nodes[from].name.to_string(),
        to: nodes[to].name.to_string(),
        state,
    });
    Ok(PartitionCheck {
        paths: paths.collect(),
        notes: remarks,
        ..PartitionCheck::default()
    })
}

/// A path, and the address to probe if that is not the usual one.
type ProbeTarget<'a> = (&'a PathOverride, Option<IpAddr>);

/// Groups the further addresses of hosts into rounds of one family, with one address per path.
fn further_rounds<'a>(
    testbed: &dyn Testbed,
    paths: &'a [PathOverride],
) -> Vec<Vec<ProbeTarget<'a>>> {
    let Some(layout) = testbed.layout() else {
        return Vec::new();
    };
    let mut rounds: BTreeMap<(bool, usize), Vec<ProbeTarget<'a>>> = BTreeMap::new();
    for path in paths {
        let usual = destination(testbed, (path.from, path.to));
        let all = layout.destinations((path.from, path.to));
        for ipv6 in [false, true] {
            let further = all
                .iter()
                .filter(|address| address.is_ipv6() == ipv6 && usual != Some(**address));
            for (index, address) in further.enumerate() {
                rounds
                    .entry((ipv6, index))
                    .or_default()
                    .push((path, Some(*address)));
            }
        }
    }
    rounds.into_values().collect()
}

fn probe_until_decided(
    testbed: &mut dyn Testbed,
    mut open: Vec<ProbeTarget<'_>>,
    end: Option<SystemTime>,
) -> Result<BTreeMap<(NodeIndex, NodeIndex), CutState>, TestbedError> {
    let mut states = BTreeMap::new();
    let mut obstacle = String::new();
    for margin in MARGINS_MS.map(Duration::from_millis) {
        if open.is_empty() {
            break;
        }
        if !obstacle.is_empty() {
            // A node that is just stopping needs some time to be known as stopped.
            thread::sleep(margin / 2);
        }
        let evidence = probe(testbed, &open, margin)?;
        for (target @ (path, _), evidence) in std::mem::take(&mut open).into_iter().zip(evidence) {
            match evidence {
                Ok(CutState::Crossed) if end.is_some_and(|end| end <= SystemTime::now()) => {
                    states.insert(
                        (path.from, path.to),
                        CutState::not_probed("the partition ended before the probes did"),
                    );
                }
                Ok(state) => drop(states.insert((path.from, path.to), state)),
                Err(why) => {
                    obstacle = why;
                    open.push(target);
                }
            }
        }
    }
    if let Some((path, _)) = open.last() {
        let [from, to] = [path.from, path.to].map(|node| &testbed.nodes()[node].name);
        let message = format!(
            "the partition is set, but could not be verified from `{from}` to `{to}`: {obstacle}; \
             try again, or remove it with `longhaul heal`"
        );
        return Err(TestbedError::new(ErrorKind::Node, message));
    }
    Ok(states)
}

fn ends<'a>(paths: impl IntoIterator<Item = &'a PathOverride>) -> BTreeSet<NodeIndex> {
    paths
        .into_iter()
        .flat_map(|path| [path.from, path.to])
        .collect()
}

/// Runs one round of probes, and returns the evidence for each path.
fn probe(
    testbed: &mut dyn Testbed,
    paths: &[ProbeTarget<'_>],
    margin: Duration,
) -> Result<Vec<CutEvidence>, TestbedError> {
    let nodes = ends(paths.iter().map(|(path, _)| *path));
    let asked = Instant::now();
    // Unlike `Ready`, this request does not wait for another command's measurement.
    let answers = testbed.ask(nodes.iter().map(|node| (*node, Request::Hello)).collect())?;
    let mut participants = BTreeMap::new();
    let mut absent = BTreeMap::new();
    for (node, answer) in nodes.into_iter().zip(answers) {
        match participant(testbed, node, answer) {
            Ok(participant) => drop(participants.insert(node, participant)),
            Err(evidence) => drop(absent.insert(node, evidence)),
        }
    }
    let mut round = ProbeRound::new(participants, asked.elapsed(), margin);
    let passive: BTreeSet<NodeIndex> = (0..testbed.nodes().len())
        .filter(|node| !testbed.has_agent(*node) && !can_probe_as(&testbed.nodes()[*node]))
        .collect();
    let mut planned = Vec::new();
    for (path, address) in paths {
        let mut ends = (path.from, path.to);
        // Pings to a node that cannot probe still cross its path with their replies.
        if passive.contains(&path.from) {
            ends = (path.to, path.from);
        }
        let legs = if passive.contains(&ends.1) { 2 } else { 1 };
        let absence = absent.get(&path.from).or(absent.get(&path.to));
        planned.push(
            match (absence, address.or_else(|| destination(testbed, ends))) {
                (Some(evidence), _) => Err(evidence.clone()),
                (None, None) => Err(Ok(CutState::not_probed("the nodes share no network"))),
                (None, Some(address)) => {
                    round.add(ends, address, legs * longest(&path.now, delay));
                    Ok(ends)
                }
            },
        );
    }
    let mut orders = round.orders(now_ns());
    orders.retain(|(node, _)| !passive.contains(node));
    let reports = run(testbed, orders)?;
    Ok(planned
        .into_iter()
        .map(|plan| plan.map_or_else(|known| known, |ends| round.judge(ends, &reports)))
        .collect())
}

/// Returns the address to which a path's probes go. IPv4 is preferred.
fn destination(testbed: &dyn Testbed, (from, to): (NodeIndex, NodeIndex)) -> Option<IpAddr> {
    let nodes = testbed.nodes();
    [false, true]
        .into_iter()
        .filter_map(|ipv6| nodes[from].address(ipv6).and(nodes[to].address(ipv6)))
        .map(|usual| testbed.address_toward(from, to, usual))
        .find(|address| !address.is_unspecified())
}

/// Returns the clock of a running node, or else what follows for its paths.
fn participant(
    testbed: &dyn Testbed,
    node: NodeIndex,
    hello: Result<Response, String>,
) -> Result<ClockReading, CutEvidence> {
    let name = &testbed.nodes()[node].name;
    let reason = match hello {
        _ if testbed.has_exited(node) => format!("`{name}` is stopped"),
        Ok(Response::Hello {
            boot,
            now_realtime_ns,
            ..
        }) => {
            return Ok(ClockReading {
                boot,
                now_ns: now_realtime_ns,
            });
        }
        _ if testbed.is_down(node) => format!("`{name}` is unreachable"),
        failed if testbed.has_agent(node) => {
            return Err(Err(format!("`{name}`: {}", failure_of(failed))));
        }
        _ => {
            return Ok(ClockReading {
                boot: String::new(),
                now_ns: now_ns(),
            });
        }
    };
    Err(Ok(CutState::NotProbed(reason)))
}

/// Returns `true` if `node` is this machine, and this process may open raw sockets.
fn can_probe_as(node: &Node) -> bool {
    use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

    is_this_machine(node)
        && socket(
            AddressFamily::Inet,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::Icmp,
        )
        .is_ok()
}

type ProbeReports = BTreeMap<NodeIndex, Result<ProbeReport, String>>;

/// Runs each order on its node. This process stands in for the agent of this machine.
fn run(
    testbed: &mut dyn Testbed,
    orders: Vec<(NodeIndex, ProbeRequest)>,
) -> Result<ProbeReports, TestbedError> {
    let (remote, local): (Vec<_>, Vec<_>) = orders
        .into_iter()
        .partition(|(node, _)| testbed.has_agent(*node));
    thread::scope(|scope| {
        let threads: Vec<_> = local
            .iter()
            .map(|(node, order)| (*node, scope.spawn(|| probe_here(order))))
            .collect();
        let requests = remote
            .iter()
            .map(|(node, order)| (*node, Request::Probe(order.clone())));
        let answers = testbed.ask(requests.collect())?;
        let mut reports = ProbeReports::new();
        for ((node, _), answer) in remote.iter().zip(answers) {
            let report = match answer {
                Ok(Response::Probed(report)) => Ok(*report),
                failed => Err(failure_of(failed).message),
            };
            reports.insert(*node, report);
        }
        for (node, thread) in threads {
            let report = thread.join().unwrap_or(Err(ProbeError::Stopped));
            reports.insert(node, report.map_err(|error| error.to_string()));
        }
        Ok(reports)
    })
}

fn probe_here(order: &ProbeRequest) -> Result<ProbeReport, ProbeError> {
    IcmpProber::new(StopSignal::new().map_err(ProbeError::Wait)?).run(order)
}

/// Waits until the packets that entered `paths` before `cut_at` have left the emulated network.
pub(super) fn drain(
    testbed: &mut dyn Testbed,
    paths: &[PathOverride],
    cut_at: Instant,
) -> Result<(), TestbedError> {
    let nodes = ends(paths);
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    loop {
        let elapsed = cut_at.elapsed();
        let answers = testbed.ask(nodes.iter().map(|node| (*node, Request::Status)).collect())?;
        let statuses: BTreeMap<NodeIndex, NodeStatus> = nodes
            .iter()
            .zip(answers)
            .filter_map(|(node, answer)| match answer {
                Ok(Response::Status(status)) => Some((*node, *status)),
                _ => None,
            })
            .collect();
        let Some(wait) = time_in_flight(paths, &statuses, elapsed) else {
            let queued = paths
                .iter()
                .filter_map(|path| statuses.get(&path.to)?.traffic?.downlink_wait_ns);
            thread::sleep(Duration::from_nanos(queued.max().unwrap_or(0)).min(DRAIN_TIMEOUT));
            return Ok(());
        };
        if Instant::now() + wait > deadline {
            let message = format!(
                "the partition is set, but queued packets may arrive for another {} s; \
                 give the paths a shorter queue",
                wait.as_secs()
            );
            return Err(TestbedError::new(ErrorKind::Node, message));
        }
        thread::sleep(wait + Duration::from_millis(1));
    }
}

/// Returns for how long `paths` may still deliver packets, `elapsed` after their cut.
fn time_in_flight(
    paths: &[PathOverride],
    statuses: &BTreeMap<NodeIndex, NodeStatus>,
    elapsed: Duration,
) -> Option<Duration> {
    let reported = statuses
        .values()
        .filter_map(|status| status.traffic?.cut_wait_ns);
    // netem does not report its packets, and a cut does not empty its queue.
    let estimated = paths.iter().filter_map(|path| {
        let bound = match statuses.get(&path.from)?.backend? {
            Backend::Netem => longest(&path.before, delay) + longest(&path.before, queueing),
            Backend::Userspace => longest(&path.before, delay),
        };
        bound.checked_sub(elapsed).map(nanos)
    });
    reported.chain(estimated).max().map(Duration::from_nanos)
}

/// Returns the maximum of `time` over all services of a path.
fn longest(intent: &PathImpairments, time: fn(&Impairment) -> Duration) -> Duration {
    let services = intent.ports.iter().map(|(_, service)| time(service));
    services.fold(time(&intent.all), Duration::max)
}

fn delay(impairment: &Impairment) -> Duration {
    Duration::from_nanos(impairment.collapsed().longest_delay().as_nanos())
}

fn queueing(impairment: &Impairment) -> Duration {
    let impairment = impairment.collapsed();
    // Waiting packets can also take the room that netem has for those in flight.
    let queue = QueueConfig::packets(impairment.limit());
    impairment.rate.map_or(Duration::ZERO, |rate| {
        AccessLink { rate, queue }.longest_wait().as_duration()
    })
}
