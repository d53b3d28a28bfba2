//! `longhaul move`.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{ArgGroup, Args};
use longhaul_rescheduler::api::{ApiError, parse_name};
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::moves::client::{
    BatchOutcome, BatchReport, MoveBatch, MoveRecord, PreflightResult, ProbeSeries, ProbeTarget,
    Prober, SavedRecommendation, SystemClock,
};
use longhaul_rescheduler::moves::{AffinityMode, MoveSpec, Phase, client};
use longhaul_rescheduler::recommend::RecommendedMove;
use longhaul_rescheduler::time::DurationWithUnit;
use serde_json::json;

use super::place::PlacementAdvice;
use super::recommendation_output::consent_command;
use super::{ObjectiveArgs, Options, TrafficSourceArgs};
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::JsonReportArgs;
use crate::cli::matrix::{SplitRtt, print_note};
use crate::cli::shared_args::read_text;
use crate::cli::{output_formatting, place, shell_completion};
use longhaul_core::formats;
use longhaul_core::program::{YEAR, time};
use longhaul_core::sanitize::shown_path;
use longhaul_core::units::Span;
use longhaul_kubernetes::kubectl::Kubectl;

/// The options that compute a new recommendation.
const RECOMMENDING: [&str; 11] = [
    "prometheus",
    "over",
    "by",
    "pin",
    "traffic",
    "delays",
    "policy",
    "set",
    "max_moves",
    "within",
    "seed",
];

/// Move pods of Deployments to other nodes without losing requests
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("cluster").args(["kube", "context", "kubeconfig"]).multiple(true).required(true)))]
#[command(mut_arg("namespace", |arg| arg.short('n')))]
#[command(override_usage = "longhaul move --kube [OPTIONS] [WORKLOAD FROM TO]")]
#[command(after_help = "\
Examples:
  longhaul move --kube --namespace shop cart n2 n1
  longhaul move --kube --namespace shop --pin front --dry-run
  longhaul move --kube --recommendation moves.json --probe front/cart

Without WORKLOAD, the command carries out the moves that `longhaul place --kube` recommends, and
stops at the first that fails. The Deployment is not edited, and the new pod is serving before the
old one is removed.

Moves require the rescheduler; install it with `longhaul manifests rescheduler --namespaces shop`. A
move continues after Ctrl-C, without probes; `longhaul clear --kube --moves` undoes it.

Exit code: 0 all pods have moved, 1 a move was refused, undone or rolled back, 2 input or system
error, or a blocked rollback.")]
pub(in crate::cli) struct MoveArgs {
    /// Deployment whose pod to move
    #[arg(value_parser = parse_name, requires = "to", conflicts_with_all = RECOMMENDING)]
    workload: Option<String>,
    /// Node that the pod runs on
    #[arg(value_parser = parse_name)]
    from: Option<String>,
    /// Node to move the pod to
    #[arg(value_parser = parse_name)]
    to: Option<String>,
    #[command(flatten)]
    namespace: TrafficSourceArgs,
    /// Carry out the moves in this file, saved from `longhaul place --kube --json`
    #[arg(long, value_name = "FILE", conflicts_with = "workload", conflicts_with_all = RECOMMENDING)]
    recommendation: Option<PathBuf>,
    /// Check the moves and show which pod data would be lost, without moving anything
    #[arg(long)]
    dry_run: bool,
    /// Send test requests to this `SERVICE[:PORT]/PATH` or http:// URL, and roll back the moves if
    /// responses get slower or fail
    #[arg(long, value_name = "TARGET")]
    probe: Option<ProbeTarget>,
    /// Move a pod back to undo an earlier move, even if the Deployment is not ready, is scaling or
    /// is rolling out
    #[arg(long, requires = "workload", conflicts_with_all = ["probe", "recommendation"], conflicts_with_all = RECOMMENDING)]
    rollback: bool,
    /// Type of node affinity that puts the new pod on the target node; `required` guarantees the
    /// node, but may preempt other pods
    #[arg(long, value_name = "AFFINITY", default_value = "preferred", value_parser = ["preferred", "required"])]
    steering: String,
    /// Undo a move that makes no progress for this long [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::from_secs(10), Span::from_secs(86_400)))]
    timeout: Option<Span>,
    #[command(flatten)]
    goal: ObjectiveArgs,
    /// Read the traffic from this file, written by `longhaul traffic --output`, instead of
    /// observing it
    #[arg(long, short, value_name = "FILE")]
    traffic: Option<PathBuf>,
    /// Matrix of one-way delays to use instead of the measured ones
    #[arg(
        long = "matrix",
        alias = "delays",
        short_alias = 'd',
        short = 'm',
        value_name = "MATRIX"
    )]
    delays: Option<PathBuf>,
    #[command(flatten)]
    split: SplitRtt,
    /// Placement policy; see `longhaul place --list`
    #[arg(long, value_name = "NAME", default_value = "search", add = shell_completion::placers())]
    policy: String,
    /// Set a parameter of the policy, as in --set effort=500
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Maximum number of pods to move
    #[arg(long, value_name = "COUNT")]
    max_moves: Option<usize>,
    /// Maximum time that the placement policy may search [default: 1s]
    #[arg(long = "time-limit", alias = "within", value_name = "DURATION", value_parser = time(Span::ZERO, YEAR))]
    within: Option<Span>,
    /// Random seed of the placement policy
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    json: JsonReportArgs,
}

