//! Non-blocking reads for pipelined questions. Answers arrive in question order.

use std::os::fd::BorrowedFd;
use std::time::Duration;

use super::PolicyProcess;
use crate::ReplyError;

impl PolicyProcess {
    /// Flushes pending input and returns the program's next line. Returns `None` if there is none
    /// within `timeout` or if `waker` becomes readable.
    pub(crate) fn poll_line(
        &mut self,
        waker: Option<BorrowedFd>,
        timeout: Duration,
    ) -> Result<Option<String>, ReplyError> {
        let mut line = self.take_line(0)?;
        if line.is_none() {
            self.write();
            self.wait(timeout, waker);
            self.write();
            let before = self.received.len();
            let is_open = self.read();
            line = self.take_line(0)?;
            if self.received.len() == before && line.is_none() {
                self.check_end(is_open)?;
            }
        }
        if let Some(line) = &line {
            self.transcript.received(line);
        }
        Ok(line)
    }
}
