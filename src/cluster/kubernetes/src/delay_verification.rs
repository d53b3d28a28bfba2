//! Verifies that delays are in effect, from pings to delayed peers and the backend's packet
//! counter. Performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use longhaul_agent::peer_routes::is_host;
use longhaul_core::units::{Delay, Rtt};
use longhaul_shaping::{PacketSelector, Protocol, ProtocolPorts, Row};

/// Maximum number of peers that a node pings.
const MAX_PEERS: usize = 50;
/// The number of addresses that are pinged at the start of a pod network. Network plug-ins give
/// them to their tunnel, their gateway or the first pods.
const NETWORK_ADDRESSES: usize = 3;
/// Minimum delay that can be verified. Smaller delays cannot be distinguished from the network's
/// own latency.
const MIN_DELAY: Delay = Delay::from_millis(1);

/// The reason of a verification that has no delay to confirm.
pub(crate) const NOTHING_TO_PROVE: &str = "NothingToProve";

/// A delayed peer to be pinged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PingTarget {
    pub(crate) address: IpAddr,
    /// The shortest delay of a packet to this peer.
    pub(crate) delay: Delay,
    /// True for an address of the peer's pod network, which nothing may have.
    pub(crate) is_in_network: bool,
}

/// Result of a verification, in the form of the `Effective` condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VerificationOutcome {
    /// `True`, `False` or `Unknown`.
    pub(crate) status: &'static str,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

fn finding(status: &'static str, reason: &'static str, message: String) -> VerificationOutcome {
    VerificationOutcome {
        status,
        reason,
        message,
    }
}

/// Selects the addresses that a node pings: those of its peers, and some of their pod networks.
pub(crate) fn node_targets(row: &Row) -> Vec<PingTarget> {
    let mut targets = peers(row, MAX_PEERS);
    for peer in targets.clone() {
        let own = PacketSelector::all(peer.address.into());
        let path = row.paths.iter().find(|path| path.selectors.contains(&own));
        let mut networks = Vec::from_iter(path.into_iter().flat_map(|path| &path.selectors));
        networks.retain(|it| {
            !is_host(it.prefix) && it.prefix.addr().is_ipv4() == peer.address.is_ipv4()
        });
        // With Calico, the first is the unused `podCIDR`, and the blocks follow.
        networks.truncate(2);

        for network in networks.iter().filter(|it| has_own_pings(row, it)) {
            let addresses = std::iter::once(network.prefix.network()).chain(network.prefix.hosts());
            let addresses = BTreeSet::from_iter(addresses.take(NETWORK_ADDRESSES));
            targets.extend(addresses.into_iter().map(|address| PingTarget {
                address,
                delay: path.map_or(peer.delay, |it| it.impairment.shortest_delay()),
                is_in_network: true,
            }));
        }
    }
    targets.retain(|target| target.delay >= MIN_DELAY);
    targets
}

/// Returns `true` if all pings into `network` take the path that has this selector.
fn has_own_pings(row: &Row, network: &PacketSelector) -> bool {
    let pings = ProtocolPorts::Protocol(Protocol::Icmp);
    let selectors = row.paths.iter().flat_map(|path| &path.selectors);
    let mut others = selectors.chain(&row.exclusions).filter(|it| *it != network);
    network.service == ProtocolPorts::All
        && !others.any(|it| network.prefix.contains(&it.prefix) && it.service.covers(&pings))
}

/// Selects up to `count` peers to ping: those with the longest delays.
pub(crate) fn peers(row: &Row, count: usize) -> Vec<PingTarget> {
    let hosts = row
        .paths
        .iter()
        .flat_map(|path| &path.selectors)
        .filter(|selector| selector.service == ProtocolPorts::All && is_host(selector.prefix));
    let mut targets: Vec<PingTarget> = hosts
        .map(|selector| selector.prefix.addr())
        .map(|address| PingTarget {
            address,
            delay: row.pings_to(address).shortest_delay(),
            is_in_network: false,
        })
        .filter(|peer| peer.delay >= MIN_DELAY)
        .collect();
    targets.sort_by_key(|peer| (std::cmp::Reverse(peer.delay), peer.address));
    // Pinging one node over both address families would prove nothing more.
    let is_ipv4 = targets.first().is_some_and(|peer| peer.address.is_ipv4());
    targets.retain(|peer| peer.address.is_ipv4() == is_ipv4);
    targets.truncate(count);
    targets
}

