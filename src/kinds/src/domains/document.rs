//! Serde types for the `domains:` section and its events. The fields are documented on the
//! validated types that are built from these.

use std::path::PathBuf;

use serde::Deserialize;

use super::Generated;
use longhaul_core::units::Span;
use longhaul_core::yaml::{At, Text};
use longhaul_experiment::plan::EntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct Sections {
    pub(super) domains: At<ManagingDocument>,
    #[serde(default)]
    pub(super) timeline: Vec<At<EntryDocument<EventDocument>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ManagingDocument {
    pub(super) application: At<ApplicationDocument>,
    pub(super) duration: At<Text<Span>>,
    pub(super) propose: ProposeDocument,
    pub(super) seeds: Option<At<usize>>,
    pub(super) disk: Option<Text<Span>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum ApplicationDocument {
    File(PathBuf),
    Generated(Generated),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProposeDocument {
    pub(super) every: At<Text<Span>>,
    pub(super) timeout: At<Text<Span>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum EventDocument {
    Fail(String),
    Restart(String),
    Cut(String),
    Rejoin(String),
    Link(Box<PathRule>),
}
