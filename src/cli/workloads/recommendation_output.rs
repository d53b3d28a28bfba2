//! A recommendation as text and as JSON.

use std::io::{self, Write};
use std::time::Duration;

use longhaul_core::shell_quoting::quoted;
use longhaul_rescheduler::cluster::MoveBlocker;
use longhaul_rescheduler::moves::MoveImpact;
use longhaul_rescheduler::recommend::{
    CostUnit, DEFAULT_LEAST_GAIN, MIN_GAIN_MS, MoveDetails, Recommendation, RecommendedMove,
    SmallGain,
};
use serde_json::{Value, json};

use super::place::PlacementAdvice;
use crate::cli::output_formatting;
use crate::cli::terminal::hanging;

/// Maximum number of unmoved workloads for which the reasons are shown without `--explain`.
const SHOWN_STAYS: usize = 30;

pub(super) const COLUMNS: usize = 100;

pub(super) fn print_warning(text: &str, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{}", hanging("warning: ", text, 2, COLUMNS))
}

/// Returns the command that adds `annotations` to a Deployment.
pub(super) fn consent_command(kubectl_flags: &str, workload: &str, annotations: &str) -> String {
    format!(
        "kubectl {kubectl_flags} annotate --overwrite deployment {} {annotations}",
        quoted(workload)
    )
}

impl PlacementAdvice {
    pub(super) fn costs(&self) -> String {
        let found = &self.recommendation;
        let unit = &found.unit;
        let [cost, gain] = [found.cost, found.gain].map(|estimate| unit.range(estimate));
        if found.moves.is_empty() {
            format!("{unit}: {cost}")
        } else if cost == unit.amount(found.before) && gain == unit.amount(found.gain.expected) {
            format!("{unit}: {cost} → {}, {gain} less", unit.amount(found.after))
        } else {
            format!("{unit}: {cost} now, {gain} less after the moves")
        }
    }

