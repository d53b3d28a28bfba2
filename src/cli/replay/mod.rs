//! `longhaul replay`: has the agents of a testbed apply a timeline of delays, each using its local
//! clock.

mod change_report;
mod console;
mod detached;
mod dry_run_preview;
mod ending;
mod measure_args;
pub(super) mod timeline_args;

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::ensure;
use clap::Args;

use self::change_report::{print_link_notes, report_first_changes, with_changes};
use self::console::{ReplayConsole, summarize};
use self::ending::stopped_externally;
use self::measure_args::MeasureArgs;
use self::timeline_args::TimelineArgs;
use super::apply_and_clear::claim;
use super::hold;
use super::json_option::JsonReportArgs;
use super::kube::KubeMatrixArgs;
use super::output_formatting::backends;
use super::printed_objects::ObjectArgs;
use super::shared_args::{DelayLineArgs, NodeBackendArgs};
use super::testbed_selection::TestbedSelectionArgs;
use longhaul_agent::entry_points::lab_environment;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_jobs::supervision::SignalQueue;
use longhaul_measure::Verdict;
use longhaul_netns::{Lab, LabOptions};
use longhaul_network::intended::Rules;
use longhaul_network::timeline::Timeline;
use longhaul_replay::loading::LoadedTimeline;
use longhaul_replay::{
    BackgroundMeasurement, MeasuredReplay, NetworkFileSettings, ReplayEndReason, ReplayTracker,
};
use longhaul_report::replay::plan_line;
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::ReplayStart;
use longhaul_testbed::port::{
    ConnectPurpose, ConnectedTestbed, MonitorEvent, ReplayStore, TestbedSelection,
};
use longhaul_testbed::real_delays::RealDelays;
use longhaul_verify::applied_matrix;
use longhaul_verify::judgement::TestbedStatus;

/// Change delays over time, following a schedule or a recording.
#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools)] // Flags of the command line.
#[command(after_help = "\
Examples:
  longhaul replay day.csv                # recorded by `measure --append`
  longhaul replay --every 10m light.csv heavy.csv
  longhaul replay --every 10m --repeat forever light.csv net.csv heavy.csv
  longhaul replay day.yaml --dry-run
  longhaul replay --lab --measure --output trace trace.csv
  longhaul replay --hosts edge.yaml day.yaml                   # until Ctrl-C
  longhaul replay --hosts edge.yaml day.yaml --detach --for 26h
  longhaul replay --kube day.yaml --for 6h

Every node validates the whole timeline first, and then switches from step to step by its own clock.
Each switch is printed once all nodes have made it. Ctrl-C stops the replay: a lab keeps the current
delays until `longhaul apply` or `longhaul clear`, a temporary lab (--lab) is removed, and hosts are
cleared. With --measure, Ctrl-C clears every node and writes the partial results. When the timeline
ends, hosts keep the last delays until Ctrl-C; with --measure, they are cleared. If measuring
fails, the replay ends at once.

Exit code: 0 all switches succeeded (with --measure, within tolerance); 1 some did not, a host was
lost, or a node had no delays while its agent was replaced; 2 input or system error; 130 Ctrl-C
before the last switch.")]
// The command takes any number of files, so the argument after `--json` is ambiguous. For
// compatibility it is the output.
#[command(mut_arg("json", |json| json.require_equals(false)))]
pub(super) struct ReplayArgs {
    #[command(flatten)]
    timeline: TimelineArgs,
    #[command(flatten)]
    target: TestbedSelectionArgs,
    /// Use a temporary lab, even if another one is running
    #[arg(long, conflicts_with_all = ["dry_run", "remote"])]
    lab: bool,
    /// Only print what each step would change, and check it against the testbed, if one is named
    #[arg(long)]
    dry_run: bool,
    /// Run in the background, until `clear` or `apply`
    #[arg(long, conflicts_with_all = ["lab", "dry_run", "json"])]
    detach: bool,
    /// Replay in the background, and remove the delays after this time, such as 2h (not for labs)
    #[arg(id = "stay", long = "for", value_name = "DURATION", conflicts_with_all = ["lab", "dry_run", "json", "measure"], value_parser = hold::parse_stay)]
    stay: Option<Duration>,
    #[command(flatten)]
    objects: ObjectArgs,
    #[command(flatten)]
    measure: MeasureArgs,
    #[command(flatten)]
    json: JsonReportArgs,
    #[command(flatten)]
    backend: NodeBackendArgs,
    #[command(flatten)]
    line: DelayLineArgs,
    #[command(flatten)]
    kube: KubeMatrixArgs,
    /// True if the lab is started only because no testbed is running.
    #[arg(skip)]
    is_lab_implied: bool,
}

