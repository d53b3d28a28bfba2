//! Measures TCP through three shared links that are faster than the machine.

use std::path::Path;
use std::time::Duration;

use crate::results::{ResultRow, ResultUnit};
use crate::setup::BenchContext;
use crate::setup::iperf::{self, raise_buffers, transfer};
use longhaul_formats::ReadOptions;
use longhaul_network::intended::IntendedNetwork;
use longhaul_verify::apply_intended;

const NAME: &str = "links";
/// Time for the TCP window to grow before measuring.
const SETTLE: Duration = Duration::from_secs(1);
const NETWORK: &str = "\
apiVersion: longhaul/v1
routers: [left, right]
links:
  first: {between: [n1, left], delay: 1ms, rate: 10gbit}
  second: {between: [left, right], delay: 8ms, rate: 10gbit}
  third: {between: [right, n2], delay: 1ms, rate: 10gbit}
";

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let what = "TCP, 1 stream through 3 shared links";
    let label = "TCP throughput over 3 shared links";
    if let Some(problem) = iperf::missing() {
        return Ok(vec![
            ResultRow::not_measured(NAME, what, problem).with_label(label),
        ]);
    }
    let mut row = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label(label)
        .at_least(1.0);
    let network = IntendedNetwork::load(Path::new("links.yaml"), ReadOptions::default(), |_| {
        Ok(NETWORK.into())
    })?;
    let mut lab = context.lab(NAME, network.matrix().clone())?;
    raise_buffers(&lab)?;
    for _ in context.repetitions("measure TCP throughput over shared links") {
        apply_intended(&mut lab.lab, &network, &[])?;
        let shared = transfer(&lab, 0, 1, context.durations.tcp, SETTLE)?;
        lab.clear()?;
        let bare = transfer(&lab, 0, 1, context.durations.tcp, SETTLE)?;
        row.push(shared.gigabits, bare.gigabits);
    }
    lab.stop()?;
    Ok(vec![row])
}
