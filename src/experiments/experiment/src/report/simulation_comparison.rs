//! Compares lab trials with their simulation: both means, their difference, and whether it is
//! within the plan's bound.

use crate::kind_traits::cells;
use crate::run::MetricDescription;
use longhaul_report::page::{Block, Cell, CellStyle, Section};
use longhaul_report::statistics::MeanEstimate;

use super::page_blocks::{section as titled, table};
use super::results::RunResults;
use super::trial_counts::TrialCounts;

/// One metric of one strategy in the lab and in simulation.
#[derive(Debug, Clone, PartialEq)]
struct SimulationComparison<'a> {
    strategy: &'a str,
    metric: &'a MetricDescription,
    lab: MeanEstimate,
    simulated: MeanEstimate,
    /// Estimate of the paired difference between trials, lab minus simulation.
    difference: MeanEstimate,
    /// The largest difference of the means that the plan allows, in the metric's unit.
    max: f64,
    counts: TrialCounts,
}

impl SimulationComparison<'_> {
    /// Returns `true` if every trial gave a value, and the means agree within the plan's bound.
    fn is_within(&self) -> bool {
        !self.counts.has_losses() && self.difference.mean.abs() <= self.max
    }
}

/// Compares each metric that has a cross-check bound, for the plan as written. Only trials with
/// both lab and simulation results are used.
fn comparisons<'a>(results: &'a RunResults) -> Vec<SimulationComparison<'a>> {
    let mut all = Vec::new();
    for bound in &results.description.cross_check {
        let Some(metric) = results.metric(&bound.metric) else {
            continue;
        };
        for (number, strategy) in results.written().strategies.iter().enumerate() {
            let lab = results.cells(0, number, &metric.name);
            let simulated = results
                .simulated
                .iter()
                .filter(|record| record.point == 0 && record.strategy == number);
            let simulated = cells(simulated, &metric.name);
            let difference = lab.minus(&simulated).estimate();
            if let (Some(lab), Some(simulated), Some(difference)) =
                (lab.estimate(), simulated.estimate(), difference)
            {
                all.push(SimulationComparison {
                    strategy: &strategy.name,
                    metric,
                    lab,
                    simulated,
                    difference,
                    max: bound.most,
                    counts: results
                        .counts(0, number, &metric.name, None)
                        .tolerating_overload(),
                });
            }
        }
    }
    all
}

/// Returns a one-line summary of the cross-check, or `None` if nothing was compared.
pub(super) fn line(results: &RunResults) -> Option<String> {
    let all = comparisons(results);
    let within = all
        .iter()
        .filter(|comparison| comparison.is_within())
        .count();
    (!all.is_empty()).then(|| {
        format!(
            "lab versus simulation: {within} of {} means agree within their bounds",
            all.len()
        )
    })
}

/// Builds the report's cross-check section, or returns `None` if nothing was compared.
pub(super) fn section(results: &RunResults) -> Option<Section> {
    let all = comparisons(results);
    if all.is_empty() {
        return None;
    }
    let rows = all.iter().map(|comparison| {
        let (text, tone) = if comparison.is_within() {
            ("✓ within bound".to_owned(), CellStyle::Yes)
        } else if comparison.counts.has_losses() {
            (format!("? {}", comparison.counts), CellStyle::Open)
        } else {
            ("✗ outside bound".to_owned(), CellStyle::No)
        };
        vec![
            Cell::plain(&comparison.metric.what),
            Cell::plain(comparison.strategy),
            Cell::new(
                comparison.metric.value(comparison.lab.mean),
                CellStyle::Number,
            ),
            Cell::new(
                comparison.metric.value(comparison.simulated.mean),
                CellStyle::Number,
            ),
            Cell::new(
                comparison.metric.difference(comparison.difference),
                CellStyle::Number,
            ),
            Cell::new(comparison.metric.value(comparison.max), CellStyle::Number),
            Cell::new(text, tone),
        ]
    });
    let head = [
        "metric",
        "strategy",
        "lab",
        "simulation",
        "lab − simulation",
        "allowed",
        "",
    ];
    let caption = format!(
        "Means, and their difference with Student's 95 % interval over {}",
        results.interval_words()
    );
    let table = Block::Table(table(caption, &head, rows.collect()));
    let text = "Every lab trial was also simulated with the intended delays and the same clients, \
        instances, arrivals and work per request. Balancers draw different random numbers. \
        Differences are taken trial by trial, and their mean is compared with the bound. Only the \
        lab has real programs and their CPU time, connection set-up and TCP's own retransmissions.";
    let blocks = vec![table, Block::Text(text.to_owned())];
    Some(titled("Lab versus simulation", blocks))
}
