//! NSGA-II: a genetic search for the Pareto front of CPU usage, memory usage and delay.

mod genetic_operators;
mod non_dominated_sort;
mod population;

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{NO_DEADLINE, Policy, Setting, TimeUp};
use longhaul_core::topology::NodeIndex;

use self::non_dominated_sort::Fitness;
use self::population::{GenerationLoop, Genome, Individual};
use super::group_evaluator::{GroupEvaluator, greedy, settled};
use super::objectives::{Objectives, highest};
use super::parameters::{BENEFIT, with_shared};
use super::placer::placer;
use super::score_conversion::favoured;
use super::{GroupPlan, GroupScheduler, Plugin};

const POPULATION: Definition = Definition {
    name: "population",
    what: "individuals per generation",
    kind: Kind::Count(2, 10_000),
    default: Value::Count(50),
};

const GENERATIONS: Definition = Definition {
    name: "generations",
    what: "number of generations after the initial one",
    kind: Kind::Count(0, 100_000),
    default: Value::Count(50),
};

const CROSSOVER: Definition = Definition {
    name: "crossover_rate",
    what: "probability of a crossover (simulated binary crossover)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.9),
};

const CROSSOVER_ETA: Definition = Definition {
    name: "crossover_eta",
    what: "distribution index of crossovers; higher values keep children closer to their parents",
    kind: Kind::Number(0.0, 1000.0),
    default: Value::Number(20.0),
};

const MUTATION: Definition = Definition {
    name: "mutation_rate",
    what: "probability that a gene changes (polynomial mutation)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.1),
};

const MUTATION_ETA: Definition = Definition {
    name: "mutation_eta",
    what: "distribution index of mutations; higher values mean smaller changes",
    kind: Kind::Number(0.0, 1000.0),
    default: Value::Number(20.0),
};

const TOURNAMENT: Definition = Definition {
    name: "tournament",
    what: "tournament size for the selection of parents",
    kind: Kind::Count(1, 1000),
    default: Value::Count(2),
};

const OBJECTIVES: Definition = Definition {
    name: "objectives",
    what: "whether CPU, memory and delay are three separate objectives, or CPU and memory are \
        averaged into one",
    kind: Kind::Choice(&["three", "two"]),
    default: Value::Choice("three"),
};

const ANSWER: Definition = Definition {
    name: "answer",
    what: "which solution to take from the Pareto front: the most isolated (crowding), the \
        highest-scoring (weighted), or the closest to the ideal point (knee)",
    kind: Kind::Choice(&["crowding", "weighted", "knee"]),
    default: Value::Choice("crowding"),
};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "nsga2",
        what: "uses the genetic algorithm NSGA-II to trade off CPU use, memory use and delay to \
            the service's group",
        parameters: &with_shared::<19>(
            BENEFIT,
            &[
                POPULATION,
                GENERATIONS,
                CROSSOVER,
                CROSSOVER_ETA,
                MUTATION,
                MUTATION_ETA,
                TOURNAMENT,
                OBJECTIVES,
                ANSWER,
            ],
        ),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(Nsga2::new(setting)),
    group: |setting| Box::new(Nsga2::new(setting)),
};

#[derive(Debug)]
struct Nsga2 {
    objectives: Objectives,
    generations: GenerationLoop,
    two_objectives: bool,
    answer: &'static str,
    rng: ChaCha8Rng,
}

impl Nsga2 {
    fn new(setting: Setting) -> Self {
        let parameters = &setting.parameters;
        let generations = GenerationLoop {
            population: usize::try_from(parameters.count(POPULATION.name)).unwrap_or(usize::MAX),
            generations: parameters.count(GENERATIONS.name),
            crossover: parameters.number(CROSSOVER.name),
            crossover_eta: parameters.number(CROSSOVER_ETA.name),
            mutation: parameters.number(MUTATION.name),
            mutation_eta: parameters.number(MUTATION_ETA.name),
            tournament: usize::try_from(parameters.count(TOURNAMENT.name)).unwrap_or(usize::MAX),
        };
        Self {
            objectives: Objectives::new(parameters),
            generations,
            two_objectives: parameters.choice(OBJECTIVES.name) == "two",
            answer: parameters.choice(ANSWER.name),
            rng: setting.stream,
        }
    }

    /// Converts the CPU, memory and latency scores, where higher is better, into objectives to
    /// minimise.
    fn minimised(&self, [cpu, memory, latency]: [f64; 3]) -> [f64; 3] {
        if self.two_objectives {
            [1.0 - f64::midpoint(cpu, memory), 1.0 - latency, 0.0]
        } else {
            [1.0 - cpu, 1.0 - memory, 1.0 - latency]
        }
    }

    /// Selects one solution from the Pareto front, using the rule in the `answer` parameter. Ties
    /// go to the first.
    fn chosen<'i>(
        &self,
        last: &'i [Individual],
        worth: &dyn Fn(&Genome) -> f64,
    ) -> Option<&'i Genome> {
        let front: Vec<&Individual> = last
            .iter()
            .filter(|individual| individual.rank == 0)
            .collect();
        let merits: Vec<f64> = match self.answer {
            "weighted" => front
                .iter()
                .map(|individual| worth(&individual.genome))
                .collect(),
            "knee" => knee(&front),
            _ => front.iter().map(|individual| individual.crowding).collect(),
        };
        highest(&merits).map(|index| &front[index].genome)
    }
}

