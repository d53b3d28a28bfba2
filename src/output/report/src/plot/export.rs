//! Converts SVG to PNG and PDF with an embedded font, so that output does not depend on installed
//! fonts.

use super::font::FONT;
use super::pdf::pdf;
use longhaul_core::storage::overwrite_policy::PNG_SOFTWARE;
use png::{BitDepth, ColorType, Encoder, EncodingError, Filter};
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::{Font, FontData, FontKey, FontResolver, Options, Resolvers, Tree};

/// Draws all text in the embedded font, whichever family it asks for.
struct EmbeddedFont;

impl FontResolver for EmbeddedFont {
    fn select_font(&self, _: &Font) -> Option<FontKey> {
        Some(FontKey(0))
    }

    fn select_fallback(&self, _: char, _: &Font, _: &[FontKey]) -> Option<FontKey> {
        None
    }

    fn load(&self, _: FontKey) -> Option<FontData> {
        Some(FontData::new(FONT.as_slice(), 0))
    }
}

/// Maximum width or height of a PNG, in pixels.
const MAX_SIDE: f32 = 16_384.0;

/// An error from converting an SVG.
#[derive(Debug, thiserror::Error)]
pub enum PlotError {
    /// The text is not an SVG document.
    #[error("cannot parse the image as SVG: {0}")]
    Svg(#[from] resvg::usvg::Error),
    /// The scaled picture is empty or too large.
    #[error("cannot draw an image of {width}×{height} pixels: each side must be 1 to {MAX_SIDE}")]
    Size { width: f32, height: f32 },
    /// The pixels could not be encoded.
    #[error("cannot encode the image as PNG: {0}")]
    Encode(#[from] EncodingError),
}

/// Parses an SVG using only the embedded font.
pub(super) fn tree(svg: &str) -> Result<Tree, PlotError> {
    let resolvers = Resolvers {
        font: &EmbeddedFont,
        ..Resolvers::default()
    };
    Ok(Tree::from_str(svg, &Options::default(), &resolvers)?)
}

/// File extensions of the supported picture formats.
pub const ENDINGS: [&str; 3] = ["svg", "png", "pdf"];

/// Converts `svg` to the format for `extension`. A PNG has `scale` pixels per SVG unit, or fewer if
/// a side would exceed 16,384 pixels.
pub fn converted(svg: &str, extension: &str, scale: f32) -> Result<Vec<u8>, PlotError> {
    match extension {
        "png" => {
            let tree = tree(svg)?;
            let size = tree.size();
            let max_scale = (MAX_SIDE - 1.0) / size.width().max(size.height());
            rasterize(&tree, scale.min(max_scale))
        }
        "pdf" => Ok(pdf(&tree(svg)?)),
        _ => Ok(svg.as_bytes().to_vec()),
    }
}

/// Draws `svg` with `scale` pixels per SVG unit (2 for a crisp picture on paper and screens) and
/// encodes it as PNG.
pub fn png(svg: &str, scale: f32) -> Result<Vec<u8>, PlotError> {
    rasterize(&tree(svg)?, scale)
}

fn rasterize(tree: &Tree, scale: f32) -> Result<Vec<u8>, PlotError> {
    let width = (tree.size().width() * scale).round();
    let height = (tree.size().height() * scale).round();
    let fits = [width, height]
        .iter()
        .all(|side| (1.0..=MAX_SIDE).contains(side));
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let canvas = fits
        .then(|| Pixmap::new(width as u32, height as u32))
        .flatten();
    let mut canvas = canvas.ok_or(PlotError::Size { width, height })?;
    resvg::render(
        tree,
        Transform::from_scale(scale, scale),
        &mut canvas.as_mut(),
    );
    Ok(encode(canvas)?)
}

/// Like `Pixmap::encode_png`, but adds a `Software` text chunk so that longhaul can later recognize
/// the file as its own.
fn encode(canvas: Pixmap) -> Result<Vec<u8>, EncodingError> {
    let mut bytes = Vec::new();
    let mut encoder = Encoder::new(&mut bytes, canvas.width(), canvas.height());
    encoder.set_color(ColorType::Rgba);
    encoder.set_depth(BitDepth::Eight);
    // Plots have large plain areas, for which trying each filter on each row gains little.
    encoder.set_filter(Filter::Up);
    encoder.add_text_chunk(PNG_SOFTWARE.0.to_owned(), PNG_SOFTWARE.1.to_owned())?;
    let mut writer = encoder.write_header()?;
    writer.write_image_data(&canvas.take_demultiplied())?;
    writer.finish()?;
    Ok(bytes)
}
