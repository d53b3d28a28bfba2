//! A child process that answers requests line by line, and is pinged when it is silent.

use std::io;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::heartbeat::{Heartbeat, HeartbeatStatus};
use super::lease::LeaseTime;
use super::line_io::LineStream;
use super::process_control::ProcessHandle;
use super::protocol::HeartbeatMessage;

pub struct SupervisedProcess {
    pub process: ProcessHandle,
    pub lines: LineStream,
    pub heartbeat: Heartbeat,
}

impl SupervisedProcess {
    /// Supervises the process at the other end of `stream`. `start` is the timeout for its first
    /// message.
    pub fn new(
        process: ProcessHandle,
        stream: UnixStream,
        start: Duration,
        now: LeaseTime,
    ) -> io::Result<Self> {
        Ok(Self {
            process,
            lines: LineStream::new(stream)?,
            heartbeat: Heartbeat::new(start, now),
        })
    }

    /// Returns the received lines, and whether the connection has ended. After the first line, the
    /// process may be silent for `limit`.
    pub fn read(&mut self, now: LeaseTime, limit: Duration) -> (Vec<Vec<u8>>, bool) {
        let written = self.lines.flush();
        let (lines, end) = self.lines.read_lines();
        if !lines.is_empty() {
            self.heartbeat.heard(now);
            self.heartbeat.set_limit(limit);
        }
        (lines, written.is_err() || end.is_some())
    }

    /// Returns `true` if the process is hung. Sends it the ping `beat` if it has been silent for a
    /// while.
    pub fn hangs(&mut self, now: LeaseTime, beat: u64) -> bool {
        let finding = self.heartbeat.check(now);
        if finding == HeartbeatStatus::Ask {
            self.heartbeat.asked(now);
            // A write error is detected later, when the connection closes.
            let _ = self.lines.write_json(&HeartbeatMessage { beat });
        }
        finding == HeartbeatStatus::Hangs
    }
}
