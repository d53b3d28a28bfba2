//! Simulated annealing: random moves, where worse ones are accepted with a probability that falls
//! with the temperature.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Parameters, Value};
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{Policy, Setting, TimeUp};
use longhaul_core::random::{below, unit_interval};
use longhaul_core::topology::NodeIndex;

use super::group_evaluator::{GroupEvaluator, greedy, settled};
use super::objectives::Objectives;
use super::parameters::{BENEFIT, with_shared};
use super::placer::placer;
use super::score_conversion::favoured;
use super::{GroupPlan, GroupScheduler, Plugin};

const START: Definition = Definition {
    name: "start_temperature",
    what: "initial temperature (T0)",
    kind: Kind::Number(0.001, 1e6),
    default: Value::Number(100.0),
};

const COOLING: Definition = Definition {
    name: "cooling",
    what: "factor by which the temperature is multiplied at each cooling step",
    kind: Kind::Number(0.01, 0.999),
    default: Value::Number(0.95),
};

const STOP: Definition = Definition {
    name: "stop_temperature",
    what: "final temperature",
    kind: Kind::Number(1e-6, 1e6),
    default: Value::Number(0.1),
};

const SCALE: Definition = Definition {
    name: "energy_scale",
    what: "annealing energy of the worst possible node; lower values make the search more random",
    kind: Kind::Number(0.001, 1e6),
    default: Value::Number(100.0),
};

const MOVES: Definition = Definition {
    name: "moves_per_temperature",
    what: "number of moves tried at each temperature; 0 chooses it from the numbers of services \
        and nodes",
    kind: Kind::Count(0, 10_000_000),
    default: Value::Count(0),
};

const ANSWER: Definition = Definition {
    name: "answer",
    what: "whether to return the best placement visited, or the last one",
    kind: Kind::Choice(&["best", "last"]),
    default: Value::Choice("best"),
};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "annealing",
        what: "uses simulated annealing to find nodes that score well on CPU use, memory use and \
            delay to the service's group",
        parameters: &with_shared::<16>(BENEFIT, &[START, COOLING, STOP, SCALE, MOVES, ANSWER]),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(Annealing::new(setting)),
    group: |setting| Box::new(Annealing::new(setting)),
};

/// A geometric cooling schedule.
#[derive(Debug, Clone, Copy)]
struct CoolingSchedule {
    start: f64,
    cooling: f64,
    stop: f64,
}

impl CoolingSchedule {
    fn new(parameters: &Parameters) -> Self {
        Self {
            start: parameters.number(START.name),
            cooling: parameters.number(COOLING.name),
            stop: parameters.number(STOP.name),
        }
    }

    fn temperatures(self) -> impl Iterator<Item = f64> {
        std::iter::successors(Some(self.start), move |temperature| {
            Some(temperature * self.cooling)
        })
        .take_while(move |temperature| *temperature >= self.stop)
    }
}

#[derive(Debug)]
struct Annealing {
    objectives: Objectives,
    schedule: CoolingSchedule,
    scale: f64,
    /// Steps per temperature, if configured.
    moves: Option<usize>,
    answers_last: bool,
    rng: ChaCha8Rng,
}

impl Annealing {
    fn new(setting: Setting) -> Self {
        let parameters = &setting.parameters;
        let moves = usize::try_from(parameters.count(MOVES.name)).ok();
        Self {
            objectives: Objectives::new(parameters),
            schedule: CoolingSchedule::new(parameters),
            scale: parameters.number(SCALE.name),
            moves: moves.filter(|moves| *moves > 0),
            answers_last: parameters.choice(ANSWER.name) == "last",
            rng: setting.stream,
        }
    }

    /// Returns `true` if the Metropolis criterion accepts a step that changes the score by `gain`.
    fn accepts(&mut self, gain: f64, temperature: f64) -> bool {
        let worse = -gain * self.scale;
        worse <= 0.0 || unit_interval(&mut self.rng) < libm::exp(-worse / temperature)
    }

    /// Runs simulated annealing over the candidate nodes for one service, and returns the index of
    /// the resulting node.
    fn walk(&mut self, values: &[f64]) -> usize {
        let mut here = below(&mut self.rng, values.len());
        let mut best = here;
        for temperature in self.schedule.temperatures() {
            for _ in 0..self.moves.unwrap_or(1) {
                let to = below(&mut self.rng, values.len());
                if self.accepts(values[to] - values[here], temperature) {
                    here = to;
                    if values[here] > values[best] {
                        best = here;
                    }
                }
            }
        }
        if self.answers_last { here } else { best }
    }

    /// Anneals over the placements of a group. Returns the resulting nodes and the number of steps.
    fn walk_group(
        &mut self,
        evaluator: &mut GroupEvaluator<'_>,
        nodes: usize,
        time_up: TimeUp<'_>,
    ) -> (Vec<NodeIndex>, u64) {
        let pods = evaluator.nodes().len();
        let moves = self.moves.unwrap_or((pods * nodes).div_ceil(8));
        let mut best = evaluator.nodes().to_vec();
        let mut best_worth = 0.0;
        let mut worth = 0.0;
        let mut tried = 0;
        for temperature in self.schedule.temperatures() {
            for _ in 0..moves {
                if tried % 256 == 0 && time_up() {
                    return (best, tried);
                }
                tried += 1;
                let pod = below(&mut self.rng, pods);
                let to = below(&mut self.rng, nodes);
                if !evaluator.fits(pod, to) {
                    continue;
                }
                let gain = evaluator.gain(pod, to);
                if self.accepts(gain, temperature) {
                    evaluator.apply(pod, to);
                    worth += gain;
                    if worth > best_worth + 1e-9 {
                        best_worth = worth;
                        best.copy_from_slice(evaluator.nodes());
                    }
                }
            }
        }
        if self.answers_last {
            best.copy_from_slice(evaluator.nodes());
        }
        (best, tried)
    }
}

impl Scorer for Annealing {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let values = self.objectives.scoring(cluster, service).values(nodes);
        if values.is_empty() {
            return values;
        }
        let found = self.walk(&values);
        favoured(found, &values, self.objectives.rounded)
    }
}

impl GroupScheduler for Annealing {
    /// Starts from the result of [`greedy`]. Services that fit nowhere stay unplaced.
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan {
        let mut nodes = greedy(&self.objectives, cluster, pods);
        let mut evaluator = GroupEvaluator::new(&self.objectives, cluster, settled(pods, &nodes));
        let (found, tried) = if evaluator.nodes().is_empty() {
            (Vec::new(), 0)
        } else {
            self.walk_group(&mut evaluator, cluster.problem().hosts().len(), time_up)
        };
        for (node, found) in nodes.iter_mut().flatten().zip(found) {
            *node = found;
        }
        GroupPlan::new(nodes, tried)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paper's schedule has 135 steps, because k = 135 is the smallest k with 100 · 0.95^k <
    /// 0.1.
    #[test]
    fn paper_schedule_has_135_steps() {
        let schedule = CoolingSchedule {
            start: 100.0,
            cooling: 0.95,
            stop: 0.1,
        };
        assert_eq!(schedule.temperatures().count(), 135);
    }
}
