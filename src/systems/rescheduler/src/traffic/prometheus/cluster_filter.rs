//! Separates the clusters in a store that holds several, as Thanos and Mimir do.
//!
//! The results are filtered rather than the queries, so that a user's queries need no placeholder.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use longhaul_core::sanitize::short;

type Labels = BTreeMap<String, String>;

/// Usual labels for the cluster in which a series was scraped.
const STORE_LABELS: [&str; 7] = [
    "cluster",
    "cluster_id",
    "cluster_name",
    "k8s_cluster",
    "k8s_cluster_name",
    "kubernetes_cluster",
    "__tenant_id__",
];
/// Istio's labels for the clusters at the ends of a call.
const MESH_LABELS: [&str; 2] = ["destination_cluster", "source_cluster"];

/// A choice among the clusters of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterSelector {
    All,
    /// The series whose label has this value. An empty name selects those without the label.
    Named {
        label: String,
        name: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a label and its value, such as cluster=prod, or `all`")]
pub struct InvalidCluster;

impl FromStr for ClusterSelector {
    type Err = InvalidCluster;

    fn from_str(text: &str) -> Result<Self, InvalidCluster> {
        match text.split_once('=') {
            None if text == "all" => Ok(Self::All),
            Some((label, name)) if is_label(label) && name.chars().all(is_name_character) => {
                Ok(Self::Named {
                    label: label.to_owned(),
                    name: name.to_owned(),
                })
            }
            _ => Err(InvalidCluster),
        }
    }
}

fn is_label(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn is_name_character(c: char) -> bool {
    c.is_alphanumeric() || "-_.:/@ ".contains(c)
}

impl fmt::Display for ClusterSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Named { label, name } => write!(f, "{label}={name}"),
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    #[error(
        "Prometheus has this namespace in several clusters ({0}); choose one with \
         --prometheus-cluster LABEL=NAME, or sum them with --prometheus-cluster all"
    )]
    Several(String),
    #[error(
        "no series of this namespace has the label {wanted}; correct --prometheus-cluster (found: \
         {found})"
    )]
    Missing { wanted: String, found: String },
}

/// Selects the series of a cluster, and records the clusters that occur.
#[derive(Debug)]
pub(super) struct ClusterFilter<'a> {
    choice: Option<&'a ClusterSelector>,
    /// The values of each label in the accepted series.
    accepted: Vec<(&'a str, BTreeSet<String>)>,
    /// The clusters of the other series, as `LABEL=NAME`.
    rejected: BTreeSet<String>,
}

impl<'a> ClusterFilter<'a> {
    pub(super) fn new(choice: Option<&'a ClusterSelector>) -> Self {
        let mut labels = [STORE_LABELS.as_slice(), &MESH_LABELS].concat();
        if let Some(ClusterSelector::Named { label, .. }) = choice
            && !labels.contains(&label.as_str())
        {
            labels.push(label);
        }
        Self {
            choice,
            accepted: labels
                .into_iter()
                .map(|label| (label, BTreeSet::new()))
                .collect(),
            rejected: BTreeSet::new(),
        }
    }

    /// Returns the labels that queries must not sum over.
    pub(super) fn labels(&self) -> Vec<String> {
        self.accepted
            .iter()
            .map(|(label, _)| (*label).to_owned())
            .collect()
    }

    pub(super) fn accepts(&mut self, series: &Labels) -> bool {
        if let Some(ClusterSelector::Named { label, name }) = self.choice
            && value(series, label) != name
        {
            for (known, _) in &self.accepted {
                if known == label || series.contains_key(*known) {
                    self.rejected
                        .insert(format!("{known}={}", value(series, known)));
                }
            }
            return false;
        }
        for (label, names) in &mut self.accepted {
            names.insert(value(series, label).to_owned());
        }
        true
    }

    /// Fails if the accepted series name several clusters and the user has made no choice. Returns
    /// a note if they may still be from several.
    pub(super) fn check_accepted(&self) -> Result<Option<String>, ClusterError> {
        let mut note = None;
        for (label, names) in self.accepted.iter().filter(|(_, names)| names.len() > 1) {
            let list = list(names.iter().map(|name| format!("{label}={name}")));
            if self.choice.is_none() && names.iter().filter(|name| !name.is_empty()).count() > 1 {
                return Err(ClusterError::Several(list));
            }
            note.get_or_insert(format!(
                "the traffic totals may span several clusters: {list}"
            ));
        }
        Ok(note)
    }

    /// Returns the reason for an empty result, if that is the choice of cluster.
    pub(super) fn mismatch(self) -> Option<ClusterError> {
        let wanted = self.choice.filter(|_| !self.rejected.is_empty())?;
        Some(ClusterError::Missing {
            wanted: wanted.to_string(),
            found: list(self.rejected.into_iter()),
        })
    }
}

/// Returns the value of a label. An end outside the mesh counts for the cluster of the other end.
fn value<'a>(series: &'a Labels, label: &str) -> &'a str {
    if !MESH_LABELS.contains(&label) {
        return series.get(label).map_or("", String::as_str);
    }
    std::iter::once(label)
        .chain(MESH_LABELS)
        .filter_map(|label| series.get(label))
        .find(|name| *name != "unknown")
        .map_or("", String::as_str)
}

fn list(clusters: impl Iterator<Item = String>) -> String {
    short(&clusters.collect::<Vec<_>>().join(", "), 300)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn labels(text: &str) -> Labels {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(label, name)| (label.to_owned(), name.to_owned()))
            .collect()
    }

    #[test]
    fn end_outside_the_mesh_is_not_another_cluster() {
        let choice = "source_cluster=a".parse().unwrap();
        for choice in [None, Some(&choice)] {
            let mut filter = ClusterFilter::new(choice);
            assert!(filter.accepts(&labels("source_cluster=unknown destination_cluster=a")));
            assert!(filter.accepts(&labels("source_cluster=a destination_cluster=unknown")));
            assert_eq!(filter.check_accepted(), Ok(None));
            let other = labels("source_cluster=unknown destination_cluster=b");
            assert_eq!(filter.accepts(&other), choice.is_none());
            assert_eq!(filter.check_accepted().is_err(), choice.is_none());
        }
    }

    proptest! {
        #[test]
        fn clusters_are_never_summed_silently(
            series in prop::collection::btree_set("(cluster=[ab])? (cluster_id=[ab])?", 0..5),
            choice in prop::option::of("all|cluster=[ab]?"),
        ) {
            let choice = choice.map(|text| text.parse::<ClusterSelector>().unwrap());
            let mut filter = ClusterFilter::new(choice.as_ref());
            let accepted = series.iter().filter(|text| filter.accepts(&labels(text))).count();
            prop_assert_eq!(filter.check_accepted() == Ok(None), accepted < 2);
        }

        #[test]
        fn label_cannot_change_the_query(label in "[a-z]{0,3}[(){},\" $][a-z]{0,3}") {
            let text = format!("{label}=prod");
            prop_assert_eq!(text.parse::<ClusterSelector>(), Err(InvalidCluster));
        }
    }
}
