//! [`Draft`]: the rules and intents that an edit leads to. Performs no I/O.

use std::collections::BTreeSet;

use super::host_rules::{self, RecordedChange};
use super::store::{Absence, NetworkUpdate, RuleLayout, StoredNetwork, WriteReport, failures};
use super::{BaseChange, MatrixRefresh, RuleEdit, RuleEditOutcome, missed_nodes, preconditions};
use crate::apply::{backend_note, earlier_settings, restorable, same_backend};
use crate::membership::{has_delays, has_network, is_replaying};
use crate::port::mismatch;
use crate::reconcile::{Observation, ObservedNode};
use crate::{OperationError, TestbedError};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::{Expiry, RuleChange, Rules};
use longhaul_shaping::{PathImpairments, Row};

pub(super) type NodePair = (NodeIndex, NodeIndex);

/// The rules of the nodes that are present.
#[derive(Clone)]
enum RuleCopies {
    Shared(Box<Rules>),
    /// One copy for each node of the observation.
    PerHost(Vec<Rules>),
}

impl RuleCopies {
    /// Returns the rules of the node at this position in the observation.
    fn get(&self, position: usize) -> &Rules {
        match self {
            Self::Shared(rules) => rules,
            Self::PerHost(copies) => &copies[position],
        }
    }

    fn all_mut(&mut self) -> &mut [Rules] {
        match self {
            Self::Shared(rules) => std::slice::from_mut(rules),
            Self::PerHost(copies) => copies,
        }
    }

    fn shared(&self) -> Option<&Rules> {
        match self {
            Self::Shared(rules) => Some(rules),
            Self::PerHost(_) => None,
        }
    }
}

