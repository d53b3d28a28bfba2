//! Lays out a path matrix as tiles for a screen of any size: visible cells, their text and their
//! colours.

use super::number_format::number;
use super::palette::{Rgb, diverging, sequential};
use longhaul_core::sanitize::short;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_measure::{DelayComparison, PathResult, Verdict};

/// The quantity that the tiles show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TileQuantity {
    /// The measured median delay, one-way or round-trip depending on which the comparison uses.
    Delay,
    /// The error of the median delay, as a percentage of the tolerance plus the sampling error.
    Error,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tile {
    /// The text, padded to the cell width.
    pub text: String,
    /// The background colour; `None` on the diagonal and for unmeasured paths.
    pub background: Option<Rgb>,
    /// A text colour that is legible on the background.
    pub foreground: Option<Rgb>,
    /// True if any path in the tile is outside the tolerance.
    pub outside: bool,
}

/// The tiles that fit on the screen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TileGrid {
    /// The column names, padded to the cell width; empty if the cells are too narrow.
    pub header: Vec<String>,
    /// Each row's node name and tiles.
    pub rows: Vec<(String, Vec<Tile>)>,
    /// Number of paths per side of a cell; more than 1 if the whole matrix does not fit.
    pub block: usize,
    /// The first visible row and column, clamped to the matrix.
    pub corner: (NodeIndex, NodeIndex),
}

/// Maximum length of a node name.
const MAX_NAME_CHARS: usize = 10;
/// Width of a cell that shows no number.
const NARROW: usize = 2;

/// The available screen area and scroll position.
#[derive(Debug, Clone, Copy)]
pub struct Viewport {
    /// Line width in characters, including the names.
    pub columns: usize,
    pub lines: usize,
    /// The top row and leftmost column when scrolling through a view that shows numbers; `None` to
    /// fit the whole matrix on the screen.
    pub corner: Option<(NodeIndex, NodeIndex)>,
}

/// Returns the width of the row labels, including the trailing space.
pub fn name_width(names: &[NodeName]) -> usize {
    names
        .iter()
        .map(|name| name.as_str().chars().count())
        .max()
        .unwrap_or(0)
        .clamp(2, MAX_NAME_CHARS)
        + 1
}

/// Lays out the tiles that fit `viewport`. A tile of several paths shows their mean delay or their
/// largest error.
pub fn board(
    names: &[NodeName],
    comparison: &DelayComparison,
    quantity: TileQuantity,
    viewport: Viewport,
) -> TileGrid {
    let n = names.len();
    let scene = TileContext {
        n,
        comparison,
        quantity,
        max_delay: max_delay(comparison),
    };
    let available = viewport.columns.saturating_sub(name_width(names));
    let lines = viewport.lines.max(1);
    let numbers = scene.number_width();
    let (width, block, corner) = match viewport.corner {
        _ if n * numbers <= available && n <= lines => {
            let width = (available / n.max(1)).clamp(numbers, numbers.max(MAX_NAME_CHARS));
            (width, 1, (0, 0))
        }
        Some(corner) => (numbers, 1, corner),
        None => {
            let across = n.div_ceil((available / NARROW).max(1));
            (NARROW, across.max(n.div_ceil(lines)).max(1), (0, 0))
        }
    };
    let cells = n.div_ceil(block);
    let across = cells.min((available / width).max(1));
    let down = cells.min(lines);
    let corner = (
        corner.0.min(cells - down.min(cells)),
        corner.1.min(cells - across.min(cells)),
    );
    let shown = corner.1..corner.1 + across;
    let header = shown
        .clone()
        .filter(|_| width > NARROW)
        .map(|to| format!("{:>width$}", short(names[to].as_str(), width - 1)));
    let rows = (corner.0..corner.0 + down).map(|row| {
        let tiles = shown
            .clone()
            .map(|column| scene.tile((row, column), block, width));
        (
            short(names[row * block].as_str(), name_width(names) - 1),
            tiles.collect(),
        )
    });
    TileGrid {
        header: header.collect(),
        rows: rows.collect(),
        block,
        corner,
    }
}

