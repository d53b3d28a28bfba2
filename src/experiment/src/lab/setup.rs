//! Sets up the testbed for one topology: starts it, measures its paths without emulation, then
//! applies and verifies the delays.

use std::time::SystemTime;

use anyhow::Context;

use super::conduct::Emulation;
use super::situation::Situation;
use super::stage::{BringUp, RemoteNodes, Stage};
use crate::run::RunDirectory;
use crate::time_scale::TimeScale;
use longhaul_agent::awake::Awake;
use longhaul_agent::command::lab_environment;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_core::units::{Delay, Span};
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{Beyond, Comparison, DelaySummary, Tolerance, Verdict, compare_by};
use longhaul_network::intended::{Intended, TcpSettings};
use longhaul_report::files::measured_matrix;
use longhaul_report::verdict::summary_line;
use longhaul_shaping::{BackendChoice, Impairment};
use longhaul_testbed::lab::{Lab, LabOptions, NodeNamespaces, TcpState, keep_awake};
use longhaul_testbed::{MeasureOptions, Testbed};

/// Number of probes per path before and after the delays are applied, and the interval between
/// probes.
pub(super) const MEASURING: ((u32, u32), Span) = ((3, 10), Span::from_millis(8));

/// Deviation from the intended delay above which trials get a caveat. It equals the default of
/// `longhaul verify`.
const TOLERANCE: Tolerance = Tolerance {
    relative: 0.05,
    absolute: Span::from_millis(1),
};

const SEGMENT_LOSS: &str = "Loss takes whole segments of up to 64 KiB, so long messages lose fewer and larger pieces than on a wire. \
    Set `perPacket: true` to lose single packets.";

/// Indices of a sweep point and a topology.
pub(super) type LabKey = (usize, usize);

/// A testbed with the delays of a topology.
pub(super) struct LabSetup {
    pub(super) key: LabKey,
    pub(super) stage: Stage,
    pub(super) nodes: Vec<Node>,
    /// A caveat if the measured delays are not as intended.
    pub(super) caveat: Option<String>,
    /// The TCP settings in force, if the nodes are a lab that was started for the trials.
    pub(super) tcp: Option<TcpState>,
    /// True if delays or other impairments have been changed since the topology was last applied.
    changed: bool,
    /// True if a path has had random loss that applies to segments rather than packets since the
    /// topology was last restored.
    loses_segments: bool,
    _awake: Option<Awake>,
}

impl LabSetup {
    /// Starts the remote hosts or, if there are none, a local lab, and applies the network state
    /// `situation`. Measured delays are written to the run directory in plan time.
    pub(super) fn build(
        key: LabKey,
        situation: &Situation,
        remote: Option<&BringUp>,
        scale: TimeScale,
        directory: &RunDirectory,
        progress: &dyn Fn(&str),
    ) -> anyhow::Result<Self> {
        let matrix = &situation.matrix;
        progress(&format!("bring up {} nodes", matrix.len()));
        let mut tcp = None;
        let mut awake = None;
        let mut stage = if let Some(bring_up) = remote {
            Stage::Remote(reserved(bring_up(matrix)?)?)
        } else {
            let mut lab = Lab::start_with_options(
                &own_name(),
                matrix.names(),
                "longhaul run",
                lab_environment(matrix.len()),
                lab_options(situation),
            )?;
            awake = keep_awake()?;
            let namespaces: Vec<NodeNamespaces> = (0..lab.nodes().len())
                .map(|node| lab.namespaces(node))
                .collect::<Result<_, _>>()?;
            tcp = TcpState::from_lab(&lab.info().name);
            Stage::Lab(lab, namespaces)
        };
        let nodes = stage.testbed().nodes().to_vec();
        let mut setup = Self {
            key,
            stage,
            nodes,
            caveat: None,
            tcp,
            changed: false,
            loses_segments: false,
            _awake: awake,
        };
        let bare = DelayMatrix::new(
            matrix.names().to_vec(),
            vec![Delay::ZERO; matrix.delays().len()],
        )?;
        progress("measure the bare paths");
        setup.measure(&bare, MEASURING.0.0, "base", scale, directory)?;
        progress("apply the delays");
        setup.set(situation)?;
        setup.changed = false;
        progress("measure the delays");
        let caveat = setup.measure(matrix, MEASURING.0.1, "measured", scale, directory)?;
        // With jitter or loss, the median of a few probes is expected to deviate, so omit the
        // caveat.
        setup.caveat = caveat.filter(|_| {
            situation
                .beyond
                .as_ref()
                .and_then(Intended::beyond_delay)
                .is_none()
        });

        Ok(setup)
    }

    /// Wraps a running lab and leaves its delays as they are.
    pub(super) fn from_running_lab(lab: Lab, namespaces: Vec<NodeNamespaces>) -> Self {
        Self {
            key: (0, 0),
            nodes: lab.nodes().to_vec(),
            stage: Stage::Lab(lab, namespaces),
            caveat: None,
            tcp: None,
            changed: false,
            loses_segments: false,
            _awake: None,
        }
    }

    /// Applies `situation` to the network.
    pub(super) fn set(&mut self, situation: &Situation) -> anyhow::Result<()> {
        self.changed = true;
        let nodes = &self.nodes;
        let rows: Vec<_> = (0..nodes.len())
            .map(|from| situation.row(nodes, from))
            .collect();
        self.loses_segments |= rows
            .iter()
            .flat_map(|row| &row.paths)
            .any(|path| loses_segments(&path.impairment));
        let choices = vec![BackendChoice::Auto; self.nodes.len()];
        let applied = self.stage.testbed().apply(rows, &choices);
        applied.map(drop).context("apply the delays")
    }

