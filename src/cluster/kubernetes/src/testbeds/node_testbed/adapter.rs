//! The testbed adapter for the selected nodes, once sessions with their agents are open.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use super::node_lookup::NodeLookup;
use super::{NodeSelection, hosts};
use crate::DELAYS_KIND;
use crate::delay_verification::{judge, node_targets};
use crate::kubectl::TestbedNode;
use crate::node_timeline::out_of_step;
use crate::testbeds::exempt_services::{selectors, vital};
use crate::testbeds::node_delays_client::{self, NodeDelaysClient, row_specs};
use crate::testbeds::node_map::aliases;
use crate::testbeds::node_timeline_store::NodeTimelineStore;
use crate::testbeds::target_ports::{all_port_mappings, with_target_ports};
use crate::testbeds::{
    NODE_DELAYS_TOKEN, NewNodeTracker, UndelayedNode, no_agent, pod_delays_objects,
};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::message::{Message, results};
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::{Rtt, nanos};
use longhaul_network::intended::{NameScope, Regions, RuleChange};
use longhaul_shaping::{PacketSelector, ProtocolPorts, Row};
use longhaul_testbed::port::{
    AdapterStatus, ClaimKind, ConnectPurpose, DelayFollower, DelayHolder, MonitorEvent,
    NodeTracker, OperationReport, ReplayStorage, RuleEditOutcome, TestbedAdapter, TestbedFacts,
    TestbedIdentity, UnresolvedDelays, mismatch, wait_for_hold,
};
use longhaul_testbed::transaction::{AgentStore, BaseChange, MatrixRefresh, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError, ping};

/// The wait for pings that miss their delays. Those that take longer need no judgement.
const PROOF_TIME: Duration = Duration::from_millis(50);

pub(super) struct NodeTestbedAdapter {
    selection: NodeSelection,
    nodes: Vec<TestbedNode>,
    /// Services on the nodes themselves that are never impaired.
    protected: Vec<ProtocolPorts>,
    new_nodes: NewNodeTracker,
    lookup: NodeLookup,
}

impl NodeTestbedAdapter {
    pub(super) fn new(selection: NodeSelection, nodes: Vec<TestbedNode>) -> Self {
        Self {
            protected: if selection.no_protect {
                Vec::new()
            } else {
                vital(&selection.kubectl)
            },
            selection,
            nodes,
            new_nodes: NewNodeTracker::default(),
            lookup: NodeLookup::new(),
        }
    }

