//! [`PodSelection`]: finds the selected pods and manages their `PodDelays` objects.

use std::collections::BTreeSet;
use std::time::Instant;

use serde_json::{Value, json};

use super::delay_objects::write_one;
use super::pod_delays_objects::{self, PodDelaysObject, canonical};
use super::{AGENT_TIMEOUT, POLL_INTERVAL, agent_protocol};
use crate::delay_lifetime::set_end;
use crate::kubectl::KubectlError;
use crate::kubectl::{Kubectl, text};
use crate::pod_delays_validation::{ALLOW_DELAYS, namespaces};
use crate::pod_discovery::SelectedPods;
use crate::service_ports::{PortMapping, port_mappings};
use crate::{
    GROUP, POD_DELAYS_KIND, POD_DELAYS_NAME, POD_DELAYS_PLURAL, PODS, PodDelaysSpec, PodError,
    PodQuery, RegionPod, VERSION, cluster_ip_delays, region_of,
};
use longhaul_core::random::fnv1a;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_rescheduler::cluster::PartialObject;
use longhaul_testbed::port::{
    ConnectPurpose, DelayExpiry, UnresolvedDelays, mismatch, refuse_node_settings,
};
use longhaul_testbed::{ErrorKind, TestbedError};

/// The file from which a process inside a pod can read the pod's namespace.
const POD_NAMESPACE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/// Criteria that select the pods to use as a testbed.
#[derive(Debug, Clone, Default)]
pub struct PodSelection {
    pub kubectl: Kubectl,
    pub labels: String,
    /// Comma-separated namespaces; the `PodDelays` object is created in the first. `None` means the
    /// namespace of kubectl's context.
    pub namespaces: Option<String>,
    /// Label selector for the pods' nodes.
    pub node_selector: Option<String>,
    /// Default delay between pods of the same region.
    pub within: Delay,
    /// Name of the `PodDelays` object; `None` derives it from the selection.
    pub object_name: Option<String>,
}

/// A `PodDelays` object that affects the selected pods.
pub(super) struct OverlappingPodDelays {
    pub(super) object: PodDelaysObject,
    /// True if the object selects exactly the same pods, even with a differently written selector.
    pub(super) is_same: bool,
}

impl PodSelection {
    pub(super) fn choice(&self, needs_regions: bool) -> PodQuery {
        PodQuery {
            labels: self.labels.clone(),
            namespace: self.namespaces.clone(),
            nodes: self.node_selector.clone(),
            needs_regions,
        }
    }

    pub(super) fn select(&self, purpose: ConnectPurpose) -> Result<SelectedPods, TestbedError> {
        let is_strict = purpose == ConnectPurpose::Apply;
        Ok(self
            .kubectl
            .select_pods(&self.choice(is_strict), is_strict)?)
    }

    pub(super) fn with_kubectl(&self, kubectl: &Kubectl) -> Self {
        Self {
            kubectl: kubectl.clone(),
            ..self.clone()
        }
    }

    /// Returns a pod's name as a testbed node. With several namespaces it is `NAME.NAMESPACE`.
    pub(super) fn node_name(&self, pod: &RegionPod) -> String {
        if self
            .namespaces
            .as_ref()
            .is_some_and(|names| names.contains(','))
        {
            format!("{}.{}", pod.name, pod.namespace)
        } else {
            pod.name.clone()
        }
    }

    /// Returns the names of the selected namespaces.
    fn namespace_names(&self) -> Result<Vec<String>, TestbedError> {
        if let Some(names) = &self.namespaces {
            return Ok(names.split(',').map(str::to_owned).collect());
        }
        // Inside a pod kubectl has no context, and uses the pod's namespace.
        let context = [
            "config",
            "view",
            "--minify",
            "--output=jsonpath={..namespace}",
        ];
        let name = match self.kubectl.run(&context, None) {
            Ok(name) => name,
            Err(error) => std::fs::read(POD_NAMESPACE).map_err(|_| error)?,
        };
        let name = String::from_utf8_lossy(&name).trim().to_owned();
        Ok(vec![if name.is_empty() {
            "default".to_owned()
        } else {
            name
        }])
    }

    /// Returns the `PodDelays` objects that select some of these pods or have an equivalent
    /// selection, and separately all other objects.
    pub(super) fn related(
        &self,
    ) -> Result<(Vec<OverlappingPodDelays>, Vec<PodDelaysObject>), TestbedError> {
        let objects = pod_delays_objects::list(&self.kubectl, self.namespaces.as_deref())?;
        if objects.is_empty() {
            return Ok((Vec::new(), objects));
        }
        let own_namespaces: BTreeSet<String> = self.namespace_names()?.into_iter().collect();
        let labels = format!("--selector={}", self.labels);
        let own = self
            .kubectl
            .list_in::<PartialObject>(self.namespaces.as_deref(), &["pods", &labels]);
        let mut related = Vec::new();
        let mut others = Vec::new();
        for object in objects {
            let theirs: BTreeSet<String> = namespaces(&object.json).into_iter().collect();
            let has_same_labels = canonical(object.labels()) == canonical(&self.labels);
            let (overlaps, is_same) = if theirs.is_disjoint(&own_namespaces) {
                (false, false)
            } else if has_same_labels {
                (true, theirs == own_namespaces)
            } else {
                let own = own
                    .as_ref()
                    .map_err(|error| TestbedError::new(ErrorKind::Tool, error.to_string()))?;
                let own: BTreeSet<String> =
                    own.iter().map(|pod| pod.metadata.uid.clone()).collect();
                let selected = object.selected(&self.kubectl)?.unwrap_or_default();
                (!selected.is_disjoint(&own), selected == own)
            };
            if overlaps {
                related.push(OverlappingPodDelays { object, is_same });
            } else {
                others.push(object);
            }
        }
        Ok((related, others))
    }

