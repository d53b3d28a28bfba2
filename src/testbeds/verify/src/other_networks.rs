//! Checks the impaired addresses of hosts other than those that a measurement probes.
//!
//! Their own latency is unknown, so a round trip is judged only against the shortest that the
//! delays allow.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::judgement::TestbedStatus;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;
use longhaul_measure::{DelayComparison, Verdict};
use longhaul_shaping::{Impairment, Row};
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::{Testbed, TestbedError, ping};

/// The delay from which a round trip of twice its length is pointed out.
const MIN_NOTED_DELAY: Duration = Duration::from_millis(10);

struct Target {
    path: (NodeIndex, NodeIndex),
    address: IpAddr,
    /// The impairments there and back.
    legs: [Impairment; 2],
    /// True if a third member forwards the packets, and adds its own impairments.
    is_impaired_twice: bool,
}

impl Target {
    fn round_trip(&self, delay: fn(&Impairment) -> Delay) -> Duration {
        Duration::from_nanos(self.legs.iter().map(|leg| delay(leg).as_nanos()).sum())
    }
}

fn current_rows(testbed: &mut dyn Testbed) -> Result<Vec<Option<Row>>, TestbedError> {
    Ok(testbed
        .statuses()?
        .into_iter()
        .map(|status| Some(status.ok()?.row().clone()))
        .collect())
}

/// Fails the paths of `comparison` that another network bypasses. Returns notes on the result.
/// A `status` that has just been queried saves a request.
pub(super) fn check(
    testbed: &mut dyn Testbed,
    status: Option<&TestbedStatus>,
    comparison: &mut DelayComparison,
    ipv6: bool,
) -> Result<Vec<Message>, TestbedError> {
    if testbed.layout().is_none() || comparison.interrupted {
        return Ok(Vec::new());
    }
    let rows: Vec<Option<Row>> = match status {
        Some(status) => status
            .answers()
            .map(|answer| Some(answer?.row().clone()))
            .collect(),
        None => current_rows(testbed)?,
    };
    let targets: Vec<Target> = comparison
        .paths
        .iter()
        .filter_map(|path| targets_on(testbed, &rows, (path.from, path.to), ipv6))
        .flatten()
        .collect();
    let Some(longest) = targets
        .iter()
        .map(|target| target.round_trip(Impairment::longest_delay))
        .max()
    else {
        return Ok(Vec::new());
    };
    let mut addresses = ping::Targets::new();
    for target in &targets {
        addresses
            .entry(target.path.0)
            .or_default()
            .push(target.address);
    }
    let replies = ping::run(testbed, &addresses, longest);
    if current_rows(testbed)? != rows {
        return Ok(vec![Message::result(
            "other networks: not judged, as the hosts or their delays changed meanwhile",
        )]);
    }
    let replies = replies?;
    let mut failed = BTreeSet::new();
    let [mut bypassed, mut silent, mut slow, mut forwarded] = [const { Vec::new() }; 4];
    for target in &targets {
        let [from, to] = [target.path.0, target.path.1].map(|node| &testbed.nodes()[node].name);
        let name = format!("{from} → {to} at {}", target.address);
        if target.is_impaired_twice {
            forwarded.push(name);
            failed.insert(target.path);
            continue;
        }
        let is_cut = target.legs.iter().any(|leg| leg.expected_loss() >= 1.0);
        let Some(rtt) = replies.get(&(target.path.0, target.address)) else {
            silent.extend((!is_cut).then_some(name));
            continue;
        };
        let name = format!("{name} ({:.1} ms)", rtt.as_secs_f64() * 1e3);
        let longest = target.round_trip(Impairment::longest_delay);
        if is_cut
            || *rtt + comparison.tolerance.absolute.as_duration()
                < target.round_trip(Impairment::shortest_delay)
        {
            bypassed.push(name);
            failed.insert(target.path);
        } else if longest >= MIN_NOTED_DELAY && *rtt >= 2 * longest {
            slow.push(name);
        }
    }
    for path in comparison
        .paths
        .iter_mut()
        .filter(|path| failed.contains(&(path.from, path.to)))
    {
        path.verdict = Verdict::Fail;
        comparison.verdict = Verdict::Fail;
    }
    let confirmed = targets.len() - bypassed.len() - silent.len() - forwarded.len();
    let mut notes = vec![Message::context(format!(
        "other networks: {confirmed} of {} round trips to further addresses have at least their delays",
        targets.len()
    ))];
    notes.extend(findings([bypassed, forwarded, silent, slow]));
    Ok(notes)
}

/// Describes the round trips that are bypassed, forwarded, silent and slow, in that order.
fn findings(round_trips: [Vec<String>; 4]) -> impl Iterator<Item = Message> {
    let headings = [
        Message::failure(
            "FAIL: round trips that bypass the delays (for a tunnel, use --interface)",
        ),
        Message::failure(
            "FAIL: a member that forwards these adds its own delays (leave it out of the list)",
        ),
        Message::warning("not proven, as pings get no reply"),
        Message::warning(
            "round trips of twice their delays or more, with the network's own latency",
        ),
    ];

    headings
        .into_iter()
        .zip(round_trips)
        .filter(|(_, paths)| !paths.is_empty())
        .map(|(heading, paths)| {
            Message::new(heading.role, format!("{heading}: {}", first_items(paths)))
        })
}

fn targets_on(
    testbed: &dyn Testbed,
    rows: &[Option<Row>],
    path @ (from, to): (NodeIndex, NodeIndex),
    ipv6: bool,
) -> Option<Vec<Target>> {
    let probed = |node: NodeIndex| {
        testbed.nodes()[node]
            .address(ipv6)
            .or(testbed.nodes()[node].address(true))
    };
    let leg = |from: NodeIndex, to| Some(rows[from].as_ref()?.pings_to(probed(to)?).collapsed());
    let legs = [leg(from, to)?, leg(to, from)?];
    let measured = testbed.address_toward(from, to, probed(to)?);
    let others = testbed
        .layout()?
        .destinations(path)
        .into_iter()
        .filter(|address| *address != measured && !legs.iter().all(Impairment::is_nothing));
    Some(
        others
            .map(|address| Target {
                path,
                address,
                legs: legs.clone(),
                is_impaired_twice: testbed
                    .layout()
                    .and_then(|layout| leg(layout.router(from, address)?, to))
                    .is_some_and(|added| !added.is_nothing()),
            })
            .collect(),
    )
}
