//! The figure for chains: the distribution of end-to-end latency.

use super::ChainsReportParameters;
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{figure, picture};
use longhaul_experiment::result_table::LatencyCdfPoint;
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, LineChart, LinePoint, ThresholdLine};

pub(crate) fn figures(parameters: &ChainsReportParameters, input: &FigureInput) -> Vec<Block> {
    let strategies = input.lines(|strategy| {
        let trial = input.shown_trial(0, strategy);
        let shares = trial.map_or_else(Vec::new, TrialTables::rows::<LatencyCdfPoint>);
        shares
            .iter()
            .map(|row| LinePoint::upright(row.latency_ms, row.share, (row.share, row.share)))
            .collect()
    });
    let times = strategies
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.0)
        .chain([parameters.work_ms]);
    let x = Axis::log("end-to-end latency (ms)", times);
    let y = Axis::percent("cumulative share of requests");
    let mut subtitle = input.shown_trial_subtitle(0);
    subtitle.push("completed requests only".to_owned());
    let picture = LineChart {
        bounds: vec![ThresholdLine::Upright(
            parameters.work_ms,
            "processing time only".to_owned(),
        )],
        ..picture(
            "End-to-end latency distribution",
            subtitle,
            (x, y),
            strategies,
        )
    };
    let caption = "Cumulative distribution of the end-to-end latency of completed requests; the time axis is logarithmic.";
    vec![figure("times", caption.to_owned(), picture)]
}
