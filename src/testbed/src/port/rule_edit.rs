//! Changes the rules of a testbed, or the base beneath them.
//!
//! Every agent stores the rules with its row. A command locks the nodes, reads the newest copy, and
//! writes all rows anew, so concurrent commands lose no change, from whichever machine they run.

use std::collections::BTreeSet;
use std::time::SystemTime;

use super::delay_monitor::has_delays;
use super::{TestbedIdentity, mismatch, unreachable_nodes};
use crate::apply::{backend_note, restore_request, same_backend};
use crate::membership::is_replaying;
use crate::node_operations::failure_of;
use crate::reconcile::Drift;
use crate::{ErrorKind, NodeFailure, OperationError, Testbed, TestbedError};
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_network::intended::{
    NameScope, NetworkChanges, NetworkState, PathOverride, Regions, RuleChange, Rules,
};
use longhaul_shaping::{Row, Topology};

/// A change of the rules, with everything that its names refer to.
pub struct RuleEdit<'a> {
    pub change: &'a RuleChange,
    pub regions: &'a Regions,
    pub scope: NameScope,
    /// The rules so far, unless an agent has newer ones.
    pub known: Rules,
    /// Adapts the computed rows to the testbed. It cannot open a partition.
    pub finalizer: Option<RowFinalizer<'a>>,
}

/// The result of `Target::change`.
#[derive(Debug, Default)]
pub struct RuleEditOutcome {
    /// The nodes at the time of the change, to which `paths` and `rows` refer.
    pub nodes: Vec<Node>,
    /// All paths that the change selects, including those that it leaves as they were.
    pub paths: Vec<PathOverride>,
    /// Each node's impairments before and after the change.
    pub rows: Vec<(Row, Row)>,
    /// The rules after the change.
    pub rules: Rules,
    /// The end of a temporary change.
    pub end: Option<SystemTime>,
    pub operations: usize,
    /// Says why a node has left netem, or how netem deviates from the new impairments.
    pub backend_note: Option<String>,
    /// The paths of a partition that `paths` omits, as one of their ends does not run.
    pub pending: Vec<[NodeName; 2]>,
    /// Known ways across a partition, other than its paths. After `heal`, the cuts that remain.
    pub leaks: Vec<String>,
    /// Describes the nodes and the traffic that the change does not reach.
    pub notes: Vec<String>,
}

type RowFinalizer<'a> = &'a dyn Fn(&[Node], &mut [Row]);

type NodePair = (NodeIndex, NodeIndex);

impl<'a> RuleEdit<'a> {
    pub fn new(change: &'a RuleChange, regions: &'a Regions, scope: NameScope) -> Self {
        Self {
            change,
            regions,
            scope,
            known: Rules::default(),
            finalizer: None,
        }
    }

    /// Records the change in `rules`, and returns the new rows and the selected paths.
    pub fn on(
        &self,
        rules: &mut Rules,
        before: &[Row],
    ) -> Result<(Vec<Row>, Vec<NodePair>), TestbedError> {
        let Self {
            change,
            regions,
            scope,
            ..
        } = self;
        let has_lost_rules = rules.version() == 0 && before.iter().any(|row| row.applied.is_some());
        let (mut rows, paths) = if has_lost_rules {
            self.without_rules(before)?
        } else {
            let paths = rules
                .record(change, scope, regions, before)
                .map_err(mismatch)?;
            (rules.rows(scope, before), paths)
        };
        if let Some(finish) = self
            .finalizer
            .filter(|_| has_lost_rules || !rules.is_empty())
        {
            finish(&scope.nodes, &mut rows);
            for (from, to) in rules.cut_paths(scope) {
                rows[from].cut(&scope.nodes, (from, to), before[from].as_applied());
            }
            for (from, row) in rows.iter_mut().enumerate() {
                *row = std::mem::take(row).protecting(&scope.protected, from);
                if row.applied.is_none() {
                    *row = std::mem::take(row).remembering(before[from].as_applied(), &scope.nodes);
                }
            }
        }
        for (row, before) in rows.iter_mut().zip(before) {
            unreachable_nodes::keep_other_paths(row, before, &scope.nodes);
        }
        Ok((rows, paths))
    }

