//! The intended state of a lab's network: the initial one, and the rules on top of it.

use std::time::SystemTime;

use crate::Error;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::read_bytes;
use longhaul_network::intended::{
    Expiry, IntendedNetwork, NameScope, NetworkLoadError, Partition, PathRule, RuleChange, Rules,
};
use longhaul_testbed::port::mismatch;
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};

#[derive(Debug)]
pub(crate) struct NetworkState {
    initial: IntendedNetwork,
    scope: NameScope,
    rules: Rules,
}

impl NetworkState {
    pub(crate) fn new(initial: IntendedNetwork, nodes: &[Node]) -> Self {
        let scope = NameScope::new(&initial.to_network().nodes(nodes), initial.regions());
        Self {
            rules: Rules::for_file(&initial, &scope),
            initial,
            scope,
        }
    }

    /// Adds `change` to the lab's rules, including those of commands. `None` removes all rules.
    pub(crate) fn change(
        &mut self,
        lab: &mut dyn Testbed,
        change: Option<&RuleChange>,
    ) -> Result<(), Error> {
        let changed = lab.change(|nodes, statuses| {
            let base = self.initial.to_rows(nodes);
            let stored = statuses.iter().map(|status| &status.row);
            let mut rules = self.rules.or_newer(stored).map_err(mismatch)?;
            // The end of a rule does not make the agents' copies newer.
            rules.expire(Expiry::at(SystemTime::now()), None);
            if let Some(change) = change {
                rules
                    .record(change, &self.scope, self.initial.regions(), &base)
                    .map_err(mismatch)?;
            } else {
                rules.clear();
            }
            Ok((rules.rows(&self.scope, &base), rules))
        });
        (_, self.rules) = changed.map_err(|error: TestbedError| match error.kind() {
            ErrorKind::Mismatch => Error::invalid(error),
            _ => Error::testbed(error),
        })?;
        Ok(())
    }

    /// Returns the intended behaviour of all paths, including the current partitions.
    pub(crate) fn intended(&self) -> Result<IntendedNetwork, Error> {
        let mut rules = self.rules.clone();
        rules.expire(Expiry::at(SystemTime::now()), None);
        let network = rules.on_network(&self.scope, self.initial.to_network());
        self.initial
            .clone()
            .with_network(network)
            .map_err(Error::invalid)
    }
}

/// Returns the partition between two groups of `nodes`.
pub(crate) fn partition(
    nodes: &[Node],
    left: &[NodeIndex],
    right: &[NodeIndex],
) -> Result<Partition, Error> {
    if left.is_empty() || right.is_empty() {
        return Err(Error::invalid("a partition needs a node on each side"));
    }
    if let Some(node) = left.iter().find(|node| right.contains(node)) {
        let name = &nodes[*node].name;
        return Err(Error::Invalid(format!(
            "`{name}` is on both sides of the partition"
        )));
    }
    let [a, b] = [left, right].map(|side| {
        side.iter()
            .map(|node| nodes[*node].name.to_string())
            .collect()
    });
    Ok(Partition {
        a,
        b: Some(b),
        one_way: false,
    })
}

/// Applies `rule` to the paths that it selects. On error, some of them may already have changed.
pub(crate) fn apply_rule(intended: &mut IntendedNetwork, rule: &PathRule) -> Result<(), Error> {
    let before = intended.clone();
    match intended.apply_rule(rule, YamlLocation::File, &before, read_bytes) {
        Ok(paths) if paths.is_empty() => Err(Error::Invalid(format!(
            "{rule}: the rule matches no path; name two different nodes"
        ))),
        Ok(_) => Ok(()),
        Err(NetworkLoadError::File { problem, .. }) => Err(Error::invalid(problem)),
        Err(error) => Err(Error::invalid(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Delay;
    use longhaul_matrix::DelayMatrix;
    use longhaul_netns::addressing;

    #[test]
    fn partitions_accumulate_until_healed() {
        let names: Vec<_> = (1..=3).map(NodeName::numbered).collect();
        let nodes = addressing::nodes(&names);
        let matrix = DelayMatrix::new(names, vec![Delay::ZERO; 9]).expect("a valid matrix");
        let mut network = NetworkState::new(IntendedNetwork::plain(matrix), &nodes);
        let base = network.initial.to_rows(&nodes);
        let [first, second] = [0, 2].map(|node| {
            RuleChange::Partition(partition(&nodes, &[node], &[1]).expect("disjoint groups"))
        });
        for (change, expected) in [
            (first, vec![(0, 1), (1, 0)]),
            (second, vec![(0, 1), (1, 0), (1, 2), (2, 1)]),
            (RuleChange::Heal(None), vec![]),
        ] {
            network
                .rules
                .record(&change, &network.scope, network.initial.regions(), &base)
                .expect("known nodes");
            let intended = network.intended().expect("a valid network");
            let cut: Vec<_> = intended
                .matrix()
                .paths()
                .filter(|&(from, to)| intended.impairment(from, to).expected_loss() > 0.999)
                .collect();
            assert_eq!(cut, expected);
        }
    }
}
