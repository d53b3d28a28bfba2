//! [`PeriodicRefresh`]: `apply --refresh` on the nodes, from inside the cluster and without
//! sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};

use super::delay_objects::{DelayObjects, name_of, object_patch, renew};
use super::exempt_services::{selectors, vital};
use super::node_delays_client::{failure, is_status_current, owned_object, refusal};
use super::node_map::{aliases, in_map_order, object_selector};
use super::{NodeDelaysStore, NodeMap, POLL_INTERVAL, agent_protocol, identity, no_agent};
use crate::cron_job::{InstalledJob, own_job};
use crate::kubectl::{TESTBED, TestbedNode, by_name, node_name, running};
use crate::node_delays::{DELAYS_PLURAL, repels_agents};
use crate::node_latencies::{GROUP, VERSION};
use crate::pod_networks::complete_networks;
use crate::row_assignment::{RowRequest, Rows};
use crate::{NodeDelaysSpec, UnvalidatedNodeDelays};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, NameScope, Regions, Rules};
use longhaul_rescheduler::api::{self, ApiClient, ApiError, NODES, PODS, PatchKind};
use longhaul_rescheduler::cluster::{Node, Pod};
use longhaul_shaping::BackendChoice;
use longhaul_testbed::lab_settings::LabSettings;
use longhaul_testbed::port::{OperationReport, in_order, mismatch, without_spare_nodes};
use longhaul_testbed::refresh::{RefreshHistory, RefreshOutcome};
use longhaul_testbed::transaction::{BaseChange, MatrixRefresh, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, TestbedError};

pub(crate) const NODE_DELAYS: api::ResourceKind = api::kind(GROUP, VERSION, DELAYS_PLURAL);

/// The annotation of the `CronJob` with the nodes' rows, which thus outlast the nodes' objects.
const ROWS_ANNOTATION: &str = "longhaul.dev/rows";

/// The wait for the agents. A run must end before the next one replaces it, a minute later at best.
const AGENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The nodes that should have delays, and their objects.
pub(crate) struct ClusterNodes {
    /// In name order.
    pub(crate) nodes: Vec<TestbedNode>,
    agents: Vec<Pod>,
    /// The nodes that are ready and have a running agent.
    answering: BTreeSet<String>,
    objects: Vec<Value>,
}

impl ClusterNodes {
    pub(crate) fn read(api: &dyn ApiClient) -> Result<Self, ApiError> {
        let selector = format!("labelSelector=app.kubernetes.io/name%3D{TESTBED}");
        let agents: Vec<Pod> = api::list(api, &format!("{}?{selector}", PODS.path(None)))?;
        let all: Vec<Node> = api::list(api, &NODES.path(None))?;
        let objects: Vec<Value> = api::list_if_installed(api, NODE_DELAYS)?;

        // The caller reports a cluster without agents.
        let mut nodes = running(&agents, &all).unwrap_or_default();
        let known = by_name(&all);
        let names = nodes.iter().map(|node| node.name.clone());
        let answering = names.filter(|it| known[it.as_str()].is_ready()).collect();
        let mut unserved = known;
        for node in &nodes {
            unserved.remove(node.name.as_str());
        }
        unserved.retain(|name, node| {
            !repels_agents(node, &[])
                || agents.iter().any(|pod| node_name(pod) == *name)
                || objects.iter().any(|object| name_of(object) == *name)
        });
        nodes.extend(unserved.into_values().map(TestbedNode::without_agent));
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Self {
            nodes,
            agents,
            answering,
            objects,
        })
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        self.nodes.iter().map(|node| node.name.as_str()).collect()
    }

    pub(crate) fn answers(&self, node: &str) -> bool {
        self.answering.contains(node)
    }

    pub(crate) fn has_object(&self, node: &str) -> bool {
        self.objects.iter().any(|object| name_of(object) == node)
    }
}

/// One run of the job.
pub(crate) struct PeriodicRefresh<'a> {
    pub(crate) api: &'a dyn ApiClient,
    /// The namespace of the `CronJob`.
    pub(crate) namespace: &'a str,
    pub(crate) map: Option<&'a NodeMap>,
    pub(crate) stay: Duration,
}