    /// Edits rows that an earlier version has changed or stored, and that therefore carry no rules.
    fn without_rules(&self, before: &[Row]) -> Result<(Vec<Row>, Vec<NodePair>), TestbedError> {
        let rule = match self.change {
            RuleChange::Set(rule) => rule,
            RuleChange::Heal(None) | RuleChange::Converge(_) | RuleChange::Expire(_) => {
                return Ok((before.to_vec(), Vec::new()));
            }
            RuleChange::Partition(_)
            | RuleChange::Reject(_)
            | RuleChange::Undo(_)
            | RuleChange::EndNetwork(_)
            | RuleChange::Heal(Some(_))
            | RuleChange::Profile { .. }
            | RuleChange::Several { .. }
            | RuleChange::Selected(..)
            | RuleChange::Tagged(..)
            | RuleChange::RemoveTagged(_) => {
                let message = "this testbed has changes that an older longhaul made with `set`; update the \
                     agents, and apply the delays again";
                return Err(TestbedError::new(ErrorKind::Unsupported, message));
            }
        };
        let set = rule
            .on_rows(&self.scope.nodes, before, self.regions)
            .map_err(mismatch)?
            .protecting(before, &self.scope.protected);
        let paths = set.paths.iter().map(|path| (path.from, path.to)).collect();
        Ok((set.rows, paths))
    }
}

impl RuleEditOutcome {
    /// Returns the links before and after the change, if there are any.
    pub fn topologies(&self) -> Option<[&Topology; 2]> {
        self.rows
            .iter()
            .find_map(|(before, now)| Some([before.topology.as_deref()?, now.topology.as_deref()?]))
    }

    /// Returns what the change has done to the network. `scope` is that of the testbed.
    pub fn changes(&self, scope: NameScope) -> NetworkChanges {
        // Members may have started or stopped since the testbed was connected.
        let scope = if scope.nodes == self.nodes {
            scope
        } else {
            NameScope::new(&self.nodes, &Regions::default())
        };
        let rows: (Vec<Row>, Vec<Row>) = self.rows.iter().cloned().unzip();
        let [before, after] = <[_; 2]>::from(rows)
            .map(|rows| NetworkState::from_rows(&scope, &rows).without_rule_list());
        NetworkChanges::between(&before, &after)
    }

    /// Returns the change that lets routes converge, and the time until it is due.
    pub(super) fn convergence(&self) -> Option<(Span, RuleChange)> {
        let links = self.rules.converging();
        let [_, topology] = self.topologies().filter(|_| !links.is_empty())?;
        Some((topology.convergence, RuleChange::Converge(links)))
    }

    /// Combines this change with the convergence of routes that followed it.
    pub(super) fn followed_by(self, mut later: Self) -> Self {
        if self.nodes != later.nodes {
            return later;
        }
        let paths = self.paths.iter().chain(&later.paths);
        let paths: BTreeSet<NodePair> = paths.map(|path| (path.from, path.to)).collect();
        for ((before, _), (first, _)) in later.rows.iter_mut().zip(self.rows) {
            *before = first;
        }
        later.paths.clear();
        later.operations += self.operations;
        later.backend_note = self.backend_note.or(later.backend_note);
        later.selecting(&Vec::from_iter(paths))
    }

    /// Lists `paths` with their impairments before and after the change.
    #[must_use]
    pub fn selecting(mut self, paths: &[NodePair]) -> Self {
        for &(from, to) in paths {
            let (before, now) = &self.rows[from];
            let base = before.as_applied();
            self.paths.push(PathOverride {
                from,
                to,
                before: before.current_intent(&self.nodes[to], Some(base)),
                now: now.current_intent(&self.nodes[to], Some(base)),
            });
        }
        self
    }
}

/// Records a change and applies the resulting rows. If one node fails, all are rolled back.
pub fn change_rules(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    edit: &RuleEdit<'_>,
) -> Result<RuleEditOutcome, TestbedError> {
    locked(testbed, |testbed, mut statuses| {
        let mut before = vec![Row::default(); testbed.nodes().len()];
        for (node, status) in &statuses {
            before[*node].clone_from(&status.row);
        }
        let earlier = edit.known.or_newer(&before).map_err(mismatch)?;
        if !earlier.is_standalone() && !edit.change.is_standalone() {
            require_delays(testbed, identity, &statuses)?;
        }
        let mut rules = earlier.clone();
        if edit.change.is_standalone() {
            rules.begin_at(SystemTime::now());
        }
        let (mut rows, mut paths) = edit.on(&mut rules, &before)?;
        for (node, status) in statuses
            .iter_mut()
            .filter(|(_, status)| is_replaying(status))
        {
            rows[*node].rules = Some(rules.for_replay(&edit.scope, *node).into());
            // A rollback must not end the replay either.
            status.row.rules = Some(earlier.for_replay(&edit.scope, *node).into());
        }
        let outcome = write(testbed, &statuses, &rows)?;
        let rows: Vec<(Row, Row)> = before.into_iter().zip(rows).collect();
        let backends = statuses
            .iter()
            .map(|(node, status)| (status.backend, &rows[*node]));
        let is_present = |node: &NodeIndex| {
            statuses
                .binary_search_by_key(node, |(known, _)| *known)
                .is_ok()
        };
        paths.retain(|(from, to)| is_present(from) && is_present(to));
        let outcome = RuleEditOutcome {
            end: None,
            leaks: Vec::new(),
            nodes: edit.scope.nodes.clone(),
            paths: Vec::new(),
            pending: unreachable_nodes::pending_paths(edit, earlier, is_present),
            notes: unreachable_nodes::notes(testbed),
            operations: outcome.iter().map(|outcome| outcome.operations).sum(),
            backend_note: backend_note(backends, &outcome),
            rows,
            rules,
        };
        Ok(outcome.selecting(&paths))
    })
}

