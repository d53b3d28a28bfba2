//! Finds the mistakes that would fail a job, before its project is started.

use procfs::process::Process;

use super::compose_cli::ComposeCli;
use longhaul_agent_client::engine::engine_cli;
use longhaul_agent_client::inventory::Engine;
use longhaul_core::message::Message;
use longhaul_network::intended::{LookupNode, find_region};
use longhaul_testbed::port::{UnresolvedDelays, is_positional, mismatch, missing_entry};
use longhaul_testbed::{ErrorKind, TestbedError};

impl ComposeCli {
    /// Fails if this user certainly cannot enter the project's containers: they belong to root's
    /// Docker, and this process has no capabilities.
    pub fn check_rights(&self) -> Result<(), TestbedError> {
        let status = Process::myself().and_then(|process| process.status());
        let is_unprivileged = status.is_ok_and(|status| status.capeff == 0);
        // Another command line may select another engine.
        let is_docker =
            matches!(&*self.program(), "docker compose" | "docker-compose") || !self.has_files();
        if is_unprivileged && is_docker && is_docker_rootful() {
            return Err(TestbedError::new(
                ErrorKind::Unsupported,
                "this user may not enter the network namespaces of Docker containers; run \
                 longhaul as root (with `sudo longhaul ci --user \"$USER\" …`, the test still \
                 runs as you)",
            ));
        }
        Ok(())
    }

    /// Fails if `delays` lack the region of this machine or of a service that `up` starts. Returns
    /// notes on the other `nodes` without an entry, which may be jobs that send nothing.
    pub fn check_regions(
        &self,
        nodes: &[LookupNode],
        delays: &UnresolvedDelays,
    ) -> Result<Vec<Message>, TestbedError> {
        let UnresolvedDelays { table, place, .. } = delays;
        let names = table.matrix().names();
        let entries = table.entries(nodes);
        let has_a_region = nodes
            .iter()
            .filter_map(|node| node.region.as_ref())
            .any(|region| find_region(names, region).is_some());
        // A table of containers is checked once they run.
        if !has_a_region && (is_positional(names) || entries.iter().any(Option::is_some)) {
            return Ok(Vec::new());
        }
        let mut warnings = Vec::new();
        for (node, entry) in nodes.iter().zip(entries) {
            let service = node.service.as_ref();
            if entry.is_some() || service.is_some_and(|name| !self.starting.contains(name)) {
                continue;
            }
            if node.region.is_some() {
                return Err(mismatch(missing_entry(node, table, place)));
            }
            warnings.push(Message::note(format!(
                "`{}` has no region, so the job fails if it uses the network or keeps \
                 running; give it a region label, or add --default-region",
                node.name
            )));
        }
        Ok(warnings)
    }
}

fn is_docker_rootful() -> bool {
    engine_cli::succeed(
        Engine::Docker,
        &[
            "info",
            "--format",
            "{{.ServerVersion}} {{.SecurityOptions}}",
        ],
    )
    // Without a server, the version is empty.
    .is_ok_and(|info| {
        info.starts_with(|first: char| first.is_ascii_digit()) && !info.contains("rootless")
    })
}
