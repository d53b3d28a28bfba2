//! [`Fault`]: a disturbance of nodes or programs that lasts until it is ended. Performs no I/O.
//!
//! Faults may overlap in any way, so every subset of a trial's faults is a valid timeline.

use std::fmt;
use std::str::FromStr;

use serde_json::{Value, json};

use super::{LongRunningProgram, NodeRoleQuery};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;

/// Maximum number of faults that a trial draws.
pub const MAX_FAULTS: usize = 1_000;

/// Maximum offset of a clock in one fault.
pub(super) const MAX_SKEW: Span = Span::from_secs(366 * 86_400);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) effect: FaultEffect,
    /// Empty for all nodes that the effect can act on.
    pub(super) victims: Vec<FaultTarget>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FaultEffect {
    /// Cuts the victims off from `others`, or from all other nodes.
    Partition {
        others: Option<Vec<FaultTarget>>,
        is_one_way: bool,
    },
    /// Kills the program with this index in `start`, and starts it again at the end.
    Kill(usize),
    Pause(usize),
    /// Kills all programs of `start`, and drops what they have not synced.
    PowerLoss,
    Skew(ClockSkew),
}

/// A node, or the one that has a role when the fault begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FaultTarget {
    Node(NodeName),
    Role(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultKind {
    Partition,
    Kill,
    Pause,
    PowerLoss,
    Skew,
}

impl FaultKind {
    /// The kinds with their names in `faults`.
    pub(super) const ALL: [(&str, Self); 5] = [
        ("partition", Self::Partition),
        ("kill", Self::Kill),
        ("pause", Self::Pause),
        ("powerLoss", Self::PowerLoss),
        ("skew", Self::Skew),
    ];

    pub(super) const fn noun(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::PowerLoss => "power loss",
            Self::Skew => "clock skew",
        }
    }

    pub(super) const fn needs_virtual_time(self) -> bool {
        matches!(self, Self::PowerLoss | Self::Skew)
    }
}

/// The offset of a wall clock from the true time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClockSkew {
    pub(super) size: Span,
    pub(super) is_behind: bool,
}

impl ClockSkew {
    pub(super) fn as_nanos(self) -> i64 {
        let size = self.size.as_nanos().cast_signed();
        if self.is_behind { -size } else { size }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("expected a clock skew of at most a year, such as +5s or -200ms")]
pub(super) struct ParseSkewError;

impl FromStr for ClockSkew {
    type Err = ParseSkewError;

    fn from_str(text: &str) -> Result<Self, ParseSkewError> {
        let size = text.strip_prefix(['+', '-']).unwrap_or(text).parse().ok();
        Ok(Self {
            size: size
                .filter(|size| *size <= MAX_SKEW)
                .ok_or(ParseSkewError)?,
            is_behind: text.starts_with('-'),
        })
    }
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_behind { '-' } else { '+' }, self.size)
    }
}

/// Returns the names of nodes and roles.
pub(super) fn names<'a>(targets: &'a [FaultTarget], roles: &'a [NodeRoleQuery]) -> Vec<&'a str> {
    let names = targets.iter().map(|target| match target {
        FaultTarget::Node(name) => name.as_str(),
        FaultTarget::Role(role) => roles[*role].name.as_str(),
    });
    names.collect()
}

impl Fault {
    pub(super) fn kind(&self) -> FaultKind {
        match self.effect {
            FaultEffect::Partition { .. } => FaultKind::Partition,
            FaultEffect::Kill(_) => FaultKind::Kill,
            FaultEffect::Pause(_) => FaultKind::Pause,
            FaultEffect::PowerLoss => FaultKind::PowerLoss,
            FaultEffect::Skew(_) => FaultKind::Skew,
        }
    }

    /// Returns the fault as the event of a timeline entry.
    pub(super) fn to_event(
        &self,
        programs: &[LongRunningProgram],
        roles: &[NodeRoleQuery],
    ) -> Value {
        let on = names(&self.victims, roles);
        match &self.effect {
            FaultEffect::Partition { others, is_one_way } => {
                let others = others.iter().map(|others| names(others, roles));
                let sides: Vec<_> = std::iter::once(on).chain(others).collect();
                let mut event = json!({ "partition": sides });
                if *is_one_way {
                    event["oneWay"] = true.into();
                }
                event
            }
            FaultEffect::Kill(program) => json!({"kill": programs[*program].name, "on": on}),
            FaultEffect::Pause(program) => json!({"pause": programs[*program].name, "on": on}),
            FaultEffect::PowerLoss => json!({ "powerLoss": on }),
            FaultEffect::Skew(skew) => json!({"skew": skew.to_string(), "on": on}),
        }
    }

    /// Describes the fault in a phrase such as `kill etcd on a, b`.
    pub(super) fn describe(
        &self,
        programs: &[LongRunningProgram],
        roles: &[NodeRoleQuery],
    ) -> String {
        let on = match names(&self.victims, roles).as_slice() {
            [] => "all its nodes".to_owned(),
            names => names.join(", "),
        };
        match &self.effect {
            FaultEffect::Partition { others, is_one_way } => {
                let others = others
                    .as_ref()
                    .map(|others| names(others, roles).join(", "));
                let others = others.as_deref().unwrap_or("all others");
                if *is_one_way {
                    format!("partition from {on} to {others}")
                } else {
                    format!("partition between {on} and {others}")
                }
            }
            FaultEffect::Kill(program) => format!("kill {} on {on}", programs[*program].name),
            FaultEffect::Pause(program) => format!("stop {} on {on}", programs[*program].name),
            FaultEffect::PowerLoss => format!("power loss on {on}"),
            FaultEffect::Skew(skew) => format!("clock skew of {skew} on {on}"),
        }
    }
}
