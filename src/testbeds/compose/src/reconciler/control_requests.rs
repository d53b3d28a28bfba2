//! Answers the calls of other commands, between the steps that follow the containers.

use std::time::Instant;

use nix::unistd::Uid;

use super::{RETRY_DELAY, RETRY_TIMEOUT, Reconciler};
use crate::compose_adapter::{identity, survey};
use crate::control::{ChangeRequest, ControlReply, ControlRequest, ProjectDescription};
use crate::project_nodes::ProjectNodes;
use longhaul_network::intended::{LookupNode, Regions, Rules};
use longhaul_testbed::port::{MonitorEvent, RuleEditOutcome, mismatch};
use longhaul_testbed::transaction::{AgentStore, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};

impl Reconciler {
    /// Lets `user` call, and lets rules name `services` before they run.
    pub(crate) fn serve(&mut self, user: Option<Uid>, services: &[LookupNode]) {
        self.server.admit(user);
        self.rule_state.services = services.to_vec();
    }

    /// Starts with no changes, whichever an earlier command has left with the agents.
    pub(crate) fn discard_earlier_rules(&mut self) {
        self.rule_state.rules = Rules::for_table(&self.delays.table);
        self.rule_state.ignores_agents = true;
    }

    /// Performs any pending work. With `is_final`, forces a lookup and reports all remaining
    /// problems.
    pub(crate) fn step(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.follow_rejections(&mut **testbed);
        self.expire_rules(&mut **testbed);
        let mut events = self.follow_members(testbed, is_final)?;
        if self.connections.is_none() {
            return Ok(events);
        }
        for (request, client) in self.server.pending() {
            let reply = match self.answer(request, testbed, &mut events) {
                Ok(reply) => reply,
                Err(error) if error.kind() == ErrorKind::Mismatch => {
                    ControlReply::Mismatch(error.to_string())
                }
                Err(error) => ControlReply::Failed(error.to_string()),
            };
            // The client may have gone.
            let _ = client.send(reply);
        }
        Ok(events)
    }

    fn answer(
        &mut self,
        control_request: ControlRequest,
        testbed: &mut Box<dyn Testbed>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<ControlReply, TestbedError> {
        match control_request {
            ControlRequest::Describe => self.describe(&**testbed).map(ControlReply::Description),
            ControlRequest::Rules => self.rules(&mut **testbed).map(ControlReply::Rules),
            ControlRequest::Evidence => Ok(ControlReply::Evidence(self.evidence(&mut **testbed))),
            ControlRequest::AllowIdle(first) => {
                self.allow_idle(first);
                Ok(ControlReply::Evidence(None))
            }
            ControlRequest::ResetAbandoned => {
                let nodes = self.project_nodes();
                nodes.map_or(Ok(()), crate::abandoned_connections::reset)?;
                Ok(ControlReply::Evidence(None))
            }
            ControlRequest::Survey => {
                let nodes = self.project_nodes().cloned().unwrap_or_default();
                survey(&self.project, &nodes, true).map(ControlReply::Survey)
            }
            ControlRequest::Change(call) => {
                let outcome = self.change_current_members(&call, testbed, events)?;
                Ok(ControlReply::Changed {
                    paths: outcome
                        .paths
                        .iter()
                        .map(|path| (path.from, path.to))
                        .collect(),
                    nodes: outcome.nodes,
                    intents: outcome.intents,
                    rules: outcome.rules,
                    operations: outcome.operations,
                    backend_note: outcome.backend_note,
                    pending: outcome.pending,
                    notes: outcome.notes,
                    leaks: outcome.leaks,
                })
            }
            ControlRequest::Apply {
                table,
                place,
                keeps_rules,
            } => {
                self.delays.table = (*table).try_into().map_err(mismatch)?;
                self.delays.place = place;
                if !keeps_rules {
                    self.rule_state.rules.clear();
                }
                self.apply(&mut **testbed, None, events)?;
                self.rules(&mut **testbed).map(ControlReply::Rules)
            }
            ControlRequest::Ask(_) => Err(
                "internal error: a request for an agent was not relayed by its session"
                    .to_owned()
                    .into(),
            ),
        }
    }

    fn rules(&mut self, testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        let statuses = testbed.statuses()?;
        self.rule_state
            .adopt(statuses.iter().flatten().map(|status| &status.intent));
        Ok(self.rule_state.rules.clone())
    }

    fn describe(&self, testbed: &dyn Testbed) -> Result<ProjectDescription, TestbedError> {
        let project_nodes = self.project_nodes().cloned().unwrap_or_default();
        let count = testbed.nodes().len();
        let ways_from = |from| {
            let ways = (0..count).map(|to| [false, true].map(|ipv6| testbed.way(from, to, ipv6)));
            ways.collect()
        };
        Ok(ProjectDescription {
            inventory: project_nodes.inventory(&self.project)?,
            nodes: testbed.nodes().to_vec(),
            members: project_nodes.nodes(),
            machine: testbed.machine(),
            published: project_nodes.service_ports(),
            ways: (0..count).map(ways_from).collect(),
        })
    }

    /// Makes a change. It can fail because a container has just started or ended, so a failure
    /// counts only if a new lookup finds the same containers.
    fn change_current_members(
        &mut self,
        call: &ChangeRequest,
        testbed: &mut Box<dyn Testbed>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let outcome = self.change(call, &mut **testbed);
            if outcome.is_ok() || Instant::now() >= deadline {
                return outcome;
            }
            let before = self.project_nodes().cloned();
            if self.reconcile(testbed, events).is_err() {
                std::thread::sleep(RETRY_DELAY);
            } else if self.project_nodes() == before.as_ref() {
                return outcome;
            }
        }
    }

