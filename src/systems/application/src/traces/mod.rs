//! Derives an [`Application`] from distributed traces in Jaeger's, Zipkin's or OTLP's JSON.
//!
//! One reader per format fills a table of spans, which keeps only names and times. Each trace then
//! becomes a tree of calls, and trees with the same calls become one kind of request. A second
//! recording with a known delay shows the round trips of each call, which are otherwise estimated.

mod aliases;
mod application_builder;
mod attributes;
mod calibration;
mod call_order;
mod call_samples;
mod call_tree;
mod connections;
mod jaeger;
mod json_stream;
mod json_values;
mod names;
mod omissions;
mod otlp;
mod probes;
mod recording;
mod request_shapes;
mod span_table;
mod span_tree;
mod zipkin;

use std::io::Read;

use longhaul_core::sanitize::OneLine;
use longhaul_core::text_decoding::{TextDecodeError, TextReader};
use longhaul_core::units::Span;

use self::calibration::Calibration;
use self::call_order::CallOrders;
use self::names::Names;
pub use self::omissions::Omissions;
use self::recording::Recording;
use crate::{Application, LongestChain};

/// Maximum number of spans in a file.
pub const MAX_SPANS: usize = 2_000_000;

/// Number of leading bytes in which [`recognises`] looks for the keys of a format.
pub const HEAD_BYTES: usize = 64 << 10;

/// The reason why a file yields no application.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    #[error("{0}")]
    Read(TextDecodeError),
    #[error(
        "the file ends in the middle of line {0}; remove that line, or export the traces again"
    )]
    Truncated(usize),
    #[error("expected Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON: {}", OneLine(.0))]
    Format(String),
    #[error("the file has more than {MAX_SPANS} spans; export a shorter period")]
    TooManySpans,
    #[error("the file has no spans; expected Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON")]
    NoSpans,
    #[error("no trace is a whole request that a client waits for. Left out: {0}")]
    NoTraces(Box<Omissions>),
    #[error(
        "no request waits for a call to another service; export the spans of all services{}",
        if .0.is_empty() { String::new() } else { format!(". Left out: {}", .0) }
    )]
    NoCalls(Box<Omissions>),
    #[error(
        "{what} grew by {growth:.1} ms, so the round trip of {rtt} was not in force, or noise hides \
         it; record again with each service and store on its own node, and 100ms between all nodes"
    )]
    NotDelayed {
        what: String,
        growth: f64,
        rtt: Span,
    },
    #[error("the two recordings have no operation in common; send the same requests in both")]
    NothingInCommon,
    /// Holds the least growth of any call, in milliseconds.
    #[error(
        "every call grew by at least {0:.0} ms; pass the time of both ways as --rtt. If each call \
         does take several round trips, omit --delayed, and set `roundTrips` in the file"
    )]
    LongerDelay(f64),
}

/// An application, and what is known of the traces from which it was derived.
#[derive(Debug, Clone, PartialEq)]
pub struct ImportedTraces {
    pub application: Application,
    /// Number of spans in the file.
    pub spans: usize,
    /// Number of requests in its usable traces.
    pub requests: usize,
    /// The mean response time of each kind of request, in milliseconds.
    mean_times: Vec<f64>,
    pub omissions: Omissions,
}

/// Returns `true` if text that starts with `head` has traces, judging by its keys.
pub fn recognises(head: &[u8]) -> bool {
    let decoded = String::from_utf8_lossy(&head[..head.len().min(HEAD_BYTES)]);
    let text = decoded.trim_start();
    // A file of the Collector may begin with metrics or logs.
    let keys = [
        "traceId",
        "spanID",
        "resourceSpans",
        "resource_spans",
        "scopeSpans",
        "instrumentationLibrarySpans",
        "resourceMetrics",
        "resourceLogs",
    ];
    text.starts_with(['[', '{']) && keys.iter().any(|key| text.contains(&format!("\"{key}\"")))
}

/// Reads traces, and derives their application with estimated round trips.
pub fn import(input: impl Read) -> Result<ImportedTraces, TraceError> {
    Traces::read(input)?.import()
}

