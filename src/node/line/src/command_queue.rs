//! The commands for a line's thread, and the handle through which a sender is controlled.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, mpsc};

use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::capture::CaptureSockets;
use crate::counters::{LineCounters, SenderStatus};
use crate::error::LineError;
use crate::frame_emitter::FrameEmitter;
use crate::interface_sender::{InterfaceSender, SenderId};
use crate::path_table::PathTable;
use crate::shared_links::LinkUsage;
use longhaul_core::sync::lock;
use longhaul_core::units::Span;
use longhaul_shaping::{Hop, Impairment, PacketSelector};

/// A change of the line. The thread drops `ReplySender` without a value if it cannot carry it out.
#[derive(Debug)]
pub(crate) enum DelayLineCommand {
    Attach(
        Box<(InterfaceSender, FrameEmitter)>,
        PathTable,
        ReplySender<()>,
    ),
    Replace(SenderId, PathTable, ReplySender<()>),
    SetLinks(SenderId, Vec<Arc<Hop>>, ReplySender<()>),
    /// Stop capturing for a sender, and remove it once its packets have left on time.
    Retire(SenderId, ReplySender<()>),
    /// Send a sender's packets at once, and retire it.
    Flush(SenderId, ReplySender<()>),
    ReadLinks {
        with_history: bool,
        reply: ReplySender<Vec<LinkUsage>>,
    },
    RecordLinks(Span, ReplySender<()>),
}

pub(crate) type ReplySender<T> = mpsc::Sender<T>;

#[derive(Debug)]
pub(crate) struct CommandQueue {
    /// The pending commands, or the reason why the thread has ended.
    commands: Mutex<Result<VecDeque<DelayLineCommand>, String>>,
    wake: EventFd,
}

impl CommandQueue {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            commands: Mutex::new(Ok(VecDeque::new())),
            wake: EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?,
        })
    }

    /// Returns an event that is readable while commands are pending.
    pub(crate) fn wake(&self) -> &EventFd {
        &self.wake
    }

    /// Returns `true` if a command is pending. Never waits for a thread that is adding one.
    pub(crate) fn has_pending(&self) -> bool {
        self.commands
            .try_lock()
            .is_ok_and(|commands| commands.as_ref().is_ok_and(|commands| !commands.is_empty()))
    }

    /// Makes the thread plan its next wake-up again, if it waits for a command.
    pub(crate) fn interrupt(&self) {
        // This only fails if the counter of the event overflows.
        let _ = self.wake.write(1);
    }

    /// Passes a command to the thread, and waits until it has been carried out.
    pub(crate) fn ask<T>(
        &self,
        command: impl FnOnce(ReplySender<T>) -> DelayLineCommand,
    ) -> Result<T, LineError> {
        let (reply, answer) = mpsc::channel();
        let command = command(reply);
        if let Ok(commands) = &mut *lock(&self.commands) {
            commands.push_back(command);
            self.interrupt();
        } else {
            drop(command);
        }
        answer.recv().or_else(|_| {
            self.check()?;
            let reason = "its interface no longer exists".to_owned();
            Err(LineError::Stopped { reason })
        })
    }

    /// Fails if the thread has ended.
    pub(crate) fn check(&self) -> Result<(), LineError> {
        match &*lock(&self.commands) {
            Ok(_) => Ok(()),
            Err(reason) => Err(LineError::Stopped {
                reason: reason.clone(),
            }),
        }
    }

    /// Removes the next command. The event stays readable until the queue is empty.
    pub(crate) fn pop(&self) -> Option<DelayLineCommand> {
        let mut commands = lock(&self.commands);
        let commands = commands.as_mut().ok()?;
        let command = commands.pop_front();
        if commands.is_empty() {
            let _ = self.wake.read();
        }
        command
    }

    /// Fails all pending and later commands.
    pub(crate) fn close(&self, reason: String) {
        *lock(&self.commands) = Err(reason);
    }
}

/// The control of one sender of a line. Dropping it sends the held packets at once.
#[derive(Debug)]
pub(crate) struct SenderHandle {
    pub(crate) commands: Arc<CommandQueue>,
    id: SenderId,
    pub(crate) shared: Arc<SenderStatus>,
    capture: Arc<CaptureSockets>,
}

impl SenderHandle {
    pub(crate) fn attach(
        commands: &Arc<CommandQueue>,
        sender: InterfaceSender,
        emitter: FrameEmitter,
        paths: &BTreeMap<PacketSelector, Impairment>,
    ) -> Result<Self, LineError> {
        let handle = Self {
            commands: Arc::clone(commands),
            id: sender.id,
            shared: Arc::clone(&sender.shared),
            capture: Arc::clone(&sender.capture),
        };
        handle.ask(|reply| {
            DelayLineCommand::Attach(Box::new((sender, emitter)), PathTable::new(paths), reply)
        })?;
        Ok(handle)
    }

    fn ask(
        &self,
        command: impl FnOnce(ReplySender<()>) -> DelayLineCommand,
    ) -> Result<(), LineError> {
        self.commands.ask(command).map_err(|error| {
            let failure = self.shared.failure();
            failure.map_or(error, |reason| LineError::Stopped { reason })
        })
    }

    pub(crate) fn set_paths(
        &self,
        paths: &BTreeMap<PacketSelector, Impairment>,
    ) -> Result<(), LineError> {
        self.ask(|reply| DelayLineCommand::Replace(self.id, PathTable::new(paths), reply))
    }

    pub(crate) fn set_links(&self, hops: Vec<Arc<Hop>>) -> Result<(), LineError> {
        self.ask(|reply| DelayLineCommand::SetLinks(self.id, hops, reply))
    }

    /// Leaves the capture sockets to another line. Held packets leave when they are due.
    pub(crate) fn retire(&self) -> Result<(), LineError> {
        self.ask(|reply| DelayLineCommand::Retire(self.id, reply))
    }

    pub(crate) fn counters(&self) -> LineCounters {
        self.shared.counters(&self.capture)
    }
}

impl Drop for SenderHandle {
    fn drop(&mut self) {
        // A sender that has ended holds no packets.
        let _ = self.ask(|reply| DelayLineCommand::Flush(self.id, reply));
    }
}
