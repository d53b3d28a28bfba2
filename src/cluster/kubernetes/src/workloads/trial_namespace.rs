//! The namespace in which a trial of a plan runs a user's application.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use longhaul_core::log::OrLog;
use longhaul_rescheduler::TRIAL_NAMESPACE;
use longhaul_rescheduler::api::{
    ApiClient, ApiError, POD_MOVES, RESCHEDULERS, WEBHOOKS, find, list,
};
use longhaul_rescheduler::cluster::{ClusterSnapshot, PartialObject, Pod, Service};
use longhaul_rescheduler::controller::ReschedulerOverview;
use longhaul_rescheduler::moves::{NAME, PodMove};
use longhaul_rescheduler::traffic::{TrafficError, observe};

use crate::kubectl::{Kubectl, KubectlError, text};

/// Timeout for pods to start, including image pulls, and for the namespace to be deleted.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Label that marks the namespace as created by a trial. A namespace without it is never deleted.
const LABEL: &str = "longhaul.dev/trial";

#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    #[error(
        "the plan needs the rescheduler; install it: longhaul manifests rescheduler | kubectl \
         apply -f -"
    )]
    NoRescheduler,
    #[error(
        "the rescheduler needs the node latencies to be measured at least once per observation \
         window; run: longhaul manifests measure --every 10s | kubectl apply -f -"
    )]
    NoDelays,
    #[error(
        "the namespace {TRIAL_NAMESPACE} already exists and was not created by a trial; delete or \
         rename it"
    )]
    Foreign,
    #[error(
        "timed out waiting for the namespace {TRIAL_NAMESPACE} of an earlier trial to be deleted"
    )]
    Stuck,
    #[error(
        "the {0} is not namespaced and would outlive the trial; apply it yourself, and remove it \
         from the application's manifests"
    )]
    ClusterScoped(String),
    #[error("{}: {}", .0.display(), .1)]
    File(PathBuf, KubectlError),
    #[error("timed out waiting for the Deployment {0} to become ready")]
    Unready(String),
    #[error("{workload} should have started on {wanted}, but the scheduler put it on {found}")]
    Misplaced {
        workload: String,
        wanted: String,
        found: String,
    },
    #[error(
        "the entry point `{0}` does not match any Service with a cluster IP and the requested port"
    )]
    NoEntry(String),
    #[error("interrupted")]
    Interrupted,
    #[error(transparent)]
    Traffic(#[from] TrafficError),
    #[error(transparent)]
    Kubectl(#[from] KubectlError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// The Kubernetes objects in an application's manifests.
#[derive(Debug, Clone)]
pub struct ApplicationObjects(Vec<Value>);

impl ApplicationObjects {
    /// Parses `files`, each a name and its content, with `kubectl` and moves their objects into the
    /// trial's namespace.
    pub fn parse(kubectl: &Kubectl, files: &[(PathBuf, String)]) -> Result<Self, TrialError> {
        let mut objects = Vec::new();
        for (name, text) in files {
            let parsed = parse_file(kubectl, text);
            objects.extend(parsed.map_err(|error| TrialError::File(name.clone(), error))?);
        }
        objects.retain(|object| object["kind"] != "Namespace");
        for object in &mut objects {
            if object["metadata"]["namespace"].is_null() {
                let name = format!(
                    "{} {}",
                    text(object, "/kind"),
                    text(object, "/metadata/name")
                );
                return Err(TrialError::ClusterScoped(name));
            }
            object["metadata"]["namespace"] = json!(TRIAL_NAMESPACE);
        }
        // Create objects with pod templates last, as pods only see the Services that exist when
        // they start.
        objects.sort_by_key(|object| !object["spec"]["template"].is_null());
        Ok(Self(objects))
    }

    /// Returns the name and the number of replicas of each Deployment, in the order of the files.
    pub fn deployments(&self) -> Vec<(String, usize)> {
        self.0
            .iter()
            .filter(|object| object["kind"] == "Deployment")
            .map(|object| {
                let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1);
                (
                    text(object, "/metadata/name").to_owned(),
                    usize::try_from(replicas).unwrap_or(0),
                )
            })
            .collect()
    }

    /// Restricts all pods to `nodes`, and gives each Deployment a preferred node affinity for its
    /// nodes in `start`. The preference has the lowest weight, so that the rescheduler's moves
    /// override it.
    fn confine(&mut self, nodes: Option<&[String]>, start: &BTreeMap<String, Vec<String>>) {
        for object in self
            .0
            .iter_mut()
            .filter(|object| object["spec"]["template"]["spec"].is_object())
        {
            let start = start
                .get(text(object, "/metadata/name"))
                .filter(|_| object["kind"] == "Deployment");
            let affinity = &mut object["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
            if let Some(start) = start {
                let preferred = &mut affinity["preferredDuringSchedulingIgnoredDuringExecution"];
                let own = preferred.as_array().into_iter().flatten().cloned();
                let terms = start
                    .iter()
                    .map(|node| json!({"weight": 1, "preference": on_node(&json!({}), node)}));
                *preferred = own.chain(terms).collect();
            }
            if let Some(nodes) = nodes {
                let required = &mut affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"];
                let own = required
                    .as_array()
                    .cloned()
                    .unwrap_or_else(|| vec![json!({})]);
                *required = own
                    .iter()
                    .flat_map(|term| nodes.iter().map(|node| on_node(term, node)))
                    .collect();
            }
        }
    }
}

fn parse_file(kubectl: &Kubectl, text: &str) -> Result<Vec<Value>, KubectlError> {
    let args = [
        "create",
        "--dry-run=client",
        "--output=json",
        "--filename=-",
    ];
    let output = kubectl.run(&args, Some(text.to_owned()))?;
    let mut objects = Vec::new();
    for document in serde_json::Deserializer::from_slice(&output).into_iter() {
        let document: Value = document.map_err(KubectlError::Malformed)?;
        objects.extend(
            document["items"]
                .as_array()
                .cloned()
                .unwrap_or_else(|| vec![document]),
        );
    }
    Ok(objects)
}

/// Narrows a node selector term to one node.
fn on_node(term: &Value, node: &str) -> Value {
    let own = term["matchFields"]
        .as_array()
        .into_iter()
        .flatten()
        .cloned();
    let mut narrowed = term.clone();
    narrowed["matchFields"] = own
        .chain([json!({"key": "metadata.name", "operator": "In", "values": [node]})])
        .collect();
    narrowed
}

/// A summary of the rescheduler's activity in a trial.
#[derive(Debug)]
pub struct ReschedulerActivity {
    pub moves: Vec<PodMove>,
    pub rollbacks: usize,
    /// The error in the improvement that the rescheduler predicted for its last round of moves, as
    /// a fraction of the prediction.
    pub prediction_error: Option<f64>,
    /// The reason why the rescheduler cannot observe the application, if any.
    pub problem: Option<String>,
}

/// The namespace of a trial. Dropping it deletes the namespace.
pub struct TrialNamespace<'a> {
    kubectl: &'a Kubectl,
    is_stopped: &'a dyn Fn() -> bool,
}

fn namespace_path() -> String {
    format!("/api/v1/namespaces/{TRIAL_NAMESPACE}")
}

impl<'a> TrialNamespace<'a> {
    /// Creates the namespace and allows the rescheduler to act in it. The caller has exclusive use
    /// of the testbed, so an existing namespace is left over from an earlier trial.
    pub fn create(
        kubectl: &'a Kubectl,
        window: Duration,
        is_stopped: &'a dyn Fn() -> bool,
    ) -> Result<Self, TrialError> {
        let webhook: Value =
            find(kubectl, WEBHOOKS.named(None, NAME))?.ok_or(TrialError::NoRescheduler)?;
        let rows = kubectl.latencies().map_err(|_| TrialError::NoDelays)?;
        let longest = window.max(Duration::from_secs(10));
        if rows.is_empty()
            || rows
                .iter()
                .any(|row| row.spec.interval.as_duration() > longest)
        {
            return Err(TrialError::NoDelays);
        }
        let leftover: Vec<PartialObject> = kubectl.list(&[
            "namespaces",
            &format!("--field-selector=metadata.name={TRIAL_NAMESPACE}"),
        ])?;
        if leftover
            .iter()
            .any(|namespace| namespace.metadata.label(LABEL).is_none())
        {
            return Err(TrialError::Foreign);
        }
        let namespace = Self {
            kubectl,
            is_stopped,
        };
        namespace.delete()?;
        let account = json!({
            "kind": "ServiceAccount",
            "name": NAME,
            "namespace": webhook["webhooks"][0]["clientConfig"]["service"]["namespace"],
        });
        let objects = [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": TRIAL_NAMESPACE, "labels": {LABEL: "true"}}}),
            json!({
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "RoleBinding",
                "metadata": {"name": NAME, "namespace": TRIAL_NAMESPACE},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": format!("{NAME}-namespace")},
                "subjects": [account],
            }),
        ];
        kubectl.write("create", &objects)?;
        Ok(namespace)
    }

    /// Deletes the namespace and waits until it is gone.
    pub fn delete(&self) -> Result<(), TrialError> {
        self.request_deletion()?;
        self.wait(|| match self.kubectl.get(&namespace_path()) {
            Ok(_) => Ok(Some(TrialError::Stuck)),
            Err(ApiError::NotFound(_)) => Ok(None),
            Err(error) => Err(error.into()),
        })
    }

    fn request_deletion(&self) -> Result<(), ApiError> {
        match self.kubectl.delete(&namespace_path()) {
            // A conflict means that the namespace is already being deleted.
            Err(ApiError::NotFound(_) | ApiError::Conflict(_)) => Ok(()),
            result => result,
        }
    }

    /// Polls until `pending` returns `None`. On timeout, returns the last error that `pending`
    /// returned.
    fn wait(
        &self,
        pending: impl Fn() -> Result<Option<TrialError>, TrialError>,
    ) -> Result<(), TrialError> {
        let start = Instant::now();
        while let Some(error) = pending()? {
            if (self.is_stopped)() {
                return Err(TrialError::Interrupted);
            }
            if start.elapsed() > TIMEOUT {
                return Err(error);
            }
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Starts the application on `nodes`, with the replicas of Deployments on their `start` nodes.
    pub fn deploy(
        &self,
        mut objects: ApplicationObjects,
        nodes: &[String],
        start: &BTreeMap<String, Vec<String>>,
    ) -> Result<(), TrialError> {
        let has_others = self.kubectl.nodes(None)?.len() > nodes.len();
        objects.confine(has_others.then_some(nodes), start);
        self.kubectl.write("create", &objects.0)?;
        self.wait(|| {
            let snapshot = ClusterSnapshot::read(self.kubectl, TRIAL_NAMESPACE)?;
            Ok(snapshot
                .unsettled_deployment()
                .map(|name| TrialError::Unready(name.to_owned())))
        })?;
        let snapshot = ClusterSnapshot::read(self.kubectl, TRIAL_NAMESPACE)?;
        for (workload, replicas) in snapshot.workloads() {
            let found: Vec<&str> = replicas
                .iter()
                .filter_map(|pod| snapshot.pods[*pod].node())
                .collect();
            if let Some(wanted) = start.get(&workload)
                && !found
                    .iter()
                    .all(|node| wanted.iter().any(|name| name == node))
            {
                return Err(TrialError::Misplaced {
                    wanted: wanted.join(", "),
                    found: found.join(", "),
                    workload,
                });
            }
        }
        // A rescheduler that reads Prometheus needs no agents.
        match observe(self.kubectl, None, &snapshot, Duration::from_secs(1), None) {
            Err(TrafficError::NoAgents) if reads_prometheus(self.kubectl)? => Ok(()),
            observed => Ok(observed.map(drop)?),
        }
    }

    /// Returns the address of a Service's port, by default the first.
    pub fn address(&self, service: &str, port: Option<u16>) -> Result<SocketAddr, TrialError> {
        let services: Vec<Service> =
            self.kubectl
                .list(&["services", "--namespace", TRIAL_NAMESPACE])?;
        let address = services
            .iter()
            .filter(|object| object.metadata.name == service)
            .find_map(|object| {
                Some(SocketAddr::new(
                    object.addresses().next()?,
                    object
                        .ports()
                        .find(|offered| port.is_none_or(|port| port == *offered))?,
                ))
            });
        address.ok_or_else(|| TrialError::NoEntry(service.to_owned()))
    }

    /// Returns the nodes of each workload's pods.
    pub fn placement(&self) -> Result<BTreeMap<String, Vec<String>>, TrialError> {
        let snapshot = ClusterSnapshot::read(self.kubectl, TRIAL_NAMESPACE)?;
        let mut workloads = snapshot.workloads();
        // The others are callers from other namespaces.
        workloads.retain(|name, _| !name.contains('/'));
        let placement = workloads.into_iter().map(|(name, replicas)| {
            let nodes = replicas.iter().filter_map(|pod| snapshot.pods[*pod].node());
            (name, nodes.map(str::to_owned).collect())
        });
        Ok(placement.collect())
    }

    pub fn start_rescheduler(&self, spec: &Value) -> Result<(), TrialError> {
        let object = json!({
            "apiVersion": "longhaul.dev/v1alpha1",
            "kind": "Rescheduler",
            "metadata": {"name": "longhaul"},
            "spec": spec,
        });
        self.kubectl
            .create(&RESCHEDULERS.path(Some(TRIAL_NAMESPACE)), &object)?;
        Ok(())
    }

    /// Deletes the `Rescheduler` and all moves, which undoes a move that is still running.
    pub fn stop_rescheduler(&self) -> Result<(), TrialError> {
        let object = RESCHEDULERS.named(Some(TRIAL_NAMESPACE), "longhaul");
        self.kubectl.delete(&object.path())?;

        // Those of an external policy have no owner.
        let moves: Vec<PodMove> = list(self.kubectl, &POD_MOVES.path(Some(TRIAL_NAMESPACE)))?;
        for open in moves.iter().filter(|step| !step.status.phase.is_final()) {
            match self.kubectl.delete(
                &POD_MOVES
                    .named(Some(TRIAL_NAMESPACE), &open.metadata.name)
                    .path(),
            ) {
                Ok(()) | Err(ApiError::NotFound(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    pub fn summary(&self) -> Result<ReschedulerActivity, TrialError> {
        let overview: ReschedulerOverview = find(
            self.kubectl,
            RESCHEDULERS.named(Some(TRIAL_NAMESPACE), "longhaul"),
        )?
        .unwrap_or_default();
        Ok(ReschedulerActivity {
            moves: list(self.kubectl, &POD_MOVES.path(Some(TRIAL_NAMESPACE)))?,
            rollbacks: overview.rollbacks(),
            prediction_error: overview.prediction_error(),
            problem: overview.problem().map(str::to_owned),
        })
    }
}

fn reads_prometheus(kubectl: &Kubectl) -> Result<bool, KubectlError> {
    let pods: Vec<Pod> = kubectl.pods_of_application(NAME, NAME)?;
    Ok(pods
        .iter()
        .flat_map(Pod::arguments)
        .any(|argument| argument.starts_with("--prometheus=")))
}

impl Drop for TrialNamespace<'_> {
    fn drop(&mut self) {
        // If this fails, the next trial deletes the leftovers.
        self.request_deletion()
            .or_log("cannot delete the trial's namespace");
    }
}
