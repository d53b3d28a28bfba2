//! Changes the rules of the hosts that a command names, and leaves their other rules as they are.

use std::collections::{BTreeMap, BTreeSet};

use super::membership::{MemberRole, has_network, list, network_members, unnamed_holders};
use crate::apply::{backend_note, same_backend};
use crate::node_operations::failure_of;
use crate::port::rule_edit;
use crate::port::{RuleEdit, RuleEditOutcome, mismatch};
use crate::reconcile::{Drift, Observation, ObservedNode};
use crate::{ErrorKind, NodeFailure, OperationError, Testbed, TestbedError};
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::Expiry;
use longhaul_network::intended::{NameScope, RuleChange, RuleError, Rules};
use longhaul_shaping::Row;

type NodePair = (NodeIndex, NodeIndex);
/// The hosts that miss a change, each with the reason.
type AbsentHosts = BTreeMap<NodeIndex, String>;

/// A host that takes part in a change.
struct Host<'a> {
    observed: &'a ObservedNode,
    /// The named hosts, followed by the other members that this one knows.
    scope: NameScope,
    /// The rules that the host should have, at first without the change.
    after: Rules,
}

impl<'a> Host<'a> {
    fn all(observation: &'a Observation, named: &NameScope) -> Vec<Self> {
        let hosts = observation.nodes.iter().map(|observed| Self {
            observed,
            scope: observed.scope(named),
            after: observation.desired_rules(observed),
        });
        hosts.collect()
    }

    /// Returns the status that a rollback restores.
    fn rollback(&self) -> NodeStatus {
        let ObservedNode {
            node,
            status,
            rules,
            ..
        } = self.observed;
        let mut row = self.observed.readdressed(&self.scope.nodes);
        if crate::membership::is_replaying(status) {
            row.rules = Some(rules.for_replay(&self.scope, *node).into());
        }
        NodeStatus {
            row,
            ..status.clone()
        }
    }
}

/// Makes a change on all hosts or none. One that only removes rules goes as far as it can.
pub fn change(
    testbed: &mut dyn Testbed,
    edit: &RuleEdit<'_>,
    expects_network: bool,
) -> Result<RuleEditOutcome, TestbedError> {
    testbed.reserve()?;
    let outcome = change_locked(testbed, edit, expects_network);
    testbed.release();
    outcome
}

