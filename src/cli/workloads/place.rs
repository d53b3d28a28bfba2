//! `longhaul place --kube`: recommends moves for the Deployments of a namespace.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use longhaul_rescheduler::cluster::Snapshot;
use longhaul_rescheduler::locations::Locations;
use longhaul_rescheduler::recommend::{
    By, RecommendError, Recommendation, Request, Restrictions, Unit, recommend,
};
use longhaul_rescheduler::time::Period;
use longhaul_rescheduler::traffic::Traffic;
use serde_json::{Value, json};

use super::{NamespaceArgs, picture};
use crate::cli::json::JsonText;
use crate::cli::matrix::print_note;
use crate::cli::terminal::hanging;
use crate::cli::{outputs, print};
use longhaul_core::formats;
use longhaul_core::storage;
use longhaul_core::units::Span;
use longhaul_core::wording::shown_path;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::workloads::measured_delays;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::Placer;

/// Default time limit of the placement policy. `--within` overrides it.
const SEARCH_TIME: Duration = Duration::from_secs(1);

/// Maximum number of unmoved workloads for which the reasons are shown without `--explain`.
const SHOWN_STAYS: usize = 30;

/// The goal of a recommendation.
#[derive(Debug, Clone, Args)]
pub(in crate::cli) struct GoalArgs {
    /// Cost to minimise: calls (times round trip), bytes (times delay), or zones (bytes across)
    #[arg(long, value_name = "COST", default_value = "calls")]
    by: By,
    /// Workloads that must stay, such as the one that users reach; separated by commas
    #[arg(long, value_name = "WORKLOADS", value_delimiter = ',')]
    pin: Vec<String>,
}

pub(in crate::cli) struct Options<'a> {
    pub(in crate::cli) goal: &'a GoalArgs,
    pub(in crate::cli) traffic: Option<&'a Path>,
    pub(in crate::cli) delays: Option<DelayMatrix>,
    pub(in crate::cli) placer: Box<dyn Placer>,
    pub(in crate::cli) max_moves: Option<usize>,
    pub(in crate::cli) within: Option<Span>,
}

pub(in crate::cli) struct Outputs<'a> {
    pub(in crate::cli) explain: bool,
    pub(in crate::cli) save: Option<&'a Path>,
    pub(in crate::cli) plot: Option<&'a Path>,
    pub(in crate::cli) json: &'a JsonText,
}

/// A placement recommendation, with the data that it is based on.
pub(super) struct Advice {
    pub(super) snapshot: Snapshot,
    pub(super) traffic: Traffic,
    delays: Option<DelayMatrix>,
    pub(super) recommendation: Recommendation,
}

pub(in crate::cli) fn run(
    args: &NamespaceArgs,
    options: Options<'_>,
    outputs: &Outputs<'_>,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    if let Some(folder) = outputs.save {
        anyhow::ensure!(
            !folder.exists() || storage::folder::is_empty(folder).unwrap_or(false),
            "--save: {} already exists; name a new folder",
            shown_path(folder)
        );
    }
    let advice = Advice::new(args, &args.kubectl()?, options)?;
    let found = &advice.recommendation;
    if !print::json_instead(outputs.json, out, formats::RECOMMENDATION, || {
        advice.document()
    })? {
        advice.print(out)?;
        advice.print_stays(outputs.explain, out)?;
        if !found.moves.is_empty() {
            writeln!(out, "\nTo carry out the moves:")?;
        }
        let flags = args.as_flags(&advice.snapshot.namespace);
        for step in &found.moves {
            writeln!(
                out,
                "  longhaul move {flags} {} {} {}",
                step.workload, step.from, step.to
            )?;
        }
    }
    if let Some(folder) = outputs.save {
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot create {}", shown_path(folder)))?;
        for (name, text) in found.files() {
            storage::write(&folder.join(name), text)?;
        }
    }
    if let Some(file) = outputs.plot {
        let mut locations = Locations::new(&advice.snapshot, advice.delays.clone());
        found.moves.iter().for_each(|step| locations.apply(step));
        let title = format!(
            "Traffic in {} after the recommended moves",
            advice.snapshot.namespace
        );
        let svg = picture::svg(&title, &advice.costs(), &advice.traffic, &locations);
        outputs::write_picture(file, &svg, 2.0)?;
    }
    Ok(ExitCode::SUCCESS)
}