/// The moves to carry out.
struct MovePlan {
    namespace: String,
    moves: Vec<MoveSpec>,
    /// The predicted gain of each move; empty unless it is a response time.
    gains_ms: Vec<f64>,
    /// The range of their sum.
    gain_range: Option<[f64; 2]>,
    /// True if recommended moves were left out for lack of traffic data.
    is_withheld: bool,
}

impl MoveArgs {
    fn spec(&self, workload: &str, from: &str, to: &str) -> MoveSpec {
        MoveSpec {
            pod: None,
            rollback: self.rollback,
            workload: workload.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            steering: match self.steering.as_str() {
                "required" => AffinityMode::Required,
                _ => AffinityMode::Preferred,
            },
            timeout: (self.timeout).map(|timeout| {
                DurationWithUnit(std::time::Duration::from_secs(
                    timeout.as_duration().as_secs(),
                ))
            }),
        }
    }

    fn recommended(
        &self,
        namespace: String,
        moves: &[RecommendedMove],
        unit: &str,
        gain_range: Option<[f64; 2]>,
    ) -> MovePlan {
        let specs = moves.iter().map(|step| MoveSpec {
            pod: step.pod.clone(),
            ..self.spec(&step.workload, &step.from, &step.to)
        });
        MovePlan {
            namespace,
            moves: specs.collect(),
            gains_ms: moves
                .iter()
                .filter(|_| unit == "ms")
                .map(|step| step.gain)
                .collect(),
            gain_range,
            is_withheld: false,
        }
    }

    fn plan(&self, kubectl: &Kubectl, out: &mut dyn Write) -> anyhow::Result<MovePlan> {
        if let Some(file) = &self.recommendation {
            let saved = SavedRecommendation::parse(read_text(file)?.as_bytes())
                .with_context(|| format!("cannot use {}", shown_path(file)))?;
            anyhow::ensure!(
                self.namespace
                    .namespace
                    .as_ref()
                    .is_none_or(|given| *given == saved.namespace),
                "the recommendation in {} is for the namespace {}; remove --namespace",
                shown_path(file),
                saved.namespace
            );
            if saved.moves.is_empty() {
                writeln!(out, "No moves are recommended.")?;
            }
            return Ok(self.recommended(
                saved.namespace,
                &saved.moves,
                &saved.unit,
                saved.gain_range,
            ));
        }
        let mut plan = MovePlan {
            namespace: self.namespace.namespace(kubectl)?,
            moves: Vec::new(),
            gains_ms: Vec::new(),
            gain_range: None,
            is_withheld: false,
        };
        if let (Some(workload), Some(from), Some(to)) = (&self.workload, &self.from, &self.to) {
            plan.moves.push(self.spec(workload, from, to));
            return Ok(plan);
        }
        let options = Options {
            goal: &self.goal,
            traffic: self.traffic.as_deref(),
            delays: self
                .delays
                .as_deref()
                .map(|file| self.split.load(file))
                .transpose()?,
            placer: place::placer(&self.policy, &self.set, self.seed)?,
            max_moves: self.max_moves,
            within: self.within,
        };
        let advice = PlacementAdvice::new(&self.namespace, kubectl, options)?;
        advice.print(out)?;
        let found = &advice.recommendation;
        if !found.moves.is_empty() && (found.is_unreliable() || advice.traffic.is_incomplete) {
            writeln!(
                out,
                "\nNothing was moved, because too much traffic was missed or could not be \
                 attributed to a workload. Use --over to choose a period without rollouts or \
                 moves, or specify each move yourself."
            )?;
            plan.is_withheld = true;
            return Ok(plan);
        }
        Ok(self.recommended(
            plan.namespace,
            &found.moves,
            found.unit.symbol(),
            Some([found.gain.low, found.gain.high]),
        ))
    }

