//! Estimates the duration of trials in a lab.

use std::time::Duration;

use crate::kind_traits::{RealProcessScenario, Trial};
use crate::lab::testbed_setup::{PROBE_INTERVAL, PROBES};
use crate::trials::Plan;
use longhaul_core::units::Span;
use longhaul_testbed::MeasureOptions;
use longhaul_verify::BASE_PROBES;

/// Startup time per program, when many start at once.
const START: Duration = Duration::from_millis(60);

/// Overhead of a trial, excluding program startup and the trial's own duration.
const TRIAL_OVERHEAD: Duration = Duration::from_secs(2);

/// Time to start a lab and measure its paths, excluding the time for the probes themselves.
const LAB: Duration = Duration::from_secs(3);

/// Estimates how long `trials` take, including setting up a lab for each topology.
pub fn estimate(plan: &Plan, trials: &[Trial]) -> Duration {
    let mut sum = Duration::ZERO;
    let mut lab = None;
    for trial in trials {
        let key = Some((trial.id.point, trial.id.topology));
        if lab != key {
            sum += LAB + measuring(trial.topology.matrix.len());
            lab = key;
        }
        sum += trial_duration(plan, trial);
    }
    sum
}

fn trial_duration(plan: &Plan, trial: &Trial) -> Duration {
    let live = trial.point.scenario.real_processes();
    let duration = live.map_or(Span::ZERO, RealProcessScenario::duration);
    // Each node runs a proxy and a load generator, and some also run services.
    let programs = u32::try_from(2 * trial.topology.matrix.len()).unwrap_or(u32::MAX);
    plan.time_scale.on_testbed(duration).as_duration() + TRIAL_OVERHEAD + START * programs
}

fn measuring(nodes: usize) -> Duration {
    probing_time(nodes, BASE_PROBES) + probing_time(nodes, PROBES)
}

fn probing_time(nodes: usize, probes: u32) -> Duration {
    let options = MeasureOptions {
        probes,
        warm_up: 1,
        interval: PROBE_INTERVAL,
        grace: Span::ZERO,
        ipv6: false,
        run: 0,
    };
    options.schedule(nodes).as_duration()
}

/// Formats a duration roughly, such as `about 23 min`.
pub fn about(duration: Duration) -> String {
    let seconds = duration.as_secs().max(1);
    if seconds < 120 {
        format!("about {seconds} s")
    } else {
        format!("about {} min", (seconds + 30) / 60)
    }
}
