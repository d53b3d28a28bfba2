//! The user-space delay line, which delays packets on kernels without `sch_netem`.
//!
//! ```text
//! egress of eth0 ─filter─► lh0 ═veth═ lh1 ─capture─► hold until due ─emit─► driver of eth0
//! ```
//!
//! Filters on the egress of the real interface redirect packets for impaired destinations to one
//! end of a veth pair; the caller sets both up. The line captures the packets at the other end,
//! with kernel timestamps. When they are due, it sends them directly to the driver of the real
//! interface, bypassing its qdiscs and filters so that they are not redirected again. Frames leave
//! unchanged, except that large segments that the driver cannot split are split here or by the
//! kernel.
//!
//! The capture device must deliver only what the offload header of a packet socket can describe.
//! Disable the tunnel, VLAN and SCTP offloads on `lh0`, and before Linux 6.2 also
//! `tx-udp-segmentation`. If the line's thread hangs or its process dies, redirected packets are
//! lost until the filters are removed.

mod alarm;
mod bottleneck;
mod buffer;
mod capture;
mod checksum;
mod clock;
mod emit;
mod error;
mod fate;
mod fragments;
mod frame;
mod ingress;
mod intake;
mod moment;
mod neighbours;
#[doc(hidden)]
pub mod offline;
mod offload;
#[doc(hidden)]
pub mod outside;
mod packet_socket;
mod paths;
mod payload;
mod queues;
mod schedule;
mod segments;
mod server;
mod shared;
mod thread;
mod wakeup;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;

use longhaul_shaping::{Impairment, Link, Selector};

pub use self::alarm::raise_priority;
use self::buffer::{Packet, Pool};
use self::capture::Capture;
use self::emit::Emit;
pub use self::error::LineError;
use self::frame::Framing;
#[doc(hidden)]
pub use self::ingress::BARE_RETURN_ADDRESS;
#[doc(hidden)]
pub use self::neighbours::Neighbour;
use self::paths::Paths;
use self::schedule::Schedule;
pub use self::shared::LineCounters;
use self::shared::Shared;
use self::thread::Worker;

/// The name of the line's thread, as `ps -L` shows it.
pub const THREAD_NAME: &str = "longhaul-line";

/// Priority (`SO_PRIORITY`) of the packets that the line sends through the interface's egress: see
/// [`Line::let_kernel_segment`].
pub const EMITTED_PRIORITY: u32 = 0x6c68_0000;

