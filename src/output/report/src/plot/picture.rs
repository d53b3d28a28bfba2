//! [`Picture`]: any plot of a report, renderable at different page sizes.

use super::panels::panels;
use super::{
    BarChart, BoxPlot, DomainMap, GridChart, LineChart, LinkMap, PageFormat, StackedBarChart,
    SwimlaneChart, heat_map, lanes, link_map,
};
use crate::HeatMap;

#[derive(Debug, Clone, PartialEq)]
pub enum Picture {
    Bars(BarChart),
    Boxes(BoxPlot),
    Domains(DomainMap),
    Grid(GridChart),
    HeatMap(HeatMap),
    Lanes(SwimlaneChart),
    Lines(LineChart),
    Links(LinkMap),
    /// Line charts under one heading.
    Panels(Vec<LineChart>),
    Stacks(StackedBarChart),
}

impl Picture {
    /// Renders the picture as SVG. Unless `format` is the default page, the picture is scaled down
    /// to its width if necessary.
    pub fn svg(&self, format: PageFormat) -> String {
        let svg = match self {
            Self::Bars(picture) => picture.draw(format),
            Self::Boxes(picture) => picture.draw(format),
            Self::Domains(map) => map.draw(format),
            Self::Grid(picture) => picture.draw(format),
            Self::HeatMap(picture) => heat_map::draw(picture, format),
            Self::Lanes(chart) => lanes::draw(chart, format.has_heading),
            Self::Lines(picture) => picture.draw(format),
            Self::Links(map) => link_map::draw(map, format.has_heading),
            // Panels are laid out for the width.
            Self::Panels(charts) => return panels(charts, format),
            Self::Stacks(picture) => picture.draw(format),
        };
        fitted(svg, format)
    }
}

/// Scales `svg` down to the width of `format` if it is wider, unless that is the default page.
fn fitted(svg: String, format: PageFormat) -> String {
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn diagrams_have_the_width_and_heading_of_their_format() {
        let title = "The title".to_owned();
        let diagrams = [
            Picture::Domains(DomainMap {
                title: title.clone(),
                subtitle: Vec::new(),
                domains: ["a", "b", "c"].map(str::to_owned).to_vec(),
                services: vec![("cart".to_owned(), 0)],
                placements: vec![("After".to_owned(), vec![1])],
            }),
            Picture::Lanes(SwimlaneChart {
                title: title.clone(),
                subtitle: Vec::new(),
                names: vec!["a".to_owned()],
                bars: Vec::new(),
            }),
            Picture::Links(LinkMap {
                title,
                subtitle: String::new(),
                quantity: "use".to_owned(),
                directions: Vec::new(),
            }),
        ];
        for diagram in diagrams {
            for has_heading in [true, false] {
                let format = PageFormat::column(85.0, has_heading);
                let svg = diagram.svg(format);
                let [width, _] = size(&svg).unwrap();
                assert!((width - format.width).abs() < 1.0, "{svg}");
                assert_eq!(svg.contains("The title</text>"), has_heading, "{svg}");
            }
        }
    }
}
