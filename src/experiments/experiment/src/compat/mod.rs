//! Items of this crate as earlier releases had them. Each converts to the engine's item of the
//! same name, which has the documentation. They are here because they name types without a path.
//!
//! A new field of the engine's type needs only a default here, because a released plan regains it
//! from its text, and a released description from its run.

// Released signatures cannot change.
#![allow(clippy::needless_pass_by_value)]

/// Declares a released struct whose counterpart in the engine may have further fields.
macro_rules! subset {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident: $engine:path { $(pub $field:ident: $type:ty,)* }
    ) => {
        longhaul_network::compat::mirror! {
            $(#[$attribute])*
            pub struct $name: output $engine { $(pub $field: $type,)* }
        }

        impl $name {
            /// Converts to the engine's type, and takes the further fields from `base`.
            pub(super) fn over(&self, mut base: $engine) -> $engine {
                $(base.$field = longhaul_network::compat::field_to_engine(&self.$field);)*
                base
            }
        }

        impl longhaul_network::compat::ToEngine for $name {
            fn to_engine(&self) -> $engine {
                self.over(Default::default())
            }
        }
    };
}

pub mod error;
pub mod kind;
pub mod plan;
pub mod remote;
pub mod report;
pub mod run;

use longhaul_network::compat::{FromEngine, Impairment, ToEngine, released};

use crate::plan::{TestbedKind, TestbedLabels};
use crate::time_scale::TimeScale;

impl TimeScale {
    pub fn impairment_on_testbed(self, impairment: Impairment) -> Impairment {
        released(self.path_on_testbed(impairment.to_engine()))
    }
}

impl FromEngine for TestbedLabels {
    type Engine = TestbedKind;

    fn from_engine(testbed: TestbedKind) -> Self {
        testbed.labels()
    }
}

impl ToEngine for TestbedLabels {
    fn to_engine(&self) -> TestbedKind {
        (*self).into()
    }
}

/// This type was released as `TestbedKind`.
impl TestbedLabels {
    pub const KUBERNETES: Self = TestbedKind::Kubernetes.labels();
    pub const HOSTS: Self = TestbedKind::Hosts.labels();
    /// The testbeds of 0.2.0.
    pub const ALL: [Self; 4] = [
        TestbedKind::Simulation.labels(),
        TestbedKind::Lab.labels(),
        Self::HOSTS,
        Self::KUBERNETES,
    ];

    pub fn named(name: &str) -> Option<Self> {
        TestbedKind::named(name).map(TestbedKind::labels)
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
