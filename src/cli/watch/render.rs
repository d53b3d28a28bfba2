//! Draws the live view into a frame of any size. Pure: it only turns the state into terminal cells.

use std::time::Duration;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span, Text};

use super::view_state::{ProbeTotals, ViewState};
use longhaul_core::units::Deviation;
use longhaul_measure::{PathResult, Verdict};
use longhaul_report::Rgb;
use longhaul_report::matrix_tiles::{Tile, TileGrid, Viewport, board, legend, name_width};
use longhaul_report::measurement_rounds::{MeasurementRound, path_name, round_totals, worst_paths};
use longhaul_report::terminal_heat_map::{ColourSupport, nearest_256};
use longhaul_report::traffic_counts::{traffic_line, traffic_table};

/// Minimum width of the list of the worst paths, in columns.
const LIST_WIDTH: u16 = 38;
/// Minimum width of a path name in the list of worst paths, in columns.
const NAME_WIDTH: u16 = 13;
/// Columns reserved for the matrix. Only space beyond this is used to widen the path names.
const WIDE_MATRIX_WIDTH: u16 = 80;
/// Minimum columns left for the matrix if the list of worst paths is to be shown beside it.
const MIN_MATRIX_WIDTH: u16 = 24;
const KEYS: &str =
    "q quit  d delays  e errors  space pause  arrows/PgUp/PgDn scroll  z whole matrix";

/// Geometry of the last drawn frame, which some key handlers need.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FrameGeometry {
    pub(super) rows: usize,
    /// First visible row and column.
    pub(super) corner: (usize, usize),
}

/// Draws the whole view. `age` is the time since the last round finished.
pub(super) fn paint(
    view: &ViewState,
    age: Duration,
    colour: ColourSupport,
    frame: &mut Frame<'_>,
) -> FrameGeometry {
    let width = frame.area().width;
    let mut last: Vec<Line<'_>> = view
        .notes
        .iter()
        .map(|note| Line::from(truncate(&note.replace('\n', " "), width)).bold())
        .collect();
    if let Some(round) = &view.round {
        let notes = round.notes.iter().take(2);
        last.extend(notes.map(|note| Line::from(truncate(note, width)).bold()));
        last.extend(
            wrap_list(&round_totals(round), width)
                .into_iter()
                .map(Line::from),
        );
    }
    let traffic = traffic_line(&view.traffic).unwrap_or_default();
    last.extend(wrap_list(&traffic, width).into_iter().map(Line::from));
    last.push(KEYS.dim().into());
    // The title, and the matrix with its heading, its legend and an empty line, get most of the room.
    let used = 2 + view.names.len() + 3 + last.len();
    let height = usize::from(frame.area().height);
    let spare = height.saturating_sub(used).max(height / 6);
    let table = traffic_table(&view.traffic, spare).into_iter();
    last.splice(..0, table.map(|line| Line::from(truncate(&line, width))));
    let [head, body, foot] = Layout::vertical([
        Constraint::Length(2),
        Constraint::Min(3),
        Constraint::Length(u16::try_from(last.len()).unwrap_or(0)),
    ])
    .areas(frame.area());
    let first = vec![title(view, age), totals(view)];
    frame.render_widget(Text::from(first), head);
    frame.render_widget(Text::from(last), foot);
    let Some(round) = &view.round else {
        let placeholder = Text::from("\nmeasuring the first round …");
        frame.render_widget(placeholder, body);
        return FrameGeometry::default();
    };
    let name = path_name_width(view, round, body.width);
    let beside = if body.width >= LIST_WIDTH + MIN_MATRIX_WIDTH {
        LIST_WIDTH + name - NAME_WIDTH
    } else {
        0
    };
    let [matrix, side] =
        Layout::horizontal([Constraint::Min(1), Constraint::Length(beside)]).areas(body);
    let paths = worst(view, round, side, usize::from(name));
    frame.render_widget(Text::from(paths), side);
    paint_matrix(view, round, colour, frame, matrix)
}

