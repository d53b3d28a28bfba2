//! Waits for a measurement of the delays that are in force.

use std::time::{Duration, Instant};

use crate::cli::matrix::print_note;
use longhaul_console::output;
use longhaul_core::message::{Message, Role};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::workloads::dated_delays;
use longhaul_rescheduler::measured_delays::{MeasuredDelays, OutdatedDelays};

/// The longest interval between measurements for which a command waits.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
#[error("{0}. Try again later, or pass the delays in force with --matrix")]
pub(super) struct NotMeasuredYet(OutdatedDelays);

/// Returns the measured delays, if there are any. Fails if longhaul has changed the delays since,
/// and no new measurement comes soon.
pub(super) fn delays_in_force(kubectl: &Kubectl) -> anyhow::Result<Option<MeasuredDelays>> {
    let start = Instant::now();
    let mut is_first = true;
    loop {
        let Some(delays) = dated_delays(kubectl)? else {
            return Ok(None);
        };
        let Err(outdated) = delays.check() else {
            delays.blind_spot.iter().for_each(|note| print_note(note));
            return Ok(Some(delays));
        };

        // A measurement takes up to half of the interval.
        if delays.interval > MAX_INTERVAL || start.elapsed() > 2 * delays.interval {
            return Err(NotMeasuredYet(outdated).into());
        }
        if std::mem::take(&mut is_first) {
            let text = "the delays have changed; waiting for their next measurement";
            output::eprint([Message::new(Role::Progress, text)]);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
