//! Prints the progress of a run.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::cluster_job::attach_command;
use crate::cli::progress::TrialProgress;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_experiment::execute::about;
use longhaul_experiment::plural::counted;
use longhaul_experiment::session::{SessionEvent, SessionObserver, TrialObserver};

/// Shorter runs print no lines of progress.
const LONG_RUN: Duration = Duration::from_secs(60);

/// Minimum time between two lines of progress.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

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
                    "job {} on {engine} runs {}; to attach again: {}",
                    job.handle.id,
                    counted(trials, "trial"),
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
                "{}; continuing to {next} repetitions",
                unclear_claims(undecided, repetitions)
            )?,
        }
        Ok(())
    }

    fn begin_trials(&mut self, count: usize, duration: Option<Duration>) -> Arc<dyn TrialObserver> {
        let log = output::is_verbose().then(|| ProgressLog::new(count, duration));
        if let Some(whole) = duration.filter(|whole| log.is_some() && *whole >= LONG_RUN) {
            output::eprint([Message::result(progress_line(0, count, whole))]);
        }
        let bar = match duration {
            Some(duration) => TrialProgress::timed(count, duration),
            None => TrialProgress::new(count),
        };
        Arc::new(TrialBar { bar, log })
    }
}

pub(super) fn unclear_claims(count: usize, repetitions: u32) -> String {
    let verb = if count == 1 { "is" } else { "are" };
    format!(
        "{} {verb} unclear after {}",
        counted(count, "claim"),
        counted(repetitions as usize, "repetition")
    )
}

/// Limits the rate of progress lines.
struct LineSchedule {
    /// Earliest time of the next line, in seconds since the start.
    next: AtomicU64,
}

impl LineSchedule {
    fn starting_at(first: Duration) -> Self {
        Self {
            next: AtomicU64::new(first.as_secs()),
        }
    }

    /// Returns `true` if a line is due, and then schedules the next.
    fn take_due(&self, elapsed: Duration) -> bool {
        let is_due = elapsed.as_secs() >= self.next.load(Ordering::Relaxed);
        if is_due {
            self.next
                .store((elapsed + LINE_INTERVAL).as_secs(), Ordering::Relaxed);
        }
        is_due
    }
}

/// Progress in whole lines, for `-v`, which has no bar.
struct ProgressLog {
    count: usize,
    started: Instant,
    ended: AtomicUsize,
    schedule: LineSchedule,
}

impl ProgressLog {
    fn new(count: usize, duration: Option<Duration>) -> Self {
        let is_long = duration.is_some_and(|whole| whole >= LONG_RUN);
        let first_line = if is_long { LINE_INTERVAL } else { LONG_RUN };
        Self {
            count,
            started: Instant::now(),
            ended: AtomicUsize::new(0),
            schedule: LineSchedule::starting_at(first_line),
        }
    }

    /// Counts a trial that has ended `elapsed` after the start, and returns a line if one is due.
    fn count_trial(&self, elapsed: Duration) -> Option<String> {
        let ended = self.ended.fetch_add(1, Ordering::Relaxed) + 1;
        if ended >= self.count || !self.schedule.take_due(elapsed) {
            return None;
        }
        let left = elapsed.mul_f64((self.count - ended) as f64 / ended as f64);
        Some(progress_line(ended, self.count, left))
    }
}

fn progress_line(ended: usize, count: usize, left: Duration) -> String {
    format!(
        "{ended} of {} done, {} left",
        counted(count, "trial"),
        about(left)
    )
}

struct TrialBar {
    bar: TrialProgress,
    log: Option<ProgressLog>,
}

impl TrialObserver for TrialBar {
    fn step(&self, step: &str) {
        self.bar.step(step);
    }

    fn ended(&self, strategy: &str) {
        self.bar.ended(strategy);
        if let Some(log) = &self.log
            && let Some(line) = log.count_trial(log.started.elapsed())
        {
            output::eprint([Message::result(line)]);
        }
    }

    fn waiting(&self, reason: &str) {
        output::eprint([Message::result(format!("waiting: {reason}"))]);
    }

    fn finish(&self) {
        self.bar.finish();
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
        output::print(
            out,
            [Message::result(format!(
                "copied into inputs/: {}",
                names.join(", ")
            ))],
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_runs_log_the_time_left_at_intervals() {
        let log = ProgressLog::new(4, Some(LONG_RUN));
        let lines = [20, 25, 90, 120].map(|seconds| {
            log.count_trial(Duration::from_secs(seconds))
                .unwrap_or_default()
        });
        assert_eq!(
            lines,
            [
                "1 of 4 trials done, about 60 s left",
                "",
                "3 of 4 trials done, about 30 s left",
                ""
            ]
        );
        assert_eq!(ProgressLog::new(4, None).count_trial(LINE_INTERVAL), None);
    }
}
