//! `longhaul plan`: prints starter plans, and validates and summarises plans.

use std::fmt::Write as _;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};

use super::paper_example::PaperExample;
use super::shell_completion;

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::{OneLine, shown_path};
use longhaul_core::storage;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::plan::{PlanError, PlanOverride, TestbedOptions};
use longhaul_experiment::plural::counted;
use longhaul_experiment::run::{InputDigests, PlanFileCopies, RunDirectory};
use longhaul_experiment::traces_file::read_plan_input;
use longhaul_experiment::trials::Plan;
use longhaul_experiment_kinds::KINDS;
use longhaul_network::intended::IntendedNetwork;

/// Create and check experiment plans.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul plan new balancing --output mine.yaml
  longhaul plan check plan.yaml")]
pub(super) struct PlanArgs {
    #[command(subcommand)]
    command: PlanCommand,
}

#[derive(Debug, Subcommand)]
enum PlanCommand {
    Check(CheckArgs),
    New(NewArgs),
}

/// Print a ready-to-run starter plan with comments.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul plan new balancing --output mine.yaml
  longhaul plan new rescheduling | less")]
struct NewArgs {
    /// Kind of experiment
    #[arg(value_parser = PossibleValuesParser::new(KINDS.iter().map(|kind| kind.name())))]
    kind: String,
    /// File to write instead of standard output
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// Validate a plan and show what it would run.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul plan check plan.yaml
  longhaul plan check plan.yaml --set balancing.duration=40s --repetitions 2

All errors in a plan are reported at once, each with its position.
Exit code: 0 all plans are valid, 2 a plan is invalid.")]
struct CheckArgs {
    /// Plan files (YAML)
    #[arg(required = true, add = shell_completion::plans())]
    plans: Vec<PathBuf>,
    #[command(flatten)]
    settings: PlanOverrideArgs,
}

/// Other values than those of the plan.
#[derive(Debug, Clone, Default, Args)]
pub(super) struct PlanOverrideArgs {
    /// Override a field of the plan, as in balancing.duration=40s; may be given several times
    #[arg(long, value_name = "FIELD=VALUE")]
    set: Vec<PlanOverride>,
    /// Number of repetitions of each strategy on each topology
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    repetitions: Option<u32>,
    /// Random seed, overriding the plan's
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
}

impl PlanOverrideArgs {
    /// Returns a copy with the repetitions overridden by `count`, if given.
    pub(super) fn with_repetitions(&self, count: Option<u32>) -> Self {
        let mut settings = self.clone();
        if count.is_some() {
            settings
                .set
                .retain(|plan_override| plan_override.path() != "repetitions");
            settings.repetitions = count;
        }
        settings
    }

    pub(super) fn sets_repetitions(&self) -> bool {
        self.all()
            .iter()
            .any(|plan_override| plan_override.path() == "repetitions")
    }

