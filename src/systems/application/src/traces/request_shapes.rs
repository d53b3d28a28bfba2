//! Merges requests that have the same operation and the same calls into kinds of request.
//!
//! The order of calls is no part of a shape, because that of parallel calls varies with timing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use longhaul_core::units::{Moment, Span};

use super::call_tree::TracedCall;
use super::names::{Name, Names};
use super::omissions::Omissions;
use super::span_table::SpanTable;
use crate::graph_document::derive_edges;
use crate::{
    Application, CallTime, CallTimes, GraphService, RequestKind, ServiceCall, ServiceGraph,
};

/// Maximum number of calls of all kinds together, which keeps the file within the limit of YAML.
pub(super) const MAX_TOTAL_CALLS: usize = 10_000;

/// Millicores that each service is assumed to request.
const ASSUMED_CPU: u64 = 250;

/// Mebibytes that each service is assumed to request.
const ASSUMED_MEMORY: u64 = 256;

/// Calls count as sequential if they overlap by less than the shorter one divided by this number.
const OVERLAP_DIVISOR: u64 = 20;

/// Maximum number of operations with the same calls. More of them have identifiers in their names,
/// and are told apart only by their first word.
const MAX_OPERATIONS: usize = 50;

/// Sequential steps, each with the positions of its parallel calls.
type Steps = Vec<Vec<usize>>;

/// Returns the application, with the most frequent kind of request first.
pub(super) fn application(
    requests: Vec<TracedCall>,
    table: &SpanTable,
    omissions: &mut Omissions,
) -> Application {
    let mut builder = ApplicationBuilder {
        omissions,
        services: HashMap::new(),
        kinds: Vec::new(),
        kind_names: BTreeSet::new(),
        repeats: HashMap::new(),
        times: CallTimes::new(),
    };
    let mut weights = Vec::new();
    let mut total_calls = 0;
    for (operation, samples) in group_by_shape(requests, &table.names) {
        total_calls += samples[0].count();
        if total_calls > MAX_TOTAL_CALLS {
            builder.omissions.rare_traces += samples.len();
            continue;
        }
        builder.add_kind(operation, &samples);
        weights.push(u32::try_from(samples.len()).unwrap_or(u32::MAX));
    }

    let mut names: Vec<Name> = builder.services.keys().copied().collect();
    names.sort_by_key(|name| builder.services[name]);
    let traced: BTreeSet<Name> = table.spans.iter().filter_map(|span| span.service).collect();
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
    }
}

/// Returns the requests of each kind, with the name of their operation.
fn group_by_shape(mut requests: Vec<TracedCall>, names: &Names) -> Vec<(&str, Vec<TracedCall>)> {
    let mut shapes = HashMap::new();
    let mut operations: HashMap<usize, BTreeSet<Option<Name>>> = HashMap::new();
    for request in &mut requests {
        assign_shapes(request, &mut shapes);
        operations
            .entry(request.shape)
            .or_default()
            .insert(request.operation);
    }

    let mut groups: BTreeMap<_, Vec<TracedCall>> = BTreeMap::new();
    for request in requests {
        let mut operation = request.operation.map_or("request", |name| names.text(name));
        if operations[&request.shape].len() > MAX_OPERATIONS {
            operation = operation.split('-').next().unwrap_or(operation);
        }
        groups
            .entry((request.shape, operation))
            .or_default()
            .push(request);
    }

    let mut kinds: Vec<_> = groups
        .into_iter()
        .map(|((_, name), samples)| (name, samples))
        .collect();
    kinds.sort_by_key(|(_, samples)| Reverse(samples.len()));
    kinds
}

/// Numbers the shapes, and sorts calls so that equal shapes have corresponding calls at the same
/// positions.
fn assign_shapes(call: &mut TracedCall, shapes: &mut HashMap<(Name, Vec<usize>), usize>) {
    for inner in &mut call.calls {
        assign_shapes(inner, shapes);
    }
    call.calls
        .sort_by_key(|inner| (inner.shape, inner.operation, inner.start));

    let inner = call.calls.iter().map(|inner| inner.shape).collect();
    let next = shapes.len();
    call.shape = *shapes.entry((call.service, inner)).or_insert(next);
}

struct ApplicationBuilder<'a> {
    omissions: &'a mut Omissions,
    /// The index of each service.
    services: HashMap<Name, usize>,
    kinds: Vec<RequestKind>,
    kind_names: BTreeSet<String>,
    /// The last number that was appended to a name.
    repeats: HashMap<String, usize>,
    times: CallTimes,
}

