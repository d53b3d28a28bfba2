//! Evaluates a measurement by comparing each path's expected and measured behaviour, and reports
//! caveats.

mod caveats;
#[doc(hidden)]
pub mod compat;
mod confidence_notes;
mod expected_results;
mod lateness;
mod link_summary;
mod testbed_status;
mod verification_coverage;

pub(crate) use caveats::agentless_note;
pub use caveats::{EmulationFaults, caveat_messages, caveats, drops_note};

pub use expected_results::{ExpectedResults, lost_as_intended_note};
pub(crate) use lateness::LatenessLedger;
#[doc(hidden)]
pub use lateness::LatenessReport;
#[doc(hidden)]
pub use link_summary::shared_link_lines;
pub use link_summary::{link_lines, queue_note, queue_note_of};
pub use testbed_status::TestbedStatus;
#[doc(hidden)]
pub use verification_coverage::{NetworkProperty, UnverifiedProperty, VerificationCoverage};

/// Formats a count with the right grammatical number, as in `3 packets were lost` and `1 packet was
/// lost`. `what` must begin with a plural noun.
fn pluralize(count: u64, what: &str) -> String {
    let (noun, rest) = what
        .split_once(' ')
        .map_or((what, String::new()), |(noun, rest)| {
            (noun, format!(" {rest}"))
        });
    if count != 1 {
        return format!("{count} {noun}{rest}");
    }
    let verb = [(" were ", " was "), (" are ", " is ")]
        .into_iter()
        .find(|(many, _)| rest.starts_with(many));
    let rest = verb.map_or(rest.clone(), |(many, one)| rest.replacen(many, one, 1));
    format!("1 {}{rest}", noun.trim_end_matches('s'))
}
