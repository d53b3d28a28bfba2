//! Text tables for a run: a compact sender-by-receiver matrix, and a detailed list of paths.

use comfy_table::{
    CellAlignment, ContentArrangement, ContentLineStyle, LineStyle, Table, TableStyle,
};

use super::heat_map::node_name;
use super::number_format::{number, thousands};
use longhaul_core::sanitize::{OneLine, short};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Deviation, Span};
use longhaul_measure::{
    ComparisonBasis, DelayComparison, MissingNodes, PathResult, Tolerance, Verdict, VerdictReason,
};

/// Maximum number of nodes for which the sender-by-receiver table is readable.
pub const MATRIX_TABLE_NODES: usize = 12;

/// Table style with a single rule under the header.
const RULED: TableStyle = TableStyle::new()
    .header_lines(LINES)
    .header_separator(LineStyle::none().fill('─').junction('─'))
    .content_lines(LINES);

/// Line style that separates columns with a space.
const LINES: ContentLineStyle = ContentLineStyle::none().junction(' ');

/// Maximum length of a node name in the sender-by-receiver table.
const MAX_NAME_CHARS: usize = 16;

/// Formats median delays in milliseconds, with senders as rows and receivers as columns. With
/// `shows_intended`, each cell is "intended/measured".
///
/// `!` marks a path outside the tolerance, and `?` one on which no probe arrived. Intended for at
/// most [`MATRIX_TABLE_NODES`] nodes; `names` are the nodes of the comparison's matrix. Drops one
/// decimal if the table is wider than `columns`, and returns `None` if it still does not fit.
pub(super) fn matrix_table(
    names: &[NodeName],
    comparison: &DelayComparison,
    columns: usize,
    shows_intended: bool,
) -> Option<String> {
    let mut tables = [2, 1]
        .map(|decimals| pairs(names, comparison, decimals, shows_intended))
        .into_iter();
    let table = tables.find(|table| width(table) <= columns)?;

    let intended = if shows_intended { "intended/" } else { "" };
    let what = match comparison.basis {
        ComparisonBasis::OneWay => "one-way delay",
        ComparisonBasis::RoundTrip => "round-trip time",
    };
    Some(format!(
        "{table}\n\n{intended}measured {what}, median, in ms{}\n",
        legend(comparison)
    ))
}

/// Returns the length of the longest line, in characters.
pub(super) fn width(text: &str) -> usize {
    text.lines()
        .map(|line| line.chars().count())
        .max()
        .unwrap_or(0)
}

fn pairs(
    names: &[NodeName],
    comparison: &DelayComparison,
    decimals: usize,
    shows_intended: bool,
) -> String {
    let names = names
        .iter()
        .map(|name| short(name.as_str(), MAX_NAME_CHARS));
    let mut table = empty_table();
    table.set_header(["from\\to".to_owned()].into_iter().chain(names.clone()));
    for (from, name) in names.clone().enumerate() {
        let cells = (0..names.len()).map(|to| match find_path(comparison, from, to) {
            None => "-".to_owned(),
            Some(path) if path.is_cut() => "cut".to_owned(),
            Some(path) if shows_intended => pair_cell(comparison, path, decimals),
            Some(path) => measured_cell(comparison, path, decimals),
        });
        table.add_row([name].into_iter().chain(cells));
    }
    align(&mut table, |column| column > 0);
    table.trim_fmt()
}

/// Finds a path by binary search in the row-major list.
fn find_path(comparison: &DelayComparison, from: usize, to: usize) -> Option<&PathResult> {
    let paths = &comparison.paths;
    let index = paths.binary_search_by_key(&(from, to), |path| (path.from, path.to));
    paths.get(index.ok()?)
}

fn pair_cell(comparison: &DelayComparison, path: &PathResult, decimals: usize) -> String {
    let (intended, _) = comparison.judged_ms(path);
    let intended = intended_text(
        !comparison.lacks(path) || is_known(comparison, path),
        intended,
    );
    format!("{intended}/{}", measured_cell(comparison, path, decimals))
}

fn measured_cell(comparison: &DelayComparison, path: &PathResult, decimals: usize) -> String {
    if comparison.lacks(path) {
        return "x".to_owned();
    }
    let (_, measured) = comparison.judged_ms(path);
    let measured = measured.map(|measured| format!("{measured:.decimals$}"));
    let (measured, mark) = match (path.verdict, measured) {
        (Verdict::NotMeasured, measured) => (measured.unwrap_or_default(), "~"),
        (_, None) => ("?".to_owned(), ""),
        (Verdict::Fail, Some(measured)) => (measured, "!"),
        (Verdict::Pass, Some(measured)) => (measured, ""),
    };
    measured + mark
}

