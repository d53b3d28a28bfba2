//! The states of a store in which an edit is refused. Performs no I/O.

use std::collections::BTreeSet;

use super::draft::NodePair;
use super::store::{Absence, RuleLayout, StoredNetwork, failures};
use super::{BaseChange, RuleEdit};
use crate::membership::{has_delays, has_network, is_replaying, network_members};
use crate::port::TestbedIdentity;
use crate::reconcile::Drift;
use crate::{ErrorKind, OperationError, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::RuleChange;

/// Fails if the edit cannot be made with the nodes that are present, whatever it selects.
pub(super) fn check_nodes(stored: &StoredNetwork, edit: &RuleEdit<'_>) -> Result<(), TestbedError> {
    if edit.refresh().is_some() {
        let statuses = stored.present.iter().map(|(_, status)| status);
        return refuse_replay(edit.identity, statuses);
    }

    // The rules need a place. A process that shares them keeps them while all containers are gone.
    let is_shared = matches!(stored.layout, RuleLayout::Shared(_));
    let has_agent = stored.agents().next().is_some();
    let is_obstacle = |absence: &Absence| {
        if has_agent {
            edit.is_atomic() && absence.is_running()
        } else {
            !(is_shared && absence.has_exited)
        }
    };
    let failures = failures(&edit.scope.nodes, &stored.absent, is_obstacle);
    if !failures.is_empty() {
        return Err(OperationError::Nodes(failures).into());
    }

    let is_clear = stored.agents().all(|(_, status)| !has_delays(status));
    let needs_delays =
        is_shared && stored.needs_lease && !edit.change_is(RuleChange::is_standalone);
    if has_agent && is_clear && needs_delays {
        let identity = edit.identity;
        return Err(format!(
            "{identity} has no delays to change; apply delays first: longhaul apply {} FILE",
            identity.option
        )
        .into());
    }
    Ok(())
}

/// Fails if a node plays a timeline, which a new matrix would end.
pub(crate) fn refuse_replay<'a>(
    identity: &TestbedIdentity,
    mut statuses: impl Iterator<Item = &'a NodeStatus>,
) -> Result<(), TestbedError> {
    let replay =
        statuses.find_map(|status| status.replay.as_ref().filter(|_| is_replaying(status)));
    let Some(replay) = replay else {
        return Ok(());
    };
    let message = format!(
        "{identity} plays the timeline `{}`; wait for its end, or end it with `longhaul clear {}`",
        OneLine(&replay.name),
        identity.option
    );
    Err(TestbedError::new(ErrorKind::Held, message))
}

/// Fails if a new rule for `paths` would hide lost delays, or would not take effect.
pub(super) fn check_addition(
    stored: &StoredNetwork,
    edit: &RuleEdit<'_>,
    paths: &BTreeSet<NodePair>,
) -> Result<(), TestbedError> {
    if !edit.is_atomic() || !matches!(edit.base, BaseChange::Keep) {
        return Ok(());
    }

    let nodes = &edit.scope.nodes;
    let expected = network_members(nodes, stored.present.iter().map(|(_, status)| status));
    let lacking: Vec<_> = stored
        .agents()
        .filter(|(_, status)| !has_network(status))
        .map(|(node, _)| &nodes[*node].name)
        .collect();
    let lost = lacking
        .iter()
        .find(|name| edit.expects_network || expected.contains(name));

    // Without a network, nothing gives the rule to a node that returns.
    let mut ends = paths.iter().copied().flat_map(<[_; 2]>::from);
    let down = ends.find(|node| stored.absent.get(node).is_some_and(|it| it.is_down));

    let message = match (lost, down) {
        (Some(name), _) => format!("{} `{name}` has {}", edit.identity.noun, Drift::NoDelays),
        (None, Some(node)) if !lacking.is_empty() => format!(
            "`{}` is down or unreachable, so its paths cannot be changed; name other paths",
            nodes[node].name
        ),
        (None, _) => return Ok(()),
    };
    Err(TestbedError::new(ErrorKind::Node, message))
}
