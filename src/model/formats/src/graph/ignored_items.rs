//! [`IgnoredItems`]: tracks ignored parts of a graph that might affect a delay, link or name.

use std::collections::{BTreeMap, BTreeSet};

use super::bandwidth::is_bandwidth;
use super::{EdgeAttributeKind, GraphProblem};
use crate::csv::delay_cell::excerpt;
use crate::imported_network::ImportScope;
use longhaul_sheet::{ColumnHeader, ColumnMeaning};

/// Edge attribute names, in lowercase, that are never reported as ignored because they are either
/// parsed or purely descriptive.
const HARMLESS: [&str; 15] = [
    "id",
    "key",
    "source",
    "target",
    "directed",
    "label",
    "name",
    "comment",
    "description",
    "url",
    "graphics",
    "labelgraphics",
    "edgeanchor",
    "color",
    "colour",
];

/// Names of elements, in lowercase, that hold further nodes or edges.
const STRUCTURES: [&str; 5] = ["graph", "node", "edge", "hyperedge", "locator"];

/// Beginnings of the words that mark a key as a statistic, and not as a setting.
const STATISTICS: [&str; 10] = [
    "avg", "average", "mean", "median", "min", "max", "std", "sum", "total", "diameter",
];

/// The graph attributes in which `NetworkX` stores the defaults of a GraphML file.
pub(crate) const DEFAULTS: [&str; 2] = ["edge_default", "node_default"];

/// Maximum number of names listed in one note.
const MAX_NAMES: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IgnoredItemKind {
    Element,
    GraphAttribute,
    NodeAttribute,
    NodeName,
    EdgeAttribute,
}

#[derive(Debug, Default)]
pub(crate) struct IgnoredItems {
    /// The keys seen in each part of the graph, each with `true` if it must be reported. Cached
    /// because large files repeat a few keys.
    keys: BTreeMap<IgnoredItemKind, BTreeMap<String, bool>>,
    /// The first element with nodes or edges, or the first delay, jitter or loss.
    lost: Option<GraphProblem>,
    /// The first rate, which a delay matrix does not need.
    lost_rate: Option<GraphProblem>,
}

impl IgnoredItems {
    /// Records a key that the parser skipped. It is reported if it might affect a delay, link or
    /// name.
    pub(crate) fn check(&mut self, kind: IgnoredItemKind, key: &str) {
        let keys = self.keys.entry(kind).or_default();
        if !keys.contains_key(key) {
            keys.insert(key.to_owned(), kind.could_depend_on(key));
        }
        if kind == IgnoredItemKind::Element && STRUCTURES.contains(&key.to_lowercase().as_str()) {
            self.lost
                .get_or_insert_with(|| GraphProblem::Nested(excerpt(key)));
        }
    }

    /// Like [`Self::check`], but also records a value that would have changed the network.
    pub(crate) fn check_value(&mut self, kind: IgnoredItemKind, key: &str, value: &str) {
        self.check(kind, key);
        let place = match kind {
            IgnoredItemKind::GraphAttribute => "the graph",
            IgnoredItemKind::NodeAttribute => "a node",
            IgnoredItemKind::Element => "an XML tag",
            IgnoredItemKind::NodeName | IgnoredItemKind::EdgeAttribute => return,
        };
        let key = key.trim_end_matches('=');
        if !is_above_zero(value) || is_statistic(key) {
            return;
        }

        let first = if EdgeAttributeKind::from_key(key).is_some() {
            &mut self.lost
        } else if kind != IgnoredItemKind::NodeAttribute && is_bandwidth(key) {
            &mut self.lost_rate
        } else {
            return;
        };
        first.get_or_insert_with(|| GraphProblem::Misplaced {
            key: excerpt(key),
            place,
        });
    }

    /// Fails if the result would lack a part of the graph that `scope` includes.
    pub(super) fn require_complete(&mut self, scope: ImportScope) -> Result<(), GraphProblem> {
        let lost_rate = self.lost_rate.take().filter(|_| scope == ImportScope::All);
        self.lost.take().or(lost_rate).map_or(Ok(()), Err)
    }

    /// Records ignored latency keys, which are always reported.
    pub(super) fn add_latencies(&mut self, latencies: &BTreeSet<String>) {
        let keys = self.keys.entry(IgnoredItemKind::EdgeAttribute).or_default();
        keys.extend(latencies.iter().map(|key| (key.clone(), true)));
    }

    /// Records that these attributes were read after all.
    pub(super) fn remove_edge_attributes(&mut self, read: &BTreeSet<String>) {
        let keys = self.keys.entry(IgnoredItemKind::EdgeAttribute).or_default();
        keys.retain(|key, _| !read.contains(key));
    }

    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.keys.iter().filter_map(|(kind, keys)| {
            let mut names: Vec<String> = keys
                .iter()
                .filter(|(_, is_reported)| **is_reported)
                .map(|(key, _)| format!("`{}`", excerpt(key)))
                .collect();
            if names.len() > MAX_NAMES {
                let more = names.split_off(MAX_NAMES).len();
                names.push(format!("and {more} more"));
            }
            (!names.is_empty()).then(|| kind.note(&names.join(", ")))
        })
    }
}

/// Returns `true` if `value` begins with a number above zero.
fn is_above_zero(value: &str) -> bool {
    let digits = value.trim_start().chars();
    digits
        .take_while(|c| c.is_ascii_digit() || *c == '.')
        .any(|c| ('1'..='9').contains(&c))
}

fn is_statistic(key: &str) -> bool {
    let lower = key.to_lowercase();
    let mut words = lower.split(|c: char| !c.is_alphabetic());
    words.any(|word| STATISTICS.iter().any(|stem| word.starts_with(stem)))
}

impl IgnoredItemKind {
    fn could_depend_on(self, key: &str) -> bool {
        let field = ColumnHeader::from_header(key, 0).field;
        let lower = key.to_lowercase();
        match self {
            Self::Element => true,
            Self::GraphAttribute if is_bandwidth(key) => true,
            Self::GraphAttribute | Self::NodeAttribute => {
                EdgeAttributeKind::from_key(key).is_some()
                    || ["latenc", "delay", "unit"]
                        .iter()
                        .any(|stem| lower.contains(stem))
            }
            Self::NodeName => field == Some(ColumnMeaning::Name) && key != "label" && key != "name",
            Self::EdgeAttribute => {
                EdgeAttributeKind::from_key(key).is_none()
                    && !is_bandwidth(key)
                    && !HARMLESS.contains(&lower.as_str())
            }
        }
    }

    fn note(self, names: &str) -> String {
        match self {
            Self::Element => {
                format!("ignored elements: {names}; only the graph's own nodes and edges are read")
            }
            Self::GraphAttribute => format!(
                "ignored graph attributes: {names}; each edge needs its own latency and unit"
            ),
            Self::NodeAttribute => {
                format!("ignored node attributes: {names}; only edges delay packets")
            }
            Self::NodeName => format!(
                "nodes are named by their ids, not by {names}; to use an attribute as the name, \
                 rename it to `label`"
            ),
            Self::EdgeAttribute => {
                format!("ignored edge attributes: {names}; they affect neither delays nor routes")
            }
        }
    }
}
