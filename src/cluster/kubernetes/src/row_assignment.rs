//! Decides which row of a file each node of a cluster gets. Performs no I/O.
//!
//! If rows go to nodes by their order, each node's object names its row. The node keeps that row
//! when others join or leave.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde_json::Value;

use crate::kubectl::text;
use crate::node_delays::UnvalidatedNodeDelays;
use crate::testbeds::NodeMap;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::is_positional;

/// The annotation of a `NodeDelays` object with the name of its node's row.
pub(crate) const ROW_ANNOTATION: &str = "longhaul.dev/row";

/// The row of each node.
pub(crate) type Rows = BTreeMap<String, NodeName>;

/// A file and the nodes that it is meant for.
pub(crate) struct RowRequest<'a> {
    pub(crate) in_file: &'a [NodeName],
    pub(crate) map: Option<&'a NodeMap>,
    /// The names of the nodes, in their order.
    pub(crate) nodes: Vec<&'a str>,
    /// True if the file continues the stored delays, so that it may have spare rows.
    pub(crate) is_refresh: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RowAssignment {
    /// Empty if the nodes are matched by name or by pairs, or do not fit the file.
    pub(crate) rows: Rows,
    /// The nodes that have taken a free row, beside others that keep theirs.
    newcomers: Vec<String>,
    /// The new nodes that the file does not cover.
    pub(crate) left_out: BTreeSet<String>,
    /// True if a file for a new network gets another order than that of the nodes.
    is_reordered: bool,
}

impl RowRequest<'_> {
    /// Returns `true` if the stored objects can affect the assignment.
    pub(crate) fn needs_objects(&self) -> bool {
        let has_more_nodes = self.nodes.len() > self.in_file.len();
        self.is_by_order() || self.map.is_none() && (self.is_refresh || has_more_nodes)
    }

    fn is_by_order(&self) -> bool {
        self.map.map_or_else(
            || is_positional(self.in_file),
            |map| *map == NodeMap::Sorted,
        )
    }

    fn row_named(&self, name: &str) -> Option<&NodeName> {
        self.in_file.iter().find(|row| row.as_str() == name)
    }

    /// Assigns the rows, given the `NodeDelays` objects and the rows that were stored elsewhere.
    pub(crate) fn assign(
        &self,
        objects: &[Value],
        earlier: Rows,
        now: SystemTime,
    ) -> RowAssignment {
        let is_active = |object: &&Value| {
            self.nodes.contains(&text(object, "/metadata/name"))
                && UnvalidatedNodeDelays::read((*object).clone()).is_ok_and(|it| it.is_active(now))
        };
        let delayed = objects.iter().filter(is_active);
        let delayed = BTreeSet::from_iter(delayed.map(|it| text(it, "/metadata/name")));
        if !self.is_by_order() {
            return RowAssignment {
                left_out: self.unnamed(&delayed),
                ..RowAssignment::default()
            };
        }

        let counted = objects.iter().filter(|it| self.is_refresh || is_active(it));
        let mut known = earlier;
        known.extend(self.stored_rows(&counted.collect::<Vec<_>>()));
        if !self.is_refresh && known.values().any(|row| !self.in_file.contains(row)) {
            // This is the file of another network.
            known.clear();
        }
        // A node that was left out would keep its old delays, so such a file does not fit.
        Some(self.by_order(&known))
            .filter(|found| delayed.iter().all(|node| !found.left_out.contains(*node)))
            .unwrap_or_default()
    }

    /// Returns the nodes that a file with the names of nodes lacks, if none of them is `delayed`.
    fn unnamed(&self, delayed: &BTreeSet<&str>) -> BTreeSet<String> {
        let names_nodes = self
            .in_file
            .iter()
            .all(|row| self.nodes.contains(&row.as_str()))
            || self.is_refresh && !delayed.is_empty();
        let covers_delayed = delayed.iter().all(|node| self.row_named(node).is_some());
        if self.map.is_some() || !names_nodes || !covers_delayed {
            return BTreeSet::new();
        }
        let unnamed = self.nodes.iter().filter(|it| self.row_named(it).is_none());
        unnamed.map(|&node| node.to_owned()).collect()
    }

    fn stored_rows(&self, objects: &[&Value]) -> Rows {
        let annotated = objects.iter().filter_map(|object| {
            let row = object["metadata"]["annotations"][ROW_ANNOTATION].as_str()?;
            Some((text(object, "/metadata/name").to_owned(), row.parse().ok()?))
        });
        let rows: Rows = annotated.collect();
        if !rows.is_empty() {
            return rows;
        }

        // The objects of 0.8.0 have no annotation. Their paths also name the nodes that have left.
        let mut members = BTreeSet::new();
        for object in objects {
            let paths = object["spec"]["paths"].as_array().into_iter().flatten();
            members.extend(paths.filter_map(|path| path["to"].as_str()));
            members.insert(text(object, "/metadata/name"));
        }
        if members.len() != self.in_file.len() {
            return Rows::new();
        }
        let members = members.into_iter().map(str::to_owned);
        members.zip(self.in_file.iter().cloned()).collect()
    }

    fn by_order(&self, known: &Rows) -> RowAssignment {
        let mut free = self.in_file.to_vec();
        let mut take = |is_wanted: &dyn Fn(&NodeName) -> bool| {
            let position = free.iter().position(is_wanted)?;
            Some(free.remove(position))
        };
        let mut rows = Rows::new();
        for &node in &self.nodes {
            let row = take(&|row| known.get(node) == Some(row));
            rows.extend(row.map(|row| (node.to_owned(), row)));
        }

        let kept = rows.clone();
        let is_named =
            self.map.is_none() && (self.nodes.iter()).all(|node| self.row_named(node).is_some());
        if kept.is_empty() && !is_named && self.nodes.len() != self.in_file.len() {
            return RowAssignment {
                left_out: self.unnamed(&BTreeSet::new()),
                ..RowAssignment::default()
            };
        }
        for is_last_pass in [false, true] {
            for &node in &self.nodes {
                if !rows.contains_key(node)
                    && let Some(row) = take(&|row| is_last_pass || is_named && row.as_str() == node)
                {
                    rows.insert(node.to_owned(), row);
                }
            }
        }

        let is_new = |node: &&String| !kept.is_empty() && !kept.contains_key(*node);
        let newcomers = rows.keys().filter(is_new);
        let without_row = self.nodes.iter().filter(|node| !rows.contains_key(**node));
        RowAssignment {
            newcomers: newcomers
                .filter(|it| rows[*it].as_str() != *it)
                .cloned()
                .collect(),
            left_out: without_row.map(|&node| node.to_owned()).collect(),
            is_reordered: !self.is_refresh && !is_named && !rows.values().eq(self.in_file),
            rows,
        }
    }
}