/// Returns `true` if the path's intended delay is known.
pub(super) fn is_known(comparison: &DelayComparison, path: &PathResult) -> bool {
    let (there, both) = comparison.intention_known(path);
    match comparison.basis {
        ComparisonBasis::OneWay => there,
        ComparisonBasis::RoundTrip => both,
    }
}

fn intended_text(is_known: bool, ms: f64) -> String {
    if is_known {
        shortest(ms)
    } else {
        "?".to_owned()
    }
}

/// Returns a legend for the markers in the matrix table, such as `!` and `?`, if it has any.
fn legend(comparison: &DelayComparison) -> String {
    let paths = &comparison.paths;
    let causes: Vec<&str> = [
        (
            paths.iter().any(PathResult::met_busy_machine),
            "not measured: this machine is too busy",
        ),
        (
            paths
                .iter()
                .any(|path| path.cause == Some(VerdictReason::Interrupted)),
            "not measured: interrupted",
        ),
        (
            paths
                .iter()
                .any(|path| path.cause == Some(VerdictReason::TooFewProbes)),
            "not judged: too few probes",
        ),
    ]
    .into_iter()
    .filter_map(|(occurs, text)| occurs.then_some(text))
    .collect();
    let mut present = paths.iter().filter(|path| !comparison.lacks(path));
    let mut text = String::new();
    if present
        .clone()
        .any(|path| path.verdict == Verdict::Fail && comparison.judged_ms(path).1.is_some())
    {
        text += "\n! outside the tolerance";
    }
    if !causes.is_empty() {
        text += "\n~ ";
        text += &causes.join(", or ");
    }
    if !comparison.missing.is_empty() {
        text += "\nx not measured: one of the nodes is missing";
    }
    if present.any(|path| {
        path.verdict != Verdict::NotMeasured
            && !path.is_cut()
            && comparison.judged_ms(path).1.is_none()
    }) {
        text += "\n? no probe arrived";
    }
    text
}

/// Formats one row per path: intended and measured one-way delay, error, measured and intended
/// round trip, loss and verdict.
///
/// Beyond `max_rows` paths, only the worst are shown (failed first, then by error), followed by a
/// count of the rest. If the table is wider than `columns`, the 99th percentile is dropped, then
/// the round trip.
pub fn path_table(
    names: &[NodeName],
    comparison: &DelayComparison,
    max_rows: usize,
    columns: usize,
) -> String {
    selected_path_table(
        names,
        comparison,
        comparison.paths.iter().collect(),
        max_rows,
        columns,
    )
}

/// Like [`path_table`], for some of the paths.
pub(super) fn selected_path_table(
    names: &[NodeName],
    comparison: &DelayComparison,
    mut paths: Vec<&PathResult>,
    max_rows: usize,
    columns: usize,
) -> String {
    if paths.len() > max_rows {
        paths.sort_by_key(|path| std::cmp::Reverse(badness(path)));
    }
    let (shown, rest) = paths.split_at(paths.len().min(max_rows));
    let rows: Vec<_> = shown
        .iter()
        .map(|path| path_row(names, comparison, path))
        .collect();
    let mut text = String::new();
    for dropped in DROPPED {
        text = columns_table(comparison, &rows, dropped) + "\n";
        if width(&text) <= columns {
            break;
        }
    }
    if !rest.is_empty() {
        text += &rest_line(rest);
    }
    text
}

/// Lists the round trips of paths that all have one sender, and no intended delays.
pub(super) fn round_trip_table(names: &[NodeName], comparison: &DelayComparison) -> String {
    let mut table = empty_table();
    table.set_header(["to", "rtt\np50 ms", "rtt\np99 ms", "lost\n/sent", "verdict"]);
    for path in &comparison.paths {
        table.add_row([
            node_name(names, path.to),
            millis(path.rtt.map(|rtt| rtt.p50.as_millis_f64())),
            millis(path.rtt.map(|rtt| rtt.p99.as_millis_f64())),
            format!("{}/{}", path.lost, path.sent),
            verdict(comparison, path).to_owned(),
        ]);
    }

    align(&mut table, |column| (1..=3).contains(&column));
    table.trim_fmt() + "\n"
}

