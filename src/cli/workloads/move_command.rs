//! `longhaul move`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{ArgGroup, Args};
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::moves::client::{
    BatchOutcome, BatchReport, BatchSensors, ExternalProbe, MoveBatch, MoveRecord, PreflightResult,
    SavedRecommendation, SystemClock, TradeOffPolicy,
};
use longhaul_rescheduler::moves::{AffinityMode, MoveSpec, Phase};
use longhaul_rescheduler::recommend::RecommendedMove;
use longhaul_rescheduler::time::DurationWithUnit;
use serde_json::json;

use super::delays_in_force::{NotMeasured, delays_in_force, watch_for_change};
use super::move_output::{print_drain_advice, print_impact};
use super::move_probes::MoveProbeArgs;
use super::place::PlacementAdvice;
use super::{ObjectiveArgs, Options, TrafficSourceArgs};
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::JsonReportArgs;
use crate::cli::matrix::{SplitRtt, print_warning};
use crate::cli::shared_args::read_text;
use crate::cli::{output_formatting, place, shell_completion};
use longhaul_core::formats;
use longhaul_core::program::{YEAR, time};
use longhaul_core::sanitize::shown_path;
use longhaul_core::units::Span;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::workloads::dated_delays;
use longhaul_matrix::DelayMatrix;
use longhaul_rescheduler::traffic::{IgnoredCallers, observe};

/// The time for which probes and traffic are observed. Prometheus needs four scrapes.
pub(super) const WINDOW: Duration = Duration::from_secs(30);
const PROMETHEUS_WINDOW: Duration = Duration::from_secs(60);

/// The options that compute a new recommendation.
const RECOMMENDING: [&str; 6] = ["by", "policy", "set", "max_moves", "within", "seed"];

/// The options for the check of the moves, which a rollback skips.
const CHECKING: [&str; 8] = [
    "allow_trade_offs",
    "no_trade_offs",
    "over",
    "pin",
    "ignore_callers",
    "count_collectors",
    "traffic",
    "delays",
];

/// Move pods of Deployments to other nodes
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("cluster").args(["kube", "context", "kubeconfig"]).multiple(true).required(true)))]
#[command(mut_arg("namespace", |arg| arg.short('n')))]
#[command(override_usage = "longhaul move --kube [OPTIONS] [WORKLOAD FROM TO]...")]
#[command(after_help = "\
Examples:
  longhaul move --kube --namespace shop cart n2 n1
  longhaul move --kube --namespace shop --pin front --dry-run
  longhaul move --kube --recommendation moves.json --probe front/cart

Without WORKLOAD, the command carries out the moves that `longhaul place --kube` recommends, and
stops at the first that fails. The Deployment is not edited, and the new pod is serving before the
old one is removed. As in a rollout, open connections break and requests in flight may fail. A move
lasts until the next rollout; `longhaul place --kube --patch` writes a placement that survives it.

Moves require the rescheduler; install it with `longhaul manifests rescheduler --namespaces shop`. A
move continues after Ctrl-C, without probes; `longhaul clear --kube --moves` undoes it.

