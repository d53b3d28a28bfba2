//! Sees every connection, as programs run under a [filter](crate::connect_filter) whose calls
//! a thread of the holder inspects. A signal can interrupt a call that waits for this thread.

use std::ffi::OsStr;
use std::io::{self, IoSliceMut};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::MsgFlags;
use nix::sys::stat::fstat;
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;

use super::ConnectionWatcher;
use crate::connect_filter;
use longhaul_agent::process_control::{receive_files, send_files};
use longhaul_tc::unix_sockets::is_served_here;
use longhaul_testbed::node_marker::enclosing_lab;

/// The socket in a lab's folder that takes a filter's descriptor, or the reason why there is none.
const SOCKET: &str = "filters";

/// Filters this thread's future children, if the lab in `folder` intercepts calls.
pub(super) fn install_filter(folder: &Path) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    match socket.connect(folder.join(SOCKET)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    }
    match connect_filter::install() {
        Ok(listener) => send_files(
            socket.as_fd(),
            b"filter",
            &[listener.as_raw_fd()],
            MsgFlags::empty(),
        )?,
        // A process can have one such filter, and those on a node have inherited it.
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy && enclosing_lab().is_some() => {}
        Err(error) => {
            socket.send(format!("seccomp failed, which needs Linux 5.7: {error}").as_bytes())?;
        }
    }
    Ok(())
}

pub(super) fn start(folder: &Path, watcher: ConnectionWatcher) -> io::Result<()> {
    if fs::read_link("/proc/self")? != Path::new("1") {
        watcher.set_blind_spot("the lab could not mount /proc".to_owned());
        return Ok(());
    }
    let socket = UnixDatagram::bind(folder.join(SOCKET))?;
    let inspector = CallInspector { watcher };
    thread::Builder::new().spawn(move || inspector.run(&socket))?;
    Ok(())
}

struct CallInspector {
    watcher: ConnectionWatcher,
}

impl CallInspector {
    fn run(&self, socket: &UnixDatagram) {
        let mut listeners: Vec<OwnedFd> = Vec::new();
        loop {
            let all = listeners.iter().map(AsFd::as_fd).chain([socket.as_fd()]);
            let mut files: Vec<_> = all
                .map(|file| PollFd::new(file, PollFlags::POLLIN))
                .collect();
            if poll(&mut files, PollTimeout::NONE).is_err() {
                continue;
            }
            let events: Vec<_> = files
                .iter()
                .map(|file| file.revents().unwrap_or(PollFlags::empty()))
                .collect();
            for index in (0..listeners.len()).rev() {
                if events[index].contains(PollFlags::POLLIN) {
                    // This fails if the caller has been killed meanwhile.
                    let _ = connect_filter::inspect(&listeners[index], |call| {
                        if let Err(error) = self.observe(call) {
                            self.watcher.set_blind_spot(format!(
                                "a connection could not be inspected: {error}"
                            ));
                        }
                    });
                } else if events[index].contains(PollFlags::POLLHUP) {
                    listeners.remove(index);
                }
            }
            if let Ok((text, files)) = receive_files(socket.as_fd(), MsgFlags::MSG_DONTWAIT) {
                if files.is_empty() {
                    self.watcher
                        .set_blind_spot(String::from_utf8_lossy(&text).into_owned());
                }
                listeners.extend(files);
            }
        }
    }

    fn observe(&self, call: &libc::seccomp_notif) -> io::Result<()> {
        let Some(path) = socket_path(call)? else {
            return Ok(());
        };
        let process = PathBuf::from(format!("/proc/{}", call.pid));
        let views = [
            ("/proc/self", ""),
            ("/proc/thread-self", ""),
            ("/dev/fd", "fd"),
            ("/", "root"),
        ];
        let seen = views
            .into_iter()
            .find_map(|(prefix, entry)| {
                Some(process.join(entry).join(path.strip_prefix(prefix).ok()?))
            })
            .unwrap_or_else(|| process.join("cwd").join(&path));
        let (Ok(file), Ok(own)) = (fs::metadata(seen), fs::metadata(process.join("ns/net"))) else {
            return Ok(());
        };
        let networks = self.watcher.networks();
        let client = networks
            .iter()
            .position(|network| fstat(network).is_ok_and(|found| found.st_ino == own.ino()));
        let Some(client) = client.filter(|_| file.file_type().is_socket()) else {
            return Ok(());
        };
        for (server, network) in networks
            .iter()
            .enumerate()
            .filter(|(node, _)| *node != client)
        {
            setns(network, CloneFlags::CLONE_NEWNET)?;
            if is_served_here(&path, &file)? {
                self.watcher.record(client, server, &path);
            }
        }
        Ok(())
    }
}

/// Returns the file to which a call connects, if any.
fn socket_path(call: &libc::seccomp_notif) -> io::Result<Option<PathBuf>> {
    let mut address = [0; size_of::<libc::sockaddr_un>()];
    let [base, len] =
        connect_filter::address(call).map(|value| usize::try_from(value).unwrap_or_default());
    let remote = RemoteIoVec {
        base,
        len: len.min(address.len()),
    };
    match process_vm_readv(
        Pid::from_raw(call.pid.cast_signed()),
        &mut [IoSliceMut::new(&mut address)],
        &[remote],
    ) {
        Err(Errno::ESRCH | Errno::EFAULT) => return Ok(None),
        result => result?,
    };
    let [first, second, path @ ..] = &address;
    let is_unix = i32::from(u16::from_ne_bytes([*first, *second])) == libc::AF_UNIX;
    let path = path
        .split(|byte| *byte == 0)
        .next()
        .filter(|path| is_unix && !path.is_empty());
    Ok(path.map(|path| OsStr::from_bytes(path).into()))
}