    /// Prints the source of the traffic data, the costs, and the moves that are recommended or
    /// blocked.
    pub(super) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let found = &self.recommendation;
        writeln!(
            out,
            "traffic of {} {}; {:.1} % unassigned",
            self.snapshot.namespace,
            self.traffic.origin(),
            100.0 * found.unassigned
        )?;
        if let Some(at) = self.measured_at {
            let age = Duration::from_secs(at.elapsed().unwrap_or_default().as_secs());
            writeln!(
                out,
                "delays measured {} ago",
                humantime::format_duration(age)
            )?;
        }
        if let Some(ms) = found.response_ms {
            writeln!(
                out,
                "mean response time of the users' requests: {}",
                found.unit.amount(ms)
            )?;
        }
        writeln!(out, "{}\n", self.costs())?;
        match &self.small_gain {
            Some(small) => print_small_gain(small, &found.unit, out)?,
            None => print_moves(found, self.patch.is_some(), out)?,
        }
        for warning in self.warnings() {
            print_warning(&warning, out)?;
        }
        if let Some(trade_off) = &found.trade_off {
            print_trade_off(trade_off, out)?;
        }
        if let Some(possible) = &self.possible {
            let gain = possible.unit.range(possible.gain);
            writeln!(
                out,
                "\nIf these blocked moves were allowed, the total gain would be {gain}:"
            )?;
        }
        // The gains of single steps depend on their order, and one may exceed the total.
        for (step, detail) in self.blocked().chain(self.accompanying()) {
            let role = if detail.blockers.is_empty() {
                ", which pays only with them"
            } else {
                ""
            };
            writeln!(
                out,
                "  {} from {} to {}{role}",
                step.workload, step.from, step.to
            )?;
            for blocker in &detail.blockers {
                writeln!(out, "{}", hanging("    ", &blocker.to_string(), 4, COLUMNS))?;
            }
            if let Some(command) = self
                .consent(step, detail)
                .filter(|_| !detail.blockers.is_empty())
            {
                writeln!(out, "    to allow it: {command}")?;
            }
        }
        Ok(())
    }

    fn warnings(&self) -> Vec<String> {
        let found = &self.recommendation;
        let mut warnings: Vec<String> = steps(found)
            .filter_map(|(step, detail)| {
                Some(format!(
                    "moving {} discards {}",
                    step.workload,
                    detail.local_data.as_ref()?
                ))
            })
            .collect();
        warnings.extend(found.unknown_delays.iter().map(|why| format!("{why}. `move WORKLOAD FROM TO --probe SERVICE/PATH` measures that delay, and rolls back if it harms users.")));
        let undrained: Vec<&str> = steps(found)
            .filter(|(_, detail)| detail.impact.lacks_overlap() && self.patch.is_none())
            .map(|(step, _)| step.workload.as_str())
            .collect();
        if !undrained.is_empty() {
            warnings.push(format!(
                "single replicas without a preStop hook may lose requests, as in their rollouts: \
                 {}. If two copies may run for up to 47 s, annotate them with {} to drain them.",
                undrained.join(", "),
                MoveImpact::OVERLAP
            ));
        }
        if !found.lengthened.is_empty() {
            let edges: Vec<String> = found
                .lengthened
                .iter()
                .map(|ends| ends.join(" → "))
                .collect();
            warnings.push(format!(
                "the moves may add latency to {}. Requests that depend mainly on these calls may \
                 get slower.",
                edges.join(", ")
            ));
        } else if !found.safety().is_safe() {
            warnings.push(found.safety().to_string());
        }
        warnings
    }

    fn blocked(&self) -> impl Iterator<Item = (&RecommendedMove, &MoveDetails)> {
        self.possible
            .iter()
            .flat_map(steps)
            .filter(|(_, detail)| !detail.blockers.is_empty())
    }

    /// Returns the allowed moves that are recommended only together with the blocked ones.
    fn accompanying(&self) -> impl Iterator<Item = (&RecommendedMove, &MoveDetails)> {
        self.possible
            .iter()
            .flat_map(steps)
            .filter(|(step, detail)| {
                let mut recommended = self.recommendation.moves.iter();
                detail.blockers.is_empty()
                    && !recommended
                        .any(|other| other.workload == step.workload && other.to == step.to)
            })
    }

    /// Returns the command that allows a blocked move, if annotations lift all of its blockers.
    fn consent(&self, step: &RecommendedMove, detail: &MoveDetails) -> Option<String> {
        let annotations: Vec<&str> = detail
            .blockers
            .iter()
            .map(MoveBlocker::consent)
            .collect::<Option<_>>()?;
        Some(consent_command(
            &self.kubectl_flags,
            &step.workload,
            &annotations.join(" "),
        ))
    }

    pub(super) fn print_stays(&self, explain: bool, out: &mut dyn Write) -> io::Result<()> {
        let stays: Vec<_> = self
            .recommendation
            .unmoved
            .iter()
            .filter(|stay| {
                self.blocked()
                    .chain(self.accompanying())
                    .all(|(step, _)| step.workload != stay.workload)
            })
            .collect();
        if stays.len() > SHOWN_STAYS && !explain {
            return writeln!(
                out,
                "\n{} workloads stay on their nodes; use --explain to see why.",
                stays.len()
            );
        }
        if !stays.is_empty() {
            writeln!(out, "\nWhy the other workloads are not moved:")?;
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
                hanging(&name, &stay.why, name.len().min(40), COLUMNS)
            )?;
        }
        Ok(())
    }

    pub(super) fn document(&self) -> Value {
        let found = &self.recommendation;
        let possible = self.possible.as_ref().unwrap_or(found);
        let moves = steps(found).map(|(step, detail)| {
            let mut entry = json!(step);
            entry["impact"] = json!(self.patch.is_none().then_some(&detail.impact));
            entry["totalGainRange"] = json!(detail.total_gain.range());
            entry["localData"] = json!(detail.local_data);
            entry
        });
        let blocked = self.blocked().map(|(step, detail)| {
            let mut entry = json!(step);
            entry["gain"] = json!(step.gain.min(possible.gain.expected));
            entry["blockers"] = detail.blockers.iter().map(ToString::to_string).collect();
            entry["command"] = json!(self.consent(step, detail));
            entry["localData"] = json!(detail.local_data);
            entry
        });
        let trade_off = found.trade_off.as_deref().map(|other| {
            json!({
                "moves": other.moves,
                "gain": other.gain.expected,
                "gainRange": other.gain.range(),
                "lengthened": lengthened(other),
                "why": other.safety().to_string(),
            })
        });
        json!({
            "namespace": self.snapshot.namespace,
            "source": self.traffic.source,
            "seconds": self.traffic.window.as_secs(),
            "delaysMeasuredAt": self.measured_at.map(|at| humantime::format_rfc3339_seconds(at).to_string()),
            "unassigned": found.unassigned,
            "complete": !self.traffic.is_incomplete,
            "cost": found.unit.to_string(),
            "unit": found.unit.symbol(),
            "before": found.before,
            "beforeRange": found.cost.range(),
            "after": found.after,
            "gain": found.gain.expected,
            "gainRange": found.gain.range(),
            "possibleGain": possible.gain.expected,
            "possibleGainRange": possible.gain.range(),
            "moves": moves.collect::<Value>(),
            "blocked": blocked.collect::<Value>(),
            "lengthened": lengthened(found),
            "safe": found.safety().is_safe(),
            "tradeOff": trade_off,
            "tooSmall": self.small_gain.as_ref().map(|small| json!({"moves": small.moves, "gain": small.gain.expected})),
            "ignoreCallers": self.ignored.ignore_callers,
            "countCollectors": self.ignored.count_collectors,
            "accompanying": self.accompanying().map(|(step, _)| step).collect::<Vec<_>>(),
            "responseMs": found.response_ms,
            "patch": self.patch.as_ref().map(|patch| json!({"nodes": patch.nodes, "warnings": patch.warnings})),
            "stays": found.unmoved,
            "warnings": self.warnings(),
            "notes": self.traffic.notes.iter().chain(&found.notes).collect::<Vec<_>>(),
        })
    }
}

