//! `longhaul apply` and `longhaul clear`.

use std::io::Write;
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::Context;
use clap::Args;
use serde_json::json;

use super::exit_codes::yes_or_no;
use super::hold::{self, DetachArgs};
use super::json_option::{JsonOutputArgs, JsonReportArgs};
use super::kube::KubeMatrixArgs;
use super::output_formatting::to_json;
use super::printed_objects::{self, ObjectArgs};
use super::shared_args::{MatrixInputArgs, NodeBackendArgs};
use super::testbed_selection::TestbedSelectionArgs;
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{Expiry, IntendedNetwork, NetworkChanges, Regions, RuleChange};
use longhaul_shaping::Row;
use longhaul_testbed::lab_settings::LabSettings;
use longhaul_testbed::port::{
    ConnectPurpose, ConnectedTestbed, MonitorEvent, TestbedSelection, UnresolvedDelays,
    this_command, writes,
};
use longhaul_testbed::real_delays::RealDelays;
use longhaul_testbed::{Testbed, TestbedError, backends_in_words};
use longhaul_verify::apply_intended;

/// Apply a delay matrix to a lab, hosts, containers or a cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul apply heavy.csv
  longhaul apply net.csv --loss 1% --jitter 1ms
  longhaul apply --name net light.csv --backend userspace
  longhaul apply --hosts edge.yaml net.csv                     # until Ctrl-C
  longhaul apply --hosts edge.yaml net.csv --detach --for 2h
  longhaul apply --hosts edge.yaml net.csv --for 1h --refresh  # from cron
  longhaul apply --kube net.csv --map sorted --for 2h
  longhaul apply --kube regions.csv --pods app=geth
  longhaul apply heavy.csv --dry-run

Delays are changed in place: packets in flight keep their delay, and none is lost.
Unchanged paths are not rewritten. If one node fails, all nodes keep their previous delays.

With --refresh, the nodes that answer get the matrix, and faults stay. Outside a terminal it prints
only the nodes that are lost or back since its previous run.

Exit code: 0 success; 1 the delays were interrupted while this command was running, or --refresh
could not serve a node; 2 an input or system error.")]
pub(super) struct ApplyArgs {
    #[command(flatten)]
    matrix: MatrixInputArgs,
    #[command(flatten)]
    pub(super) target: TestbedSelectionArgs,
    #[command(flatten)]
    backend: NodeBackendArgs,
    #[command(flatten)]
    pub(super) stay: DetachArgs,
    /// Replace only the matrix, on the nodes that answer; for cron
    #[arg(long, conflicts_with_all = ["dry_run", "objects"])]
    refresh: bool,
    #[command(flatten)]
    pub(super) kube: KubeMatrixArgs,
    #[command(flatten)]
    objects: ObjectArgs,
    /// Show the current state, the desired state and the changes; apply nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) json: JsonOutputArgs,
}

impl ApplyArgs {
    pub(super) fn source_name(&self) -> String {
        self.matrix.source_name()
    }

    /// Reads the delays for `selection`, and warns of the nodes and the traffic that they miss.
    pub(super) fn read_delays(
        &self,
        selection: &mut dyn TestbedSelection,
        purpose: ConnectPurpose,
    ) -> anyhow::Result<UnresolvedDelays> {
        let delays = UnresolvedDelays {
            table: self.matrix.table_for(selection.members()?.as_deref())?,
            place: self.matrix.source_name(),
            backends: self.backend.backends(),
        };

        if let Some(cluster) = selection.cluster() {
            let names = delays.table.matrix().names();
            output::eprint(cluster.match_file(names, &delays.place, purpose)?);
            // The objects of a cluster are declared without a connection, which would check this.
            LabSettings::default().check(&delays.table, &delays.place)?;
            let missed = cluster.missed_traffic(&delays.table);
            output::eprint(missed.into_iter().map(Message::warning));
        }
        note_programs(&delays.table);
        Ok(delays)
    }
}

/// Remove all delays, and leave the nodes running.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  longhaul clear\n  longhaul clear --name net\n  longhaul clear --hosts edge.yaml"
)]
pub(super) struct ClearArgs {
    #[command(flatten)]
    target: TestbedSelectionArgs,
    /// Undo unfinished pod moves (in --namespace, or everywhere) instead of removing delays;
    /// implies --kube
    #[arg(long, group = "namespaced", conflicts_with_all = ["name", "hosts", "containers", "compose", "selector", "json"])]
    moves: bool,
    #[command(flatten)]
    json: JsonReportArgs,
}

