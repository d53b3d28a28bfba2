//! The options that select a time window and paths of a trace.

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context;
use clap::Args;

use super::matrix::{SplitRtt, print_note};
use longhaul_network::timeline::{PathFilter, TimeBound, TraceSample, TraceScan, TraceSelection};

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
            paths: Vec::new(),
            now: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default(),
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

    /// Passes the selected samples of the trace in `files` to `each`, and prints the notes. Round
    /// trips are halved.
    pub(super) fn scan(
        &self,
        files: &[PathBuf],
        each: &mut dyn FnMut(TraceSample),
    ) -> anyhow::Result<TraceScan> {
        let name = files[0].display();
        let reader = SplitRtt::halving(self.clone());
        let scanned = match files {
            [file] => reader.scan(file, each)?,
            _ => reader.scan_joined(files, each)?,
        };
        let (scan, has_round_trips) = scanned.with_context(|| {
            format!(
                "{name} is not a recording, which has the columns time,from,to,delay; make one \
                 with `longhaul measure --append FILE`"
            )
        })?;
        if has_round_trips {
            print_note(&format!(
                "{name}: the delays are halves of its round-trip times"
            ));
        }
        Ok(scan)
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
