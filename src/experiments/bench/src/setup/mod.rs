//! Setup shared by all benchmarks: repetition counts and durations, available backends, and labs
//! that stop when the program exits.

pub(super) mod cpu_usage;
pub(super) mod iperf;
pub(super) mod loaded_paths;
pub(super) mod node_commands;
pub(super) mod packet_stream;
pub(super) mod process_stats;
pub(super) mod timer_lateness;

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail};

use crate::tcp_traffic::Load;
use longhaul_agent::central_line::DelayLineMode;
use longhaul_agent::protocol::{Request, Response};
use longhaul_console::progress::Progress;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Rate, Span};
use longhaul_formats::ReadOptions;
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{ProbeSample, percentile};
use longhaul_netns::{Lab, LabOptions};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{Backend, BackendChoice, KernelCapabilities, Row, choose};
use longhaul_testbed::{MeasureOptions, Testbed};
use longhaul_verify::apply_intended;

/// The percentiles shown in tables of delay errors.
pub(super) const PERCENTILES: [(&str, u32); 3] = [("p50", 50), ("p99", 99), ("max", 100)];

/// Repetition counts and durations of the measurements.
#[derive(Debug, Clone, Copy)]
pub(super) struct BenchDurations {
    /// True if `--quick` was given.
    pub(super) quick: bool,
    pub(super) repeat: u32,
    /// Number of probes per path in the accuracy measurement. The precision and cost measurements
    /// of `bench inject` send ten times as many.
    pub(super) probes: u32,
    /// Length of a TCP transfer through a delayed path, excluding slow start.
    pub(super) tcp: Duration,
    /// Number of paired measurements (with and without delays) per repetition when measuring the
    /// overhead for undelayed traffic.
    pub(super) rounds: u32,
    /// Duration of a packet stream at a fixed rate. The stream that runs while delays change lasts
    /// three times as long.
    pub(super) stream: Duration,
    /// Duration of each packet stream in the search for the highest lossless rate.
    pub(super) trial: Duration,
}

impl BenchDurations {
    pub(super) fn new(quick: bool, repeat: u32) -> Self {
        let full = Self {
            quick,
            repeat,
            probes: 20,
            tcp: Duration::from_secs(3),
            rounds: 3,
            stream: Duration::from_secs(1),
            trial: Duration::from_millis(400),
        };
        if !quick {
            return full;
        }
        Self {
            probes: 10,
            tcp: Duration::from_secs(1),
            rounds: 2,
            stream: Duration::from_millis(500),
            trial: Duration::from_millis(250),
            ..full
        }
    }

    /// Returns a load with `rate` on each path. It ends within 10 s, after which BBR pauses a
    /// stream to measure the round trip.
    pub(super) fn load(self, rate: Option<Rate>) -> Load {
        Load {
            rate,
            settle: Span::from_millis(if self.quick { 600 } else { 2_000 }),
            length: Span::from_millis(if self.quick { 1_000 } else { 7_000 }),
        }
    }
}

pub(super) struct BenchContext<'a> {
    pub(super) durations: BenchDurations,
    choice: BackendChoice,
    abilities: KernelCapabilities,
    /// The default backend, and the reason for choosing it.
    chosen: (Backend, String),
    /// The requested backends that work on this kernel.
    pub(super) backends: Vec<Backend>,
    progress: &'a Progress,
}

impl<'a> BenchContext<'a> {
    /// Probes which backends work here. Fails if the requested one does not.
    pub(super) fn survey(
        durations: BenchDurations,
        choice: BackendChoice,
        progress: &'a Progress,
    ) -> anyhow::Result<Self> {
        progress.set_step("check kernel features");
        let matrix = uniform(2, Delay::ZERO)?;
        let mut lab = start("survey", &matrix, DelayLineMode::Auto)?;
        let testbed: &mut dyn Testbed = &mut lab;
        let abilities = testbed.abilities()?;
        lab.stop()?;
        let chosen = choose(choice, &abilities)?;
        let backends = match choice {
            BackendChoice::Auto => [BackendChoice::Netem, BackendChoice::Userspace]
                .into_iter()
                .filter_map(|name| choose(name, &abilities).ok().map(|(backend, _)| backend))
                .collect(),
            _ => vec![chosen.0],
        };
        Ok(Self {
            durations,
            choice,
            abilities,
            chosen,
            backends,
            progress,
        })
    }

    pub(super) fn chosen(&self) -> Backend {
        self.chosen.0
    }

    /// Returns `true` if tc can delay packets here, regardless of the requested backend.
    pub(super) fn has_netem(&self) -> bool {
        choose(BackendChoice::Netem, &self.abilities).is_ok()
    }

    pub(super) fn set_step(&self, step: &str) {
        self.progress.set_step(step);
    }

    pub(super) fn backend(&self) -> String {
        let (backend, reason) = &self.chosen;
        format!("{backend} ({reason})")
    }