/// Rates each individual by its closeness to the ideal point, with each objective normalised to its
/// range.
fn knee(front: &[&Individual]) -> Vec<f64> {
    let ranges = [0, 1, 2].map(|objective| {
        let values = front
            .iter()
            .map(|individual| individual.fitness.objectives[objective]);
        let low = values.clone().fold(f64::INFINITY, f64::min);
        (low, values.fold(f64::NEG_INFINITY, f64::max))
    });
    front
        .iter()
        .map(|individual| {
            let squared_distance: f64 = individual
                .fitness
                .objectives
                .iter()
                .zip(ranges)
                .map(|(value, (low, high))| {
                    if high > low {
                        ((value - low) / (high - low)).powi(2)
                    } else {
                        0.0
                    }
                })
                .sum();
            -squared_distance
        })
        .collect()
}

impl Scorer for Nsga2 {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let scoring = self.objectives.scoring(cluster, service);
        let evaluate = |genome: &Genome| {
            let parts = scoring.parts(nodes[genome[0]]);
            Fitness {
                objectives: self.minimised([parts.cpu, parts.memory, parts.latency]),
                violation: 0.0,
            }
        };
        let mut rng = self.rng.clone();
        let (last, _) = self
            .generations
            .run(&[nodes.len()], &mut rng, NO_DEADLINE, &evaluate);
        let values = scoring.values(nodes);
        let chosen = self
            .chosen(&last, &|genome| values[genome[0]])
            .map_or(0, |genome| genome[0]);
        self.rng = rng;
        favoured(chosen, &values, self.objectives.rounded)
    }
}

impl GroupScheduler for Nsga2 {
    /// Plans a group, leaving out the services that [`greedy`] cannot place. If the chosen genome
    /// overloads nodes, the surplus services move to the best nodes with free capacity.
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan {
        let greedy = greedy(&self.objectives, cluster, pods);
        let settled: Vec<ServiceIndex> = settled(pods, &greedy).map(|(pod, _)| pod).collect();
        let options: Vec<Vec<NodeIndex>> =
            settled.iter().map(|pod| cluster.candidates(*pod)).collect();
        let counts: Vec<usize> = options.iter().map(Vec::len).collect();
        let nodes = |genome: &Genome| -> Vec<NodeIndex> {
            genome
                .iter()
                .zip(&options)
                .map(|(gene, nodes)| nodes[*gene])
                .collect()
        };
        let joint = |genome: &Genome| {
            let placed = settled.iter().copied().zip(nodes(genome));
            GroupEvaluator::new(&self.objectives, cluster, placed)
        };
        let before = cluster.loads().excess();
        let evaluate = |genome: &Genome| {
            let evaluator = joint(genome);
            Fitness {
                objectives: self.minimised(evaluator.parts()),
                violation: (evaluator.excess() - before).max(0.0),
            }
        };
        if settled.is_empty() || time_up() {
            return GroupPlan {
                makeshift: settled.len(),
                ..GroupPlan::new(greedy, 0)
            };
        }
        let mut rng = self.rng.clone();
        let (last, tried) = self.generations.run(&counts, &mut rng, time_up, &evaluate);
        let chosen = self
            .chosen(&last, &|genome| joint(genome).worth())
            .map_or_else(Vec::new, nodes);
        self.rng = rng;
        let repaired = repair(&self.objectives, cluster, &settled, &chosen);
        // If the repair failed, fall back to the greedy placement, which has a node for every
        // service.
        if repaired.len() < settled.len() {
            return GroupPlan {
                makeshift: settled.len(),
                ..GroupPlan::new(greedy, tried)
            };
        }
        let mut nodes = greedy;
        for (node, repaired) in nodes.iter_mut().flatten().zip(repaired) {
            *node = repaired;
        }
        GroupPlan::new(nodes, tried)
    }
}

/// Keeps the chosen nodes where the pods fit and moves the other pods to their best remaining
/// nodes. Returns an empty list if a pod fits nowhere.
fn repair(
    objectives: &Objectives,
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
    chosen: &[NodeIndex],
) -> Vec<NodeIndex> {
    let mut cluster = cluster.clone();
    for (pod, node) in pods.iter().zip(chosen) {
        let demand = cluster.problem().demand(*pod);
        if cluster.loads().has_room(*node, demand) {
            cluster.put(*pod, *node);
        }
    }
    for pod in pods {
        if cluster.node(*pod).is_none() {
            let nodes = cluster.candidates(*pod);
            let best = highest(&objectives.scoring(&cluster, *pod).values(&nodes));
            let Some(best) = best else { return Vec::new() };
            cluster.put(*pod, nodes[best]);
        }
    }
    pods.iter().filter_map(|pod| cluster.node(*pod)).collect()
}

#[cfg(test)]
mod tests;