    fn check(&self, kubectl: &Kubectl, plan: &MovePlan) -> anyhow::Result<Vec<PreflightResult>> {
        if plan.moves.is_empty() {
            return Ok(Vec::new());
        }
        match client::check_installed(kubectl, &plan.namespace) {
            Err(error) if self.dry_run => print_note(&error.to_string()),
            result => result?,
        }
        match ClusterSnapshot::read(kubectl, &plan.namespace) {
            // The right to create a `PodMove` is enough for a plain move.
            Err(ApiError::Forbidden(_))
                if self.workload.is_some() && !self.dry_run && self.probe.is_none() =>
            {
                print_note(
                    "cannot show which data the move discards; that requires the role \
                     longhaul-observer",
                );
                Ok(vec![PreflightResult::default()])
            }
            snapshot => Ok(client::check(snapshot?, &plan.moves)),
        }
    }

    /// Returns `true` if a check ends the command. Other refusals are left to the rescheduler,
    /// which waits for earlier moves and for pods that are starting.
    fn is_stopped_by(&self, check: &PreflightResult) -> bool {
        self.dry_run
            || !check.consents.is_empty()
            || (self.recommendation.is_some() && check.refusal.is_some())
    }

    fn carry_out(
        &self,
        kubectl: &Kubectl,
        plan: &MovePlan,
        checks: &[PreflightResult],
        out: &mut dyn Write,
    ) -> anyhow::Result<BatchReport> {
        for (spec, check) in plan.moves.iter().zip(checks) {
            if let Some(data) = &check.discards {
                writeln!(out, "{spec} discards {data}; a rollback cannot restore it")?;
            }
        }
        out.flush()?;
        let target = self.probe.as_ref().filter(|_| !plan.moves.is_empty());
        let prober = target
            .map(|target| Prober::start(target, kubectl, &plan.namespace, kubectl.command()))
            .transpose()
            .context("--probe")?;
        let mut batch = MoveBatch {
            api: kubectl,
            namespace: &plan.namespace,
            clock: &SystemClock::default(),
            // A closed output must not abandon a move or a rollback.
            progress: &mut |line| {
                let _ = writeln!(out, "{line}");
                let _ = out.flush();
            },
        };
        Ok(batch.run(
            &plan.moves,
            prober.as_ref().map(|prober| prober as &dyn ProbeSeries),
        ))
    }

    /// Prints the results of checks, and returns them as a report of moves that did not start.
    fn print_checks(
        &self,
        plan: &MovePlan,
        checks: &[PreflightResult],
        out: &mut dyn Write,
    ) -> std::io::Result<BatchReport> {
        let mut report = BatchReport::default();
        for (spec, check) in plan.moves.iter().zip(checks) {
            let mut record = MoveRecord::new(spec);
            if let Some(refusal) = &check.refusal {
                record.phase = Phase::Refused;
                record.message.clone_from(refusal);
                writeln!(out, "{spec}: Refused: {refusal}")?;
            } else {
                writeln!(out, "{spec}: possible")?;
            }
            if let Some(data) = check
                .discards
                .as_ref()
                .filter(|data| !record.message.contains(*data))
            {
                writeln!(out, "  It would discard {data}.")?;
            }
            if !check.consents.is_empty() {
                let flags = self.namespace.as_kubectl_flags(&plan.namespace);
                let command = consent_command(&flags, &spec.workload, &check.consents.join(" "));
                writeln!(out, "  To accept that: {command}")?;
            }
            report.moves.push(record);
        }
        writeln!(out, "Nothing was moved.")?;
        if self.recommendation.is_some()
            && checks
                .iter()
                .any(|check| check.refusal.is_some() && check.consents.is_empty())
        {
            writeln!(
                out,
                "The recommendation is stale; save a new one with `longhaul place --kube --json`."
            )?;
        }
        Ok(report)
    }

