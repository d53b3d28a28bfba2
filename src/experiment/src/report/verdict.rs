//! Judges claims against a run. A claim holds only if the whole confidence interval is within the
//! claimed bounds.

mod compare;
mod words;

use crate::plan::{Claim, Points, Source};
use crate::run::MetricDescription;

use self::compare::compare;
use self::words::{expected, values_in_words};
use super::results::Results;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The whole 95 % confidence interval is within the claimed bounds.
    Held,
    /// The whole confidence interval is outside the claimed bounds.
    NotHeld,
    /// The claim held at one sweep point but not at another.
    Depends,
    /// The confidence interval straddles a bound, or there are too few trials to compute one.
    #[default]
    Unclear,
    /// The plan marks the claim as not testable here.
    NotTestable,
}

#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct Judged {
    /// Short name of the claim.
    pub id: Option<String>,
    /// The publication and the location in it, as text.
    pub source: Option<String>,
    pub says: String,
    /// How this experiment differs from the published one.
    pub deviation: Option<String>,
    pub expected: String,
    /// The observed value as text, with the sample size.
    pub seen: String,
    pub verdict: Verdict,
}

/// A verdict on a claim and what it is based on.
#[derive(Debug, Clone, PartialEq)]
struct Finding {
    verdict: Verdict,
    seen: String,
    /// `Some(true)` if the value is above its bounds, and `Some(false)` if it is below them.
    is_above: Option<bool>,
}

impl Finding {
    fn new(verdict: Verdict, seen: impl Into<String>) -> Self {
        let seen = seen.into();
        Self {
            verdict,
            seen,
            is_above: None,
        }
    }

    /// Records whether a value that refutes the claim lies above or below the claimed bounds.
    fn with_side(self, value: f64, (_, high): (f64, f64)) -> Self {
        Self {
            is_above: (self.verdict == Verdict::NotHeld).then_some(value > high),
            ..self
        }
    }
}

impl Verdict {
    /// Returns the verdict as a short phrase.
    pub fn word(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::NotHeld => "not held",
            Self::Depends => "depends",
            Self::Unclear => "unclear",
            Self::NotTestable => "not testable here",
        }
    }

    pub fn sign(self) -> &'static str {
        match self {
            Self::Held => "✓",
            Self::NotHeld => "✗",
            Self::Depends => "±",
            Self::Unclear => "?",
            Self::NotTestable => "–",
        }
    }
}

/// Judges all claims of a run's plan.
pub fn verdicts(results: &Results) -> Vec<Judged> {
    results
        .description
        .claims
        .iter()
        .map(|claim| judge(claim, results))
        .collect()
}

fn judge(claim: &Claim, results: &Results) -> Judged {
    let name = claim.expectation.metric();
    let metric = name.and_then(|name| results.metric(name));
    let (expected, finding) = match (name, metric) {
        (None, _) => {
            let reason = claim.expectation.reason().unwrap_or_default();
            let expected = "cannot be tested here".to_owned();
            (expected, Finding::new(Verdict::NotTestable, reason))
        }
        (Some(_), Some(metric)) => (expected(claim, metric), find(claim, metric, results)),
        (Some(name), None) => {
            let seen = format!("this run has no {name}");
            (String::new(), Finding::new(Verdict::Unclear, seen))
        }
    };
    Judged {
        id: claim.id.clone(),
        source: claim.source.as_ref().map(source_in_words),
        says: claim.says.clone(),
        deviation: claim.deviation.clone(),
        expected,
        seen: finding.seen,
        verdict: finding.verdict,
    }
}