fn change_locked(
    testbed: &mut dyn Testbed,
    edit: &RuleEdit<'_>,
    expects_network: bool,
) -> Result<RuleEditOutcome, TestbedError> {
    let now = Expiry(testbed.now_ns() / 1_000_000);
    let (statuses, mut absent) = read_hosts(testbed, edit)?;
    let observation = Observation::new(edit.scope.clone(), statuses, now).map_err(mismatch)?;
    let mut hosts = Host::all(&observation, &edit.scope);

    let nodes = &edit.scope.nodes;
    let mut before = vec![Row::default(); nodes.len()];
    for host in &hosts {
        before[host.observed.node].clone_from(&host.observed.status.row);
    }
    let RecordedChange { paths, unknown } = record(testbed, &mut hosts, edit, &before)?;
    let unreachable = unreachable_names(testbed, &absent);
    if let Some(error) = unknown.as_ref().filter(|_| unreachable.is_empty()) {
        return Err(mismatch(error));
    }
    let mut rows = before.clone();
    if edit.change.only_removes() {
        hosts.retain(|host| {
            host.observed.status.backend.is_some() || host.observed.status.replay.is_some()
        });
    } else {
        check_addition(testbed, &hosts, &paths, expects_network)?;
    }
    let is_heal = matches!(edit.change, RuleChange::Heal(_));
    let mut unhealed = BTreeSet::new();
    if is_heal {
        unhealed = note_unhealed(nodes, &mut hosts, &unreachable);
    }
    if unknown.is_some() {
        unhealed.extend(unreachable.iter().cloned());
    }
    let mut previous = Vec::new();
    for host in &hosts {
        rows[host.observed.node] = host.observed.desired_row(&host.after, &edit.scope);
        previous.push((host.observed.node, host.rollback()));
    }
    let applied = if edit.change.only_removes() {
        write_where_possible(testbed, &mut previous, &rows, &mut absent)?
    } else {
        rule_edit::write(testbed, &previous, &rows)?
    };
    let failures = failures(testbed, &absent);
    if is_heal {
        // These hosts were lost between the reading and the writing of their rules.
        unhealed.extend(&unreachable_names(testbed, &absent) - &unreachable);
        unhealed.extend(failures.into_iter().map(|failure| failure.node));
    } else if !failures.is_empty() {
        return Err(TestbedError::from(OperationError::Nodes(failures))
            .with_advice("the other hosts have the change"));
    }
    for node in absent.keys() {
        rows[*node].clone_from(&before[*node]);
    }
    let (paths, pending): (Vec<NodePair>, Vec<NodePair>) = paths
        .into_iter()
        .partition(|(from, to)| !absent.contains_key(from) && !absent.contains_key(to));
    let rules = Rules::newest(&rows).map_err(mismatch)?;
    let rows: Vec<(Row, Row)> = before.into_iter().zip(rows).collect();
    let backends = previous
        .iter()
        .map(|(node, status)| (status.backend, &rows[*node]));
    let mut outcome = RuleEditOutcome {
        nodes: nodes.clone(),
        operations: applied.iter().map(|applied| applied.operations).sum(),
        backend_note: backend_note(backends, &applied),
        notes: notes(testbed, edit, &hosts, &absent),
        leaks: Vec::from_iter(describe_unhealed(&unhealed, &hosts)),
        rows,
        rules,
        ..RuleEditOutcome::default()
    };
    if edit.change.cuts() {
        outcome.pending = pending
            .into_iter()
            .map(|(from, to)| [from, to].map(|node| nodes[node].name.clone()))
            .collect();
        outcome.notes.extend(
            testbed
                .layout()
                .into_iter()
                .flat_map(|layout| layout.open_ways(&paths)),
        );
    }
    outcome.leaks.splice(
        ..0,
        unknown.map(|error| format!("on the reachable hosts, {error}")),
    );
    Ok(outcome.selecting(&paths))
}

/// Returns the `absent` hosts that may come back with their rules, unlike a stopped container.
fn unreachable_names(testbed: &dyn Testbed, absent: &AbsentHosts) -> BTreeSet<NodeName> {
    absent
        .keys()
        .filter(|node| testbed.may_return(**node))
        .map(|node| testbed.nodes()[*node].name.clone())
        .collect()
}

/// Returns the `absent` hosts that are running.
fn failures(testbed: &dyn Testbed, absent: &AbsentHosts) -> Vec<NodeFailure> {
    absent
        .iter()
        .filter(|(node, _)| !testbed.is_down(**node) && !testbed.has_exited(**node))
        .map(|(node, why)| NodeFailure::new(&testbed.nodes()[*node], why.as_str()))
        .collect()
}

fn describe_unhealed(names: &BTreeSet<NodeName>, hosts: &[Host<'_>]) -> Option<String> {
    let statuses: Vec<&NodeStatus> = hosts.iter().map(|host| &host.observed.status).collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} may still hold a partition; repeat this command when they are in the list and reachable",
            list(names, &statuses)
        )
    })
}

/// Returns the hosts that answer, and the reason for each that does not.
fn read_hosts(
    testbed: &mut dyn Testbed,
    edit: &RuleEdit<'_>,
) -> Result<(Vec<(NodeIndex, NodeStatus)>, AbsentHosts), TestbedError> {
    let mut hosts = Vec::new();
    let mut absent = BTreeMap::new();
    for (node, status) in testbed.statuses()?.into_iter().enumerate() {
        match status {
            _ if testbed.has_exited(node) => drop(absent.insert(node, "it has exited".to_owned())),
            Err(why) => drop(absent.insert(node, why)),
            Ok(status) => hosts.push((node, status)),
        }
    }
    let failures = if !hosts.iter().any(|(node, _)| testbed.has_agent(*node)) {
        absent
            .iter()
            .map(|(node, why)| NodeFailure::new(&testbed.nodes()[*node], why.as_str()))
            .collect()
    } else if edit.change.only_removes() {
        Vec::new()
    } else {
        failures(testbed, &absent)
    };
    if failures.is_empty() {
        Ok((hosts, absent))
    } else {
        Err(OperationError::Nodes(failures).into())
    }
}

