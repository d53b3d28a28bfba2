//! Waits for the data that a wrapped command has left on its way, by asking the kernel for it.

use std::collections::HashSet;
use std::io;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use super::WrappedNetwork;
use super::selection::exact_service_of;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_netns::exec::SignalForwarder;
use longhaul_netns::socket_relay::SenderPorts;
use longhaul_network::intended::Rules;
use longhaul_shaping::{HeldData, Impairment, PortSide, ProtocolPorts, TransportProtocol};
use longhaul_tc::line::loopback::ServerAddress;
use longhaul_tc::nftables::{Hook, Rule, Table, TableEdit, TableFamily, TableLifetime};
use longhaul_tc::tcp_sockets::{TcpSocket, TcpSockets};
use longhaul_testbed::error::system;
use longhaul_testbed::membership::is_replaying;
use longhaul_testbed::network_namespace::run_in;
use longhaul_testbed::{Testbed, TestbedError};

const MAX_WAIT: Duration = Duration::from_secs(30);
const SILENT_WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(5);
/// Time by which the delay line has taken the command's last packet.
const LINE_TIME: Duration = Duration::from_millis(100);
/// Time in which another host can answer a reset whose sequence number it does not expect.
const RESET_TIME: Duration = Duration::from_millis(500);
const DROPPED_RETRANSMISSIONS: u8 = 3;
const NO_SOCKETS: &str = "cannot list the command's connections";

/// The sockets of the namespaces that a command's data passes.
pub(super) struct LabSockets {
    client: TcpSockets,
    /// The relays of the machine's servers.
    server: TcpSockets,
    /// The relays of other hosts.
    gateway: Option<TcpSockets>,
    published: HashSet<u16>,
}

impl LabSockets {
    pub(super) fn open(
        [client, server]: [&OwnedFd; 2],
        gateway: Option<&OwnedFd>,
        published: HashSet<u16>,
    ) -> Result<Self, TestbedError> {
        Ok(Self {
            client: open_in(client)?,
            server: open_in(server)?,
            gateway: gateway.map(open_in).transpose()?,
            published,
        })
    }

    /// Returns the command's sockets, even closed ones, whose data for a program outside has not
    /// been acknowledged.
    fn senders(&self) -> io::Result<Vec<TcpSocket>> {
        let mut sockets = self.client.connections()?;
        let relayed = self.server.listening_ports()?;
        let ends: HashSet<_> = sockets.iter().map(|own| (own.local, own.peer)).collect();
        sockets.retain(|socket| {
            let leads_outside = if ends.contains(&(socket.peer, socket.local)) {
                self.published.contains(&socket.local.port())
            } else {
                is_other_host(socket) || relayed.contains(&socket.peer.port())
            };
            socket.unacknowledged > 0 && leads_outside
        });
        Ok(sockets)
    }

    /// Returns `true` if a relay has received data that it has not read.
    fn have_unread_data(&self, relays_udp: bool) -> io::Result<bool> {
        let mut relays = self.client.connections()?;
        relays.retain(|socket| {
            !is_other_host(socket) && self.published.contains(&socket.peer.port())
        });
        relays.extend(self.server.connections()?);
        if let Some(gateway) = &self.gateway {
            relays.extend(gateway.connections()?);
        }
        // Listing UDP sockets needs a module that a command without UDP can do without.
        Ok(relays.iter().any(|socket| socket.unread > 0)
            || relays_udp && self.server.has_unread_datagrams()?)
    }

    /// Returns the command's closed sockets whose data has all been acknowledged. One that has
    /// reset its connection is gone, even if the reset was lost.
    fn complete_senders(&self) -> io::Result<HashSet<SenderPorts>> {
        let sockets = self.client.connections()?;
        Ok(sockets
            .iter()
            .filter(|socket| is_complete(socket))
            .map(|socket| [socket.local.port(), socket.peer.port()])
            .collect())
    }
}

fn open_in(network: &OwnedFd) -> Result<TcpSockets, TestbedError> {
    run_in(network, TcpSockets::open).map_err(system(NO_SOCKETS))
}

fn is_complete(socket: &TcpSocket) -> bool {
    socket.is_closing && socket.unacknowledged == 0
}