    /// Returns an iterator over the repetition numbers that reports progress as it advances.
    pub(super) fn repetitions(&self, what: &str) -> impl Iterator<Item = u32> {
        let total = self.durations.repeat;
        (1..=total).inspect(move |number| {
            self.set_step(&format!("{what}, repetition {number} of {total}"));
        })
    }

    /// Starts a lab for `matrix` without applying its delays.
    pub(super) fn lab(&self, label: &str, matrix: DelayMatrix) -> anyhow::Result<BenchLab> {
        self.lab_with_line(label, matrix, DelayLineMode::Auto)
    }

    pub(super) fn lab_with_line(
        &self,
        label: &str,
        matrix: DelayMatrix,
        line: DelayLineMode,
    ) -> anyhow::Result<BenchLab> {
        let lab = start(label, &matrix, line)?;
        Ok(BenchLab {
            lab,
            matrix,
            choice: self.choice,
        })
    }
}

fn start(label: &str, matrix: &DelayMatrix, line: DelayLineMode) -> anyhow::Result<Lab> {
    let name = format!("bench-{}-{label}", std::process::id());
    Lab::start_with_options(
        &name,
        matrix.names(),
        "longhaul bench",
        longhaul_agent::entry_points::lab_environment(matrix.len()),
        LabOptions {
            line,
            ..LabOptions::default()
        },
    )
    .with_context(|| format!("cannot start the lab `{name}`"))
}

/// Returns a network whose nodes each have one fast link to a router, and `delay` between them.
pub(super) fn star(nodes: usize, delay: Delay) -> anyhow::Result<IntendedNetwork> {
    let half = Delay::from_nanos(delay.as_nanos() / 2);
    let links: Vec<String> = (1..=nodes)
        .map(|node| format!("  l{node}: {{between: [n{node}, hub], delay: {half}, rate: 10gbit}}"))
        .collect();
    let text = format!(
        "apiVersion: longhaul/v1\nrouters: [hub]\nlinks:\n{}\n",
        links.join("\n")
    );

    Ok(IntendedNetwork::load(
        Path::new("star.yaml"),
        ReadOptions::default(),
        |_| Ok(text.clone().into()),
    )?)
}

/// A set of connected network nodes in which programs can be run.
pub(super) trait BenchNodes {
    /// Returns the IPv4 address of a node.
    fn address(&self, node: NodeIndex) -> Ipv4Addr;

    /// Returns a command without arguments that runs `program` in a node.
    fn command(&self, node: NodeIndex, program: &str) -> Command;
}

/// A lab that stops when this process exits, even if it is killed.
pub(super) struct BenchLab {
    pub(super) lab: Lab,
    pub(super) matrix: DelayMatrix,
    choice: BackendChoice,
}

impl BenchLab {
    /// Applies the matrix with the requested backend.
    pub(super) fn apply(&mut self) -> anyhow::Result<()> {
        self.apply_by(self.choice)
    }

    /// Applies the matrix with the given backend.
    pub(super) fn apply_by(&mut self, choice: BackendChoice) -> anyhow::Result<()> {
        let testbed: &mut dyn Testbed = &mut self.lab;
        testbed
            .apply_matrix(&self.matrix, &vec![choice; self.matrix.len()])
            .context("cannot apply the delays")?;
        Ok(())
    }

    /// Applies `network` instead of the matrix, with the requested backend.
    pub(super) fn apply_network(&mut self, network: &IntendedNetwork) -> anyhow::Result<()> {
        let backends = vec![self.choice; self.matrix.len()];
        apply_intended(&mut self.lab, network, &backends)
            .context("cannot apply the impairments")?;
        Ok(())
    }

    pub(super) fn clear(&mut self) -> anyhow::Result<()> {
        let testbed: &mut dyn Testbed = &mut self.lab;
        testbed.clear().context("cannot remove the delays")?;
        Ok(())
    }

    /// Returns the number of packets that the backends of all nodes have dropped since they were
    /// set up.
    pub(super) fn dropped(&mut self) -> anyhow::Result<f64> {
        let testbed: &mut dyn Testbed = &mut self.lab;
        let statuses = testbed
            .status()
            .context("cannot read the status of the nodes")?;
        Ok(statuses
            .iter()
            .filter_map(|status| status.traffic)
            .map(|traffic| traffic.dropped)
            .sum::<u64>() as f64)
    }

    pub(super) fn probe(
        &mut self,
        probes: u32,
        interval: Span,
    ) -> anyhow::Result<Vec<ProbeSample>> {
        let grace = MeasureOptions::grace_for(&self.matrix);
        let options = MeasureOptions {
            probes,
            warm_up: 1,
            interval,
            grace,
            ipv6: false,
            run: 3,
        };
        let testbed: &mut dyn Testbed = &mut self.lab;
        let measured = testbed
            .measure(options, &|_| {})
            .context("cannot measure the paths")?;
        Ok(measured.collected.samples)
    }

