//! [`Partition`]: a cut as the user stated it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::node_selection::PathSelection;
use super::{Expiry, PortFilter, RejectionSettings};
use longhaul_core::sanitize::OneLine;
use longhaul_shaping::ProtocolPorts;

/// A cut between two sides. Each side is a list of nodes, patterns, regions and services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub a: Vec<String>,
    /// The other side; `None` means all nodes outside `a`.
    pub b: Option<Vec<String>>,
    /// True if only packets from `a` to `b` are lost.
    pub one_way: bool,
}

impl Partition {
    /// Describes the partition as JSON, with its `ports` unless it cuts all.
    pub fn document(&self, ports: &PortFilter) -> serde_json::Value {
        let mut document = serde_json::json!(self);
        if !ports.is_empty() {
            document["ports"] = serde_json::json!(ports);
        }
        document
    }

    /// Returns `true` if both partitions name the same sides, in any order that means the same.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let [(a, b), theirs] = [self, other].map(|partition| {
            let a = Some(partition.a.iter().collect::<BTreeSet<_>>());
            (a, partition.b.as_ref().map(BTreeSet::from_iter))
        });
        self.one_way == other.one_way
            && ((&a, &b) == (&theirs.0, &theirs.1) || !self.one_way && (b, a) == theirs)
    }
}

/// Formats the sides, as in `between eu and us,ap` or `from db to all others`.
impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let a = OneLine(self.a.join(","));
        let b = self.b.as_ref().map(|names| names.join(","));
        let b = OneLine(b.as_deref().unwrap_or("all others"));
        if self.one_way {
            write!(f, "from {a} to {b}")
        } else {
            write!(f, "between {a} and {b}")
        }
    }
}

/// A partition or rejection with its names resolved. The paths of a rejection start at its servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ResolvedPartition {
    pub(super) stated: Partition,
    pub(super) paths: PathSelection,
    #[serde(default, skip_serializing_if = "PortFilter::is_empty")]
    pub(super) ports: PortFilter,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<Expiry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rejection: Option<RejectionSettings>,
}

impl ResolvedPartition {
    pub(super) const fn loses_packets(&self) -> bool {
        self.rejection.is_none()
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.has_same_effect(other) && self.paths.among == other.paths.among
    }

    /// Like [`is_same`](Self::is_same), but among whichever hosts.
    pub(super) fn has_same_effect(&self, other: &Self) -> bool {
        let is_same_partition =
            other.loses_packets() && self.is_partition(&other.stated) && self.ports == other.ports;
        is_same_partition || self.rejects_same(other)
    }

    pub(super) fn is_partition(&self, stated: &Partition) -> bool {
        self.loses_packets() && self.stated.is_same(stated)
    }

    /// Returns services that include all the traffic which the rule affects.
    pub(super) fn services(&self) -> Vec<ProtocolPorts> {
        let wrapped = self.rejection.as_ref().and_then(|own| own.wrapped.as_ref());
        match wrapped {
            Some(servers) => servers.tcp_services(),
            None if self.ports.only.is_empty() => vec![ProtocolPorts::All],
            None => self.ports.only.clone(),
        }
    }

    /// Describes the rule with its kind, as in `partition between a and b`.
    pub(super) fn label(&self) -> String {
        if self.loses_packets() {
            format!("partition {self}")
        } else {
            format!("rejection of {self}")
        }
    }
}

impl fmt::Display for ResolvedPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rejection {
            Some(settings) => self.fmt_rejection(settings, f),
            None => write!(f, "{}{}", self.stated, self.ports),
        }
    }
}