    fn objects(&self) -> NodeDelaysClient<'_> {
        self.selection.objects_of(&self.nodes)
    }

    fn read_status(&self, selection: &NodeSelection) -> Result<AdapterStatus, TestbedError> {
        let objects = selection.objects_of(&self.nodes).declared()?;
        let now = SystemTime::now();
        let mut status = AdapterStatus {
            has_failed: objects
                .iter()
                .any(|object| object.is_active(now) && node_delays_client::has_failed(object)),
            kept: results(node_delays_client::lines(&objects)).collect(),
            ..AdapterStatus::default()
        };
        for (node, distance) in out_of_step(&objects, now) {
            status.has_failed = true;
            status.kept.push(Message::result(format!(
                "drift on `{node}`: its timeline is {} s out of step with the other nodes; store \
                 it again, without --from-creation",
                distance.as_secs()
            )));
        }
        status
            .kept
            .extend(results(pod_delays_objects::describe_active(
                &selection.kubectl,
            )?));
        let failures = pod_delays_objects::failures(&selection.kubectl)?;
        status.has_failed |= !failures.is_empty();
        status.kept.extend(results(failures));
        if objects.iter().any(|object| object.is_active(now)) {
            let new = self.nodes.iter().filter(|node| {
                objects
                    .iter()
                    .all(|object| object.metadata.name != node.name)
            });
            status.notes.extend(new.map(|node| {
                Message::note(format!(
                    "`{}` has no {DELAYS_KIND} object; add it to the matrix, or leave it out \
                     with --selector",
                    node.name
                ))
            }));
        }

        for (node, is_left_out) in selection.unconnected(&self.nodes)? {
            let name = node.metadata.name.as_str();
            if is_left_out {
                status.notes.push(Message::note(format!(
                    "skipping node `{name}`, which has a taint and no agent"
                )));
            } else {
                status
                    .absent
                    .push((name.parse().map_err(mismatch)?, no_agent()));
            }
        }
        Ok(status)
    }

    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut new_nodes = std::mem::take(&mut self.new_nodes);
        let events = new_nodes.report(is_final, || {
            let nodes = self
                .selection
                .unconnected(&self.nodes)?
                .into_iter()
                .filter(|(_, is_left_out)| !is_left_out);
            Ok(nodes
                .map(|(node, _)| UndelayedNode {
                    id: node.metadata.uid.clone(),
                    name: node.metadata.name.clone(),
                    cause: "matches the selection but has no delays: it is new, or has no agent"
                        .to_owned(),
                })
                .collect())
        });
        self.new_nodes = new_nodes;
        events
    }

    /// Returns a message listing the services at the nodes' own addresses that `exclusions` exempts
    /// from delays, if any.
    fn exceptions<'a>(
        &self,
        exclusions: impl IntoIterator<Item = &'a PacketSelector>,
    ) -> Option<String> {
        let own: BTreeSet<&IpAddr> = self.nodes.iter().flat_map(|node| &node.addresses).collect();
        let ports: BTreeSet<ProtocolPorts> = exclusions
            .into_iter()
            .filter(|selector| {
                let prefix = selector.prefix;
                prefix.prefix_len() == prefix.max_prefix_len() && own.contains(&prefix.addr())
            })
            .map(|selector| selector.service)
            .collect();
        let names: Vec<String> = ports.iter().map(ToString::to_string).collect();
        let names = Some(names.join(", ")).filter(|names| !names.is_empty())?;
        Some(format!("these ports of the nodes get no delay: {names}"))
    }
}

