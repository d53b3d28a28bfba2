//! Progress lines, shown only on a terminal.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use longhaul_core::sanitize::OneLine;

/// Redraw interval.
const TICK: Duration = Duration::from_millis(100);

/// Returns where to draw. Lines of the log or of `-v` would break a progress line.
fn draw_target() -> ProgressDrawTarget {
    let has_lines = tracing::enabled!(tracing::Level::DEBUG) || crate::output::is_verbose();
    if has_lines || crate::output::is_quiet() {
        ProgressDrawTarget::hidden()
    } else {
        ProgressDrawTarget::stderr()
    }
}

/// Progress line on standard error, if that is a terminal.
pub struct Progress {
    bar: ProgressBar,
}

impl Default for Progress {
    fn default() -> Self {
        Self::new()
    }
}

impl Progress {
    /// Creates a progress line that shows nothing yet.
    pub fn new() -> Self {
        let bar = ProgressBar::with_draw_target(None, draw_target());
        Self { bar }
    }

    /// Shows `step` as the current activity, whose duration is unknown.
    pub fn set_step(&self, step: &str) {
        tracing::debug!("{step}");
        self.bar.set_style(ProgressStyle::default_spinner());
        self.bar.set_message(format!("{} …", OneLine(step)));
        self.bar.enable_steady_tick(TICK);
    }

    /// Shows `step` as the current activity, which is expected to take `duration`.
    pub fn run(&self, step: &str, duration: Duration) {
        tracing::debug!("{step}, for about {duration:.1?}");
        let total = u64::try_from(duration.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        // The text next to the bar takes at most 46 columns; a wrapped line could not be redrawn.
        let width = longhaul_core::terminal::columns(io::stderr())
            .unwrap_or(80)
            .saturating_sub(47)
            .min(40);
        let bar = if width < 5 {
            String::new()
        } else {
            format!("[{{bar:{width}}}] ")
        };
        if let Ok(style) =
            ProgressStyle::with_template(&format!("{{msg:24}} {bar}{{percent:>3}} %, {{eta}} left"))
        {
            self.bar.set_style(style.progress_chars("=> "));
        }
        self.bar.reset();
        self.bar.set_length(total);
        let bar = self.bar.clone();
        let waited = OneLine(step).to_string();
        self.bar.set_message(waited.clone());
        // The thread ends when the time is up, the next step changes the length, or the process
        // exits.
        std::thread::spawn(move || {
            while !bar.is_finished() && bar.length() == Some(total) {
                let passed = u64::try_from(bar.elapsed().as_millis()).unwrap_or(total);
                bar.set_position(passed.min(total));
                if passed >= total {
                    // The command is still waiting for late replies, for a time that depends on the
                    // longest path.
                    bar.set_message(format!("{waited}: waiting for last replies"));
                    break;
                }
                std::thread::sleep(TICK);
            }
        });
    }

    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.finish();
    }
}

/// A progress display for a series of trials, with an estimate of the remaining time.
pub struct TrialProgress {
    bar: ProgressBar,
    /// Duration of a trial in milliseconds, if it is known.
    each: Option<u64>,
    ended: Arc<AtomicU64>,
}

impl TrialProgress {
    /// Starts with none of `count` trials completed.
    pub fn new(count: usize) -> Self {
        Self::with_template(
            count as u64,
            None,
            "trial {pos}/{len} [{bar:30}] {eta} left, last: {msg}",
        )
    }

    /// Like [`new`](Self::new), for trials with a known total duration `whole`.
    pub fn timed(count: usize, whole: Duration) -> Self {
        let each = u64::try_from(whole.as_millis()).unwrap_or(u64::MAX) / (count as u64).max(1);
        let trials = Self::with_template(
            each * count as u64,
            Some(each),
            "[{bar:30}] {eta} left, {msg}",
        );
        let bar = trials.bar.clone();
        let ended = Arc::clone(&trials.ended);
        // The thread ends when the bar is finished or the process exits.
        std::thread::spawn(move || {
            let mut last = (0, Instant::now());
            while !bar.is_finished() {
                let now = ended.load(Ordering::Relaxed);
                if now != last.0 {
                    last = (now, Instant::now());
                }
                let within = u64::try_from(last.1.elapsed().as_millis())
                    .unwrap_or(each)
                    .min(each);
                bar.set_position(now * each + within);
                std::thread::sleep(TICK);
            }
        });
        trials
    }

    fn with_template(length: u64, each: Option<u64>, template: &str) -> Self {
        let bar = ProgressBar::with_draw_target(Some(length), draw_target());
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.enable_steady_tick(TICK);
        Self {
            bar,
            each,
            ended: Arc::default(),
        }
    }

    /// Shows the current step of a trial.
    pub fn step(&self, step: &str) {
        self.bar.set_message(OneLine(step).to_string());
    }

    pub fn ended(&self, strategy: &str) {
        self.ended.fetch_add(1, Ordering::Relaxed);
        if self.each.is_none() {
            self.bar.set_message(OneLine(strategy).to_string());
            self.bar.inc(1);
        }
    }

    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}
