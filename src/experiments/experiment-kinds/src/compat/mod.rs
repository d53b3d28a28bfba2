//! Items of this crate as earlier releases had them.

pub mod domains;
pub mod rescheduling;

use longhaul_experiment::compat::kind::{Given, Shown, change_in_engine, figures};
use longhaul_experiment::compat::plan::ScenarioConversion;
use longhaul_experiment::compat::run::TrialRecord;
use longhaul_experiment::forward_unchanged;
use longhaul_experiment::kind_traits::{self as engine, ExperimentKind};
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment::trial_outcome::PerRequestMetrics;
use longhaul_network::compat::forward;
use longhaul_report::page::Block;

use crate::{balancing, chains, placement, programs};

/// The experiment kinds of 0.2.0.
pub static KINDS: [&dyn ExperimentKind; 6] = [
    &balancing::KIND,
    &placement::KIND,
    &crate::rescheduling::KIND,
    &crate::domains::KIND,
    &chains::KIND,
    &programs::KIND,
];

inventory::submit!(ScenarioConversion(domains::release_scenario));
inventory::submit!(ScenarioConversion(rescheduling::release_scenario));

/// Implements the released trait for types that implement the engine's.
macro_rules! released_shown {
    ($($name:ty),*) => {$(
        impl $name {
            fn report(&self) -> &dyn engine::KindReportSections {
                self
            }
        }

        impl Shown for $name {
            forward_unchanged!([.report()]);

            fn absence(&self, metric: &str) -> Option<&'static str> {
                self.report().validity(metric).absence
            }

            fn figures(&self, given: &Given) -> Vec<Block> {
                figures(self, given)
            }

            fn compare(&self, records: &mut [TrialRecord]) {
                change_in_engine(records, |records| self.report().compare(records));
            }
        }
    )*};
}

released_shown!(
    chains::ChainsReportParameters,
    placement::PlacementReportParameters
);

pub fn compare(records: &mut [TrialRecord]) {
    change_in_engine(records, placement::compare);
}
