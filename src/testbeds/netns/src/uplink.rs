//! The uplink: a process outside the lab that connects its gateway to the surrounding network.
//!
//! It uses either `pasta`, or a veth pair and a masquerading table that the kernel removes with
//! this process.

use std::fs;
use std::io::Read;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::process::Stdio;

use super::control_protocol::HostNetworkAccess;
use super::gateway::{OUTSIDE, default_route, no_masquerading};
use super::interface_setup::find;
use super::masquerade::masquerade;
use super::namespaces::enter_network;
use super::uplink_choice::{self, Firewall, INTERFACE_PREFIX, UplinkChoice};
use super::uplink_error::UplinkError;
use super::{name_servers, uplink_pasta};
use longhaul_core::child::{Child, Start};
use longhaul_core::log::{OrLog, Verbosity};
use longhaul_core::message::{Message, Role};
use longhaul_tc::netlink::Connection;
use longhaul_tc::netlink::link::{self, VethEnd};
use longhaul_tc::nftables::{Table, TableLifetime};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::NodeNamespaces;

/// The hidden subcommand that runs a lab's uplink process. Its argument is the lab's name.
pub const UPLINK_COMMAND: &str = "lab-uplink";

/// Prefix length of the point-to-point subnet between the host and a lab's gateway.
const LINK_PREFIX: u8 = 30;

impl HostNetworkAccess {
    /// Returns the host's network settings for a lab with outside access. Fails if this user cannot
    /// set up that access.
    pub fn here() -> Result<Self, TestbedError> {
        Self::detect().map_err(UplinkError::for_option)
    }

    pub fn detect() -> Result<Self, UplinkError> {
        uplink_choice::check()?;
        Ok(Self {
            resolver: name_servers::settings(|file| fs::read_to_string(file).ok()),
        })
    }
}

/// Starts the process that connects a lab to the host's network, and waits until it is connected.
/// Returns a warning if the connection is limited.
pub fn start(lab: &str) -> Result<Option<Message>, UplinkError> {
    let mut command = longhaul_testbed::own_process::own_program();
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
    let report: Result<Option<String>, _> =
        longhaul_core::json::from_str(&message).unwrap_or(Err(UplinkError::HelperExited));
    Ok(report?.map(|warning| Message::new(Role::Warning, warning)))
}

/// A guard that keeps the gateway connected.
pub(super) enum Uplink {
    /// A veth pair with NAT. Closing the socket removes the nftables table, and the veth pair is
    /// removed with the gateway.
    Veth {
        _table: Table,
        firewall: Option<Firewall>,
    },
    Pasta(Child),
}

impl Uplink {
    pub(super) fn connect(gateway: &NodeNamespaces) -> Result<Self, UplinkError> {
        // A lab has a user namespace if its user, even root, may not change the machine's network.
        let choice = match gateway.user {
            Some(_) => UplinkChoice::Pasta,
            None => UplinkChoice::detect()?,
        };
        let firewall = match choice {
            UplinkChoice::Veth => None,
            UplinkChoice::BlockedVeth(firewall) => Some(firewall),
            UplinkChoice::Pasta => return uplink_pasta::start(gateway).map(Self::Pasta),
            UplinkChoice::PastaOrVeth(firewall) => {
                if let Some(pasta) = uplink_pasta::start(gateway).or_log("cannot use pasta") {
                    return Ok(Self::Pasta(pasta));
                }
                Some(firewall)
            }
        };
        Ok(Self::Veth {
            _table: connect_veth(&gateway.net)?,
            firewall,
        })
    }

    pub(super) fn firewall(&self) -> Option<Firewall> {
        match self {
            Self::Veth { firewall, .. } => *firewall,
            Self::Pasta(_) => None,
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
    let name = format!("{INTERFACE_PREFIX}{}", std::process::id());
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