Exit code: 0 all pods have moved, 1 a move was refused, undone, rolled back or inconclusive, 2 input
or system error, or a blocked rollback.")]
pub(in crate::cli) struct MoveArgs {
    /// Deployment whose pod to move
    #[arg(value_parser = parse_name, requires = "to", conflicts_with_all = RECOMMENDING)]
    pub(super) workload: Option<String>,
    /// Node that the pod runs on
    #[arg(value_parser = parse_name)]
    from: Option<String>,
    /// Node to move the pod to
    #[arg(value_parser = parse_name)]
    to: Option<String>,
    /// Further moves of the same round, each as WORKLOAD FROM TO
    #[arg(value_parser = parse_name)]
    pub(super) more: Vec<String>,
    #[command(flatten)]
    pub(super) namespace: TrafficSourceArgs,
    /// Carry out the moves in this file, saved from `longhaul place --kube --json`
    #[arg(long, value_name = "FILE", conflicts_with = "workload", conflicts_with_all = RECOMMENDING)]
    pub(super) recommendation: Option<PathBuf>,
    /// Check the moves and show what they would interrupt or discard, without moving anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Move nothing unless the present traffic and delays show that no edge gets longer
    #[arg(long, conflicts_with = "allow_trade_offs")]
    no_trade_offs: bool,
    #[command(flatten)]
    pub(super) probes: MoveProbeArgs,
    /// Move a pod back to undo an earlier move, even if the Deployment is not ready, is scaling or
    /// is rolling out
    #[arg(long, requires = "workload", conflicts_with_all = ["probe", "recommendation"], conflicts_with_all = RECOMMENDING, conflicts_with_all = CHECKING)]
    pub(super) rollback: bool,
    /// Type of node affinity that puts the new pod on the target node; `required` guarantees the
    /// node, but may preempt other pods
    #[arg(long, value_name = "AFFINITY", default_value = "preferred", value_parser = ["preferred", "required"])]
    steering: String,
    /// Undo a move that makes no progress for this long [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::from_secs(10), Span::from_secs(86_400)))]
    timeout: Option<Span>,
    #[command(flatten)]
    pub(super) goal: ObjectiveArgs,
    /// Read the traffic from this file, written by `longhaul traffic --output`, instead of
    /// observing it
    #[arg(long, short, value_name = "FILE")]
    pub(super) traffic: Option<PathBuf>,
    /// Matrix of one-way delays to use instead of the measured ones
    #[arg(long = "matrix", short = 'm', value_name = "MATRIX")]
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
    #[arg(long = "time-limit", value_name = "DURATION", value_parser = time(Span::ZERO, YEAR))]
    within: Option<Span>,
    /// Random seed of the placement policy
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    json: JsonReportArgs,
}

