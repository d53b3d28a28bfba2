//! Draws placements of services as SVG, with a row for each placement and a column for each domain.

use super::PageFormat;
use super::heading::{Heading, MARGIN};
use super::svg::{AXIS, AXIS_SIZE, Point, SvgWriter, TICK, TICK_SIZE};
use super::text_layout::{cut, width};
use crate::palette::category;

const GAP: f64 = 6.0;
const SERVICE_HEIGHT: f64 = 22.0;
const TITLE_HEIGHT: f64 = 28.0;
const MIN_COLUMN_WIDTH: f64 = 110.0;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainMap {
    pub title: String,
    pub subtitle: Vec<String>,
    pub domains: Vec<String>,
    /// Each service's name and the index of its initial domain, which gives it its colour.
    pub services: Vec<(String, usize)>,
    /// Each placement's title and the index of every service's domain.
    pub placements: Vec<(String, Vec<usize>)>,
}

impl DomainMap {
    pub(super) fn draw(&self, format: PageFormat) -> String {
        let column = self.column_width(format);
        let inner_width = column * self.domains.len() as f64;
        let page_width = inner_width + 2.0 * MARGIN;
        let heading = Heading::on(format.with_width(page_width), &self.title, &self.subtitle);
        let mut top = heading.bottom() + TITLE_HEIGHT;
        let heights = self
            .placements
            .iter()
            .map(|(_, homes)| TITLE_HEIGHT + self.frame_height(homes, column));
        let mut svg = SvgWriter::new(page_width, top + heights.sum::<f64>() + MARGIN);
        heading.draw(&mut svg);
        for (domain, name) in self.domains.iter().enumerate() {
            let middle = MARGIN + (domain as f64 + 0.5) * column;
            svg.text(
                (middle, top),
                AXIS.middle(),
                &cut(name, AXIS_SIZE, column - GAP),
            );
        }
        for (title, homes) in &self.placements {
            top += TITLE_HEIGHT;
            svg.text(
                (MARGIN, top - GAP),
                AXIS,
                &cut(title, AXIS_SIZE, inner_width),
            );
            let height = self.frame_height(homes, column);
            for domain in 0..self.domains.len() {
                let left = MARGIN + domain as f64 * column;
                svg.frame((left, top), (column - GAP, height), "none");
            }
            for ((name, origin), (x, y)) in self.services.iter().zip(self.corners(homes, column)) {
                let colour = category(*origin);
                let size = (service_width(name, column), SERVICE_HEIGHT);
                svg.rect((x, top + y), size, format_args!("fill=\"{colour}\""));
                let middle = (x + size.0 / 2.0, top + y + size.1 / 2.0);
                let style = TICK.middle().colour(colour.text_colour());
                svg.label(middle, style, &cut(name, TICK_SIZE, size.0 - GAP));
            }
            top += height;
        }
        svg.finish(&self.title)
    }

    fn column_width(&self, format: PageFormat) -> f64 {
        ((format.width - 2.0 * MARGIN) / self.domains.len().max(1) as f64).max(MIN_COLUMN_WIDTH)
    }

    /// Returns each service's top left corner, with y relative to the top of its row. Services wrap
    /// within their domain like words in a paragraph.
    fn corners(&self, homes: &[usize], column: f64) -> Vec<Point> {
        let mut cursors: Vec<Point> = vec![(GAP, GAP); self.domains.len()];
        let mut corners = Vec::new();
        for ((name, _), home) in self.services.iter().zip(homes) {
            let advance = service_width(name, column) + GAP;
            let cursor = &mut cursors[*home];
            if cursor.0 > GAP && cursor.0 + advance > column - GAP {
                *cursor = (GAP, cursor.1 + SERVICE_HEIGHT + GAP);
            }
            corners.push((MARGIN + *home as f64 * column + cursor.0, cursor.1));
            cursor.0 += advance;
        }
        corners
    }

    fn frame_height(&self, homes: &[usize], column: f64) -> f64 {
        let tops = self.corners(homes, column).into_iter().map(|(_, y)| y);
        tops.fold(GAP, f64::max) + SERVICE_HEIGHT + GAP
    }
}

fn service_width(name: &str, column: f64) -> f64 {
    (width(name, TICK_SIZE) + 2.0 * GAP).min(column - 3.0 * GAP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_wrap_within_their_domain() {
        let homes = vec![1; 20];
        let map = DomainMap {
            title: "Services".to_owned(),
            subtitle: Vec::new(),
            domains: ["a", "b", "c"].map(str::to_owned).to_vec(),
            services: vec![("cart".to_owned(), 0); 20],
            placements: vec![("After".to_owned(), homes.clone())],
        };
        let format = PageFormat::default();
        let column = map.column_width(format);
        let left = MARGIN + column;
        for (x, _) in map.corners(&homes, column) {
            assert!(x > left && x + service_width("cart", column) < left + column);
        }
        assert!(map.frame_height(&homes, column) > 3.0 * SERVICE_HEIGHT);
        assert_eq!(map.draw(format).matches(">cart<").count(), 20);
    }
}
