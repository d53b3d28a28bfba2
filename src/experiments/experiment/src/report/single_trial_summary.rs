//! The summary of single trials, for which means, intervals and verdicts have no meaning.

use std::fmt::Write;

use crate::kind_traits::TrialRecord;
use crate::run::RunDescription;
use longhaul_core::sanitize::OneLine;

/// Lists the metrics and caveats of each trial.
pub fn trial_summary(description: &RunDescription, records: &[TrialRecord]) -> String {
    // Writing to a string cannot fail.
    let mut text = String::new();
    for record in records {
        let _ = writeln!(
            text,
            "{}, trial {}",
            OneLine(&description.name),
            OneLine(&record.id)
        );
        for metric in &description.metrics {
            let value = record
                .metric(&metric.name)
                .map_or_else(|| "no value".to_owned(), |value| metric.value(value));
            let _ = writeln!(text, "  {}: {value}", OneLine(&metric.what));
        }
        for caveat in &record.caveats {
            let _ = writeln!(text, "note: {}", OneLine(caveat));
        }
    }
    text
}