fn source_in_words(source: &Source) -> String {
    let place = source.place.iter().map(String::as_str);
    std::iter::once(source.paper.as_str())
        .chain(place)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Judges a claim at the sweep points that it applies to.
fn find(claim: &Claim, metric: &MetricDescription, results: &Results) -> Finding {
    let judged: Vec<(String, Finding)> = results
        .description
        .points
        .iter()
        .enumerate()
        .filter(|(_, point)| match &claim.at {
            None | Some(Points::Everywhere) => true,
            Some(Points::With(values)) => values.iter().all(|value| point.varied.contains(value)),
        })
        .take(if claim.expectation.is_crossing() {
            1
        } else {
            usize::MAX
        })
        .map(|(number, point)| {
            let finding = compare(claim, metric, results, number);
            (values_in_words(&point.varied), finding)
        })
        .collect();
    over_points(judged, claim.at.is_some())
}

/// Combines the findings at several sweep points into one.
///
/// The first point's verdict is used, unless the claim held there and failed elsewhere. If `all` is
/// set, the claim applies to every point. The verdict is then `Depends` if the claim held at any
/// point and failed at another. One unclear point turns `Held` into `Unclear`, and one failure
/// turns `Unclear` into `NotHeld`.
fn over_points(mut judged: Vec<(String, Finding)>, all: bool) -> Finding {
    if judged.is_empty() {
        return Finding::new(Verdict::Unclear, "this run has no such point of the sweep");
    }
    let count = judged.len();
    let (first_point, first) = judged.remove(0);
    let with = |verdict| {
        let mut others = judged.iter().filter(|(_, other)| other.verdict == verdict);
        let (point, finding) = others.next()?;
        Some((point, finding, others.count()))
    };
    let worst = match first.verdict {
        Verdict::Held => with(Verdict::NotHeld)
            .map(|found| (Verdict::Depends, found))
            .or_else(|| {
                let found = with(Verdict::Unclear).filter(|_| all)?;
                Some((Verdict::Unclear, found))
            }),
        Verdict::NotHeld if all => {
            // If one point is above the bounds and another below, the claim holds somewhere between
            // them.
            let opposite = judged.iter().find(|(_, other)| {
                first
                    .is_above
                    .zip(other.is_above)
                    .is_some_and(|(own, other)| own != other)
            });
            with(Verdict::Held)
                .or(opposite.map(|(point, finding)| (point, finding, 0)))
                .map(|found| (Verdict::Depends, found))
        }
        Verdict::Unclear if all => with(Verdict::NotHeld).map(|found| {
            let turns = with(Verdict::Held).is_some();
            let verdict = if turns {
                Verdict::Depends
            } else {
                Verdict::NotHeld
            };
            (verdict, found)
        }),
        _ => None,
    };
    let Some((verdict, (point, finding, others))) = worst else {
        let seen = match first.verdict {
            Verdict::Held if all && count > 1 => {
                format!("at all {count} points; at {first_point}: {}", first.seen)
            }
            _ if all && count > 1 => format!("at {first_point}: {}", first.seen),
            _ => first.seen,
        };
        return Finding::new(first.verdict, seen);
    };
    let word = match (first.is_above, finding.is_above) {
        (Some(true), Some(false)) => "below the claim",
        (Some(false), Some(true)) => "above the claim",
        _ => finding.verdict.word(),
    };
    let more = match others {
        0 => String::new(),
        1 => ", and at another point".to_owned(),
        _ => format!(", and at {others} other points"),
    };
    let prefix = if all {
        format!("at {first_point}: ")
    } else {
        String::new()
    };
    let seen = format!(
        "{prefix}{}; {word} at {point}: {}{more}",
        first.seen, finding.seen
    );
    Finding::new(verdict, seen)
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Depends, Held, NotHeld, Unclear};
    use super::*;

    #[test]
    fn verdict_is_depends_if_results_lie_on_both_sides_of_bounds() {
        let finding = over_points(failed_points([99.4, 39.5]), true);
        assert_eq!(
            (finding.verdict, finding.seen.as_str()),
            (
                Verdict::Depends,
                "at 99.4: seen; below the claim at 39.5: seen"
            )
        );
        assert_eq!(
            over_points(failed_points([99.4, 99.9]), true).verdict,
            Verdict::NotHeld
        );
    }

    fn failed_points(values: [f64; 2]) -> Vec<(String, Finding)> {
        values
            .map(|value| {
                (
                    format!("{value}"),
                    Finding::new(Verdict::NotHeld, "seen").with_side(value, (81.0, 99.0)),
                )
            })
            .to_vec()
    }

    #[test]
    fn verdicts_at_sweep_points_are_combined() {
        for (verdicts, claimed_for_all, expected) in [
            (&[Held][..], false, Held),
            (&[Held, Unclear], false, Held),
            (&[Held, Unclear], true, Unclear),
            (&[Held, Unclear, NotHeld], false, Depends),
            (&[Held, Unclear, NotHeld], true, Depends),
            (&[Held, Held], true, Held),
            (&[NotHeld, Held], false, NotHeld),
            (&[NotHeld, Held], true, Depends),
            (&[NotHeld, Unclear], true, NotHeld),
            (&[Unclear, Held, NotHeld], true, Depends),
            (&[Unclear, NotHeld], false, Unclear),
            (&[Unclear, NotHeld], true, NotHeld),
            (&[], true, Unclear),
        ] {
            let judged = verdicts
                .iter()
                .enumerate()
                .map(|(number, verdict)| (format!("rate {number}"), Finding::new(*verdict, "so")));
            let found = over_points(judged.collect(), claimed_for_all);
            assert_eq!(found.verdict, expected, "{verdicts:?} {claimed_for_all}");
        }
        let judged = [Held, NotHeld, Held, NotHeld]
            .map(|verdict| ("here".to_owned(), Finding::new(verdict, "so")));
        let seen = over_points(judged.to_vec(), false).seen;
        assert_eq!(seen, "so; not held at here: so, and at another point");
    }
}
