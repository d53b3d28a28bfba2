//! Options for Kubernetes clusters, which are accessed through the user's `kubectl`.

mod latencies;
mod manifests;
mod recording;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

pub(super) use self::manifests::{ManifestsArgs, run as run_manifests};

use longhaul_core::units::Delay;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::testbeds::{NodeMap, NodeSelection, PodSelection};
use longhaul_testbed::port::TestbedSelection;

/// Chooses a cluster, as `kubectl` does.
#[derive(Debug, Clone, Default, Args)]
pub(super) struct KubeArgs {
    /// Use the nodes of the current Kubernetes context instead of a lab
    #[arg(long)]
    kube: bool,
    /// Kubeconfig context to use; implies --kube
    #[arg(long)]
    context: Option<String>,
    /// Kubeconfig file to use; implies --kube
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Use only the nodes that match this label selector, such as pool=edge; implies --kube
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    selector: Option<String>,
    /// Use the pods that match this label selector, such as app=geth, instead of the cluster's
    /// nodes; implies --kube
    #[arg(long, value_name = "SELECTOR", group = "namespaced")]
    pods: Option<String>,
    /// Namespace of the pods, or a comma-separated list [default: from the current context]
    #[arg(long, short, value_name = "NAMESPACE", requires = "namespaced")]
    namespace: Option<String>,
}

/// How a matrix is put on the nodes of a cluster.
#[derive(Debug, Clone, Default, Args)]
pub(super) struct KubeMatrixArgs {
    /// Mapping of matrix nodes to cluster nodes: n1=worker-a,n2=worker-b, or `sorted` to assign
    /// them in name order
    #[arg(long, value_name = "MAP", conflicts_with = "remote")]
    map: Option<NodeMap>,
    /// Also impair the cluster's own traffic (kubelet, API server, etcd, DNS, ssh and BGP), which
    /// is exempt by default
    #[arg(long, conflicts_with = "remote")]
    no_protect: bool,
    /// Delay only the traffic between the nodes' own IP addresses, and leave pod traffic undelayed
    #[arg(long, conflicts_with = "remote")]
    nodes_only: bool,
    /// One-way delay between Kubernetes pods in the same region, if the matrix does not specify one
    #[arg(long = "local-delay", value_name = "DELAY", requires = "pods")]
    within: Option<Delay>,
    /// Name of the Kubernetes `PodDelays` object that stores the delays when --for is given
    /// [default: `delays`, or derived from the selector]
    #[arg(long, value_name = "NAME", requires = "pods")]
    object_name: Option<String>,
}

impl KubeArgs {
    /// Returns the values that select a cluster and its nodes or pods, if any are given.
    pub(super) fn key(&self) -> Option<serde_json::Value> {
        let file = self.kubeconfig.clone().map(PathBuf::into_os_string);
        let file = file.or_else(|| std::env::var_os("KUBECONFIG"));
        let file = file.map(|file| file.to_string_lossy().into_owned());
        self.is_given().then(|| {
            serde_json::json!([self.context, file, self.selector, self.pods, self.namespace])
        })
    }

    /// Returns `true` if any option selects a cluster.
    pub(super) fn is_given(&self) -> bool {
        let chooses_cluster = self.context.is_some() || self.kubeconfig.is_some();
        self.kube || chooses_cluster || self.selector.is_some() || self.has_pods()
    }

    pub(super) fn kubectl(&self) -> anyhow::Result<Kubectl> {
        Ok(Kubectl::from_environment(
            self.context.as_deref(),
            self.kubeconfig.as_deref(),
        )?)
    }

    /// Returns the `kubectl` wrapper for submitting a job. Jobs accept a namespace option but no
    /// selector.
    pub(super) fn job_kubectl(&self) -> anyhow::Result<Kubectl> {
        anyhow::ensure!(
            self.selector.is_none(),
            "--selector cannot be used with --engine, because the cluster schedules the job's pods"
        );
        let mut kubectl = self.kubectl()?;
        kubectl.arguments.extend(
            self.namespace
                .iter()
                .map(|name| format!("--namespace={name}")),
        );
        Ok(kubectl)
    }

    /// Runs `longhaul clear --moves`.
    pub(super) fn clear_moves(&self, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
        super::workloads::clear_moves(&self.kubectl()?, self.namespace.as_deref(), out)
    }

    /// Returns `true` if the options select pods instead of nodes.
    pub(super) const fn has_pods(&self) -> bool {
        self.pods.is_some()
    }

    /// Returns `true` if testbed agents run in the cluster.
    pub(super) fn has_testbed(&self) -> anyhow::Result<bool> {
        Ok(self.nodes(&KubeMatrixArgs::default())?.has_agents()?)
    }

    pub(super) fn nodes(&self, matrix: &KubeMatrixArgs) -> anyhow::Result<NodeSelection> {
        Ok(NodeSelection {
            kubectl: self.kubectl()?,
            selector: self.selector.clone(),
            map: matrix.map.clone(),
            no_protect: matrix.no_protect,
            nodes_only: matrix.nodes_only,
            ..NodeSelection::default()
        })
    }

    pub(super) fn select_nodes(
        &self,
        matrix: &KubeMatrixArgs,
    ) -> anyhow::Result<Option<Box<dyn TestbedSelection>>> {
        if !self.is_given() || self.has_pods() {
            return Ok(None);
        }
        Ok(Some(Box::new(self.nodes(matrix)?)))
    }

    pub(super) fn select_pods(
        &self,
        matrix: &KubeMatrixArgs,
    ) -> anyhow::Result<Option<Box<dyn TestbedSelection>>> {
        let Some(labels) = &self.pods else {
            return Ok(None);
        };
        anyhow::ensure!(
            matrix.map.is_none() && !matrix.no_protect && !matrix.nodes_only,
            "--map, --no-protect and --nodes-only cannot be used with --pods; each pod gets the \
             delays of its region"
        );
        Ok(Some(Box::new(PodSelection {
            kubectl: self.kubectl()?,
            labels: labels.clone(),
            namespaces: self.namespace.clone(),
            node_selector: self.selector.clone(),
            within: matrix.within.unwrap_or_default(),
            object_name: matrix.object_name.clone(),
        })))
    }
}

/// Strips the long request URL from the error message of an unreachable node.
pub(super) fn without_address(message: &str) -> &str {
    message
        .split_once("\"https://")
        .and_then(|(_, rest)| rest.split_once("\": "))
        .map_or(message, |(_, cause)| cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_url_from_node_errors() {
        let message = "Internal error occurred: Post \"https://10.7.0.13:10250/exec/a/b?command=c\": dial tcp 10.7.0.13:10250: no route";
        assert_eq!(
            without_address(message),
            "dial tcp 10.7.0.13:10250: no route"
        );
        assert_eq!(
            without_address("it was \"silent\": gone"),
            "it was \"silent\": gone"
        );
    }
}
