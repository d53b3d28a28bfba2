//! The testbed of one topology: claims its nodes, verifies the delays, and changes them for trials.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::SystemTime;

use anyhow::Context;

use super::desired_network::DesiredNetwork;
use super::node_backends::NodeBackends;
use super::node_hosts::NodeHosts;
use super::testbed_health::EmulationCounters;
use crate::plan::Topology;
use crate::time_scale::TimeScale;
use longhaul_agent::awake::AwakeGuard;
use longhaul_agent::entry_points::lab_environment;
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::terminal;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Span};
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{DelaySummary, Tolerance, Verdict, VerdictReason, compare_by};
use longhaul_netns::{Lab, LabOptions};
use longhaul_network::intended::{IntendedNetwork, TcpSettings};
use longhaul_report::result_files::measured_matrix;
use longhaul_report::verdict_text::summary_line;
use longhaul_shaping::{Backend, BackendChoice, Impairment};
use longhaul_testbed::MeasureOptions;
use longhaul_testbed::effective_tcp::EffectiveTcpSettings;
use longhaul_testbed::port::{ConnectedTestbed, ProgramLauncher, TrialNodes, this_command};
use longhaul_verify::{
    MeasurementListener, MeasurementOutcome, VerifyOutcome, VerifySettings, verify,
};

/// Number of probes per path that verify the delays.
pub(crate) const PROBES: u32 = 10;

pub(crate) const PROBE_INTERVAL: Span = Span::from_millis(8);

/// Deviation from the intended delay above which trials get a caveat. It equals the default of
/// `longhaul verify`.
const TOLERANCE: Tolerance = Tolerance {
    relative: 0.05,
    absolute: Span::from_millis(1),
};

const SEGMENT_LOSS: &str = "Packet loss drops whole segments of up to 64 KiB, so long messages \
    lose fewer and larger pieces than on a real network. Set `perPacket: true` to lose single \
    packets, which needs the user-space backend.";

const UNSHARED: &str = "Paths did not share link bandwidth: each path had the full rate of its slowest link. Only labs support shared links.";
const CHANGED_BY_SET: &str =
    "`longhaul set` changed paths during the trial. These changes are not listed among its events.";

const DIFFERS: &str = "A node's network differed from the plan during the trial, for example because a program changed its interface.";

/// Indices of a sweep point and a topology.
pub(super) type LabKey = (usize, usize);

/// A testbed with the delays of a topology.
///
/// `changed` is set before the network is modified, and whenever a node reports a change by another
/// program. Only a successful [`Self::restore`] clears it, so a trial that fails halfway cannot
/// leave its network to the next one. `caveat` holds for the life of the testbed, and
/// `trial_caveats` until the next restore.
pub(crate) struct PreparedTestbed {
    pub(crate) key: LabKey,
    pub(super) testbed: ConnectedTestbed,
    pub(crate) launcher: ProgramLauncher,
    /// The TCP settings in force, if the nodes are a lab.
    pub(crate) tcp: Option<EffectiveTcpSettings>,
    /// The backends with which the topology was first applied.
    pub(crate) initial_backends: NodeBackends,
    /// The choice of backend for each node.
    backends: Vec<BackendChoice>,
    /// A caveat for all trials, if the measured delays are not as intended.
    caveat: Option<String>,
    /// True if links have rates that their paths do not share.
    is_unshared: bool,
    /// Caveats about the network since the topology was last restored.
    trial_caveats: BTreeSet<&'static str>,
    /// True if the network has been changed since the topology was last restored.
    changed: bool,
    awake: Option<AwakeGuard>,
}

impl PreparedTestbed {
    /// Wraps nodes and leaves their delays as they are.
    pub(super) fn new(key: LabKey, TrialNodes { testbed, launcher }: TrialNodes) -> Self {
        Self {
            key,
            tcp: testbed.tcp(),
            initial_backends: NodeBackends::default(),
            backends: vec![BackendChoice::Auto; testbed.nodes().len()],
            testbed,
            launcher,
            caveat: None,
            is_unshared: false,
            trial_caveats: BTreeSet::new(),
            changed: false,
            awake: None,
        }
    }

