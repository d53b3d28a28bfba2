//! A snapshot of the cluster objects that affect moves in one namespace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;

use super::objects::{Deployment, DisruptionBudget, Node, PodMetrics, Service, UntypedObject};
use super::pod::Pod;
use super::resource_amounts::ResourceAmounts;
use crate::api::{self, ApiClient, ApiError, list, list_map, start};

/// Measured usage by namespace and pod.
pub(crate) type PodUsageMap = BTreeMap<(String, String), ResourceAmounts>;

#[derive(Debug, Clone, Default)]
pub struct ClusterSnapshot {
    pub namespace: String,
    pub nodes: Vec<Node>,
    /// The pods of all namespaces, since they all use resources and can have affinities. Those of
    /// other namespaces lack the fields that matter only for moving them.
    pub pods: Vec<Pod>,
    pub(crate) deployments: Vec<Deployment>,
    pub(crate) services: Vec<Service>,
    pub(crate) budgets: Vec<DisruptionBudget>,
    pub(crate) network_policies: Vec<UntypedObject>,
    pub(crate) claims: Vec<UntypedObject>,
    /// Empty without a metrics server.
    pub(crate) usage: Arc<PodUsageMap>,
}

impl ClusterSnapshot {
    /// Reads a snapshot, with concurrent requests if `api` allows them.
    pub fn read(api: &dyn ApiClient, namespace: &str) -> Result<Self, ApiError> {
        let own = Some(namespace);
        thread::scope(|scope| {
            let nodes = start(api, scope, || match api.cache() {
                Some(cache) => cache.nodes(api),
                None => list(api, &api::NODES.path(None)),
            });
            let pods = start(api, scope, || match api.cache() {
                Some(cache) => cache.pods(api, namespace),
                None => read_pods(api, namespace),
            });
            let deployments = start(api, scope, || list(api, &api::DEPLOYMENTS.path(own)));
            let services = start(api, scope, || list(api, &api::SERVICES.path(own)));
            let budgets = start(api, scope, || list(api, &api::BUDGETS.path(own)));
            let policies = start(api, scope, || list(api, &api::NETWORK_POLICIES.path(own)));
            let claims = start(api, scope, || list(api, &api::CLAIMS.path(own)));
            let usage = match api.cache() {
                Some(cache) => cache.usage(api),
                None => read_usage(api),
            };
            Ok(Self {
                namespace: namespace.to_owned(),
                nodes: nodes()?,
                pods: pods()?,
                deployments: deployments()?,
                services: services()?,
                budgets: budgets()?,
                network_policies: policies()?,
                claims: claims()?,
                usage,
            })
        })
    }

    /// Returns the name of a pod's workload: `cart`, or `other/cart` in another namespace.
    pub fn workload_of(&self, pod: &Pod) -> String {
        let (_, name) = pod.workload();
        if pod.metadata.namespace == self.namespace {
            name.to_owned()
        } else {
            format!("{}/{name}", pod.metadata.namespace)
        }
    }

    /// Returns the indices of the active, scheduled pods of every workload.
    pub fn workloads(&self) -> BTreeMap<String, Vec<usize>> {
        let mut workloads = BTreeMap::<String, Vec<usize>>::new();
        for (index, pod) in self.pods.iter().enumerate() {
            if pod.is_active() && pod.node().is_some_and(|name| self.node(name).is_some()) {
                workloads
                    .entry(self.workload_of(pod))
                    .or_default()
                    .push(index);
            }
        }
        workloads
    }

    /// Returns the namespace's workloads that are behind a Service, each with the first such
    /// Service.
    pub fn served_workloads(&self) -> BTreeMap<&str, &Service> {
        let mut served = BTreeMap::new();
        for pod in self
            .pods
            .iter()
            .filter(|pod| pod.metadata.namespace == self.namespace)
        {
            let (_, name) = pod.workload();
            if !served.contains_key(name) {
                let service = self
                    .services
                    .iter()
                    .find(|service| service.selects(&pod.metadata.labels));
                served.extend(service.map(|service| (name, service)));
            }
        }
        served
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.metadata.name == name)
    }

    /// Returns a Deployment that lacks ready replicas, if there is one.
    pub fn unsettled_deployment(&self) -> Option<&str> {
        let workloads = self.workloads();
        let unsettled = self.deployments.iter().find(|deployment| {
            let replicas = workloads
                .get(&deployment.metadata.name)
                .map_or(&[][..], Vec::as_slice);
            self.check_settled(deployment, replicas).is_err()
        });
        unsettled.map(|deployment| deployment.metadata.name.as_str())
    }

    pub(crate) fn deployment(&self, name: &str) -> Option<&Deployment> {
        self.deployments
            .iter()
            .find(|deployment| deployment.metadata.name == name)
    }

    /// Returns the larger of a pod's requests and its measured usage.
    pub(crate) fn demand(&self, pod: &Pod) -> ResourceAmounts {
        let mut demand = pod.requests();
        let key = (pod.metadata.namespace.clone(), pod.metadata.name.clone());
        if let Some(usage) = self.usage.get(&key) {
            demand.raise_to(usage);
        }
        demand
    }
}

fn read_pods(api: &dyn ApiClient, namespace: &str) -> Result<Vec<Pod>, ApiError> {
    list_map(api, &api::PODS.path(None), |pod: Pod| {
        if pod.metadata.namespace == namespace {
            pod.compact()
        } else {
            pod.into_foreign()
        }
    })
}

pub(super) fn read_usage(api: &dyn ApiClient) -> Arc<PodUsageMap> {
    let entries = list_map(api, &api::POD_METRICS.path(None), |pod: PodMetrics| {
        let mut usage = ResourceAmounts::default();
        for container in &pod.containers {
            usage.add(&container.usage);
        }
        ((pod.metadata.namespace, pod.metadata.name), usage)
    });
    // The metrics API is optional.
    Arc::new(entries.unwrap_or_default().into_iter().collect())
}
