//! The uplink: a process outside the lab that connects its gateway to the surrounding network.
//!
//! For root, it uses a veth pair and a masquerading table that the kernel removes with this
//! process. Other users need `pasta`, which forwards connections in user space.

use std::fs;
use std::io::{self, Read, Seek, Write};
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::{Pid, pause};

use super::gateway::{OUTSIDE, default_route, no_masquerading};
use super::interface_setup::find;
use super::lab_process::die_with;
use super::masquerade::masquerade;
use super::namespaces::{NodeNamespaces, enter_network, enter_user, fork_child};
use super::program::find as find_program;
use super::system;
use crate::TestbedError;
use longhaul_agent::process_control::{ProcessHandle, leave_starter};
use longhaul_core::child::{Child, Start, bounded_command, die_with_parent};
use longhaul_core::log::Verbosity;
use longhaul_core::sanitize::excerpt;
use longhaul_tc::netlink::Connection;
use longhaul_tc::netlink::link::{self, VethEnd};
use longhaul_tc::nftables::{Table, TableLifetime};

/// The hidden subcommand that runs a lab's uplink process. Its argument is the lab's name.
pub const UPLINK_COMMAND: &str = "lab-uplink";

/// The line that the uplink process prints once it is connected. Any other output is an error
/// message.
pub(super) const READY: &str = "ready";

const PASTA: &str = "pasta";

/// Timeout for `pasta` to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Prefix length of the point-to-point subnet between the host and a lab's gateway.
const LINK_PREFIX: u8 = 30;

/// A requirement of an uplink that this machine lacks.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(super) enum UplinkUnavailable {
    #[error(
        "IP forwarding is disabled on this machine; enable it with `sysctl -w \
         net.ipv4.ip_forward=1` (the setting remains after the lab is down)"
    )]
    NoForwarding,
    #[error("reaching other hosts {NEEDS_PASTA}")]
    NoPasta,
}

const NEEDS_PASTA: &str = "needs `pasta` unless longhaul runs as root; install the package `passt`";

impl UplinkUnavailable {
    /// Returns the error for a user who has given `--outside`.
    pub(super) fn for_option(self) -> TestbedError {
        match self {
            Self::NoForwarding => format!("--outside: {self}").into(),
            Self::NoPasta => format!("--outside {NEEDS_PASTA}").into(),
        }
    }
}

/// Fails if this user cannot create an uplink.
pub(super) fn check() -> Result<(), UplinkUnavailable> {
    if nix::unistd::Uid::effective().is_root() {
        let forward = fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap_or_default();
        if forward.trim() == "0" {
            return Err(UplinkUnavailable::NoForwarding);
        }
    } else if find_program(PASTA).is_none() {
        return Err(UplinkUnavailable::NoPasta);
    }
    Ok(())
}

/// Returns a warning if the machine's firewall drops forwarded packets by default, as Docker's
/// does, and has no rule for labs.
pub fn firewall_warning() -> Option<String> {
    if !nix::unistd::Uid::effective().is_root() {
        return None;
    }
    let mut iptables = Command::new("iptables");
    let output = bounded_command::output(
        iptables.arg("-S"),
        bounded_command::StdinSource::Null,
        CONNECT_TIMEOUT,
    )
    .ok()?;
    let rules = String::from_utf8_lossy(&output.stdout);
    (rules.contains("-P FORWARD DROP") && !rules.contains("lhlab")).then(|| {
        "warning: this machine's firewall drops forwarded packets, so connections to the outside may time out; allow them: \
         iptables -I FORWARD -i lhlab+ -j ACCEPT; iptables -I FORWARD -o lhlab+ -j ACCEPT"
            .to_owned()
    })
}

/// Starts the process that connects a lab to the host's network, and waits until it is connected.
pub(super) fn start(lab: &str) -> Result<(), TestbedError> {
    let mut command = super::own_program();
    command
        .args([UPLINK_COMMAND, lab])
        .args(Verbosity::current().map(Verbosity::option))
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    let mut uplink = command
        .start()
        .map_err(system("cannot start the helper process for outside access"))?;
    let mut message = String::new();
    if let Some(mut output) = uplink.stdout.take() {
        output.read_to_string(&mut message).map_err(system(
            "cannot read from the helper process for outside access",
        ))?;
    }
    match message.as_str() {
        READY => Ok(()),
        "" => Err(
            "the helper process for outside access exited before it was ready"
                .to_owned()
                .into(),
        ),
        message => Err(message.to_owned().into()),
    }
}

/// A guard that keeps the gateway connected.
pub(super) enum Uplink {
    /// A veth pair with NAT. Closing the socket removes the nftables table, and the veth pair is
    /// removed with the gateway.
    Veth {
        _table: Table,
    },
    Pasta(Child),
}

impl Uplink {
    pub(super) fn connect(gateway: &NodeNamespaces) -> Result<Self, TestbedError> {
        match &gateway.user {
            None => Ok(Self::Veth {
                _table: connect_veth(&gateway.net)?,
            }),
            Some(user) => start_pasta(user, &gateway.net).map(Self::Pasta),
        }
    }
}

impl Drop for Uplink {
    fn drop(&mut self) {
        if let Self::Pasta(pasta) = self {
            pasta.stop();
        }
    }
}

