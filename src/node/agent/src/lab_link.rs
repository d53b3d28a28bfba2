//! The network link that a lab's nodes share: their fixed addresses, and how impairments extend to
//! other addresses on it. Performs no I/O.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::central_line::CentralLineAccess;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{PacketSelector, PortSide, Row};
use longhaul_tc::line::Neighbour;

/// The IPv4 network of every lab.
pub const IPV4_NETWORK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 77, 0, 0), 16);

/// The length of the IPv6 network of every lab.
pub const IPV6_PREFIX: u8 = 64;

/// The destination addresses of IGMP and MLD reports. Like ARP, these reports are addressed to the
/// link and not to a node.
const REPORTS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(224, 0, 0, 22)),
    IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0x16)),
];

/// Returns the addresses of a node. Labs are far smaller than 2^16 nodes.
pub fn addresses(node: NodeIndex) -> Neighbour {
    let number = u16::try_from(node + 1).unwrap_or(u16::MAX);
    let [high, low] = number.to_be_bytes();
    Neighbour {
        hardware: [0x02, 0x6c, 0x68, 0x00, high, low],
        ipv4: Ipv4Addr::from_bits(IPV4_NETWORK.addr().to_bits() | u32::from(number)),
        ipv6: Ipv6Addr::new(0xfd4c, 0x48, 0, 0, 0, 0, 0, number),
    }
}

/// The lab's shared link, from the point of view of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LabLink {
    /// The address by which the other nodes know this one.
    pub(crate) hardware: [u8; 6],
    /// The node's own addresses, with the lengths of their networks.
    pub(crate) own_addresses: [IpNet; 2],
    pub(crate) neighbours: Vec<Neighbour>,
    /// True if IPv4 packets may come from outside the lab.
    has_gateway: bool,
    pub(crate) central: Option<CentralLineAccess>,
    /// True if the line keeps running without impairments, so that its counters are never reset.
    pub(crate) keeps_line: bool,
}

impl LabLink {
    pub(crate) fn new(node: NodeIndex, nodes: usize, has_gateway: bool) -> Self {
        let neighbours = (0..nodes)
            .filter(|other| *other != node)
            .map(addresses)
            .collect();
        let own = addresses(node);
        Self {
            hardware: own.hardware,
            own_addresses: [
                Ipv4Net::new_assert(own.ipv4, IPV4_NETWORK.prefix_len()).into(),
                Ipv6Net::new_assert(own.ipv6, IPV6_PREFIX).into(),
            ],
            neighbours,
            has_gateway,
            central: None,
            keeps_line: false,
        }
    }

    /// Extends the impairments in `row` from the nodes' fixed addresses to any address that the
    /// nodes may have, and to multicast and broadcast.
    pub(crate) fn extend(&self, row: &Row) -> Row {
        let mut extended = Row {
            paths: row.paths.clone(),
            exclusions: row.exclusions.clone(),
            incoming: None,
            downlink: row.downlink.clone(),
            seed: row.seed,
            topology: row.topology.clone(),
            local: row.local.clone(),
        };
        let everything = [IpNet::V4(Ipv4Net::default()), IpNet::V6(Ipv6Net::default())];
        if let Some(downlink) = &mut extended.downlink {
            if self.has_gateway {
                let network = IpNet::V4(IPV4_NETWORK);
                downlink
                    .senders
                    .retain(|sender| sender.addr().is_ipv4() && !network.contains(sender));
                downlink.senders.extend([network, everything[1]]);
            } else {
                downlink.senders = everything.to_vec();
            }
        }
        if row.paths.is_empty() {
            return extended;
        }
        self.orient_hosts(&mut extended);

        let selectors = row.paths.iter().flat_map(|path| &path.selectors);
        let taken: BTreeSet<PacketSelector> = selectors
            .chain(&row.exclusions)
            .map(|selector| selector.canonical())
            .collect();
        let is_free = |selector: &PacketSelector| !taken.contains(selector);
        // Packets on unimpaired paths stay in the kernel.
        let fixed = self
            .neighbours
            .iter()
            .flat_map(|neighbour| [neighbour.ipv4.into(), neighbour.ipv6.into()]);
        let left_alone = fixed
            .chain(REPORTS)
            .map(|address| PacketSelector::all(IpNet::from(address)));
        extended.exclusions.extend(left_alone.filter(is_free));
        extended.local.by_receiver = everything
            .into_iter()
            .map(PacketSelector::all)
            .filter(is_free)
            .collect();
        extended
    }

    /// Keeps a service on a host from matching the clients of that host. In the lab of `wrap`, the
    /// first node sends to all servers, and the second for them.
    fn orient_hosts(&self, row: &mut Row) {
        let side = if self.hardware == addresses(0).hardware {
            PortSide::Destination
        } else {
            PortSide::Source
        };
        let selectors = row.paths.iter_mut().flat_map(|path| &mut path.selectors);
        for selector in selectors.chain(&mut row.exclusions) {
            selector.service = selector.service.with_host_as(side);
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_core::units::Delay;
    use longhaul_shaping::{AccessLink, Downlink, Impairment, QueueConfig, RowPath};

    use super::*;

    fn networks(texts: &[&str]) -> Vec<IpNet> {
        texts
            .iter()
            .map(|text| text.parse().expect("an address"))
            .collect()
    }

    fn prefixes(selectors: &[PacketSelector]) -> Vec<IpNet> {
        selectors.iter().map(|selector| selector.prefix).collect()
    }

    fn row(destinations: &[&str]) -> Row {
        Row::from_iter([RowPath::to(
            &networks(destinations),
            Impairment::delay(Delay::from_millis(5)),
        )])
    }

    #[test]
    fn empty_row_stays_empty() {
        assert_eq!(
            LabLink::new(0, 3, false).extend(&Row::default()),
            Row::default()
        );
    }

    #[test]
    fn extension_matches_all_addresses_except_unimpaired_nodes() {
        let extended = LabLink::new(0, 3, false).extend(&row(&["10.77.0.2/32", "fd4c:48::2/128"]));
        assert_eq!(
            prefixes(&extended.local.by_receiver),
            networks(&["0.0.0.0/0", "::/0"])
        );
        assert_eq!(
            prefixes(&extended.exclusions),
            networks(&[
                "10.77.0.3/32",
                "fd4c:48::3/128",
                "224.0.0.22/32",
                "ff02::16/128"
            ])
        );
    }

    #[test]
    fn existing_default_route_is_kept() {
        let extended = LabLink::new(0, 2, false).extend(&row(&["10.77.0.2/32", "0.0.0.0/0"]));
        assert_eq!(prefixes(&extended.local.by_receiver), networks(&["::/0"]));
    }

    #[test]
    fn downlink_covers_all_lab_senders() {
        let row = Row {
            downlink: Some(Downlink {
                link: AccessLink {
                    rate: "1mbit".parse().expect("a rate"),
                    queue: QueueConfig::DEFAULT,
                },
                senders: networks(&["10.77.0.2/32", "192.168.1.0/24", "fd4c:48::2/128"]),
            }),
            ..Row::default()
        };
        let senders = |has_gateway| {
            LabLink::new(0, 2, has_gateway)
                .extend(&row)
                .downlink
                .expect("a downlink")
                .senders
        };
        assert_eq!(senders(false), networks(&["0.0.0.0/0", "::/0"]));
        assert_eq!(
            senders(true),
            networks(&["192.168.1.0/24", "10.77.0.0/16", "::/0"])
        );
    }
}
