//! [`ClientNodes`]: chooses the node from which each request is sent.

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeIndex;
use longhaul_experiment::kind_traits::Trial;
use longhaul_policies::placement::Placement;
use longhaul_sim::unit_interval;

use super::ReschedulingScenario;
use super::request_generator::drawn;

#[derive(Debug)]
pub(super) struct ClientNodes {
    /// The nodes that the plan names, and their shares of the requests.
    named: (Vec<NodeIndex>, Vec<f64>),
    /// The initial node of the first service of each kind of request, used if none is named.
    entries: Vec<NodeIndex>,
    rng: ChaCha8Rng,
}

impl ClientNodes {
    pub(super) fn new(plan: &ReschedulingScenario, trial: &Trial, start: &Placement) -> Self {
        let kinds = plan.application.requests.iter();
        Self {
            named: plan.layout.client_shares(trial.topology.matrix.names()),
            entries: kinds.map(|kind| start.node(kind.calls[0].to)).collect(),
            rng: trial.streams.stream("client node", 0),
        }
    }

    /// Returns the node of the next request, which is of this kind.
    pub(super) fn draw(&mut self, kind: usize) -> NodeIndex {
        let (nodes, shares) = &self.named;
        if nodes.is_empty() {
            return self.entries[kind];
        }
        nodes[drawn(shares, unit_interval(&mut self.rng))]
    }
}

impl ReschedulingScenario {
    /// Returns `true` if policies see the clients. They do unless all services that clients call
    /// are pinned, in which case no placement changes that traffic.
    pub(super) fn shows_clients(&self) -> bool {
        let mut entries = self
            .application
            .requests
            .iter()
            .map(|kind| kind.calls[0].to);
        !self.is_in_cluster && entries.any(|entry| !self.pinned.contains(&entry))
    }

    /// Returns the number under which the traffic of the clients on `node` is counted. These
    /// numbers follow those of the services.
    pub(super) fn client_caller(&self, node: NodeIndex) -> usize {
        self.application.services.len() + node
    }
}
