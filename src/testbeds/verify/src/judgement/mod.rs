//! Evaluates a measurement by comparing each path's expected and measured behaviour, and reports
//! caveats.

mod caveats;
mod confidence_notes;
mod expected_results;
mod link_summary;
mod testbed_status;
mod verification_coverage;

pub use caveats::{EmulationFaults, caveat_messages, caveats, drops_note};

pub use expected_results::{ExpectedResults, lost_as_intended_note};
pub use link_summary::{link_lines, shared_link_lines};
pub use testbed_status::TestbedStatus;
pub use verification_coverage::{NetworkProperty, UnverifiedProperty, VerificationCoverage};
