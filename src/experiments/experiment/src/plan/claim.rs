//! Claims: statements to test, and the results expected if they hold.

mod better_side;
pub(super) mod definition;
mod expectation;
mod points;

use self::definition::{Claim, ClaimSource};
pub use self::expectation::ExpectedResult;
use self::points::{point, points};
use super::claim_bounds::{self, ClaimBounds};
use super::claim_document::{
    ClaimDocument, ClaimSourceDocument, CurveCrossingDocument, RatioBaselineDocument,
};
use super::error::{LocatedPlanError, PlanBuildError, PlanErrorKind, both};
use super::known_names::{ReferenceableNames, known};
use crate::trial_outcome::MetricSpec;
use longhaul_core::yaml::{Located, OrderedMap, YamlLocation};

/// Builds a claim and validates the names that it uses.
pub(crate) fn claim(
    Located { value, spot }: &Located<ClaimDocument>,
    all: &ReferenceableNames,
) -> Result<Claim, PlanBuildError> {
    let document = value;
    let topology = document
        .topology
        .as_ref()
        .map(|at| all.topology(at))
        .transpose();
    let names = document.id.as_ref().map(label).transpose();
    let source = document.source.as_ref().map(source).transpose();
    let expectation = expectation(document, *spot, all).and_then(|expectation| {
        Ok((
            expectation,
            margin(document, all.metrics.unwrap_or_default())?,
        ))
    });
    let at = points(document, all);
    let ((topology, (expected, margin)), ((id, source), at)) =
        both(both(topology, expectation), both(both(names, source), at))?;
    let claim = Claim {
        id,
        source,
        says: document.says.clone(),
        reported: reported(document)?,
        deviation: document.deviation.clone(),
        request: request(document, &expected, all)?,
        expectation: expected,
        margin,
        topology,
        at,
        up_to: document.up_to.is_some(),
        invariant: is_invariant(document)?,
        exceeded: document.exceeded.as_ref().map(|at| at.value),
        assume: document.assume,
        ours: document.ours.clone(),
    };
    if let Some(metrics) = all.metrics {
        better_side::check(&claim, document, metrics)?;
    }
    Ok(claim)
}

fn reported(claim: &ClaimDocument) -> Result<Option<String>, LocatedPlanError> {
    match (&claim.reported, &claim.source) {
        (Some(at), None) => {
            let text = "`reported` quotes a publication; name it with `source`".to_owned();
            Err((at.spot, PlanErrorKind::Form(text)))
        }
        (reported, _) => Ok(reported.as_ref().map(|at| at.value.clone())),
    }
}

/// Reads `invariant`, and rejects it beside fields that have no meaning for single trials.
fn is_invariant(claim: &ClaimDocument) -> Result<bool, LocatedPlanError> {
    let Some(at) = claim.invariant.as_ref().filter(|at| at.value) else {
        return Ok(false);
    };
    let conflicts = [
        ("assume", claim.assume.is_some()),
        ("upTo", claim.up_to.is_some()),
        ("exceeded", claim.exceeded.is_some()),
        ("relativeTo", claim.relative_to.is_some()),
        ("crossing", claim.crossing.is_some()),
        ("notTestable", claim.not_testable.is_some()),
    ];
    let Some((field, _)) = conflicts.into_iter().find(|(_, is_set)| *is_set) else {
        return Ok(true);
    };
    let text = format!(
        "an invariant is checked in each trial, where `{field}` does not apply; remove `{field}` or `invariant`"
    );
    Err((at.spot, PlanErrorKind::Form(text)))
}