/// The requests of a recording without delays.
#[derive(Debug)]
pub struct Traces {
    recording: Recording,
    orders: CallOrders,
    is_calibrated: bool,
}

impl Traces {
    pub fn read(input: impl Read) -> Result<Self, TraceError> {
        Ok(Self {
            recording: read_recording(input, Names::default())?,
            orders: CallOrders::default(),
            is_calibrated: false,
        })
    }

    /// Measures the round trips with a second recording, which had `rtt` on every path.
    pub fn calibrate(mut self, delayed: impl Read, rtt: Span) -> Result<Self, TraceError> {
        let near = &mut self.recording;
        let mut far = read_recording(delayed, near.table.names.clone())?;
        let names = far.table.names.clone();
        let calibration = Calibration::new(&near.requests, &far.requests, rtt, &names)?;
        for recording in [&mut *near, &mut far] {
            for request in &mut recording.requests {
                calibration.apply(request, &names, &mut recording.omissions);
            }
        }
        near.table.names = names;

        // Long calls show more clearly which of them overlap.
        far.keep_network_calls();
        self.orders.learn(&far.requests);
        self.is_calibrated = true;
        Ok(self)
    }

    /// Derives the application.
    pub fn import(mut self) -> Result<ImportedTraces, TraceError> {
        self.recording.keep_network_calls();
        let Recording {
            table,
            requests,
            omissions,
        } = self.recording;
        self.orders.learn(&requests);

        let count = requests.len();
        let variants = request_shapes::variants(requests, &table.names);
        let mut application = application_builder::application(&variants, &self.orders, &table);
        if application.graph.edges.is_empty() {
            return Err(TraceError::NoCalls(omissions.into()));
        }
        application.is_estimate = !self.is_calibrated || !omissions.unmeasured.is_empty();

        let mean_times = variants.iter().map(|variant| {
            let times = variant.samples.iter().map(call_tree::TracedCall::millis);
            times.sum::<f64>() / variant.samples.len() as f64
        });
        Ok(ImportedTraces {
            application,
            spans: table.spans.len(),
            requests: count,
            mean_times: mean_times.collect(),
            omissions,
        })
    }
}

fn read_recording(input: impl Read, names: Names) -> Result<Recording, TraceError> {
    Recording::new(json_stream::read(
        &mut TextReader::new(input),
        MAX_SPANS,
        names,
    )?)
}

/// The requests with the same first span, whichever calls they cause.
#[derive(Debug)]
pub struct TracedOperation<'a> {
    pub name: &'a str,
    /// Its share of all requests.
    pub share: f64,
    pub mean_ms: f64,
    pub chain: LongestChain<'a>,
}

impl ImportedTraces {
    /// Returns the operations, first those in which users spend the most time.
    pub fn operations(&self) -> Vec<TracedOperation<'_>> {
        let (application, mix) = (&self.application, self.application.mix());
        let kinds = application.graph.requests.iter().enumerate();
        let operations =
            kinds
                .filter(|(_, kind)| kind.variant_of.is_none())
                .map(|(index, kind)| {
                    let variants = application.variants(index);
                    TracedOperation {
                        name: &kind.name,
                        share: variants.iter().map(|(kind, _)| mix[*kind]).sum(),
                        mean_ms: variants
                            .iter()
                            .map(|(kind, share)| self.mean_times[*kind] * share)
                            .sum(),
                        chain: application.longest_chain(index),
                    }
                });
        let mut operations = Vec::from_iter(operations);
        operations.sort_by(|a, b| (b.share * b.mean_ms).total_cmp(&(a.share * a.mean_ms)));
        operations
    }

    /// Returns the application file.
    pub fn to_yaml(&self) -> String {
        format!(
            "# Derived from traces. Times include the network on which they were recorded.\n\
             # Traces have no resource requests or sizes, so `cpu` and `memory` are assumed.\n{}",
            self.application.to_yaml()
        )
    }
}

#[cfg(test)]
mod tests;
