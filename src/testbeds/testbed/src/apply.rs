//! Applies impairments to a testbed atomically: if one node fails, all nodes are rolled back.

use super::node_operations::{NodeFailure, OperationError};
use super::{Testbed, TestbedError};
use longhaul_agent::host_protocol::HostSettings;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_matrix::DelayMatrix;
use longhaul_shaping::{Backend, BackendChoice, Impairment, NetemDeviation, Row};

impl dyn Testbed + '_ {
    /// Applies every row of `matrix`, as `apply` does.
    pub fn apply_matrix(
        &mut self,
        matrix: &DelayMatrix,
        backends: &[BackendChoice],
    ) -> Result<Vec<ApplyOutcome>, OperationError> {
        let nodes = self.nodes();
        self.check_size(matrix.len())?;
        let rows: Vec<Row> = (0..nodes.len())
            .map(|from| {
                Row::from_paths(nodes, from, |to| Impairment::delay(matrix.delay(from, to)))
            })
            .collect();
        self.apply(rows, backends)
    }

    /// Applies each node's outgoing impairments (its row) with that node's choice of backend,
    /// replacing all earlier ones. If one node fails, all nodes are rolled back.
    pub fn apply(
        &mut self,
        rows: Vec<impl Into<NodeIntent>>,
        backends: &[BackendChoice],
    ) -> Result<Vec<ApplyOutcome>, OperationError> {
        self.replace(rows, backends).map(|(_, applied)| applied)
    }

    /// Like `apply`, but also returns the previous status of each node.
    pub(crate) fn replace(
        &mut self,
        rows: Vec<impl Into<NodeIntent>>,
        backends: &[BackendChoice],
    ) -> Result<(Vec<NodeStatus>, Vec<ApplyOutcome>), OperationError> {
        self.check_size(rows.len())?;
        // Hold the lock until everything is applied or rolled back.
        self.reserve()?;
        let replaced = self.status().and_then(|previous| {
            let outcome = self.apply_reserved(rows, backends, &previous)?;
            Ok((previous, outcome))
        });
        self.release();
        replaced
    }

    /// Fails unless the matrix size `matrix` matches the number of nodes.
    pub fn check_size(&self, matrix: usize) -> Result<(), OperationError> {
        let testbed = self.nodes().len();
        if matrix == testbed {
            Ok(())
        } else {
            Err(OperationError::OtherSize { matrix, testbed })
        }
    }

    fn apply_reserved(
        &mut self,
        rows: Vec<impl Into<NodeIntent>>,
        backends: &[BackendChoice],
        previous: &[NodeStatus],
    ) -> Result<Vec<ApplyOutcome>, OperationError> {
        let requests = rows
            .into_iter()
            .enumerate()
            .map(|(from, row)| {
                let backend = backends.get(from).copied().unwrap_or_default();
                let intent = row.into();
                (from, Request::Apply { intent, backend })
            })
            .collect();
        let applied = self.ask_some(requests, |response| match response {
            Response::Applied(applied) => Ok(applied),
            other => Err(other),
        });
        match applied {
            Err(OperationError::Nodes(failures)) => Err(OperationError::NotApplied {
                failures,
                left: self.restore(previous)?,
            }),
            outcome => outcome,
        }
    }

    /// Restores the previous state of all nodes, including the failed ones, whose state is unknown.
    /// Returns the nodes that could not be restored.
    fn restore(&mut self, previous: &[NodeStatus]) -> Result<Vec<NodeFailure>, TestbedError> {
        let requests = previous.iter().map(restore_request).enumerate().collect();
        let answers = self.ask(requests)?.into_iter().zip(self.nodes());
        let failed = answers.filter_map(|(answer, node)| match answer {
            Ok(Response::Failed(why)) => Some(NodeFailure::new(node, why)),
            Err(why) => Some(NodeFailure::new(node, why)),
            Ok(_) => None,
        });
        Ok(failed.collect())
    }
}

fn restore_request(status: &NodeStatus) -> Request {
    let mut intent = status.intent.clone();
    intent.host = earlier_settings(status);
    match restorable(intent, status) {
        Some((intent, backend)) => Request::Apply { intent, backend },
        None => Request::Clear,
    }
}

/// Returns the settings for a rollback, as the old paths refer to the old interfaces and members.
pub(crate) fn earlier_settings(status: &NodeStatus) -> Option<Box<HostSettings>> {
    Some(Box::new(HostSettings {
        is_addition: false,
        ..status.member.as_ref()?.settings.clone()
    }))
}

/// Returns what gives a node with this `status` its earlier `intent` back, or `None` if it had
/// nothing.
pub(crate) fn restorable(
    intent: NodeIntent,
    status: &NodeStatus,
) -> Option<(NodeIntent, BackendChoice)> {
    (status.backend.is_some() || intent.follows_timeline).then(|| (intent, same_backend(status)))
}

/// Returns the backend choice that a node's impairments were applied with.
pub fn same_backend(status: &NodeStatus) -> BackendChoice {
    match status.backend {
        Some(_) if status.is_backend_automatic => BackendChoice::Auto,
        None => BackendChoice::Auto,
        Some(Backend::Netem) => BackendChoice::Netem,
        Some(Backend::Userspace) => BackendChoice::Userspace,
    }
}