/// The header of the table of paths.
const HEADER: [&str; 12] = [
    "from",
    "to",
    "intended\nms",
    "expected\np50 ms",
    "one-way\np50 ms",
    "one-way\np99 ms",
    "clocks\n± ms",
    "error\nµs",
    "rtt\np50 ms",
    "intended\nrtt ms",
    "lost\n/sent",
    "verdict",
];

/// Successively larger sets of columns to drop when the table is too wide.
const DROPPED: [&[usize]; 3] = [&[], &[5], &[5, 8, 9]];

/// Index of the column with the expected median, which is shown only if it differs from the
/// configured delay on some path.
const EXPECTED: usize = 3;

/// Index of the column with the clock error, which is shown only if the nodes have separate clocks.
const CLOCKS: usize = 6;

const ERROR: usize = 7;

fn columns_table(comparison: &DelayComparison, rows: &[[String; 12]], dropped: &[usize]) -> String {
    let round_trips = comparison.basis == ComparisonBasis::RoundTrip;
    let shifted = comparison
        .paths
        .iter()
        .any(|path| comparison.shifted_ms(path).is_some());
    let kept: Vec<usize> = (0..HEADER.len())
        .filter(|column| {
            // Never drop the columns that the error is computed from.
            let needed = round_trips && [8, 9].contains(column);
            let relevant = (round_trips || *column != CLOCKS) && (shifted || *column != EXPECTED);
            (needed || !dropped.contains(column)) && relevant
        })
        .collect();
    let mut table = empty_table();
    table.set_header(kept.iter().map(|column| match *column {
        ERROR if round_trips => "rtt error\nµs",
        EXPECTED if round_trips => "expected\nrtt ms",
        column => HEADER[column],
    }));
    for row in rows {
        table.add_row(kept.iter().map(|column| row[*column].as_str()));
    }
    align(&mut table, |index| (2..=10).contains(&kept[index]));
    table.trim_fmt()
}

/// Returns a sort key that is larger for worse paths: failed over passed, then unmeasured over
/// measured, then by error magnitude.
fn badness(path: &PathResult) -> (Verdict, bool, Span) {
    let size = path.error.map_or(Span::ZERO, Deviation::magnitude);
    (path.verdict, path.error.is_none(), size)
}

/// Formats milliseconds to the microsecond, which is the measurement's resolution, or `-` for
/// `None`.
fn millis(ms: Option<f64>) -> String {
    ms.map_or("-".to_owned(), |ms| format!("{ms:.3}"))
}

fn path_row(names: &[NodeName], comparison: &DelayComparison, path: &PathResult) -> [String; 12] {
    let (there, both) = comparison.intention_known(path);
    let error = path.error.map(|error| error.as_millis_f64() * 1_000.0);
    [
        node_name(names, path.from),
        node_name(names, path.to),
        intended_text(there, path.intended.as_millis_f64()),
        intended_text(is_known(comparison, path), comparison.expected_ms(path)),
        millis(path.one_way.map(|delay| delay.p50.as_millis_f64())),
        millis(path.one_way.map(|delay| delay.p99.as_millis_f64())),
        millis(path.clock_bound.map(Span::as_millis_f64)),
        error.map_or("-".to_owned(), |error| number(error, 0, true)),
        millis(path.rtt.map(|rtt| rtt.p50.as_millis_f64())),
        intended_text(both, path.intended_rtt.as_millis_f64()),
        format!("{}/{}", path.lost, path.sent),
        verdict(comparison, path).to_owned(),
    ]
}

fn rest_line(rest: &[&PathResult]) -> String {
    let [failed, unmeasured] = [Verdict::Fail, Verdict::NotMeasured]
        .map(|verdict| thousands(rest.iter().filter(|path| path.verdict == verdict).count()));
    let text = match (failed.as_str(), unmeasured.as_str()) {
        ("0", "0") => " within tolerance".to_owned(),
        (_, "0") => format!(", {failed} of them outside the tolerance"),
        ("0", _) => format!(", {unmeasured} of them not measured"),
        _ => format!(", {failed} of them outside the tolerance and {unmeasured} not measured"),
    };
    format!("… {} more{text}\n", thousands(rest.len()))
}

/// Returns one line per missing node, with the reason and the number of affected paths.
pub fn missing_lines(names: &[NodeName], missing: &MissingNodes) -> Vec<String> {
    missing
        .nodes
        .iter()
        .map(|(node, entry)| {
            let name = node_name(names, *node);
            let paths = thousands(missing.paths_of(*node, names.len()));
            let why = OneLine(&entry.why);
            format!("missing: {name} and the {paths} paths to and from it: {why}")
        })
        .collect()
}

