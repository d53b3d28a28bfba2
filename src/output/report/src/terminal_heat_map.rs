//! Renders a heat map for a terminal: numbers in coloured cells if they fit, otherwise colours or
//! digits only.

use super::heat_map::{Cell, ColourScale, HeatMap, HeatMapKind};
use super::number_format::{number, thousands};
use super::palette::Rgb;
use longhaul_core::sanitize::short;

/// The terminal's colour support.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColourSupport {
    /// No colours; digits represent shades.
    None,
    /// The 256 colours of xterm.
    Ansi256,
    /// 24-bit colours.
    TrueColour,
}

/// Maximum length of a row's node name.
const MAX_NAME_CHARS: usize = 18;
/// Maximum number of cells per side, regardless of terminal width.
const MAX_CELLS: usize = 160;
/// Minimum terminal width; narrower terminals are treated as this wide.
const MIN_COLUMNS: usize = 24;
/// The colour of the diagonal.
const DIAGONAL: Rgb = Rgb(110, 110, 110);
const MISSING: Rgb = Rgb(194, 24, 91);

/// Format of the cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CellFormat {
    /// Numbers of the given width, with column names above.
    Numbers(usize),
    /// Two characters per cell: a colour, or a sign and a digit.
    Pairs,
    /// Half-block characters: two rows share a line, the upper one in the foreground colour.
    Halves,
}

/// Renders `map` with a title and legend, in lines of at most `columns` characters (minimum 24).
///
/// Cells show numbers if they fit. Otherwise they show a colour or, on a monochrome terminal, the
/// value scaled to a digit from 0 to 9 (signed for errors). A matrix that still does not fit is
/// averaged in blocks, as noted in the legend.
pub fn heat_map(map: &HeatMap, columns: usize, colour: ColourSupport) -> String {
    let columns = columns.max(MIN_COLUMNS);
    // Names take at most a quarter of the line.
    let name_width = longest_name(map).clamp(4, MAX_NAME_CHARS.min(columns / 4));
    let available = columns - name_width - 1;
    let n = map.names.len();
    let (cells, per_line) = choose_format(map, available, colour);
    let block = n.div_ceil(per_line.min(MAX_CELLS).min(n));
    let count = n.div_ceil(block);
    let scale = map.scale();
    let mut lines = vec![map.title.clone()];
    if !map.subtitle.is_empty() {
        lines.push(map.subtitle.clone());
    }
    lines.push(String::new());
    if let CellFormat::Numbers(width) = cells {
        lines.push(header(map, name_width, width));
    } else {
        lines.push(format!("{:>name_width$} to →", "from"));
    }
    let painter = CellPainter {
        map,
        scale,
        colour,
        block,
        count,
    };
    let step = if cells == CellFormat::Halves { 2 } else { 1 };
    for row in (0..count).step_by(step) {
        let body = match cells {
            CellFormat::Numbers(width) => painter.texts(row, width, map.printer()),
            CellFormat::Pairs => painter.pairs(row),
            CellFormat::Halves => painter.halves(row),
        };
        let name = short(map.names[row * block].as_str(), name_width);
        lines.push(format!("{name:>name_width$} {body}"));
    }
    lines.push(String::new());
    lines.extend(legend(map, &painter, cells));
    let trimmed: Vec<_> = lines.iter().map(|line| line.trim_end()).collect();
    trimmed.join("\n") + "\n"
}

/// Returns the length of the longest node name, in characters.
fn longest_name(map: &HeatMap) -> usize {
    let names = map.names.iter().map(|name| name.as_str().chars().count());
    names.max().unwrap_or(0)
}

/// Chooses the cell format and the number of cells per line for `available` characters.
fn choose_format(map: &HeatMap, available: usize, colour: ColourSupport) -> (CellFormat, usize) {
    let n = map.names.len();
    let min_width = if n * 4 <= available {
        (map.widest() + 1).max(4)
    } else {
        available
    };
    match (n, colour) {
        (n, _) if n * min_width <= available => {
            let width = (available / n).min(longest_name(map) + 1);
            (CellFormat::Numbers(width.max(min_width)), n)
        }
        (n, _) if n * 2 <= available => (CellFormat::Pairs, n),
        (_, ColourSupport::None) => (CellFormat::Pairs, available / 2),
        _ => (CellFormat::Halves, available),
    }
}

