//! Category labels below a plot, with optional notes. Labels are rotated if they do not fit
//! horizontally.

use std::f64::consts::FRAC_1_SQRT_2;

use super::heading::MARGIN;
use super::svg::{AXIS, AXIS_SIZE, GREY, INK, SvgWriter, TICK, TICK_SIZE, TextStyle};
use super::text_layout::{cut, width, words_fit, wrap};

/// Maximum length of a line of text in a rotated label.
const MAX_ROTATED_WIDTH: f64 = 150.0;
/// Maximum number of lines in a horizontal label.
const MAX_LINES: usize = 3;
/// Line spacing.
const LINE: f64 = TICK_SIZE * 1.25;
const NOTE_SIZE: f64 = TICK_SIZE - 1.0;

pub(super) struct CategoryLabels {
    labels: Vec<Label>,
    /// The left and right edges of the plot.
    ends: (f64, f64),
    pub(super) slot: f64,
    rotated: bool,
    /// The height of the labels, excluding the axis title.
    height: f64,
}

/// A category's name and note, wrapped into lines. In a rotated label, the note is part of `name`.
struct Label {
    name: Vec<String>,
    note: Vec<String>,
}

impl Label {
    /// Lays out a rotated label. If its wrapped lines do not fit in the width `slot`, uses a single
    /// line, in which the name is truncated rather than the note.
    fn rotated(name: &str, note: &str, slot: f64) -> Self {
        let mut lines = wrap(name, TICK_SIZE, MAX_ROTATED_WIDTH);
        lines.extend((!note.is_empty()).then(|| cut(note, TICK_SIZE, MAX_ROTATED_WIDTH)));
        if lines.len() as f64 * LINE > slot * FRAC_1_SQRT_2 {
            let end = if note.is_empty() {
                String::new()
            } else {
                format!(": {note}")
            };
            let available =
                (MAX_ROTATED_WIDTH - width(&end, TICK_SIZE)).max(MAX_ROTATED_WIDTH / 3.0);
            lines = vec![cut(name, TICK_SIZE, available) + &end];
        }
        Self {
            name: lines,
            note: Vec::new(),
        }
    }

    fn height(&self, rotated: bool) -> f64 {
        let lines = (self.name.len() + self.note.len()).max(1) as f64;
        if !rotated {
            return TICK_SIZE + LINE * (lines - 1.0);
        }
        let widths = self.name.iter().map(|line| width(line, TICK_SIZE));
        (widths.fold(0.0, f64::max) + LINE * lines) * FRAC_1_SQRT_2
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
        let available = slot - 6.0;
        let rotated = !names.iter().all(|(name, note)| {
            words_fit(name, TICK_SIZE, available)
                && words_fit(note, NOTE_SIZE, available)
                && wrap(name, TICK_SIZE, available).len() <= MAX_LINES
        });
        let labels: Vec<Label> = names
            .iter()
            .map(|(name, note)| {
                if rotated {
                    return Label::rotated(name, note, slot);
                }
                Label {
                    name: wrap(name, TICK_SIZE, available),
                    note: wrap(note, NOTE_SIZE, available),
                }
            })
            .collect();
        let heights = labels.iter().map(|label| label.height(rotated));
        Self {
            height: heights.fold(TICK_SIZE, f64::max),
            labels,
            ends,
            slot,
            rotated,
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
            .find(|stride| self.slot * *stride as f64 >= TICK_SIZE)
            .unwrap_or(1)
    }

    /// Draws the names below a plot, and the title below them.
    pub(super) fn draw(&self, svg: &mut SvgWriter, bottom: f64, title: &str) {
        for (index, label) in self.labels.iter().enumerate().step_by(self.stride()) {
            if self.rotated {
                draw_rotated(svg, &label.name, (self.middle(index), bottom + 7.0));
            } else {
                draw_horizontal(svg, label, (self.middle(index), bottom + 8.0));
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

/// Draws rotated lines that end below the centre of their slot, each offset to the right of the
/// previous one.
fn draw_rotated(svg: &mut SvgWriter, lines: &[String], (x, top): (f64, f64)) {
    let step = LINE * FRAC_1_SQRT_2;
    let mut x = x + TICK_SIZE * 0.3 - step * (lines.len().saturating_sub(1)) as f64 / 2.0;
    let mut y = top + TICK_SIZE * 0.5;
    for line in lines {
        svg.text((x, y), TICK.end().rotated(-45.0), line);
        x += step;
        y += step;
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
        for (names, slot, rotated, expected) in [
            (&names[..], 90.0, false, "least|outstanding|237 of 600"),
            (&names, 50.0, true, "least outstanding|237 of 600"),
            (&long, 20.0, true, "a strategy wi…: 237 of 600"),
        ] {
            let names =
                CategoryLabels::new(names.iter().copied(), (0.0, slot * names.len() as f64));
            let first = [&names.labels[0].name[..], &names.labels[0].note].concat();
            assert_eq!(
                (names.rotated, first.join("|").as_str()),
                (rotated, expected)
            );
        }
    }
}
