//! The share of satisfied clients around the events of a trial.

use super::experiment_kind::BalancingReportParameters;
use super::table_rows::WindowRow;
use crate::strategy_curves::{StrategyCurves, seconds};
use longhaul_experiment::kind_traits::{FigureInput, TrialTables};
use longhaul_experiment::report::{figure, picture};
use longhaul_report::number;
use longhaul_report::page::Block;
use longhaul_report::plot::Axis;

/// Plots the satisfied clients in each window. Returns `None` if no trial has recorded them.
pub(super) fn satisfied_clients(
    parameters: &BalancingReportParameters,
    input: &FigureInput,
) -> Option<Block> {
    let curves = StrategyCurves::read(input, TrialTables::rows::<WindowRow>);
    if curves.iter().all(Vec::is_empty) {
        return None;
    }
    let strategies = curves.lines(
        &seconds(parameters.duration),
        "clientsOk",
        |rows, second| {
            rows.binary_search_by_key(&(second + 1), |row| row.end_s)
                .map_or(f64::NAN, |index| rows[index].share())
        },
    );
    let target = format!(
        "{} % of their requests answered within {}, over the last {}",
        number(parameters.at_least * 100.0, 0, false),
        parameters.within,
        parameters.window
    );
    let caption = format!("The share of clients that had {target}.");
    let mut subtitle = vec![target];
    subtitle.extend(curves.subtitle());
    let end = parameters.duration.as_secs_f64();
    let x = Axis::over("time since the start of the run (s)", [0.0, end]);
    let y = Axis::percent("satisfied clients");
    let mut picture = picture(
        "Satisfied clients during the run",
        subtitle,
        (x, y),
        strategies,
    );
    picture.events = input.event_marks(&parameters.events);
    Some(figure("satisfied-clients", caption, picture))
}
