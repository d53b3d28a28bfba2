//! Draws the course of a trial: a lane per node, with its faults and operations.

use std::ops::Range;

use super::axes::Axis;
use super::heading::{Heading, MARGIN};
use super::svg::{AXIS, EscapedXml, FAINT, GREY, INK, SvgWriter, TICK, TextStyle};
use super::text_layout::{cut, width};
use super::{PAGE_WIDTH, PageFormat};
use crate::Rgb;
use crate::palette::category;

const NAME_WIDTH: f64 = 80.0;
const LEFT: f64 = MARGIN + NAME_WIDTH;
const RIGHT: f64 = PAGE_WIDTH - MARGIN - 8.0;
const PADDING: f64 = 7.0;
/// Heights of a row of faults, of operations, and of marked operations with their labels.
const FAULT_ROW: f64 = 19.0;
const OPERATION_ROW: f64 = 9.0;
const MARKED_ROW: f64 = 19.0;
/// Maximum number of rows of each sort in a lane. Further bars overlap.
const MAX_ROWS: usize = 8;
/// Maximum number of unmarked operations that are drawn.
const MAX_OPERATIONS: usize = 4_000;
/// Maximum number of contradicted operations, and of offending ones, that get a label.
const MAX_LABELS: usize = 4;
const LABEL_SIZE: f64 = 11.0;
const MIN_WIDTH: f64 = 1.5;
const ALARM: Rgb = Rgb(200, 20, 30);

#[derive(Debug, Clone, PartialEq)]
pub struct SwimlaneChart {
    pub title: String,
    pub subtitle: Vec<String>,
    pub names: Vec<String>,
    pub bars: Vec<LaneBar>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LaneBar {
    pub lane: usize,
    pub seconds: Range<f64>,
    pub kind: BarKind,
    pub label: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BarKind {
    Fault,
    Succeeded,
    Failed,
    Unknown,
    /// An operation that the offending one contradicts.
    Contradicted,
    Offending,
}

impl BarKind {
    const ALL: [Self; 6] = [
        Self::Fault,
        Self::Succeeded,
        Self::Failed,
        Self::Unknown,
        Self::Contradicted,
        Self::Offending,
    ];

    fn look(self) -> (&'static str, Rgb) {
        match self {
            Self::Fault => ("fault", Rgb(250, 222, 160)),
            Self::Succeeded => ("succeeded", category(5)),
            Self::Failed => ("failed", Rgb(190, 190, 190)),
            Self::Unknown => ("unknown outcome", category(3)),
            Self::Contradicted => ("contradicted", INK),
            Self::Offending => ("shows the failure", ALARM),
        }
    }

    /// Returns the height of a row. Bars of one height share their rows.
    fn row(self) -> (usize, f64) {
        match self {
            Self::Fault => (0, FAULT_ROW),
            Self::Succeeded | Self::Failed | Self::Unknown => (1, OPERATION_ROW),
            Self::Contradicted | Self::Offending => (2, MARKED_ROW),
        }
    }

    fn has_label(self) -> bool {
        self.row().0 != 1
    }
}

/// A bar with its horizontal extent, and that of its label.
struct PositionedBar<'a> {
    bar: &'a LaneBar,
    xs: Range<f64>,
    label: String,
    label_x: f64,
    top: f64,
}

impl<'a> PositionedBar<'a> {
    fn new(bar: &'a LaneBar, axis: &Axis) -> Self {
        let least = if bar.kind.has_label() { 4.0 } else { MIN_WIDTH };
        let start = x(axis, bar.seconds.start);
        let xs = start..x(axis, bar.seconds.end).max(start + least);
        let label = if bar.kind.has_label() {
            cut(&bar.label, LABEL_SIZE, (RIGHT - LEFT) / 2.0 - 10.0)
        } else {
            String::new()
        };
        let wide = width(&label, LABEL_SIZE) + 4.0;
        let is_inside = bar.kind == BarKind::Fault && wide + 4.0 <= xs.end - xs.start;
        let label_x = if is_inside {
            xs.start + 4.0
        } else if xs.end + 4.0 + wide <= RIGHT {
            xs.end + 4.0
        } else {
            (xs.start - wide).max(LEFT)
        };
        Self {
            bar,
            xs,
            label,
            label_x,
            top: 0.0,
        }
    }