fn header(map: &HeatMap, name_width: usize, width: usize) -> String {
    let names = map
        .names
        .iter()
        .map(|name| short(name.as_str(), width - 1))
        .map(|name| format!("{name:>width$}"));
    let corner = if name_width < 7 { "from" } else { "from\\to" };
    format!("{corner:name_width$} {}", names.collect::<String>())
}

/// Draws the cells of a row.
struct CellPainter<'a> {
    map: &'a HeatMap,
    scale: ColourScale,
    colour: ColourSupport,
    block: usize,
    count: usize,
}

impl CellPainter<'_> {
    fn row(&self, row: usize) -> impl Iterator<Item = Cell> + '_ {
        (0..self.count).map(move |column| self.map.cell(row, column, self.block))
    }

    fn texts(&self, row: usize, width: usize, print: impl Fn(f64) -> String) -> String {
        self.line(self.row(row).map(|cell| {
            let text = match cell {
                Cell::Diagonal => "·".to_owned(),
                Cell::Missing => "?".to_owned(),
                Cell::Value(value) => print(value),
            };
            (self.background(cell), format!("{text:>width$}"))
        }))
    }

    fn pairs(&self, row: usize) -> String {
        if self.colour == ColourSupport::None {
            return self.row(row).map(|cell| self.grade(cell)).collect();
        }
        self.texts(row, 2, |_| String::new())
    }

    fn halves(&self, row: usize) -> String {
        let cells = self.row(row).enumerate().map(|(column, cell)| {
            let upper = self
                .background(cell)
                .map_or_default(|colour| self.code(38, colour));
            let below = (row + 1 < self.count).then(|| self.map.cell(row + 1, column, self.block));
            let lower = below
                .and_then(|cell| self.background(cell))
                .map(|colour| self.code(48, colour));
            format!("{upper}{}▀", lower.unwrap_or("\x1b[49m".to_owned()))
        });
        format!("{}\x1b[0m", cells.collect::<String>())
    }

    /// Joins cells into a line, emitting colour codes only where the background changes.
    fn line(&self, cells: impl Iterator<Item = (Option<Rgb>, String)>) -> String {
        if self.colour == ColourSupport::None {
            return cells.map(|(_, text)| text).collect();
        }
        let mut line = String::new();
        let mut last = None;
        for (background, text) in cells {
            if let Some(colour) = background.filter(|colour| last != Some(*colour)) {
                line += &self.code(48, colour);
                line += &self.code(38, colour.text_colour());
            }
            line += &text;
            last = background;
        }
        line + "\x1b[0m"
    }

    fn background(&self, cell: Cell) -> Option<Rgb> {
        match (self.colour, cell) {
            (ColourSupport::None, _) => None,
            (_, Cell::Diagonal) => Some(DIAGONAL),
            (_, Cell::Missing) => Some(MISSING),
            (_, Cell::Value(value)) => Some(self.scale.colour(value)),
        }
    }

    /// Returns the escape code for a colour. `layer` is 38 for the foreground and 48 for the
    /// background.
    fn code(&self, layer: u8, Rgb(red, green, blue): Rgb) -> String {
        match self.colour {
            ColourSupport::None => String::new(),
            ColourSupport::Ansi256 => {
                format!("\x1b[{layer};5;{}m", nearest_256(Rgb(red, green, blue)))
            }
            ColourSupport::TrueColour => format!("\x1b[{layer};2;{red};{green};{blue}m"),
        }
    }

    /// Renders a cell for a monochrome terminal as a digit from 0 to 9: its position in the value
    /// range or, for errors, its signed distance from zero.
    fn grade(&self, cell: Cell) -> String {
        let value = match cell {
            Cell::Diagonal => return " ·".to_owned(),
            Cell::Missing => return " ?".to_owned(),
            Cell::Value(value) => value,
        };
        match self.map.kind {
            HeatMapKind::Sequential => format!(" {}", decile(self.scale.share(value))),
            HeatMapKind::Diverging => {
                let from_zero = (self.scale.share(value) - 0.5) * 2.0;
                let digit = decile(from_zero.abs());
                let sign = if digit == 0.0 {
                    " "
                } else if from_zero < 0.0 {
                    "-"
                } else {
                    "+"
                };
                format!("{sign}{digit}")
            }
        }
    }
}

