//! Computes the expected results of a measurement on impaired paths, and checks the actual results
//! against them.

use std::collections::{BTreeMap, BTreeSet};

use super::confidence_notes::bounds_notes;
use super::verification_coverage::{
    NetworkProperty, PropertyOwner, UnverifiedProperty, VerificationCoverage,
};
use longhaul_core::message::{self, Message};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{
    ComparisonBasis, DelayComparison, ImpairmentCheck, LinkVerdict, MissingNodes, NodeClocks,
    PathExpectation, ProbeSample, ProbedPath, Tolerance, Verdict, beyond, compare_expected,
    probe_length,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{
    ExpectedStats, FractionRange, Impairment, NetworkImpairments, PathImpairments,
};
use longhaul_testbed::phrases::pluralize;
use longhaul_testbed::{MeasureOptions, MeasurementData};

/// The largest MTU that the check of large packets fills.
const MAX_CHECKED_MTU: u32 = 9_000;

#[derive(Debug, Default)]
pub struct ExpectedResults {
    /// Paths with impairments other than delay, or whose delay differs from the matrix.
    impaired: BTreeMap<(NodeIndex, NodeIndex), Impairment>,
    beyond: BTreeMap<(NodeIndex, NodeIndex), ExpectedStats>,
    /// Number of paths whose rate limit is so low that probes queue behind each other.
    crowded: usize,
    /// Paths whose probes wait for a delivery time or for the end of an outage.
    stalled: BTreeSet<(NodeIndex, NodeIndex)>,
    network: NetworkImpairments,
    pub(super) coverage: VerificationCoverage,
    ipv6: bool,
    /// Planned time to probe each path once.
    each_probe: Span,
    /// True if each path's median delay without impairments is subtracted from its samples.
    subtracted: bool,
}

impl ExpectedResults {
    /// Creates the expected results of a measurement. `pings` returns the impairment that probes
    /// experience on a path.
    pub fn new(
        matrix: &DelayMatrix,
        pings: impl Fn(NodeIndex, NodeIndex) -> Impairment,
        probes: MeasureOptions,
    ) -> Self {
        let nodes = matrix.len();
        let mut network = NetworkImpairments {
            paths: vec![PathImpairments::default(); nodes * nodes],
            ..NetworkImpairments::default()
        };
        for (from, to) in matrix.paths() {
            network.paths[from * nodes + to].all = pings(from, to);
        }
        Self::from_network(matrix, network, probes)
    }

    /// Creates the expected results for everything that a file asks for.
    pub(crate) fn from_intended(intended: &IntendedNetwork, probes: MeasureOptions) -> Self {
        let matrix = intended.matrix();
        let mut all = Self::from_network(matrix, intended.to_network(), probes);
        if intended.mtu().is_some() {
            all.coverage.ask_nodes(NetworkProperty::Mtu, matrix.len());
        }
        if !intended.tcp().is_empty() {
            all.coverage.ask_nodes(NetworkProperty::Tcp, matrix.len());
        }
        all
    }

    pub(crate) fn from_network(
        matrix: &DelayMatrix,
        network: NetworkImpairments,
        probes: MeasureOptions,
    ) -> Self {
        let length = probe_length(probes.ipv6);
        let mut all = Self {
            ipv6: probes.ipv6,
            each_probe: probes.each_probe(matrix.len()),
            ..Self::default()
        };
        for path in matrix.paths() {
            let route = ProbedPath::from_network(&network, path.0, path.1);
            if route.stalls() {
                all.stalled.insert(path);
                continue;
            }
            let impairment = route.impairment();
            let is_plain = !impairment.has_memory() && impairment.uplink.is_none();
            if is_plain && impairment.delay == matrix.delay(path.0, path.1) {
                continue;
            }

            all.impaired.insert(path, impairment.clone());
            all.beyond.insert(path, impairment.expected(length));
            all.crowded += usize::from(route.is_saturated(probes.interval, 1, probes.ipv6));
        }
        all.coverage.ask_network(&network);
        all.coverage
            .ask_paths(NetworkProperty::QueuedDelay, all.stalled.iter().copied());
        all.network = network;
        all
    }

    /// Declares that each path's median delay without impairments is subtracted from its samples.
    #[must_use]
    pub fn with_subtracted_base(mut self) -> Self {
        self.subtracted = true;
        self
    }

    pub const fn has_subtracted_base(&self) -> bool {
        self.subtracted
    }

    /// Checks `samples`, from which the baseline delay may have been subtracted, against the
    /// expected results. `late` holds the number of packets that each node's delay line sent late
    /// during the measurement.
    pub fn judge(
        &self,
        matrix: &DelayMatrix,
        samples: &[ProbeSample],
        measurement: &MeasurementData,
        late: &[u64],
        tolerance: Tolerance,
    ) -> (DelayComparison, ImpairmentCheck) {
        // If the base is subtracted, each sample is the difference of two measurements, so a
        // remaining delay within the tolerance may be noise.
        let noise = self.subtracted.then_some(tolerance.absolute);
        let expected = |from, to| {
            let mut expected = match self.impaired.get(&(from, to)) {
                Some(impairment) => PathExpectation::impaired(impairment, self.ipv6),
                None => PathExpectation::constant(matrix.delay(from, to)),
            };
            expected.noise = noise.unwrap_or_default();
            expected
        };
        let mut comparison =
            compare_expected(&measurement.clocks, matrix, expected, samples, tolerance)
                .with_late_packets(late);
        comparison.each_probe = self.each_probe;
        comparison.latest = measurement.latest(|lateness| lateness.max);
        let missing = MissingNodes::new(measurement.missing.clone());
        let mut losing = BTreeSet::new();
        let mut judged = BTreeMap::new();
        for (path, expected) in &self.beyond {
            // Missing nodes and socket overflows give no evidence on losses and duplicates.
            if measurement.collected.unread.contains(path) {
                losing.extend((expected.lost.most > 0.0).then_some(*path));
            } else if !missing.concerns(path.0, path.1) && !measurement.apart.contains(path) {
                judged.insert(*path, observable(&measurement.clocks, *path, *expected));
            }
        }
        add_lost_replies(&mut judged, &measurement.targets());
        let mut stalled = self.stalled.clone();
        if measurement.clocks.basis() == ComparisonBasis::RoundTrip {
            stalled.extend(self.stalled.iter().map(|(from, to)| (*to, *from)));
        }
        comparison = comparison.with_unread(&losing).without_paths(&stalled);
        comparison = comparison
            .without_senders(&measurement.targets())
            .without_paths(&measurement.apart)
            .without(missing);
        let check = beyond(&judged, samples, &measurement.collected.copies);
        if check.verdict() == Verdict::Fail {
            comparison.verdict = Verdict::Fail;
        }
        (comparison, check)
    }

    /// Declares that the nodes are a lab that was started for `intended`. Its TCP settings were
    /// read back then, and its large packets have the size of the file's MTU.
    pub fn confirm_lab(&mut self, intended: &IntendedNetwork, check: &ImpairmentCheck) {
        self.coverage.cover_all(NetworkProperty::Tcp);
        if intended
            .mtu()
            .is_some_and(|mtu| mtu.bytes() <= MAX_CHECKED_MTU)
        {
            for path in check.large.iter().filter(|path| path.problems.is_empty()) {
                self.coverage
                    .cover(NetworkProperty::Mtu, PropertyOwner::Node(path.from));
            }
        }
    }

    /// Records which shared links have been judged.
    pub(crate) fn cover_links(&mut self, verdicts: &[LinkVerdict]) {
        self.coverage.cover_links(&self.network, verdicts);
    }

    /// Returns the properties that the network asks for and these results do not cover.
    pub fn unjudged(
        &self,
        comparison: &DelayComparison,
        check: &ImpairmentCheck,
    ) -> Vec<UnverifiedProperty> {
        let mut coverage = self.coverage_after(check);
        coverage.ask_cut_delays(comparison);
        coverage.unverified()
    }

    pub(crate) fn coverage_after(&self, check: &ImpairmentCheck) -> VerificationCoverage {
        let mut coverage = self.coverage.clone();
        let skipped = check.large.iter().filter(|path| !path.tried);
        coverage.ask_paths(
            NetworkProperty::LargePackets,
            skipped.map(|path| (path.from, path.to)),
        );
        coverage.cover_probed(&self.network, check);
        coverage.cover_rates(&self.network, &check.rates);
        coverage
    }

    /// Returns notes on the path properties that were not verified, and caveats on the measured
    /// values.
    pub fn notes(&self, comparison: &DelayComparison, check: &ImpairmentCheck) -> Vec<String> {
        let mut notes = Vec::from_iter(UnverifiedProperty::line(&self.unjudged(comparison, check)));
        notes.extend(lost_as_intended_note(comparison.lost_as_intended()));
        notes.extend(self.caveats(comparison, check));
        message::texts(notes)
    }

    /// Returns the [`Self::notes`] with their roles, except those that only say that paths are cut.
    pub fn messages(&self, comparison: &DelayComparison, check: &ImpairmentCheck) -> Vec<Message> {
        let unjudged = UnverifiedProperty::line(&self.coverage_after(check).unverified());
        unjudged
            .into_iter()
            .chain(self.caveats(comparison, check))
            .collect()
    }

    /// Returns `true` if `check` covers all that the network asks for besides delays.
    pub fn is_covered_by(&self, check: &ImpairmentCheck) -> bool {
        self.coverage_after(check).unverified().is_empty()
    }

    fn caveats(&self, comparison: &DelayComparison, check: &ImpairmentCheck) -> Vec<Message> {
        let shifted = comparison
            .paths
            .iter()
            .filter(|path| path.intended != path.intended_median)
            .count() as u64;
        let has_large_shift = comparison.paths.iter().any(|path| {
            let shift = path
                .intended
                .as_nanos()
                .abs_diff(path.intended_median.as_nanos());
            !comparison
                .tolerance
                .allows(path.intended, Span::from_nanos(shift))
        });
        // The sampling errors of the medians that exceed the tolerance.
        let tolerance = &comparison.tolerance;
        let wide: Vec<_> = comparison
            .paths
            .iter()
            .filter_map(|path| {
                let chance = path.chance.0.max(path.chance.1);
                (!tolerance.allows(path.intended_median, chance)).then_some(chance)
            })
            .collect();

        let bounds = bounds_notes(&self.beyond, check);
        let mut notes: Vec<_> = bounds.into_iter().map(Message::into_detail).collect();
        if shifted > 0 {
            let what = "paths are judged against the expected median";
            let paths = pluralize(shifted, what);
            let note = Message::note(format!("{paths}, which differs from the configured delay"));
            // Without the note, the grid would then contradict a passing verdict.
            notes.push(if has_large_shift {
                note
            } else {
                note.into_context()
            });
        }
        if let Some(widest) = wide.iter().max() {
            let paths = pluralize(wide.len() as u64, "paths with jitter");
            let widest = Span::from_micros(widest.as_nanos() / 1_000);
            notes.push(Message::warning(format!(
                "{paths}: the verdict allows up to {widest} of sampling error in the median \
                 delay; raise --probes to reduce it"
            )));
        }
        notes.extend(self.crowding());
        notes
    }

    /// Returns a note if probes delay each other on paths with low rates.
    pub fn crowding(&self) -> Option<Message> {
        (self.crowded > 0).then(|| {
            let paths = pluralize(self.crowded as u64, "paths");
            Message::warning(format!(
                "on {paths} probes queue up because the rate limit is too low for them; \
                 raise --interval (twice the interval takes about twice as long)"
            ))
        })
    }
}

/// Returns a note that the delay could not be verified on `paths` paths, because all their probes
/// were lost as configured.
pub fn lost_as_intended_note(paths: usize) -> Option<Message> {
    (paths > 0).then(|| {
        let paths = pluralize(paths as u64, "paths");
        Message::note(format!(
            "all probes of {paths} were lost, as intended, so the delay cannot be measured"
        ))
    })
}

/// Adds the loss of the return path to the paths toward nodes without an agent, where a lost reply
/// cannot be told from a lost probe.
fn add_lost_replies(
    judged: &mut BTreeMap<(NodeIndex, NodeIndex), ExpectedStats>,
    addresses: &BTreeSet<NodeIndex>,
) {
    let returns: Vec<_> = judged
        .iter()
        .filter(|((from, _), _)| addresses.contains(from))
        .map(|((from, to), back)| ((*to, *from), back.lost))
        .collect();
    for (path, back) in returns {
        let lost = &mut judged
            .entry(path)
            .or_insert_with(|| Impairment::default().expected(0))
            .lost;
        lost.least += (1.0 - lost.least) * back.least;
        lost.most += (1.0 - lost.most) * back.most;
        lost.inflation = lost.inflation.max(back.inflation);
    }
}

/// Removes the expected reordering ratio if the clocks are too uncertain to detect reordered
/// packets.
fn observable(
    clocks: &NodeClocks,
    (from, to): (NodeIndex, NodeIndex),
    expected: ExpectedStats,
) -> ExpectedStats {
    // A reordered packet is recognised by its short one-way delay, which a clock error can mimic.
    let is_known = clocks
        .bound(from, to)
        .is_some_and(|bound| 2 * bound.as_nanos() < expected.held_from.as_nanos());
    if clocks.basis() == ComparisonBasis::OneWay || is_known {
        expected
    } else {
        ExpectedStats {
            ahead: FractionRange::default(),
            ..expected
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Delay;
    use longhaul_measure::ProbeReport;
    use longhaul_shaping::{Distribution, Jitter};

    #[test]
    fn notes_mention_sampling_error() {
        let names = vec![NodeName::numbered(1), NodeName::numbered(2)];
        let delay = Delay::from_millis(50);
        let matrix = DelayMatrix::new(names, vec![Delay::ZERO, delay, delay, Delay::ZERO]).unwrap();
        let jitter = Jitter {
            span: Span::from_millis(10),
            distribution: Distribution::Pareto,
            ..Jitter::default()
        };
        let impairment = Impairment::delay(delay)
            .with_jitter(jitter)
            .with_rate(Some("100kbit".parse().unwrap()));
        let notes = |count| {
            let probes = MeasureOptions {
                interval: Span::from_millis(8),
                ..MeasureOptions::default()
            };
            let expected = ExpectedResults::new(&matrix, |_, _| impairment.clone(), probes);
            let nothing = crate::fixtures::measurement(ProbeReport::default());
            let tolerance = Tolerance {
                relative: 0.05,
                absolute: Span::from_millis(1),
            };
            let samples: Vec<ProbeSample> = (0..2)
                .flat_map(|from| (0..count).map(move |seq| (from, seq)))
                .map(|(from, seq)| ProbeSample {
                    from,
                    to: 1 - from,
                    seq,
                    sent_ns: u64::from(seq) * 1_000_000_000,
                    one_way: Some(delay),
                    rtt: None,
                })
                .collect();
            let (comparison, check) = expected.judge(&matrix, &samples, &nothing, &[], tolerance);
            expected.notes(&comparison, &check)
        };
        assert!(
            notes(10)
                .iter()
                .any(|note| note
                    .starts_with("warning: 2 paths with jitter: the verdict allows up to")),
            "{:?}",
            notes(10)
        );
        assert_eq!(
            notes(10_000),
            [
                "not judged: rate on 2 paths, distribution of jitter on 2 paths",
                "note: 2 paths are judged against the expected median, which differs from the configured delay",
                "warning: on 2 paths probes queue up because the rate limit is too low for them; raise --interval (twice the interval takes about twice as long)",
            ]
        );
    }
}
