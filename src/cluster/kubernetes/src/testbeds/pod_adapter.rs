//! The testbed adapter for selected pods, once sessions with their agents are open.

mod tracking;

use super::background_lookup::BackgroundLookup;
use super::pod_selection::{OverlappingPodDelays, PodSelection, region, undelayable};
use super::target_ports::with_target_ports;
use super::{NewNodeTracker, UndelayedNode};
use crate::cluster_ip_delays::{ClusterIpService, path_of};
use crate::pod_delays_validation::ValidatedPodDelays;
use crate::pod_discovery::SelectedPods;
use crate::service_entrances::ServicePaths;
use crate::service_ports::map_cluster_ips;
use crate::{PodError, RegionPod, cluster_ip_delays};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_agent_client::HostTestbed;
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{
    Expiry, IntendedNetwork, LookupNode, NameScope, Regions, RuleChange, Rules,
};
use longhaul_shaping::Row;
use longhaul_testbed::port::{
    AdapterStatus, ClaimKind, ConnectPurpose, DelayHolder, MonitorEvent, NodeTracker,
    ReplayStorage, RuleEditOutcome, TestbedAdapter, TestbedFacts, TestbedIdentity, agent_rules,
    in_order, mismatch, refuse_node_settings, regions_of, wait_for_hold,
};
use longhaul_testbed::transaction::{AgentStore, BaseChange, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};
use std::cell::RefCell;
use std::time::{Duration, Instant, SystemTime};

/// Shortest pause between readings of the rules, and its least ratio to the time that one takes.
const RULE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const RULE_CHECK_RATIO: u32 = 10;

pub(super) struct PodTestbedAdapter {
    selection: PodSelection,
    pods: Vec<RegionPod>,
    /// The name of each pod's agent pod.
    agents: Vec<String>,
    lookup: BackgroundLookup<SelectedPods>,
    names: Vec<NodeName>,
    obstacles: Vec<(String, PodError)>,
    /// The Services whose cluster IPs miss the table that was last mapped onto the pods.
    missed: RefCell<Option<Vec<String>>>,
    new_nodes: NewNodeTracker,
    next_rule_check: Instant,
    /// The rules for which the cluster IPs were last rerouted.
    rerouted_rules: Rules,
}

impl PodTestbedAdapter {
    pub(super) fn new(
        selection: PodSelection,
        selected: SelectedPods,
        hosts: &HostTestbed,
    ) -> Self {
        Self {
            selection,
            names: hosts.nodes().iter().map(|node| node.name.clone()).collect(),
            agents: selected
                .pods
                .iter()
                .map(|(_, agent)| agent.clone())
                .collect(),
            lookup: BackgroundLookup::new(),
            pods: selected.pods.into_iter().map(|(pod, _)| pod).collect(),
            obstacles: selected.obstacles,
            missed: RefCell::default(),
            new_nodes: NewNodeTracker::default(),
            next_rule_check: Instant::now(),
            rerouted_rules: Rules::default(),
        }
    }

    /// Returns the unexpired, unsuspended `PodDelays` object that delays these pods, if any.
    fn active_object(&self) -> Result<Option<OverlappingPodDelays>, TestbedError> {
        Ok(self
            .selection
            .related()?
            .0
            .into_iter()
            .find(|related| related.object.is_active()))
    }

    fn with_services(&self, intended: IntendedNetwork) -> Result<IntendedNetwork, TestbedError> {
        let mut network = intended.to_network();
        let missed =
            cluster_ip_delays::route(&mut network, &self.pods, &self.selection.frontends()?);
        self.missed.replace(Some(missed));
        intended.with_network(network).map_err(mismatch)
    }

    fn change_rows(
        &self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let has_port_rules =
            change.selects_ports() || !agent_rules(testbed)?.named_services().is_empty();
        let mappings = if has_port_rules {
            self.selection.port_mappings()
        } else {
            Ok(Vec::new())
        };
        let (change, notes) = with_target_ports(change, &mappings, &[]);
        let mappings = mappings.unwrap_or_default();
        let (pods, services) = (&self.pods, self.selection.frontends()?);

        let edit = RuleEdit {
            finalizer: Some(&|nodes, rows| {
                cluster_ip_delays::reroute(nodes, rows);
                add_entrances(pods, &services, nodes, rows);
                for row in rows {
                    map_cluster_ips(row, &mappings);
                }
            }),
            ..RuleEdit::for_rules(identity, self.scope(testbed.nodes()), &change, regions)
        };
        let mut outcome = commit(&mut AgentStore::new(testbed), &edit)?;
        outcome.notes.extend(notes);

        let has_earlier_rules = outcome
            .intents
            .iter()
            .any(|(before, _)| before.differs_from_base());
        if has_earlier_rules && outcome.rules.next_expiry().is_some() {
            outcome.notes.push(
                "when a rule ends, the others briefly miss cluster IPs; `apply --for` avoids that"
                    .to_owned(),
            );
        }
        Ok(outcome)
    }

