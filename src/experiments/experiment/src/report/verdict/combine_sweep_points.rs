//! Combines the findings at the points of a sweep.

use super::judgement::{JudgedPoint, Verdict, VerdictWithEvidence};

/// Adds to a combined finding the points that are unclear or disagree with it, unless it names them
/// already. Several points with the same verdict are counted.
pub(super) fn name_exceptions<'a>(
    result: &mut VerdictWithEvidence,
    points: impl Iterator<Item = &'a JudgedPoint>,
) {
    let is_exception = |point: &&JudgedPoint| match point.verdict {
        Verdict::Unclear | Verdict::Depends => true,
        Verdict::NotHeld => result.verdict != Verdict::NotHeld,
        verdict => verdict.confirms() && result.verdict == Verdict::NotHeld,
    };
    let exceptions: Vec<&JudgedPoint> = points
        .filter(is_exception)
        .filter(|point| !result.named_points.contains(&point.at))
        .collect();

    let mut verdicts = Vec::new();
    for point in &exceptions {
        if !verdicts.contains(&point.verdict) {
            verdicts.push(point.verdict);
        }
    }

    for verdict in verdicts {
        let mut same = exceptions.iter().filter(|point| point.verdict == verdict);
        let count = same.clone().count();
        let reversed = same
            .clone()
            .filter(|point| point.verdict == Verdict::Unclear && point.reversed)
            .count();
        let place = match same.next() {
            Some(point) if count == 1 => point.at.clone(),
            _ => format!("{count} other points"),
        };
        let direction = match reversed {
            0 => String::new(),
            _ if reversed == count => ", where the result points the other way".to_owned(),
            _ => format!(", at {reversed} of which the result points the other way"),
        };
        result
            .seen
            .push_finding(verdict, format!("at {place}{direction}"));
    }
}

/// Returns the best finding, for a claim of "up to". Failed or empty trials at any point leave it
/// unclear.
pub(super) fn at_best_point(judged: &[(String, VerdictWithEvidence)]) -> VerdictWithEvidence {
    let best = judged
        .iter()
        .min_by_key(|(_, verdict)| match verdict.verdict {
            _ if verdict.trials.has_losses() => 0,
            Verdict::Exceeded => 1,
            Verdict::Held => 2,
            Verdict::Depends => 3,
            Verdict::Unclear => 4,
            _ => 5,
        });
    let Some((point, verdict)) = best else {
        return VerdictWithEvidence::new(
            Verdict::Unclear,
            "this run does not include the sweep point that the claim names",
        );
    };
    let prefix = match (judged.len(), verdict.verdict) {
        (1, _) => String::new(),
        (count, Verdict::NotHeld) => {
            format!("held at none of the {count} sweep points; at {point}: ")
        }
        _ => format!("at {point}: "),
    };
    VerdictWithEvidence::new(verdict.verdict, verdict.seen.clone().with_prefix(&prefix))
        .naming((judged.len() > 1).then(|| point.clone()))
}

