//! The event loop that relays TCP and UDP between network namespaces, for `wrap` and `lab forward`.
//!
//! A socket stays in the namespace in which it was opened. The loop's thread never leaves the
//! machine's network, as it could not return without root. A second thread opens sockets in nodes.

mod outbound;
mod syn_packet;
mod tcp;
mod transfers;
mod udp;

use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::{future, io, thread};

use nix::sched::{CloneFlags, setns};
use nix::sys::resource::{Resource, getrlimit};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) use self::outbound::open_sender;
pub use self::tcp::{TargetChoice, TcpRoute, listen};
pub use self::transfers::{SenderPorts, Transfers};
use self::udp::UdpClients;

/// Descriptors that are left to listeners and to the rest of the process.
const RESERVED_FILES: usize = 160;

/// The reason for which a relay has lost or held up traffic.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the command has no server on this port")]
    NoServer,
    #[error("too many open files, so connections wait and datagrams are lost; raise `ulimit -Hn`")]
    OutOfFiles,
    #[error("more than {0} UDP clients at once, so answers to the oldest may be lost")]
    Evicted(usize),
    #[error("packets came faster than the relay could take them, and were lost")]
    Overflow,
}

pub type ErrorSink = Arc<dyn Fn(RelayError) + Send + Sync>;

/// A handle to the loop, which runs until the process exits.
#[derive(Clone)]
pub struct RelayLoop {
    runtime: Handle,
    /// One permit for each socket that may still be opened.
    files: Arc<Semaphore>,
    udp_clients: Arc<Mutex<UdpClients>>,
}

impl RelayLoop {
    /// Starts the loop in the calling thread's network. The caller must raise the limit of open
    /// files to the hard one.
    pub fn start() -> io::Result<Self> {
        let (_, limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let files = limit
            .saturating_sub(RESERVED_FILES)
            .clamp(16, Semaphore::MAX_PERMITS);
        tracing::debug!("the relays may open {files} sockets");
        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(1)
            .build()?;
        let handle = runtime.handle().clone();
        thread::Builder::new().spawn(move || runtime.block_on(future::pending::<()>()))?;
        Ok(Self {
            runtime: handle,
            files: Arc::new(Semaphore::new(files)),
            udp_clients: Arc::default(),
        })
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Returns once the loop has finished the step that it is in.
    pub fn synchronise(&self) {
        let (done, is_done) = std::sync::mpsc::channel::<()>();
        self.spawn(async move { drop(done) });
        // The task sends nothing, so this always ends with an error.
        let _ = is_done.recv();
    }

    /// Reserves descriptors, if necessary those of the least recently used UDP clients.
    async fn reserve_files(&self, count: u32) -> Option<OwnedSemaphorePermit> {
        loop {
            let files = Arc::clone(&self.files).try_acquire_many_owned(count).ok();
            if files.is_some() || !self.evict_udp_client().await {
                return files;
            }
        }
    }
}

/// Runs `body` in the network of `node`, or else in that of the loop.
async fn run_in_node<T: Send + 'static>(
    node: Option<Arc<OwnedFd>>,
    body: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let Some(node) = node else {
        return body();
    };
    // The blocking thread has no other user, so it may stay in the node.
    let task = tokio::task::spawn_blocking(move || -> io::Result<T> {
        setns(node, CloneFlags::CLONE_NEWNET)?;
        body()
    });
    task.await?
}
