//! Finds the Services through which requests between the selected pods miss their delays.

use std::process::Command;
use std::time::Duration;

use super::AGENT_TIMEOUT;
use super::pod_selection::PodSelection;
use crate::pod_delays_validation::ValidatedPodDelays;
use crate::service_entrances::{HandshakeProof, is_exposed};
use crate::{PODS, RegionPod, cluster_ip_delays};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::sanitize::OneLine;
use longhaul_testbed::port::{ConnectPurpose, mismatch};
use longhaul_testbed::{ErrorKind, TestbedError};

impl PodSelection {
    /// Describes the Services that miss the delays of `task`, which the `pods` have. Each of them
    /// comes with the name of its agent's pod.
    pub(super) fn missed_services(
        &self,
        task: &ValidatedPodDelays,
        pods: Vec<(RegionPod, String)>,
    ) -> Result<Vec<String>, TestbedError> {
        let (pods, agents): (Vec<_>, Vec<_>) = pods.into_iter().unzip();
        let (mut missed, proof) = task.check_services(&pods, &self.frontends()?, |_| true);
        if let Some(proof) = proof {
            missed.extend(self.disprove(&proof, &pods[proof.client], &agents[proof.client])?);
        }
        Ok(missed)
    }

    /// Has the `agent` of `client` time the handshakes of `proof`, and describes any failure.
    pub(super) fn disprove(
        &self,
        proof: &HandshakeProof,
        client: &RegionPod,
        agent: &str,
    ) -> Result<Option<String>, TestbedError> {
        let exec = self.kubectl.exec_in_set(PODS)?;
        let mut command = Command::new(&exec[0]);
        command
            .args(&exec[1..])
            .args([agent, "--", "longhaul-agent", "--pod"]);
        command.args([client.addresses[0].to_string(), "handshakes".to_owned()]);
        command.args([
            proof.address.to_string(),
            proof.round_trip.as_nanos().to_string(),
        ]);

        let failed = |why: &str| {
            let message = format!("cannot probe a Service from pod `{}`: {why}", client.name);
            TestbedError::new(ErrorKind::Node, message)
        };
        let output = bounded_command::output(&mut command, StdinSource::Null, AGENT_TIMEOUT)
            .map_err(|error| failed(&error.to_string()))?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(failed(&OneLine(errors.trim()).to_string()));
        }
        let slowest = String::from_utf8_lossy(&output.stdout).trim().parse().ok();
        Ok(proof.failure(slowest.map(Duration::from_nanos)))
    }

    /// Fails if a selected pod is behind a node port or a load balancer.
    pub(super) fn refuse_exposed_services(&self) -> Result<(), TestbedError> {
        let pods = self.select(ConnectPurpose::Inspect)?.pods;
        let mut addresses = pods.iter().flat_map(|(pod, _)| &pod.addresses);
        let services = self.frontends()?;
        let exposed = addresses.find_map(|address| {
            services.iter().filter(|it| !it.is_unused).find(|service| {
                let mut ports = service.ports.iter();
                ports.any(|port| is_exposed(service, port) && port.backends.contains_key(address))
            })
        });
        exposed.map_or(Ok(()), |service| {
            let why = "a replay cannot follow it";
            Err(mismatch(cluster_ip_delays::missed(
                service,
                "node port or load balancer",
                why,
            )))
        })
    }
}
