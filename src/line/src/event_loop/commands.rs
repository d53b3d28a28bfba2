//! Carries out the commands for a line's thread.

use std::io;
use std::sync::atomic::Ordering;

use nix::sys::epoll::{EpollEvent, EpollFlags};

use super::{EventLoop, LineMode, kernel_error, token};
use crate::command_queue::DelayLineCommand;
use crate::cpu_priority::PriorityGuard;
use crate::error::LineError;
use crate::interface_sender::{InterfaceSender, SenderId};
use crate::path_table::PathTable;
use crate::timestamp_conversion;
use longhaul_core::units::Span;

const DRAIN_TIMEOUT: Span = Span::from_millis(1_000);

impl EventLoop {
    /// Executes the next command, if any. Replies are ignored if their recipient has gone.
    pub(super) fn handle_command(&mut self, priority: &PriorityGuard) -> Result<(), LineError> {
        let Some(command) = self.commands.pop() else {
            return Ok(());
        };
        // Packets that were sent before a change still get the old impairments.
        self.drain_capture()?;
        self.emit_due(timestamp_conversion::now());
        let now = timestamp_conversion::now();
        let (is_done, reply) = match command {
            DelayLineCommand::Attach(sender, paths, reply) => {
                let id = sender.id;
                self.attach(*sender, priority);
                (self.replace(id, paths), reply)
            }
            DelayLineCommand::Replace(id, paths, reply) => (self.replace(id, paths), reply),
            DelayLineCommand::SetLinks(id, hops, reply) => {
                let sender = self.senders.get(&id);
                for (sender, hop) in sender.into_iter().cycle().zip(&hops) {
                    self.links
                        .set(hop, sender.schedule.framing, self.complete_until);
                }
                (sender.is_some(), reply)
            }
            DelayLineCommand::Retire(id, reply) => {
                let is_known = self.retire(id);
                self.update(id);
                (is_known, reply)
            }
            DelayLineCommand::Flush(id, reply) => (self.finish(id)?, reply),
            DelayLineCommand::ReadLinks {
                with_history,
                reply,
            } => {
                let _ = reply.send(self.links.usage(now, with_history));
                return Ok(());
            }
            DelayLineCommand::RecordLinks(step, reply) => {
                self.links.record_history(now, step);
                (true, reply)
            }
        };
        if is_done {
            let _ = reply.send(());
        }
        Ok(())
    }

    fn attach(&mut self, sender: InterfaceSender, guard: &PriorityGuard) {
        let id = sender.id;
        sender
            .shared
            .numbers
            .niceness
            .store(guard.niceness, Ordering::Relaxed);
        sender.shared.priority.get_or_init(|| guard.priority);
        let mut sockets = sender.capture.sockets.iter().enumerate();
        let watched = sockets.try_for_each(|(position, socket)| {
            self.sockets.add(
                socket,
                EpollEvent::new(EpollFlags::EPOLLIN, token(id, position)),
            )
        });
        let count = self.ready.len() + sender.capture.sockets.len();
        self.ready.resize(count, EpollEvent::empty());
        self.senders.insert(id, sender);
        if let Err(errno) = watched {
            self.fail(id, &kernel_error("poll the sockets of")(errno.into()));
        }
    }

    /// Installs a sender's paths. Returns `false` if the sender has ended.
    fn replace(&mut self, id: SenderId, paths: PathTable) -> bool {
        let Some(sender) = self.senders.get_mut(&id) else {
            return false;
        };
        sender.replace(paths, &mut self.links, timestamp_conversion::now());
        self.update(id);
        let senders = self.senders.values();
        self.shortest_delay = senders
            .filter_map(|sender| sender.schedule.shortest_delay())
            .min();
        true
    }

    /// Stops reading a sender's sockets. Returns `false` if the sender has ended.
    fn retire(&mut self, id: SenderId) -> bool {
        let Some(sender) = self.senders.get_mut(&id) else {
            return false;
        };
        if !std::mem::replace(&mut sender.is_retired, true) {
            for socket in &sender.capture.sockets {
                // This fails only for a socket that could not be added.
                let _ = self.sockets.delete(socket);
            }
            self.ready
                .truncate(self.ready.len() - sender.capture.sockets.len());
        }
        true
    }

    /// Sends all packets of a sender that have not entered a link, and retires it.
    fn finish(&mut self, id: SenderId) -> Result<bool, LineError> {
        let start = timestamp_conversion::now();
        while self.mode == LineMode::Single
            && self.drain_capture()?
            && timestamp_conversion::now().since(start) < DRAIN_TIMEOUT
        {}
        let is_known = self.retire(id);
        if let Some(sender) = self.senders.get_mut(&id) {
            sender.release_all(timestamp_conversion::now(), &mut self.resources.pool);
        }
        self.flush(id, timestamp_conversion::now());
        while let Some(retry) = self.senders.get(&id).and_then(InterfaceSender::retry) {
            let waited = self.timer.wait(Some(retry), []).map_err(io::Error::from);
            waited.map_err(kernel_error("wait for the timer of"))?;
            self.flush(id, timestamp_conversion::now());
        }
        Ok(is_known)
    }

    pub(super) fn fail(&mut self, id: SenderId, error: &LineError) {
        if let Some(sender) = self.senders.get(&id) {
            sender.shared.fail(error.to_string());
        }
        self.remove(id, error.to_string());
    }

    /// Removes a sender. Its packets on links are dropped when they have crossed them.
    pub(super) fn remove(&mut self, id: SenderId, reason: String) {
        self.retire(id);
        let Some(sender) = self.senders.remove(&id) else {
            return;
        };
        if let Some(time) = sender.listed_at {
            self.events.remove(&(time, id));
        }
        match self.mode {
            LineMode::Single => self.end_reason = Some(reason),
            // Closing a packet socket takes milliseconds, which other senders cannot spare.
            LineMode::Central => drop(std::thread::Builder::new().spawn(move || drop(sender))),
        }
    }
}