/// Replaces the base of all rows, and keeps the rules on top of it.
pub(super) fn replace_base(
    testbed: &mut dyn Testbed,
    scope: &NameScope,
    base: &[Row],
) -> Result<(), TestbedError> {
    locked(testbed, |testbed, statuses| {
        let rules =
            Rules::newest(statuses.iter().map(|(_, status)| &status.row)).map_err(mismatch)?;
        write(testbed, &statuses, &rules.rows(scope, base)).map(drop)
    })
}

/// Returns `true` if a node takes no part in a change, as it gets the rules when it returns.
fn is_away(testbed: &dyn Testbed, node: NodeIndex) -> bool {
    testbed.has_exited(node)
}

/// Runs `work` with the statuses of the nodes that are not away, while the nodes are locked.
fn locked<T>(
    testbed: &mut dyn Testbed,
    work: impl FnOnce(&mut dyn Testbed, Vec<(NodeIndex, NodeStatus)>) -> Result<T, TestbedError>,
) -> Result<T, TestbedError> {
    testbed.reserve()?;
    let outcome = present(testbed).and_then(|statuses| work(testbed, statuses));
    testbed.release();
    outcome
}

fn present(testbed: &mut dyn Testbed) -> Result<Vec<(NodeIndex, NodeStatus)>, TestbedError> {
    let mut present = Vec::new();
    let mut failures = Vec::new();
    let statuses = testbed.statuses()?;
    // At least one agent must store the rules.
    let any_is_up =
        (0..statuses.len()).any(|node| testbed.has_agent(node) && statuses[node].is_ok());
    for (node, status) in statuses.into_iter().enumerate() {
        match status {
            _ if is_away(testbed, node) => {}
            Err(_) if any_is_up && testbed.is_down(node) => {}
            Ok(status) => present.push((node, status)),
            Err(why) => failures.push(NodeFailure::new(&testbed.nodes()[node], why)),
        }
    }
    if failures.is_empty() {
        Ok(present)
    } else {
        Err(OperationError::Nodes(failures).into())
    }
}

/// Fails if a node lacks delays that it should have, as a change would hide that.
fn require_delays(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    statuses: &[(NodeIndex, NodeStatus)],
) -> Result<(), TestbedError> {
    let (delayed, undelayed): (Vec<_>, Vec<_>) = statuses
        .iter()
        .filter(|(node, _)| testbed.has_agent(*node))
        .partition(|(_, status)| has_delays(status));
    match undelayed.first() {
        Some((node, _)) if !delayed.is_empty() => {
            let name = &testbed.nodes()[*node].name;
            let message = format!("{} `{name}` has {}", identity.noun, Drift::NoDelays);
            Err(TestbedError::new(ErrorKind::Node, message))
        }
        Some(_) if !testbed.keeps_delays() => Err(format!(
            "{identity} has no delays to change; apply delays first: longhaul apply {} FILE",
            identity.option
        )
        .into()),
        _ => Ok(()),
    }
}

/// Applies `rows` to the nodes of `previous`, and restores that state if one of them fails.
pub(crate) fn write(
    testbed: &mut dyn Testbed,
    previous: &[(NodeIndex, NodeStatus)],
    rows: &[Row],
) -> Result<Vec<ApplyOutcome>, TestbedError> {
    let requests = previous.iter().map(|(node, status)| {
        let row = rows[*node].clone();
        let backend = same_backend(status);
        (*node, Request::Apply { row, backend })
    });
    let applied = testbed.ask_some(requests.collect(), |response| match response {
        Response::Applied(applied) => Ok(applied),
        other => Err(other),
    });
    let Err(OperationError::Nodes(failures)) = applied else {
        return Ok(applied?);
    };
    let requests = previous
        .iter()
        .map(|(node, status)| (*node, restore_request(status)));
    let answers = testbed.ask(requests.collect())?.into_iter().zip(previous);
    let left = answers
        .filter(|(answer, _)| matches!(answer, Ok(Response::Failed(_)) | Err(_)))
        .map(|(answer, (node, _))| NodeFailure::new(&testbed.nodes()[*node], failure_of(answer)))
        .collect();
    Err(OperationError::NotApplied { failures, left }.into())
}
