//! The options that select a time window and paths of a trace.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use jiff::tz::TimeZone;

use longhaul_network::timeline::{PathFilter, TimeBound, TraceSelection};

#[derive(Debug, Clone, Default, Args)]
pub(super) struct TimeWindowArgs {
    /// Use a recording from this time on: 2026-11-17T14:00 (UTC), or 2d for two days ago
    #[arg(long, value_name = "TIME")]
    since: Option<TimeBound>,
    /// Use a recording up to this time; a duration counts from --since if that is a date
    #[arg(long, value_name = "TIME")]
    until: Option<TimeBound>,
}

impl TimeWindowArgs {
    pub(super) fn selection(&self) -> TraceSelection {
        TraceSelection {
            since: self.since.clone(),
            until: self.until.clone(),
            now: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default(),
            zone: Some(TimeZone::system()),
            ..TraceSelection::default()
        }
    }
}

#[derive(Debug, Clone, Default, Args)]
pub(super) struct TraceSelectionArgs {
    #[command(flatten)]
    window: TimeWindowArgs,
    /// Use only these paths of a recording: NODE, FROM,TO, or A+B for both directions; may be
    /// repeated. A matrix keeps the named nodes
    #[arg(long, value_name = "PATH")]
    path: Vec<PathFilter>,
}

impl TraceSelectionArgs {
    pub(super) fn is_given(&self) -> bool {
        self.selection().is_given()
    }

    pub(super) fn selection(&self) -> TraceSelection {
        TraceSelection {
            paths: self.path.clone(),
            ..self.window.selection()
        }
    }

    pub(super) fn has_end(&self) -> bool {
        self.window.until.is_some()
    }

    pub(super) fn without_window(&self) -> Self {
        Self {
            window: TimeWindowArgs::default(),
            path: self.path.clone(),
        }
    }

    /// Formats only the paths as flags.
    pub(super) fn path_flags(&self) -> String {
        self.without_window().as_flags()
    }

    /// Formats the given options as flags, each preceded by a space.
    pub(super) fn as_flags(&self) -> String {
        let since = self
            .window
            .since
            .iter()
            .map(|time| format!(" --since '{time}'"));
        let until = self
            .window
            .until
            .iter()
            .map(|time| format!(" --until '{time}'"));
        let paths = self
            .path
            .iter()
            .map(|path| format!(" --path '{}'", path.to_string().replace('\'', r"'\''")));
        since.chain(until).chain(paths).collect()
    }
}
