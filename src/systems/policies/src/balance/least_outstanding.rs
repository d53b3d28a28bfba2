//! Least outstanding requests: picks the instance with the fewest in-flight requests of this
//! balancer.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::random;
use longhaul_core::units::{Moment, Rtt};

use super::in_flight_requests::Flights;
use super::instance_list::{Roster, Ticket};
use super::round_robin::{RandomStartIndex, START};
use super::{Balancer, Completion, InstanceId, Policy, RequestId, Setting, weights};

/// Tie-breaking rule. With `in-turn`, a lightly loaded balancer behaves like round robin.
const TIES: Definition = Definition {
    name: "ties",
    what: "how to break ties: at random, by the lowest instance number, or in turn",
    kind: Kind::Choice(&["random", "lowest", "in-turn"]),
    default: Value::Choice("random"),
};

pub(super) const POLICY: Policy = Policy {
    name: "least-outstanding",
    what: "picks the instance with the fewest in-flight requests from this balancer",
    parameters: &[TIES, START],
    build: |setting| Box::new(LeastOutstanding::new(setting)),
};

/// A balancer that counts in-flight requests.
#[derive(Debug)]
struct LeastOutstanding {
    /// Requests in flight by instance.
    instances: Roster<u32>,
    flights: Flights<Ticket>,
    ties: TieBreak,
}

/// Tie-breaking rule among the least loaded instances.
#[derive(Debug)]
enum TieBreak {
    Random(ChaCha8Rng),
    Lowest,
    /// Tied instances take turns: the search starts at index `from`, just after the previous pick.
    InTurn {
        from: usize,
        start: RandomStartIndex,
    },
}

impl LeastOutstanding {
    fn new(setting: Setting) -> Self {
        let ties = match setting.parameters.choice(TIES.name) {
            "lowest" => TieBreak::Lowest,
            "in-turn" => TieBreak::InTurn {
                from: 0,
                start: RandomStartIndex::new(setting),
            },
            _ => TieBreak::Random(setting.stream),
        };
        Self {
            instances: Roster::default(),
            flights: Flights::default(),
            ties,
        }
    }

    /// Returns the index of a least loaded instance, or `None` if there are no instances.
    fn least(&mut self) -> Option<usize> {
        let counts = self.instances.kept();
        match &mut self.ties {
            TieBreak::Random(rng) => random_least(counts, rng),
            TieBreak::Lowest => first_least(counts, 0),
            TieBreak::InTurn { from, start } => {
                let index = first_least(counts, start.draw(counts.len()).unwrap_or(*from))?;
                *from = index + 1;
                Some(index)
            }
        }
    }
}

/// Returns the index of the first minimum at or after `from`, wrapping around.
fn first_least(counts: &[u32], from: usize) -> Option<usize> {
    let (before, after) = counts.split_at(from.min(counts.len()));
    match (first_min(after), first_min(before)) {
        (Some((_, late)), Some((index, early))) if early < late => Some(index),
        (Some((index, _)), _) => Some(before.len() + index),
        (None, early) => early.map(|(index, _)| index),
    }
}

/// Returns the index and value of the first minimum.
fn first_min(counts: &[u32]) -> Option<(usize, u32)> {
    counts
        .iter()
        .copied()
        .enumerate()
        .min_by_key(|(_, count)| *count)
}

/// Returns the index of a minimum, chosen uniformly at random.
fn random_least(counts: &[u32], rng: &mut ChaCha8Rng) -> Option<usize> {
    let least = counts.iter().min()?;
    let mut minima = counts
        .iter()
        .enumerate()
        .filter(|(_, count)| *count == least)
        .map(|(index, _)| index);
    let which = match minima.clone().count() {
        1 => 0,
        ties => random::below(rng, ties),
    };
    minima.nth(which)
}

impl Balancer for LeastOutstanding {
    fn add(&mut self, _now: Moment, instance: InstanceId, _rtt: Option<Rtt>) {
        let index = self.instances.insert(instance, 0);
        if let (Some(index), TieBreak::InTurn { from, start }) = (index, &mut self.ties) {
            *from += usize::from(index < *from);
            start.request_redraw();
        }
    }

    fn remove(&mut self, _now: Moment, instance: InstanceId) {
        let index = self.instances.remove(instance);
        if let (Some(index), TieBreak::InTurn { from, .. }) = (index, &mut self.ties) {
            *from -= usize::from(index < *from);
        }
    }

    fn pick(&mut self, _now: Moment, request: RequestId) -> Option<InstanceId> {
        let index = self.least()?;
        self.instances.kept_mut()[index] += 1;
        self.flights.leave(request, self.instances.ticket(index));
        Some(self.instances.id(index))
    }

    fn complete(&mut self, _now: Moment, completion: &Completion) {
        let ticket = self.flights.end(completion.request);
        if let Some(index) = ticket.and_then(|ticket| self.instances.find(ticket)) {
            self.instances.kept_mut()[index] -= 1;
        }
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let counts = self.instances.kept();
        let least = counts.iter().min();
        let share = 1.0 / counts.iter().filter(|count| Some(*count) == least).count() as f64;
        weights(&self.instances, |count| {
            if Some(count) == least { share } else { 0.0 }
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::balance::contract_tests::{TestBalancer, balancer};

    #[test]
    fn picks_least_loaded_and_breaks_ties() {
        for (ties, served) in [("in-turn", [1, 2, 3, 1]), ("lowest", [1, 1, 1, 1])] {
            let driven = || {
                let given = [("ties", ties), ("start", "lowest")];
                TestBalancer::new(balancer("least-outstanding", &given), &[1, 2, 3])
            };
            let mut busy = driven();
            assert_eq!(busy.picks(6), [1, 2, 3, 1, 2, 3], "{ties}");
            // Instance 2 finished both requests, so it gets the next two.
            busy.finish_all(2);
            assert_eq!(busy.picks(2), [2, 2], "{ties}");
            let mut idle = driven();
            let picks: Vec<u32> = (0..4).map(|_| idle.served()).collect();
            assert_eq!(picks, served, "{ties}");
        }
    }

    #[test]
    fn readded_instance_starts_without_load() {
        let mut balancer = TestBalancer::new(balancer("least-outstanding", &[]), &[1]);
        balancer.picks(3);
        balancer.remove(1);
        balancer.add(1, None);
        balancer.add(2, None);
        balancer.finish_all(1);
        let mut picks = balancer.picks(4);
        picks.sort_unstable();
        assert_eq!(picks, [1, 1, 2, 2]);
    }
}
