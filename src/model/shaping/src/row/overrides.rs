//! Finds the paths of a row that were changed manually.

use longhaul_core::topology::{Node, NodeIndex};

use crate::{Impairment, PathImpairments, ProtocolPorts, Row};

/// A manually changed path, with its old and new impairments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathOverride {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub before: PathImpairments,
    pub now: PathImpairments,
}

impl PathOverride {
    /// Returns the services that had a value of their own, and now have that of the other packets.
    /// A change may give a service its first entry if it `is_named`.
    pub fn overridden_services(
        &self,
        is_named: impl Fn(ProtocolPorts) -> bool,
    ) -> Vec<ProtocolPorts> {
        let mut overridden = Vec::new();
        for (service, now) in self.now.ports.iter().filter(|(own, _)| !is_named(*own)) {
            // A service that a rule has left unimpaired has no entry.
            let entry = self.before.ports.iter().find(|(own, _)| own == service);
            let before = entry.map_or_default(|(_, impairment)| impairment.clone());
            let [wider_before, wider_now] =
                [&self.before, &self.now].map(|path| inherited(path, *service));

            let was_own = differences(&before, &wider_before);
            let is_own = differences(now, &wider_now);
            let has_changed = differences(&before, now);
            if (0..FIELDS).any(|field| was_own[field] && has_changed[field] && !is_own[field]) {
                overridden.push(*service);
            }
        }
        overridden
    }
}

/// Returns the impairment that a service would have without its own entry.
fn inherited(path: &PathImpairments, service: ProtocolPorts) -> Impairment {
    let mut path = path.clone();
    path.ports.retain(|(own, _)| *own != service);
    path.set_apart(service);
    let entry = path.ports.into_iter().find(|(own, _)| *own == service);
    entry.map_or(path.all, |(_, impairment)| impairment)
}

const FIELDS: usize = 8;

fn differences(a: &Impairment, b: &Impairment) -> [bool; FIELDS] {
    [
        a.delay != b.delay,
        a.jitter != b.jitter,
        a.loss != b.loss,
        a.duplicate != b.duplicate,
        a.corrupt != b.corrupt,
        a.reorder != b.reorder,
        a.rate != b.rate,
        a.queue != b.queue,
    ]
}

impl Row {
    /// Returns the current impairments towards `node`, listing every service that has its own rule
    /// in `base`, even if it is now unimpaired.
    pub fn current_intent(&self, node: &Node, base: &Self) -> PathImpairments {
        let mut now = self.to_node(node);
        for (service, _) in base.to_node(node).ports {
            if now.ports.iter().all(|(known, _)| *known != service) {
                now.ports.push((service, Impairment::default()));
            }
        }
        now.ports.sort_unstable_by_key(|(service, _)| *service);
        now
    }

    /// Returns the paths that differ from those of `base`. `from` is the index of the row's node.
    pub fn set_paths(&self, base: &Self, nodes: &[Node], from: NodeIndex) -> Vec<PathOverride> {
        if self.paths == base.paths {
            return Vec::new();
        }
        nodes
            .iter()
            .enumerate()
            .map(|(to, node)| PathOverride {
                from,
                to,
                before: base.to_node(node),
                now: self.current_intent(node, base),
            })
            .filter(|path| path.before != path.now)
            .collect()
    }
}
