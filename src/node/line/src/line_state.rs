//! The state that the threads of a line share: their groups of senders, and the links.
//!
//! A link must see the packets of all senders in time order. Each group therefore has a *horizon*,
//! before which it adds no packet to the links, and the links advance only to the earliest one. A
//! thread does not wait for a horizon that is too old, but reads that group's sockets itself.
//!
//! A thread locks at most one group at a time, and locks it before the links.

use std::io;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use nix::sys::epoll::{Epoll, EpollCreateFlags};

use crate::command_queue::CommandQueue;
use crate::error::LineError;
use crate::interface_sender::DueBatch;
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::Packet;
use crate::random_seed;
use crate::sender_group::{GroupIndex, SenderGroup};
use crate::shared_links::SharedLinks;
use longhaul_core::sync::lock;

/// A group, with the parts that are used without its lock.
#[derive(Debug)]
pub(crate) struct GroupHandle {
    group: Mutex<SenderGroup>,
    pub(crate) commands: Arc<CommandQueue>,
    /// Readable while a capture socket of the group is.
    pub(crate) sockets: Arc<Epoll>,
    /// The group's horizon, which is unlimited until its thread starts.
    horizon_ns: AtomicU64,
}

impl GroupHandle {
    pub(crate) fn lock(&self) -> MutexGuard<'_, SenderGroup> {
        lock(&self.group)
    }

    /// Makes the links wait for this group, which must have no senders yet.
    pub(crate) fn activate(&self) {
        self.horizon_ns.store(0, Ordering::Release);
    }

    fn horizon(&self) -> MonotonicTime {
        MonotonicTime::from_nanos(self.horizon_ns.load(Ordering::Acquire))
    }

    /// Calls [`SenderGroup::release`] on the locked `group`, and publishes its horizon.
    pub(crate) fn release(
        &self,
        group: &mut SenderGroup,
        now: MonotonicTime,
        batch: Option<&mut DueBatch>,
    ) {
        let horizon = group.release(now, batch);
        self.horizon_ns
            .fetch_max(horizon.as_nanos(), Ordering::Release);
    }
}

#[derive(Debug)]
pub(crate) struct LineState {
    pub(crate) groups: Vec<GroupHandle>,
    links: Arc<Mutex<SharedLinks<Packet>>>,
}

impl LineState {
    pub(crate) fn new(groups: NonZeroUsize) -> Result<Arc<Self>, LineError> {
        let links = Arc::new(Mutex::new(SharedLinks::with_groups(random_seed(), groups)));
        let groups = (0..groups.get()).map(|index| {
            let sockets = Arc::new(Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?);
            let group = SenderGroup::new(index, Arc::clone(&sockets), Arc::clone(&links))?;
            Ok(GroupHandle {
                group: Mutex::new(group),
                commands: Arc::new(CommandQueue::new()?),
                sockets,
                horizon_ns: AtomicU64::new(u64::MAX),
            })
        });

        let groups = groups
            .collect::<io::Result<_>>()
            .map_err(|source| LineError::kernel("set up", "the delay line", source))?;
        Ok(Arc::new(Self { groups, links }))
    }

    pub(crate) fn links(&self) -> MutexGuard<'_, SharedLinks<Packet>> {
        lock(&self.links)
    }

    /// Returns the earliest horizon, after bringing those before `wanted` up to `now` if possible.
    /// `own` is the group of the calling thread.
    pub(crate) fn horizon(
        &self,
        own: GroupIndex,
        wanted: MonotonicTime,
        now: MonotonicTime,
    ) -> Result<MonotonicTime, LineError> {
        let mut earliest = now;
        for (index, handle) in self.groups.iter().enumerate() {
            if handle.horizon() < wanted {
                let mut group = handle.lock();
                // The group's own thread may have done the work while it held the lock.
                if handle.horizon() < wanted {
                    let has_received = !group.is_overloaded && group.drain_capture()?;
                    handle.release(&mut group, now, None);
                    drop(group);
                    if has_received && index != own {
                        handle.commands.interrupt();
                    }
                }
            }
            earliest = earliest.min(handle.horizon());
        }
        Ok(earliest)
    }

    /// Advances the links far enough for their packets to leave on time. Returns `false` if a
    /// group holds them back.
    pub(crate) fn advance_links(
        &self,
        own: GroupIndex,
        now: MonotonicTime,
    ) -> Result<bool, LineError> {
        let Some(wanted) = self.links().required_time(now) else {
            return Ok(true);
        };

        let horizon = self.horizon(own, wanted, now)?;
        self.links().advance(horizon);
        Ok(horizon >= wanted)
    }
}
