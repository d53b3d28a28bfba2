//! Report figures for request balancing with the plan's base parameters, ordered like figures 5 to
//! 9 of the QEdgeProxy paper.

use super::experiment_kind::BalancingReportParameters;
use super::satisfaction_figure::satisfied_clients;
use super::table_rows::{ClientRow, InstanceRow, PerSecondRow, RouteRow};
use crate::latency_distribution;
use crate::strategy_curves::{StrategyCurves, seconds};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::{FigureInput, KindReportSections, TrialTables};
use longhaul_experiment::metric_validity::MetricValidity;
use longhaul_experiment::report::{figure, picture};
use longhaul_report::number;
use longhaul_report::page::Block;
use longhaul_report::plot::{
    Axis, Bar, BarChart, BarGroup, BoxPlot, BoxSeries, StackPanel, StackSegment, StackedBarChart,
    ThresholdLine,
};

impl KindReportSections for BalancingReportParameters {
    fn headlines(&self) -> Vec<&str> {
        vec!["clientsOk", "requestsOk", "jain", "p90"]
    }

    fn validity(&self, metric: &str) -> MetricValidity {
        super::metrics::validity(metric)
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        let first = input
            .point
            .topologies
            .first()
            .map_or("", |topology| topology.name.as_str());
        let mut blocks = vec![Block::Heading("All topologies".to_owned())];
        blocks.extend(satisfied_clients(self, input));
        blocks.extend([
            rolling(self, input),
            latency(self, input),
            Block::Heading(format!("One topology: {first}")),
            clients(self, input),
            rates(self, input),
            processing(input),
        ]);
        blocks.extend(routing(input));
        blocks
    }

    fn shared(&self) -> &'static str {
        "receive the same requests"
    }
}

fn qos_bound(parameters: &BalancingReportParameters) -> ThresholdLine {
    let percent = number(parameters.at_least * 100.0, 0, false);
    ThresholdLine::Level(parameters.at_least, format!("target: {percent} %"))
}

/// Returns, for each second, the fraction of requests answered in time in the rolling window that
/// ends there.
///
/// The value is NaN for windows that are incomplete, overlap the first `skipped` seconds (the
/// warm-up) or have no requests.
fn windows(counts: &[PerSecondRow], length: usize, skipped: usize) -> Vec<f64> {
    (0..counts.len())
        .map(|second| {
            if second + 1 < length + skipped {
                return f64::NAN;
            }
            let window = &counts[second + 1 - length..=second];
            let requests: u32 = window.iter().map(|row| row.requests).sum();
            let good: u32 = window.iter().map(|row| row.good).sum();
            // An empty window gives 0 / 0, which is NaN.
            f64::from(good) / f64::from(requests)
        })
        .collect()
}

/// Plots the rolling fraction of requests answered in time (QEdgeProxy paper, figures 6, 10 and
/// 11).
fn rolling(parameters: &BalancingReportParameters, input: &FigureInput) -> Block {
    let length = whole_seconds(parameters.window).max(1);
    let skipped = whole_seconds(parameters.warm_up);
    let curves = StrategyCurves::read(input, |trial| windows(&trial.rows(), length, skipped));
    let strategies = curves.lines(
        &seconds(parameters.duration),
        "requestsOk",
        |shares, second| shares.get(second).copied().unwrap_or(f64::NAN),
    );
    let mut points = strategies.iter().flat_map(|line| &line.points);
    let subtitle = if points.all(|point| !point.at.1.is_finite()) {
        vec![format!(
            "no data: the measured period is shorter than the rolling window of {}",
            parameters.window
        )]
    } else {
        let mut subtitle = vec![format!(
            "latency limit {}, rolling window of {}",
            parameters.within, parameters.window
        )];
        subtitle.extend(curves.subtitle());
        subtitle
    };
    let end = parameters.duration.as_millis_f64() / 1_000.0;
    let x = Axis::over("time since the start of the run (s)", [0.0, end]);
    let lows = strategies
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.edges.0.1);
    let y = longhaul_experiment::report::share_axis(
        "requests answered in time",
        lows.chain([parameters.at_least]),
    );
    let title = "Requests answered in time during the run";
    let mut picture = picture(title, subtitle, (x, y), strategies);
    picture.events = input.event_marks(&parameters.events);
    picture.bounds.push(qos_bound(parameters));
    let caption = format!(
        "The share of requests answered within {}, over a rolling window of {}, by strategy.",
        parameters.within, parameters.window
    );
    figure("rolling-success", caption, picture)
}

