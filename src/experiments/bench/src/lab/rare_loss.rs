//! Measures the cost of emulating loss, with a loss so rare that it hardly slows TCP itself.

use std::path::Path;
use std::time::Duration;

use crate::results::{ResultRow, ResultUnit};
use crate::setup::BenchContext;
use crate::setup::iperf::{self, raise_buffers, transfer};
use longhaul_formats::ReadOptions;
use longhaul_network::intended::IntendedNetwork;

const NAME: &str = "loss";
/// Time for the TCP window to grow before measuring.
const SETTLE: Duration = Duration::from_secs(1);
const MATRIX: &str = "node,n1,n2\nn1,0,10\nn2,10,0\n";
/// The loss is read from an impairment file, so that it gets the same defaults as a user's.
const NETWORK: &str = "\
apiVersion: longhaul/v1
matrix: net.csv
defaults: {loss: 0.00001%}
";

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let what = "1 stream through 10ms each way, 0.00001% loss";
    if let Some(problem) = iperf::missing() {
        return Ok(vec![ResultRow::not_measured(NAME, what, problem)]);
    }
    let mut plain = ResultRow::new(NAME, what, ResultUnit::Gigabits);
    let what = "the same, beside the delay without loss";
    let mut delayed = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label("  vs. the same delay without loss")
        .relation_at_least(0.9);
    let network = network()?;
    let mut lab = context.lab(NAME, network.matrix().clone())?;
    raise_buffers(&lab)?;
    let length = context.durations.tcp;
    for _ in context.repetitions("measure TCP throughput with rare loss") {
        lab.apply_network(&network)?;
        let lossy = transfer(&lab, 0, 1, length, SETTLE)?;
        lab.clear()?;
        lab.apply()?;
        let lossless = transfer(&lab, 0, 1, length, SETTLE)?;
        lab.clear()?;
        let bare = transfer(&lab, 0, 1, length, SETTLE)?;
        plain.push(lossy.gigabits, bare.gigabits);
        delayed.push(lossy.gigabits, lossless.gigabits);
    }
    lab.stop()?;
    Ok(vec![plain, delayed])
}

fn network() -> anyhow::Result<IntendedNetwork> {
    let network = IntendedNetwork::load(Path::new("loss.yaml"), ReadOptions::default(), |path| {
        let text = if path.ends_with("net.csv") {
            MATRIX
        } else {
            NETWORK
        };
        Ok(text.into())
    })?;
    Ok(network)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;

    #[test]
    fn network_loads() {
        assert_eq!(
            network().unwrap().matrix().delay(0, 1),
            Delay::from_millis(10)
        );
    }
}
