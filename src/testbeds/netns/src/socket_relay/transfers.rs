//! [`Transfers`]: one direction of a set of relayed connections.

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use tokio::sync::watch;

const END_POLL: Duration = Duration::from_millis(1);

/// The local and the remote port of the socket that sends to a relay.
pub type SenderPorts = [u16; 2];

#[derive(Default)]
pub struct Transfers {
    writing: AtomicUsize,
    /// Set at the end to the senders whose data has all arrived.
    complete: watch::Sender<Option<HashSet<SenderPorts>>>,
}

impl Transfers {
    /// Returns `true` if the relay holds data that a receiver has not taken.
    pub fn is_writing(&self) -> bool {
        self.writing.load(Ordering::SeqCst) > 0
    }

    /// Ends the transfers that are still open. Their receivers get a reset, unless the sender is
    /// among the `complete` ones.
    pub fn end(&self, complete: HashSet<SenderPorts>) {
        self.complete.send_replace(Some(complete));
        while self.complete.receiver_count() > 0 {
            thread::sleep(END_POLL);
        }
    }

    pub(super) fn begin_write(&self) -> WriteGuard<'_> {
        self.writing.fetch_add(1, Ordering::SeqCst);
        WriteGuard(&self.writing)
    }

    pub(super) fn subscribe(&self, sender: SenderPorts) -> TransferEnd {
        TransferEnd {
            sender,
            complete: self.complete.subscribe(),
        }
    }
}

pub(super) struct WriteGuard<'a>(&'a AtomicUsize);

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Holds up [`Transfers::end`] until it is dropped.
pub(super) struct TransferEnd {
    sender: SenderPorts,
    complete: watch::Receiver<Option<HashSet<SenderPorts>>>,
}

impl TransferEnd {
    /// Waits for the end, and returns `true` if all data of the sender has arrived.
    pub(super) async fn is_complete(&mut self) -> bool {
        let senders = self.complete.wait_for(Option::is_some).await;
        senders.is_ok_and(|senders| {
            senders
                .as_ref()
                .is_some_and(|complete| complete.contains(&self.sender))
        })
    }
}
