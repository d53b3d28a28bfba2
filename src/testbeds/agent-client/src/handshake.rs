//! The handshake with each host's agent: version, protocols, boot ID, interface and addresses.

use serde::Deserialize;
use serde_json::Value;

use super::{HostTestbed, RESPONSE_TIMEOUT, TimedResponse};
use crate::inventory::InterfaceChoice;
use longhaul_agent::host_protocol::ROUTED_INTERFACES;
use longhaul_agent::peer_version::{PeerVersion, ProtocolRange, with_caveat};
use longhaul_agent::protocol::{ALL_INTERFACES, InterfaceInfo, Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_agent::request_failure::{FailureCode, RequestFailure};
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::{NodeResponses, TestbedError, request_timeouts};

/// The part of a handshake response that a session needs. Fields added by later versions are
/// ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct Handshake {
    #[serde(flatten)]
    pub(super) program: PeerVersion,
    /// The boot ID of the host's kernel.
    pub(super) boot: String,
    pub(super) place: InterfaceInfo,
}

/// The time that a response may take to arrive. A host's clock counts as right within it.
const MAX_TRANSIT_MS: i64 = 200;

/// Advice on replacing an outdated agent.
const UPGRADE_ADVICE: &str = "update the agent with --push";

impl HostTestbed {
    /// Performs the handshake with these hosts concurrently. Agents that speak protocol version 1
    /// do not support the handshake request, and get a `Hello` instead.
    pub(super) fn handshake(
        &mut self,
        nodes: &[NodeIndex],
    ) -> Result<Vec<Result<Handshake, String>>, TestbedError> {
        let handshake = serde_json::to_value(Request::Handshake {
            protocols: ProtocolRange::OWN,
        })?;
        let hello = serde_json::to_value(Request::Hello)?;
        let mut answers = self.ask_values(to_each(&handshake, nodes), RESPONSE_TIMEOUT)?;
        let legacy: Vec<usize> = (0..nodes.len())
            .filter(|index| {
                answers[*index]
                    .as_ref()
                    .ok()
                    .and_then(|response| failure(&response.value))
                    .is_some_and(|failure| failure.code == FailureCode::UnknownRequest)
            })
            .collect();
        let legacy_nodes: Vec<NodeIndex> = legacy.iter().map(|index| nodes[*index]).collect();
        let retried = self.ask_values(to_each(&hello, &legacy_nodes), RESPONSE_TIMEOUT)?;
        for (index, answer) in legacy.into_iter().zip(retried) {
            answers[index] = answer;
        }
        Ok(answers
            .into_iter()
            .zip(nodes)
            .map(|(answer, node)| {
                let answer = answer?;
                self.note_clock(*node, &answer);
                read(answer.value).inspect(|hello| self.log_handshake(*node, hello))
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
            agent = hello.program.version,
            "[{}] using interface {}, as {reason}",
            host.name,
            hello.place.interface
        );
    }

    /// Sends each request that its agent supports, and fails the others without sending them.
    pub(super) fn ask_once(
        &mut self,
        requests: Vec<(NodeIndex, Request)>,
    ) -> Result<NodeResponses, TestbedError> {
        let timeout = request_timeouts::for_requests(requests.iter().map(|(_, request)| request));
        let mut refusals = Vec::new();
        let mut values = Vec::new();
        for (node, request) in requests {
            self.recovery.note_request(&self.nodes, node, &request);
            let refusal = self
                .refusal(node, &request)
                .or_else(|| self.undelayed_network(node, &request));
            let caveat = self.agent_versions[node]
                .as_ref()
                .and_then(|agent| agent.caveat(&request));
            if refusal.is_none() {
                // An agent handles requests in order, so the settings need no round trip.
                if let Some(settings) = self.settings_for(node, &request) {
                    self.send(node, settings)?;
                }
                values.push((node, request));
            }
            refusals.push((node, refusal, caveat));
        }
        let mut answers = self.ask_values(values, timeout)?.into_iter();
        Ok(refusals
            .into_iter()
            .map(|(node, refusal, caveat)| {
                if let Some(why) = refusal {
                    return Err(why);
                }
                let answer = answers.next().ok_or("the agent did not respond")??;
                let mut response = with_caveat(self.read(node, answer)?, caveat);
                if let Response::Status(status) = &mut response {
                    self.adopt_status(node, status);
                    self.recovery.held.on_status(node, status);
                }
                Ok(response)
            })
            .collect())
    }

    /// Returns why a request cannot be sent to this agent, or `None` if the agent supports it.
    pub(super) fn refusal(&self, node: NodeIndex, request: &Request) -> Option<String> {
        self.agent_versions[node]
            .as_ref()
            .and_then(|agent| agent.refusal(request, UPGRADE_ADVICE))
    }

    /// Returns the reason to refuse a request if a container has joined a second network while its
    /// keeper (the agent's daemon) impairs only one interface. Clearing is still allowed.
    fn undelayed_network(&self, node: NodeIndex, request: &Request) -> Option<String> {
        let interface = &self.interfaces.get(node)?.as_ref()?.interface;
        let is_partial =
            self.starter.inventory.hosts[node].has_all_interfaces() && interface != ALL_INTERFACES;
        let is_harmless = request.protocol().is_none() && *request != Request::Status;
        (is_partial && !is_harmless).then(|| {
            format!(
                "the container has joined another network, but only {interface} has delays; clear \
                 the delays and apply them again"
            )
        })
    }

    /// Parses an agent's answer, converting the error responses of older agents into current
    /// messages.
    fn read(&self, node: NodeIndex, timed_response: TimedResponse) -> Result<Response, String> {
        let agent = self.agent_versions[node].as_ref();
        match longhaul_core::json::from_value(timed_response.value) {
            Ok(Response::Failed(why)) => Ok(Response::Failed(match agent {
                Some(agent) => agent.explain(self.explain_pod_failure(why), UPGRADE_ADVICE),
                None => why,
            })),
            Ok(response) => Ok(response),
            Err(error) => {
                let version = agent.map_or("of unknown version", |agent| &agent.version);
                Err(format!(
                    "cannot parse the response of the agent (longhaul {version}): {error}"
                ))
            }
        }
    }
}

/// Pairs each of the `nodes` with a copy of `request`.
fn to_each(request: &Value, nodes: &[NodeIndex]) -> Vec<(NodeIndex, Value)> {
    nodes.iter().map(|node| (*node, request.clone())).collect()
}

fn failure(answer: &Value) -> Option<RequestFailure> {
    longhaul_core::json::from_ref::<RequestFailure>(answer.get("failed")?).ok()
}

fn read(mut answer: Value) -> Result<Handshake, String> {
    if let Some(failure) = failure(&answer) {
        return Err(failure.message);
    }
    let hello = answer.get_mut("hello").map_or_default(Value::take);
    let version = hello
        .get("version")
        .and_then(Value::as_str)
        .unwrap_or("of unknown version")
        .to_owned();
    longhaul_core::json::from_value(hello).map_err(|error| {
        format!(
            "cannot parse the handshake of the agent (longhaul {version}): {error}; \
             {UPGRADE_ADVICE}"
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn parses_handshake_of_any_version() {
        let place = json!({"interface": "eth0", "addresses": ["10.0.0.1"]});
        let first = json!({"hello": {"version": "0.1.0", "abilities": {}, "boot": "b", "now_realtime_ns": 1, "place": place}});
        assert_eq!(read(first).unwrap().program.protocols, ProtocolRange::FIRST);
        let later = json!({"hello": {"version": "9", "protocols": {"oldest": 2, "newest": 9}, "boot": "b", "place": place, "strange": 1}});
        let protocols = read(later).unwrap().program.protocols;
        assert_eq!((protocols.oldest, protocols.newest), (2, 9));
        let failed = read(json!({"failed": {"message": "no"}}));
        assert_eq!(failed, Err("no".to_owned()));
        let error = read(json!("ready")).unwrap_err();
        assert!(error.starts_with(
            "cannot parse the handshake of the agent (longhaul of unknown version): "
        ));
    }
}
