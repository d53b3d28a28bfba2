//! Judges the probes of a replay, and writes its output folder.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::{NetworkFileSettings, ReplayError, ReplayTracker};
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::message::{Message, Role, with_role};
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Span};
use longhaul_core::{host_info, program, storage};
use longhaul_measure::{MissingNodes, ProbeReport, Tolerance, Verdict};
use longhaul_network::timeline::{Timeline, write_moment};
use longhaul_report::path_tables::missing_lines;
use longhaul_report::plot::{DelayTimeSeries, PathSeries, ProbePoint, converted, course};
use longhaul_report::replay::{
    LabelledProbe, MeasurementConditions, StepResult, exclude_queued, judge, label, results_json,
    results_messages, results_table, samples_csv,
};
use longhaul_report::result_files::missing_words;
use longhaul_report::unverified_properties::with_unjudged;
use longhaul_testbed::effective_tcp::EffectiveTcpSettings;
use longhaul_testbed::{MeasureOptions, MeasurementData};
use longhaul_verify::judgement::{
    EmulationFaults, NetworkProperty, UnverifiedProperty, VerificationCoverage, caveat_messages,
    lost_as_intended_note,
};

/// The machine counts as busy if a probe is sent more than this long after the end of the replay.
const LATE_THRESHOLD: Span = Span::from_millis(20);
/// Maximum number of paths in the figure.
const SHOWN_PATHS: usize = 4;
/// Maximum number of step changes in the printed table.
const SHOWN_SWITCHES: usize = 60;
/// PNG pixels per SVG unit.
const PNG_SCALE: f32 = 2.0;

/// The measurements of a replay, ready to be evaluated and written to the output directory.
pub struct MeasuredReplay<'a> {
    pub tolerance: Tolerance,
    /// The tolerance as the record of the run states it.
    pub tolerance_text: String,
    pub timeline: &'a Timeline,
    pub tracker: &'a ReplayTracker<'a>,
    pub options: MeasureOptions,
    pub measurement: &'a MeasurementData,
    /// The delays before the replay, in row-major order.
    pub before: &'a [Delay],
    /// Emulation errors that the backends reported during the replay.
    pub faults: EmulationFaults,
    /// Number of packets that each node's delay line released late during the replay.
    pub late: Vec<u64>,
    pub started: SystemTime,
    /// File names of the timeline.
    pub source: String,
    pub backends: String,
    pub settings: &'a NetworkFileSettings,
    /// The TCP settings in force, if the nodes are a lab.
    pub tcp: Option<EffectiveTcpSettings>,
}

