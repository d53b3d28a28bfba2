//! The heading of a plot: a title, and a subtitle with the sample size and source.

use super::PageFormat;
use super::svg::{GREY, INK, SvgWriter, TextStyle};
use super::text_layout::wrap;

/// The margin of every page.
pub(super) const MARGIN: f64 = 16.0;
/// Font size and line height of the title.
const TITLE: (f64, f64) = (17.0, 21.25);
const SUBTITLE: (f64, f64) = (11.5, 15.5);

/// A title and subtitle, wrapped to fit the page.
pub(super) struct Heading {
    title: Vec<String>,
    subtitle: Vec<String>,
}

impl Heading {
    /// Wraps the title and the non-empty subtitle `parts` to the page width.
    pub(super) fn new(title: &str, parts: &[String], page_width: f64) -> Self {
        let available = page_width - 2.0 * MARGIN;
        let parts: Vec<&str> = parts
            .iter()
            .map(|part| part.trim())
            .filter(|part| !part.is_empty())
            .collect();
        Self {
            title: wrap(title, TITLE.0, available),
            subtitle: wrap(&parts.join(" · "), SUBTITLE.0, available),
        }
    }

    /// Creates the heading for `format`. It is empty if `format` has headings turned off.
    pub(super) fn on(format: PageFormat, title: &str, parts: &[String]) -> Self {
        if format.has_heading {
            return Self::new(title, parts, format.width);
        }
        Self::new("", &[], format.width)
    }

    /// Returns the y coordinate of the heading's bottom edge.
    pub(super) fn bottom(&self) -> f64 {
        MARGIN + self.title.len() as f64 * TITLE.1 + self.subtitle.len() as f64 * SUBTITLE.1
    }

    /// Draws the heading at the top of the page.
    pub(super) fn draw(&self, svg: &mut SvgWriter) {
        let mut y = MARGIN;
        let parts = [(&self.title, TITLE, INK), (&self.subtitle, SUBTITLE, GREY)];
        for (lines, (size, height), colour) in parts {
            for line in lines {
                y += height;
                svg.text(
                    (MARGIN, y - size * 0.25),
                    TextStyle::new(size, colour),
                    line,
                );
            }
        }
    }
}