/// The moves to carry out.
pub(super) struct MovePlan {
    pub(super) namespace: String,
    pub(super) moves: Vec<MoveSpec>,
    /// The predicted gain of each move; empty unless it is a response time.
    gains_ms: Vec<f64>,
    /// The range of their sum.
    pub(super) gain_range: Option<[f64; 2]>,
    /// True if recommended moves were left out for lack of traffic data.
    is_withheld: bool,
    /// The delays of `--matrix`.
    matrix: Option<DelayMatrix>,
    pub(super) ignored: IgnoredCallers,
    pub(super) trade_offs: TradeOffPolicy,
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
                DurationWithUnit(Duration::from_secs(timeout.as_duration().as_secs()))
            }),
        }
    }

    /// Completes `plan` with recommended moves. If they were `safe`, they must still be.
    fn recommended(
        &self,
        plan: MovePlan,
        moves: &[RecommendedMove],
        unit: &str,
        is_safe: bool,
    ) -> MovePlan {
        let specs = moves.iter().map(|step| MoveSpec {
            pod: step.pod.clone(),
            ..self.spec(&step.workload, &step.from, &step.to)
        });
        let mut plan = MovePlan {
            moves: specs.collect(),
            ..plan
        };
        if unit == "ms" {
            plan.gains_ms = moves.iter().map(|step| step.gain).collect();
        }
        if is_safe && !self.goal.allow_trade_offs && !self.no_trade_offs {
            plan.trade_offs = TradeOffPolicy::StopIfFound;
        }
        plan
    }

    /// Returns a plan without moves.
    fn empty_plan(&self, namespace: String) -> anyhow::Result<MovePlan> {
        let matrix = self.delays.as_deref().map(|file| self.split.load(file));
        Ok(MovePlan {
            namespace,
            moves: Vec::new(),
            gains_ms: Vec::new(),
            gain_range: None,
            is_withheld: false,
            matrix: matrix.transpose()?,
            ignored: self.goal.ignored(),
            trade_offs: if self.no_trade_offs {
                TradeOffPolicy::Forbid
            } else {
                TradeOffPolicy::Allow
            },
        })
    }

    fn saved_plan(&self, file: &Path, out: &mut dyn Write) -> anyhow::Result<MovePlan> {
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

        let mut plan = self.empty_plan(saved.namespace)?;
        plan.gain_range = saved.gain_range;
        if plan.ignored == IgnoredCallers::default() {
            plan.ignored = saved.ignored;
        }
        Ok(self.recommended(plan, &saved.moves, &saved.unit, saved.safe))
    }

    fn plan(&self, kubectl: &Kubectl, out: &mut dyn Write) -> anyhow::Result<MovePlan> {
        if let Some(file) = &self.recommendation {
            return self.saved_plan(file, out);
        }

        let mut plan = self.empty_plan(self.namespace.namespace(kubectl)?)?;
        if self.delays.is_none() {
            self.split.check_selection_used()?;
        }
        if let (Some(workload), Some(from), Some(to)) = (&self.workload, &self.from, &self.to) {
            plan.moves.push(self.spec(workload, from, to));
            for words in self.more.chunks(3) {
                let [workload, from, to] = words else {
                    anyhow::bail!(
                        "the move `{}` is incomplete; write WORKLOAD FROM TO",
                        words.join(" ")
                    );
                };
                plan.moves.push(self.spec(workload, from, to));
            }
            return Ok(plan);
        }
        let options = Options {
            goal: &self.goal,
            traffic: self.traffic.as_deref(),
            delays: plan.matrix.clone(),
            delays_file: self.delays.as_deref().zip(Some(&self.split)),
            policy: &self.policy,
            placer: place::placer(&self.policy, &self.set, self.seed)?,
            max_moves: self.max_moves,
            within: self.within,
            is_rollout: false,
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

        plan.gain_range = Some(found.gain.range());
        let is_safe = found.safety().is_safe();
        Ok(self.recommended(plan, &found.moves, found.unit.symbol(), is_safe))
    }

    fn carry_out(
        &self,
        kubectl: &Kubectl,
        plan: &MovePlan,
        checks: &[PreflightResult],
        has_new_delays: &dyn Fn() -> bool,
        out: &mut dyn Write,
    ) -> anyhow::Result<BatchReport> {
        if plan.moves.is_empty() {
            return Ok(BatchReport::default());
        }
        for (spec, check) in plan.moves.iter().zip(checks) {
            print_impact(&format!("{spec}: "), check, out)?;
            if let Some(data) = &check.discards {
                writeln!(out, "{spec} discards {data}; a rollback cannot restore it")?;
            }
        }
        print_drain_advice(checks, out)?;
        out.flush()?;
        let prometheus = self.namespace.prometheus()?;
        let probes = self.probes.start(kubectl, &plan.namespace)?;
        let sensors = BatchSensors {
            probes: probes.iter().map(ExternalProbe::series).collect(),
            traffic: &|snapshot, window, sent| {
                let sent = (!probes.is_empty()).then_some(sent);
                let mut traffic = observe(kubectl, prometheus.as_ref(), snapshot, window, sent)?;
                traffic.ignore_callers(snapshot, &plan.ignored);
                Ok(traffic)
            },
            metrics: &|window| {
                self.probes
                    .queries()
                    .read(kubectl, prometheus.as_ref(), &plan.namespace, window)
            },
            delays: self
                .probes
                .wants_verdict()
                .then(|| plan.delays(kubectl, true))
                .transpose()?
                .flatten(),
            pinned: &self.goal.pin,
            trade_offs: plan.trade_offs,
            window: if prometheus.is_some() {
                PROMETHEUS_WINDOW
            } else {
                WINDOW
            },
        };
        let mut batch = MoveBatch {
            api: kubectl,
            namespace: &plan.namespace,
            clock: &SystemClock::default(),
            has_new_delays,
            depends_on_delays: self.no_trade_offs || self.workload.is_none(),
            // A closed output must not abandon a move or a rollback.
            progress: &mut |line| {
                let _ = writeln!(out, "{line}");
                let _ = out.flush();
            },
        };
        Ok(batch.run(&plan.moves, self.probes.wants_verdict().then_some(&sensors)))
    }
}

