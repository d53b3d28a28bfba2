//! Figures for domain management: cross-domain affinity over time, and the managers' logs.

use super::decision_order::DecisionPairRow;
use super::experiment_kind::DomainsReportParameters;
use super::metrics::{CrossDomainAffinityRow, LogRow, validity};
use super::placement_figure;
use crate::strategy_curves::StrategyCurves;
use longhaul_experiment::kind_traits::{
    FigureInput, KindReportSections, PointDescription, TrialRecord, TrialTables,
};
use longhaul_experiment::metric_validity::{MetricValidity, Occasions};
use longhaul_experiment::report::{figure, picture, table, tops};
use longhaul_report::page::{Block, Cell, PageFigure};
use longhaul_report::plot::Axis;

const POINTS: u32 = 240;

impl KindReportSections for DomainsReportParameters {
    fn headlines(&self) -> Vec<&str> {
        vec!["cut", "migrations", "voteTime", "leaderless"]
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        let mut blocks = vec![cut_over_time(self, input)];
        blocks.extend(order(input));
        for (strategy, name) in input.strategies() {
            if let Some(trial) = input.shown_trial(0, strategy) {
                let title = format!("{name}: one trial");
                blocks.push(Block::Fold(title, vec![log(name, trial)]));
            }
        }
        blocks
    }

    fn diagram(&self, point: &PointDescription, trials: &[TrialTables]) -> Option<PageFigure> {
        placement_figure::figure(point, trials)
    }

    fn validity(&self, metric: &str) -> MetricValidity {
        validity(metric, self.has_restarts)
    }

    fn occasions(&self, metric: &str) -> Option<Occasions> {
        match metric {
            "lost" | "breaches" | "interruptions" => Some(Occasions {
                metrics: &["migrations"],
                noun: "migration",
            }),
            "rejected" => Some(Occasions {
                metrics: &["migrations", "rejected"],
                noun: "proposal",
            }),
            _ => None,
        }
    }

    fn is_idle(&self, record: &TrialRecord) -> bool {
        record.metric("migrations") == Some(0.0)
    }

    fn shared(&self) -> &'static str {
        "have the same services"
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(
            "In this experiment, services have affinities but exchange no traffic. A migration \
             only updates the managers' state; no data is copied.",
        )
    }
}

fn cut_over_time(parameters: &DomainsReportParameters, input: &FigureInput) -> Block {
    let end = parameters.duration.as_secs_f64();
    let moments: Vec<f64> = (0..=POINTS)
        .map(|number| end * f64::from(number) / f64::from(POINTS))
        .collect();
    let curves =
        StrategyCurves::read(input, TrialTables::rows::<CrossDomainAffinityRow>).of_one_size();
    let strategies = curves.lines(&moments, "cut", |steps, index| {
        steps
            .iter()
            .take_while(|step| step.at_s <= moments[index])
            .last()
            .map_or(f64::NAN, |step| step.cut as f64)
    });
    let x = Axis::over("time since the start of the run (s)", [0.0, end]);
    let what = "affinity between services of different domains";
    let y = Axis::from_zero(what, tops(&strategies), false);
    let title = "Affinity between domains, over time";
    let mut picture = picture(title, curves.subtitle().to_vec(), (x, y), strategies);
    picture.events = input.event_marks(&parameters.events);
    let caption = "Affinity between services of different domains. Migrations should lower it.";
    figure("cut", caption.to_owned(), picture)
}

/// Builds a table that shows, for each trial, the first decision on which lab and simulation
/// differ. Requires results from both.
fn order(input: &FigureInput) -> Option<Block> {
    let mut rows = Vec::new();
    for (strategy, name) in input.strategies() {
        for trial in input.trials_for(strategy) {
            let decisions: Vec<DecisionPairRow> = trial.rows();
            let Some(last) = decisions.last() else {
                continue;
            };
            let topology = input.point.topologies.get(trial.record.topology);
            let mut texts = vec![
                topology.map_or_else(String::new, |topology| topology.name.clone()),
                name.to_owned(),
                trial.record.repetition.to_string(),
            ];
            if last.why.is_empty() {
                texts.push(decisions.len().to_string());
                texts.extend(["", "", "", "no difference"].map(str::to_owned));
            } else {
                texts.push((decisions.len() - 1).to_string());
                texts.extend([last.lab_s, last.simulation_s].map(seconds));
                texts.extend([last.event.clone(), last.why.clone()]);
            }
            rows.push(texts.into_iter().map(Cell::plain).collect());
        }
    }
    let head = [
        "topology",
        "strategy",
        "repetition",
        "matching decisions",
        "first difference: lab (s)",
        "simulation (s)",
        "lab | simulation",
        "reason",
    ];
    let caption = "Order of leader changes, migrations and failures: lab compared with simulation";
    (!rows.is_empty()).then(|| Block::Table(table(caption, &head, rows)))
}

/// Formats seconds as in the CSV tables.
fn seconds(at: f64) -> String {
    if at.is_finite() {
        format!("{at:.3}")
    } else {
        String::new()
    }
}

/// Builds a table of all manager events in a trial.
fn log(name: &str, trial: &TrialTables) -> Block {
    let entries = trial.rows::<LogRow>();
    let rows = entries.iter().map(|row| {
        let cells = [&seconds(row.at_s), &row.manager, &row.event];
        cells.map(Cell::plain).to_vec()
    });
    let caption = format!("Manager events in trial {} of {name}", trial.record.id);
    let head = ["at (s)", "manager", "event"];
    Block::Table(table(caption, &head, rows.collect()))
}
