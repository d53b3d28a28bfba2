//! Notes on settings that have another effect than they suggest.

use std::collections::{BTreeMap, BTreeSet};

use super::IntendedNetwork;
use super::unused_burst_length::is_lossy;
use longhaul_core::message::{Message, texts};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_shaping::{Protocol, ProtocolPorts};

impl IntendedNetwork {
    /// Returns a note for each setting that has no effect, or another one than it suggests.
    pub fn notes(&self) -> Vec<String> {
        texts(self.note_messages())
    }

    pub fn note_messages(&self) -> Vec<Message> {
        self.setting_remarks()
            .into_iter()
            .map(Message::note)
            .collect()
    }

    fn setting_remarks(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.service_rate_notes());
        notes.extend(self.overridden_service_notes());
        notes.extend(self.protocol_number_notes());
        notes.extend(self.unused_queue_note());
        notes.extend(self.unused_burst_length_note());
        notes.extend(self.unshared_remark());
        notes.extend(self.notes_on_links());
        notes
    }

    fn overridden_service_notes(&self) -> impl Iterator<Item = String> {
        let mut overridden: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (path, services) in &self.provenances {
            for (service, origin) in services {
                for key in origin.overridden.iter().filter(|(own, _)| own == service) {
                    overridden.entry(key).or_default().push(*path);
                }
            }
        }
        overridden.into_iter().map(|((service, field), paths)| {
            format!(
                "a later, broader rule overrides the {} of the rule for {service} on {}; to keep \
                 it, move that rule to the end",
                field.replace('_', " "),
                describe_paths(self.matrix.names(), &paths)
            )
        })
    }

    /// Returns a note for each service that is a bare number, which looks like a port.
    fn protocol_number_notes(&self) -> BTreeSet<String> {
        self.paths
            .values()
            .flat_map(|intent| intent.ports.iter().map(|(ports, _)| ports).chain(&intent.except))
            .filter(|service| matches!(service, ProtocolPorts::Protocol(Protocol::Number(_))))
            .map(|number| format!("`{number}` selects the IP protocol with that number; for a port, write `tcp:{number}`"))
            .collect()
    }

    /// Returns a note for each service that is given a higher rate than its path or a wider
    /// service, or none.
    fn service_rate_notes(&self) -> impl Iterator<Item = String> {
        let mut limited: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (path, intent) in &self.paths {
            for (ports, impairment) in &intent.ports {
                let mut limits = intent
                    .ports
                    .iter()
                    .filter(|(wider, _)| wider.covers(ports))
                    .filter_map(|(_, wider)| wider.rate)
                    .chain(intent.all.rate);
                if limits.any(|limit| impairment.rate.is_none_or(|rate| rate > limit)) {
                    limited
                        .entry((*ports, impairment.rate))
                        .or_default()
                        .push(*path);
                }
            }
        }
        limited.into_iter().map(|((service, rate), paths)| {
            format!(
                "{service} has `rate: {}`, but the lower rate of a broader rule still \
                 limits it on {}; raise that rate, or list the service under `except`",
                rate.map_or("none".to_owned(), |rate| rate.to_string()),
                describe_paths(self.matrix.names(), &paths)
            )
        })
    }

    fn unused_burst_length_note(&self) -> Option<String> {
        let on_paths = self.provenances.iter().filter_map(|(path, services)| {
            services.iter().find_map(|(_, origin)| origin.bursts())?;
            Some(self.paths.get(path).is_some_and(is_lossy))
        });
        let hops = self.topology.iter().flat_map(|topology| &topology.hops);
        let bursts = &self.link_provenance.bursts;
        let on_links = hops
            .filter(|hop| bursts.contains_key(&(hop.link.clone(), hop.from.clone())))
            .map(|hop| hop.impairment.expected_loss() > 0.0);
        let is_used = on_paths.chain(on_links).reduce(|a, b| a || b)?;
        (!is_used).then(|| {
            "`burstLength` has no effect unless a trace sets a loss, because its paths and \
             links lose nothing; add `loss`"
                .to_owned()
        })
    }

    fn unused_queue_note(&self) -> Option<String> {
        self.default_queue?;
        let has_rate = self.paths.values().any(|intent| {
            intent.all.rate.is_some()
                || intent
                    .ports
                    .iter()
                    .any(|(_, service)| service.rate.is_some())
        });
        let is_imported = self
            .topology
            .as_ref()
            .is_some_and(|topology| topology.is_imported && topology.has_rates());
        (!has_rate && !is_imported).then(|| {
            "`queue` under `defaults` has no effect unless a trace sets a rate, because no \
             path in this file has a rate limit; for a node's uplink or downlink, set `queue` \
             under `nodes`"
                .to_owned()
        })
    }

    /// Returns the remarks of the file's reader and the [`notes`](Self::notes), without a prefix.
    pub fn input_notes(&self) -> Vec<String> {
        let mut all = self.matrix.remarks().to_vec();
        all.extend(self.setting_remarks());
        all
    }
}

/// Formats paths as `a → b`, or `a → b and 3 more paths`.
pub(super) fn describe_paths(names: &[NodeName], paths: &[(NodeIndex, NodeIndex)]) -> String {
    let (from, to) = paths[0];
    let first = format!("{} → {}", names[from], names[to]);
    match paths.len() {
        1 => first,
        2 => format!("{first} and 1 more path"),
        count => format!("{first} and {} more paths", count - 1),
    }
}
