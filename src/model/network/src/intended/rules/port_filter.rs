//! [`PortFilter`]: restricts a `set` rule or a partition to some ports. Performs no I/O.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NameScope, ResolvedPartition, Rules};
use crate::intended::resolved_rule::NodePair;
use longhaul_core::units::Probability;
use longhaul_shaping::{
    HeldData, Impairment, PacketSelector, PathImpairments, Protocol, ProtocolPorts, Row,
};

/// The default selects all packets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortFilter {
    pub only: Vec<ProtocolPorts>,
    pub except: Vec<ProtocolPorts>,
    /// True if a partition cuts only the data of TCP connections, so that they open and then hang.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hang: bool,
}

impl PortFilter {
    /// Narrows the filter to the data of its TCP connections. Returns `None` if it has none.
    pub fn hanging(mut self) -> Option<Self> {
        let tcp = ProtocolPorts::Protocol(Protocol::Tcp);
        if self.only.is_empty() {
            self.only.push(tcp);
        }
        for services in [&mut self.only, &mut self.except] {
            services.retain(|service| tcp.covers(service));
        }

        self.hang = true;
        let has_connections = self.only.iter().any(|service| self.selects(*service));
        has_connections.then_some(self)
    }

    pub fn is_empty(&self) -> bool {
        self.only.is_empty() && self.except.is_empty()
    }

    pub fn selects(&self, service: ProtocolPorts) -> bool {
        (self.only.is_empty() || is_covered(service, &self.only))
            && !is_covered(service, &self.except)
    }

    /// Returns the service of each setting that a rule for `own` needs.
    pub(super) fn services(&self, own: Option<ProtocolPorts>) -> Vec<Option<ProtocolPorts>> {
        if self.only.is_empty() {
            return vec![own];
        }
        self.only.iter().copied().map(Some).collect()
    }
}

/// Formats a suffix such as ` for tcp except tcp:22`, which is empty for all packets.
impl fmt::Display for PortFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = if self.hang { "for the data of" } else { "for" };
        for (word, services) in [(start, &self.only), ("except", &self.except)] {
            if !services.is_empty() {
                let names: Vec<String> = services.iter().map(ToString::to_string).collect();
                write!(f, " {word} {}", names.join(","))?;
            }
        }
        Ok(())
    }
}

pub(super) fn is_covered(service: ProtocolPorts, list: &[ProtocolPorts]) -> bool {
    list.iter().any(|wider| wider.covers(&service))
}

/// Returns the services that bypass the path of `row` to node `to`.
pub(super) fn exempt_services(row: &Row, scope: &NameScope, to: usize) -> Vec<ProtocolPorts> {
    let prefixes = scope.nodes[to].prefixes();
    row.exclusions
        .iter()
        .filter(|selector| prefixes.contains(&selector.prefix))
        .map(|selector| selector.service)
        .filter(|service| *service != ProtocolPorts::All)
        .collect()
}

/// Sets a path. Its new services also cover the networks behind the receiver, and those without an
/// impairment become exclusions, as they would otherwise get that of the path.
pub(super) fn set_path(row: &mut Row, scope: &NameScope, ends: NodePair, intent: &PathImpairments) {
    row.set_to_node(&scope.nodes, ends, intent);
    if intent.ports.is_empty() || row.paths.is_empty() {
        return;
    }
    let mut prefixes = scope.nodes[ends.1].prefixes();
    for path in &row.paths {
        if path
            .selectors
            .iter()
            .any(|selector| prefixes.contains(&selector.prefix))
        {
            prefixes.extend(path.selectors.iter().map(|selector| selector.prefix));
        }
    }
    for (service, _) in &intent.ports {
        let wanted: Vec<PacketSelector> = prefixes
            .iter()
            .map(|&prefix| PacketSelector {
                prefix,
                service: *service,
            })
            .collect();
        let own = row.paths.iter_mut().find(|path| {
            path.selectors
                .iter()
                .any(|selector| wanted.contains(selector))
        });
        let list = if let Some(path) = own {
            row.exclusions.retain(|selector| !wanted.contains(selector));
            &mut path.selectors
        } else {
            &mut row.exclusions
        };
        for selector in wanted {
            if !list.contains(&selector) {
                list.push(selector);
            }
        }
    }
}

/// Makes a path lose or hold the packets that any of the `cuts` selects.
pub(super) fn cut_ports(
    row: &mut Row,
    scope: &NameScope,
    ends: NodePair,
    cuts: &[&ResolvedPartition],
) {
    let to = ends.1;
    let protected: Vec<ProtocolPorts> = scope
        .protected
        .get(to)
        .into_iter()
        .flatten()
        .map(|selector| selector.service)
        .collect();
    let mut intent = row.to_node(&scope.nodes[to]);
    for service in exempt_services(row, scope, to) {
        if intent.ports.iter().all(|(known, _)| *known != service) {
            intent.ports.push((service, Impairment::default()));
        }
    }
    let named = cuts
        .iter()
        .flat_map(|cut| cut.ports.only.iter().chain(&cut.ports.except));
    intent.set_all_apart(&named.copied().collect::<Vec<_>>());
    let services = intent
        .ports
        .iter_mut()
        .map(|(service, impairment)| (*service, impairment));
    for (service, impairment) in services.chain([(ProtocolPorts::All, &mut intent.all)]) {
        // As in a file, only a rule that names a protected service affects it.
        let is_protected = impairment.is_nothing()
            && service != ProtocolPorts::All
            && protected.contains(&service);
        let cutting = cuts.iter().filter(|cut| {
            cut.ports.selects(service) && (!is_protected || cut.ports.only.contains(&service))
        });
        if cutting.clone().any(|cut| !cut.ports.hang) {
            *impairment = Impairment::delay(impairment.delay)
                .with_uplink(impairment.uplink)
                .with_loss(Probability::ONE.into());
        } else {
            let held = cutting.map(|cut| {
                if cut.stated.one_way {
                    HeldData::OfAll
                } else {
                    HeldData::OfServers
                }
            });
            impairment.hang = held.chain(impairment.hang).max();
        }
    }
    set_path(row, scope, ends, &intent);
}

impl Rules {
    /// Returns the services that rules name.
    pub fn named_services(&self) -> Vec<ProtocolPorts> {
        let set = self
            .settings
            .iter()
            .flat_map(|setting| setting.service.iter().chain(&setting.except));
        let cut = self
            .lossy_cuts()
            .flat_map(|cut| cut.ports.only.iter().chain(&cut.ports.except));
        set.chain(cut).copied().collect()
    }

    /// Describes each partition as JSON.
    pub fn partition_documents(&self) -> Vec<serde_json::Value> {
        self.lossy_cuts()
            .map(|cut| cut.stated.document(&cut.ports))
            .collect()
    }

    /// Describes each partition without its end.
    pub(crate) fn partition_names(&self) -> impl Iterator<Item = String> {
        self.lossy_cuts().map(ToString::to_string)
    }

    pub(crate) fn has_partitions(&self) -> bool {
        self.lossy_cuts().next().is_some()
    }
}