    /// Extends the remaining rules to cluster IPs again after the agents have ended one. No agent
    /// can do that, as it takes the rows of both directions.
    fn reroute_after_expiry(&mut self, testbed: &mut dyn Testbed) -> Result<(), TestbedError> {
        let rules = agent_rules(testbed)?;
        // Any difference counts, as a rule may have come and gone since the last reading.
        if rules != self.rerouted_rules && !rules.is_empty() && rules.converging().is_empty() {
            let identity = super::pod_identity();
            let change = RuleChange::Expire(Expiry::at(SystemTime::now()));
            self.rerouted_rules = self
                .change_rows(testbed, &identity, &change, &Regions::default())?
                .rules;
        }
        Ok(())
    }

    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.new_nodes.report(is_final, || {
            let now = self.selection.select(ConnectPurpose::Inspect)?;
            let new = now
                .pods
                .iter()
                .filter(|(pod, _)| self.pods.iter().all(|known| known.uid != pod.uid))
                .map(|(pod, _)| UndelayedNode {
                    id: pod.uid.clone(),
                    name: self.selection.node_name(pod),
                    cause: "has started without delays; use `--for 2h` to include pods that start \
                            later"
                        .to_owned(),
                });
            let obstacles = undelayable(&now.obstacles).map(|(name, error)| UndelayedNode {
                id: name.clone(),
                name: name.clone(),
                cause: format!("has no delays: {error}"),
            });
            Ok(new.chain(obstacles).collect())
        })
    }
}

/// Adds the paths to the node ports and external addresses of `services` to the `rows` of `pods`.
fn add_entrances(
    pods: &[RegionPod],
    services: &[ClusterIpService],
    nodes: &[Node],
    rows: &mut [Row],
) {
    let known = rows.to_vec();
    let path = |from: usize, to: usize| path_of(&known[from], &nodes[to]);
    let paths = ServicePaths::new(pods, services, &path);
    for (client, row) in rows.iter_mut().enumerate() {
        paths.add_entrances(client, row);
    }
}

fn current_rows(testbed: &mut dyn Testbed) -> Result<Vec<Row>, TestbedError> {
    let statuses = testbed.statuses()?.into_iter();
    Ok(statuses
        .map(|status| status.unwrap_or_default().row().clone())
        .collect())
}

