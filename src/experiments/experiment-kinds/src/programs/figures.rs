//! Figures for programs: metrics over time, and programs that exited unexpectedly.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::lab::{TimeSeriesRow, UnexpectedExitRow};
use crate::strategy_curves::StrategyCurves;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::FigureInput;
use longhaul_experiment::report::{capital, figure, picture, table, tops};
use longhaul_report::page::{Block, Cell};
use longhaul_report::plot::Axis;

/// Scenario parameters that the figures need. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ProgramsReportParameters {
    pub(super) duration: Span,
    pub(super) events: Vec<(Moment, String)>,
    pub(super) headlines: Vec<String>,
    /// Metrics that are plotted over time, with their axis titles.
    #[serde(default)]
    pub(super) drawn: Vec<(String, String)>,
}

pub(super) fn figures(parameters: &ProgramsReportParameters, input: &FigureInput) -> Vec<Block> {
    let mut blocks: Vec<Block> = parameters
        .drawn
        .iter()
        .flat_map(|(metric, axis)| over_time(parameters, input, metric, axis))
        .collect();
    blocks.extend(ends(input));
    blocks
}

/// Plots a metric for each second of the load, along with its sample count, which reveals outages.
fn over_time(
    parameters: &ProgramsReportParameters,
    input: &FigureInput,
    metric: &str,
    axis: &str,
) -> Vec<Block> {
    let end = parameters.duration.as_secs_f64();
    let seconds = parameters.duration.as_nanos().div_ceil(1_000_000_000);
    let moments: Vec<f64> = (0..seconds).map(|second| second as f64 + 0.5).collect();
    let curves = StrategyCurves::read(input, |trial| {
        let rows = trial
            .rows::<TimeSeriesRow>()
            .into_iter()
            .filter(|row| row.metric == metric);
        rows.map(|row| (row.second, row))
            .collect::<BTreeMap<_, _>>()
    });
    let means = curves.lines(&moments, metric, |rows, second| {
        rows.get(&(second as u64)).map_or(f64::NAN, |row| row.value)
    });
    let caption = "The mean value in each second that has data, with the plan's events marked.";
    let mut charts = vec![("course", axis.to_owned(), means, caption)];
    if curves
        .iter()
        .flat_map(BTreeMap::values)
        .any(|row| row.count > 1)
    {
        let counts = curves.lines(&moments, metric, |rows, second| {
            rows.get(&(second as u64))
                .map_or(0.0, |row| row.count as f64)
        });
        let caption = "The number of records per second in the result file. If `where` excludes \
            failed operations, an outage appears as a dip.";
        charts.push((
            "rows",
            format!("{metric} records per second"),
            counts,
            caption,
        ));
    }
    charts
        .into_iter()
        .map(|(name, axis, lines, caption)| {
            let x = Axis::over("time since the start of the load (s)", [0.0, end]);
            let y = Axis::from_zero(&axis, tops(&lines), false);
            let title = format!("{}, over time", capital(&axis));
            let mut picture = picture(&title, curves.subtitle().to_vec(), (x, y), lines);
            picture.events = input.event_marks(&parameters.events);
            figure(&format!("{name}-{metric}"), caption.to_owned(), picture)
        })
        .collect()
}

/// Builds a table of the programs that exited unexpectedly.
fn ends(input: &FigureInput) -> Option<Block> {
    let mut rows = Vec::new();
    for (strategy, name) in input.strategies() {
        for trial in input.trials_for(strategy) {
            for end in trial.rows::<UnexpectedExitRow>() {
                let cells = [
                    name.to_owned(),
                    trial.record.id.clone(),
                    format!("{} on {}", end.program, end.node),
                    format!("{:.3}", end.at_s),
                    end.code.to_string(),
                ];
                rows.push(cells.into_iter().map(Cell::plain).collect());
            }
        }
    }
    let caption = "Programs that exited on their own; their logs are in the trial's folder";
    let head = ["strategy", "trial", "program", "at (s)", "exit code"];
    (!rows.is_empty()).then(|| Block::Table(table(caption, &head, rows)))
}
