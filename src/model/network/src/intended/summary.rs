//! The one-line summary of a network's impairments.

use super::IntendedNetwork;
use longhaul_core::units::Probability;
use longhaul_shaping::beyond_delay;

impl IntendedNetwork {
    /// Returns `true` if any path loses or corrupts packets, or has an outage.
    pub fn loses_packets(&self) -> bool {
        let paths = self.paths.values();
        let mut all =
            paths.flat_map(|path| path.ports.iter().map(|(_, own)| own).chain([&path.all]));
        all.any(|impairment| {
            let whole = impairment.collapsed();
            let [(_, loss), _, (_, corruption), _] = whole.shares();
            loss.probability.max(corruption.probability) > Probability::ZERO || whole.has_outage()
        })
    }

    /// Summarises the impairments other than delay in one line, or returns `None` if there are
    /// none.
    pub fn beyond_delay(&self) -> Option<String> {
        let mut parts: Vec<String> = Vec::new();
        parts.extend(beyond_delay(
            self.paths.values().map(|intent| intent.all.clone()),
        ));
        let services = self
            .paths
            .values()
            .filter(|intent| !intent.ports.is_empty());
        let except = self
            .paths
            .values()
            .filter(|intent| !intent.except.is_empty());
        for (what, count) in [
            ("per-service rules", services.count()),
            ("exceptions", except.count()),
        ] {
            match count {
                0 => {}
                1 => parts.push(format!("{what} on 1 path")),
                _ => parts.push(format!("{what} on {count} paths")),
            }
        }
        match self.downlinks.len() {
            0 => {}
            1 => parts.push("a downlink on 1 node".to_owned()),
            count => parts.push(format!("a downlink on {count} nodes")),
        }
        if let Some(topology) = &self.topology {
            let count = topology.link_names().len();
            let shared = if topology.is_shared() { "shared " } else { "" };
            parts.push(format!(
                "{count} {shared}link{}",
                if count == 1 { "" } else { "s" }
            ));
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}
