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
//!
//! A [`DelayLine`] runs on the devices of its [`LineConfig`], and reports [`LineCounters`].
//!
//! ```no_run
//! use std::collections::BTreeMap;
//!
//! use longhaul_line::{DelayLine, LineConfig};
//! use longhaul_shaping::{Impairment, PacketSelector};
//!
//! let line = DelayLine::start(&LineConfig::default())?;
//! let tokyo: PacketSelector = "10.77.0.4".parse()?;
//! line.set_paths(&BTreeMap::from([(tokyo, Impairment::delay("115ms".parse()?))]))?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bottleneck;
mod capture;
pub mod central;
mod checksum;
mod command_queue;
mod counters;
mod cpu_priority;
mod deadline_timer;
mod error;
mod event_loop;
mod fragment_cache;
mod frame_emitter;
mod frame_parser;
mod impairment_sampler;
mod ingress_framing;
mod interface_sender;
mod lateness;
mod line_state;
pub mod loopback;
mod monotonic_time;
mod neighbours;
pub mod offline_delay_line;
mod offload_header;
mod packet_buffer;
mod packet_preprocessor;
mod packet_scheduler;
mod packet_socket;
mod path_table;
mod queues;
mod schedulable_packet;
mod segmentation;
mod sender_group;
mod sender_limit;
mod sender_output;
mod shared_links;
mod tcp_segment;
pub mod test_hooks;
mod timestamp_conversion;
mod tls_handshake;
mod transmission_timing;
mod wakeup;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use serde::{Deserialize, Serialize};

use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_shaping::{AccessLink, Hop, Impairment, PacketSelector};

use self::capture::{CaptureSockets, MAX_SOCKETS};
use self::central::Client;
use self::command_queue::SenderHandle;
pub use self::counters::LineCounters;
pub use self::cpu_priority::raise_priority;
pub use self::cpu_priority::{CpuPriority, PriorityGuard};
pub use self::error::LineError;
use self::event_loop::{EventLoop, LineMode};
use self::frame_emitter::FrameEmitter;
use self::frame_parser::LinkFraming;
pub use self::ingress_framing::BARE_RETURN_ADDRESS;
use self::interface_sender::InterfaceSender;
pub use self::lateness::Lateness;
use self::line_state::LineState;
pub use self::neighbours::Neighbour;
use self::packet_buffer::Packet;
use self::packet_scheduler::PacketScheduler;
use self::path_table::PathTable;
use self::sender_limit::SenderLimit;
pub use self::sender_limit::allow_slowing_senders;
use self::sender_output::EgressUse;
pub use self::shared_links::{LinkLoad, LinkUsage};

/// Maximum number of capture sockets of all nodes together, which a central line has open.
const MAX_CENTRAL_SOCKETS: usize = 2_000;

/// The name of the line's thread, as `ps -L` shows it.
pub const THREAD_NAME: &str = "longhaul-line";

/// Priority (`SO_PRIORITY`) of the packets that the line sends through the interface's egress: see
/// [`DelayLine::let_kernel_segment`].
pub const EMITTED_PRIORITY: u32 = 0x6c68_0000;

/// Mark of the same packets, as filters cannot read a priority. It avoids the bits that Kubernetes,
/// its common network plug-ins and Tailscale route by.
pub const EMITTED_MARK: u32 = 0x106c;

/// Hardware address of the capture devices. A line drops frames from it, such as the DHCP requests
/// of a network manager that has adopted the device.
pub const CAPTURE_ADDRESS: [u8; 6] = *b"\x02lhaul";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
pub struct DelayLine {
    // Declared first, so that the line has sent its packets when the sockets close.
    central: Option<Client>,
    /// The line's own thread. After a move to a central line, it only sends what it still holds.
    own: Option<DedicatedThread>,
    capture: Arc<CaptureSockets>,
    config: LineConfig,
    paths: Mutex<BTreeMap<PacketSelector, Impairment>>,
    egress: Mutex<EgressUse>,
}

#[derive(Debug)]
struct DedicatedThread {
    // Declared first, as dropping it ends the thread.
    handle: SenderHandle,
    _thread: JoinOnDrop,
}

#[derive(Debug)]
struct JoinOnDrop(Option<JoinHandle<()>>);

impl Drop for JoinOnDrop {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            // A panic has already been reported on standard error.
            let _ = thread.join();
        }
    }
}

