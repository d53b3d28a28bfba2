//! Ant colony optimisation: ants choose nodes by pheromone and a heuristic, and the best ant of
//! each iteration deposits pheromone. Each service group has its own pheromone levels.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{Policy, Setting, TimeUp};
use longhaul_core::random::unit_interval;
use longhaul_core::topology::NodeIndex;

use super::group_evaluator::{GroupEvaluator, greedy, settled};
use super::objectives::{Objectives, highest};
use super::parameters::{BENEFIT, with_shared};
use super::placer::placer;
use super::score_conversion::{favoured, marks};
use super::{GroupPlan, GroupScheduler, Plugin};

const ALPHA: Definition = Definition {
    name: "alpha",
    what: "influence of the pheromone on an ant's choice of node (exponent α)",
    kind: Kind::Number(0.0, 10.0),
    default: Value::Number(1.0),
};

const BETA: Definition = Definition {
    name: "beta",
    what: "influence of a node's score on an ant's choice (exponent β)",
    kind: Kind::Number(0.0, 20.0),
    default: Value::Number(3.0),
};

const EXPLOIT: Definition = Definition {
    name: "q0",
    what: "probability that an ant takes the best node instead of a random one",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.5),
};

const EVAPORATION: Definition = Definition {
    name: "rho",
    what: "share of the pheromone that is replaced in each iteration (ρ)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.1),
};

const ANTS: Definition = Definition {
    name: "ants",
    what: "number of ants per iteration",
    kind: Kind::Count(1, 10_000),
    default: Value::Count(10),
};

const ITERATIONS: Definition = Definition {
    name: "iterations",
    what: "number of iterations per service or group",
    kind: Kind::Count(1, 100_000),
    default: Value::Count(20),
};

const ANSWER: Definition = Definition {
    name: "answer",
    what: "whether a single service's node is chosen by the final pheromone levels and node \
        scores, or by the best ant",
    kind: Kind::Choice(&["pheromone", "ant"]),
    default: Value::Choice("pheromone"),
};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "aco",
        what: "uses ant colony optimisation to find nodes that score well on CPU use, memory use \
            and delay to the service's group",
        parameters: &with_shared::<17>(
            BENEFIT,
            &[ALPHA, BETA, EXPLOIT, EVAPORATION, ANTS, ITERATIONS, ANSWER],
        ),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(AntColony::new(setting)),
    group: |setting| Box::new(AntColony::new(setting)),
};

/// Initial pheromone of a node.
const INITIAL_PHEROMONE: f64 = 1.0;
const PHEROMONE_BOUNDS: (f64, f64) = (0.01, 10.0);

/// Lower bound of the heuristic, so that every node can be chosen.
const MIN_HEURISTIC: f64 = 1e-6;

/// The colony's parameters and memory. `trails` persists between calls, so earlier services of a
/// group influence later ones. Every level stays within `PHEROMONE_BOUNDS`, so evaporation never
/// rules out a node.
#[derive(Debug)]
struct AntColony {
    objectives: Objectives,
    alpha: f64,
    beta: f64,
    exploit_probability: f64,
    evaporation: f64,
    ants: u64,
    iterations: u64,
    /// True if the best ant chooses a single service's node, instead of the final pheromone levels.
    uses_best_ant: bool,
    rng: ChaCha8Rng,
    /// Pheromone by group and node.
    trails: BTreeMap<u32, Vec<f64>>,
}

/// A roulette wheel for selecting nodes. It holds the most attractive node and the cumulative
/// attractiveness for sampling.
#[derive(Debug)]
struct RouletteWheel {
    best: usize,
    sums: Vec<f64>,
}

impl RouletteWheel {
    /// Builds a wheel from the attractiveness of each node. `attractions` must not be empty.
    fn new(attractions: &[f64]) -> Self {
        Self {
            best: highest(attractions).unwrap_or(0),
            sums: attractions
                .iter()
                .scan(0.0, |sum, attraction| {
                    *sum += attraction;
                    Some(*sum)
                })
                .collect(),
        }
    }

    /// Returns the best index with probability `exploit_probability`, and otherwise samples in
    /// proportion to attraction.
    fn choose(&self, exploit: f64, rng: &mut ChaCha8Rng) -> usize {
        if unit_interval(rng) < exploit {
            return self.best;
        }
        let all = self.sums.last().copied().unwrap_or(0.0);
        let drawn = unit_interval(rng) * all;
        let index = self.sums.partition_point(|sum| *sum <= drawn);
        index.min(self.sums.len() - 1)
    }
}

