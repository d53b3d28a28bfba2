//! Plots of pods per region: a bar chart for a few regions, or a line chart sorted by pod count for
//! many.

use super::metrics::UsedRegionRow;
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{extent, figure, picture, tops};
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, Bar, BarChart, BarGroup, LineChart, LinePoint};

/// Maximum number of regions that are drawn as bars.
const MAX_BARS: usize = 10;

/// Plots the services per region in one repetition, as the fullest region differs between them.
pub(super) fn regions(input: &FigureInput, topology: usize, name: &str) -> Block {
    let trials: Vec<Option<Vec<UsedRegionRow>>> = input
        .strategies()
        .map(|(strategy, _)| input.shown_trial(topology, strategy).map(TrialTables::rows))
        .collect();
    let rows = trials.iter().flatten().flatten();
    let mut names: Vec<String> = rows.map(|row| row.region.clone()).collect();
    names.sort_by_key(|name| (name.len(), name.clone()));
    names.dedup();
    if names.len() > MAX_BARS {
        return ranked(input, topology, name);
    }
    let groups: Vec<BarGroup> = names
        .iter()
        .map(|region| BarGroup {
            name: region.clone(),
            bars: (0..)
                .zip(&trials)
                .map(|(strategy, rows)| bar(strategy, rows.as_deref(), region))
                .collect(),
        })
        .collect();
    let reached = groups
        .iter()
        .flat_map(|group| &group.bars)
        .filter_map(|bar| bar.value);
    let subtitle = input.shown_trial_subtitle(topology);
    let picture = BarChart {
        title: "Pods by region".to_owned(),
        subtitle,
        y: Axis::from_zero("pods", reached.collect::<Vec<_>>(), false),
        x: "region".to_owned(),
        categories: input
            .strategies()
            .map(|(_, name)| name.to_owned())
            .collect(),
        groups,
        bounds: Vec::new(),
    };
    let caption = "The number of pods placed in each region.";
    figure(name, caption.to_owned(), picture)
}

/// Returns a strategy's bar for a region. It has no value if the strategy has no trial.
fn bar(category: usize, rows: Option<&[UsedRegionRow]>, region: &str) -> Bar {
    let value = rows.map(|rows| {
        let row = rows.iter().find(|row| row.region == region);
        row.map_or(0.0, |row| row.services as f64)
    });
    Bar {
        category,
        value,
        is_valid: true,
        interval: None,
        dots: Vec::new(),
        text: String::new(),
    }
}

/// Plots pod counts from the fullest region to the emptiest. Regions are not named, since the
/// fullest one differs between repetitions.
fn ranked(input: &FigureInput, topology: usize, name: &str) -> Block {
    let all: Vec<Vec<Vec<f64>>> = input
        .strategies()
        .map(|(strategy, _)| {
            input
                .on(topology, strategy)
                .map(descending_counts)
                .collect()
        })
        .collect();
    let regions = all.iter().flatten().map(Vec::len).max().unwrap_or(1);
    let mut drawn = input.lines(|strategy| {
        let trials = &all[strategy];
        (0..regions)
            .map(|rank| {
                let here = trials
                    .iter()
                    .map(|counts| counts.get(rank).copied().unwrap_or(0.0));
                let mean = here.clone().sum::<f64>() / trials.len() as f64;
                LinePoint::upright((rank + 1) as f64, mean, extent(here))
            })
            .collect()
    });
    drawn.retain(|line| !all[line.category].is_empty());
    let title = "regions, ranked by number of pods";
    let x = Axis::log(title, [1.0, regions as f64]);
    let y = Axis::from_zero("pods", tops(&drawn), false);
    let mut subtitle = input.subtitle_for(topology);
    subtitle.push("line: mean of the repetitions; band: minimum to maximum".to_owned());
    let picture = LineChart {
        signs: regions <= 2 * MAX_BARS,
        ..picture("Pods by region", subtitle, (x, y), drawn)
    };
    let caption = "The number of pods in each region, from the fullest region to the emptiest.";
    figure(name, caption.to_owned(), picture)
}

fn descending_counts(trial: &TrialTables) -> Vec<f64> {
    let mut counts: Vec<f64> = trial
        .rows::<UsedRegionRow>()
        .iter()
        .map(|row| row.services as f64)
        .collect();
    counts.sort_by(|a, b| b.total_cmp(a));
    counts
}
