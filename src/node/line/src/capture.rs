//! Receives packets through packet sockets on the interface that the filters redirect to.
//!
//! If permitted, a single socket with a large buffer is used. Unprivileged users get only small
//! buffers, so many sockets form a rollover group, and the schedule merges their packets by kernel
//! timestamp.
#![allow(unsafe_code)] // `recvmmsg` with control messages has no safe wrapper that keeps the buffers.
#![allow(clippy::cast_possible_truncation)] // Constants of the kernel and sizes of small structures.

use std::ffi::c_int;
use std::io;
use std::mem::{self, MaybeUninit};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::ptr;
use std::thread;

use super::error::LineError;
use super::frame_parser::LinkLayer;
use super::offload_header;
use super::packet_buffer::{BufferPool, Packet, ReceiveBuffer, SLOT};
use super::packet_socket as socket;
use super::timestamp_conversion::WallTimestamp;

pub(crate) const BATCH: usize = 32;
/// The buffer size to request if the process may exceed the system limit. The kernel doubles it for
/// its own overhead.
const LARGE_BUFFER: c_int = 32 << 20;
/// Target for the combined buffer size of all capture sockets. Packets roll over to the next socket
/// when one is three quarters full.
const TOTAL_BUFFER: usize = 80 << 20;
/// The position of a frame's source, after the offload header and the destination.
const SOURCE_ADDRESS: std::ops::Range<usize> = 16..22;
pub(crate) const MAX_SOCKETS: usize = 64;
/// Number of sockets that each thread closes when the capture sockets are closed in parallel.
const SOCKETS_PER_THREAD: usize = 4;

/// The capture sockets of one interface. They are closed in parallel, as the kernel takes about ten
/// milliseconds for each.
#[derive(Debug)]
pub(crate) struct CaptureSockets {
    pub(crate) interface: String,
    pub(crate) sockets: Vec<OwnedFd>,
}