impl TestbedAdapter for NodeTestbedAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: false,
            has_real_network: false,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            advice_on_mismatch: Some(
                "choose nodes with --selector or --map, or use the cluster's node names in the matrix",
            ),
        }
    }

    fn aliases(
        &self,
        in_file: &[NodeName],
        _nodes: Vec<NodeName>,
    ) -> Result<Vec<NodeName>, TestbedError> {
        let mut nodes = self.nodes.clone();
        if self.selection.rows.is_empty() {
            let mut found =
                (self.selection).assign_rows(in_file, &nodes, ConnectPurpose::Inspect)?;
            for node in &mut nodes {
                node.row = found.rows.remove(&node.name);
            }
        }
        aliases(&nodes, self.selection.map.as_ref())
    }

    fn complete(&mut self, testbed: &mut dyn Testbed) -> Result<(), TestbedError> {
        let statuses = testbed.status()?;
        let targets = Vec::from_iter(statuses.iter().map(|status| node_targets(status.row())));
        let addresses = (0..).zip(&targets).filter(|(_, own)| !own.is_empty());
        let addresses =
            addresses.map(|(node, own)| (node, own.iter().map(|it| it.address).collect()));
        let replies = ping::run(testbed, &addresses.collect(), PROOF_TIME)?;

        for (node, own) in targets.iter().enumerate() {
            let round_trips = own.iter().map(|it| replies.get(&(node, it.address)));
            let round_trips = round_trips.map(|time| Some(Rtt::from_nanos(nanos(*time?))));
            let finding = judge(own, &Vec::from_iter(round_trips), u64::MAX);
            if finding.status == "False" {
                let message = format!("{}: {}", testbed.nodes()[node].name, finding.message);
                return Err(TestbedError::new(ErrorKind::Node, message));
            }
        }
        Ok(())
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope {
            protected: selectors(&self.nodes, &self.protected),
            ..NameScope::new(nodes, &Regions::default())
        }
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        match kind {
            ClaimKind::Hold => {
                self.objects().ensure_none()?;
                wait_for_hold(testbed, holder)
            }
            ClaimKind::Detach => {
                let shared = DelayHolder {
                    token: NODE_DELAYS_TOKEN.to_owned(),
                    ..holder.clone()
                };
                wait_for_hold(testbed, &shared)
            }
        }
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        self.lookup.survey(&self.selection.kubectl, |kubectl| {
            self.read_status(&self.selection.with_kubectl(kubectl))
        })
    }

    fn notes(&self, rows: &[Row]) -> Vec<Message> {
        Vec::from_iter(
            self.exceptions(rows.iter().flat_map(|row| &row.exclusions))
                .map(Message::result),
        )
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let mappings = if change.selects_ports() {
            all_port_mappings(&self.selection.kubectl)
        } else {
            Ok(Vec::new())
        };
        let (change, notes) = with_target_ports(change, &mappings, &self.protected);

        let mut edit = RuleEdit::for_rules(identity, self.scope(testbed.nodes()), &change, regions);
        let objects = self.objects();
        let mut outcome = if objects.declared()?.is_empty() {
            commit(&mut AgentStore::new(testbed), &edit)?
        } else {
            let unconnected = self.selection.unconnected(&self.nodes)?.into_iter();
            let unconnected = unconnected.map(|(node, _)| node);
            let left_out = objects.adjust_scope(&mut edit.scope, unconnected, &self.protected)?;
            let mut outcome = objects.commit(testbed, &edit)?;
            if change.cuts() {
                outcome.leaks.extend(left_out);
            } else {
                outcome.notes.extend(left_out);
            }
            outcome
        };
        outcome.notes.extend(notes);
        Ok(outcome)
    }

    fn refresh(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        let edit = RuleEdit::for_base(identity, scope, BaseChange::Refresh(matrix));
        let mut outcome = self.objects().commit(testbed, &edit)?;

        for node in self.nodes.iter().filter(|node| node.pod.is_empty()) {
            outcome
                .missed
                .insert(node.name.parse().map_err(mismatch)?, no_agent());
        }
        Ok(outcome)
    }

    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        // The agents themselves keep a replay that the objects cannot store.
        if delays.is_none() {
            return longhaul_testbed::port::keep_for(testbed, identity, stay);
        }

        let rows = testbed.status()?.into_iter().map(|status| {
            let backend = if status.is_backend_automatic {
                None
            } else {
                status.backend
            };
            (status.intent, node_delays_client::backend_choice(backend))
        });
        self.objects()
            .keep(row_specs(testbed.nodes(), rows), SystemTime::now() + stay)
    }

    fn replay_storage(
        &self,
        nodes: &[Node],
        timelines: &dyn Fn() -> Vec<ReplayRequest>,
    ) -> Result<ReplayStorage, TestbedError> {
        let store = NodeTimelineStore {
            kubectl: self.selection.kubectl.clone(),
            selector: self.objects().selector.map(str::to_owned),
            nodes: self.nodes.clone(),
            ends: nodes.to_vec(),
        };
        Ok(match store.obstacle(&timelines()) {
            Some(why) => ReplayStorage::Unavailable(why),
            None => ReplayStorage::Objects(Box::new(store)),
        })
    }

    fn tracker(&mut self) -> Option<&mut dyn NodeTracker> {
        Some(self)
    }
}

impl NodeTracker for NodeTestbedAdapter {
    fn maintain(
        &mut self,
        _testbed: &mut Box<dyn Testbed>,
        is_forced: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(is_forced)
    }

    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        interval: Duration,
    ) -> Result<(), TestbedError> {
        let updated = self
            .lookup
            .update(&self.selection, interval, &mut self.nodes);
        longhaul_agent_client::follow_pods(&mut **testbed, hosts(&self.nodes)?)?;
        updated
    }

    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(is_final)
    }

    fn follower(&mut self) -> Option<&mut dyn DelayFollower> {
        None
    }
}
