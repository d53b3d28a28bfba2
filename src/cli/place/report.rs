//! Formats the result of `longhaul place` as text, as JSON and as a placement file. Performs no
//! I/O.

use std::fmt::Write;

use serde_json::{Value, json};

use super::solve::PlacementDecision;
use crate::cli::terminal::hanging;
use longhaul_core::sanitize::OneLine;
use longhaul_core::units::Span;
use longhaul_policies::placement::explain::{
    Reason, Shortage, moves, overloads, reason, reason_by_time, shortages,
};
use longhaul_policies::placement::files::shown;
use longhaul_policies::placement::response_time::Predictor;
use longhaul_policies::placement::{
    Evaluator, FALLBACK_NOTE, Loads, Placement, Problem, Valuation,
};

/// A computed placement, with the problem that it solves and the initial placement.
pub(super) struct PlacementReport<'a> {
    pub(super) decision: PlacementDecision,
    pub(super) problem: &'a Problem,
    /// The initial placement: the current node of each existing service, and the node that
    /// Kubernetes would choose for each new one.
    pub(super) initial: Placement,
    /// True if the application's round trips are not measured.
    pub(super) is_estimate: bool,
}

impl PlacementReport<'_> {
    fn value(&self, placement: &Placement) -> Valuation {
        Evaluator::new(self.problem, placement.clone()).valuation()
    }

    pub(super) fn service(&self, service: usize) -> &str {
        &self.problem.services()[service].name
    }

    pub(super) fn node(&self, node: usize) -> &str {
        self.problem.hosts()[node].name.as_str()
    }

    /// Describes the initial placement.
    fn initial_description(&self) -> &'static str {
        if self.problem.current().is_some() {
            "the current placement"
        } else {
            "Kubernetes' default placement for new services"
        }
    }

    /// Returns a one-line summary of what the policy has minimised.
    pub(super) fn headline(&self) -> String {
        match self.times().filter(|_| self.decision.is_by_time) {
            Some([before, after]) => format!("mean response time {before} → {after}"),
            None => self.cost_change(),
        }
    }

    /// Returns the cost before and after, and the number of moves.
    fn cost_change(&self) -> String {
        let before = self.value(&self.initial);
        let after = self.value(&self.decision.placed.placement);
        let proven = if self.decision.placed.proven {
            ", proven optimal"
        } else {
            ""
        };
        let share = if before.traffic.as_kb_ms() > 0.0 {
            let share = after.traffic.as_kb_ms() / before.traffic.as_kb_ms() * 100.0;
            format!(" ({share:.1} % of the initial cost)")
        } else {
            String::new()
        };
        format!(
            "{} → {}{share}{proven}, {} move{}",
            before.traffic,
            after.traffic,
            after.moves,
            if after.moves == 1 { "" } else { "s" }
        )
    }

    pub(super) fn text(&self, explained: bool) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = self.write(&mut text, explained);
        text.trim_start().to_owned()
    }

    fn write(&self, text: &mut String, explained: bool) -> std::fmt::Result {
        let after = self.value(&self.decision.placed.placement);
        self.write_nodes(text)?;
        if self.decision.placed.makeshift > 0 {
            let fallbacks = self.decision.placed.makeshift;
            let all = self.decision.placed.placement.len();
            let note = format!("{fallbacks} of {all} {FALLBACK_NOTE}");
            writeln!(text, "\n{}", hanging("", &note, 0, 100))?;
        }
        let moves = moves(self.problem, &self.decision.placed.placement);
        if !moves.is_empty() && self.decision.is_by_time {
            self.write_moves_by_time(text, &moves)?;
        } else if !moves.is_empty() {
            let width = self.width();
            writeln!(
                text,
                "\n{:width$}  {:>12}  {:>12}  move",
                "service", "gain", "cost after"
            )?;
            for step in &moves {
                let way = format!("{} → {}", self.node(step.from), self.node(step.to));
                let gain = step.gain.as_kb_ms();
                let then = step.after.as_kb_ms().abs();
                writeln!(
                    text,
                    "{:width$}  {gain:>12.0}  {then:>12.0}  {}",
                    self.service(step.service),
                    OneLine(way)
                )?;
            }
            writeln!(
                text,
                "Gains assume the moves above. A move without gain frees capacity or enables another."
            )?;
        } else if after.moves == 0 && self.problem.current().is_some() {
            writeln!(text, "\nNo moves are recommended.")?;
        }
        if explained {
            self.write_reasons(text)?;
        }

        writeln!(
            text,
            "\npolicy     {} ({:.1} ms)",
            self.decision.name,
            self.decision.took.as_secs_f64() * 1000.0
        )?;
        writeln!(text, "before     {}", self.initial_description())?;
        writeln!(text, "cost       {}", self.cost_change())?;
        self.write_times(text)?;
        for shortage in self.shortages() {
            writeln!(text, "\nDoes not fit: {}", OneLine(shortage))?;
        }
        Ok(())
    }

    pub(super) fn width(&self) -> usize {
        let longest = self
            .problem
            .services()
            .iter()
            .map(|service| service.name.chars().count())
            .max();
        longest.unwrap_or(7).clamp(7, 40)
    }

    /// Formats `amount` in the unit of the resource at `index`.
    fn amount(&self, index: usize, amount: u64) -> String {
        let resource = &self.problem.resources()[index];
        format!("{} {}", shown(resource, amount), resource.name)
    }

    fn write_nodes(&self, text: &mut String) -> std::fmt::Result {
        let loads = Loads::from_placement(self.problem, &self.decision.placed.placement);
        writeln!(text)?;
        for node in 0..self.problem.hosts().len() {
            let asked = self
                .problem
                .resources()
                .iter()
                .zip(loads.asked(node))
                .zip(self.problem.free(node))
                .map(|((resource, asked), free)| {
                    let asked = shown(resource, *asked);
                    let free = shown(resource, *free);
                    format!("{} {asked} of {free}", resource.name)
                })
                .collect::<Vec<_>>()
                .join(", ");
            writeln!(text, "{:<10} {}", self.node(node), OneLine(asked))?;
            let here = self
                .decision
                .placed
                .placement
                .iter()
                .filter(|(_, at)| *at == node);
            let names: Vec<&str> = here.map(|(service, _)| self.service(service)).collect();
            if !names.is_empty() {
                writeln!(text, "{}", hanging("", &names.join(" "), 11, 100))?;
            }
        }
        Ok(())
    }

    fn write_reasons(&self, text: &mut String) -> std::fmt::Result {
        let evaluator = Evaluator::new(self.problem, self.decision.placed.placement.clone());
        writeln!(text, "\nWhy the other services are not moved:")?;
        let width = self.width();
        for service in self.stays() {
            let why = self.why(&evaluator, service);
            writeln!(
                text,
                "  {:width$}  {:<8} {}",
                self.service(service),
                self.node(evaluator.node(service)),
                OneLine(why)
            )?;
        }
        Ok(())
    }

    /// Returns the services that do not move, including new ones.
    fn stays(&self) -> impl Iterator<Item = usize> + '_ {
        self.decision
            .placed
            .placement
            .iter()
            .filter(move |(service, node)| {
                self.problem.services()[*service]
                    .current
                    .is_none_or(|current| current == *node)
            })
            .map(|(service, _)| service)
    }

    fn why(&self, evaluator: &Evaluator<'_>, service: usize) -> String {
        match Predictor::new(self.problem).filter(|_| self.decision.is_by_time) {
            Some(mut predictor) => self.describe_reason(
                &reason_by_time(evaluator, &mut predictor, service),
                |time| format!("{:.1} ms", time.as_millis_f64()),
                |node| {
                    if evaluator.rank_after(service, node).violation > evaluator.rank().violation {
                        "but --max-moves rules out the move"
                    } else {
                        "but that is less than 1 %"
                    }
                },
            ),
            None => self.describe_reason(
                &reason(evaluator, service),
                ToString::to_string,
                |_| "but --max-moves or --move-price rules out the move",
            ),
        }
    }

    fn describe_reason<C>(
        &self,
        reason: &Reason<C>,
        show: impl Fn(&C) -> String,
        not_worth: impl Fn(usize) -> &'static str,
    ) -> String {
        let (node, gain, but) = match reason {
            Reason::Pinned => return "pinned: not allowed on any other node".to_owned(),
            Reason::Silent => return "no traffic: moving it would save nothing".to_owned(),
            Reason::Best(node, lost) => {
                let (node, lost) = (self.node(*node), show(lost));
                return format!("already on the best node: {node} would cost {lost} more");
            }
            Reason::NoRoom(node, gain, resource, amount) => {
                let lack = self.amount(*resource, *amount);
                (node, gain, format!("but that node is short of {lack}"))
            }
            Reason::NotWorth(node, gain) => (node, gain, not_worth(*node).to_owned()),
            Reason::Unseen(node, gain) => (
                node,
                gain,
                "but the policy did not find this move".to_owned(),
            ),
        };
        format!("would save {} on {}, {but}", show(gain), self.node(*node))
    }

    /// Describes each resource shortage. The list is empty if all services fit.
    fn shortages(&self) -> Vec<String> {
        let over = overloads(self.problem, &self.decision.placed.placement);
        if over.is_empty() {
            return Vec::from_iter(self.overload());
        }
        shortages(self.problem)
            .into_iter()
            .chain(over)
            .map(|shortage| self.shortage(shortage))
            .collect()
    }

    fn shortage(&self, shortage: Shortage) -> String {
        match shortage {
            Shortage::Total(resource, missing) => {
                let missing = self.amount(resource, missing);
                format!("the services request {missing} more than the total capacity of the nodes")
            }
            Shortage::Service(service, resource, missing) => {
                let name = self.service(service);
                let missing = self.amount(resource, missing);
                format!("`{name}` requests {missing} more than any of its allowed nodes has")
            }
            Shortage::Node(node, resource, missing) => {
                let node = self.node(node);
                let missing = self.amount(resource, missing);
                format!("in the best placement found, `{node}` is over capacity by {missing}")
            }
        }
    }

    pub(super) fn document(&self, explained: bool) -> Value {
        let evaluator = Evaluator::new(self.problem, self.decision.placed.placement.clone());
        let placement: serde_json::Map<String, Value> = self
            .decision
            .placed
            .placement
            .iter()
            .map(|(service, node)| (self.service(service).to_owned(), self.node(node).into()))
            .collect();
        let moves: Vec<Value> = moves(self.problem, &self.decision.placed.placement)
            .iter()
            .map(|step| {
                json!({
                    "service": self.service(step.service), "from": self.node(step.from), "to": self.node(step.to),
                    "gain_kb_ms": step.gain, "cost_then_kb_ms": step.after,
                })
            })
            .collect();
        let mut document = json!({
            "policy": self.decision.name, "parameters": self.decision.parameters, "seconds": self.decision.took.as_secs_f64(),
            "proven": self.decision.placed.proven, "tried": self.decision.placed.tried,
            "makeshift": self.decision.placed.makeshift,
            "begin": self.initial_description(), "before": valuation_json(&self.value(&self.initial)), "after": valuation_json(&evaluator.valuation()),
            "placement": placement, "moves": moves, "does_not_fit": self.shortages(),
        });
        if let Some(times) = self.times() {
            document["objective"] = if self.decision.is_by_time {
                "time"
            } else {
                "traffic"
            }
            .into();
            for (side, time) in ["before", "after"].into_iter().zip(times) {
                document[side]["response_ms"] = time.mean().map(Span::as_millis_f64).into();
            }
        }
        if explained {
            let stays = self.stays().map(|service| {
                let node = self.node(evaluator.node(service));
                let why = self.why(&evaluator, service);
                json!({"service": self.service(service), "node": node, "why": why})
            });
            document["stays"] = stays.collect();
        }
        document
    }

    /// Formats the placement as a file that `--current` reads.
    pub(super) fn file(&self) -> String {
        let lines = self
            .decision
            .placed
            .placement
            .iter()
            .map(|(service, node)| {
                let service = Value::from(self.service(service));
                let node = Value::from(self.node(node));
                format!("  {service}: {node}\n")
            })
            .collect::<Vec<_>>()
            .concat();
        format!(
            "# {}: {}\napiVersion: longhaul/v1\nplacement:\n{lines}",
            self.decision.name,
            self.headline()
        )
    }
}

fn valuation_json(value: &Valuation) -> Value {
    json!({"cost_kb_ms": value.traffic, "excess_units": value.excess, "moves": value.moves})
}
