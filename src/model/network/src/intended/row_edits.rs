//! Edits the impairments of nodes step by step, as a model for the tests of stored rules.

use std::path::Path;

use super::node_resolver::NodeResolver;
use super::rules::problem;
use super::{ImpairmentFileErrorKind, IntendedNetwork, PathRule, Regions};
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::read_bytes;
use longhaul_matrix::MatrixError;
use longhaul_shaping::{AccessLink, Downlink, PathOverride, Row};

/// The result of a manual change: each node's new impairments, and the paths that changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RowChanges {
    pub(crate) rows: Vec<Row>,
    pub(crate) paths: Vec<PathOverride>,
}

impl PathRule {
    /// Applies the rule on top of each node's current impairments (`rows`).
    ///
    /// The new rows keep a copy of the originally applied impairments, so that a reset rule can
    /// restore them.
    pub(crate) fn on_rows(
        &self,
        nodes: &[Node],
        rows: &[Row],
        regions: &Regions,
    ) -> Result<RowChanges, ImpairmentFileErrorKind> {
        let applied: Vec<Row> = rows.iter().map(|row| row.as_applied().clone()).collect();
        let original = IntendedNetwork::from_rows(nodes, &applied)?;
        let mut now = IntendedNetwork::from_rows(nodes, rows)?.with_regions(regions.clone());
        let changed = now
            .apply_rule(self, YamlLocation::File, &original, |path: &Path| {
                read_bytes(path)
            })
            .map_err(problem)?;
        let mut set = RowChanges {
            rows: rows.to_vec(),
            paths: Vec::with_capacity(changed.len()),
        };
        for (from, to) in changed {
            let row = &mut set.rows[from];
            let before = row.current_intent(&nodes[to], Some(&applied[from]));
            row.set_to_node(nodes, (from, to), &now.path_intent(from, to));
            let now = row.current_intent(&nodes[to], Some(&applied[from]));
            set.paths.push(PathOverride {
                from,
                to,
                before,
                now,
            });
        }
        if self.changes_links() {
            set.paths.retain(|path| path.before != path.now);
        }
        self.set_downlinks((nodes, regions), &mut set.rows, &applied)?;
        set.rows = set
            .rows
            .into_iter()
            .zip(&applied)
            .map(|(row, applied)| row.remembering(applied, nodes))
            .collect();
        Ok(set)
    }

    /// Updates the downlinks of the rule's source nodes. A reset rule restores a node's downlink
    /// from `applied` if it covers all paths of that node.
    fn set_downlinks(
        &self,
        (nodes, regions): (&[Node], &Regions),
        rows: &mut [Row],
        applied: &[Row],
    ) -> Result<(), ImpairmentFileErrorKind> {
        if !self.changes_links() && !self.puts_back() {
            return Ok(());
        }
        let names: Vec<NodeName> = nodes.iter().map(|node| node.name.clone()).collect();
        let known = NodeResolver::in_regions(&names, regions.clone());
        let (from, to) = self.0.ends();
        let from = known.select(from).map_err(|(_, problem)| problem)?;
        let to = known.select(to).map_err(|(_, problem)| problem)?;
        let mut has_link = false;
        for (node, row) in rows.iter_mut().enumerate().filter(|(node, _)| from[*node]) {
            if let Some(change) = self.0.downlink {
                let [current, original] = [&*row, &applied[node]]
                    .map(|row| row.downlink.as_ref().map(|downlink| downlink.link));
                let link = change
                    .on(change.base(current, original))
                    .map(AccessLink::checked)
                    .transpose()
                    .map_err(ImpairmentFileErrorKind::Link)?;
                row.downlink = link.map(|link| Downlink::new(link, nodes, node));
            } else if self.puts_back() && (0..nodes.len()).all(|other| other == node || to[other]) {
                row.downlink.clone_from(&applied[node].downlink);
            }
            has_link |= row.downlink.is_some();
            has_link |= row
                .paths
                .iter()
                .any(|path| path.impairment.uplink.is_some());
        }
        let mut changes = [self.0.uplink, self.0.downlink].into_iter().flatten();
        if !has_link && changes.any(|change| change.queue.is_some()) {
            return Err(ImpairmentFileErrorKind::QueueAlone);
        }
        Ok(())
    }
}

