//! The simulated network: packet delays, loss and partitions.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment, Rtt, Span};
use longhaul_matrix::DelayMatrix;

use super::{JitterAndLoss, RandomStreams};
use longhaul_shaping::Impairment;

/// Minimum retransmission timeout on top of the round trip: Linux's `TCP_RTO_MIN`, which replaces
/// the variance term when round trips are steady.
const MIN_RETRANSMIT_TIMEOUT: Span = Span::from_millis(200);

/// Maximum retransmission timeout: Linux's `TCP_RTO_MAX`.
const MAX_RETRANSMIT_TIMEOUT: Span = Span::from_secs(120);

/// Number of probes per round-trip measurement.
const PROBES: usize = 5;

/// Delays between nodes, including from each node to itself.
///
/// The network holds no packets: it decides a packet's fate when that is sent, and the caller
/// schedules the arrival. A later change or partition therefore does not affect packets in flight,
/// unless the caller checks [`connects`](Self::connects) again.
#[derive(Debug, Clone)]
pub struct SimulatedNetwork {
    nodes: usize,
    /// The mean delays at the index `from * nodes + to`. Each change also updates `round_trips`.
    delays: Vec<Delay>,
    /// Precomputed round-trip times, so that a load balancer that scans all instances reads
    /// contiguous memory.
    round_trips: Vec<Rtt>,
    is_isolated: Vec<bool>,
    jitter_and_loss: JitterAndLoss,
}

/// Result of sending a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendOutcome {
    /// The packet arrives after this time.
    Takes(Span),
    Lost,
    /// The packet is dropped because the sender or the receiver is partitioned from the network.
    Cut,
}

impl SimulatedNetwork {
    /// Creates a network with the delays of `matrix`. `local` is the round trip within a node.
    pub fn new(matrix: &DelayMatrix, local: Rtt) -> Self {
        let nodes = matrix.len();
        let jitter_and_loss = JitterAndLoss::default();
        let delays = matrix.delays().to_vec();
        let round_trips = Vec::new();
        let mut network = Self {
            nodes,
            delays,
            round_trips,
            is_isolated: vec![false; nodes],
            jitter_and_loss,
        };
        let (there, _) = local.split_evenly();
        for node in 0..nodes {
            network.delays[node * nodes + node] = there;
        }
        network.update_round_trips();
        network
    }

    /// Adds jitter and loss.
    #[must_use]
    pub fn disturbed(self, jitter_and_loss: JitterAndLoss) -> Self {
        Self {
            jitter_and_loss,
            ..self
        }
    }

    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// Sends a packet from one node to another.
    #[inline]
    pub fn pass(&mut self, now: Moment, from: NodeIndex, to: NodeIndex) -> SendOutcome {
        self.send(Some(now), from, to)
    }

    #[inline]
    fn send(&mut self, time: Option<Moment>, from: NodeIndex, to: NodeIndex) -> SendOutcome {
        if !self.connects(from, to) {
            return SendOutcome::Cut;
        }
        let delay = self.delay(from, to);
        match self.jitter_and_loss.next(time, from, to, delay) {
            Some(jitter) => SendOutcome::Takes(Span::from_nanos(
                delay.as_nanos().saturating_add_signed(jitter),
            )),
            None => SendOutcome::Lost,
        }
    }

    /// Returns `true` if packets can travel from `from` to `to`. A node that is cut off reaches
    /// only itself.
    pub fn connects(&self, from: NodeIndex, to: NodeIndex) -> bool {
        from == to || !(self.is_isolated[from] || self.is_isolated[to])
    }

    /// Returns the mean delay of a path.
    pub fn delay(&self, from: NodeIndex, to: NodeIndex) -> Delay {
        self.delays[from * self.nodes + to]
    }

    /// Returns the sum of the mean delays in both directions.
    pub fn round_trip(&self, from: NodeIndex, to: NodeIndex) -> Rtt {
        self.round_trips[from * self.nodes + to]
    }

    fn update_round_trips(&mut self) {
        let nodes = self.nodes;
        let delays = &self.delays;
        self.round_trips = (0..nodes)
            .flat_map(|from| (0..nodes).map(move |to| (from, to)))
            .map(|(from, to)| delays[from * nodes + to].round_trip(delays[to * nodes + from]))
            .collect();
    }

    /// Measures a round trip as the median of five probes, ignoring lost ones. Returns `None` if
    /// all are lost.
    pub fn measure(&mut self, from: NodeIndex, to: NodeIndex) -> Option<Rtt> {
        if self.jitter_and_loss.spare(from, to) && self.jitter_and_loss.spare(to, from) {
            return self.connects(from, to).then(|| self.round_trip(from, to));
        }
        let mut back: Vec<Rtt> = (0..PROBES).filter_map(|_| self.probe(from, to)).collect();
        back.sort_unstable();
        back.get(back.len() / 2).copied()
    }

    fn probe(&mut self, from: NodeIndex, to: NodeIndex) -> Option<Rtt> {
        match (self.send(None, from, to), self.send(None, to, from)) {
            (SendOutcome::Takes(there), SendOutcome::Takes(back)) => {
                Some(Rtt::from_nanos((there + back).as_nanos()))
            }
            _ => None,
        }
    }

    /// Returns the retransmission timeout after a packet's `losses`th loss, as in Linux TCP: the
    /// round trip plus 200 ms, doubled each time.
    pub fn retransmit_after(&self, from: NodeIndex, to: NodeIndex, losses: u32) -> Span {
        let first = (Span::from(self.round_trip(from, to)) + MIN_RETRANSMIT_TIMEOUT).as_nanos();
        let factor = 1u64
            .checked_shl(losses.saturating_sub(1))
            .unwrap_or(u64::MAX);
        Span::from_nanos(first.saturating_mul(factor)).min(MAX_RETRANSMIT_TIMEOUT)
    }

