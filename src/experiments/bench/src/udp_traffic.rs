//! Hidden subcommands that send and receive small UDP packets at a fixed rate inside nodes.
//!
//! iperf3 sends in bursts of milliseconds, which measures queues instead of paths. This sender
//! wakes every [`QUANTUM`] and sends the packets that are due.

use std::io::{self, IoSlice, IoSliceMut, Write};
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, Subcommand};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::socket::{
    MsgFlags, MultiHeaders, SockaddrIn, recvmmsg, sendmmsg, setsockopt, sockopt,
};
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// Interval at which the sender wakes up.
const QUANTUM: Duration = Duration::from_micros(100);
/// Packets per system call.
const BATCH: usize = 32;
/// UDP payload in bytes: the smallest that fills a minimum-size Ethernet frame.
const PAYLOAD: usize = 18;
/// Requested size of the receive buffer, in bytes.
const BUFFER: usize = 32 << 20;
/// Idle time after which the receiver exits, once its stdin is closed.
const SILENCE_MS: u16 = 300;

/// One end of a stream.
#[derive(Debug, Args)]
pub(super) struct TrafficArgs {
    #[command(subcommand)]
    end: TrafficCommand,
}

#[derive(Debug, Subcommand)]
enum TrafficCommand {
    /// Send packets at a fixed rate.
    Send {
        /// Destination address.
        to: SocketAddrV4,
        /// Packets per second.
        rate: u32,
        /// Number of packets.
        count: u32,
    },
    /// Receive until standard input ends and no more packets arrive.
    Receive {
        /// Delay in nanoseconds below which a packet counts as early.
        #[arg(long, default_value_t = 0)]
        least_ns: u64,
    },
}

/// The first line that a receiver prints, to signal that it is listening.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReadyMessage {
    pub(super) port: u16,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct SenderReport {
    pub(super) packets: u32,
    /// Time from the first packet to the last.
    pub(super) nanos: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReceiverReport {
    pub(super) packets: u32,
    /// Number of packets that arrived after one with a higher sequence number.
    pub(super) reordered: u32,
    pub(super) duplicates: u32,
    pub(super) early: u32,
    /// Packets dropped because the receive buffer was full.
    pub(super) no_room: u32,
}

pub(super) fn run(args: &TrafficArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    match args.end {
        TrafficCommand::Send { to, rate, count } => {
            let sent =
                send(to, rate, count).with_context(|| format!("cannot send packets to {to}"))?;
            writeln!(out, "{}", serde_json::to_string(&sent)?)?;
        }
        TrafficCommand::Receive { least_ns } => {
            let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
                .context("cannot open a socket for receiving packets")?;
            enlarge_buffer(&socket);
            let port = socket
                .local_addr()
                .context("cannot read the socket's port")?
                .port();
            writeln!(out, "{}", serde_json::to_string(&ReadyMessage { port })?)?;
            out.flush()?;
            let mut tracker = receive(&socket, least_ns).context("cannot receive packets")?;
            let table = std::fs::read_to_string("/proc/self/net/udp").unwrap_or_default();
            tracker.report.no_room = drops(&table, port).unwrap_or(0);
            writeln!(out, "{}", serde_json::to_string(&tracker.report)?)?;
        }
    }
    Ok(())
}

fn send(to: SocketAddrV4, rate: u32, count: u32) -> io::Result<SenderReport> {
    // The default timer slack adds 50 µs to every sleep.
    let _ = prctl::set_timerslack(1);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(to)?;
    let start = Instant::now();
    let mut sent = 0u32;
    while sent < count {
        let due = due(start.elapsed(), rate).min(count);
        if due == sent {
            std::thread::sleep(QUANTUM);
            continue;
        }
        sent += send_batch(&socket, sent, due)?;
    }
    Ok(SenderReport {
        packets: sent,
        nanos: u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX),
    })
}