impl Advice {
    pub(super) fn new(
        args: &NamespaceArgs,
        kubectl: &Kubectl,
        mut options: Options<'_>,
    ) -> anyhow::Result<Self> {
        let GoalArgs { by, pin } = options.goal;
        let (snapshot, traffic) = args.observe(kubectl, options.traffic)?;
        traffic.notes.iter().for_each(|note| print_note(note));
        let workloads = snapshot.workloads();
        if let Some(name) = pin.iter().find(|name| !workloads.contains_key(*name)) {
            return Err(RecommendError::NoWorkload(name.clone())).context("--pin");
        }
        anyhow::ensure!(
            *by != By::Zones || options.delays.is_none(),
            "--by zones uses no delays; leave --delays out"
        );
        let delays = match options.delays {
            None if *by != By::Zones => measured_delays(kubectl)?,
            given => given,
        };
        let restrictions = Restrictions {
            pinned: pin
                .iter()
                .map(|name| (name.clone(), "it is pinned".to_owned()))
                .collect(),
            max_moves: options.max_moves,
            ..Restrictions::default()
        };
        let request = Request {
            snapshot: &snapshot,
            traffic: &traffic,
            delays: delays.as_ref(),
            by: *by,
            entries: &[],
            restrictions: &restrictions,
        };
        let deadline = Instant::now() + options.within.map_or(SEARCH_TIME, Span::as_duration);
        let recommendation = recommend(request, &mut *options.placer, &|| {
            Instant::now() >= deadline
        })?;
        recommendation
            .notes
            .iter()
            .for_each(|note| print_note(note));
        Ok(Self {
            snapshot,
            traffic,
            delays,
            recommendation,
        })
    }

    fn costs(&self) -> String {
        let Recommendation {
            unit,
            before,
            after,
            moves,
            ..
        } = &self.recommendation;
        if moves.is_empty() {
            return format!("{unit}: {}", unit.amount(*before));
        }
        let saving = unit.amount(before - after);
        // Parallel calls overlap, so response times may improve by less than the predicted gain.
        let bound = if matches!(unit, Unit::PerRequest(_)) {
            "at most "
        } else {
            ""
        };
        format!(
            "{unit}: {} → {}, {bound}{saving} less",
            unit.amount(*before),
            unit.amount(*after)
        )
    }

    /// Prints the source of the traffic data, the placement costs and the recommended moves.
    pub(super) fn print(&self, out: &mut dyn Write) -> std::io::Result<()> {
        let found = &self.recommendation;
        writeln!(
            out,
            "traffic of {} over {}, from {}; {:.1} % unassigned",
            self.snapshot.namespace,
            Period(self.traffic.window),
            self.traffic.source,
            100.0 * found.unassigned
        )?;
        writeln!(out, "{}\n", self.costs())?;
        if found.moves.is_empty() {
            return writeln!(out, "Nothing moves.");
        }
        let mut table = print::table(["WORKLOAD", "FROM", "TO", "GAIN"]);
        for step in &found.moves {
            table.add_row([
                &step.workload,
                &step.from,
                &step.to,
                &found.unit.amount(step.gain),
            ]);
        }
        writeln!(out, "{}", table.trim_fmt())?;
        if found.moves.len() > 1 {
            writeln!(out, "Each gain assumes the moves above it.")?;
        }
        Ok(())
    }

    fn print_stays(&self, explain: bool, out: &mut dyn Write) -> std::io::Result<()> {
        let stays = &self.recommendation.stays;
        if stays.len() > SHOWN_STAYS && !explain {
            return writeln!(out, "\n{} workloads stay; --explain says why.", stays.len());
        }
        if !stays.is_empty() {
            writeln!(out, "\nWhy the others stay:")?;
        }
        let width = stays
            .iter()
            .map(|stay| stay.workload.len())
            .max()
            .unwrap_or_default();
        for stay in stays {
            let name = format!("  {:width$}  ", stay.workload);
            writeln!(
                out,
                "{}",
                hanging(&name, &stay.why, name.len().min(40), 100)
            )?;
        }
        Ok(())
    }

    fn document(&self) -> Value {
        let found = &self.recommendation;
        json!({
            "namespace": self.snapshot.namespace,
            "source": self.traffic.source,
            "seconds": self.traffic.window.as_secs(),
            "unassigned": found.unassigned,
            "cost": found.unit.to_string(),
            "unit": found.unit.symbol(),
            "before": found.before,
            "after": found.after,
            "moves": found.moves,
            "stays": found.stays,
            "notes": self.traffic.notes.iter().chain(&found.notes).collect::<Vec<_>>(),
        })
    }
}
