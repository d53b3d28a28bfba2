//! Tiered scoring: uses the result of a slow plug-in if it arrives in time, and that of a fast one
//! otherwise. [`Question`] holds the decision logic and reads no clock. [`Tiered`] runs the two
//! plug-ins against a [`Clock`].

use crate::parameters::{Definition, Given, Kind, Parameters, Value};
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{Policy, Setting, TimeUp};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};

use super::group_evaluator::greedy;
use super::objectives::Objectives;
use super::parameters::{BENEFIT, with_shared};
use super::placer::placer;
use super::score_conversion::{favoured, marks};
use super::{GroupPlan, GroupScheduler, Plugin, annealing, ant_colony, ilp, nsga2, worth};

/// Identifies whether the fast or the slow plug-in produced a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    Fast,
    /// The slower plug-in, which gives the better answer.
    Better,
}

/// The next action for a pending `Question`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step<A> {
    /// Wait until an answer arrives or until the given time, if any.
    Wait(Option<Moment>),
    /// Use this answer now. Outstanding work may be cancelled.
    Answer(A, Tier),
    /// The answer was already returned.
    Done,
}

/// A state machine that chooses between the answers of a fast and a slow plug-in.
///
/// The slow plug-in's answer wins if it arrives by the deadline. Otherwise the fast answer is used
/// at the deadline, or as soon as the slow plug-in gives up. If neither has arrived by then, the
/// first to arrive is used.
#[derive(Debug, Clone)]
pub struct Question<A> {
    deadline: Moment,
    fast: Option<A>,
    slow_tier: SlowTierState<A>,
    answered: bool,
}

#[derive(Debug, Clone)]
enum SlowTierState<A> {
    Working,
    InTime(A),
    Late(A),
    GaveUp,
}

impl<A> Question<A> {
    /// Starts waiting for answers at `now`, with a deadline `timeout` later.
    pub fn new(now: Moment, timeout: Span) -> Self {
        Self {
            deadline: now + timeout,
            fast: None,
            slow_tier: SlowTierState::Working,
            answered: false,
        }
    }

    /// Returns the time at which the fast answer is used.
    pub fn deadline(&self) -> Moment {
        self.deadline
    }

    /// Records the fast plug-in's answer.
    pub fn fast(&mut self, answer: A) {
        self.fast = Some(answer);
    }

    /// Records the slow plug-in's answer, which arrived at `now`.
    pub fn better(&mut self, now: Moment, answer: A) {
        self.slow_tier = if now <= self.deadline {
            SlowTierState::InTime(answer)
        } else {
            SlowTierState::Late(answer)
        };
    }

    /// Records that the slow plug-in will not answer.
    pub fn gave_up(&mut self) {
        self.slow_tier = SlowTierState::GaveUp;
    }

    /// Returns the next action at `now`. The answer is returned only once.
    pub fn poll(&mut self, now: Moment) -> Step<A> {
        if self.answered {
            return Step::Done;
        }
        let over = now >= self.deadline || !matches!(self.slow_tier, SlowTierState::Working);
        let (answer, tier) = match (
            std::mem::replace(&mut self.slow_tier, SlowTierState::Working),
            self.fast.take(),
        ) {
            (SlowTierState::InTime(answer), _) | (SlowTierState::Late(answer), None) => {
                (answer, Tier::Better)
            }
            (_, Some(fast)) if over => (fast, Tier::Fast),
            (better, fast) => {
                self.slow_tier = better;
                self.fast = fast;
                return Step::Wait((!over).then_some(self.deadline));
            }
        };
        self.answered = true;
        Step::Answer(answer, tier)
    }
}

pub trait Clock: Send + Sync {
    fn now(&self) -> Moment;
}

/// A clock that never advances, so deadlines never expire.
#[derive(Debug, Clone, Copy)]
pub struct Still;

impl Clock for Still {
    fn now(&self) -> Moment {
        Moment::START
    }
}

const SLOW: Definition = Definition {
    name: "slow",
    what: "slower plug-in that tries to improve on the greedy choice, using its default parameters",
    kind: Kind::Choice(&["annealing", "aco", "ilp", "nsga2"]),
    default: Value::Choice("annealing"),
};

const AHEAD: Definition = Definition {
    name: "ahead",
    what: "maximum number of a group's services that the slower plug-in plans ahead for",
    kind: Kind::Count(1, 100_000),
    default: Value::Count(50),
};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "tiered",
        what: "places services greedily, unless a slower plug-in finds a better placement for the \
            whole group in time",
        parameters: &with_shared::<12>(BENEFIT, &[SLOW, AHEAD]),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(without_deadline(setting)),
    group: |setting| Box::new(without_deadline(setting)),
};

