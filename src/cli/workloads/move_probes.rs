//! The options of `longhaul move` that judge its moves.

use anyhow::Context;
use clap::Args;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::credentials::Credentials;
use longhaul_rescheduler::moves::client::{ExternalProbe, ProbeOptions, ProbeTarget};
use longhaul_rescheduler::traffic::prometheus::MetricQueries;

#[derive(Debug, Args)]
pub(super) struct MoveProbeArgs {
    /// Request this `[https:]SERVICE[:PORT]/PATH` or URL, and roll back the moves if it or the
    /// users' traffic shows harm; can be repeated
    #[arg(long, value_name = "TARGET")]
    probe: Vec<ProbeTarget>,
    /// Status that the probes must get [default: 200 to 299]
    #[arg(long, value_name = "CODE", requires = "probe", conflicts_with = "rollback", value_parser = clap::value_parser!(u16).range(200..500))]
    probe_status: Option<u16>,
    /// Secret of the namespace with credentials for the probes; may have the keys headers, token,
    /// username, password, ca.crt, tls.crt and tls.key
    #[arg(long, value_name = "NAME", requires = "probe", conflicts_with = "rollback", value_parser = parse_name)]
    probe_secret: Option<String>,
    /// Judge the moves by readiness and traffic, as for workers and gRPC; a probe or a query
    /// implies this
    #[arg(long, conflicts_with = "rollback")]
    judge: bool,
    /// Prometheus query for the 95th percentile of the users' response times, in seconds; may
    /// contain $namespace and $window
    #[arg(
        long,
        value_name = "PROMQL",
        requires = "prometheus",
        conflicts_with = "rollback"
    )]
    latency_query: Option<String>,
    /// Prometheus query for the share of requests that fail, from 0 to 1
    #[arg(
        long,
        value_name = "PROMQL",
        requires = "prometheus",
        conflicts_with = "rollback"
    )]
    error_query: Option<String>,
}

impl MoveProbeArgs {
    pub(super) fn wants_verdict(&self) -> bool {
        self.judge || !self.probe.is_empty() || !self.queries().is_empty()
    }

    pub(super) fn queries(&self) -> MetricQueries {
        MetricQueries {
            latency: self.latency_query.clone(),
            errors: self.error_query.clone(),
        }
    }

    pub(super) fn start(
        &self,
        kubectl: &Kubectl,
        namespace: &str,
    ) -> anyhow::Result<Vec<ExternalProbe>> {
        let mut options = ProbeOptions {
            status: self.probe_status,
            ..ProbeOptions::default()
        };
        if let Some(name) = &self.probe_secret {
            options.credentials = Credentials::from_secret(kubectl, namespace, name)
                .with_context(|| format!("--probe-secret {name}"))?;
        }
        self.probe
            .iter()
            .map(|target| {
                ExternalProbe::start(target, &options, kubectl, namespace, kubectl.command())
                    .context("--probe")
            })
            .collect()
    }
}