/// Returns the width of the longest path name, limited by the available space.
fn path_name_width(view: &ViewState, round: &MeasurementRound, width: u16) -> u16 {
    let longest = round
        .comparison
        .paths
        .iter()
        .map(|path| path_name(&view.names, path).chars().count())
        .max()
        .unwrap_or(0);
    let spare = width.saturating_sub(LIST_WIDTH + WIDE_MATRIX_WIDTH);
    NAME_WIDTH
        + u16::try_from(longest)
            .unwrap_or(u16::MAX)
            .saturating_sub(NAME_WIDTH)
            .min(spare)
}

/// Shortens `from→to` to `width` characters, so that a part of each name remains.
fn shorten_path_name(name: &str, width: usize) -> String {
    let Some((from, to)) = name.split_once('→') else {
        return truncate(name, width);
    };
    let available = width.saturating_sub(1);
    let from = shorten_name(
        from,
        available
            .saturating_sub(to.chars().count())
            .max(available / 2),
    );
    let to = shorten_name(to, available.saturating_sub(from.chars().count()));
    format!("{from}→{to}")
}

/// Shortens a name to `width` characters. One that ends in a number keeps its end, which tells it
/// from similar names.
fn shorten_name(name: &str, width: usize) -> String {
    let length = name.chars().count();
    if length <= width || !name.ends_with(|last: char| last.is_ascii_digit()) {
        return truncate(name, width);
    }
    let end = width / 2;
    let mut short = truncate(name, width - end);
    short.extend(name.chars().skip(length - end));
    short
}

/// Breaks a comma-separated list into lines of at most `width` characters.
fn wrap_list(list: &str, width: u16) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for item in list.split_inclusive(", ") {
        let item_width = item.trim_end().chars().count();
        match lines.last_mut() {
            Some(line) if line.chars().count() + item_width <= usize::from(width) => *line += item,
            _ => lines.push(item.to_owned()),
        }
    }
    lines
        .iter()
        .map(|line| truncate(line.trim_end(), width))
        .collect()
}

/// Truncates `text` to `width` characters, ending with `…` if it was too long.
fn truncate(text: &str, width: impl Into<usize>) -> String {
    let width = width.into();
    if text.chars().count() <= width {
        return text.to_owned();
    }
    text.chars()
        .take(width.saturating_sub(1))
        .chain(['…'])
        .collect()
}

fn title(view: &ViewState, age: Duration) -> Line<'static> {
    let state = match (view.measuring, view.paused) {
        (true, true) => "pausing after this round",
        (true, false) => "measuring",
        (false, true) => "PAUSED",
        (false, false) => "waiting",
    };
    let testbed = &view.testbed;
    let nodes = view.names.len();
    let ago = age.as_secs();
    let when = view.round.as_ref().map_or(String::new(), |round| {
        format!("round {} at {}, {ago} s ago · ", round.number, round.at)
    });
    Line::from(format!("{testbed} · {nodes} nodes · {when}{state}")).bold()
}

fn totals(view: &ViewState) -> Line<'static> {
    let ProbeTotals {
        sent,
        lost,
        dropped,
        failed,
    } = view.totals;
    let line = Line::from(format!(
        "total: {sent} probes, {lost} lost, {dropped} dropped by the backends, failed rounds: \
         {failed}"
    ));
    if dropped > 0 || failed > 0 {
        line.bold()
    } else {
        line
    }
}

fn worst(
    view: &ViewState,
    round: &MeasurementRound,
    area: Rect,
    name_width: usize,
) -> Vec<Line<'static>> {
    let what = "worst (ms)";
    let expected = "expected";
    let title = format!("{what:name_width$}{expected:>8}{:>8}{:>9}", "p50", "error");
    let max_paths = usize::from(area.height).saturating_sub(1);
    let lines = worst_paths(&round.comparison, max_paths)
        .into_iter()
        .map(|path| {
            let line = Line::from(list_line(view, round, path, name_width));
            if path.verdict == Verdict::Fail {
                line.bold()
            } else {
                line
            }
        });
    std::iter::once(Line::from(title).bold())
        .chain(lines)
        .collect()
}

