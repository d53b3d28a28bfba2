//! Converts a `usvg` tree to PDF, keeping text selectable.
//!
//! Only the shapes that the plots use are supported: no images, clips or filters.
//!
//! `svg2pdf` and `krilla-svg` need a second, older `usvg`. That adds 35 packages, among them the
//! abandoned `rustybuzz` and `ttf-parser`, whereas `pdf-writer` and `subsetter` add two.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::storage::overwrite_policy::PDF_CREATOR;
use miniz_oxide::deflate::compress_to_vec_zlib;
use pdf_writer::types::{
    CidFontType, ColorSpaceOperand, FontFlags, FunctionShadingType, LineCapStyle, LineJoinStyle,
    PaintType, SystemInfo, TilingType, UnicodeCmap,
};
use pdf_writer::{Content, Filter, Finish, Name, Pdf, Rect, Ref, Str, TextStr};
use resvg::tiny_skia::{self, PathSegment, Transform};
use resvg::usvg::{self, Color, Group, LineCap, LineJoin, LinearGradient, Node, Opacity, Paint};
use subsetter::{GlyphRemapper, subset};

use super::font::FONT;
use super::text_layout::width;

/// PDF points (72 per inch) per SVG unit (96 per inch).
const SCALE: f32 = 0.75;
/// Font design units per em.
const UNITS_PER_EM: f32 = 2_048.0;
const FONT_NAME: Name = Name(b"DejaVuSans");
const IDENTITY: SystemInfo = SystemInfo {
    registry: Str(b"Adobe"),
    ordering: Str(b"Identity"),
    supplement: 0,
};

/// A document under construction.
struct PdfWriter {
    pdf: Pdf,
    /// Number of the next object.
    next: Ref,
    patterns: Vec<Ref>,
    opacities: BTreeSet<u8>,
    glyphs: GlyphRemapper,
    /// The text of each glyph, by its number in this document.
    glyph_texts: BTreeMap<u16, String>,
}

/// Converts a picture into a document of one page.
pub(super) fn pdf(tree: &usvg::Tree) -> Vec<u8> {
    let mut writer = PdfWriter {
        pdf: Pdf::new(),
        next: Ref::new(1),
        patterns: Vec::new(),
        opacities: BTreeSet::new(),
        glyphs: GlyphRemapper::new(),
        glyph_texts: BTreeMap::new(),
    };
    // Write the info object first, since later runs recognize the file by its start.
    let info = writer.next.bump();
    writer.pdf.document_info(info).creator(TextStr(PDF_CREATOR));
    let size = tree.size();
    let width = size.width() * SCALE;
    let height = size.height() * SCALE;
    let mut content = Content::new();
    let to_page = Transform::from_row(SCALE, 0.0, 0.0, -SCALE, 0.0, height);
    writer.draw(&mut content, tree.root(), to_page);
    let [catalog, pages, page, drawing] = std::array::from_fn(|_| writer.next.bump());
    writer.stream(drawing, &content.finish());
    let font = writer.font();
    writer.pdf.catalog(catalog).pages(pages);
    writer.pdf.pages(pages).kids([page]).count(1);
    let mut page = writer.pdf.page(page);
    page.media_box(Rect::new(0.0, 0.0, width, height));
    page.parent(pages).contents(drawing);
    let mut resources = page.resources();
    resources.fonts().pair(FONT_NAME, font);
    let mut patterns = resources.patterns();
    for pattern in &writer.patterns {
        patterns.pair(Name(&pattern_name(*pattern)), *pattern);
    }
    patterns.finish();
    let mut states = resources.ext_g_states();
    for opacity in &writer.opacities {
        let share = f32::from(*opacity) / 255.0;
        let mut state = states.insert(Name(&[b'o', *opacity])).dict();
        state.pair(Name(b"ca"), share).pair(Name(b"CA"), share);
    }
    states.finish();
    resources.finish();
    page.finish();
    writer.pdf.finish()
}

fn pattern_name(pattern: Ref) -> Vec<u8> {
    format!("p{}", pattern.get()).into_bytes()
}

fn matrix(transform: Transform) -> [f32; 6] {
    let Transform {
        sx,
        kx,
        ky,
        sy,
        tx,
        ty,
    } = transform;
    [sx, ky, kx, sy, tx, ty]
}

fn rgb(Color { red, green, blue }: Color) -> [f32; 3] {
    [red, green, blue].map(|channel| f32::from(channel) / 255.0)
}

