//! `longhaul move` and `longhaul clear --moves`.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::{ArgGroup, Args};
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::moves::{MoveSpec, Phase, Steering, client};
use longhaul_rescheduler::time::Period;
use serde_json::{Value, json};

use super::place::Advice;
use super::{GoalArgs, NamespaceArgs, Options};
use crate::cli::exit::yes_or_no;
use crate::cli::json::JsonFile;
use crate::cli::matrix::SplitRtt;
use crate::cli::{complete, place, print};
use longhaul_core::formats;
use longhaul_core::program::{YEAR, time};
use longhaul_core::units::Span;
use longhaul_kubernetes::kubectl::Kubectl;

/// Move pods of Deployments to other nodes without losing requests
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("cluster").args(["kube", "context", "kubeconfig"]).multiple(true).required(true)))]
#[command(override_usage = "longhaul move --kube [OPTIONS] [WORKLOAD FROM TO]")]
#[command(after_help = "\
Examples:
  longhaul move --kube --namespace shop cart n2 n1
  longhaul move --kube --namespace shop --pin front

Without a workload it carries out the moves that `longhaul place --kube` recommends, and stops at
the first that fails. The Deployment is not edited, and the new pod serves before the old one goes.

The rescheduler does the work: longhaul manifests rescheduler --namespaces shop. A move continues
after Ctrl-C; `longhaul clear --kube --moves` undoes it.

Exit code: 0 all pods have moved, 1 a move was refused or undone, 2 input or system error.")]
pub(in crate::cli) struct MoveArgs {
    /// Deployment of which one pod moves
    #[arg(value_parser = parse_name, requires = "to", conflicts_with_all = [
        "prometheus", "over", "by", "pin", "traffic", "delays", "policy", "set", "max_moves", "within", "seed",
    ])]
    workload: Option<String>,
    /// Node that the pod runs on
    #[arg(value_parser = parse_name)]
    from: Option<String>,
    /// Node to move it to
    #[arg(value_parser = parse_name)]
    to: Option<String>,
    #[command(flatten)]
    namespace: NamespaceArgs,
    /// Node affinity of the new pod; a required one cannot lose to other scores, but the pod may
    /// preempt others
    #[arg(long, value_name = "HOW", default_value = "preferred", value_parser = ["preferred", "required"])]
    steering: String,
    /// Time without progress after which a move is undone [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::from_secs(10), Span::from_secs(86_400)))]
    timeout: Option<Span>,
    #[command(flatten)]
    goal: GoalArgs,
    /// Traffic to use instead of observing it, as `longhaul traffic --output` writes it
    #[arg(long, short, value_name = "FILE")]
    traffic: Option<PathBuf>,
    /// One-way delays to use instead of the measured ones
    #[arg(long, short, value_name = "MATRIX")]
    delays: Option<PathBuf>,
    #[command(flatten)]
    split: SplitRtt,
    /// Placement policy; `longhaul place --list` lists them
    #[arg(long, value_name = "NAME", default_value = "search", add = complete::placers())]
    policy: String,
    /// Set a parameter of the policy, as in --set effort=500
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Maximum number of pods to move
    #[arg(long, value_name = "COUNT")]
    max_moves: Option<usize>,
    /// Time limit of the policy [default: 1s]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::ZERO, YEAR))]
    within: Option<Span>,
    /// Random seed of the policy
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    json: JsonFile,
}

impl MoveArgs {
    fn spec(&self, workload: &str, from: &str, to: &str) -> MoveSpec {
        MoveSpec {
            pod: None,
            rollback: false,
            workload: workload.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            steering: match self.steering.as_str() {
                "required" => Steering::Required,
                _ => Steering::Preferred,
            },
            timeout: (self.timeout).map(|timeout| {
                Period(std::time::Duration::from_secs(
                    timeout.as_duration().as_secs(),
                ))
            }),
        }
    }