    /// Restores the topology's network if a trial has changed it.
    pub(super) fn restore(&mut self, situation: &Situation) -> anyhow::Result<()> {
        if self.changed {
            self.loses_segments = false;
            self.set(situation)?;
            self.changed = false;
        }
        Ok(())
    }

    /// Returns the caveats about the network for the trial that has just ended.
    pub(super) fn caveats(&self) -> Vec<String> {
        let segments = self.loses_segments.then(|| SEGMENT_LOSS.to_owned());
        self.caveat.iter().cloned().chain(segments).collect()
    }

    /// Returns each node's emulation counters. Fails if a node has no emulation, for example
    /// because its agent died.
    pub(super) fn emulations(&mut self) -> anyhow::Result<Vec<Emulation>> {
        let statuses = self
            .stage
            .testbed()
            .status()
            .context("the testbed ended early")?;
        for (status, node) in statuses.iter().zip(&self.nodes) {
            if status.backend.is_none() {
                anyhow::bail!("node `{}` has lost its delays", node.name);
            }
        }
        Ok(statuses.iter().map(emulation).collect())
    }

    /// Measures every path and returns the delays in testbed time. A path whose probes are all lost
    /// gets the delay `unreachable`, or causes an error if that is `None`.
    pub(super) fn measured(
        &mut self,
        intended: &DelayMatrix,
        probes: u32,
        unreachable: Option<Delay>,
    ) -> anyhow::Result<DelayMatrix> {
        let mut comparison = self.compare(intended, probes)?;
        if let Some(delay) = unreachable {
            for path in &mut comparison.paths {
                path.one_way.get_or_insert(DelaySummary {
                    min: delay,
                    p50: delay,
                    p90: delay,
                    p99: delay,
                    max: delay,
                });
            }
        }
        Ok(measured_matrix(intended.names(), &comparison)?)
    }

    fn compare(&mut self, intended: &DelayMatrix, probes: u32) -> anyhow::Result<Comparison> {
        let options = MeasureOptions {
            probes,
            warm_up: 1,
            interval: MEASURING.1,
            grace: MeasureOptions::grace_for(intended),
            ipv6: false,
            run: u64::from(probes),
        };
        let measured = self
            .stage
            .testbed()
            .measure(options, &|_| {})
            .context("measure the delays")?;
        let samples = &measured.collected.samples;
        Ok(compare_by(&measured.clocks, intended, samples, TOLERANCE))
    }

    /// Measures every path and writes the medians. Returns a caveat if they are out of tolerance.
    fn measure(
        &mut self,
        intended: &DelayMatrix,
        probes: u32,
        kind: &str,
        scale: TimeScale,
        directory: &RunDirectory,
    ) -> anyhow::Result<Option<String>> {
        let comparison = self.compare(intended, probes)?;
        let (point, topology) = self.key;
        match measured_matrix(intended.names(), &comparison) {
            Ok(matrix) => {
                let mut matrix = scale.matrix_in_plan(&matrix)?;
                matrix.metadata.source = Some("longhaul run, medians in plan time".to_owned());
                let text = to_csv(&matrix, CsvOptions::default());
                directory.write(&format!("matrices/{kind}-p{point}-t{topology}.csv"), &text)?;
            }
            Err(error) => return Ok(Some(format!("The delays could not be measured: {error}."))),
        }
        Ok((comparison.verdict != Verdict::Pass).then(|| {
            let summary = summary_line(&comparison, &Beyond::default());
            format!("Before the trials the delays were not as intended: {summary}.")
        }))
    }
}

fn loses_segments(impairment: &Impairment) -> bool {
    let share = impairment.expected_loss();
    share > 0.0 && share < 1.0 && !impairment.is_per_packet()
}

/// Locks the hosts so that their delays cannot be changed by others until the last trial ends.
fn reserved(mut remote: RemoteNodes) -> anyhow::Result<RemoteNodes> {
    let mut nodes = remote.hosts.nodes().iter();
    if let Some(node) = nodes.find(|node| node.ipv4.is_none()) {
        let name = &node.name;
        anyhow::bail!("node `{name}` has no IPv4 address, which trials need");
    }
    remote.hosts.reserve()?;
    Ok(remote)
}

/// Returns the options of a trial's lab. The congestion control defaults to Reno: BBR, the default
/// on some machines, paces multi-packet messages and so adds unplanned delay.
fn lab_options(situation: &Situation) -> LabOptions {
    let mut options = situation
        .beyond
        .as_ref()
        .map(LabOptions::from_intended)
        .unwrap_or_default();
    options.tcp = options.tcp.or(&TcpSettings::reno());
    options
}

fn emulation(status: &NodeStatus) -> Emulation {
    let traffic = status.traffic.unwrap_or_default();
    Emulation {
        packets: traffic.packets,
        dropped: (!traffic.drops_unknown).then_some(traffic.dropped),
        late: traffic.late,
        restarts: longhaul_agent::restarts::count(&status.restarts),
    }
}

/// Returns a unique lab name. The PID alone is not unique across PID namespaces.
fn own_name() -> String {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    format!("run-{}-{:08x}", std::process::id(), now.subsec_nanos())
}
