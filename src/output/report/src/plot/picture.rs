//! [`Picture`]: any plot of a report, renderable at different page sizes.

use super::{BarChart, BoxPlot, GridChart, LineChart, PageFormat, StackedBarChart, heat_map};
use crate::HeatMap;

#[derive(Debug, Clone, PartialEq)]
pub enum Picture {
    Bars(BarChart),
    Boxes(BoxPlot),
    Grid(GridChart),
    HeatMap(HeatMap),
    Lines(LineChart),
    Stacks(StackedBarChart),
}

impl Picture {
    /// Renders the picture as SVG. Unless `format` is the default page, the picture is scaled down
    /// to its width if necessary.
    pub fn svg(&self, format: PageFormat) -> String {
        let svg = match self {
            Self::Bars(picture) => picture.draw(format),
            Self::Boxes(picture) => picture.draw(format),
            Self::Grid(picture) => picture.draw(format),
            Self::HeatMap(picture) => heat_map::draw(picture, format),
            Self::Lines(picture) => picture.draw(format),
            Self::Stacks(picture) => picture.draw(format),
        };
        fitted(svg, format)
    }
}

/// Scales `svg` down to the width of `format` if it is wider, unless that is the default page.
pub(super) fn fitted(svg: String, format: PageFormat) -> String {
    if format == PageFormat::default() {
        return svg;
    }

    let width = format.width;
    let Some((head, body)) = svg.split_once('>') else {
        return svg;
    };
    let Some([wide, high]) = size(head).filter(|[wide, _]| *wide > width) else {
        return svg;
    };
    let old = format!("width=\"{wide}\" height=\"{high}\"");
    let high = (high * width / wide * 100.0).round() / 100.0;
    let new = format!("width=\"{width:.2}\" height=\"{high}\"");
    format!("{}>{body}", head.replacen(&old, &new, 1))
}

/// Returns the width and height declared by an SVG's root element.
pub(super) fn size(head: &str) -> Option<[f64; 2]> {
    Some([
        number_after(head, " width=\"")?,
        number_after(head, " height=\"")?,
    ])
}

fn number_after(text: &str, prefix: &str) -> Option<f64> {
    let (_, rest) = text.split_once(prefix)?;
    rest.split_once('"')?.0.parse().ok()
}

macro_rules! from {
    ($($variant:ident($kind:ty)),+) => {
        $(impl From<$kind> for Picture {
            fn from(picture: $kind) -> Self {
                Self::$variant(picture)
            }
        })+
    };
}

from!(
    Bars(BarChart),
    Boxes(BoxPlot),
    Grid(GridChart),
    HeatMap(HeatMap),
    Lines(LineChart),
    Stacks(StackedBarChart)
);
