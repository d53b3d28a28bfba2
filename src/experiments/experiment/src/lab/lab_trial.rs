//! [`LabTrial`]: a trial's access to its lab: nodes, programs, files, delays and the clock.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::Context;

use super::desired_network::DesiredNetwork;
use super::fault_tables::{DRAWN, SampledFaults};
use super::link_traffic_table::{self, LinkTrafficRow};
use super::tcp_record::TcpRecord;
use super::testbed_health::{EmulationCounters, EventTimingRow, TestbedHealth};
use super::testbed_setup::{InterruptedError, PreparedTestbed};
use super::trial_files::TrialFiles;
use super::trial_process::TrialProcess;
use crate::link_change_event::LinkChangeEvent;
use crate::plan::Topology;
use crate::result_table::ResultTable;
use crate::time_scale::TimeScale;
use longhaul_core::host_info::NoiseMeter;
use longhaul_core::log::OrLog;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_matrix::{DelayMatrix, MAX_DELAY};
use longhaul_netns::program::LOGS;
use longhaul_testbed::evidence::PathMeter;
use longhaul_testbed::link_counters::SharedLinks;

/// A trial that runs in a local lab or on the nodes of a cluster.
///
/// The trial has exclusive use of the testbed. Each change of the network first updates the desired
/// state and then applies all of it, so that the effects of events add up. Moments and delays in
/// its methods are in plan time.
///
/// Call [`Self::reset_counters`] before the load starts, because [`Self::conduct`] reports the
/// emulation's counters relative to that call.
pub struct LabTrial<'a> {
    setup: &'a mut PreparedTestbed,
    /// Folder for the programs' standard error.
    folder: PathBuf,
    /// Folder for logs and results.
    kept: PathBuf,
    /// The plan's folder, in which the strategies' external programs start.
    pub plan_folder: PathBuf,
    pub files: TrialFiles,
    /// Access to the cluster; `None` unless the nodes are cluster nodes.
    pub kubectl: Option<Kubectl>,
    pub scale: TimeScale,
    /// The instant at which the load starts.
    pub start: Instant,
    /// True if the output of all programs is merged into one log.
    pub(crate) is_recorded: bool,
    stop: &'a AtomicBool,
    network: DesiredNetwork,
    noise: NoiseMeter,
    /// The emulation counters from before the load started.
    before: Vec<EmulationCounters>,
    events: Vec<EventTimingRow>,
    /// The shared links, and the time at which their history began.
    links: Option<(SharedLinks, Instant)>,
}

