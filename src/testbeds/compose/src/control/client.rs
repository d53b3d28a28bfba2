//! A command's end of the socket: a testbed whose requests the holder carries out.

use std::io::{self, BufRead, BufReader};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use super::job_socket::MOUNT_POINT;
use super::{
    ChangeRequest, ControlMessage, ControlReply, ControlRequest, ProjectDescription, TIMEOUT,
    addresses, is_trusted, peer,
};
use crate::ComposeSelector;
use crate::compose_adapter::identity;
use longhaul_agent::line_io::write_json;
use longhaul_agent::peer_version::PROTOCOL;
use longhaul_agent::protocol::Request;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{
    IntendedNetwork, LookupNode, NameScope, Regions, RuleChange, Rules,
};
use longhaul_testbed::evidence::TrafficEvidence;
use longhaul_testbed::port::{
    AdapterStatus, ConnectedTestbed, FaultWitness, RuleEditOutcome, ServicePort, TestbedAdapter,
    TestbedFacts, TestbedIdentity, UnresolvedDelays, fit_members, mismatch,
};
use longhaul_testbed::{NodeResponses, NodeRole, NodeState, Reachability, Testbed, TestbedError};

#[derive(Clone)]
pub(crate) struct Client(Arc<UnixStream>);

impl Client {
    /// Connects to the holder of a project, if it has one.
    pub(crate) fn connect(project: &str) -> Option<Self> {
        let token = longhaul_testbed::enclosing_job::holder_token();
        addresses(project, token.as_deref())
            .ok()?
            .iter()
            .filter_map(|address| UnixStream::connect_addr(address).ok())
            .find(|stream| peer(stream).is_ok_and(is_trusted))
            .map(|stream| Self(Arc::new(stream)))
    }

    pub(super) fn connect_mounted() -> Result<Self, TestbedError> {
        match UnixStream::connect(MOUNT_POINT) {
Ok(stream) => Ok(Self(Arc::new(stream))),
Err(error) => Err(format!("cannot reach the job at {MOUNT_POINT}: {error}; start this container with `longhaul ci`").into()),
}
    }

    /// Returns `true` if the holder has state that the containers' agents lack.
    pub(crate) fn has_own_state(&self) -> bool {
        matches!(
            self.call(&ControlRequest::Evidence),
            Ok(ControlReply::Evidence(Some(_)))
        )
    }

    pub(crate) fn into_target(
        self,
        selector: &ComposeSelector,
    ) -> Result<ConnectedTestbed, TestbedError> {
        let testbed = self.clone().into_testbed()?;
        let name = testbed.description.inventory.testbed.clone();
        let identity = identity(&name);
        let adapter = RelayedProjectAdapter {
            client: self,
            selector: selector.clone(),
            nodes: testbed.description.members.clone(),
            published: testbed.description.published.clone(),
        };
        let connector = Arc::new(move || {
            let client = Self::connect(&name)
                .or_else(|| Self::connect_mounted().ok())
                .ok_or_else(|| {
                    format!(
                        "the longhaul command that maintained the delays of `{name}` has exited"
                    )
                })?;
            Ok(Box::new(client.into_testbed()?) as Box<dyn Testbed>)
        });
        Ok(ConnectedTestbed::new(
            identity,
            Box::new(testbed),
            connector,
            Box::new(adapter),
        ))
    }

    fn into_testbed(self) -> Result<RelayedTestbed, TestbedError> {
        match self.call(&ControlRequest::Describe)? {
            ControlReply::Description(description) => Ok(RelayedTestbed {
                client: self,
                description,
                stopped: Vec::new(),
            }),
            _ => Err(unexpected()),
        }
    }

    /// Makes the holder keep `delays` instead of its own table and rules.
    pub(crate) fn apply(
        &self,
        delays: &UnresolvedDelays,
        keeps_rules: bool,
    ) -> Result<(), TestbedError> {
        let request = ControlRequest::Apply {
            table: Box::new((&delays.table).into()),
            place: delays.place.clone(),
            keeps_rules,
        };
        self.call(&request).map(drop)
    }

    fn call(&self, request: &ControlRequest) -> Result<ControlReply, TestbedError> {
        match self.exchange(request) {
            Ok(ControlReply::Failed(message)) => Err(message.into()),
            Ok(ControlReply::Mismatch(message)) => Err(mismatch(message)),
            Ok(reply) => Ok(reply),
            Err(error) => Err(format!(
                "the longhaul command that maintains the project's delays did not answer: \
                 {error}; see `longhaul status`"
            )
            .into()),
        }
    }

