//! `longhaul place --kube`: recommends moves for the Deployments of a namespace.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use clap::Args;
use longhaul_core::shell_quoting::quoted;
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::recommend::{
    AffinityPatch, CostObjective, DEFAULT_LEAST_GAIN, MoveRestrictions, RecommendError,
    Recommendation, RecommendationRequest, SmallGain, is_safe_by_default, possible, recommend,
};
use longhaul_rescheduler::traffic::{CallerPattern, IgnoredCallers, TrafficGraph};
use longhaul_rescheduler::workload_locations::WorkloadLocations;

use super::delays_in_force::delays_in_force;
use super::recommendation_output::print_warning;
use super::{TrafficSourceArgs, traffic_plot};
use crate::cli::json_option::JsonOutputArgs;
use crate::cli::matrix::{SplitRtt, print_note};
use crate::cli::{output_formatting, overwrite_protection};
use longhaul_core::formats;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_core::units::Span;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::Placer;

/// Default time limit of the placement policy. `--time-limit` overrides it.
const SEARCH_TIME: Duration = Duration::from_secs(1);

/// The file of `--save` that `move --recommendation` reads.
const SAVED: &str = "recommendation.json";

/// The goal of a recommendation.
#[derive(Debug, Clone, Args)]
pub(in crate::cli) struct ObjectiveArgs {
    /// Cost to minimise: `calls` (calls × round-trip time), `bytes` (bytes × delay) or `zones`
    /// (bytes between zones)
    #[arg(long, value_name = "COST", default_value = "calls")]
    by: CostObjective,
    /// Comma-separated workloads that must not move, such as the front end
    #[arg(long, value_name = "WORKLOADS", value_delimiter = ',')]
    pub(super) pin: Vec<String>,
    /// Also choose moves that lengthen an edge, which can make some requests slower
    #[arg(long)]
    pub(super) allow_trade_offs: bool,
    /// Leave out the calls of these workloads or namespaces, such as cron,backup/
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    ignore_callers: Vec<CallerPattern>,
    /// Count the calls of metrics collectors, such as Prometheus, which are left out by default
    #[arg(long)]
    count_collectors: bool,
}

impl ObjectiveArgs {
    pub(super) fn ignored(&self) -> IgnoredCallers {
        IgnoredCallers {
            ignore_callers: self.ignore_callers.clone(),
            count_collectors: self.count_collectors,
        }
    }
}

pub(in crate::cli) struct Options<'a> {
    pub(in crate::cli) goal: &'a ObjectiveArgs,
    pub(in crate::cli) traffic: Option<&'a Path>,
    pub(in crate::cli) delays: Option<DelayMatrix>,
    /// The file from which `delays` were read, and the options for reading it.
    pub(in crate::cli) delays_file: Option<(&'a Path, &'a SplitRtt)>,
    pub(in crate::cli) policy: &'a str,
    pub(in crate::cli) placer: Box<dyn Placer>,
    pub(in crate::cli) max_moves: Option<usize>,
    pub(in crate::cli) within: Option<Span>,
    /// True if the pods will move by their Deployments' own rollouts.
    pub(in crate::cli) is_rollout: bool,
}

impl Options<'_> {
    /// Returns the options with which `move` checks the moves on the same data, each after a space.
    fn as_flags(&self) -> String {
        let goal = self.goal;
        let callers: Vec<String> = goal
            .ignore_callers
            .iter()
            .map(ToString::to_string)
            .collect();
        let [traffic, matrix] = [self.traffic, self.delays_file.map(|(file, _)| file)]
            .map(|file| file.map_or_else(String::new, |file| file.display().to_string()));
        let values = [
            ("traffic", traffic),
            ("matrix", matrix),
            ("pin", goal.pin.join(",")),
            ("ignore-callers", callers.join(",")),
        ];

        let mut flags = vec![String::new()];
        for (name, value) in values.iter().filter(|(_, value)| !value.is_empty()) {
            flags.push(format!("--{name} {}", quoted(value)));
        }
        if let Some((_, reading)) = self.delays_file {
            flags.extend(reading.as_flags().strip_prefix(' ').map(str::to_owned));
        }
        if goal.count_collectors {
            flags.push("--count-collectors".to_owned());
        }
        flags.join(" ")
    }
}

pub(in crate::cli) struct Outputs<'a> {
    pub(in crate::cli) explain: bool,
    pub(in crate::cli) save: Option<&'a Path>,
    pub(in crate::cli) patch: Option<&'a Path>,
    pub(in crate::cli) plot: Option<&'a Path>,
    pub(in crate::cli) json: &'a JsonOutputArgs,
}

