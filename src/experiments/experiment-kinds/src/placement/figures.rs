//! Placement figures for the plan as written. For identical pods, they reproduce figures 3 to 6 of
//! the network-aware scheduler study.

use super::PlacementReportParameters;
use super::anytime::anytime;
use super::metrics::{PairLatencyRow, TIME, UsedNodeRow};
use super::region_figures::regions;
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{
    TrialCurve, capital, figure, heights, picture, tops, trial_marks, wide_axis,
};
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, BoxPlot, BoxSeries, LineChart};

/// Maximum number of dots per box in a box plot. Larger samples are reduced to quantiles.
const MAX_DOTS: usize = 200;

pub(crate) fn figures(parameters: &PlacementReportParameters, input: &FigureInput) -> Vec<Block> {
    let topologies = &input.point.topologies;
    if !parameters.alike {
        let mut blocks = vec![quality(input)];
        blocks.extend(anytime(input));
        blocks.extend(blocks_by_topology(
            parameters,
            input,
            &["ratio", "missed", "time"],
        ));
        blocks.push(spread(input, 0, "node-load", "Load", &CPU));
        return blocks;
    }
    let mut blocks = Vec::new();
    if topologies.len() > 1 {
        blocks.push(Block::Heading("All topologies".to_owned()));
        blocks.extend(blocks_by_topology(parameters, input, &["time", "latency"]));
    }
    for (number, topology) in topologies.iter().enumerate() {
        let pictures = group(parameters, input, number);
        let title = topology.name.clone();
        if number + 1 == topologies.len() {
            // Only the last, largest topology is shown expanded.
            blocks.push(Block::Heading(title));
            blocks.extend(pictures);
        } else {
            blocks.push(Block::Fold(title, pictures));
        }
    }
    blocks
}

/// Returns a plot of each metric by topology, or nothing if there is only one topology.
fn blocks_by_topology(
    parameters: &PlacementReportParameters,
    input: &FigureInput,
    metrics: &[&str],
) -> Vec<Block> {
    metrics
        .iter()
        .filter(|_| input.point.topologies.len() > 1)
        .map(|metric| by_topology(parameters, input, metric))
        .collect()
}

/// Plots placement quality against computing time, with one marker per strategy.
fn quality(input: &FigureInput) -> Block {
    let mut strategies = Vec::new();
    let mut trials = 0;
    for (strategy, name) in input.strategies() {
        let ratios = input.cells(strategy, "ratio");
        let time = input.cells(strategy, &TIME.name).estimate();
        if let Some(time) = time.filter(|_| ratios.trials() > 0) {
            let mut curve = TrialCurve::default();
            let is_valid = input.flaw(strategy, "ratio", None).is_none();
            curve.push(time.mean.max(1e-4), &ratios, is_valid);
            strategies.extend(curve.into_lines(name, strategy, None));
            trials = ratios.trials().max(trials);
        }
    }
    let points = strategies.iter().flat_map(|line| &line.points);
    // Pad the axis so that no marker lies on the frame.
    let times = points.flat_map(|point| [point.at.0 * 0.7, point.at.0 * 1.4]);
    let x = Axis::log("time to place all services (ms)", times);
    let y = ratio_axis("cost as a multiple of the best known", tops(&strategies));
    let subtitle = vec![
        format!("marker: mean over {}", input.over),
        trial_marks(trials),
        "1 = lowest cost that any strategy found".to_owned(),
    ];
    let picture = LineChart {
        signs: true,
        ..picture(
            "Placement cost against computing time",
            subtitle,
            (x, y),
            strategies,
        )
    };
    let caption = "The cost of each strategy's placements, as a multiple of the best that any \
        strategy of this plan found, against the time taken to compute them.";
    figure("quality-against-time", caption.to_owned(), picture)
}

/// Returns an axis for cost ratios, which starts near 1 since no ratio is lower.
fn ratio_axis(title: &str, reached: Vec<f64>) -> Axis {
    let max = reached
        .into_iter()
        .filter(|ratio| ratio.is_finite())
        .fold(1.01, f64::max);
    if max > 10.0 {
        return Axis::log(title, [0.9, max * 1.1]);
    }
    let margin = (max - 1.0) * 0.06;
    Axis {
        ends: (1.0 - margin, max + margin),
        ..Axis::over(title, [1.0, max])
    }
}