pub(super) fn run(mut args: ReplayArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let needs_testbed = !(args.lab || args.dry_run || args.detach || args.stay.is_some());
    args.is_lab_implied = needs_testbed && args.target.finds_nothing();
    args.lab |= args.is_lab_implied;
    let args = &args;
    args.line.check(args.lab)?;
    if let Some(name) = args.timeline.lab_named_as_file() {
        anyhow::bail!("`{name}` is a lab, not a file; to replay on it, use --name {name}");
    }
    let needs_no_testbed = args.lab || args.dry_run;
    let mut selection = (!needs_no_testbed || args.target.is_named())
        .then(|| args.target.select(&args.kube))
        .transpose()?;
    let keeps_delays = selection
        .as_deref()
        .is_none_or(TestbedSelection::keeps_delays);
    ensure!(
        !args.detach || keeps_delays || args.stay.is_some(),
        "--detach outside a lab needs a time limit; add one, such as --for 2h"
    );
    ensure!(
        args.stay.is_none() || !keeps_delays,
        "--for needs --hosts, --compose or --kube; a lab keeps its delays until `longhaul clear`"
    );
    if args.measure.measure {
        output_directory::check_given(args.measure.out.as_deref(), OutputCommand::Replay)?;
    }
    args.json.check()?;
    let members = selection
        .as_deref()
        .map(TestbedSelection::members)
        .transpose()?
        .flatten();
    let loaded = args
        .timeline
        .needing_rates(args.needs_rates())
        .load(members.as_deref())?;
    loaded.check_length()?;
    if let Some(warning) = loaded.burst_length_warning(None) {
        super::unused_inputs::warn(&warning);
    }
    if let Some(selection) = &mut selection {
        if args.dry_run {
            selection.prepare_dry_run();
        }
        if let Some(cluster) = selection.cluster() {
            cluster.check_replay()?;
            let source = args.timeline.source_name();
            let notes = cluster.match_file(&loaded.names(), &source, ConnectPurpose::Apply)?;
            longhaul_console::output::eprint(notes);
        }
    }
    let out = &mut *args.json.text(out);
    if args.dry_run {
        return match selection {
            Some(selection) => dry_run_preview::on_testbed(args, &*selection, loaded, out),
            None => dry_run_preview::from_files(args, loaded, out),
        };
    }
    let mut testbed = match selection.filter(|_| !args.lab) {
        Some(selection) => args
            .target
            .connect_for(&*selection, ConnectPurpose::Apply)?,
        None => args.temporary_lab(&loaded)?,
    };
    let settings = loaded.settings();
    let timeline = timeline_for(loaded, &testbed)?;
    let store = args.store(&testbed, &timeline)?;
    let session = ReplaySession {
        args,
        timeline: &timeline,
        settings: &settings,
        store: store.as_deref(),
    };
    if args.objects.objects
        && let Some((store, stay)) = session.store.zip(args.stay)
    {
        return session.print_objects(&mut testbed, store, stay, out);
    }

    let source = args.timeline.source_name();
    hold::print_events(claim(
        &mut testbed,
        "replay",
        (&source, None),
        store.is_some(),
    )?);
    RealDelays::record(&mut testbed)?;
    let protected = Row {
        exclusions: testbed.protected().concat(),
        ..Row::default()
    };
    output::print(out, testbed.notes(&[protected]))?;
    let code = session.execute(&mut testbed, out)?;
    if args.lab {
        testbed.end()?;
    }
    Ok(code)
}

