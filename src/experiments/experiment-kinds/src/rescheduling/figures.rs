//! Figures for rescheduling: response times over time, by request kind, and their distribution.

use super::experiment_kind::ReschedulingReportParameters;
use super::metrics::{HistoryRow, LatencyCdfRow, PerSecondRow, RequestKindRow, validity};
use super::service_times::ServiceTimeRow;
use crate::latency_distribution;
use crate::strategy_curves::{StrategyCurves, seconds};
use longhaul_experiment::kind_traits::{FigureInput, KindReportSections, TrialRecord, TrialTables};
use longhaul_experiment::metric_validity::MetricValidity;
use longhaul_experiment::report::{self, BAR_MARKS, figure, table, tops, trial_bar};
use longhaul_experiment::result_table::{LatencyCdfPoint, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::PerRequestMetrics;
use longhaul_report::page::{Block, Cell};
use longhaul_report::plot::{
    Axis, Bar, BarChart, BarGroup, Line, LineChart, LinePoint, ThresholdLine,
};
use longhaul_report::statistics::TrialValues;

const CAVEAT: &str = "In simulation, a call costs only the network delay, its transfer time on a \
    path with a rate, and the times of the services, which share the CPU of their node.";

const ESTIMATE: &str = "this is an estimate; calibrate it with `longhaul import --delayed`";
const WITHOUT_CPU: &str = "the calls take no CPU, so the load cannot slow them; set `cpuShare`";
const ESTIMATE_WITHOUT_CPU: &str = "the calls take no CPU, so the load cannot slow them; set \
    `cpuShare`, and calibrate this estimate with `longhaul import --delayed`";

impl KindReportSections for ReschedulingReportParameters {
    fn headlines(&self) -> Vec<&str> {
        vec!["meanTime", "onTarget", "good", "moves"]
    }

    fn validity(&self, metric: &str) -> MetricValidity {
        validity(metric, !self.changes.is_empty())
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        let mut blocks = vec![
            over_time(self, input),
            kinds(self, input),
            distribution(self, input),
        ];
        blocks.extend(service_times(input));
        for (strategy, name) in input.strategies() {
            if let Some(trial) = input.shown_trial(0, strategy) {
                let title = format!("{name}: one trial");
                let inner = vec![
                    single(self, (name, changes(self, input)), trial),
                    events(name, trial),
                ];
                blocks.push(Block::Fold(title, inner));
            }
        }
        blocks
    }

    fn is_idle(&self, record: &TrialRecord) -> bool {
        record.metric("moves") == Some(0.0)
    }

    fn shared(&self) -> &'static str {
        "receive the same requests"
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(CAVEAT)
    }

    fn reservation(&self) -> Option<&'static str> {
        match (self.is_estimate, self.ignores_load) {
            (true, true) => Some(ESTIMATE_WITHOUT_CPU),
            (true, false) => Some(ESTIMATE),
            (false, true) => Some(WITHOUT_CPU),
            (false, false) => None,
        }
    }

    fn by_request(&self) -> Option<PerRequestMetrics<'_>> {
        Some(PerRequestMetrics {
            kinds: &self.requests,
            metrics: &["meanTime", "p50", "p95", "p99", "answered", "good", "lost"],
            table: RequestKindRow::TABLE,
        })
    }

    fn of_request(&self, table: &ResultTable, metric: &str, request: &str) -> Option<f64> {
        let rows = table.read::<RequestKindRow>().ok()?;
        let row = rows.iter().find(|row| row.request == request)?;
        let counted = self.duration.saturating_sub(self.warm_up);
        row.metric(metric, counted)
    }
}

/// Returns, for each second, the mean response time over the preceding window, for one request kind
/// or all. The mean is NaN if the window has no responses.
fn rolling(
    parameters: &ReschedulingReportParameters,
    trial: &TrialTables,
    kind: Option<&str>,
) -> Vec<f64> {
    // For each second, the number of good requests and the sum of their response times.
    let mut seconds = vec![(0.0, 0.0); seconds(parameters.duration).len()];
    for row in trial.rows::<PerSecondRow>() {
        if kind.is_none_or(|kind| kind == row.request)
            && let Some((good, ms)) = seconds.get_mut(row.second)
        {
            *good += f64::from(row.good);
            *ms += row.sum_ms;
        }
    }
    let length = usize::try_from(parameters.window.as_nanos() / 1_000_000_000).unwrap_or(1);
    (0..seconds.len())
        .map(|second| {
            let window = &seconds[(second + 1).saturating_sub(length.max(1))..=second];
            let (good, ms) = window.iter().fold((0.0, 0.0), |(good, ms), second_sum| {
                (good + second_sum.0, ms + second_sum.1)
            });
            ms / good
        })
        .collect()
}

