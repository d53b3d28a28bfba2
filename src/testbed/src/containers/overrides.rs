//! Changes that other commands, such as `set`, have made to the delays of a compose project. They
//! are kept by container name, so that they survive restarts and reach new containers. Performs no
//! I/O.

use std::collections::BTreeMap;

use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::{Downlink, Link, PathIntent, Row};

/// Identifies a node across restarts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) container: String,
    /// The node's region, or its service if it has no region.
    pub(super) group: String,
}

#[derive(Debug, Default)]
pub(super) struct Overrides {
    /// The manual override of every path seen so far; `None` if the path matches the delay table.
    paths: BTreeMap<(Key, Key), Option<PathIntent>>,
    downlinks: BTreeMap<Key, Option<Link>>,
}

impl Overrides {
    /// Records how the current impairments of node `from` differ from those in the delay table.
    pub(super) fn learn(
        &mut self,
        (nodes, keys): (&[Node], &[Key]),
        from: NodeIndex,
        baseline: &Row,
        current: &Row,
    ) {
        for (to, node) in nodes.iter().enumerate().filter(|(to, _)| *to != from) {
            let now = current.to_node(node);
            let is_changed = now != baseline.to_node(node);
            let path = (keys[from].clone(), keys[to].clone());
            self.paths.insert(path, is_changed.then_some(now));
        }
        let [before, now] =
            [baseline, current].map(|row| row.downlink.as_ref().map(|downlink| downlink.link));
        if before == now {
            self.downlinks.remove(&keys[from]);
        } else {
            self.downlinks.insert(keys[from].clone(), now);
        }
    }

    /// Returns the `baseline` impairments with the overrides applied. A new path inherits an
    /// override that all known paths between the same regions or services share, so that a new
    /// container cannot cross a partition.
    pub(super) fn apply(&self, (nodes, keys): (&[Node], &[Key]), baseline: &[Row]) -> Vec<Row> {
        let mut by_group: BTreeMap<(&str, &str), Option<&PathIntent>> = BTreeMap::new();
        for ((from, to), intent) in &self.paths {
            let shared = by_group
                .entry((&from.group, &to.group))
                .or_insert(intent.as_ref());
            let is_same = shared
                .zip(intent.as_ref())
                .is_some_and(|(a, b)| unseeded(a) == unseeded(b));
            if !is_same {
                *shared = None;
            }
        }
        let mut rows = Vec::new();
        for (from, applied) in baseline.iter().enumerate() {
            let mut row = applied.clone();
            for to in (0..nodes.len()).filter(|to| *to != from) {
                let intent = match self.paths.get(&(keys[from].clone(), keys[to].clone())) {
                    Some(known) => known.as_ref(),
                    None => by_group
                        .get(&(&*keys[from].group, &*keys[to].group))
                        .copied()
                        .flatten(),
                };
                if let Some(intent) = intent {
                    row.set_to_node(nodes, (from, to), &unseeded(intent));
                }
            }
            if let Some(link) = self.downlinks.get(&keys[from]) {
                row.downlink = link.map(|link| Downlink::new(link, nodes, from));
            }
            rows.push(row.remembering(applied, nodes));
        }
        rows
    }
}

/// Removes the random seeds and stream numbers, which depend on the node indices.
fn unseeded(intent: &PathIntent) -> PathIntent {
    let mut intent = intent.clone();
    let services = intent.services.iter_mut().map(|(_, impairment)| impairment);
    for impairment in services.chain([&mut intent.all]) {
        impairment.seed = None;
        impairment.stream = 0;
    }
    intent
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_shaping::Impairment;

    /// Builds nodes from (container, group) pairs, with 10 ms on every path.
    fn project(containers: &[(&str, &str)]) -> (Vec<Node>, Vec<Key>, Vec<Row>) {
        let names: Vec<_> = containers
            .iter()
            .map(|(name, _)| name.parse().unwrap())
            .collect();
        let nodes = crate::lab::addressing::nodes(&names);
        let keys = containers.iter().map(|(container, group)| Key {
            container: container.to_string(),
            group: group.to_string(),
        });
        let rows = (0..nodes.len())
            .map(|from| {
                Row::from_paths(&nodes, from, |_| Impairment::delay(Delay::from_millis(10)))
            })
            .collect();
        (nodes, keys.collect(), rows)
    }

    /// Increases the delay from the nodes `changed` to `db`, adds a container, and returns the
    /// resulting delays to `db`.
    fn delays_after(changed: &[NodeIndex]) -> Vec<String> {
        let (nodes, keys, baseline) = project(&[("a", "eu"), ("b", "eu"), ("db", "us")]);
        let mut overrides = Overrides::default();
        for (from, applied) in baseline.iter().enumerate() {
            let mut row = applied.clone();
            if changed.contains(&from) {
                let slow = PathIntent::all(Impairment::delay(Delay::from_millis(99)));
                row.set_to_node(&nodes, (from, 2), &slow);
            }
            overrides.learn((&nodes, &keys), from, applied, &row);
        }
        let (nodes, keys, baseline) =
            project(&[("db", "us"), ("a", "eu"), ("b", "eu"), ("new", "eu")]);
        let rows = overrides.apply((&nodes, &keys), &baseline);
        rows[1..]
            .iter()
            .map(|row| row.to_node(&nodes[0]).all.to_string())
            .collect()
    }

    #[test]
    fn new_container_inherits_regional_override() {
        assert_eq!(delays_after(&[0, 1]), ["99ms", "99ms", "99ms"]);
        assert_eq!(delays_after(&[0]), ["99ms", "10ms", "10ms"]);
        assert_eq!(delays_after(&[1]), ["10ms", "99ms", "10ms"]);
    }
}
