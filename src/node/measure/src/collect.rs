//! Merges the reports of all nodes into samples. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Rtt, Span};

use super::clock_offset::{ComparisonBasis, NodeClocks, shifted};
use super::probe::{ProbeReport, ReceivedProbe, SentProbe};
use super::results::ProbeSample;

/// The samples of a measurement, with counts of inconsistent records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CollectedSamples {
    /// One sample per probe with a known outcome, ordered by sender, receiver and sequence number.
    pub samples: Vec<ProbeSample>,
    /// Number of duplicate arrivals. Only a probe's first arrival is used.
    pub duplicates: u64,
    pub copies: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// Number of probes that seem to arrive before they were sent, which means that clocks
    /// disagree. These delays are omitted from the samples.
    pub backwards: u64,
    /// Number of recorded probes that were not planned, or that their sender did not report.
    pub unexpected: u64,
    /// Number of probes that were not sent, or were sent after the receiver stopped listening. They
    /// yield no samples. If a run ended early, late probes that did arrive are also counted here,
    /// because keeping only those would understate the loss.
    pub unheard: u64,
    /// Paths whose loss is unknown, because socket overflows at both ends may explain their missing
    /// probes.
    pub unread: BTreeSet<(NodeIndex, NodeIndex)>,
}

/// Like [`collect`], but corrects timestamps for differing clocks. Negative delays within the clock
/// error become zero.
pub fn collect_by(
    clocks: &NodeClocks,
    reports: &[Option<ProbeReport>],
    probes: u32,
) -> CollectedSamples {
    if clocks.basis() == ComparisonBasis::OneWay {
        return collect(reports, probes);
    }
    let corrected: Vec<Option<ProbeReport>> = reports
        .iter()
        .enumerate()
        .map(|(node, report)| Some(correct_clock(clocks, node, report.as_ref()?)))
        .collect();
    merge(&corrected, probes, &|from, to| {
        clocks.bound(from, to).map_or(0, Span::as_nanos)
    })
}

/// Converts a report's timestamps to the common clock, preserving round-trip times.
fn correct_clock(clocks: &NodeClocks, node: NodeIndex, report: &ProbeReport) -> ProbeReport {
    let sent = report.sent.iter().map(|probe| {
        let by = clocks.correction(node, probe.tx_ns);
        let rx_ns = probe.rx_ns.map(|rx_ns| shifted(rx_ns, by));
        SentProbe {
            tx_ns: shifted(probe.tx_ns, by),
            rx_ns,
            ..*probe
        }
    });
    let received = report.received.iter().map(|probe| {
        let rx_ns = shifted(probe.rx_ns, clocks.correction(node, probe.rx_ns));
        ReceivedProbe { rx_ns, ..*probe }
    });
    let heard_until_ns = report
        .heard_until_ns
        .map(|at_ns| shifted(at_ns, clocks.correction(node, at_ns)));
    ProbeReport {
        sent: sent.collect(),
        received: received.collect(),
        heard_until_ns,
        ..report.clone()
    }
}

/// Function that returns the maximum clock error between two nodes, in nanoseconds.
type ClockErrorFn<'a> = &'a dyn Fn(NodeIndex, NodeIndex) -> u64;

/// Merges `reports`, indexed by node, into samples. `probes` is the planned number per path. The
/// probes of a node without a report count as lost.
pub fn collect(reports: &[Option<ProbeReport>], probes: u32) -> CollectedSamples {
    merge(reports, probes, &|_, _| 0)
}

fn merge(
    reports: &[Option<ProbeReport>],
    probes: u32,
    clock_error: ClockErrorFn<'_>,
) -> CollectedSamples {
    let nodes = reports.len();
    let mut collected = CollectedSamples::default();
    let listeners: Vec<ListenerStatus> = reports
        .iter()
        .map(|report| ListenerStatus::from_report(report.as_ref()))
        .collect();
    let mut arrivals = arrivals_by_sender(reports, &mut collected);
    for (from, report) in reports.iter().enumerate() {
        let mut slots = ProbeTable {
            nodes,
            from,
            probes,
            entries: vec![ProbeTimestamps::default(); nodes * probes as usize],
        };
        if let Some(report) = report {
            collected.duplicates += u64::from(report.duplicates);
            slots.take_sent(report, &mut collected);
        }
        slots.take_arrivals(&std::mem::take(&mut arrivals[from]), &mut collected);
        slots.finish(clock_error, &listeners, &mut collected);
    }
    collected
}

