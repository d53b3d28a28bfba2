//! Presents the [`History`] of a recording as a terminal summary, a page and a picture.

mod rankings;
mod sentences;
#[cfg(test)]
mod tests;

use longhaul_core::shell_quoting::quoted;
use longhaul_core::units::Delay;

use crate::heat_map::node_name;
use crate::number_format::counted;
use crate::page::{Block, Page, PageFigure, Section, SectionFigure, html_with};
use crate::plot::path_graphs;
use crate::recording::{History, PathHistory};
use crate::{HeatMap, HeatMapKind};

/// Start of every page, by which a later report recognises a file that it may replace.
pub const PAGE_START: &str = "<!DOCTYPE html>\n<!-- longhaul report of a recording -->";

/// Maximum number of graphs in a picture.
pub const MAX_PICTURE_GRAPHS: usize = 20;
const MAX_PAGE_GRAPHS: usize = 100;
/// Number of graphs that share a legend, which is about one screen.
const GRAPHS_PER_FIGURE: usize = 4;
/// Number of incidents in the summary and on the page's first screen.
const TOP_INCIDENTS: usize = 8;
const MAX_INCIDENTS: usize = 500;

const GRAPHS: &str = "Graphs";
const GRAPH_GUIDE: &str = "The line is the median one-way delay, coloured by the mean loss. The strip \
    below it shows the worst loss of one sample, and a triangle marks a sample above the scale. \
    Paths with incidents come first.";

/// Returns the period and the most important incidents of the recording in `file`, one per line.
pub fn summary(history: &History, file: &str) -> String {
    let mut lines = vec![
        format!("{file}: {}", sentences::size(history)),
        sentences::period(history),
        String::new(),
    ];
    let count = history.incidents.len();
    if count == 0 {
        lines.push(sentences::no_incidents(history));
    } else {
        lines.push(format!("{}:", counted(count, "incident")));
    }
    for incident in history.incidents.iter().take(TOP_INCIDENTS) {
        lines.push(format!("  {}", sentences::incident(history, incident)));
    }
    if count > TOP_INCIDENTS {
        lines.push(format!(
            "  and {} more; see the page",
            count - TOP_INCIDENTS
        ));
    }
    lines.extend(history.notes.iter().map(|note| format!("note: {note}")));
    lines.join("\n") + "\n"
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

/// Renders the report of the recording in `file` as a self-contained HTML page. `selection` has the
/// options that selected a part of it, if any.
pub fn page(history: &History, file: &str, selection: &str) -> String {
    let paths = rankings::graph_order(history, MAX_PAGE_GRAPHS);
    let (drawn, omitted) = paths.split_at(paths.len().min(MAX_PAGE_GRAPHS));
    let mut sections = vec![
        section("Incidents", incident_blocks(history)),
        section("Matrix", vec![matrix_block(history)]),
    ];
    if history.is_measured {
        let tables = vec![
            rankings::loss_table(history),
            rankings::change_table(history),
        ];
        sections.push(section("Paths by loss and change", tables));
    }
    sections.push(section(GRAPHS, graph_guide(history, file, omitted)));
    let size = match selection.trim() {
        "" => sentences::size(history),
        options => format!("{}, selected with {options}", sentences::size(history)),
    };
    let page = Page {
        title: format!(
            "Delay and loss in {}",
            file.rsplit('/').next().unwrap_or(file)
        ),
        lead: vec![sentences::period(history), size],
        sections,
    };
    let figures: Vec<SectionFigure> = (1..)
        .zip(drawn.chunks(GRAPHS_PER_FIGURE))
        .map(|(number, paths)| graph_figure(history, number, paths))
        .collect();
    html_with(&page, &figures).replacen("<!DOCTYPE html>", PAGE_START, 1)
}

fn section(title: &str, blocks: Vec<Block>) -> Section {
    Section {
        title: title.to_owned(),
        blocks,
    }
}

fn incident_blocks(history: &History) -> Vec<Block> {
    let count = history.incidents.len();
    let listed = history.incidents.iter().take(MAX_INCIDENTS);
    let mut lines = listed.map(|incident| sentences::incident(history, incident));
    let mut blocks = if count == 0 {
        vec![Block::Text(sentences::no_incidents(history))]
    } else {
        vec![Block::List(lines.by_ref().take(TOP_INCIDENTS).collect())]
    };
    if count > TOP_INCIDENTS {
        let mut rest = vec![Block::List(lines.collect())];
        if count > MAX_INCIDENTS {
            rest.push(Block::Notice(format!(
                "Not listed: {}. Narrow the report with --since, --until or --path.",
                counted(count - MAX_INCIDENTS, "smaller incident")
            )));
        }
        blocks.push(Block::Fold(
            counted(count - TOP_INCIDENTS, "more incident"),
            rest,
        ));
    }
    blocks.extend(history.notes.iter().cloned().map(Block::Notice));
    blocks
}

fn matrix_block(history: &History) -> Block {
    let nodes = history.names.len();
    let mut values = vec![None; nodes * nodes];
    for path in &history.paths {
        values[path.from * nodes + path.to] = path.usual_delay.map(Delay::as_millis_f64);
    }
    let heading = ("Usual one-way delay", "");
    match HeatMap::new(
        heading,
        &history.names,
        values,
        "ms",
        HeatMapKind::Sequential,
    ) {
        Ok(map) => Block::Figure(Box::new(PageFigure {
            name: "matrix".to_owned(),
            caption: "Median delay of each path over the whole period.".to_owned(),
            picture: map.into(),
        })),
        Err(error) => Block::Notice(format!("The matrix is not shown: {error}.")),
    }
}

fn graph_guide(history: &History, file: &str, omitted: &[&PathHistory]) -> Vec<Block> {
    let mut blocks = vec![Block::Text(GRAPH_GUIDE.to_owned())];
    if let Some(next) = omitted.first() {
        let nodes = [next.from, next.to].map(|node| node_name(&history.names, node));
        blocks.push(Block::Notice(format!(
            "This page has {MAX_PAGE_GRAPHS} graphs and leaves out {}. To see any path, name it:",
            counted(omitted.len(), "path")
        )));
        blocks.push(Block::Code(format!(
            "longhaul report {} --path {} --output path.html",
            quoted(file),
            quoted(&nodes.join(","))
        )));
    }
    blocks
}

fn graph_figure(history: &History, number: usize, paths: &[&PathHistory]) -> SectionFigure {
    let names: Vec<String> = paths
        .iter()
        .map(|path| sentences::path_name(history, path))
        .collect();
    SectionFigure {
        section: GRAPHS,
        name: format!("graphs-{number}"),
        caption: names.join(", "),
        svg: path_graphs("", &[], history, paths),
    }
}
