//! The commands for a user's workloads: `traffic`, `place --kube` and `move`.

mod clear;
mod delays_in_force;
mod move_checks;
mod move_command;
mod move_output;
mod move_probes;
mod place;
mod recommendation_output;
mod traffic;
mod traffic_plot;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use longhaul_core::shell_quoting::quoted;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::time::DurationWithUnit;
use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, PrometheusClient};
use longhaul_rescheduler::traffic::{
    IgnoredCallers, MetricSourceQueries, SOURCES, TrafficGraph, WorkloadNameMap, observe,
};

pub(super) use self::clear::clear_moves;
pub(super) use self::move_command::{MoveArgs, run as run_move};
pub(super) use self::place::{ObjectiveArgs, Options, Outputs, run as run_place};
pub(super) use self::traffic::{TrafficArgs, run as run_traffic};
use super::shared_args::{read_text, table_text};
use longhaul_core::program::time;
use longhaul_core::units::Span;
use longhaul_kubernetes::kubectl::Kubectl;

const DEFAULT_WINDOW: &str = "5m";

/// Chooses a namespace and the source of its traffic.
#[derive(Debug, Clone, Args)]
pub(super) struct TrafficSourceArgs {
    /// Use the cluster of the current Kubernetes context
    #[arg(long)]
    kube: bool,
    /// Kubeconfig context to use; implies --kube
    #[arg(long)]
    context: Option<String>,
    /// Kubeconfig file to use; implies --kube
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the workloads [default: from the current context]
    #[arg(long, value_name = "NAMESPACE", value_parser = parse_name)]
    namespace: Option<String>,
    /// Prometheus server with service mesh metrics, as a URL or as NAMESPACE/SERVICE:PORT[/PATH]
    /// [default: query longhaul's traffic agents]
    // Parsed later, because clap would print a malformed address with its password.
    #[arg(long, value_name = "ADDRESS")]
    prometheus: Option<String>,
    /// Directory with Prometheus credentials; may contain the files token, username, password,
    /// headers, ca.crt, tls.crt and tls.key
    #[arg(long, value_name = "DIR", requires = "prometheus")]
    prometheus_credentials: Option<PathBuf>,
    /// Cluster whose metrics to read from a shared Prometheus, such as cluster=prod, or `all` to
    /// sum them
    #[arg(long, value_name = "LABEL=NAME", requires = "prometheus")]
    prometheus_cluster: Option<ClusterSelector>,
    /// Source of the traffic metrics in Prometheus: istio, linkerd, opentelemetry, or a file of
    /// custom queries [default: the first that has data]
    #[arg(long = "metrics", value_name = "NAME", requires = "prometheus")]
    source: Option<String>,
    /// Table that maps service names in the Prometheus metrics to workloads, with the columns
    /// name,workload
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    names: Option<PathBuf>,
    /// Time window of traffic to analyse, ending now
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_WINDOW, value_parser = time(Span::from_secs(1), Span::from_secs(90 * 86_400)))]
    over: Span,
}

impl TrafficSourceArgs {
    pub(super) fn has_cluster(&self) -> bool {
        self.kube || self.context.is_some() || self.kubeconfig.is_some()
    }

    fn kubectl(&self) -> anyhow::Result<Kubectl> {
        Ok(Kubectl::from_environment(
            self.context.as_deref(),
            self.kubeconfig.as_deref(),
        )?)
    }

    fn namespace(&self, kubectl: &Kubectl) -> anyhow::Result<String> {
        match &self.namespace {
            Some(namespace) => Ok(namespace.clone()),
            None => Ok(parse_name(&kubectl.context_namespace()?)?),
        }
    }

    /// Returns the options that choose the same cluster and namespace, for a suggested command.
    fn as_flags(&self, namespace: &str) -> String {
        format!("--kube {}", self.as_kubectl_flags(namespace))
    }

    fn as_kubectl_flags(&self, namespace: &str) -> String {
        let mut flags = Vec::new();
        flags.extend(
            self.context
                .iter()
                .map(|context| format!("--context {}", quoted(context))),
        );
        flags.extend(
            self.kubeconfig
                .iter()
                .map(|file| format!("--kubeconfig {}", quoted(&file.to_string_lossy()))),
        );
        flags.push(format!("--namespace {namespace}"));
        flags.join(" ")
    }

