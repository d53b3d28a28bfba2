//! Sends frames on the real interface: directly to its driver, unless its qdisc may shape them.
//!
//! A driver returns the same error for a large segment that it cannot split as for a full queue. A
//! rejected segment is therefore split here, which works in both cases: its frames are either sent
//! or wait until the queue has room. Once the driver is known to lack segmentation, later segments
//! are sent through the interface's egress path, if that is allowed.
//!
//! That is the case on a veth without a queue under the BPF capture, which recognises these
//! segments by their priority.
#![allow(unsafe_code)] // `sendmmsg` has no safe wrapper that takes buffers of many owners.
#![allow(clippy::cast_possible_truncation)] // Constants of the kernel and sizes of small structures.

use std::collections::VecDeque;
use std::ffi::c_int;
use std::io;
use std::mem;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::ptr;

use super::error::LineError;
use super::frame_parser::{LinkFraming, LinkLayer};
use super::ingress_framing;
use super::monotonic_time::MonotonicTime;
use super::offload_header::{OffloadHeader, SegmentKind};
use super::packet_buffer::{BufferPool, Packet};
use super::packet_socket as socket;
use super::segmentation;
use super::{EMITTED_MARK, EMITTED_PRIORITY};
use longhaul_core::log::OrLog;
use longhaul_core::units::Span;

const BATCH: usize = 64;
const SEND_BUFFER: c_int = 32 << 20;
/// Retry interval when the driver's queue is full.
const RETRY: Span = Span::from_micros(200);
/// Packets are dropped if the driver accepts none for this long.
const BUSY_TIMEOUT: Span = Span::from_millis(20);
/// How long to remember that the driver cannot split a kind of segment. Offloads may be enabled at
/// any time.
const REPROBE_INTERVAL: Span = Span::from_millis(1_000);

/// A first-in, first-out send queue.
///
/// The frames of a split packet are adjacent in `queue`. Each packet is counted once: as emitted if
/// all its frames were sent, and otherwise as dropped.
#[derive(Debug)]
pub(crate) struct FrameEmitter {
    interface: String,
    /// The socket that sends directly to the driver.
    socket: OwnedFd,
    /// The socket that sends through the interface's egress, where the kernel splits large
    /// segments. Opened on first use.
    egress: Option<OwnedFd>,
    /// True if large segments may be sent through the interface's egress path for the kernel to
    /// split.
    pub(crate) kernel_segments: bool,
    /// True if all packets take the egress path.
    pub(crate) uses_qdisc: bool,
    /// For a downlink, the medium of the interface that its packets return to.
    pub(crate) returns_to: Option<LinkLayer>,
    queue: VecDeque<OutgoingFrame>,
    link_layer: LinkLayer,
    /// Socket addresses for IPv4 and IPv6, which specify the protocol of packets that have no
    /// link-layer header.
    protocols: [libc::sockaddr_ll; 2],
    /// The time of the driver's first refusal since it last accepted a frame.
    refused_since: Option<MonotonicTime>,
    /// For each kind of large segment, the time until which it is split without trying the driver.
    split_until: [MonotonicTime; SegmentKind::COUNT],
    /// The kind of the last segment that was rejected and split. It is kept until sending the
    /// resulting frames reveals why the segment was rejected.
    rejected_kind: Option<SegmentKind>,
    /// True if a frame of the current packet has been dropped.
    has_dropped_frame: bool,
}

#[derive(Debug)]
struct OutgoingFrame {
    packet: Packet,
    /// True if this is the last frame of a captured packet.
    last: bool,
    /// True if the packet takes the egress path, where the kernel splits it if necessary.
    by_egress: bool,
}

#[derive(Debug, Default)]
pub(crate) struct FlushResult {
    pub(crate) emitted: u64,
    pub(crate) dropped: u64,
    /// Time of the next flush if the driver's queue is full.
    pub(crate) again: Option<MonotonicTime>,
    pub(crate) failure: Option<String>,
}

impl FrameEmitter {
    pub(crate) fn open(interface: &str) -> Result<Self, LineError> {
        let index = socket::interface_index(interface).ok_or_else(|| LineError::NoInterface {
            interface: interface.to_owned(),
        })?;
        let fail = |source: io::Error| LineError::kernel("send packets on", interface, source);
        let fd = open(index, (libc::SOL_PACKET, socket::PACKET_QDISC_BYPASS), 1).map_err(fail)?;
        Self::from_socket(fd, interface)
    }

    /// Uses the socket of another `FrameEmitter`, which may be in another network namespace.
    pub(crate) fn from_socket(fd: OwnedFd, interface: &str) -> Result<Self, LineError> {
        let address = socket::bound_to(fd.as_fd())
            .map_err(|source| LineError::kernel("send packets on", interface, source))?;
        let index = address.sll_ifindex;
        let link_layer = if address.sll_hatype == libc::ARPHRD_ETHER {
            LinkLayer::Ethernet
        } else {
            LinkLayer::Bare
        };
        Ok(Self {
            interface: interface.to_owned(),
            socket: fd,
            egress: None,
            kernel_segments: false,
            uses_qdisc: false,
            returns_to: None,
            queue: VecDeque::new(),
            link_layer,
            protocols: [libc::ETH_P_IP as u16, libc::ETH_P_IPV6 as u16]
                .map(|protocol| socket::address(index, protocol)),
            refused_since: None,
            split_until: [MonotonicTime::START; SegmentKind::COUNT],
            rejected_kind: None,
            has_dropped_frame: false,
        })
    }

