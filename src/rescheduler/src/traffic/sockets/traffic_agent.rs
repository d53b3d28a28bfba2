//! The agent that counts the traffic of a node's pods.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;
use nix::sched::{CloneFlags, setns};

use longhaul_core::units::{Moment, Span};

use super::sock_diag::{LISTENING, OPEN, SockDiagHandle, TcpSocket};
use super::socket_tracker::SocketTracker;
use super::traffic_history::{TrafficByServerAndCaller, TrafficHistory};

/// The time between `sock_diag` dumps of all sockets. It bounds the error at the start of an
/// observation window.
const DUMP_INTERVAL: Span = Span::from_secs(10);

/// The time between scans for new pods and new listening sockets.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum time between `sock_diag` dumps that are triggered by report requests.
const FRESH_FOR: Duration = Duration::from_millis(200);

struct PodNetwork {
    file: PathBuf,
    diag: SockDiagHandle,
    ledger: SocketTracker,
    addresses: Vec<IpAddr>,
    /// Closed sockets whose local port was not known to be a listening port. Most are the pod's own
    /// outgoing connections.
    undecided: Vec<TcpSocket>,
}

impl PodNetwork {
    fn read_closed(&mut self, flows: &mut TrafficByServerAndCaller) -> io::Result<()> {
        let mut closed = Vec::new();
        flows.gaps += u64::from(self.diag.read_closed(&mut closed)?);
        for socket in closed {
            if self.ledger.listens_on(socket.port) {
                self.ledger.record_closed(&socket, flows);
            } else {
                self.undecided.push(socket);
            }
        }
        Ok(())
    }

    fn decide(&mut self, flows: &mut TrafficByServerAndCaller) -> io::Result<()> {
        if !self.undecided.is_empty() {
            self.ledger.add_listeners(&self.diag.dump(LISTENING)?);
            for socket in std::mem::take(&mut self.undecided) {
                self.ledger.record_closed(&socket, flows);
            }
        }
        Ok(())
    }

    fn dump(&mut self, flows: &mut TrafficByServerAndCaller) -> io::Result<()> {
        self.ledger.record_dump(&self.diag.dump(OPEN)?, flows);
        self.read_closed(flows)?;
        self.decide(flows)
    }
}

/// Runs `work` on a short-lived thread in the network namespace that `file` refers to.
fn inside<T: Send>(file: &Path, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let worker = scope.spawn(|| {
            setns(File::open(file)?, CloneFlags::CLONE_NEWNET)?;
            work()
        });
        worker
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Returns the addresses of the current network namespace that other hosts can reach.
fn addresses() -> io::Result<Vec<IpAddr>> {
    Ok(getifaddrs()?
        .filter_map(|interface| {
            let address = interface.address?;
            let v4 = address
                .as_sockaddr_in()
                .map(|address| IpAddr::from(address.ip()));
            let v6 = address
                .as_sockaddr_in6()
                .map(nix::sys::socket::SockaddrIn6::ip);
            v4.or(v6
                .filter(|address| !address.is_unicast_link_local())
                .map(IpAddr::from))
        })
        .filter(|address| !address.is_loopback())
        .collect())
}

pub struct TrafficAgent {
    /// The directory in which the container runtime bind-mounts network namespaces.
    folder: PathBuf,
    /// The observed pod networks, by the inode number of their network namespace.
    networks: BTreeMap<u64, PodNetwork>,
    history: TrafficHistory,
    start: Instant,
    last_scan: Instant,
    last_dump: Instant,
}

impl TrafficAgent {
    /// The interval at which [`Self::tick`] must be called.
    pub const TICK: Duration = Duration::from_millis(250);

    /// Starts counting traffic. Traffic that open connections carried earlier is excluded.
    pub fn start(folder: &Path) -> io::Result<Self> {
        let start = Instant::now();
        let mut observer = Self {
            folder: folder.to_owned(),
            networks: BTreeMap::new(),
            history: TrafficHistory::new(Moment::from_nanos(0)),
            start,
            last_scan: start,
            last_dump: start,
        };
        observer.scan()?;
        observer.for_each(PodNetwork::dump);
        observer.history = TrafficHistory::new(observer.now());
        Ok(observer)
    }

    fn now(&self) -> Moment {
        Moment::from_nanos(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    pub fn tick(&mut self) -> io::Result<()> {
        self.for_each(PodNetwork::read_closed);
        if self.last_scan.elapsed() >= SCAN_INTERVAL {
            self.for_each(PodNetwork::decide);
            self.scan()?;
        }
        if self.history.open_for(self.now()) >= DUMP_INTERVAL {
            self.dump();
            self.history.close_interval(self.now());
        }
        Ok(())
    }

    /// Returns the traffic of the window that ends now, as JSON.
    pub fn report(&mut self, window: Span) -> io::Result<String> {
        if self.last_dump.elapsed() >= FRESH_FOR {
            self.scan()?;
            self.dump();
        }
        let observed = self
            .networks
            .values()
            .flat_map(|network| network.addresses.clone())
            .collect();
        Ok(serde_json::to_string(&self.history.report(
            self.now(),
            window,
            observed,
        ))?)
    }

    fn dump(&mut self) {
        self.for_each(PodNetwork::dump);
        self.last_dump = Instant::now();
    }

    fn for_each(
        &mut self,
        work: fn(&mut PodNetwork, &mut TrafficByServerAndCaller) -> io::Result<()>,
    ) {
        for network in self.networks.values_mut() {
            if let Err(error) = work(network, &mut self.history.open) {
                tracing::warn!(%error, file = %network.file.display(), "cannot read TCP counters");
                self.history.open.gaps += 1;
            }
        }
    }

    /// Opens new namespaces, and closes those of deleted pods so that the kernel can free them.
    fn scan(&mut self) -> io::Result<()> {
        self.last_scan = Instant::now();
        let mut present = BTreeMap::new();
        for entry in std::fs::read_dir(&self.folder)? {
            let file = entry?.path();
            // A pod may be deleted at any time.
            if let Ok(metadata) = file.metadata() {
                present.insert(metadata.ino(), file);
            }
        }
        self.networks.retain(|inode, _| present.contains_key(inode));
        for (inode, file) in present {
            if let Entry::Vacant(entry) = self.networks.entry(inode) {
                // The file exists a moment before the namespace is mounted on it.
                let Ok(diag) = inside(&file, SockDiagHandle::open) else {
                    continue;
                };
                let network = PodNetwork {
                    file,
                    diag,
                    ledger: SocketTracker::default(),
                    addresses: Vec::new(),
                    undecided: Vec::new(),
                };
                entry.insert(network);
            }
        }
        for network in self
            .networks
            .values_mut()
            .filter(|network| network.addresses.is_empty())
        {
            network.addresses = inside(&network.file, addresses).unwrap_or_default();
        }
        Ok(())
    }
}