    /// Prints the verdict, and the commands that the user may need next.
    fn print_report(
        &self,
        plan: &MovePlan,
        report: &BatchReport,
        out: &mut dyn Write,
    ) -> std::io::Result<()> {
        let command = format!("longhaul move {}", self.namespace.as_flags(&plan.namespace));
        if let Some(judgement) = &report.judgement {
            writeln!(out)?;
            if let Some(measured) = judgement.measured_gain_ms {
                let predicted = plan.predicted_ms(report).map(|gain| match plan.gain_range {
                    Some([low, high])
                        if high - low >= 0.1 && done(report).count() == plan.moves.len() =>
                    {
                        format!(", {low:.1} to {high:.1} ms predicted")
                    }
                    _ => format!(", {gain:.1} ms predicted"),
                });
                writeln!(
                    out,
                    "gain: {measured:.1} ms measured{}",
                    predicted.unwrap_or_default()
                )?;
            }
            writeln!(out, "{:?}: {}", judgement.outcome, judgement.message)?;
            if !judgement.unreversed.is_empty() {
                writeln!(out, "\nTo finish the rollback:")?;
            }
            for step in &judgement.unreversed {
                writeln!(
                    out,
                    "  {command} {} {} {} --rollback",
                    step.workload, step.to, step.from
                )?;
            }
            if judgement.outcome != BatchOutcome::Kept {
                return Ok(());
            }
        }
        if let [only] = report.moves.as_slice()
            && self.workload.is_some()
            && !self.rollback
            && only.phase == Phase::Refused
            && client::is_waived_by_rollback(&only.message)
        {
            writeln!(
                out,
                "\nIf you are undoing a harmful move, skip this check with:"
            )?;
            writeln!(
                out,
                "  {command} {} {} {} --rollback",
                only.workload, only.from, only.to
            )?;
        }
        if done(report).next().is_some() {
            writeln!(out, "\nTo move back:")?;
        }
        for step in done(report).rev() {
            writeln!(
                out,
                "  {command} {} {} {}",
                step.workload, step.to, step.from
            )?;
        }
        Ok(())
    }
}

impl MovePlan {
    /// Returns the predicted gain of the moves that were carried out.
    fn predicted_ms(&self, report: &BatchReport) -> Option<f64> {
        let gains = self.gains_ms.iter().take(done(report).count());
        gains.copied().reduce(|sum, gain| sum + gain)
    }
}

fn done(report: &BatchReport) -> impl DoubleEndedIterator<Item = &MoveRecord> {
    report
        .moves
        .iter()
        .filter(|record| record.phase == Phase::Done)
}

pub(in crate::cli) fn run(args: &MoveArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.json.check()?;
    let kubectl = args.namespace.kubectl()?;
    let mut text = args.json.text(out);
    let plan = args.plan(&kubectl, &mut text)?;
    let checks = args.check(&kubectl, &plan)?;
    let report = if checks.iter().any(|check| args.is_stopped_by(check)) {
        args.print_checks(&plan, &checks, &mut text)?
    } else {
        args.carry_out(&kubectl, &plan, &checks, &mut text)?
    };
    args.print_report(&plan, &report, &mut text)?;
    text.flush()?;
    drop(text);
    let mut document = json!({
        "namespace": plan.namespace,
        "moves": report.moves,
        "predictedGainMs": plan.predicted_ms(&report),
        "probe": report.judgement,
    });
    for (index, check) in checks.iter().enumerate().take(report.moves.len()) {
        document["moves"][index]["discards"] = json!(check.discards);
    }
    args.json
        .write(|| output_formatting::to_json(formats::MOVES, document))?;
    let is_complete = if args.dry_run {
        checks.iter().all(|check| check.refusal.is_none())
    } else {
        done(&report).count() == plan.moves.len()
    };
    if let Some(error) = report.error {
        return Err(error.into());
    }
    match report.judgement.map(|judgement| judgement.outcome) {
        Some(BatchOutcome::RollbackBlocked) => {
            anyhow::bail!("the moves made the service worse, and their rollback is blocked")
        }
        Some(BatchOutcome::RolledBack | BatchOutcome::NotRecovered) => Ok(yes_or_no(false)),
        Some(BatchOutcome::Kept) | None => Ok(yes_or_no(is_complete && !plan.is_withheld)),
    }
}