/// Describes the nodes that a change of their rows took off netem, or whose backend deviates. Each
/// has its earlier backend, its intents before and after the change, and its agent's answer.
pub(crate) fn backend_note<'a>(
    nodes: impl Iterator<
        Item = (
            Option<Backend>,
            &'a (NodeIntent, NodeIntent),
            &'a ApplyOutcome,
        ),
    >,
) -> Option<String> {
    let noteworthy: Vec<ApplyOutcome> = nodes
        .filter(|(before, (old, new), outcome)| match outcome.backend {
            Backend::Userspace => *before == Some(Backend::Netem),
            Backend::Netem => {
                let [old, new] = [old.row(), new.row()];
                old != new
                    && (NetemDeviation::in_change(old, new).is_some()
                        || !NetemDeviation::in_row(new).is_empty())
            }
        })
        .map(|(.., applied)| applied.clone())
        .collect();
    (!noteworthy.is_empty()).then(|| backends_in_words(&noteworthy))
}

/// Returns a note if netem applies impairments that it does not emulate exactly.
pub fn netem_caveats(outcomes: &[ApplyOutcome]) -> Option<String> {
    let deviating = outcomes.iter().filter(|outcome| outcome.has_caveats);
    let deviating: Vec<ApplyOutcome> = deviating.cloned().collect();
    (!deviating.is_empty()).then(|| backends_in_words(&deviating))
}

/// Describes the backends in use, such as "backend userspace (this kernel or user has no netem;
/// …)". Lists each one if the nodes differ.
pub fn backends_in_words(apply_outcomes: &[ApplyOutcome]) -> String {
    let mut seen: Vec<(String, usize)> = Vec::new();
    for outcome in apply_outcomes {
        let text = format!("{} ({})", outcome.backend, outcome.reason);
        match seen.iter_mut().find(|(known, _)| *known == text) {
            Some((_, count)) => *count += 1,
            None => seen.push((text, 1)),
        }
    }
    match seen.as_slice() {
        [] => "nothing applied".to_owned(),
        [(only, _)] => format!("backend {only}"),
        several => {
            let parts: Vec<String> = several
                .iter()
                .map(|(text, count)| format!("{text} on {count} nodes"))
                .collect();
            format!("backends {}", parts.join("; "))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fake::fake;
    use longhaul_core::topology::{NodeIndex, NodeName};
    use longhaul_core::units::Delay;
    use proptest::prelude::*;
    use std::sync::Mutex;

    type Rows = Vec<Option<(NodeIntent, Backend)>>;

    /// Returns a fake testbed that accepts all impairments, except that node `refusing` rejects 7
    /// ms delays.
    fn testbed_with_faulty_node(rows: &Mutex<Rows>, refusing: NodeIndex) -> impl Testbed {
        let count = rows.lock().unwrap().len();
        fake(count, move |node, request| {
            let own = &mut rows.lock().unwrap()[node];
            Ok(match request {
                Request::Apply { intent, .. }
                    if node == refusing
                        && intent
                            .row()
                            .paths
                            .iter()
                            .any(|path| path.impairment.delay == Delay::from_millis(7)) =>
                {
                    // Worst case: the node fails and also loses its previous row.
                    *own = None;
                    Response::Failed("no".into())
                }
                Request::Apply { intent, backend } => {
                    let backend = match backend {
                        BackendChoice::Netem => Backend::Netem,
                        _ => Backend::Userspace,
                    };
                    *own = Some((intent, backend));
                    Response::Applied(ApplyOutcome {
                        backend,
                        reason: String::new(),
                        has_caveats: false,
                        operations: 1,
                        leak: None,
                    })
                }
                Request::Clear => {
                    *own = None;
                    Response::Cleared { operations: 1 }
                }
                _ => {
                    let (intent, backend) = own.clone().unzip();
                    Response::Status(Box::new(NodeStatus {
                        backend,
                        intent: intent.unwrap_or_default(),
                        ..NodeStatus::default()
                    }))
                }
            })
        })
    }

    fn apply(
        testbed: &mut dyn Testbed,
        ms: u64,
        backends: &[BackendChoice],
    ) -> Result<Vec<ApplyOutcome>, OperationError> {
        let count = testbed.nodes().len();
        let names = (1..=count).map(NodeName::numbered).collect();
        let delays = (0..count * count)
            .map(|index| {
                if index / count == index % count {
                    Delay::ZERO
                } else {
                    Delay::from_millis(ms)
                }
            })
            .collect();
        testbed.apply_matrix(&DelayMatrix::new(names, delays).unwrap(), backends)
    }

    proptest! {
        #[test]
        fn failed_apply_rolls_back(count in 2usize..6, refusing in 0usize..6, had in any::<bool>(), netem in any::<bool>()) {
            let refusing = refusing % count;
            let rows = Mutex::new(vec![None; count]);
            let mut testbed = testbed_with_faulty_node(&rows, refusing);
            let choice = vec![if netem { BackendChoice::Netem } else { BackendChoice::Userspace }; count];
            if had {
                apply(&mut testbed, 5, &choice).unwrap();
            }
            let before = rows.lock().unwrap().clone();
            let error = apply(&mut testbed, 7, &[]).unwrap_err().to_string();
            prop_assert_eq!(error, format!("node `n{}`: no; every node keeps its previous delays", refusing + 1));
            prop_assert_eq!(&*rows.lock().unwrap(), &before);
        }
    }
}
