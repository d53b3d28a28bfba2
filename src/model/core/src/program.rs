//! Code shared by all command-line programs: version, duration limits, output and exit codes.
//!
//! Exit codes are 0 for success, 1 for a negative result, and 2 for invalid input or a system
//! error.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::OnceLock;

use crate::remedy::with_remedy;
use crate::sanitize::{elide_long_words, excerpt};
use crate::terminal;
use crate::text_decoding::TextDecodeError;
use crate::units::{Span, UnitError, write_moment};

static VERSION: OnceLock<&'static str> = OnceLock::new();

/// Initializes the process: sets the value returned by [`version`] and starts
/// [logging](crate::log).
///
/// Only binaries embed the Git revision, so that libraries need not be rebuilt for every commit.
#[cfg(feature = "program")]
pub fn start(version: &'static str) {
    let _ = VERSION.set(version);
    crate::host_user_lookup::use_built_in_sources();
    crate::log::start();
}

pub fn version() -> &'static str {
    VERSION.get().copied().unwrap_or(env!("CARGO_PKG_VERSION"))
}

/// Maximum duration that an option accepts. Adding several such durations cannot overflow a clock.
pub const YEAR: Span = Span::from_secs(366 * 86_400);

const DAY: Span = Span::from_secs(86_400);

/// Returns a parser for durations between `min` and `max`. The limits prevent clock overflow.
pub fn time(
    min: Span,
    max: Span,
) -> impl Fn(&str) -> Result<Span, String> + Clone + Send + Sync + 'static {
    move |text| {
        let span: Span = text.parse().map_err(|error: UnitError| error.to_string())?;
        if (min..=max).contains(&span) {
            return Ok(span);
        }
        Err(format!(
            "{} is not between {} and {}",
            excerpt(text.trim()),
            format_limit(min),
            format_limit(max)
        ))
    }
}

/// Formats a duration limit, in days if it is at least two days.
fn format_limit(span: Span) -> String {
    match span.as_nanos() / DAY.as_nanos() {
        0 | 1 => write_moment(span),
        days => format!("{days} days"),
    }
}

/// Runs `command` with locked standard output and returns its exit code, printing any error.
pub fn finish(command: impl FnOnce(&mut dyn Write) -> anyhow::Result<ExitCode>) -> ExitCode {
    let mut out = io::stdout().lock();
    let outcome = command(&mut out).and_then(|code| {
        out.flush()?;
        Ok(code)
    });
    outcome.unwrap_or_else(|error| report(&error))
}

/// Prints `error` to standard error and returns the exit code for it.
pub fn report(error: &anyhow::Error) -> ExitCode {
    // A closed pipe, as in `longhaul … | head`, is not a failure.
    let mut reasons = error.chain().filter_map(|cause| cause.downcast_ref());
    if reasons.any(|reason: &io::Error| reason.kind() == io::ErrorKind::BrokenPipe) {
        return ExitCode::SUCCESS;
    }
    let message = elide_long_words(&with_remedy(&format_chain(error)));
    let _ = writeln!(terminal::errors(), "error: {message}");
    ExitCode::from(2)
}

/// Formats an error and its causes, stopping at a [`TextDecodeError`], whose message already
/// includes its source.
fn format_chain(error: &anyhow::Error) -> String {
    let mut messages = Vec::<String>::new();
    for cause in error.chain() {
        let message = cause.to_string();
        // Some errors both quote their source and return it.
        if messages
            .last()
            .is_none_or(|last| !last.ends_with(&format!(": {message}")))
        {
            messages.push(message);
        }
        if cause.is::<TextDecodeError>() {
            break;
        }
    }
    messages.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_file_is_reported_once() {
        let missing = TextDecodeError::from(io::Error::from(io::ErrorKind::NotFound));
        let error = anyhow::Error::new(missing).context("cannot read a.yaml");
        let message = format_chain(&error);
        assert_eq!(message, "cannot read a.yaml: there is no such file");
    }
}
