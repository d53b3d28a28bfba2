//! [`JitterAndLoss`]: jitter and loss on the paths of a simulation.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_shaping::{
    CorrelatedProbability, Impairment, ImpairmentField, JitterWander, NetemOptions,
    PathRandomState, ReorderSettings,
};

use super::RandomStreams;

/// The paths' impairments other than delay, with their random state. Only jitter and loss are
/// simulated.
#[derive(Debug, Clone, Default)]
pub struct JitterAndLoss {
    nodes: usize,
    kinds: Vec<(Impairment, NetemOptions)>,
    /// For each path, its index into `kinds`, or `None` if it has no jitter or loss.
    paths: Vec<Option<usize>>,
    streams: Option<RandomStreams>,
    /// Random state of each path, created at its first packet.
    rngs: Vec<Option<Box<PathState>>>,
}

#[derive(Debug, Clone)]
struct PathState {
    random: PathRandomState,
    wander: JitterWander,
}

impl JitterAndLoss {
    /// Creates the jitter and loss state for `nodes` nodes; `path` returns each path's impairment.
    /// Each path gets its own random stream from `streams`, as seeds in impairments only apply to
    /// real networks.
    pub fn new(
        nodes: usize,
        path: impl Fn(NodeIndex, NodeIndex) -> Impairment,
        streams: RandomStreams,
    ) -> Self {
        let mut known = BTreeMap::new();
        let mut kinds = Vec::new();
        let paths: Vec<Option<usize>> = (0..nodes * nodes)
            .map(|index| {
                let from = index / nodes;
                let to = index % nodes;
                let kind = beyond_delay(&path(from, to));
                if from == to || kind.is_nothing() {
                    return None;
                }
                let number = known.entry(kind.clone()).or_insert_with(|| {
                    kinds.push((kind.clone(), kind.netem()));
                    kinds.len() - 1
                });
                Some(*number)
            })
            .collect();
        let rngs = vec![None; paths.len()];
        Self {
            nodes,
            kinds,
            paths,
            streams: Some(streams),
            rngs,
        }
    }

    /// Changes the jitter and loss of a path; `nodes` is the number of nodes.
    pub fn set(
        &mut self,
        nodes: usize,
        (from, to): (NodeIndex, NodeIndex),
        impairment: &Impairment,
        streams: RandomStreams,
    ) {
        if self.paths.is_empty() {
            self.nodes = nodes;
            self.paths = vec![None; nodes * nodes];
            self.rngs = vec![None; nodes * nodes];
        }
        self.streams.get_or_insert(streams);
        let index = from * nodes + to;
        let kind = beyond_delay(impairment);
        if kind.is_nothing() {
            self.paths[index] = None;
            return;
        }
        let netem = kind.netem();
        if let Some(mut state) = self.rngs[index].take() {
            state.random = state.random.turned_to(&netem);
            state.wander.update(&kind.jitter);
            self.rngs[index] = Some(state);
        }
        let known = self.kinds.iter().position(|(known, _)| *known == kind);
        self.paths[index] = Some(known.unwrap_or_else(|| {
            self.kinds.push((kind, netem));
            self.kinds.len() - 1
        }));
    }

    /// Returns `true` if a path has neither jitter nor loss.
    pub fn spare(&self, from: NodeIndex, to: NodeIndex) -> bool {
        self.kind(from, to).is_none()
    }

    fn kind(&self, from: NodeIndex, to: NodeIndex) -> Option<usize> {
        self.paths.get(from * self.nodes + to).copied().flatten()
    }

    /// Draws the next packet's deviation from the path's `delay` in nanoseconds, or `None` if it is
    /// lost. A packet without a `time` is independent of all others. Undisturbed paths consume no
    /// random numbers.
    pub fn next(
        &mut self,
        time: Option<Moment>,
        from: NodeIndex,
        to: NodeIndex,
        delay: Delay,
    ) -> Option<i64> {
        let (Some(kind), Some(streams)) = (self.kind(from, to), self.streams) else {
            return Some(0);
        };
        let (path, netem) = &self.kinds[kind];
        let index = from * self.nodes + to;
        let state = self.rngs[index].get_or_insert_with(|| {
            Box::new(PathState {
                random: PathRandomState::new(netem, streams.stream("path", index as u64)),
                wander: JitterWander::new(&path.jitter),
            })
        });
        if state.random.loses(netem) {
            return None;
        }
        if path.jitter.span == Span::ZERO {
            return Some(0);
        }
        let draw = state.random.draw_jitter();
        Some(match time.filter(|_| path.wanders()) {
            Some(time) => state.wander.offset(delay, time.as_nanos(), draw),
            None => path.jitter.offset(draw),
        })
    }

