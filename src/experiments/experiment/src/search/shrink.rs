//! Removes and shortens faults while a failure remains. Performs no I/O.

use serde_json::Value;

use crate::plan::FixedFault;
use longhaul_core::units::Span;

/// Maximum number of candidates that are tried.
const MAX_CANDIDATES: usize = 80;
/// Number of times that each fault may be halved, and the length below which it is not.
const MAX_HALVINGS: usize = 3;
const MIN_LENGTH: Span = Span::from_millis(100);

pub(super) type FaultList = Vec<FixedFault>;

/// Tries lists of faults.
pub(super) trait FailureOracle {
    type Error;

    /// Returns the index of the first candidate with which the failure remains.
    fn first_failing(&mut self, candidates: &[FaultList]) -> Result<Option<usize>, Self::Error>;
}

struct FaultShrinker<'a, O> {
    oracle: &'a mut O,
    faults: FaultList,
    /// The candidates without the failure.
    passed: Vec<FaultList>,
    tried: usize,
}

/// Returns the smallest faults found, given that the failure occurs with `faults`. They are the
/// last candidate that has failed.
pub(super) fn shrink<O: FailureOracle>(
    faults: FaultList,
    oracle: &mut O,
) -> Result<FaultList, O::Error> {
    let mut shrinker = FaultShrinker {
        oracle,
        faults,
        passed: Vec::new(),
        tried: 0,
    };
    while shrinker.step(fewer_faults)? || shrinker.step(fewer_nodes)? {}
    for index in 0..shrinker.faults.len() {
        for _ in 0..MAX_HALVINGS {
            if !shrinker.step(|faults| halves(faults, index))? {
                break;
            }
        }
    }
    // Shorter faults give another course of the trial, in which others may not be needed.
    while shrinker.step(fewer_faults)? {}
    Ok(shrinker.faults)
}

impl<O: FailureOracle> FaultShrinker<'_, O> {
    /// Replaces the faults with the first candidate that fails. Returns `false` if none does.
    fn step(&mut self, make: impl Fn(&[FixedFault]) -> Vec<FaultList>) -> Result<bool, O::Error> {
        let mut candidates: Vec<FaultList> = Vec::new();
        for candidate in make(&self.faults) {
            if !self.passed.contains(&candidate) && !candidates.contains(&candidate) {
                candidates.push(candidate);
            }
        }
        candidates.truncate(MAX_CANDIDATES.saturating_sub(self.tried));
        let failing = self.oracle.first_failing(&candidates)?;
        let passed = failing.unwrap_or(candidates.len());
        self.tried += passed + usize::from(failing.is_some());
        self.passed.extend(candidates.drain(..passed));
        if let Some(smaller) = candidates.into_iter().next() {
            self.faults = smaller;
        }
        Ok(failing.is_some())
    }
}

/// Returns subsets, the smallest first: none, single parts of the list, and all but one part.
fn fewer_faults(faults: &[FixedFault]) -> Vec<FaultList> {
    const MAX_PARTS: usize = 6;
    if faults.is_empty() {
        return Vec::new();
    }
    let size = faults.len().div_ceil(MAX_PARTS);
    let mut subsets: Vec<FaultList> = vec![Vec::new()];
    subsets.extend(faults.chunks(size).map(<[_]>::to_vec));
    for size in [size, 1] {
        subsets.extend((0..faults.len()).step_by(size).map(|start| {
            let end = (start + size).min(faults.len());
            [&faults[..start], &faults[end..]].concat()
        }));
    }
    subsets.retain(|subset| subset.len() < faults.len());
    subsets
}

/// Returns the variants in which one fault has one victim less. A list of names in an event is one
/// of victims, or a side of a partition.
fn fewer_nodes(faults: &[FixedFault]) -> Vec<FaultList> {
    let mut variants = Vec::new();
    for (index, fault) in faults.iter().enumerate() {
        for (field, value) in fault.event.as_object().into_iter().flatten() {
            for smaller in without_one_name(value) {
                let mut variant = faults.to_vec();
                variant[index].event[field] = smaller;
                variants.push(variant);
            }
        }
    }
    variants
}

fn without_one_name(value: &Value) -> Vec<Value> {
    let entries = value.as_array().map_or(&[][..], Vec::as_slice);
    let mut variants = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let replaced =
            |by: &[Value]| Value::from([&entries[..index], by, &entries[index + 1..]].concat());
        variants.extend((entry.is_string() && entries.len() > 1).then(|| replaced(&[])));
        variants.extend(
            without_one_name(entry)
                .into_iter()
                .map(|side| replaced(&[side])),
        );
    }
    variants
}

/// Returns the variants with only the first or the second half of one fault.
fn halves(faults: &[FixedFault], index: usize) -> Vec<FaultList> {
    let FixedFault { at, lasts, .. } = faults[index];
    if lasts <= MIN_LENGTH {
        return Vec::new();
    }
    let half = Span::from_millis(lasts.as_nanos().div_ceil(2_000_000));
    let starts = [at, at + lasts.saturating_sub(half)];
    let variants = starts.map(|start| {
        let mut variant = faults.to_vec();
        variant[index].at = start;
        variant[index].lasts = half;
        variant
    });
    variants.into()
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn sides_of_a_partition_shrink_but_stay() {
        let variants = without_one_name(&serde_json::json!([["a"], ["b", "c"]]));
        assert_eq!(
            Value::from(variants),
            serde_json::json!([[["a"], ["c"]], [["a"], ["b"]]])
        );
    }

    struct Model<F>(F, usize);

    impl<F: Fn(&[FixedFault]) -> bool> FailureOracle for Model<F> {
        type Error = Infallible;

        fn first_failing(&mut self, candidates: &[FaultList]) -> Result<Option<usize>, Infallible> {
            let found = candidates.iter().position(|faults| (self.0)(faults));
            self.1 += found.map_or(candidates.len(), |index| index + 1);
            Ok(found)
        }
    }

    fn kill(number: usize) -> FixedFault {
        FixedFault {
            at: Span::from_secs(number as u64),
            lasts: Span::from_secs(4),
            event: json!({"kill": number.to_string(), "on": ["a", "b", "c"]}),
        }
    }

    /// Returns `true` if fault `number` hits node `b` for at least a second.
    fn hits(faults: &[FixedFault], number: usize) -> bool {
        faults.iter().any(|fault| {
            fault.event["kill"] == kill(number).event["kill"]
                && fault.event["on"].to_string().contains('b')
                && fault.lasts >= Span::from_secs(1)
        })
    }

    proptest! {
        #[test]
        fn only_the_needed_faults_remain(
            (count, needed) in (2usize..10)
                .prop_flat_map(|count| (Just(count), prop::collection::btree_set(0..count, 0..3)))
        ) {
            let fails = |faults: &[FixedFault]| needed.iter().all(|number| hits(faults, *number));
            let Ok(shrunk) = shrink((0..count).map(kill).collect(), &mut Model(fails, 0));
            prop_assert!(fails(&shrunk));
            prop_assert_eq!(shrunk.len(), needed.len());
            for fault in shrunk {
                prop_assert_eq!((&fault.event["on"], fault.lasts), (&json!(["b"]), Span::from_secs(1)));
            }
        }
    }

    #[test]
    fn number_of_candidates_is_limited() {
        let faults: FaultList = (0..100).map(kill).collect();
        let mut never = Model(|_: &[FixedFault]| false, 0);
        assert_eq!(shrink(faults.clone(), &mut never), Ok(faults));
        assert_eq!(never.1, MAX_CANDIDATES);
    }
}
