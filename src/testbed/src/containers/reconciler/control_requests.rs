//! Answers the calls of other commands, between the steps that follow the containers.

use std::time::{Duration, Instant, SystemTime};

use nix::unistd::Uid;

use super::{RETRY_DELAY, RETRY_TIMEOUT, Reconciler};
use crate::containers::compose_adapter::{identity, survey};
use crate::containers::control::{ChangeRequest, ControlReply, ControlRequest, ProjectDescription};
use crate::containers::project_nodes::ProjectNodes;
use crate::port::{MonitorEvent, RuleEdit, RuleEditOutcome, change_rules, mismatch};
use crate::{ErrorKind, Testbed, TestbedError};
use longhaul_network::intended::{ImpairmentFileErrorKind, LookupNode, Regions, RuleChange, Rules};

/// The lateness at which a job ends a temporary change itself. A timer dies with its container.
const TIMER_GRACE: Duration = Duration::from_secs(1);

impl Reconciler {
    /// Lets `user` call, and lets rules name `services` before they run.
    pub(in crate::containers) fn serve(&mut self, user: Option<Uid>, services: &[LookupNode]) {
        self.server.admit(user);
        self.layers.services = services.to_vec();
    }

    /// Starts with no changes, whichever an earlier command has left with the agents.
    pub(in crate::containers) fn discard_earlier_rules(&mut self) {
        self.layers.rules = Rules::for_table(&self.delays.table);
        self.layers.ignores_agents = true;
    }

    /// Performs any pending work. With `is_final`, forces a lookup and reports all remaining
    /// problems.
    pub(in crate::containers) fn step(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut events = self.follow_members(testbed, is_final)?;
        if self.connected.is_none() {
            return Ok(events);
        }
        if let Some(until) = self.layers.rules.next_expiry()
            && until.time() + TIMER_GRACE < SystemTime::now()
            && self.job.is_some()
            && !self.is_cleared
        {
            let call = ChangeRequest {
                change: RuleChange::Expire(until),
                regions: Vec::new(),
                services: Vec::new(),
            };
            self.change_current_members(&call, testbed, &mut events)?;
        }
        for (call, client) in self.server.pending() {
            let reply = match self.answer(call, testbed, &mut events) {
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
        call: ControlRequest,
        testbed: &mut Box<dyn Testbed>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<ControlReply, TestbedError> {
        match call {
            ControlRequest::Describe => self.describe(&**testbed).map(ControlReply::Description),
            ControlRequest::Rules => self.rules(&mut **testbed).map(ControlReply::Rules),
            ControlRequest::Evidence => Ok(ControlReply::Evidence(
                self.evidence(),
                self.rejections.list(),
            )),
            ControlRequest::Survey => {
                let mut survey = survey(
                    &self.project,
                    &self.roster().cloned().unwrap_or_default(),
                    true,
                )?;
                survey.rejections = self.rejections.list();
                Ok(ControlReply::Survey(survey))
            }
            ControlRequest::Reject(request) => self
                .reject(&request)
                .or_else(|_| {
                    // The request may name a container that has only just started.
                    self.reconcile(testbed, events)?;
                    self.reject(&request)
                })
                .map(ControlReply::Rejected),
            ControlRequest::Change(call) => {
                let changed = self.change_current_members(&call, testbed, events)?;
                Ok(ControlReply::Changed {
                    paths: changed
                        .paths
                        .iter()
                        .map(|path| (path.from, path.to))
                        .collect(),
                    nodes: changed.nodes,
                    rows: changed.rows,
                    rules: changed.rules,
                    operations: changed.operations,
                    backend_note: changed.backend_note,
                    pending: changed.pending,
                    notes: changed.notes,
                })
            }
            ControlRequest::Apply { table, place } => {
                self.delays.table = (*table).try_into().map_err(mismatch)?;
                self.delays.place = place;
                self.layers.rules.clear();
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
        self.layers
            .adopt(statuses.iter().flatten().map(|status| &status.row))?;
        Ok(self.layers.rules.clone())
    }

    fn describe(&self, testbed: &dyn Testbed) -> Result<ProjectDescription, TestbedError> {
        let roster = self.roster().cloned().unwrap_or_default();
        let count = testbed.nodes().len();
        let ways_from = |from| {
            let ways = (0..count).map(|to| [false, true].map(|ipv6| testbed.way(from, to, ipv6)));
            ways.collect()
        };
        Ok(ProjectDescription {
            inventory: roster.inventory(&self.project)?,
            nodes: testbed.nodes().to_vec(),
            members: roster.members(),
            machine: testbed.machine(),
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
            let before = self.roster().cloned();
            if self.reconcile(testbed, events).is_err() {
                std::thread::sleep(RETRY_DELAY);
            } else if self.roster() == before.as_ref() {
                return outcome;
            }
        }
    }

    fn change(
        &mut self,
        call: &ChangeRequest,
        testbed: &mut dyn Testbed,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let Some(connected) = self.connected.as_ref().filter(|_| !self.is_cleared) else {
            return Err(
                "another command has cleared the project's delays; apply them again"
                    .to_owned()
                    .into(),
            );
        };
        if !call.services.is_empty() {
            self.layers.services.clone_from(&call.services);
        }
        let mut scope = self.layers.scope(&connected.roster, &connected.nodes);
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
        let edit = RuleEdit {
            known: self.layers.rules.clone(),
            ..RuleEdit::new(&call.change, &regions, scope)
        };
        let mut changed = change_rules(testbed, &identity(&self.project), &edit)
            .map_err(|error| explain_sidecar(error, &connected.roster))?;
        if call.change.cuts() {
            changed.notes.extend(self.admission.left_out(&self.project));
        }
        self.layers.rules.clone_from(&changed.rules);
        self.admission
            .cut(connected, changed.rows.iter().map(|(_, after)| after))?;
        self.update_faults()?;
        Ok(changed)
    }
}

/// Replaces the error for an unknown name if that is the name of a container without a network.
fn explain_sidecar(error: TestbedError, roster: &ProjectNodes) -> TestbedError {
    let message = error.to_string();
    roster
        .unconnected
        .iter()
        .map(|resident| &resident.member.name)
        .find(|name| {
            message.contains(&ImpairmentFileErrorKind::UnknownNode(name.to_string()).to_string())
        })
        .map_or(error, |name| {
            mismatch(format!(
                "`{name}` has no network of its own; specify the node whose network it shares"
            ))
        })
}