impl AntColony {
    fn new(setting: Setting) -> Self {
        let parameters = &setting.parameters;
        Self {
            objectives: Objectives::new(parameters),
            alpha: parameters.number(ALPHA.name),
            beta: parameters.number(BETA.name),
            exploit_probability: parameters.number(EXPLOIT.name),
            evaporation: parameters.number(EVAPORATION.name),
            ants: parameters.count(ANTS.name),
            iterations: parameters.count(ITERATIONS.name),
            uses_best_ant: parameters.choice(ANSWER.name) == "ant",
            rng: setting.stream,
            trails: BTreeMap::new(),
        }
    }

    /// Removes and returns a group's pheromone levels, or returns initial levels if it has none or
    /// the number of nodes has changed.
    fn trail(&mut self, group: u32, nodes: usize) -> Vec<f64> {
        match self.trails.remove(&group) {
            Some(trail) if trail.len() == nodes => trail,
            _ => vec![INITIAL_PHEROMONE; nodes],
        }
    }

    fn attraction(&self, pheromone: f64, heuristic: f64) -> f64 {
        power(pheromone, self.alpha) * power(heuristic, self.beta)
    }

    fn attractions(&self, trail: &[f64], nodes: &[NodeIndex], heuristics: &[f64]) -> Vec<f64> {
        nodes
            .iter()
            .zip(heuristics)
            .map(|(node, heuristic)| self.attraction(trail[*node], *heuristic))
            .collect()
    }

    /// Evaporates pheromone on all nodes, then adds `deposits`.
    fn update(&self, trail: &mut [f64], deposits: impl Iterator<Item = (NodeIndex, f64)>) {
        for pheromone in trail.iter_mut() {
            *pheromone *= 1.0 - self.evaporation;
        }
        for (node, amount) in deposits {
            trail[node] += self.evaporation * amount;
        }
        for pheromone in trail.iter_mut() {
            *pheromone = pheromone.clamp(PHEROMONE_BOUNDS.0, PHEROMONE_BOUNDS.1);
        }
    }

    /// Runs all iterations for one service and returns the index of the best node that an ant
    /// chose.
    fn search(&mut self, trail: &mut [f64], nodes: &[NodeIndex], heuristics: &[f64]) -> usize {
        let mut found: Option<usize> = None;
        for _ in 0..self.iterations {
            let wheel = RouletteWheel::new(&self.attractions(trail, nodes, heuristics));
            let mut best = wheel.choose(self.exploit_probability, &mut self.rng);
            for _ in 1..self.ants {
                let chosen = wheel.choose(self.exploit_probability, &mut self.rng);
                if heuristics[chosen] > heuristics[best] {
                    best = chosen;
                }
            }
            self.update(trail, std::iter::once((nodes[best], heuristics[best])));
            if found.is_none_or(|found| heuristics[found] < heuristics[best]) {
                found = Some(best);
            }
        }
        found.unwrap_or(0)
    }

    /// Lets one ant place the services of a group in order. Returns `None` if time runs out first.
    fn walk(
        &mut self,
        cluster: &Cluster<'_>,
        trail: &[f64],
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> Option<Vec<Option<NodeIndex>>> {
        let mut cluster = cluster.clone();
        let mut chosen = Vec::with_capacity(pods.len());
        for pod in pods {
            if time_up() {
                return None;
            }
            let nodes = cluster.candidates(*pod);
            let values = self.objectives.scoring(&cluster, *pod).values(&nodes);
            let heuristics: Vec<f64> = values
                .into_iter()
                .map(|value| value.max(MIN_HEURISTIC))
                .collect();
            let node = (!nodes.is_empty()).then(|| {
                let wheel = RouletteWheel::new(&self.attractions(trail, &nodes, &heuristics));
                nodes[wheel.choose(self.exploit_probability, &mut self.rng)]
            });
            if let Some(node) = node {
                cluster.put(*pod, node);
            }
            chosen.push(node);
        }
        Some(chosen)
    }
}

/// Returns `x` to the power of `p`, with fast paths for the paper's exponents.
fn power(x: f64, p: f64) -> f64 {
    match p {
        1.0 => x,
        3.0 => x * x * x,
        p => libm::pow(x, p),
    }
}

impl Scorer for AntColony {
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
        let heuristics: Vec<f64> = values
            .iter()
            .map(|value| value.max(MIN_HEURISTIC))
            .collect();
        let group = cluster.problem().services()[service].group;
        let mut trail = self.trail(group, cluster.problem().hosts().len());
        let found = self.search(&mut trail, nodes, &heuristics);
        let scores = if self.uses_best_ant {
            favoured(found, &values, self.objectives.rounded)
        } else {
            let attractions: Vec<f64> = nodes
                .iter()
                .zip(&heuristics)
                .map(|(node, heuristic)| trail[*node] * power(*heuristic, self.beta))
                .collect();
            let max = attractions
                .iter()
                .copied()
                .fold(f64::MIN_POSITIVE, f64::max);
            let shares: Vec<f64> = attractions
                .iter()
                .map(|attraction| attraction / max)
                .collect();
            marks(&shares, self.objectives.rounded)
        };
        self.trails.insert(group, trail);
        scores
    }
}