/// Runs `longhaul apply`.
pub(super) fn run_apply(args: &ApplyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.dry_run {
        return apply(args, out);
    }
    let json = args.json.beside_text();
    json.check()?;
    if args.refresh {
        return super::refresh::run(args, &mut json.text(out));
    }
    apply(args, &mut json.text(out))
}

fn apply(args: &ApplyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let json = args.json.beside_text();
    let mut selection = args.target.select(&args.kube)?;
    if args.dry_run {
        selection.prepare_dry_run();
    }
    let keeps_delays = selection.keeps_delays();
    let delays = args.read_delays(&mut *selection, ConnectPurpose::Apply)?;

    if let Some(stay) = args.stay.time().filter(|_| !args.dry_run) {
        if args.objects.objects {
            let cluster = selection.cluster().context("--objects needs --kube")?;
            let objects = cluster.objects(&delays, args.objects.expiry(stay))?;
            return printed_objects::print(&objects, out);
        }
        let is_cluster = args.target.kube().is_given();
        let changes = is_cluster
            .then(|| changes_by(&*selection, Some(&delays)))
            .flatten();
        if let Some(declaration) = selection
            .cluster()
            .and_then(|cluster| cluster.declaration())
        {
            let report = declaration.declare(&delays, stay)?;
            output::eprint(changes.iter().flat_map(|changes| changes.notes(false)));
            json.write(|| to_json(formats::APPLY, json!({ "changes": changes })))?;
            return Ok(yes_or_no(hold::print(&report, out)?));
        }
    }
    let mut testbed = args
        .target
        .connect_for(&*selection, ConnectPurpose::Apply)?;
    let intended = testbed.fit(delays.table.clone(), &delays.place)?;
    let choices = delays.backends.choices(&testbed.scope(), &intended)?;
    if args.dry_run {
        return super::dry_run::run(&mut testbed, &intended, &choices, &args.json, out);
    }
    let stay = args.stay.time().filter(|_| !keeps_delays);
    let rows = intended.to_rows(testbed.nodes());
    let matrix = (delays.place.as_str(), Some(rows.as_slice()));
    let note = claim(&mut testbed, "apply", matrix, stay.is_some())?;
    RealDelays::record(&mut testbed)?;
    let changes = testbed.changes_to(&rows)?;
    testbed.fit_tcp_buffers(&intended)?;
    let outcome = apply_intended(testbed.testbed(), &intended, &choices)
        .map_err(|error| with_refresh_advice(error, testbed.testbed()))?;
    if stay.is_none() {
        testbed.complete()?;
    }
    let mut ending = String::new();
    if let Some(stay) = args.stay.time().filter(|_| keeps_delays) {
        let end = RuleChange::EndNetwork(Expiry::at(SystemTime::now() + stay));
        testbed.change(&end, &Regions::default())?;
        ending = format!(
            "; all delays are cleared after {}",
            humantime::format_duration(stay)
        );
    }
    hold::print_events(note);
    output::eprint(changes.notes(false));
    let operations = outcome.iter().map(|applied| applied.operations).sum();
    json.write(|| {
        let document = json!({ testbed.identity.kind: testbed.identity.name, "operations": operations, "changes": changes });
        to_json(formats::APPLY, document)
    })?;
    let mut messages = notes(&testbed, &intended);
    messages.extend(longhaul_testbed::netem_caveats(&outcome).map(Message::warning));
    messages.push(Message::detail(format!(
        "{}, {}",
        writes(operations),
        backends_in_words(&outcome)
    )));
    let unchanged = if operations == 0 {
        "; nothing had to change"
    } else {
        ""
    };
    messages.push(Message::verdict(format!(
        "applied to {testbed}: {}, {}{unchanged}{ending}",
        delays.place,
        delay_range(intended.matrix())
    )));
    output::summarize(out, true, messages)?;

    if keeps_delays {
        return Ok(ExitCode::SUCCESS);
    }
    let Some(stay) = stay else {
        let signals = SignalQueue::take()?;
        testbed.follow(&delays)?;
        return Ok(hold::hold(&mut testbed, &signals, out)?.exit_code());
    };
    let is_kept = hold::print(&testbed.detach(Some(&delays), stay)?, out)?;
    let absent = testbed.survey()?.absent;
    for (node, why) in &absent {
        writeln!(out, "missing: `{node}`: {why}")?;
    }
    Ok(yes_or_no(is_kept && absent.is_empty()))
}

