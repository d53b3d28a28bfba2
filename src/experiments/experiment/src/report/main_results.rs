//! The values of a run's main metrics for every sweep point, topology and strategy.

mod ranking;

use crate::plural::counted;
use crate::run::MetricDescription;
use longhaul_report::page::{Cell, CellStyle, PageTable};
use longhaul_report::statistics::interval_words;

use super::page_blocks::capital;
use super::results::RunResults;
use super::top_strategies::MAX_PICTURED;

/// Maximum number of main metrics of a plan that names none.
const MAX_METRICS: usize = 6;

/// Number of table rows beyond which a plan that names no metric gets fewer of them.
const MAX_ROWS: usize = 24;

/// One named topology, or all unnamed ones, at one sweep point.
struct Condition {
    point: usize,
    topology: Option<usize>,
    /// The values that distinguish this condition from the others, such as `delay 20ms`.
    labels: Vec<String>,
}

/// One strategy's result for a metric under one condition.
struct Observation {
    /// The labels of the condition, followed by the strategy if there are several.
    labels: Vec<String>,
    mean: Option<f64>,
    /// The reason why the mean is invalid or incomplete.
    caveat: Option<String>,
    /// False if the mean is invalid, or leaves out trials.
    is_whole: bool,
    text: String,
}

impl Observation {
    /// Returns the labels and the caveat in parentheses, or nothing if there are none.
    fn context(&self) -> String {
        let parts: Vec<_> = self.labels.iter().chain(&self.caveat).cloned().collect();
        if parts.is_empty() {
            return String::new();
        }
        format!(" ({})", parts.join(", "))
    }
}

pub(super) struct MainResults<'a> {
    results: &'a RunResults<'a>,
    conditions: Vec<Condition>,
    /// The most important metric is the first.
    pub(super) metrics: Vec<MetricDescription>,
}

impl<'a> MainResults<'a> {
    pub(super) fn new(results: &'a RunResults<'a>) -> Self {
        let mut main = Self {
            results,
            conditions: conditions(results),
            metrics: named_metrics(results),
        };
        if main.metrics.is_empty() {
            main.metrics = main.default_metrics();
        }
        // Tables identify a metric by its description, which a plan may use twice.
        let all = &results.description.metrics;
        for metric in &mut main.metrics {
            if all.iter().filter(|other| other.what == metric.what).count() > 1 {
                metric.what = format!("{}, {}", metric.what, metric.name);
            }
        }
        main
    }

    /// Selects the headline metrics before the others, and among each those that show a difference.
    fn default_metrics(&self) -> Vec<MetricDescription> {
        let headlines = self.results.written().kind_sections().headlines();
        let mut metrics = self.results.description.metrics.clone();
        metrics.sort_by_cached_key(|metric| {
            let rank = headlines.iter().position(|name| *name == metric.name);
            let means: Vec<String> = self
                .observations(metric)
                .iter()
                .filter_map(|observation| Some(metric.value(observation.mean?)))
                .collect();
            let is_constant = means.iter().all(|mean| *mean == means[0]);
            // If the first headline is invalid, the reason is the answer.
            let mut strategies = 0..self.results.written().strategies.len();
            if rank == Some(0)
                && strategies.any(|index| self.results.flaw(0, index, &metric.name, None).is_some())
            {
                return (false, false, false, rank);
            }
            (rank.is_none(), means.is_empty(), is_constant, rank)
        });
        metrics.truncate((MAX_ROWS / self.conditions.len().max(1)).clamp(1, MAX_METRICS));
        metrics
    }

    fn observations(&self, metric: &MetricDescription) -> Vec<Observation> {
        let results = self.results;
        let strategies = &results.written().strategies;
        let mut all = Vec::new();
        for condition in &self.conditions {
            let point = condition.point;
            let topology = condition.topology;
            for (index, strategy) in strategies.iter().enumerate() {
                let mut labels = condition.labels.clone();
                if strategies.len() > 1 {
                    labels.push(strategy.name.clone());
                }
                let values = results.cells(point, index, &metric.name);
                let values =
                    topology.map_or_else(|| values.clone(), |topology| values.on(topology));
                let counts = results.counts(point, index, &metric.name, topology);
                let omitted = results.omitted(point, index, &metric.name, topology);
                let is_whole = omitted.is_none();
                let caveat = match omitted {
                    Some(omitted) => Some(counts.with_exclusions(omitted)),
                    None => counts.exclusions(),
                };
                all.push(Observation {
                    labels,
                    mean: values.estimate().map(|estimate| estimate.mean),
                    caveat,
                    is_whole,
                    text: results.shown(point, index, metric, topology),
                });
            }
        }
        all
    }

    /// Explains the cells of the tables.
    pub(super) fn legend(&self) -> String {
        let point = self.results.written();
        let pooled = point.topologies.len() / point.shown_topologies().len();
        let sample = interval_words(pooled, self.results.repetitions());
        format!("mean (minimum–maximum) over {sample}")
    }