impl PeriodicRefresh<'_> {
    /// Gives the nodes the `matrix`, which has the name of its source. If that is not possible, it
    /// renews the delays that they have.
    pub(crate) fn run(
        &self,
        matrix: Result<(IntendedNetwork, &str), String>,
    ) -> Result<OperationReport, TestbedError> {
        if let Some(report) = self.stand_down(&[])? {
            return Ok(report);
        }

        let cluster = ClusterNodes::read(self.api).map_err(tool)?;
        let mut lines = Vec::new();
        let refreshed = matrix.map_err(mismatch).and_then(|(table, source)| {
            Ok((self.refresh(&cluster, table, source, &mut lines)?, source))
        });

        // `panic` suspends the job before it deletes the objects, so it may have missed new ones.
        let mut created = cluster.names();
        created.retain(|node| !cluster.has_object(node));
        if let Some(report) = self.stand_down(&created)? {
            return Ok(report);
        }

        let is_success = match refreshed {
            Ok((outcome, source)) => {
                lines.extend(outcome.notes.iter().map(Message::note));
                lines.extend(RefreshHistory::default().record(&outcome, true));
                lines.push(outcome.verdict(source));
                outcome.missed().next().is_none()
            }
            Err(error) => {
                let write = |object: &Value| write_object(self.api, object);
                if renew(&cluster.objects, self.stay, SystemTime::now(), write)? == 0 {
                    return Err(error);
                }
                let kept = "the cluster keeps its last good delays";
                lines.push(Message::failure(format!("not refreshed: {error}; {kept}")));
                false
            }
        };
        Ok(OperationReport { lines, is_success })
    }

    /// If `panic` has stopped the job, deletes the objects of the nodes that this run has `created`.
    fn stand_down(&self, created: &[&str]) -> Result<Option<OperationReport>, TestbedError> {
        let job = own_job(self.api, self.namespace).map_err(tool)?;
        if let Some(job) = &job {
            // After a failure, the next run tries again.
            job.forget_stop(self.api).ok();
        }
        let Some(job) = job.filter(InstalledJob::is_stopped) else {
            return Ok(None);
        };
        for node in created {
            match self.api.delete(&NODE_DELAYS.named(None, node).path()) {
                Ok(()) | Err(ApiError::NotFound(_)) => {}
                Err(error) => return Err(tool(error)),
            }
        }

        let resume = job.command("kubectl", false);
        let why =
            format!("not refreshed: `longhaul panic` has stopped this job; to resume it: {resume}");
        Ok(Some(OperationReport {
            lines: vec![Message::failure(why)],
            is_success: false,
        }))
    }

    /// Returns the nodes that the file covers, with their rows and their pods' networks.
    fn match_nodes(
        &self,
        cluster: &ClusterNodes,
        in_file: &[NodeName],
        source: &str,
        lines: &mut Vec<Message>,
    ) -> Result<Vec<TestbedNode>, TestbedError> {
        let job = own_job(self.api, self.namespace).map_err(tool)?;
        let stored = job.as_ref().and_then(|job| job.annotation(ROWS_ANNOTATION));
        let earlier: Rows = stored
            .and_then(|text| longhaul_core::json::from_str(text).ok())
            .unwrap_or_default();
        let request = RowRequest {
            in_file,
            map: self.map,
            nodes: cluster.names(),
            is_refresh: true,
        };
        let assignment = request.assign(&cluster.objects, earlier.clone(), SystemTime::now());
        lines.extend(assignment.notes(source));
        if let Some(job) = job.filter(|_| !assignment.rows.is_empty() && assignment.rows != earlier)
        {
            let rows = json!(assignment.rows).to_string();
            let patch = json!({"metadata": {"annotations": {ROWS_ANNOTATION: rows}}});
            (self.api.patch(job.address(), PatchKind::Merge, &patch)).map_err(tool)?;
        }

        let mut nodes = cluster.nodes.clone();
        nodes.retain(|node| !assignment.left_out.contains(&node.name));
        for node in &mut nodes {
            node.row = assignment.rows.get(&node.name).cloned();
        }
        let mut nodes = in_map_order(nodes, self.map, true)?;
        lines.extend(complete_networks(self.api, &mut nodes)?.map(Message::warning));
        Ok(nodes)
    }

    fn refresh(
        &self,
        cluster: &ClusterNodes,
        table: IntendedNetwork,
        source: &str,
        lines: &mut Vec<Message>,
    ) -> Result<RefreshOutcome, TestbedError> {
        if cluster.agents.is_empty() {
            return Err(crate::kubectl::KubectlError::NoTestbed.into());
        }
        agent_protocol::check_pods(&cluster.agents, TESTBED, |_| true)?;
        LabSettings::default().check(&table, source)?;
        lines.extend(table.matrix().remarks().iter().map(Message::note));

        let identity = identity("--kube", "node");
        let in_file = table.matrix().names().to_vec();
        let members = self.match_nodes(cluster, &in_file, source, lines)?;
        let names = aliases(&members, self.map)?;
        let table = without_spare_nodes(&names, table.unshared(), source)?;
        let table = in_order(&names, &identity.to_string(), table, source).map_err(|error| {
            error.with_advice("if the rows are for the nodes in name order, use --map sorted")
        })?;

        let nodes = members.iter().map(TestbedNode::to_node);
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let protected = selectors(&members, &vital(self.api));
        let table = table.protecting(protected.clone());
        let matrix = MatrixRefresh {
            rows: table.to_rows(&nodes),
            backends: vec![BackendChoice::Auto; nodes.len()],
            definitions: Rules::for_file(&table, &NameScope::new(&nodes, table.regions())),
            stay: Some(self.stay),
        };
        let scope = NameScope {
            protected,
            ..NameScope::new(&nodes, &Regions::default())
        };

        let selector = object_selector(self.map, None);
        let spec = NodeDelaysSpec::default();
        let templates = members.iter().map(|it| owned_object(it, &spec, selector));
        let mut objects = ClusterObjects {
            api: self.api,
            cluster,
        };
        let until = SystemTime::now() + self.stay;
        let edit = commit(
            &mut NodeDelaysStore::new(&mut objects, &nodes, templates.collect()),
            &RuleEdit::for_base(&identity, scope.clone(), BaseChange::Refresh(&matrix)),
        )?;

        let mut outcome = RefreshOutcome::new(identity, &edit, scope);
        outcome.until = Some(until);
        let silent = nodes.iter().filter(|it| !cluster.answers(it.name.as_str()));
        outcome.miss(silent.map(|node| (node.name.clone(), no_agent())));
        Ok(outcome)
    }
}