fn without_deadline(setting: Setting) -> Tiered<Still> {
    let plugin = match setting.parameters.choice(SLOW.name) {
        "aco" => &ant_colony::PLUGIN,
        "ilp" => &ilp::PLUGIN,
        "nsga2" => &nsga2::PLUGIN,
        _ => &annealing::PLUGIN,
    };
    let objectives = Objectives::new(&setting.parameters);
    let ahead = usize::try_from(setting.parameters.count(AHEAD.name)).unwrap_or(usize::MAX);
    Tiered {
        objectives,
        slow: slow(plugin, setting),
        ahead,
        clock: Still,
        patience: Span::ZERO,
    }
}

/// Builds the slow plug-in's scheduler, passing on the shared parameters.
fn slow(plugin: &Plugin, setting: Setting) -> Box<dyn GroupScheduler> {
    let own = plugin.policy.parameters;
    let mut given = Given::new();
    for (name, value) in setting.parameters.iter() {
        if own.iter().any(|definition| definition.name == name) {
            given.insert(name.to_owned(), value.to_string());
        }
    }
    // Shared parameters have the same bounds, so their values are valid for both.
    let parameters = Parameters::new(plugin.policy.name, own, &given);
    (plugin.group)(Setting {
        parameters: parameters.unwrap_or(setting.parameters),
        stream: setting.stream,
    })
}

/// A plug-in that first places greedily (the fast tier) and then runs a slower group scheduler
/// until a deadline.
pub struct Tiered<C> {
    pub objectives: Objectives,
    /// The slower scheduler, which provides the better answer.
    pub slow: Box<dyn GroupScheduler>,
    /// Maximum number of services of a group that are planned together when one of them is scored.
    pub ahead: usize,
    pub clock: C,
    /// Timeout for the slower scheduler's answer.
    pub patience: Span,
}

impl<C: Clock> Tiered<C> {
    /// Returns a plan for a group, and whether the fast or the slow scheduler produced it. The slow
    /// scheduler's plan is discarded if it is worse.
    pub fn answer(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> (GroupPlan, Tier) {
        let mut question = Question::new(self.clock.now(), self.patience);
        let fast = greedy(&self.objectives, cluster, pods);
        let plan = GroupPlan::new(fast.clone(), pods.len() as u64);
        question.fast(plan.clone());
        let clock = &self.clock;
        let deadline = question.deadline();
        let better = self
            .slow
            .plan(cluster, pods, &|| time_up() || clock.now() > deadline);
        let merit = |nodes: &[Option<NodeIndex>]| {
            let worth = worth(&self.objectives, cluster, pods, nodes);
            (nodes.iter().flatten().count(), worth)
        };
        let is_better = merit(&better.nodes) >= merit(&fast);
        if is_better && !time_up() {
            question.better(clock.now(), better);
        } else {
            question.gave_up();
        }
        match question.poll(clock.now()) {
            Step::Answer(plan, tier) => (plan, tier),
            // Unreachable: the fast answer exists and the slow tier has finished.
            Step::Wait(_) | Step::Done => (plan, Tier::Fast),
        }
    }
}

impl<C: Clock> Scorer for Tiered<C> {
    /// Scores nodes by resource usage and latency. If the slow scheduler plans the service together
    /// with the next unplaced ones of its group, the planned node ranks first.
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let services = cluster.problem().services();
        let pods: Vec<ServiceIndex> = std::iter::once(service)
            .chain((0..services.len()).filter(|&other| {
                other != service
                    && cluster.node(other).is_none()
                    && services[other].group == services[service].group
            }))
            .take(self.ahead)
            .collect();
        let values = self.objectives.scoring(cluster, service).values(nodes);
        let (plan, tier) = self.answer(cluster, &pods, &|| false);
        let planned = plan
            .nodes
            .first()
            .copied()
            .flatten()
            .and_then(|planned| nodes.iter().position(|node| *node == planned));
        match (tier, planned) {
            (Tier::Better, Some(chosen)) => favoured(chosen, &values, self.objectives.rounded),
            _ => marks(&values, self.objectives.rounded),
        }
    }
}

impl<C: Clock> GroupScheduler for Tiered<C> {
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan {
        self.answer(cluster, pods, time_up).0
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::super::tests::{linear, regions};
    use super::*;
    use crate::placement::NO_DEADLINE;

    fn at(ms: u64) -> Moment {
        Moment::from_millis(ms)
    }

    /// Returns a question asked at 10 ms with a timeout of 5 ms.
    fn asked() -> Question<&'static str> {
        Question::new(at(10), Span::from_millis(5))
    }