    /// Returns one table of all metrics if at most one dimension varies, and otherwise a grid for
    /// each metric.
    pub(super) fn tables(&self) -> Vec<PageTable> {
        let strategies = &self.results.written().strategies;
        let strategy = strategies.first().map_or("", |strategy| &strategy.name);
        let is_single = self.conditions.len() == 1 && self.conditions[0].labels.is_empty();
        let is_list = strategies.len() == 1
            && self
                .conditions
                .iter()
                .all(|condition| condition.labels.len() == 1);
        // The headings of metrics are long, so they make better rows than columns.
        let has_metric_rows = is_single || (is_list && self.conditions.len() <= self.metrics.len());

        let mut tables = Vec::new();
        let mut cells = Vec::new();
        for metric in &self.metrics {
            for Observation {
                mut labels, text, ..
            } in self.observations(metric)
            {
                let last = labels.pop().unwrap_or_else(|| strategy.to_owned());
                cells.push(if has_metric_rows {
                    [metric.heading(), last, text]
                } else if is_list {
                    [last, metric.heading(), text]
                } else {
                    [labels.join(", "), last, text]
                });
            }
            if !is_single && !is_list {
                tables.push(self.pivot(&metric.heading(), std::mem::take(&mut cells)));
            }
        }
        if !cells.is_empty() {
            tables.push(self.pivot("", cells));
        }
        tables
    }

    /// Arranges cells, each given as row, column and text, in the order in which they occur.
    fn pivot(&self, corner: &str, cells: Vec<[String; 3]>) -> PageTable {
        let mut rows = Vec::new();
        let mut columns = Vec::new();
        let mut placed = Vec::new();
        for [row, column, text] in cells {
            placed.push((intern(&mut rows, row), intern(&mut columns, column), text));
        }
        // A screen fits many rows but few columns.
        if columns.len() > MAX_PICTURED.max(rows.len()) {
            std::mem::swap(&mut rows, &mut columns);
            for (row, column, _) in &mut placed {
                std::mem::swap(row, column);
            }
        }
        let mut body = Vec::new();
        for name in rows {
            let mut row = vec![Cell::plain(name)];
            row.resize(columns.len() + 1, Cell::new("", CellStyle::Number));
            body.push(row);
        }
        for (row, column, text) in placed {
            body[row][column + 1].text = text;
        }
        columns.insert(0, corner.to_owned());
        PageTable {
            caption: capital(&self.legend()),
            head: columns,
            rows: body,
        }
    }

    /// States the lowest and the highest mean of the first metric.
    fn extremes(&self) -> Option<String> {
        let metric = self.metrics.first()?;
        let observations = self.observations(metric);
        let mut means: Vec<(f64, String)> = observations
            .iter()
            .filter_map(|observation| Some((observation.mean?, observation.context())))
            .collect();
        means.sort_by(|a, b| a.0.total_cmp(&b.0));
        let (low, low_context) = means.first()?;
        let (high, high_context) = means.last()?;
        let low = metric.value(*low);
        let high = metric.value(*high);
        let range = if means.len() == 1 {
            format!("{low}{low_context}")
        } else if low == high {
            format!("{low} in all {} cases", means.len())
        } else {
            let [low, high] = [(low, low_context), (high, high_context)].map(|(value, context)| {
                // Naming one of several equal cases would suggest that its settings are the cause.
                match means
                    .iter()
                    .filter(|(mean, _)| metric.value(*mean) == value)
                    .count()
                {
                    1 => format!("{value}{context}"),
                    ties => format!("{value} ({ties} of {} cases)", means.len()),
                }
            });
            format!("from {low} to {high}")
        };
        let missing = match observations.len() - means.len() {
            0 => String::new(),
            count => format!("; no value in {}", counted(count, "other case")),
        };
        Some(format!("{}: {range}{missing}", metric.what))
    }

    /// Describes each value that is invalid, or that leaves out trials or rows.
    pub(super) fn caveats(&self) -> Vec<String> {
        let mut caveats = Vec::new();
        for metric in &self.metrics {
            for observation in self.observations(metric) {
                if let Some(caveat) = observation.caveat {
                    let mut subject = vec![format!("“{}”", metric.what)];
                    subject.extend(observation.labels);
                    caveats.push(format!("{caveat} for {}", subject.join(", ")));
                }
            }
        }
        caveats
    }
}

/// Returns the index of `name`, which is appended if it is new.
fn intern(names: &mut Vec<String>, name: String) -> usize {
    if let Some(index) = names.iter().rposition(|known| *known == name) {
        return index;
    }
    names.push(name);
    names.len() - 1
}

/// Lists the sweep points, and then the plan as written unless one of them repeats it.
fn conditions(results: &RunResults) -> Vec<Condition> {
    let points = &results.description.points;
    let written = results.metadata.metadata.twin().is_none().then_some(0);
    let mut conditions = Vec::new();
    for point in (1..points.len()).chain(written) {
        let topologies = &points[point].topologies;
        for topology in points[point].shown_topologies() {
            let mut labels = results.point_labels(point);
            labels.extend(topology.map(|index| topologies[index].name.clone()));
            conditions.push(Condition {
                point,
                topology,
                labels,
            });
        }
    }
    conditions
}

/// Returns the metrics of the claims and figures. A claim about one kind of request has its own.
fn named_metrics(results: &RunResults) -> Vec<MetricDescription> {
    let claimed = results.description.claims.iter().filter_map(|claim| {
        let mut metric = results.metric(claim.expectation.metric()?)?.clone();
        if let Some(request) = &claim.request {
            metric.name = claim.metric_key(&metric.name).into_owned();
            metric.what = format!("{}, {request}", metric.what);
        }
        Some(metric)
    });
    let figures = results.metadata.metadata.figures.iter();
    let drawn = figures.filter_map(|figure| results.metric(&figure.y).cloned());
    let mut metrics = Vec::new();
    for metric in claimed.chain(drawn) {
        if !metrics.contains(&metric) {
            metrics.push(metric);
        }
    }
    metrics
}
