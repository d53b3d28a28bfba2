//! Arranges several line charts as one picture.

use super::heading::{Heading, MARGIN};
use super::picture::size;
use super::svg::{SvgNumber, SvgWriter};
use super::{LineChart, PageFormat};

/// Minimum page width for a two-column layout.
const TWO_COLUMNS: f64 = 600.0;

/// Draws `charts` under the first one's heading. In a single column, they also share its legend.
pub(super) fn panels(charts: &[LineChart], format: PageFormat) -> String {
    let columns = if format.width < TWO_COLUMNS { 1 } else { 2 };
    let (title, subtitle) = charts.first().map_or(("", &[][..]), |first| {
        (first.title.as_str(), &first.subtitle)
    });
    let heading = Heading::on(format, title, subtitle);
    let cell = PageFormat {
        width: format.width / columns as f64,
        has_heading: false,
    };
    let mut top = heading.bottom() - MARGIN;
    let mut groups = Vec::new();
    for row in charts.chunks(columns) {
        let mut height = 0.0_f64;
        for (column, chart) in row.iter().enumerate() {
            let mut chart = chart.clone();
            if columns == 1 && !groups.is_empty() {
                chart.lines.iter_mut().for_each(|line| line.name.clear());
            }
            let drawn = chart.draw(cell);
            height = height.max(size(&drawn).map_or(0.0, |[_, height]| height));
            groups.push(format!(
                "<g transform=\"translate({} {})\">\n{}</g>",
                SvgNumber(cell.width * column as f64),
                SvgNumber(top),
                body(&drawn)
            ));
        }
        top += height - MARGIN;
    }
    let mut svg = SvgWriter::new(format.width, top + MARGIN);
    heading.draw(&mut svg);
    for group in groups {
        svg.raw(format_args!("{group}"));
    }
    svg.finish(title)
}

/// Returns the content of an SVG without its root element, title and background.
fn body(svg: &str) -> &str {
    svg.splitn(4, '\n')
        .last()
        .unwrap_or_default()
        .trim_end_matches("</svg>\n")
}