impl MeasuredReplay<'_> {
    /// Adds the results to `messages`, then writes the output directory, and returns the verdict.
    pub fn conclude(
        &self,
        folder: &Path,
        messages: &mut Vec<Message>,
    ) -> Result<Verdict, ReplayError> {
        let timeline = self.timeline;
        let clocks = &self.measurement.clocks;
        let progress = &self.tracker.progress;
        let missing = self.missing();
        let mut samples = self.measurement.collected.samples.clone();
        samples.retain(|sample| !missing.concerns(sample.from, sample.to));
        let mut all = label(timeline, clocks, &progress.stamps, self.before, &samples);
        let MeasureOptions { interval, ipv6, .. } = self.options;
        let queued = exclude_queued(timeline, clocks, &progress.stamps, interval, ipv6, &mut all);
        let duration = timeline.end().map_or(u64::MAX, Span::as_nanos);
        let end_ns = self.start_ns().saturating_add(duration);
        // Ignore probes sent after the end: the last step still applies, but on a busy machine they
        // could be most of its probes.
        let mut labelled = all.clone();
        labelled.retain(|probe| probe.sample.sent_ns <= end_ns);
        let latest = self.max_reported(|report| Some(report.lateness?.max));
        let conditions = MeasurementConditions {
            clocks,
            missing: &missing,
            apart: &self.measurement.apart,
            tolerance: self.tolerance,
            late: &self.late,
            latest: latest.unwrap_or_default(),
            ipv6: self.options.ipv6,
        };
        let mut results = judge(timeline, &conditions, &labelled)?;
        if let (Some(_), Some(last)) = (progress.cut_short, results.last_mut()) {
            expect_every_path(last);
        }
        let table = results_table(timeline, &progress.switches, &results, SHOWN_SWITCHES);
        let (summary, verdict) = results_messages(&results, &labelled);
        let role = if verdict == Verdict::Pass {
            Role::Detail
        } else {
            Role::Result
        };
        messages.push(Message::new(role, table.trim_end()));
        messages.extend(summary);

        let mut lines = Vec::new();
        if let Some(at) = progress.cut_short.map(write_moment) {
            lines.push(Message::result(format!(
                "stopped early at +{at}: the results cover only the time before that"
            )));
        }
        let silent = results
            .iter()
            .map(|result| result.comparison.lost_as_intended());
        messages.extend(
            lost_as_intended_note(silent.max().unwrap_or_default()).map(Message::into_detail),
        );
        let unverified = self.unjudged(&results, &queued);
        lines.extend(UnverifiedProperty::line(&unverified));
        if !queued.is_empty() {
            lines.push(Message::note("probes held up by an outage or a very low rate are excluded from the results; for low rates, raise --interval"));
        }
        let late_ns = end_ns.saturating_add(LATE_THRESHOLD.as_nanos());
        let after = all
            .iter()
            .filter(|probe| probe.sample.sent_ns > late_ns)
            .count();
        if after > 0 {
            messages.push(
                Message::note(format!(
                    "{after} probes were sent after the replay ended and are excluded from the \
                 results"
                ))
                .into_context(),
            );
        }
        lines.extend(with_role(
            Role::Failure,
            missing_lines(timeline.names(), &missing),
        ));
        messages.extend(lines);
        messages.extend(caveat_messages(self.measurement, self.faults));

        let moved = self.write(folder, &all, &labelled, &results, &unverified)?;
        messages.extend(output_directory::pointers(folder, moved.as_deref()));
        Ok(verdict)
    }

    /// Returns everything that the files ask for except the delays that were judged.
    fn unjudged(
        &self,
        results: &[StepResult],
        queued: &BTreeSet<(NodeIndex, NodeIndex)>,
    ) -> Vec<UnverifiedProperty> {
        let mut coverage = VerificationCoverage::default();
        for network in self.timeline.intents() {
            coverage.ask_network(&network);
        }
        for result in results {
            coverage.ask_cut_delays(&result.comparison);
        }
        coverage.ask_paths(NetworkProperty::QueuedDelay, queued.iter().copied());
        let nodes = self.timeline.names().len();
        if self.settings.lab_options().mtu.is_some() {
            coverage.ask_nodes(NetworkProperty::Mtu, nodes);
        }
        coverage.unverified()
    }

    /// Returns the nodes that did not complete the measurement.
    fn missing(&self) -> MissingNodes {
        MissingNodes::new(self.measurement.missing.clone())
    }

    /// Returns the maximum of `field` over the reports of all nodes.
    fn max_reported(&self, field: fn(&ProbeReport) -> Option<Span>) -> Option<Span> {
        self.measurement.reports.iter().filter_map(field).max()
    }

    /// Writes the output directory. It contains the samples in `all` and a plot of those in
    /// `judged`.
    fn write(
        &self,
        folder: &Path,
        all: &[LabelledProbe],
        judged: &[LabelledProbe],
        results: &[StepResult],
        unverified: &[UnverifiedProperty],
    ) -> Result<Option<PathBuf>, ReplayError> {
        let moved = output_directory::begin(folder, OutputCommand::Replay)?;
        // Write this first: it marks the folder as longhaul's even if the disk fills up afterwards.
        let record = WithFormat {
            format: formats::REPLAY_RUN,
            document: self.record(),
        };
        storage::write(&folder.join("run.json"), record.to_json())?;
        let names = self.timeline.names();
        storage::write(&folder.join("samples.csv"), samples_csv(names, all))?;
        let replay = self.tracker.json(Some(&results_json(names, results)));
        let replay = with_unjudged(
            formats::REPLAY,
            replay,
            unverified,
            &self.settings.notes,
            &[],
        );
        storage::write(&folder.join("replay.json"), replay)?;
        let svg = course(&self.series(judged));
        for ending in output_directory::picture_extensions() {
            storage::write(
                &folder.join(format!("delays.{ending}")),
                converted(&svg, ending, PNG_SCALE)?,
            )?;
        }
        Ok(moved)
    }

    fn record(&self) -> Value {
        let reports = &self.measurement.reports;
        json!({
            "version": program::version(),
            "command": std::env::args().collect::<Vec<_>>(),
            "started": humantime::format_rfc3339_seconds(self.started).to_string(),
            "kernel": host_info::kernel(),
            "machine": host_info::machine(),
            "timeline": self.source,
            "backends": self.backends,
            "tcp": self.tcp,
            "notes": self.settings.notes,
            "probes": self.options.probes,
            "interval": self.options.interval.to_string(),
            "tolerance": self.tolerance_text,
            "lateness_p50": self.max_reported(|report| Some(report.lateness?.p50)).map(|late| late.to_string()),
            "lateness_max": self.max_reported(|report| Some(report.lateness?.max)).map(|late| late.to_string()),
            "user_stamped": reports.iter().map(|report| report.user_stamped).sum::<u32>(),
            "duplicates": self.measurement.collected.duplicates,
            "backwards": self.measurement.collected.backwards,
            "emulation_drops": self.faults.dropped,
            "missing": missing_words(self.timeline.names(), &self.missing()),
            "cut_short_ms": self.tracker.progress.cut_short.map(Span::as_millis_f64),
        })
    }

    /// Returns the replay's start time in nanoseconds, on the clock that timestamps the samples.
    fn start_ns(&self) -> u64 {
        let theirs_ns = self
            .tracker
            .start
            .theirs_ns
            .first()
            .copied()
            .unwrap_or_default();
        theirs_ns.saturating_add_signed(self.measurement.clocks.correction(0, theirs_ns))
    }

    fn series(&self, labelled: &[LabelledProbe]) -> DelayTimeSeries {
        let timeline = self.timeline;
        let start_ns = self.start_ns();
        let shown = most_changing(timeline, SHOWN_PATHS);
        let total = timeline.names().len() * (timeline.names().len() - 1);
        let paths = shown.iter().map(|(from, to)| {
            let [from_name, to_name] =
                [from, to].map(|node| timeline.names().get(*node).map_or("?", NodeName::as_str));
            let intended = self.tracker.progress.switches.iter().map(|switch| {
                let delay = timeline.path(switch.step, *from, *to).delay;
                (switch.at.as_millis_f64() / 1_000.0, delay.as_millis_f64())
            });
            let own = labelled
                .iter()
                .filter(|probe| (probe.sample.from, probe.sample.to) == (*from, *to));
            let points = own.map(|probe| ProbePoint {
                at: (probe.sample.sent_ns as f64 - start_ns as f64) / 1e9,
                delay: probe.sample.one_way.map(Delay::as_millis_f64),
                straddles: probe.straddles,
            });
            PathSeries {
                name: format!("{from_name} → {to_name}"),
                intended: intended.collect(),
                points: points.collect(),
            }
        });
        let end = timeline.end().unwrap_or_default();
        let cut = self.tracker.progress.cut_short;
        let source = match cut {
            Some(at) => format!("{}, stopped early at +{}", self.source, write_moment(at)),
            None => self.source.clone(),
        };
        DelayTimeSeries {
            title: "One-way delay over time: intended and measured".to_owned(),
            subtitle: vec![
                source,
                format!("{} backend", self.backends),
                format!(
                    "the {} of {total} paths whose delay changes most",
                    shown.len()
                ),
                format!(
                    "n = {} probes in total, one every {} per path",
                    labelled.len(),
                    self.options.interval
                ),
            ],
            paths: paths.collect(),
            end: cut.map_or(end, |cut| cut.min(end)).as_millis_f64() / 1_000.0,
        }
    }
}