    fn extent(&self) -> Range<f64> {
        if self.label.is_empty() {
            // The least width must not push successive operations into new rows.
            return self.xs.start..self.xs.end - MIN_WIDTH;
        }
        let label_end = self.label_x + width(&self.label, LABEL_SIZE) + 8.0;
        self.xs.start.min(self.label_x)..self.xs.end.max(label_end)
    }

    fn draw(&self, svg: &mut SvgWriter) {
        let LaneBar {
            seconds,
            kind,
            label,
            ..
        } = self.bar;
        let (_, colour) = kind.look();
        let height = kind.row().1 - 3.0;
        let tip = format!("{:.3} to {:.3} s: {label}", seconds.start, seconds.end);
        svg.raw(format_args!("<g><title>{}</title>", EscapedXml(&tip)));
        let size = (self.xs.end - self.xs.start, height);
        let fill = format_args!("fill=\"{colour}\"");
        svg.rect((self.xs.start, self.top), size, fill);
        if !self.label.is_empty() {
            let ink = if *kind == BarKind::Fault { INK } else { colour };
            let at = (self.label_x, self.top + height / 2.0);
            svg.label(at, TextStyle::new(LABEL_SIZE, ink), &self.label);
        }
        svg.raw("</g>");
    }
}

fn x(axis: &Axis, seconds: f64) -> f64 {
    LEFT + (RIGHT - LEFT) * axis.share(seconds).clamp(0.0, 1.0)
}

/// Stacks the bars of one lane in rows from `top` on, and returns the lane's lower edge.
fn stack(bars: &mut [PositionedBar], top: f64) -> f64 {
    bars.sort_by(|a, b| {
        let [first, second] = [a, b].map(|bars| bars.bar.kind.row().0);
        first
            .cmp(&second)
            .then(a.extent().start.total_cmp(&b.extent().start))
    });
    let mut y = top + PADDING;
    for group in bars.chunk_by_mut(|a, b| a.bar.kind.row().0 == b.bar.kind.row().0) {
        let height = group[0].bar.kind.row().1;
        let mut ends: Vec<f64> = Vec::new();
        for bars in group {
            let extent = bars.extent();
            let free = ends.iter().position(|end| *end <= extent.start);
            let row = free.unwrap_or(ends.len().min(MAX_ROWS - 1));
            ends.resize(ends.len().max(row + 1), 0.0);
            ends[row] = ends[row].max(extent.end);
            bars.top = y + height * row as f64;
        }
        y += height * ends.len() as f64;
    }
    y.max(top + PADDING + FAULT_ROW) + PADDING - 3.0
}

fn draw_key(svg: &mut SvgWriter, picture: &SwimlaneChart, y: f64) {
    let mut left = LEFT;
    for kind in BarKind::ALL {
        if picture.bars.iter().any(|bar| bar.kind == kind) {
            let (name, colour) = kind.look();
            let fill = format_args!("fill=\"{colour}\"");
            svg.rect((left, y - 5.0), (12.0, 10.0), fill);
            svg.label((left + 16.0, y), TICK.colour(GREY), name);
            left += 30.0 + width(name, LABEL_SIZE);
        }
    }
}

pub fn lanes(picture: &SwimlaneChart) -> String {
    draw(picture, true)
}

pub(super) fn draw(picture: &SwimlaneChart, has_heading: bool) -> String {
    let ends = picture.bars.iter().map(|bar| bar.seconds.end);
    let axis = Axis::over(
        "time since the start of the load (s)",
        ends.chain([0.0, 1.0]),
    );
    let plain = picture.bars.iter().filter(|bar| !bar.kind.has_label());
    let step = plain.clone().count().div_ceil(MAX_OPERATIONS).max(1);
    let mut subtitle = picture.subtitle.clone();
    subtitle.extend((step > 1).then(|| format!("only 1 in {step} client operations is shown")));
    let format = PageFormat {
        width: PAGE_WIDTH,
        has_heading,
    };
    let heading = Heading::on(format, &picture.title, &subtitle);

    let mut lanes: Vec<Vec<PositionedBar>> = picture.names.iter().map(|_| Vec::new()).collect();
    let labelled = picture.bars.iter().filter(|bar| bar.kind.has_label());
    let mut counts = [0; BarKind::ALL.len()];
    let mut drawn = std::collections::BTreeSet::new();
    for bar in labelled.chain(plain.step_by(step)) {
        let mut bars = PositionedBar::new(bar, &axis);
        counts[bar.kind as usize] += 1;
        if matches!(bar.kind, BarKind::Contradicted | BarKind::Offending)
            && counts[bar.kind as usize] > MAX_LABELS
        {
            bars.label.clear();
            // Further marks on the same pixels would only add to the size of the file.
            let pixels = [bars.xs.start, bars.xs.end].map(|x| x.round().to_bits());
            if !drawn.insert((bar.lane, bar.kind as usize, pixels)) {
                continue;
            }
        }
        if let Some(lane) = lanes.get_mut(bar.lane) {
            lane.push(bars);
        }
    }
    let top = heading.bottom() + 34.0;
    let mut edges = vec![top];
    let mut bottom = top;
    for lane in &mut lanes {
        bottom = stack(lane, bottom);
        edges.push(bottom);
    }

    let mut svg = SvgWriter::new(PAGE_WIDTH, bottom + 42.0 + MARGIN);
    heading.draw(&mut svg);
    draw_key(&mut svg, picture, top - 16.0);
    for (seconds, text) in axis.marks(8) {
        let at = x(&axis, seconds);
        svg.line((at, top), (at, bottom + 4.0), FAINT, "");
        svg.label((at, bottom + 13.0), TICK.middle(), &text);
    }
    let middle = f64::midpoint(LEFT, RIGHT);
    svg.label((middle, bottom + 34.0), AXIS.middle(), &axis.title);
    for edge in &edges {
        svg.tick((MARGIN, *edge), (RIGHT, *edge));
    }
    for (name, edges) in picture.names.iter().zip(edges.windows(2)) {
        let at = (MARGIN, f64::midpoint(edges[0], edges[1]));
        svg.label(at, AXIS, &cut(name, 13.0, NAME_WIDTH - 6.0));
    }
    for bars in lanes.iter().flatten() {
        bars.draw(&mut svg);
    }
    svg.finish(&picture.title)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bar(seconds: Range<f64>, kind: BarKind) -> LaneBar {
        LaneBar {
            lane: 0,
            seconds,
            kind,
            label: "read <1>".to_owned(),
        }
    }

    #[test]
    fn only_overlapping_bars_get_new_rows() {
        let axis = Axis::over("", [0.0, 10.0]);
        let bars = [0.0..2.0, 1.0..3.0, 2.0..2.001, 2.001..4.0];
        let bars = bars.map(|seconds| bar(seconds, BarKind::Succeeded));
        let mut bars: Vec<PositionedBar> = bars
            .iter()
            .map(|bar| PositionedBar::new(bar, &axis))
            .collect();
        stack(&mut bars, -PADDING);
        let tops: Vec<f64> = bars.iter().map(|bars| bars.top).collect();
        assert_eq!(tops, [0.0, OPERATION_ROW, 0.0, 0.0]);
    }

    #[test]
    fn long_history_is_thinned_but_keeps_the_offending_operation() {
        let mut bars = vec![bar(0.0..1.0, BarKind::Succeeded); 3 * MAX_OPERATIONS];
        bars.insert(1, bar(1.0..2.0, BarKind::Offending));
        let svg = lanes(&SwimlaneChart {
            title: "failure".to_owned(),
            subtitle: Vec::new(),
            names: vec!["a".to_owned()],
            bars,
        });
        assert_eq!(svg.matches("<g>").count(), MAX_OPERATIONS + 1);
        assert!(svg.contains(">read &lt;1&gt;</text>") && svg.contains("1 in 3 client operations"));
    }
}