impl<'a> LabTrial<'a> {
    /// Creates a trial whose files go to `folder`, which must exist and be empty.
    pub(crate) fn new(
        setup: &'a mut PreparedTestbed,
        topology: &Topology,
        (folder, plan_folder): (PathBuf, PathBuf),
        scale: TimeScale,
        stop: &'a AtomicBool,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            noise: NoiseMeter::start(),
            network: DesiredNetwork::new(topology, scale)?,
            files: TrialFiles::new(folder.clone(), setup.launcher.file_servers())?,
            setup,
            kubectl: None,
            is_recorded: false,
            kept: folder.join(KEPT),
            folder,
            plan_folder,
            scale,
            start: Instant::now(),
            stop,
            before: Vec::new(),
            events: Vec::new(),
            links: None,
        })
    }

    pub fn nodes(&self) -> &[Node] {
        self.setup.testbed.nodes()
    }

    /// Returns the TCP settings in force on the nodes.
    pub(crate) fn tcp(&self) -> Option<TcpRecord> {
        if self.files.are_local() {
            return self.setup.tcp.clone().map(TcpRecord::Uniform);
        }
        let states = self
            .nodes()
            .iter()
            .enumerate()
            .map(|(index, node)| (node.name.to_string(), self.files.tcp(index)));
        Some(TcpRecord::from_nodes(states.collect()))
    }

    /// Returns the local folder for the trial's files, which is initially empty.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the local folder for logs and results.
    pub fn kept(&self) -> &Path {
        &self.kept
    }

    /// Sets the folder for logs and results to `kept`.
    pub(super) fn keeping_in(self, kept: PathBuf) -> Self {
        Self { kept, ..self }
    }

    /// Returns the flag that is set when the user asks to stop.
    pub fn stop_flag(&self) -> &'a AtomicBool {
        self.stop
    }

    /// Fails if the user asked to stop.
    pub fn check_stop(&self) -> anyhow::Result<()> {
        if self.stop.load(Ordering::Relaxed) {
            Err(InterruptedError.into())
        } else {
            Ok(())
        }
    }

    /// Fails if a node has been lost.
    pub fn check_nodes(&mut self) -> anyhow::Result<()> {
        Ok(self.setup.testbed.testbed().check_connection()?)
    }

    /// Starts longhaul with `args` on a node.
    pub fn program(
        &self,
        name: &str,
        args: &[String],
        node: NodeIndex,
    ) -> anyhow::Result<TrialProcess> {
        let command = longhaul_netns::launch_command(&self.setup.launcher, node, args)
            .with_context(|| format!("cannot build the command for {name}"))?;
        TrialProcess::start(name, command, &self.folder)
    }

    /// Returns the commands that start a program supervisor on each node, or `None` in a local lab.
    pub fn stewards(&self) -> Option<Vec<Command>> {
        self.setup.launcher.stewards()
    }

    /// Returns the time since the start of the load, in plan time.
    pub fn now(&self) -> Moment {
        let passed = u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Moment::START + self.scale.in_plan(Span::from_nanos(passed))
    }

    /// Converts plan time to an instant of this machine's clock.
    pub fn instant(&self, at: Moment) -> Instant {
        self.start + self.scale.on_testbed(at.since(Moment::START)).as_duration()
    }

    pub fn set_delays(&mut self, matrix: &DelayMatrix) -> anyhow::Result<()> {
        self.network.set_delays(matrix)?;
        self.setup.set(&self.network)
    }

    pub fn set_link(&mut self, link: &LinkChangeEvent) -> anyhow::Result<()> {
        let (_, topology) = self.setup.key;
        self.network.set_paths(link.paths(topology))?;
        self.network.set_links(link.links(topology));
        self.setup.set(&self.network)
    }

    pub fn cut(&mut self, node: NodeIndex, apart: bool) -> anyhow::Result<()> {
        self.network.cut(node, apart);
        self.setup.set(&self.network)
    }

    /// Starts to count the packets of each path, unless the nodes are remote.
    pub fn count_packets(&self) -> anyhow::Result<Option<PathMeter>> {
        PathMeter::start(self.nodes(), &self.setup.launcher).context("cannot count the packets")
    }

    /// Cuts exactly these paths, whatever their other impairments are.
    pub fn set_partitions(
        &mut self,
        paths: BTreeSet<(NodeIndex, NodeIndex)>,
    ) -> anyhow::Result<()> {
        self.network.partitioned = paths;
        self.setup.set(&self.network)
    }

    /// Measures the row-major delay matrix in plan time. If events have changed links, paths that
    /// lose all probes get the delay `unreachable`.
    pub fn measure(&mut self, probes: u32, unreachable: Delay) -> anyhow::Result<Vec<Delay>> {
        let unreachable = self.scale.on_testbed(unreachable.into()).as_nanos();
        let unreachable = Delay::from_nanos(unreachable).min(MAX_DELAY);
        let unreachable = self.network.has_changed_links().then_some(unreachable);
        let intended = &self.network.matrix;
        let measured = self.setup.measured(intended, probes, unreachable)?;
        Ok(self.scale.matrix_in_plan(&measured)?.delays().to_vec())
    }

    /// Records the timing of a plan event that began at `begun` and has just finished.
    pub fn note(&mut self, what: String, planned: Moment, begun: Moment) {
        // `what` may quote a user's command.
        tracing::debug!("applied the event of {} s", planned.as_secs_f64());
        self.log(&what);
        self.events.push(EventTimingRow {
            what,
            at_s: planned.as_secs_f64(),
            late_ms: begun.since(planned).as_millis_f64(),
            took_ms: self.now().since(begun).as_millis_f64(),
        });
    }

    /// Adds a line to the merged log, if the trial is recorded.
    pub fn log(&self, line: &str) {
        if self.is_recorded {
            let path = self.kept.join(LOGS).join("timeline.log");
            let file = File::options().create(true).append(true).open(path);
            // As with the logs of programs, a full disk does not end the trial.
            file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
                .or_log("cannot write timeline.log");
        }
    }

    /// Stores what explains a failed trial: its events so far, `tables` and the `drawn` faults.
    pub fn keep_failure(
        &self,
        tables: &[ResultTable],
        drawn: &SampledFaults,
    ) -> anyhow::Result<()> {
        let events = ResultTable::from_rows(self.events.clone());
        for table in tables.iter().chain([&events]) {
            self.keep_file(&format!("{}.csv", table.name), table.to_csv().as_bytes())?;
        }
        if !drawn.faults.is_empty() {
            self.keep_file(DRAWN, &serde_json::to_vec(drawn)?)?;
        }
        Ok(())
    }

    /// Writes a file atomically to the folder for logs and results.
    fn keep_file(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        fs::create_dir_all(&self.kept)
            .with_context(|| format!("cannot create {}", shown_path(&self.kept)))?;
        let path = self.kept.join(name);
        storage::write(&path, bytes)
            .map_err(|failure| failure.error)
            .with_context(|| format!("cannot write {}", shown_path(&path)))
    }

    /// Records the current emulation counters as the baseline for this trial.
    pub fn reset_counters(&mut self) -> anyhow::Result<()> {
        self.before = self.setup.emulations()?;
        if let Some(links) = self
            .setup
            .testbed
            .shared_links()
            .filter(|_| self.network.shares_links())
        {
            links.record(self.scale.on_testbed(link_traffic_table::STEP))?;
            self.links = Some((links, Instant::now()));
        }
        Ok(())
    }

    fn link_rows(&self) -> anyhow::Result<Vec<LinkTrafficRow>> {
        let Some((links, began)) = &self.links else {
            return Ok(Vec::new());
        };
        let after = began.saturating_duration_since(self.start).as_secs_f64();
        let before = self.start.saturating_duration_since(*began).as_secs_f64();
        let first_s = (after - before) * self.scale.plan_seconds();
        Ok(link_traffic_table::rows(
            &links.history()?,
            first_s,
            self.scale,
        ))
    }

    /// Returns how closely the testbed followed the plan.
    pub fn conduct(self) -> anyhow::Result<TestbedHealth> {
        let links = self.link_rows()?;
        let emulation = self
            .setup
            .emulations()?
            .into_iter()
            .zip(self.before)
            .map(|(after, before)| after.since(before))
            .reduce(EmulationCounters::and);
        let noise = self.noise.stop();
        Ok(TestbedHealth {
            steal: noise.map(|noise| noise.steal),
            load1: noise.map(|noise| noise.load1),
            emulation: emulation.unwrap_or_default(),
            events: self.events,
            links,
            delays: self.setup.caveats(),
        })
    }
}

/// Subfolder of the programs' working folder whose content is saved with the trial's results.
pub(crate) const KEPT: &str = "keep";