/// Arrival of a probe: receiver, sequence number and time.
type ProbeArrival = (NodeIndex, u32, u64);

fn arrivals_by_sender(
    reports: &[Option<ProbeReport>],
    collected: &mut CollectedSamples,
) -> Vec<Vec<ProbeArrival>> {
    let mut arrivals = vec![Vec::new(); reports.len()];
    for (to, report) in reports.iter().enumerate() {
        for probe in report.iter().flat_map(|report| &report.received) {
            match arrivals.get_mut(probe.from) {
                Some(own) => own.push((to, probe.seq, probe.rx_ns)),
                None => collected.unexpected += 1,
            }
        }
    }
    arrivals
}

#[derive(Clone, Copy, Default)]
struct ListenerStatus {
    /// Send time of the last probes that this node could still receive before it stopped listening,
    /// if reported.
    until: Option<u64>,
    was_full: bool,
}

impl ListenerStatus {
    fn from_report(report: Option<&ProbeReport>) -> Self {
        report.map_or(Self::default(), |report| Self {
            until: report.heard_until_ns,
            was_full: report.unread > 0,
        })
    }
}

/// Timestamps of one probe, in nanoseconds of the real-time clock.
#[derive(Clone, Copy, Default)]
struct ProbeTimestamps {
    sent: Option<u64>,
    answered: Option<u64>,
    arrived: Option<u64>,
    /// Number of arrivals after the first.
    copies: u64,
}

impl ProbeTimestamps {
    fn is_missing(&self) -> bool {
        self.arrived.is_none() && self.answered.is_none()
    }

    /// Returns `true` if a missing probe was provably not sent, or was sent after its receiver
    /// stopped listening.
    fn is_unheard(&self, sender: ListenerStatus, receiver: ListenerStatus) -> bool {
        self.sent
            .map_or(sender.until.is_some(), |_| self.is_too_late(receiver))
    }

    /// Returns `true` if the probe was sent after its receiver stopped listening.
    fn is_too_late(&self, receiver: ListenerStatus) -> bool {
        self.sent
            .zip(receiver.until)
            .is_some_and(|(sent, until)| sent > until)
    }
}

struct ProbeTable {
    nodes: usize,
    from: NodeIndex,
    probes: u32,
    entries: Vec<ProbeTimestamps>,
}

impl ProbeTable {
    fn entry(&mut self, to: NodeIndex, seq: u32) -> Option<&mut ProbeTimestamps> {
        let planned = to < self.nodes && to != self.from && seq < self.probes;
        if planned {
            self.entries
                .get_mut(to * self.probes as usize + seq as usize)
        } else {
            None
        }
    }

    fn take_sent(&mut self, report: &ProbeReport, collected: &mut CollectedSamples) {
        for probe in &report.sent {
            match self.entry(probe.to, probe.seq) {
                None => collected.unexpected += 1,
                Some(ProbeTimestamps { sent: Some(_), .. }) => collected.duplicates += 1,
                Some(entry) => (entry.sent, entry.answered) = (Some(probe.tx_ns), probe.rx_ns),
            }
        }
    }

    fn take_arrivals(&mut self, arrivals: &[ProbeArrival], collected: &mut CollectedSamples) {
        for (to, seq, rx_ns) in arrivals {
            match self.entry(*to, *seq) {
                None | Some(ProbeTimestamps { sent: None, .. }) => collected.unexpected += 1,
                Some(ProbeTimestamps {
                    arrived: Some(first),
                    copies,
                    ..
                }) => {
                    *first = (*first).min(*rx_ns);
                    *copies += 1;
                    collected.duplicates += 1;
                }
                Some(entry) => entry.arrived = Some(*rx_ns),
            }
        }
    }

