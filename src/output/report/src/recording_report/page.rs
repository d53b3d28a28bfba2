//! The HTML page of a recording.

use std::collections::BTreeSet;

use longhaul_core::shell_quoting::quoted;
use longhaul_core::units::Delay;

use super::highlights::highlights;
use super::{MAX_HIGHLIGHTS, rankings, sentences};
use crate::heat_map::node_name;
use crate::number_format::counted;
use crate::page::{Block, ListItem, Page, PageFigure, Section, html};
use crate::plot::{graph_id, path_graphs};
use crate::recording::{History, Incident, IncidentState, PathHistory};
use crate::{HeatMap, HeatMapKind};

/// Start of every page, by which a later report recognises a file that it may replace.
pub const PAGE_START: &str = "<!DOCTYPE html>\n<!-- longhaul report of a recording -->";

pub(super) const MAX_GRAPHS: usize = 100;
/// Number of graphs that share a legend, which is about one screen.
const GRAPHS_PER_FIGURE: usize = 4;

const GRAPH_GUIDE: &str = "The line is the median delay, coloured by the mean loss. The strip below \
    it shows the worst loss of one sample, and a triangle marks a sample above the scale. Paths with \
    incidents come first.";

/// Renders the report of the recording in `file` as a self-contained HTML page. `selection` has the
/// options that selected a part of it, if any.
pub fn page(history: &History, file: &str, selection: &str) -> String {
    let paths = rankings::graph_order(history, MAX_GRAPHS);
    let (drawn, omitted) = paths.split_at(paths.len().min(MAX_GRAPHS));
    let (worst, others) = drawn.split_at(drawn.len().min(1));

    let mut incidents = state_blocks(history);
    incidents.extend(incident_blocks(history, drawn, worst));
    let mut sections = vec![section("Incidents", incidents)];
    if !others.is_empty() {
        let mut blocks = graph_guide(history, file, omitted);
        let figures = others.chunks(GRAPHS_PER_FIGURE);
        blocks.extend(figures.map(|paths| graphs(history, paths)));
        sections.push(section("Graphs", blocks));
    }
    sections.push(section("Paths", path_blocks(history)));

    let overview = sentences::overview(history);
    let page = Page {
        title: format!(
            "Delay and loss in {}",
            file.rsplit('/').next().unwrap_or(file)
        ),
        lead: vec![match selection.trim() {
            "" => overview,
            options => format!("{overview}, selected with {options}"),
        }],
        sections,
        ..Page::default()
    };
    html(&page).replacen("<!DOCTYPE html>", PAGE_START, 1)
}

fn section(title: &str, blocks: Vec<Block>) -> Section {
    Section {
        title: title.to_owned(),
        blocks,
    }
}

fn state_blocks(history: &History) -> Vec<Block> {
    let verdict = sentences::verdict(history).map(if history.needs_attention() {
        Block::Notice
    } else {
        Block::Text
    });
    let calm = sentences::no_incidents(history).map(Block::Text);
    verdict.into_iter().chain(calm).collect()
}

/// Returns the lines of the summary, the graph of the `worst` path, and the complete list.
fn incident_blocks(
    history: &History,
    drawn: &[&PathHistory],
    worst: &[&PathHistory],
) -> Vec<Block> {
    let targets: BTreeSet<String> = drawn.iter().map(|path| graph_id(path)).collect();
    let item = |incident: &Incident, text: String| {
        let paths = incident.paths.iter();
        ListItem {
            text,
            target: paths
                .map(|&index| graph_id(&history.paths[index]))
                .find(|id| targets.contains(id)),
            is_alarm: incident.state == IncidentState::Wrong,
        }
    };

    let lines = highlights(history);
    let top: Vec<ListItem> = (lines.iter().take(MAX_HIGHLIGHTS))
        .map(|line| item(line.incident, sentences::highlight(history, line)))
        .collect();
    let is_complete = top.len() == history.incidents.len();
    let mut blocks = vec![Block::Links(top), graphs(history, worst)];

    if !is_complete {
        let all = history.incidents.iter();
        let items = all.map(|incident| item(incident, sentences::incident(history, incident)));
        let title = format!("All {}", counted(history.incidents.len(), "incident"));
        blocks.push(Block::Fold(title, vec![Block::Links(items.collect())]));
    }
    blocks
}

fn graphs(history: &History, paths: &[&PathHistory]) -> Block {
    Block::Graphs(path_graphs("", &[], history, paths))
}

fn graph_guide(history: &History, file: &str, omitted: &[&PathHistory]) -> Vec<Block> {
    let mut blocks = vec![Block::Text(GRAPH_GUIDE.to_owned())];
    if let Some(next) = omitted.first() {
        let nodes = [next.from, next.to].map(|node| node_name(&history.names, node));
        blocks.push(Block::Notice(format!(
            "This page has {MAX_GRAPHS} graphs and leaves out {}. To see any path, name it:",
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

fn path_blocks(history: &History) -> Vec<Block> {
    let nodes = history.names.len();
    let fills_matrix = 2 * history.paths.len() > nodes * nodes.saturating_sub(1)
        && history.paths.iter().all(|path| !path.is_round_trip);
    let mut blocks = vec![if fills_matrix {
        matrix_block(history)
    } else {
        rankings::delay_table(history)
    }];

    if history.is_measured {
        blocks.push(rankings::loss_table(history));
        blocks.push(rankings::change_table(history));
    }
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
