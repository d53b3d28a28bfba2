//! Waits for a measurement of the delays that are in force.

use std::time::{Duration, Instant, SystemTime};

use crate::cli::matrix::{print_note, print_warning};
use longhaul_console::output;
use longhaul_core::log::OrLog;
use longhaul_core::message::{Message, Role};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::testbeds::has_delayed_pods;
use longhaul_kubernetes::workloads::{dated_delays, has_testbed, last_stored_change};
use longhaul_rescheduler::measured_delays::{MeasuredDelays, OutdatedDelays, UnmeasuredDelays};

/// The longest interval between measurements for which a command waits.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const UNDATED: &str = "the delays may have been cleared, or applied without --for, since their \
                       measurement; if so, pass the delays in force with --matrix";

/// The measurement does not show the delays in force.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotMeasured {
    #[error("{0}. Try again later, or pass the delays in force with --matrix")]
    Outdated(OutdatedDelays),
    #[error("{0}. Pass the delays that the application meets with --matrix")]
    Unmeasured(UnmeasuredDelays),
}

/// Returns the measured delays, if there are any. Fails if the pods of `namespace` have others, or
/// if longhaul has changed the delays since, and no new measurement comes soon.
pub(super) fn delays_in_force(
    kubectl: &Kubectl,
    namespace: &str,
) -> anyhow::Result<Option<MeasuredDelays>> {
    let start = Instant::now();
    let started_at = SystemTime::now();
    let mut is_first = true;
    loop {
        let Some(mut delays) = dated_delays(kubectl, namespace)? else {
            return Ok(None);
        };
        delays.check_coverage().map_err(NotMeasured::Unmeasured)?;
        if is_first && has_delayed_pods(kubectl, namespace) {
            return Err(NotMeasured::Unmeasured(UnmeasuredDelays::HeldPods).into());
        }
        let changed_at = delays.changed_at;
        // `clear`, and a command that holds delays, leave no object with the time of their change.
        let is_undated = changed_at.is_none() && has_testbed(kubectl)?;
        if is_undated && delays.interval <= MAX_INTERVAL {
            delays.changed_at = Some(started_at);
        }
        let Err(outdated) = delays.check() else {
            if is_undated && delays.interval > MAX_INTERVAL {
                print_note(UNDATED);
            }
            return Ok(Some(MeasuredDelays {
                changed_at,
                ..delays
            }));
        };

        // A measurement takes up to half of the interval.
        if delays.interval > MAX_INTERVAL || start.elapsed() > 2 * delays.interval {
            return Err(NotMeasured::Outdated(outdated).into());
        }
        if std::mem::take(&mut is_first) {
            let text = "waiting for the next measurement of the delays";
            output::eprint([Message::new(Role::Progress, text)]);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns a function that tells whether the stored delays have changed since this call.
pub(super) fn watch_for_change(kubectl: &Kubectl) -> impl Fn() -> bool {
    // `delays_in_force` reports a failure of this first look-up.
    let first = last_stored_change(kubectl).or_log("cannot read the stored delays");
    move || {
        first.is_some_and(|first| match last_stored_change(kubectl) {
            Ok(last) => last != first,
            // An error must not abandon a move or its rollback.
            Err(error) => {
                print_warning(&format!(
                    "cannot tell whether the delays have changed: {error}"
                ));
                false
            }
        })
    }
}
