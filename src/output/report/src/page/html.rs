//! Renders a [`Page`] as HTML.

use std::fmt::{Display, Write};

use super::{Attachment, Block, Cell, CellStyle, Page, PageTable, Section};
use crate::plot::{Diagram, EscapedXml, PageFormat};

/// The style sheet, with light, dark and print variants.
const STYLE: &str = include_str!("style.css");

/// Title of a first section that precedes the table of contents and has its picture at its side.
/// The first line of the page's lead is then styled as the question.
pub const ANSWER_SECTION: &str = "Answer";

/// Renders `page` as HTML.
pub fn html(page: &Page) -> String {
    html_with(page, &[])
}

/// A picture that is drawn already, and that ends a section of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SectionFigure {
    /// The title of the section.
    pub section: &'static str,
    /// The file name, without directory or extension.
    pub name: String,
    pub caption: String,
    pub svg: String,
}

/// A diagram that ends a section of a page.
#[derive(Debug, Clone, PartialEq)]
pub struct DiagramFigure {
    /// The title of the section.
    pub section: &'static str,
    /// The file name, without directory or extension.
    pub name: String,
    pub caption: String,
    pub diagram: Diagram,
}

impl DiagramFigure {
    /// Draws the diagram for the page.
    pub fn draw(&self) -> SectionFigure {
        SectionFigure {
            section: self.section,
            name: self.name.clone(),
            caption: self.caption.clone(),
            svg: self.diagram.svg(PageFormat::default()),
        }
    }
}

/// Renders `page` as HTML, with further pictures.
pub fn html_with(page: &Page, figures: &[SectionFigure]) -> String {
    let mut writer = HtmlWriter::default();
    writer.page(page, figures);
    writer.text
}

/// Renders `page` as HTML without a table of contents. Each attachment ends its section.
pub(crate) fn html_with_attachments(page: &Page, attachments: &[(&str, Attachment)]) -> String {
    let mut writer = HtmlWriter::default();
    writer.header(page);

    for (number, section) in (1..).zip(&page.sections) {
        writer.put(format_args!("<section aria-labelledby=\"s{number}\">"));
        writer.section_body(number, section);
        for (title, attachment) in attachments {
            if *title == section.title {
                writer.put(attachment);
            }
        }
        writer.put("</section>");
    }

    writer.put(FOOTER);
    writer.text
}

const FOOTER: &str = "</main>\n</body>\n</html>";

/// Maximum length of a mean with its range. A longer cell has remarks, and may wrap.
const MAX_UNBROKEN: usize = 28;

#[derive(Default)]
struct HtmlWriter {
    text: String,
    /// Number of figures rendered so far, used to give each figure's SVG elements unique IDs.
    figures: usize,
    /// Number of figures outside collapsed sections. Only these are numbered, so that the visible
    /// numbers have no gaps.
    numbered: usize,
    is_folded: bool,
}

