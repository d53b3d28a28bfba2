//! Simulated annealing on the predicted response time.
//!
//! Parallel calls and full nodes make that time no sum over pairs of services, so services cannot
//! be merged as for the cost of traffic. A trial instead moves a whole group, and makes room for
//! it.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use longhaul_core::random::unit_interval;
use longhaul_core::topology::NodeIndex;

use super::Predictor;
use crate::placement::problem::ServiceIndex;
use crate::placement::{Evaluator, Placed, Placement, Problem, TimeUp};

/// The share of the response time that moves must save. The prediction is not more exact.
pub const MIN_GAIN: f64 = 0.01;

/// The share of the response time that may be given up so that fewer services move.
const STAY_BONUS: f64 = 0.002;

/// Trials per unit of effort, service and node.
const TRIALS: u64 = 3;
/// The least trials per unit of effort.
const MIN_TRIALS: u64 = 150;
/// The most trials per unit of effort, times the size of a prediction.
const MAX_WORK: u64 = 400_000;

/// The number of times that the temperature falls.
const ROUNDS: u64 = 6;
/// The first and last temperature of a round, as shares of the best response time so far.
const TEMPERATURES: (f64, f64) = (0.1, 0.000_5);

/// The probabilities that a trial moves all services of a node, or a connected group of them.
const WHOLE_NODE: f64 = 0.1;
const GROUP: f64 = 0.35;

/// The violation of constraints, and the score of the prediction.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
struct TimeRank(f64, f64);

struct Annealing<'a, 'r> {
    problem: &'a Problem,
    predictor: Predictor<'a>,
    evaluator: Evaluator<'a>,
    peers: Vec<Vec<ServiceIndex>>,
    /// The services that are not pinned.
    movable: Vec<ServiceIndex>,
    /// The moves of the current trial: each service and its former node.
    undo_log: Vec<(ServiceIndex, NodeIndex)>,
    rng: &'r mut ChaCha8Rng,
}

/// Returns the fastest placement that is found from `start`, which also breaks ties.
pub(in crate::placement) fn minimise(
    problem: &Problem,
    start: Placed,
    effort: u64,
    rng: &mut ChaCha8Rng,
    time_up: TimeUp<'_>,
) -> Placed {
    let services = 0..problem.services().len();
    let movable = Vec::from_iter(services.filter(|service| problem.pinned(*service).is_none()));
    let Some(predictor) = Predictor::new(problem).filter(|_| !movable.is_empty()) else {
        return start;
    };
    let size = (movable.len() * problem.hosts().len()) as u64;
    let trials = (TRIALS * size)
        .max(MIN_TRIALS)
        .min(MAX_WORK.div_ceil(predictor.size() as u64))
        .saturating_mul(effort);

    let mut annealing = Annealing {
        problem,
        peers: predictor.peers(),
        predictor,
        evaluator: Evaluator::new(problem, start.placement.clone()),
        movable,
        undo_log: Vec::new(),
        rng,
    };
    let mut best = (annealing.rank(), start.placement);
    let mut tried = start.tried;
    for _ in 0..ROUNDS {
        tried += annealing.round(trials / ROUNDS, &mut best, time_up);
    }
    Placed::new(annealing.with_few_moves(best, time_up), tried)
}

impl Annealing<'_, '_> {
    fn rank(&mut self) -> TimeRank {
        let prediction = self.predictor.predict(self.evaluator.placement());
        TimeRank(self.evaluator.rank().violation, prediction.score())
    }

    fn below(&mut self, count: usize) -> usize {
        usize::try_from(self.rng.next_u64() % count as u64).unwrap_or(0)
    }

    /// Cools down from the best placement, and returns the number of trials.
    fn round(&mut self, trials: u64, best: &mut (TimeRank, Placement), time_up: TimeUp<'_>) -> u64 {
        self.evaluator = Evaluator::new(self.problem, best.1.clone());
        let mut rank = best.0;
        let mut temperature = TEMPERATURES.0 * self.predictor.predict(&best.1).millis;
        let cooling = libm::pow(TEMPERATURES.1 / TEMPERATURES.0, 1.0 / trials.max(1) as f64);

        for trial in 0..trials {
            if time_up() {
                return trial;
            }
            temperature *= cooling;
            self.perturb();
            if !self.undo_log.is_empty() && self.evaluator.rank().violation <= rank.0 {
                let next = self.rank();
                let allowed = -temperature * libm::log(1.0 - unit_interval(self.rng));
                if next <= TimeRank(rank.0, rank.1 + allowed) {
                    rank = next;
                    self.undo_log.clear();
                }
            }
            while let Some((service, node)) = self.undo_log.pop() {
                self.evaluator.apply(service, node);
            }
            if rank < best.0 {
                *best = (rank, self.evaluator.placement().clone());
            }
        }
        trials
    }

