//! Changes the rules or the table of a `PodDelays` object.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::delay_objects::{DelayObjects, write_one};
use super::pod_delays_objects::PodDelaysObject;
use super::pod_delays_store::{PodDelaysStore, validated};
use super::pod_identity;
use super::pod_selection::{PodSelection, undelayable};
use crate::{POD_DELAYS_PLURAL, RegionPod};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{Regions, RuleChange, Rules};
use longhaul_testbed::port::{DelayExpiry, RuleEditOutcome, UnresolvedDelays, mismatch};
use longhaul_testbed::refresh::RefreshOutcome;
use longhaul_testbed::transaction::{BaseChange, MatrixRefresh, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, TestbedError};

/// One `PodDelays` object in the cluster.
struct ClusterObject<'a> {
    selection: &'a PodSelection,
    object: &'a PodDelaysObject,
    /// False if the caller waits for the agents itself.
    awaits_agents: bool,
}

impl DelayObjects for ClusterObject<'_> {
    fn list(&mut self) -> Result<Vec<Value>, TestbedError> {
        Ok(vec![self.object.reload(&self.selection.kubectl)?.json])
    }

    fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>> {
        let write = |object| write_one(&self.selection.kubectl, POD_DELAYS_PLURAL, object);
        objects.iter().map(write).collect()
    }

    fn wait(&mut self, names: &[String]) -> Result<BTreeMap<String, String>, TestbedError> {
        if !self.awaits_agents {
            return Ok(BTreeMap::new());
        }
        let problem = match self.selection.wait_for_agents(self.object) {
            Ok((written, _)) => written.problems().pop(),
            Err(error) => Some(error.to_string()),
        };
        Ok(names.iter().cloned().zip(problem).collect())
    }
}

impl PodSelection {
    /// Records a change in the rules of `object`, and waits for the agents.
    pub(super) fn change_object(
        &self,
        object: &PodDelaysObject,
        pods: &[RegionPod],
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        if change.selects_ports() {
            let message = format!(
                "{object} cannot have rules for ports; for --only, --except and --hang, clear it \
                 and use `apply` without --for"
            );
            return Err(TestbedError::new(ErrorKind::Unsupported, message));
        }

        let identity = pod_identity();
        let scope = PodDelaysStore::scope(&object.json, pods)?;
        let mut api = ClusterObject {
            selection: self,
            object,
            awaits_agents: true,
        };
        commit(
            &mut PodDelaysStore::new(&mut api, pods, None).for_change(change),
            &RuleEdit::for_rules(&identity, scope, change, regions),
        )
    }

    /// Gives the pods the table of `delays` for `stay`, and keeps the rules of their object.
    pub(super) fn refresh(
        &self,
        delays: &UnresolvedDelays,
        stay: Duration,
    ) -> Result<RefreshOutcome, TestbedError> {
        let until = SystemTime::now() + stay;
        let wanted = self.object(delays, DelayExpiry::Until(until))?;
        let selected = self.check_regions(delays)?;
        self.check_namespaces()?;
        self.check_agents()?;

        let (mut object, earlier) = self.place(wanted)?;
        if earlier.as_ref().is_some_and(PodDelaysObject::is_suspended) {
            object["spec"]["suspend"] = true.into();
        }
        let task = validated(&object)?;
        let pods: Vec<RegionPod> = selected.pods.into_iter().map(|(pod, _)| pod).collect();
        let scope = task.scope(&pods);
        let edit = if let Some(earlier) = earlier.as_ref().filter(|it| it.has_valid_delays()) {
            let network = task.network(&pods);
            let matrix = MatrixRefresh {
                rows: (0..pods.len())
                    .map(|from| network.row(&scope.nodes, from))
                    .collect(),
                backends: vec![task.backend; pods.len()],
                definitions: Rules::default(),
                stay: Some(stay),
            };
            let mut api = ClusterObject {
                selection: self,
                object: earlier,
                awaits_agents: false,
            };
            commit(
                &mut PodDelaysStore::new(&mut api, &pods, Some(object["spec"].clone())),
                &RuleEdit::for_base(&pod_identity(), scope.clone(), BaseChange::Refresh(&matrix)),
            )?
        } else {
            self.replace(&object, earlier.as_ref())?;
            RuleEditOutcome {
                undelayed: scope.nodes.iter().map(|node| node.name.clone()).collect(),
                nodes: scope.nodes.clone(),
                operations: 1,
                ..RuleEditOutcome::default()
            }
        };

        let unserved = self.unserved_pods(&PodDelaysObject::new(object))?;
        let mut outcome = RefreshOutcome::new(pod_identity(), &edit, scope);
        outcome.until = Some(until);
        outcome.miss(unserved);
        Ok(outcome)
    }

    /// Waits for the agents, and returns the pods that lack the delays of `object`, each with the
    /// reason. Fails if it is suspended, or if a command holds one of the pods.
    fn unserved_pods(
        &self,
        object: &PodDelaysObject,
    ) -> Result<Vec<(NodeName, String)>, TestbedError> {
        if object.is_suspended() {
            let why = format!(
                "{object} is suspended; to resume it: {}",
                object.resume_command()
            );
            return Err(TestbedError::new(ErrorKind::Held, why));
        }

        let (object, selected) = self.poll_agents(object)?;
        let pods: Vec<&RegionPod> = selected.pods.iter().map(|(pod, _)| pod).collect();
        let pending = object.pending(&pods);
        // The agents apply the object when that command ends.
        if let Some(why) = pods.iter().find_map(|pod| object.conflict_on(&pod.node)) {
            return Err(TestbedError::new(ErrorKind::Held, why));
        }

        let mut missed = None;
        if pending.is_empty() {
            let task = validated(&object.json)?;
            missed = self.missed_services(&task, selected.pods.clone())?.pop();
        }

        let with_problem = pods.iter().filter_map(|pod| {
            let problem = if pending.contains(pod.node.as_str()) {
                format!("the agent on {} does not answer", pod.node)
            } else {
                object.problem_on(&pod.node).or_else(|| missed.clone())?
            };
            Some((self.node_name(pod), problem))
        });
        let obstacles = undelayable(&selected.obstacles);
        obstacles
            .map(|(name, error)| (name.clone(), error.to_string()))
            .chain(with_problem)
            .map(|(name, why)| Ok((name.parse().map_err(mismatch)?, why)))
            .collect()
    }
}
