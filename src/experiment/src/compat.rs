//! Items of this crate as earlier releases had them.

use longhaul_network::compat::{Impairment, ToEngine, released};

use crate::kind::Kind;
use crate::plan::{Testbed, TestbedLabels};
use crate::time_scale::TimeScale;
use crate::{balancing, chains, domains, placement, programs, rescheduling};

impl TimeScale {
    pub fn impairment_on_testbed(self, impairment: Impairment) -> Impairment {
        released(self.path_on_testbed(impairment.to_engine()))
    }
}

/// The experiment kinds of 0.2.0.
pub static KINDS: [&dyn Kind; 6] = [
    &balancing::KIND,
    &placement::KIND,
    &rescheduling::KIND,
    &domains::KIND,
    &chains::KIND,
    &programs::KIND,
];

/// This type was released as `Testbed`.
impl TestbedLabels {
    pub const KUBERNETES: Self = Testbed::Kubernetes.labels();
    pub const HOSTS: Self = Testbed::Hosts.labels();
    /// The testbeds of 0.2.0.
    pub const ALL: [Self; 4] = [
        Testbed::Simulation.labels(),
        Testbed::Lab.labels(),
        Self::HOSTS,
        Self::KUBERNETES,
    ];

    pub fn named(name: &str) -> Option<Self> {
        Testbed::named(name).map(Testbed::labels)
    }

    /// Returns `true` if trials are simulated.
    pub fn is_virtual(self) -> bool {
        self.nodes.is_none()
    }

    /// Returns `true` if the nodes are other machines.
    pub fn is_elsewhere(self) -> bool {
        [Self::HOSTS, Self::KUBERNETES].contains(&self)
    }
}