fn lengthened(found: &Recommendation) -> Value {
    found
        .lengthened
        .iter()
        .map(|[from, to]| json!({"from": from, "to": to}))
        .collect()
}

fn print_small_gain(small: &SmallGain, unit: &CostUnit, out: &mut dyn Write) -> io::Result<()> {
    let moves: Vec<String> = (small.moves.iter())
        .map(|step| format!("{} from {} to {}", step.workload, step.from, step.to))
        .collect();
    let floor = match unit.symbol() {
        "ms" => format!(" and {MIN_GAIN_MS} ms"),
        _ => String::new(),
    };
    let why = format!(
        "the best moves would save {}, which is too little; the minimum is {} %{floor}. They are \
         {}.",
        unit.range(small.gain),
        100.0 * DEFAULT_LEAST_GAIN,
        moves.join(", ")
    );
    writeln!(
        out,
        "{}",
        hanging("Nothing is worth moving: ", &why, 2, COLUMNS)
    )
}

fn print_trade_off(found: &Recommendation, out: &mut dyn Write) -> io::Result<()> {
    let gain = found.unit.amount(found.gain.high);
    writeln!(
        out,
        "\nA trade-off would gain up to {gain}; --allow-trade-offs chooses it:"
    )?;
    for step in &found.moves {
        writeln!(out, "  {} from {} to {}", step.workload, step.from, step.to)?;
    }
    writeln!(
        out,
        "{}",
        hanging("  but ", &found.safety().to_string(), 2, COLUMNS)
    )
}

fn steps(found: &Recommendation) -> impl Iterator<Item = (&RecommendedMove, &MoveDetails)> {
    found.moves.iter().zip(&found.details)
}

fn print_moves(found: &Recommendation, is_rollout: bool, out: &mut dyn Write) -> io::Result<()> {
    if found.moves.is_empty() {
        return writeln!(out, "No moves are recommended.");
    }
    let mut table = output_formatting::table([
        "WORKLOAD",
        "FROM",
        "TO",
        "GAIN",
        "CUMULATIVE",
        "TWO COPIES",
        "CONNECTIONS",
    ]);
    for (step, detail) in steps(found) {
        let impact = &detail.impact;
        let overlap = if is_rollout {
            "as in a rollout".to_owned()
        } else {
            format!("{} s", impact.overlap_seconds)
        };
        table.add_row([
            &step.workload,
            &step.from,
            &step.to,
            &found.unit.amount(step.gain),
            &found.unit.range(detail.total_gain),
            &overlap,
            &impact
                .open_connections
                .map_or("unknown".to_owned(), |count| count.to_string()),
        ]);
    }
    writeln!(out, "{}", table.trim_fmt())?;
    writeln!(
        out,
        "Two copies also run while one starts and the other exits. The open connections will break."
    )?;
    if found.safety().is_safe() {
        writeln!(out, "Once all moves are made, no observed edge is longer.")?;
    }
    if found.moves.len() > 1 {
        writeln!(out, "Each gain assumes that the moves above it were made.")?;
    }
    if found.is_mean {
        writeln!(
            out,
            "These are means over all replicas; a connection that stays with one may see more or less."
        )?;
    }
    if matches!(found.unit, CostUnit::PerRequest(_)) {
        writeln!(
            out,
            "Response times will improve less than this if calls are parallel or asynchronous."
        )?;
    }
    Ok(())
}
