//! Lists the managers' decisions in a trial, and compares their order between lab and simulation.

use serde::{Deserialize, Serialize};

use longhaul_consensus::manager::ManagerEvent;
use longhaul_consensus::{DomainModel, Migration};
use longhaul_core::units::Moment;

use super::manager_group::{LogEntry, LogEvent};
use longhaul_experiment::result_table::{FixedDecimals, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::TrialOutcome;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum DecisionKind {
    Leader,
    #[default]
    Migration,
    Rejection,
    /// An action of the plan's timeline on a manager.
    Timeline,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ManagerDecision {
    #[serde(with = "FixedDecimals::<3>")]
    at_s: f64,
    event: String,
    kind: DecisionKind,
}

impl TableRow for ManagerDecision {
    const TABLE: &'static str = "decisions";
}

/// A table row that pairs a decision in the lab with the corresponding one in the simulation.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct DecisionPairRow {
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) lab_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) simulation_s: f64,
    pub(super) event: String,
    /// The reason why the two decisions differ; empty if they match.
    pub(super) why: String,
}

impl TableRow for DecisionPairRow {
    const TABLE: &'static str = "order";
}

/// Returns leader changes, migrations, rejections and actions on managers, sorted by time.
pub(super) fn decisions(
    domains: &DomainModel,
    log: &[LogEntry],
    migrations: &[(Moment, Migration)],
) -> Vec<ManagerDecision> {
    let mut all: Vec<(Moment, DecisionKind, String)> = Vec::new();
    for entry in log {
        let manager = &domains.names[entry.by];
        let (kind, event) = match entry.what {
            _ if entry.leads() => (DecisionKind::Leader, format!("{manager} leads")),
            LogEvent::Reported(ManagerEvent::Rejected(migration)) => {
                let text = describe_move(domains, &migration);
                (DecisionKind::Rejection, format!("not: {text}"))
            }
            LogEvent::Reported(_) => continue,
            // The initial starts have no meaningful order.
            LogEvent::Started if entry.at == Moment::START || !has_failed(log, entry) => continue,
            action => (
                DecisionKind::Timeline,
                format!("{manager} {}", action.describe()),
            ),
        };
        all.push((entry.at, kind, event));
    }
    for (at, migration) in migrations {
        all.push((
            *at,
            DecisionKind::Migration,
            describe_move(domains, migration),
        ));
    }
    all.sort_by_key(|(at, ..)| *at);
    all.into_iter()
        .map(|(at, kind, event)| ManagerDecision {
            at_s: at.as_secs_f64(),
            event,
            kind,
        })
        .collect()
}

fn describe_move(domains: &DomainModel, migration: &Migration) -> String {
    format!(
        "{} moves from {} to {}",
        domains.services[migration.service],
        domains.names[migration.from],
        domains.names[migration.to]
    )
}

fn has_failed(log: &[LogEntry], start: &LogEntry) -> bool {
    log.iter()
        .any(|entry| entry.by == start.by && entry.what == LogEvent::Failed && entry.at <= start.at)
}

/// Builds a table that pairs lab and simulated decisions up to their first difference, and explains
/// that difference.
pub(super) fn beside(lab: &TrialOutcome, simulated: &TrialOutcome) -> ResultTable {
    let lab: Vec<ManagerDecision> = lab.rows();
    let simulated: Vec<ManagerDecision> = simulated.rows();
    let same = lab
        .iter()
        .zip(&simulated)
        .take_while(|(decision, other)| decision.event == other.event)
        .count();
    let mut rows: Vec<DecisionPairRow> = (0..same)
        .map(|index| order_row(&lab, &simulated, index, String::new()))
        .collect();
    if lab.len().max(simulated.len()) > same {
        rows.push(order_row(
            &lab,
            &simulated,
            same,
            reason(&lab, &simulated, same),
        ));
    }
    ResultTable::from_rows(rows)
}

fn order_row(
    lab: &[ManagerDecision],
    simulated: &[ManagerDecision],
    index: usize,
    why: String,
) -> DecisionPairRow {
    let pair = [lab.get(index), simulated.get(index)];
    let [lab_s, simulation_s] =
        pair.map(|decision| decision.map_or(f64::NAN, |decision| decision.at_s));
    let mut events = pair
        .map(|decision| decision.map_or("nothing", |decision| decision.event.as_str()))
        .to_vec();
    events.dedup();
    DecisionPairRow {
        lab_s,
        simulation_s,
        event: events.join(" | "),
        why,
    }
}

