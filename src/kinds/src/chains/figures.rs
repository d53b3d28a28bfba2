//! The figure for chains: the distribution of end-to-end latency.

use super::ChainsFacts;
use longhaul_experiment::report::{Given, TrialTables, figure, picture};
use longhaul_experiment::table::LatencyShare;
use longhaul_report::page::Block;
use longhaul_report::plot::{Axis, Bound, LinePoint, Lines};

pub(crate) fn figures(facts: &ChainsFacts, given: &Given) -> Vec<Block> {
    let strategies = given.lines(|strategy| {
        let trial = given.on_first(strategy).next();
        let shares = trial.map_or_else(Vec::new, TrialTables::rows::<LatencyShare>);
        shares
            .iter()
            .map(|row| LinePoint::upright(row.latency_ms, row.share, (row.share, row.share)))
            .collect()
    });
    let times = strategies
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.at.0)
        .chain([facts.work_ms]);
    let x = Axis::log("from a request to the end of its chain (ms)", times);
    let y = Axis::percent("requests that finished within x");
    let subtitle = ["requests that finished", "the first repetition"]
        .map(str::to_owned)
        .to_vec();
    let picture = Lines {
        bounds: vec![Bound::Upright(facts.work_ms, "work alone".to_owned())],
        ..picture("Distribution of times", subtitle, (x, y), strategies)
    };
    let caption =
        "Which share of the requests finished within which time; the time axis is logarithmic.";
    vec![figure("times", caption.to_owned(), picture)]
}
