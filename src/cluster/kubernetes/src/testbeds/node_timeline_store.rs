//! Stores detached replays in `NodeDelays` objects.

use std::time::SystemTime;

use serde_json::{Value, json};

use super::node_delays_client::{NodeDelaysClient, receiver};
use crate::kubectl::{Kubectl, KubectlError, RejectionReason, TestbedNode};
use crate::{DELAYS_KIND, GROUP, NodeDelaysSpec, VERSION};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::topology::Node;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{DelayExpiry, OperationReport, ReplayStore};

/// The size up to which a spec is stored. etcd accepts 1.5 MiB by default, with all metadata.
const MAX_SPEC_BYTES: usize = 1_000_000;

const UPGRADE: &str = "apply `longhaul manifests testbed` again, and delete the agents' pods";

pub(super) struct NodeTimelineStore {
    pub(super) kubectl: Kubectl,
    pub(super) selector: Option<String>,
    pub(super) nodes: Vec<TestbedNode>,
    /// The same nodes, as the ends of paths.
    pub(super) ends: Vec<Node>,
    pub(super) needs_earlier_form: bool,
}

impl NodeTimelineStore {
    fn client(&self) -> NodeDelaysClient<'_> {
        NodeDelaysClient {
            kubectl: &self.kubectl,
            selector: self.selector.as_deref(),
            nodes: &self.nodes,
            needs_earlier_form: self.needs_earlier_form,
        }
    }

    fn specs(
        &self,
        timelines: &[ReplayRequest],
        start: Option<SystemTime>,
    ) -> impl Iterator<Item = NodeDelaysSpec> {
        timelines.iter().map(move |timeline| {
            NodeDelaysSpec::from_timeline(timeline, start, |path| receiver(&self.ends, path))
        })
    }

    /// Returns the reason why the cluster cannot store `timelines`, if there is one. `outdated` is
    /// a node whose agent cannot resume them.
    pub(super) fn obstacle(
        &self,
        timelines: &[ReplayRequest],
        outdated: Option<&str>,
    ) -> Result<Option<String>, TestbedError> {
        if let Some(node) = outdated {
            return Ok(Some(format!("the agent of `{node}` is too old; {UPGRADE}")));
        }
        if !self.knows_timelines()? {
            return Ok(Some(format!(
                "the definition of {DELAYS_KIND} is too old; {UPGRADE}"
            )));
        }

        for (node, spec) in self.nodes.iter().zip(self.specs(timelines, None)) {
            let bytes = json!(spec).to_string().len();
            if bytes > MAX_SPEC_BYTES {
                return Ok(Some(format!(
                    "the steps of `{}` take {:.1} MB, and an object holds 1 MB; choose a part with \
                     --since and --until",
                    node.name,
                    bytes as f64 / 1e6
                )));
            }
        }
        Ok(None)
    }

    /// Asks the API server whether it would keep a timeline. It drops or refuses unknown fields.
    fn knows_timelines(&self) -> Result<bool, KubectlError> {
        let object = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": DELAYS_KIND,
            "metadata": {"generateName": "trial-"},
            "spec": {"duration": "1s", "timeline": {"steps": [{"at": "0s"}]}},
        });
        let args = [
            "create",
            "--dry-run=server",
            "--validate=false",
            "--filename=-",
            "--output=jsonpath={.spec.timeline}",
        ];
        match self.kubectl.run(&args, Some(object.to_string())) {
            Ok(timeline) => Ok(!timeline.trim_ascii().is_empty()),
            Err(error) if error.reason() == RejectionReason::Invalid => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl ReplayStore for NodeTimelineStore {
    fn objects(
        &self,
        timelines: &[ReplayRequest],
        start: Option<SystemTime>,
        expiry: DelayExpiry,
    ) -> Value {
        self.client().list(self.specs(timelines, start), expiry)
    }

    fn keep(
        &self,
        timelines: &[ReplayRequest],
        start: SystemTime,
        until: SystemTime,
    ) -> Result<OperationReport, TestbedError> {
        self.client()
            .keep(self.specs(timelines, Some(start)), until)
    }
}