fn is_open_to_other_host(socket: &TcpSocket) -> bool {
    is_other_host(socket) && !is_complete(socket)
}

fn is_other_host(socket: &TcpSocket) -> bool {
    let host = socket.peer.ip();
    !host.is_loopback() && host != socket.local.ip()
}

/// The reason for which data is lost.
#[derive(Debug, Clone, Copy, thiserror::Error)]
enum GiveUp {
    #[error("interrupted; data that was still on its way is lost")]
    Interrupted,
    #[error("data that was still on its way {} s after the command ended is lost", MAX_WAIT.as_secs())]
    TimedOut,
    #[error("the command has left data behind a fault that does not end in time, so it is lost")]
    Cut,
}

/// The state of a lab after its command's data has arrived, or has been given up.
pub(super) struct Drained {
    pub(super) statuses: Vec<NodeStatus>,
    pub(super) warning: Option<String>,
}

impl WrappedNetwork {
    /// Waits for the data to programs that outlive the command. If that takes long,
    /// `on_long_wait` is called once with the limit of the wait.
    pub(super) fn drain(
        &self,
        lab: &mut dyn Testbed,
        signals: &SignalForwarder,
        on_long_wait: impl FnOnce(Duration),
    ) -> Result<Drained, TestbedError> {
        let mut on_long_wait = Some(on_long_wait);
        let started = Instant::now();
        let mut last_packet = 0;
        let mut was_idle = false;
        loop {
            // The checks follow the data. A second idle round covers the time between two of them.
            let senders = self.sockets.senders().map_err(system(NO_SOCKETS))?;
            self.synchronise_bridge()?;
            let statuses = lab.status()?;
            let traffic = statuses[0].traffic.unwrap_or_default();
            // Later packets are the kernel's answers to servers, which may never end.
            if last_packet == 0 || started.elapsed() < LINE_TIME {
                last_packet = traffic.impaired;
            }
            let has_left = traffic.impaired.saturating_sub(traffic.held) > last_packet;
            let is_on_path = !has_left && traffic.held > 0 && self.needs_packets(&statuses);
            self.synchronise_bridge()?;
            let is_in_relay = self
                .sockets
                .have_unread_data(self.relays_udp())
                .map_err(system(NO_SOCKETS))?
                || self.relays.is_writing();

            let is_idle = !is_on_path && !is_in_relay && self.are_cut(&senders, &statuses);
            let reason = if is_idle && was_idle {
                (!senders.is_empty()).then_some(GiveUp::Cut)
            } else if signals.is_interrupted() && !is_idle {
                Some(GiveUp::Interrupted)
            } else if started.elapsed() > MAX_WAIT {
                Some(GiveUp::TimedOut)
            } else {
                if let Some(notify) = on_long_wait.take_if(|_| started.elapsed() > SILENT_WAIT) {
                    notify(MAX_WAIT);
                }
                was_idle = is_idle;
                thread::sleep(POLL);
                continue;
            };

            self.end_transfers(is_in_relay)?;
            let warning = reason.map(|reason| describe_loss(reason, &senders));
            return Ok(Drained { statuses, warning });
        }
    }

    /// Returns `true` if packets may be on the path that no socket would send again.
    fn needs_packets(&self, statuses: &[NodeStatus]) -> bool {
        let traffic = statuses.iter().filter_map(|status| status.traffic);
        let impaired: u64 = traffic.map(|own| own.impaired).sum();
        let has_other_hosts = impaired > lock(&self.activity).carried;
        has_other_hosts || self.relays_udp()
    }

    fn relays_udp(&self) -> bool {
        let activity = lock(&self.activity);
        let mut ports = activity.relayed.iter();
        ports.any(|(transport, _)| *transport == TransportProtocol::Udp)
    }