impl MovePlan {
    /// Returns the delays in force, if they are known. Waits for their measurement if the moves
    /// must be safe, or if they `are_judged`.
    pub(super) fn delays(
        &self,
        kubectl: &Kubectl,
        are_judged: bool,
    ) -> anyhow::Result<Option<DelayMatrix>> {
        if self.matrix.is_some() {
            return Ok(self.matrix.clone());
        }

        let must_be_safe = self.trade_offs != TradeOffPolicy::Allow;
        let measured = if must_be_safe || are_judged {
            delays_in_force(kubectl, &self.namespace)
        } else {
            dated_delays(kubectl, &self.namespace).map_err(anyhow::Error::from)
        };
        let matrix = measured.and_then(|measured| {
            let Some(delays) = measured else {
                return Ok(None);
            };
            delays.check_coverage()?;
            delays.check()?;
            Ok(Some(delays.matrix))
        });

        matrix.or_else(|error| {
            if must_be_safe && error.is::<NotMeasured>() {
                return Err(error);
            }
            print_warning(&format!(
                "cannot tell whether an edge gets longer: {error:#}"
            ));
            Ok(None)
        })
    }

    /// Returns the predicted gain of the moves that were carried out.
    pub(super) fn predicted_ms(&self, report: &BatchReport) -> Option<f64> {
        let gains = self.gains_ms.iter().take(done(report).count());
        gains.copied().reduce(|sum, gain| sum + gain)
    }
}

pub(super) fn done(report: &BatchReport) -> impl DoubleEndedIterator<Item = &MoveRecord> {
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
    let has_new_delays = watch_for_change(&kubectl);
    let (checks, trade_off) = args.check(&kubectl, &plan)?;
    let report = if let Some(why) = trade_off {
        let mut report = BatchReport::default();
        report.refuse(&plan.moves, why);
        report
    } else if checks.iter().any(|check| args.is_stopped_by(check)) {
        args.print_checks(&plan, &checks, &mut text)?
    } else {
        args.carry_out(&kubectl, &plan, &checks, &has_new_delays, &mut text)?
    };
    args.print_report(&plan, &report, &mut text)?;
    text.flush()?;
    drop(text);
    let mut document = json!({
        "namespace": plan.namespace,
        "moves": report.moves,
        "predictedGainMs": plan.predicted_ms(&report),
        "probe": report.evaluation,
    });
    for (index, check) in checks.iter().enumerate().take(report.moves.len()) {
        document["moves"][index]["discards"] = json!(check.discards);
        document["moves"][index]["impact"] = json!(check.impact);
    }
    args.json
        .write(|| output_formatting::to_json(formats::MOVES, document))?;
    let is_complete = if args.dry_run {
        checks.iter().all(|check| check.refusal.is_none()) && report.trade_off.is_none()
    } else {
        done(&report).count() == plan.moves.len()
    };
    if let Some(error) = report.error {
        return Err(error.into());
    }
    match report.evaluation.map(|judgement| judgement.outcome) {
        Some(BatchOutcome::RollbackBlocked) => {
            anyhow::bail!("the moves made the service worse, and their rollback is blocked")
        }
        Some(
            BatchOutcome::Inconclusive | BatchOutcome::RolledBack | BatchOutcome::NotRecovered,
        ) => Ok(yes_or_no(false)),
        Some(BatchOutcome::Kept) | None => Ok(yes_or_no(is_complete && !plan.is_withheld)),
    }
}
