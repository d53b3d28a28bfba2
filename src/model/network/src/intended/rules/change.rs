//! [`RuleChange`]: a command that changes the rules, and [`Expiry`], the end of a temporary one.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::{NameScope, Partition, PortFilter, Rejection, Rules, rule_text};
use crate::intended::{AccessProfile, PathRule, Regions};

/// A command that changes the rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant)] // A command has only a few.
pub enum RuleChange {
    Set(#[serde(with = "rule_text")] PathRule),
    /// Puts `nodes` behind an access network, for their paths to and from `peers` or all nodes.
    Profile {
        profile: AccessProfile,
        nodes: Vec<String>,
        peers: Option<Vec<String>>,
    },
    Partition(Partition),
    Reject(Rejection),
    /// Ends the partitions with these sides, or else such rejections. `None` ends all of both.
    Heal(Option<Partition>),
    /// Ends exactly the partition or rejection that this change starts.
    Undo(Box<Self>),
    /// Makes the agents remove the applied network at this time.
    EndNetwork(Expiry),
    /// Makes routes take notice of the failure or repair of these links.
    Converge(Vec<String>),
    /// Makes all of these changes or none.
    Several {
        changes: Vec<Self>,
        until: Option<Expiry>,
        /// True if no network is applied beneath the rules.
        is_standalone: bool,
    },
    /// Removes the temporary rules that have ended by this time.
    Expire(Expiry),
    /// Changes paths under a tag, by which [`Self::RemoveTagged`] undoes exactly that.
    Tagged(u64, Box<Self>),
    RemoveTagged(u64),
    /// Restricts a change of paths, a profile, a partition or its end to some ports.
    Selected(PortFilter, Box<Self>),
}

impl RuleChange {
    #[must_use]
    pub fn for_ports(self, ports: &PortFilter) -> Self {
        if ports.is_empty() {
            self
        } else {
            Self::Selected(ports.clone(), Box::new(self))
        }
    }

    /// Returns `true` if any part of the change is restricted to some ports.
    pub fn selects_ports(&self) -> bool {
        match self {
            Self::Several { changes, .. } => changes.iter().any(Self::selects_ports),
            Self::Tagged(_, change) => change.selects_ports(),
            other => matches!(other, Self::Selected(..)),
        }
    }

    pub(super) fn accepts_ports(&self) -> bool {
        match self {
            Self::Set(rule) => rule.link().is_none() && !rule.changes_links(),
            other => matches!(
                other,
                Self::Profile { .. } | Self::Partition(_) | Self::Heal(_)
            ),
        }
    }

    /// Returns `true` if the change adds a partition.
    pub fn cuts(&self) -> bool {
        match self {
            Self::Several { changes, .. } => changes.iter().any(Self::cuts),
            Self::Selected(_, change) => change.cuts(),
            other => matches!(other, Self::Partition(_)),
        }
    }

    /// Returns the ports that the change names, if it is a `set --clear` of paths.
    pub fn cleared_ports(&self) -> Option<PortFilter> {
        let (ports, change) = match self {
            Self::Selected(ports, inner) => (ports.clone(), &**inner),
            other => (PortFilter::default(), other),
        };
        matches!(change, Self::Set(rule) if rule.puts_back() && rule.link().is_none())
            .then_some(ports)
    }

    /// Returns `true` if the change only takes back earlier ones.
    pub fn only_removes(&self) -> bool {
        match self {
            Self::Set(rule) => rule.puts_back(),
            Self::Several { changes, .. } => changes.iter().all(Self::only_removes),
            Self::Selected(_, change) => change.only_removes(),
            Self::Heal(_)
            | Self::Undo(_)
            | Self::Converge(_)
            | Self::Expire(_)
            | Self::RemoveTagged(_) => true,
            Self::Profile { .. }
            | Self::Partition(_)
            | Self::Reject(_)
            | Self::EndNetwork(_)
            | Self::Tagged(..) => false,
        }
    }

    /// Returns the names of nodes, regions and services that must exist for this change.
    fn required_names(&self) -> Vec<String> {
        match self {
            Self::Set(rule) => rule.0.names().concat(),
            Self::Profile { nodes, peers, .. }
            | Self::Reject(Rejection {
                servers: nodes,
                clients: peers,
                ..
            })
            | Self::Partition(Partition {
                a: nodes, b: peers, ..
            }) => nodes
                .iter()
                .chain(peers.iter().flatten())
                .cloned()
                .collect(),
            Self::Several { changes, .. } => {
                changes.iter().flat_map(Self::required_names).collect()
            }
            Self::Tagged(_, change) | Self::Selected(_, change) | Self::Undo(change) => {
                change.required_names()
            }
            Self::Heal(_)
            | Self::EndNetwork(_)
            | Self::Converge(_)
            | Self::Expire(_)
            | Self::RemoveTagged(_) => Vec::new(),
        }
    }

    /// Returns `true` if the change needs no applied network.
    pub const fn is_standalone(&self) -> bool {
        matches!(
            self,
            Self::Several {
                is_standalone: true,
                ..
            }
        )
    }
}

impl Rules {
    /// Returns the first name in `change` that refers to nothing.
    pub fn unknown_name(
        &self,
        change: &RuleChange,
        scope: &NameScope,
        regions: &Regions,
    ) -> Option<String> {
        change.required_names().into_iter().find(|name| {
            let names = std::slice::from_ref(name);
            scope.resolve(names, regions, &self.regions).is_err()
        })
    }
}

/// The time at which a rule ends, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Expiry(pub u64);

impl Expiry {
    pub fn at(time: SystemTime) -> Self {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    pub fn time(self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.0)
    }

    /// Returns `true` if a rule that lasts `until` then is still in force after this time.
    pub(super) fn spares(self, until: Option<Self>) -> bool {
        until.is_none_or(|until| until > self)
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_rfc3339_seconds(self.time()).fmt(f)
    }
}

/// Returns a suffix such as ` (until 2026-11-22T04:12:00Z)` for a temporary rule.
pub(super) fn until_suffix(until: Option<Expiry>) -> String {
    until.map_or_else(String::new, |until| format!(" (until {until})"))
}
