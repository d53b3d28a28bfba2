//! [`Diagram`]: a picture of a report that is not a chart, renderable at different page sizes.

use super::picture::fitted;
use super::{DomainMap, LinkMap, PageFormat, SwimlaneChart, lanes, link_map};

#[derive(Debug, Clone, PartialEq)]
pub enum Diagram {
    Domains(DomainMap),
    Lanes(SwimlaneChart),
    Links(LinkMap),
}

impl Diagram {
    /// Renders the diagram as SVG, like [`Picture::svg`](super::Picture::svg).
    pub fn svg(&self, format: PageFormat) -> String {
        let svg = match self {
            Self::Domains(map) => map.draw(format),
            Self::Lanes(chart) => lanes::draw(chart, format.has_heading),
            Self::Links(map) => link_map::draw(map, format.has_heading),
        };
        fitted(svg, format)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::picture::size;
    use super::*;

    #[test]
    fn diagrams_have_the_width_and_heading_of_their_format() {
        let title = "The title".to_owned();
        let diagrams = [
            Diagram::Domains(DomainMap {
                title: title.clone(),
                subtitle: Vec::new(),
                domains: ["a", "b", "c"].map(str::to_owned).to_vec(),
                services: vec![("cart".to_owned(), 0)],
                placements: vec![("After".to_owned(), vec![1])],
            }),
            Diagram::Lanes(SwimlaneChart {
                title: title.clone(),
                subtitle: Vec::new(),
                names: vec!["a".to_owned()],
                bars: Vec::new(),
            }),
            Diagram::Links(LinkMap {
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