struct ClusterObjects<'a> {
    api: &'a dyn ApiClient,
    cluster: &'a ClusterNodes,
}

impl DelayObjects for ClusterObjects<'_> {
    fn list(&mut self) -> Result<Vec<Value>, TestbedError> {
        api::list(self.api, &NODE_DELAYS.path(None)).map_err(tool)
    }

    fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>> {
        objects
            .iter()
            .map(|it| write_object(self.api, it))
            .collect()
    }

    fn wait(&mut self, names: &[String]) -> Result<BTreeMap<String, String>, TestbedError> {
        let start = Instant::now();
        loop {
            let mut objects = self.list()?;
            objects.retain(|object| {
                let name = name_of(object);
                self.cluster.answers(name) && names.iter().any(|written| written == name)
            });
            let objects = objects.into_iter().map(UnvalidatedNodeDelays::read);
            let objects = objects.collect::<Result<Vec<_>, _>>()?;
            if objects.iter().all(is_status_current) || start.elapsed() > AGENT_TIMEOUT {
                let problems = objects.iter().filter_map(|object| {
                    let why = refusal(object).or_else(|| failure(object, "Effective"))?;
                    Some((object.metadata.name.clone(), why))
                });
                return Ok(problems.collect());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Writes an object as [`DelayObjects::write`] describes.
fn write_object(api: &dyn ApiClient, object: &Value) -> Result<Value, TestbedError> {
    let address = NODE_DELAYS.named(None, name_of(object));
    let written = match object_patch(object) {
        None => api.create(&NODE_DELAYS.path(None), object),
        Some(patch) => {
            (api.patch(address, PatchKind::Json, &patch)).and_then(|()| api.get(&address.path()))
        }
    };
    Ok(longhaul_core::json::from_slice(&written.map_err(tool)?)?)
}

fn tool(error: ApiError) -> TestbedError {
    TestbedError::new(ErrorKind::Tool, error)
}
