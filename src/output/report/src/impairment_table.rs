//! Formats measured loss, duplication, reordering and jitter, as a per-path table and as summary
//! lines.

use std::fmt::Write;

use super::heat_map::node_name;
use super::number_format::{counted, thousands};
use super::path_tables::{align, empty_table, shortest, width};
use longhaul_core::message::{self, Message, Role};
use longhaul_core::topology::NodeName;
use longhaul_measure::{
    ImpairmentCheck, MeasuredFraction, MeasuredJitter, PathImpairmentCheck, RangeVerdict,
};

/// The header of the table.
const HEADER: [&str; 8] = [
    "from",
    "to",
    "metric",
    "intended",
    "measured",
    "95 % interval",
    "n",
    "verdict",
];

/// A confidence interval is omitted if its upper bound exceeds the measured value by this factor.
const MAX_INTERVAL_RATIO: u64 = 10;

/// Formats one row per impairment of each path, with its intended and measured value. Returns
/// `None` if there are no impairments.
///
/// Beyond `max_rows` rows, only the worst are shown: first those outside the tolerance, then those
/// without a verdict, then those within the tolerance. The confidence interval column is dropped if
/// the table would be wider than `columns`.
pub fn beyond_table(
    names: &[NodeName],
    check: &ImpairmentCheck,
    max_rows: usize,
    columns: usize,
) -> Option<String> {
    let rows = check.paths.iter().flat_map(|path| path_rows(names, path));
    table(rows.collect(), max_rows, columns)
}

/// Like [`beyond_table`], with only the rows that are outside their range.
pub(super) fn failure_table(
    names: &[NodeName],
    check: &ImpairmentCheck,
    max_rows: usize,
    columns: usize,
) -> Option<String> {
    let rows = check.paths.iter().flat_map(|path| path_rows(names, path));
    let failed = rows.filter(|(own, _)| *own == rank(RangeVerdict::Outside));
    table(failed.collect(), max_rows, columns)
}

fn table(mut rows: Vec<ImpairmentRow>, max_rows: usize, columns: usize) -> Option<String> {
    if rows.is_empty() {
        return None;
    }
    if rows.len() > max_rows {
        rows.sort_by_key(|(rank, _)| *rank);
    }
    let (shown, rest) = rows.split_at(rows.len().min(max_rows));
    let whole = render(shown, &[]);
    let mut text = if width(&whole) <= columns {
        whole
    } else {
        render(shown, &[5])
    } + "\n";
    if !rest.is_empty() {
        let outside = rest.iter().filter(|(rank, _)| *rank == 0).count();
        let more = thousands(rest.len());
        let outside = thousands(outside);
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "… {more} more, {outside} of them outside the intended range"
        );
    }
    Some(text)
}

/// A table row's sort key, which puts the worst results first, and its cells.
type ImpairmentRow = (u8, [String; 8]);

/// Renders `rows` without the columns in `dropped`.
fn render(rows: &[ImpairmentRow], dropped: &[usize]) -> String {
    let kept: Vec<usize> = (0..HEADER.len())
        .filter(|column| !dropped.contains(column))
        .collect();
    let mut table = empty_table();
    table.set_header(kept.iter().map(|column| HEADER[*column]));
    for (_, row) in rows {
        table.add_row(kept.iter().map(|column| row[*column].as_str()));
    }
    align(&mut table, |index| (3..=6).contains(&kept[index]));
    table.trim_fmt()
}

/// Returns one summary line each for loss, duplicates, reordering and jitter, omitting those that
/// were not configured.
pub fn beyond_lines(check: &ImpairmentCheck) -> Vec<String> {
    message::texts(beyond_messages(check))
}

/// Returns the [`beyond_lines`], of which those without any verdict are details.
pub(super) fn beyond_messages(check: &ImpairmentCheck) -> Vec<Message> {
    let shares = [
        ("loss", check.lost),
        ("duplicates", check.doubled),
        ("reordering", check.ahead),
    ];
    let mut messages = Vec::new();
    for (what, found) in shares {
        let Some(found) = found else { continue };
        let role = match found.judgement {
            RangeVerdict::Inside => Role::Result,
            RangeVerdict::Outside => Role::Failure,
            RangeVerdict::NotJudged { .. } => Role::Detail,
        };
        messages.push(Message::new(role, share_line(what, &found)));
    }
    messages.extend(jitter_line(check));
    messages
}

fn share_line(what: &str, found: &MeasuredFraction) -> String {
    let low = percent(found.low);
    let high = percent(found.high);
    format!(
        "{what}: {} % of {} probes, 95 % interval {low}–{high} %, intended {}: {}",
        percent(found.count as f64 / found.of as f64),
        thousands(found.of),
        intended(found),
        verdict_text(found.judgement, covers_share(found))
    )
}

