//! Methods of this crate's types as earlier releases had them.

use longhaul_network::compat::{Impairment, ToEngine, released};

use crate::time_scale::TimeScale;

impl TimeScale {
    #[deprecated(note = "the engine calls `path_on_testbed`")]
    pub fn impairment_on_testbed(self, impairment: Impairment) -> Impairment {
        released(self.path_on_testbed(impairment.to_engine()))
    }
}
