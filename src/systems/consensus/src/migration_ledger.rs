//! The replicated state of migrations that managers carry out.
//!
//! ```text
//! Start ─► Stop ─► Check ─► Done
//!   └───────┴───────┴─► Restart ─► Withdraw ─► Undone
//! ```
//!
//! An instance is stopped only after the other domain's `start` has succeeded and been committed,
//! so a service always has one.

use serde::{Deserialize, Serialize};

use crate::NamedMigration;

/// Time in seconds before a rolled-back migration may be proposed again.
const RETRY_BAN_SECONDS: u64 = 86_400;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MigrationStage {
    /// The target domain starts the service.
    Start,
    /// The source domain stops the service.
    Stop,
    /// The target domain checks the service.
    Check,
    /// First step of a rollback: the source domain starts the service again.
    Restart,
    /// Second step of a rollback: the target domain stops the service.
    Withdraw,
    Done,
    Undone,
}

/// An action that a manager performs on a service in its own domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceAction {
    Start,
    Stop,
    Check,
}

impl ServiceAction {
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Check => "check",
        }
    }
}

impl MigrationStage {
    pub(crate) fn after_success(self) -> Self {
        match self {
            Self::Start => Self::Stop,
            Self::Stop => Self::Check,
            Self::Check | Self::Done => Self::Done,
            Self::Restart => Self::Withdraw,
            Self::Withdraw | Self::Undone => Self::Undone,
        }
    }

    /// Returns the stage that follows a failure, or `None` for rollback steps, which are retried.
    pub(crate) fn after_failure(self) -> Option<Self> {
        matches!(self, Self::Start | Self::Stop | Self::Check).then_some(Self::Restart)
    }

    /// Returns the stage that follows a timeout. Returns `None` for `Restart`: the target domain
    /// may run the service's only instance, so the rollback must wait.
    pub(crate) fn after_timeout(self) -> Option<Self> {
        self.after_failure()
            .or((self == Self::Withdraw).then_some(Self::Undone))
    }
}

/// A migration at one of its stages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationStep {
    /// The migration's ID: the index of the Raft log entry that started it.
    pub id: u64,
    pub stage: MigrationStage,
    #[serde(flatten)]
    pub moved: NamedMigration,
}

impl MigrationStep {
    pub fn verb(&self) -> ServiceAction {
        match self.stage {
            MigrationStage::Start | MigrationStage::Restart => ServiceAction::Start,
            MigrationStage::Stop | MigrationStage::Withdraw => ServiceAction::Stop,
            MigrationStage::Check | MigrationStage::Done | MigrationStage::Undone => {
                ServiceAction::Check
            }
        }
    }

    /// Returns the source and target domain of this step. A rollback swaps them, so the service is
    /// always stopped in the first and started in the second.
    pub fn direction(&self) -> (&str, &str) {
        match self.stage {
            MigrationStage::Restart | MigrationStage::Withdraw => {
                (&self.moved.to, &self.moved.from)
            }
            _ => (&self.moved.from, &self.moved.to),
        }
    }

    /// Returns the domain whose manager runs this step.
    pub(crate) fn actor(&self) -> &str {
        let (from, to) = self.direction();
        if self.verb() == ServiceAction::Stop {
            from
        } else {
            to
        }
    }

    pub(crate) fn key(&self) -> (u64, MigrationStage) {
        (self.id, self.stage)
    }
}

/// The content of a Raft log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum LedgerEntry {
    Open(NamedMigration),
    /// Advances migration `id` to the stage `to`. Ignored unless the migration is still at the
    /// stage `from`.
    Advance {
        id: u64,
        from: MigrationStage,
        to: MigrationStage,
        /// The leader's Unix time in seconds.
        at: u64,
    },
}

impl LedgerEntry {
    pub(crate) fn write(&self) -> Vec<u8> {
        // All keys are strings, so this cannot fail.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MigrationLedger {
    pub(crate) open: Option<MigrationStep>,
    /// Rolled-back migrations, each with the Unix time until which it must not be proposed again.
    barred: Vec<(NamedMigration, u64)>,
}

impl MigrationLedger {
    /// Applies a committed entry. Returns the new step, or `None` if the entry is stale.
    pub(crate) fn apply(&mut self, index: u64, entry: LedgerEntry) -> Option<MigrationStep> {
        match entry {
            LedgerEntry::Open(_) if self.open.is_some() => None,
            LedgerEntry::Open(moved) => {
                self.open = Some(MigrationStep {
                    id: index,
                    stage: MigrationStage::Start,
                    moved,
                });
                self.open.clone()
            }
            LedgerEntry::Advance { id, from, to, at } => {
                let mut step = self.open.take_if(|open| open.key() == (id, from))?;
                step.stage = to;
                self.barred.retain(|(_, until)| *until > at);
                match to {
                    MigrationStage::Done => {}
                    MigrationStage::Undone => self
                        .barred
                        .push((step.moved.clone(), at.saturating_add(RETRY_BAN_SECONDS))),
                    _ => self.open = Some(step.clone()),
                }
                Some(step)
            }
        }
    }

    pub(crate) fn is_barred(&self, service: &str, to: &str, unix_seconds: u64) -> bool {
        self.barred.iter().any(|(migration, until)| {
            migration.service == service && migration.to == to && *until > unix_seconds
        })
    }
}
