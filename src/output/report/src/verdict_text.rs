//! Formats a run's verdict in one line, and the reasons why paths do not pass.

use super::number_format::{counted, thousands};
use super::path_tables::{span_millis, tolerance_text};
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::OneLine;
use longhaul_core::units::Span;
use longhaul_measure::{
    ComparisonBasis, DelayComparison, ImpairmentCheck, LinkVerdict, UndersampledImpairment,
    Verdict, VerdictReason,
};

/// Maximum number of probes per path that can be requested.
const MAX_PROBES: u64 = 100_000;

/// If a probe is sent more than this long after its scheduled time, the machine counts as
/// overloaded.
const LATE: Span = Span::from_millis(100);

/// Minimum error of the 99th percentile that counts as a long tail.
const LONG_TAIL: Span = Span::from_millis(1);

/// Summarizes a run in one line: paths, probes, loss, error distribution, verdict and tolerance.
pub fn summary_line(
    comparison: &DelayComparison,
    check: &ImpairmentCheck,
    links: &[LinkVerdict],
) -> String {
    let DelayComparison {
        paths,
        error,
        sent,
        lost,
        tolerance,
        basis,
        ..
    } = comparison;
    let error = error.map_or("no probe arrived".to_owned(), |error| {
        let [p50, p99, max] = [error.p50, error.p99, error.max].map(span_millis);
        let what = if *basis == ComparisonBasis::RoundTrip {
            "rtt error"
        } else {
            "error"
        };
        format!("|{what}| p50 {p50} ms, p99 {p99} ms, max {max} ms")
    });
    format!(
        "{}, {}, {} lost; {error}; {} (tolerance: {} on the median)",
        counted(paths.len(), "path"),
        counted(sent, "probe"),
        thousands(lost),
        verdict_text(comparison, check, links),
        tolerance_text(*tolerance)
    )
}

/// Summarizes a run that has measured latencies, but judged only whether probes arrive.
pub fn reachability_line(comparison: &DelayComparison) -> String {
    let verdict = match comparison.verdict {
        Verdict::Pass => "no delay was judged".to_owned(),
        _ => verdict_text(comparison, &ImpairmentCheck::default(), &[]),
    };
    format!(
        "{}, {}, {} lost; {verdict}",
        counted(comparison.paths.len(), "path"),
        counted(comparison.sent, "probe"),
        thousands(comparison.lost)
    )
}

fn count_with_cause(comparison: &DelayComparison, reason: VerdictReason) -> usize {
    comparison
        .paths
        .iter()
        .filter(|path| path.cause == Some(reason))
        .count()
}

pub(super) fn verdict_text(
    comparison: &DelayComparison,
    check: &ImpairmentCheck,
    links: &[LinkVerdict],
) -> String {
    let all = comparison.paths.len();
    let failed = comparison.count(Verdict::Fail);
    let not_judged_paths = count_with_cause(comparison, VerdictReason::TooFewProbes);
    let unmeasured = comparison.count(Verdict::NotMeasured) - not_judged_paths;
    let paths = counted(all, "path");
    let mut besides = String::new();
    for (count, what) in [
        (unmeasured, "not measured"),
        (not_judged_paths, "not judged"),
    ] {
        if count > 0 {
            besides += &[", ", &thousands(count), " ", what].concat();
        }
    }
    if comparison.interrupted {
        let measured = thousands(all - count_with_cause(comparison, VerdictReason::Interrupted));
        let bad = if failed > 0 {
            format!(", {} of them FAIL", thousands(failed))
        } else {
            String::new()
        };
        return format!("INCOMPLETE: interrupted with {measured} of {paths} measured{bad}");
    }
    match comparison.verdict {
        Verdict::Pass if comparison.error.is_none() && comparison.lost > 0 => {
            "PASS for the intended loss only; no delay was judged".to_owned()
        }
        Verdict::Pass => partly_judged(comparison, &check.not_judged()) + &long_tail(comparison),
        Verdict::NotMeasured if all == 0 => "NOT MEASURED: there are no paths".to_owned(),
        Verdict::NotMeasured => {
            let mut parts = Vec::new();
            if unmeasured > 0 {
                let count = thousands(unmeasured);
                parts.push(format!("NOT MEASURED on {count} of {paths}"));
            }
            if not_judged_paths > 0 {
                let remedy = remedy(comparison, comparison.probes_needed().unwrap_or_default());
                let count = thousands(not_judged_paths);
                parts.push(format!("NOT JUDGED on {count} of {paths}, {remedy}"));
            }
            if unmeasured + not_judged_paths < all {
                parts.push("the others pass".to_owned());
            }
            // Use semicolons if a part already contains a comma.
            parts.join(if not_judged_paths > 0 { "; " } else { ", " })
        }
        Verdict::Fail if failed > 0 => {
            format!("FAIL on {} of {paths}{besides}", thousands(failed))
        }
        Verdict::Fail if links.iter().any(LinkVerdict::is_wrong) => {
            format!("FAIL on {}{besides}", wrong_links(links))
        }
        Verdict::Fail if check.drops_large() => {
            format!("FAIL: large packets do not get through{besides}")
        }
        Verdict::Fail if check.misses_rates() => {
            format!("FAIL: saturated paths miss their intended rates{besides}")
        }
        Verdict::Fail if check.verdict() == Verdict::Fail => {
            format!("FAIL on impairments other than delay{besides}")
        }
        // The caller found the fault, and explains it in a note.
        Verdict::Fail => format!("FAIL: expected nodes or delays are missing or differ{besides}"),
    }
}