/// Points to `--refresh` if the `error` of an `apply` is due to a lost node.
fn with_refresh_advice(error: TestbedError, testbed: &dyn Testbed) -> TestbedError {
    let count = testbed.nodes().len();
    let lost = (0..count).filter(|node| testbed.is_lost(*node)).count();
    if lost == 0 || lost == count {
        return error;
    }
    error.with_advice("to serve the nodes that answer, use --for with --refresh")
}

/// Returns what `delays` change, or else what clearing does. Returns `None` if no nodes answer.
fn changes_by(
    selection: &dyn TestbedSelection,
    delays: Option<&UnresolvedDelays>,
) -> Option<NetworkChanges> {
    // Pods and agents may start only after the delays are declared, so this can fail.
    let mut testbed = selection.connect(ConnectPurpose::Inspect).ok()?;
    let mut rows = Vec::new();
    if let Some(delays) = delays {
        let intended = testbed.fit(delays.table.clone(), &delays.place).ok()?;
        rows = intended.to_rows(testbed.nodes());
    }
    testbed.changes_to(&rows).ok()
}

/// Locks the nodes for this command, which gives them the `rows` of `file`, or a timeline. Returns a
/// message if the command will replace delays that an earlier `--detach` left in place.
pub(super) fn claim(
    testbed: &mut ConnectedTestbed,
    verb: &str,
    (file, rows): (&str, Option<&[Row]>),
    will_detach: bool,
) -> anyhow::Result<Option<MonitorEvent>> {
    // This comes before the claim, which stops the process that follows containers.
    let owner = MatrixOwner::this_command(file, false);
    let foreign = testbed
        .take_over(owner.clone(), rows)?
        .filter(|earlier| !owner.has_same_operator(earlier));

    let holder = this_command(verb);
    if will_detach {
        testbed.claim_to_detach(&holder)?;
    } else {
        testbed.claim(&holder)?;
    }
    let replaces = !testbed.testbed().keeps_delays() && testbed.has_delays()?;
    let others = testbed
        .unnamed_members()?
        .map_or_else(String::new, |names| {
            format!(", but not those of its further members {names}")
        });
    // Delays that this command holds end with it, and the earlier ones do not return.
    let label = if will_detach && foreign.is_none() {
        Message::note
    } else {
        Message::warning
    };
    let text = match foreign {
        Some(earlier) => format!("this replaces {earlier} on {testbed}{others}"),
        None => format!("this replaces the existing delays of {testbed}{others}"),
    };
    Ok(replaces.then(|| MonitorEvent::Note(label(text))))
}

/// Describes a matrix as in `12 paths, 30–170 ms`.
pub(super) fn delay_range(matrix: &DelayMatrix) -> String {
    let delays: Vec<_> = matrix
        .paths()
        .map(|(from, to)| matrix.delay(from, to))
        .collect();
    let [min, max] = [delays.iter().min(), delays.iter().max()]
        .map(|delay| delay.copied().unwrap_or_default().as_millis_f64());
    let mut range = vec![min.to_string(), max.to_string()];
    range.dedup();
    format!("{} paths, {} ms", delays.len(), range.join("–"))
}

/// Returns notes on impairments other than delay, and on exempted traffic.
pub(super) fn notes(testbed: &ConnectedTestbed, intended: &IntendedNetwork) -> Vec<Message> {
    let mut lines = Vec::from_iter(
        intended
            .beyond_delay()
            .map(|beyond| Message::result(format!("other impairments: {beyond}"))),
    );
    lines.extend(intended.note_messages());
    lines.extend(testbed.notes(&intended.to_rows(testbed.nodes())));
    lines.extend(testbed.left_alone());
    lines
}

/// Prints a note if the file has programs, which a running testbed does not start.
pub(super) fn note_programs(table: &IntendedNetwork) {
    if table.has_programs() {
        output::eprint([Message::note(
            "`programs:` only applies to `longhaul lab up` and `verify`, so no program was \
             started or stopped",
        )]);
    }
}

/// Runs `longhaul clear`.
pub(super) fn run_clear(args: &ClearArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.moves {
        return args.target.kube().clear_moves(out);
    }
    args.json.check()?;
    let selection = args.target.select(&KubeMatrixArgs::default())?;
    let changes = args.json.is_wanted().then(|| changes_by(&*selection, None));
    let report = selection.clear()?;
    args.json.write(|| {
        to_json(
            formats::CLEAR,
            json!({ "cleared": report.is_success, "changes": changes }),
        )
    })?;
    Ok(yes_or_no(hold::print(&report, &mut args.json.text(out))?))
}
