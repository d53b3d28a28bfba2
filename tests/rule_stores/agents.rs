//! Simulated agents, and containers, which share one set of rules.

use std::collections::BTreeSet;

use longhaul_agent::host_protocol::{HostSettings, MemberStatus};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::membership::{Member, MemberRole, Membership};
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::Rules;
use longhaul_shaping::{Backend, Row};
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::transaction::{AgentStore, RuleEditOutcome, commit};
use longhaul_testbed::{AgentFacts, Connectivity, NodeResponses, NodeState, Testbed, TestbedError};

use crate::model::{Matrix, NODES, Surroundings};
use crate::simulation::{Command, Incident, SimulatedTestbed, scope, without_ended_rules};

#[derive(Default)]
pub(crate) struct Agent {
    pub(crate) status: NodeStatus,
    /// The number of intents that it has got.
    pub(crate) writes: usize,
}

impl Agent {
    pub(crate) fn apply(&mut self, intent: NodeIntent) {
        self.status.backend = Some(Backend::Userspace);
        self.status.intent = intent;
        self.writes += 1;
    }

    /// Like [`apply`](Self::apply), for a host, which also remembers the `named` members.
    pub(crate) fn apply_as_member(&mut self, own: NodeIndex, intent: NodeIntent, named: &[Node]) {
        let known = self
            .status
            .membership()
            .map_or_else(|| scope(named), |known| known.extend(&scope(named)));
        let members = known.nodes.into_iter().map(|node| Member {
            node,
            region: None,
            role: MemberRole::Network,
            target: None,
            baseline: None,
            listed: None,
            public: std::collections::BTreeMap::new(),
            kept_until: None,
        });
        let membership = Membership {
            own,
            members: members.collect(),
            interfaces: Vec::new(),
            owner: None,
        };

        let settings = HostSettings {
            membership: Some(membership),
            ..HostSettings::default()
        };
        self.status.member = Some(MemberStatus {
            settings,
            end_ms: None,
        });
        self.apply(intent);
    }

    pub(crate) fn end_rules(&mut self, world: &Surroundings) {
        self.status.intent = without_ended_rules(&self.status.intent, world);
    }

    pub(crate) fn rules(&self) -> &Rules {
        self.status.intent.rules()
    }
}

/// One command's connection to some agents.
pub(crate) struct Connection<'a> {
    pub(crate) world: &'a mut Surroundings,
    pub(crate) agents: &'a mut [Agent],
    pub(crate) command: &'a Command<'a>,
    /// The positions in the command of the hosts that do not answer, or the containers that
    /// stopped.
    pub(crate) down: BTreeSet<NodeIndex>,
    /// Set for hosts.
    pub(crate) layout: Option<HostLayout>,
}

impl Connection<'_> {
    /// Lets the connection to a host break, or an agent of a container fail to apply a row.
    fn check(&mut self, node: NodeIndex, is_write: bool) -> Result<(), String> {
        let is_host = self.layout.is_some();
        let fails = self.command.may_fail && (is_host || is_write) && self.world.one_in(40);
        if fails && is_host {
            self.down.insert(node);
        }

        if fails || self.down.contains(&node) {
            return Err("no answer".to_owned());
        }
        Ok(())
    }
}

impl Testbed for Connection<'_> {
    fn nodes(&self) -> &[Node] {
        &self.command.edit.scope.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        let answers = requests.into_iter().map(|(node, request)| {
            // The request may be lost, or its response.
            let is_write = !matches!(request, Request::Status);
            self.check(node, is_write)?;

            let agent = &mut self.agents[self.command.named[node]];
            let response = match request {
                Request::Status => Response::Status(Box::new(agent.status.clone())),
                Request::Apply { intent, .. } => {
                    match self.layout {
                        Some(_) => {
                            agent.apply_as_member(node, intent, &self.command.edit.scope.nodes);
                        }
                        None => agent.apply(intent),
                    }
                    Response::Applied(ApplyOutcome {
                        backend: Backend::Userspace,
                        reason: String::new(),
                        has_caveats: false,
                        operations: 1,
                        leak: None,
                    })
                }
                Request::Clear => {
                    agent.status = NodeStatus::default();
                    Response::Cleared { operations: 1 }
                }
                Request::Detach { seconds, .. } => Response::Detached { seconds },
                other => panic!("unexpected request: {other:?}"),
            };
            self.check(node, is_write).map(|()| response)
        });
        Ok(answers.collect())
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        let is_down = self.down.contains(&node);
        NodeState {
            connectivity: if is_down {
                Connectivity::Down
            } else {
                Connectivity::Connected
            },
            has_exited: is_down && self.layout.is_none(),
            may_return: self.layout.is_some(),
            ..NodeState::default()
        }
    }

    fn now_ns(&self) -> u64 {
        self.world.seconds * 1_000_000_000
    }

    fn agents(&self) -> AgentFacts {
        AgentFacts {
            remember_members: self.layout.is_some(),
            ..AgentFacts::default()
        }
    }

    fn layout(&self) -> Option<&HostLayout> {
        self.layout.as_ref()
    }
}

/// Containers or the nodes of a lab. A container that stops loses its delays.
pub(crate) struct Containers {
    nodes: Vec<Node>,
    agents: [Agent; NODES],
    stopped: BTreeSet<NodeIndex>,
}

impl SimulatedTestbed for Containers {
    fn new(nodes: Vec<Node>) -> Self {
        let mut agents: [Agent; NODES] = Default::default();
        for (node, agent) in agents.iter_mut().enumerate() {
            agent.apply(Matrix::FIRST.row(&nodes, node).into());
        }
        Self {
            nodes,
            agents,
            stopped: BTreeSet::new(),
        }
    }

    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let mut connection = Connection {
            world,
            agents: &mut self.agents,
            command,
            down: self.stopped.clone(),
            layout: None,
        };
        commit(&mut AgentStore::new(&mut connection), command.edit)
    }

    fn latest_change(&self) -> u64 {
        let versions = self.agents.iter().map(|agent| agent.rules().version());
        versions.max().unwrap()
    }

    fn row(&self, _: &Surroundings, node: NodeIndex) -> Row {
        self.agents[node].status.row().clone()
    }

    fn disturb(
        &mut self,
        world: &mut Surroundings,
        node: NodeIndex,
        is_redundant: bool,
    ) -> Incident {
        if self.stopped.remove(&node) || !is_redundant || !world.one_in(2) {
            return Incident::Other;
        }
        self.stopped.insert(node);
        self.agents[node] = Agent::default();
        Incident::Reboot
    }

    fn recover(&mut self, _: &mut Surroundings) {
        self.stopped.clear();
    }

    fn advance(&mut self, world: &Surroundings) {
        self.agents.iter_mut().for_each(|it| it.end_rules(world));
    }
}
