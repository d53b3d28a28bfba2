//! Carries out the commands for a line's thread.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{EventLoop, LineMode, kernel_error};
use crate::command_queue::DelayLineCommand;
use crate::cpu_priority::PriorityGuard;
use crate::error::LineError;
use crate::frame_emitter::FrameEmitter;
use crate::interface_sender::{InterfaceSender, SenderId};
use crate::sender_output::SenderOutput;
use crate::timestamp_conversion;
use longhaul_core::units::Span;
use longhaul_shaping::Hop;

const DRAIN_TIMEOUT: Span = Span::from_millis(1_000);

impl EventLoop {
    /// Executes the next command, if any. Replies are ignored if their recipient has gone.
    pub(super) fn handle_command(&mut self, priority: &PriorityGuard) -> Result<(), LineError> {
        let Some(command) = self.line.groups[self.index].commands.pop() else {
            return Ok(());
        };

        // Packets that were sent before a change still get the old impairments.
        self.group().drain_capture()?;
        let drained = timestamp_conversion::now();
        self.take_due(drained)?;
        self.send(drained);

        let now = timestamp_conversion::now();
        let (is_done, reply) = match command {
            DelayLineCommand::Attach(parts, paths, reply) => {
                let (sender, emitter) = *parts;
                let id = sender.id;
                self.attach(sender, emitter, priority);
                (self.group().replace(id, paths, now), reply)
            }
            DelayLineCommand::Replace(id, paths, reply) => {
                (self.group().replace(id, paths, now), reply)
            }
            DelayLineCommand::SetLinks(id, hops, reply) => (self.set_links(id, &hops)?, reply),
            DelayLineCommand::Retire(id, reply) => {
                let mut group = self.group();
                let is_known = group.retire(id);
                group.update(id);
                (is_known, reply)
            }
            DelayLineCommand::Flush(id, reply) => (self.finish(id)?, reply),
            DelayLineCommand::ReadLinks {
                with_history,
                reply,
            } => {
                let usage = self.line.links().usage(now, with_history);
                let _ = reply.send(usage);
                return Ok(());
            }
            DelayLineCommand::RecordLinks(step, reply) => {
                self.line.links().record_history(now, step);
                (true, reply)
            }
        };
        if is_done {
            let _ = reply.send(());
        }
        Ok(())
    }

    fn attach(&mut self, sender: InterfaceSender, emitter: FrameEmitter, guard: &PriorityGuard) {
        let shared = Arc::clone(&sender.shared);
        shared
            .numbers
            .niceness
            .store(guard.niceness, Ordering::Relaxed);
        shared.priority.get_or_init(|| guard.priority);

        self.outputs
            .insert(sender.id, SenderOutput::new(emitter, shared));
        self.group().attach(sender);
    }

    /// Changes directions of links. Returns `false` if the sender that asks has ended.
    fn set_links(&self, id: SenderId, hops: &[Arc<Hop>]) -> Result<bool, LineError> {
        let group = self.group();
        let Some(framing) = group.senders.get(&id).map(|sender| sender.schedule.framing) else {
            return Ok(false);
        };
        drop(group);

        let now = timestamp_conversion::now();
        let horizon = self.line.horizon(self.index, now, now)?;
        let mut links = self.line.links();
        for hop in hops {
            links.set(hop, framing, horizon);
        }
        drop(links);

        // Packets of any group may now be due earlier.
        for handle in &self.line.groups {
            handle.commands.interrupt();
        }
        Ok(true)
    }

    /// Sends all packets of a sender that have not entered a link, and retires it.
    fn finish(&mut self, id: SenderId) -> Result<bool, LineError> {
        let start = timestamp_conversion::now();
        let mut group = self.line.groups[self.index].lock();
        while self.mode == LineMode::Single
            && group.drain_capture()?
            && group.has_more
            && timestamp_conversion::now().since(start) < DRAIN_TIMEOUT
        {}
        let is_known = group.retire(id);
        if let Some(sender) = group.senders.get_mut(&id) {
            sender.release_all(timestamp_conversion::now(), &mut self.batch);
        }
        drop(group);

        loop {
            self.batch.add_sender(id);
            self.send(timestamp_conversion::now());
            let backlog = self.group().senders.get(&id).map(|sender| sender.backlog);
            let Some(retry) = backlog.and_then(|backlog| backlog.retry_at) else {
                return Ok(is_known);
            };
            let waited = self.timer.wait(Some(retry), []).map_err(io::Error::from);
            waited.map_err(kernel_error("wait for the timer of"))?;
        }
    }
}