/// Returns the time and label of each change of the network.
fn changes(parameters: &ReschedulingReportParameters, input: &FigureInput) -> Vec<(f64, String)> {
    let described: Vec<_> = parameters
        .changes
        .iter()
        .map(|at| {
            let name = format!("at {at}");
            let entry = input.point.setting.iter().find(|(what, _)| *what == name);
            let label =
                entry.map_or_else(|| "delays change".to_owned(), |(_, label)| label.clone());
            (*at, label)
        })
        .collect();
    input.event_marks(&described)
}

fn over_time(parameters: &ReschedulingReportParameters, input: &FigureInput) -> Block {
    let curves = StrategyCurves::read(input, |trial| rolling(parameters, trial, None));
    let strategies = curves.lines(
        &seconds(parameters.duration),
        "meanTime",
        |means, second| means[second],
    );
    let mut subtitle = vec![format!("rolling window of {}", parameters.window)];
    subtitle.extend(curves.subtitle());
    let title = "Mean response time during the run";
    let picture = picture(
        parameters,
        title,
        subtitle,
        strategies,
        changes(parameters, input),
    );
    let caption = format!(
        "The mean response time over a rolling window of {}, by strategy.",
        parameters.window
    );
    figure("response-times", caption, picture)
}

fn picture(
    parameters: &ReschedulingReportParameters,
    title: &str,
    subtitle: Vec<String>,
    lines: Vec<Line>,
    events: Vec<(f64, String)>,
) -> LineChart {
    let target = parameters.target.as_millis_f64();
    let reached = tops(&lines).into_iter().chain([target]);
    let y = Axis::from_zero("mean response time (ms)", reached, false);
    let end = parameters.duration.as_secs_f64();
    let x = Axis::over("time since the start of the run (s)", [0.0, end]);
    LineChart {
        events,
        bounds: vec![ThresholdLine::Level(
            target,
            format!("target: {}", parameters.target),
        )],
        ..report::picture(title, subtitle, (x, y), lines)
    }
}

/// Returns the bar for a strategy's mean response time of one request kind.
fn kind_bar(input: &FigureInput, strategy: usize, kind: &str) -> Bar {
    let cells = input.trials_for(strategy).filter_map(|trial| {
        let rows = trial.rows::<RequestKindRow>();
        let row = rows.iter().find(|row| row.request == kind)?;
        Some((trial.record.place(), row.mean_ms))
    });
    let is_valid = input.flaw(strategy, "meanTime", None).is_none();
    let mut bar = trial_bar(strategy, &TrialValues::new(cells), is_valid);
    bar.text = bar
        .value
        .map_or_else(String::new, |mean| format!("{mean:.0}"));
    bar
}

/// Returns the latency distribution of each kind of request, with the number of its answers.
fn curves_by_kind(trial: &TrialTables) -> Vec<(f64, Vec<LatencyCdfPoint>)> {
    let rows = trial.rows::<LatencyCdfRow>();
    let mut curves = Vec::new();
    for kind in trial.rows::<RequestKindRow>() {
        let own = rows.iter().filter(|row| row.request == kind.request);
        let points = own.map(|row| LatencyCdfPoint {
            share: row.share,
            latency_ms: row.latency_ms,
        });
        curves.push((f64::from(kind.good), points.collect()));
    }
    curves
}

/// Plots the distribution of the response times of all kinds of request.
fn distribution(parameters: &ReschedulingReportParameters, input: &FigureInput) -> Block {
    let target = format!("target of the mean: {}", parameters.target);
    let titles = ("Distribution of response times", "response time (ms)");
    let picture =
        latency_distribution::chart(input, curves_by_kind, titles, (parameters.target, target));
    let caption = "Cumulative distribution of the response times of answered requests of all \
        types; the time axis is logarithmic.";
    figure("latency", caption.to_owned(), picture)
}

