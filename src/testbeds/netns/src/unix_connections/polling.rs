//! Finds the connections that are open, in the kernel's lists. Programs cannot notice that.

use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use nix::sched::{CloneFlags, setns};

use super::{ConnectionWatcher, VARIABLE};
use longhaul_core::sanitize::OneLine;
use longhaul_tc::unix_sockets;
use longhaul_testbed::network_namespace::run_in;

/// The socket in a lab's folder at which a datagram asks for a scan.
const SOCKET: &str = "scans";

/// The pause between scans grows with the lab, so that their share of a CPU does not.
const PAUSE_PER_NODE: Duration = Duration::from_millis(5);

/// Additional pause while no node serves a socket file.
const IDLE_PAUSE: Duration = Duration::from_millis(100);

pub(super) fn start(folder: &Path, watcher: ConnectionWatcher) -> io::Result<()> {
    let requests = UnixDatagram::bind(folder.join(SOCKET))?;
    requests.set_read_timeout(Some(IDLE_PAUSE))?;
    let pause = PAUSE_PER_NODE * u32::try_from(watcher.nodes.len()).unwrap_or(u32::MAX);
    thread::Builder::new().spawn(move || {
        loop {
            thread::sleep(pause);
            match scan(&watcher) {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => return report_failure(&watcher, &error),
            }
            // A request and the timeout both lead to the next scan.
            let _ = requests.recv(&mut [0]);
        }
    })?;
    Ok(())
}

/// Makes the lab in `folder` look for servers, which a new program may be about to use.
pub(super) fn request_scan(folder: &Path) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    // This fails if the lab does not poll, or has enough requests.
    let _ = socket.send_to(&[0], folder.join(SOCKET));
    Ok(())
}

pub(super) fn scan_now(watcher: &ConnectionWatcher) {
    if let Some(first) = watcher.networks().first()
        && let Err(error) = run_in(first, || scan(watcher))
    {
        report_failure(watcher, &error);
    }
}

fn report_failure(watcher: &ConnectionWatcher, error: &io::Error) {
    watcher.set_blind_spot(format!(
        "cannot list them, which needs CONFIG_UNIX_DIAG: {error}"
    ));
}

/// Returns `true` if a node serves a socket file. Leaves this thread on the last node.
fn scan(watcher: &ConnectionWatcher) -> io::Result<bool> {
    let mut sockets = Vec::new();
    for (node, network) in watcher.networks().iter().enumerate() {
        setns(network, CloneFlags::CLONE_NEWNET)?;
        sockets.extend(
            unix_sockets::list()?
                .into_iter()
                .map(|socket| (node, socket)),
        );
    }
    let mut servers = BTreeMap::new();
    let mut files_by_id = BTreeMap::new();
    for (node, socket) in &sockets {
        if let Some(file) = socket.served_file() {
            servers.insert(file, *node);
            files_by_id.insert(socket.id, file);
        }
    }
    for (client, socket) in &sockets {
        // A datagram socket is connected to the server's own socket.
        let peer_file = socket.peer.and_then(|peer| files_by_id.get(&peer).copied());
        if let Some(file) = peer_file.or(socket.file.as_ref())
            && let Some(server) = servers.get(file)
            && server != client
        {
            watcher.record(*client, *server, &file.path);
        }
    }
    let Some((file, server)) = servers.first_key_value() else {
        return Ok(false);
    };
    watcher
        .lock()
        .crossings
        .polling_note
        .get_or_insert_with(|| {
            format!(
                "`{}` serves {}, a Unix socket; short connections to it from other nodes would go \
             unnoticed without {VARIABLE}=intercept",
                watcher.nodes[*server].name,
                OneLine(file.path.display())
            )
        });
    Ok(true)
}