    /// Replaces the delays with those of a matrix for the same nodes.
    pub fn change(&mut self, matrix: &DelayMatrix) {
        for (from, to) in matrix.paths() {
            self.delays[from * self.nodes + to] = matrix.delay(from, to);
        }
        self.update_round_trips();
    }

    /// Changes a path's delay, jitter and loss. Its random draws come from `streams`.
    pub fn set_path(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        impairment: &Impairment,
        streams: RandomStreams,
    ) {
        let nodes = self.nodes;
        self.jitter_and_loss
            .set(nodes, (from, to), impairment, streams);
        self.delays[from * nodes + to] = impairment.delay;
        let round_trip = impairment.delay.round_trip(self.delays[to * nodes + from]);
        self.round_trips[from * nodes + to] = round_trip;
        self.round_trips[to * nodes + from] = round_trip;
    }

    /// Cuts a node off from all others, or reconnects it.
    pub fn cut(&mut self, node: NodeIndex, apart: bool) {
        self.is_isolated[node] = apart;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::RandomStreams;
    use longhaul_formats::{ReadOptions, parse};
    use longhaul_shaping::{CorrelatedProbability, Impairment, Jitter, LossModel};

    fn network() -> SimulatedNetwork {
        let matrix = parse("m.csv", b"0,10\n20,0\n", ReadOptions::default()).unwrap();
        SimulatedNetwork::new(&matrix, Rtt::from_micros(500))
    }

    #[test]
    fn delays_follow_matrix() {
        let mut network = network();
        assert_eq!(
            network.send(None, 0, 1),
            SendOutcome::Takes(Span::from_millis(10))
        );
        assert_eq!(
            network.send(None, 1, 0),
            SendOutcome::Takes(Span::from_millis(20))
        );
        assert_eq!(
            network.send(None, 1, 1),
            SendOutcome::Takes(Span::from_micros(250))
        );
        assert_eq!(network.measure(0, 1), Some(Rtt::from_millis(30)));
        let other = parse("m.csv", b"0,3\n4,0\n", ReadOptions::default()).unwrap();
        network.change(&other);
        assert_eq!(
            (network.send(None, 1, 0), network.measure(0, 1)),
            (
                SendOutcome::Takes(Span::from_millis(4)),
                Some(Rtt::from_millis(7))
            )
        );
        assert_eq!(
            network.round_trip(1, 1),
            Rtt::from_micros(500),
            "a node stays as far from itself as it was"
        );
        network.cut(1, true);
        assert_eq!(
            (network.send(None, 0, 1), network.measure(1, 0)),
            (SendOutcome::Cut, None)
        );
        assert!(network.connects(1, 1) && !network.connects(0, 1));
    }

    #[test]
    fn retransmit_timeout_doubles() {
        let network = network();
        let waited: Vec<u64> = (1..=4)
            .map(|losses| network.retransmit_after(0, 1, losses).as_nanos() / 1_000_000)
            .collect();
        assert_eq!(waited, [230, 460, 920, 1840]);
        assert_eq!(network.retransmit_after(0, 1, 200), MAX_RETRANSMIT_TIMEOUT);
    }

    fn random_loss(percent: &str) -> LossModel {
        LossModel::Random(CorrelatedProbability::new(percent.parse().unwrap()))
    }

    #[test]
    fn applies_jitter_and_loss() {
        let jitter = Jitter {
            span: Span::from_millis(5),
            ..Jitter::default()
        };
        let path = move |from: NodeIndex, _: NodeIndex| {
            let loss = if from == 0 {
                LossModel::None
            } else {
                random_loss("100%")
            };
            Impairment::delay(Delay::from_millis(10))
                .with_jitter(jitter.clone())
                .with_loss(loss)
        };
        let mut network = network().disturbed(JitterAndLoss::new(2, path, RandomStreams::new(1)));
        let outcomes: Vec<SendOutcome> = (0..1_000).map(|_| network.send(None, 0, 1)).collect();
        let bounds = Span::from_millis(5)..=Span::from_millis(15);
        assert!(
            outcomes.iter().all(
                |passage| matches!(passage, SendOutcome::Takes(span) if bounds.contains(span))
            ),
            "{outcomes:?}"
        );
        assert!(outcomes.iter().any(|passage| *passage != outcomes[0]));
        assert_eq!(
            (network.send(None, 1, 0), network.measure(0, 1)),
            (SendOutcome::Lost, None)
        );
    }

    #[test]
    fn jitter_keeps_the_order_unless_it_is_independent() {
        for (keep_order, is_sorted) in [(None, true), (Some(false), false)] {
            let mut path = Impairment::delay(Delay::from_millis(10)).with_kept_order(keep_order);
            path.jitter.span = Span::from_millis(5);
            let paths = JitterAndLoss::new(2, |_, _| path.clone(), RandomStreams::new(1));
            let mut network = network().disturbed(paths);
            let (mut arrivals, mut total) = (Vec::new(), 0.0);
            for sent in (0..20_000).map(|millis| Moment::START + Span::from_millis(millis)) {
                let SendOutcome::Takes(delay) = network.pass(sent, 0, 1) else {
                    panic!("a packet is lost");
                };
                arrivals.push(sent + delay);
                total += delay.as_millis_f64();
            }
            assert_eq!(arrivals.is_sorted(), is_sorted);
            assert!((total / 20_000.0 - 10.0).abs() < 0.25, "{total}");
        }
    }
}
