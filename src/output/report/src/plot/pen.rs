//! [`Pen`]: the colour, dash pattern and marker of a line.

use super::svg::{Point, SvgNumber, SvgWriter};
use crate::palette::{self, CATEGORY_COUNT, Rgb};

/// Number of dash patterns, each of which has its own marker.
const PATTERNS: usize = 5;

const DASHES: [&str; PATTERNS] = ["none", "8 3", "2.5 2.5", "9 3 2 3", "5 3"];

/// A circle, a square, a triangle, a diamond and a cross.
const MARKERS: [&str; PATTERNS] = [
    "m-3.6 0a3.6 3.6 0 1 0 7.2 0a3.6 3.6 0 1 0 -7.2 0z",
    "m-3.3 -3.3h6.6v6.6h-6.6z",
    "m0 -4.2l4.2 7.4h-8.4z",
    "m0 -4.6l4.6 4.6l-4.6 4.6l-4.6 -4.6z",
    "m-4.1 -2.7l1.4 -1.4l2.7 2.7l2.7 -2.7l1.4 1.4l-2.7 2.7l2.7 2.7l-1.4 1.4l-2.7 -2.7l-2.7 2.7l-1.4 -1.4l2.7 -2.7z",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pen {
    pub(super) colour: Rgb,
    pattern: usize,
}

impl Pen {
    /// Returns the pen of a category. By default, categories of the same colour differ in their
    /// pattern.
    pub(super) fn new(category: usize, pattern: Option<usize>) -> Self {
        Self {
            colour: palette::category(category),
            pattern: pattern.unwrap_or(category + category / CATEGORY_COUNT) % PATTERNS,
        }
    }

    /// Returns the attribute of the dash pattern, which tells lines apart in greyscale.
    pub(super) fn dash(self) -> String {
        format!("stroke-dasharray=\"{}\"", DASHES[self.pattern])
    }

    pub(super) fn draw_marker(self, svg: &mut SvgWriter, at: Point) {
        self.marker(svg, at, &format!("fill=\"{}\"", self.colour));
    }

    pub(super) fn draw_hollow_marker(self, svg: &mut SvgWriter, at: Point) {
        let colour = self.colour;
        let paint = format!("fill=\"#ffffff\" stroke=\"{colour}\" stroke-width=\"1.3\"");
        self.marker(svg, at, &paint);
    }

    fn marker(self, svg: &mut SvgWriter, (x, y): Point, paint: &str) {
        let x = SvgNumber(x);
        let y = SvgNumber(y);
        let marker = MARKERS[self.pattern];
        svg.raw(format_args!("<path d=\"M{x} {y}{marker}\" {paint}/>"));
    }
}
