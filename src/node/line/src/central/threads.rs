//! Shares the senders of a central line among up to one thread for each CPU.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::LineError;
use crate::command_queue::CommandQueue;
use crate::event_loop::{EventLoop, LineMode};
use crate::interface_sender::SenderId;
use crate::line_state::LineState;
use crate::sender_group::GroupIndex;
use crate::shared_links::group_of;

/// The threads of a central line. Each starts with its first sender, as most labs never connect.
#[derive(Debug, Default)]
pub(super) struct LineThreads {
    line: Option<Arc<LineState>>,
    started: BTreeSet<GroupIndex>,
    next_id: SenderId,
}

impl LineThreads {
    fn line(&mut self) -> Result<Arc<LineState>, LineError> {
        if let Some(line) = &self.line {
            return Ok(Arc::clone(line));
        }

        let cpus = std::thread::available_parallelism()
            .map_err(|source| LineError::kernel("count the CPUs of", "the delay line", source))?;
        Ok(Arc::clone(self.line.insert(LineState::new(cpus)?)))
    }

    /// Starts the thread of a group unless it runs already, and returns its commands.
    pub(super) fn start(&mut self, group: GroupIndex) -> Result<Arc<CommandQueue>, LineError> {
        let line = self.line()?;
        let commands = Arc::clone(&line.groups[group].commands);
        if !self.started.contains(&group) {
            EventLoop::spawn(LineMode::Central, line, group)?;
            self.started.insert(group);
        }
        Ok(commands)
    }

    /// Returns the ID of a new sender, and the commands of its thread.
    pub(super) fn add_sender(&mut self) -> Result<(SenderId, Arc<CommandQueue>), LineError> {
        let id = self.next_id;
        let group = group_of(id, self.line()?.groups.len());
        let commands = self.start(group)?;
        self.next_id += 1;
        Ok((id, commands))
    }
}
