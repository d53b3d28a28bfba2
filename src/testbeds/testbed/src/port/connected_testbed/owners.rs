//! Keeps commands from replacing another's matrix on hosts.

use std::time::Duration;

use super::{ConnectedTestbed, NodeListing};
use crate::membership::{self, has_network};
use crate::{ErrorKind, TestbedError};
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_core::topology::{Node, NodeName};
use longhaul_shaping::Row;

impl ConnectedTestbed {
    /// Makes `owner` that of the rows which the hosts get next. These are `rows`, unless they change
    /// over time. Returns the owner of another matrix that they replace.
    ///
    /// Fails with [`ErrorKind::Held`] if a refresh keeps another matrix, or if `owner` is a refresh
    /// and the hosts have another's.
    pub fn take_over(
        &mut self,
        mut owner: MatrixOwner,
        rows: Option<&[Row]>,
    ) -> Result<Option<MatrixOwner>, TestbedError> {
        if !self.has_members() {
            return Ok(None);
        }

        let mut replaced = None;
        let mut unchanged_since = None;
        let mut job = None;
        for (node, status) in self.testbed.statuses()?.iter().enumerate() {
            let Some((status, earlier)) = status
                .as_ref()
                .ok()
                .and_then(|it| Some((it, membership::owner(it)?)))
            else {
                continue;
            };
            let known = status.membership();
            let old =
                known.map_or_default(|known| known.readdress(status.intent.base(), self.nodes()));
            if rows.is_some_and(|rows| is_same_matrix(&old, &rows[node], self.nodes())) {
                // Otherwise an equal matrix would open the way for any other.
                let is_moved_job = owner.is_refreshed && owner.has_same_operator(&earlier);
                if earlier.is_refreshed && !is_moved_job && !owner.has_source_of(&earlier) {
                    job = Some(earlier.clone());
                }
                unchanged_since =
                    unchanged_since.max(owner.has_source_of(&earlier).then_some(earlier.since));
            } else if let Some(conflict) = owner.conflict_with(&earlier, self.identity.option) {
                return Err(TestbedError::new(
                    ErrorKind::Held,
                    format!("{self}: {conflict}"),
                ));
            } else {
                replaced = Some(earlier);
            }
        }

        if let (Some(since), None) = (unchanged_since, &replaced) {
            owner.since = since;
        }
        if let Some(sessions) = self.testbed.sessions() {
            sessions.set_owner(job.unwrap_or(owner));
        }
        Ok(replaced)
    }

    /// Makes the hosts whose matrix has the source of `owner` keep it for `stay`. Returns their
    /// number.
    pub fn renew(&mut self, owner: &MatrixOwner, stay: Duration) -> Result<usize, TestbedError> {
        let mut own = Vec::new();
        for (node, status) in self.testbed.statuses()?.iter().enumerate() {
            let is_own = status
                .as_ref()
                .is_ok_and(|status| match membership::owner(status) {
                    Some(earlier) => owner.has_source_of(&earlier),
                    // The agents that were taken over from 0.8.0 know only that a refresh keeps them.
                    None => has_network(status) && status.intent.rules().refresh.is_some(),
                });
            own.extend(is_own.then_some(node));
        }
        self.testbed.keep_some_for(&own, stay)?;
        Ok(own.len())
    }
}

impl NodeListing {
    /// Returns the owners of the hosts' matrices, each with its hosts.
    pub fn owners(&self) -> Vec<(MatrixOwner, Vec<NodeName>)> {
        let mut owners: Vec<(MatrixOwner, Vec<NodeName>)> = Vec::new();
        for (node, status) in self.nodes.iter().zip(&self.statuses) {
            let Some(owner) = status.as_ref().ok().and_then(membership::owner) else {
                continue;
            };
            match owners.iter_mut().find(|(known, _)| *known == owner) {
                Some((_, names)) => names.push(node.name.clone()),
                None => owners.push((owner, vec![node.name.clone()])),
            }
        }
        owners
    }
}

/// Returns `true` if both rows impair the paths to `nodes` alike, and have no further paths.
fn is_same_matrix(old: &Row, new: &Row, nodes: &[Node]) -> bool {
    old.paths.len() == new.paths.len()
        && old.downlink.as_ref().map(|it| &it.link) == new.downlink.as_ref().map(|it| &it.link)
        && nodes
            .iter()
            .all(|node| describe(old, node) == describe(new, node))
}

/// Describes the path to `node` without its random streams, which depend on the order of the nodes.
fn describe(row: &Row, node: &Node) -> (String, Vec<String>) {
    let path = row.to_node(node);
    let ports = path
        .ports
        .iter()
        .map(|(service, own)| format!("{service} {own}"));
    (path.all.to_string(), ports.collect::<Vec<_>>())
}
