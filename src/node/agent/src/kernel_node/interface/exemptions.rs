//! [`Exemptions`]: the packets that an interface of a host leaves alone, whatever its row says.

use std::collections::BTreeSet;

use ipnet::IpNet;

use crate::host_protocol::HostSettings;
use longhaul_shaping::{PacketSelector, Row};

/// The loss from which ssh is too slow to keep a lease, or to log in.
const CRIPPLING_LOSS: f64 = 0.25;

#[derive(Debug, Default)]
pub(crate) struct Exemptions {
    /// Destinations that another interface impairs.
    elsewhere: BTreeSet<IpNet>,
    control: BTreeSet<PacketSelector>,
}

impl Exemptions {
    pub(crate) fn new(interface: &str, settings: &HostSettings) -> Self {
        let elsewhere = settings
            .stacked
            .iter()
            .filter(|(_, owner)| *owner != interface);
        Self {
            elsewhere: elsewhere
                .map(|(address, _)| IpNet::from(*address))
                .collect(),
            control: settings.control.clone(),
        }
    }

    pub(crate) fn apply(&self, mut row: Row) -> Row {
        if !self.elsewhere.is_empty() {
            row.paths.retain_mut(|path| {
                path.selectors
                    .retain(|selector| !self.elsewhere.contains(&selector.prefix));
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
