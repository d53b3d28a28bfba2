//! Decides which of the counted packets bypassed the delays, and words the findings. Performs no
//! I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::compose::GUEST_OF;
use longhaul_tc::held_packet::BridgePortIndex;
use longhaul_tc::held_packet::FlowKey;
use longhaul_testbed::port::node_matching::{NO_REGION, REGION};

/// Stands for the machine itself, which reaches its bridges without a port.
pub(super) const MACHINE: BridgePortIndex = 0;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EndpointRole {
    /// A container that has delays, or is about to get them.
    Node,
    /// A container of the project that the delay table does not cover, with the reason.
    Uncovered(String),
    /// A container or machine with the region `none`.
    Exempt,
    MachineWithRegion,
    MachineWithoutRegion,
    OtherProject,
    Stranger,
}

impl EndpointRole {
    pub(super) const fn is_in_project(&self) -> bool {
        matches!(self, Self::Node | Self::Uncovered(_))
    }

    const fn has_delays(&self) -> bool {
        matches!(self, Self::Node | Self::MachineWithRegion)
    }
}

/// The container or machine behind a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BridgeEndpoint {
    pub(super) name: String,
    pub(super) role: EndpointRole,
    pub(super) pid: Option<u32>,
    pub(super) mac: Option<[u8; 6]>,
    pub(super) addresses: BTreeSet<IpAddr>,
}