/// Returns the colour scale from low to high, with the labels of both ends.
pub fn legend(comparison: &DelayComparison, quantity: TileQuantity) -> (String, Vec<Rgb>, String) {
    let steps = (0..12).map(|step| f64::from(step) / 11.0);
    match quantity {
        TileQuantity::Delay => (
            "0".to_owned(),
            steps.map(sequential).collect(),
            format!("{:.0} ms", max_delay(comparison)),
        ),
        TileQuantity::Error => (
            "−100".to_owned(),
            steps.map(diverging).collect(),
            "+100 % of allowed".to_owned(),
        ),
    }
}

/// Returns the longest median in milliseconds (at least 1), which is the dark end of the scale.
fn max_delay(comparison: &DelayComparison) -> f64 {
    comparison
        .paths
        .iter()
        .filter_map(|path| comparison.judged_ms(path).1)
        .fold(1.0, f64::max)
}

struct TileContext<'a> {
    n: usize,
    comparison: &'a DelayComparison,
    quantity: TileQuantity,
    max_delay: f64,
}

impl TileContext<'_> {
    fn path(&self, from: NodeIndex, to: NodeIndex) -> Option<&PathResult> {
        let index = from * (self.n - 1) + to - usize::from(to > from);
        self.comparison
            .paths
            .get(index)
            .filter(|path| (path.from, path.to) == (from, to))
    }

    fn value(&self, path: &PathResult) -> Option<f64> {
        match self.quantity {
            TileQuantity::Delay => self.comparison.judged_ms(path).1,
            TileQuantity::Error => self
                .comparison
                .share_of_allowed(path)
                .map(|share| share * 100.0),
        }
    }

    fn text(&self, value: f64) -> String {
        match self.quantity {
            TileQuantity::Delay => number(
                value.min(99_999.0),
                usize::from(self.max_delay < 9.95),
                false,
            ),
            // Clamp at ten times the tolerance; the list next to the board has the exact figures.
            TileQuantity::Error => number(value.clamp(-999.0, 999.0), 0, true),
        }
    }

    /// Returns the width of the widest number, plus a space.
    fn number_width(&self) -> usize {
        let values = self
            .comparison
            .paths
            .iter()
            .filter_map(|path| self.value(path));
        let (low, high) = values.fold((0.0f64, 0.0f64), |(low, high), value| {
            (low.min(value), high.max(value))
        });
        let [low, high] = [low, high].map(|value| self.text(value).chars().count());
        low.max(high).max(3) + 1
    }

    fn tile(&self, (row, column): (usize, usize), block: usize, width: usize) -> Tile {
        let [rows, columns] =
            [row, column].map(|start| start * block..((start + 1) * block).min(self.n));
        let paths: Vec<_> = rows
            .flat_map(|from| columns.clone().map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .filter_map(|(from, to)| self.path(from, to))
            .collect();
        let outside = paths.iter().any(|path| path.verdict == Verdict::Fail);
        let values: Vec<f64> = paths.iter().filter_map(|path| self.value(path)).collect();
        let value = match self.quantity {
            _ if values.is_empty() => None,
            TileQuantity::Delay => Some(values.iter().sum::<f64>() / values.len() as f64),
            TileQuantity::Error => values
                .into_iter()
                .max_by(|a, b| a.abs().total_cmp(&b.abs())),
        };
        let background = value.map(|value| match self.quantity {
            TileQuantity::Delay => sequential(value / self.max_delay),
            TileQuantity::Error => diverging(0.5 + value / 200.0),
        });
        let text = match (paths.len(), value) {
            (0, _) => "·".to_owned(),
            _ if paths.iter().all(|path| path.is_cut()) => {
                if width > NARROW { "cut" } else { "x" }.to_owned()
            }
            (_, None) => "?".to_owned(),
            (_, Some(value)) if width > NARROW => self.text(value),
            _ if outside => "!".to_owned(),
            (_, Some(value)) => self.grade(value),
        };
        Tile {
            text: format!("{text:>width$}"),
            background,
            foreground: background.map(Rgb::text_colour),
            outside,
        }
    }

    /// Scales `value` to a digit from 0 to 9, for narrow cells on terminals without colour.
    fn grade(&self, value: f64) -> String {
        let share = if self.quantity == TileQuantity::Delay {
            value / self.max_delay
        } else {
            value.abs() / 100.0
        };
        number((share * 10.0).floor().clamp(0.0, 9.0), 0, false)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::{comparison, matrix, numbered, sample, three_nodes};
    use proptest::prelude::*;

    fn text(grid: &TileGrid) -> String {
        let mut lines = vec![grid.header.concat()];
        lines.extend(grid.rows.iter().map(|(name, tiles)| {
            let tiles: String = tiles.iter().map(|tile| tile.text.as_str()).collect();
            format!("{name}|{tiles}")
        }));
        lines.join("\n")
    }

    fn off_diagonal(n: usize, index: usize, delay: u64) -> u64 {
        if index / n == index % n { 0 } else { delay }
    }

    /// Builds a comparison in which each path's delay is `from + to` ms and every error is zero.
    fn sums(n: usize) -> (Vec<NodeName>, DelayComparison) {
        let names = numbered(n);
        let delays: Vec<u64> = (0..n * n)
            .map(|index| off_diagonal(n, index, (index / n + index % n) as u64))
            .collect();
        let paths = (0..n * n)
            .map(|index| (index / n, index % n))
            .filter(|(from, to)| from != to);
        let samples: Vec<_> = paths
            .map(|(a, b)| sample((a, b), 0, Some(1_000 * (a + b) as u64), None))
            .collect();
        let comparison = comparison(&matrix(&names, &delays), &samples);
        (names, comparison)
    }

    #[test]
    fn wide_cells_show_numbers() {
        let (names, _, comparison) = three_nodes();
        let viewport = Viewport {
            columns: 40,
            lines: 10,
            corner: None,
        };
        insta::assert_snapshot!(text(&board(&names, &comparison, TileQuantity::Delay, viewport)), @r#"
            Paris     Oslo Rome, "…
        Paris|        ·       10       20
        Oslo|       12        ·        5
        Rome, "IT"|       24        ?        ·
        "#);
        insta::assert_snapshot!(text(&board(&names, &comparison, TileQuantity::Error, viewport)), @r#"
            Paris     Oslo Rome, "…
        Paris|        ·       +4       +3
        Oslo|       −1        ·       +4
        Rome, "IT"|     +350        ?        ·
        "#);
    }

    #[test]
    fn large_matrix_is_shown_in_merged_tiles_or_scrolled() {
        let (names, comparison) = sums(40);
        let whole = board(
            &names,
            &comparison,
            TileQuantity::Delay,
            Viewport {
                columns: 30,
                lines: 10,
                corner: None,
            },
        );
        assert_eq!(
            (whole.block, whole.rows.len(), whole.rows[0].1.len()),
            (4, 10, 10)
        );
        let part = Viewport {
            columns: 30,
            lines: 10,
            corner: Some((35, 2)),
        };
        let part = board(&names, &comparison, TileQuantity::Delay, part);
        assert_eq!((part.block, part.corner), (1, (30, 2)));
        assert_eq!(part.rows[0].1[0].text.trim(), "32");
    }

    #[test]
    fn tile_covering_several_paths_shows_largest_error() {
        let names = numbered(40);
        let mut samples: Vec<_> = Vec::new();
        for from in 0..40 {
            for to in (0..40).filter(|to| *to != from) {
                samples.push(sample(
                    (from, to),
                    0,
                    Some(if (from, to) == (0, 5) { 13_000 } else { 10_000 }),
                    None,
                ));
            }
        }
        let delays: Vec<u64> = (0..1600).map(|index| off_diagonal(40, index, 10)).collect();
        let comparison = comparison(&matrix(&names, &delays), &samples);
        let grid = board(
            &names,
            &comparison,
            TileQuantity::Error,
            Viewport {
                columns: 30,
                lines: 10,
                corner: None,
            },
        );
        let tiles = grid.rows.iter().flat_map(|(_, tiles)| tiles);
        assert_eq!(tiles.filter(|tile| tile.outside).count(), 1);
        assert_eq!(grid.rows[0].1[1].text, " !");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn tiles_fit_the_available_screen_area(
            n in 2usize..60, columns in 20usize..200, lines in 1usize..60, corner in prop::option::of((0usize..90, 0usize..90))
        ) {
            let (names, comparison) = sums(n);
            for quantity in [TileQuantity::Delay, TileQuantity::Error] {
                let board = board(&names, &comparison, quantity, Viewport { columns, lines, corner });
                prop_assert!(!board.rows.is_empty() && board.rows.len() <= lines);
                for (name, tiles) in &board.rows {
                    let width: usize = tiles.iter().map(|tile| tile.text.chars().count()).sum();
                    prop_assert!(name.chars().count() < name_width(&names) && name_width(&names) + width <= columns);
                }
            }
        }
    }
}