    /// Returns the options that choose the same traffic, each after a space.
    fn as_source_flags(&self) -> anyhow::Result<String> {
        let window = DurationWithUnit(self.window()).to_string();
        let options = [
            ("over", (window != DEFAULT_WINDOW).then_some(window)),
            (
                "prometheus",
                self.prometheus()?.map(|client| client.endpoint.to_string()),
            ),
            (
                "prometheus-credentials",
                self.prometheus_credentials
                    .as_ref()
                    .map(|path| path.display().to_string()),
            ),
            (
                "prometheus-cluster",
                self.prometheus_cluster.as_ref().map(ToString::to_string),
            ),
            ("metrics", self.source.clone()),
            (
                "names",
                self.names.as_ref().map(|path| path.display().to_string()),
            ),
        ];
        Ok(options
            .into_iter()
            .filter_map(|(name, value)| Some(format!(" --{name} {}", quoted(&value?))))
            .collect())
    }

    fn window(&self) -> Duration {
        Duration::from_secs(self.over.as_duration().as_secs())
    }

    fn prometheus(&self) -> anyhow::Result<Option<PrometheusClient>> {
        let Some(address) = &self.prometheus else {
            return Ok(None);
        };
        let endpoint = address.parse().context("--prometheus")?;
        let sources = match self.source.as_deref() {
            Some(file) if SOURCES.iter().all(|(name, _)| *name != file) => {
                let names = SOURCES.map(|(name, _)| name).join(", ");
                let text = read_text(Path::new(file)).with_context(|| {
                    format!("--metrics must be one of {names}, or a file of queries")
                })?;
                vec![MetricSourceQueries::parse(file, text.as_bytes())?]
            }
            name => MetricSourceQueries::built_in(name)?,
        };
        let names = match &self.names {
            Some(file) => {
                WorkloadNameMap::parse(&file.display().to_string(), table_text(file)?.as_bytes())?
            }
            None => WorkloadNameMap::default(),
        };
        Ok(Some(PrometheusClient {
            names,
            credentials: self.prometheus_credentials.clone(),
            cluster: self.prometheus_cluster.clone(),
            ..PrometheusClient::new(endpoint, sources)
        }))
    }

    /// Reads the cluster's state and its traffic.
    fn observe(
        &self,
        kubectl: &Kubectl,
        file: Option<&Path>,
        ignored: &IgnoredCallers,
    ) -> anyhow::Result<(ClusterSnapshot, TrafficGraph)> {
        let prometheus = self.prometheus_unless(file)?;
        let snapshot = ClusterSnapshot::read(kubectl, &self.namespace(kubectl)?)?;
        let traffic = self.traffic(kubectl, prometheus.as_ref(), file, &snapshot, ignored)?;
        Ok((snapshot, traffic))
    }

    /// Returns the Prometheus of the options, which must not be combined with a `file` of traffic.
    fn prometheus_unless(&self, file: Option<&Path>) -> anyhow::Result<Option<PrometheusClient>> {
        let prometheus = self.prometheus()?;
        anyhow::ensure!(
            file.is_none() || prometheus.is_none(),
            "--traffic and --prometheus cannot be used together; choose one source of traffic"
        );
        Ok(prometheus)
    }

    /// Reads the traffic from `file`, or else from Prometheus, or else from the agents.
    fn traffic(
        &self,
        kubectl: &Kubectl,
        prometheus: Option<&PrometheusClient>,
        file: Option<&Path>,
        snapshot: &ClusterSnapshot,
        ignored: &IgnoredCallers,
    ) -> anyhow::Result<TrafficGraph> {
        let mut traffic = match file {
            Some(file) => TrafficGraph::from_csv(
                &file.display().to_string(),
                table_text(file)?.as_bytes(),
                self.window(),
            )?,
            None => observe(kubectl, prometheus, snapshot, self.window(), None)?,
        };
        traffic.ignore_callers(snapshot, ignored);
        traffic.resolve(snapshot);
        Ok(traffic)
    }
}