impl BridgeEndpoint {
    /// Returns an endpoint that no engine lists, named after its address.
    pub(super) fn unlisted(address: IpAddr) -> Self {
        Self {
            name: address.to_string(),
            role: EndpointRole::Stranger,
            pid: None,
            mac: None,
            addresses: BTreeSet::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BypassCause {
    /// The peer has no delays.
    Peer(EndpointRole),
    /// The packets went to an address of the peer that no path covers.
    AddedAddress(IpAddr),
    /// Both ends got their delays only later.
    Early,
    /// The peer was gone before its held packets could be sent again.
    Vanished,
    Multicast,
}

/// Packets between `node` and `peer` that were not delayed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UndelayedTraffic {
    pub(super) node: String,
    pub(super) peer: String,
    pub(super) cause: BypassCause,
}

/// Judges a flow. `is_answered` means that the receiving port has sent packets from the flow's
/// destination address.
pub(super) fn judge(
    flow: &FlowKey,
    from: &BridgeEndpoint,
    to: &BridgeEndpoint,
    is_answered: bool,
) -> Option<UndelayedTraffic> {
    let roles = [&from.role, &to.role];
    if roles.contains(&&EndpointRole::Exempt) || !roles.into_iter().any(EndpointRole::is_in_project)
    {
        return None;
    }
    if flow.destination_mac[0] & 1 == 1 {
        return (roles == [&EndpointRole::Node; 2]).then(|| UndelayedTraffic {
            node: from.name.clone(),
            peer: flow.destination.to_string(),
            cause: BypassCause::Multicast,
        });
    }
    // A bridge floods packets for an unknown receiver to all ports, which discard them.
    let is_received = flow.to == MACHINE || to.mac == Some(flow.destination_mac) || is_answered;
    if !is_received || flow.from == flow.to {
        return None;
    }
    // Both directions make one finding.
    let mut ends = [from, to];
    ends.sort_by_key(|end| (!end.role.has_delays(), &end.role, &end.name));
    let ([node, peer], cause) = if !ends[1].role.has_delays() {
        (ends, BypassCause::Peer(ends[1].role.clone()))
    } else if !to.addresses.contains(&flow.destination) {
        ([from, to], BypassCause::AddedAddress(flow.destination))
    } else if from.addresses.contains(&flow.source) {
        (ends, BypassCause::Early)
    } else {
        // Paths select packets by destination, so those from an added address are delayed.
        return None;
    };
    Some(UndelayedTraffic {
        node: node.name.clone(),
        peer: peer.name.clone(),
        cause,
    })
}

impl UndelayedTraffic {
    /// Returns the finding and its cure, phrased to follow the node's name. `start_advice` is the
    /// cure for a container that was not paused at its start.
    pub(super) fn describe(&self, count: u64, project: &str, start_advice: &str) -> String {
        let peer = &self.peer;
        let packets = format!("{count} packet{}", if count == 1 { "" } else { "s" });
        let exchanged = format!("exchanged {packets} without delays with");
        let leave_out = format!("exclude it with `{REGION}: {NO_REGION}`");
        match &self.cause {
            BypassCause::Peer(EndpointRole::MachineWithoutRegion) => format!(
                "{exchanged} this machine; add `--host-region REGION`, or `--host-region {NO_REGION}` if that is intended"
            ),
            BypassCause::Peer(EndpointRole::Uncovered(why)) => {
                format!("{exchanged} `{peer}`: {why}")
            }
            BypassCause::Peer(EndpointRole::OtherProject) => format!(
                "{exchanged} `{peer}` of another project; give that container the labels `{GUEST_OF}: {project}` \
                 and `{REGION}`, or {leave_out}"
            ),
            BypassCause::Peer(_) => {
                format!(
                    "{exchanged} `{peer}`; give that container the label `{REGION}`, or {leave_out}"
                )
            }
            BypassCause::AddedAddress(address) => format!(
                "sent {packets} without delays to {address} at `{peer}`; use an address that the engine has assigned \
                 to `{peer}`, or {leave_out}"
            ),
            BypassCause::Early => {
                format!("{exchanged} `{peer}` while they were starting; {start_advice}")
            }
            BypassCause::Vanished => format!(
                "missed {packets} from `{peer}`, which exited before its network delays could be \
                 applied; give that container the label `{REGION}` if it has none, or \
                 {start_advice}"
            ),
            BypassCause::Multicast => format!(
                "delivered {packets} to other nodes by sending to {peer}; multicast and broadcast \
                 packets are not delayed, although partitions block them"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn address(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    fn endpoint(number: u8, role: EndpointRole) -> BridgeEndpoint {
        BridgeEndpoint {
            role,
            mac: Some([2, 0, 0, 0, 0, number]),
            addresses: [address(number)].into(),
            ..BridgeEndpoint::unlisted(address(number))
        }
    }

    fn flow(from: u8, to: u8) -> FlowKey {
        FlowKey {
            from: from.into(),
            to: to.into(),
            destination_mac: [2, 0, 0, 0, 0, to],
            source: address(from),
            destination: address(to),
        }
    }

    #[test]
    fn both_directions_blame_the_end_without_delays() {
        let uncovered = EndpointRole::Uncovered("no region".to_owned());
        for (first, second, is_bypass) in [
            (EndpointRole::Node, EndpointRole::Stranger, true),
            (EndpointRole::Node, EndpointRole::OtherProject, true),
            (EndpointRole::Node, EndpointRole::MachineWithoutRegion, true),
            (EndpointRole::Node, uncovered.clone(), true),
            (EndpointRole::MachineWithRegion, uncovered.clone(), true),
            (EndpointRole::Node, EndpointRole::Exempt, false),
            (uncovered, EndpointRole::Exempt, false),
            (
                EndpointRole::MachineWithRegion,
                EndpointRole::OtherProject,
                false,
            ),
            (EndpointRole::Stranger, EndpointRole::Stranger, false),
        ] {
            let first = endpoint(2, first);
            let second = endpoint(1, second);
            let expected = is_bypass.then(|| UndelayedTraffic {
                node: first.name.clone(),
                peer: second.name.clone(),
                cause: BypassCause::Peer(second.role.clone()),
            });
            assert_eq!(judge(&flow(2, 1), &first, &second, false), expected);
            assert_eq!(judge(&flow(1, 2), &second, &first, false), expected);
        }
    }

    #[test]
    fn flooded_packets_count_only_where_they_are_answered() {
        let [from, to] = [1, 2].map(|number| endpoint(number, EndpointRole::Node));
        let flooded = FlowKey {
            to: 2,
            ..flow(1, 9)
        };
        assert_eq!(judge(&flooded, &from, &to, false), None);
        let undelayed = judge(&flooded, &from, &to, true).unwrap();
        assert_eq!(undelayed.cause, BypassCause::AddedAddress(address(9)));
    }

    #[test]
    fn counted_packets_between_nodes_were_early() {
        let [from, to] = [1, 2].map(|number| endpoint(number, EndpointRole::Node));
        assert_eq!(
            judge(&flow(1, 2), &from, &to, false).unwrap().cause,
            BypassCause::Early
        );
        let from_added = FlowKey {
            from: 1,
            ..flow(9, 2)
        };
        assert_eq!(judge(&from_added, &from, &to, false), None);
    }
}