/// Builds the timeline for the nodes of `testbed`. Fails if a node has no agent.
fn timeline_for(loaded: LoadedTimeline, testbed: &ConnectedTestbed) -> anyhow::Result<Timeline> {
    if let Some(node) = testbed.without_agents().first() {
        let node = &testbed.nodes()[*node].name;
        anyhow::bail!(
            "a replay needs an agent on every host, but `{node}` has none; remove it from the inventory"
        );
    }
    let loaded = loaded.expand_regions(|intended, name| testbed.spread(intended, name))?;
    hold::print_events(loaded.unshared_note().map(MonitorEvent::Note));
    let names = testbed.aliases(&loaded.names())?;
    let is_same_size = names.len() == loaded.names().len();
    let timeline = match (
        loaded.timeline(&names, &testbed.to_string()),
        testbed.advice_on_mismatch(),
    ) {
        (Err(error), Some(advice)) if !is_same_size => anyhow::bail!("{advice}: {error}"),
        (timeline, _) => timeline?,
    };
    print_link_notes(&timeline);
    Ok(timeline.protecting(testbed.protected()))
}

impl ReplayArgs {
    /// Returns the reason why packet-delivery traces must be converted to rates, or `None` if they
    /// can be replayed packet by packet.
    fn needs_rates(&self) -> Option<&'static str> {
        if self.backend.asks_for_netem() {
            Some("netem cannot replay individual packet deliveries")
        } else {
            self.measure
                .measure
                .then_some("--measure cannot predict delays from individual packet deliveries")
        }
    }

    /// Names the testbed, unless its name is random.
    fn describe(&self, testbed: &ConnectedTestbed) -> String {
        if self.lab && !self.is_lab_implied && !output::is_verbose() {
            return "a temporary lab".to_owned();
        }
        testbed.to_string()
    }

    /// Returns the end of the verdict, which says where the replay ran.
    fn place(&self, testbed: &ConnectedTestbed) -> String {
        if self.lab {
            return "in a temporary lab".to_owned();
        }
        format!("on {testbed}")
    }

    fn temporary_lab(&self, loaded: &LoadedTimeline) -> anyhow::Result<ConnectedTestbed> {
        let names = &loaded.names();
        let mut name = format!("replay-{}-{}", self.timeline.stem(), std::process::id());
        if self.is_lab_implied {
            // Other commands then find it without `--name`.
            name = self.timeline.stem();
            output::eprint([Message::note(format!(
                "no lab is running, so this starts `{name}` until the replay ends; run programs \
                 in it with `longhaul lab exec NODE -- COMMAND`"
            ))]);
        }
        Ok(ConnectedTestbed::from(Lab::start_with_options(
            &name,
            names,
            &self.timeline.source_name(),
            lab_environment(names.len()),
            LabOptions {
                line: self.line.choice(),
                ..loaded.settings().lab_options()
            },
        )?))
    }
}

/// One replay of a timeline on a testbed.
struct ReplaySession<'a> {
    args: &'a ReplayArgs,
    timeline: &'a Timeline,
    settings: &'a NetworkFileSettings,
    store: Option<&'a dyn ReplayStore>,
}

