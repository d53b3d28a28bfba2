//! The option `--append`, which records the measurements of `measure` and `watch`.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_verify::recording::{PathSample, TraceRecorder};

#[derive(Debug, Clone, Args)]
pub(super) struct AppendArgs {
    /// Add the measured delays to this trace, for `longhaul replay`, `matrix plot` and plans
    #[arg(long, value_name = "FILE")]
    append: Option<PathBuf>,
}

/// The trace of `--append`, if the option is given.
#[derive(Debug, Clone)]
pub(super) struct Recorder(Option<TraceRecorder>);

impl AppendArgs {
    /// Fails if measurements could not be added to the file.
    pub(super) fn recorder(&self) -> anyhow::Result<Recorder> {
        let file = self.append.as_deref();
        anyhow::ensure!(
            file.is_none_or(|file| !longhaul_core::storage::is_output(file)),
            "--append needs a file, not standard output"
        );
        Ok(Recorder(file.map(TraceRecorder::new).transpose()?))
    }
}

impl Recorder {
    pub(super) const fn is_recording(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn into_inner(self) -> Option<TraceRecorder> {
        self.0
    }

    /// Records that the paths between `hosts` could not be measured, and returns the `error`.
    pub(super) fn record_gap(&self, hosts: &[String], error: anyhow::Error) -> anyhow::Error {
        if !hosts.is_empty()
            && let Err(unwritten) = self.record(SystemTime::now(), || PathSample::gaps(hosts))
        {
            output::eprint_events([Message::warning(unwritten)]);
        }
        error
    }

    pub(super) fn record(
        &self,
        at: SystemTime,
        samples: impl FnOnce() -> Vec<PathSample>,
    ) -> anyhow::Result<()> {
        if let Some(recorder) = &self.0 {
            output::eprint_events(recorder.append(at, &samples())?);
        }
        Ok(())
    }
}
