//! Logging through `tracing`.
//!
//! `-vv` shows the level `debug`: child processes, changes to the kernel, choices, phases, and
//! errors that do not stop a command. `-vvv` adds `trace`: queries and messages. Nothing is logged
//! per packet, and users' arguments, variables and headers stay out, as they may hold secrets.

mod capture;
#[cfg(feature = "program")]
mod subscriber;

use std::fmt::Display;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::panic::Location;

use nix::unistd::dup2_stderr;
use serde::{Deserialize, Serialize};
use tracing::{Level, Metadata};

pub use capture::{LogLine, capture, inherit, show};
#[cfg(feature = "program")]
pub use subscriber::{set_verbosity, start};

/// The detail of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verbosity {
    Debug,
    Trace,
}

impl Verbosity {
    /// Returns the verbosity for `count` times `-v`.
    pub const fn from_count(count: u8) -> Option<Self> {
        match count {
            0 | 1 => None,
            2 => Some(Self::Debug),
            _ => Some(Self::Trace),
        }
    }

    /// Returns the verbosity at which this process shows the lines of other processes.
    pub fn current() -> Option<Self> {
        if tracing::enabled!(target: capture::TARGET, Level::TRACE) {
            return Some(Self::Trace);
        }
        tracing::enabled!(target: capture::TARGET, Level::DEBUG).then_some(Self::Debug)
    }

    /// Returns the option that selects this verbosity in a helper process.
    pub const fn option(self) -> &'static str {
        match self {
            Self::Debug => "-vv",
            Self::Trace => "-vvv",
        }
    }

    const fn level(self) -> Level {
        match self {
            Self::Debug => Level::DEBUG,
            Self::Trace => Level::TRACE,
        }
    }

    /// Returns `true` for longhaul's own events up to this level. Libraries may log headers.
    fn includes(self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= self.level() && metadata.target().starts_with("longhaul")
    }
}

/// Keeps the log of a new daemon on the terminal until it is dropped.
pub struct StartupLog {
    /// The daemon's own standard error, if anything is logged.
    detached: Option<OwnedFd>,
}

impl StartupLog {
    /// Runs `detach`, and postpones its redirection of standard error.
    pub fn around<E: From<io::Error>>(detach: impl FnOnce() -> Result<(), E>) -> Result<Self, E> {
        if Verbosity::current().is_none() {
            return detach().map(|()| Self { detached: None });
        }
        let terminal = io::stderr().as_fd().try_clone_to_owned()?;
        detach()?;
        let detached = Some(io::stderr().as_fd().try_clone_to_owned()?);
        dup2_stderr(terminal).map_err(io::Error::from)?;
        Ok(Self { detached })
    }
}

impl Drop for StartupLog {
    fn drop(&mut self) {
        if let Some(detached) = &self.detached {
            dup2_stderr(detached).or_log("cannot leave the terminal");
        }
    }
}

/// Logs the error of an operation whose failure need not stop the caller.
pub trait OrLog<T> {
    /// Returns the value, or logs the error after `failure`, such as "cannot remove the socket".
    #[track_caller]
    fn or_log(self, failure: &str) -> Option<T>;
}

impl<T, E: Display> OrLog<T> for Result<T, E> {
    fn or_log(self, failure: &str) -> Option<T> {
        let caller = Location::caller();
        self.inspect_err(|error| log_error(failure, error, caller))
            .ok()
    }
}

fn log_error(failure: &str, error: &dyn Display, caller: &Location<'_>) {
    tracing::debug!(at = %caller, "{failure}: {error:#}");
}
