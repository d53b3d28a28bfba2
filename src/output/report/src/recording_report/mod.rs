//! Presents the [`History`] of a recording as a terminal summary, a page, JSON and a picture.

mod changes;
mod highlights;
mod json;
mod page;
mod rankings;
mod sentences;
#[cfg(test)]
mod tests;

use longhaul_core::message::Message;

use crate::number_format::counted;
use crate::plot::path_graphs;
use crate::recording::History;
use highlights::{Highlight, highlights};

pub use changes::changes;
pub use json::json;
pub use page::{PAGE_START, page};

/// Maximum number of graphs in a picture.
pub const MAX_PICTURE_GRAPHS: usize = 20;
/// Number of lines for incidents in the summary and on the page's first screen.
const MAX_HIGHLIGHTS: usize = 7;

/// Returns at most ten lines on the recording in `file`. `page` names the page, if one was written.
pub fn summary(history: &History, file: &str, page: Option<&str>) -> Vec<Message> {
    let overview = format!("{file}: {}", sentences::overview(history));
    let mut messages = vec![Message::result(overview)];
    messages.extend(sentences::no_incidents(history).map(Message::result));

    let (lines, left_out) = first_lines(history, &highlights(history));
    messages.extend(lines);
    let more = format!("and {}", counted(left_out, "more incident"));
    messages.extend(match (left_out, page) {
        (0, None) => None,
        (0, Some(page)) => Some(Message::pointer(format!("wrote {page}"))),
        (_, None) => Some(Message::pointer(more)),
        (_, Some(page)) => Some(Message::pointer(format!("{more}; wrote all to {page}"))),
    });

    messages.extend(sentences::verdict(history).map(Message::verdict));
    messages
}

/// Returns the lines on what is wrong at the end of the recording in `file`, which may be none.
pub fn alarm(history: &History, file: &str) -> Vec<Message> {
    if !history.needs_attention() {
        return Vec::new();
    }

    let mut wrong = highlights(history);
    wrong.retain(Highlight::is_wrong);
    let (mut messages, left_out) = first_lines(history, &wrong);
    if left_out > 0 {
        let more = counted(left_out, "more incident");
        messages.push(Message::pointer(format!("and {more}, which --json lists")));
    }

    let verdict = sentences::verdict(history);
    messages.extend(verdict.map(|verdict| Message::verdict(format!("{verdict} ({file})"))));
    messages
}

/// Returns the first of `lines`, and the number of incidents that the others stand for.
fn first_lines(history: &History, lines: &[Highlight]) -> (Vec<Message>, usize) {
    let (shown, rest) = lines.split_at(lines.len().min(MAX_HIGHLIGHTS));
    let messages = shown.iter().map(|line| {
        let mark = if line.is_wrong() { '!' } else { ' ' };
        Message::result(format!("{mark} {}", sentences::highlight(history, line)))
    });
    (messages.collect(), rest.iter().map(|line| line.count).sum())
}

/// Draws the graphs of up to [`MAX_PICTURE_GRAPHS`] paths as SVG.
pub fn picture(history: &History, title: &str, source: &str) -> String {
    let mut paths = rankings::graph_order(history, MAX_PICTURE_GRAPHS);
    let mut subtitle = vec![source.to_owned(), sentences::period(history)];
    if paths.len() > MAX_PICTURE_GRAPHS {
        let all = counted(paths.len(), "path");
        subtitle.push(format!(
            "the {MAX_PICTURE_GRAPHS} of {all} that changed most"
        ));
        paths.truncate(MAX_PICTURE_GRAPHS);
    }
    path_graphs(title, &subtitle, history, &paths)
}
