//! Partition crossover (Whitley, Hains and Howe 2009). The services that two placements put on
//! different nodes form connected components of the traffic graph. Components interact only through
//! node capacities and the number of moves, so each can be taken from whichever placement is better
//! for it.

use crate::placement::problem::ServiceIndex;
use crate::placement::{Evaluator, Placement, Problem};

/// Splits the difference between `base` and `found` into connected components, and applies those
/// that improve `best`. If reverting components of `found` to `base` gives a better placement,
/// returns that instead. The result is never worse than `best`.
pub(super) fn recombine(
    problem: &Problem,
    best: &Placement,
    base: &Placement,
    found: &Placement,
) -> Placement {
    let parts = parts(problem, base, found);
    let forth = adopt_parts(problem, best, &parts, found);
    let back = adopt_parts(problem, found, &parts, base);
    let better = if back.rank().beats(forth.rank()) {
        back
    } else {
        forth
    };
    better.into_placement()
}

/// Returns the connected components of the services on which `a` and `b` differ.
fn parts(problem: &Problem, a: &Placement, b: &Placement) -> Vec<Vec<ServiceIndex>> {
    let mut differs: Vec<bool> = a
        .iter()
        .map(|(service, node)| b.node(service) != node)
        .collect();
    let mut parts = Vec::new();
    for first in 0..differs.len() {
        if std::mem::take(&mut differs[first]) {
            let mut part = vec![first];
            let mut next = 0;
            while let Some(service) = part.get(next).copied() {
                next += 1;
                for link in problem.links(service) {
                    if std::mem::take(&mut differs[link.peer]) {
                        part.push(link.peer);
                    }
                }
            }
            parts.push(part);
        }
    }
    parts
}

/// Starting from `base`, moves each group of services to its nodes in `from` if that is an
/// improvement. Rejected groups are retried as long as others are accepted.
fn adopt_parts<'a>(
    problem: &'a Problem,
    base: &Placement,
    parts: &[Vec<ServiceIndex>],
    from: &Placement,
) -> Evaluator<'a> {
    let mut evaluator = Evaluator::new(problem, base.clone());
    let mut remaining: Vec<&Vec<ServiceIndex>> = parts.iter().collect();
    loop {
        let before = remaining.len();
        remaining.retain(|part| !adopt_part(&mut evaluator, part, from));
        if remaining.is_empty() || remaining.len() == before {
            evaluator.refresh();
            return evaluator;
        }
    }
}

/// Moves the services in `part` to their nodes in `from`, and returns `true` if that is an
/// improvement. Reverts the move otherwise.
fn adopt_part(evaluator: &mut Evaluator<'_>, part: &[ServiceIndex], from: &Placement) -> bool {
    let before = evaluator.rank();
    let homes: Vec<_> = part
        .iter()
        .map(|service| evaluator.node(*service))
        .collect();
    for service in part {
        evaluator.apply(*service, from.node(*service));
    }
    let better = evaluator.rank().beats(before);
    if !better {
        for (service, home) in part.iter().zip(homes) {
            evaluator.apply(*service, home);
        }
    }
    better
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::placement::Rank;
    use crate::placement::contract_tests::{brute_force, problems, random_placement};
    use crate::placement::generate::{Shape, generate};

    fn brute_force_rank(problem: &Problem, placement: &Placement) -> Rank {
        problem.objective().rank(&brute_force(problem, placement))
    }

    proptest! {
        #[test]
        fn child_inherits_nodes_and_is_no_worse(problem in problems(9, 4), seed in any::<u64>()) {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let [best, base, found] = [(); 3].map(|()| random_placement(&problem, &mut rng));
            let child = recombine(&problem, &best, &base, &found);
            prop_assert!(!brute_force_rank(&problem, &best).beats(brute_force_rank(&problem, &child)));
            let child = recombine(&problem, &base, &base, &found);
            prop_assert!(!brute_force_rank(&problem, &base).beats(brute_force_rank(&problem, &child)) && !brute_force_rank(&problem, &found).beats(brute_force_rank(&problem, &child)));
            for (service, node) in child.iter() {
                prop_assert!([base.node(service), found.node(service)].contains(&node));
            }
        }
    }

    /// Each parent co-locates one of two applications, and the child co-locates both.
    #[test]
    fn crossover_takes_better_component_from_each_parent() {
        let shape = Shape {
            services: 8,
            nodes: 4,
            application: 4,
            edges: 2.0,
            fill: 0.1,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(3))).expect("a problem");
        let spread: Vec<usize> = (0..8).map(|service| service % 4).collect();
        let half = |together: std::ops::Range<usize>| {
            Placement::new(
                (0..8)
                    .map(|service| {
                        if together.contains(&service) {
                            2
                        } else {
                            spread[service]
                        }
                    })
                    .collect(),
            )
        };
        let a = half(0..4);
        let b = half(4..8);
        let child = recombine(&problem, &a, &a, &b);
        assert!(
            brute_force(&problem, &a).traffic.as_kb_ms() > 0.0,
            "there is something to gain"
        );
        assert_eq!(child.nodes(), [2; 8]);
    }
}