/// Returns the number of packets that should have been sent after `elapsed`. The first is due
/// immediately.
fn due(elapsed: Duration, rate: u32) -> u32 {
    let due = elapsed.as_nanos() * u128::from(rate) / 1_000_000_000 + 1;
    u32::try_from(due).unwrap_or(u32::MAX)
}

/// Sends at most [`BATCH`] of the packets numbered `first..end` and returns how many were sent.
fn send_batch(socket: &UdpSocket, first: u32, end: u32) -> io::Result<u32> {
    let count = ((end - first) as usize).min(BATCH);
    let mut payloads = [[0u8; PAYLOAD]; BATCH];
    let now = now();
    for (payload, number) in payloads.iter_mut().zip(first..) {
        payload[..4].copy_from_slice(&number.to_be_bytes());
        payload[4..12].copy_from_slice(&now.to_be_bytes());
    }
    let slices: Vec<[IoSlice<'_>; 1]> = payloads[..count]
        .iter()
        .map(|payload| [IoSlice::new(payload)])
        .collect();
    let mut headers = MultiHeaders::<SockaddrIn>::preallocate(count, None);
    // No destination addresses are needed, because the socket is connected.
    let receivers = vec![None; count];
    let fd = socket.as_raw_fd();
    match sendmmsg(fd, &mut headers, &slices, receivers, [], MsgFlags::empty()) {
        Ok(results) => Ok(u32::try_from(results.count()).unwrap_or(0)),
        Err(Errno::EINTR | Errno::ENOBUFS) => Ok(0),
        Err(errno) => Err(errno.into()),
    }
}

/// Enlarges the receive buffer as far as permitted, so that a descheduled receiver loses nothing.
fn enlarge_buffer(socket: &UdpSocket) {
    if setsockopt(socket, sockopt::RcvBufForce, &BUFFER).is_err() {
        let _ = setsockopt(socket, sockopt::RcvBuf, &BUFFER);
    }
}

fn receive(socket: &UdpSocket, least_ns: u64) -> io::Result<PacketTracker> {
    socket.set_nonblocking(true)?;
    let stdin = io::stdin();
    let mut tracker = PacketTracker {
        least_ns,
        ..PacketTracker::default()
    };
    let mut is_open = true;
    loop {
        drain(socket, &mut tracker)?;
        let mut fds = [
            PollFd::new(socket.as_fd(), PollFlags::POLLIN),
            PollFd::new(stdin.as_fd(), PollFlags::POLLIN),
        ];
        // Nothing is ever written to stdin, so it only becomes readable when it is closed.
        let (watched, timeout) = if is_open {
            (2, PollTimeout::NONE)
        } else {
            (1, PollTimeout::from(SILENCE_MS))
        };
        match poll(&mut fds[..watched], timeout) {
            Ok(0) => return Ok(tracker),
            Ok(_) => is_open &= !fds[1].any().unwrap_or(false),
            Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
}

fn drain(socket: &UdpSocket, tracker: &mut PacketTracker) -> io::Result<()> {
    let mut payloads = [[0u8; PAYLOAD]; BATCH];
    loop {
        let mut slices: Vec<[IoSliceMut<'_>; 1]> = payloads
            .iter_mut()
            .map(|bytes| [IoSliceMut::new(bytes)])
            .collect();
        let mut headers = MultiHeaders::<()>::preallocate(BATCH, None);
        let flags = MsgFlags::MSG_DONTWAIT;
        let count = match recvmmsg(
            socket.as_raw_fd(),
            &mut headers,
            slices.iter_mut(),
            flags,
            None,
        ) {
            Ok(results) => results.count(),
            Err(Errno::EAGAIN) => return Ok(()),
            Err(Errno::EINTR) => continue,
            Err(errno) => return Err(errno.into()),
        };
        // Time in the socket buffer adds to the measured delay, so a packet that counts as early
        // really was early.
        let now = now();
        for payload in &payloads[..count] {
            if let (Some(number), Some(sent)) = (payload.first_chunk(), payload[4..].first_chunk())
            {
                tracker.record(
                    u32::from_be_bytes(*number),
                    now.saturating_sub(u64::from_be_bytes(*sent)),
                );
            }
        }
    }
}

/// Counts of the packets received so far. Pure.
#[derive(Debug, Default)]
struct PacketTracker {
    seen: Vec<u64>,
    least_ns: u64,
    next: u32,
    report: ReceiverReport,
}

impl PacketTracker {
    /// Records the arrival of packet `number`, `delay_ns` after it was sent.
    fn record(&mut self, number: u32, delay_ns: u64) {
        let word = number as usize / 64;
        let bit = 1u64 << (number % 64);
        if word >= self.seen.len() {
            self.seen.resize(word + 1, 0);
        }
        if self.seen[word] & bit != 0 {
            self.report.duplicates += 1;
            return;
        }
        self.seen[word] |= bit;
        self.report.packets += 1;
        self.report.early += u32::from(delay_ns < self.least_ns);
        self.report.reordered += u32::from(number < self.next);
        self.next = self.next.max(number.saturating_add(1));
    }
}

/// Returns the monotonic clock in nanoseconds. All processes on the machine share it.
fn now() -> u64 {
    clock_gettime(ClockId::CLOCK_MONOTONIC)
        .map_or(0, |time| u64::try_from(time.num_nanoseconds()).unwrap_or(0))
}

/// Returns the drop counter of the socket on `port` from the kernel's table of UDP sockets.
fn drops(table: &str, port: u16) -> Option<u32> {
    let end = format!(":{port:04X}");
    let (_, drops) = table
        .lines()
        .map(str::split_whitespace)
        .filter_map(|mut row| Some((row.nth(1)?, row.last()?)))
        .find(|(local, _)| local.ends_with(&end))?;
    drops.parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn packets_become_due_at_configured_rate() {
        for (micros, rate, expected) in [
            (0, 10_000, 1),
            (99, 10_000, 1),
            (100, 10_000, 2),
            (1_000_000, 50_000, 50_001),
        ] {
            assert_eq!(
                due(Duration::from_micros(micros), rate),
                expected,
                "{micros} µs at {rate}"
            );
        }
    }

    #[test]
    fn parses_socket_drop_counter() {
        let table = "   sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops\n\
             12: 00000000:1F90 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 7 2 0000 41\n\
             13: 00000000:0035 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 8 2 0000 3\n";
        assert_eq!(drops(table, 8080), Some(41));
        assert_eq!(drops(table, 53), Some(3));
        assert_eq!(drops(table, 5), None);
    }

    #[test]
    fn loopback_stream_arrives() {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = socket.local_addr().unwrap().port();
        let report = send(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port), 20_000, 100).unwrap();
        assert_eq!(report.packets, 100);
        socket.set_nonblocking(true).unwrap();
        let mut tracker = PacketTracker::default();
        drain(&socket, &mut tracker).unwrap();
        assert_eq!(
            tracker.report,
            ReceiverReport {
                packets: 100,
                ..ReceiverReport::default()
            }
        );
    }

    proptest! {
        #[test]
        fn counts_match_naive_model(numbers in prop::collection::vec(0u32..200, 0..300)) {
            let mut ledger = PacketTracker { least_ns: 50, ..PacketTracker::default() };
            for number in &numbers {
                ledger.record(*number, u64::from(*number));
            }
            let unique: std::collections::BTreeSet<u32> = numbers.iter().copied().collect();
            let first_times = numbers.iter().enumerate().filter(|(at, number)| !numbers[..*at].contains(number));
            let late = first_times.filter(|(at, number)| numbers[..*at].iter().any(|earlier| earlier > number)).count();
            prop_assert_eq!(ledger.report.packets as usize, unique.len());
            prop_assert_eq!(ledger.report.early as usize, unique.iter().filter(|number| **number < 50).count());
            prop_assert_eq!(ledger.report.duplicates as usize, numbers.len() - unique.len());
            prop_assert_eq!(ledger.report.reordered as usize, late);
        }
    }
}
