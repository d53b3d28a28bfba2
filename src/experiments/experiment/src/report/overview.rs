//! Overview of the results for the plan as written: a table of all metrics and a figure per
//! headline metric.

use std::cmp::Ordering;

use crate::kind_traits::PointDescription;
use crate::plural::counted;
use crate::run::MetricDescription;
use longhaul_report::page::{Block, Cell, CellStyle, PageTable};
use longhaul_report::plot::{Axis, BarChart, BarGroup, BoxPlot, BoxSeries};
use longhaul_report::statistics::TrialValues;

use super::page_blocks::{self, capital, is_wide, marks};
use super::results::RunResults;
use super::top_strategies::MAX_PICTURED;
use super::trial_plots::BAR_MARKS;

/// Builds the table of metrics by strategy, with the best mean marked.
pub(super) fn table(results: &RunResults, point: &PointDescription) -> PageTable {
    let is_transposed = point.strategies.len() > MAX_PICTURED;
    let line = if is_transposed { "column" } else { "row" };
    let caption = format!(
        "Mean (minimum–maximum of the trials) over {}, for the plan as written. The best valid \
         mean of each {line} is bold if it differs significantly from the next best",
        results.interval_words()
    );
    let trials = |strategy| {
        let trials = results.records_for(0, strategy).count();
        Cell::new(trials.to_string(), CellStyle::Number)
    };
    let metrics = &results.description.metrics;
    // A page fits many rows but few columns.
    if is_transposed {
        let heads = metrics.iter().map(MetricDescription::heading);
        let head = ["strategy", "trials"].map(str::to_owned).into_iter();
        let rows = point
            .strategies
            .iter()
            .enumerate()
            .map(|(number, strategy)| {
                let cells = metrics
                    .iter()
                    .map(|metric| cell(results, 0, point, metric, number));
                let first = [Cell::plain(&strategy.name), trials(number)];
                first.into_iter().chain(cells).collect()
            });
        return PageTable {
            caption,
            rows: rows.collect(),
            head: head.chain(heads).collect(),
        };
    }
    let row = |name: String, cell: &dyn Fn(usize) -> Cell| -> Vec<Cell> {
        let cells = (0..point.strategies.len()).map(cell);
        std::iter::once(Cell::plain(name)).chain(cells).collect()
    };
    let mut rows = vec![row("trials".to_owned(), &trials)];
    for metric in metrics {
        let cell = |strategy| cell(results, 0, point, metric, strategy);
        rows.push(row(metric.heading(), &cell));
    }
    let names = point
        .strategies
        .iter()
        .map(|strategy| strategy.name.clone());
    PageTable {
        caption,
        head: std::iter::once("metric".to_owned()).chain(names).collect(),
        rows,
    }
}

/// Returns the table cell for a strategy's mean at a sweep point. It is highlighted if it is
/// significantly better than the other strategies' means.
pub(super) fn cell(
    results: &RunResults,
    number: usize,
    point: &PointDescription,
    metric: &MetricDescription,
    strategy: usize,
) -> Cell {
    let is_best = best(results, number, point, metric) == Some((strategy, true));
    Cell::new(
        results.shown(number, strategy, metric, None),
        if is_best {
            CellStyle::Best
        } else {
            CellStyle::Number
        },
    )
}

/// Builds the table of one metric by strategy and topology.
pub(super) fn by_topology(
    results: &RunResults,
    point: &PointDescription,
    metric: &MetricDescription,
) -> PageTable {
    let rows = point
        .strategies
        .iter()
        .enumerate()
        .map(|(number, strategy)| {
            let cells = point.topologies.iter().enumerate().map(|(topology, _)| {
                let mean = results.shown(0, number, metric, Some(topology));
                Cell::new(mean, CellStyle::Number)
            });
            std::iter::once(Cell::plain(&strategy.name))
                .chain(cells)
                .collect()
        });
    let names = point
        .topologies
        .iter()
        .map(|topology| topology.name.as_str());
    let head: Vec<&str> = std::iter::once("strategy").chain(names).collect();
    let caption = format!(
        "{}, by topology: mean (minimum–maximum) over {}",
        metric.heading(),
        counted(results.repetitions() as usize, "repetition")
    );
    page_blocks::table(caption, &head, rows.collect())
}

/// Returns the strategy with the best mean at a sweep point, and whether its lead is significant:
/// the 95 % confidence interval of its paired difference from the runner-up excludes zero. Returns
/// `None` if all means are equal.
pub(super) fn best(
    results: &RunResults,
    number: usize,
    point: &PointDescription,
    metric: &MetricDescription,
) -> Option<(usize, bool)> {
    let mut means: Vec<(usize, f64)> = (0..point.strategies.len())
        .filter_map(|strategy| Some((strategy, results.mean(number, strategy, metric)?)))
        .collect();
    means.sort_by(|(_, a), (_, b)| {
        if metric.prefers(*a, *b) {
            Ordering::Less
        } else if metric.prefers(*b, *a) {
            Ordering::Greater
        } else {
            Ordering::Equal
        }
    });
    let (first, best) = *means.first()?;
    let (_, worst) = *means.last()?;
    if !metric.prefers(best, worst) {
        return None;
    }
    let [own, next] =
        [first, means[1].0].map(|strategy| results.cells(number, strategy, &metric.name));
    let is_sure = own
        .lead(&next)
        .is_some_and(|(low, high)| low > 0.0 || high < 0.0);
    let is_complete = [first, means[1].0].iter().all(|strategy| {
        !results
            .counts(number, *strategy, &metric.name, None)
            .has_losses()
    });
    Some((first, is_sure && is_complete))
}

