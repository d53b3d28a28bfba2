//! The receiver of full-size packets: counts datagrams, reads streams, and sends only tiny replies.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{setsockopt, sockopt};

use super::protocol::{COUNTED, QUERY, ReceiverStats, SEGMENTED, SINGLE, STREAM_QUERY};
use super::{STREAM_BYTES, SinkPorts};
use longhaul_core::log::OrLog;
use longhaul_core::units::Span;

/// Poll timeout, which bounds how long the receiver thread keeps running after the sink is dropped.
const POLL_TIMEOUT_MS: u16 = 100;
const MAX_SENDERS: usize = 64;
const BUFFER: usize = 4 << 20;
/// Size of the read buffer, larger than any datagram.
const READ_BUFFER: usize = 65_536;

/// A receiver that listens on ephemeral ports until it is dropped or its lifetime ends.
#[derive(Debug)]
pub struct PacketSink {
    ports: SinkPorts,
    closed: Arc<AtomicBool>,
}

impl PacketSink {
    pub fn open(address: IpAddr, lifetime: Span) -> io::Result<Self> {
        let tcp = super::sockets::listen_tcp(address)?;
        let udp = super::sockets::bind_udp(address)?;
        tcp.set_nonblocking(true)?;
        udp.set_nonblocking(true)?;
        // Best effort: the default buffer only fits one sender's datagrams.
        setsockopt(&udp, sockopt::RcvBuf, &BUFFER).or_log("cannot enlarge the receive buffer");
        let ports = SinkPorts {
            tcp: tcp.local_addr()?.port(),
            udp: udp.local_addr()?.port(),
        };
        let closed = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&closed);
        let until = Instant::now() + lifetime.as_duration();
        std::thread::Builder::new()
            .name("sink".to_owned())
            .stack_size(256 * 1024)
            .spawn(move || {
                let mut server = SinkServer {
                    tcp,
                    udp,
                    counts: BTreeMap::new(),
                    filled: BTreeMap::new(),
                    streams: Vec::new(),
                    buffer: vec![0; READ_BUFFER],
                };
                while !seen.load(Ordering::SeqCst)
                    && Instant::now() < until
                    && server.wait().is_ok()
                {
                    server.take_datagrams();
                    server.take_streams();
                }
            })?;
        Ok(Self { ports, closed })
    }

    pub fn ports(&self) -> SinkPorts {
        self.ports
    }
}

impl Drop for PacketSink {
    fn drop(&mut self) {
        self.closed.store(true, Ordering::SeqCst);
    }
}

/// Arrival statistics of one sender's stream.
struct StreamStats {
    count: u32,
    first: Instant,
    last: Instant,
    /// The socket's drop count when the stream started.
    missed_before: u32,
}

struct SinkServer {
    tcp: TcpListener,
    udp: UdpSocket,
    /// Per sender, the numbers of datagrams received that were sent without and with segmentation
    /// offload.
    counts: BTreeMap<SocketAddr, [u32; 2]>,
    filled: BTreeMap<SocketAddr, StreamStats>,
    /// TCP connections, each with its number of received bytes.
    streams: Vec<(TcpStream, usize)>,
    buffer: Vec<u8>,
}

impl SinkServer {
    fn wait(&self) -> nix::Result<()> {
        let mut fds: Vec<PollFd> = [self.tcp.as_fd(), self.udp.as_fd()]
            .into_iter()
            .chain(self.streams.iter().map(|(stream, _)| stream.as_fd()))
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        match poll(&mut fds, PollTimeout::from(POLL_TIMEOUT_MS)) {
            Err(nix::errno::Errno::EINTR) | Ok(_) => Ok(()),
            Err(errno) => Err(errno),
        }
    }

    fn take_datagrams(&mut self) {
        while let Ok((length, sender)) = self.udp.recv_from(&mut self.buffer) {
            if length == 0
                || (self.counts.len() >= MAX_SENDERS && !self.counts.contains_key(&sender))
            {
                continue;
            }
            let counts = self.counts.entry(sender).or_default();
            match self.buffer[0] {
                SINGLE => counts[0] += 1,
                SEGMENTED => counts[1] += 1,
                QUERY => {
                    let answer = counts.map(u32::to_be_bytes).concat();
                    // The sender repeats its query if the reply is lost.
                    let _ = self.udp.send_to(&answer, sender);
                }
                COUNTED => self.count(sender),
                STREAM_QUERY => {
                    let answer = self.counted(&sender).write();
                    let _ = self.udp.send_to(&answer, sender);
                }
                _ => {}
            }
        }
    }

    fn count(&mut self, sender: SocketAddr) {
        let now = Instant::now();
        if let Some(stream) = self.filled.get_mut(&sender) {
            stream.count += 1;
            stream.last = now;
            return;
        }
        let stream = StreamStats {
            count: 1,
            first: now,
            last: now,
            missed_before: self.missed(),
        };
        self.filled.insert(sender, stream);
    }

    fn counted(&self, sender: &SocketAddr) -> ReceiverStats {
        let Some(stream) = self.filled.get(sender) else {
            return ReceiverStats::default();
        };
        let time = stream.last.duration_since(stream.first);
        ReceiverStats {
            datagrams: stream.count,
            micros: u32::try_from(time.as_micros()).unwrap_or(u32::MAX),
            missed: self.missed().saturating_sub(stream.missed_before),
        }
    }

    /// Returns the number of datagrams that the socket dropped for lack of buffer space.
    fn missed(&self) -> u32 {
        let port = self.udp.local_addr().map_or(0, |address| address.port());
        ["/proc/thread-self/net/udp", "/proc/thread-self/net/udp6"]
            .map(|list| std::fs::read_to_string(list).unwrap_or_default())
            .iter()
            .find_map(|list| missed_at(list, port))
            .unwrap_or(0)
    }

    fn take_streams(&mut self) {
        while let Ok((stream, _)) = self.tcp.accept() {
            if self.streams.len() < MAX_SENDERS && stream.set_nonblocking(true).is_ok() {
                self.streams.push((stream, 0));
            }
        }
        let buffer = &mut self.buffer;
        self.streams.retain_mut(|(stream, arrived)| {
            loop {
                match stream.read(buffer) {
                    Ok(0) => return false,
                    Ok(length) => {
                        let before = *arrived;
                        *arrived += length;
                        if before < STREAM_BYTES
                            && *arrived >= STREAM_BYTES
                            && stream.write_all(&[1]).is_err()
                        {
                            return false;
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return error.kind() == io::ErrorKind::WouldBlock,
                }
            }
        });
    }
}

/// Parses the drop count of the socket on `port` from the content of `/proc/net/udp`.
fn missed_at(list: &str, port: u16) -> Option<u32> {
    let port = format!(":{port:04X}");
    let mut lines = list.lines().map(str::split_ascii_whitespace);
    let mut fields = lines.find(|fields| {
        fields
            .clone()
            .nth(1)
            .is_some_and(|local| local.ends_with(&port))
    })?;
    fields.next_back()?.parse().ok()
}
