//! The intended state of a lab's network: the initial one, and the rules on top of it.

use std::time::SystemTime;

use crate::Error;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::read_bytes;
use longhaul_netns::Lab;
use longhaul_network::intended::{
    Expiry, IntendedNetwork, NameScope, NetworkLoadError, Partition, PathChanges, PathRule,
    PortFilter, RuleChange, Rules,
};
use longhaul_shaping::{Protocol, ProtocolPorts};
use longhaul_testbed::transaction::{AgentStore, BaseChange, RuleEdit, commit};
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

    /// Adds `change` to the lab's rules, including those of commands.
    pub(crate) fn change(&mut self, lab: &mut Lab, change: &RuleChange) -> Result<(), Error> {
        let identity = lab.identity();
        let base = self.initial.to_rows(lab.nodes());
        let edit = RuleEdit {
            base: BaseChange::Replace(&base),
            ..RuleEdit::for_rules(
                &identity,
                self.scope.clone(),
                change,
                self.initial.regions(),
            )
        };

        let store = &mut AgentStore::with_copy(lab, self.rules.clone());
        let outcome = commit(store, &edit).map_err(|error| match error.kind() {
            ErrorKind::Mismatch => Error::invalid(error),
            _ => Error::testbed(error),
        })?;
        if let Some(leak) = outcome.leaks.into_iter().next() {
            return Err(Error::testbed(TestbedError::new(ErrorKind::Node, leak)));
        }
        self.rules = outcome.rules;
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

/// Returns the change that removes all rules.
pub(crate) fn reset() -> RuleChange {
    let all_paths = PathRule::new(["*", "*"], false, &PathChanges::default());
    RuleChange::Several {
        changes: vec![RuleChange::Heal(None), RuleChange::Set(all_paths)],
        until: None,
        is_standalone: false,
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

/// Returns the change that holds back the data across `partition`.
pub(crate) fn hang(partition: Partition) -> RuleChange {
    RuleChange::Partition(partition).for_ports(&PortFilter {
        only: vec![ProtocolPorts::Protocol(Protocol::Tcp)],
        except: Vec::new(),
        hang: true,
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
