//! Nodes that are only an address, such as a managed database. They have no agent, so requests to
//! them are answered locally.

use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::Backend;

use super::HostTestbed;
use longhaul_testbed::{NodeResponses, TestbedError};

pub(super) const NO_AGENT: &str = "this host is listed only by its address and has no agent";

impl HostTestbed {
    /// Sends requests to the agents, and answers those for the other nodes.
    pub(super) fn ask_nodes(
        &mut self,
        requests: Vec<(NodeIndex, Request)>,
    ) -> Result<NodeResponses, TestbedError> {
        let is_address: Vec<bool> = requests
            .iter()
            .map(|(node, _)| !self.has_agent(*node))
            .collect();
        if !is_address.contains(&true) {
            return self.ask_agents(requests);
        }
        let local: Vec<_> = requests
            .iter()
            .zip(&is_address)
            .map(|((_, request), is_address)| is_address.then(|| answer(request)))
            .collect();
        let remote = requests
            .into_iter()
            .zip(&is_address)
            .filter_map(|(request, is_address)| (!is_address).then_some(request))
            .collect();
        let mut responses = self.ask_agents(remote)?.into_iter();
        let mut all: NodeResponses = local
            .into_iter()
            .map(|local| {
                local
                    .or_else(|| responses.next())
                    .unwrap_or_else(|| Err("the agent did not respond".to_owned()))
            })
            .collect();
        adopt_backend(&mut all, &is_address);
        Ok(all)
    }
}

/// Answers a request on behalf of an address-only node, which cannot apply delays.
fn answer(request: &Request) -> Result<Response, String> {
    match request {
        Request::Ready => Ok(Response::Ready {
            now_realtime_ns: now_ns(),
        }),
        Request::Status => Ok(Response::Status(Box::<NodeStatus>::default())),
        Request::Clear => Ok(Response::Cleared { operations: 0 }),
        Request::Detach { seconds, .. } => Ok(Response::Detached { seconds: *seconds }),
        Request::Apply { intent, .. } if intent.row().downlink.is_some() => Err(format!(
            "{NO_AGENT}, so it cannot have a downlink; set a rate on the paths to it instead"
        )),
        Request::Apply { intent, .. } if intent.row().paths.is_empty() => {
            Ok(Response::Applied(ApplyOutcome {
                backend: Backend::Userspace,
                reason: String::new(),
                has_caveats: false,
                operations: 0,
                leak: None,
            }))
        }
        Request::Apply { .. } => Err(format!(
            "{NO_AGENT}, so its outgoing packets cannot be delayed; put the whole round-trip time \
             on the path to it"
        )),
        _ => Err(NO_AGENT.to_owned()),
    }
}

/// Copies the agents' backend into the answers of address-only nodes, so that they are not
/// reported as using a different one.
fn adopt_backend(responses: &mut NodeResponses, is_address: &[bool]) {
    let known = responses
        .iter()
        .zip(is_address)
        .filter(|(_, is_address)| !**is_address)
        .find_map(|(answer, _)| match answer {
            Ok(Response::Applied(applied)) => Some(applied.clone()),
            _ => None,
        });
    let Some(known) = known else { return };
    for (answer, &is_address) in responses.iter_mut().zip(is_address) {
        if let Ok(Response::Applied(applied)) = answer
            && is_address
        {
            *applied = ApplyOutcome {
                operations: 0,
                leak: None,
                ..known.clone()
            };
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{AccessLink, BackendChoice, Downlink, QueueConfig, Row};

    #[test]
    fn address_only_node_rejects_downlink() {
        let link = AccessLink {
            rate: "1mbit".parse().unwrap(),
            queue: QueueConfig::DEFAULT,
        };
        let row = Row {
            downlink: Some(Downlink::new(link, &[], 0)),
            ..Row::default()
        };
        let backend = BackendChoice::default();
        let error = answer(&Request::Apply {
            intent: row.into(),
            backend,
        })
        .unwrap_err();
        assert!(error.contains("it cannot have a downlink"), "{error}");
    }
}
