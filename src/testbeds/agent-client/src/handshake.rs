//! The handshake with each host's agent: version, protocol, boot ID, interface and addresses.

use serde::Deserialize;
use serde_json::Value;

use super::{HostTestbed, RESPONSE_TIMEOUT, TimedResponse};
use crate::inventory::InterfaceChoice;
use longhaul_agent::host_protocol::ROUTED_INTERFACES;
use longhaul_agent::peer_version::PROTOCOL;
use longhaul_agent::protocol::{ALL_INTERFACES, InterfaceInfo, Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_agent::request_failure::RequestFailure;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::{NodeResponses, TestbedError, request_timeouts};

/// The part of a handshake response that a session needs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct Handshake {
    pub(super) version: String,
    /// The boot ID of the host's kernel.
    pub(super) boot: String,
    pub(super) place: InterfaceInfo,
}

/// The time that a response may take to arrive. A host's clock counts as right within it.
const MAX_TRANSIT_MS: i64 = 200;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error("the agent speaks another protocol than this longhaul")]
    OtherProtocol,
    #[error("{0}")]
    Failed(String),
}

impl HostTestbed {
    /// Performs the handshake with these hosts concurrently.
    pub(super) fn handshake(
        &mut self,
        nodes: &[NodeIndex],
    ) -> Result<Vec<Result<Handshake, HandshakeError>>, TestbedError> {
        let requests = nodes.iter().map(|node| (*node, Request::Hello)).collect();
        let answers = self.ask_values(requests, RESPONSE_TIMEOUT)?;
        Ok(answers
            .into_iter()
            .zip(nodes)
            .map(|(answer, node)| {
                let answer = answer.map_err(HandshakeError::Failed)?;
                self.note_clock(*node, &answer);
                read(answer.value, |failure| self.starter.explain(failure))
                    .inspect(|hello| self.log_handshake(*node, hello))
            })
            .collect())
    }

    fn note_clock(&mut self, node: NodeIndex, hello: &TimedResponse) {
        let (Some(members), Some(theirs_ns)) = (
            &mut self.members,
            hello.value["hello"]["now_realtime_ns"].as_u64(),
        ) else {
            return;
        };
        let ours_ns =
            now_ns().saturating_sub(self.clock.now_ns().saturating_sub(hello.answered_ns));
        let lead_ms = theirs_ns.wrapping_sub(ours_ns).cast_signed() / 1_000_000;
        members.clock_leads_ms[node] = if (-MAX_TRANSIT_MS..0).contains(&lead_ms) {
            0
        } else {
            lead_ms
        };
    }

    fn log_handshake(&self, node: NodeIndex, hello: &Handshake) {
        let hosts = &self.starter.inventory.hosts;
        let host = &hosts[node];
        let has_peer_addresses = hosts
            .iter()
            .any(|peer| peer.name != host.name && !peer.addresses.is_empty());
        let reason = match host.interface {
            // Its interfaces follow from the routes, which are logged later.
            _ if hello.place.interface == ROUTED_INTERFACES => return,
            _ if hello.place.interface == ALL_INTERFACES => "the container may use any network",
            InterfaceChoice::Named(_) => "it was named",
            InterfaceChoice::Auto if host.pod.is_some() => "it has the pod's address",
            InterfaceChoice::Auto if has_peer_addresses => "it leads to the peers' addresses",
            InterfaceChoice::Auto => {
                "no peer has a given address, and it leads to the ssh client or is the only one"
            }
        };
        tracing::debug!(
            agent = hello.version,
            "[{}] using interface {}, as {reason}",
            host.name,
            hello.place.interface
        );
    }

    /// Sends requests to agents, with the settings that they need.
    pub(super) fn ask_agents(
        &mut self,
        requests: Vec<(NodeIndex, Request)>,
    ) -> Result<NodeResponses, TestbedError> {
        let timeout = request_timeouts::for_requests(requests.iter().map(|(_, request)| request));
        let mut refusals = Vec::new();
        let mut values = Vec::new();
        for (node, mut request) in requests {
            self.recovery.note_request(&self.nodes, node, &request);
            let refusal = self.undelayed_network(node, &request);
            if refusal.is_none() {
                self.add_settings(node, &mut request);
                values.push((node, request));
            }
            refusals.push((node, refusal));
        }
        let mut answers = self.ask_values(values, timeout)?.into_iter();
        Ok(refusals
            .into_iter()
            .map(|(node, refusal)| {
                if let Some(why) = refusal {
                    return Err(why);
                }
                let answer = answers.next().ok_or("the agent did not respond")??;
                let mut response = self.read(answer)?;
                if let Response::Status(status) = &mut response {
                    self.adopt_status(node, status);
                    self.recovery.held.on_status(node, status);
                }
                Ok(response)
            })
            .collect())
    }

    /// Returns the reason to refuse a request if a container has joined a second network while its
    /// keeper (the agent's daemon) impairs only one interface. Clearing is still allowed.
    fn undelayed_network(&self, node: NodeIndex, request: &Request) -> Option<String> {
        let interface = &self.interfaces.get(node)?.as_ref()?.interface;
        let is_partial =
            self.starter.inventory.hosts[node].has_all_interfaces() && interface != ALL_INTERFACES;
        let is_harmless = matches!(
            request,
            Request::Hello
                | Request::Ready
                | Request::Clear
                | Request::Reserve { .. }
                | Request::Release
        );
        (is_partial && !is_harmless).then(|| {
            format!(
                "the container has joined another network, but only {interface} has delays; clear \
                 the delays and apply them again"
            )
        })
    }

    fn read(&self, answer: TimedResponse) -> Result<Response, String> {
        match longhaul_core::json::from_value(answer.value) {
            Ok(Response::Failed(why)) => Ok(Response::Failed(self.starter.explain(why))),
            Ok(response) => Ok(response),
            Err(error) => Err(format!("cannot parse the response of the agent: {error}")),
        }
    }
}

fn read(
    mut answer: Value,
    explain: impl FnOnce(RequestFailure) -> RequestFailure,
) -> Result<Handshake, HandshakeError> {
    if let Ok(failure) = longhaul_core::json::from_ref(&answer["failed"]) {
        return Err(HandshakeError::Failed(explain(failure).message));
    }
    if answer["hello"]["protocol"] != PROTOCOL {
        return Err(HandshakeError::OtherProtocol);
    }
    longhaul_core::json::from_value(answer["hello"].take()).map_err(|error| {
        HandshakeError::Failed(format!("cannot parse the handshake of the agent: {error}"))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_own_protocol_is_accepted() {
        let read = |answer| read(answer, std::convert::identity);
        let hello = |protocol: Option<u32>| {
            let place = json!({"interface": "eth0", "addresses": ["10.0.0.1"]});
            json!({"hello": {"version": "9", "protocol": protocol, "boot": "b", "place": place}})
        };
        assert_eq!(read(hello(Some(PROTOCOL))).unwrap().version, "9");
        for other in [None, Some(PROTOCOL - 1), Some(PROTOCOL + 1)] {
            assert_eq!(read(hello(other)), Err(HandshakeError::OtherProtocol));
        }
        let failed = read(json!({"failed": {"message": "no"}}));
        assert_eq!(failed, Err(HandshakeError::Failed("no".to_owned())));
    }
}