fn expectation(
    claim: &ClaimDocument,
    yaml_location: YamlLocation,
    all: &ReferenceableNames,
) -> Result<ExpectedResult, PlanBuildError> {
    let given = ClaimBounds::from_claim(claim)?;
    if let Some(Located { value, spot }) = &claim.relative_to {
        return match value {
            RatioBaselineDocument::Topology(name) => {
                let from = Located {
                    value: name.clone(),
                    spot: *spot,
                };
                growth(claim, &from, given.as_ref(), all)
            }
            RatioBaselineDocument::Point(values) => {
                rise(claim, (values, *spot), given.as_ref(), all)
            }
        };
    }
    let compared = (&given, &claim.above, &claim.below, &claim.over);
    let apart = (&claim.crossing, &claim.not_testable);
    match (&claim.metric, &claim.of, compared, apart) {
        (None, None, (None, None, None, None), (None, Some(why))) => {
            Ok(ExpectedResult::NotTestable(why.clone()))
        }
        (None, None, (None, None, None, None), (Some(at), None)) => crossing(&at.value, all),
        (Some(name), Some(of), (Some(given), None, None, None), (None, None)) => {
            let metric = all.metric(name);
            let bounds = metric
                .as_ref()
                .ok()
                .map(|metric| all.bounds(given, metric))
                .transpose();
            let ((metric, of), bounds) = both(both(metric, all.strategy(of)), bounds)?;
            let bounds = bounds.unwrap_or_default();
            Ok(ExpectedResult::Between { metric, of, bounds })
        }
        (Some(name), Some(of), (Some(given), None, None, Some(over)), (None, None)) => {
            let names = both(all.metric(name), all.strategy(of));
            let ((metric, of), (over, bounds)) =
                both(names, both(all.strategy(over), given.for_ratio()))?;
            Ok(ExpectedResult::Ratio {
                metric,
                of,
                over,
                bounds,
            })
        }
        (Some(name), Some(of), (_, Some(than), None, None), (None, None)) => {
            let than = other_strategy(than, all, PlanErrorKind::AboveNumber);
            let ((metric, of), than) = both(both(all.metric(name), all.strategy(of)), than)?;
            Ok(ExpectedResult::Above { metric, of, than })
        }
        (Some(name), Some(of), (_, None, Some(than), None), (None, None)) => {
            let than = other_strategy(than, all, PlanErrorKind::BelowNumber);
            let ((metric, of), than) = both(both(all.metric(name), all.strategy(of)), than)?;
            Ok(ExpectedResult::Below { metric, of, than })
        }
        _ => {
            let crossing = claim.crossing.as_ref().map(|at| at.spot);
            let name = claim.over.as_ref().or(claim.metric.as_ref());
            let location = crossing.or(name.map(|at| at.spot));
            Err((location.unwrap_or(yaml_location), PlanErrorKind::Claim).into())
        }
    }
}

/// Returns the bounds of the difference in a claim with `above` or `below`, if it has any.
fn margin(
    claim: &ClaimDocument,
    metrics: &[MetricSpec],
) -> Result<Option<(f64, f64)>, LocatedPlanError> {
    let name = claim
        .metric
        .as_ref()
        .filter(|_| claim.above.is_some() || claim.below.is_some());
    let metric = name.and_then(|name| metrics.iter().find(|metric| metric.name == name.value));
    match (ClaimBounds::from_claim(claim)?, metric) {
        (Some(given), Some(metric)) => given.for_metric(Some(metric)).map(Some),
        _ => Ok(None),
    }
}

/// Builds a claim about a metric's ratio to its value on the topology `from`.
fn growth(
    claim: &ClaimDocument,
    from: &Located<String>,
    given: Option<&ClaimBounds>,
    all: &ReferenceableNames,
) -> Result<ExpectedResult, PlanBuildError> {
    let (Some(name), Some(of), Some(given), Some(_), None) = (
        &claim.metric,
        &claim.of,
        given,
        &claim.topology,
        &claim.below,
    ) else {
        return Err((from.spot, PlanErrorKind::Growth).into());
    };
    let names = both(all.metric(name), all.strategy(of));
    let bounded = both(all.topology(from), given.for_ratio());
    let ((metric, of), (from, bounds)) = both(names, bounded)?;
    Ok(ExpectedResult::Growth {
        metric,
        of,
        from,
        bounds,
    })
}

