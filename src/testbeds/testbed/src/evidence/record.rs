//! [`FaultRecord`]: one fault and its effect. Performs no I/O.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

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
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct FaultRecord {
    pub command: FaultCommand,
    /// The fault in words, such as `partition between a and b`.
    pub fault: String,
    pub affected: u64,
    pub unit: EffectUnit,
    #[serde(rename = "active")]
    pub is_active: bool,
    /// The reason why the count may be too low.
    pub uncounted: Option<String>,
    /// False if the test expects that the fault may affect nothing.
    pub requires_traffic: bool,
    /// The ports and hosts that the fault names, and that have met no traffic, such as `port 80`.
    pub idle_servers: Vec<String>,
}

impl Serialize for FaultRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let document = json!({
            "command": self.command,
            "fault": self.fault,
            "affected": self.affected,
            "unit": self.unit,
            "packets": self.affected,
            "active": self.is_active,
            "uncounted": self.uncounted,
            "requires_traffic": self.requires_traffic,
            "idle_servers": self.idle_servers,
            "finding": self.finding(),
        });
        document.serialize(serializer)
    }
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
            is_active: false,
            uncounted: None,
            requires_traffic: true,
            idle_servers: Vec::new(),
        }
    }

    pub(super) fn has_met_traffic(&self) -> bool {
        self.affected > 0 && self.unit != EffectUnit::Programs
    }

    /// Describes the fault if it, or one of its servers, should have affected something, but has not.
    pub fn finding(&self) -> Option<String> {
        if !self.requires_traffic {
            return None;
        }
        if self.affected == 0 {
            return Some(format!("{self}; {}", self.advice()));
        }
        let server = OneLine(self.idle_servers.first()?);
        Some(format!(
            "`{}` met no traffic on {server}; check that the test uses each of its ports and hosts",
            OneLine(&self.fault)
        ))
    }

    fn advice(&self) -> &'static str {
        match self.unit {
            _ if self.uncounted.is_some() => {
                "counting needs nftables, which `longhaul kernel build` adds for virtual time"
            }
            EffectUnit::Packets => "check that the test uses these paths while the fault lasts",
            EffectUnit::Connections => "check that the test connects while the fault lasts",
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
