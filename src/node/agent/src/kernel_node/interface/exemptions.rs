//! [`Exemptions`]: the packets that an interface of a host treats otherwise than its row says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;

use crate::host_protocol::HostSettings;
use crate::peer_routes::is_host;
use longhaul_shaping::{PacketSelector, ProtocolPorts, Row};

/// The loss from which ssh is too slow to keep a lease, or to log in.
const CRIPPLING_LOSS: f64 = 0.25;

#[derive(Debug, Default)]
pub(crate) struct Exemptions {
    /// Destinations that another interface impairs.
    elsewhere: BTreeSet<IpAddr>,
    aliases: BTreeMap<IpNet, Vec<IpNet>>,
    tunnelled: BTreeSet<PacketSelector>,
    control: BTreeSet<PacketSelector>,
}

impl Exemptions {
    pub(crate) fn new(interface: &str, settings: &HostSettings) -> Self {
        let elsewhere = settings
            .stacked
            .iter()
            .filter(|(_, owner)| *owner != interface);
        let mut aliases: BTreeMap<IpNet, Vec<IpNet>> = BTreeMap::new();
        for (alias, network) in &settings.aliases {
            aliases.entry(*network).or_default().push((*alias).into());
        }
        Self {
            elsewhere: elsewhere.map(|(address, _)| *address).collect(),
            aliases,
            tunnelled: settings.tunnelled.clone(),
            control: settings.control.clone(),
        }
    }

    pub(crate) fn apply(&self, mut row: Row) -> Row {
        if !self.aliases.is_empty() {
            self.add_aliases(&mut row);
        }
        for outer in &self.tunnelled {
            if !row.paths.is_empty() && !row.exclusions.contains(outer) {
                row.exclusions.push(*outer);
            }
        }
        if !self.elsewhere.is_empty() {
            row.paths.retain_mut(|path| {
                path.selectors
                    .retain(|selector| !self.elsewhere.contains(&selector.prefix.addr()));
                !path.selectors.is_empty()
            });
        }
        for control in &self.control {
            let has_own_rule = row.exclusions.contains(control)
                || row
                    .paths
                    .iter()
                    .any(|path| path.selectors.contains(control));
            if !has_own_rule && is_cut(&row, control) {
                row.exclusions.push(*control);
            }
        }
        row
    }

    /// Gives each alias the rules of its network, and the protected ports of the peers' addresses.
    fn add_aliases(&self, row: &mut Row) {
        let copies = |selectors: &[PacketSelector]| -> Vec<PacketSelector> {
            let copies = selectors.iter().flat_map(|own| {
                let aliases = self.aliases.get(&own.prefix).into_iter().flatten();
                aliases.map(|&prefix| PacketSelector { prefix, ..*own })
            });
            copies.collect()
        };
        let of_hosts = row.exclusions.iter().filter(|it| is_host(it.prefix));
        let of_networks = row.exclusions.iter().filter(|it| !is_host(it.prefix));
        let mut protected: BTreeSet<_> = of_hosts.map(|it| it.service).collect();
        // A rule of the user leaves out the same ports of the pods, and only on its own paths.
        for service in of_networks.map(|it| it.service).chain([ProtocolPorts::All]) {
            protected.remove(&service);
        }

        let mut exempt = BTreeSet::from_iter(copies(&row.exclusions));
        for &prefix in self.aliases.values().flatten() {
            exempt.extend(
                protected
                    .iter()
                    .map(|&service| PacketSelector { prefix, service }),
            );
        }
        for path in &mut row.paths {
            for copy in copies(&path.selectors) {
                exempt.remove(&copy);
                path.selectors.push(copy);
            }
        }
        row.exclusions.extend(exempt);
    }
}

fn is_cut(row: &Row, packets: &PacketSelector) -> bool {
    row.paths
        .iter()
        .filter(|path| {
            path.selectors.iter().any(|selector| {
                selector.prefix.contains(&packets.prefix)
                    && selector.service.covers(&packets.service)
            })
        })
        .map(|path| path.impairment.collapsed())
        .any(|impairment| impairment.expected_loss() >= CRIPPLING_LOSS || impairment.has_outage())
}
