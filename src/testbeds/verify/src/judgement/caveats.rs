//! Caveats that are reported along with the results of a measurement.

use std::collections::BTreeSet;

use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::{self, Message, Role};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::{ComparisonBasis, NodeClocks, ProbeReport, overtaken};
use longhaul_testbed::MeasurementData;
use longhaul_testbed::phrases::agentless_note;
use longhaul_testbed::phrases::pluralize;

/// Threshold for a probe's send delay behind schedule, beyond which the machine counts as
/// overloaded.
const LATE: Span = Span::from_millis(100);

/// Counts of unintended drops and late packets caused by the emulation itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EmulationFaults {
    /// Packets dropped for lack of buffer space.
    pub dropped: u64,
    /// Packets sent more than a millisecond late.
    pub late: u64,
}

impl EmulationFaults {
    /// Returns the cumulative counters of one node.
    pub fn from_status(status: &NodeStatus) -> Self {
        status.traffic.map_or(Self::default(), |traffic| Self {
            dropped: traffic.dropped,
            late: traffic.late,
        })
    }

    /// Returns the increase of the counters since `before`.
    #[must_use]
    pub fn since(self, before: Self) -> Self {
        Self {
            dropped: self.dropped.saturating_sub(before.dropped),
            late: self.late.saturating_sub(before.late),
        }
    }
}

impl std::iter::Sum for EmulationFaults {
    fn sum<I: Iterator<Item = Self>>(faults: I) -> Self {
        faults.fold(Self::default(), |sum, next| Self {
            dropped: sum.dropped + next.dropped,
            late: sum.late + next.late,
        })
    }
}

/// Returns the caveats on a measurement, one line each; empty if there are none.
pub fn caveats(measurement: &MeasurementData, faults: EmulationFaults) -> Vec<String> {
    message::texts(caveat_messages(measurement, faults))
}

/// Returns the [`caveats`] with their roles. Lateness that a verdict has survived is only context.
pub fn caveat_messages(measurement: &MeasurementData, faults: EmulationFaults) -> Vec<Message> {
    let reports = &measurement.reports;
    let refusal = reports
        .iter()
        .find_map(|report| Some(report.first_refusal.as_ref()?.message.as_str()));
    [
        (
            Role::Warning,
            faults.dropped,
            "packets were dropped unintentionally by the backend (netem or the delay line): this \
             is an emulation error"
                .to_owned(),
        ),
        (
            Role::Context,
            faults.late,
            "packets left the delay line more than 1 ms late, because its process had to wait for \
             a CPU"
                .to_owned(),
        ),
        (
            Role::Context,
            total(reports, |report| report.user_stamped),
            "probes were timestamped in user space, not by the kernel: measured delays are less \
             accurate"
                .to_owned(),
        ),
        (
            Role::Warning,
            total(reports, |report| report.refused),
            format!(
                "probes could not be sent: {}",
                refusal.unwrap_or("no reason given")
            ),
        ),
        (
            Role::Context,
            overtaken(&measurement.collected.samples).len() as u64,
            "probes were overtaken by later probes on the same path, due to jitter, reordering, \
             or a reduced delay"
                .to_owned(),
        ),
        (
            Role::Note,
            measurement.apart.len() as u64,
            "paths are left out, as their containers have no network in common".to_owned(),
        ),
        (
            Role::Warning,
            measurement.collected.backwards,
            "packets arrived before they were sent: clocks are out of sync".to_owned(),
        ),
    ]
    .into_iter()
    .filter(|(_, count, _)| *count > 0)
    .map(|(role, count, what)| match role {
        Role::Warning => Message::warning(pluralize(count, &what)),
        _ => Message {
            role,
            ..Message::note(pluralize(count, &what))
        },
    })
    .chain(late_note(measurement).map(Message::into_context))
    .chain(basis_notes(measurement))
    .collect()
}

/// Returns notes on what the nodes could not measure. That is evident if only one of them probes.
fn basis_notes(measurement: &MeasurementData) -> Vec<Message> {
    let targets = measurement.targets();
    let mut notes = Vec::from_iter(agentless_note(targets.len()));
    notes.extend(clock_notes(&measurement.clocks, &targets));

    if matches!(&measurement.clocks, NodeClocks::Apart(hosts) if hosts.len() == targets.len() + 1) {
        for note in &mut notes {
            note.role = Role::Detail;
        }
    }
    notes
}

fn total(reports: &[ProbeReport], count: fn(&ProbeReport) -> u32) -> u64 {
    reports.iter().map(|report| u64::from(count(report))).sum()
}

