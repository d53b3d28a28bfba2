//! Finds connections between nodes over Unix sockets, which no delay or partition affects.
//!
//! Nodes share the file system. The kernel keeps no trace of a short connection, and hiding socket
//! files would keep programs from removing them. So a watcher either misses some connections or
//! affects the programs, and the user chooses.

mod interception;
mod polling;

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::port::DelayGap;

const VARIABLE: &str = "LONGHAUL_UNIX_SOCKETS";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WatchMethod {
    Poll,
    Intercept,
    Ignore,
}

impl WatchMethod {
    fn from_environment() -> io::Result<Self> {
        let value = std::env::var_os(VARIABLE).unwrap_or_default();
        match &*value.to_string_lossy() {
            "" | "poll" => Ok(Self::Poll),
            "intercept" => Ok(Self::Intercept),
            "ignore" => Ok(Self::Ignore),
            other => Err(io::Error::other(format!(
                "invalid value `{}` for {VARIABLE}; expected `poll`, `intercept` or `ignore`",
                OneLine(other)
            ))),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct UnixCrossings {
    /// The first connection from each node to each other one.
    pub(super) gaps: Vec<DelayGap>,
    /// The reason why some may be missing.
    pub(super) blind_spot: Option<String>,
    /// Names a served socket, whose short connections polling would miss.
    pub(super) polling_note: Option<String>,
}

/// Shows the connections of this thread's future children to the lab in `folder`, if it watches
/// them.
pub fn watch_connections(folder: &Path) -> io::Result<()> {
    polling::request_scan(folder)?;
    interception::install_filter(folder)
}

#[derive(Default)]
struct CrossingLog {
    crossings: UnixCrossings,
    /// The client and server of each gap.
    reported: BTreeSet<[NodeIndex; 2]>,
}

#[derive(Clone)]
pub(super) struct ConnectionWatcher {
    method: WatchMethod,
    nodes: Arc<[Node]>,
    networks: Arc<[OwnedFd]>,
    log: Arc<Mutex<CrossingLog>>,
}

impl ConnectionWatcher {
    pub(super) fn start(
        folder: &Path,
        nodes: &[Node],
        networks: &Arc<[OwnedFd]>,
    ) -> io::Result<Self> {
        let method = WatchMethod::from_environment()?;
        tracing::debug!(?method, "watching Unix sockets");
        let watcher = Self {
            method,
            nodes: nodes.into(),
            networks: Arc::clone(networks),
            log: Arc::default(),
        };
        match method {
            WatchMethod::Poll => polling::start(folder, watcher.clone())?,
            WatchMethod::Intercept => interception::start(folder, watcher.clone())?,
            WatchMethod::Ignore => {}
        }
        Ok(watcher)
    }

    pub(super) fn crossings(&self) -> UnixCrossings {
        if self.method == WatchMethod::Poll {
            polling::scan_now(self);
        }
        self.lock().crossings.clone()
    }

    fn networks(&self) -> &[OwnedFd] {
        &self.networks[..self.nodes.len()]
    }

    fn lock(&self) -> MutexGuard<'_, CrossingLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_blind_spot(&self, reason: String) {
        self.lock().crossings.blind_spot = Some(reason);
    }

    fn record(&self, client: NodeIndex, server: NodeIndex, path: &Path) {
        let mut log = self.lock();
        if log.reported.insert([client, server]) {
            let cause = format!(
                "connected to `{}` through the Unix socket {}, which bypasses delays and \
                 partitions; connect by host name, or run the client on that node",
                self.nodes[server].name,
                OneLine(path.display())
            );
            log.crossings
                .gaps
                .push(DelayGap::now(self.nodes[client].name.clone(), cause));
        }
    }
}
