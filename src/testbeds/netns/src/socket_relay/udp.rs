//! Relays UDP datagrams. Each client gets a socket of its own, so that servers can tell them apart.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, ErrorKind};
use std::net::{self, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::UdpSocket;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinHandle;

use super::{ErrorSink, RelayError, RelayLoop};
use longhaul_core::sync::lock;

/// Each client takes one of the machine's ephemeral ports, of which there are about 28,000.
const MAX_CLIENTS: usize = 1 << 13;
const MAX_DATAGRAM: usize = 1 << 16;
const RECEIVE_BUFFER: usize = 8 << 20;
/// Time for which a client is assumed to wait for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses of a client and of its server.
type Ends = (SocketAddr, SocketAddr);

/// A socket that stands in for the machine's server with the same address.
struct Proxy {
    socket: UdpSocket,
    server: SocketAddr,
    on_error: ErrorSink,
}

struct Client {
    socket: Arc<UdpSocket>,
    proxy: Arc<Proxy>,
    answers: JoinHandle<()>,
    /// The client's key in [`UdpClients::by_use`].
    last_use: u64,
    unanswered_since: Option<Instant>,
    _file: OwnedSemaphorePermit,
}

/// The clients of all proxies.
#[derive(Default)]
pub(super) struct UdpClients {
    clients: HashMap<Ends, Client>,
    by_use: BTreeMap<u64, Ends>,
    uses: u64,
}

impl UdpClients {
    /// Makes a client the most recently used one, and returns its socket.
    fn touch(&mut self, ends: Ends, unanswered_since: Option<Instant>) -> Option<Arc<UdpSocket>> {
        let client = self.clients.get_mut(&ends)?;
        self.uses += 1;
        self.by_use.remove(&client.last_use);
        self.by_use.insert(self.uses, ends);
        client.last_use = self.uses;
        client.unanswered_since = unanswered_since;
        Some(Arc::clone(&client.socket))
    }

    fn remove_oldest(&mut self) -> Option<Client> {
        let count = self.clients.len();
        let (_, ends) = self.by_use.pop_first()?;
        let client = self.clients.remove(&ends)?;
        if client
            .unanswered_since
            .is_some_and(|since| since.elapsed() < ANSWER_TIMEOUT)
        {
            (client.proxy.on_error)(RelayError::Evicted(count));
        }
        Some(client)
    }
}

/// Opens a socket with room for a burst. The caller must be in the runtime's context.
fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = net::UdpSocket::bind(address)?;
    if setsockopt(&socket, sockopt::RcvBufForce, &RECEIVE_BUFFER).is_err() {
        setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER)?;
    }
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

impl RelayLoop {
    /// Relays from the address `server` in the calling thread's network to that of the machine.
    pub fn serve_udp(&self, server: SocketAddr, on_error: ErrorSink) -> io::Result<()> {
        let _context = self.runtime.enter();
        let proxy = Proxy {
            socket: bind(server)?,
            server,
            on_error,
        };
        self.spawn(self.clone().relay_requests(Arc::new(proxy)));
        Ok(())
    }

    /// Closes the socket of the least recently used client. Returns `false` if there is no client.
    pub(super) async fn evict_udp_client(&self) -> bool {
        let oldest = lock(&self.udp_clients).remove_oldest();
        let Some(client) = oldest else {
            return false;
        };
        client.answers.abort();
        // The task holds the socket until it reports that it was cancelled.
        let _ = client.answers.await;
        true
    }

    async fn relay_requests(self, proxy: Arc<Proxy>) {
        let mut buffer = vec![0; MAX_DATAGRAM];
        loop {
            if let Err(error) = self.relay_request(&proxy, &mut buffer).await {
                (proxy.on_error)(error);
            }
        }
    }

    async fn relay_request(&self, proxy: &Arc<Proxy>, buffer: &mut [u8]) -> Result<(), RelayError> {
        let (length, client) = proxy.socket.recv_from(buffer).await?;
        let known = lock(&self.udp_clients).touch((client, proxy.server), Some(Instant::now()));
        let socket = match known {
            Some(socket) => socket,
            None => self.add_client(proxy, client).await?,
        };
        socket.send(&buffer[..length]).await?;
        Ok(())
    }

    async fn add_client(
        &self,
        proxy: &Arc<Proxy>,
        address: SocketAddr,
    ) -> Result<Arc<UdpSocket>, RelayError> {
        let count = lock(&self.udp_clients).clients.len();
        if count >= MAX_CLIENTS {
            self.evict_udp_client().await;
        }
        let file = self.reserve_files(1).await.ok_or(RelayError::OutOfFiles)?;
        let socket = Arc::new(bind(SocketAddr::new(address.ip(), 0))?);
        socket.connect(proxy.server).await?;
        let answers = self
            .clone()
            .relay_answers(Arc::clone(&socket), Arc::clone(proxy), address);
        let client = Client {
            socket: Arc::clone(&socket),
            proxy: Arc::clone(proxy),
            answers: self.runtime.spawn(answers),
            last_use: 0,
            unanswered_since: None,
            _file: file,
        };
        let ends = (address, proxy.server);
        let mut table = lock(&self.udp_clients);
        table.clients.insert(ends, client);
        table.touch(ends, Some(Instant::now()));
        Ok(socket)
    }

    async fn relay_answers(self, socket: Arc<UdpSocket>, proxy: Arc<Proxy>, client: SocketAddr) {
        while socket.readable().await.is_ok() {
            // An idle client holds no buffer.
            let mut buffer = Vec::<u8>::with_capacity(MAX_DATAGRAM);
            let mut result = socket.try_recv_buf(&mut buffer);
            if result.is_ok() {
                lock(&self.udp_clients).touch((client, proxy.server), None);
                result = proxy.socket.send_to(&buffer, client).await;
            }
            if let Err(error) = result
                && error.kind() != ErrorKind::WouldBlock
            {
                (proxy.on_error)(error.into());
            }
        }
    }
}
