//! A small SVG writer with text escaping, compact number formatting and the few shapes that the
//! plots need.

use std::fmt::{self, Display, Write};

use crate::Rgb;
use longhaul_core::storage::overwrite_policy::SVG_FONT;

/// Font size of axis titles.
pub(super) const AXIS_SIZE: f64 = 13.0;
/// Font size of tick labels and legends.
pub(super) const TICK_SIZE: f64 = 11.0;

/// The colour of axes, ticks and labels.
pub(super) const INK: Rgb = Rgb(38, 38, 38);
/// The colour of secondary text.
pub(super) const GREY: Rgb = Rgb(89, 89, 89);
/// The colour of grid lines.
pub(super) const FAINT: Rgb = Rgb(222, 222, 222);

pub(super) type Point = (f64, f64);

/// An SVG document under construction.
pub(super) struct SvgWriter {
    body: String,
    size: Point,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct TextStyle {
    pub(super) size: f64,
    colour: Rgb,
    /// Attribute that aligns the text relative to its point.
    anchor: &'static str,
    /// Clockwise rotation around the anchor point, in degrees.
    turn: f64,
}

/// Text style of tick labels.
pub(super) const TICK: TextStyle = TextStyle::new(TICK_SIZE, INK);
/// Text style of axis titles.
pub(super) const AXIS: TextStyle = TextStyle::new(AXIS_SIZE, INK);

impl TextStyle {
    pub(super) const fn new(size: f64, colour: Rgb) -> Self {
        Self {
            size,
            colour,
            anchor: "",
            turn: 0.0,
        }
    }

    pub(super) const fn middle(mut self) -> Self {
        self.anchor = " text-anchor=\"middle\"";
        self
    }

    pub(super) const fn end(mut self) -> Self {
        self.anchor = " text-anchor=\"end\"";
        self
    }

    pub(super) const fn colour(mut self, colour: Rgb) -> Self {
        self.colour = colour;
        self
    }

    pub(super) const fn rotated(mut self, degrees: f64) -> Self {
        self.turn = degrees;
        self
    }
}

/// Displays a coordinate or length with at most two decimals and no trailing zeros.
pub(super) struct SvgNumber(pub(super) f64);

impl Display for SvgNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounded = (self.0 * 100.0).round() / 100.0;
        // Adding zero turns a negative zero into a plain one.
        write!(f, "{}", rounded + 0.0)
    }
}

/// Displays text with XML special characters escaped and forbidden characters replaced or removed.
pub(crate) struct EscapedXml<'a>(pub(crate) &'a str);

impl Display for EscapedXml<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in self.0.chars() {
            match c {
                '&' => f.write_str("&amp;")?,
                '<' => f.write_str("&lt;")?,
                '>' => f.write_str("&gt;")?,
                '"' => f.write_str("&quot;")?,
                '\'' => f.write_str("&#39;")?,
                '\u{fffe}' | '\u{ffff}' => {}
                c if c.is_control() => f.write_char(' ')?,
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

/// Returns the SVG path data for a polyline.
pub(super) fn path(points: impl IntoIterator<Item = Point>) -> String {
    let points: Vec<String> = points
        .into_iter()
        .map(|(x, y)| format!("{} {}", SvgNumber(x), SvgNumber(y)))
        .collect();
    format!("M{}", points.join("L"))
}

impl SvgWriter {
    pub(super) fn new(width: f64, height: f64) -> Self {
        Self {
            body: String::new(),
            size: (width.ceil(), height.ceil()),
        }
    }

    pub(super) fn width(&self) -> f64 {
        self.size.0
    }

    /// Adds raw markup without escaping it.
    pub(super) fn raw(&mut self, markup: impl Display) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.body, "{markup}");
    }

    /// Adds text at a point on its baseline.
    pub(super) fn text(&mut self, (x, y): Point, style: TextStyle, text: &str) {
        let x = SvgNumber(x);
        let y = SvgNumber(y);
        let size = SvgNumber(style.size);
        let TextStyle { colour, anchor, .. } = style;
        let turn = match style.turn {
            0.0 => String::new(),
            turn => format!(" transform=\"rotate({turn} {x} {y})\""),
        };
        let text = EscapedXml(text);
        self.raw(format_args!(
            "<text x=\"{x}\" y=\"{y}\" font-size=\"{size}\" fill=\"{colour}\"{anchor}{turn}>{text}</text>"
        ));
    }

    /// Adds text that is vertically centred on a point.
    pub(super) fn label(&mut self, (x, y): Point, style: TextStyle, text: &str) {
        self.text((x, y + style.size * 0.36), style, text);
    }

    /// Adds text with a white halo, so that it stays legible over lines.
    pub(super) fn text_with_halo(&mut self, at: Point, style: TextStyle, text: &str) {
        self.raw("<g stroke=\"#ffffff\" stroke-width=\"3.4\" stroke-linejoin=\"round\" paint-order=\"stroke\">");
        self.text(at, style, text);
        self.raw("</g>");
    }

    /// Adds a straight line. `extra` holds additional attributes.
    pub(super) fn line(&mut self, from: Point, to: Point, colour: Rgb, extra: &str) {
        let [x1, y1, x2, y2] = [from.0, from.1, to.0, to.1].map(SvgNumber);
        self.raw(format_args!(
            "<line x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\" stroke=\"{colour}\" {extra}/>"
        ));
    }

    /// Adds a thin line in the axis style.
    pub(super) fn tick(&mut self, from: Point, to: Point) {
        self.line(from, to, INK, "stroke-width=\"0.8\"");
    }

    /// Adds a rectangle. `extra` holds additional attributes.
    pub(super) fn rect(&mut self, (x, y): Point, (width, height): Point, extra: impl Display) {
        let [x, y, width, height] = [x, y, width, height].map(SvgNumber);
        self.raw(format_args!(
            "<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" {extra}/>"
        ));
    }

    /// Adds a rectangle with a thin outline and the given `fill`.
    pub(super) fn frame(&mut self, corner: Point, size: Point, fill: &str) {
        let extra = format_args!("fill=\"{fill}\" stroke=\"{INK}\" stroke-width=\"0.8\"");
        self.rect(corner, size, extra);
    }

    /// Defines a colour gradient from left to right, or from bottom to top if `is_vertical`.
    pub(super) fn gradient(&mut self, name: &str, is_vertical: bool, colour: impl Fn(f64) -> Rgb) {
        let ends = if is_vertical {
            " x1=\"0\" y1=\"1\" x2=\"0\" y2=\"0\""
        } else {
            ""
        };
        self.raw(format_args!("<defs><linearGradient id=\"{name}\"{ends}>"));
        for share in (0..=40).map(|step| f64::from(step) / 40.0) {
            let colour = colour(share);
            self.raw(format_args!(
                "<stop offset=\"{share}\" stop-color=\"{colour}\"/>"
            ));
        }
        self.raw("</linearGradient></defs>");
    }

    /// Returns the complete document with a white background, and `title` for screen readers.
    pub(super) fn finish(self, title: &str) -> String {
        let (width, height) = self.size;
        let title = EscapedXml(title);
        let body = self.body;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
             viewBox=\"0 0 {width} {height}\" {SVG_FONT}>\n\
             <title>{title}</title>\n<rect width=\"100%\" height=\"100%\" fill=\"#ffffff\"/>\n{body}</svg>\n"
        )
    }
}