fn jitter_line(check: &ImpairmentCheck) -> Option<Message> {
    let jitters: Vec<&MeasuredJitter> = check
        .paths
        .iter()
        .filter_map(|path| path.jitter.as_ref())
        .collect();
    if jitters.is_empty() {
        return None;
    }
    let mut inside = 0usize;
    let mut outside = 0;
    let mut not_judged = 0;
    for jitter in &jitters {
        match jitter.judgement {
            RangeVerdict::Inside => inside += 1,
            RangeVerdict::Outside => outside += 1,
            RangeVerdict::NotJudged { .. } => not_judged += 1,
        }
    }
    let parts: Vec<String> = [
        (inside, "at least as large as intended"),
        (outside, "smaller than intended"),
        (not_judged, "not judged (too few probes)"),
    ]
    .iter()
    .filter(|(count, _)| *count > 0)
    .map(|(count, what)| format!("{count} {what}"))
    .collect();

    let role = match (outside, inside) {
        (0, 0) => Role::Detail,
        (0, _) => Role::Result,
        _ => Role::Failure,
    };
    let paths = counted(jitters.len(), "path");
    Some(Message::new(
        role,
        format!("jitter on {paths}: {}", parts.join(", ")),
    ))
}

fn path_rows(names: &[NodeName], path: &PathImpairmentCheck) -> Vec<ImpairmentRow> {
    let jitter = path.jitter.map(|found| {
        let is_covered = (found.low..=found.high).contains(&found.intended);
        (
            "jitter σ",
            found.judgement,
            is_covered,
            jitter_cells(&found),
        )
    });
    [
        ("loss", path.lost),
        ("duplicates", path.doubled),
        ("reordering", path.ahead),
    ]
    .into_iter()
    .filter_map(|(what, found)| {
        found.map(|found| {
            (
                what,
                found.judgement,
                covers_share(&found),
                share_cells(&found),
            )
        })
    })
    .chain(jitter)
    .map(
        |(what, verdict, is_covered, [intended, measured, interval, n])| {
            let row = [
                node_name(names, path.from),
                node_name(names, path.to),
                what.to_owned(),
                intended,
                measured,
                interval,
                n,
                verdict_text(verdict, is_covered),
            ];
            (rank(verdict), row)
        },
    )
    .collect()
}

/// Formats the table cells for a fraction of packets, such as loss: intended value, measured value,
/// confidence interval and sample size.
fn share_cells(found: &MeasuredFraction) -> [String; 4] {
    let interval = format!("{}–{} %", percent(found.low), percent(found.high));
    let measured = format!("{} %", percent(found.count as f64 / found.of as f64));
    [intended(found), measured, interval, thousands(found.of)]
}

/// Formats the table cells for jitter: intended value, measured value, confidence interval and
/// sample size.
fn jitter_cells(found: &MeasuredJitter) -> [String; 4] {
    let [intended, measured, low, high] = [found.intended, found.measured, found.low, found.high]
        .map(|span| shortest(span.as_millis_f64()));
    let interval = if found.high.as_nanos() > MAX_INTERVAL_RATIO * found.measured.as_nanos() {
        "-".to_owned()
    } else {
        format!("{low}–{high} ms")
    };
    [
        format!("{intended} ms"),
        format!("{measured} ms"),
        interval,
        thousands(found.of),
    ]
}

fn rank(verdict: RangeVerdict) -> u8 {
    match verdict {
        RangeVerdict::Outside => 0,
        RangeVerdict::NotJudged { .. } => 1,
        RangeVerdict::Inside => 2,
    }
}

fn covers_share(found: &MeasuredFraction) -> bool {
    found.low <= found.intended_most && found.intended <= found.high
}

/// Formats a verdict. It allows more than the printed interval, as one of many rows must not fail
/// by chance, and as the machine adds jitter.
fn verdict_text(verdict: RangeVerdict, interval_covers_intended: bool) -> String {
    match verdict {
        RangeVerdict::Inside if interval_covers_intended => "inside".to_owned(),
        RangeVerdict::Inside => "tolerated".to_owned(),
        RangeVerdict::Outside => "OUTSIDE".to_owned(),
        RangeVerdict::NotJudged { needed } => {
            format!("not judged: needs n ≥ {}", thousands(needed))
        }
    }
}