pub(super) struct Draft<'a> {
    edit: &'a RuleEdit<'a>,
    stored: StoredNetwork,
    observation: Observation,
    /// The rules that the nodes should have without the edit, and with it.
    earlier: RuleCopies,
    rules: RuleCopies,
    /// The intent of each node of the scope before the edit, and after it.
    before: Vec<NodeIntent>,
    after: Vec<NodeIntent>,
    recorded: RecordedChange,
    /// The nodes that may keep a partition which the edit heals.
    unhealed: BTreeSet<NodeName>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(stored: StoredNetwork, edit: &'a RuleEdit<'a>) -> Result<Self, TestbedError> {
        preconditions::check_nodes(&stored, edit)?;
        let mut draft = Self::unchanged(stored, edit);
        let base = draft.base();

        draft.record(&base)?;
        preconditions::check_addition(&draft.stored, edit, &draft.recorded.paths)?;

        draft.evaluate(base);
        draft.finalize();
        Ok(draft)
    }

    /// Finds the rules that are in force.
    fn unchanged(stored: StoredNetwork, edit: &'a RuleEdit<'a>) -> Self {
        let scope = &edit.scope;
        let statuses = stored.present.iter().cloned();
        let observation = Observation::new(scope.clone(), statuses, stored.now);
        let mut before = vec![NodeIntent::default(); scope.nodes.len()];
        for (node, status) in &stored.present {
            before[*node].clone_from(&status.intent);
        }

        let rules = match &stored.layout {
            RuleLayout::Shared(known) => {
                let mut rules = known.or_newer(before.iter().map(NodeIntent::rules));
                // Agents end rules without updating the copies that are kept elsewhere.
                if rules.next_expiry().is_some_and(|end| end <= stored.now) {
                    rules.expire(stored.now, None);
                    for observed in &observation.nodes {
                        before[observed.node] = observed.intent_with(&rules, scope);
                    }
                }
                RuleCopies::Shared(Box::new(rules))
            }
            // Only the agents know the ends, which may refer to the clocks of several operators.
            RuleLayout::PerHost => {
                let hosts = observation.nodes.iter();
                RuleCopies::PerHost(hosts.map(|host| observation.desired_rules(host)).collect())
            }
        };

        Self {
            edit,
            stored,
            observation,
            earlier: rules.clone(),
            rules,
            after: before.clone(),
            before,
            recorded: RecordedChange::default(),
            unhealed: BTreeSet::new(),
        }
    }

    /// Returns the rows that the rules apply to, with the current addresses of all nodes.
    fn base(&self) -> Vec<Row> {
        match self.edit.base {
            BaseChange::Replace(rows) => rows.to_vec(),
            BaseChange::Refresh(matrix) => self.without_new_absent_nodes(matrix),
            BaseChange::Keep => self.readdressed(),
        }
    }

    fn readdressed(&self) -> Vec<Row> {
        let mut rows = vec![Row::default(); self.before.len()];
        for observed in &self.observation.nodes {
            rows[observed.node] = observed.base(&self.edit.scope);
        }
        rows
    }

    /// Leaves out the paths to absent nodes that no peer delays yet, so that their own latency can
    /// be measured when they come.
    fn without_new_absent_nodes(&self, matrix: &MatrixRefresh) -> Vec<Row> {
        let nodes = &self.edit.scope.nodes;
        let unimpaired = PathImpairments::default();
        let before = self.readdressed();
        let mut rows = matrix.rows.clone();
        for &to in self.stored.absent.keys() {
            let mut senders = before.iter();
            if senders.all(|row| row.to_node(&nodes[to]) == unimpaired) {
                for (from, row) in rows.iter_mut().enumerate() {
                    row.set_to_node(nodes, (from, to), &unimpaired);
                }
            }
        }

        for row in &mut rows {
            row.paths.retain(|path| !path.selectors.is_empty());
        }
        rows
    }

    /// Records the edit in the rules.
    fn record(&mut self, base: &[Row]) -> Result<(), TestbedError> {
        let edit = self.edit;
        let stored = &self.stored;
        let observation = &self.observation;
        if let Some(matrix) = edit.refresh() {
            if let RuleCopies::PerHost(copies) = &mut self.rules {
                host_rules::admit_newcomers(observation, copies);
                host_rules::restore(stored, observation, copies);
                host_rules::stamp(copies, &edit.scope.nodes, base, stored.now);
            }
            let stay = matrix.stay.filter(|_| !stored.needs_lease);
            let end = stay.map(|stay| Expiry::at(stored.now.time() + stay));
            for rules in self.rules.all_mut() {
                rules.adopt_file(&matrix.definitions, end);
            }
        }

        let Some((change, regions)) = edit.change else {
            return Ok(());
        };
        match &mut self.rules {
            RuleCopies::Shared(rules) => {
                rules.begin_at(stored.now);
                let paths = rules.record(change, &edit.scope, regions, base);
                self.recorded.paths.extend(paths.map_err(mismatch)?);
            }
            RuleCopies::PerHost(copies) => {
                self.recorded =
                    host_rules::record(stored, observation, copies, (change, regions), base)?;
                let unreachable = missed_nodes::unreachable(&edit.scope.nodes, &stored.absent);
                if edit.is_heal() {
                    let mut hosts: Vec<_> = observation.nodes.iter().zip(copies).collect();
                    hosts.retain(|(host, _)| has_delays(&host.status));
                    self.unhealed =
                        host_rules::note_unhealed(&edit.scope, &mut hosts, &unreachable);
                }

                // An unreachable host may have the partition that the others do not know.
                match &self.recorded.unknown {
                    Some(error) if unreachable.is_empty() => return Err(mismatch(error)),
                    Some(_) => self.unhealed.extend(unreachable),
                    None => {}
                }
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, mut base: Vec<Row>) {
        let named = &self.edit.scope;
        for (position, observed) in self.observation.nodes.iter().enumerate() {
            let rules = self.rules.get(position);
            self.after[observed.node] = if matches!(self.edit.base, BaseChange::Keep) {
                observed.intent_with(rules, named)
            } else {
                let base = std::mem::take(&mut base[observed.node]);
                observed.intent_on(base, rules, &observed.scope(named))
            };
        }
    }

    /// Adds what the testbed needs beyond the rules.
    fn finalize(&mut self) {
        let scope = &self.edit.scope;
        let rules = self.rules.shared().filter(|rules| !rules.is_empty());
        let (Some(finalizer), Some(rules)) = (self.edit.finalizer, rules) else {
            return;
        };

        let mut rows: Vec<Row> = self.after.iter().map(|it| it.row().clone()).collect();
        finalizer(&scope.nodes, &mut rows);
        for (from, to) in rules.cut_paths(scope) {
            rows[from].cut(&scope.nodes, (from, to), self.after[from].base());
        }
        for (from, (intent, mut row)) in self.after.iter_mut().zip(rows).enumerate() {
            // A node that is down may have no known address.
            row.paths.retain(|path| !path.selectors.is_empty());
            intent.set_row(row.protecting(&scope.protected, from));
        }
    }

    /// Returns the nodes to write, each with its position in the observation. A removal does not
    /// start the backend of a node that has nothing.
    fn targets(&self) -> impl Iterator<Item = (usize, &ObservedNode)> {
        let needs_all = self.edit.is_atomic() || !matches!(self.edit.base, BaseChange::Keep);
        let nodes = self.observation.nodes.iter().enumerate();
        nodes.filter(move |(_, observed)| needs_all || has_delays(&observed.status))
    }

    pub(super) fn update(&self) -> NetworkUpdate<'_> {
        let matrix = self.edit.refresh();
        let nodes = self.targets().map(|(_, ObservedNode { node, status })| {
            let backend = matrix.map_or_else(|| same_backend(status), |it| it.backends[*node]);
            (*node, Some((self.after[*node].clone(), backend)))
        });
        NetworkUpdate {
            nodes: nodes.collect(),
            rules: self.rules.shared(),
            stay: matrix.and_then(|matrix| matrix.stay.filter(|_| self.stored.needs_lease)),
        }
    }

    /// Returns the update that undoes [`update`](Self::update).
    pub(super) fn rollback(&self) -> NetworkUpdate<'_> {
        let nodes = self.targets().map(|(position, observed)| {
            let named = &self.edit.scope;
            let status = &observed.status;
            let has_moved_peers = observed.has_old_address_of(&named.nodes);
            // A rollback must not end a replay either.
            let mut intent = if is_replaying(status) {
                observed.intent_with(self.earlier.get(position), named)
            } else if has_moved_peers {
                observed.intent_with(observed.rules(), named)
            } else {
                status.intent.clone()
            };
            if !has_moved_peers {
                intent.host = earlier_settings(status);
            }
            (observed.node, restorable(intent, status))
        });
        NetworkUpdate {
            nodes: nodes.collect(),
            rules: self.earlier.shared(),
            stay: None,
        }
    }

    /// Describes the edit after the store has taken what it could.
    pub(super) fn into_outcome(
        mut self,
        written: WriteReport,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let edit = self.edit;
        let nodes = &edit.scope.nodes;
        let mut absent = std::mem::take(&mut self.stored.absent);
        if edit.is_heal() {
            let lost = missed_nodes::unreachable(nodes, &written.failed);
            self.unhealed.extend(lost);
        }
        absent.extend(written.failed);

        let failed = failures(nodes, &absent, Absence::is_running);
        if edit.is_heal() {
            let names = failed.into_iter().map(|failure| failure.node);
            self.unhealed.extend(names);
        } else if edit.refresh().is_none() && !failed.is_empty() {
            let advice = format!("the other {}s have the change", edit.identity.noun);
            return Err(TestbedError::from(OperationError::Nodes(failed)).with_advice(&advice));
        }

        let mut outcome = self.describe_missed(&absent);
        let changed: BTreeSet<NodeIndex> = self.targets().map(|(_, it)| it.node).collect();
        for (node, intent) in self.after.iter_mut().enumerate() {
            if absent.contains_key(&node) || !changed.contains(&node) {
                intent.clone_from(&self.before[node]);
            }
        }
        outcome.rules = match self.rules {
            RuleCopies::Shared(rules) => *rules,
            RuleCopies::PerHost(_) => Rules::newest(self.after.iter().map(NodeIntent::rules)),
        };
        let leaks = written.applied.iter().filter_map(|(node, applied)| {
            Some(format!(
                "on `{}`, {}",
                nodes[*node].name,
                applied.leak.as_ref()?
            ))
        });
        outcome
            .leaks
            .extend(leaks.filter(|_| edit.change_is(RuleChange::cuts)));
        outcome.intents = self.before.into_iter().zip(self.after).collect();
        outcome.operations = written.operations;
        outcome.backend_note =
            backend_note(self.stored.present.iter().filter_map(|(node, status)| {
                Some((
                    status.backend,
                    &outcome.intents[*node],
                    written.applied.get(node)?,
                ))
            }));

        outcome.report_kept_rules(edit, &self.recorded.paths);
        let mut paths = Vec::from_iter(self.recorded.paths);
        paths.retain(|(from, to)| !absent.contains_key(from) && !absent.contains_key(to));
        Ok(outcome.selecting(&paths))
    }

    /// Returns the part of the outcome that concerns the nodes which the edit has missed, or found
    /// in another state than they should have.
    fn describe_missed(&self, absent: &super::AbsentNodes) -> RuleEditOutcome {
        let edit = self.edit;
        let name = |node: &NodeIndex| edit.scope.nodes[*node].name.clone();
        let statuses: Vec<&NodeStatus> = self.targets().map(|(_, it)| &it.status).collect();

        let mut notes = Vec::new();
        if edit.refresh().is_none() {
            notes = missed_nodes::absence_notes(edit, absent);
        }
        if let RuleCopies::PerHost(copies) = &self.rules {
            notes.extend(missed_nodes::unnamed_note(edit, &statuses));
            if edit.refresh().is_some() {
                notes.extend(host_rules::refresh_notes(&self.observation, copies));
            }
        }

        let unknown = self.recorded.unknown.iter();
        let leaks = unknown
            .map(|error| format!("on the reachable hosts, {error}"))
            .chain(missed_nodes::describe_unhealed(&self.unhealed, &statuses))
            .chain(missed_nodes::describe_uncleared(
                &self.recorded.uncleared,
                &statuses,
            ));
        let pending = match edit.change {
            Some(_) => missed_nodes::pending_paths(edit, self.earlier.get(0), absent),
            None => Vec::new(),
        };
        let undelayed = self
            .stored
            .agents()
            .filter(|(_, status)| !has_network(status));
        RuleEditOutcome {
            nodes: edit.scope.nodes.clone(),
            notes,
            leaks: leaks.collect(),
            pending,
            missed: absent
                .iter()
                .map(|(node, absence)| (name(node), absence.failure.message.clone()))
                .collect(),
            undelayed: undelayed.map(|(node, _)| name(node)).collect(),
            readdressed: self.observation.newly_moved(),
            ..RuleEditOutcome::default()
        }
    }
}