    /// Returns `true` if the packets of all `senders` are lost for longer than the wait can last.
    fn are_cut(&self, senders: &[TcpSocket], statuses: &[NodeStatus]) -> bool {
        let rules = Rules::newest(statuses.iter().map(|status| status.intent.rules()));
        let limit = SystemTime::now() + MAX_WAIT;
        let is_final =
            rules.deadlines().all(|end| end.time() > limit) && !statuses.iter().any(is_replaying);
        let drops_open = rules.rejections().any(|rule| rule.drops_open);
        senders.iter().all(|socket| {
            let is_published = self.sockets.published.contains(&socket.local.port());
            let server = if is_published {
                socket.local
            } else {
                socket.peer
            };
            let server = ServerAddress {
                host: server.ip(),
                port: Some((TransportProtocol::Tcp, server.port())),
            };
            // Only its timeouts tell a connection that `--drop-open` has cut from a later one.
            let is_dropped = drops_open && socket.retransmissions >= DROPPED_RETRANSMISSIONS;
            let paths = impairments(statuses, exact_service_of(server));
            let is_cut = paths.iter().any(|path| path.expected_loss() >= 1.0)
                || paths[usize::from(is_published)]
                    .hang
                    .is_some_and(|held| is_published || held == HeldData::OfAll);
            is_final && self.selection.selects(server) && (is_dropped || is_cut)
        })
    }

    /// Closes the relayed connections, with a reset if data is missing.
    fn end_transfers(&self, is_in_relay: bool) -> Result<(), TestbedError> {
        let mut complete = HashSet::new();
        if !is_in_relay {
            complete = self
                .sockets
                .complete_senders()
                .map_err(system(NO_SOCKETS))?;
        }
        self.relays.end(&complete);
        Ok(())
    }

    /// Resets the unfinished connections that the kernel forwards to other hosts.
    pub(super) fn reset_forwarded(&self, lab: &mut dyn Testbed) -> Result<(), TestbedError> {
        let client = &self.sockets.client;
        let sockets = client.connections().map_err(system(NO_SOCKETS))?;
        if self.relays_other_hosts() || !sockets.iter().any(is_open_to_other_host) {
            return Ok(());
        }

        let _filter = run_in(&self.client, || pass_only_resets(&sockets))
            .map_err(system("cannot stop the connections to other hosts"))?;
        lab.clear()?;
        client
            .reset(is_open_to_other_host)
            .or_log("cannot reset the connections to other hosts");
        thread::sleep(RESET_TIME);
        Ok(())
    }
}

/// Keeps the unfinished connections to other hosts from sending their lost data once the faults
/// have ended. The filter lasts as long as the returned table.
fn pass_only_resets(sockets: &[TcpSocket]) -> io::Result<Table> {
    let table = Table::open(TableFamily::Inet, "longhaul-drain")?;
    table.commit(&[
        TableEdit::AddTable(TableLifetime::WithSocket),
        TableEdit::AddChain("out", Some(Hook::Departure)),
    ])?;
    for socket in sockets
        .iter()
        .filter(|socket| is_open_to_other_host(socket))
    {
        let sent = Rule::default().connection(socket.local, socket.peer);
        table.commit(&[TableEdit::AddRule("out", sent.not_resetting().discard())])?;
    }
    Ok(table)
}

/// Returns the impairments of a service, from its clients and to them.
pub(super) fn impairments(statuses: &[NodeStatus], service: ProtocolPorts) -> [Impairment; 2] {
    let nodes = super::nodes();
    [0, 1].map(|sender| {
        let row = statuses[sender].row();
        let path = row.to_node(&nodes[1 - sender]);
        let exempt = (row.exclusions.iter()).map(|own| (own.service, Impairment::default()));
        (path.ports.into_iter().chain(exempt))
            .filter(|(wider, _)| wider.covers(&service))
            .min_by_key(|(wider, _)| wider.precedence(PortSide::Destination))
            .map_or(path.all, |(_, impairment)| impairment)
    })
}

fn describe_loss(reason: GiveUp, senders: &[TcpSocket]) -> String {
    let bytes: u64 = senders
        .iter()
        .map(|socket| u64::from(socket.unacknowledged))
        .sum();
    match senders {
        [] => reason.to_string(),
        [socket] => format!(
            "{reason}; {} gets a reset instead of up to {bytes} bytes",
            socket.peer
        ),
        _ => format!(
            "{reason}; {} connections get a reset instead of up to {bytes} bytes",
            senders.len()
        ),
    }
}