impl HtmlWriter {
    /// Adds a line of markup.
    fn put(&mut self, markup: impl Display) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "{markup}");
    }

    fn header(&mut self, page: &Page) {
        let title = EscapedXml(&page.title);
        self.put("<!DOCTYPE html>");
        self.put("<html lang=\"en\" xmlns=\"http://www.w3.org/1999/xhtml\">\n<head>\n<meta charset=\"utf-8\"/>");
        self.put("<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>");
        self.put(format_args!(
            "<title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<header>\n<h1>{title}</h1>"
        ));
        for lead in page.lead.iter().map(|lead| EscapedXml(lead)) {
            self.put(format_args!("<p class=\"lead\">{lead}</p>"));
        }
        self.put("</header>\n<main>");
    }

    fn page(&mut self, page: &Page, figures: &[SectionFigure]) {
        self.header(page);
        let mut sections = (1..).zip(&page.sections).peekable();
        if let Some((_, answer)) = sections.next_if(|(_, first)| first.title == ANSWER_SECTION) {
            self.put("<section class=\"answer\" aria-labelledby=\"s1\">");
            self.attachments(answer, figures);
            self.section_body(1, answer);
            self.put("</section>");
        }
        self.put("<nav aria-label=\"Contents\">\n<ol>");
        let titles = page
            .sections
            .iter()
            .map(|section| EscapedXml(&section.title));
        for (number, title) in (1..).zip(titles) {
            self.put(format_args!("<li><a href=\"#s{number}\">{title}</a></li>"));
        }
        self.put("</ol>\n</nav>");
        for (number, section) in sections {
            self.put(format_args!("<section aria-labelledby=\"s{number}\">"));
            self.section_body(number, section);
            self.attachments(section, figures);
            self.put("</section>");
        }
        self.put(FOOTER);
    }

    fn section_body(&mut self, number: usize, section: &Section) {
        let title = EscapedXml(&section.title);
        self.put(format_args!("<h2 id=\"s{number}\">{title}</h2>"));
        for block in &section.blocks {
            self.block(block);
        }
    }

    fn attachments(&mut self, section: &Section, figures: &[SectionFigure]) {
        for attachment in figures {
            if attachment.section == section.title {
                self.figure(&attachment.name, &attachment.caption, &attachment.svg);
            }
        }
    }

    fn block(&mut self, block: &Block) {
        match block {
            Block::Heading(text) => self.put(format_args!("<h3>{}</h3>", EscapedXml(text))),
            Block::Text(text) => self.put(format_args!("<p>{}</p>", prose(text))),
            Block::Notice(text) => {
                self.put(format_args!("<p class=\"notice\">{}</p>", prose(text)));
            }
            Block::List(points) => {
                self.put("<ul>");
                for point in points {
                    self.put(format_args!("<li>{}</li>", prose(point)));
                }
                self.put("</ul>");
            }
            Block::Code(text) => {
                // Escaped text has no line breaks.
                let lines = text
                    .lines()
                    .map(|line| EscapedXml(line).to_string())
                    .collect::<Vec<_>>()
                    .join("\n");
                self.put(format_args!("<pre><code>{lines}</code></pre>"));
            }
            Block::Table(table) => self.table(table),
            Block::Figure(figure) => {
                let svg = figure.picture.svg(PageFormat::default());
                self.figure(&figure.name, &figure.caption, &svg);
            }
            Block::Fold(title, blocks) => {
                let title = EscapedXml(title);
                self.put(format_args!("<details>\n<summary>{title}</summary>"));
                let was_folded = std::mem::replace(&mut self.is_folded, true);
                for block in blocks {
                    self.block(block);
                }
                self.is_folded = was_folded;
                self.put("</details>");
            }
        }
    }

    fn table(&mut self, table: &PageTable) {
        let caption = EscapedXml(&table.caption);
        self.put(format_args!(
            "<div class=\"scroll\" role=\"region\" tabindex=\"0\" aria-label=\"{caption}\">\n<table>"
        ));
        self.put(format_args!("<caption>{caption}</caption>"));
        if !table.head.is_empty() {
            self.put("<thead>\n<tr>");
            let first = table.rows.first();
            for (index, text) in table.head.iter().enumerate() {
                let tone = first.and_then(|row| row.get(index)).map(|cell| cell.tone);
                let class = match tone {
                    Some(CellStyle::Number | CellStyle::Best | CellStyle::Alarm) => {
                        class(CellStyle::Number)
                    }
                    _ => "",
                };
                let text = EscapedXml(text);
                self.put(format_args!("<th scope=\"col\"{class}>{text}</th>"));
            }
            self.put("</tr>\n</thead>");
        }
        self.put("<tbody>");
        for row in &table.rows {
            self.put("<tr>");
            for (index, cell) in row.iter().enumerate() {
                let text = content(cell);
                let class = class(cell.tone);
                if index == 0 {
                    self.put(format_args!("<th scope=\"row\"{class}>{text}</th>"));
                } else if cell.tone == CellStyle::Number && cell.text.chars().count() > MAX_UNBROKEN
                {
                    self.put(format_args!("<td{class} data-long=\"\">{text}</td>"));
                } else {
                    self.put(format_args!("<td{class}>{text}</td>"));
                }
            }
            self.put("</tr>");
        }
        self.put("</tbody>\n</table>\n</div>");
    }

    fn figure(&mut self, name: &str, caption: &str, svg: &str) {
        self.figures += 1;
        let number = self.figures;
        let name = EscapedXml(name);
        let caption = EscapedXml(caption);
        let svg = prefix_ids(svg, &format!("f{number}-"));
        let label = if self.is_folded {
            "Figure".to_owned()
        } else {
            self.numbered += 1;
            format!("Figure {}", self.numbered)
        };
        self.put(format_args!("<figure id=\"{name}\">"));
        self.put(format_args!(
            "<div class=\"scroll\" role=\"region\" tabindex=\"0\" aria-label=\"{label}\">\n{svg}</div>"
        ));
        self.put(format_args!(
            "<figcaption>{label}. {caption}</figcaption>\n</figure>"
        ));
    }
}