impl DelayLine {
    /// Opens the sockets in the network namespace of the calling thread and starts the line's
    /// thread. Until paths are set, all packets are forwarded immediately.
    pub fn start(config: &LineConfig) -> Result<Self, LineError> {
        Self::start_among(config, &[])
    }

    /// Like [`start`](Self::start), on an Ethernet link with known neighbours. A packet that
    /// matches no path takes the path to the neighbour that its frame is addressed to, and each
    /// neighbour gets its own copy of a multicast or broadcast.
    pub fn start_among(config: &LineConfig, neighbours: &[Neighbour]) -> Result<Self, LineError> {
        let capture = CaptureSockets::open(&config.capture, config.receive_buffer, MAX_SOCKETS)?;
        let emit = FrameEmitter::open(&config.emit)?;
        let schedule = schedule(config, emit.framing()?, neighbours);
        Self::spawn(config, capture, emit, schedule)
    }

    /// Like [`start_among`](Self::start_among), but leaves the work to a central line.
    pub fn start_central(
        config: &LineConfig,
        neighbours: &[Neighbour],
        central: Client,
    ) -> Result<Self, LineError> {
        let sockets = (MAX_CENTRAL_SOCKETS / (neighbours.len() + 1)).clamp(1, MAX_SOCKETS);
        let mut line = Self {
            central: None,
            own: None,
            capture: Arc::new(CaptureSockets::open(
                &config.capture,
                config.receive_buffer,
                sockets,
            )?),
            config: config.clone(),
            paths: Mutex::default(),
            egress: Mutex::default(),
        };
        line.move_to(central, neighbours)?;
        Ok(line)
    }

    /// Leaves all packets that are captured from now on to a central line. None is lost or early.
    pub fn move_to(
        &mut self,
        mut central: Client,
        neighbours: &[Neighbour],
    ) -> Result<(), LineError> {
        let emit = FrameEmitter::open(&self.config.emit)?;
        if let Some(own) = &self.own {
            own.handle.retire()?;
        }
        central.attach(
            (&self.capture, emit),
            &self.config,
            neighbours,
            &lock(&self.paths),
        )?;
        central.set_egress(*lock(&self.egress))?;
        self.central = Some(central);
        Ok(())
    }

    pub fn is_central(&self) -> bool {
        self.central.is_some()
    }

    /// Starts a line for packets that have come in by `config.emit`. It sends them back out of
    /// `config.capture` with a VLAN tag of ID 0; the caller leads them to the interface's ingress.
    pub fn start_downlink(config: &LineConfig) -> Result<Self, LineError> {
        let capture = CaptureSockets::open(&config.capture, config.receive_buffer, MAX_SOCKETS)?;
        let framing = FrameEmitter::open(&config.emit)?.framing()?;
        let mut emit = FrameEmitter::open(&config.capture)?;
        emit.returns_to = Some(framing.link_layer);
        Self::spawn(config, capture, emit, schedule(config, framing, &[]))
    }

    /// Makes all received packets pass `link`, if any, and then the path that their source address
    /// selects.
    pub fn set_incoming(
        &self,
        link: Option<AccessLink>,
        by_sender: &BTreeMap<PacketSelector, Impairment>,
    ) -> Result<(), LineError> {
        let mut paths = link.map_or_default(PathTable::downlink);
        paths.extend(
            by_sender
                .iter()
                .map(|(sender, path)| (*sender, path.clone().with_uplink(link))),
        );
        self.set_paths(&paths)
    }

    fn spawn(
        config: &LineConfig,
        capture: CaptureSockets,
        emit: FrameEmitter,
        schedule: PacketScheduler<Packet>,
    ) -> Result<Self, LineError> {
        let capture = Arc::new(capture);
        let line = LineState::new(NonZeroUsize::MIN)?;
        let commands = Arc::clone(&line.groups[0].commands);
        let thread = EventLoop::spawn(LineMode::Single, line, 0)?;
        let mut sender = InterfaceSender::new(0, Arc::clone(&capture), &emit, schedule);
        // The senders of a downlink are on other nodes.
        if emit.returns_to.is_none() {
            sender.limit = sender_limit::open_setting().map(SenderLimit::new);
        }
        Ok(Self {
            central: None,
            own: Some(DedicatedThread {
                handle: SenderHandle::attach(&commands, sender, emit, &BTreeMap::new())?,
                _thread: JoinOnDrop(Some(thread)),
            }),
            capture,
            config: config.clone(),
            paths: Mutex::default(),
            egress: Mutex::default(),
        })
    }