/// Maps a fraction from 0 to 1 to a digit from 0 to 9.
fn decile(share: f64) -> f64 {
    (share * 10.0).floor().clamp(0.0, 9.0)
}

/// Returns the legend lines: the colour or digit scale, the symbols for special cells, and a note
/// if cells are averaged.
fn legend(map: &HeatMap, painter: &CellPainter, cells: CellFormat) -> Vec<String> {
    let ColourScale { low, high, .. } = painter.scale;
    let unit = &map.unit;
    let signed = map.kind == HeatMapKind::Diverging;
    let decimals = match high.abs().max(low.abs()) {
        99.95.. => 0,
        9.995.. => 1,
        _ => 2,
    };
    let first = number(low, decimals, signed);
    let last = number(high, decimals, signed);
    let scale = match (painter.colour, cells) {
        (ColourSupport::None, CellFormat::Numbers(_)) => format!("values in {unit}"),
        (ColourSupport::None, _) => {
            let (width, meaning) = if signed {
                (high, "signed tenths of the largest magnitude")
            } else {
                (high - low, "tenths of the range")
            };
            let tenth = number(width / 10.0, decimals.max(1), false);
            format!("digits: {meaning}, {tenth} {unit} each; {first} to {last} {unit}")
        }
        _ => {
            let colours = (0..20).map(|step| painter.scale.at(f64::from(step) / 19.0));
            let bar = painter.line(colours.map(|colour| (Some(colour), " ".to_owned())));
            format!("{first} {bar} {last} {unit}")
        }
    };
    let (diagonal, missing) = match cells {
        CellFormat::Halves => ("grey:", "red:"),
        _ => ("·", "?"),
    };
    let mut marks = Vec::new();
    if map.shows_diagonal(painter.block) {
        marks.push(format!("{diagonal} same node"));
    }
    if map.missing() > 0 {
        let count = thousands(map.missing());
        marks.push(format!("{missing} not measured ({count})"));
    }
    if painter.block > 1 {
        let block = painter.block;
        let n = thousands(map.names.len());
        marks.push(format!(
            "{n} nodes: each cell is the mean of {block}×{block} paths"
        ));
    }
    vec![scale, marks.join(", ")]
}

/// Returns the index of the nearest of xterm's 216 cube colours and 24 greys.
pub fn nearest_256(Rgb(red, green, blue): Rgb) -> u8 {
    const LEVELS: [u8; 6] = [0, 95, 135, 175, 215, 255];
    let channels = [red, green, blue];
    let nearest = channels.map(|channel| {
        (0u8..)
            .zip(LEVELS)
            .min_by_key(|(_, level)| level.abs_diff(channel))
            .unwrap_or((0, 0))
    });
    let mean = (u16::from(red) + u16::from(green) + u16::from(blue)) / 3;
    let grey = u8::try_from((mean.saturating_sub(3) / 10).min(23)).unwrap_or(23);
    if squared_distance([8 + 10 * grey; 3], channels)
        < squared_distance(nearest.map(|(_, level)| level), channels)
    {
        return 232 + grey;
    }
    let [red, green, blue] = nearest.map(|(step, _)| step);
    16 + 36 * red + 6 * green + blue
}

