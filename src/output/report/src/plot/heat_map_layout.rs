//! Geometry of a heat map: grid, names and page.

use super::PageFormat;
use super::heading::{Heading, MARGIN};
use super::legend::{Legend, LegendSymbol};
use super::svg::{AXIS_SIZE, Point, TICK_SIZE};
use super::text_layout::{cut, width};
use crate::heat_map::{ColourScale, HeatMap, HeatMapKind};
use crate::number_format::{counted, number, thousands, ticks};

/// Target side length of the plot.
const SIDE: f64 = 660.0;
/// Width reserved for labels and the colour bar when the page is a narrow column.
const AROUND: f64 = 140.0;
const MIN_SIDE: f64 = 120.0;
/// Maximum side length of a cell.
const MAX_CELL: f64 = 88.0;
/// Maximum number of cells per side. With more nodes, each cell averages a block of paths.
const MAX_CELLS: usize = 256;
/// Maximum number of nodes for which all names are printed.
const MAX_NAMES: usize = 60;
/// Maximum number of node names printed when there are too many to print all, so that they stay
/// legible.
const THINNED_NAMES: usize = 30;
/// Maximum width of a name.
const MAX_NAME_WIDTH: f64 = 150.0;
/// Minimum page width, so that the titles of small matrices fit.
const MIN_WIDTH: f64 = 480.0;
/// The width of the colour bar.
pub(super) const BAR: f64 = 16.0;
/// The distance of the colour bar from the plot.
pub(super) const BAR_GAP: f64 = 22.0;

pub(super) struct HeatMapLayout {
    /// Number of nodes that one cell covers in each direction.
    pub(super) block: usize,
    /// Cells per side of the plot.
    pub(super) cells: usize,
    /// The side length of a cell; `side` is that of the whole plot.
    pub(super) cell: f64,
    pub(super) side: f64,
    pub(super) labels: NodeLabelLayout,
    pub(super) heading: Heading,
    pub(super) legend: Legend,
    /// The x coordinate of the plot's left edge.
    pub(super) left: f64,
    pub(super) top: f64,
    /// Width and height of the page.
    pub(super) page: Point,
    /// The colour bar's ticks and their labels.
    pub(super) marks: Vec<(f64, String)>,
    pub(super) mark_width: f64,
}

/// The layout of the node names along the axes.
pub(super) struct NodeLabelLayout {
    /// The printed names, each with the offset of its row's centre from the plot's edge.
    pub(super) printed: Vec<(String, f64)>,
    pub(super) size: f64,
    /// Rotation of the names below the plot, in degrees.
    pub(super) turn: f64,
    /// Width of the names to the left of the plot.
    pub(super) width: f64,
    /// Height of the names below the plot.
    pub(super) height: f64,
}

impl HeatMapLayout {
    /// Computes the layout, with a legend for cell types that are not on the colour bar.
    pub(super) fn new(
        map: &HeatMap,
        scale: ColourScale,
        legend: Vec<(LegendSymbol, String)>,
        format: PageFormat,
    ) -> Self {
        let n = map.names.len();
        let block = block_of(n);
        let cells = n.div_ceil(block);
        let plot = if format == PageFormat::default() {
            SIDE
        } else {
            (format.width - AROUND).max(MIN_SIDE)
        };
        let cell = (plot / cells as f64).round().clamp(2.0, MAX_CELL);
        let side = cell * cells as f64;
        let labels = NodeLabelLayout::new(map, cell / block as f64);
        let marks = bar_marks(map, scale);
        let widths = marks.iter().map(|(_, text)| width(text, TICK_SIZE));
        let mark_width = widths.fold(0.0, f64::max);
        let left = (MARGIN + AXIS_SIZE + 20.0 + labels.width).ceil();
        let right = BAR_GAP + BAR + 18.0 + mark_width + AXIS_SIZE + MARGIN;
        let page_width = (left + side + right)
            .max(MIN_WIDTH.min(format.width))
            .ceil();
        let heading = Heading::on(
            format.with_width(page_width),
            &map.title,
            &subtitle(map, block),
        );
        let legend = Legend::new(legend, page_width - left);
        let top = (heading.bottom() + 12.0).ceil();
        let below = 18.0 + labels.height + AXIS_SIZE + 7.0 + legend.height() + MARGIN;
        Self {
            block,
            cells,
            cell,
            side,
            labels,
            heading,
            legend,
            left,
            top,
            page: (page_width, (top + side + below).ceil()),
            marks,
            mark_width,
        }
    }

    /// Returns the upper left corner of a cell.
    pub(super) fn corner(&self, row: usize, column: usize) -> Point {
        let x = self.left + self.cell * column as f64;
        (x, self.top + self.cell * row as f64)
    }
}

/// Returns the number of nodes per cell side.
pub(super) fn block_of(nodes: usize) -> usize {
    nodes.div_ceil(MAX_CELLS)
}

impl NodeLabelLayout {
    fn new(map: &HeatMap, per_node: f64) -> Self {
        let step = name_step(map.names.len());
        let spacing = per_node * step as f64;
        let size = (spacing * 0.82).clamp(7.0, 12.0);
        let printed: Vec<_> = (0..map.names.len())
            .step_by(step)
            .map(|node| {
                let middle = (node as f64 + 0.5) * per_node;
                (cut(map.names[node].as_str(), size, MAX_NAME_WIDTH), middle)
            })
            .collect();
        let widths = printed.iter().map(|(name, _)| width(name, size));
        let longest = widths.fold(0.0, f64::max);
        let (turn, height) = if longest + 6.0 <= spacing {
            (0.0, size)
        } else if spacing >= size * 1.6 {
            (-45.0, (longest + size) * std::f64::consts::FRAC_1_SQRT_2)
        } else {
            (-90.0, longest)
        };
        Self {
            printed,
            size,
            turn,
            width: longest,
            height,
        }
    }
}

/// Returns `k` such that every `k`th node name is printed: 1, or a round number that leaves at most
/// 30 names.
fn name_step(n: usize) -> usize {
    if n <= MAX_NAMES {
        return 1;
    }
    let min_step = n.div_ceil(THINNED_NAMES);
    let mut round = (0..4).flat_map(|power| [1, 2, 5].map(|factor| factor * 10usize.pow(power)));
    round.find(|step| *step >= min_step).unwrap_or(min_step)
}

/// Returns the subtitle parts, which describe the data and note anything that the plot omits or
/// averages.
fn subtitle(map: &HeatMap, block: usize) -> Vec<String> {
    let n = map.names.len();
    let nodes = counted(n, "node");
    let paths = counted(n * (n - 1), "path");
    let mut parts = vec![map.subtitle.clone(), format!("n = {nodes}, {paths}")];
    if let Some((low, high)) = map.extremes() {
        let print = map.printer();
        parts.push(format!("{} to {} {}", print(low), print(high), map.unit));
    }
    if map.missing() > 0 {
        parts.push(format!("{} not measured", thousands(map.missing())));
    }
    if block > 1 {
        parts.push(format!("each cell is the mean of {block}×{block} paths"));
    }
    if n > MAX_NAMES {
        parts.push(format!("every {}th name shown", name_step(n)));
    }
    parts
}

fn bar_marks(map: &HeatMap, scale: ColourScale) -> Vec<(f64, String)> {
    let (marks, decimals) = ticks(scale.low, scale.high, 6);
    let signed = map.kind == HeatMapKind::Diverging;
    marks
        .into_iter()
        .map(|mark| (mark, number(mark, decimals, signed)))
        .collect()
}
