//! The [`Placer`] trait and the registry of placement policies.

use rand_chacha::ChaCha8Rng;

use crate::custom_policy_registry::{CustomPolicyRegistry, RegistrationError};
use crate::parameters::{Definition, Parameters};

use super::{
    Placement, Problem, Rank, exact_placer, keep_current, kubernetes_scorer, netmarks,
    parallel_greedy, plugins, random_placer, search,
};

/// Description of a placement policy, as used by the command line and plans.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    pub name: &'static str,
    /// Description in one sentence.
    pub what: &'static str,
    pub parameters: &'static [Definition],
    pub build: fn(Setting) -> Box<dyn Placer>,
}

/// Configuration of a placer.
#[derive(Debug)]
pub struct Setting {
    pub parameters: Parameters,
    /// Random number generator dedicated to this placer.
    pub stream: ChaCha8Rng,
}

/// A callback that returns `true` once the deadline has passed. Policies are pure, so the caller
/// owns the clock.
///
/// It is called often and from several threads, so it must be cheap. Results are identical on every
/// machine as long as it never returns `true`.
pub type TimeUp<'a> = &'a (dyn Fn() -> bool + Sync);

/// A deadline that never passes. The policy stops as its parameters dictate.
pub const NO_DEADLINE: TimeUp<'static> = &|| false;

/// A progress callback. It receives the rank of each improved result and of other candidates, so
/// the listener must keep the best. It may be called from several threads.
pub type OnProgress<'a> = &'a (dyn Fn(Rank) + Sync);

pub const IGNORE_PROGRESS: OnProgress<'static> = &|_| ();

/// Result of a policy.
#[derive(Debug, Clone, PartialEq)]
pub struct Placed {
    /// The placement. It uses only allowed nodes but may exceed capacities; evaluate it to find
    /// out.
    pub placement: Placement,
    /// True if the placement is proven optimal.
    pub proven: bool,
    /// Number of rounds, annealing trials, perturbations, ants or search-tree nodes used, depending
    /// on the policy.
    pub tried: u64,
    /// Number of services placed by a fallback rule, because the problem was too large or the
    /// deadline had passed.
    pub makeshift: usize,
}

impl Placed {
    /// Creates an unproven result that did not use the fallback.
    pub(super) fn new(placement: Placement, tried: u64) -> Self {
        Self {
            placement,
            proven: false,
            tried,
            makeshift: 0,
        }
    }
}

/// Message to print after the count in [`Placed::makeshift`].
pub const FALLBACK_NOTE: &str = "services were placed one by one by a simpler fallback rule \
    instead of the policy, because the problem was too large or time ran out.";

/// Places the services of a problem.
pub trait Placer: Send {
    /// Returns a placement, even if the deadline has already passed.
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed;

    /// Like [`place`](Self::place), but reports intermediate results to `on_progress`. The default
    /// implementation reports nothing.
    fn place_telling(
        &mut self,
        problem: &Problem,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        let _ = on_progress;
        self.place(problem, time_up)
    }

    /// Returns `true` if the placer minimises the [predicted response time](super::response_time)
    /// of `problem`, and not its cost.
    fn minimises_time(&self, problem: &Problem) -> bool {
        let _ = problem;
        false
    }
}

/// The built-in policies. Add new ones here.
pub const POLICIES: &[&Policy] = &[
    &search::POLICY,
    &parallel_greedy::POLICY,
    &netmarks::POLICY,
    &netmarks::ONE_SERVICE,
    &kubernetes_scorer::POLICY,
    &plugins::best_node::PLUGIN.policy,
    &plugins::annealing::PLUGIN.policy,
    &plugins::ant_colony::PLUGIN.policy,
    &plugins::ilp::PLUGIN.policy,
    &plugins::nsga2::PLUGIN.policy,
    &plugins::tiered_scoring::PLUGIN.policy,
    &random_placer::POLICY,
    &keep_current::POLICY,
    &exact_placer::POLICY,
];

/// Policies registered by a custom binary.
static CUSTOM: CustomPolicyRegistry<Policy> = CustomPolicyRegistry::new();

/// Registers policies in addition to [`POLICIES`]. Must be called at most once, before any lookup.
pub fn add(policies: Vec<&'static Policy>) -> Result<(), RegistrationError> {
    CUSTOM.add(policies)
}

/// Returns all policies, the built-in ones first.
pub fn policies() -> impl Iterator<Item = &'static Policy> {
    POLICIES.iter().chain(CUSTOM.all()).copied()
}

pub fn find(name: &str) -> Option<&'static Policy> {
    policies().find(|policy| policy.name == name)
}

/// Creates a placer that follows `policy`.
pub fn build(policy: &Policy, setting: Setting) -> Box<dyn Placer> {
    (policy.build)(setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_defaults_parse() {
        for (index, policy) in POLICIES.iter().enumerate() {
            let is_unique = POLICIES[..index]
                .iter()
                .all(|other| other.name != policy.name);
            assert!(is_unique, "{}", policy.name);
            for definition in policy.parameters {
                let parsed = definition.parse(&definition.default.to_string());
                let name = definition.name;
                let policy = policy.name;
                assert_eq!(parsed, Ok(definition.default), "{name} of {policy}");
            }
        }
    }
}