/// Plots a metric by strategy as bars with one dot per trial, or as boxes on a logarithmic axis if
/// values span orders of magnitude.
pub(super) fn figure(
    results: &RunResults,
    point: &PointDescription,
    metric: &MetricDescription,
) -> Block {
    let trial_values: Vec<_> = (0..point.strategies.len())
        .map(|strategy| results.cells(0, strategy, &metric.name))
        .collect();
    let values: Vec<f64> = trial_values.iter().flat_map(TrialValues::values).collect();
    let caption = format!(
        "{}: the trials of each strategy and their mean, with the plan's unswept values.",
        capital(&metric.what)
    );
    let name = format!("metric-{}", metric.name);
    let is_whole = trial_values.iter().enumerate().all(|(number, values)| {
        values.trials() > 0 && results.omitted(0, number, &metric.name, None).is_none()
    });
    if let Some(value) = same(&values).filter(|_| is_whole) {
        let what = capital(&metric.what);
        return Block::Text(format!("{what}: {} in every trial.", metric.value(value)));
    }
    // A logarithmic axis cannot show zero.
    if !metric.is_percent() && is_wide(&values) && !values.contains(&0.0) {
        let picture = wide(results, point, metric, &values);
        return page_blocks::figure(&name, caption, picture);
    }
    let names: Vec<String> = point
        .strategies
        .iter()
        .map(|strategy| strategy.name.clone())
        .collect();
    let topologies = point.shown_topologies();
    let mut groups = Vec::new();
    for topology in &topologies {
        let bars =
            (0..names.len()).map(|number| results.bar(0, number, metric, &metric.name, *topology));
        match topology {
            Some(index) => groups.push(BarGroup {
                name: point.topologies[*index].name.clone(),
                bars: bars.collect(),
            }),
            None => groups.extend(names.iter().zip(bars).map(|(name, bar)| BarGroup {
                name: name.clone(),
                bars: vec![bar],
            })),
        }
    }
    let bars = groups.iter().flat_map(|group| &group.bars);
    let trials = bars.clone().map(|bar| bar.dots.len()).max().unwrap_or(0);
    let y = Axis::from_zero(&metric.heading(), bars.flat_map(marks), metric.is_percent());
    let picture = BarChart {
        title: capital(&metric.what),
        subtitle: vec![
            format!("bar: mean of n = {}", counted(trials, "trial")),
            BAR_MARKS.to_owned(),
        ],
        y,
        x: String::new(),
        groups,
        categories: if topologies.len() > 1 {
            names
        } else {
            Vec::new()
        },
        bounds: Vec::new(),
    };
    page_blocks::figure(&name, caption, picture)
}

/// Returns the common value if there are several values and all are equal.
fn same(values: &[f64]) -> Option<f64> {
    let (first, others) = values.split_first()?;
    (!others.is_empty() && others.iter().all(|other| (first - other).abs() < 1e-12))
        .then_some(*first)
}

fn wide(
    results: &RunResults,
    point: &PointDescription,
    metric: &MetricDescription,
    values: &[f64],
) -> BoxPlot {
    /// Maximum number of boxes that fit side by side.
    const MAX_BOXES: usize = 16;
    let mut topologies = point.shown_topologies();
    if topologies.len() * point.strategies.len() > MAX_BOXES {
        topologies = vec![None];
    }
    let mut boxes = Vec::new();
    for topology in topologies {
        let on = topology.map_or_else(String::new, |index| {
            format!(" on {}", point.topologies[index].name)
        });
        for (category, strategy) in point.strategies.iter().enumerate() {
            let bar = results.bar(0, category, metric, &metric.name, topology);
            boxes.push(BoxSeries {
                name: format!("{}{on}", strategy.name),
                note: results
                    .omitted(0, category, &metric.name, topology)
                    .or_else(|| Some(metric.value(bar.value?)))
                    .unwrap_or_default(),
                category,
                values: bar.dots,
            });
        }
    }
    BoxPlot {
        title: capital(&metric.what),
        subtitle: vec![
            "dot: one trial".to_owned(),
            "line: median".to_owned(),
            "box: quartiles (five or more trials)".to_owned(),
            "number below each name: mean".to_owned(),
        ],
        y: Axis::log(&metric.heading(), values.iter().copied()),
        boxes,
        bounds: Vec::new(),
    }
}
