//! The default solver, an anytime search: greedy start, multilevel annealing and kicks.
//!
//! - A small problem starts with TraDE's greedy algorithm ([`Pga`]), so the result
//!   is never worse than that. Without a proof of optimality, it is rerun at the end with other
//!   numbers of workers.
//! - Placements are then grown from scratch. Communicating services are merged repeatedly, and the
//!   levels are annealed from the coarsest to the original (`multilevel`). With many nodes,
//!   services are first assigned to `regions`. The worse half of the candidates is dropped
//!   repeatedly.
//! - `cycles` improve them: co-located services are merged again and annealed from a random
//!   temperature, which may move whole applications or only single services. The better parts of
//!   each result are adopted (`recombine`). Large problems run several cycles in parallel.
//! - A small problem does this in rounds of increasing length. Each round ends with kicks
//!   (`kick`), which a `local_search` repairs and which are undone if the result is worse.
//!   Branch and bound then tries to prove optimality, which ends the search.
//!
//! A large problem first grows one placement with few trials, in case time is short. A separate
//! search then assigns services to regions (`region_assignment`). After that, re-solving each
//! region (`region_refinement`) alternates with global cycles. The outline and each region have
//! few nodes, so they use tables of costs and population methods (`tables`).
//!
//! If the problem has a workload, the search for its cost only gives the start of one for its
//! [response time](super::response_time).
//!
//! All phases stop by counting trials, never by an own clock, and parallel work does not depend on
//! the number of CPUs. The result is therefore the same on every machine.
//!
//! Regions and merged services gain the most. To judge a stage, disable it, give its trials to the
//! others, and compare the costs on the same problems and seeds. Use many seeds, as they alone can
//! change the cost of a small problem by a factor of two.
//!
//! Not every stage helps every problem. Regions make the result worse if the nodes form no distinct
//! groups, and cycles do if moves have a price. The greedy start only bounds the cost, and the
//! quick first placement matters only under a time limit.

mod anneal;
mod best_placement;
mod coarsening;
mod construction;
mod cycles;
mod delay_table;
mod kick;
mod local_search;
mod multilevel_annealing;
mod population;
mod problem_properties;
mod recombine;
mod region_assignment;
mod region_clustering;
mod region_refinement;
mod search_space;
mod subproblem;
mod tables;
#[cfg(test)]
mod tests;

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};

use super::branch_and_bound::prove_within_reach;
use super::parallel_greedy::Pga;
use super::problem::Weights;
use super::{
    Evaluator, IGNORE_PROGRESS, Objective, OnProgress, Placed, Placement, Placer, Policy, Problem,
    TimeUp, response_time, start,
};
use best_placement::{BestPlacement, descend, revert_useless_moves};
use local_search::LocalSearch;
use multilevel_annealing::SearchContext;
use search_space::SearchSpace;

const EFFORT: Definition = Definition {
    name: "effort",
    what: "number of annealing moves to try per service and node, if the time limit allows",
    kind: Kind::Count(0, 1_000_000),
    default: Value::Count(100),
};

const KICKS: Definition = Definition {
    name: "kicks",
    what: "maximum number of random perturbations used to escape local optima in small problems",
    kind: Kind::Count(0, 1_000_000_000),
    default: Value::Count(2000),
};

const OBJECTIVE: Definition = Definition {
    name: "objective",
    what: "what to minimise; `auto` is the predicted response time if an application's requests are \
        known, and otherwise the cost of traffic",
    kind: Kind::Choice(&["auto", "traffic"]),
    default: Value::Choice("auto"),
};

/// The divisor of a small problem's budget for the cost of traffic, if that search only gives a
/// start. A large problem needs the whole budget, as annealing on the time improves it little.
const START_DIVISOR: u64 = 10;

pub(super) const POLICY: Policy = Policy {
    name: "search",
    what: "longhaul's own anytime search, which improves a greedy placement by multilevel \
        annealing and random perturbations",
    parameters: &[EFFORT, KICKS, OBJECTIVE],
    build: |setting| {
        let search = Search {
            effort: setting.parameters.count(EFFORT.name),
            kicks: setting.parameters.count(KICKS.name),
            stream: setting.stream,
        };
        match setting.parameters.choice(OBJECTIVE.name) {
            "traffic" => Box::new(search),
            _ => Box::new(ResponseTimeSearch(search)),
        }
    },
};