/// Names the first link that is wrong, and counts the others.
fn wrong_links(links: &[LinkVerdict]) -> String {
    let mut names: Vec<&str> = links
        .iter()
        .filter(|link| link.is_wrong())
        .map(|link| &*link.link)
        .collect();
    names.dedup();
    let first = OneLine(names.first().copied().unwrap_or_default());
    match names.len() {
        0 | 1 => format!("link {first}"),
        count => format!("link {first} and {} more", count - 1),
    }
}

/// Returns a remark on a pass in which single probes miss the tolerance of the medians.
pub(super) fn long_tail(comparison: &DelayComparison) -> String {
    // Jitter that is intended is part of the error of single probes.
    let is_constant = comparison
        .paths
        .iter()
        .all(|path| path.chance == (Span::ZERO, Span::ZERO));
    let limit = comparison.tolerance.absolute.max(LONG_TAIL);
    match comparison.error {
        Some(error) if is_constant && error.p99 > limit => {
            format!(", with a long tail: over 1 % of the probes are off by more than {limit}")
        }
        _ => String::new(),
    }
}

/// Formats a pass as `PASS`, or as `PASS for delays; loss and jitter not judged, add --probes
/// 1216`.
fn partly_judged(comparison: &DelayComparison, undersampled: &[UndersampledImpairment]) -> String {
    match undersampled_text(comparison, undersampled) {
        Some(text) => format!("PASS for delays; {text}"),
        None => "PASS".to_owned(),
    }
}

/// Names the impairments that had too few probes, with the remedy.
pub(super) fn undersampled_text(
    comparison: &DelayComparison,
    undersampled: &[UndersampledImpairment],
) -> Option<String> {
    let needed = undersampled.iter().map(|entry| entry.probes).max()?;
    let subjects: Vec<_> = undersampled.iter().map(|entry| entry.what).collect();
    Some(format!(
        "{} not judged, {}",
        subjects.join(" and "),
        remedy(comparison, needed)
    ))
}

/// Suggests how to get `needed` probes per path, and mentions how long that would take if it is
/// long.
fn remedy(comparison: &DelayComparison, needed: u64) -> String {
    if needed > MAX_PROBES {
        return format!("a verdict would need {} per path", counted(needed, "probe"));
    }
    let seconds = comparison.each_probe.as_nanos().saturating_mul(needed) / 1_000_000_000;
    let takes = match seconds {
        0..10 => String::new(),
        10..100 => format!(" (takes {seconds} s)"),
        100..6_000 => format!(" (takes {} minutes)", seconds.div_ceil(60)),
        _ => format!(" (takes {} hours)", seconds.div_ceil(3_600)),
    };
    format!("add --probes {needed}{takes}")
}

/// Returns one line for each reason why paths were not measured or not judged.
pub fn undecided_causes(comparison: &DelayComparison) -> Vec<Message> {
    lines_for_causes(comparison, |reason| reason.verdict() != Verdict::Fail)
}