fn trace(content: &mut Content, path: &tiny_skia::Path) {
    let mut last = tiny_skia::Point::zero();
    for segment in path.segments() {
        match segment {
            PathSegment::MoveTo(to) => content.move_to(to.x, to.y),
            PathSegment::LineTo(to) => content.line_to(to.x, to.y),
            PathSegment::QuadTo(bend, to) => {
                let [first, second] = [last, to].map(|end| {
                    (
                        end.x + (bend.x - end.x) * 2.0 / 3.0,
                        end.y + (bend.y - end.y) * 2.0 / 3.0,
                    )
                });
                content.cubic_to(first.0, first.1, second.0, second.1, to.x, to.y)
            }
            PathSegment::CubicTo(first, second, to) => {
                content.cubic_to(first.x, first.y, second.x, second.y, to.x, to.y)
            }
            PathSegment::Close => content.close_path(),
        };
        if let PathSegment::MoveTo(to)
        | PathSegment::LineTo(to)
        | PathSegment::QuadTo(_, to)
        | PathSegment::CubicTo(_, _, to) = segment
        {
            last = to;
        }
    }
}

impl PdfWriter {
    fn stream(&mut self, number: Ref, data: &[u8]) {
        let data = compress_to_vec_zlib(data, 6);
        self.pdf.stream(number, &data).filter(Filter::FlateDecode);
    }

    fn draw(&mut self, content: &mut Content, group: &Group, transform: Transform) {
        let transform = transform.pre_concat(group.transform());
        for node in group.children() {
            match node {
                Node::Group(group) => self.draw(content, group, transform),
                Node::Path(path) => self.draw_path(content, path, transform),
                Node::Text(text) => self.draw_text(content, text, transform),
                Node::Image(_) => {}
            }
        }
    }

    fn draw_path(&mut self, content: &mut Content, path: &usvg::Path, transform: Transform) {
        content.save_state().transform(matrix(transform));
        if let Some(fill) = path.fill() {
            self.set_fill(content, fill, transform);
            trace(content, path.data());
            content.fill_nonzero();
        }
        if let Some(stroke) = path.stroke()
            && let Paint::Color(colour) = stroke.paint()
        {
            self.set_opacity(content, stroke.opacity());
            let [red, green, blue] = rgb(*colour);
            content.set_stroke_rgb(red, green, blue);
            content.set_line_width(stroke.width().get());
            content.set_dash_pattern(
                stroke.dasharray().unwrap_or_default().iter().copied(),
                stroke.dashoffset(),
            );
            if stroke.linecap() == LineCap::Round {
                content.set_line_cap(LineCapStyle::RoundCap);
            }
            if stroke.linejoin() == LineJoin::Round {
                content.set_line_join(LineJoinStyle::RoundJoin);
            }
            trace(content, path.data());
            content.stroke();
        }
        content.restore_state();
    }

    fn draw_text(&mut self, content: &mut Content, text: &usvg::Text, transform: Transform) {
        if text.layouted().iter().any(|span| span.stroke.is_some()) {
            // Draw the halo as outlines, so that searching does not find the text twice.
            self.draw(content, text.flattened(), transform);
        }
        content.save_state().begin_text().set_font(FONT_NAME, 1.0);
        for span in text.layouted() {
            if let Some(fill) = &span.fill {
                self.set_fill(content, fill, transform);
            }
            for glyph in &span.positioned_glyphs {
                let number = self
                    .glyphs
                    .remap(u16::try_from(glyph.id.0).unwrap_or_default());
                self.glyph_texts
                    .entry(number)
                    .or_insert_with(|| glyph.text.clone());
                let outline = transform.pre_concat(glyph.outline_transform());
                let glyph_transform = outline.pre_scale(UNITS_PER_EM, UNITS_PER_EM);
                content.set_text_matrix(matrix(glyph_transform));
                content.show(Str(&number.to_be_bytes()));
            }
        }
        content.end_text().restore_state();
    }

    fn set_opacity(&mut self, content: &mut Content, opacity: Opacity) {
        let opacity = opacity.to_u8();
        // Patterns have no graphics state resources, and need none.
        if opacity < u8::MAX || !self.opacities.is_empty() {
            self.opacities.insert(opacity);
            content.set_parameters(Name(&[b'o', opacity]));
        }
    }

    fn set_fill(&mut self, content: &mut Content, fill: &usvg::Fill, transform: Transform) {
        self.set_opacity(content, fill.opacity());
        let pattern = match fill.paint() {
            Paint::Color(colour) => {
                let [red, green, blue] = rgb(*colour);
                content.set_fill_rgb(red, green, blue);
                return;
            }
            Paint::LinearGradient(gradient) => self.shading(gradient, transform),
            Paint::Pattern(pattern) => self.tiles(pattern, transform),
            Paint::RadialGradient(_) => return,
        };
        self.patterns.push(pattern);
        content.set_fill_color_space(ColorSpaceOperand::Pattern);
        content.set_fill_pattern([], Name(&pattern_name(pattern)));
    }