/// Combines the findings at several sweep points into one.
///
/// The first point's verdict is used, unless the claim held there and failed elsewhere. If `all` is
/// set, the claim applies to every point. The verdict is then `Depends` if the claim held at any
/// point and failed at another. One unclear point turns `Held` into `Unclear`, and one failure
/// turns `Unclear` into `NotHeld`.
pub(super) fn over_points(
    mut judged: Vec<(String, VerdictWithEvidence)>,
    all: bool,
) -> VerdictWithEvidence {
    if judged.is_empty() {
        return VerdictWithEvidence::new(
            Verdict::Unclear,
            "this run does not include the sweep point that the claim names",
        );
    }
    let count = judged.len();
    let (first_point, first) = judged.remove(0);
    let with = |verdict| {
        judged.iter().find(|(_, other)| {
            other.verdict == verdict || verdict == Verdict::Held && other.verdict.confirms()
        })
    };
    let worst = match first.verdict {
        Verdict::Held | Verdict::Exceeded => with(Verdict::NotHeld)
            .map(|found| (Verdict::Depends, found))
            .or_else(|| {
                let found = with(Verdict::Unclear).filter(|_| all)?;
                Some((Verdict::Unclear, found))
            })
            .or_else(|| {
                // The lost trials could have refuted the claim at their point.
                let found = judged.iter().find(|(_, other)| other.trials.has_losses())?;
                Some((Verdict::Unclear, found))
            })
            .or_else(|| {
                let found = judged
                    .iter()
                    .find(|(_, other)| all && other.verdict != first.verdict)?;
                Some((Verdict::Held, found))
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
                .or(opposite)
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
    let split = with(Verdict::Depends)
        .filter(|_| all || first.verdict.confirms())
        .map(|found| (Verdict::Depends, found));
    let Some((verdict, (point, result))) = split.or(worst) else {
        let prefix = match first.verdict {
            Verdict::Held | Verdict::Exceeded if all && count > 1 => {
                format!("at all {count} points; at {first_point}: ")
            }
            _ if all && count > 1 => format!("at {first_point}: "),
            _ => String::new(),
        };
        return VerdictWithEvidence::new(first.verdict, first.seen.with_prefix(&prefix))
            .naming((all && count > 1).then_some(first_point));
    };
    let mut seen = first.seen;
    if all {
        seen = seen.with_prefix(&format!("at {first_point}: "));
    }
    match (first.is_above, result.is_above) {
        (Some(true), Some(false)) => {
            seen.push_str(&format!("; below the claimed range at {point}"));
        }
        (Some(false), Some(true)) => {
            seen.push_str(&format!("; above the claimed range at {point}"));
        }
        _ => seen.push_finding(result.verdict, format!("at {point}")),
    }
    seen.quote(&result.seen);
    VerdictWithEvidence::new(verdict, seen)
        .naming(all.then_some(first_point))
        .naming([point.clone()])
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Depends, Exceeded, Held, NotHeld, Unclear};
    use super::*;

    #[test]
    fn verdict_is_depends_if_results_lie_on_both_sides_of_bounds() {
        let verdict = over_points(failed_points([99.4, 39.5]), true);
        assert_eq!(
            (verdict.verdict, verdict.seen.to_string().as_str()),
            (
                Verdict::Depends,
                "at 99.4: seen; below the claimed range at 39.5: seen"
            )
        );
        assert_eq!(
            over_points(failed_points([99.4, 99.9]), true).verdict,
            Verdict::NotHeld
        );
    }

    fn failed_points(values: [f64; 2]) -> Vec<(String, VerdictWithEvidence)> {
        values
            .map(|value| {
                (
                    format!("{value}"),
                    VerdictWithEvidence::new(Verdict::NotHeld, "seen")
                        .with_side(value, (81.0, 99.0)),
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
            (&[Exceeded, Exceeded], true, Exceeded),
            (&[Exceeded, Held], true, Held),
            (&[Exceeded, NotHeld], false, Depends),
            (&[NotHeld, Exceeded], true, Depends),
            (&[Held, Depends], false, Depends),
            (&[NotHeld, Depends], false, NotHeld),
            (&[Unclear, Depends], true, Depends),
            (&[Depends, Held], true, Depends),
            (&[], true, Unclear),
        ] {
            let judged = verdicts.iter().enumerate().map(|(number, verdict)| {
                (
                    format!("rate {number}"),
                    VerdictWithEvidence::new(*verdict, "so"),
                )
            });
            let found = over_points(judged.collect(), claimed_for_all);
            assert_eq!(found.verdict, expected, "{verdicts:?} {claimed_for_all}");
        }
    }

    #[test]
    fn unclear_and_contrary_points_are_named_or_counted() {
        let points = [
            ("a", Held, false),
            ("b", NotHeld, true),
            ("c", NotHeld, true),
            ("d", Unclear, false),
            ("e", Unclear, true),
        ]
        .map(|(at, verdict, reversed)| JudgedPoint {
            at: at.to_owned(),
            verdict,
            reversed,
            ..JudgedPoint::default()
        });
        let mut verdict =
            VerdictWithEvidence::new(Depends, "so; not held at b: so").naming(["b".to_owned()]);
        name_exceptions(&mut verdict, points.iter());
        assert_eq!(
            verdict.seen.to_string(),
            "so; not held at b: so; not held at c; unclear at 2 other points, at 1 of which the result points the other way"
        );
    }
}
