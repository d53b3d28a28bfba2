//! A temporary process that delays an interface's packets while the keeper (the agent's daemon) is
//! replaced.

use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::time::Duration;

use super::host_protocol::HostSettings;
use super::keeper::HostKernel;
use super::process_control::{
    ProcessHandle, close_all_but, fork_off, leave_starter, outlast_signals, set_name,
};
use longhaul_core::log::OrLog;
use longhaul_shaping::Row;
use longhaul_tc::TcError;

/// Maximum time to wait for queued packets to drain. Packets with a longer delay are sent early.
const MAX_DRAIN: Duration = Duration::from_secs(10);
/// Timeout for the interim process to exit after draining.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub(super) enum InterimProcessError {
    #[error(
        "cannot start the temporary process that delays packets while the agent is replaced: {0}"
    )]
    Spawn(#[from] io::Error),
    #[error(
        "the temporary process that delays packets while the agent is replaced exited immediately"
    )]
    Exited,
    /// The interim process has failed, with this message.
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Tidy(TcError),
}

/// A handle of the interim process, which delays packets until it is dropped.
pub(super) struct InterimProcess {
    process: ProcessHandle,
    lifeline: PipeWriter,
    pub(super) longest: Duration,
}

impl InterimProcess {
    /// Starts the interim process and waits until it has applied `row`. The interim process also
    /// exits if the caller is killed.
    pub(super) fn start(
        host: &mut dyn HostKernel,
        row: &Row,
        settings: &HostSettings,
    ) -> Result<Self, InterimProcessError> {
        let (read_status, status) = io::pipe()?;
        let (until, lifeline) = io::pipe()?;
        let pid = fork_off(|| {
            close_all_but(&[status.as_raw_fd(), until.as_raw_fd()]);
            interim_main(host, row, settings, &status, &until)
        });
        drop((status, until));
        let process = ProcessHandle::open(pid?)?;
        let mut line = String::new();
        BufReader::new(read_status).read_line(&mut line)?;
        if let Ok(nanoseconds) = line.trim_end().parse() {
            return Ok(Self {
                process,
                lifeline,
                longest: Duration::from_nanos(nanoseconds).min(MAX_DRAIN),
            });
        }
        process.end(EXIT_TIMEOUT);
        // The interfaces before the failed one would lose their packets.
        host.tidy(settings).map_err(InterimProcessError::Tidy)?;
        Err(if line.is_empty() {
            InterimProcessError::Exited
        } else {
            InterimProcessError::Failed(line)
        })
    }

    /// Stops the interim process once the new daemon has taken over, and waits until its queued
    /// packets have been sent.
    pub(super) fn end(
        self,
        host: &mut dyn HostKernel,
        settings: &HostSettings,
    ) -> Result<(), InterimProcessError> {
        drop(self.lifeline);
        self.process.end(self.longest + EXIT_TIMEOUT);
        host.tidy(settings).map_err(InterimProcessError::Tidy)
    }
}

/// Main function of the interim process: reports the longest delay in nanoseconds, or an error, and
/// runs until its pipe closes.
fn interim_main(
    host: &mut dyn HostKernel,
    row: &Row,
    settings: &HostSettings,
    mut status: &PipeWriter,
    mut until: &PipeReader,
) -> i32 {
    set_name("lh-interim");
    outlast_signals();
    leave_starter().or_log("cannot detach the interim line");
    let outcome = host.stand_in(row, settings, &mut |longest| {
        let _ = writeln!(status, "{}", longest.as_nanos());
        let _ = until.read_to_end(&mut Vec::new());
    });
    if let Err(why) = &outcome {
        let _ = writeln!(status, "{why}");
    }
    i32::from(outcome.is_err())
}
