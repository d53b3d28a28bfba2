//! The options of `longhaul move` that judge its moves.

use anyhow::Context;
use clap::Args;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::credentials::Credentials;
use longhaul_rescheduler::moves::client::{ExternalProbe, ProbeOptions, ProbeTarget};

#[derive(Debug, Args)]
pub(super) struct MoveProbeArgs {
    /// Request this `[https:]SERVICE[:PORT]/PATH` or URL, and roll back the moves if it or the
    /// users' traffic shows harm; can be repeated
    #[arg(long, value_name = "TARGET")]
    pub(super) probe: Vec<ProbeTarget>,
    /// Status that the probes must get [default: 200 to 299]
    #[arg(long, value_name = "CODE", requires = "probe", conflicts_with = "rollback", value_parser = clap::value_parser!(u16).range(200..500))]
    probe_status: Option<u16>,
    /// Secret of the namespace with credentials for the probes; may have the keys headers, token,
    /// username, password, ca.crt, tls.crt and tls.key
    #[arg(long, value_name = "NAME", requires = "probe", conflicts_with = "rollback", value_parser = parse_name)]
    probe_secret: Option<String>,
}

impl MoveProbeArgs {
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