fn whole_seconds(span: Span) -> usize {
    usize::try_from(span.as_nanos() / 1_000_000_000).unwrap_or(1)
}

fn latency(parameters: &BalancingReportParameters, input: &FigureInput) -> Block {
    let limit = format!("latency limit: {}", parameters.within);
    let picture = latency_distribution::chart(
        input,
        |trial| vec![(1.0, trial.rows())],
        ("Latency distribution", "request latency (ms)"),
        (parameters.within, limit),
    );
    let caption = "Cumulative distribution of the latency of answered requests; the time axis is logarithmic.";
    figure("latency", caption.to_owned(), picture)
}

/// Plots each client's fraction of requests answered in time (QEdgeProxy paper, figure 5).
fn clients(parameters: &BalancingReportParameters, input: &FigureInput) -> Block {
    let spread = |(category, name): (usize, &str)| {
        let values: Vec<f64> = input
            .on_first(category)
            .flat_map(TrialTables::rows::<ClientRow>)
            .filter(|client| client.requests > 0)
            .map(|client| client.share)
            .collect();
        let below = values.iter().filter(|share| **share < parameters.at_least);
        BoxSeries {
            name: name.to_owned(),
            note: format!("{} of {} below target", below.count(), values.len()),
            category,
            values,
        }
    };
    let share = number(parameters.at_least * 100.0, 0, false);
    let mut subtitle = input.subtitle();
    subtitle.extend([
        "dot: one client in one repetition".to_owned(),
        "box: quartiles and median".to_owned(),
        format!("below each box: clients under {share} %"),
    ]);
    let picture = BoxPlot {
        title: "Quality of service per client".to_owned(),
        subtitle,
        y: Axis::percent("requests answered in time, per client"),
        boxes: input.strategies().map(spread).collect(),
        bounds: vec![qos_bound(parameters)],
    };
    let caption =
        "The share of each client's requests that was answered in time, over the whole run.";
    figure("clients", caption.to_owned(), picture)
}

/// Builds a bar chart of one value per instance, by strategy. It shows one repetition, as each
/// draws its own nodes for the instances.
fn instance_bars(
    input: &FigureInput,
    title: &str,
    what: &str,
    read: impl Fn(&InstanceRow) -> f64,
) -> BarChart {
    let mut groups: Vec<BarGroup> = Vec::new();
    for (category, _) in input.strategies() {
        let trial = input.shown_trial(0, category);
        let rows = trial.map_or_else(Vec::new, TrialTables::rows::<InstanceRow>);
        for (index, row) in rows.iter().enumerate() {
            if groups.len() <= index {
                groups.push(BarGroup {
                    name: format!("{} on {}", row.instance, row.node),
                    bars: Vec::new(),
                });
            }
            groups[index].bars.push(Bar {
                category,
                value: Some(read(row)).filter(|value| value.is_finite()),
                is_valid: true,
                interval: None,
                dots: Vec::new(),
                text: String::new(),
            });
        }
    }

    let bars = groups.iter().flat_map(|group| &group.bars);
    let y = Axis::from_zero(what, bars.filter_map(|bar| bar.value), false);
    let subtitle = input.shown_trial_subtitle(0);
    let strategies = input.strategies();
    BarChart {
        title: title.to_owned(),
        subtitle,
        y,
        x: "instance".to_owned(),
        groups,
        categories: strategies.map(|(_, name)| name.to_owned()).collect(),
        bounds: Vec::new(),
    }
}

/// Plots the request rate per instance (QEdgeProxy paper, figure 7).
fn rates(parameters: &BalancingReportParameters, input: &FigureInput) -> Block {
    let seconds =
        (parameters.duration.as_millis_f64() - parameters.warm_up.as_millis_f64()) / 1_000.0;
    let title = "Request rate per instance";
    let picture = instance_bars(input, title, "requests per second", |row| {
        row.requests as f64 / seconds
    });
    let caption = "The request rate of each instance, averaged over the whole run, by strategy.";
    figure("instance-rates", caption.to_owned(), picture)
}

