//! Carries the loopback packets of a node over its path to a second node, and so impairs them.
//!
//! ```text
//! lo ─filter─► veth ─► bridge ─► eth0 ══ path ══ eth0 of the other node ─► bridge ─► lo
//! ```
//!
//! A client's packets take the path from the first node to the second, and a server's the way back.
//! Both are then delivered on the first node's loopback interface, unless the server is on that of
//! the second. A frame's source address tells its receiver which of these applies.

mod activity;
mod flows;

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::Mutex;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{LinkAddr, MsgFlags, sendmsg};

pub use self::activity::{BridgeActivity, CarriedClass, ServerAddress};
pub use self::flows::Endpoints;
use self::flows::{FlowTable, Leg};
use crate::capture::{CaptureSockets, ReceiveBuffers};
use crate::frame_parser::LinkLayer;
use crate::lateness::{Lateness, LatenessMeter};
use crate::packet_buffer::{BufferPool, OFFLOAD_HEADER, Packet};
use crate::timestamp_conversion::TimestampConverter;
use crate::{LineError, PriorityGuard, packet_socket as socket, timestamp_conversion};
use longhaul_core::sync::lock;

/// Maximum number of sockets for each source of frames, if their buffers are small.
const MAX_SOCKETS: usize = 8;

const ETHERTYPES: [u16; 2] = [0x0800, 0x86dd];

/// The first bytes of the source address of every frame that the bridge sends.
const TAG: [u8; 4] = [0x02, 0x6c, 0x68, 0x01];

/// Returns the source address of the frames that travel in one direction, to or from one kind of
/// server.
pub const fn source_address(is_upstream: bool, is_relayed: bool) -> [u8; 6] {
    [
        TAG[0],
        TAG[1],
        TAG[2],
        TAG[3],
        is_upstream as u8,
        is_relayed as u8,
    ]
}

/// The sockets in one of the two nodes.
#[derive(Debug)]
pub struct BridgeEnd {
    /// The frames that the loopback interface has sent, and those of both IP versions that the link
    /// has delivered.
    sources: [CaptureSockets; 3],
    loopback: OwnedFd,
    link: OwnedFd,
    hardware: [u8; 6],
}

impl BridgeEnd {
    /// Opens the sockets in the calling thread's network namespace. The packets of the loopback
    /// interface arrive on `capture`, and `link` has the address `hardware`.
    pub fn open(capture: &str, link: &str, hardware: [u8; 6]) -> Result<Self, LineError> {
        let [ipv4, ipv6] =
            ETHERTYPES.map(|kind| CaptureSockets::open_for(link, kind, None, MAX_SOCKETS));
        Ok(Self {
            sources: [
                CaptureSockets::open(capture, None, MAX_SOCKETS)?,
                ipv4?,
                ipv6?,
            ],
            loopback: sender("lo", true)?,
            link: sender(link, false)?,
            hardware,
        })
    }

    /// Closes the sockets in the background, as the kernel takes milliseconds for each.
    pub fn close(self) {
        let mut sockets = vec![self.loopback, self.link];
        for mut source in self.sources {
            sockets.append(&mut source.sockets);
        }
        for socket in sockets {
            // If no thread can be spawned, the socket is closed here.
            let _ = std::thread::Builder::new().spawn(move || drop(socket));
        }
    }
}

/// Delivers packets on the loopback interface of a node, without the bridge and its path.
#[derive(Debug)]
pub struct LoopbackSender(OwnedFd);

impl LoopbackSender {
    /// Opens the socket in the calling thread's network namespace.
    pub fn open() -> Result<Self, LineError> {
        sender("lo", true).map(Self)
    }

    pub fn send_ipv4(&self, packet: &[u8]) -> nix::Result<()> {
        let kind = ETHERTYPES[0].to_be_bytes();
        let parts = [&[0; OFFLOAD_HEADER + 12][..], &kind, packet].map(IoSlice::new);
        sendmsg::<LinkAddr>(self.0.as_raw_fd(), &parts, &[], MsgFlags::empty(), None).map(drop)
    }
}

fn sender(interface: &str, bypasses_filters: bool) -> Result<OwnedFd, LineError> {
    let open = || {
        let index = socket::interface_index(interface).ok_or(Errno::ENODEV)?;
        let fd = socket::open()?;
        let set = |option, value: bool| {
            socket::set(
                fd.as_fd(),
                libc::SOL_PACKET,
                option,
                libc::c_int::from(value),
            )
        };
        set(socket::PACKET_VNET_HDR, true)?;
        set(socket::PACKET_QDISC_BYPASS, bypasses_filters)?;
        socket::bind(fd.as_fd(), index, 0)?;
        Ok(fd)
    };
    open().map_err(|source: io::Error| LineError::kernel("send packets on", interface, source))
}

#[derive(Debug)]
pub struct LoopbackBridge {
    /// The node of the clients, and that of the relayed servers.
    pub ends: [BridgeEnd; 2],
}

