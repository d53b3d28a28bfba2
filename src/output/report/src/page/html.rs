//! Renders a [`Page`] as HTML.

use std::fmt::{Display, Write};

use super::{Block, Cell, CellStyle, ListItem, Page, PageFigure, PageTable, Section};
use crate::plot::{EscapedXml, PageFormat};

/// The style sheet, with light, dark and print variants.
const STYLE: &str = include_str!("style.css");

/// Renders `page` as HTML.
pub fn html(page: &Page) -> String {
    let mut writer = HtmlWriter::default();
    writer.page(page);
    writer.text
}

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

    fn page(&mut self, page: &Page) {
        self.header(page);
        if let Some(answer) = &page.answer {
            self.put("<section class=\"answer\" aria-labelledby=\"s1\">");
            if let Some(figure) = &page.main_figure {
                self.figure(figure);
            }
            self.section_body(1, answer);
            self.put("</section>");
        }
        if page.has_contents {
            self.contents(page);
        }
        let first = 1 + usize::from(page.answer.is_some());
        for (number, section) in (first..).zip(&page.sections) {
            self.put(format_args!("<section aria-labelledby=\"s{number}\">"));
            self.section_body(number, section);
            self.put("</section>");
        }
        self.put("</main>\n</body>\n</html>");
    }

    fn contents(&mut self, page: &Page) {
        self.put("<nav aria-label=\"Contents\">\n<ol>");
        for (number, section) in (1..).zip(page.all_sections()) {
            let title = EscapedXml(&section.title);
            self.put(format_args!("<li><a href=\"#s{number}\">{title}</a></li>"));
        }
        self.put("</ol>\n</nav>");
    }

    fn section_body(&mut self, number: usize, section: &Section) {
        let title = EscapedXml(&section.title);
        self.put(format_args!("<h2 id=\"s{number}\">{title}</h2>"));
        for block in &section.blocks {
            self.block(block);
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
            Block::Links(items) => self.links(items),
            Block::Graphs(svg) => self.put(format_args!(
                "<figure>\n<div class=\"scroll\" role=\"region\" tabindex=\"0\" \
                 aria-label=\"Graphs\">\n{svg}</div>\n</figure>"
            )),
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
            Block::Figure(figure) => self.figure(figure),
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

    fn links(&mut self, items: &[ListItem]) {
        if items.is_empty() {
            return;
        }

        self.put("<ul class=\"links\">");
        for item in items {
            let class = if item.is_alarm {
                " class=\"alarm\""
            } else {
                ""
            };
            let text = prose(&item.text);
            match item.target.as_deref().map(EscapedXml) {
                Some(id) => self.put(format_args!("<li{class}><a href=\"#{id}\">{text}</a></li>")),
                None => self.put(format_args!("<li{class}>{text}</li>")),
            }
        }
        self.put("</ul>");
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

    fn figure(&mut self, figure: &PageFigure) {
        self.figures += 1;
        let number = self.figures;
        let name = EscapedXml(&figure.name);
        let caption = EscapedXml(&figure.caption);
        let svg = figure.picture.svg(PageFormat::default());
        let svg = prefix_ids(&svg, &format!("f{number}-"));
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
fn prose(text: &str) -> String {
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
            Block::Links(vec![ListItem {
                text: strange.to_owned(),
                target: Some(strange.to_owned()),
                is_alarm: true,
            }]),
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
            has_contents: true,
            sections: vec![section],
            ..Page::default()
        }
    }

    fn single_step() -> (String, Vec<String>) {
        ("a".to_owned(), vec!["1".to_owned()])
    }

    fn figure_block(caption: &str, grid: &GridChart) -> Block {
        Block::Figure(Box::new(PageFigure {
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
