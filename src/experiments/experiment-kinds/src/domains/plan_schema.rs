//! Serde types for the `domains:` section and its events.

use std::path::PathBuf;

use serde::Deserialize;

use super::RandomApplication;
use longhaul_consensus::LimitDocument;
use longhaul_core::units::Span;
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct PlanSections {
    /// Experiment in which domain managers agree on migrations.
    pub(super) domains: Located<DomainsDocument>,
    /// Events of each trial.
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::DomainsScenario: PlanSections);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct DomainsDocument {
    /// Services and their affinities.
    pub(super) application: Located<ApplicationDocument>,
    /// Duration of a trial, such as 60s.
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Timing of the leader's proposals.
    pub(super) propose: ProposalSettingsDocument,
    /// Bounds on the content of domains. Later entries override earlier ones.
    #[serde(default)]
    pub(super) limits: Vec<Located<LimitDocument>>,
    /// Number of managers with known addresses. Default: all.
    pub(super) seeds: Option<Located<usize>>,
    /// Simulated time to persist a record.
    pub(super) disk: Option<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum ApplicationDocument {
    /// Path of a domains file, relative to the plan.
    File(PathBuf),
    /// Draws a random application.
    Generated(RandomApplication),
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ProposalSettingsDocument {
    /// Time between proposals, such as 2s.
    pub(super) every: Located<FromStrValue<Span>>,
    /// Time to wait for votes, such as 1s.
    pub(super) timeout: Located<FromStrValue<Span>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    /// Kills the manager of this node, or the `leader`.
    Fail(String),
    /// Starts a failed manager with its persisted state.
    Restart(String),
    /// Drops all packets to and from this manager.
    Cut(String),
    /// Ends the `cut` of this manager.
    Rejoin(String),
    /// Changes paths or a shared link, like a rule of an impairment file.
    Link(Box<PathRule>),
}
