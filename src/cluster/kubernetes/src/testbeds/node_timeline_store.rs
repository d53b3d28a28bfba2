//! Stores detached replays in `NodeDelays` objects.

use std::time::SystemTime;

use serde_json::{Value, json};

use super::node_delays_client::{NodeDelaysClient, receiver};
use crate::NodeDelaysSpec;
use crate::kubectl::{Kubectl, TestbedNode};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::topology::Node;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{DelayExpiry, OperationReport, ReplayStore};

/// The size up to which a spec is stored. etcd accepts 1.5 MiB by default, with all metadata.
const MAX_SPEC_BYTES: usize = 1_000_000;

pub(super) struct NodeTimelineStore {
    pub(super) kubectl: Kubectl,
    pub(super) selector: Option<String>,
    pub(super) nodes: Vec<TestbedNode>,
    /// The same nodes, as the ends of paths.
    pub(super) ends: Vec<Node>,
}

impl NodeTimelineStore {
    fn client(&self) -> NodeDelaysClient<'_> {
        NodeDelaysClient {
            kubectl: &self.kubectl,
            selector: self.selector.as_deref(),
            nodes: &self.nodes,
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

    /// Returns the reason why the cluster cannot store `timelines`, if there is one.
    pub(super) fn obstacle(&self, timelines: &[ReplayRequest]) -> Option<String> {
        for (node, spec) in self.nodes.iter().zip(self.specs(timelines, None)) {
            let bytes = json!(spec).to_string().len();
            if bytes > MAX_SPEC_BYTES {
                return Some(format!(
                    "the steps of `{}` take {:.1} MB, and an object holds 1 MB; choose a part with \
                     --since and --until",
                    node.name,
                    bytes as f64 / 1e6
                ));
            }
        }
        None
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