/// The buffers into which a thread receives.
#[derive(Debug)]
pub(crate) struct ReceiveBuffers(Vec<ReceiveBuffer>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReceiveOutcome {
    /// Number of packets that the kernel could not deliver, or truncated.
    pub(crate) refused: u64,
    pub(crate) more: bool,
}

#[repr(C, align(8))]
#[derive(Clone, Copy)]
struct ControlMessageBuffer([u8; 64]);

impl ReceiveBuffers {
    pub(crate) fn new(pool: &mut BufferPool) -> io::Result<Self> {
        (0..BATCH)
            .map(|_| pool.buffer())
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Frees the memory that was allocated during a traffic burst.
    pub(crate) fn shrink(&mut self, pool: &mut BufferPool) {
        pool.clear();
        for buffer in &mut self.0 {
            buffer.release();
        }
    }
}

impl CaptureSockets {
    /// Opens at most `max_sockets` capture sockets on `interface`. `limit` caps the size of each
    /// buffer, to simulate a kernel with that limit.
    pub(crate) fn open(
        interface: &str,
        limit: Option<usize>,
        max_sockets: usize,
    ) -> Result<Self, LineError> {
        Self::open_for(interface, libc::ETH_P_ALL as u16, limit, max_sockets)
    }

    /// Like [`open`](Self::open), for the frames of one `protocol`. Unlike all frames, these are
    /// captured after the interface's ingress filters.
    pub(crate) fn open_for(
        interface: &str,
        protocol: u16,
        limit: Option<usize>,
        max_sockets: usize,
    ) -> Result<Self, LineError> {
        let index = socket::interface_index(interface).ok_or_else(|| LineError::NoInterface {
            interface: interface.to_owned(),
        })?;
        let fail = |source: io::Error| LineError::kernel("capture packets on", interface, source);
        let first = socket::open().map_err(fail)?;
        let each = size(first.as_fd(), limit).map_err(fail)?;
        let mut sockets = vec![first];
        prepare(sockets[0].as_fd()).map_err(fail)?;
        socket::bind(sockets[0].as_fd(), index, protocol).map_err(fail)?;
        let count = TOTAL_BUFFER.div_ceil(each.max(1)).min(max_sockets);
        if each < 2 * LARGE_BUFFER as usize && count > 1 {
            let group = socket::join_rollover(sockets[0].as_fd(), None).map_err(fail)?;
            for _ in 1..count {
                sockets.push(member(index, protocol, group, limit).map_err(fail)?);
            }
        }
        Ok(Self {
            interface: interface.to_owned(),
            sockets,
        })
    }

    /// Returns the total size of all receive buffers in bytes, as the kernel counts it.
    pub(crate) fn receive_buffer(&self) -> usize {
        granted_size(self.sockets[0].as_fd()).unwrap_or(0) * self.sockets.len()
    }

    pub(crate) fn is_single(&self) -> bool {
        self.sockets.len() == 1
    }

    pub(crate) fn is_alive(&self) -> bool {
        socket::is_bound(self.sockets[0].as_fd())
    }

    pub(crate) fn failed(&self, source: io::Error) -> LineError {
        LineError::kernel("capture packets on", &self.interface, source)
    }

    /// Receives up to [`BATCH`] waiting packets from one socket.
    pub(crate) fn receive(
        &self,
        position: usize,
        link_layer: LinkLayer,
        ReceiveBuffers(buffers): &mut ReceiveBuffers,
        pool: &mut BufferPool,
        mut sink: impl FnMut(WallTimestamp, Packet),
    ) -> io::Result<ReceiveOutcome> {
        let mut controls = [MaybeUninit::<ControlMessageBuffer>::uninit(); BATCH];
        let mut vectors = [libc::iovec {
            iov_base: ptr::null_mut(),
            iov_len: SLOT,
        }; BATCH];
        // SAFETY: all-zero is a valid value of these plain structures.
        let mut headers: [libc::mmsghdr; BATCH] = unsafe { mem::zeroed() };
        for (index, header) in headers.iter_mut().enumerate() {
            vectors[index].iov_base = buffers[index].address().cast();
            header.msg_hdr.msg_iov = &raw mut vectors[index];
            header.msg_hdr.msg_iovlen = 1;
            header.msg_hdr.msg_control = controls[index].as_mut_ptr().cast();
            header.msg_hdr.msg_controllen = mem::size_of::<ControlMessageBuffer>() as _;
        }
        let fd = self.sockets[position].as_raw_fd();
        // SAFETY: each header points to a slot of `SLOT` bytes and a control buffer of the given
        // length; all of them live until the results have been read below.
        let count = unsafe {
            libc::recvmmsg(
                fd,
                headers.as_mut_ptr(),
                BATCH as u32,
                libc::MSG_DONTWAIT as _,
                ptr::null_mut(),
            )
        };
        let Ok(count) = usize::try_from(count) else {
            return refusal(io::Error::last_os_error());
        };
        let mut batch = ReceiveOutcome {
            refused: 0,
            more: count == BATCH,
        };
        for (header, buffer) in headers[..count].iter().zip(buffers) {
            if header.msg_hdr.msg_flags & libc::MSG_TRUNC != 0 {
                batch.refused += 1;
                continue;
            }
            // SAFETY: the kernel has filled in this header, and its control buffer is still alive.
            let stamp = unsafe { stamp(&header.msg_hdr) };
            let end = header.msg_len as usize;
            if buffer.bytes_mut(end).get(SOURCE_ADDRESS) == Some(&crate::CAPTURE_ADDRESS[..]) {
                continue;
            }

            let start = if link_layer == LinkLayer::Bare {
                offload_header::unframe(buffer.bytes_mut(end))
            } else {
                0
            };
            sink(stamp, pool.take(buffer, [start, end]));
        }
        Ok(batch)
    }

    /// Returns the number of packets dropped since the last call because all sockets were full.
    pub(crate) fn drops(&self) -> u64 {
        self.sockets
            .iter()
            .filter_map(|fd| {
                socket::get::<socket::SocketStatistics>(
                    fd.as_fd(),
                    libc::SOL_PACKET,
                    socket::PACKET_STATISTICS,
                )
                .ok()
            })
            .map(|statistics| u64::from(statistics.drops))
            .sum()
    }
}

impl Drop for CaptureSockets {
    fn drop(&mut self) {
        thread::scope(|scope| {
            while self.sockets.len() > SOCKETS_PER_THREAD {
                let part = self
                    .sockets
                    .split_off(self.sockets.len() - SOCKETS_PER_THREAD);
                // If no thread can be spawned, `part` is dropped here.
                let _ = thread::Builder::new().spawn_scoped(scope, move || drop(part));
            }
        });
    }
}

/// Interprets an error of `recvmmsg`: no packet, a packet that cannot be delivered, or a broken
/// socket.
fn refusal(error: io::Error) -> io::Result<ReceiveOutcome> {
    match error.raw_os_error() {
        Some(libc::EAGAIN | libc::EINTR) => Ok(ReceiveOutcome::default()),
        // A segment of a kind that the offload header cannot express, such as one inside a tunnel.
        Some(libc::EINVAL) => Ok(ReceiveOutcome {
            refused: 1,
            more: true,
        }),
        _ => Err(error),
    }
}

/// Returns the kernel's timestamp of a received message, or zero if there is none.
///
/// # Safety
/// `header` was filled in by the kernel and its control buffer is still there.
unsafe fn stamp(header: &libc::msghdr) -> WallTimestamp {
    // SAFETY: by the contract of this function the control buffer is valid for the length in the
    // header; the macros stay inside it, and the time is read without assuming its alignment.
    unsafe {
        let mut control = libc::CMSG_FIRSTHDR(header);
        while let Some(message) = control.as_ref() {
            if message.cmsg_level == libc::SOL_SOCKET && message.cmsg_type == libc::SCM_TIMESTAMPNS
            {
                let time = ptr::read_unaligned(libc::CMSG_DATA(control).cast::<libc::timespec>());
                let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
                return WallTimestamp::from_nanos(
                    seconds * 1_000_000_000 + u64::try_from(time.tv_nsec).unwrap_or(0),
                );
            }
            control = libc::CMSG_NXTHDR(header, control);
        }
    }
    WallTimestamp::default()
}

/// Sets the size of a socket's receive buffer, and returns the size that the kernel granted.
fn size(fd: BorrowedFd, limit: Option<usize>) -> io::Result<usize> {
    let forced = limit.is_none()
        && socket::set(fd, libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, LARGE_BUFFER).is_ok();
    if !forced {
        let wanted = limit
            .and_then(|limit| c_int::try_from(limit).ok())
            .unwrap_or(LARGE_BUFFER);
        socket::set(fd, libc::SOL_SOCKET, libc::SO_RCVBUF, wanted)?;
    }
    granted_size(fd)
}

fn granted_size(fd: BorrowedFd) -> io::Result<usize> {
    let size: c_int = socket::get(fd, libc::SOL_SOCKET, libc::SO_RCVBUF)?;
    Ok(usize::try_from(size).unwrap_or(0))
}

fn prepare(fd: BorrowedFd) -> io::Result<()> {
    socket::set(fd, libc::SOL_PACKET, socket::PACKET_VNET_HDR, 1 as c_int)?;
    socket::set(
        fd,
        libc::SOL_PACKET,
        socket::PACKET_IGNORE_OUTGOING,
        1 as c_int,
    )?;
    socket::set(fd, libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, 1 as c_int)
}

/// Opens an additional socket for a `PACKET_FANOUT` group in rollover mode. The socket drops all
/// packets until it has joined the group, because it would otherwise receive duplicates.
fn member(index: c_int, protocol: u16, group: u16, limit: Option<usize>) -> io::Result<OwnedFd> {
    let fd = socket::open()?;
    size(fd.as_fd(), limit)?;
    prepare(fd.as_fd())?;
    socket::refuse_all(fd.as_fd())?;
    socket::bind(fd.as_fd(), index, protocol)?;
    socket::join_rollover(fd.as_fd(), Some(group))?;
    socket::accept_all(fd.as_fd())?;
    Ok(fd)
}