/// Describes a tolerance, such as "larger of 5 % and 1 ms".
pub(super) fn tolerance_text(tolerance: Tolerance) -> String {
    format!(
        "larger of {} % and {} ms",
        shortest(tolerance.relative * 100.0),
        span_millis(tolerance.absolute)
    )
}

fn verdict(comparison: &DelayComparison, path: &PathResult) -> &'static str {
    match path.verdict {
        _ if comparison.lacks(path) => "missing",
        Verdict::Pass if path.is_cut() => "cut",
        Verdict::Pass => "pass",
        Verdict::NotMeasured if path.cause == Some(VerdictReason::TooFewProbes) => "not judged",
        Verdict::NotMeasured => "not measured",
        Verdict::Fail => "FAIL",
    }
}

/// Formats a span in milliseconds with at most three decimals.
pub(super) fn span_millis(span: Span) -> String {
    shortest(span.as_millis_f64())
}

/// Formats a number with at most three decimals and no trailing zeros.
pub(super) fn shortest(value: f64) -> String {
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Creates a table whose rendering does not depend on the terminal.
pub(super) fn empty_table() -> Table {
    let mut table = Table::new();
    table
        .load_style(RULED)
        .set_content_arrangement(ContentArrangement::Disabled);
    table.force_no_tty();
    table
}

/// Right-aligns the numeric columns and tightens the padding of all columns.
pub(super) fn align(table: &mut Table, is_number: impl Fn(usize) -> bool) {
    for (index, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, 1));
        if is_number(index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;
    use crate::test_fixtures::{self, three_nodes};

    #[test]
    fn matrix_table_shows_intended_and_measured() {
        let (names, _, comparison) = three_nodes();
        insta::assert_snapshot!(matrix_table(&names, &comparison, 80, true).unwrap(), @r#"
        from\to         Paris      Oslo  Rome, "IT"
        ────────────────────────────────────────────
        Paris               -  10/10.04    20/20.03
        Oslo         12/11.99         -      5/5.04
        Rome, "IT"  20/23.50!       7/?           -

        intended/measured one-way delay, median, in ms
        ! outside the tolerance
        ? no probe arrived
        "#);
    }

    fn row_cells(table: &str, line: usize) -> Vec<&str> {
        let line = table.lines().nth(line).unwrap();
        line.split_whitespace().collect::<Vec<_>>()
    }

    #[test]
    fn shows_expected_median_if_it_differs_from_configured_delay() {
        let (names, _, mut comparison) = three_nodes();
        comparison.paths[0].intended_median = longhaul_core::units::Delay::from_micros(9_870);
        let table = path_table(&names, &comparison, 6, 100);
        assert_eq!(
            (row_cells(&table, 0)[3], &row_cells(&table, 3)[..4]),
            ("expected", &["Paris", "Oslo", "10", "9.87"][..]),
            "{table}"
        );
    }

    #[test]
    fn path_table_has_all_columns() {
        let (names, _, comparison) = three_nodes();
        insta::assert_snapshot!(path_table(&names, &comparison, 6, 100), @r#"
        from        to          intended  one-way  one-way  error     rtt  intended   lost  verdict
                                      ms   p50 ms   p99 ms     µs  p50 ms    rtt ms  /sent
        ────────────────────────────────────────────────────────────────────────────────────────────
        Paris       Oslo              10   10.041   10.052    +41  22.090        22    0/2  pass
        Paris       Rome, "IT"        20   20.033   20.033    +33  43.500        40    1/2  pass
        Oslo        Paris             12   11.990   12.020    −10  22.070        22    0/2  pass
        Oslo        Rome, "IT"         5    5.044    5.061    +44       -        12    0/2  pass
        Rome, "IT"  Paris             20   23.500   23.510  +3500  43.600        40    0/2  FAIL
        Rome, "IT"  Oslo               7        -        -      -       -        12    2/2  FAIL
        "#);
    }

    #[test]
    fn narrow_terminal_drops_columns() {
        let (names, _, comparison) = three_nodes();
        insta::assert_snapshot!(matrix_table(&names, &comparison, 43, true).unwrap(), @r#"
        from\to        Paris     Oslo  Rome, "IT"
        ──────────────────────────────────────────
        Paris              -  10/10.0     20/20.0
        Oslo         12/12.0        -       5/5.0
        Rome, "IT"  20/23.5!      7/?           -

        intended/measured one-way delay, median, in ms
        ! outside the tolerance
        ? no probe arrived
        "#);
        assert_eq!(matrix_table(&names, &comparison, 40, true), None);
        insta::assert_snapshot!(path_table(&names, &comparison, 2, 78), @r#"
        from        to     intended  one-way  error     rtt  intended   lost  verdict
                                 ms   p50 ms     µs  p50 ms    rtt ms  /sent
        ──────────────────────────────────────────────────────────────────────────────
        Rome, "IT"  Oslo          7        -      -       -        12    2/2  FAIL
        Rome, "IT"  Paris        20   23.500  +3500  43.600        40    0/2  FAIL
        … 4 more within tolerance
        "#);
        insta::assert_snapshot!(path_table(&names, &comparison, 2, 70), @r#"
        from        to     intended  one-way  error   lost  verdict
                                 ms   p50 ms     µs  /sent
        ────────────────────────────────────────────────────────────
        Rome, "IT"  Oslo          7        -      -    2/2  FAIL
        Rome, "IT"  Paris        20   23.500  +3500    0/2  FAIL
        … 4 more within tolerance
        "#);
        assert_eq!(
            path_table(&names, &comparison, 6, 10),
            path_table(&names, &comparison, 6, 70)
        );
    }

    /// Counts the visible columns, which are separated by positions that are blank on every line.
    fn visible_columns(lines: &[&str]) -> usize {
        let lines: Vec<Vec<char>> = lines.iter().map(|line| line.chars().collect()).collect();
        let longest = lines.iter().map(Vec::len).max().unwrap();
        (0..longest)
            .filter(|index| {
                is_inked(&lines, *index) && (*index == 0 || !is_inked(&lines, index - 1))
            })
            .count()
    }

    fn is_inked(lines: &[Vec<char>], index: usize) -> bool {
        lines
            .iter()
            .any(|line| line.get(index).is_some_and(|c| *c != ' '))
    }

    proptest! {
        #[test]
        fn columns_always_line_up(
            delays in prop::collection::vec((1u64..60_000_000, prop::option::of((1u64..60_000_000, 1u64..120_000_000))), 6),
        ) {
            let names = test_fixtures::numbered(3);
            let pairs = [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)];
            let mut intended = [0; 9];
            let mut samples = Vec::new();
            for ((from, to), (delay, measured)) in pairs.into_iter().zip(&delays) {
                intended[from * 3 + to] = delay / 1_000;
                let (one_way, rtt) = measured.unzip();
                samples.push(test_fixtures::sample((from, to), 0, one_way, rtt));
            }
            let comparison = test_fixtures::comparison(&test_fixtures::matrix(&names, &intended), &samples);
            for (columns, expected) in [(200, 10), (10, 7)] {
                let text = path_table(&names, &comparison, 6, columns);
                let lines: Vec<&str> = text.lines().collect();
                prop_assert_eq!(visible_columns(&[&lines[..2], &lines[3..]].concat()), expected, "{}", text);
                let rule = lines[2].chars().count();
                prop_assert!(lines.iter().all(|line| line.chars().count() <= rule), "{}", text);
            }
            let text = matrix_table(&names, &comparison, usize::MAX, true).unwrap();
            let lines: Vec<&str> = text.lines().take_while(|line| !line.is_empty()).collect();
            prop_assert_eq!(visible_columns(&[&lines[..1], &lines[2..]].concat()), 4, "{}", text);
            let ends: Vec<usize> = lines.iter().map(|line| line.trim_end_matches('!').chars().count()).collect();
            prop_assert!(ends.iter().all(|end| end.abs_diff(ends[0]) <= 1), "{}", text);
        }
    }

    #[test]
    fn long_table_shows_worst_paths() {
        let (names, _, comparison) = three_nodes();
        insta::assert_snapshot!(path_table(&names, &comparison, 3, 100), @r#"
        from        to          intended  one-way  one-way  error     rtt  intended   lost  verdict
                                      ms   p50 ms   p99 ms     µs  p50 ms    rtt ms  /sent
        ────────────────────────────────────────────────────────────────────────────────────────────
        Rome, "IT"  Oslo               7        -        -      -       -        12    2/2  FAIL
        Rome, "IT"  Paris             20   23.500   23.510  +3500  43.600        40    0/2  FAIL
        Oslo        Rome, "IT"         5    5.044    5.061    +44       -        12    0/2  pass
        … 3 more within tolerance
        "#);
        for (shown, rest) in [(1, "5 more, 1 of them"), (0, "6 more, 2 of them")] {
            let table = path_table(&names, &comparison, shown, 100);
            assert!(
                table.ends_with(&format!("… {rest} outside the tolerance\n")),
                "{table}"
            );
        }
    }
}
