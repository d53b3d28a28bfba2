//! Renders heat maps, distributions, bars, lines, stacked bars and grids as SVG, and converts SVG
//! to PNG and PDF. Each plot is a plain struct, which a function or [`Picture`] draws.
//!
//! The SVG is written directly, because chart libraries do not support hatched cells, text fitted
//! to cells, merged rectangles for thousands of nodes, or tooltips.
//!
//! `plotters` also lacks text outlines and notes below labels. It ignores the stroke width of
//! rectangles, writes each dash as an element, and makes invalid SVG from a control character.

mod arcs;
mod axes;
mod bars;
mod boxes;
mod category_labels;
mod cdf;
mod chart_frame;
mod domain_map;
mod export;
mod font;
mod forest;
mod grid;
mod heading;
mod heat_map;
mod heat_map_layout;
mod lanes;
mod legend;
mod lines;
mod link_map;
mod page_format;
mod panels;
mod path_graphs;
mod pdf;
mod pen;
mod picture;
mod stacks;
mod svg;
mod text_layout;
mod time_series;
mod topology;
mod trial_dots;

pub use arcs::{ArcDiagram, ArcRow, TrafficArc, arcs};
pub use axes::{Axis, AxisScale};
pub use bars::{Bar, BarChart, BarGroup};
pub use boxes::{BoxPlot, BoxSeries};
pub use cdf::{ErrorCdf, error_cdf};
pub use domain_map::DomainMap;
pub use export::{ENDINGS, PlotError, converted, png};
pub use forest::{ForestPanel, ForestRow, forest};
pub use grid::{GridCell, GridChart};
pub use heat_map::heat_map;
pub use lanes::{BarKind, LaneBar, SwimlaneChart, lanes};
pub use lines::{Line, LineChart, LinePoint, MarkStyle, lines};
pub use link_map::{LinkDirection, LinkMap, link_map};
pub use page_format::PageFormat;
pub(super) use path_graphs::{graph_id, path_graphs};
pub use picture::Picture;
pub use stacks::{StackPanel, StackSegment, StackedBarChart};
pub(super) use svg::EscapedXml;
pub use time_series::{DelayTimeSeries, PathSeries, ProbePoint, course};
pub use topology::{PlacementDiagram, TopologyLink, TopologyNode, topology};
pub use trial_dots::MAX_TRIAL_DOTS;

/// The default width of a picture.
const PAGE_WIDTH: f64 = page_format::PAGE.width;

/// A labelled threshold line.
#[derive(Debug, Clone, PartialEq)]
pub enum ThresholdLine {
    /// A vertical line at a value on the x axis.
    Upright(f64, String),
    /// A horizontal line at a value on the y axis.
    Level(f64, String),
}

#[cfg(test)]
mod chart_tests;
#[cfg(test)]
mod tests;
