//! A report as a single self-contained HTML page without scripts. All text is escaped, and the page
//! is also well-formed XML.

mod html;

use crate::plot::Picture;

pub use html::html;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Page {
    pub title: String,
    /// Introductory lines shown below the title.
    pub lead: Vec<String>,
    /// A first section that precedes the table of contents. The first line of the lead is then
    /// styled as the question.
    pub answer: Option<Section>,
    /// A copy of a figure, which stands beside the answer.
    pub main_figure: Option<PageFigure>,
    /// True if a table of contents lists the sections.
    pub has_contents: bool,
    pub sections: Vec<Section>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Section {
    pub title: String,
    pub blocks: Vec<Block>,
}

/// A content block in a section.
#[derive(Debug, Clone, PartialEq)]
pub enum Block {
    /// A heading within the section.
    Heading(String),
    Text(String),
    /// A highlighted paragraph.
    Notice(String),
    List(Vec<String>),
    /// A list whose items link to other parts of the page.
    Links(Vec<ListItem>),
    /// Preformatted text.
    Code(String),
    Table(PageTable),
    Figure(Box<PageFigure>),
    /// An SVG picture without a caption, whose IDs are link targets and unique within the page.
    Graphs(String),
    /// Content that is collapsed on screen. It is printed only if the reader has expanded it.
    Fold(String, Vec<Block>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListItem {
    pub text: String,
    /// The ID of the element that the item links to.
    pub target: Option<String>,
    pub is_alarm: bool,
}

/// A table; the first cell of each row is its heading.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PageTable {
    pub caption: String,
    /// The column headings; empty for a table of names and values.
    pub head: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Cell {
    pub text: String,
    /// Small print below the text.
    pub note: String,
    pub tone: CellStyle,
}

/// The visual style of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CellStyle {
    Plain,
    /// A short label that takes only the width it needs.
    Short,
    /// A right-aligned number.
    Number,
    Best,
    /// A number highlighted as a problem.
    Alarm,
    Yes,
    No,
    Open,
}

impl Cell {
    pub fn new(text: impl Into<String>, style: CellStyle) -> Self {
        Self {
            text: text.into(),
            note: String::new(),
            tone: style,
        }
    }

    #[must_use]
    pub fn with_note(self, note: impl Into<String>) -> Self {
        let note = note.into();
        Self { note, ..self }
    }

    pub fn plain(text: impl Into<String>) -> Self {
        Self::new(text, CellStyle::Plain)
    }
}

/// A captioned picture and its file name.
#[derive(Debug, Clone, PartialEq)]
pub struct PageFigure {
    /// The file name, without directory or extension.
    pub name: String,
    /// The caption, which describes the figure and how to read it.
    pub caption: String,
    pub picture: Picture,
}

impl Page {
    fn all_sections(&self) -> impl Iterator<Item = &Section> {
        self.answer.iter().chain(&self.sections)
    }

    /// Returns the figures of all sections in page order.
    pub fn figures(&self) -> Vec<&PageFigure> {
        fn collect<'a>(blocks: &'a [Block], found: &mut Vec<&'a PageFigure>) {
            for block in blocks {
                match block {
                    Block::Figure(figure) => found.push(figure),
                    Block::Fold(_, blocks) => collect(blocks, found),
                    _ => {}
                }
            }
        }
        let mut found = Vec::new();
        self.all_sections()
            .for_each(|section| collect(&section.blocks, &mut found));
        found
    }
}
