//! Applies the delay table and the rules to a project's containers.

use std::time::Instant;

use super::{DelayOwner, Reconciler};
use crate::connection_snapshot::ConnectionSnapshot;
use crate::run_tracker::{gap, run_of};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{Request, Response};
use longhaul_shaping::Row;
use longhaul_testbed::apply::same_backend;
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::port::{MonitorEvent, UnresolvedDelays, mismatch, missing_entry};
use longhaul_testbed::{Testbed, TestbedError};

impl Reconciler {
    /// Applies the delay table to the nodes of `next`, or else to those of the current connection.
    pub(super) fn apply(
        &mut self,
        testbed: &mut dyn Testbed,
        next: Option<ConnectionSnapshot>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        testbed.reserve()?;
        let applied = self.apply_locked(testbed, next, events);
        testbed.release();
        applied
    }

    fn apply_locked(
        &mut self,
        testbed: &mut dyn Testbed,
        next: Option<ConnectionSnapshot>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        let statuses = testbed.statuses()?;
        let Some(current) = next.as_ref().or(self.connections.as_ref()) else {
            return Ok(());
        };
        if let Some(old) = &self.connections {
            self.is_cleared |= old.is_cleared(current, &statuses);
            if next.is_some() && old.is_replayed(current, &statuses) {
                let cause = "lost the delays set by a replay, because its containers changed; use \
                     `longhaul ci --timeline`";
                events.push(gap(&self.project, cause.to_owned()));
            }
        }
        if self.is_cleared {
            return Ok(());
        }
        let baseline = Self::baseline(&self.delays, current)?;
        self.rule_state
            .adopt(statuses.iter().flatten().map(|status| &status.intent));
        let scope = self
            .rule_state
            .scope(&current.project_nodes, &current.nodes);
        let intents = NodeIntent::for_all(baseline.clone(), &self.rule_state.rules, &scope);
        self.admission
            .cut(current, intents.iter().map(NodeIntent::row))?;
        let requests = intents.into_iter().enumerate().map(|(node, intent)| {
            let status = statuses[node]
                .as_ref()
                .ok()
                .filter(|status| status.backend.is_some());
            let backend = status.map_or(self.delays.backends.default, same_backend);
            (node, Request::Apply { intent, backend })
        });
        let mut answers = testbed.ask(requests.collect())?;
        // The containers apply the row of the machine.
        answers.truncate(current.project_nodes.nodes.len());
        let is_first = self.connections.is_none();
        let mut failure = None;
        for (node, answer) in answers.into_iter().enumerate() {
            let project_node = &current.project_nodes.nodes[node];
            let had_delays = statuses[node]
                .as_ref()
                .is_ok_and(|status| status.backend.is_some());
            match answer {
                Ok(Response::Applied(_)) => {
                    let is_new = self.admission.runs.settled.insert(run_of(project_node));
                    let event = (!had_delays && !is_first)
                        .then(|| self.admission.announce(project_node, is_new));
                    events.extend(event);
                }
                _ if testbed.has_exited(node) => {}
                failed => {
                    failure = Some(format!(
                        "container `{}`: {}",
                        project_node.node.name,
                        failure_of(failed)
                    ));
                }
            }
        }
        if let DelayOwner::Until(until) = self.owner {
            let stay = until.saturating_duration_since(Instant::now());
            let seconds = stay.as_secs().max(1);
            let containers = 0..current.project_nodes.nodes.len();
            testbed.ask(
                containers
                    .map(|node| {
                        (
                            node,
                            Request::Detach {
                                seconds,
                                may_shorten: false,
                            },
                        )
                    })
                    .collect(),
            )?;
        }
        self.has_new_table = false;
        self.connections = next
            .or(self.connections.take())
            .map(|connected| ConnectionSnapshot {
                baseline,
                ..connected
            });
        self.update_faults();
        // The other nodes have their rows, so the connection is used despite the failure.
        events.extend(failure.map(|why| {
            gap(
                &self.project,
                format!("did not get all its network delays: {why}"),
            )
        }));
        Ok(())
    }

    /// Returns each node's impairments according to the delay table, without manual changes.
    pub(super) fn baseline(
        delays: &UnresolvedDelays,
        connections: &ConnectionSnapshot,
    ) -> Result<Vec<Row>, TestbedError> {
        let UnresolvedDelays { table, place, .. } = delays;
        let lookup_nodes = connections.project_nodes.nodes();
        if lookup_nodes.len() < 2 {
            return Ok(vec![Row::default(); lookup_nodes.len()]);
        }
        let nodes = lookup_nodes
            .iter()
            .zip(table.entries(&lookup_nodes))
            .map(|(node, entry)| {
                let entry = entry.ok_or_else(|| mismatch(missing_entry(node, table, place)))?;
                Ok((node.name.clone(), entry))
            })
            .collect::<Result<Vec<_>, TestbedError>>()?;
        let intended = table.for_nodes(&nodes).map_err(mismatch)?.unshared();
        Ok(intended.to_rows(&connections.nodes))
    }
}