fn list_line(
    view: &ViewState,
    round: &MeasurementRound,
    path: &PathResult,
    name_width: usize,
) -> String {
    let comparison = &round.comparison;
    let name = shorten_path_name(&path_name(&view.names, path), name_width);
    if comparison.lacks(path) {
        return format!("!{name:name_width$} a node is missing");
    }
    if path.is_cut() {
        return format!(" {name:name_width$} cut as intended");
    }
    let lost = if path.lost > 0 {
        format!(" {}/{} lost", path.lost, path.sent)
    } else {
        String::new()
    };
    let (expected, (_, measured)) = (comparison.expected_ms(path), comparison.judged_ms(path));
    let mark = match path.verdict {
        Verdict::Pass => " ",
        Verdict::NotMeasured => "~",
        Verdict::Fail => "!",
    };
    let figures = match (measured, path.error.map(Deviation::as_millis_f64)) {
        (Some(p50), Some(error)) if lost.is_empty() => format!("{p50:8.2}{error:+9.2}"),
        (Some(p50), Some(_)) => format!("{p50:8.2}"),
        _ => String::new(),
    };
    format!("{mark}{name:name_width$}{expected:7.1}{figures}{lost}")
}

fn paint_matrix(
    view: &ViewState,
    round: &MeasurementRound,
    colour: ColourSupport,
    frame: &mut Frame<'_>,
    area: Rect,
) -> FrameGeometry {
    let viewport = Viewport {
        columns: usize::from(area.width.saturating_sub(1)),
        lines: usize::from(area.height.saturating_sub(2)),
        corner: view.corner,
    };
    let shown = board(&view.names, &round.comparison, view.quantity, viewport);
    let name_width = name_width(&view.names);
    let mut lines = vec![Line::from(format!("{:name_width$}{}", "", head(&shown)))];
    for (name, tiles) in &shown.rows {
        let mut spans = vec![Span::raw(format!(
            "{name:>width$} ",
            width = name_width - 1
        ))];
        spans.extend(
            tiles
                .iter()
                .map(|tile| Span::styled(tile.text.clone(), style(tile, colour))),
        );
        lines.push(Line::from(spans));
    }
    lines.push(legend_line(view, round, colour));
    frame.render_widget(Text::from(lines), area);
    FrameGeometry {
        rows: shown.rows.len(),
        corner: shown.corner,
    }
}

fn head(shown: &TileGrid) -> String {
    match shown.block {
        _ if !shown.header.is_empty() => shown.header.concat(),
        1 => "to →".to_owned(),
        block => format!("to → ({block}×{block} paths per cell)"),
    }
}

fn style(tile: &Tile, colour: ColourSupport) -> Style {
    let style = Style {
        bg: tile.background.map(|rgb| shade(rgb, colour)),
        fg: tile.foreground.map(|rgb| shade(rgb, colour)),
        ..Style::new()
    };
    match (tile.outside, colour) {
        (true, ColourSupport::None) => style.reversed(),
        (true, _) => style.bold().underlined(),
        _ => style,
    }
}

fn shade(rgb: Rgb, colour: ColourSupport) -> Color {
    match colour {
        ColourSupport::None => Color::Reset,
        ColourSupport::Ansi256 => Color::Indexed(nearest_256(rgb)),
        ColourSupport::TrueColour => Color::Rgb(rgb.0, rgb.1, rgb.2),
    }
}