/// Explains why the decisions differ from `index` on.
fn reason(lab: &[ManagerDecision], simulated: &[ManagerDecision], index: usize) -> String {
    let (Some(in_lab), Some(in_simulation)) = (lab.get(index), simulated.get(index)) else {
        let last = lab
            .get(index)
            .or_else(|| simulated.get(index))
            .map_or(f64::NAN, |decision| decision.at_s);
        return format!(
            "timing: the lab or the simulation ended before the other made this decision at {last:.3} s"
        );
    };
    let kinds = [in_lab.kind, in_simulation.kind];
    if kinds == [DecisionKind::Leader; 2] {
        return "timing: a different manager's election timeout expired first".to_owned();
    }
    let off = lab[..index]
        .iter()
        .zip(simulated)
        .map(|(decision, other)| (decision.at_s - other.at_s).abs())
        .fold(0.001, f64::max);
    // Plan events have fixed times, and `leader` in a plan refers to whichever manager leads at
    // that time.
    let later = simulated[index..]
        .iter()
        .find(|decision| decision.event == in_lab.event);
    let apart = match later {
        Some(later) => later.at_s - in_simulation.at_s,
        None if kinds.contains(&DecisionKind::Timeline) => (in_lab.at_s - in_simulation.at_s).abs(),
        None => return "unknown".to_owned(),
    };
    // The two decisions may each be off by `off`, in opposite directions.
    if apart > 2.0 * off {
        return "unknown".to_owned();
    }
    let [apart, off] = [apart, off].map(|seconds| seconds * 1e3);
    format!(
        "timing: the two decisions are {apart:.0} ms apart, and the lab deviates from the simulation by up to {off:.0} ms"
    )
}

#[cfg(test)]
mod tests {
    use super::DecisionKind::{Leader, Migration, Timeline};
    use super::*;

    type Plan<'a> = &'a [(f64, DecisionKind, &'a str)];

    fn why(lab: Plan, simulated: Plan) -> (usize, String) {
        let [lab, simulated] = [lab, simulated].map(|decisions| {
            let rows = decisions.iter().map(|(at_s, kind, event)| ManagerDecision {
                at_s: *at_s,
                kind: *kind,
                event: (*event).to_owned(),
            });
            TrialOutcome::new([], vec![ResultTable::from_rows(rows)])
        });
        let rows = beside(&lab, &simulated).rows;
        let last = rows.last().map_or("", |row| row[3].as_str());
        (rows.len(), last.to_owned())
    }

    #[test]
    fn differing_decisions_are_attributed_to_timing() {
        let plan = [
            (1.0, Leader, "x leads"),
            (3.0, Migration, "a moves"),
            (3.01, Migration, "b moves"),
            (9.0, Migration, "c moves"),
        ];
        assert_eq!(why(&plan, &plan), (4, String::new()));
        let lead = (1.02, Leader, "x leads");
        let swapped = [
            lead,
            (3.0, Migration, "b moves"),
            (3.01, Migration, "a moves"),
            plan[3],
        ];
        for (lab, expected) in [
            (
                &swapped[..],
                "timing: the two decisions are 10 ms apart, and the lab deviates from the simulation by up to 20 ms",
            ),
            (&[lead, (3.0, Migration, "c moves")], "unknown"),
            (
                &[(1.2, Leader, "x leads"), (3.0, Timeline, "y is killed")],
                "timing: the two decisions are 0 ms apart",
            ),
            (
                &[(1.2, Leader, "x leads"), (5.0, Timeline, "y is killed")],
                "unknown",
            ),
            // A name that resembles another kind of decision does not make one.
            (&[(1.0, Migration, "a moves to who leads")], "unknown"),
            (&[(1.0, Leader, "y leads")], "timing: a different manager"),
            (&plan[..3], "timing: the lab or the simulation ended before"),
        ] {
            let reason = why(lab, &plan).1;
            assert!(reason.starts_with(expected), "{lab:?}: {reason}");
        }
    }
}