    #[test]
    fn slow_answer_wins_if_it_meets_deadline() {
        let mut question = asked();
        assert_eq!(question.poll(at(10)), Step::Wait(Some(at(15))));
        question.fast("fast");
        assert_eq!(question.poll(at(14)), Step::Wait(Some(at(15))));
        let mut in_time = question.clone();
        in_time.better(at(15), "better");
        assert_eq!(in_time.poll(at(16)), Step::Answer("better", Tier::Better));
        assert_eq!(in_time.poll(at(17)), Step::Done);
        assert_eq!(question.poll(at(15)), Step::Answer("fast", Tier::Fast));
        question.better(at(15), "better");
        // The answer was already returned.
        assert_eq!(question.poll(at(15)), Step::Done);
    }

    #[test]
    fn late_slow_answer_is_used_without_fast_answer() {
        let mut question = asked();
        question.better(at(16), "better");
        let step = question.clone().poll(at(16));
        assert_eq!(step, Step::Answer("better", Tier::Better));
        question.fast("fast");
        assert_eq!(question.poll(at(16)), Step::Answer("fast", Tier::Fast));
    }

    #[test]
    fn fast_answer_wins_when_slow_tier_gives_up() {
        let mut question = asked();
        question.gave_up();
        assert_eq!(question.poll(at(11)), Step::Wait(None));
        question.fast("fast");
        assert_eq!(question.poll(at(11)), Step::Answer("fast", Tier::Fast));
        let mut late = asked();
        // There is no answer at all.
        assert_eq!(late.poll(at(99)), Step::Wait(None));
        late.fast("fast");
        assert_eq!(late.poll(at(99)), Step::Answer("fast", Tier::Fast));
    }

    /// A clock that advances by 1 ms whenever it is read.
    struct TickingClock(AtomicU64);

    impl Clock for TickingClock {
        fn now(&self) -> Moment {
            at(self.0.fetch_add(1, Ordering::Relaxed))
        }
    }

    /// A fake scheduler that polls the deadline a given number of times and then puts all pods on
    /// one node. It gives up if time runs out.
    struct SlowScheduler(u64, NodeIndex);

    impl GroupScheduler for SlowScheduler {
        fn plan(
            &mut self,
            _: &Cluster<'_>,
            pods: &[ServiceIndex],
            time_up: TimeUp<'_>,
        ) -> GroupPlan {
            let in_time = !(0..self.0).any(|_| time_up());
            let nodes = pods.iter().map(|_| in_time.then_some(self.1)).collect();
            GroupPlan::new(nodes, 1)
        }
    }

    #[test]
    fn slow_plan_wins_unless_late_or_worse() {
        let problem = regions(3, 2, 8);
        let pods: Vec<ServiceIndex> = (0..8).collect();
        let cluster = Cluster::empty(&problem);
        let answer = |steps, timeout_ms| {
            let mut tiered = Tiered {
                objectives: linear(),
                slow: Box::new(SlowScheduler(steps, 3)),
                ahead: 8,
                clock: TickingClock(AtomicU64::new(0)),
                patience: Span::from_millis(timeout_ms),
            };
            let (plan, tier) = tiered.answer(&cluster, &pods, NO_DEADLINE);
            (plan.nodes[0], tier)
        };
        assert_eq!(answer(10, 50), (Some(3), Tier::Better));
        assert_eq!(answer(100, 50), (Some(0), Tier::Fast));
        let mut spread = Tiered {
            objectives: linear(),
            slow: Box::new(SlowScheduler(0, 3)),
            ahead: 8,
            clock: Still,
            patience: Span::ZERO,
        };
        spread.objectives.packing = false;
        let (_, tier) = spread.answer(&cluster, &pods, NO_DEADLINE);
        assert_eq!(tier, Tier::Fast, "all on one node is worse than greedy");
    }

    #[test]
    fn planned_node_scores_highest() {
        let problem = regions(3, 2, 8);
        let cluster = Cluster::empty(&problem);
        let mut tiered = Tiered {
            objectives: linear(),
            slow: Box::new(SlowScheduler(0, 3)),
            ahead: 8,
            clock: Still,
            patience: Span::ZERO,
        };
        let scores = tiered.scores(&cluster, 0, &[0, 1, 2, 3, 4, 5]);
        let highest = super::super::objectives::highest(&scores);
        assert_eq!(highest, Some(3), "{scores:?}");
    }
}