    /// Replaces the whole table of paths. It applies to all packets captured after this returns.
    ///
    /// Packets that are waiting for a rate leave at the new rate, and others keep their due time.
    /// Later packets of the same path do not overtake them. The most specific selector wins, and
    /// one with an empty impairment exempts its packets.
    pub fn set_paths(&self, paths: &BTreeMap<PacketSelector, Impairment>) -> Result<(), LineError> {
        let mut current = lock(&self.paths);
        if let Some(central) = &self.central {
            central.set_paths(paths)?;
        } else if paths.values().any(|path| path.route.is_some()) {
            return Err(LineError::not_central());
        } else if let Some(own) = &self.own {
            own.handle.set_paths(paths)?;
        }
        current.clone_from(paths);
        Ok(())
    }

    /// Changes directions of links, for all nodes of the central line.
    pub fn set_links(&self, hops: Vec<Arc<Hop>>) -> Result<(), LineError> {
        self.central
            .as_ref()
            .ok_or_else(LineError::not_central)?
            .set_links(hops)
    }

    /// Allows sending large segments that the driver cannot split through the interface's egress.
    /// The kernel then splits them and delivers the frames in one batch, which is several times
    /// cheaper than sending each.
    ///
    /// Enable this only if the redirecting filters let packets with [`EMITTED_PRIORITY`] pass, and
    /// only on interfaces without a queue, as all other packets bypass it.
    pub fn let_kernel_segment(&self, is_allowed: bool) {
        self.change_egress(|egress| egress.kernel_segments = is_allowed)
            .or_log("cannot let the kernel split the line's segments");
    }

    /// Sends all packets through the interface's qdisc. The capture must then let those with
    /// [`EMITTED_PRIORITY`] or [`EMITTED_MARK`] pass.
    pub fn use_qdisc(&self, is_used: bool) -> Result<(), LineError> {
        self.change_egress(|egress| egress.uses_qdisc = is_used)
    }

    fn change_egress(&self, change: impl FnOnce(&mut EgressUse)) -> Result<(), LineError> {
        let mut egress = lock(&self.egress);
        let before = *egress;
        change(&mut egress);

        if let Some(own) = &self.own {
            egress.store(&own.handle.shared);
        }
        match &self.central {
            Some(central) if *egress != before => central.set_egress(*egress),
            _ => Ok(()),
        }
    }

    pub fn paths(&self) -> BTreeMap<PacketSelector, Impairment> {
        lock(&self.paths).clone()
    }

    pub fn counters(&self) -> LineCounters {
        self.try_counters().unwrap_or_else(|error| LineCounters {
            failure: Some(error.to_string()),
            ..LineCounters::default()
        })
    }

    /// Returns the counters. Fails if a central line has ended or hangs.
    pub fn try_counters(&self) -> Result<LineCounters, LineError> {
        match (&self.central, &self.own) {
            (Some(central), own) => {
                let mut counters = central.counters()?;
                if let Some(own) = own {
                    counters.lateness = counters.lateness + own.handle.shared.lateness();
                }
                Ok(counters)
            }
            (None, own) => Ok(own.as_ref().map_or_default(|own| own.handle.counters())),
        }
    }
}

impl Drop for DelayLine {
    fn drop(&mut self) {
        let lateness = self.counters().lateness;
        let mut ended = lock(&ENDED_LINES);
        *ended = Some(ended.unwrap_or_default() + lateness);
    }
}

/// Kept for the process, which serves one node, as lines end with their rows and interfaces.
static ENDED_LINES: Mutex<Option<Lateness>> = Mutex::new(None);

/// Returns the lateness of all lines of this process that have ended.
pub fn lateness_of_ended_lines() -> Lateness {
    lock(&ENDED_LINES).unwrap_or_default()
}

fn random_seed() -> u64 {
    RandomState::new().build_hasher().finish()
}

fn schedule(
    config: &LineConfig,
    framing: LinkFraming,
    neighbours: &[Neighbour],
) -> PacketScheduler<Packet> {
    PacketScheduler::new(config.memory, random_seed(), framing, neighbours)
}
