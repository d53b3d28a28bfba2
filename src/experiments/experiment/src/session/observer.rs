//! The traits through which a session reports its progress.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::campaign::engine::SubmittedJob;

#[derive(Clone, Copy)]
pub enum SessionEvent<'a> {
    /// A new run has copied these files for its programs.
    FilesCopied(&'a BTreeSet<PathBuf>),
    /// The session has submitted a job or attached to one.
    JobStarted {
        job: &'a SubmittedJob,
        run: &'a Path,
        trials: usize,
    },
    /// Claims are unclear after `repetitions`, so the run grows to `next` repetitions.
    Extending {
        undecided: usize,
        repetitions: u32,
        next: u32,
    },
}

pub trait SessionObserver {
    /// Receives an event. An error ends the session.
    fn notify(&mut self, event: SessionEvent) -> anyhow::Result<()>;

    /// Returns the observer of the next `count` trials. Their total `duration` is known if they run
    /// in real time.
    fn begin_trials(&mut self, count: usize, duration: Option<Duration>) -> Arc<dyn TrialObserver>;
}

/// Follows the trials of one pass. All workers call it.
pub trait TrialObserver: Send + Sync {
    /// Receives a description of the current step.
    fn step(&self, step: &str);

    /// Counts a finished trial. `strategy` is empty for the trials of a job.
    fn ended(&self, strategy: &str);

    /// Receives each reason why a job makes no progress, once.
    fn waiting(&self, reason: &str);

    fn finish(&self);
}
