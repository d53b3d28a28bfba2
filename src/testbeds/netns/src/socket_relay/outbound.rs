//! Relays a gateway's TCP connections to other hosts, in place of `pasta`. The TCP of `pasta`
//! floods a slow path with retransmissions, and leaves a refused connection without an answer.
//!
//! A rule takes each SYN out of the gateway, and the relay connects to its destination first. It
//! then puts the SYN back, marked for its listener or for a closed port. So the client's `connect`
//! has the same result as the relay's.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, bind, getsockopt, send,
    sendto, socket, sockopt,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use super::syn_packet::SynPacket;
use super::tcp::{ACCEPT_BACKOFF, copy_both_ways, reset_on_close};
use super::{RelayError, RelayLoop, Transfers, listen};
use crate::gateway::ADDRESS;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_shaping::TransportProtocol;
use longhaul_tc::nftables::{Hook, PacketLog, Rule, Table, TableEdit, TableFamily, TableLifetime};

/// The gateway's ports to which a SYN is put back.
const OPEN_PORT: u8 = 1;
const CLOSED_PORT: u8 = 2;
/// Codes of ICMP.
const NETWORK_UNREACHABLE: u8 = 0;
const HOST_UNREACHABLE: u8 = 1;
/// The kernel abandons a handshake after 63 s.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(64);
const BATCH: usize = 1024;

/// The handshakes by server and client. Those whose server has accepted have a sender.
type Handshakes = BTreeMap<[SocketAddrV4; 2], Option<oneshot::Sender<TcpStream>>>;

struct OutboundRelay {
    log: PacketLog,
    loopback: OwnedFd,
    icmp: OwnedFd,
    handshakes: Mutex<Handshakes>,
    uploads: Arc<Transfers>,
    /// Takes the server's port.
    on_error: Box<dyn Fn(u16, RelayError) + Send + Sync>,
}

impl RelayLoop {
    /// Takes over the TCP connections and large datagrams through the calling thread's gateway.
    pub fn serve_outbound(
        &self,
        uploads: Arc<Transfers>,
        on_error: impl Fn(u16, RelayError) + Send + Sync + 'static,
    ) -> io::Result<()> {
        let _context = self.runtime.enter();
        let relay = Arc::new(OutboundRelay {
            log: PacketLog::open()?,
            loopback: open_loopback()?,
            icmp: socket(
                AddressFamily::Inet,
                SockType::Raw,
                SockFlag::SOCK_CLOEXEC,
                SockProtocol::Icmp,
            )?,
            handshakes: Mutex::default(),
            uploads,
            on_error: Box::new(on_error),
        });
        let listener = listen(own_address(OPEN_PORT))?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let group = relay.log.group();
        self.spawn(Arc::clone(&relay).accept_all(listener));
        let event_loop = self.clone();
        std::thread::Builder::new().spawn(move || relay.open_all(&event_loop))?;
        divert_openings(group)?;
        crate::large_datagrams::serve()
    }
}

fn own_address(port: u8) -> SocketAddr {
    SocketAddr::from((ADDRESS, u16::from(port)))
}

/// Returns the hardware address that marks a SYN for a port of the gateway.
const fn mark(port: u8) -> [u8; 6] {
    [2, 0, 0, 0, 0, port]
}

fn open_loopback() -> io::Result<OwnedFd> {
    // The packets that are put back keep the client's address.
    for interface in ["all", "lo"] {
        std::fs::write(
            format!("/proc/sys/net/ipv4/conf/{interface}/rp_filter"),
            "0",
        )?;
    }
    Ok(open_sender("lo")?.0)
}