impl ReplaySession<'_> {
    fn execute(
        &self,
        testbed: &mut ConnectedTestbed,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let args = self.args;
        let timeline = self.timeline;
        let started = SystemTime::now();
        let measure = &args.measure;
        let stem = args.timeline.stem();
        let folder = measure
            .measure
            .then(|| output_directory::given_or_new(measure.out.as_deref(), &stem, started))
            .transpose()?;
        let before = measure
            .measure
            .then(|| TestbedStatus::query(testbed.testbed()))
            .transpose()?;
        // From here on, a signal stops the replay instead of terminating this process.
        let signals = SignalQueue::take()?;
        testbed.fit_tcp_buffers_to_steps(timeline)?;
        testbed.testbed().reserve()?;
        let begun = self.rules(testbed).and_then(|rules| {
            let choices = args
                .backend
                .backends()
                .choices_under(&testbed.scope(), &rules)?;
            let changes = report_first_changes(testbed, timeline, &rules, false)?;
            Ok((self.begin(testbed, &choices, &rules)?, changes, rules))
        });
        testbed.testbed().release();
        let ((backends, measurement, begun), changes, rules) = begun?;
        let plan = plan_line(timeline);
        let tcp = testbed.tcp();
        let mut opening = vec![
            Message::result(format!("replay on {}: {plan}", args.describe(testbed))),
            Message::detail(format!("backend {backends}")),
        ];
        opening.extend(tcp.iter().map(|tcp| Message::detail(format!("TCP: {tcp}"))));
        output::print(out, opening)?;
        if args.detach || args.stay.is_some() {
            return self.detach(testbed, &begun, &rules, out);
        }
        let keeps_history = measure.measure || args.json.is_wanted();
        let mut tracker = ReplayTracker::new(timeline, begun, keeps_history);
        let to_the_end = args.lab || measurement.is_some();
        let mut console = ReplayConsole {
            signals: &signals,
            out,
        };
        let ending = tracker.run(testbed, &mut console, to_the_end, measurement.as_ref())?;
        hold::print_events(testbed.find_newcomers(true)?);

        let gaps = hold::gap_messages(testbed);
        let has_failed = tracker.failed() || !gaps.is_empty();
        let mut messages = [tracker.messages(measure.measure), gaps].concat();
        let mut judged = Ok(Verdict::Pass);
        if let (Some(measurement), Some(folder), Some(before)) = (measurement, &folder, before) {
            let (options, mut measured) = match ending {
                ReplayEndReason::Over => measurement.finish()?,
                ReplayEndReason::Signal(_) => {
                    measurement.cut_short(testbed.testbed(), tracker.cut_short_ns())?
                }
                ReplayEndReason::Unmeasurable => {
                    let partial = measurement.cut_short(testbed.testbed(), tracker.cut_short_ns());
                    if partial.is_err() && !args.lab {
                        hold::clear(testbed, out)?;
                    }
                    partial?
                }
                ReplayEndReason::Stopped => return stopped_externally(),
            };
            let after = TestbedStatus::query(testbed.testbed())?;
            let real = RealDelays::recorded(testbed, &after.statuses);
            measured.collected.samples = real.subtracted_from(&measured.collected.samples);
            messages.extend(real.note());
            let applied_before = applied_matrix(testbed.nodes(), &before.statuses)?;
            let evidence = MeasuredReplay {
                tolerance: measure.tolerance.0,
                tolerance_text: measure.tolerance.to_string(),
                timeline,
                tracker: &tracker,
                options,
                measurement: &measured,
                before: applied_before.delays(),
                faults: after.faults_since(&before),
                late: after.late_since(&before),
                started,
                source: args.timeline.source_name(),
                backends,
                settings: self.settings,
                tcp,
            };
            judged = evidence.conclude(folder, &mut messages);
        }
        let verdict = summarize(messages, &args.place(testbed), has_failed, judged, out)?;
        args.json
            .write(|| with_changes(formats::REPLAY, tracker.json(None), &changes))?;
        self.end(testbed, &ending, verdict, &signals, out)
    }

    /// Returns the rules that stay on top of the timeline. `--measure` verifies it alone.
    fn rules(&self, testbed: &mut ConnectedTestbed) -> anyhow::Result<Rules> {
        let mut rules = testbed.rules()?;
        if self.args.measure.measure && !rules.is_empty() {
            rules.clear();
        }
        Ok(rules)
    }

    /// Has every node validate the timeline, then starts the measurement, if requested, and the
    /// replay. Returns the backend names, the measurement and the start time.
    fn begin(
        &self,
        testbed: &mut ConnectedTestbed,
        choices: &[BackendChoice],
        rules: &Rules,
    ) -> anyhow::Result<(String, Option<BackgroundMeasurement>, ReplayStart)> {
        let source_name = self.args.timeline.source_name();
        let scope = testbed.scope();
        let replayed =
            testbed
                .testbed()
                .order_replay(rules, &scope, &source_name, self.timeline, choices)?;
        let backends = backends(replayed.iter().map(|node| node.backend));
        if !self.args.measure.measure {
            return Ok((backends, None, testbed.testbed().begin_replay()?));
        }
        let connect = testbed.connector();
        let connection = connect()?;
        // Read the clocks first: a node does not answer clock queries while it measures.
        let clocks = testbed.testbed().clocks()?;
        let measurement = BackgroundMeasurement::begin(
            self.timeline,
            testbed.testbed(),
            connection,
            self.args.measure.interval,
            self.args.measure.ipv6,
        )?;
        let start = testbed
            .testbed()
            .begin_replay_at(&clocks, measurement.replay_start_ns)?;
        Ok((backends, Some(measurement), start))
    }
}
