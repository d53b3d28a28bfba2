//! Category labels below a plot, with optional notes. Labels are rotated if they do not fit
//! horizontally, and are never cut.

use std::f64::consts::FRAC_1_SQRT_2;

use super::heading::MARGIN;
use super::svg::{AXIS, AXIS_SIZE, GREY, INK, SvgWriter, TICK, TICK_SIZE, TextStyle};
use super::text_layout::{width, words_fit, wrap, wrap_whole};

/// Maximum length of a line of text in a slanted label.
const MAX_SLANTED_WIDTH: f64 = 150.0;
/// Maximum number of lines in a horizontal label.
const MAX_LINES: usize = 3;
/// Line spacing.
const LINE: f64 = TICK_SIZE * 1.25;
const NOTE_SIZE: f64 = TICK_SIZE - 1.0;
/// Number of categories up to which all are named, in a smaller font if necessary. A figure has at
/// most this many strategies.
const MAX_NAMED: usize = 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Orientation {
    Horizontal,
    Slanted,
    Vertical,
}

pub(super) struct CategoryLabels {
    labels: Vec<Label>,
    /// The left and right edges of the plot.
    ends: (f64, f64),
    pub(super) slot: f64,
    orientation: Orientation,
    /// The font size of rotated labels.
    size: f64,
    /// The height of the labels, excluding the axis title.
    height: f64,
}

/// A category's name and note, wrapped into lines. In a rotated label, the note is part of `name`.
struct Label {
    name: Vec<String>,
    note: Vec<String>,
}

impl Label {
    /// Lays out a horizontal label, if it fits in the width `slot`.
    fn horizontal(name: &str, note: &str, slot: f64) -> Option<Self> {
        let available = slot - 6.0;
        let label = Self {
            name: wrap(name, TICK_SIZE, available),
            note: wrap(note, NOTE_SIZE, available),
        };
        let fits = words_fit(name, TICK_SIZE, available)
            && words_fit(note, NOTE_SIZE, available)
            && label.name.len() <= MAX_LINES;
        fits.then_some(label)
    }

    /// Lays out a slanted label that ends at `middle`, if it fits in `slot` and on the page.
    fn slanted(name: &str, note: &str, slot: f64, middle: f64) -> Option<Self> {
        let available = MAX_SLANTED_WIDTH.min((middle - LINE) / FRAC_1_SQRT_2);
        let mut lines = wrap(name, TICK_SIZE, available);
        lines.extend(wrap(note, TICK_SIZE, available));
        let fits = words_fit(name, TICK_SIZE, available)
            && words_fit(note, TICK_SIZE, available)
            && lines.len() as f64 * LINE <= slot * FRAC_1_SQRT_2;
        fits.then_some(Self {
            name: lines,
            note: Vec::new(),
        })
    }

    /// Lays out a vertical label. It takes one long line if several do not fit in `slot`.
    fn vertical(name: &str, note: &str, slot: f64) -> Self {
        let text = if note.is_empty() {
            name.to_owned()
        } else {
            format!("{name}: {note}")
        };
        let mut lines = wrap_whole(&text, TICK_SIZE, MAX_SLANTED_WIDTH);
        if lines.len() as f64 * LINE > slot {
            lines = vec![text];
        }
        Self {
            name: lines,
            note: Vec::new(),
        }
    }

    fn height(&self, orientation: Orientation, size: f64) -> f64 {
        let lines = (self.name.len() + self.note.len()).max(1) as f64;
        let widths = self.name.iter().map(|line| width(line, size));
        let longest = widths.fold(0.0, f64::max);
        match orientation {
            Orientation::Horizontal => TICK_SIZE + LINE * (lines - 1.0),
            Orientation::Slanted => (longest + LINE * lines) * FRAC_1_SQRT_2,
            Orientation::Vertical => longest,
        }
    }
}

