//! [`IgnoredItems`]: tracks ignored parts of a graph that might affect a delay, link or name.

use std::collections::{BTreeMap, BTreeSet};

use super::EdgeAttributeKind;
use super::bandwidth::is_bandwidth;
use crate::csv::delay_cell::excerpt;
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
}

impl IgnoredItems {
    /// Records a key that the parser skipped. It is reported if it might affect a delay, link or
    /// name.
    pub(crate) fn check(&mut self, kind: IgnoredItemKind, key: &str) {
        let keys = self.keys.entry(kind).or_default();
        if !keys.contains_key(key) {
            keys.insert(key.to_owned(), kind.could_depend_on(key));
        }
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
            Self::Element => format!(
                "ignored elements: {names}; only the top-level nodes and edges of the first graph \
                 are read"
            ),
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