/// Decides whether the delays are in effect, given the median round trips to `targets` and the
/// number of packets that the backend handled during the pings.
pub(crate) fn judge(
    targets: &[PingTarget],
    round_trips: &[Option<Rtt>],
    packets: u64,
) -> VerificationOutcome {
    if targets.is_empty() {
        return finding(
            "Unknown",
            NOTHING_TO_PROVE,
            format!("there is nothing to verify: no path is delayed by {MIN_DELAY} or more"),
        );
    }
    let answers: Vec<(&PingTarget, Rtt)> = targets
        .iter()
        .zip(round_trips)
        .filter_map(|(peer, rtt)| Some((peer, (*rtt)?)))
        .collect();
    if let Some((peer, rtt)) = answers
        .iter()
        .find(|(peer, rtt)| rtt.as_nanos() < peer.delay.as_nanos())
    {
        let why = if peer.is_in_network {
            "packets to pods bypass longhaul's rules, as when a tunnel takes them to another address \
             than the node's; use --pods, or list that address in an impairment file"
        } else {
            "packets bypass longhaul's rules, possibly because the network plugin handles them first"
        };
        let message = format!(
            "the round trip to {} took {rtt}, less than the configured delay of {}: {why}",
            peer.address, peer.delay
        );
        return finding("False", "NotDelayed", message);
    }
    let peers = targets.iter().filter(|it| !it.is_in_network).count();
    if answers.is_empty() {
        return finding(
            "Unknown",
            "NoAnswer",
            format!("cannot verify the delays: none of the {peers} peers answered pings"),
        );
    }
    if packets < answers.len() as u64 {
        let message =
            "pings were delayed, but not by longhaul: its rules matched fewer packets than the \
             number of answered pings"
                .to_owned();
        return finding("False", "NotCaptured", message);
    }
    let in_networks = answers.iter().filter(|(it, _)| it.is_in_network).count();
    let pods = match in_networks {
        0 => String::new(),
        count => format!(", and to {count} addresses of pod networks,"),
    };
    let nodes = answers.len() - in_networks;
    let message = format!("pings to {nodes} of {peers} nodes{pods} were delayed");
    finding("True", "ProbesDelayed", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::units::Span;
    use longhaul_shaping::{Impairment, Jitter, RowPath};

    fn path(last: u8, length: u8, ms: u64) -> RowPath {
        let prefix = ipnet::IpNet::new([10, 0, 0, last].into(), length).unwrap_or_default();
        RowPath::to(&[prefix], Impairment::delay(Delay::from_millis(ms)))
    }

    #[test]
    fn peers_with_longest_delays_are_pinged() {
        let mut row = Row::from_iter([
            path(2, 32, 5),
            path(3, 32, 0),
            path(4, 32, 50),
            path(0, 24, 90),
            path(5, 32, 7),
        ]);
        let jittery = Jitter {
            span: Span::from_millis(12),
            ..Jitter::default()
        };
        row.paths[2].impairment.jitter = jittery;
        let found: Vec<String> = peers(&row, 3)
            .iter()
            .map(|peer| format!("{} {}", peer.address, peer.delay))
            .collect();
        assert_eq!(found, ["10.0.0.5 7ms", "10.0.0.2 5ms", "10.0.0.4 2ms"]);
        assert_eq!(peers(&Row::default(), 3), []);
    }

    #[test]
    fn nodes_also_ping_the_pod_networks_of_their_peers() {
        let mut peer = path(2, 32, 5);
        let networks = ["10.244.2.0/24", "10.244.3.0/24", "fd00::/64"];
        (peer.selectors).extend(networks.iter().flat_map(|it| it.parse::<PacketSelector>()));
        let mut row = Row::from_iter([peer]);
        row.exclusions
            .extend("10.244.3.1 icmp".parse::<PacketSelector>());

        let found = Vec::from_iter(node_targets(&row).iter().map(|it| it.address.to_string()));
        assert_eq!(
            found,
            ["10.0.0.2", "10.244.2.0", "10.244.2.1", "10.244.2.2"]
        );
    }

    #[test]
    fn verification_needs_delayed_pings_and_backend_packets() {
        let targets = [(2, 8), (3, 20)].map(|(last, ms)| PingTarget {
            address: [10, 0, 0, last].into(),
            delay: Delay::from_millis(ms),
            is_in_network: last == 3,
        });
        let reason = |round_trips: [Option<u64>; 2], packets| {
            let found = judge(
                &targets,
                &round_trips.map(|ms| ms.map(Rtt::from_millis)),
                packets,
            );
            format!("{} {}", found.status, found.reason)
        };
        assert_eq!(reason([Some(8), Some(41)], 2), "True ProbesDelayed");
        assert_eq!(reason([None, Some(41)], 1), "True ProbesDelayed");
        assert_eq!(reason([Some(8), Some(19)], 2), "False NotDelayed");
        assert_eq!(reason([Some(300), Some(300)], 0), "False NotCaptured");
        assert_eq!(reason([None, None], 9), "Unknown NoAnswer");
        assert_eq!(judge(&[], &[], 0).reason, "NothingToProve");
    }
}
