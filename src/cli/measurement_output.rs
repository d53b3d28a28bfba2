//! Assembles the output of the commands that measure all paths once.

use std::io;

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::terminal;
use longhaul_report::measurement_summary::{ExplainedFailures, MeasurementSummary};
use longhaul_verify::LiveMeasurement;

/// The parts of a measurement's output, between which commands put their own.
pub(super) struct MeasurementOutput {
    pub(super) has_passed: bool,
    pub(super) tables: Vec<Message>,
    pub(super) findings: Vec<Message>,
    pub(super) verdict: String,
}

impl MeasurementOutput {
    /// `is_complete` is false if the network has properties that no probe can judge.
    pub(super) fn new(summary: &MeasurementSummary, is_complete: bool) -> Self {
        let columns = terminal::columns(io::stdout()).unwrap_or(usize::MAX);
        Self {
            has_passed: summary.has_passed(),
            tables: summary.tables(columns, output::is_verbose()),
            findings: summary.findings(output::is_verbose()),
            verdict: summary.verdict(is_complete),
        }
    }

    pub(super) fn from_live(result: &LiveMeasurement) -> Self {
        let mut summary =
            MeasurementSummary::new(result.applied.names(), &result.comparison, &result.check);
        summary.judges_delays = result.judges_delays;
        summary.is_added_delay = result.expected.has_subtracted_base();
        if result.is_loss_explained() {
            summary.explained = ExplainedFailures::LostPaths;
        }

        let mut live = Self::new(&summary, result.expected.is_covered_by(&result.check));
        live.findings
            .extend(result.notes.iter().chain(&result.details).cloned());
        live
    }
}