    /// Applies the impairments in `row` to the first node and returns the number of kernel writes.
    pub(super) fn apply_row(&mut self, row: Row, backend: Backend) -> anyhow::Result<usize> {
        let backend = asking_for(backend);
        let request = Request::Apply {
            intent: row.into(),
            backend,
        };
        let answer = self.lab.ask(vec![(0, request)])?.pop();
        match answer.context("the node did not answer")? {
            Ok(Response::Applied(applied)) => Ok(applied.operations),
            Ok(other) => bail!("cannot apply the delays: unexpected reply {other:?}"),
            Err(message) => bail!("cannot apply the delays: {message}"),
        }
    }

    pub(super) fn stop(self) -> anyhow::Result<()> {
        self.lab.stop().context("cannot stop the lab")
    }
}

impl BenchNodes for BenchLab {
    fn address(&self, node: NodeIndex) -> Ipv4Addr {
        // Lab nodes always have an IPv4 address.
        self.lab.nodes()[node].ipv4.unwrap_or(Ipv4Addr::UNSPECIFIED)
    }

    fn command(&self, node: NodeIndex, program: &str) -> Command {
        // `/proc/self/exe` works even if the file was replaced since.
        let mut command = Command::new("/proc/self/exe");
        command.args(["lab", "exec", "--name", &self.lab.info().name]);
        command.args([NodeName::numbered(node + 1).as_str(), "--", program]);
        command
    }
}

/// Returns a matrix with the same delay on every path.
pub(super) fn uniform(nodes: usize, delay: Delay) -> anyhow::Result<DelayMatrix> {
    matrix_of(nodes, |_, _| delay)
}

/// Returns a matrix with varying delays from 5 to 45 ms.
pub(super) fn varied(nodes: usize) -> anyhow::Result<DelayMatrix> {
    matrix_of(nodes, |from, to| {
        Delay::from_millis((5 + (from * 7 + to * 13) % 41) as u64)
    })
}

/// Returns a matrix of numbered nodes with the delays from `delay` and a zero diagonal.
pub(super) fn matrix_of(
    nodes: usize,
    delay: impl Fn(NodeIndex, NodeIndex) -> Delay,
) -> anyhow::Result<DelayMatrix> {
    let names = (1..=nodes).map(NodeName::numbered).collect();
    let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
    let delays = pairs
        .map(|(from, to)| {
            if from == to {
                Delay::ZERO
            } else {
                delay(from, to)
            }
        })
        .collect();
    Ok(DelayMatrix::new(names, delays)?)
}

/// Returns the `BackendChoice` that forces `backend`.
pub(super) const fn asking_for(backend: Backend) -> BackendChoice {
    match backend {
        Backend::Netem => BackendChoice::Netem,
        Backend::Userspace => BackendChoice::Userspace,
    }
}

/// Returns a matrix with no delay to or from the last node, and `delay` on all other paths.
pub(super) fn near_last(nodes: usize, delay: Delay) -> anyhow::Result<DelayMatrix> {
    matrix_of(nodes, |from, to| {
        if from.max(to) == nodes - 1 {
            Delay::ZERO
        } else {
            delay
        }
    })
}

/// Returns the absolute errors of all one-way delays in microseconds, in ascending order.
pub(super) fn errors(
    samples: &[ProbeSample],
    intended: impl Fn(&ProbeSample) -> Delay,
) -> Vec<f64> {
    let mut errors: Vec<Span> = samples
        .iter()
        .filter_map(|sample| Some(sample.one_way?.deviation(intended(sample)).magnitude()))
        .collect();
    errors.sort_unstable();
    errors
        .iter()
        .map(|error| error.as_nanos() as f64 / 1e3)
        .collect()
}

/// Returns the median RTT between two nodes in microseconds.
pub(super) fn round_trip(samples: &[ProbeSample], from: NodeIndex, to: NodeIndex) -> Option<f64> {
    let mut trips: Vec<_> = samples
        .iter()
        .filter(|sample| (sample.from, sample.to) == (from, to))
        .filter_map(|sample| sample.rtt)
        .collect();
    trips.sort_unstable();
    percentile(&trips, 50).map(|trip| trip.as_nanos() as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(from: usize, micros: Option<u64>) -> ProbeSample {
        ProbeSample {
            from,
            to: 1 - from,
            seq: 0,
            sent_ns: 0,
            one_way: micros.map(Delay::from_micros),
            rtt: micros.map(longhaul_core::units::Rtt::from_micros),
        }
    }

    fn intended_delay(sample: &ProbeSample) -> Delay {
        Delay::from_micros([1_000, 0][sample.from])
    }

    #[test]
    fn statistics_ignore_lost_samples() {
        let samples = [
            sample(0, Some(1_010)),
            sample(0, Some(900)),
            sample(0, Some(1_030)),
            sample(1, Some(5)),
            sample(0, None),
        ];
        assert_eq!(errors(&samples, intended_delay), [5.0, 10.0, 30.0, 100.0]);
        assert_eq!(round_trip(&samples, 0, 1), Some(1_010.0));
        assert_eq!(round_trip(&samples[4..], 0, 1), None);
    }
}
