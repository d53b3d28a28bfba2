//! Resolves the host names that users give, as the machine's other programs do.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::process::Command;
use std::time::Duration;

use crate::child::bounded_command::{self, StdinSource};
use crate::log::OrLog;

const GETENT_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the addresses of a name or a literal address, the preferred one first.
///
/// A statically linked program knows only `/etc/hosts` and DNS. For the other sources of
/// `nsswitch.conf`, such as mDNS, this asks `getent`.
pub fn addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    match (host, 0).to_socket_addrs() {
        Ok(found) => Ok(found.map(|address| address.ip()).collect()),
        Err(error) => ask_getent(host).ok_or(error),
    }
}

fn ask_getent(host: &str) -> Option<Vec<IpAddr>> {
    if host.starts_with('-') {
        return None;
    }

    let mut command = Command::new("getent");
    command.args(["ahosts", host]);
    let output = bounded_command::output(&mut command, StdinSource::Null, GETENT_TIMEOUT)
        .or_log("cannot ask getent")?;

    // Each address has one line per type of socket.
    let mut found: Vec<IpAddr> = String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| line.split_whitespace().next()?.parse().ok())
        .collect();
    found.dedup();
    (!found.is_empty()).then_some(found)
}
