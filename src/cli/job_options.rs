//! The options by which jobs and their faults are judged, and the end of a judged command.

use clap::Args;
use clap::builder::BoolishValueParser;

use super::shared_args::ToleranceArg;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_jobs::OPT_OUT;
use longhaul_testbed::evidence::{JobCriteria, JobVerdict};
use longhaul_testbed::port::ConnectedTestbed;

/// Exit code of a command that has passed, although its network was not as asked or not used.
const VOID: u8 = 2;

#[derive(Debug, Args)]
pub(super) struct JobCriteriaArgs {
    /// Allowed error of the delays, such as 5% or 1ms; if both are given, the larger applies
    /// [default: 5%,1ms]
    #[arg(long, value_name = "TOLERANCE")]
    tolerance: Option<ToleranceArg>,
    /// With `no`, only warn if the delays, a fault or a named server meet no traffic
    #[arg(long, value_name = "yes|no", hide_possible_values = true, num_args = 0..=1, require_equals = true, default_missing_value = "yes", value_parser = BoolishValueParser::new())]
    require_traffic: Option<bool>,
}

impl JobCriteriaArgs {
    pub(super) const fn is_given(&self) -> bool {
        self.tolerance.is_some() || self.require_traffic.is_some()
    }

    pub(super) fn criteria(&self) -> JobCriteria {
        let default = JobCriteria::default();
        JobCriteria {
            tolerance: self.tolerance.map_or(default.tolerance, |given| given.0),
            requires_traffic: self.require_traffic.unwrap_or(default.requires_traffic),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct FaultTrafficArgs {
    /// With `no`, the job that this runs in passes even if this fault affects nothing
    #[arg(long, value_name = "yes|no", hide_possible_values = true, num_args = 0..=1, require_equals = true, default_missing_value = "yes", value_parser = BoolishValueParser::new())]
    require_traffic: Option<bool>,
}

impl FaultTrafficArgs {
    pub(super) fn is_required(&self) -> bool {
        self.require_traffic != Some(false)
    }

    /// Calls `start`, and marks the faults that it adds to the evidence of a job.
    pub(super) fn start<T>(
        &self,
        testbed: &mut ConnectedTestbed,
        start: impl FnOnce(&mut ConnectedTestbed) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if self.is_required() {
            return start(testbed);
        }
        let earlier = testbed.evidence()?;
        let outcome = start(testbed)?;
        if let Some(earlier) = earlier {
            testbed.allow_idle(earlier.faults.len())?;
        }
        Ok(outcome)
    }
}

/// Prints the verdict on a command that exited with `code`, and returns the job's exit code.
pub(super) fn conclude(verdict: &JobVerdict, code: u8) -> u8 {
    output::eprint(verdict.remarks.iter().cloned());
    let lines = verdict.lines(OPT_OUT);
    // A command that has failed keeps its own exit code.
    if code != 0 || lines.is_empty() {
        output::eprint(lines.iter().map(Message::warning));
        return code;
    }
    output::eprint(lines.iter().map(Message::error));
    VOID
}