struct RecordedChange {
    /// The paths that the change selects.
    paths: BTreeSet<NodePair>,
    /// Set if the change heals a partition that none of the hosts has.
    unknown: Option<RuleError>,
}

/// Records the change in the rules of each host.
fn record(
    testbed: &dyn Testbed,
    hosts: &mut [Host<'_>],
    edit: &RuleEdit<'_>,
    base: &[Row],
) -> Result<RecordedChange, TestbedError> {
    let number = hosts
        .iter()
        .map(|host| host.observed.rules.last_change() + 1)
        .fold(testbed.now_ns() / 1_000_000, u64::max);
    let present: BTreeMap<_, _> = hosts
        .iter()
        .map(|host| {
            (
                &edit.scope.nodes[host.observed.node].name,
                &host.observed.rules,
            )
        })
        .collect();
    // A holder may remember changes that only a host which has rebooted since had seen.
    let any_lacks_network = hosts
        .iter()
        .any(|host| testbed.has_agent(host.observed.node) && !has_network(&host.observed.status));

    let mut paths = BTreeSet::new();
    let mut unknown = Vec::new();
    // The distinct copies so far, each with a host that has recorded the change in it.
    let mut recorded: Vec<(Rules, usize)> = Vec::new();
    for index in 0..hosts.len() {
        let host = &hosts[index];
        let name = &edit.scope.nodes[host.observed.node].name;
        let are_all_present = host
            .scope
            .nodes
            .iter()
            .all(|peer| present.contains_key(&peer.name))
            && !(any_lacks_network && has_network(&host.observed.status));
        let mut rules = host.after.clone();
        rules.begin_change(name, &edit.scope, &present, are_all_present, number);
        let selected =
            if let Some((_, peer)) = recorded.iter().find(|(known, _)| known.is_alike(&rules)) {
                rules
                    .repeat_change(&hosts[*peer].after)
                    .map(|()| Vec::new())
            } else {
                let before = rules.clone();
                rules
                    .record(edit.change, &edit.scope, edit.regions, base)
                    .inspect(|_| recorded.push((before, index)))
            };
        match selected {
            Ok(selected) => paths.extend(selected),
            Err(error @ RuleError::NoSuchPartition(..)) => {
                // The host may have missed an earlier `heal`, and have caught up just now.
                if rules.partitions().eq(host.observed.rules.partitions()) {
                    unknown.push(error);
                }
            }
            Err(error) => return Err(mismatch(error)),
        }
        rules.set_standalone(!has_network(&host.observed.status));
        hosts[index].after = rules;
    }
    let is_unknown = unknown.len() == hosts.len();
    Ok(RecordedChange {
        paths,
        unknown: unknown.pop().filter(|_| is_unknown),
    })
}

/// Fails if a new rule would hide lost delays, or would not take effect.
fn check_addition(
    testbed: &dyn Testbed,
    hosts: &[Host<'_>],
    paths: &BTreeSet<NodePair>,
    expects_network: bool,
) -> Result<(), TestbedError> {
    let nodes = testbed.nodes();
    let expected = network_members(nodes, hosts.iter().map(|host| &host.observed.status));
    let lacking: Vec<&NodeName> = hosts
        .iter()
        .filter(|host| testbed.has_agent(host.observed.node) && !has_network(&host.observed.status))
        .map(|host| &nodes[host.observed.node].name)
        .collect();
    let mut ends = paths.iter().copied().flat_map(<[_; 2]>::from);
    let message = if let Some(name) = lacking
        .iter()
        .find(|name| expects_network || expected.contains(name))
    {
        format!("host `{name}` has {}", Drift::NoDelays)
    } else if let Some(node) = ends.find(|node| !lacking.is_empty() && testbed.is_down(*node)) {
        format!(
            "`{}` is down or unreachable, so its paths cannot be changed; name other paths",
            nodes[node].name
        )
    } else {
        return Ok(());
    };
    Err(TestbedError::new(ErrorKind::Node, message))
}

/// Applies `rows` to the `hosts`, and moves those that fail to `failed`.
fn write_where_possible(
    testbed: &mut dyn Testbed,
    hosts: &mut Vec<(NodeIndex, NodeStatus)>,
    rows: &[Row],
    failed: &mut AbsentHosts,
) -> Result<Vec<ApplyOutcome>, TestbedError> {
    let requests = hosts.iter().map(|(node, status)| {
        (
            *node,
            Request::Apply {
                row: rows[*node].clone(),
                backend: same_backend(status),
            },
        )
    });
    let mut applied = Vec::new();
    for ((node, _), answer) in hosts.iter().zip(testbed.ask(requests.collect())?) {
        match answer {
            Ok(Response::Applied(outcome)) => applied.push(outcome),
            other => drop(failed.insert(*node, failure_of(other).message)),
        }
    }
    hosts.retain(|(node, _)| !failed.contains_key(node));
    Ok(applied)
}

/// Describes the members that the change has not reached.
fn notes(
    testbed: &dyn Testbed,
    edit: &RuleEdit<'_>,
    hosts: &[Host<'_>],
    absent: &AbsentHosts,
) -> Vec<String> {
    let mut notes: Vec<String> = absent
        .iter()
        .map(|(node, why)| {
            let name = &edit.scope.nodes[*node].name;
            let state = if testbed.is_down(*node) {
                "is down or unreachable".to_owned()
            } else {
                format!("has failed ({why})")
            };
            let rest = if edit.change.only_removes() && testbed.may_return(*node) {
                ", and may still hold earlier ones"
            } else {
                ""
            };
            format!("`{name}` {state}, so it did not receive this change{rest}")
        })
        .collect();
    let statuses: Vec<&NodeStatus> = hosts.iter().map(|host| &host.observed.status).collect();
    let others = unnamed_holders(&edit.scope, &statuses);
    if !others.is_empty() {
        notes.push(format!(
            "further members keep what they have, as they were not named: {}",
            list(&others, &statuses)
        ));
    }
    notes
}

/// Returns the senders of healed paths that miss the change. The `hosts` remember them, so that a
/// second `heal` does not succeed without them.
fn note_unhealed(
    nodes: &[Node],
    hosts: &mut [Host<'_>],
    unreachable: &BTreeSet<NodeName>,
) -> BTreeSet<NodeName> {
    let known = hosts
        .iter()
        .filter_map(|host| host.observed.membership.as_ref())
        .flat_map(|known| &known.members);
    let mut names: BTreeSet<NodeName> = known
        .filter(|member| member.role == MemberRole::Former)
        .map(|member| member.node.name.clone())
        .collect();
    // Without a network, an earlier `heal` may have left these hosts nothing to remember with.
    if hosts.iter().all(|host| {
        !has_network(&host.observed.status) && host.observed.rules.partitions().next().is_none()
    }) {
        names.extend(unreachable.iter().cloned());
    }
    let mut missed = BTreeSet::new();
    for alike in
        hosts.chunk_by(|a, b| a.observed.rules.is_alike(&b.observed.rules) && a.scope == b.scope)
    {
        let Host {
            observed,
            after,
            scope,
        } = &alike[0];
        for (from, _) in after.healed_paths(&observed.rules, scope) {
            let name = &scope.nodes[from].name;
            if from >= nodes.len() || unreachable.contains(name) {
                missed.insert(name.clone());
            }
        }
    }
    for host in hosts {
        names.extend(host.after.note_unhealed(&missed));
    }
    names.retain(|name| unreachable.contains(name) || nodes.iter().all(|node| node.name != *name));
    names
}