    fn all(&self) -> Vec<PlanOverride> {
        let repetitions = self
            .repetitions
            .map(|count| PlanOverride::new("repetitions", count));
        let seed = self.seed.map(|seed| PlanOverride::new("seed", seed));
        self.set
            .iter()
            .cloned()
            .chain(repetitions)
            .chain(seed)
            .collect()
    }
}

pub(super) fn run(args: &PlanArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match &args.command {
        PlanCommand::Check(args) => check(args, out)?,
        PlanCommand::New(args) => write_template(args, out)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn check(args: &CheckArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    for path in &args.plans {
        let plan = load(path, &args.settings)?;
        output::eprint(as_warnings(plan.warnings()));
        InputDigests::check_files(&plan).with_context(|| shown_path(path))?;
        let trials: Vec<Trial> = plan.trials().collect();
        output::print(out, overview(&plan, &trials))?;
    }
    Ok(())
}

fn write_template(args: &NewArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let kind = KINDS.iter().find(|kind| kind.name() == args.kind);
    let template = kind.context("unknown kind of experiment")?.template();
    let Some(file) = &args.output else {
        return Ok(out.write_all(template.as_bytes())?);
    };
    storage::write(file, template)?;
    if storage::is_output(file) {
        return Ok(());
    }
    let file = shown_path(file);
    Ok(output::print(
        out,
        [Message::result(format!(
            "wrote {file}; run it with: longhaul run {file}"
        ))],
    )?)
}

/// Loads and validates a plan. `plan check` and `run` share this, so they accept the same plans.
pub(super) fn load(path: &Path, settings: &PlanOverrideArgs) -> anyhow::Result<Plan> {
    // A run directory holds copies of the files that its plan names, and the overridden values.
    let folder = path.parent().unwrap_or(Path::new(""));
    let kept = PlanFileCopies::beside(folder)?;
    let read = |file: &Path| match &kept {
        // The files copied from a program's folder may include another `plan.yaml`.
        Some(kept) if file != path => read_plan_input(&kept.find(folder, file)),
        _ => read_plan_input(file),
    };
    let mut overrides = settings.all();
    if kept.is_some() && path.ends_with("plan.yaml") {
        let recorded: Vec<PlanOverride> = RunDirectory::recorded_settings(folder)?
            .into_iter()
            .filter(|old| overrides.iter().all(|new| new.path() != old.path()))
            .collect();
        overrides.splice(..0, recorded);
    }
    let mut plan = print_errors(Plan::load_with(path, &overrides, read))?;
    if kept.is_some() {
        plan.folder = PlanFileCopies::folder(folder);
    }
    if path.ends_with("plan.yaml") && folder.join("plan.json").is_file() {
        output::eprint(as_warnings(plan.refusals()));
        return Ok(plan);
    }
    accept_as_new(plan).with_context(|| shown_path(path))
}

fn accept_as_new(plan: Plan) -> anyhow::Result<Plan> {
    match plan.refusals().first() {
        Some(reason) => anyhow::bail!("{}", OneLine(reason)),
        None => Ok(plan),
    }
}

/// Loads a built-in plan without writing its files.
pub(super) fn load_example(
    example: PaperExample,
    settings: &PlanOverrideArgs,
) -> anyhow::Result<Plan> {
    let path = example.plan_path();
    let loaded = Plan::load_with(&path, &settings.all(), |file| match example.text(file) {
        Some(text) => Ok(text.as_bytes().to_vec()),
        None => read_plan_input(file),
    });
    accept_as_new(print_errors(loaded)?)
}

/// Prints all errors but the last, which is returned for the caller to print.
fn print_errors(loaded: Result<Plan, PlanError>) -> anyhow::Result<Plan> {
    let error = match loaded {
        Ok(plan) => return Ok(plan),
        Err(error) => error,
    };
    let mut errors = error.each();
    let last = errors.pop().context("cannot read the plan")?;
    for error in errors {
        let message = longhaul_core::remedy::with_remedy(&error.to_string());
        output::eprint([Message::error(message)]);
    }
    Err(last.into())
}

pub(super) fn overview(plan: &Plan, trials: &[Trial]) -> Vec<Message> {
    // Remove the line breaks that a long `question` has in the plan file.
    let question = plan
        .question
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let separator = if question.is_empty() { "" } else { ": " };
    let mut text = format!(
        "{}{separator}{}\n\n",
        OneLine(&plan.name),
        OneLine(question)
    );
    let Some(point) = plan.points.first() else {
        return text.lines().map(Message::result).collect();
    };
    let mut line = |name: &str, value: &str| {
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "  {:<32} {}", OneLine(name), OneLine(value));
    };
    let topologies: Vec<String> = point
        .topologies
        .iter()
        .map(|topology| format!("{} ({} nodes)", topology.name, topology.matrix.len()))
        .collect();
    line("topologies", &topologies.join(", "));
    for topology in &point.topologies {
        if let Some(impairments) = topology
            .impaired
            .as_ref()
            .and_then(IntendedNetwork::beyond_delay)
        {
            line(&format!("impairments of {}", topology.name), &impairments);
        }
        if let Some(tcp) = topology.tcp() {
            line(&format!("tcp of {}", topology.name), &tcp.to_string());
        }
    }
    for (path, value) in plan.options.iter().take(1).flat_map(TestbedOptions::fields) {
        line(&path, &value);
    }
    for strategy in &point.strategies {
        let mut parts = Vec::new();
        if let Some(program) = &strategy.program {
            parts.push(program.join(" "));
        } else if strategy.free.is_empty() {
            parts.push(strategy.policy.name.to_owned());
        }
        parts.extend(
            strategy
                .parameters
                .iter()
                .map(|(name, value)| format!("{name} {value}")),
        );
        parts.extend(
            strategy
                .free
                .iter()
                .map(|(name, value)| format!("{name} {value}")),
        );
        line(&format!("strategy {}", strategy.name), &parts.join(", "));
    }
    for (path, value) in &plan.settings {
        line("override", &format!("{path}={value}"));
    }
    for (name, value) in point.scenario.describe() {
        line(&name, &value);
    }
    for varied in plan.points.iter().skip(1) {
        let values: Vec<String> = varied
            .varied
            .iter()
            .map(|(name, value)| format!("{name} {value}"))
            .collect();
        line("sweep point", &values.join(", "));
    }
    for claim in &plan.claims {
        let id = claim.id.iter().map(|id| format!("{id} "));
        line(
            if claim.invariant {
                "invariant"
            } else {
                "claim"
            },
            &format!("{}{}", id.collect::<String>(), claim.says),
        );
    }
    let _ = writeln!(
        text,
        "\n  {}: {}, seed {}",
        counted(plan.count_distinct(trials), "trial"),
        counted(plan.repetitions as usize, "repetition"),
        plan.seed
    );

    let lines = text.lines().map(Message::result);
    lines
        .chain(as_notes(plan.notes()))
        .chain(as_warnings(plan.undecidable_claims()))
        .collect()
}

pub(super) fn as_notes(remarks: Vec<String>) -> impl Iterator<Item = Message> {
    remarks
        .into_iter()
        .map(|remark| Message::note(OneLine(remark)))
}

pub(super) fn as_warnings(warnings: Vec<String>) -> impl Iterator<Item = Message> {
    warnings.into_iter().map(OneLine).map(Message::warning)
}
