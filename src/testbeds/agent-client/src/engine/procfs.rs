//! Reads facts about a container from `/proc`, without the container engine.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use procfs::process::Process;

use super::inspect::Container;

/// Length of a container's ID.
const ID_LENGTH: usize = 64;

/// Kernel network counters that grow when a program opens a connection or exchanges a datagram or a
/// ping. Incoming connections that are refused and neighbour discovery do not affect them.
const TRAFFIC: [&str; 10] = [
    "TcpActiveOpens",
    "TcpPassiveOpens",
    "UdpInDatagrams",
    "UdpOutDatagrams",
    "IcmpInEchos",
    "IcmpOutEchos",
    "Udp6InDatagrams",
    "Udp6OutDatagrams",
    "Icmp6InEchos",
    "Icmp6OutEchos",
];

/// The reason why a process cannot belong to a container.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProcessMismatchError {
    #[error("it belongs to another container")]
    OtherContainer,
    #[error("its network namespace does not have the address {0}")]
    MissingAddress(IpAddr),
}

fn read(pid: u32, file: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/{file}")).ok()
}

/// Returns the container IDs in a process's cgroup paths. Nested containers yield several.
pub fn container_ids(pid: u32) -> BTreeSet<String> {
    read(pid, "cgroup")
        .unwrap_or_default()
        .split(|c: char| !c.is_ascii_hexdigit())
        .filter(|word| word.len() == ID_LENGTH)
        .map(str::to_owned)
        .collect()
}

/// Checks that a process belongs to the container. An engine on another machine reports process IDs
/// of that machine, which may be in use here as well.
pub fn check_identity(pid: u32, container: &Container) -> Result<(), ProcessMismatchError> {
    let own_ids = container_ids(std::process::id());
    let ids = container_ids(pid);
    if container.id.len() == ID_LENGTH && !ids.contains(&container.id) && !ids.is_subset(&own_ids) {
        return Err(ProcessMismatchError::OtherContainer);
    }
    let Some(routes) = read(pid, "net/fib_trie") else {
        return Ok(());
    };
    let addresses = local_addresses(&routes, &read(pid, "net/if_inet6").unwrap_or_default());
    match container
        .networks
        .values()
        .flatten()
        .find(|address| !addresses.contains(address))
    {
        Some(address) => Err(ProcessMismatchError::MissingAddress(*address)),
        None => Ok(()),
    }
}

/// Returns `true` if a process is running and has an address other than loopback.
pub fn is_online(pid: u32) -> bool {
    let [routes, ipv6] =
        ["net/fib_trie", "net/if_inet6"].map(|file| read(pid, file).unwrap_or_default());
    !local_addresses(&routes, &ipv6)
        .iter()
        .all(IpAddr::is_loopback)
}

/// Reads the addresses of a network namespace from its `fib_trie` and `if_inet6`.
fn local_addresses(fib_trie: &str, if_inet6: &str) -> BTreeSet<IpAddr> {
    let ipv4 = fib_trie.split("|--").filter_map(|leaf| {
        let address = leaf.split_whitespace().next()?.parse::<Ipv4Addr>().ok()?;
        leaf.contains("/32 host LOCAL")
            .then_some(IpAddr::V4(address))
    });
    let ipv6 = if_inet6.lines().filter_map(|line| {
        let bits = u128::from_str_radix(line.split_whitespace().next()?, 16).ok()?;
        Some(IpAddr::V6(Ipv6Addr::from_bits(bits)))
    });
    ipv4.chain(ipv6).collect()
}

/// Returns the names of a process's network interfaces, excluding longhaul's own.
pub fn interfaces(pid: u32) -> BTreeSet<String> {
    let devices = Process::new(pid.cast_signed()).and_then(|process| process.dev_status());
    devices
        .unwrap_or_default()
        .into_keys()
        .filter(|name| !name.starts_with("lh"))
        .collect()
}

/// Returns `true` if two processes are in the same network namespace.
pub fn share_network(first: u32, second: u32) -> bool {
    let [first, second] =
        [first, second].map(|pid| fs::read_link(format!("/proc/{pid}/ns/net")).ok());
    first.is_some() && first == second
}

/// Returns `true` if a process's network namespace has seen traffic, or if that is unknown.
/// Loopback traffic counts too.
pub fn has_had_traffic(pid: u32) -> bool {
    read(pid, "net/snmp")
        .is_none_or(|snmp| counts_traffic(&snmp, &read(pid, "net/snmp6").unwrap_or_default()))
}

fn counts_traffic(snmp: &str, snmp6: &str) -> bool {
    // `snmp` has a line of names and a line of values for each protocol. The crate `procfs` rejects
    // both files on kernels without UDP-Lite.
    let lines: Vec<&str> = snmp.lines().collect();
    let ipv4 = lines.as_chunks::<2>().0.iter().flat_map(|pair| {
        let protocol = pair[0].split(':').next().unwrap_or_default();
        let names = pair[0]
            .split_whitespace()
            .map(move |name| format!("{protocol}{name}"));
        names.zip(pair[1].split_whitespace())
    });
    let ipv6 = snmp6.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        Some((fields.next()?.to_owned(), fields.next()?))
    });
    ipv4.chain(ipv6)
        .any(|(name, value)| TRAFFIC.contains(&name.as_str()) && value != "0")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn addresses_come_from_local_routes() {
        let trie = "Main:\n  +-- 10.0.0.0/24 2 0 2\n     |-- 10.0.0.0\n        /24 link UNICAST\n     \
                    |-- 10.0.0.2\n        /32 host LOCAL\n     |-- 10.0.0.255\n        /32 link BROADCAST\n";
        let inet6 = "fd000000000000000000000000000002 02 40 00 80     eth0\n";
        let expected = ["10.0.0.2", "fd00::2"].map(|address| address.parse().unwrap());
        assert_eq!(local_addresses(trie, inet6), BTreeSet::from(expected));
    }

    #[test]
    fn rejects_process_without_reported_address() {
        let mut container = Container::default();
        assert_eq!(check_identity(std::process::id(), &container), Ok(()));
        container
            .networks
            .insert("net".to_owned(), vec!["192.0.2.77".parse().unwrap()]);
        let error = check_identity(std::process::id(), &container)
            .unwrap_err()
            .to_string();
        assert_eq!(
            error,
            "its network namespace does not have the address 192.0.2.77"
        );
    }

    #[test]
    fn refused_connections_are_not_traffic() {
        let snmp = |opens| format!("Tcp: ActiveOpens InSegs OutRsts\nTcp: {opens} 3 3\n");
        assert!(!counts_traffic(&snmp(0), "Icmp6OutRouterSolicits  2\n"));
        assert!(counts_traffic(&snmp(1), ""));
        assert!(counts_traffic(&snmp(0), "Udp6InDatagrams \t1\n"));
    }
}