    /// Moves a random service or group to a random node, or to that of a peer.
    fn perturb(&mut self) {
        let position = self.below(self.movable.len());
        let service = self.movable[position];
        let from = self.evaluator.node(service);
        let peer = self.below(2 * self.peers[service].len() + 1);
        let to = match self.peers[service].get(peer) {
            Some(peer) if self.evaluator.node(*peer) != from => self.evaluator.node(*peer),
            _ => self.below(self.problem.hosts().len()),
        };
        if to == from {
            return;
        }

        let mut displaced = self.members(to);
        let kind = unit_interval(self.rng);
        if kind < WHOLE_NODE {
            for member in self.members(from) {
                self.shift(member, to);
            }
            for member in displaced {
                self.shift(member, from);
            }
            return;
        }
        self.shift(service, to);
        if kind < WHOLE_NODE + GROUP {
            self.pull_peers(from, to);
        }

        // An exchange may also relieve a node that has room, but too much load.
        let mut exchanges = self.below(4) == 0;
        while !displaced.is_empty() && (exchanges || !self.evaluator.loads().is_within(to)) {
            let position = self.below(displaced.len());
            let member = displaced.swap_remove(position);
            let other = self.below(self.problem.hosts().len());
            let goes_back = exchanges || !self.evaluator.fits(member, other) || self.below(2) == 0;
            self.shift(member, if goes_back { from } else { other });
            exchanges = false;
        }
    }

    /// Lets the peers of the moved services follow them, and then their peers, up to a random size.
    fn pull_peers(&mut self, from: NodeIndex, to: NodeIndex) {
        let follows = unit_interval(self.rng).sqrt();
        let mut next = 0;
        while let Some(&(moved, _)) = self.undo_log.get(next) {
            for index in 0..self.peers[moved].len() {
                let peer = self.peers[moved][index];
                if self.evaluator.node(peer) == from && unit_interval(self.rng) < follows {
                    self.shift(peer, to);
                }
            }
            next += 1;
        }
    }

    fn members(&self, node: NodeIndex) -> Vec<ServiceIndex> {
        let movable = self.movable.iter().copied();
        movable
            .filter(|service| self.evaluator.node(*service) == node)
            .collect()
    }

    fn shift(&mut self, service: ServiceIndex, to: NodeIndex) {
        let from = self.evaluator.node(service);
        if from != to && self.problem.allows(service, to) {
            self.undo_log.push((service, from));
            self.evaluator.apply(service, to);
        }
    }

    /// Takes back the moves that gain too little: all of them, or else single ones.
    fn with_few_moves(&mut self, best: (TimeRank, Placement), time_up: TimeUp<'_>) -> Placement {
        let (TimeRank(violation, score), placement) = best;
        let millis = self.predictor.predict(&placement).millis;
        let is_allowed = |current: &Placement| {
            let mut services = current.iter();
            services.all(|(service, node)| self.problem.allows(service, node))
        };
        if let Some(current) = self.problem.current().filter(is_allowed) {
            self.evaluator = Evaluator::new(self.problem, current.clone());
            if self.rank() <= TimeRank(violation, score + MIN_GAIN * millis) {
                return current;
            }
        }

        self.evaluator = Evaluator::new(self.problem, placement);
        // Moves that gain nothing go first, so that they use none of the bonus.
        for bonus in [f64::EPSILON.sqrt(), STAY_BONUS] {
            for (service, spec) in self.problem.services().iter().enumerate() {
                let node = self.evaluator.node(service);
                let home = spec.current.filter(|home| *home != node && !time_up());
                if let Some(home) = home.filter(|home| self.problem.allows(service, *home)) {
                    self.evaluator.apply(service, home);
                    if self.rank() > TimeRank(violation, score + bonus * millis) {
                        self.evaluator.apply(service, node);
                    }
                }
            }
        }
        self.evaluator.placement().clone()
    }
}