fn squared_distance(a: [u8; 3], b: [u8; 3]) -> u32 {
    a.iter()
        .zip(b)
        .map(|(a, b)| u32::from(a.abs_diff(b)).pow(2))
        .sum()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::{numbered, three_nodes};
    use proptest::prelude::*;

    /// Strips escape codes from `text`.
    fn plain(text: &str) -> String {
        let mut parts = text.split('\x1b');
        let first = parts.next().unwrap().to_owned();
        first
            + &parts
                .map(|part| part.split_once('m').unwrap().1)
                .collect::<String>()
    }

    fn line_map(n: usize, kind: HeatMapKind) -> HeatMap {
        let values = (0..n * n)
            .map(|index| Some((index / n) as f64 - (index % n) as f64))
            .collect();
        HeatMap::new(("Title", "source"), &numbered(n), values, "ms", kind).unwrap()
    }

    #[test]
    fn small_matrix_shows_numbers() {
        let (names, _, comparison) = three_nodes();
        let map = HeatMap::from_measured(
            "Measured one-way delay",
            "median of 2 probes",
            &names,
            &comparison,
        );
        insta::assert_snapshot!(heat_map(&map, 80, ColourSupport::None), @r#"
        Measured one-way delay
        median of 2 probes

        from\to          Paris       Oslo Rome, "IT"
             Paris           ·       10.0       20.0
              Oslo        12.0          ·        5.0
        Rome, "IT"        23.5          ?          ·

        values in ms
        · same node, ? not measured (1)
        "#);
        let coloured = heat_map(&map, 80, ColourSupport::TrueColour);
        assert_eq!(plain(&coloured).lines().count(), 10);
    }

    #[test]
    fn monochrome_uses_digits() {
        insta::assert_snapshot!(heat_map(&line_map(9, HeatMapKind::Diverging), 30, ColourSupport::None), @r#"
        Title
        source

        from to →
          n1  ·-1-2-3-5-6-7-8-9
          n2 +1 ·-1-2-3-5-6-7-8
          n3 +2+1 ·-1-2-3-5-6-7
          n4 +3+2+1 ·-1-2-3-5-6
          n5 +5+3+2+1 ·-1-2-3-5
          n6 +6+5+3+2+1 ·-1-2-3
          n7 +7+6+5+3+2+1 ·-1-2
          n8 +8+7+6+5+3+2+1 ·-1
          n9 +9+8+7+6+5+3+2+1 ·

        digits: signed tenths of the largest magnitude, 0.80 ms each; −8.00 to +8.00 ms
        · same node
        "#);
    }

    #[test]
    fn large_matrix_is_averaged() {
        insta::assert_snapshot!(heat_map(&line_map(100, HeatMapKind::Diverging), 30, ColourSupport::None), @r#"
        Title
        source

        from to →
          n1  0 0-1-2-3-4-5-6-7-8-9-9
         n10  0 0 0-1-2-3-4-5-6-7-8-8
         n19 +1 0 0 0-1-2-3-4-5-6-7-7
         n28 +2+1 0 0 0-1-2-3-4-5-6-6
         n37 +3+2+1 0 0 0-1-2-3-4-5-5
         n46 +4+3+2+1 0 0 0-1-2-3-4-5
         n55 +5+4+3+2+1 0 0 0-1-2-3-4
         n64 +6+5+4+3+2+1 0 0 0-1-2-3
         n73 +7+6+5+4+3+2+1 0 0 0-1-2
         n82 +8+7+6+5+4+3+2+1 0 0 0-1
         n91 +9+8+7+6+5+4+3+2+1 0 0 0
        n100 +9+8+7+6+5+5+4+3+2+1 0 ·

        digits: signed tenths of the largest magnitude, 9.9 ms each; −99.0 to +99.0 ms
        · same node, 100 nodes: each cell is the mean of 9×9 paths
        "#);
    }

    #[test]
    fn finds_nearest_xterm_colour() {
        let greys = [0, 8, 128, 255].map(|level| nearest_256(Rgb(level, level, level)));
        assert_eq!(greys, [16, 232, 244, 231]);
        assert_eq!(nearest_256(Rgb(255, 0, 0)), 196);
        assert_eq!(nearest_256(Rgb(95, 135, 175)), 67);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn rows_fit_terminal_width(n in 2usize..150, columns in 24usize..200, which in 0usize..3) {
            let colour = [ColourSupport::None, ColourSupport::Ansi256, ColourSupport::TrueColour][which];
            let text = heat_map(&line_map(n, HeatMapKind::Sequential), columns, colour);
            let plain = plain(&text);
            // Title, source, blank; then header and rows until the blank before the legend.
            for line in plain.lines().skip(3).take_while(|line| !line.is_empty()) {
                prop_assert!(line.chars().count() <= columns, "{line:?}");
            }
        }
    }
}
