//! The holder's copy of the rules, and the names that they may use. Performs no I/O.

use std::collections::BTreeMap;

use super::compose::{self, ProjectNode};
use super::project_nodes::ProjectNodes;
use longhaul_agent::intent::NodeIntent;
use longhaul_core::topology::Node;
use longhaul_network::intended::{LookupNode, NameScope, Rules};

#[derive(Debug, Default)]
pub(super) struct RuleState {
    pub(super) rules: Rules,
    /// The services of the compose file, as far as they are known.
    pub(super) services: Vec<LookupNode>,
    /// True until the first rows are applied, if the agents may have rules of an earlier command.
    pub(super) ignores_agents: bool,
    /// Every member so far that may start again, by the name of its container.
    seen: BTreeMap<String, LookupNode>,
}

impl RuleState {
    /// Takes over the rules of a command that has changed the agents without asking the holder.
    pub(super) fn adopt<'a>(&mut self, intents: impl IntoIterator<Item = &'a NodeIntent>) {
        if !std::mem::take(&mut self.ignores_agents) {
            self.rules = self
                .rules
                .or_newer(intents.into_iter().map(NodeIntent::rules));
        }
    }

    /// Returns the scope of `project_nodes`, and remembers its members.
    pub(super) fn scope(&mut self, project_nodes: &ProjectNodes, nodes: &[Node]) -> NameScope {
        let mut lookup_nodes = project_nodes.nodes();
        for (member, node) in lookup_nodes.iter_mut().zip(&project_nodes.nodes) {
            *member = self.lasting_member(node);
            if !compose::is_one_off(&node.container.labels) {
                self.seen
                    .insert(node.container.name.clone(), member.clone());
            }
        }
        NameScope {
            nodes: nodes.to_vec(),
            members: lookup_nodes,
            absent: self.seen.values().chain(&self.services).cloned().collect(),
            ..NameScope::default()
        }
    }

    /// Returns a member under the name that rules use. The only running replica of a service is
    /// listed without its number, but rules that name the number must still select it.
    fn lasting_member(
        &self,
        ProjectNode {
            node, container, ..
        }: &ProjectNode,
    ) -> LookupNode {
        let mut node = node.clone();
        if node.service.as_deref() == Some(node.name.as_str()) {
            let earlier = self
                .seen
                .get(&container.name)
                .map(|known| known.name.clone());
            let numbered = compose::number(container)
                .filter(|number| *number > 1)
                .and_then(|number| format!("{}-{number}", node.name).parse().ok());
            node.name = numbered.or(earlier).unwrap_or(node.name);
        }
        node
    }
}