impl RowAssignment {
    /// Returns what the user must know about the rows of the file `source`.
    pub(crate) fn notes(&self, source: &str) -> Vec<Message> {
        let mut notes = Vec::from_iter(self.newcomers.iter().map(|node| {
            let row = &self.rows[node];
            Message::note(format!(
                "the new node `{node}` takes the free row `{row}` of {source}"
            ))
        }));
        if self.is_reordered {
            notes.push(Message::note(
                "the nodes keep their rows; to assign them in name order, run `longhaul clear \
                 --kube` first",
            ));
        }
        if !self.left_out.is_empty() {
            let names = Vec::from_iter(self.left_out.iter().map(String::as_str)).join(", ");
            notes.push(Message::warning(format!(
                "these nodes get no delays, as {source} does not cover them: {names}; add them to \
                 it, or leave them out with --selector"
            )));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    /// Returns the rows of `nodes`, with `-` for one that is left out. An object is `NODE=ROW`, or
    /// `NODE>PEER` for one without a row.
    fn assign(file: &str, nodes: &str, objects: &str, is_refresh: bool) -> String {
        let objects = objects.split_whitespace().map(|object| {
            let (name, rest) = object.split_once(['=', '>']).unwrap();
            let row = object.contains('=').then_some(rest);
            let paths = [json!({"to": rest, "selectors": ["10.0.0.1"], "delay": "1ms"})];
            json!({
                "metadata": {"name": name, "annotations": {ROW_ANNOTATION: row}},
                "spec": {"permanent": true, "paths": paths},
            })
        });
        let in_file: Vec<NodeName> = file.split(' ').map(|row| row.parse().unwrap()).collect();
        let request = RowRequest {
            map: (!is_positional(&in_file)).then_some(&NodeMap::Sorted),
            in_file: &in_file,
            nodes: nodes.split(' ').collect(),
            is_refresh,
        };

        let found = request.assign(
            &Vec::from_iter(objects),
            Rows::new(),
            SystemTime::UNIX_EPOCH,
        );
        let rows = request.nodes.iter().filter_map(|node| {
            let left_out = found.left_out.contains(*node).then_some("-");
            found.rows.get(*node).map(NodeName::as_str).or(left_out)
        });
        rows.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn nodes_keep_their_rows_and_new_ones_take_free_rows() {
        for (file, nodes, objects, expected) in [
            ("x y z", "a b c", "", "x y z"),
            ("x y z", "a b", "", ""),
            ("x y z", "a c d", "a=x c=z", "x z y"),
            ("x y z", "a c", "a=x b=y c=z", "x z"),
            ("x y z", "a aa b c", "a=x b=y c=z", "x - y z"),
            ("w x y z", "a aa b c", "a=x b=y c=z", "x w y z"),
            ("z y x", "a b c", "a=x b=y c=z", "x y z"),
            ("p q r", "a b c", "a=x b=z c=y", "p q r"),
            ("x y z", "a b c", "a=y b=y", "y x z"),
            ("x y z", "a c d", "a>b c>a", "x z y"),
            ("n1 n2 n3", "n1 n3 n4", "n1=n1 n3=n3", "n1 n3 n2"),
            ("n1 n2 n3", "n1 n3", "", "n1 n3"),
            ("n1 n2", "n1 n2 n3", "", "-"),
            ("n1 n2", "n1 n2 n3", "n1=n1 n2=n2 n3=n3", ""),
            ("x y", "a b c", "a=x b=y c=z", ""),
        ] {
            assert_eq!(
                assign(file, nodes, objects, true),
                expected,
                "{nodes} in {file}"
            );
        }
    }

    #[test]
    fn only_a_refresh_keeps_the_rows_of_a_larger_file() {
        assert_eq!(assign("n1 n2", "b c", "b=n2 c=n3", true), "n2 n1");
        assert_eq!(assign("n1 n2", "b c", "b=n2 c=n3", false), "n1 n2");
        assert_eq!(assign("n1 n2", "b c", "b=n2 c=n1", false), "n2 n1");
    }
}
