//! A shutdown signal that is sent once and observed by every connection.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// The sending half of the shutdown signal.
#[derive(Debug)]
pub struct ShutdownSender {
    sender: watch::Sender<()>,
    requested: Arc<AtomicBool>,
}

/// The receiving half of the shutdown signal.
#[derive(Debug, Clone)]
pub struct ShutdownReceiver {
    receiver: watch::Receiver<()>,
    requested: Arc<AtomicBool>,
}

impl ShutdownSender {
    pub fn new() -> (Self, ShutdownReceiver) {
        let (sender, receiver) = watch::channel(());
        let requested = Arc::new(AtomicBool::new(false));
        (
            Self {
                sender,
                requested: Arc::clone(&requested),
            },
            ShutdownReceiver {
                receiver,
                requested,
            },
        )
    }

    /// Announces an upcoming shutdown. From now on, each connection closes after its next response.
    pub fn announce(&self) {
        self.requested.store(true, Ordering::Relaxed);
    }

    pub fn stop(&self) {
        self.requested.store(true, Ordering::Relaxed);
        self.sender.send_replace(());
    }
}

impl ShutdownReceiver {
    /// Returns `true` if shutdown has been announced or has begun.
    pub fn is_requested(&self) -> bool {
        self.requested.load(Ordering::Relaxed)
    }

    /// Waits until shutdown begins.
    pub async fn wait(mut self) {
        // A dropped sender also means shutdown.
        let _ = self.receiver.changed().await;
    }
}

/// Installs signal handlers immediately and returns a future that completes at the first SIGTERM or
/// SIGINT.
///
/// Call this before reporting readiness. Until then a signal kills the process, or is lost if the
/// process is PID 1 of a container.
pub fn signalled() -> io::Result<impl Future<Output = ()> + Send + 'static> {
    let mut term = signal(SignalKind::terminate())?;
    let mut int = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
    })
}