impl GroupScheduler for AntColony {
    /// Returns the plan of the best ant, ranked by the number of services placed and then by group
    /// score.
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan {
        let Some(first) = pods.first() else {
            return GroupPlan::new(Vec::new(), 0);
        };
        let group = cluster.problem().services()[*first].group;
        let mut trail = self.trail(group, cluster.problem().hosts().len());
        let mut found: Option<Ant> = None;
        let mut tried = 0;
        'all: for _ in 0..self.iterations {
            let mut best: Option<Ant> = None;
            for _ in 0..self.ants {
                let Some(nodes) = self.walk(cluster, &trail, pods, time_up) else {
                    break 'all;
                };
                tried += 1;
                let ant = Ant::new(&self.objectives, cluster, pods, nodes);
                best = best.filter(|best| !ant.beats(best)).or(Some(ant));
            }
            let Some(best) = best else { break };
            let share = best.worth / pods.len() as f64;
            let deposits = best.nodes.iter().flatten().map(|node| (*node, share));
            self.update(&mut trail, deposits);
            found = found.filter(|found| !best.beats(found)).or(Some(best));
        }
        self.trails.insert(group, trail);
        let Some(found) = found else {
            return GroupPlan {
                makeshift: pods.len(),
                ..GroupPlan::new(greedy(&self.objectives, cluster, pods), tried)
            };
        };
        GroupPlan::new(found.nodes, tried)
    }
}

/// The solution that one ant has built.
#[derive(Debug)]
struct Ant {
    nodes: Vec<Option<NodeIndex>>,
    placed: usize,
    worth: f64,
}

impl Ant {
    fn new(
        objectives: &Objectives,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        nodes: Vec<Option<NodeIndex>>,
    ) -> Self {
        let worth = GroupEvaluator::new(objectives, cluster, settled(pods, &nodes)).worth();
        Self {
            placed: nodes.iter().flatten().count(),
            nodes,
            worth,
        }
    }

    fn beats(&self, other: &Self) -> bool {
        self.placed > other.placed || (self.placed == other.placed && self.worth > other.worth)
    }
}

#[cfg(test)]
mod tests {
    use super::super::find;
    use super::super::tests::{regions, setting};
    use super::*;
    use rand::SeedableRng;

    fn is_near(counts: [i32; 4], expected: [i32; 4]) -> bool {
        counts
            .iter()
            .zip(expected)
            .all(|(count, expected)| (count - expected).abs() < 250)
    }

    #[test]
    fn node_choice_mixes_sampling_and_exploitation() {
        let wheel = RouletteWheel::new(&[1.0, 0.0, 2.0, 1.0]);
        let mut rng = ChaCha8Rng::seed_from_u64(5);
        let mut drawn = [[0; 4]; 3];
        for (exploit, drawn) in [0.0, 0.5, 1.0].iter().zip(&mut drawn) {
            (0..8000).for_each(|_| drawn[wheel.choose(*exploit, &mut rng)] += 1);
        }
        assert!(is_near(drawn[0], [2000, 0, 4000, 2000]), "{drawn:?}");
        assert!(is_near(drawn[1], [1000, 0, 6000, 1000]), "{drawn:?}");
        assert_eq!((drawn[2], drawn[0][1]), ([0, 0, 8000, 0], 0));
    }

    #[test]
    fn pheromone_evaporates_and_is_deposited() {
        let colony = AntColony::new(setting(find("aco").expect("ants"), &[], 1));
        let mut trail = vec![1.0, 1.0, 0.01];
        colony.update(&mut trail, std::iter::once((1, 0.5)));
        for (actual, expected) in trail.iter().zip([0.9, 0.95, 0.01]) {
            assert!((actual - expected).abs() < 1e-12, "{trail:?}");
        }
    }

    #[test]
    fn pheromone_persists_per_group() {
        let problem = regions(3, 2, 3);
        let mut colony = AntColony::new(setting(find("aco").expect("ants"), &[], 1));
        let mut cluster = Cluster::empty(&problem);
        let nodes = cluster.candidates(0);
        let scores = colony.scores(&cluster, 0, &nodes);
        let best = highest(&scores).expect("a node");
        assert!(colony.trails[&0][best] > colony.trails[&0].iter().sum::<f64>() / 6.0);
        cluster.put(0, best);
        let after = colony.scores(&cluster, 1, &nodes);
        assert_eq!(highest(&after), Some(best), "{after:?}");
    }
}
