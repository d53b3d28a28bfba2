//! [`Precedence`]: decides between the services of one prefix that match the same packet.

use super::{PortSide, ProtocolPorts, RulePriority};

/// The rank of a service among those that match a packet. The least one applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Precedence {
    /// The number of address bits that the service's host leaves open.
    host_bits: u8,
    pub(crate) specificity: Specificity,
    first_port: u16,
    is_two_sided: bool,
}

/// The class of a match and the width of its port range. A row is valid only if equally specific
/// services that overlap have the same impairment.
pub(crate) type Specificity = (RulePriority, u16);

impl ProtocolPorts {
    /// Returns the precedence of this service for packets that it matches by the port on `side`, or
    /// `None` if it ignores that port. A service without ports ranks the same on both sides.
    ///
    /// The order is single port, port range, protocol, all traffic. Within the first two, the
    /// destination port comes before the source port, and then the narrower range first. Ties go to
    /// the lower range, or to the one-sided port. Services on fewer hosts come before all that.
    pub fn precedence(self, side: PortSide) -> Option<Precedence> {
        let ports = match self {
            Self::Port(_, ports) => ports,
            Self::Protocol(_) => return Some(Precedence::without_ports(RulePriority::Protocol)),
            Self::All => return Some(Precedence::without_ports(RulePriority::All)),
        };
        let class = match (ports.is_single(), side) {
            (true, PortSide::Destination) => RulePriority::Destination,
            (true, PortSide::Source) => RulePriority::Source,
            (false, PortSide::Destination) => RulePriority::Destinations,
            (false, PortSide::Source) => RulePriority::Sources,
        };
        ports.matches_on(side).then_some(Precedence {
            host_bits: (self.host())
                .map_or(u8::MAX, |host| host.max_prefix_len() - host.prefix_len()),
            specificity: (class, ports.width()),
            first_port: ports.first(),
            is_two_sided: ports.side().is_none(),
        })
    }
}

impl Precedence {
    const fn without_ports(class: RulePriority) -> Self {
        Self {
            host_bits: u8::MAX,
            specificity: (class, 0),
            first_port: 0,
            is_two_sided: true,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::PortSide::{Destination, Source};
    use super::*;
    use crate::filter_pattern::patterns;
    use crate::{PacketSelector, ProtocolMatch};

    const ORDER: [(&str, PortSide); 10] = [
        ("tcp:dport=80", Destination),
        ("tcp:80", Destination),
        ("tcp:sport=80", Source),
        ("tcp:80", Source),
        ("tcp:70-90", Destination),
        ("tcp:75-95", Destination),
        ("tcp:1-1000", Destination),
        ("tcp:70-90", Source),
        ("tcp", Source),
        ("all", Destination),
    ];

    fn precedence(service: &str, side: PortSide) -> Option<Precedence> {
        service.parse::<ProtocolPorts>().unwrap().precedence(side)
    }

    #[test]
    fn more_specific_service_comes_first() {
        let ranks = ORDER.map(|(service, side)| precedence(service, side).unwrap());
        assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:?}");
        assert_eq!(precedence("tcp:dport=80", Source), None);
    }

    #[test]
    fn new_service_inherits_from_the_narrower_of_two_overlapping_ranges() {
        let mut path = crate::PathImpairments::default();
        for (service, millis) in [("tcp:1-85", 1), ("tcp:75-95", 2)] {
            let delay = longhaul_core::units::Delay::from_millis(millis);
            path.ports.push((
                service.parse().unwrap(),
                crate::Impairment {
                    delay,
                    ..Default::default()
                },
            ));
        }
        let expected = ("tcp:80".parse().unwrap(), path.ports[1].1.clone());
        path.set_apart(expected.0);
        assert!(path.ports.contains(&expected), "{path:?}");
    }

    #[test]
    fn filter_rules_follow_precedence() {
        let selectors: [PacketSelector; 10] =
            ORDER.map(|(service, _)| format!("10.0.0.1 {service}").parse().unwrap());
        for (pattern, selector) in patterns(&selectors) {
            let side = match pattern.portion {
                ProtocolMatch::Port(side, ..) | ProtocolMatch::Ports(side, ..) => side,
                ProtocolMatch::Protocol(_) | ProtocolMatch::All => Destination,
            };
            let (class, _) = selector.service.precedence(side).unwrap().specificity;
            assert_eq!(RulePriority::from_portion(&pattern.portion), class);
            // The one-sided ports take all its packets.
            assert_ne!(selector.service.to_string(), "tcp:80");
        }
    }
}