    /// Writes a shading pattern for a gradient with evenly spaced stops.
    fn shading(&mut self, gradient: &LinearGradient, transform: Transform) -> Ref {
        let colours = gradient.stops().iter().map(usvg::Stop::color);
        let samples: Vec<u8> = colours
            .flat_map(|colour| [colour.red, colour.green, colour.blue])
            .collect();
        let [function, shading] = [self.next.bump(), self.next.bump()];
        let count = i32::try_from(gradient.stops().len()).unwrap_or(i32::MAX);
        let mut curve = self.pdf.sampled_function(function, &samples);
        curve.domain([0.0, 1.0]);
        curve.range([0.0, 1.0, 0.0, 1.0, 0.0, 1.0]);
        curve.size([count]).bits_per_sample(8);
        curve.finish();
        let mut pattern = self.pdf.shading_pattern(shading);
        pattern.matrix(matrix(transform.pre_concat(gradient.transform())));
        let mut axial = pattern.function_shading();
        axial.shading_type(FunctionShadingType::Axial);
        axial.color_space().device_rgb();
        axial.coords([gradient.x1(), gradient.y1(), gradient.x2(), gradient.y2()]);
        axial.function(function).extend([true, true]);
        shading
    }

    fn tiles(&mut self, pattern: &usvg::Pattern, transform: Transform) -> Ref {
        let mut content = Content::new();
        let opacities = std::mem::take(&mut self.opacities);
        self.draw(&mut content, pattern.root(), Transform::identity());
        self.opacities = opacities;
        let content = content.finish();
        let number = self.next.bump();
        let rect = pattern.rect();
        let mut tiles = self.pdf.tiling_pattern(number, &content);
        tiles.paint_type(PaintType::Colored);
        tiles.tiling_type(TilingType::ConstantSpacing);
        tiles.bbox(Rect::new(
            rect.left(),
            rect.top(),
            rect.right(),
            rect.bottom(),
        ));
        tiles.x_step(rect.width()).y_step(rect.height());
        tiles.matrix(matrix(transform.pre_concat(pattern.transform())));
        tiles.resources();
        number
    }

    /// Writes the part of the embedded font that the text needs.
    fn font(&mut self) -> Ref {
        let [font, cid_font, descriptor, file, cmap] = std::array::from_fn(|_| self.next.bump());
        // Subsetting cannot fail for the built-in font.
        self.stream(file, &subset(&FONT, 0, &self.glyphs).unwrap_or_default());
        let mut letters = UnicodeCmap::new(Name(b"Letters"), IDENTITY);
        for (glyph, text) in &self.glyph_texts {
            letters.pair_with_multiple(*glyph, text.chars());
        }
        self.stream(cmap, &letters.finish());
        let mut whole = self.pdf.type0_font(font);
        whole
            .base_font(FONT_NAME)
            .encoding_predefined(Name(b"Identity-H"));
        whole.descendant_font(cid_font).to_unicode(cmap);
        whole.finish();
        let mut glyphs = self.pdf.cid_font(cid_font);
        glyphs.subtype(CidFontType::Type2).base_font(FONT_NAME);
        glyphs.system_info(IDENTITY).font_descriptor(descriptor);
        glyphs.cid_to_gid_map_predefined(Name(b"Identity"));
        let mut widths = glyphs.widths();
        for (glyph, text) in &self.glyph_texts {
            #[allow(clippy::cast_possible_truncation)] // a few letters
            widths.consecutive(*glyph, [width(text, 1_000.0) as f32]);
        }
        widths.finish();
        glyphs.finish();
        let mut metrics = self.pdf.font_descriptor(descriptor);
        metrics.name(FONT_NAME).flags(FontFlags::NON_SYMBOLIC);
        metrics.bbox(Rect::new(-1_021.0, -463.0, 1_793.0, 1_232.0));
        metrics.italic_angle(0.0).ascent(928.0).descent(-236.0);
        metrics.cap_height(729.0).stem_v(80.0).font_file2(file);
        font
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use miniz_oxide::inflate::decompress_to_vec_zlib;

    use crate::plot::converted;

    #[test]
    fn pdf_has_page_and_text() {
        let svg = "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"400\" height=\"100\">\
                   <text x=\"9\" y=\"50\">Aµ</text></svg>";
        let bytes = converted(svg, "pdf", 1.0).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        for part in ["/Creator (longhaul)", "/Count 1", "/MediaBox [0 0 300 75]"] {
            assert!(text.contains(part), "{part}");
        }
        let starts = bytes
            .windows(7)
            .zip(7..)
            .filter(|(part, _)| part == b"stream\n");
        let streams = starts
            .filter_map(|(_, at)| decompress_to_vec_zlib(&bytes[at..]).ok())
            .collect::<Vec<_>>()
            .concat();
        let streams = String::from_utf8_lossy(&streams);
        for letter in ["<0041>", "<00B5>"] {
            assert!(streams.contains(letter), "{letter}");
        }
    }
}