/// Builds a claim about a metric's ratio to its value at another sweep point.
fn rise(
    claim: &ClaimDocument,
    (from, location): (&OrderedMap<serde_json::Value>, YamlLocation),
    given: Option<&ClaimBounds>,
    all: &ReferenceableNames,
) -> Result<ExpectedResult, PlanBuildError> {
    let others = (&claim.above, &claim.below, &claim.over);
    let (Some(name), Some(of), Some(given), Some(_), (None, None, None)) =
        (&claim.metric, &claim.of, given, &claim.at, others)
    else {
        return Err((location, PlanErrorKind::Rise).into());
    };
    let names = both(all.metric(name), all.strategy(of));
    let bounded = both(point(from, location, all), given.for_ratio());
    let ((metric, of), (from, bounds)) = both(names, bounded)?;
    Ok(ExpectedResult::Rise {
        metric,
        of,
        from,
        bounds,
    })
}

/// Resolves the strategy that `above` or `below` names. If a number is given instead, `number`
/// builds an error that suggests the correct field.
fn other_strategy(
    at: &Located<String>,
    all: &ReferenceableNames,
    number: fn(String) -> PlanErrorKind,
) -> Result<String, LocatedPlanError> {
    let strategy = all.strategy(at);
    if strategy.is_err() && claim_bounds::is_number(&at.value) {
        return Err((at.spot, number(at.value.clone())));
    }
    strategy
}

/// Resolves a claim's request kind, and checks that the metric is available per request kind.
fn request(
    claim: &ClaimDocument,
    expected: &ExpectedResult,
    all: &ReferenceableNames,
) -> Result<Option<String>, LocatedPlanError> {
    let Some(at) = claim.request.as_ref().filter(|_| all.has_scenario) else {
        return Ok(None);
    };
    let is_compared = !expected.is_crossing();
    let (Some(by_request), Some(metric), true) = (all.by_request, expected.metric(), is_compared)
    else {
        let field = "`request`";
        let to = "claims about a strategy in experiments with several request kinds, such as rescheduling";
        return Err((at.spot, PlanErrorKind::Belongs { field, to }));
    };
    if !by_request.metrics.contains(&metric) {
        let problem = PlanErrorKind::Unknown {
            what: "metric",
            name: metric.to_owned(),
            known: format!(
                " per request kind; expected one of {}",
                by_request.metrics.join(", ")
            ),
        };
        let location = claim.metric.as_ref().map_or(at.spot, |metric| metric.spot);
        return Err((location, problem));
    }
    let kinds: Vec<&str> = by_request.kinds.iter().map(String::as_str).collect();
    known(at, "request kind", &kinds).map(Some)
}

fn source(document: &ClaimSourceDocument) -> Result<ClaimSource, LocatedPlanError> {
    Ok(ClaimSource {
        paper: label(&document.paper)?,
        place: document.place.as_ref().map(label).transpose()?,
    })
}

/// Validates a short label for tables.
pub fn label(at: &Located<String>) -> Result<String, LocatedPlanError> {
    let text = &at.value;
    if text.trim().is_empty() || text.chars().count() > 100 || text.chars().any(char::is_control) {
        return Err((at.spot, PlanErrorKind::Label(text.clone())));
    }
    Ok(text.clone())
}

fn crossing(
    crossing: &CurveCrossingDocument,
    all: &ReferenceableNames,
) -> Result<ExpectedResult, PlanBuildError> {
    let over = known(&crossing.over, "sweep label", &all.labels());
    let bounds = over.as_ref().ok().map(|over| {
        let axes = all.axes.iter().find(|varied| varied.label == over);
        claim_bounds::for_crossing(&crossing.between, axes)
    });
    let strategies = both(all.strategy(&crossing.of), all.strategy(&crossing.with));
    let position = both(over, bounds.transpose());
    let (metric, ((of, with), (over, bounds))) =
        both(all.metric(&crossing.metric), both(strategies, position))?;
    Ok(ExpectedResult::Crossing {
        metric,
        of,
        with,
        over,
        bounds: bounds.unwrap_or_default(),
    })
}