/// Plots the 90th percentile of processing latency per instance (QEdgeProxy paper, figure 8).
fn processing(input: &FigureInput) -> Block {
    let title = "Processing latency per instance";
    let what = "90th percentile of processing latency (ms)";
    let picture = instance_bars(input, title, what, |row| row.processing_p90_ms);
    let caption = "The 90th percentile of the time that a request spends at an instance (queueing \
        and service, without the network), by strategy.";
    figure("instance-processing", caption.to_owned(), picture)
}

/// Plots where two nodes send their requests, one node with a local instance and one without
/// (QEdgeProxy paper, figure 9).
fn routing(input: &FigureInput) -> Option<Block> {
    let mut strategies = input.strategies();
    let first = strategies.find_map(|(strategy, _)| input.shown_trial(0, strategy))?;
    let instances: Vec<InstanceRow> = first.rows();
    let routes: Vec<RouteRow> = first.rows();
    let panels: Vec<StackPanel> = [
        first_sender(&routes, &instances, true),
        first_sender(&routes, &instances, false),
    ]
    .into_iter()
    .flatten()
    .map(|node| panel(input, node, &instances))
    .collect();
    if panels.is_empty() {
        return None;
    }
    let mut subtitle = input.shown_trial_subtitle(0);
    subtitle.push("all requests from the node's clients".to_owned());
    let picture = StackedBarChart {
        title: "Where nodes send their requests".to_owned(),
        subtitle,
        panels,
        shade: "initial round trip (ms)".to_owned(),
    };
    let caption = "The share of a node's requests that each instance received, from the nearest \
        instance to the farthest. The figure shows the first node with a local instance and the \
        first node without one.";
    Some(figure("routing", caption.to_owned(), picture))
}

fn first_sender<'a>(
    routes: &'a [RouteRow],
    instances: &[InstanceRow],
    has_instance: bool,
) -> Option<&'a str> {
    routes
        .iter()
        .map(|route| route.node.as_str())
        .find(|node| instances.iter().any(|row| row.node == *node) == has_instance)
}

fn panel(input: &FigureInput, node: &str, instances: &[InstanceRow]) -> StackPanel {
    let names = input.matrix.names();
    let rtt_ms = |instance: &str| {
        let found = instances.iter().find(|row| row.instance == instance);
        match (
            node_index(names, node),
            found.and_then(|row| node_index(names, &row.node)),
        ) {
            (Some(from), Some(to)) if from != to => {
                input.matrix.round_trip(from, to).as_millis_f64()
            }
            _ => 0.0,
        }
    };
    let own: Vec<&str> = instances
        .iter()
        .filter(|row| row.node == node)
        .map(|row| row.instance.as_str())
        .collect();
    let title = if own.is_empty() {
        format!("{node} (no local instance)")
    } else {
        format!("{node} (runs {})", own.join(", "))
    };
    StackPanel {
        title,
        bars: input
            .strategies()
            .map(|(category, name)| {
                let trial = input.shown_trial(0, category);
                let mut routes = trial.map_or_else(Vec::new, TrialTables::rows::<RouteRow>);
                routes.retain(|route| route.node == node);
                let all: u64 = routes.iter().map(|route| route.requests).sum();
                let mut segments: Vec<StackSegment> = routes
                    .into_iter()
                    .map(|route| StackSegment {
                        share: route.requests as f64 / all as f64,
                        shade: rtt_ms(&route.instance),
                        name: route.instance,
                    })
                    .collect();
                segments.sort_by(|a, b| a.shade.total_cmp(&b.shade));
                (name.to_owned(), segments)
            })
            .collect(),
    }
}

fn node_index(names: &[NodeName], name: &str) -> Option<usize> {
    names.iter().position(|other| other.as_str() == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The input has ten requests per second. From second 3 on, half of them are answered in time,
    /// and second 6 has no requests.
    #[test]
    fn windows_cover_preceding_seconds() {
        let counts: Vec<PerSecondRow> = [10, 10, 10, 5, 5, 5, 0, 5]
            .into_iter()
            .enumerate()
            .map(|(second, good)| PerSecondRow {
                second,
                requests: if good == 0 { 0 } else { 10 },
                good,
            })
            .collect();
        let shares = windows(&counts, 2, 1);
        assert!(shares[..2].iter().all(|share| share.is_nan()), "{shares:?}");
        assert_eq!(shares[2..], [1.0, 0.75, 0.5, 0.5, 0.5, 0.5]);
        assert!(windows(&counts, 1, 0)[6].is_nan());
    }
}
