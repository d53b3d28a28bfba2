//! The parameter `anew`, which selects the services that a scheduler of single pods places.

use crate::parameters::{Definition, Kind, Parameters, Value};

use super::sequential_scheduling::Cluster;
use super::{Placed, Placer, Problem, TimeUp};

/// The value of `anew` unless it is given.
const AUTO: &str = "auto";

pub(super) const ANEW: Definition = Definition {
    name: "anew",
    what: "also reschedule running services, as if the cluster were empty; `auto` does so if no \
        service is new",
    kind: Kind::Flag,
    default: Value::Choice(AUTO),
};

/// Builds a placer that follows `anew`. The argument of `build` is true if it must ignore the
/// current nodes.
pub(super) fn following<P: Placer + 'static>(
    parameters: &Parameters,
    build: impl FnOnce(bool) -> P,
) -> Box<dyn Placer> {
    let placer = build(parameters.flag(ANEW.name));
    if parameters.choice(ANEW.name) == AUTO {
        Box::new(AllUnlessNew(placer))
    } else {
        Box::new(placer)
    }
}

/// Gives a placer of new services all services if none is new.
struct AllUnlessNew<P>(P);

impl<P: Placer> Placer for AllUnlessNew<P> {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        if Cluster::running(problem).complete().is_none() {
            return self.0.place(problem, time_up);
        }
        self.0.place(&unplaced(problem), time_up)
    }
}

/// Returns the problem in which all services are new, except for the pinned ones. Those keep their
/// nodes, so that the others are placed around them.
fn unplaced(problem: &Problem) -> Problem {
    let mut services = problem.services().to_vec();
    let mut demands = Vec::new();
    for (index, service) in services.iter_mut().enumerate() {
        service.current = problem.pinned(index);
        demands.extend_from_slice(problem.demand(index));
    }
    problem.with_services(services, demands, problem.edges().to_vec(), Vec::new())
}
