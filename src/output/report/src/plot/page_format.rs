//! [`PageFormat`]: the page that a picture is drawn for.

/// The target width of a picture, and whether it has a heading.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PageFormat {
    /// The width in SVG units (96 per inch).
    pub width: f64,
    /// True if the title and subtitle are drawn. In a publication, the caption replaces them.
    pub has_heading: bool,
}

/// The default page of a report.
pub(super) const PAGE: PageFormat = PageFormat {
    width: 760.0,
    has_heading: true,
};

/// SVG units per millimetre.
const PER_MM: f64 = 96.0 / 25.4;

impl Default for PageFormat {
    fn default() -> Self {
        PAGE
    }
}

impl PageFormat {
    /// Creates a page as wide as a publication's column.
    pub fn column(millimetres: f64, has_heading: bool) -> Self {
        Self {
            width: millimetres * PER_MM,
            has_heading,
        }
    }

    /// Returns a copy with a different width.
    pub(super) fn with_width(self, width: f64) -> Self {
        Self { width, ..self }
    }

    /// Scales a plot's `usual` height down for a narrow column, to limit distortion.
    pub(super) fn height(self, usual: f64) -> f64 {
        let share = (self.width / PAGE.width).clamp(0.0, 1.0);
        (usual * share.sqrt()).round()
    }
}