    fn finish(
        self,
        clock_error: ClockErrorFn<'_>,
        listeners: &[ListenerStatus],
        collected: &mut CollectedSamples,
    ) {
        let probes = self.probes as usize;
        for (to, entries) in self
            .entries
            .chunks_exact(probes.max(1))
            .enumerate()
            .filter(|(to, _)| *to != self.from)
        {
            let sender = listeners[self.from];
            let receiver = listeners[to];
            // The request is recorded at one end and the reply at the other, so both must have
            // overflowed.
            let may_be_unread = sender.was_full && receiver.was_full;
            let ended_early =
                sender.until.is_some() && entries.iter().any(|entry| entry.sent.is_none());
            for (seq, entry) in (0..self.probes).zip(entries) {
                let unheard = if entry.is_missing() {
                    entry.is_unheard(sender, receiver)
                } else {
                    ended_early && entry.is_too_late(receiver)
                };
                if unheard || (entry.is_missing() && may_be_unread) {
                    collected.unheard += 1;
                    if !unheard {
                        collected.unread.insert((self.from, to));
                    }
                    continue;
                }
                if entry.copies > 0 {
                    *collected.copies.entry((self.from, to)).or_default() += entry.copies;
                }
                let mut since_sent = |later: Option<u64>, slack: u64| {
                    let later = later?;
                    let sent = entry.sent?;
                    let elapsed = if later + slack < sent {
                        None
                    } else {
                        Some(later.saturating_sub(sent))
                    };
                    collected.backwards += u64::from(elapsed.is_none());
                    elapsed
                };
                let one_way =
                    since_sent(entry.arrived, clock_error(self.from, to)).map(Delay::from_nanos);
                let rtt = since_sent(entry.answered, 0).map(Rtt::from_nanos);
                let sent_ns = entry.sent.unwrap_or_default();
                collected.samples.push(ProbeSample {
                    from: self.from,
                    to,
                    seq,
                    sent_ns,
                    one_way,
                    rtt,
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(
        clippy::unwrap_used,
        clippy::type_complexity,
        clippy::unnecessary_wraps
    )]
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn report(
        sent: &[(usize, u32, u64, Option<u64>)],
        received: &[(usize, u32, u64)],
    ) -> Option<ProbeReport> {
        Some(ProbeReport {
            sent: sent.iter().copied().map(SentProbe::from).collect(),
            received: received.iter().copied().map(ReceivedProbe::from).collect(),
            ..ProbeReport::default()
        })
    }

    fn delays(collected: &CollectedSamples) -> Vec<(usize, usize, u32, Option<u64>, Option<u64>)> {
        let values = collected.samples.iter().map(|sample| {
            let one_way = sample.one_way.map(Delay::as_nanos);
            let rtt = sample.rtt.map(Rtt::as_nanos);
            (sample.from, sample.to, sample.seq, one_way, rtt)
        });
        values.collect()
    }

    #[test]
    fn absent_node_yields_lost_samples() {
        let reports = [report(&[(1, 0, 100, None)], &[(1, 0, 90)]), None];
        let collected = collect(&reports, 1);
        let found = delays(&collected);
        assert_eq!(found, [(0, 1, 0, None, None), (1, 0, 0, None, None)]);
        assert_eq!(
            collected.unexpected, 1,
            "an arrival whose sending is unknown says nothing"
        );
    }

    #[test]
    fn earliest_of_duplicate_arrivals_is_used() {
        let reports = [
            report(&[(1, 0, 100, None)], &[]),
            report(&[], &[(0, 0, 140), (0, 0, 120), (0, 0, 160)]),
        ];
        let collected = collect(&reports, 1);
        assert_eq!(collected.samples[0].one_way, Some(Delay::from_nanos(20)));
        assert_eq!(collected.duplicates, 2);
    }

    #[test]
    fn negative_delays_are_omitted() {
        let reports = [
            report(&[(1, 0, 100, Some(99))], &[]),
            report(&[], &[(0, 0, 80)]),
        ];
        let collected = collect(&reports, 1);
        assert_eq!(delays(&collected)[0], (0, 1, 0, None, None));
        assert_eq!(collected.backwards, 2);
    }

    #[test]
    fn socket_overflow_is_not_loss() {
        let report = |sent, received, unread| {
            report(sent, received).map(|report| ProbeReport { unread, ..report })
        };
        let unread = |here, there| {
            let first = report(&[(1, 0, 100, Some(130)), (1, 1, 200, None)], &[], here);
            let collected = collect(&[first, report(&[], &[(0, 0, 120)], there)], 2);
            let lost = collected
                .samples
                .iter()
                .filter(|sample| sample.from == 0 && sample.one_way.is_none())
                .count();
            (lost, collected.unread.contains(&(0, 1)))
        };
        let found = [unread(0, 0), unread(3, 0), unread(0, 3)];
        assert_eq!(found, [(1, false); 3], "one of the two would have seen it");
        assert_eq!(unread(1, 1), (0, true));
    }

    fn with_cutoff(report: Option<ProbeReport>) -> Option<ProbeReport> {
        report.map(|report| ProbeReport {
            heard_until_ns: Some(250),
            ..report
        })
    }

    #[test]
    fn early_stop_discards_all_probes_after_cutoff() {
        let reports = [
            with_cutoff(report(
                &[(1, 0, 100, None), (1, 1, 200, None), (1, 2, 300, None)],
                &[],
            )),
            with_cutoff(report(&[], &[(0, 0, 120), (0, 2, 320), (0, 2, 330)])),
        ];
        let arrived = |planned| {
            let collected = collect(&reports, planned);
            let arrived: Vec<bool> = collected
                .samples
                .iter()
                .map(|sample| sample.one_way.is_some())
                .collect();
            (arrived, collected.copies.len())
        };
        assert_eq!(arrived(3), (vec![true, false, true], 1), "all were sent");
        assert_eq!(arrived(4), (vec![true, false], 0), "the last one was not");
    }

    #[test]
    fn unplanned_records_are_omitted() {
        let reports = [
            report(
                &[(1, 7, 1, None), (0, 0, 1, None), (9, 0, 1, None)],
                &[(5, 0, 1), (1, 3, 1)],
            ),
            report(&[], &[]),
        ];
        let collected = collect(&reports, 1);
        let found = delays(&collected);
        assert_eq!(found, [(0, 1, 0, None, None), (1, 0, 0, None, None)]);
        assert_eq!(collected.unexpected, 5);
    }

    #[test]
    fn empty_plan_yields_no_samples() {
        assert_eq!(collect(&[report(&[], &[]), None], 0).samples, []);
        assert_eq!(collect(&[], 3).samples, []);
    }

    proptest! {
        #[test]
        fn samples_match_brute_force(
            fates in prop::collection::vec((0usize..4, 0usize..4, 0u32..3, 1_000u64..2_000, prop::option::of(0u64..500), prop::option::of(0u64..900)), 0..40),
            turn in any::<prop::sample::Index>(),
        ) {
            let fates: BTreeMap<_, _> = fates.into_iter().filter(|fate| fate.0 != fate.1)
                .map(|(from, to, seq, tx, one_way, rtt)| ((from, to, seq), (tx, one_way, rtt))).collect();
            let mut sent = vec![Vec::new(); 4];
            let mut received = vec![Vec::new(); 4];
            for ((from, to, seq), (tx, one_way, rtt)) in &fates {
                sent[*from].push((*to, *seq, *tx, rtt.map(|rtt| tx + rtt)));
                received[*to].extend(one_way.map(|one_way| (*from, *seq, tx + one_way)));
            }
            for arrivals in received.iter_mut().filter(|arrivals| !arrivals.is_empty()) {
                let offset = turn.index(arrivals.len());
                arrivals.rotate_left(offset);
            }
            let reports: Vec<_> = sent.iter().zip(&received).map(|(sent, received)| report(sent, received)).collect();
            let collected = collect(&reports, 3);
            let mut expected = Vec::new();
            for (from, to, seq) in (0..4).flat_map(|from| (0..4).flat_map(move |to| (0..3).map(move |seq| (from, to, seq)))) {
                if from != to {
                    let (_, one_way, rtt) = fates.get(&(from, to, seq)).copied().unwrap_or_default();
                    expected.push((from, to, seq, one_way, rtt));
                }
            }
            prop_assert_eq!(delays(&collected), expected);
            prop_assert_eq!(collected.duplicates + collected.backwards + collected.unexpected, 0);
        }
    }
}
