//! Ranks the paths of a recording by loss and by change, for tables and for the order of graphs.

use std::cmp::Reverse;

use longhaul_core::units::{Delay, Probability};

use super::sentences::{difference, path_name};
use crate::number_format::{counted, delay_text, loss_text, number};
use crate::page::{Block, Cell, CellStyle, PageTable};
use crate::recording::{DelayChange, History, IncidentKind, PathHistory, Subject};
use crate::time_format::TimeFormat;

const MAX_ROWS: usize = 20;

/// Returns the index and loss of each path that has any, highest first.
fn by_loss(history: &History) -> Vec<(usize, Probability)> {
    let paths = history.paths.iter().enumerate();
    let mut ranked: Vec<(usize, Probability)> = paths
        .filter_map(|(index, path)| Some((index, path.loss?)))
        .filter(|(_, loss)| *loss > Probability::ZERO)
        .collect();
    ranked.sort_by_key(|(_, loss)| Reverse(*loss));
    ranked
}

/// Returns the index and change of each path that has one, largest relative change first.
fn by_change(history: &History) -> Vec<(usize, DelayChange)> {
    let paths = history.paths.iter().enumerate();
    let mut ranked: Vec<(usize, DelayChange)> = paths
        .filter_map(|(index, path)| Some((index, path.largest_change?)))
        .collect();
    ranked.sort_by(|(_, a), (_, b)| relative(*b).abs().total_cmp(&relative(*a).abs()));
    ranked
}

fn relative(change: DelayChange) -> f64 {
    change.after.as_millis_f64() / change.before.as_millis_f64() - 1.0
}

/// Returns the distance between the lowest and the highest sample, in nanoseconds.
fn variation(path: &PathHistory) -> Option<u64> {
    let spreads = path.buckets.iter().filter_map(|bucket| bucket.delay);
    let low = spreads.clone().map(|spread| spread.low).min()?;
    let high = spreads.map(|spread| spread.high).max()?;
    Some(high.as_nanos().abs_diff(low.as_nanos()))
}

/// Returns all paths in the order of their graphs, of which `limit` will be drawn.
pub(super) fn graph_order(history: &History, limit: usize) -> Vec<&PathHistory> {
    // One path of each incident leads, so that a large incident does not displace the others.
    // Every graph shows a gap of the whole network.
    let incidents = history.incidents.iter();
    let mut order: Vec<usize> = incidents
        .filter(|incident| {
            incident.kind != IncidentKind::Gap || incident.subject != Subject::Network
        })
        .filter_map(|incident| incident.paths.first().copied())
        .collect();
    let changes = by_change(history);
    let mut losses = by_loss(history);
    losses.retain(|(index, _)| !history.is_measured || history.paths[*index].worst_loss.is_some());
    for rank in 0..changes.len().max(losses.len()) {
        order.extend(losses.get(rank).map(|(index, _)| *index));
        order.extend(changes.get(rank).map(|(index, _)| *index));
    }
    let mut rest: Vec<usize> = (0..history.paths.len()).collect();
    if rest.len() > limit {
        rest.sort_by_cached_key(|index| Reverse(variation(&history.paths[*index])));
    }
    order.extend(rest);
    let mut remaining: Vec<Option<&PathHistory>> = history.paths.iter().map(Some).collect();
    order
        .into_iter()
        .filter_map(|index| remaining[index].take())
        .collect()
}

/// Lists the usual delays of paths that fill no matrix.
pub(super) fn delay_table(history: &History) -> Block {
    let mut paths: Vec<&PathHistory> = history.paths.iter().collect();
    paths.sort_by_key(|path| Reverse(path.usual_delay));

    let rows = paths.into_iter().map(|path| {
        let usual = path.usual_delay.map(delay_text);
        vec![
            Cell::plain(path_name(history, path)),
            Cell::new(usual.unwrap_or_default(), CellStyle::Number),
        ]
    });
    table("By median delay", &["path", "delay"], rows)
}

pub(super) fn loss_table(history: &History) -> Block {
    let ranked = by_loss(history);
    if ranked.is_empty() {
        return Block::Text("No loss was recorded.".to_owned());
    }
    let times = TimeFormat::new(history);
    let rows = ranked.into_iter().map(|(index, loss)| {
        let path = &history.paths[index];
        let (worst, time) = match path.worst_loss {
            Some(episode) => (loss_text(episode.loss), times.period(episode.period)),
            None => (String::new(), "no period stands out".to_owned()),
        };
        vec![
            Cell::plain(path_name(history, path)),
            Cell::new(loss_text(loss), CellStyle::Number),
            Cell::new(worst, CellStyle::Alarm),
            Cell::plain(time),
        ]
    });
    table(
        "By loss",
        &["path", "overall loss", "worst loss", "time"],
        rows,
    )
}

pub(super) fn change_table(history: &History) -> Block {
    let ranked = by_change(history);
    if ranked.is_empty() {
        return Block::Text("No significant change of delay was found.".to_owned());
    }
    let times = TimeFormat::new(history);
    let rows = ranked.into_iter().map(|(index, change)| {
        vec![
            Cell::plain(path_name(history, &history.paths[index])),
            Cell::new(delay_text(change.before), CellStyle::Number),
            Cell::new(delay_text(change.after), CellStyle::Number),
            Cell::new(change_text(change), CellStyle::Alarm),
            Cell::plain(times.period(change.period)),
        ]
    });
    let head = ["path", "from", "to", "change", "time"];
    table("By the largest change of delay", &head, rows)
}

fn change_text(change: DelayChange) -> String {
    let sign = if change.after > change.before {
        '+'
    } else {
        '−'
    };
    let size = difference(change.before, change.after);
    if change.before == Delay::ZERO {
        return format!("{sign}{size}");
    }
    format!(
        "{sign}{size} ({} %)",
        number(relative(change) * 100.0, 0, true)
    )
}

fn table(title: &str, head: &[&str], rows: impl ExactSizeIterator<Item = Vec<Cell>>) -> Block {
    let paths = counted(rows.len(), "path");
    let title = format!("{title}, one way unless marked");
    let caption = if rows.len() > MAX_ROWS {
        format!("{title}: the first {MAX_ROWS} of {paths}")
    } else {
        format!("{title}: {paths}")
    };
    Block::Table(PageTable {
        caption,
        head: head.iter().copied().map(str::to_owned).collect(),
        rows: rows.take(MAX_ROWS).collect(),
    })
}
