//! Merges requests that have the same operation and the same calls into kinds of request.
//!
//! The order of calls is no part of a shape, because that of parallel calls varies with timing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::call_tree::TracedCall;
use super::names::{Name, Names};

/// Maximum number of calls of all kinds together, which keeps the file within the limit of YAML.
pub(super) const MAX_TOTAL_CALLS: usize = 10_000;

/// Maximum number of operations with the same calls. More of them have identifiers in their names,
/// and are told apart only by their first word.
const MAX_OPERATIONS: usize = 50;

/// The requests of an operation that have the same calls.
pub(super) struct Variant {
    pub(super) operation: String,
    pub(super) samples: Vec<TracedCall>,
    /// The number of requests for which it stands.
    pub(super) weight: usize,
}

/// Returns the variants by operation. Frequent operations, and frequent variants of each, come first.
pub(super) fn variants(requests: Vec<TracedCall>, names: &Names) -> Vec<Variant> {
    let mut variants = group_by_shape(requests, names);
    let weights = weights_within_limit(&variants);
    let mut totals: HashMap<String, usize> = HashMap::new();
    for (variant, weight) in variants.iter_mut().zip(weights) {
        variant.weight = weight;
        *totals.entry(variant.operation.clone()).or_default() += weight;
    }

    variants.retain(|variant| variant.weight > 0);
    variants.sort_by_cached_key(|variant| {
        let operation = variant.operation.clone();
        (
            Reverse(totals[&operation]),
            operation,
            Reverse(variant.weight),
        )
    });
    variants
}

/// Returns the variants, sorted by operation and number of calls.
fn group_by_shape(mut requests: Vec<TracedCall>, names: &Names) -> Vec<Variant> {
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
        let mut operation = names.of_request(request.operation);
        if operations[&request.shape].len() > MAX_OPERATIONS {
            operation = operation.split('-').next().unwrap_or(operation);
        }
        let key = (
            operation.to_ascii_lowercase(),
            request.count(),
            request.shape,
        );
        groups.entry(key).or_default().push(request);
    }

    let variants = groups
        .into_iter()
        .map(|((operation, ..), samples)| Variant {
            operation,
            weight: samples.len(),
            samples,
        });
    variants.collect()
}

/// Numbers the shapes, and sorts calls so that equal shapes have corresponding calls at the same
/// positions.
fn assign_shapes(call: &mut TracedCall, shapes: &mut HashMap<(Name, Vec<usize>), usize>) {
    for inner in &mut call.calls {
        assign_shapes(inner, shapes);
    }
    call.calls
        .sort_by_key(|inner| (inner.shape, inner.operation, inner.time_order()));

    let inner = call.calls.iter().map(|inner| inner.shape).collect();
    let next = shapes.len();
    call.shape = *shapes.entry((call.service, inner)).or_insert(next);
}

/// Returns the weights of the variants in a large even sample of the requests that fits into a file.
/// The most frequent variants alone would mislead, as they have the fewest calls.
fn weights_within_limit(variants: &[Variant]) -> Vec<usize> {
    let requests = variants.iter().enumerate();
    let requests = Vec::from_iter(requests.flat_map(|(at, it)| std::iter::repeat_n(at, it.weight)));
    let sample = |size: usize| {
        let mut weights = vec![0; variants.len()];
        for number in 0..size {
            let [from, to] = [number, number + 1].map(|number| number * requests.len() / size);
            weights[requests[from.midpoint(to)]] += to - from;
        }
        weights
    };

    let mut size = requests.len();
    loop {
        let weights = sample(size);
        let kept = variants
            .iter()
            .zip(&weights)
            .filter(|(_, weight)| **weight > 0);
        if kept.map(|(it, _)| it.samples[0].count()).sum::<usize>() <= MAX_TOTAL_CALLS {
            return weights;
        }
        size = size * 9 / 10;
    }
}
