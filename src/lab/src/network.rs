//! The intended state of a lab's network: its impairments and partitions.

use std::collections::BTreeSet;

use crate::Error;
use longhaul_core::topology::NodeIndex;
use longhaul_core::yaml::Spot;
use longhaul_formats::read_bytes;
use longhaul_network::intended::{Intended, IntendedError, PathRule};

#[derive(Debug, Clone)]
pub(crate) struct Network {
    initial: Intended,
    /// The configured impairments, kept separately from the partitions so that healing restores
    /// them.
    impaired: Intended,
    cuts: BTreeSet<(NodeIndex, NodeIndex)>,
}

impl Network {
    pub(crate) fn new(initial: Intended) -> Self {
        Self {
            impaired: initial.clone(),
            initial,
            cuts: BTreeSet::new(),
        }
    }

    pub(crate) fn impair(&mut self, rule: &PathRule) -> Result<(), Error> {
        apply_rule(&mut self.impaired, rule)
    }

    /// Cuts every path between the two groups.
    pub(crate) fn partition(
        &mut self,
        left: &[NodeIndex],
        right: &[NodeIndex],
    ) -> Result<(), Error> {
        if left.is_empty() || right.is_empty() {
            return Err(Error::invalid("a partition needs a node on each side"));
        }
        if let Some(node) = left.iter().find(|node| right.contains(node)) {
            let name = &self.initial.matrix().names()[*node];
            return Err(Error::Invalid(format!(
                "`{name}` is on both sides of the partition"
            )));
        }
        for &from in left {
            self.cuts
                .extend(right.iter().flat_map(|&to| [(from, to), (to, from)]));
        }
        Ok(())
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(crate) fn reset(&mut self) {
        *self = Self::new(self.initial.clone());
    }

    /// Returns the intended behaviour of all paths, including the current partitions.
    pub(crate) fn intended(&self) -> Intended {
        self.impaired.clone().cutting(self.cuts.iter().copied())
    }
}

/// Applies `rule` to the paths that it selects. On error, some of them may already have changed.
pub(crate) fn apply_rule(intended: &mut Intended, rule: &PathRule) -> Result<(), Error> {
    let before = intended.clone();
    match intended.apply_rule(rule, Spot::File, &before, read_bytes) {
        Ok(paths) if paths.is_empty() => Err(Error::Invalid(format!(
            "{rule}: this selects no path; name two different nodes"
        ))),
        Ok(_) => Ok(()),
        Err(IntendedError::File { problem, .. }) => Err(Error::invalid(problem)),
        Err(error) => Err(Error::invalid(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Delay;
    use longhaul_matrix::DelayMatrix;

    fn cut_paths(network: &Network) -> Vec<(NodeIndex, NodeIndex)> {
        let intended = network.intended();
        intended
            .matrix()
            .paths()
            .filter(|&(from, to)| intended.impairment(from, to).expected_loss() > 0.999)
            .collect()
    }

    #[test]
    fn partitions_accumulate_until_healed() {
        let names = (1..=3).map(NodeName::numbered).collect();
        let matrix = DelayMatrix::new(names, vec![Delay::ZERO; 9]).expect("a valid matrix");
        let mut network = Network::new(Intended::plain(matrix));
        network.partition(&[0], &[1]).expect("disjoint groups");
        assert_eq!(cut_paths(&network), [(0, 1), (1, 0)]);
        network.partition(&[2], &[1]).expect("disjoint groups");
        assert_eq!(cut_paths(&network), [(0, 1), (1, 0), (1, 2), (2, 1)]);
        network.heal();
        assert_eq!(cut_paths(&network), []);
    }
}