/// Returns one line for each shown reason why paths do not pass, with the number of paths.
pub(crate) fn lines_for_causes(
    comparison: &DelayComparison,
    is_shown: impl Fn(VerdictReason) -> bool,
) -> Vec<Message> {
    let causes = [
        VerdictReason::Delay,
        VerdictReason::NotHeld,
        VerdictReason::Lost,
        VerdictReason::TooFewProbes,
        VerdictReason::ProbesLate,
        VerdictReason::ArrivalsUnrecorded,
        VerdictReason::LineLate,
        VerdictReason::Interrupted,
    ];
    causes
        .into_iter()
        .filter(|reason| is_shown(*reason))
        .filter_map(|verdict_reason| {
            let count = count_with_cause(comparison, verdict_reason);
            let (role, verdict) = match (verdict_reason, verdict_reason.verdict()) {
                (_, Verdict::Fail) => (Role::Failure, "failed"),
                (VerdictReason::TooFewProbes, _) => (Role::Note, "not judged"),
                _ => (Role::Failure, "not measured"),
            };
            let paths = counted(count, "path");
            let reason = cause_text(comparison, verdict_reason);
            let is_blocked = verdict_reason == VerdictReason::Lost
                && comparison
                    .paths
                    .iter()
                    .any(|path| path.cause == Some(verdict_reason) && path.rtt.is_none());
            let hint = if is_blocked {
                "; do firewalls admit pings (ICMP)?"
            } else {
                ""
            };
            (count > 0).then(|| Message::new(role, format!("{verdict}: {paths}: {reason}{hint}")))
        })
        .collect()
}

