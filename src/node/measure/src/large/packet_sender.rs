//! The sender of full-size packets.
// Reading the state of a TCP connection needs a socket option that has no safe wrapper.
#![allow(unsafe_code)]

use std::io::{self, IoSlice, Read, Write};
use std::mem::{MaybeUninit, offset_of};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Instant;

use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::protocol::{QUERY, RETRY_INTERVAL, SEGMENTED, SINGLE, read_counts};
use super::rate_test::fill;
use super::{LargePacketReport, LargePacketRequest, STREAM_BYTES, SendCounts};

/// Number of datagrams sent one by one.
const SINGLES: u32 = 8;
/// Number of datagrams sent with segmentation offload; each is split into [`SEGMENTS`] segments.
const LARGE: u32 = 2;
pub(super) const SEGMENTS: u32 = 4;
/// Number of count replies without change after which missing datagrams are considered lost, since
/// queries sent after them have arrived.
const MAX_UNCHANGED: u32 = 5;
/// Maximum datagram size; larger ones would overflow the receiver's buffer.
const MAX_DATAGRAM: usize = 9_000;
/// Fallback MTU if the TCP connection does not report one.
const USUAL_MTU: usize = 1_500;

/// Sends large packets over TCP and UDP, and counts what arrives.
pub fn send_large(order: &LargePacketRequest) -> LargePacketReport {
    let mut report = LargePacketReport::default();
    if let Some(stream) = order.stream {
        match fill(order, stream) {
            Ok(found) => report.stream = Some(found),
            Err(error) => report.problems.push(format!("{}: {error}", order.to)),
        }
        return report;
    }
    let mut mtu = USUAL_MTU;
    match stream(order) {
        Ok((sent, path_mtu)) => (report.tcp, mtu) = (Some(sent), path_mtu),
        Err(error) => report.problems.push(format!(
            "TCP port {} of {}: {error}",
            order.ports.tcp, order.to
        )),
    }
    match datagrams(order, mtu) {
        Ok((single, segmented)) => (report.udp, report.udp_segmented) = (Some(single), segmented),
        Err(error) => report.problems.push(format!(
            "UDP port {} of {}: {error}",
            order.ports.udp, order.to
        )),
    }
    report
}

/// Sends a TCP stream, and returns its segment counts and the path MTU.
fn stream(order: &LargePacketRequest) -> io::Result<(SendCounts, usize)> {
    let timeout = order.patience.as_duration();
    let mut stream =
        super::sockets::connect_tcp(SocketAddr::new(order.to, order.ports.tcp), timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    let before = tcp_info(&stream)?;
    stream.write_all(&vec![0; STREAM_BYTES])?;
    match stream.read_exact(&mut [0]) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        // A timeout is not an error: the kernel still knows how many bytes were delivered.
        Err(error) if !is_unanswered(&error) => return Err(error),
        _ => {}
    }
    let after = tcp_info(&stream)?;
    let sent = after
        .tcpi_data_segs_out
        .saturating_sub(before.tcpi_data_segs_out);
    let delivered = after.tcpi_delivered.saturating_sub(before.tcpi_delivered);
    Ok((
        SendCounts {
            sent,
            lost: sent.saturating_sub(delivered),
        },
        after.tcpi_pmtu as usize,
    ))
}

/// Returns `true` if a read has ended without an answer. On a socket with a timeout, it also does
/// so when the process is stopped and continued.
pub(super) fn is_unanswered(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, TimedOut, WouldBlock};
    matches!(error.kind(), Interrupted | TimedOut | WouldBlock)
}

fn tcp_info(stream: &TcpStream) -> io::Result<libc::tcp_info> {
    let mut info = MaybeUninit::<libc::tcp_info>::zeroed();
    let mut length =
        libc::socklen_t::try_from(size_of::<libc::tcp_info>()).map_err(io::Error::other)?;
    // SAFETY: the pointer and the length describe `info`, which outlives the call.
    let result = unsafe {
        libc::getsockopt(
            stream.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    Errno::result(result)?;
    if (length as usize) < offset_of!(libc::tcp_info, tcpi_delivered) + size_of::<u32>() {
        return Err(io::Error::other(
            "this kernel does not report the number of delivered TCP segments",
        ));
    }
    // SAFETY: the structure contains only integers, for which any bit pattern is valid.
    Ok(unsafe { info.assume_init() })
}

/// Sends full-size datagrams for the given MTU: single ones and, if the kernel supports it,
/// offloaded ones.
fn datagrams(
    order: &LargePacketRequest,
    mtu: usize,
) -> io::Result<(SendCounts, Option<SendCounts>)> {
    let headers = if order.to.is_ipv4() { 28 } else { 48 };
    let socket = super::sockets::connect_udp((order.to, order.ports.udp).into())?;
    socket.set_read_timeout(Some(RETRY_INTERVAL))?;
    // A small query first checks reachability and resolves the neighbour.
    let until = Instant::now() + order.patience.as_duration();
    arrived(&socket, [0; 2], until)?;
    let size = mtu.saturating_sub(headers).clamp(1, MAX_DATAGRAM);
    let datagram = vec![SINGLE; size];
    let single = (0..SINGLES)
        .filter(|_| socket.send(&datagram).is_ok())
        .count();
    let segmented = (0..LARGE)
        .filter(|_| send_segmented(&socket, size).is_ok())
        .count();
    let sent = [single, segmented * SEGMENTS as usize]
        .map(|count| u32::try_from(count).unwrap_or(u32::MAX));
    let found = arrived(&socket, sent, until)?;
    let [single_counts, segmented_counts] = [0, 1].map(|kind| SendCounts {
        sent: sent[kind],
        lost: sent[kind].saturating_sub(found[kind]),
    });
    Ok((single_counts, (segmented > 0).then_some(segmented_counts)))
}

fn send_segmented(socket: &UdpSocket, size: usize) -> nix::Result<usize> {
    let data = vec![SEGMENTED; size * SEGMENTS as usize];
    let size = u16::try_from(size).map_err(|_| Errno::EMSGSIZE)?;
    let cut = [ControlMessage::UdpGsoSegments(&size)];
    sendmsg::<()>(
        socket.as_raw_fd(),
        &[IoSlice::new(&data)],
        &cut,
        MsgFlags::empty(),
        None,
    )
}

/// Polls the sink's counts until all `sent` datagrams have arrived or the counts stop changing.
fn arrived(socket: &UdpSocket, sent: [u32; 2], until: Instant) -> io::Result<[u32; 2]> {
    let mut last = None;
    let mut unchanged = 0;
    while Instant::now() < until {
        socket.send(&[QUERY])?;
        let mut answer = [0; 8];
        let counts = match socket.recv(&mut answer) {
            Ok(length) => read_counts(&answer[..length]),
            Err(error) if is_unanswered(&error) => None,
            Err(error) => return Err(error),
        };
        let Some(counts) = counts else { continue };
        if counts[0] >= sent[0] && counts[1] >= sent[1] {
            return Ok(counts);
        }
        unchanged = if last == Some(counts) {
            unchanged + 1
        } else {
            0
        };
        last = Some(counts);
        if unchanged >= MAX_UNCHANGED {
            break;
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
    last.ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            "no reply; a firewall may be blocking the port",
        )
    })
}