    /// Returns the moves to perform, or `None` if there is too little traffic data.
    fn moves(
        &self,
        kubectl: &Kubectl,
        out: &mut dyn Write,
    ) -> anyhow::Result<Option<Vec<MoveSpec>>> {
        if let (Some(workload), Some(from), Some(to)) = (&self.workload, &self.from, &self.to) {
            return Ok(Some(vec![self.spec(workload, from, to)]));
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
        let advice = Advice::new(&self.namespace, kubectl, options)?;
        advice.print(out)?;
        let found = &advice.recommendation;
        if !found.moves.is_empty() && (found.is_unreliable() || advice.traffic.is_incomplete) {
            writeln!(
                out,
                "\nNothing was moved, as too much traffic is unassigned or was missed. Use a window \
                 without rollouts or moves (--over), or name each move."
            )?;
            return Ok(None);
        }
        Ok(Some(
            found
                .moves
                .iter()
                .map(|step| self.spec(&step.workload, &step.from, &step.to))
                .collect(),
        ))
    }
}

pub(in crate::cli) fn run(args: &MoveArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.json.check()?;
    let kubectl = args.namespace.kubectl()?;
    let namespace = args.namespace.namespace(&kubectl)?;
    let mut text = args.json.text(out);
    let moves = args.moves(&kubectl, &mut text)?;
    let mut results = Vec::new();
    let mut done = Vec::new();
    let mut outcome = Ok(());
    for spec in moves.iter().flatten() {
        match carry_out(&kubectl, &namespace, spec, &mut text) {
            Ok((phase, result)) => {
                results.push(result);
                if phase != Phase::Done {
                    break;
                }
                done.push(spec);
            }
            Err(error) => {
                outcome = Err(error);
                break;
            }
        }
    }
    if !done.is_empty() {
        writeln!(text, "\nTo move back:")?;
    }
    let flags = args.namespace.as_flags(&namespace);
    for spec in done.iter().rev() {
        writeln!(
            text,
            "  longhaul move {flags} {} {} {}",
            spec.workload, spec.to, spec.from
        )?;
    }
    text.flush()?;
    drop(text);
    let document = json!({"namespace": namespace, "moves": results});
    args.json
        .write(|| print::to_json(formats::MOVES, document))?;
    outcome?;
    Ok(yes_or_no(
        moves
            .as_ref()
            .is_some_and(|moves| moves.len() == done.len()),
    ))
}

/// Requests a move and prints its progress. Returns its last phase, and its record for `--json`.
fn carry_out(
    kubectl: &Kubectl,
    namespace: &str,
    spec: &MoveSpec,
    out: &mut dyn Write,
) -> anyhow::Result<(Phase, Value)> {
    let start = Instant::now();
    let name = client::request(kubectl, namespace, spec)?;
    writeln!(out, "{spec} (podmove/{name})")?;
    out.flush()?;
    let status = client::follow(kubectl, namespace, &name, |status| {
        let seconds = start.elapsed().as_secs_f64();
        // Ignore write errors so as not to abandon the move; the next write reports a closed
        // output.
        let _ = writeln!(
            out,
            "{seconds:6.1} s  {:8}  {}",
            status.phase.name(),
            status.message
        );
        let _ = out.flush();
    })?;
    let record = json!({
        "name": name,
        "workload": spec.workload,
        "from": spec.from,
        "to": spec.to,
        "phase": status.phase,
        "message": status.message,
        "seconds": start.elapsed().as_secs_f64(),
    });
    Ok((status.phase, record))
}

/// Undoes the unfinished moves in a comma-separated list of namespaces, or in all namespaces.
pub(in crate::cli) fn clear_moves(
    kubectl: &Kubectl,
    namespaces: Option<&str>,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let scopes = match namespaces {
        Some(names) => names
            .split(',')
            .map(|name| parse_name(name).map(Some))
            .collect(),
        None => Ok(vec![None]),
    };
    let mut is_clear = true;
    for namespace in scopes.map_err(|error| anyhow::anyhow!("--namespace: {error}"))? {
        let cleared = client::clear(kubectl, namespace.as_deref(), false)?;
        for line in &cleared.undone {
            writeln!(out, "{line}")?;
        }
        for line in &cleared.remaining {
            writeln!(out, "not undone: {line}")?;
        }
        is_clear &= cleared.remaining.is_empty();
    }
    if is_clear {
        writeln!(out, "no move is unfinished")?;
    }
    Ok(yes_or_no(is_clear))
}