/// Plots a metric over the topologies, in plan order.
fn by_topology(parameters: &PlacementReportParameters, input: &FigureInput, metric: &str) -> Block {
    let (what, unit) = match metric {
        "time" => ("time to place all services", " (ms)"),
        "latency" => ("mean delay between services of the group", " (ms)"),
        "ratio" => ("cost as a multiple of the best known", ""),
        _ => ("share of possible cost savings missed", ""),
    };
    let axis_title = format!("{what}{unit}");
    let topologies = &input.point.topologies;
    let mut strategies = Vec::new();
    let mut trials = 0;
    for (strategy, name) in input.strategies() {
        let all = input.cells(strategy, metric);
        let mut curve = TrialCurve::default();
        for topology in 0..topologies.len() {
            let values = all.on(topology);
            let is_valid = input.flaw(strategy, metric, Some(topology)).is_none();
            curve.push(topology as f64, &values, is_valid);
            trials = values.trials().max(trials);
        }
        strategies.extend(curve.into_lines(name, strategy, None));
    }
    let names = topologies.iter().enumerate().map(|(number, topology)| {
        let name = topology.name.clone();
        match parameters.services.get(number) {
            Some(count) if parameters.alike => format!("{name}, {count} pods"),
            _ => name,
        }
    });
    let x = Axis::steps("topology", names.collect());
    let reached = heights(&strategies);
    let y = if metric == "missed" {
        Axis::from_zero(&axis_title, reached, true)
    } else {
        wide_axis(&axis_title, reached)
    };
    let title = format!("{}, by topology", capital(what));
    let subtitle = vec![
        "line: mean of the repetitions".to_owned(),
        trial_marks(trials),
    ];
    let picture = LineChart {
        signs: true,
        ..picture(&title, subtitle, (x, y), strategies)
    };
    let caption = format!(
        "{} on each topology: the repetitions and their mean.",
        capital(&axis_title)
    );
    figure(&format!("{metric}-by-topology"), caption, picture)
}

/// Returns the plots for identical pods: pods per region, and the equivalents of figures 4 to 6 of
/// the network-aware scheduler study.
fn group(
    parameters: &PlacementReportParameters,
    input: &FigureInput,
    topology: usize,
) -> Vec<Block> {
    let pods = parameters.services.get(topology).copied().unwrap_or(0);
    let cpu = figure_name(topology, "cpu-allocation");
    let memory = figure_name(topology, "memory-allocation");
    vec![
        latencies(input, topology, &figure_name(topology, "pod-latency"), pods),
        spread(input, topology, &cpu, "CPU allocation", &CPU),
        spread(input, topology, &memory, "Memory allocation", &MEMORY),
        regions(input, topology, &figure_name(topology, "pods-by-region")),
    ]
}

fn figure_name(topology: usize, what: &str) -> String {
    format!("{what}-{}", topology + 1)
}

/// Plots the delays between all ordered pairs of pods, over all repetitions.
fn latencies(input: &FigureInput, topology: usize, name: &str, pods: usize) -> Block {
    let all: Vec<BoxSeries> = input
        .strategies()
        .map(|(category, name)| {
            let mut pairs: Vec<(f64, f64)> = input
                .on(topology, category)
                .flat_map(TrialTables::rows::<PairLatencyRow>)
                .map(|row| (row.latency_ms, row.pairs as f64))
                .collect();
            pairs.sort_by(|a, b| a.0.total_cmp(&b.0));
            let values = quantiles(&pairs);
            let mean = pairs.iter().map(|(ms, count)| ms * count).sum::<f64>()
                / pairs.iter().map(|(_, count)| count).sum::<f64>();
            BoxSeries {
                name: name.to_owned(),
                note: format!("mean {mean:.2} ms"),
                category,
                values,
            }
        })
        .collect();
    let mut subtitle = input.subtitle_for(topology);
    subtitle.push(format!("all ordered pairs of {pods} pods"));
    subtitle.push("box: quartiles and median; whiskers: full range".to_owned());
    let picture = BoxPlot {
        title: "Delay between pods of the group".to_owned(),
        subtitle,
        y: Axis::from_zero(
            "one-way delay (ms)",
            all.iter().flat_map(|series| series.values.iter().copied()),
            false,
        ),
        boxes: all,
        bounds: Vec::new(),
    };
    let caption = format!(
        "One-way delays between all ordered pairs of pods, over all repetitions (figure 4 of the \
         network-aware scheduler study). If there are more than {MAX_DOTS} pairs, the dots show \
         quantiles instead of single pairs."
    );
    figure(name, caption, picture)
}

