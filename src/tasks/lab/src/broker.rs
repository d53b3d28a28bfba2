//! The broker: a helper process that opens sockets in nodes, and kills the nodes' programs when the
//! lab ends.
//!
//! An unprivileged test process cannot enter the lab's namespaces, but it can use a socket that was
//! opened in them. A request is one byte with a namespace file descriptor attached. The response is
//! an `errno`, with the socket attached if there is one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::MsgFlags;
use nix::unistd::Pid;
use socket2::{Domain, Socket, Type};

use longhaul_agent::process_control::{ProcessHandle, close_all_but, receive_files, send_files};
use longhaul_core::child::{Child, Start};
use longhaul_core::processes;

pub(crate) const COMMAND: &str = "broker";

const ENTER_USER: u8 = b'e';
const WATCH: u8 = b'w';
const SOCKETS: [(u8, Domain, Type); 4] = [
    (b't', Domain::IPV4, Type::STREAM),
    (b'T', Domain::IPV6, Type::STREAM),
    (b'u', Domain::IPV4, Type::DGRAM),
    (b'U', Domain::IPV6, Type::DGRAM),
];

/// How long a killed program may take to exit. One that hangs in the kernel is left behind.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to the broker, the helper process that opens sockets in nodes. Dropping it kills
/// the programs in all namespaces passed to [`watch`](Self::watch).
pub(crate) struct Broker {
    stream: UnixStream,
    child: Child,
}

impl Broker {
    /// Starts a broker in the lab's user namespace, if it has one. `command` must run [`main`].
    pub(crate) fn start(mut command: Command, user: Option<&OwnedFd>) -> io::Result<Self> {
        let (stream, remote) = UnixStream::pair()?;
        let child = command
            .stdin(OwnedFd::from(remote))
            .stdout(Stdio::null())
            .current_dir("/")
            // The broker must survive a signal sent to the test's process group.
            .process_group(0)
            .start()?;
        let mut broker = Self { stream, child };
        if let Some(user) = user {
            broker.request(ENTER_USER, user)?;
        }
        Ok(broker)
    }

    /// Makes the broker kill the programs in this network namespace when the connection ends.
    pub(crate) fn watch(&mut self, network: &OwnedFd) -> io::Result<()> {
        self.request(WATCH, network).map(drop)
    }

    /// Opens a socket for the family of `address` in a network namespace.
    pub(crate) fn socket(
        &mut self,
        network: &OwnedFd,
        address: SocketAddr,
        kind: Type,
    ) -> io::Result<Socket> {
        let wanted = (Domain::for_address(address), kind);
        let (code, ..) = SOCKETS
            .into_iter()
            .find(|(_, domain, kind)| (*domain, *kind) == wanted)
            .ok_or(io::ErrorKind::Unsupported)?;
        let socket = self.request(code, network)?;
        // The kernel drops an attached file if the receiver has too many open.
        socket.map(Socket::from).ok_or_else(|| Errno::EMFILE.into())
    }

    fn request(&mut self, code: u8, namespace: &OwnedFd) -> io::Result<Option<OwnedFd>> {
        let files = [namespace.as_raw_fd()];
        send_files(self.stream.as_fd(), &[code], &files, MsgFlags::MSG_NOSIGNAL)?;
        match receive(self.stream.as_fd())? {
            Some((0, socket)) => Ok(socket),
            Some((errno, _)) => Err(io::Error::from_raw_os_error(errno.into())),
            None => Err(io::Error::other(
                "the helper process that opens sockets in the lab has exited",
            )),
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // Closing is not enough: a child that another thread is starting may hold a copy.
        let _ = self.stream.shutdown(Shutdown::Both);
        self.child.reap();
    }
}

/// Receives one byte and the file descriptor passed with it, if any. Returns `None` at the end of
/// the stream.
fn receive(stream: BorrowedFd<'_>) -> io::Result<Option<(u8, Option<OwnedFd>)>> {
    loop {
        match receive_files(stream, MsgFlags::empty()) {
            Ok((bytes, mut files)) => return Ok(bytes.first().map(|byte| (*byte, files.pop()))),
            Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
}

/// Identifies a namespace by its device and inode.
type NamespaceId = (u64, u64);

/// The network namespaces whose programs the broker kills on exit. Keeping their files open
/// prevents the kernel from reusing the inodes.
type WatchedNamespaces = BTreeMap<NamespaceId, File>;

/// Serves requests on standard input until it closes, then kills the programs in the lab's nodes.
pub(crate) fn main() -> io::Result<()> {
    close_all_but(&[0, 1, 2]);
    let (_, limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, limit, limit)?;
    let mut watched = WatchedNamespaces::new();
    let result = serve(io::stdin().as_fd(), &mut watched);
    // Repeat, as a program may fork while the list of processes is being read.
    while !watched.is_empty() && kill_programs(&watched) {}
    result
}

fn serve(client: BorrowedFd<'_>, watched: &mut WatchedNamespaces) -> io::Result<()> {
    while let Some((code, Some(namespace))) = receive(client)? {
        let result = handle(code, namespace, watched);
        let errno = result.as_ref().err().map_or(0, |error| {
            let errno = error.raw_os_error().unwrap_or(libc::EIO);
            u8::try_from(errno).unwrap_or(u8::MAX)
        });
        let files: Vec<RawFd> = result.iter().flatten().map(AsRawFd::as_raw_fd).collect();
        send_files(client, &[errno], &files, MsgFlags::MSG_NOSIGNAL)?;
    }
    Ok(())
}

fn handle(
    code: u8,
    namespace: OwnedFd,
    watched: &mut WatchedNamespaces,
) -> io::Result<Option<Socket>> {
    if let Some((_, domain, kind)) = SOCKETS.into_iter().find(|(known, ..)| *known == code) {
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        return Socket::new(domain, kind, None).map(Some);
    }
    if code == ENTER_USER {
        setns(namespace, CloneFlags::CLONE_NEWUSER)?;
    } else {
        let file = File::from(namespace);
        let metadata = file.metadata()?;
        watched.insert((metadata.dev(), metadata.ino()), file);
    }
    Ok(None)
}

/// Kills all other processes in the watched namespaces. Returns `true` if at least one has exited.
fn kill_programs(watched: &WatchedNamespaces) -> bool {
    let mut killed = Vec::new();
    for pid in processes::all() {
        // Open the pidfd before the check, so that a process that reuses the PID cannot get the
        // signal.
        if pid != Pid::this()
            && let Ok(process) = ProcessHandle::open(pid)
            && let Ok(network) = fs::metadata(format!("/proc/{pid}/ns/net"))
            && watched.contains_key(&(network.dev(), network.ino()))
        {
            process.kill();
            killed.push(process);
        }
    }
    killed.retain(|process| process.ends_within(EXIT_TIMEOUT));
    !killed.is_empty()
}