    /// Adds the egress socket of another `FrameEmitter`.
    pub(crate) fn with_egress(self, egress: OwnedFd) -> Self {
        Self {
            egress: Some(egress),
            ..self
        }
    }

    /// Returns the socket that sends to the driver, and the one that sends through the egress.
    pub(crate) fn into_sockets(self) -> Result<[OwnedFd; 2], LineError> {
        let egress = open_egress(self.protocols[0].sll_ifindex)
            .map_err(|source| LineError::kernel("send packets on", &self.interface, source))?;
        Ok([self.socket, egress])
    }

    pub(crate) fn framing(&self) -> Result<LinkFraming, LineError> {
        let mtu = socket::mtu(self.socket.as_fd(), &self.interface)
            .map_err(|source| LineError::kernel("read the MTU of", &self.interface, source))?;
        Ok(LinkFraming {
            link_layer: self.link_layer,
            mtu,
        })
    }

    /// Appends a packet to the send queue.
    pub(crate) fn push(&mut self, mut packet: Packet, now: MonotonicTime, pool: &mut BufferPool) {
        if let Some(tagged) = self
            .returns_to
            .and_then(|link_layer| ingress_framing::tagged(packet.bytes(), link_layer))
        {
            pool.recycle(mem::replace(&mut packet, Packet::Copied(tagged.into())));
        }
        let is_refused = large(&packet).is_some_and(|kind| now < self.split_until[kind as usize]);
        let by_egress =
            (self.uses_qdisc || is_refused && self.kernel_segments) && self.open_egress();
        if is_refused
            && !by_egress
            && let Some(frames) = split(&packet, self.link_layer)
        {
            self.queue.extend(frames);
            pool.recycle(packet);
        } else {
            self.queue.push_back(OutgoingFrame {
                packet,
                last: true,
                by_egress,
            });
        }
    }