/// Renders a cell's text and note.
fn content(cell: &Cell) -> String {
    let text = prose(&cell.text);
    if cell.note.is_empty() {
        text
    } else {
        format!("{text}<br/><small>{}</small>", prose(&cell.note))
    }
}

/// Escapes text, keeping each percent sign on the same line as its number.
pub(super) fn prose(text: &str) -> String {
    EscapedXml(text).to_string().replace(" %", "\u{a0}%")
}

fn class(style: CellStyle) -> &'static str {
    match style {
        CellStyle::Plain => "",
        CellStyle::Short => " class=\"short\"",
        CellStyle::Number => " class=\"number\"",
        CellStyle::Best => " class=\"best\"",
        CellStyle::Alarm => " class=\"number no\"",
        CellStyle::Yes => " class=\"yes\"",
        CellStyle::No => " class=\"no\"",
        CellStyle::Open => " class=\"open\"",
    }
}

/// Prefixes the IDs of an SVG's gradients and patterns, so that they are unique within a page. Text
/// content is unaffected, because its quotes are escaped.
fn prefix_ids(svg: &str, prefix: &str) -> String {
    svg.replace(" id=\"", &format!(" id=\"{prefix}"))
        .replace("url(#", &format!("url(#{prefix}"))
}

#[cfg(test)]
mod tests {
    use roxmltree::{Document, ParsingOptions};

    use super::*;
    use crate::plot::{Axis, GridCell, GridChart};

    fn page() -> Page {
        let strange = "<script>alert(\"&\")</script>\u{1b}";
        let cell = GridCell::Best {
            category: 0,
            sure: false,
        };
        let grid = GridChart {
            title: "a".to_owned(),
            subtitle: Vec::new(),
            x: single_step(),
            y: single_step(),
            scale: Axis::percent("share"),
            panels: vec![("best".to_owned(), vec![cell])],
            categories: vec!["one".to_owned()],
        };
        let table = PageTable {
            caption: strange.to_owned(),
            head: vec!["what".to_owned(), "number".to_owned()],
            rows: vec![vec![
                Cell::plain(strange).with_note(strange),
                Cell::new("1", CellStyle::Number),
            ]],
        };
        let blocks = vec![
            Block::Heading(strange.to_owned()),
            Block::Text(strange.to_owned()),
            Block::Notice(strange.to_owned()),
            Block::List(vec![strange.to_owned()]),
            Block::Code(format!("a\n{strange}")),
            Block::Table(table),
            figure_block(strange, &grid),
            Block::Fold(strange.to_owned(), vec![figure_block(strange, &grid)]),
        ];
        let section = Section {
            title: strange.to_owned(),
            blocks,
        };
        Page {
            title: strange.to_owned(),
            lead: vec![strange.to_owned()],
            sections: vec![section],
        }
    }

    fn single_step() -> (String, Vec<String>) {
        ("a".to_owned(), vec!["1".to_owned()])
    }

    fn figure_block(caption: &str, grid: &GridChart) -> Block {
        Block::Figure(Box::new(super::super::PageFigure {
            name: "bars".to_owned(),
            caption: caption.to_owned(),
            picture: grid.clone().into(),
        }))
    }

    #[test]
    fn page_is_well_formed_with_untrusted_text() {
        let text = html(&page());
        let options = ParsingOptions {
            allow_dtd: true,
            ..ParsingOptions::default()
        };
        let document = Document::parse_with_options(&text, options).expect("well-formed");
        assert!(!text.contains('\u{1b}') && !text.contains("<script"));
        for (name, expected) in [("h1", 1), ("h2", 1), ("h3", 1), ("figure", 2), ("svg", 2)] {
            let found = document
                .descendants()
                .filter(|node| node.tag_name().name() == name);
            assert_eq!(found.count(), expected, "{name}");
        }
    }

    #[test]
    fn figure_ids_are_unique() {
        let text = html(&page());
        for number in [1, 2] {
            assert!(text.contains(&format!("id=\"f{number}-open\"")));
            assert!(text.contains(&format!("url(#f{number}-open)")));
        }
        assert_eq!(page().figures().len(), 2);
    }

    #[test]
    fn table_headers_have_scope_attribute() {
        let text = html(&page());
        assert!(!text.contains("<th>"));
        assert!(text.contains("<th scope=\"col\" class=\"number\">number</th>"));
    }
}
