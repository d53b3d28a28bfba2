//! Describes the result that a claim expects.

use crate::plan::{Claim, ExpectedResult, SweepPointSelection, decimal};
use crate::run::MetricDescription;

/// Describes the expected result in a sentence.
pub(super) fn expected(claim: &Claim, metric: &MetricDescription) -> String {
    let what = match &claim.request {
        Some(request) => format!("{} for {request}", metric.what),
        None => metric.what.clone(),
    };
    let on = match &claim.topology {
        Some(topology) => format!(" on {topology}"),
        None => String::new(),
    };
    let by = claim.margin.map_or_else(String::new, |bounds| {
        format!(", by {}", range(bounds, &|bound| metric.value(bound)))
    });
    let mut sentence = match &claim.expectation {
        ExpectedResult::NotTestable(_) => String::new(),
        ExpectedResult::Between { of, bounds, .. } => {
            let range = range(*bounds, &|bound| metric.value(bound));
            format!("{of}{on}: {what} is {range}")
        }
        ExpectedResult::Growth {
            of, from, bounds, ..
        } => format!(
            "{of}{on}: {what} is {} times its value on {from}",
            ratio_range(*bounds)
        ),
        ExpectedResult::Rise {
            of, from, bounds, ..
        } => format!(
            "{of}{on}: {what} is {} times its value at {}",
            ratio_range(*bounds),
            values_in_words(from)
        ),
        ExpectedResult::Ratio {
            of, over, bounds, ..
        } => format!(
            "{of}{on}: {what} is {} times that of {over}",
            ratio_range(*bounds)
        ),
        ExpectedResult::Crossing {
            of,
            with,
            over,
            bounds: (low, high),
            ..
        } => format!("{of} and {with}{on}: the curves of {what} cross at {low} to {high} {over}"),
        ExpectedResult::Above { of, than, .. } => {
            format!("{of}{on}: {what} is greater than that of {than}{by}")
        }
        ExpectedResult::Below { of, than, .. } => {
            format!("{of}{on}: {what} is less than that of {than}{by}")
        }
    };
    if claim.invariant {
        sentence.push_str(" in every trial");
    }
    match &claim.at {
        Some(SweepPointSelection::With(values)) if claim.up_to => format!(
            "{sentence} or better, at the best point with {}",
            values_in_words(values)
        ),
        _ if claim.up_to => format!("{sentence} or better, at the best point"),
        None => sentence,
        Some(SweepPointSelection::Everywhere) => format!("{sentence}, at every point of the sweep"),
        Some(SweepPointSelection::With(values)) => {
            format!("{sentence}, at {}", values_in_words(values))
        }
    }
}

fn ratio_range(bounds: (f64, f64)) -> String {
    range(bounds, &|bound| decimal(bound).to_string())
}

/// Formats bounds as `0.9 to 1`, or as `at least 0.9` if one end is open.
fn range((low, high): (f64, f64), value: &dyn Fn(f64) -> String) -> String {
    match (low.is_finite(), high.is_finite()) {
        (true, false) => format!("at least {}", value(low)),
        (false, true) => format!("at most {}", value(high)),
        _ => format!("{} to {}", value(low), value(high)),
    }
}

/// Formats the values of a sweep point, such as `rate 400/s, hosts 5`.
pub(super) fn values_in_words(values: &[(String, String)]) -> String {
    if values.is_empty() {
        return "the plan as written".to_owned();
    }
    values
        .iter()
        .map(|(label, value)| format!("{label} {value}"))
        .collect::<Vec<_>>()
        .join(", ")
}