/// Returns a socket that sends frames on an interface, and the interface's hardware address.
pub(crate) fn open_sender(name: &str) -> io::Result<(OwnedFd, [u8; 6])> {
    let address = getifaddrs()?
        .filter(|interface| interface.interface_name == name)
        .find_map(|interface| interface.address?.as_link_addr().copied())
        .ok_or(ErrorKind::NotFound)?;
    let sender = socket(
        AddressFamily::Packet,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    bind(sender.as_raw_fd(), &address)?;
    Ok((sender, address.addr().unwrap_or_default()))
}

fn divert_openings(group: u16) -> io::Result<()> {
    let opening = Rule::default().transport(TransportProtocol::Tcp).opening();
    let mut edits = vec![
        TableEdit::AddTable(TableLifetime::WithNamespace),
        TableEdit::AddChain("in", Some(Hook::ArrivalNat)),
    ];
    for port in [OPEN_PORT, CLOSED_PORT] {
        let marked = opening.clone().hardware_source(mark(port));
        edits.push(TableEdit::AddRule(
            "in",
            marked.set_destination(own_address(port)),
        ));
    }
    edits.push(TableEdit::AddRule("in", opening.log(group).discard()));
    Table::open(TableFamily::Ipv4, "longhaul-relay")?.commit(&edits)
}

impl OutboundRelay {
    /// Needs a thread of its own, as a burst would overflow the log while the loop is busy.
    fn open_all(self: Arc<Self>, event_loop: &RelayLoop) {
        loop {
            let mut waiting = [PollFd::new(self.log.as_fd(), PollFlags::POLLIN)];
            poll(&mut waiting, PollTimeout::NONE).or_log("cannot wait for new connections");
            // A client repeats a SYN that is lost here.
            let packets = self
                .log
                .take(BATCH)
                .or_log("cannot read new connections")
                .unwrap_or_default();
            for syn in packets
                .into_iter()
                .filter_map(|packet| SynPacket::parse(packet.bytes))
            {
                if let Entry::Vacant(entry) = lock(&self.handshakes).entry([syn.server, syn.client])
                {
                    entry.insert(None);
                    event_loop.spawn(Arc::clone(&self).relay(syn, event_loop.clone()));
                }
            }
        }
    }

    async fn relay(self: Arc<Self>, syn: SynPacket, event_loop: RelayLoop) {
        let files = event_loop.reserve_files(2).await;
        let opened = if files.is_some() {
            self.connect(&syn).await
        } else {
            Err(RelayError::OutOfFiles)
        };
        lock(&self.handshakes).remove(&[syn.server, syn.client]);
        let downloads = Transfers::default();
        let result = match opened {
            Ok(Some((mut client, mut server))) => {
                let uploads = (&*self.uploads, [syn.client.port(), syn.server.port()]);
                copy_both_ways(&mut client, &mut server, uploads, &downloads).await
            }
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            (self.on_error)(syn.server.port(), error);
        }
    }

    /// Returns the connections to the client and the server, unless one of them declines.
    async fn connect(&self, syn: &SynPacket) -> Result<Option<(TcpStream, TcpStream)>, RelayError> {
        let server = match TcpStream::connect(syn.server).await {
            Ok(server) => server,
            Err(error) => {
                self.pass_on(syn, error)?;
                return Ok(None);
            }
        };
        let (sender, accepted) = oneshot::channel();
        lock(&self.handshakes).insert([syn.server, syn.client], Some(sender));
        self.put_back(syn, OPEN_PORT)?;
        if let Ok(Ok(client)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted).await {
            return Ok(Some((client, server)));
        }
        reset_on_close(&server);
        Ok(None)
    }

    /// Makes the client's `connect` fail. Returns the error if the client gets another one.
    fn pass_on(&self, syn: &SynPacket, error: io::Error) -> io::Result<()> {
        tracing::debug!("cannot connect to {}: {error}", syn.server);
        let code = match error.kind() {
            ErrorKind::TimedOut => return Ok(()),
            ErrorKind::ConnectionRefused => return self.put_back(syn, CLOSED_PORT),
            ErrorKind::NetworkUnreachable => NETWORK_UNREACHABLE,
            ErrorKind::HostUnreachable => HOST_UNREACHABLE,
            _ => return self.put_back(syn, CLOSED_PORT).and(Err(error)),
        };
        sendto(
            self.icmp.as_raw_fd(),
            &syn.unreachable(code),
            &SockaddrIn::from(syn.client),
            MsgFlags::MSG_DONTWAIT,
        )?;
        Ok(())
    }

    fn put_back(&self, syn: &SynPacket, port: u8) -> io::Result<()> {
        send(
            self.loopback.as_raw_fd(),
            &syn.frame(mark(port)),
            MsgFlags::MSG_DONTWAIT,
        )?;
        Ok(())
    }

    async fn accept_all(self: Arc<Self>, listener: TcpListener) {
        loop {
            let accepted = listener.accept().await;
            let Some((client, peer)) = accepted.or_log("cannot accept a connection") else {
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            };
            let unclaimed = match self.take_handshake(&client, peer) {
                Some(sender) => sender.send(client).err(),
                None => Some(client),
            };
            if let Some(client) = unclaimed {
                reset_on_close(&client);
            }
        }
    }

    fn take_handshake(
        &self,
        client: &TcpStream,
        peer: SocketAddr,
    ) -> Option<oneshot::Sender<TcpStream>> {
        let server =
            getsockopt(client, sockopt::OriginalDst).or_log("cannot find a connection's server")?;
        let server = SocketAddrV4::new(
            Ipv4Addr::from(server.sin_addr.s_addr.to_ne_bytes()),
            u16::from_be(server.sin_port),
        );
        // NAT changes a port that the client also uses for another server. Any unused connection to
        // the right server will do then.
        lock(&self.handshakes)
            .iter_mut()
            .filter(|(ends, sender)| ends[0] == server && sender.is_some())
            .max_by_key(|(ends, _)| ends[1].port() == peer.port())
            .and_then(|(_, sender)| sender.take())
    }
}
