//! Sends the due packets of one interface. Only the thread that serves the interface does so, and
//! it holds no lock meanwhile.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use crate::counters::{SenderStatus, add};
use crate::error::LineError;
use crate::frame_emitter::FrameEmitter;
use crate::monotonic_time::MonotonicTime;
use crate::packet_buffer::{BufferPool, Packet};

/// The packets that are sent through the interface's egress, instead of to its driver.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EgressUse {
    /// Large segments that the driver cannot split.
    pub(crate) kernel_segments: bool,
    /// All packets.
    pub(crate) uses_qdisc: bool,
}

impl EgressUse {
    pub(crate) fn store(self, status: &SenderStatus) {
        status
            .kernel_segments
            .store(self.kernel_segments, Ordering::Relaxed);
        status.uses_qdisc.store(self.uses_qdisc, Ordering::Relaxed);
    }
}

/// The frames that are left after an attempt to send.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Backlog {
    pub(crate) frames: usize,
    /// Time to retry the frames that the driver refused.
    pub(crate) retry_at: Option<MonotonicTime>,
}

#[derive(Debug)]
pub(crate) struct SenderOutput {
    emitter: FrameEmitter,
    shared: Arc<SenderStatus>,
    retry_at: Option<MonotonicTime>,
}

impl SenderOutput {
    pub(crate) fn new(emitter: FrameEmitter, shared: Arc<SenderStatus>) -> Self {
        Self {
            emitter,
            shared,
            retry_at: None,
        }
    }

    pub(crate) fn push(&mut self, packet: Packet, now: MonotonicTime, pool: &mut BufferPool) {
        self.emitter.kernel_segments = self.shared.kernel_segments.load(Ordering::Relaxed);
        self.emitter.uses_qdisc = self.shared.uses_qdisc.load(Ordering::Relaxed);
        self.emitter.push(packet, now, pool);
    }

    /// Sends the queued packets. Fails if the interface is gone.
    pub(crate) fn flush(
        &mut self,
        now: MonotonicTime,
        pool: &mut BufferPool,
    ) -> Result<Backlog, LineError> {
        if !self.emitter.is_empty() && self.retry_at.is_none_or(|retry| retry <= now) {
            let flush = self.emitter.flush(now, pool)?;
            add(&self.shared.numbers.emitted, flush.emitted);
            add(&self.shared.numbers.dropped_emit, flush.dropped);
            if let Some(failure) = flush.failure {
                self.shared.fail(failure);
            }
            self.retry_at = flush.again;
        }

        Ok(Backlog {
            frames: self.emitter.len(),
            retry_at: self.retry_at,
        })
    }
}
