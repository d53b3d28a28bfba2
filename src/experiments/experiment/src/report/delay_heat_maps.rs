//! Heat maps of a run's delays: the intended ones and, on a testbed, the measured ones and their
//! errors.

use longhaul_matrix::DelayMatrix;
use longhaul_report::page::{Block, Cell, CellStyle, PageTable};
use longhaul_report::statistics::quantile;
use longhaul_report::{HeatMap, HeatMapKind, number};

use super::page_blocks::{figure, table};

#[derive(Debug, Clone)]
pub(super) struct TopologyDelays {
    pub(super) name: String,
    pub(super) intended: DelayMatrix,
    /// Measured delays, if there are any.
    pub(super) measured: Option<DelayMatrix>,
}

/// Number of topologies whose heat maps are initially expanded.
const SHOWN: usize = 1;

/// Builds an overview table and heat maps. The heat maps of all but the first topology are
/// collapsed.
pub(super) fn blocks(all: &[TopologyDelays]) -> Vec<Block> {
    let mut blocks = vec![Block::Table(overview(all))];
    for (index, delays) in all.iter().enumerate() {
        let pictures = pictures(index, delays);
        if index < SHOWN {
            blocks.extend(pictures);
        } else {
            blocks.push(Block::Fold(format!("Delays of {}", delays.name), pictures));
        }
    }
    blocks
}

fn overview(all: &[TopologyDelays]) -> PageTable {
    let rows = all.iter().map(|delays| {
        let mut ms: Vec<f64> = off_diagonal(&delays.intended).collect();
        ms.sort_by(f64::total_cmp);
        let error = match &delays.measured {
            Some(measured) => {
                let mut errors: Vec<f64> = off_diagonal(measured)
                    .zip(off_diagonal(&delays.intended))
                    .map(|(seen, intended)| (seen - intended).abs())
                    .collect();
                errors.sort_by(f64::total_cmp);
                let [median, max] = [0.5, 1.0]
                    .map(|share| number(quantile(&errors, share).unwrap_or(f64::NAN), 3, false));
                format!("{median} / {max}")
            }
            None => "not measured".to_owned(),
        };
        let nodes = delays.intended.len().to_string();
        let numbers = [
            nodes,
            format_quantile(&ms, 0.0),
            format_quantile(&ms, 0.5),
            format_quantile(&ms, 1.0),
            error,
        ]
        .map(|text| Cell::new(text, CellStyle::Number));
        std::iter::once(Cell::plain(&delays.name))
            .chain(numbers)
            .collect()
    });
    let head = [
        "topology",
        "nodes",
        "min (ms)",
        "median (ms)",
        "max (ms)",
        "error: median / max (ms)",
    ];
    let caption = "One-way delays between different nodes";
    table(caption, &head, rows.collect())
}

fn format_quantile(ms: &[f64], share: f64) -> String {
    quantile(ms, share).map_or("–".to_owned(), |ms| number(ms, 2, false))
}

fn off_diagonal(matrix: &DelayMatrix) -> impl Iterator<Item = f64> {
    let nodes = matrix.len();
    matrix
        .delays()
        .iter()
        .enumerate()
        .filter(move |(index, _)| index / nodes != index % nodes)
        .map(|(_, delay)| delay.as_millis_f64())
}

fn pictures(index: usize, delays: &TopologyDelays) -> Vec<Block> {
    let name = &delays.name;
    let nodes = delays.intended.names();
    if nodes.len() < 2 {
        return Vec::new();
    }
    let mut intended = HeatMap::from_matrix("Intended one-way delay", name, &delays.intended);
    let mut pictures = Vec::new();
    if let Some(measured) = delays
        .measured
        .as_ref()
        .filter(|matrix| matrix.names() == nodes)
    {
        let seen = HeatMap::from_matrix("Measured one-way delay", name, measured);
        let (scaled, seen) = intended.on_one_scale(seen);
        intended = scaled;
        let caption = format!("Measured one-way delays of {name}, on the same scale.");
        pictures.push(heat_map(index, "measured", caption, &seen));
        let errors = measured
            .delays()
            .iter()
            .zip(delays.intended.delays())
            .map(|(seen, intended)| Some(seen.as_millis_f64() - intended.as_millis_f64()));
        let title = ("Error: measured − intended", name.as_str());
        let errors = errors.collect();
        if let Ok(map) = HeatMap::new(title, nodes, errors, "ms", HeatMapKind::Diverging) {
            let caption = format!("Measured minus intended one-way delays of {name}.");
            pictures.push(heat_map(index, "error", caption, &map));
        }
    }
    let caption =
        format!("Intended one-way delays of {name}. Rows are senders, and columns are receivers.");
    pictures.insert(0, heat_map(index, "delays", caption, &intended));
    pictures
}

fn heat_map(index: usize, file: &str, caption: String, map: &HeatMap) -> Block {
    figure(&format!("{file}-{}", index + 1), caption, map.clone())
}