/// Returns a note if some nodes cannot distinguish accidental drops by the emulation from
/// configured loss.
pub fn drops_note(statuses: &[NodeStatus]) -> Option<Message> {
    let unknown = statuses
        .iter()
        .filter_map(|status| status.traffic)
        .filter(|traffic| traffic.drops_unknown)
        .count();
    (unknown > 0).then(|| {
        Message::note(format!(
            "on {unknown} nodes netem cannot tell configured loss from unintended drops, so \
             their drops are not shown (the user-space backend counts them separately)"
        ))
    })
}

/// Returns notes on whether one-way or round-trip times are verified, and on the accuracy of
/// one-way times.
fn clock_notes(clocks: &NodeClocks, addresses: &BTreeSet<NodeIndex>) -> Vec<Message> {
    let NodeClocks::Apart(hosts) = clocks else {
        return Vec::new();
    };
    if clocks.basis() == ComparisonBasis::OneWay {
        return vec![Message::detail(
            "note: all hosts share one kernel and clock, so one-way delays are exact and the \
             verdicts use them",
        )];
    }
    let agents = hosts
        .iter()
        .enumerate()
        .filter(|(node, _)| !addresses.contains(node));
    let agents = NodeClocks::from_hosts(agents.map(|(_, host)| host.clone()).collect());
    if !addresses.is_empty() && agents.basis() == ComparisonBasis::OneWay {
        return vec![Message::note(
            "a host without an agent cannot timestamp probes, so the verdicts use \
             round-trip times",
        )];
    }
    let known: Vec<usize> = (0..hosts.len())
        .filter(|host| hosts[*host].is_known())
        .collect();
    let pairs = known
        .iter()
        .flat_map(|from| known.iter().map(move |to| (*from, *to)));
    let bounds: Option<Vec<Span>> = pairs.map(|(from, to)| clocks.bound(from, to)).collect();
    let known = match bounds.and_then(|bounds| bounds.into_iter().max()) {
        Some(max) => {
            let max = Span::from_micros(max.as_nanos().div_ceil(1_000));
            format!("one-way delays may be off by up to {max} due to clock uncertainty")
        }
        None => "one-way delays are unreliable, as some clocks could not be read".to_owned(),
    };
    let mut notes = vec![Message::note(format!(
        "the hosts have separate clocks, so the verdicts use round-trip times; {known}"
    ))];
    let jumped = clocks.jumped().len();
    if jumped > 0 {
        notes.push(Message::warning(format!(
            "the clocks of {jumped} hosts jumped during the measurement"
        )));
    }
    notes
}

/// Returns a note if the machine was overloaded, which may have inflated the measured delays.
fn late_note(measurement: &MeasurementData) -> Option<Message> {
    let latest = measurement.latest(|lateness| lateness.max);
    (latest > LATE).then(|| {
        let latest = Span::from_millis(latest.as_nanos() / 1_000_000);
        Message::note(format!(
            "probes were sent up to {latest} late: this machine is too busy"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_measure::SendLateness;
    use longhaul_measure::clock_offset::HostClock;

    #[test]
    fn count_of_one_uses_singular_noun() {
        for (count, what, expected) in [
            (
                1,
                "packets were dropped by it",
                "1 packet was dropped by it",
            ),
            (
                2,
                "packets were dropped by it",
                "2 packets were dropped by it",
            ),
            (1, "paths", "1 path"),
            (1, "probes left late", "1 probe left late"),
        ] {
            assert_eq!(pluralize(count, what), expected);
        }
    }

    fn note(boots: [&str; 3]) -> String {
        let clocks = NodeClocks::from_hosts(
            boots
                .map(|boot| HostClock {
                    boot: boot.to_owned(),
                    clock: None,
                })
                .to_vec(),
        );
        clock_notes(&clocks, &BTreeSet::from([2])).remove(0).text
    }

    #[test]
    fn address_only_node_is_not_a_separate_clock() {
        assert!(note(["a", "a", "address"]).contains("a host without an agent"));
        assert!(note(["a", "b", "address"]).contains("separate clocks"));
    }

    fn note_for_lateness(ms: u64) -> Option<String> {
        let lateness = SendLateness {
            max: Span::from_millis(ms),
            ..SendLateness::default()
        };
        late_note(&crate::fixtures::measurement(ProbeReport {
            lateness: Some(lateness),
            ..ProbeReport::default()
        }))
        .map(|note| note.text)
    }

    #[test]
    fn only_severely_late_probes_cause_a_note() {
        assert_eq!(note_for_lateness(100), None);
        assert!(note_for_lateness(1_746).is_some_and(|note| note.contains("up to 1.746s late")));
    }
}