impl IntendedNetwork {
    /// Reconstructs each path's impairments from the per-node `rows`, omitting the lists of exempt
    /// services.
    fn from_rows(nodes: &[Node], rows: &[Row]) -> Result<Self, MatrixError> {
        let mut intended = Self::plain(Row::to_matrix(nodes, rows)?);
        for (from, row) in rows.iter().enumerate() {
            for (to, node) in nodes.iter().enumerate().filter(|(to, _)| *to != from) {
                let now = row.current_intent(node, row.applied.as_deref());
                intended.paths.insert((from, to), now);
            }
        }
        Ok(intended)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::intended::{LinkChange, PathChanges};
    use longhaul_core::units::Delay;
    use longhaul_formats::{ReadOptions, parse};
    use longhaul_shaping::Impairment;

    fn nodes() -> Vec<Node> {
        (1..=3)
            .map(|host: u8| Node {
                name: format!("n{host}").parse().unwrap(),
                ipv4: Some([10, 0, 0, host].into()),
                ipv6: None,
                networks: Vec::new(),
            })
            .collect()
    }

    /// Returns the per-node impairments for three nodes 10 ms apart, with seeded jitter.
    fn applied() -> Vec<Row> {
        let matrix = parse("m", b"0,10,10\n10,0,10\n10,10,0\n", ReadOptions::default()).unwrap();
        let beyond = Impairment::default()
            .with_jitter(longhaul_shaping::Jitter {
                span: longhaul_core::units::Span::from_millis(1),
                ..Default::default()
            })
            .with_seed(Some(7));
        IntendedNetwork::uniform(matrix, &beyond)
            .unwrap()
            .to_rows(&nodes())
    }

    fn set(rows: &[Row], ends: [&str; 2], both: bool, changes: &PathChanges) -> RowChanges {
        let rule = PathRule::new(ends, both, changes);
        rule.on_rows(&nodes(), rows, &Regions::default()).unwrap()
    }

    fn delays(rows: &[Row]) -> Vec<u64> {
        let matrix = Row::to_matrix(&nodes(), rows).unwrap();
        matrix
            .delays()
            .iter()
            .map(|delay| delay.as_nanos() / 1_000_000)
            .collect()
    }

    #[test]
    fn set_and_reset_affect_named_paths() {
        let first = applied();
        let longer = PathChanges {
            delay: Some("+50ms".parse().unwrap()),
            ..PathChanges::default()
        };
        let once = set(&first, ["n1", "n2"], true, &longer);
        assert_eq!(delays(&once.rows), [0, 60, 10, 60, 0, 10, 10, 10, 0]);
        assert_eq!(once.rows[2], first[2]);
        assert_eq!(once.rows[0].applied.as_deref(), Some(&first[0]));
        assert_eq!(once.rows[0].paths[1], first[0].paths[1]);
        let path = &once.paths[0];
        assert_eq!((path.from, path.to), (0, 1));
        assert_eq!(
            path.now.all,
            path.before.all.clone().with_delay(Delay::from_millis(60))
        );
        let twice = set(&once.rows, ["n1", "*"], false, &longer);
        assert_eq!(delays(&twice.rows), [0, 110, 60, 60, 0, 10, 10, 10, 0]);
        assert_eq!(twice.rows[0].set_paths(&nodes(), 0).len(), 2);
        let nothing = PathChanges::default();
        let back = set(&twice.rows, ["n1", "n2"], false, &nothing);
        assert_eq!(delays(&back.rows), [0, 10, 60, 60, 0, 10, 10, 10, 0]);
        assert_eq!(set(&back.rows, ["*", "*"], false, &nothing).rows, first);
    }

    #[test]
    fn reset_restores_removed_path() {
        let first = applied();
        let none = PathChanges {
            delay: Some("0ms".parse().unwrap()),
            jitter: Some(longhaul_core::units::Span::ZERO),
            ..PathChanges::default()
        };
        let gone = set(&first, ["n1", "n2,n3"], false, &none);
        assert_eq!(gone.rows[0].paths, []);
        let back = set(&gone.rows, ["*", "*"], false, &PathChanges::default());
        assert_eq!(back.rows, first);
    }

    /// Returns the three-node fixture with a 5 ms delay added for one service from n1 to n2.
    fn with_service() -> Vec<Row> {
        let mut rows = applied();
        let mut intent = rows[0].to_node(&nodes()[1]);
        let short = Impairment::delay(Delay::from_millis(5));
        intent.ports = vec![("tcp:80".parse().unwrap(), short)];
        rows[0].set_to_node(&nodes(), (0, 1), &intent);
        rows
    }

    fn delay(text: &str) -> PathChanges {
        PathChanges {
            delay: Some(text.parse().unwrap()),
            ..PathChanges::default()
        }
    }

    #[test]
    fn service_rule_survives_temporary_zero_delay() {
        let none = PathChanges {
            jitter: Some(longhaul_core::units::Span::ZERO),
            ..delay("0ms")
        };
        let gone = set(&with_service(), ["n1", "n2"], false, &none);
        assert_eq!(gone.rows[0].to_node(&nodes()[1]).ports, []);
        let back = set(&gone.rows, ["n1", "n2"], false, &delay("60ms"));
        let long = Impairment::delay(Delay::from_millis(60));
        let now = back.rows[0].to_node(&nodes()[1]);
        assert_eq!(now.ports, [("tcp:80".parse().unwrap(), long)]);
        assert_eq!(back.rows[0].exclusions, []);
    }

    #[test]
    fn set_paths_reports_changed_service() {
        let same = set(&with_service(), ["n1", "n2"], false, &delay("10ms"));
        let paths = same.rows[0].set_paths(&nodes(), 0);
        assert_eq!(paths, same.paths);
        assert_eq!(paths[0].before.all, paths[0].now.all);
        assert_ne!(paths[0].before.ports, paths[0].now.ports);
    }

    fn link_change([rate, queue]: [&str; 2]) -> LinkChange {
        LinkChange {
            rate: rate.parse().ok(),
            queue: queue.parse().ok(),
        }
    }

    /// Builds uplink and downlink changes from `[rate, queue]`; empty strings change nothing.
    fn links(up: Option<[&str; 2]>, down: Option<[&str; 2]>) -> PathChanges {
        PathChanges {
            uplink: up.map(link_change),
            downlink: down.map(link_change),
            ..PathChanges::default()
        }
    }

    #[test]
    fn queue_change_applies_only_to_existing_links() {
        let queue = links(Some(["", "20ms"]), Some(["", "20ms"]));
        let rule = PathRule::new(["n1", "*"], false, &queue);
        let alone = rule.on_rows(&nodes(), &applied(), &Regions::default());
        assert!(matches!(alone, Err(ImpairmentFileErrorKind::QueueAlone)));
        let down = set(
            &applied(),
            ["n1", "*"],
            false,
            &links(None, Some(["4mbit", ""])),
        );
        assert_eq!(down.paths, []);
        let short = set(&down.rows, ["n1", "*"], false, &queue);
        assert_eq!(short.rows[0].paths, applied()[0].paths);
        let both = set(
            &down.rows,
            ["n1", "*"],
            false,
            &links(Some(["8mbit", ""]), None),
        );
        let both = set(&both.rows, ["n1", "*"], false, &queue);
        let uplink = both.rows[0].paths[0].impairment.uplink.unwrap();
        assert_eq!(uplink.to_string(), "8mbit queue 20ms");
        for rows in [short.rows, both.rows] {
            let downlink = rows[0].downlink.as_ref().unwrap();
            assert_eq!(downlink.link.to_string(), "4mbit queue 20ms");
        }
    }

    #[test]
    fn removed_link_returns_with_its_applied_queue() {
        let change = |rows: &[Row], up, down| {
            set(rows, ["n1", "*"], false, &links(Some(up), Some(down))).rows
        };
        let mut first = change(&with_service(), ["8mbit", "20ms"], ["4mbit", "30ms"]);
        first[0].applied = None;
        let removed = change(&first, ["none", ""], ["none", ""]);
        assert_eq!(removed[0].downlink, None);
        assert_eq!(removed[0].paths[0].impairment.uplink, None);
        assert_eq!(change(&removed, ["8mbit", ""], ["4mbit", ""]), first);

        // A queue alone brings no link back, and a given queue overrides the applied one.
        let other = change(&removed, ["", "5ms"], ["2mbit", "5ms"]);
        assert_eq!(other[0].paths, removed[0].paths);
        let downlink = other[0].downlink.as_ref().unwrap();
        assert_eq!(downlink.link.to_string(), "2mbit queue 5ms");
    }

    #[test]
    fn link_reset_requires_all_node_paths() {
        let down = set(
            &applied(),
            ["n1", "*"],
            false,
            &links(Some(["8mbit", ""]), Some(["4mbit", ""])),
        );
        let nothing = PathChanges::default();
        for (ends, both) in [(["n1", "n2"], false), (["n2", "n3"], true)] {
            assert_eq!(set(&down.rows, ends, both, &nothing).rows, down.rows);
        }
        assert_eq!(
            set(&down.rows, ["n1", "*"], false, &nothing).rows,
            applied()
        );
    }
}
