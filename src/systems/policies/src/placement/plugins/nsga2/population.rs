//! [`GenerationLoop`]: the generation loop of NSGA-II, with selection by rank and crowding.

use rand_chacha::ChaCha8Rng;

use crate::placement::TimeUp;
use longhaul_core::random::{below, unit_interval};

use super::genetic_operators::{crossover, mutation, nearest};
use super::non_dominated_sort::{Fitness, crowding, fronts};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct GenerationLoop {
    pub(super) population: usize,
    pub(super) generations: u64,
    pub(super) crossover: f64,
    pub(super) crossover_eta: f64,
    pub(super) mutation: f64,
    pub(super) mutation_eta: f64,
    pub(super) tournament: usize,
}

/// For each service, the index of its node among its candidate nodes.
pub(super) type Genome = Vec<usize>;

/// A genome with its fitness, front rank and crowding distance.
#[derive(Debug, Clone)]
pub(super) struct Individual {
    pub(super) genome: Genome,
    pub(super) fitness: Fitness,
    pub(super) rank: usize,
    pub(super) crowding: f64,
}

impl GenerationLoop {
    /// Evolves a population and returns the last generation and the number of generations. `counts`
    /// holds the number of candidate nodes per service.
    pub(super) fn run(
        &self,
        counts: &[usize],
        rng: &mut ChaCha8Rng,
        time_up: TimeUp<'_>,
        evaluate: &dyn Fn(&Genome) -> Fitness,
    ) -> (Vec<Individual>, u64) {
        let mut genomes: Vec<Genome> = Vec::with_capacity(self.population);
        for _ in 0..self.population {
            genomes.push(counts.iter().map(|count| below(rng, *count)).collect());
        }
        let mut parents = self.survivors(evaluate_all(genomes, evaluate));
        for generation in 0..self.generations {
            if time_up() {
                return (parents, generation);
            }
            let children = self.children(&parents, counts, rng);
            let mut all: Vec<(Genome, Fitness)> = parents
                .into_iter()
                .map(|parent| (parent.genome, parent.fitness))
                .collect();
            all.extend(evaluate_all(children, evaluate));
            parents = self.survivors(all);
        }
        (parents, self.generations)
    }

    fn children(
        &self,
        parents: &[Individual],
        counts: &[usize],
        rng: &mut ChaCha8Rng,
    ) -> Vec<Genome> {
        let mut children = Vec::with_capacity(self.population + 1);
        while children.len() < self.population {
            let mut first = self.parent(parents, rng).genome.clone();
            let mut second = self.parent(parents, rng).genome.clone();
            if unit_interval(rng) < self.crossover {
                for ((first, second), count) in first.iter_mut().zip(&mut second).zip(counts) {
                    let genes = (*first as f64, *second as f64);
                    let (near, far) = crossover(genes, unit_interval(rng), self.crossover_eta);
                    *first = nearest(near, *count);
                    *second = nearest(far, *count);
                }
            }
            for mut child in [first, second] {
                self.mutate(&mut child, counts, rng);
                children.push(child);
            }
        }
        children.truncate(self.population);
        children
    }

    fn mutate(&self, genome: &mut Genome, counts: &[usize], rng: &mut ChaCha8Rng) {
        for (gene, count) in genome.iter_mut().zip(counts) {
            if unit_interval(rng) < self.mutation {
                let range = count.saturating_sub(1) as f64;
                let change = mutation(unit_interval(rng), self.mutation_eta) * range;
                *gene = nearest(*gene as f64 + change, *count);
            }
        }
    }

    /// Selects a parent by tournament: lowest rank, then largest crowding distance, then first
    /// drawn.
    fn parent<'p>(&self, parents: &'p [Individual], rng: &mut ChaCha8Rng) -> &'p Individual {
        let mut winner = &parents[below(rng, parents.len())];
        for _ in 1..self.tournament {
            let rival = &parents[below(rng, parents.len())];
            if (rival.rank, -rival.crowding) < (winner.rank, -winner.crowding) {
                winner = rival;
            }
        }
        winner
    }

    /// Selects the next generation by front, and by crowding distance within the last front.
    fn survivors(&self, all: Vec<(Genome, Fitness)>) -> Vec<Individual> {
        let (genomes, fitness): (Vec<Genome>, Vec<Fitness>) = all.into_iter().unzip();
        let mut survivors = Vec::with_capacity(self.population);
        for (rank, front) in fronts(&fitness).into_iter().enumerate() {
            let distances = crowding(&fitness, &front);
            let mut members: Vec<usize> = (0..front.len()).collect();
            let left = self.population - survivors.len();
            if members.len() > left {
                members.sort_by(|a, b| distances[*b].total_cmp(&distances[*a]).then(a.cmp(b)));
                members.truncate(left);
            }
            survivors.extend(members.into_iter().map(|member| Individual {
                genome: genomes[front[member]].clone(),
                fitness: fitness[front[member]],
                rank,
                crowding: distances[member],
            }));
            if survivors.len() == self.population {
                break;
            }
        }
        survivors
    }
}

fn evaluate_all(
    genomes: Vec<Genome>,
    evaluate: &dyn Fn(&Genome) -> Fitness,
) -> Vec<(Genome, Fitness)> {
    genomes
        .into_iter()
        .map(|genome| {
            let fitness = evaluate(&genome);
            (genome, fitness)
        })
        .collect()
}
