//! The summary of single trials, for which means, intervals and verdicts have no meaning.

use crate::kind_traits::TrialRecord;
use crate::run::RunDescription;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;

/// Lists the metrics and caveats of each trial.
pub fn trial_summary(description: &RunDescription, records: &[TrialRecord]) -> Vec<Message> {
    let mut messages = Vec::new();
    for record in records {
        let [name, id] = [&description.name, &record.id].map(OneLine);
        messages.push(Message::result(format!("{name}, trial {id}")));

        for metric in &description.metrics {
            let value = record
                .metric(&metric.name)
                .map_or_else(|| "no value".to_owned(), |value| metric.value(value));
            messages.push(Message::result(format!(
                "  {}: {value}",
                OneLine(&metric.what)
            )));
        }
        messages.extend(record.caveats.iter().map(OneLine).map(Message::warning));
    }
    messages
}
