//! Collects log lines in one process, so that another can show them.
//!
//! An agent outlives the commands that it serves, and they differ in their verbosity. It therefore
//! returns the lines of each request with the response.

use std::fmt::{self, Write};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber, dispatcher, span};

use super::Verbosity;

/// The target under which the lines of other processes appear.
pub(super) const TARGET: &str = "longhaul_agent";

/// Maximum number of lines of one capture.
const MAX_LINES: usize = 5_000;

/// A line that another process has logged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    pub level: Verbosity,
    pub text: String,
}

/// Logs the lines of another process, after the name of their origin.
pub fn show(origin: &str, lines: &[LogLine]) {
    for LogLine { level, text } in lines {
        match level {
            Verbosity::Debug => tracing::debug!(target: TARGET, "[{origin}] {text}"),
            Verbosity::Trace => tracing::trace!(target: TARGET, "[{origin}] {text}"),
        }
    }
}

/// Runs `work`, and returns the lines that it logs on this thread. Without a verbosity, they go to
/// this process's log as usual.
pub fn capture<T>(verbosity: Option<Verbosity>, work: impl FnOnce() -> T) -> (T, Vec<LogLine>) {
    let Some(verbosity) = verbosity else {
        return (work(), Vec::new());
    };
    let dispatch = Dispatch::new(Collector {
        verbosity,
        lines: Mutex::default(),
    });
    let value = dispatcher::with_default(&dispatch, work);
    let lines = dispatch.downcast_ref().map(Collector::take);
    (value, lines.unwrap_or_default())
}

/// Wraps the body of a new thread, so that it logs where the calling thread does.
pub fn inherit<T>(body: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let dispatch = dispatcher::get_default(Dispatch::clone);
    move || dispatcher::with_default(&dispatch, body)
}

struct Collector {
    verbosity: Verbosity,
    lines: Mutex<Vec<LogLine>>,
}

impl Collector {
    fn take(&self) -> Vec<LogLine> {
        std::mem::take(&mut self.lines.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && self.verbosity.includes(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.verbosity.level().into())
    }

    fn event(&self, event: &Event<'_>) {
        let is_trace = *event.metadata().level() == Level::TRACE;
        let mut line = LogLine {
            level: if is_trace {
                Verbosity::Trace
            } else {
                Verbosity::Debug
            },
            text: String::new(),
        };
        event.record(&mut line);
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() == MAX_LINES {
            line.text = format!("the log is cut after {MAX_LINES} lines");
        }
        if lines.len() <= MAX_LINES {
            lines.push(line);
        }
    }

    // Spans are never enabled.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.text, "{value:?}"),
            name => write!(self.text, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(verbosity: Option<Verbosity>) -> Vec<String> {
        let ((), lines) = capture(verbosity, || {
            tracing::debug!(count = 3, "sent");
            tracing::debug!(target: "hyper", "a header");
            let thread = std::thread::spawn(inherit(|| tracing::trace!("read")));
            thread.join().expect("no panic");
        });
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn captures_own_events_up_to_the_verbosity() {
        assert_eq!(texts(None), [""; 0]);
        assert_eq!(texts(Some(Verbosity::Debug)), ["sent count=3"]);
        assert_eq!(texts(Some(Verbosity::Trace)), ["sent count=3", "read"]);
    }

    #[test]
    fn long_capture_is_cut_with_a_note() {
        let ((), lines) = capture(Some(Verbosity::Debug), || {
            (0..2 * MAX_LINES).for_each(|number| tracing::debug!(number));
        });
        assert_eq!(lines.len(), MAX_LINES + 1);
        assert_eq!(lines[MAX_LINES].text, "the log is cut after 5000 lines");
    }
}
