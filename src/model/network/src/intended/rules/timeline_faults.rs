//! Lists the faults that a step of a timeline causes beneath the rules. Performs no I/O.

use std::collections::BTreeMap;

use super::affected_services::{AffectedServices, Treatment, drops_all, impairment_of};
use super::{ActiveFault, FaultCommand, NameScope, Rules};
use longhaul_shaping::Row;

impl ActiveFault {
    /// Returns a fault without paths: the outage that begins at a step, or else all other changes.
    /// These count as one, because most steps of a trace are too short to meet a packet.
    pub fn from_timeline(outage: Option<usize>) -> Self {
        let target = outage.map_or_else(
            || "changes".to_owned(),
            |step| format!("outage of step {}", step + 1),
        );
        Self {
            command: FaultCommand::Timeline,
            key: target.clone(),
            target,
            effect: None,
            paths: BTreeMap::new(),
            only: Vec::new(),
            until: None,
        }
    }
}

impl Rules {
    /// Returns the faults by which the base `rows` differ from the `original` ones. `outage` is
    /// the step at which the latest outage began.
    pub fn timeline_faults(
        &self,
        scope: &NameScope,
        original: &[Row],
        rows: &[Row],
        outage: Option<usize>,
    ) -> Vec<ActiveFault> {
        let current = self.listing_rows(scope, rows);
        let mut faults = BTreeMap::new();
        for (from, to) in scope.paths() {
            let receiver = &scope.nodes[to];
            let old = &original[from];
            let new = &rows[from];
            let has_new_downlink = original[to].downlink != rows[to].downlink;
            let before = old.to_node(receiver);
            let after = new.to_node(receiver);
            if before == after && !has_new_downlink {
                continue;
            }
            let services =
                AffectedServices::select(&current[from], receiver, |service, treatment| {
                    let impairment = impairment_of(new, receiver, service);
                    let is_changed = impairment != impairment_of(old, receiver, service);
                    match treatment {
                        Treatment::Exempt => has_new_downlink,
                        Treatment::Dropped => is_changed && drops_all(&impairment),
                        Treatment::Blocked => is_changed,
                        Treatment::Carried => is_changed || has_new_downlink,
                    }
                });
            if services.is_empty() {
                continue;
            }
            let cause = outage.filter(|_| drops_all(&after.all) && !drops_all(&before.all));
            faults
                .entry(cause)
                .or_insert_with(|| ActiveFault::from_timeline(cause))
                .paths
                .insert((from, to), services);
        }
        faults.into_values().collect()
    }
}
