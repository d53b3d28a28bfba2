//! [`FaultRecord`]: one fault and its effect. Performs no I/O.

use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::FaultCommand;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EffectUnit {
    #[default]
    Packets,
    Connections,
    Programs,
}

/// One fault, from its start to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    pub command: FaultCommand,
    /// The fault in words, such as `partition between a and b`.
    pub fault: String,
    pub affected: u64,
    pub unit: EffectUnit,
    /// Equals `affected` in any unit, as the manual documents both fields.
    pub packets: u64,
    #[serde(rename = "active")]
    pub is_active: bool,
    /// The reason why the count may be too low.
    pub uncounted: Option<String>,
}

impl FaultRecord {
    /// Creates the record of a fault that is not in force.
    pub fn new(command: FaultCommand, target: &str, affected: u64) -> Self {
        let (name, unit) = match command {
            FaultCommand::Partition => ("partition", EffectUnit::Packets),
            FaultCommand::Set => ("set", EffectUnit::Packets),
            FaultCommand::Timeline => ("timeline", EffectUnit::Packets),
            FaultCommand::Reject => ("reject", EffectUnit::Connections),
            FaultCommand::Kill => ("kill", EffectUnit::Programs),
            FaultCommand::Pause => ("pause", EffectUnit::Programs),
            FaultCommand::Stop => ("stop", EffectUnit::Programs),
            FaultCommand::Restart => ("restart", EffectUnit::Programs),
        };
        Self {
            command,
            fault: format!("{name} {target}"),
            affected,
            unit,
            packets: affected,
            is_active: false,
            uncounted: None,
        }
    }

    pub(super) fn add(&mut self, count: u64) {
        self.affected += count;
        self.packets = self.affected;
    }

    /// Returns the advice for a fault without effect.
    pub fn advice(&self) -> &'static str {
        match self.unit {
            EffectUnit::Packets => "check that the test uses these paths while the fault lasts",
            EffectUnit::Connections => {
                "check that the test connects while the fault lasts, and name the server's own \
                 port instead of a published one"
            }
            EffectUnit::Programs => "restart or resume the program first",
        }
    }
}

impl fmt::Display for FaultRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (noun, missing) = match self.unit {
            EffectUnit::Packets => ("packet", "traffic"),
            EffectUnit::Connections => ("connection", "traffic"),
            EffectUnit::Programs => ("program", "running program"),
        };
        write!(f, "`{}` ", OneLine(&self.fault))?;
        match (self.affected, &self.uncounted) {
            (0, Some(why)) => write!(
                f,
                "may have met no {missing}, as it could not be counted ({why})"
            ),
            (0, None) => write!(f, "met no {missing}"),
            (1, None) => write!(f, "affected 1 {noun}"),
            (count, None) => write!(f, "affected {count} {noun}s"),
            (count, Some(_)) => write!(f, "affected {count} or more {noun}s"),
        }
    }
}