/// Plots the distribution of the services' execution times (TraDE paper, figure 11d). Only
/// simulations record it.
fn service_times(input: &FigureInput) -> Option<Block> {
    let lines = input.lines(|strategy| {
        let rows = input
            .shown_trial(0, strategy)
            .map(TrialTables::rows::<ServiceTimeRow>);
        (rows.iter().flatten())
            .map(|row| LinePoint::upright(row.time_ms, row.share, (row.share, row.share)))
            .collect()
    });
    let times: Vec<f64> = lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.0)
        .collect();
    times.first()?;
    let x = Axis::log("time from a call's arrival to its response (ms)", times);
    let y = Axis::percent("cumulative share of calls");
    let mut subtitle = input.shown_trial_subtitle(0);
    subtitle.push("all services".to_owned());
    let picture = report::picture("Execution times of services", subtitle, (x, y), lines);
    let caption = "Cumulative distribution of the time that a service takes for a call, including its downstream calls.";
    Some(figure("service-times", caption.to_owned(), picture))
}

/// Plots the mean response time of each request kind.
fn kinds(parameters: &ReschedulingReportParameters, input: &FigureInput) -> Block {
    let groups: Vec<BarGroup> = parameters
        .requests
        .iter()
        .map(|kind| BarGroup {
            name: kind.clone(),
            bars: input
                .strategies()
                .map(|(strategy, _)| kind_bar(input, strategy, kind))
                .collect(),
        })
        .collect();
    let ends = groups
        .iter()
        .flat_map(|group| &group.bars)
        .filter_map(|bar| bar.interval.map(|(_, high)| high).or(bar.value));
    let strategies = input.strategies();
    let picture = BarChart {
        title: "Response time by request type".to_owned(),
        subtitle: vec![
            format!("bar: mean over {}", input.over),
            BAR_MARKS.to_owned(),
        ],
        y: Axis::from_zero("mean response time (ms)", ends, false),
        x: "request type".to_owned(),
        groups,
        categories: strategies.map(|(_, name)| name.to_owned()).collect(),
        bounds: Vec::new(),
    };
    let caption = "The mean response time of each request type over the whole run. A placement that is good for the type with \
                   the most traffic can be worse for others.";
    figure("kinds", caption.to_owned(), picture)
}

/// Plots one trial's response times by request kind, and marks all network changes and service
/// moves.
fn single(
    parameters: &ReschedulingReportParameters,
    (name, mut marked): (&str, Vec<(f64, String)>),
    trial: &TrialTables,
) -> Block {
    // Moves within one window share a marker.
    let mut moves: Vec<(f64, usize)> = Vec::new();
    for row in trial.rows::<HistoryRow>() {
        if row.event != "moved" {
            continue;
        }
        match moves.last_mut() {
            Some((last, count)) if row.at_s - *last < parameters.window.as_secs_f64() => {
                *count += 1;
            }
            _ => moves.push((row.at_s, 1)),
        }
    }
    marked.extend(moves.into_iter().map(|(at, count)| match count {
        1 => (at, "1 service moved".to_owned()),
        _ => (at, format!("{count} services moved")),
    }));
    marked.sort_by(|a, b| a.0.total_cmp(&b.0));
    let subtitle = vec![
        format!("rolling window of {}", parameters.window),
        format!("trial {}", trial.record.id),
    ];
    let kinds = parameters
        .requests
        .iter()
        .enumerate()
        .map(|(category, kind): (usize, &String)| {
            let means = rolling(parameters, trial, Some(kind));
            let points = seconds(parameters.duration).into_iter().zip(means);
            let points =
                points.map(|(second, mean)| LinePoint::upright(second, mean, (mean, mean)));
            Line::new(kind, category, points.collect())
        })
        .collect();
    let picture = LineChart {
        panel: Some(name.to_owned()),
        ..picture(
            parameters,
            "Response time by request type",
            subtitle,
            kinds,
            marked,
        )
    };
    let caption = format!(
        "Response times in one trial of {name}, with all delay changes and service moves marked."
    );
    let file = format!("course-{}", trial.record.strategy + 1);
    figure(&file, caption, picture)
}

fn events(name: &str, trial: &TrialTables) -> Block {
    let history = trial.rows::<HistoryRow>();
    let rows = history.iter().map(|row| {
        let route = if row.from.is_empty() {
            String::new()
        } else {
            format!("{} → {}", row.from, row.to)
        };
        let at = format!("{:.3}", row.at_s);
        let cells = [&at, &row.event, &row.service, &route, &row.why];
        cells.map(Cell::plain).to_vec()
    });
    let caption = format!("Events in this trial of {name}");
    let head = ["at (s)", "event", "service", "moved", "reason"];
    Block::Table(table(caption, &head, rows.collect()))
}