    /// Opens the egress socket if necessary, and returns `true` if it is available. Without it,
    /// segments are split in user space.
    fn open_egress(&mut self) -> bool {
        if self.egress.is_none() {
            self.egress = open_egress(self.protocols[0].sll_ifindex)
                .or_log("cannot open the socket for the interface's egress");
        }
        self.egress.is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Sends as much as the driver accepts. An error is fatal and means that the interface is gone.
    pub(crate) fn flush(
        &mut self,
        now: MonotonicTime,
        pool: &mut BufferPool,
    ) -> Result<FlushResult, LineError> {
        let mut flush = FlushResult::default();
        while !self.queue.is_empty() {
            match self.send() {
                Ok(count) => self.sent(count, now, &mut flush, pool),
                Err(error) => {
                    // A segment that the kernel has split is not sent again, as some of its frames
                    // may have left.
                    let by_egress = self.queue.front().is_some_and(|first| first.by_egress);
                    if by_egress && self.uses_qdisc && error.raw_os_error() == Some(libc::ENOBUFS) {
                        // The qdisc has dropped the packet, as it would without longhaul.
                        self.sent(1, now, &mut flush, pool);
                        continue;
                    }

                    let refused = match error.raw_os_error() {
                        Some(libc::EAGAIN) => true,
                        Some(libc::ENOBUFS) => !by_egress,
                        _ => false,
                    };
                    if refused && !self.uses_qdisc && self.split_first(pool) {
                        continue;
                    }
                    self.rejected_kind = None;
                    if refused && now.since(*self.refused_since.get_or_insert(now)) < BUSY_TIMEOUT {
                        flush.again = Some(now.plus(RETRY));
                        break;
                    }
                    self.drop_first(error, &mut flush, pool)?;
                }
            }
        }
        Ok(flush)
    }

    /// Records that the driver has accepted the first `count` frames.
    fn sent(
        &mut self,
        count: usize,
        now: MonotonicTime,
        flush: &mut FlushResult,
        pool: &mut BufferPool,
    ) {
        self.refused_since = None;
        if let Some(kind) = self.rejected_kind.take() {
            // The driver's queue has room, so the segment was rejected for its size.
            self.split_until[kind as usize] = now.plus(REPROBE_INTERVAL);
        }
        for OutgoingFrame { packet, last, .. } in self.queue.drain(..count) {
            if last {
                flush.emitted += u64::from(!self.has_dropped_frame);
                self.has_dropped_frame = false;
            }
            pool.recycle(packet);
        }
    }

    /// Splits the first queued packet into frames. Returns `false` if it is not a large (GSO)
    /// segment.
    fn split_first(&mut self, pool: &mut BufferPool) -> bool {
        let Some(first) = self.queue.front() else {
            return false;
        };
        let (Some(kind), Some(frames)) =
            (large(&first.packet), split(&first.packet, self.link_layer))
        else {
            return false;
        };
        self.rejected_kind = Some(kind);
        if let Some(first) = self.queue.pop_front() {
            pool.recycle(first.packet);
        }
        frames.rev().for_each(|frame| self.queue.push_front(frame));
        true
    }

    fn drop_first(
        &mut self,
        error: io::Error,
        flush: &mut FlushResult,
        pool: &mut BufferPool,
    ) -> Result<(), LineError> {
        if error.raw_os_error() == Some(libc::EINTR) {
            return Ok(());
        }
        if !socket::is_bound(self.socket.as_fd()) {
            return Err(LineError::kernel("send packets on", &self.interface, error));
        }
        flush.failure = Some(format!(
            "cannot send packets on {}: {error}",
            self.interface
        ));
        if let Some(OutgoingFrame { packet, last, .. }) = self.queue.pop_front() {
            flush.dropped += u64::from(!self.has_dropped_frame);
            self.has_dropped_frame = !last;
            pool.recycle(packet);
        }
        Ok(())
    }

    /// Sends a batch from the front of the queue in one system call. Returns how many were
    /// accepted.
    fn send(&self) -> io::Result<usize> {
        let mut vectors = [libc::iovec {
            iov_base: ptr::null_mut(),
            iov_len: 0,
        }; BATCH];
        // SAFETY: all-zero is a valid value of these plain structures.
        let mut headers: [libc::mmsghdr; BATCH] = unsafe { mem::zeroed() };
        let mut count = 0;
        let by_egress = self.queue.front().is_some_and(|first| first.by_egress);
        let alike = self
            .queue
            .iter()
            .take_while(|packet| packet.by_egress == by_egress);
        for (index, outgoing) in alike.take(BATCH).enumerate() {
            let bytes = outgoing.packet.bytes();
            vectors[index] = libc::iovec {
                iov_base: bytes.as_ptr().cast_mut().cast(),
                iov_len: bytes.len(),
            };
            headers[index].msg_hdr.msg_iov = &raw mut vectors[index];
            headers[index].msg_hdr.msg_iovlen = 1;
            if self.link_layer == LinkLayer::Bare {
                let is_ipv6 = outgoing
                    .packet
                    .frame()
                    .first()
                    .is_some_and(|byte| byte >> 4 == 6);
                headers[index].msg_hdr.msg_name = (&raw const self.protocols[usize::from(is_ipv6)])
                    .cast_mut()
                    .cast();
                headers[index].msg_hdr.msg_namelen = mem::size_of::<libc::sockaddr_ll>() as u32;
            }
            count += 1;
        }
        let egress = self.egress.as_ref().filter(|_| by_egress);
        let fd = egress.unwrap_or(&self.socket).as_raw_fd();
        // SAFETY: the first `count` headers point to packets that the queue owns and the kernel
        // only reads.
        let sent =
            unsafe { libc::sendmmsg(fd, headers.as_mut_ptr(), count, libc::MSG_DONTWAIT as _) };
        usize::try_from(sent).map_err(|_| io::Error::last_os_error())
    }
}

/// Opens a socket that sends frames with offload headers on an interface, and sets the given socket
/// option.
fn open(index: c_int, (level, option): (c_int, c_int), value: c_int) -> io::Result<OwnedFd> {
    let fd = socket::open()?;
    let borrowed = fd.as_fd();
    socket::set(
        borrowed,
        libc::SOL_PACKET,
        socket::PACKET_VNET_HDR,
        1 as c_int,
    )?;
    socket::set(borrowed, level, option, value)?;
    if socket::set(
        borrowed,
        libc::SOL_SOCKET,
        libc::SO_SNDBUFFORCE,
        SEND_BUFFER,
    )
    .is_err()
    {
        socket::set(borrowed, libc::SOL_SOCKET, libc::SO_SNDBUF, SEND_BUFFER)?;
    }
    socket::bind(borrowed, index, 0)?;
    Ok(fd)
}

fn open_egress(index: c_int) -> io::Result<OwnedFd> {
    let option = (libc::SOL_SOCKET, libc::SO_PRIORITY);
    let fd = open(index, option, EMITTED_PRIORITY.cast_signed())?;
    socket::set(fd.as_fd(), libc::SOL_SOCKET, libc::SO_MARK, EMITTED_MARK)?;
    Ok(fd)
}

fn large(packet: &Packet) -> Option<SegmentKind> {
    OffloadHeader::parse(packet.bytes())?.large
}

fn split(
    packet: &Packet,
    link_layer: LinkLayer,
) -> Option<impl DoubleEndedIterator<Item = OutgoingFrame> + use<>> {
    let frames = segmentation::split(packet.bytes(), link_layer)?;
    let last = frames.len() - 1;
    Some(
        frames
            .into_iter()
            .enumerate()
            .map(move |(number, frame)| OutgoingFrame {
                packet: Packet::Copied(frame),
                last: number == last,
                by_egress: false,
            }),
    )
}
