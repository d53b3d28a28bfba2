//! [`OtherHosts`]: the connections of a wrapped command that leave this machine.

use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::{fs, io};

use super::relay::ServerLocator;
use longhaul_core::log::OrLog;
use longhaul_netns::gateway::{default_router, routes};
use longhaul_netns::uplink_pasta;
use longhaul_tc::line::loopback::ServerAddress;
use longhaul_tc::namespaces::own_addresses;
use longhaul_testbed::network_namespace::run_in;

pub(super) struct OtherHosts {
    pub(super) is_relayed: bool,
    /// Set if TCP is left to `pasta`.
    pub(super) warning: Option<String>,
}

impl OtherHosts {
    /// Relays TCP unless the kernel forwards it.
    pub(super) fn connect(gateway: &OwnedFd, locator: &ServerLocator) -> io::Result<Self> {
        let routes = run_in(gateway, || routes(None))?;
        let has_pasta = default_router(&routes) == Some(uplink_pasta::ROUTER);
        let relayed = if has_pasta {
            tracing::debug!("relaying TCP to other hosts in place of pasta");
            locator.relay_outbound(gateway)
        } else {
            Ok(())
        };
        Ok(Self {
            is_relayed: has_pasta && relayed.is_ok(),
            warning: relayed.as_ref().err().map(uplink_pasta::no_relay_warning),
        })
    }
}

/// Returns a warning if the command has tried IPv6, which this machine has, and has not fallen back
/// to IPv4. `servers` are all to which it has sent packets.
pub(super) fn ipv6_warning(client: &OwnedFd, servers: &[ServerAddress]) -> Option<String> {
    let has_fallen_back = servers.iter().any(|server| {
        !server.host.is_loopback()
            && server
                .port
                .is_none_or(|(_, port)| port != super::relay::DNS_PORT)
    });
    let has_ipv6 = own_addresses().or_log("cannot list this machine's addresses")?.iter().any(|address| {
        matches!(address, IpAddr::V6(own) if !own.is_loopback() && !own.is_unicast_link_local())
    });
    if has_fallen_back || !has_ipv6 {
        return None;
    }
    // `procfs` rejects this file on kernels without UDP-Lite.
    let counters = run_in(client, || fs::read_to_string("/proc/thread-self/net/snmp6"))
        .or_log("cannot read the counters of IPv6")?;
    let failures = counters
        .lines()
        .find_map(|line| line.strip_prefix("Ip6OutNoRoutes"))?;
    (failures.trim() != "0").then(|| {
        "the command tried to reach another host by IPv6, which `wrap` does not carry; use the \
         host's IPv4 address"
            .to_owned()
    })
}
