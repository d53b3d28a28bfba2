//! A fake [`Prober`] that reports exactly the delays of a matrix.

use std::collections::BTreeSet;

use longhaul_core::topology::NodeIndex;
use longhaul_matrix::DelayMatrix;

use super::probe::{
    ProbeError, ProbeReport, ProbeRequest, Prober, ReceivedProbe, SendLateness, SentProbe,
};
use super::probe_schedule::{ProbeSequenceNumber, ScheduledProbe};

/// A prober without a network, for tests of higher layers.
#[derive(Debug, Clone)]
pub(crate) struct FakeProber {
    pub(crate) delays: DelayMatrix,
    /// Probes that are lost, as (sender, receiver, sequence number).
    pub(crate) lost: BTreeSet<(NodeIndex, NodeIndex, u32)>,
}

impl FakeProber {
    pub(crate) fn new(delays: DelayMatrix) -> Self {
        Self {
            delays,
            lost: BTreeSet::new(),
        }
    }

    fn counted<'a>(
        &'a self,
        order: &'a ProbeRequest,
        from: NodeIndex,
    ) -> impl Iterator<Item = (NodeIndex, u32, u64, bool)> + 'a {
        order
            .plan()
            .slots_of(from)
            .filter_map(move |ScheduledProbe { at, peer, seq }| {
                let ProbeSequenceNumber::Probe(seq) = seq else {
                    return None;
                };
                Some((
                    peer,
                    seq,
                    order.start_realtime_ns + at.as_nanos(),
                    !self.lost.contains(&(from, peer, seq)),
                ))
            })
    }
}

impl Prober for FakeProber {
    fn run(&mut self, order: &ProbeRequest) -> Result<ProbeReport, ProbeError> {
        let me = order.me;
        let nodes = order.addresses.len();
        if me >= nodes || nodes != self.delays.len() {
            return Err(ProbeError::UnknownNode { me, nodes });
        }
        let mut sent: Vec<SentProbe> = self
            .counted(order, me)
            .map(|(to, seq, tx_ns, arrives)| SentProbe {
                to,
                seq,
                tx_ns,
                rx_ns: arrives.then(|| tx_ns + self.delays.round_trip(me, to).as_nanos()),
            })
            .collect();
        sent.sort_unstable_by_key(|probe| (probe.to, probe.seq));
        let mut received = Vec::new();
        for from in (0..nodes).filter(|from| *from != me) {
            let arriving = self
                .counted(order, from)
                .filter(|(to, _, _, arrives)| *to == me && *arrives);
            received.extend(arriving.map(|(_, seq, tx_ns, _)| ReceivedProbe {
                from,
                seq,
                rx_ns: tx_ns + self.delays.delay(from, me).as_nanos(),
            }));
        }
        received.sort_unstable_by_key(|probe| probe.rx_ns);
        Ok(ProbeReport {
            lateness: (!sent.is_empty()).then(SendLateness::default),
            sent,
            received,
            ..ProbeReport::default()
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::probe_schedule::ProbePattern;
    use super::*;
    use crate::fixtures::matrix;
    use crate::{Tolerance, Verdict, collect, compare};
    use longhaul_core::units::Span;

    #[test]
    fn fake_prober_reports_intended_delays() {
        for nodes in [2, 5, 8] {
            let delays = matrix(nodes, |from, to| (from * nodes + to) as u64 * 1_000_000);
            let mut prober = FakeProber::new(delays.clone());
            prober.lost.insert((1, 0, 2));
            let order = |me| ProbeRequest {
                run: 1,
                me,
                addresses: vec![std::net::Ipv4Addr::LOCALHOST.into(); nodes],
                probes: 3,
                warm_up: 1,
                interval: Span::from_millis(10),
                pattern: ProbePattern::Rounds,
                start_realtime_ns: 5,
                grace: Span::from_millis(100),
            };
            let reports: Vec<_> = (0..nodes).map(|me| prober.run(&order(me)).ok()).collect();
            let collected = collect(&reports, 3);
            assert_eq!(
                collected.duplicates + collected.backwards + collected.unexpected,
                0
            );
            let exact = Tolerance {
                relative: 0.0,
                absolute: Span::ZERO,
            };
            let comparison = compare(&delays, &collected.samples, exact);
            assert_eq!(comparison.verdict, Verdict::Pass);
            assert_eq!(comparison.error.unwrap().max, Span::ZERO);
            let found = (comparison.sent, comparison.lost);
            assert_eq!(found, ((nodes * (nodes - 1) * 3) as u64, 1));
        }
    }
}
