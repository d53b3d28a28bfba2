//! The interfaces that each kind of pod network gets.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::host_protocol::{HostInterface, HostRoute};
use crate::kernel_node::Exemptions;
use longhaul_core::units::Delay;
use longhaul_shaping::{Impairment, RowPath};

const PEERS: [u8; 2] = [2, 3];

fn address(text: &str, peer: u8) -> IpAddr {
    text.replace('N', &peer.to_string()).parse().unwrap()
}

/// Returns a row with a path to each peer for each of the `services`, and a protected port.
fn row(services: &[&str]) -> Row {
    let mut row = Row::default();
    for peer in PEERS {
        row.paths.extend(services.iter().map(|service| {
            RowPath {
                selectors: [format!("10.0.0.{peer}"), format!("10.244.{peer}.0/24")]
                    .map(|prefix| format!("{prefix} {service}").parse().unwrap())
                    .into(),
                impairment: Impairment::delay(Delay::from_millis(peer.into())),
            }
        }));
        row.exclusions
            .push(format!("10.0.0.{peer} tcp:22").parse().unwrap());
    }
    row
}

/// Plans for pods behind `interface` and `gateway`. The tunnel `vx` sends to `endpoint`. In both
/// addresses, `N` is the number of the peer.
fn plan(row: &Row, [interface, gateway, endpoint]: [&str; 3]) -> Result<PeerRoutes, RouteError> {
    let mut survey = Survey::default();
    for (name, kind) in [
        ("eth0", ""),
        ("eth1", ""),
        ("vlan", "vlan"),
        ("vx", "vxlan"),
    ] {
        let interface = HostInterface {
            kind: kind.to_owned(),
            ..HostInterface::default()
        };
        survey.interfaces.insert(name.to_owned(), interface);
    }
    for peer in PEERS {
        for (to, interface, gateway) in [
            ("10.0.0.N", "eth0", None),
            ("10.1.0.N", "eth1", None),
            ("10.244.N.1", interface, Some(gateway)),
            ("10.244.N.254", interface, Some(gateway)),
        ] {
            let route = HostRoute {
                interface: interface.to_owned(),
                gateway: gateway.map(|gateway| address(gateway, peer)),
                alternatives: BTreeSet::new(),
                alternative_gateways: BTreeSet::new(),
            };
            survey.routes.insert(address(to, peer), route);
        }
    }

    let encapsulation = |interface: &str, next_hop: IpAddr| match (interface, next_hop) {
        ("vx", IpAddr::V4(next_hop)) => Encapsulation::Tunnel {
            endpoints: vec![address(endpoint, next_hop.octets()[2])],
            outer: "udp:dport=8472".parse().unwrap(),
        },
        ("wg", _) => Encapsulation::Unknown,
        _ => Encapsulation::Plain,
    };
    Destinations::of_intent(&row.clone().into()).plan(&survey, &encapsulation)
}

/// Describes the interfaces, and the selectors that the settings add for the first peer.
fn describe(row: &Row, network: [&str; 3]) -> String {
    let settings = plan(row, network).unwrap().settings;
    let adapted = Exemptions::new("eth0", &settings).apply(row.clone());
    let mut words = Vec::from_iter(settings.interfaces);
    let [before, now] = [row, &adapted].map(|row| &row.paths[0].selectors);
    let added = now.iter().filter(|it| !before.contains(it));
    words.extend(added.map(|it| format!("+{it}")));
    let removed = before.iter().filter(|it| !now.contains(it));
    words.extend(removed.map(|it| format!("-{it}")));
    let exempt = adapted.exclusions.get(row.exclusions.len());
    words.extend(exempt.map(|it| format!("except {it}")));
    words.join(", ")
}

#[test]
fn packets_to_pods_are_impaired_once() {
    let second = "eth0, eth1, +10.1.0.2/32, except 10.1.0.2/32 tcp:22";
    for (network, expected) in [
        (["eth0", "10.0.0.N", ""], "eth0"),
        (["eth0", "10.0.0.254", ""], "eth0"),
        (["eth1", "10.1.0.N", ""], second),
        (["eth1", "10.1.0.254", ""], "eth0, eth1"),
        (["vlan", "10.2.0.254", ""], "eth0, vlan, -10.244.2.0/24"),
        (["vx", "10.244.N.0", "10.0.0.N"], "eth0"),
        (["vx", "10.244.N.0", "10.1.0.N"], second),
        (["vx", "10.244.N.0", "10.1.0.254"], "eth0, vx"),
        (["wg", "10.244.N.0", ""], "eth0"),
    ] {
        assert_eq!(describe(&row(&["all"]), network), expected, "{network:?}");
        let is_incomplete = plan(&row(&["all"]), network).unwrap().is_incomplete;
        assert_eq!(is_incomplete, network[0] == "wg");
    }
}

#[test]
fn rules_for_ports_look_into_tunnels_or_are_refused() {
    let row = row(&["all", "tcp:80"]);
    assert_eq!(
        describe(&row, ["vx", "10.244.N.0", "10.0.0.N"]),
        "eth0, vx, except 10.0.0.2/32 udp:dport=8472"
    );
    assert_eq!(describe(&row, ["vx", "10.244.N.0", "10.1.0.N"]), "eth0, vx");
    let error = plan(&row, ["wg", "10.244.N.0", ""]).unwrap_err();
    assert!(matches!(error, RouteError::HiddenPorts { .. }), "{error}");
}