#[doc(hidden)]
#[deprecated(since = "0.3.0", note = "renamed to `raise_priority`")]
pub fn hurry() -> i32 {
    raise_priority()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineConfig {
    /// The interface on which redirected packets arrive, such as `lh1`.
    pub capture: String,
    /// The interface on which delayed packets are sent, such as `eth0`.
    pub emit: String,
    /// Memory limit for held packets, in bytes. Packets beyond it are dropped.
    pub memory: usize,
    /// Size of each receive buffer in bytes, to simulate an unprivileged user on a kernel with a
    /// small `net.core.rmem_max`; `None` for the largest permitted size.
    pub receive_buffer: Option<usize>,
}

impl Default for LineConfig {
    fn default() -> Self {
        Self {
            capture: "lh1".to_owned(),
            emit: "eth0".to_owned(),
            memory: 256 << 20,
            receive_buffer: None,
        }
    }
}

/// A running delay line. Dropping it emits all held packets immediately and stops it.
#[derive(Debug)]
pub struct Line {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Line {
    /// Opens the sockets in the network namespace of the calling thread and starts the line's
    /// thread. Until paths are set, all packets are forwarded immediately.
    pub fn start(config: &LineConfig) -> Result<Self, LineError> {
        Self::start_among(config, &[])
    }

    /// Like [`start`](Self::start), on an Ethernet link with known neighbours. A packet that
    /// matches no path takes the path to the neighbour that its frame is addressed to, and each
    /// neighbour gets its own copy of a multicast or broadcast.
    #[doc(hidden)]
    pub fn start_among(config: &LineConfig, neighbours: &[Neighbour]) -> Result<Self, LineError> {
        let mut pool = Pool::default();
        let capture = Capture::open(&config.capture, config.receive_buffer, &mut pool)?;
        let emit = Emit::open(&config.emit)?;
        let schedule = schedule(config, emit.framing()?, neighbours);
        Self::spawn(capture, emit, pool, schedule)
    }

    /// Starts a line for packets that have come in by `config.emit`. It sends them back out of
    /// `config.capture` with a VLAN tag of ID 0; the caller leads them to the interface's ingress.
    #[doc(hidden)]
    pub fn start_downlink(config: &LineConfig) -> Result<Self, LineError> {
        let mut pool = Pool::default();
        let capture = Capture::open(&config.capture, config.receive_buffer, &mut pool)?;
        let framing = Emit::open(&config.emit)?.framing()?;
        let mut emit = Emit::open(&config.capture)?;
        emit.returns_to = Some(framing.medium);
        Self::spawn(capture, emit, pool, schedule(config, framing, &[]))
    }

    /// Makes all received packets pass `link`, if any, and then the path that their source address
    /// selects.
    #[doc(hidden)]
    pub fn set_incoming(
        &self,
        link: Option<Link>,
        by_sender: &BTreeMap<Selector, Impairment>,
    ) -> Result<(), LineError> {
        let mut paths = link.map(Paths::downlink).unwrap_or_default();
        paths.extend(
            by_sender
                .iter()
                .map(|(sender, path)| (*sender, path.clone().with_uplink(link))),
        );
        self.set_paths(&paths)
    }

    fn spawn(
        capture: Capture,
        emit: Emit,
        pool: Pool,
        schedule: Schedule<Packet>,
    ) -> Result<Self, LineError> {
        let shared = Shared::new(capture.sockets(), capture.receive_buffer())
            .map_err(|source| LineError::kernel("make an event for", "the line", source))?;
        let shared = Arc::new(shared);
        let worker = Worker::new(capture, emit, pool, schedule, Arc::clone(&shared))?;
        let thread = std::thread::Builder::new()
            .name(THREAD_NAME.to_owned())
            .spawn(move || worker.run())
            .map_err(|source| LineError::kernel("start a thread for", "the line", source))?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Replaces the whole table of paths. It applies to all packets captured after this returns.
    ///
    /// Packets that are waiting for a rate leave at the new rate, and others keep their due time.
    /// Later packets of the same path do not overtake them. The most specific selector wins, and
    /// one with an empty impairment exempts its packets.
    pub fn set_paths(&self, paths: &BTreeMap<Selector, Impairment>) -> Result<(), LineError> {
        self.shared.replace(paths)
    }

    /// Allows sending large segments that the driver cannot split through the interface's egress.
    /// The kernel then splits them and delivers the frames in one batch, which is several times
    /// cheaper than sending each.
    ///
    /// Enable this only if the redirecting filters let packets with [`EMITTED_PRIORITY`] pass, and
    /// only on interfaces without a queue, as all other packets bypass it.
    pub fn let_kernel_segment(&self, is_allowed: bool) {
        self.shared
            .kernel_segments
            .store(is_allowed, Ordering::Relaxed);
    }

    pub fn paths(&self) -> BTreeMap<Selector, Impairment> {
        self.shared.paths()
    }

    pub fn counters(&self) -> LineCounters {
        self.shared.counters()
    }
}

fn schedule(config: &LineConfig, framing: Framing, neighbours: &[Neighbour]) -> Schedule<Packet> {
    let seed = RandomState::new().build_hasher().finish();
    Schedule::new(config.memory, seed, framing, neighbours)
}

impl Drop for Line {
    fn drop(&mut self) {
        self.shared.stop();
        if let Some(thread) = self.thread.take() {
            // A panic has already been reported on standard error, and there is nothing left to
            // stop.
            let _ = thread.join();
        }
    }
}