    /// Connects to the remote nodes or, if there are none, starts a lab, and applies the network
    /// state `network`. `write_file` receives the name and text of each measured matrix, whose
    /// delays are in plan time.
    pub(crate) fn build(
        (key, backend): (LabKey, BackendChoice),
        network: &DesiredNetwork,
        remote: Option<(&RemoteConnector, &Topology)>,
        scale: TimeScale,
        write_file: &dyn Fn(&str, &str) -> anyhow::Result<()>,
        progress: &dyn Fn(&str),
        is_interrupted: &dyn Fn() -> bool,
    ) -> anyhow::Result<Self> {
        let intended = network.intended();
        let matrix = intended.matrix();
        progress(&format!("starting {} nodes", matrix.len()));
        let nodes = match remote {
            Some((connect, topology)) => connect(topology)?,
            None => start_lab(&intended)?,
        };
        let mut setup = Self::new(key, nodes);
        let intended = setup.adapted(intended.clone());
        setup.is_unshared = intended.unshared_note().is_some();
        setup.backends.fill(backend);
        setup.claim()?;
        let verified = setup.verify(&intended, progress, is_interrupted)?;
        let (point, topology) = key;
        let base = verified.base.iter().map(|base| ("base", base));
        for (kind, comparison) in base.chain([("measured", &verified.outcome.comparison)]) {
            // A path without a delay, such as a cut one, cannot be written.
            if let Ok(measured) = measured_matrix(matrix.names(), comparison) {
                let mut measured = scale.matrix_in_plan(&measured)?;
                measured.metadata.source = Some("longhaul run, medians in plan time".to_owned());
                let text = to_csv(&measured, CsvOptions::default());
                write_file(&format!("matrices/{kind}-p{point}-t{topology}.csv"), &text)?;
            }
        }
        setup.initial_backends = setup.current_backends()?;
        Ok(setup)
    }

    /// Gives each path the rates of its links for itself, unless the testbed can share them.
    fn adapted(&self, mut intended: IntendedNetwork) -> IntendedNetwork {
        if self.testbed.shared_links().is_none() {
            intended = intended.unshared();
        }
        intended
    }

    pub(crate) fn current_backends(&mut self) -> anyhow::Result<NodeBackends> {
        let testbed = self.testbed.testbed();
        let statuses = testbed
            .status()
            .context("cannot query the nodes' backends")?;
        let nodes = testbed
            .nodes()
            .iter()
            .zip(statuses)
            .filter_map(|(node, status)| Some((node.name.to_string(), status.backend?)))
            .collect();
        Ok(NodeBackends { nodes })
    }

    /// Pairs the `nodes` of the topology with the hosts on which they run.
    pub(crate) fn hosts(&self, nodes: &[NodeName]) -> NodeHosts {
        let hosts = self.testbed.nodes().iter().map(|host| host.name.clone());
        NodeHosts {
            nodes: nodes.iter().cloned().zip(hosts).collect(),
        }
    }

    /// Makes this run the holder of the nodes, and removes detached delays.
    fn claim(&mut self) -> anyhow::Result<()> {
        let testbed = &mut self.testbed;
        testbed.testbed().check_connection()?;
        if let Some(node) = testbed.nodes().iter().find(|node| node.ipv4.is_none()) {
            let name = &node.name;
            anyhow::bail!("node `{name}` has no IPv4 address, which trials need");
        }
        testbed.take_over(MatrixOwner::this_command("of a plan", false), None)?;
        testbed.claim(&this_command("run"))?;
        if testbed.has_delays()? {
            testbed.clear()?;
            // Standard error may be closed.
            let _ = writeln!(
                terminal::errors(),
                "warning: the plan replaces the existing delays of {testbed}"
            );
        }
        self.awake = testbed.keep_awake()?;
        Ok(())
    }

    /// Applies and verifies the delays of the topology.
    fn verify(
        &mut self,
        intended: &IntendedNetwork,
        progress: &dyn Fn(&str),
        is_interrupted: &dyn Fn() -> bool,
    ) -> anyhow::Result<VerifyOutcome> {
        let settings = VerifySettings {
            probes: probe_options(intended.matrix(), PROBES),
            is_interval_fixed: false,
            tolerance: TOLERANCE,
            subtract_base: false,
            // Filling the links would take longer than many trials.
            only_probes: true,
            backends: self.backends.clone(),
            listener: MeasurementListener {
                steps: &|step, _| progress(step),
                begins: &|_| (),
                is_interrupted,
            },
            progress,
        };
        let verified = verify(&mut self.testbed, intended, &settings, || anyhow::Ok(()))
            .context("cannot apply the delays")?
            .filter(|_| !is_interrupted())
            .ok_or(InterruptedError)?;
        // A verification continues without lost nodes, which trials cannot.
        self.testbed.testbed().check_connection()?;
        self.caveat = caveat(&verified.outcome);
        Ok(verified)
    }

    /// Applies `network` to the network. Fails if a node has lost the previous delays.
    pub(super) fn set(&mut self, network: &DesiredNetwork) -> anyhow::Result<()> {
        self.changed = true;
        let rows = self
            .adapted(network.intended())
            .to_rows(self.testbed.nodes());
        let previous = self
            .testbed
            .replace(rows, &self.backends)
            .context("cannot apply the delays")?;
        self.note(&previous);
        Ok(())
    }

    /// Restores the topology's network if it has been changed.
    pub(crate) fn restore(&mut self, network: &DesiredNetwork) -> anyhow::Result<()> {
        // A failed trial has ended without an audit.
        self.audit()?;
        if self.changed {
            self.set(network)?;
            self.changed = false;
        }
        self.trial_caveats.clear();
        Ok(())
    }

    fn audit(&mut self) -> anyhow::Result<Vec<NodeStatus>> {
        let statuses = self.testbed.audit().context("cannot check the delays")?;
        self.note(&statuses);
        Ok(statuses)
    }

