//! Converts the paths of a topology into an [`IntendedNetwork`].

use std::collections::BTreeMap;

use super::{ImpairmentFileErrorKind, IntendedNetwork, with_delay};
use longhaul_core::units::{Probability, Span};
use longhaul_formats::topology::{JitterShape, LinkEffects, TopologyPaths};
use longhaul_shaping::{
    CorrelatedProbability, Distribution, Impairment, Jitter, LossModel, PathImpairments,
};

impl IntendedNetwork {
    /// Builds the network from the paths of a topology.
    pub fn from_topology(topology: TopologyPaths) -> Result<Self, ImpairmentFileErrorKind> {
        let TopologyPaths {
            matrix,
            effects,
            jitter,
        } = topology;
        let mut paths = BTreeMap::new();
        for (from, to) in matrix.paths() {
            let effects = effects[from * matrix.len() + to];
            let impairment = impairment(effects, jitter);
            if impairment != Impairment::delay(effects.delay) {
                let checked = with_delay(impairment, &matrix, (from, to))?;
                paths.insert((from, to), PathImpairments::all(checked));
            }
        }
        Ok(Self {
            paths,
            ..Self::plain(matrix)
        })
    }
}

pub(super) fn impairment(effects: LinkEffects, jitter: JitterShape) -> Impairment {
    let distribution = match jitter {
        JitterShape::Normal if effects.jitter != Span::ZERO => Distribution::Normal,
        _ => Distribution::default(),
    };
    Impairment::delay(effects.delay)
        .with_jitter(Jitter {
            span: effects.jitter,
            distribution,
            ..Jitter::default()
        })
        // The source tools give their jitter to netem.
        .with_kept_order((effects.jitter != Span::ZERO).then_some(false))
        .with_loss(match effects.loss {
            Probability::ZERO => LossModel::None,
            loss => LossModel::Random(CorrelatedProbability::new(loss)),
        })
        .with_corrupt(CorrelatedProbability::new(effects.corrupt))
        .with_rate(effects.rate)
}