/// Scales the step budget of the final branch and bound for a small problem. The budget is `effort`
/// × this value / (services × nodes), which takes about a second by default.
///
/// After each earlier round that is long enough, branch and bound gets as many steps as the round
/// had trials, because many problems can be proven optimal early. Both budgets shrink if services
/// have many links.
const PROOF_STEPS: u64 = 10_000_000;

/// If services × nodes exceeds this value, optimality proofs would dominate the running time.
/// Intermediate proofs then get at most the final budget divided by `WIDE_DIVISOR`.
const WIDE_SIZE: u64 = 1000;
const WIDE_DIVISOR: u64 = 4;

/// Multiplier of `effort` for small problems, which spend their trials in independent rounds.
const SMALL_EFFORT_FACTOR: u64 = 24;
/// Trials per service and node in each of the first [`FIRST_ROUNDS`] rounds. Later rounds double.
const FIRST_ROUND_TRIALS: u64 = 16;
const FIRST_ROUNDS: u32 = 4;
/// Minimum trials per service and node for a search round to end with an attempt to prove
/// optimality. After shorter rounds, more annealing is a better use of the time.
const MIN_PROOF_TRIALS: u64 = 64;

/// Worker counts with which the greedy algorithm is rerun if optimality was not proven.
const WORKERS: [usize; 3] = [1, 8, 32];

#[derive(Debug)]
pub struct Search {
    /// Search budget, in annealing trials per service and node.
    pub effort: u64,
    /// Number of random perturbations (kicks) for small problems.
    pub kicks: u64,
    pub stream: ChaCha8Rng,
}

impl Placer for Search {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        self.improve(problem, &start(problem), time_up)
    }

    fn place_telling(
        &mut self,
        problem: &Problem,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        self.improve_with_progress(problem, &start(problem), time_up, on_progress)
    }
}

/// Minimises the response time where it can be predicted, and otherwise the cost.
#[derive(Debug)]
struct ResponseTimeSearch(Search);

impl Placer for ResponseTimeSearch {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        self.place_telling(problem, time_up, IGNORE_PROGRESS)
    }

    fn place_telling(
        &mut self,
        problem: &Problem,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        if !self.minimises_time(problem) {
            return self.0.place_telling(problem, time_up, on_progress);
        }
        let is_small = problem_properties::is_small(problem);
        let divisor = if is_small { START_DIVISOR } else { 1 };
        let mut search = Search {
            effort: self.0.effort.div_ceil(divisor),
            kicks: self.0.kicks / divisor,
            stream: self.0.stream.clone(),
        };
        let start = search.place(problem, time_up);
        response_time::minimise(problem, start, self.0.effort, &mut self.0.stream, time_up)
    }

    /// Weights and prices are terms of the cost, so they select it.
    fn minimises_time(&self, problem: &Problem) -> bool {
        let unpriced = Objective {
            max_moves: problem.objective().max_moves,
            ..Objective::default()
        };
        problem.workload().is_some()
            && *problem.objective() == unpriced
            && problem.draft().weights == Weights::default()
    }
}

impl Search {
    pub fn improve(&mut self, problem: &Problem, start: &Placement, time_up: TimeUp<'_>) -> Placed {
        self.improve_with_progress(problem, start, time_up, IGNORE_PROGRESS)
    }

