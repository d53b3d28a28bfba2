//! [`NodeIntent`]: all that a node is asked to do, and the row that follows from it. Performs no
//! I/O.

use std::borrow::Cow;
use std::sync::OnceLock;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::host_protocol::HostSettings;
use longhaul_core::topology::Node;
use longhaul_network::intended::{LookupNode, NameScope, NetworkState, NodeRules, Rules};
use longhaul_shaping::{IncomingPath, Row};

/// A node's base, and the rules on top of it with their members and ends. A command sends this to
/// the agent, which reports it in its status. Both get the impairments from [`row`](Self::row).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeIntent {
    base: Row,
    /// True if the base is the timeline that the node plays, which applying this does not end.
    /// `base` is then the last step that the sender has seen.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_timeline: bool,
    #[serde(skip_serializing_if = "NodeRules::is_unset")]
    rules: Box<NodeRules>,
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<Box<MachineIntent>>,
    /// The interfaces, members and owner of a host; `None` keeps them. The status has them under
    /// [`member`](crate::protocol::NodeStatus::member), merged with those of earlier commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<Box<HostSettings>>,
    #[serde(skip)]
    derived: DerivedRow,
}

/// The intent of the machine that runs a container. The machine has no agent, so the container
/// impairs the packets that it receives from there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineIntent {
    /// The addresses of the machine.
    pub senders: Vec<IpNet>,
    /// The address by which the machine's row selects this container.
    pub receiver: IpNet,
    pub intent: NodeIntent,
}

/// Caches the row, unless it is the base. It follows from the other fields, so it is not compared.
#[derive(Debug, Clone, Default)]
struct DerivedRow(OnceLock<Option<Box<Row>>>);

impl PartialEq for DerivedRow {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for DerivedRow {}

impl From<Row> for NodeIntent {
    fn from(base: Row) -> Self {
        Self {
            base,
            ..Self::default()
        }
    }
}

impl NodeIntent {
    pub fn new(base: Row, rules: NodeRules) -> Self {
        Self {
            rules: Box::new(rules),
            ..base.into()
        }
    }

    /// Returns the intent of each node of `scope`, given its row of `base`.
    pub fn for_all(base: Vec<Row>, rules: &Rules, scope: &NameScope) -> Vec<Self> {
        let rows = base.into_iter().enumerate();
        rows.map(|(node, row)| Self::new(row, rules.for_node(scope, node)))
            .collect()
    }

    /// Returns the network that the nodes of `scope` have with these `intents`.
    pub fn network<'a>(
        scope: &NameScope,
        intents: impl IntoIterator<Item = &'a Self>,
    ) -> NetworkState {
        let intents = Vec::from_iter(intents);
        let rules = Rules::newest(intents.iter().map(|intent| intent.rules()));
        // A node that did not answer has nothing, whatever the rules say.
        let rows = intents
            .iter()
            .map(|it| (**it != Self::default()).then(|| [it.base(), it.row()]));
        NetworkState::new(scope, &rules, &rows.collect::<Vec<_>>())
    }

    /// Returns the impairments that the node applies.
    pub fn row(&self) -> &Row {
        let derived = self.derived.0.get_or_init(|| {
            let mut row = self.rules.on(&self.base);
            if let Some(machine) = &self.machine {
                row.to_mut().incoming = Some(Box::new(IncomingPath {
                    senders: machine.senders.clone(),
                    receiver: machine.receiver,
                    row: machine.intent.row().clone(),
                }));
            }
            let is_base =
                matches!(row, Cow::Borrowed(row) if std::ptr::eq(row, &raw const self.base));
            (!is_base && *row != self.base).then(|| Box::new(row.into_owned()))
        });
        derived.as_deref().unwrap_or(&self.base)
    }

    /// Returns the row of the applied file, or the current step of a timeline.
    pub const fn base(&self) -> &Row {
        &self.base
    }

    pub fn rules(&self) -> &Rules {
        self.rules.list()
    }

    pub fn node_rules(&self) -> &NodeRules {
        &self.rules
    }

    /// Returns `true` if the rules change any of the node's own impairments.
    pub fn differs_from_base(&self) -> bool {
        let [row, base] = [self.row(), &self.base];
        (&row.paths, &row.exclusions, &row.downlink, &row.topology)
            != (
                &base.paths,
                &base.exclusions,
                &base.downlink,
                &base.topology,
            )
    }

    /// Returns this intent with another base and other rules.
    #[must_use]
    pub fn replacing(&self, base: Row, rules: NodeRules) -> Self {
        Self {
            machine: self.machine.clone(),
            ..Self::new(base, rules)
        }
    }

    /// Returns the intent for one `step` of a timeline.
    #[must_use]
    pub fn at_step(&self, step: Row) -> Self {
        let mut rules = NodeRules::clone(&self.rules);
        rules.set_result(None);
        Self::new(step, rules)
    }

