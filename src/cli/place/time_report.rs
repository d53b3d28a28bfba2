//! The parts of the result of `longhaul place` that concern response times. Performs no I/O.

use std::fmt::{self, Write};

use super::report::PlacementReport;
use longhaul_core::sanitize::OneLine;
use longhaul_policies::placement::explain::Move;
use longhaul_policies::placement::response_time::{Prediction, Predictor};

impl PlacementReport<'_> {
    /// Returns the predictions for the initial and the computed placement, if the requests are
    /// known.
    pub(super) fn times(&self) -> Option<[Prediction; 2]> {
        let mut predictor = Predictor::new(self.problem)?;
        Some([&self.initial, &self.decision.placed.placement].map(|it| predictor.predict(it)))
    }

    /// Writes the busiest node's load and the response times, if the requests are known.
    pub(super) fn write_times(&self, text: &mut String) -> fmt::Result {
        let Some(([before, after], workload)) = self.times().zip(self.problem.workload()) else {
            return Ok(());
        };
        let (node, utilisation) = after.busiest;
        if utilisation > 0.0 {
            let (node, percent) = (self.node(node), utilisation * 100.0);
            writeln!(
                text,
                "load       {percent:.0} % of the CPU of {node}, the busiest node"
            )?;
        }
        let meaning = if workload.clients.is_empty() {
            "the predicted mean, without the way from --clients"
        } else {
            "the predicted mean response time"
        };
        writeln!(text, "time       {before} → {after}, {meaning}")?;
        if self.is_estimate {
            let advice = "this is an estimate; calibrate it with `longhaul import --delayed`";
            writeln!(text, "           {advice}")?;
        }
        Ok(())
    }

    /// Describes the service or the node that cannot keep up with its load, if there is one.
    pub(super) fn overload(&self) -> Option<String> {
        let [_, after] = self.times().filter(|[_, after]| after.mean().is_none())?;
        let (name, utilisation, what) = match after.busiest_replica {
            (service, utilisation) if utilisation > after.busiest.1 => {
                (self.service(service), utilisation, "--cores")
            }
            _ => (self.node(after.busiest.0), after.busiest.1, "CPU"),
        };
        let percent = utilisation * 100.0;
        Some(format!(
            "at this --rate, `{name}` would need {percent:.0} % of its {what}"
        ))
    }

    /// Writes the moves, each with the response time once it and those above it are made.
    pub(super) fn write_moves_by_time(&self, text: &mut String, moves: &[Move]) -> fmt::Result {
        let Some(mut predictor) = Predictor::new(self.problem) else {
            return Ok(());
        };
        let width = self.width();
        writeln!(text, "\n{:width$}  {:>12}  move", "service", "time after")?;
        let mut placement = self.initial.clone();
        for step in moves {
            placement.set(step.service, step.to);
            let time = predictor.predict(&placement);
            let way = format!("{} → {}", self.node(step.from), self.node(step.to));
            let service = self.service(step.service);
            writeln!(text, "{service:width$}  {time:>12}  {}", OneLine(way))?;
        }
        Ok(())
    }
}