/// A placement recommendation, with the data that it is based on.
pub(super) struct PlacementAdvice {
    pub(super) snapshot: ClusterSnapshot,
    pub(super) traffic: TrafficGraph,
    pub(super) ignored: IgnoredCallers,
    delays: Option<DelayMatrix>,
    /// The time of the `delays`, unless they are from a file.
    pub(super) measured_at: Option<SystemTime>,
    pub(super) recommendation: Recommendation,
    pub(super) small_gain: Option<SmallGain>,
    /// A better plan that needs blocked moves.
    pub(super) possible: Option<Recommendation>,
    /// The options of `kubectl` that choose the same cluster and namespace.
    pub(super) kubectl_flags: String,
    pub(super) patch: Option<AffinityPatch>,
}

pub(in crate::cli) fn run(
    args: &TrafficSourceArgs,
    options: Options<'_>,
    outputs: &Outputs<'_>,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    if let Some(folder) = outputs.save.or(outputs.patch) {
        anyhow::ensure!(
            !folder.exists() || storage::output_directory::is_empty(folder).unwrap_or(false),
            "{} already exists; name a new folder",
            shown_path(folder)
        );
    }
    let flags = args.as_source_flags()? + &options.as_flags();
    let advice = PlacementAdvice::new(args, &args.kubectl()?, options)?;
    let found = &advice.recommendation;
    if let Some((folder, patch)) = outputs.patch.zip(advice.patch.as_ref()) {
        anyhow::ensure!(
            !found.is_unreliable() && !advice.traffic.is_incomplete,
            "no patch was written, because too much traffic was missed or is unassigned; use \
             --over to choose a period without rollouts or moves"
        );
        anyhow::ensure!(
            !patch.nodes.is_empty(),
            "no Deployment can be patched; {}",
            patch
                .warnings
                .first()
                .map_or("those with traffic run on every node", String::as_str)
        );
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot create {}", shown_path(folder)))?;
        for (name, text) in &patch.files {
            storage::write(&folder.join(name), text)?;
        }
    }
    if !output_formatting::json_instead(outputs.json, out, formats::RECOMMENDATION, || {
        advice.document()
    })? {
        advice.print(out)?;
        advice.print_stays(outputs.explain, out)?;
        match outputs.patch.zip(advice.patch.as_ref()) {
            Some((folder, patch)) => print_patch(patch, folder, out)?,
            None => print_commands(&advice, args, &flags, outputs.save, out)?,
        }
    }
    if let Some(folder) = outputs.save {
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot create {}", shown_path(folder)))?;
        for (name, text) in found.files() {
            storage::write(&folder.join(name), text)?;
        }
        storage::write(
            &folder.join(SAVED),
            output_formatting::to_json(formats::RECOMMENDATION, advice.document()),
        )?;
    }
    if let Some(file) = outputs.plot {
        let mut locations =
            WorkloadLocations::new(&advice.snapshot, &advice.traffic, advice.delays.clone());
        found.moves.iter().for_each(|step| locations.apply(step));
        let title = format!(
            "Traffic in {} after the recommended moves",
            advice.snapshot.namespace
        );
        let svg = traffic_plot::svg(&title, &advice.costs(), &advice.traffic, &locations);
        overwrite_protection::write_picture(file, &svg, 2.0)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn print_patch(patch: &AffinityPatch, folder: &Path, out: &mut dyn Write) -> std::io::Result<()> {
    let folder = shown_path(folder);
    writeln!(
        out,
        "\nWrote {folder}, which restarts these Deployments with a preference for their nodes:"
    )?;
    for (name, nodes) in &patch.nodes {
        writeln!(out, "  {name}: {}", nodes.join(", "))?;
    }
    for warning in &patch.warnings {
        print_warning(warning, out)?;
    }
    writeln!(
        out,
        "\nList the folder under `components` in your kustomization.yaml, and review it with\n\
         `kubectl diff -k`. Nothing measures the result or rolls it back."
    )
}

fn print_commands(
    advice: &PlacementAdvice,
    args: &TrafficSourceArgs,
    data_flags: &str,
    saved: Option<&Path>,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let found = &advice.recommendation;
    if found.moves.is_empty() {
        return Ok(());
    }
    let mut flags = "--judge".to_owned();
    if found.safety().is_safe() {
        flags.push_str(" --no-trade-offs");
    }
    flags.push_str(data_flags);
    let command = format!(
        "longhaul move {}",
        args.as_flags(&advice.snapshot.namespace)
    );
    // Only a saved recommendation says which of a node's replicas moves.
    let workloads = advice.snapshot.workloads();
    let is_ambiguous = found.moves.iter().any(|step| {
        let replicas = workloads.get(&step.workload).into_iter().flatten();
        replicas
            .filter(|index| advice.snapshot.pods[**index].node() == Some(step.from.as_str()))
            .count()
            > 1
    });
    writeln!(out, "\nTo carry out the moves:")?;
    if let Some(folder) = saved {
        let file = quoted(&folder.join(SAVED).to_string_lossy());
        writeln!(out, "  {command} --recommendation {file} {flags}")?;
    } else if is_ambiguous {
        writeln!(
            out,
            "  The choice of replica matters, so repeat this command with --save DIR, and then run:"
        )?;
        writeln!(out, "  {command} --recommendation DIR/{SAVED} {flags}")?;
    } else {
        write!(out, "  {command}")?;
        for step in &found.moves {
            write!(out, " {} {} {}", step.workload, step.from, step.to)?;
        }
        writeln!(out, " {flags}")?;
    }
    if !found.safety().is_safe() {
        writeln!(
            out,
            "Without --prometheus and --latency-query, a trade-off is at best Inconclusive."
        )?;
    }
    writeln!(
        out,
        "A move lasts until the next rollout; --patch DIR writes a placement that survives it."
    )?;
    Ok(())
}

/// Returns a function that tells whether `limit` has passed since this call.
fn timer(limit: Duration) -> impl Fn() -> bool {
    let start = Instant::now();
    move || start.elapsed() >= limit
}

impl PlacementAdvice {
    pub(super) fn new(
        args: &TrafficSourceArgs,
        kubectl: &Kubectl,
        mut options: Options<'_>,
    ) -> anyhow::Result<Self> {
        let ObjectiveArgs {
            by,
            pin,
            allow_trade_offs,
            ..
        } = options.goal;
        let follows_rule = is_safe_by_default(*by, options.policy);
        if *allow_trade_offs && !follows_rule {
            print_note("--allow-trade-offs has no effect: this cost or policy always allows them");
        }
        let ignored = options.goal.ignored();
        let (snapshot, mut traffic) = args.observe(kubectl, options.traffic, &ignored)?;
        let window_start = SystemTime::now().checked_sub(traffic.window);
        super::traffic::print_notes(&traffic);
        let workloads = snapshot.workloads();
        if let Some(name) = pin.iter().find(|name| !workloads.contains_key(*name)) {
            return Err(RecommendError::NoWorkload(name.clone())).context("--pin");
        }
        anyhow::ensure!(
            *by != CostObjective::Zones || options.delays.is_none(),
            "--by zones does not use delays; remove --matrix"
        );
        let measured = match options.delays {
            None if *by != CostObjective::Zones => delays_in_force(kubectl, &snapshot.namespace)?,
            _ => None,
        };
        if measured.as_ref().and_then(|measured| measured.changed_at) > window_start {
            // They would scale the prediction to delays that are no longer in force.
            traffic.forget_response_times();
        }
        let measured_at = measured.as_ref().map(|measured| measured.measured_at);
        let delays = options.delays.or(measured.map(|measured| measured.matrix));
        let restrictions = MoveRestrictions {
            pinned: pin
                .iter()
                .map(|name| (name.clone(), "the workload is pinned".to_owned()))
                .collect(),
            max_moves: options.max_moves,
            is_rollout: options.is_rollout,
            forbids_trade_offs: follows_rule && !allow_trade_offs,
            ..MoveRestrictions::default()
        };
        let request = RecommendationRequest {
            snapshot: &snapshot,
            traffic: &traffic,
            delays: delays.as_ref(),
            objective: *by,
            entries: &[],
            restrictions: &restrictions,
        };
        let limit = options.within.map_or(SEARCH_TIME, Span::as_duration);
        let mut recommendation = recommend(request, &mut *options.placer, &timer(limit))?;
        let possible = possible(
            request,
            &recommendation,
            &restrictions,
            &mut *options.placer,
            &timer(limit),
        )?
        .filter(|found| found.is_worthwhile(*by, DEFAULT_LEAST_GAIN));
        let small_gain = recommendation.withdraw_small_gain(*by, &snapshot);
        recommendation
            .notes
            .iter()
            .for_each(|note| print_note(note));
        Ok(Self {
            kubectl_flags: args.as_kubectl_flags(&snapshot.namespace),
            patch: options
                .is_rollout
                .then(|| AffinityPatch::new(&snapshot, &traffic, &recommendation)),
            small_gain,
            possible,
            snapshot,
            traffic,
            ignored,
            delays,
            measured_at,
            recommendation,
        })
    }
}