/// Marks paths that got no probe as not measured, so that they cannot pass. This happens if a step
/// was cut short.
fn expect_every_path(result: &mut StepResult) {
    let comparison = &result.comparison;
    result.unmeasured = comparison
        .paths
        .iter()
        .filter(|path| path.verdict == Verdict::NotMeasured && !comparison.lacks(path))
        .count();
}

/// Returns up to `count` paths with the widest range of delays.
fn most_changing(timeline: &Timeline, count: usize) -> Vec<(NodeIndex, NodeIndex)> {
    let n = timeline.names().len();
    let mut ranges = vec![(u64::MAX, 0u64); n * n];
    let mut now = vec![0u64; n * n];
    for step in timeline.steps() {
        for ((from, to), impairment) in step.paths.iter() {
            now[from * n + to] = impairment.delay.as_nanos();
        }
        for (range, delay) in ranges.iter_mut().zip(&now) {
            *range = (range.0.min(*delay), range.1.max(*delay));
        }
    }
    let mut indices: Vec<usize> = (0..n * n).filter(|index| index / n != index % n).collect();
    indices.sort_by_key(|index| Reverse(ranges[*index].1 - ranges[*index].0));
    indices.truncate(count);
    indices.iter().map(|index| (index / n, index % n)).collect()
}