    fn exchange(&self, request: &ControlRequest) -> io::Result<ControlReply> {
        let mut stream = &*self.0;
        stream.set_read_timeout(Some(TIMEOUT))?;
        // A refusal can be read even if the holder has closed the connection already.
        let sent = write_json(
            &mut stream,
            &ControlMessage {
                protocol: PROTOCOL,
                request,
            },
        );
        let mut line = String::new();
        if BufReader::new(stream).read_line(&mut line)? == 0 {
            return sent.and(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        Ok(longhaul_core::json::from_str(&line)?)
    }
}

fn unexpected() -> TestbedError {
    "unexpected reply from the longhaul command that maintains the project's delays"
        .to_owned()
        .into()
}

struct RelayedTestbed {
    client: Client,
    description: ProjectDescription,
    stopped: Vec<NodeIndex>,
}

impl Testbed for RelayedTestbed {
    fn nodes(&self) -> &[Node] {
        &self.description.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        match self.client.call(&ControlRequest::Ask(requests))? {
            ControlReply::Answers(answers, stopped) => {
                self.stopped = stopped;
                Ok(answers)
            }
            _ => Err(unexpected()),
        }
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        NodeState {
            has_exited: self.stopped.contains(&node),
            ..NodeState::default()
        }
    }

    fn role(&self, node: NodeIndex) -> NodeRole {
        if self.description.machine == Some(node) {
            NodeRole::Machine
        } else {
            NodeRole::Agent
        }
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        self.description.ways[from][to][usize::from(ipv6)]
    }
}

struct RelayedProjectAdapter {
    client: Client,
    selector: ComposeSelector,
    nodes: Vec<LookupNode>,
    published: Vec<ServicePort>,
}

impl TestbedAdapter for RelayedProjectAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: true,
            has_real_network: false,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            advice_on_mismatch: None,
        }
    }

    fn published_ports(&self) -> Vec<ServicePort> {
        self.published.clone()
    }

    fn fit(&self, table: IntendedNetwork, source: &str) -> Result<IntendedNetwork, TestbedError> {
        fit_members(&self.nodes, table, source)
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope {
            nodes: nodes.to_vec(),
            members: self.nodes.clone(),
            ..NameScope::default()
        }
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        match self.client.call(&ControlRequest::Survey)? {
            ControlReply::Survey(survey) => Ok(survey),
            _ => Err(unexpected()),
        }
    }

    fn rules(&self, _testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        match self.client.call(&ControlRequest::Rules)? {
            ControlReply::Rules(rules) => Ok(rules),
            _ => Err(unexpected()),
        }
    }

    fn change(
        &mut self,
        _testbed: &mut dyn Testbed,
        _identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let names = |inside: &[bool]| {
            let members = self
                .nodes
                .iter()
                .zip(inside)
                .filter(|(_, is_inside)| **is_inside);
            members.map(|(node, _)| node.name.to_string()).collect()
        };
        let reply = self.selector.try_with_services(|services| {
            self.client
                .call(&ControlRequest::Change(Box::new(ChangeRequest {
                    change: change.clone(),
                    regions: regions
                        .iter()
                        .map(|(name, inside)| (name.to_owned(), names(inside)))
                        .collect(),
                    services,
                })))
        })?;
        let ControlReply::Changed {
            nodes,
            paths,
            intents,
            rules,
            operations,
            backend_note,
            pending,
            notes,
            leaks,
        } = reply
        else {
            return Err(unexpected());
        };
        let outcome = RuleEditOutcome {
            nodes,
            leaks,
            intents,
            rules,
            operations,
            backend_note,
            pending,
            notes,
            ..RuleEditOutcome::default()
        };
        Ok(outcome.selecting(&paths))
    }

    fn fault_witness(&mut self) -> Option<&mut dyn FaultWitness> {
        Some(self)
    }
}

impl FaultWitness for RelayedProjectAdapter {
    fn evidence(
        &mut self,
        _testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError> {
        match self.client.call(&ControlRequest::Evidence)? {
            ControlReply::Evidence(evidence) => Ok(evidence),
            _ => Err(unexpected()),
        }
    }

    fn announce_step(&mut self, _outage: Option<usize>) -> Result<(), TestbedError> {
        // Only the holder plays timelines.
        Ok(())
    }

    fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError> {
        self.client
            .call(&ControlRequest::AllowIdle(first))
            .map(drop)
    }

    fn reset_abandoned(&mut self) -> Result<(), TestbedError> {
        self.client.call(&ControlRequest::ResetAbandoned).map(drop)
    }
}
