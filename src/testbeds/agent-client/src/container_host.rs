//! Answers requests for the machine that runs the containers.
//!
//! The machine has no agent, so that its own network stays unchanged. Each container gets the
//! machine's intent along with its own, and impairs the packets that it receives from the machine.
//! Callers see neither: they apply and read the machine's intent like any other.

use std::collections::BTreeSet;

use super::HostTestbed;
use longhaul_agent::intent::{MachineIntent, NodeIntent};
use longhaul_agent::protocol::{NodeStatus, Request, Response};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::{Backend, Row};
use longhaul_testbed::apply::same_backend;
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::{NodeResponses, Testbed, TestbedError};

const NO_LINK: &str =
    "this machine cannot have an uplink or a downlink; set `rate` on its paths instead";

type RequestBatch = Vec<(NodeIndex, Request)>;

impl HostTestbed {
    pub(super) fn ask_with_machine(
        &mut self,
        machine: NodeIndex,
        mut requests: RequestBatch,
    ) -> Result<NodeResponses, TestbedError> {
        let count = requests.len();
        let own = requests.iter().position(|(node, _)| *node == machine);
        let mut new_intent = None;
        match own.map(|own| &mut requests[own].1) {
            Some(Request::Status) => {
                let others = self.without(&requests, |request| *request == Request::Status);
                requests.extend(others.into_iter().map(|node| (node, Request::Status)));
            }
            Some(Request::Apply { intent, .. }) if has_link(intent.row()) => {
                return Err(NO_LINK.to_owned().into());
            }
            Some(Request::Apply { intent, .. }) => {
                new_intent = Some(std::mem::take(intent));
                let repeated = self.repeat_other_intents(&requests)?;
                requests.extend(repeated);
            }
            _ => {}
        }
        if requests.iter().any(|(_, request)| is_apply(request)) {
            let intent = match new_intent {
                Some(intent) => intent,
                None => <dyn Testbed>::statuses(self)?.swap_remove(machine)?.intent,
            };
            attach(&self.nodes, machine, &intent, &mut requests);
        }
        let asked: Vec<NodeIndex> = requests.iter().map(|(node, _)| *node).collect();
        let mut responses = self.ask_nodes(requests)?;
        let copies = detach(&asked, &mut responses);
        let mut added = responses.split_off(count).into_iter();
        match own.map(|own| &mut responses[own]) {
            Some(Ok(Response::Status(status))) => {
                **status = assemble(&self.nodes, machine, &copies);
            }
            Some(answer @ Ok(Response::Applied(_))) => {
                if let Some(failed) =
                    added.find(|answer| !matches!(answer, Ok(Response::Applied(_))))
                {
                    *answer = Ok(Response::Failed(failure_of(failed)));
                }
            }
            _ => {}
        }
        Ok(responses)
    }

    /// Returns the running nodes that get no request of some kind.
    fn without(&self, requests: &RequestBatch, is_kind: fn(&Request) -> bool) -> Vec<NodeIndex> {
        let asked: BTreeSet<NodeIndex> = requests
            .iter()
            .filter(|(_, request)| is_kind(request))
            .map(|(node, _)| *node)
            .collect();
        (0..self.nodes.len())
            .filter(|node| !asked.contains(node) && !self.has_exited(*node))
            .collect()
    }

    /// Returns requests that apply the current intents of the containers that `requests` leaves
    /// unchanged, to carry the machine's intent to them.
    fn repeat_other_intents(
        &mut self,
        requests: &RequestBatch,
    ) -> Result<RequestBatch, TestbedError> {
        let others = self.without(requests, |request| {
            is_apply(request) || *request == Request::Clear
        });
        let responses =
            self.ask_agents(others.iter().map(|node| (*node, Request::Status)).collect())?;
        let repeated =
            others
                .into_iter()
                .zip(responses)
                .filter_map(|(node, answer)| match answer {
                    Ok(Response::Status(status)) if status.backend.is_some() => {
                        let backend = same_backend(&status);
                        Some((
                            node,
                            Request::Apply {
                                intent: status.intent,
                                backend,
                            },
                        ))
                    }
                    _ => None,
                });
        Ok(repeated.collect())
    }
}

const fn is_apply(request: &Request) -> bool {
    matches!(request, Request::Apply { .. })
}

fn has_link(row: &Row) -> bool {
    row.downlink.is_some()
        || row
            .paths
            .iter()
            .any(|path| path.impairment.uplink.is_some())
}

/// Adds the machine's intent to those that are applied.
fn attach(nodes: &[Node], machine: NodeIndex, own: &NodeIntent, requests: &mut RequestBatch) {
    for (node, request) in requests {
        if let Request::Apply { intent, .. } = request
            && let Some(address) = nodes[*node].addresses().next()
        {
            intent.replace_machine(Some(MachineIntent {
                senders: nodes[machine].prefixes(),
                receiver: address.into(),
                intent: own.clone(),
            }));
        }
    }
}

/// Takes the copies of the machine's intent out of the containers' statuses.
fn detach(asked: &[NodeIndex], responses: &mut NodeResponses) -> Vec<(NodeIndex, NodeIntent)> {
    asked
        .iter()
        .zip(responses)
        .filter_map(|(node, answer)| match answer {
            Ok(Response::Status(status)) => {
                Some((*node, status.intent.replace_machine(None)?.intent))
            }
            _ => None,
        })
        .collect()
}

/// Returns the machine's status. If the copies of its intent differ, each path is the one that its
/// receiver has.
fn assemble(nodes: &[Node], machine: NodeIndex, copies: &[(NodeIndex, NodeIntent)]) -> NodeStatus {
    let Some((_, first)) = copies.first() else {
        return NodeStatus::default();
    };
    let mut intent = first.clone();
    let mut row = first.row().clone();
    for (node, copy) in copies.iter().filter(|(_, copy)| copy != first) {
        row.set_to_node(nodes, (machine, *node), &copy.row().to_node(&nodes[*node]));
    }
    intent.set_row(row);
    NodeStatus {
        backend: Some(Backend::Userspace),
        is_backend_automatic: true,
        intent,
        ..NodeStatus::default()
    }
}