    /// Returns the first part of an impairment that the simulator does not support, if any.
    pub fn beyond(impairment: &Impairment) -> Option<ImpairmentField> {
        let impairment = impairment.collapsed();
        [
            (
                impairment.rate.is_some() || impairment.uplink.is_some(),
                ImpairmentField::Rate,
            ),
            (
                impairment.duplicate != CorrelatedProbability::default(),
                ImpairmentField::Duplicate,
            ),
            (
                impairment.corrupt != CorrelatedProbability::default(),
                ImpairmentField::Corrupt,
            ),
            (
                impairment
                    .reorder
                    .is_some_and(|ReorderSettings { gap, .. }| gap > 0),
                ImpairmentField::Reorder,
            ),
        ]
        .into_iter()
        .find(|(is_set, _)| *is_set)
        .map(|(_, aspect)| aspect)
    }
}

/// Extracts the jitter and loss of an impairment; [`SimulatedNetwork`](super::SimulatedNetwork)
/// handles the delay.
fn beyond_delay(impairment: &Impairment) -> Impairment {
    let impairment = impairment.collapsed();
    Impairment::default()
        .with_jitter(impairment.jitter)
        .with_kept_order(impairment.keep_order.filter(|keeps| !keeps))
        .with_loss(impairment.loss)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Probability;
    use longhaul_shaping::{Distribution, Jitter, LossModel};

    fn jittery() -> Impairment {
        let jitter = Jitter {
            span: Span::from_millis(2),
            distribution: Distribution::Normal,
            ..Jitter::default()
        };
        let loss = LossModel::Random(CorrelatedProbability::new(
            "10%".parse::<Probability>().unwrap(),
        ));
        Impairment::delay(Delay::from_millis(10))
            .with_jitter(jitter)
            .with_loss(loss)
    }

    fn drawn(
        jitter_and_loss: &mut JitterAndLoss,
        path: (NodeIndex, NodeIndex),
        count: usize,
    ) -> Vec<Option<i64>> {
        (0..count)
            .map(|_| jitter_and_loss.next(None, path.0, path.1, Delay::ZERO))
            .collect()
    }

    fn seeded(seed: u64) -> JitterAndLoss {
        JitterAndLoss::new(3, |_, _| jittery(), RandomStreams::new(seed))
    }

    #[test]
    fn paths_have_independent_seeded_streams() {
        let mut original = seeded(1);
        let mut again = seeded(1);
        let mut other = seeded(2);
        // Drawing from another path's stream does not affect this path.
        drawn(&mut again, (1, 0), 77);
        let first = drawn(&mut original, (0, 1), 100);
        assert_eq!(first, drawn(&mut again, (0, 1), 100));
        assert_ne!(first, drawn(&mut original, (0, 2), 100));
        assert_ne!(first, drawn(&mut other, (0, 1), 100));
        assert_eq!(
            drawn(&mut original, (1, 1), 3),
            [Some(0); 3],
            "a node is not away from itself"
        );
    }

    #[test]
    fn loss_and_jitter_match_settings() {
        let mut jitter_and_loss = JitterAndLoss::new(2, |_, _| jittery(), RandomStreams::new(7));
        let all = drawn(&mut jitter_and_loss, (0, 1), 100_000);
        let there: Vec<f64> = all.iter().flatten().map(|ns| *ns as f64 / 1e6).collect();
        // The tolerance of 0.5 % is five standard deviations of a binomial proportion.
        assert!(
            (there.len() as f64 / 100_000.0 - 0.9).abs() < 0.005,
            "{}",
            there.len()
        );
        let mean = there.iter().sum::<f64>() / there.len() as f64;
        let deviation =
            (there.iter().map(|ms| (ms - mean).powi(2)).sum::<f64>() / there.len() as f64).sqrt();
        assert!(
            mean.abs() < 0.05 && (deviation - 2.0).abs() < 0.05,
            "{mean} {deviation}"
        );
    }

    #[test]
    fn undisturbed_paths_use_no_random_numbers() {
        let quiet = |from, _| {
            if from == 0 {
                jittery()
            } else {
                Impairment::delay(Delay::from_millis(10))
            }
        };
        let mut jitter_and_loss = JitterAndLoss::new(2, quiet, RandomStreams::new(7));
        assert_eq!(drawn(&mut jitter_and_loss, (1, 0), 50), vec![Some(0); 50]);
        assert!(jitter_and_loss.rngs[2].is_none());
        assert_eq!(
            JitterAndLoss::default().next(None, 0, 1, Delay::ZERO),
            Some(0)
        );
    }

    #[test]
    fn unsupported_impairments_are_reported() {
        assert_eq!(JitterAndLoss::beyond(&jittery()), None);
        let probability = CorrelatedProbability::new("1%".parse().unwrap());
        let reorder = Some(ReorderSettings {
            share: probability,
            gap: 1,
        });
        for (asked, aspect) in [
            (
                jittery().with_rate(Some("1mbit".parse().unwrap())),
                ImpairmentField::Rate,
            ),
            (
                jittery().with_duplicate(probability),
                ImpairmentField::Duplicate,
            ),
            (
                jittery().with_corrupt(probability),
                ImpairmentField::Corrupt,
            ),
            (jittery().with_reorder(reorder), ImpairmentField::Reorder),
        ] {
            assert_eq!(JitterAndLoss::beyond(&asked), Some(aspect));
        }
    }
}