impl ApplicationBuilder<'_> {
    fn add_kind(&mut self, operation: &str, samples: &[TracedCall]) {
        let name = self.kind_name(operation);
        let mut calls = Vec::new();
        self.add_call(&samples.iter().collect::<Vec<_>>(), &mut calls);
        self.kinds.push(RequestKind { name, calls });
    }

    /// Returns the name of the request's operation, with a number if another kind has it.
    fn kind_name(&mut self, operation: &str) -> String {
        let stem = operation.to_ascii_lowercase();

        let mut name = stem.clone();
        let number = self.repeats.entry(stem.clone()).or_insert(1);
        while !self.kind_names.insert(name.clone()) {
            *number += 1;
            name = format!("{stem}-{number}");
        }
        name
    }

    /// Adds the call that corresponds to `samples`, with its own calls, and returns its index.
    fn add_call(&mut self, samples: &[&TracedCall], calls: &mut Vec<ServiceCall>) -> usize {
        let index = calls.len();
        let next = self.services.len();
        calls.push(ServiceCall {
            to: *self.services.entry(samples[0].service).or_insert(next),
            request_bytes: 0,
            response_bytes: 0,
            steps: Vec::new(),
        });

        let steps = self.typical_steps(samples);
        let own_times: Vec<Span> = samples.iter().map(|call| own_time(call, &steps)).collect();
        self.times
            .insert((self.kinds.len(), index), fit(&own_times));

        for step in steps {
            let mut parallel = Vec::new();
            for position in step {
                let inner: Vec<_> = samples.iter().map(|call| &call.calls[position]).collect();
                parallel.push(self.add_call(&inner, calls));
            }
            calls[index].steps.push(parallel);
        }
        index
    }

    /// Returns the most frequent order of calls among those with the median number of steps.
    fn typical_steps(&mut self, samples: &[&TracedCall]) -> Steps {
        let mut all: Vec<Steps> = samples.iter().map(|call| steps(&call.calls)).collect();
        for (call, steps) in samples.iter().zip(&all) {
            let mixed = steps.iter().filter(|step| has_sequence(&call.calls, step));
            self.omissions.groups_with_sequences += mixed.count();
        }

        all.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
        let median = all[all.len() / 2].len();
        let typical = all
            .chunk_by(|one, other| one == other)
            .filter(|equal| equal[0].len() == median)
            .max_by_key(|equal| equal.len());
        typical.map_or_default(|equal| equal[0].clone())
    }
}

/// Groups calls that overlap in time.
fn steps(calls: &[TracedCall]) -> Steps {
    let mut order: Vec<usize> = (0..calls.len()).collect();
    order.sort_by_key(|position| calls[*position].start);

    let mut steps = Steps::new();
    let mut last: Option<&TracedCall> = None;
    for position in order {
        let call = &calls[position];
        match (steps.last_mut(), last) {
            (Some(step), Some(last)) if overlap(last, call) => step.push(position),
            _ => steps.push(vec![position]),
        }
        if last.is_none_or(|last| last.end() < call.end()) {
            last = Some(call);
        }
    }

    for step in &mut steps {
        step.sort_unstable();
    }
    steps
}

fn overlap(earlier: &TracedCall, later: &TracedCall) -> bool {
    let tolerance = earlier.duration.min(later.duration).as_nanos() / OVERLAP_DIVISOR;
    let [end, start] = [earlier.end(), later.start].map(|at| at.since(Moment::START).as_nanos());
    end.saturating_sub(start) > tolerance
}

fn has_sequence(calls: &[TracedCall], step: &[usize]) -> bool {
    let first_end = step.iter().map(|position| calls[*position].end()).min();
    let last_start = step.iter().map(|position| calls[*position].start).max();
    first_end < last_start
}

/// Returns the duration of a call less the longest call of each step.
fn own_time(call: &TracedCall, steps: &Steps) -> Span {
    steps.iter().fold(call.duration, |rest, step| {
        let longest = step
            .iter()
            .map(|position| call.calls[*position].duration)
            .max();
        rest.saturating_sub(longest.unwrap_or_default())
    })
}

/// Returns the distribution with the mean and variance of `times`, rounded for the file.
fn fit(times: &[Span]) -> CallTime {
    let count = times.len() as f64;
    let millis = times.iter().map(|time| time.as_millis_f64());
    let mean = millis.clone().sum::<f64>() / count;
    let variance = millis.map(|time| (time - mean).powi(2)).sum::<f64>() / count;

    let cv = if mean > 0.0 {
        variance.sqrt() / mean
    } else {
        0.0
    };
    let nanos = Span::from_millis_f64(mean).unwrap_or_default().as_nanos();
    CallTime {
        mean: Span::from_micros((nanos + 500) / 1_000),
        cv: (cv.min(CallTime::MAX_CV) * 100.0).round() / 100.0,
    }
}