pub(super) fn cause_text(comparison: &DelayComparison, reason: VerdictReason) -> String {
    let latest = Span::from_millis(comparison.latest.as_nanos() / 1_000_000);
    let late = if comparison.latest > LATE {
        format!("probes were sent up to {latest} late: ")
    } else {
        String::new()
    };
    match reason {
        VerdictReason::Delay => "the median delay is outside the tolerance".to_owned(),
        VerdictReason::NotHeld => "packets are not being delayed".to_owned(),
        VerdictReason::TooFewProbes => {
            let remedy = remedy(comparison, comparison.probes_needed().unwrap_or_default());
            format!("with so few probes, the deviation may be due to chance; {remedy}")
        }
        VerdictReason::Interrupted => "the measurement was interrupted".to_owned(),
        VerdictReason::Lost => "too many probes were lost to determine the delay".to_owned(),
        VerdictReason::ProbesLate => format!("{late}this machine is too busy"),
        VerdictReason::ArrivalsUnrecorded => {
            format!("{late}probe arrival times were not recorded: this machine is too busy")
        }
        VerdictReason::LineLate => {
            "packets left the delay line late: this machine is too busy".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::{self, three_nodes};
    use longhaul_core::message::texts;
    use longhaul_measure::{MeasuredFraction, PathImpairmentCheck, ProbeSample, RangeVerdict};

    #[test]
    fn summary_is_one_line() {
        let (_, _, comparison) = three_nodes();
        insta::assert_snapshot!(summary_line(&comparison, &ImpairmentCheck::default(), &[]), @"6 paths, 12 probes, 3 lost; |error| p50 0.044 ms, p99 3.51 ms, max 3.51 ms; FAIL on 2 of 6 paths (tolerance: larger of 5 % and 1 ms on the median)");
    }

    fn one_ms_late(path: (usize, usize)) -> ProbeSample {
        test_fixtures::sample(path, 0, Some(11_000), Some(22_000))
    }

    fn lost(path: (usize, usize)) -> ProbeSample {
        test_fixtures::sample(path, 0, None, None)
    }

    #[test]
    fn summarizes_passing_run_and_run_with_lost_probes() {
        let names = test_fixtures::numbered(2);
        let matrix = test_fixtures::matrix(&names, &[0, 10, 12, 0]);
        let good = test_fixtures::comparison(&matrix, &[one_ms_late((0, 1)), one_ms_late((1, 0))]);
        insta::assert_snapshot!(summary_line(&good, &ImpairmentCheck::default(), &[]), @"2 paths, 2 probes, 0 lost; |error| p50 1 ms, p99 1 ms, max 1 ms; PASS (tolerance: larger of 5 % and 1 ms on the median)");
        let bad = test_fixtures::comparison(&matrix, &[lost((0, 1)), lost((1, 0))]);
        insta::assert_snapshot!(summary_line(&bad, &ImpairmentCheck::default(), &[]), @"2 paths, 2 probes, 2 lost; no probe arrived; FAIL on 2 of 2 paths (tolerance: larger of 5 % and 1 ms on the median)");
    }

    #[test]
    fn failure_outside_the_comparison_is_not_blamed_on_impairments() {
        let names = test_fixtures::numbered(2);
        let matrix = test_fixtures::matrix(&names, &[0, 10, 10, 0]);
        let samples = [on_time((0, 1)), on_time((1, 0))];
        let mut comparison = test_fixtures::comparison(&matrix, &samples);
        comparison.verdict = Verdict::Fail;
        assert_eq!(
            verdict_text(&comparison, &ImpairmentCheck::default(), &[]),
            "FAIL: expected nodes or delays are missing or differ"
        );
    }

    #[test]
    fn pass_with_a_long_tail_says_so() {
        let names = test_fixtures::numbered(2);
        let matrix = test_fixtures::matrix(&names, &[0, 10, 10, 0]);
        let mut samples = vec![on_time((0, 1)), on_time((0, 1)), on_time((1, 0))];
        samples.push(test_fixtures::sample((0, 1), 2, Some(19_000), Some(29_000)));
        let line = summary_line(
            &test_fixtures::comparison(&matrix, &samples),
            &ImpairmentCheck::default(),
            &[],
        );
        assert!(
            line.contains("PASS, with a long tail: over 1 % of the probes"),
            "{line}"
        );
    }

    fn on_time(path: (usize, usize)) -> ProbeSample {
        test_fixtures::sample(path, 0, Some(10_000), Some(20_000))
    }

    #[test]
    fn pass_verdict_mentions_too_few_probes_to_check_loss() {
        let names = test_fixtures::numbered(2);
        let matrix = test_fixtures::matrix(&names, &[0, 10, 10, 0]);
        let good = test_fixtures::comparison(&matrix, &[on_time((0, 1)), on_time((1, 0))]);
        let verdict = |needed| {
            let verdict = RangeVerdict::NotJudged { needed };
            let lost = MeasuredFraction {
                count: 0,
                of: 10,
                intended: 0.05,
                intended_most: 0.05,
                low: 0.0,
                high: 0.3,
                judgement: verdict,
            };
            let path = PathImpairmentCheck {
                from: 0,
                to: 1,
                lost: Some(lost),
                doubled: None,
                ahead: None,
                jitter: None,
            };
            verdict_text(
                &good,
                &ImpairmentCheck {
                    paths: vec![path],
                    lost: Some(lost),
                    ..ImpairmentCheck::default()
                },
                &[],
            )
        };
        assert_eq!(
            verdict(1_216),
            "PASS for delays; loss not judged, add --probes 1216"
        );
        assert_eq!(
            verdict(639_936),
            "PASS for delays; loss not judged, a verdict would need 639,936 probes per path"
        );
        // 29 rounds, 8 ms apart.
        let slow = DelayComparison {
            each_probe: Span::from_millis(232),
            ..good.clone()
        };
        assert_eq!(remedy(&slow, 30), "add --probes 30");
        assert_eq!(remedy(&slow, 400), "add --probes 400 (takes 92 s)");
        assert_eq!(remedy(&slow, 1_216), "add --probes 1216 (takes 5 minutes)");
        assert_eq!(remedy(&slow, 69_039), "add --probes 69039 (takes 5 hours)");
    }

    #[test]
    fn lists_each_failure_cause_with_path_count() {
        let (_, _, mut comparison) = three_nodes();
        for path in &mut comparison.paths[..2] {
            path.verdict = Verdict::NotMeasured;
            path.cause = Some(VerdictReason::ProbesLate);
        }
        comparison.latest = Span::from_micros(1_807_400);
        assert_eq!(
            texts(lines_for_causes(&comparison, |_| true)),
            [
                "failed: 1 path: the median delay is outside the tolerance",
                "failed: 1 path: too many probes were lost to determine the delay; do firewalls admit pings (ICMP)?",
                "not measured: 2 paths: probes were sent up to 1.807s late: this machine is too busy",
            ]
        );
        assert_eq!(
            verdict_text(&comparison, &ImpairmentCheck::default(), &[]),
            "FAIL on 2 of 6 paths, 2 not measured"
        );
        comparison.verdict = Verdict::NotMeasured;
        assert_eq!(
            verdict_text(&comparison, &ImpairmentCheck::default(), &[]),
            "NOT MEASURED on 2 of 6 paths, the others pass"
        );
        let part = comparison.clone().cut_short();
        assert_eq!(
            verdict_text(&part, &ImpairmentCheck::default(), &[]),
            "INCOMPLETE: interrupted with 4 of 6 paths measured, 2 of them FAIL"
        );
        comparison.paths[0].cause = Some(VerdictReason::TooFewProbes);
        comparison.paths[0].probes_needed = Some(28);
        assert_eq!(
            verdict_text(&comparison, &ImpairmentCheck::default(), &[]),
            "NOT MEASURED on 1 of 6 paths; NOT JUDGED on 1 of 6 paths, add --probes 28; the others pass"
        );
        assert!(
            texts(lines_for_causes(&comparison, |_| true)).contains(
                &"not judged: 1 path: with so few probes, the deviation may be due to chance; add --probes 28"
                    .to_owned()
            )
        );
    }
}