    fn improve_with_progress(
        &mut self,
        problem: &Problem,
        start: &Placement,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        let size = (problem.services().len() * problem.hosts().len()) as u64;
        let mut best = BestPlacement::with_progress(problem, start.clone(), on_progress);
        let mut context = SearchContext {
            trials: 0,
            time_up,
            on_progress,
        };
        let mut proven = false;
        let mut other_steps = 0;
        if problem_properties::is_small(problem) {
            best.offer(
                Pga::default()
                    .improve(problem, start.clone(), time_up)
                    .placement,
            );
            best.offer(descend(problem, best.placement.clone(), time_up));
            let total_trials = self
                .effort
                .saturating_mul(SMALL_EFFORT_FACTOR)
                .saturating_mul(size);
            (proven, other_steps) = self.rounds(
                &SearchSpace::new(problem),
                total_trials,
                &mut best,
                &mut context,
            );
            // The greedy result depends on the number of workers, and no such result should beat
            // the search.
            for workers in WORKERS {
                if !(proven || best.is_ideal() || time_up()) {
                    best.take(
                        &Pga { workers }
                            .improve(problem, start.clone(), time_up)
                            .placement,
                    );
                }
            }
        } else if !best.is_ideal() && !time_up() {
            let space = SearchSpace::new(problem);
            if self.effort > 0 {
                best.take(&construction::grow_quickly(
                    &space,
                    &mut context,
                    &mut self.stream,
                ));
                // The next feasible candidate will take a long time to find, so repair this one.
                if !best.rank.is_allowed() {
                    best.offer(descend(problem, best.placement.clone(), time_up));
                }
            }
            let trials = self.effort.saturating_mul(size);
            let found = construction::round(&space, trials, &mut context, &mut self.stream);
            best.offer(descend(problem, found, time_up));
        }
        best.offer(descend(problem, best.placement.clone(), time_up));
        let proven = proven || best.is_ideal();
        let tried = context.trials + other_steps;
        Placed {
            proven,
            placement: revert_useless_moves(problem, best.placement),
            tried,
            makeshift: 0,
        }
    }

    /// Runs search rounds, each followed by random perturbations (kicks) and, if the round is long
    /// enough, an attempt to prove optimality by branch and bound. Returns whether optimality was
    /// proven, and the number of kicks and branch-and-bound steps.
    fn rounds(
        &mut self,
        space: &SearchSpace<'_>,
        total_trials: u64,
        best: &mut BestPlacement<'_>,
        context: &mut SearchContext<'_>,
    ) -> (bool, u64) {
        let size = space.size();
        // The cost of kicks and proof steps grows with the links per service.
        let link_factor = 1 + space.mean_links() / 8;
        let all_kicks = self.kicks / link_factor;
        let mut number = 0u32;
        let mut kicks = 0;
        let mut steps = 0;
        while !best.is_ideal() && !(context.time_up)() {
            number += 1;
            let length = (FIRST_ROUND_TRIALS << number.saturating_sub(FIRST_ROUNDS).min(40))
                .saturating_mul(size);
            let left = total_trials.saturating_sub(context.trials);
            let last = length >= left;
            let trials = length.min(left);
            let found = construction::round(space, trials, context, &mut self.stream);
            let mut found = BestPlacement::with_progress(best.problem, found, context.on_progress);
            let share = all_kicks as f64 * trials as f64 / (total_trials as f64).max(1.0);
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
            // The share is at most `all_kicks`.
            let max_kicks = if last {
                all_kicks.saturating_sub(kicks)
            } else {
                share as u64
            };
            kicks += self.kick(&mut found, max_kicks, context.time_up);
            best.take(&found.placement);
            let final_steps = self.effort.saturating_mul(PROOF_STEPS) / size.max(1) / link_factor;
            let max_steps = match () {
                () if last => final_steps,
                () if size > WIDE_SIZE => (trials / link_factor).min(final_steps / WIDE_DIVISOR),
                () => trials / link_factor,
            };
            if last || trials >= MIN_PROOF_TRIALS * size {
                let placement = best.placement.clone();
                let proof = prove_within_reach(best.problem, placement, max_steps, context.time_up);
                best.offer(proof.placement);
                steps += proof.tried;
                if last || proof.proven {
                    return (proof.proven, kicks + steps);
                }
            }
        }
        (false, kicks + steps)
    }

    /// Applies up to `max_kicks` random perturbations to `best` and returns how many were applied.
    fn kick(&mut self, best: &mut BestPlacement<'_>, max_kicks: u64, time_up: TimeUp<'_>) -> u64 {
        let mut search = LocalSearch::new(Evaluator::new(best.problem, best.placement.clone()));
        let mut kicks = 0;
        while kicks < max_kicks && !best.is_ideal() && !time_up() {
            kicks += 1;
            let before = search.evaluator().rank();
            let kicked = kick::kick(&mut search, &mut self.stream);
            if kicked {
                search.run(time_up);
            }
            let after = search.evaluator().rank();
            if !kicked || before.beats(after) {
                search.undo();
            } else {
                search.keep();
                if after.beats(before) {
                    best.offer(search.evaluator().placement().clone());
                }
            }
        }
        kicks
    }
}
