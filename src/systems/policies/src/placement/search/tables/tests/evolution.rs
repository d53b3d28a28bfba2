//! Tests of the evolutionary search and of swap partners.

use super::*;

fn solve(problem: &Problem) -> Option<Placement> {
    let nodes = NodeData::new(problem);
    let graph = Graph::new(problem, &nodes);
    let size = (problem.services().len() * problem.hosts().len()) as u64;
    let evolution = Evolution {
        population: 4,
        min_population: 2,
        grown: 20 * size,
        improved: 20 * size,
        largest: 100.0,
        child: 10 * size,
        crossing: 50,
        on_regions: false,
    };
    let mut context = SearchContext {
        trials: 0,
        time_up: NO_DEADLINE,
        on_progress: IGNORE_PROGRESS,
    };
    let found = evolve(
        (&graph, &nodes),
        (evolution, 1000 * size),
        &mut context,
        &mut FastRng::new(1),
    )?;
    assert!(context.trials > 0);
    Some(found.placement())
}

#[test]
fn evolution_solves_small_problems_optimally() {
    for seed in 1..=12 {
        let shape = Shape {
            services: 10,
            nodes: 4,
            application: 5,
            edges: 1.5,
            fill: 0.7,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(seed))).expect("a problem");
        let found = solve(&problem).expect("a placement");
        let proof = prove(&problem, found.clone(), 10_000_000, NO_DEADLINE);
        assert!(proof.proven, "problem {seed} is not closed");
        let [found, best] =
            [found, proof.placement].map(|placement| Evaluator::new(&problem, placement).rank());
        assert!(
            found.is_allowed() && !best.beats(found),
            "problem {seed}: {found:?}, not {best:?}"
        );
    }
}

#[test]
fn evolution_fails_on_infeasible_problem() {
    let shape = Shape {
        services: 10,
        nodes: 4,
        application: 5,
        edges: 1.5,
        fill: 1.2,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(1))).expect("a problem");
    assert_eq!(solve(&problem), None);
}

#[test]
fn swap_partners_fit_all_resources() {
    for resource_count in [1, 2] {
        let shape = Shape {
            services: 60,
            nodes: 6,
            application: 20,
            edges: 1.5,
            fill: 0.9,
        };
        let mut draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(1));
        if resource_count == 2 {
            draft.resources.push(Resource {
                name: "memory".to_owned(),
                unit: 1,
            });
            draft
                .hosts
                .iter_mut()
                .for_each(|host| (host.capacity.push(80), host.used.push(0)).1);
            draft
                .services
                .iter_mut()
                .enumerate()
                .for_each(|(index, service)| service.demand.push(index as u64 % 15));
        }
        let problem = Problem::new(draft).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let costs = CostTable::new(&graph, &nodes, pack(&graph, &nodes).expect("a packing"));
        let mut rng = FastRng::new(1);
        let mut found = 0;
        for _ in 0..2000 {
            let service = rng.below(60) as u32;
            let to = rng.below(6) as u32;
            let home = costs.at[service as usize];
            let (partner, delta) = costs.partner(service, (home, to), rng.word() >> 32);
            if to != home && delta.is_finite() {
                found += 1;
                assert_eq!(costs.at[partner as usize], to);
                assert!(
                    costs.has_room_for(to, service, partner)
                        && costs.has_room_for(home, partner, service)
                );
                let exact = costs.cost(partner, home) - costs.cost(partner, to);
                assert!(
                    is_near(f64::from(delta), f64::from(exact)),
                    "{delta}, not {exact}"
                );
            }
        }
        assert!(found > 500, "{found} with {resource_count} resources");
    }
}
