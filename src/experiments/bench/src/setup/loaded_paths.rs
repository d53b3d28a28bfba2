//! Loads many paths with one TCP stream each, and measures their throughput and round trips.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, bail};

use super::cpu_usage::busy_share;
use super::node_commands::{ChildProcess, output};
use super::{BenchLab, BenchNodes};
use crate::tcp_traffic::{Load, NodeConfig, NodeMessage, NodeReport};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Rate, Rtt, Span};
use longhaul_measure::percentile;

/// Mean time between two probes, over all paths.
const PROBE_SPACING: Span = Span::from_millis(2);
/// Timeout for each step of a node.
const TIMEOUT: Duration = Duration::from_secs(45);

/// Allows ping sockets, and makes the size of TCP's segments independent of the round trip. Since
/// Linux 5.18, a path without delay would otherwise get larger segments, and thus a lighter load.
const PREPARE: &str = r#"set -e; cd /proc/sys/net/ipv4
group=$(id -g); echo "$group $group" > ping_group_range
[ ! -e tcp_tso_rtt_log ] || echo 0 > tcp_tso_rtt_log"#;

/// A node, with the addresses to which it sends.
pub(crate) struct Endpoint<'a> {
    pub(crate) network: &'a dyn BenchNodes,
    pub(crate) node: NodeIndex,
    pub(crate) peers: Vec<Ipv4Addr>,
}

#[derive(Debug)]
pub(crate) struct LoadResult {
    /// Payload that all nodes together received.
    pub(crate) carried: Rate,
    /// Fraction of the time in which the CPUs were busy.
    pub(crate) busy: f64,
    round_trips: Vec<Option<Rtt>>,
}

impl LoadResult {
    /// Returns a percentile of the absolute errors of the answered probes in milliseconds, for
    /// paths with `delay` each way.
    pub(crate) fn error(&self, delay: Delay, percent: u32) -> anyhow::Result<f64> {
        let mut errors: Vec<Span> = self
            .round_trips
            .iter()
            .flatten()
            .map(|trip| trip.deviation(delay.round_trip(delay)).magnitude())
            .collect();
        errors.sort_unstable();
        let error = percentile(&errors, percent).context("no probe was answered under load")?;
        Ok(error.as_millis_f64())
    }

    pub(crate) fn lost_percent(&self) -> f64 {
        let lost = self
            .round_trips
            .iter()
            .filter(|trip| trip.is_none())
            .count();
        100.0 * lost as f64 / self.round_trips.len() as f64
    }
}

pub(crate) fn megabits(rate: Rate) -> f64 {
    rate.bits_per_second() as f64 / 1e6
}

/// Returns endpoints that load every path of `lab`.
pub(crate) fn full_mesh(lab: &BenchLab) -> Vec<Endpoint<'_>> {
    let nodes = lab.matrix.len();
    (0..nodes)
        .map(|node| Endpoint {
            network: lab,
            node,
            peers: (0..nodes)
                .filter(|peer| *peer != node)
                .map(|peer| lab.address(peer))
                .collect(),
        })
        .collect()
}

/// Returns endpoints that load the path from each node of `lab` to the next.
pub(crate) fn ring(lab: &BenchLab) -> Vec<Endpoint<'_>> {
    let nodes = lab.matrix.len();
    (0..nodes)
        .map(|node| Endpoint {
            network: lab,
            node,
            peers: vec![lab.address((node + 1) % nodes)],
        })
        .collect()
}

/// Sets the kernel parameters that [`run`] needs in the nodes.
pub(crate) fn prepare(endpoints: &[Endpoint<'_>]) -> anyhow::Result<()> {
    for endpoint in endpoints {
        let mut command = endpoint.network.command(endpoint.node, "sh");
        command.args(["-c", PREPARE]);
        output(command, "", TIMEOUT).context("cannot prepare a node for the load")?;
    }
    Ok(())
}

/// Runs `load` on new connections. In a lab, `lab exec` starts the senders and receivers, so they
/// are scheduled like a user's programs.
pub(crate) fn run(endpoints: &[Endpoint<'_>], load: Load) -> anyhow::Result<LoadResult> {
    let paths: usize = endpoints.iter().map(|endpoint| endpoint.peers.len()).sum();
    let mut nodes = Vec::new();
    for endpoint in endpoints {
        let config = NodeConfig {
            load,
            peers: endpoint.peers.clone(),
            interval: Span::from_nanos(PROBE_SPACING.as_nanos() * paths as u64),
        };
        let mut command = endpoint.network.command(endpoint.node, "/proc/self/exe");
        command
            .args(["bench", "streams"])
            .arg(serde_json::to_string(&config)?);
        nodes.push(ChildProcess::start(command, TIMEOUT)?);
    }
    await_step(&mut nodes).context("cannot start the receivers")?;
    await_step(&mut nodes).context("cannot start the senders")?;
    std::thread::sleep(load.settle.as_duration());
    let busy = busy_share(load.length.as_duration())?;
    let reports = await_step(&mut nodes).context("cannot measure the loaded paths")?;
    nodes.into_iter().try_for_each(ChildProcess::wait)?;
    let carried = reports
        .iter()
        .map(|report| report.received.bits_per_second())
        .sum();
    Ok(LoadResult {
        carried: Rate::from_bits_per_second(carried),
        busy,
        round_trips: reports
            .into_iter()
            .flat_map(|report| report.round_trips)
            .collect(),
    })
}

/// Waits until all nodes have finished a step, lets them continue, and returns any reports.
fn await_step(nodes: &mut [ChildProcess]) -> anyhow::Result<Vec<NodeReport>> {
    let mut reports = Vec::new();
    for node in &*nodes {
        let message: NodeMessage = longhaul_core::json::from_str(&node.line(|_| true)?)
            .context("cannot parse a node's message")?;
        match message {
            NodeMessage::Ready => {}
            NodeMessage::Measured(report) => reports.push(report),
            NodeMessage::Failed(error) => bail!("{error}"),
        }
    }
    nodes.iter_mut().try_for_each(ChildProcess::send_line)?;
    Ok(reports)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;

    #[test]
    fn errors_are_absolute_and_losses_are_counted() {
        let mut result = LoadResult {
            carried: Rate::from_gigabits(1),
            busy: 1.0,
            round_trips: vec![None],
        };
        let delay = Delay::from_millis(20);
        assert!(result.error(delay, 50).is_err());
        result
            .round_trips
            .extend([140, 38, 41].map(Rtt::from_millis).map(Some));
        assert_eq!(result.error(delay, 50).unwrap(), 2.0);
        assert_eq!(result.error(delay, 99).unwrap(), 100.0);
        assert_eq!(result.lost_percent(), 25.0);
    }
}
