//! The heat map of a matrix as SVG: cells, names, colour bar, legend.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::PageFormat;
use super::heading::MARGIN;
use super::heat_map_layout::{BAR, BAR_GAP, HeatMapLayout, block_of};
use super::legend::LegendSymbol;
use super::svg::{AXIS, AXIS_SIZE, EscapedXml, INK, SvgNumber, SvgWriter, TICK, TextStyle};
use super::text_layout::width;
use crate::Rgb;
use crate::heat_map::{Cell, ColourScale, HeatMap};

/// Maximum number of nodes for which each cell is a separate element with a tooltip.
const MAX_ELEMENTS: usize = 64;
/// Maximum number of nodes for which values are printed in the cells.
const MAX_PRINTED: usize = 16;

/// Draws the heat map with senders as rows, from the top, and receivers as columns.
///
/// Values are printed for up to 16 nodes. Above 60 nodes only some names are printed, and above 256
/// each cell averages a block of paths. The subtitle mentions both reductions.
pub fn heat_map(map: &HeatMap) -> String {
    draw(map, PageFormat::default())
}

pub(super) fn draw(map: &HeatMap, format: PageFormat) -> String {
    let scale = map.scale();
    let is_merged = map.names.len() > MAX_ELEMENTS;
    let fill = if is_merged { quantized_fill } else { fill };
    let mut legend = Vec::new();
    if map.shows_diagonal(block_of(map.names.len())) {
        legend.push((
            LegendSymbol::Area(fill(Cell::Diagonal, scale)),
            "same node".to_owned(),
        ));
    }
    if map.missing() > 0 {
        legend.push((
            LegendSymbol::Area(fill(Cell::Missing, scale)),
            "not measured".to_owned(),
        ));
    }
    let layout = HeatMapLayout::new(map, scale, legend, format);
    let mut svg = SvgWriter::new(layout.page.0, layout.page.1);
    svg.raw(PATTERNS);
    layout.heading.draw(&mut svg);
    if is_merged {
        draw_merged_cells(&mut svg, &layout, map, scale);
    } else {
        draw_cells(&mut svg, &layout, map, scale);
    }
    if layout.cells <= MAX_PRINTED {
        draw_values(&mut svg, &layout, map, scale);
    }
    draw_names(&mut svg, &layout);
    draw_bar(&mut svg, &layout, map, scale);
    let bottom = layout.page.1 - MARGIN - layout.legend.height();
    layout.legend.draw(&mut svg, (layout.left, bottom));
    svg.finish(&map.title)
}

const PATTERNS: &str = "<defs>\n<pattern id=\"self\" width=\"6\" height=\"6\" patternUnits=\"userSpaceOnUse\">\
    <rect width=\"6\" height=\"6\" fill=\"#ececec\"/>\
    <path d=\"M-1 1L1 -1M0 6L6 0M5 7L7 5\" stroke=\"#a8a8a8\" stroke-width=\"0.9\"/></pattern>\n\
    <pattern id=\"missing\" width=\"8\" height=\"8\" patternUnits=\"userSpaceOnUse\">\
    <rect width=\"8\" height=\"8\" fill=\"#ffffff\"/>\
    <path d=\"M1.5 1.5L6.5 6.5M6.5 1.5L1.5 6.5\" stroke=\"#c2185b\" stroke-width=\"1.2\"/></pattern>\n</defs>";

fn fill(cell: Cell, scale: ColourScale) -> String {
    match cell {
        Cell::Diagonal => "url(#self)".to_owned(),
        Cell::Missing => "url(#missing)".to_owned(),
        Cell::Value(value) => scale.colour(value).to_string(),
    }
}

/// Returns a cell's fill quantized to 256 levels, so that neighbouring cells can merge.
fn quantized_fill(cell: Cell, scale: ColourScale) -> String {
    let colour = match cell {
        Cell::Value(value) => scale.at((scale.share(value) * 255.0).round() / 255.0),
        // The pattern of the cells would be too fine to see here.
        Cell::Diagonal => Rgb(190, 190, 190),
        Cell::Missing => Rgb(194, 24, 91),
    };
    colour.to_string()
}

/// Draws one element per cell, with a tooltip.
fn draw_cells(svg: &mut SvgWriter, layout: &HeatMapLayout, map: &HeatMap, scale: ColourScale) {
    let print = map.printer();
    let side = SvgNumber(layout.cell);
    svg.raw("<g class=\"cells\" shape-rendering=\"crispEdges\">");
    for (row, from) in map.names.iter().enumerate() {
        for (column, to) in map.names.iter().enumerate() {
            let cell = map.cell(row, column, 1);
            let (x, y) = layout.corner(row, column);
            let x = SvgNumber(x);
            let y = SvgNumber(y);
            let fill = fill(cell, scale);
            let value = match cell {
                Cell::Diagonal => "same node".to_owned(),
                Cell::Missing => "not measured".to_owned(),
                Cell::Value(value) => format!("{} {}", print(value), map.unit),
            };
            let tooltip = format!("{} → {}: {value}", from.as_str(), to.as_str());
            svg.raw(format_args!(
                "<rect x=\"{x}\" y=\"{y}\" width=\"{side}\" height=\"{side}\" fill=\"{fill}\"><title>{}</title></rect>",
                EscapedXml(&tooltip)
            ));
        }
    }
    svg.raw("</g>");
}

