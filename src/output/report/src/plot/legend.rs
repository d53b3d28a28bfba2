//! Legends that wrap into rows below the heading, and colour scales.

use super::axes::Axis;
use super::pen::Pen;
use super::svg::{GREY, INK, Point, SvgNumber, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{width, wrap, wrap_whole};
use crate::palette::{category, sequential};

/// The height of a row.
const ROW: f64 = 18.0;
/// Width of a legend symbol, including the space before its name.
const KEY: f64 = 34.0;
const GAP: f64 = 20.0;
/// Width and height of a colour scale.
const SCALE: Point = (240.0, 12.0);
/// Height of a colour scale including its labels.
pub(super) const SCALE_HEIGHT: f64 = SCALE.1 + 14.0 + TICK_SIZE;

/// The symbol that is drawn next to a name in a legend.
#[derive(Debug, Clone)]
pub(super) enum LegendSymbol {
    /// A line, and whether it has a marker.
    Line(Pen, bool),
    /// An area with this fill.
    Area(String),
    /// The hollow marker of an invalid mean.
    Invalid,
    /// A threshold line.
    Bound,
    /// The cross that marks a lost probe.
    Lost,
}

/// Legend symbols and their names, arranged in rows.
pub(super) struct Legend {
    /// An entry without a symbol continues the name in the row above.
    rows: Vec<Vec<(Option<LegendSymbol>, String)>>,
}

impl Legend {
    /// Wraps entries into rows of at most `max_width`. A longer name takes several rows, as names
    /// often differ only at their ends.
    pub(super) fn new(
        entries: impl IntoIterator<Item = (LegendSymbol, String)>,
        max_width: f64,
    ) -> Self {
        let mut rows: Vec<Vec<_>> = Vec::new();
        let mut used = f64::INFINITY;
        for (key, name) in entries {
            if KEY + width(&name, TICK_SIZE) > max_width {
                let mut key = Some(key);
                for line in wrap_whole(&name, TICK_SIZE, max_width - KEY) {
                    rows.push(vec![(key.take(), line)]);
                }
                used = f64::INFINITY;
                continue;
            }

            let entry_width = KEY + width(&name, TICK_SIZE) + GAP;
            if used + entry_width - GAP > max_width {
                rows.push(Vec::new());
                used = 0.0;
            }
            used += entry_width;
            if let Some(row) = rows.last_mut() {
                row.push((Some(key), name));
            }
        }
        Self { rows }
    }

    pub(super) fn height(&self) -> f64 {
        self.rows.len() as f64 * ROW
    }

    /// Draws the legend with its upper left corner at the given point.
    pub(super) fn draw(&self, svg: &mut SvgWriter, (left, top): Point) {
        for (index, row) in self.rows.iter().enumerate() {
            let y = top + ROW * (index as f64 + 0.5);
            let mut x = left;
            for (symbol, name) in row {
                if let Some(symbol) = symbol {
                    draw_key(svg, symbol, (x, y));
                }
                svg.label((x + KEY - 6.0, y), TICK, name);
                x += KEY + width(name, TICK_SIZE) + GAP;
            }
        }
    }
}

/// Returns a legend entry with a colour swatch for each category name.
pub(super) fn areas(names: &[String]) -> impl Iterator<Item = (LegendSymbol, String)> {
    names.iter().enumerate().map(|(number, name)| {
        (
            LegendSymbol::Area(category(number).to_string()),
            name.clone(),
        )
    })
}

fn draw_key(svg: &mut SvgWriter, symbol: &LegendSymbol, (x, y): Point) {
    match symbol {
        LegendSymbol::Line(pen, has_marker) => {
            let extra = format!("stroke-width=\"2\" {}", pen.dash());
            svg.line((x, y), (x + 24.0, y), pen.colour, &extra);
            if *has_marker {
                pen.draw_marker(svg, (x + 12.0, y));
            }
        }
        LegendSymbol::Area(fill) => {
            let extra = format_args!("fill=\"{fill}\" stroke=\"{GREY}\" stroke-width=\"0.6\"");
            svg.rect((x + 4.0, y - 6.0), (16.0, 12.0), extra);
        }
        LegendSymbol::Invalid => {
            let extra = format!("fill=\"#ffffff\" stroke=\"{GREY}\" stroke-width=\"1.3\"");
            let [x, y] = [x + 12.0, y].map(SvgNumber);
            svg.raw(format_args!(
                "<circle cx=\"{x}\" cy=\"{y}\" r=\"3.6\" {extra}/>"
            ));
        }
        LegendSymbol::Bound => svg.line((x, y), (x + 24.0, y), GREY, BOUND),
        LegendSymbol::Lost => draw_lost(svg, &lost((x + 12.0, y))),
    }
}

/// Returns the SVG path data for a cross centred on a point.
pub(super) fn lost((x, y): Point) -> String {
    format!(
        "M{} {}l4 4m0 -4l-4 4",
        SvgNumber(x - 2.0),
        SvgNumber(y - 2.0)
    )
}

pub(super) fn draw_lost(svg: &mut SvgWriter, data: &str) {
    svg.raw(format_args!(
        "<path class=\"lost\" d=\"{data}\" fill=\"none\" stroke=\"{INK}\" stroke-width=\"1\"/>"
    ));
}

/// Line style of a threshold line.
pub(super) const BOUND: &str = "stroke-width=\"1.2\" stroke-dasharray=\"3 3\"";

/// Draws a colour bar with its tick labels and title, within `max_width`.
pub(super) fn draw_scale(svg: &mut SvgWriter, scale: &Axis, (left, top): Point, max_width: f64) {
    const SCALE_LINES: u32 = 3;
    let length = SCALE.0.min(max_width * 0.45);
    svg.gradient("scale", false, sequential);
    svg.frame((left, top), (length, SCALE.1), "url(#scale)");
    let bottom = top + SCALE.1;
    let mut free = f64::NEG_INFINITY;
    for (mark, text) in scale.marks(4) {
        let x = left + length * scale.share(mark);
        let half = width(&text, TICK_SIZE) / 2.0;
        svg.tick((x, bottom), (x, bottom + 3.0));
        if x - half >= free {
            svg.text((x, bottom + 4.0 + TICK_SIZE), TICK.middle(), &text);
            free = x + half + 6.0;
        }
    }
    let room = max_width - length - 14.0;
    // The unit is at the end, so a long title takes further lines instead of being cut.
    for (line, index) in wrap(&scale.title, TICK_SIZE, room)
        .iter()
        .zip(0..SCALE_LINES)
    {
        let y = top + SCALE.1 / 2.0 + f64::from(index) * TICK_SIZE;
        svg.label((left + length + 14.0, y), TICK, line);
    }
}
