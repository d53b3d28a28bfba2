//! Ends temporary rules in all that the agents do not maintain: the cuts on the bridges, the
//! counters of faults, and the row of this machine.

use std::time::{Duration, Instant, SystemTime};

use super::Reconciler;
use crate::control::ChangeRequest;
use longhaul_core::log::OrLog;
use longhaul_network::intended::{Expiry, RuleChange};
use longhaul_testbed::Testbed;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl Reconciler {
    pub(super) fn expire_rules(&mut self, testbed: &mut dyn Testbed) {
        if self.is_cleared {
            return;
        }
        let now = Expiry::at(SystemTime::now());
        if self
            .rule_state
            .rules
            .next_expiry()
            .is_some_and(|end| end <= now)
        {
            self.expire_locally(now);
        }
        for (due, change) in std::mem::take(&mut self.scheduled_changes) {
            if Instant::now() < due {
                self.scheduled_changes.push((due, change));
                continue;
            }
            let call = ChangeRequest {
                change,
                regions: Vec::new(),
                services: Vec::new(),
            };
            if self
                .change(&call, testbed)
                .or_log("cannot end a change")
                .is_none()
            {
                self.scheduled_changes
                    .push((Instant::now() + RETRY_INTERVAL, call.change));
            }
        }
    }

    /// Does the part that needs no agent, so that a failing container cannot prolong a cut, and
    /// schedules the rest.
    fn expire_locally(&mut self, now: Expiry) {
        let Some(connections) = &self.connections else {
            return;
        };
        let scope = self
            .rule_state
            .scope(&connections.project_nodes, &connections.nodes);
        let topology = connections
            .baseline
            .iter()
            .find_map(|row| row.topology.as_deref());
        let rules = &mut self.rule_state.rules;
        rules.expire(now, topology);
        self.scheduled_changes
            .push((Instant::now(), RuleChange::Expire(now)));
        let links = rules.converging();
        if let Some(topology) = topology.filter(|_| !links.is_empty()) {
            let due = Instant::now() + topology.convergence.as_duration();
            self.scheduled_changes
                .push((due, RuleChange::Converge(links)));
        }
        let rows = rules.rows(&scope, &connections.baseline);
        // The scheduled change repeats both steps.
        self.admission
            .cut(connections, &rows)
            .or_log("cannot update the cuts");
        self.update_faults();
    }
}