    /// Adds the caveats for a network that the nodes have reported.
    fn note(&mut self, statuses: &[NodeStatus]) {
        for status in statuses {
            if status
                .row()
                .paths
                .iter()
                .any(|path| loses_segments(&path.impairment, status.backend))
            {
                self.trial_caveats.insert(SEGMENT_LOSS);
            }
            if status.intent.differs_from_base() {
                self.trial_caveats.insert(CHANGED_BY_SET);
                self.changed = true;
            }
            if !status.differences.is_empty() {
                self.trial_caveats.insert(DIFFERS);
                self.changed = true;
            }
        }
    }

    /// Returns the caveats about the network for the trial that has just ended.
    pub(super) fn caveats(&self) -> Vec<String> {
        let own = self.trial_caveats.iter().map(ToString::to_string);
        let unshared = self.is_unshared.then(|| UNSHARED.to_owned());
        self.caveat
            .iter()
            .cloned()
            .chain(unshared)
            .chain(own)
            .collect()
    }

    /// Returns each node's emulation counters. Fails if a node has lost its delays.
    pub(super) fn emulations(&mut self) -> anyhow::Result<Vec<EmulationCounters>> {
        Ok(self.audit()?.iter().map(emulation).collect())
    }

    /// Measures every path and returns the delays in testbed time. A path whose probes are all lost
    /// gets the delay `unreachable`, or causes an error if that is `None`.
    pub(super) fn measured(
        &mut self,
        intended: &DelayMatrix,
        probes: u32,
        unreachable: Option<Delay>,
    ) -> anyhow::Result<DelayMatrix> {
        let measurement = self
            .testbed
            .testbed()
            .measure(probe_options(intended, probes), &|_| {})
            .context("cannot measure the delays")?;
        let samples = &measurement.collected.samples;
        let mut comparison = compare_by(&measurement.clocks, intended, samples, TOLERANCE);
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
}

fn probe_options(matrix: &DelayMatrix, probes: u32) -> MeasureOptions {
    MeasureOptions {
        probes,
        warm_up: 1,
        interval: PROBE_INTERVAL,
        grace: MeasureOptions::grace_for(matrix),
        ipv6: false,
        run: u64::from(probes),
    }
}

/// Returns a caveat if a path is wrong or could not be measured. A path whose own jitter or loss
/// needs more probes gives none.
fn caveat(outcome: &MeasurementOutcome) -> Option<String> {
    let comparison = &outcome.comparison;
    let is_unmeasured = comparison.paths.iter().any(|path| {
        path.verdict == Verdict::NotMeasured && path.cause != Some(VerdictReason::TooFewProbes)
    });
    let problem = match comparison.verdict {
        Verdict::Fail => "were not as intended",
        _ if is_unmeasured => "could not be measured",
        _ => return None,
    };
    let summary = summary_line(comparison, &outcome.check, &[]);
    Some(format!(
        "Before the trials the delays {problem}: {summary}."
    ))
}

fn loses_segments(impairment: &Impairment, backend: Option<Backend>) -> bool {
    // Segments are split before a shared link.
    let impairment = impairment.effective();
    let share = impairment.expected_loss();
    let is_whole = impairment.whole_segments || backend == Some(Backend::Netem);
    share > 0.0 && share < 1.0 && is_whole && !impairment.is_per_packet()
}

/// Starts a lab for trials. The congestion control defaults to Reno: BBR, the default on some
/// machines, paces multi-packet messages and so adds unplanned delay.
fn start_lab(intended: &IntendedNetwork) -> anyhow::Result<TrialNodes> {
    let mut options = LabOptions::from_intended(intended);
    options.tcp = options.tcp.or(&TcpSettings::reno());
    let names = intended.matrix().names();
    let environment = lab_environment(names.len());
    let lab = Lab::start_with_options(&own_name(), names, "longhaul run", environment, options)?;
    Ok(TrialNodes::try_from(lab)?)
}

fn emulation(status: &NodeStatus) -> EmulationCounters {
    let traffic = status.traffic.unwrap_or_default();
    EmulationCounters {
        packets: traffic.packets,
        impaired: traffic.impaired,
        dropped: (!traffic.drops_unknown).then_some(traffic.dropped),
        late: traffic.late,
        late_micros: status.lateness.total_micros,
        overloads: status.lateness.overloads,
        overflowed: status.lateness.dropped,
        slowed: status.lateness.slowed,
        restarts: longhaul_agent::worker_restarts::count(&status.restarts),
    }
}

/// Returns a unique lab name. The PID alone is not unique across PID namespaces.
fn own_name() -> String {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    format!("run-{}-{:08x}", std::process::id(), now.subsec_nanos())
}

/// The error returned when the user interrupts a run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub struct InterruptedError;

/// A function that connects to remote nodes for a topology.
pub type RemoteConnector = Box<dyn Fn(&Topology) -> anyhow::Result<TrialNodes> + Send + Sync>;
