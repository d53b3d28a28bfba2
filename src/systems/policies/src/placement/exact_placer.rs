//! The policy `exact`: a local search followed by [branch and bound](super::branch_and_bound).

use crate::parameters::{Definition, Kind, Value};

use super::branch_and_bound::prove;
use super::search::Search;
use super::{IGNORE_PROGRESS, OnProgress, Placed, Placer, Policy, Problem, TimeUp};

/// Parameter that limits the number of search steps.
const STEPS: Definition = Definition {
    name: "steps",
    what: "maximum number of partial placements to explore before returning the best placement \
        found so far",
    kind: Kind::Count(1, 1_000_000_000_000),
    default: Value::Count(20_000_000),
};

pub(super) const POLICY: Policy = Policy {
    name: "exact",
    what: "branch and bound: finds a provably optimal placement if the problem is small enough",
    parameters: &[STEPS],
    build: |setting| {
        Box::new(ExactPlacer {
            steps: setting.parameters.count(STEPS.name),
            search: Search {
                effort: 50,
                kicks: 500,
                stream: setting.stream,
            },
        })
    },
};

/// Branch and bound, seeded with the result of a local search.
#[derive(Debug)]
struct ExactPlacer {
    steps: u64,
    search: Search,
}

impl Placer for ExactPlacer {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        self.place_telling(problem, time_up, IGNORE_PROGRESS)
    }

    fn place_telling(
        &mut self,
        problem: &Problem,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        let found = self.search.place_telling(problem, time_up, on_progress);
        if found.proven {
            found
        } else {
            prove(problem, found.placement, self.steps, time_up)
        }
    }
}
