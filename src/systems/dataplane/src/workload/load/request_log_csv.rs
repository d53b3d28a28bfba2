//! Writes request records as CSV.

use std::io::{self, Write};

use super::{RequestLogEntry, RequestOutcome};
use longhaul_core::csv_escape::escape_formula;
use longhaul_core::units::Span;
use longhaul_policies::balance::Qos;

fn ms(span: Span) -> String {
    format!("{:.4}", span.as_millis_f64())
}

/// Writes one CSV row for each request. The last column, `request`, names the request kind and is
/// present only if the load mixes an application's request kinds.
pub fn write_csv(file: &mut dyn Write, records: &[RequestLogEntry], qos: &Qos) -> io::Result<()> {
    let mut csv = csv::Writer::from_writer(file);
    let has_kinds = records.iter().any(|record| record.request.is_some());
    let columns = [
        "client",
        "intended_ms",
        "lateness_ms",
        "latency_ms",
        "outcome",
        "status",
        "good",
        "instance",
        "processing_ms",
    ];
    csv.write_record(columns.into_iter().chain(has_kinds.then_some("request")))?;
    for record in records {
        let status = match record.ending {
            RequestOutcome::Answered(status) => status.to_string(),
            _ => String::new(),
        };
        let fields = [
            record.client.to_string(),
            format!("{:.4}", record.intended.as_secs_f64() * 1e3),
            ms(record.lateness()),
            ms(record.latency),
            record.ending.name().to_owned(),
            status,
            record.is_good(qos).to_string(),
            escape_formula(record.instance.as_deref().unwrap_or_default()).into_owned(),
            record.processing.map_or_default(ms),
        ];
        let kind = has_kinds
            .then(|| escape_formula(record.request.as_deref().unwrap_or_default()).into_owned());
        csv.write_record(fields.into_iter().chain(kind))?;
    }
    csv.flush()
}
