//! Turns the variants of requests into an [`Application`], and fits the times of their calls.

use std::collections::{BTreeSet, HashMap};

use longhaul_core::units::Span;

use super::call_order::{CallOrders, Step};
use super::call_tree::TracedCall;
use super::names::Name;
use super::request_shapes::Variant;
use super::span_table::{SpanKind, SpanTable};
use crate::graph_document::derive_edges;
use crate::{
    Application, CallTime, CallTimes, GraphService, RequestKind, RoundTrips, ServiceCall,
    ServiceGraph,
};

/// Millicores that each service is assumed to request.
const ASSUMED_CPU: u64 = 250;

/// Mebibytes that each service is assumed to request.
const ASSUMED_MEMORY: u64 = 256;

pub(super) fn application(
    variants: &[Variant],
    orders: &CallOrders,
    table: &SpanTable,
) -> Application {
    let mut builder = ApplicationBuilder {
        orders,
        services: HashMap::new(),
        kinds: Vec::new(),
        times: CallTimes::new(),
    };
    for variants in variants.chunk_by(|one, other| one.operation == other.operation) {
        builder.add_operation(variants);
    }
    let weights = variants
        .iter()
        .map(|it| u32::try_from(it.weight).unwrap_or(u32::MAX));
    let weights = Vec::from_iter(weights);

    let mut names: Vec<Name> = builder.services.keys().copied().collect();
    names.sort_by_key(|name| builder.services[name]);
    let own_spans = table
        .spans
        .iter()
        .filter(|span| span.kind != SpanKind::Client);
    let mut traced: BTreeSet<Name> = own_spans.filter_map(|span| span.service).collect();
    for kind in &builder.kinds {
        let callers = kind.calls.iter().filter(|call| !call.steps.is_empty());
        traced.extend(callers.chain(&kind.calls[..1]).map(|call| names[call.to]));
    }

    let stores = (0..names.len()).filter(|index| !traced.contains(&names[*index]));
    let services = names.iter().map(|name| GraphService {
        name: table.names.text(*name).to_owned(),
        cpu: ASSUMED_CPU,
        memory: ASSUMED_MEMORY,
    });
    Application {
        graph: ServiceGraph {
            services: services.collect(),
            edges: derive_edges(&builder.kinds, &weights),
            requests: builder.kinds,
        },
        times: builder.times,
        weights,
        pinned: stores.collect(),
        is_estimate: true,
    }
}

/// How the times of a call, and of those below it, are modelled.
#[derive(Debug, Clone, Copy)]
enum Timing {
    Drawn,
    /// The mean, multiplied by a factor. Parallel calls to one service queue together, so the
    /// longest of independent draws would be too long. Their caller's time varies instead.
    Fixed(f64),
}

struct ApplicationBuilder<'a> {
    orders: &'a CallOrders,
    /// The index of each service.
    services: HashMap<Name, usize>,
    kinds: Vec<RequestKind>,
    times: CallTimes,
}

impl ApplicationBuilder<'_> {
    fn add_operation(&mut self, variants: &[Variant]) {
        let first = self.kinds.len();
        for (variant, number) in variants.iter().zip(1..) {
            let mut calls = Vec::new();
            self.add_call(&Vec::from_iter(&variant.samples), Timing::Drawn, &mut calls);
            calls[0].round_trips = RoundTrips::ONE;
            // No word of an operation's name is a number.
            let suffix = if number > 1 {
                format!("-{number}")
            } else {
                String::new()
            };
            self.kinds.push(RequestKind {
                name: variant.operation.clone() + &suffix,
                variant_of: (number > 1).then_some(first),
                calls,
            });
        }
    }

    /// Adds the call that corresponds to `samples`, with its own calls, and returns its index.
    fn add_call(
        &mut self,
        samples: &[&TracedCall],
        timing: Timing,
        calls: &mut Vec<ServiceCall>,
    ) -> usize {
        let index = calls.len();
        let next = self.services.len();
        calls.push(ServiceCall {
            round_trips: RoundTrips::nearest(mean(samples, |call| call.round_trips)),
            ..ServiceCall::new(*self.services.entry(samples[0].service).or_insert(next))
        });

        let mut own_times = Vec::from_iter(samples.iter().map(|call| call.millis()));
        for step in self.orders.of(samples[0]) {
            let inner_timing = subtract_step(&step, samples, timing, &mut own_times);
            let (mut first, mut added) = (Vec::new(), Vec::new());
            for member in step.0 {
                let inner = samples.iter().map(|call| &call.calls[member.position]);
                let inner = self.add_call(&Vec::from_iter(inner), inner_timing, calls);
                match member.after.map(|at| added[at]) {
                    Some::<usize>(earlier) => calls[earlier].followers.push(inner),
                    None => first.push(inner),
                }
                added.push(inner);
            }
            calls[index].steps.push(first);
        }
        self.times
            .insert((self.kinds.len(), index), fit(&own_times, timing));
        index
    }
}

/// Subtracts the length of a step from the time of each sample, and returns its calls' timing.
fn subtract_step(
    step: &Step,
    samples: &[&TracedCall],
    timing: Timing,
    times: &mut [f64],
) -> Timing {
    let services = BTreeSet::from_iter(step.positions().map(|at| samples[0].calls[at].service));
    let factor = match timing {
        Timing::Fixed(factor) => factor,
        Timing::Drawn if services.len() < step.0.len() => 1.0,
        Timing::Drawn => {
            for (time, call) in times.iter_mut().zip(samples) {
                *time -= step.length(|at| call.calls[at].millis());
            }
            return Timing::Drawn;
        }
    };

    // A pool gives more calls to the worker whose calls are short.
    let length = step.length(|at| mean(samples, |call| call.calls[at].millis()));
    let traced = mean(samples, |call| {
        let inner = || step.positions().map(|at| &call.calls[at]);
        let extent = inner()
            .map(TracedCall::end)
            .max()
            .zip(inner().map(|it| it.start).min());
        extent.map_or(0.0, |(last, first)| last.since(first).as_millis_f64())
    });
    for time in times {
        *time -= length.min(traced);
    }
    Timing::Fixed(if traced < length {
        factor * traced / length
    } else {
        factor
    })
}

fn mean(samples: &[&TracedCall], of: impl Fn(&TracedCall) -> f64) -> f64 {
    samples.iter().map(|call| of(call)).sum::<f64>() / samples.len() as f64
}

/// Returns the distribution with the mean and variance of `millis`, rounded for the file.
fn fit(millis: &[f64], timing: Timing) -> CallTime {
    let count = millis.len() as f64;
    let mean = (millis.iter().sum::<f64>() / count).max(0.0);
    let variance = millis.iter().map(|time| (time - mean).powi(2)).sum::<f64>() / count;

    let (mean, cv) = match timing {
        Timing::Fixed(factor) => (mean * factor, 0.0),
        Timing::Drawn if mean > 0.0 => (mean, variance.sqrt() / mean),
        Timing::Drawn => (0.0, 0.0),
    };
    let nanos = Span::from_millis_f64(mean).unwrap_or_default().as_nanos();
    CallTime {
        mean: Span::from_micros((nanos + 500) / 1_000),
        cv: (cv.min(CallTime::MAX_CV) * 100.0).round() / 100.0,
    }
}