fn legend_line(view: &ViewState, round: &MeasurementRound, colour: ColourSupport) -> Line<'static> {
    let (low, steps, high) = legend(&round.comparison, view.quantity);
    let mut spans = vec![Span::raw(format!("{low} "))];
    match colour {
        ColourSupport::None => spans.push(Span::raw("to")),
        _ => spans.extend(
            steps
                .into_iter()
                .map(|step| Span::styled(" ", Style::new().bg(shade(step, colour)))),
        ),
    }
    spans.push(Span::raw(format!(" {high}")));
    if round.comparison.count(Verdict::NotMeasured) > 0 {
        spans.push(Span::raw("   ~ not judged"));
    }
    Line::from(spans)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use ratatui::style::Modifier;

    use super::super::view_state::{KeyAction, KeyPress};
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_core::units::{Delay, Span as Time};
    use longhaul_matrix::DelayMatrix;
    use longhaul_measure::{ProbeSample, Tolerance, compare};

    /// Returns a screen of `n` nodes whose paths should take 10 ms. The first takes 45 ms, the last
    /// loses all probes, and the others take 10.05 ms.
    fn screen(n: usize) -> ViewState {
        let names: Vec<NodeName> = (1..=n).map(NodeName::numbered).collect();
        let delays = (0..n * n)
            .map(|index| Delay::from_millis(if index / n == index % n { 0 } else { 10 }))
            .collect();
        let matrix = DelayMatrix::new(names.clone(), delays).unwrap();
        let last = (n - 1, n - 2);
        let samples: Vec<ProbeSample> = matrix
            .paths()
            .map(|(from, to)| {
                let taken = Delay::from_micros(if (from, to) == (0, 1) { 45_000 } else { 10_050 });
                let one_way = ((from, to) != last).then_some(taken);
                ProbeSample {
                    from,
                    to,
                    seq: 0,
                    sent_ns: 0,
                    one_way,
                    rtt: None,
                }
            })
            .collect();
        let tolerance = Tolerance {
            relative: 0.05,
            absolute: Time::from_millis(1),
        };
        let comparison = compare(&matrix, &samples, tolerance);
        let notes = vec!["note: 2 packets were dropped".to_owned()];
        let round = MeasurementRound {
            number: 3,
            at: "2026-11-21T23:00:00Z".to_owned(),
            comparison,
            dropped: 2,
            notes,
        };
        let mut view = ViewState::new("lab trade", names);
        view.begin();
        view.take(round);
        view
    }

    fn drawn(
        view: &ViewState,
        (width, height): (u16, u16),
        colour: ColourSupport,
    ) -> (String, FrameGeometry, Terminal<TestBackend>) {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let mut shown = FrameGeometry::default();
        terminal
            .draw(|frame| shown = paint(view, Duration::from_secs(4), colour, frame))
            .unwrap();
        let buffer = terminal.backend().buffer();
        let lines: Vec<String> = (0..height)
            .map(|y| {
                (0..width)
                    .map(|x| buffer[(x, y)].symbol())
                    .collect::<String>()
                    .trim_end()
                    .to_owned()
            })
            .collect();
        (lines.join("\n"), shown, terminal)
    }

    #[test]
    fn small_matrix_shows_numeric_values() {
        let mut view = screen(4);
        let first = drawn(&view, (80, 14), ColourSupport::None).0;
        assert!(
            first.contains("n1         ·       45       10") && first.contains("0 to 45 ms"),
            "{first}"
        );
        view.press(KeyPress::Errors, 0);
        insta::assert_snapshot!(drawn(&view, (80, 14), ColourSupport::None).0, @r#"
        lab trade · 4 nodes · round 3 at 2026-11-21T23:00:00Z, 4 s ago · waiting
        total: 12 probes, 1 lost, 2 dropped by the backends, failed rounds: 1
                  n1       n2       n3       n4   worst (ms)   expected     p50    error
        n1         ·     +999       +5       +5   !n4→n3           10.0 1/1 lost
        n2        +5        ·       +5       +5   !n1→n2           10.0   45.00   +35.00
        n3        +5       +5        ·       +5    n1→n3           10.0   10.05    +0.05
        n4        +5       +5        ?        ·    n1→n4           10.0   10.05    +0.05
        −100 to +100 % of allowed                  n2→n1           10.0   10.05    +0.05
                                                   n2→n3           10.0   10.05    +0.05
                                                   n2→n4           10.0   10.05    +0.05
                                                   n3→n1           10.0   10.05    +0.05
        note: 2 packets were dropped
        12 paths, |error| p50 0.05 ms, max 35 ms, 1 of 12 lost, 2 out of tolerance
        q quit  d delays  e errors  space pause  arrows/PgUp/PgDn scroll  z whole matrix
        "#);
    }

    #[test]
    fn names_use_available_width() {
        let mut view = screen(3);
        view.names[0] = "Frankfurt-am-Main".parse().unwrap();
        assert!(
            drawn(&view, (80, 12), ColourSupport::None)
                .0
                .contains("!Frankfurt…→n2")
        );
        assert_eq!(shorten_path_name("virginia→singapore", 13), "virgi…→singa…");
        assert_eq!(
            shorten_path_name("eu-west-1-n4→us-east-2", 13),
            "eu…-n4→us…t-2"
        );
        assert_eq!(shorten_path_name("n1→singapore-south", 13), "n1→singapore…");
        assert_eq!(
            wrap_list("6 paths, 0 lost, 2 cut", 16),
            ["6 paths, 0 lost,", "2 cut"]
        );
        assert!(
            drawn(&view, (200, 12), ColourSupport::None)
                .0
                .contains("!Frankfurt-am-Main→n2   10.0   45.00   +35.00")
        );
    }

    #[test]
    fn key_switches_view_to_delays() {
        let mut view = screen(3);
        assert_eq!(view.press(KeyPress::Delays, 9), KeyAction::None);
        let text = drawn(&view, (80, 12), ColourSupport::None).0;
        for line in [
            "n1          ·        45        10         !n3→n2",
            "n3         10         ?         ·          n1→n3",
            "0 to 45 ms                                 n2→n1",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn shows_placeholder_before_first_round() {
        let view = ViewState::new("lab trade", (1..=2).map(NodeName::numbered).collect());
        insta::assert_snapshot!(drawn(&view, (80, 8), ColourSupport::None).0, @r#"
        lab trade · 2 nodes · waiting
        total: 0 probes, 0 lost, 0 dropped by the backends, failed rounds: 0

        measuring the first round …



        q quit  d delays  e errors  space pause  arrows/PgUp/PgDn scroll  z whole matrix
        "#);
    }

    #[test]
    fn uses_terminal_colours_and_highlights_outliers() {
        for (colour, first) in [
            (ColourSupport::TrueColour, Color::Rgb(172, 70, 6)),
            (ColourSupport::Ansi256, Color::Indexed(130)),
        ] {
            let mut view = screen(4);
            view.press(KeyPress::Errors, 0);
            let (_, _, terminal) = drawn(&view, (80, 14), colour);
            let cells = &terminal.backend().buffer().content;
            let cell = cells.iter().find(|cell| cell.symbol() == "9").unwrap();
            assert_eq!(cell.bg, first);
            assert!(cell.modifier.contains(Modifier::BOLD));
        }
    }

    #[test]
    fn large_labs_are_averaged_and_scroll() {
        let mut view = screen(100);
        let (text, shown, _) = drawn(&view, (80, 24), ColourSupport::None);
        assert!(
            text.contains("to → (6×6 paths per cell)") && text.contains("n1→n2"),
            "{text}"
        );
        view.press(KeyPress::Scroll(1, 0), shown.rows);
        let (text, shown, _) = drawn(&view, (80, 24), ColourSupport::None);
        assert!(
            shown.corner == (0, 0) && !text.contains("per cell"),
            "{text}"
        );
        for _ in 0..20 {
            view.press(KeyPress::Page(1), shown.rows);
        }
        let (text, shown, _) = drawn(&view, (80, 24), ColourSupport::None);
        assert!(
            shown.corner.0 + shown.rows == 100 && text.contains("n100"),
            "{text}"
        );
        view.settle(shown.corner);
        view.press(KeyPress::Scroll(-1, 1), shown.rows);
        assert_eq!(view.corner, Some((shown.corner.0 - 1, 1)));
        view.press(KeyPress::Whole, shown.rows);
        assert_eq!(view.corner, None);
    }

    #[test]
    fn pause_and_quit_keys_return_their_actions() {
        let mut view = screen(2);
        assert_eq!(
            [KeyPress::Pause, KeyPress::Pause, KeyPress::Quit].map(|key| view.press(key, 5)),
            [
                KeyAction::Pause(true),
                KeyAction::Pause(false),
                KeyAction::Quit
            ]
        );
    }

    #[test]
    fn draws_at_any_size() {
        for n in [2, 9, 30, 300] {
            let mut view = screen(n);
            for size in [
                (1, 1),
                (3, 40),
                (20, 5),
                (40, 10),
                (80, 24),
                (160, 50),
                (300, 100),
            ] {
                for corner in [None, Some((n, n))] {
                    view.corner = corner;
                    drawn(&view, size, ColourSupport::TrueColour);
                }
            }
        }
    }
}