    /// Deletes the `PodDelays` objects that affect these pods. Returns a message for the user about
    /// each.
    pub(super) fn delete_objects(&self) -> Result<Vec<String>, TestbedError> {
        let mut lines = Vec::new();
        for OverlappingPodDelays { object, is_same } in self.related()?.0 {
            object.delete(&self.kubectl)?;
            let scope = if is_same {
                ""
            } else {
                ", including pods outside the current selection"
            };
            lines.push(format!(
                "deleted {object}: pods matching `{}` no longer have network delays{scope}",
                object.labels()
            ));
        }
        Ok(lines)
    }

    pub(super) fn object(
        &self,
        delays: &UnresolvedDelays,
        expiry: DelayExpiry,
    ) -> Result<Value, TestbedError> {
        if self.node_selector.is_some() {
            return Err(unsupported(
                "--selector cannot be combined with --for, because pods that start later may run \
                 on other nodes; omit one of them",
            ));
        }
        if !delays.backends.by_node.is_empty() {
            return Err(unsupported(
                "--node-backend cannot be combined with --for, because pods that start later have \
                 other names; omit --node-backend",
            ));
        }
        refuse_node_settings(&delays.table, &delays.place)?;
        let spec = PodDelaysSpec {
            backend: delays.backends.default,
            ..PodDelaysSpec::from_table(&self.labels, &delays.table, self.within)
                .map_err(|error| unsupported(&error.to_string()))?
        };
        let mut object = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": POD_DELAYS_KIND,
            "metadata": { "name": self.object_name.as_deref().unwrap_or(POD_DELAYS_NAME) },
            "spec": spec,
        });
        set_end(&mut object, expiry);
        let names: Vec<&str> = self
            .namespaces
            .iter()
            .flat_map(|names| names.split(','))
            .collect();
        if let [own, others @ ..] = names.as_slice() {
            object["metadata"]["namespace"] = json!(own);
            if !others.is_empty() {
                object["spec"]["namespaces"] = json!(others);
            }
        }
        Ok(object)
    }

    /// Fails unless all agents can read the objects that this version writes. Each of them reads
    /// every object, as a selected pod may start on any node.
    pub(super) fn check_agents(&self) -> Result<(), TestbedError> {
        agent_protocol::check(&self.kubectl, PODS, |_| true)
    }

    /// Fails unless every selected namespace after the first has the label that allows delays. The
    /// agents check this too, so a user who may not read namespaces gets the error from them.
    pub(super) fn check_namespaces(&self) -> Result<(), TestbedError> {
        for name in self
            .namespaces
            .iter()
            .flat_map(|names| names.split(',').skip(1))
        {
            let selector = format!("--field-selector=metadata.name={name}");
            let Ok(found) = self
                .kubectl
                .list::<PartialObject>(&["namespaces", &selector])
            else {
                continue;
            };
            if found
                .iter()
                .all(|namespace| namespace.metadata.label(ALLOW_DELAYS) != Some("true"))
            {
                return Err(mismatch(crate::pod_delays_validation::not_allowed(name)));
            }
        }
        Ok(())
    }

    /// Returns the pods that run now. Fails if the table of `delays` lacks the region of one.
    pub(super) fn check_regions(
        &self,
        delays: &UnresolvedDelays,
    ) -> Result<SelectedPods, TestbedError> {
        let selected = self.kubectl.select_pods(&self.choice(true), false)?;
        for (pod, _) in &selected.pods {
            region(pod, delays.table.matrix().names(), &delays.place)?;
        }
        Ok(selected)
    }

    /// Gives a new `PodDelays` object its namespace and name, and returns the one that it replaces:
    /// the one called `object_name` if that is set, and otherwise one that selects the same pods or
    /// is inactive. Fails if another object already delays some of the pods.
    pub(super) fn place(
        &self,
        mut object: Value,
    ) -> Result<(Value, Option<PodDelaysObject>), TestbedError> {
        let (related, others) = self.related()?;
        let own_namespace = self.namespace_names()?.swap_remove(0);
        let replaced = related.iter().position(|candidate| {
            candidate.object.namespace() == own_namespace
                && self
                    .object_name
                    .as_deref()
                    .map_or(candidate.is_same || !candidate.object.is_active(), |name| {
                        name == candidate.object.name()
                    })
        });
        if let Some((_, rival)) = related
            .iter()
            .enumerate()
            .find(|(index, candidate)| Some(*index) != replaced && candidate.object.is_active())
        {
            let message = format!(
                "{} already applies delays to pods matching `{}`; delete it first: {}",
                rival.object,
                rival.object.labels(),
                rival.object.clear_command()
            );
            return Err(TestbedError::new(ErrorKind::Held, message));
        }
        let name = text(&object, "/metadata/name").to_owned();
        let namesake = others
            .iter()
            .find(|other| other.namespace() == own_namespace && other.name() == name);
        let replaced = match (replaced, namesake) {
            (Some(index), _) => Some(&related[index].object),
            (None, Some(other)) if other.is_active() && self.object_name.is_none() => {
                let digest = fnv1a(Vec::from_iter(canonical(&self.labels)).join(",").bytes());
                object["metadata"]["name"] = json!(format!("{name}-{:06x}", digest & 0xff_ffff));
                None
            }
            (None, namesake) => namesake,
        };
        object["metadata"]["namespace"] = json!(own_namespace);
        if let Some(replaced) = replaced {
            object["metadata"]["name"] = json!(replaced.name());
        }
        Ok((object, replaced.cloned()))
    }

    /// Creates `object`, or gives its spec to the `earlier` one.
    pub(super) fn replace(
        &self,
        object: &Value,
        earlier: Option<&PodDelaysObject>,
    ) -> Result<(), TestbedError> {
        let mut wanted = earlier.map_or(object, |earlier| &earlier.json).clone();
        wanted["spec"] = object["spec"].clone();
        write_one(&self.kubectl, POD_DELAYS_PLURAL, &wanted).map(drop)
    }

    /// Waits until the agents of all selected pods have applied `object`.
    pub(super) fn wait_for_agents(
        &self,
        object: &PodDelaysObject,
    ) -> Result<(PodDelaysObject, SelectedPods), TestbedError> {
        let (object, selected) = self.poll_agents(object)?;
        let pods: Vec<&RegionPod> = selected.pods.iter().map(|(pod, _)| pod).collect();
        let pending = Vec::from_iter(object.pending(&pods)).join(", ");
        if pending.is_empty() {
            return Ok((object, selected));
        }

        let message = format!(
            "timed out waiting for the agents on {pending}; see: kubectl --namespace {PODS} get \
             pods --output wide"
        );
        Err(TestbedError::new(ErrorKind::Node, message))
    }

    /// Like [`wait_for_agents`](Self::wait_for_agents), but a timeout is no error.
    pub(super) fn poll_agents(
        &self,
        object: &PodDelaysObject,
    ) -> Result<(PodDelaysObject, SelectedPods), TestbedError> {
        let start = Instant::now();
        loop {
            let object = object.reload(&self.kubectl)?;
            let selected = self.kubectl.select_pods(&self.choice(true), false)?;
            let pods: Vec<&RegionPod> = selected.pods.iter().map(|(pod, _)| pod).collect();
            if object.pending(&pods).is_empty() || start.elapsed() > AGENT_TIMEOUT {
                return Ok((object, selected));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the mapped ports of the Services in the selected namespaces.
    pub(super) fn port_mappings(&self) -> Result<Vec<PortMapping>, KubectlError> {
        let namespaces = self.namespaces.as_deref();
        let services = self.kubectl.list_in(namespaces, &["services"])?;
        let slices = self.kubectl.list_in(namespaces, &["endpointslices"])?;
        Ok(port_mappings(&services, &slices))
    }

    /// Returns the Services of the selected namespaces.
    pub(super) fn frontends(
        &self,
    ) -> Result<Vec<cluster_ip_delays::ClusterIpService>, TestbedError> {
        let namespaces = self.namespaces.as_deref();
        let services = self.kubectl.list_in(namespaces, &["services"])?;
        let slices = self.kubectl.list_in(namespaces, &["endpointslices"])?;
        Ok(cluster_ip_delays::frontends(&services, &slices))
    }
}

fn unsupported(message: &str) -> TestbedError {
    TestbedError::new(ErrorKind::Unsupported, message.to_owned())
}

/// Returns the pods that cannot be delayed, except those without an address, which send no packets
/// anyway.
pub(super) fn undelayable(
    obstacles: &[(String, PodError)],
) -> impl Iterator<Item = &(String, PodError)> {
    obstacles
        .iter()
        .filter(|(_, error)| !matches!(error, PodError::NoAddress { .. }))
}

pub(super) fn region(
    pod: &RegionPod,
    regions: &[NodeName],
    source: &str,
) -> Result<NodeIndex, TestbedError> {
    region_of(regions, &pod.region).ok_or_else(|| {
        let known: Vec<&str> = regions.iter().map(NodeName::as_str).take(20).collect();
        mismatch(format!(
            "pod `{}` is in region `{}`, but {source} has only these regions: {}",
            pod.name,
            pod.region,
            known.join(", ")
        ))
    })
}