/// Formats the intended fraction of packets as `5 %`, or as a range such as `5–5.1 %` if corrupted
/// packets may or may not count as lost.
fn intended(found: &MeasuredFraction) -> String {
    let min = percent(found.intended);
    let max = percent(found.intended_most);
    if min == max {
        format!("{min} %")
    } else {
        format!("{min}–{max} %")
    }
}

/// Formats a fraction as a percentage with at most three decimals.
fn percent(share: f64) -> String {
    shortest(share * 100.0)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::numbered;
    use longhaul_core::units::Span;

    fn found(count: u64, of: u64, verdict: RangeVerdict) -> MeasuredFraction {
        MeasuredFraction {
            count,
            of,
            intended: 0.05,
            intended_most: 0.05,
            low: 0.0391,
            high: 0.0584,
            judgement: verdict,
        }
    }

    fn three() -> ImpairmentCheck {
        let few = RangeVerdict::NotJudged { needed: 1_216 };
        let bad = RangeVerdict::Outside;
        let jitter = MeasuredJitter {
            of: 1_900,
            intended: Span::from_micros(5_774),
            measured: Span::from_micros(5_801),
            low: Span::from_micros(5_600),
            high: Span::from_micros(6_000),
            judgement: RangeVerdict::Inside,
        };
        let nothing = PathImpairmentCheck {
            from: 0,
            to: 1,
            lost: None,
            doubled: None,
            ahead: None,
            jitter: None,
        };
        let damaged = MeasuredFraction {
            intended_most: 0.06,
            ..found(10, 50, few)
        };
        ImpairmentCheck {
            paths: vec![
                PathImpairmentCheck {
                    lost: Some(found(97, 2_000, RangeVerdict::Inside)),
                    jitter: Some(jitter),
                    ..nothing
                },
                PathImpairmentCheck {
                    from: 1,
                    to: 2,
                    lost: Some(damaged),
                    ..nothing
                },
                PathImpairmentCheck {
                    from: 2,
                    to: 0,
                    doubled: Some(found(0, 2_000, bad)),
                    ..nothing
                },
            ],
            lost: Some(found(107, 2_050, RangeVerdict::Inside)),
            doubled: Some(found(0, 2_000, bad)),
            ahead: None,
            large: vec![],
            rates: vec![],
        }
    }

    #[test]
    fn table_has_row_per_impairment() {
        insta::assert_snapshot!(beyond_table(&numbered(3), &three(), 10, 100).unwrap(), @r#"
        from  to  metric      intended  measured  95 % interval      n  verdict
        ────────────────────────────────────────────────────────────────────────────────────────────
        n1    n2  loss             5 %    4.85 %    3.91–5.84 %  2,000  inside
        n1    n2  jitter σ    5.774 ms  5.801 ms       5.6–6 ms  1,900  inside
        n2    n3  loss           5–6 %      20 %    3.91–5.84 %     50  not judged: needs n ≥ 1,216
        n3    n1  duplicates       5 %       0 %    3.91–5.84 %  2,000  OUTSIDE
        "#);
        let few = beyond_table(&numbered(3), &three(), 2, 70).unwrap();
        let lines: Vec<&str> = few.lines().collect();
        assert!(
            lines[2].ends_with("OUTSIDE") && !few.contains("interval"),
            "{few}"
        );
        assert_eq!(lines[4], "… 2 more, 0 of them outside the intended range");
        assert_eq!(
            beyond_table(&numbered(3), &ImpairmentCheck::default(), 10, 100),
            None
        );
    }

    /// With only two probes, the upper confidence bound of a standard deviation is 32 times the
    /// measured value.
    #[test]
    fn omits_very_wide_confidence_interval() {
        let mut check = three();
        let jitter = check.paths[0].jitter.as_mut().unwrap();
        (jitter.of, jitter.low, jitter.high) = (2, Span::ZERO, Span::from_micros(32 * 5_801));
        let table = beyond_table(&numbered(3), &check, 10, 100).unwrap();
        let row = table.lines().find(|line| line.contains("jitter")).unwrap();
        assert_eq!(
            row.split_whitespace().skip(4).collect::<Vec<_>>(),
            ["5.774", "ms", "5.801", "ms", "-", "2", "inside"]
        );
    }

    #[test]
    fn summary_has_line_per_impairment() {
        insta::assert_snapshot!(beyond_lines(&three()).join("\n"), @r#"
        loss: 5.22 % of 2,050 probes, 95 % interval 3.91–5.84 %, intended 5 %: inside
        duplicates: 0 % of 2,000 probes, 95 % interval 3.91–5.84 %, intended 5 %: OUTSIDE
        jitter on 1 path: 1 at least as large as intended
        "#);
        assert_eq!(beyond_lines(&ImpairmentCheck::default()), [""; 0]);
    }
}
