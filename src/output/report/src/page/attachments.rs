//! Content with links within a page, which the released [`Block`](super::Block) cannot express.

use std::fmt;

use super::html::prose;
use crate::plot::EscapedXml;

pub(crate) enum Attachment {
    List(Vec<ListItem>),
    /// A collapsed list, with its title.
    FoldedList(String, Vec<ListItem>),
    /// An SVG picture whose IDs are unique within the page.
    Graphs(String),
}

pub(crate) struct ListItem {
    pub text: String,
    /// The ID of the element that the item links to.
    pub target: Option<String>,
    pub is_alarm: bool,
}

impl fmt::Display for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::List(items) => write_list(f, items),
            Self::FoldedList(title, items) => {
                writeln!(f, "<details>\n<summary>{}</summary>", EscapedXml(title))?;
                write_list(f, items)?;
                write!(f, "</details>")
            }
            Self::Graphs(svg) => write!(
                f,
                "<figure>\n<div class=\"scroll\" role=\"region\" tabindex=\"0\" \
                 aria-label=\"Graphs\">\n{svg}</div>\n</figure>"
            ),
        }
    }
}

fn write_list(f: &mut fmt::Formatter<'_>, items: &[ListItem]) -> fmt::Result {
    if items.is_empty() {
        return Ok(());
    }

    writeln!(f, "<ul class=\"links\">")?;
    for item in items {
        let class = if item.is_alarm {
            " class=\"alarm\""
        } else {
            ""
        };
        let text = prose(&item.text);
        match &item.target {
            Some(id) => writeln!(
                f,
                "<li{class}><a href=\"#{}\">{text}</a></li>",
                EscapedXml(id)
            )?,
            None => writeln!(f, "<li{class}>{text}</li>")?,
        }
    }
    writeln!(f, "</ul>")
}