impl CategoryLabels {
    /// Lays out the category names and notes in slots of equal width between the plot's edges.
    pub(super) fn new<'a>(
        names: impl Iterator<Item = (&'a str, &'a str)>,
        ends: (f64, f64),
    ) -> Self {
        let names: Vec<(&str, &str)> = names.collect();
        let slot = (ends.1 - ends.0) / names.len().max(1) as f64;
        let horizontal: Option<Vec<Label>> = names
            .iter()
            .map(|(name, note)| Label::horizontal(name, note, slot))
            .collect();
        let slanted: Option<Vec<Label>> = (0..)
            .map(|index| ends.0 + slot * (f64::from(index) + 0.5))
            .zip(&names)
            .map(|(middle, (name, note))| Label::slanted(name, note, slot, middle))
            .collect();
        let (orientation, labels) = match (horizontal, slanted) {
            (Some(labels), _) => (Orientation::Horizontal, labels),
            (None, Some(labels)) => (Orientation::Slanted, labels),
            (None, None) => {
                let labels = names
                    .iter()
                    .map(|(name, note)| Label::vertical(name, note, slot));
                (Orientation::Vertical, labels.collect())
            }
        };

        let size = if labels.len() <= MAX_NAMED {
            TICK_SIZE.min(slot)
        } else {
            TICK_SIZE
        };
        let heights = labels.iter().map(|label| label.height(orientation, size));
        Self {
            height: heights.fold(TICK_SIZE, f64::max),
            labels,
            ends,
            slot,
            orientation,
            size,
        }
    }

    /// Returns the x coordinate of the centre of category `index`.
    pub(super) fn middle(&self, index: usize) -> f64 {
        self.ends.0 + self.slot * (index as f64 + 0.5)
    }

    /// Returns the space needed below the plot, including any title and the margin.
    pub(super) fn height(&self, title: &str) -> f64 {
        let title = if title.is_empty() {
            0.0
        } else {
            AXIS_SIZE + 8.0
        };
        8.0 + self.height + title + MARGIN
    }

    /// Returns the step between the labels that are drawn. It is above 1 if they would overlap.
    fn stride(&self) -> usize {
        (1..self.labels.len())
            .find(|stride| self.slot * *stride as f64 >= self.size)
            .unwrap_or(1)
    }

    /// Draws the names below a plot, and the title below them.
    pub(super) fn draw(&self, svg: &mut SvgWriter, bottom: f64, title: &str) {
        for (index, label) in self.labels.iter().enumerate().step_by(self.stride()) {
            let at = (self.middle(index), bottom + 8.0);
            match self.orientation {
                Orientation::Horizontal => draw_horizontal(svg, label, at),
                Orientation::Slanted => draw_slanted(svg, &label.name, at),
                Orientation::Vertical => draw_vertical(svg, &label.name, self.size, at),
            }
        }
        let below = bottom + 8.0 + self.height + 6.0 + AXIS_SIZE * 0.8;
        let middle = f64::midpoint(self.ends.0, self.ends.1);
        if !title.is_empty() {
            svg.text((middle, below), AXIS.middle(), title);
        }
    }
}

fn draw_horizontal(svg: &mut SvgWriter, label: &Label, (x, top): (f64, f64)) {
    let name = label.name.iter().map(|line| (line, TICK_SIZE, INK));
    let note = label.note.iter().map(|line| (line, NOTE_SIZE, GREY));
    let mut y = top + TICK_SIZE * 0.8;
    for (line, size, colour) in name.chain(note) {
        svg.text((x, y), TextStyle::new(size, colour).middle(), line);
        y += LINE;
    }
}

/// Draws slanted lines that end below the centre of their slot, each offset to the right of the
/// previous one.
fn draw_slanted(svg: &mut SvgWriter, lines: &[String], (x, top): (f64, f64)) {
    let step = LINE * FRAC_1_SQRT_2;
    let mut x = x + TICK_SIZE * 0.3 - step * (lines.len().saturating_sub(1)) as f64 / 2.0;
    let mut y = top + TICK_SIZE * 0.4;
    for line in lines {
        svg.text((x, y), TICK.end().rotated(-45.0), line);
        x += step;
        y += step;
    }
}

/// Draws vertical lines side by side, centred on their slot.
fn draw_vertical(svg: &mut SvgWriter, lines: &[String], size: f64, (x, top): (f64, f64)) {
    let mut x = x + size * 0.3 - LINE * lines.len().saturating_sub(1) as f64 / 2.0;
    for line in lines {
        svg.text(
            (x, top),
            TextStyle::new(size, INK).end().rotated(-90.0),
            line,
        );
        x += LINE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_wrap_or_rotate() {
        let names = [
            ("least outstanding", "237 of 600"),
            ("QEdgeProxy", "0 of 600"),
        ];
        let long = [("a strategy with a long name", "237 of 600")];
        for (names, slot, orientation, expected) in [
            (
                &names[..],
                90.0,
                Orientation::Horizontal,
                "least|outstanding|237 of 600",
            ),
            (
                &names,
                50.0,
                Orientation::Slanted,
                "least outstanding|237 of 600",
            ),
            (
                &long,
                20.0,
                Orientation::Vertical,
                "a strategy with a long name: 237 of 600",
            ),
        ] {
            let ends = (80.0, 80.0 + slot * names.len() as f64);
            let names = CategoryLabels::new(names.iter().copied(), ends);
            let first = [&names.labels[0].name[..], &names.labels[0].note].concat();
            assert_eq!(
                (names.orientation, first.join("|").as_str()),
                (orientation, expected)
            );
        }
    }
}