/// Draws the values in their cells at the largest font size that fits all, or not at all if that is
/// too small to read.
fn draw_values(svg: &mut SvgWriter, layout: &HeatMapLayout, map: &HeatMap, scale: ColourScale) {
    let print = map.printer();
    let mut texts = Vec::new();
    for row in 0..layout.cells {
        for column in 0..layout.cells {
            if let Cell::Value(value) = map.cell(row, column, 1) {
                let (x, y) = layout.corner(row, column);
                let middle = (x + layout.cell / 2.0, y + layout.cell / 2.0);
                texts.push((middle, print(value), scale.colour(value)));
            }
        }
    }
    let widths = texts.iter().map(|(_, text, _)| width(text, 1.0));
    let fitting = (layout.cell - 6.0) / widths.fold(0.1, f64::max);
    let size = fitting.min(layout.cell * 0.4).min(15.0);
    if size < 6.5 {
        return;
    }
    svg.raw("<g class=\"values\">");
    for (middle, text, colour) in texts {
        svg.label(
            middle,
            TextStyle::new(size, colour.text_colour()).middle(),
            &text,
        );
    }
    svg.raw("</g>");
}

/// Draws one SVG path per colour, merging adjacent cells in a row, which keeps the file small for
/// thousands of nodes.
fn draw_merged_cells(
    svg: &mut SvgWriter,
    layout: &HeatMapLayout,
    map: &HeatMap,
    scale: ColourScale,
) {
    let mut paths: BTreeMap<String, String> = BTreeMap::new();
    let height = layout.cell;
    for row in 0..layout.cells {
        let cells = (0..layout.cells).map(|column| map.cell(row, column, layout.block));
        let fills: Vec<_> = cells.map(|cell| quantized_fill(cell, scale)).collect();
        let mut x = 0.0;
        let y = height * row as f64;
        for run in fills.chunk_by(|a, b| a == b) {
            let length = height * run.len() as f64;
            let path = paths.entry(run[0].clone()).or_default();
            // Writing to a string cannot fail.
            let _ = write!(path, "M{x} {y}h{length}v{height}h-{length}z");
            x += length;
        }
    }
    let left = layout.left;
    let top = layout.top;
    svg.raw(format_args!(
        "<g class=\"cells\" shape-rendering=\"crispEdges\" transform=\"translate({left} {top})\">"
    ));
    for (fill, path) in paths {
        svg.raw(format_args!("<path fill=\"{fill}\" d=\"{path}\"/>"));
    }
    svg.raw("</g>");
}

fn draw_names(svg: &mut SvgWriter, layout: &HeatMapLayout) {
    let left = layout.left;
    let top = layout.top;
    let side = layout.side;
    let bottom = top + side;
    let font_size = layout.labels.size;
    let style = TextStyle::new(font_size, INK);
    svg.raw("<g class=\"names\">");
    for (name, middle) in &layout.labels.printed {
        let x = left + middle;
        let y = top + middle;
        svg.tick((left - 4.0, y), (left, y));
        svg.label((left - 7.0, y), style.end(), name);
        svg.tick((x, bottom), (x, bottom + 4.0));
        let (at, style) = match layout.labels.turn {
            0.0 => ((x, bottom + 7.0 + font_size * 0.8), style.middle()),
            -45.0 => (
                (x + font_size * 0.3, bottom + 7.0 + font_size * 0.5),
                style.end(),
            ),
            _ => ((x + font_size * 0.36, bottom + 7.0), style.end()),
        };
        svg.text(at, style.rotated(layout.labels.turn), name);
    }
    svg.raw("</g>");
    svg.frame((left, top), (side, side), "none");
    let below = bottom + 18.0 + layout.labels.height + AXIS_SIZE * 0.8;
    svg.text((left + side / 2.0, below), AXIS.middle(), "to");
    let beside = (left - 20.0 - layout.labels.width, top + side / 2.0);
    svg.text(beside, AXIS.middle().rotated(-90.0), "from");
}

fn draw_bar(svg: &mut SvgWriter, layout: &HeatMapLayout, map: &HeatMap, scale: ColourScale) {
    let top = layout.top;
    let side = layout.side;
    let left = layout.left + side + BAR_GAP;
    let right = left + BAR;
    svg.gradient("bar", true, |share| scale.at(share));
    svg.frame((left, top), (BAR, side), "url(#bar)");
    for (mark, text) in &layout.marks {
        let y = top + side * (1.0 - scale.share(*mark));
        svg.tick((right, y), (right + 4.0, y));
        svg.label((right + 7.0, y), TICK, text);
    }
    let unit = right + 18.0 + layout.mark_width + AXIS_SIZE * 0.8;
    svg.text(
        (unit, top + side / 2.0),
        AXIS.middle().rotated(-90.0),
        &map.unit,
    );
}