impl TestbedAdapter for PodTestbedAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: false,
            has_real_network: false,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            advice_on_mismatch: None,
        }
    }

    fn fit(&self, table: IntendedNetwork, source: &str) -> Result<IntendedNetwork, TestbedError> {
        refuse_node_settings(&table, source)?;
        let entries = table.matrix().names();
        if self.names.iter().all(|name| entries.contains(name)) {
            return self.with_services(in_order(&self.names, "the selection", table, source)?);
        }
        let homes = self
            .pods
            .iter()
            .zip(&self.names)
            .map(|(pod, name)| Ok((name.clone(), region(pod, entries, source)?)))
            .collect::<Result<Vec<_>, TestbedError>>()?;
        let within = (0..entries.len())
            .map(|region| Some(table.within_or(region, self.selection.within)))
            .collect();
        self.with_services(table.with_within(within).spread(&homes).map_err(mismatch)?)
    }

    fn complete(&mut self, testbed: &mut dyn Testbed) -> Result<(), TestbedError> {
        let services = self.selection.frontends()?;
        let nodes = testbed.nodes().to_vec();
        let applied = current_rows(testbed)?;
        let mut rows = applied.clone();
        add_entrances(&self.pods, &services, &nodes, &mut rows);
        if rows != applied {
            let identity = super::pod_identity();
            let edit =
                RuleEdit::for_base(&identity, self.scope(&nodes), BaseChange::Replace(&rows));
            commit(&mut AgentStore::new(testbed), &edit)?;
        }

        let path = |from: usize, to: usize| path_of(&rows[from], &nodes[to]);
        let paths = ServicePaths::new(&self.pods, &services, &path);
        let mut missed = self.missed.borrow().clone().unwrap_or_default();
        missed.extend(paths.missed());
        if let Some(proof) = paths.proof(&Vec::from_iter(0..nodes.len())) {
            let (client, agent) = (&self.pods[proof.client], &self.agents[proof.client]);
            missed.extend(self.selection.disprove(&proof, client, agent)?);
        }
        if missed.is_empty() {
            return Ok(());
        }
        Err(mismatch(missed.join("; ")))
    }

    fn regions(&self) -> Regions {
        let members = self
            .pods
            .iter()
            .zip(&self.names)
            .map(|(pod, name)| LookupNode {
                name: name.clone(),
                service: None,
                region: Some(pod.region.clone()),
            });
        regions_of(&members.collect::<Vec<_>>())
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope::new(nodes, &self.regions())
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        if let Some(OverlappingPodDelays { object, .. }) = self.active_object()? {
            let message = format!(
                "{object} already applies delays to these pods; replace it with `apply --for`, or \
                 delete it: {}",
                object.clear_command()
            );
            return Err(TestbedError::new(ErrorKind::Held, message));
        }
        wait_for_hold(testbed, holder)
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        let mut status = self.lookup.survey(&self.selection.kubectl, |kubectl| {
            let mut status = AdapterStatus::default();
            let selection = self.selection.with_kubectl(kubectl);
            for OverlappingPodDelays { object, is_same } in selection.related()?.0 {
                status.expects_delays |= object.is_active();
                status.has_failed |= object.is_active() && !object.problems().is_empty();
                status.kept.extend(object.lines());

                // The agents report a new Service only at their next check.
                if is_same
                    && object.is_active()
                    && !status.has_failed
                    && let Ok(task) = ValidatedPodDelays::read(&object.json)
                {
                    let (missed, _) =
                        task.check_services(&self.pods, &selection.frontends()?, |_| true);
                    status.has_failed = !missed.is_empty();
                    status.kept.extend(missed.into_iter().map(Message::failure));
                }
            }
            Ok(status)
        })?;
        for (name, error) in undelayable(&self.obstacles) {
            status.absent.push((
                name.parse().map_err(mismatch)?,
                format!("no delays applied: {error}"),
            ));
        }
        Ok(status)
    }

    fn notes(&self, _rows: &[Row]) -> Vec<Message> {
        if self.missed.borrow().is_none() {
            return Vec::new();
        }
        let count = self.pods.len();
        let held = format!(
            "only the {count} pods that are running now get network delays; use `--for 2h` to \
             include pods that start later"
        );
        vec![Message::result(held)]
    }

    fn rules(&self, testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        if let Some(OverlappingPodDelays { object, .. }) = self.active_object()? {
            return Ok(
                ValidatedPodDelays::read(&object.json).map_or_default(|mut task| {
                    task.expire_rules(SystemTime::now());
                    task.rules
                }),
            );
        }
        agent_rules(testbed)
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let mut outcome = match self.active_object()? {
            None => self.change_rows(testbed, identity, change, regions)?,
            Some(OverlappingPodDelays {
                object,
                is_same: true,
            }) => RuleEditOutcome {
                nodes: testbed.nodes().to_vec(),
                operations: 1,
                ..self
                    .selection
                    .change_object(&object, &self.pods, change, regions)?
            },
            Some(OverlappingPodDelays { object, .. }) => {
                return Err(mismatch(format!(
                    "these delays belong to {object}; to change them, use the same pod selector: \
                     `{}`",
                    object.labels()
                )));
            }
        };
        if !change.only_removes() {
            let services = self.selection.frontends()?;
            let rows = current_rows(testbed)?;
            if change.cuts() && !change.selects_ports() {
                let leaks = cluster_ip_delays::leaks(&self.pods, &services, &rows, &outcome.paths);
                outcome.leaks.extend(leaks);
            }
            let path = |from: usize, to: usize| path_of(&rows[from], &testbed.nodes()[to]);
            (outcome.leaks).extend(ServicePaths::new(&self.pods, &services, &path).missed());
        }
        if change.cuts() {
            let obstacles = undelayable(&self.obstacles);
            outcome.notes.extend(obstacles.map(|(name, error)| {
                format!("pod `{name}` is not cut off by the partition: {error}")
            }));
        }
        Ok(outcome)
    }

    fn replay_storage(
        &self,
        _nodes: &[Node],
        _timelines: &dyn Fn() -> Vec<ReplayRequest>,
    ) -> Result<ReplayStorage, TestbedError> {
        let why = "a PodDelays object holds only fixed delays; replay on the nodes, without --pods";
        Ok(ReplayStorage::Unavailable(why.to_owned()))
    }

    fn tracker(&mut self) -> Option<&mut dyn NodeTracker> {
        Some(self)
    }
}