fn connect_veth(gateway: &OwnedFd) -> Result<Table, TestbedError> {
    use std::os::fd::AsFd;
    tracing::debug!("reaching the outside through a veth pair and NAT, as the lab is root's");
    let mut host = Connection::open()?;
    let name = format!("lhlab{}", std::process::id());
    let far = VethEnd {
        name: OUTSIDE,
        namespace: Some(gateway.as_fd()),
    };
    host.execute_one(link::create_veth(VethEnd::here(&name), far, None))?;
    let near = find(&mut host, &name)?;
    let (own, peer) = link_addresses(near.index);
    host.execute(&[
        link::add_address(&near, own.into(), LINK_PREFIX),
        link::set_up(&near),
    ])?;
    let table =
        masquerade(&name, &peer.octets(), TableLifetime::WithSocket).map_err(no_masquerading)?;
    let configured = std::thread::scope(|scope| {
        let inside = scope.spawn(|| {
            enter_network(gateway)?;
            let mut inside = Connection::open()?;
            let outside = find(&mut inside, OUTSIDE)?;
            inside.execute(&[
                link::add_address(&outside, peer.into(), LINK_PREFIX),
                link::set_up(&outside),
                default_route(own),
            ])?;
            Ok::<_, TestbedError>(())
        });
        inside.join()
    });
    configured.unwrap_or_else(|_| {
        Err("the thread that configures the lab's gateway panicked"
            .to_owned()
            .into())
    })?;
    Ok(table)
}

/// Returns the addresses of the machine and the gateway for the interface `index`. They are from
/// the benchmarking range of RFC 2544, which real hosts do not use.
fn link_addresses(index: u32) -> (Ipv4Addr, Ipv4Addr) {
    let network = u32::from(Ipv4Addr::new(198, 18, 0, 0)) + (index % (1 << 15)) * 4;
    (Ipv4Addr::from(network + 1), Ipv4Addr::from(network + 2))
}

/// Starts `pasta` for a gateway, and waits until the gateway has an outside address.
fn start_pasta(user: &OwnedFd, gateway: &OwnedFd) -> Result<Child, TestbedError> {
    tracing::debug!("reaching the outside through pasta, as the lab has a user namespace");
    let (mut progress, progress_writer) = io::pipe().map_err(system("cannot create a pipe"))?;
    let own =
        ProcessHandle::open(Pid::this()).map_err(system("cannot open a pidfd for this process"))?;
    // `pasta` identifies namespaces by the PID of a process in them.
    let anchor = fork_child(|| i32::from(anchor(&own, user, gateway, progress_writer).is_err()))?;
    let mut byte = [0];
    progress
        .read_exact(&mut byte)
        .map_err(system("cannot enter the namespace of the lab's gateway"))?;
    // Use a file, as an unread pipe would block `pasta`.
    let mut errors = tempfile::tempfile().map_err(system(
        "cannot create a temporary file for the error output of `pasta`",
    ))?;
    let mut command = Command::new(PASTA);
    command
        .args(["--foreground", "--quiet", "--config-net", "--ipv4-only"])
        .args(["--ns-ifname", OUTSIDE])
        // Forward no ports in either direction.
        .args(["-t", "none", "-u", "none", "-T", "none", "-U", "none"])
        .arg("--no-map-gw")
        .arg(anchor.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(
            errors
                .try_clone()
                .map_err(system("cannot capture the error output of `pasta`"))?,
        );
    die_with_parent(&mut command, Signal::SIGKILL);
    let mut pasta = command.start().map_err(system("cannot start `pasta`"))?;
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    while !is_readable(&progress) {
        let has_ended = pasta
            .try_wait()
            .map_err(system("cannot check whether `pasta` is running"))?;
        if has_ended.is_some() || Instant::now() > deadline {
            pasta.stop();
            let _ = errors.rewind();
            let errors = io::read_to_string(errors).unwrap_or_default();
            let message = errors.lines().rfind(|line| !line.contains("syslog"));
            let message = excerpt(message.unwrap_or("it did not assign an address to the lab"));
            return Err(format!("`pasta` failed to connect the lab: {message}").into());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    progress
        .read_exact(&mut byte)
        .map_err(system("the lab's gateway did not get an address"))?;
    Ok(pasta)
}

fn is_readable(pipe: &io::PipeReader) -> bool {
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
    use std::os::fd::AsFd;
    let mut files = [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)];
    poll(&mut files, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}

/// Runs the helper process whose PID identifies the gateway's namespaces to `pasta`. It writes one
/// byte after entering them and another once the gateway has an outside address, then sleeps until
/// the uplink process exits.
fn anchor(
    uplink: &ProcessHandle,
    user: &OwnedFd,
    gateway: &OwnedFd,
    mut progress_writer: io::PipeWriter,
) -> Result<(), TestbedError> {
    leave_starter().map_err(system("cannot detach from the parent process's output"))?;
    enter_user(user)?;
    enter_network(gateway)?;
    // Must come last, as changing the user namespace resets the parent-death signal.
    die_with(uplink, Signal::SIGKILL).map_err(system("cannot set the parent-death signal"))?;
    progress_writer
        .write_all(b"i")
        .map_err(system("cannot report progress to the parent process"))?;
    let mut inside = Connection::open()?;
    loop {
        if let Some(outside) = link::find(&mut inside, OUTSIDE)?
            && !link::addresses(&mut inside, &outside)?.is_empty()
        {
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    progress_writer
        .write_all(b"u")
        .map_err(system("cannot report progress to the parent process"))?;
    loop {
        pause();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(index: u32) -> String {
        let (own, peer) = link_addresses(index);
        format!("{own} {peer}")
    }

    #[test]
    fn each_interface_gets_own_subnet() {
        assert_eq!(text(0), "198.18.0.1 198.18.0.2");
        assert_eq!(text(65), "198.18.1.5 198.18.1.6");
        assert_eq!(text(32_767), "198.19.255.253 198.19.255.254");
    }
}
