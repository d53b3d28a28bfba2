//! Relays TCP connections.

use std::io::{self, ErrorKind};
use std::net::{self, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{ErrorSink, RelayError, RelayLoop, SenderPorts, Transfers, run_in_node};
use longhaul_core::log::OrLog;
use longhaul_shaping::TransportProtocol;
use longhaul_tc::tcp_sockets::TcpSockets;

/// Pause after a failed `accept`, which would probably fail again at once.
pub(super) const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const BUFFER_SIZE: usize = 64 << 10;

/// Listens with the largest backlog that the kernel allows. After an overflow, a client that waits
/// for the server to speak first would hang.
pub fn listen(address: SocketAddr) -> io::Result<net::TcpListener> {
    let listener = net::TcpListener::bind(address)?;
    SockRef::from(&listener).listen(i32::MAX)?;
    Ok(listener)
}

/// The targets of a route that are tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetChoice {
    All,
    /// The first at which a server of the route's node listens. Under `wrap`, another would cost a
    /// round trip, or be relayed back to the route's listener.
    Listening,
    /// Like `Listening`, or all if the node has no such server.
    PreferListening,
}

/// The destination of a listener's connections.
pub struct TcpRoute {
    /// The network in which connections start, if it is not the machine's.
    pub node: Option<Arc<OwnedFd>>,
    /// Addresses to try in order, since a server may listen on only one of them.
    pub targets: Vec<SocketAddr>,
    pub choice: TargetChoice,
    pub uploads: Arc<Transfers>,
    pub downloads: Arc<Transfers>,
    pub on_error: ErrorSink,
}

impl RelayLoop {
    pub fn serve_tcp(&self, listener: net::TcpListener, route: TcpRoute) -> io::Result<()> {
        let _context = self.runtime.enter();
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        self.spawn(self.clone().accept_all(listener, Arc::new(route)));
        Ok(())
    }

    async fn accept_all(self, listener: TcpListener, route: Arc<TcpRoute>) {
        loop {
            let mut client = match listener.accept().await {
                Ok((client, _)) => client,
                Err(error) => {
                    (route.on_error)(error.into());
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let mut files = self.reserve_files(2).await;
            if files.is_none() {
                (route.on_error)(RelayError::OutOfFiles);
                // Further clients wait in the backlog, where they need no descriptor.
                files = Arc::clone(&self.files).acquire_many_owned(2).await.ok();
            }
            let route = Arc::clone(&route);
            self.spawn(async move {
                if let Err(error) = route.relay(&mut client).await {
                    reset_on_close(&client);
                    (route.on_error)(error);
                }
                drop(client);
                drop(files);
            });
        }
    }
}

impl TcpRoute {
    /// Connects to the server, and copies data in both directions until both end.
    async fn relay(&self, client: &mut TcpStream) -> Result<(), RelayError> {
        let ports = sender_ports(client);
        let mut server = {
            // The client may have sent its data and exited already.
            let _writing = self.uploads.begin_write();
            self.connect().await?
        };
        copy_both_ways(client, &mut server, (&self.uploads, ports), &self.downloads).await
    }

    async fn connect(&self) -> Result<TcpStream, RelayError> {
        let mut failure = RelayError::NoServer;
        for target in self.choose_targets().await? {
            match self.connect_to(target).await {
                Ok(server) => return Ok(server),
                Err(error) => failure = error.into(),
            }
        }
        Err(failure)
    }

    async fn choose_targets(&self) -> io::Result<Vec<SocketAddr>> {
        let targets = self.targets.clone();
        if self.choice == TargetChoice::All {
            return Ok(targets);
        }
        let listening = run_in_node(self.node.clone(), move || find_listening(&targets)).await?;
        Ok(match listening {
            None if self.choice == TargetChoice::PreferListening => self.targets.clone(),
            _ => Vec::from_iter(listening),
        })
    }

    async fn connect_to(&self, target: SocketAddr) -> io::Result<TcpStream> {
        let socket = run_in_node(self.node.clone(), move || match target {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        });
        // There is no timeout but the kernel's, so that a partition looks like silence.
        socket.await?.connect(target).await
    }
}

/// Returns the ports of the other end of `stream`, or zeros if that has reset it.
fn sender_ports(stream: &TcpStream) -> SenderPorts {
    [stream.peer_addr(), stream.local_addr()].map(|end| end.map_or(0, |end| end.port()))
}

pub(super) async fn copy_both_ways(
    client: &mut TcpStream,
    server: &mut TcpStream,
    (uploads, client_ports): (&Transfers, SenderPorts),
    downloads: &Transfers,
) -> Result<(), RelayError> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let server_ports = sender_ports(server);
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let is_broken = AtomicBool::new(false);
    let copied = tokio::try_join!(
        copy(from_client, to_server, &is_broken, (uploads, client_ports)),
        copy(
            from_server,
            to_client,
            &is_broken,
            (downloads, server_ports)
        ),
    );
    copied.or_log("passing on the reset of a connection");
    Ok(())
}

fn find_listening(targets: &[SocketAddr]) -> io::Result<Option<SocketAddr>> {
    let sockets = TcpSockets::open()?;
    for &target in targets {
        if sockets.has_server(TransportProtocol::Tcp, target, target)? {
            return Ok(Some(target));
        }
    }
    Ok(None)
}

/// Copies one direction of a connection, including its end: a close stays a close, and a reset
/// stays a reset. An error ends the other direction too.
async fn copy(
    from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    is_broken: &AtomicBool,
    (transfers, sender): (&Transfers, SenderPorts),
) -> io::Result<()> {
    // The receiver must not take a part of the data for all, even if this process is killed.
    reset_on_close(to.as_ref());
    let mut end = transfers.subscribe(sender);
    let is_complete = tokio::select! {
        biased;
        result = copy_to_end(&from, &mut to, is_broken, transfers) => return result,
        is_complete = end.is_complete() => is_complete,
    };

    if is_complete {
        close(&mut to).await;
        return Ok(());
    }
    Err(ErrorKind::ConnectionAborted.into())
}

async fn close(to: &mut WriteHalf<'_>) {
    SockRef::from(to.as_ref())
        .set_linger(None)
        .or_log("cannot keep the last data of a connection");
    to.shutdown()
        .await
        .or_log("cannot pass on the end of a connection");
}

async fn copy_to_end(
    from: &ReadHalf<'_>,
    to: &mut WriteHalf<'_>,
    is_broken: &AtomicBool,
    transfers: &Transfers,
) -> io::Result<()> {
    loop {
        from.readable().await?;
        let _writing = transfers.begin_write();
        // An idle connection holds no buffer.
        let mut buffer = Vec::<u8>::with_capacity(BUFFER_SIZE);
        match from.try_read_buf(&mut buffer) {
            Ok(0) if !is_broken.load(Ordering::SeqCst) => {
                close(to).await;
                return Ok(());
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
            Ok(0) | Err(_) => return Err(ErrorKind::ConnectionReset.into()),
            Ok(_) => {}
        }
        if to.write_all(&buffer).await.is_err() {
            // The other direction still delivers what it has received. It then reads a normal end,
            // because a socket reports its error only once.
            is_broken.store(true, Ordering::SeqCst);
            return Ok(());
        }
    }
}

pub(super) fn reset_on_close(stream: &TcpStream) {
    SockRef::from(stream)
        .set_linger(Some(Duration::ZERO))
        .or_log("cannot reset a connection");
}