    pub(super) fn change(
        &mut self,
        call: &ChangeRequest,
        testbed: &mut dyn Testbed,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let Some(connections) = self.connections.as_ref().filter(|_| !self.is_cleared) else {
            return Err(
                "another command has cleared the project's delays; apply them again"
                    .to_owned()
                    .into(),
            );
        };
        if !call.services.is_empty() {
            self.rule_state.services.clone_from(&call.services);
        }
        let mut scope = self
            .rule_state
            .scope(&connections.project_nodes, &connections.nodes);
        let entries = self.delays.table.matrix().names();
        scope.entries = entries.iter().map(ToString::to_string).collect();
        let mut regions = Regions::default();
        for (region, names) in &call.regions {
            let inside = scope
                .nodes
                .iter()
                .map(|node| names.contains(&node.name.to_string()));
            regions.add(region, inside.collect());
        }

        let identity = identity(&self.project);
        let edit = RuleEdit::for_rules(&identity, scope, &call.change, &regions);
        let known = &self.rule_state.rules;
        let store = &mut AgentStore::with_copy(testbed, known.clone());
        let mut outcome = commit(store, &edit).map_err(|error| {
            let unknown = known.unknown_name(&call.change, &edit.scope, &regions);
            explain_sidecar(error, unknown.as_deref(), &connections.project_nodes)
        })?;

        if call.change.cuts() {
            outcome.notes.extend(self.admission.left_out(&self.project));
        }
        self.rule_state.rules.clone_from(&outcome.rules);
        self.admission.cut(
            connections,
            outcome.intents.iter().map(|(_, after)| after.row()),
        )?;
        self.update_faults();
        if self.rule_state.rules.has_rejections() {
            self.count_rejections(testbed);
        }
        Ok(outcome)
    }
}

/// Replaces the error for an `unknown` name if that is the name of a container without a network.
fn explain_sidecar(
    error: TestbedError,
    unknown: Option<&str>,
    project_nodes: &ProjectNodes,
) -> TestbedError {
    if error.kind() != ErrorKind::Mismatch {
        return error;
    }
    project_nodes
        .unconnected
        .iter()
        .map(|node| &node.node.name)
        .find(|name| unknown == Some(name.as_str()))
        .map_or(error, |name| {
            mismatch(format!(
                "`{name}` has no network of its own; specify the node whose network it shares"
            ))
        })
}