impl LoopbackBridge {
    /// Carries frames until the pipe `control` is closed; a byte on it counts as a wakeup.
    /// `is_relayed` tells whether a server is on the second node. Unless a server `is_selected`,
    /// its frames are delivered without the path.
    pub fn run(
        &self,
        control: BorrowedFd<'_>,
        activity: &Mutex<BridgeActivity>,
        mut is_relayed: impl FnMut(Endpoints) -> bool,
        is_selected: impl Fn(ServerAddress) -> bool,
    ) -> io::Result<()> {
        let mut priority = PriorityGuard::acquire();
        let mut pool = BufferPool::default();
        let mut buffers = ReceiveBuffers::new(&mut pool)?;
        let mut flows = FlowTable::default();
        let mut departures = LatenessMeter::default();
        let mut arrivals = LatenessMeter::default();
        let mut converter = TimestampConverter::new(timestamp_conversion::read());
        let mut inputs = Vec::new();
        for (side, end) in self.ends.iter().enumerate() {
            for (kind, source) in end.sources.iter().enumerate() {
                inputs.extend(
                    (0..source.sockets.len()).map(|position| (side, kind == 0, source, position)),
                );
            }
        }
        let files = inputs
            .iter()
            .map(|(.., source, position)| source.sockets[*position].as_fd());
        let mut files: Vec<PollFd> = files
            .chain([control])
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        let mut frames = Vec::new();
        let mut is_stopped = false;
        while !is_stopped {
            match poll(&mut files, PollTimeout::NONE) {
                Err(Errno::EINTR) => continue,
                result => result?,
            };
            priority.prevent_starvation(timestamp_conversion::now());
            let mut activity = lock(activity);
            for (&(side, is_outgoing, source, position), file) in inputs.iter().zip(&files) {
                // All waiting frames are read before any is sent, as a source's sockets take turns.
                let mut has_more = file.any() == Some(true);
                while has_more {
                    let keep = |at, packet| frames.push((at, side, is_outgoing, packet));
                    let outcome = source.receive(
                        position,
                        LinkLayer::Ethernet,
                        &mut buffers,
                        &mut pool,
                        keep,
                    )?;
                    activity.dropped += outcome.refused;
                    has_more = outcome.more && frames.len() < 1_024;
                }
            }
            frames.sort_by_key(|(at, ..)| *at);
            converter.update(timestamp_conversion::read());
            for (at, side, is_outgoing, packet) in frames.drain(..) {
                let now = timestamp_conversion::now();
                let meter = if is_outgoing {
                    &mut departures
                } else {
                    &mut arrivals
                };
                meter.record(converter.moment(at, now), now);
                let sent = if is_outgoing {
                    let leg = match side {
                        0 => flows.classify(packet.frame(), &mut is_relayed),
                        _ => Leg {
                            is_upstream: false,
                            is_relayed: true,
                        },
                    };
                    let server = activity.count(packet.frame(), leg.is_upstream);
                    if server.is_none_or(&is_selected) {
                        activity.carry(packet.frame(), server, leg);
                        self.depart(&packet, leg)
                    } else {
                        self.deliver(&packet, leg)
                    }
                } else {
                    self.arrive(&packet, side, &mut activity)
                };
                activity.dropped += u64::from(sent.is_err());
                pool.recycle(packet);
            }
            if files.last().and_then(PollFd::any) == Some(true) {
                is_stopped = nix::unistd::read(control, &mut [0])? == 0;
                activity.wakeups += 1;
            }
            drop(activity);
            priority.yield_to_other_lines();
        }
        let sources = self.ends.iter().flat_map(|end| &end.sources);
        let mut activity = lock(activity);
        activity.lateness = Lateness {
            priority: Some(priority.priority),
            ..departures.take().in_series(arrivals.take())
        };
        activity.dropped += sources.map(CaptureSockets::drops).sum::<u64>();
        Ok(())
    }

    fn depart(&self, packet: &Packet, leg: Leg) -> nix::Result<()> {
        let [first, second] = &self.ends;
        let (from, to) = if leg.is_upstream {
            (first, second)
        } else {
            (second, first)
        };
        send(
            &from.link,
            packet,
            to.hardware,
            source_address(leg.is_upstream, leg.is_relayed),
        )
    }

    /// Delivers a frame from the link. Those that the bridge has not sent are the node's own.
    fn arrive(
        &self,
        packet: &Packet,
        side: usize,
        activity: &mut BridgeActivity,
    ) -> nix::Result<()> {
        let source = packet.frame().get(6..12).unwrap_or_default();
        let Some(&[is_upstream, is_relayed]) = source.strip_prefix(&TAG) else {
            // The second node also receives each answer from the gateway, before it forwards it.
            if source == self.ends[1 - side].hardware {
                activity.count(packet.frame(), side == 1);
            }
            return Ok(());
        };
        let [is_upstream, is_relayed] = [is_upstream, is_relayed].map(|flag| flag != 0);
        self.deliver(
            packet,
            Leg {
                is_upstream,
                is_relayed,
            },
        )
    }

    fn deliver(&self, packet: &Packet, leg: Leg) -> nix::Result<()> {
        let is_for_relay = leg.is_upstream && leg.is_relayed;
        let end = &self.ends[usize::from(is_for_relay)];
        send(
            &end.loopback,
            packet,
            [0; 6],
            source_address(leg.is_upstream, leg.is_relayed),
        )
    }
}

/// Sends a captured frame with other hardware addresses.
fn send(
    socket: &OwnedFd,
    packet: &Packet,
    destination: [u8; 6],
    source: [u8; 6],
) -> nix::Result<()> {
    let (header, frame) = packet
        .bytes()
        .split_at_checked(OFFLOAD_HEADER)
        .ok_or(Errno::EINVAL)?;
    let rest = frame.get(12..).ok_or(Errno::EINVAL)?;
    let parts = [header, &destination, &source, rest].map(IoSlice::new);
    sendmsg::<LinkAddr>(socket.as_raw_fd(), &parts, &[], MsgFlags::empty(), None).map(drop)
}