    /// Returns this intent with the `remaining` rules, after others have ended.
    #[must_use]
    pub fn with_remaining(&self, remaining: NodeRules) -> Self {
        let mut intent = self.replacing(self.base.clone(), remaining);
        if let Some(machine) = &mut intent.machine {
            let ends: Vec<_> = intent.rules.list().expiries().collect();
            let mut rules = NodeRules::clone(&machine.intent.rules);
            let list = rules.list_mut();
            list.end_rules(|end| !ends.contains(&end), None);
            machine.intent = Self::new(machine.intent.base.clone(), rules);
        }
        intent
    }

    /// Makes the node apply `row` until its rules change, if it cannot derive that itself.
    pub fn set_row(&mut self, row: Row) {
        if *self.row() != row {
            self.rules.set_result(Some(row));
            self.derived = DerivedRow::default();
        }
    }

    /// Replaces the intent of the container's machine, and returns the previous one.
    pub fn replace_machine(&mut self, machine: Option<MachineIntent>) -> Option<MachineIntent> {
        self.derived = DerivedRow::default();
        std::mem::replace(&mut self.machine, machine.map(Box::new)).map(|earlier| *earlier)
    }

    /// Returns the intent with each node's old addresses (`before`) replaced by its new ones.
    #[must_use]
    pub fn readdressed(&self, before: &[Node], now: &[Node]) -> Self {
        let mut rules = NodeRules::clone(&self.rules);
        rules.readdress(now);
        let machine = self.machine.as_ref().and_then(|machine| {
            let is_receiver = |node: &Node| node.prefixes().contains(&machine.receiver);
            let receiver = match before.iter().position(is_receiver) {
                Some(node) => now.get(node)?.addresses().next()?.into(),
                None => machine.receiver,
            };
            Some(Box::new(MachineIntent {
                senders: machine.senders.clone(),
                receiver,
                intent: machine.intent.readdressed(before, now),
            }))
        });
        Self {
            machine,
            ..Self::new(self.base.readdressed(before, now), rules)
        }
    }

    /// Makes the rules refer to the same nodes by their new names. The row stays as it is.
    pub fn rename(&mut self, names: &[(LookupNode, LookupNode)]) {
        self.row();
        self.rules.rename(names);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::Delay;
    use longhaul_network::intended::{Expiry, Partition, Regions, RuleChange};
    use longhaul_shaping::Impairment;

    fn nodes(first: u8) -> Vec<Node> {
        let node = |number: u8| Node {
            name: NodeName::numbered(number.into()),
            ipv4: Some([10, 0, 0, first + number].into()),
            ipv6: None,
            networks: Vec::new(),
        };
        [1, 2, 3].map(node).into()
    }

    /// Returns the intents of three nodes, 10 ms apart, of which the first two are cut for a while.
    fn intents() -> Vec<NodeIntent> {
        let nodes = nodes(0);
        let scope = NameScope::new(&nodes, &Regions::default());
        let delay = Impairment::delay(Delay::from_millis(10));
        let base = (0..3).map(|from| Row::from_paths(&nodes, from, |_| delay.clone()));
        let cut = RuleChange::Partition(Partition {
            a: vec!["n1".to_owned()],
            b: Some(vec!["n2".to_owned()]),
            one_way: false,
        });
        let change = RuleChange::Several {
            changes: vec![cut],
            until: Some(Expiry(1_000)),
            is_standalone: false,
        };
        let mut rules = Rules::default();
        rules
            .record(&change, &scope, &Regions::default(), &[])
            .unwrap();
        NodeIntent::for_all(base.collect(), &rules, &scope)
    }

    fn is_cut(row: &Row, last_byte: u8) -> bool {
        row.pings_to([10, 0, 0, last_byte].into()).expected_loss() > 0.5
    }

    #[test]
    fn agent_derives_the_row_of_its_command() {
        for (node, intent) in intents().into_iter().enumerate() {
            let text = serde_json::to_string(&intent).unwrap();
            let received: NodeIntent = longhaul_core::json::from_str(&text).unwrap();
            assert_eq!(received.row(), intent.row());
            assert_eq!(is_cut(received.row(), 2), node == 0);
            // Only the nodes that a rule concerns get the list of all.
            assert_eq!(text.contains(r#""nodes""#), node < 2, "{text}");
        }
    }

    #[test]
    fn path_from_the_machine_follows_its_container_and_the_rules() {
        let [machine, mut container, _] = intents().try_into().unwrap();
        container.replace_machine(Some(MachineIntent {
            senders: nodes(0)[0].prefixes(),
            receiver: nodes(0)[1].prefixes()[0],
            intent: machine,
        }));

        let moved = container.readdressed(&nodes(0), &nodes(10));
        let incoming = moved.row().incoming.as_ref().unwrap();
        assert_eq!(incoming.receiver, nodes(10)[1].prefixes()[0]);
        assert!(is_cut(&incoming.row, 12) && is_cut(moved.row(), 11));

        let mut remaining = moved.node_rules().clone();
        remaining.list_mut().expire(Expiry(1_000), None);
        let healed = moved.with_remaining(remaining);
        assert!(!healed.differs_from_base());
        assert!(!is_cut(&healed.row().incoming.as_ref().unwrap().row, 12));
    }
}
