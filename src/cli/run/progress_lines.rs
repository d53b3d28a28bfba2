//! Prints the progress of a run.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::cluster_job::attach_command;
use crate::cli::progress::TrialProgress;
use crate::cli::terminal;
use longhaul_core::sanitize::shown_path;
use longhaul_experiment::session::{SessionEvent, SessionObserver, TrialObserver};

pub(super) struct ProgressPrinter<'a> {
    pub(super) out: &'a mut dyn Write,
}

impl SessionObserver for ProgressPrinter<'_> {
    fn notify(&mut self, event: SessionEvent) -> anyhow::Result<()> {
        match event {
            SessionEvent::FilesCopied(files) => print_copies(files, self.out)?,
            SessionEvent::JobStarted { job, run, trials } => {
                let engine = job.engine.name();
                writeln!(
                    self.out,
                    "job {} on {engine} runs {trials} trials; to attach again: {}",
                    job.handle.id,
                    attach_command(engine, run)
                )?;
                self.out.flush()?;
            }
            SessionEvent::Extending {
                undecided,
                repetitions,
                next,
            } => writeln!(
                self.out,
                "{undecided} claims are unclear after {repetitions} repetitions; continuing to \
                 {next} repetitions"
            )?,
        }
        Ok(())
    }

    fn begin_trials(&mut self, count: usize, duration: Option<Duration>) -> Arc<dyn TrialObserver> {
        Arc::new(TrialBar(match duration {
            Some(duration) => TrialProgress::timed(count, duration),
            None => TrialProgress::new(count),
        }))
    }
}

struct TrialBar(TrialProgress);

impl TrialObserver for TrialBar {
    fn step(&self, step: &str) {
        self.0.step(step);
    }

    fn ended(&self, strategy: &str) {
        self.0.ended(strategy);
    }

    fn waiting(&self, reason: &str) {
        let _ = writeln!(terminal::errors(), "waiting: {reason}");
    }

    fn finish(&self) {
        self.0.finish();
    }
}

/// Lists the files that a new run copies for its programs.
fn print_copies(files: &BTreeSet<PathBuf>, out: &mut dyn Write) -> io::Result<()> {
    const SHOWN: usize = 20;
    let mut names: Vec<String> = files
        .iter()
        .take(SHOWN)
        .map(|file| shown_path(file))
        .collect();
    if files.len() > SHOWN {
        names.push(format!("and {} more, see inputs.json", files.len() - SHOWN));
    }
    if !names.is_empty() {
        writeln!(out, "copied into inputs/: {}", names.join(", "))?;
    }
    Ok(())
}
