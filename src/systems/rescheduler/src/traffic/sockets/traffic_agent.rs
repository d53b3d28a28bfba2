//! The agent that counts the traffic of a node's pods.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use nix::ifaddrs::getifaddrs;
use nix::sched::{CloneFlags, setns};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use longhaul_core::units::{Moment, Span};

use super::report::SlotReport;
use super::sock_diag::{LISTENING, OPEN, SockDiagHandle, SocketId, TcpSocket};
use super::socket_tracker::SocketTracker;
use super::traffic_history::{ClockReading, FlowTable, TrafficHistory};
use crate::probe::schedule::Slot;
use crate::time::Timestamp;

/// The time between two ticks. A fixed one would meet periodic requests at the same point each
/// time, and so never see the responses to some of them.
const TICK_MS: RangeInclusive<u64> = 180..=250;

/// The time between scans for new pods and new listening sockets.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum time between `sock_diag` dumps that are triggered by report requests.
const FRESH_FOR: Duration = Duration::from_millis(200);

/// The time that dumps may take at the end of a slot, which is 1 % of a core. Each one walks the
/// kernel's table of all the node's sockets, including those in `TIME_WAIT`.
const DUMP_BUDGET: Duration = Duration::from_millis(35);

struct PodNetwork {
    file: PathBuf,
    diag: SockDiagHandle,
    tracker: SocketTracker,
    addresses: Vec<IpAddr>,
    /// Closed sockets whose local port was not known to be a listening port. Most are the pod's own
    /// outgoing connections.
    undecided: Vec<TcpSocket>,
    /// The sockets that were open at the last reading.
    known: Vec<SocketId>,
    last_dump: Option<Instant>,
}

impl PodNetwork {
    fn read_closed(&mut self, flows: &mut FlowTable) -> io::Result<()> {
        let mut closed = Vec::new();
        flows.gaps += u64::from(self.diag.read_closed(&mut closed)?);
        for socket in closed {
            if self.tracker.listens_on(socket.port) {
                self.tracker.record_closed(&socket, flows);
            } else {
                self.undecided.push(socket);
            }
        }
        Ok(())
    }

    fn sample(&mut self, flows: &mut FlowTable) -> io::Result<()> {
        for id in std::mem::take(&mut self.tracker.busiest) {
            if let Some(socket) = self.diag.find(&id)? {
                self.tracker.record(&socket, false, flows);
                self.tracker.busiest.push(id);
            }
        }
        Ok(())
    }

    fn decide(&mut self, flows: &mut FlowTable) -> io::Result<()> {
        if !self.undecided.is_empty() {
            self.tracker.add_listeners(&self.diag.dump(LISTENING)?);
            for socket in std::mem::take(&mut self.undecided) {
                self.tracker.record_closed(&socket, flows);
            }
        }
        Ok(())
    }

    /// Reads the known sockets, and looks for others only if the kernel counts more. Counters are
    /// cumulative, so a socket for which the budget does not suffice is counted later.
    fn read_open(&mut self, flows: &mut FlowTable, budget: &mut Duration) -> io::Result<()> {
        let mut sockets = Vec::new();
        for id in &self.known {
            sockets.extend(self.diag.find(id)?);
        }
        if self.diag.count() != Some(sockets.len()) && !budget.is_zero() {
            let start = Instant::now();
            self.last_dump = Some(start);
            sockets = self.diag.dump(OPEN)?;
            *budget = budget.saturating_sub(start.elapsed());
        }
        self.known = sockets.iter().map(|socket| socket.id).collect();
        self.tracker.record_dump(&sockets, flows);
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

fn read_clocks(start: Instant) -> ClockReading {
    ClockReading {
        elapsed: Moment::from_nanos(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX)),
        wall: Timestamp(SystemTime::now()),
    }
}

/// Counts the TCP traffic in the network namespace of each pod.
///
/// Within a time slot, a tick reads only the closed and the busiest sockets. All open sockets are
/// read before the slot is closed. A failed read is recorded as a gap and does not stop the agent.
pub struct TrafficAgent {
    /// The directory in which the container runtime bind-mounts network namespaces.
    folder: PathBuf,
    /// The observed pod networks, by the inode number of their network namespace.
    networks: BTreeMap<u64, PodNetwork>,
    history: TrafficHistory,
    start: Instant,
    last_scan: Instant,
    last_dump: Instant,
    jitter: ChaCha8Rng,
}

impl TrafficAgent {
    /// Starts counting traffic. Traffic that open connections carried earlier is excluded.
    pub fn start(folder: &Path) -> io::Result<Self> {
        let start = Instant::now();
        let mut agent = Self {
            folder: folder.to_owned(),
            networks: BTreeMap::new(),
            history: TrafficHistory::new(read_clocks(start)),
            start,
            last_scan: start,
            last_dump: start,
            jitter: ChaCha8Rng::seed_from_u64(1),
        };
        agent.scan()?;
        agent.read_open(Duration::MAX);
        agent.history = TrafficHistory::new(agent.now());
        Ok(agent)
    }

    fn now(&self) -> ClockReading {
        read_clocks(self.start)
    }

    /// Reads the counters that are due, and returns the time until the next tick.
    pub fn tick(&mut self) -> io::Result<Duration> {
        if Slot::at(self.now().wall) == self.history.slot() {
            self.for_each(PodNetwork::read_closed);
            self.for_each(PodNetwork::sample);
        } else {
            self.read_open(DUMP_BUDGET);
            self.history.close_interval(self.now());
        }
        if self.last_scan.elapsed() >= SCAN_INTERVAL {
            self.for_each(PodNetwork::decide);
            self.scan()?;
        }
        let tick = Duration::from_millis(self.jitter.random_range(TICK_MS));
        Ok(tick.min(self.history.slot().end().since(self.now().wall)))
    }

    /// Notes that a namespace is being probed, and returns the clock of the slots, as JSON.
    pub fn report_slots(&mut self, namespace: &str) -> io::Result<String> {
        let now = self.now();
        self.history.mark_probed(namespace, now.elapsed);
        Ok(serde_json::to_string(&SlotReport { clock: now.wall })?)
    }

    /// Returns the traffic of the window that ends now, as JSON.
    pub fn report(&mut self, window: Span) -> io::Result<String> {
        if self.last_dump.elapsed() >= FRESH_FOR {
            self.scan()?;
            self.read_open(Duration::MAX);
            self.last_dump = Instant::now();
        }
        let mut report = self.history.report(self.now(), window);
        for network in self.networks.values() {
            for address in &network.addresses {
                report.observed.push(*address);
                report
                    .open
                    .insert(*address, network.tracker.open_connections);
            }
        }
        Ok(serde_json::to_string(&report)?)
    }

    fn read_open(&mut self, mut budget: Duration) {
        self.for_each(|network, flows| network.read_open(flows, &mut budget));
    }

    /// Visits the pods, starting with the one whose last dump is the oldest.
    fn for_each(
        &mut self,
        mut work: impl FnMut(&mut PodNetwork, &mut FlowTable) -> io::Result<()>,
    ) {
        let mut networks: Vec<_> = self.networks.values_mut().collect();
        networks.sort_by_key(|network| network.last_dump);
        for network in networks {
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
                    tracker: SocketTracker::default(),
                    addresses: Vec::new(),
                    undecided: Vec::new(),
                    known: Vec::new(),
                    last_dump: None,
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