/// Reduces sorted `(value, weight)` pairs to at most [`MAX_DOTS`] quantiles.
fn quantiles(weighted: &[(f64, f64)]) -> Vec<f64> {
    let total: f64 = weighted.iter().map(|(_, weight)| weight).sum();
    if total <= 0.0 {
        return Vec::new();
    }
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // bounded
    let count = (total as usize).min(MAX_DOTS);
    let mut passed = 0.0;
    let mut current = 0;
    (0..count)
        .map(|index| {
            let wanted = (index as f64 + 0.5) / count as f64 * total;
            while current + 1 < weighted.len() && passed + weighted[current].1 < wanted {
                passed += weighted[current].1;
                current += 1;
            }
            weighted[current].0
        })
        .collect()
}

struct ResourceFigureSpec {
    share: fn(&UsedNodeRow) -> f64,
    axis: &'static str,
}

const CPU: ResourceFigureSpec = ResourceFigureSpec {
    share: |node| node.cpu_share,
    axis: "CPU requested (%)",
};

const MEMORY: ResourceFigureSpec = ResourceFigureSpec {
    share: |node| node.memory_share,
    axis: "memory requested (%)",
};

/// Plots the utilization of each used node, over all repetitions.
fn spread(
    input: &FigureInput,
    topology: usize,
    file: &str,
    what: &str,
    resource: &ResourceFigureSpec,
) -> Block {
    let title = format!("{what} of the nodes in use");
    let all: Vec<BoxSeries> = input
        .strategies()
        .map(|(category, name)| {
            let trials = input.on(topology, category).count();
            let mut shares: Vec<f64> = input
                .on(topology, category)
                .flat_map(TrialTables::rows)
                .map(|node| (resource.share)(&node))
                .collect();
            shares.sort_by(f64::total_cmp);
            let nodes = shares.len() as f64 / trials.max(1) as f64;
            let weighted: Vec<(f64, f64)> = shares.into_iter().map(|share| (share, 1.0)).collect();
            BoxSeries {
                name: name.to_owned(),
                note: format!("{nodes:.1} nodes"),
                category,
                values: quantiles(&weighted),
            }
        })
        .collect();
    let mut subtitle = input.subtitle_for(topology);
    subtitle.push("dot: one node in one repetition; box: quartiles and median".to_owned());
    subtitle.push("below each box: number of nodes in use".to_owned());
    let picture = BoxPlot {
        title: title.clone(),
        subtitle,
        y: Axis::from_zero(
            resource.axis,
            all.iter().flat_map(|series| series.values.iter().copied()),
            true,
        ),
        boxes: all,
        bounds: Vec::new(),
    };
    let caption = format!(
        "{title}: the resource requests of the pods or services on each node, as a share of its \
         capacity."
    );
    figure(file, caption, picture)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weighted_values_become_quantiles() {
        assert_eq!(quantiles(&[(0.7, 2.0), (3.0, 1.0)]), [0.7, 0.7, 3.0]);
        assert_eq!(quantiles(&[]), [] as [f64; 0]);
        let many = quantiles(&[(1.0, 300.0), (2.0, 100.0)]);
        assert_eq!(
            (
                many.len(),
                many.iter().filter(|value| **value < 1.5).count()
            ),
            (200, 150)
        );
    }
}
