//! Properties of runs that need no model.

use crate::offline;
use crate::scenario::{
    Driver, Flow, Link, NAMES, NODES, Network, Path, Queue, Scenario, others, pairs,
};
use crate::traffic::{Arrival, Run};

/// Checks that no uplink, path or downlink carries more than its rate.
pub(crate) fn check_rates(scenario: &Scenario, run: &Run) -> Result<(), String> {
    let paths = &scenario.steps[0].1.paths;
    for (node, name) in NAMES.iter().enumerate() {
        let mut sent = Vec::new();
        for to in others(node) {
            let arrivals = arrivals(run, to, |flow| {
                flow.from == node && !paths[node][to].is_exception(flow.port)
            });
            check_rate(scenario, run, node, &arrivals, |network| {
                network.paths[node][to].all.link
            })
            .map_err(|error| format!("the path from {name} to {} {error}", NAMES[to]))?;
            sent.extend(arrivals);
        }
        // Duplicates and the copies of a multicast are made after the uplink.
        sent.sort_by_key(|arrival| arrival.frame);
        sent.dedup_by_key(|arrival| arrival.frame);
        sent.sort_by(|a, b| a.at.total_cmp(&b.at));
        check_rate(scenario, run, node, &sent, |network| network.up[node])
            .map_err(|error| format!("the uplink of {name} {error}"))?;
        check_rate(scenario, run, node, &run.nodes[node].received, |network| {
            network.down[node]
        })
        .map_err(|error| format!("the downlink of {name} {error}"))?;
    }
    Ok(())
}

/// Checks that the frames that are both sent and received within an interval fit through a link.
fn check_rate(
    scenario: &Scenario,
    run: &Run,
    node: usize,
    arrivals: &[Arrival],
    link: impl Fn(&Network) -> Option<Link>,
) -> Result<(), String> {
    let switches = &run.nodes[node].switches;
    let capacity = |start: f64, end: f64| {
        let mut bytes = 0.0;
        for (step, network) in scenario.networks().enumerate() {
            let since = step
                .checked_sub(1)
                .map_or(start, |last| switches[last].begun.max(start));
            let until = switches.get(step).map_or(end, |next| next.done.min(end));
            if since < until {
                bytes += link(network).map_or(f64::INFINITY, |link| f64::from(link.rate) / 8.0)
                    * (until - since);
            }
        }
        bytes
    };
    for first in (0..arrivals.len()).step_by(arrivals.len() / 4 + 1) {
        let start = run.frames[arrivals[first].frame].sent;
        let later = arrivals
            .iter()
            .filter(|arrival| run.frames[arrival.frame].sent >= start);
        let mut bytes = 0;
        for (index, arrival) in later.enumerate() {
            bytes += run.frames[arrival.frame].bytes;
            let end = arrival.at + run.tolerance;
            // One byte allows for rounding at the start of an outage.
            if index % 25 == 0 && bytes as f64 > capacity(start, end) + 1.0 {
                let room = capacity(start, end);
                return Err(format!(
                    "carries {bytes} bytes from {start:.3} to {end:.3}, but its rate allows {room:.0}"
                ));
            }
        }
    }
    Ok(())
}

/// Checks that every packet is delivered, or counted as lost or dropped.
pub(crate) fn check_counters(run: &Run) -> Result<(), String> {
    for (node, observed) in run.nodes.iter().enumerate() {
        let Some([line, downlink]) = observed.counters else {
            continue;
        };
        let mut offered = 0;
        let mut delivered = 0;
        for to in others(node) {
            offered += run
                .frames
                .iter()
                .filter(|frame| frame.flow.takes(node, to))
                .count();
            delivered += arrivals(run, to, |flow| flow.from == node).len();
        }
        let balances = [
            ("line", offered, delivered, line),
            (
                "downlink",
                observed.wire.len(),
                observed.received.len(),
                downlink,
            ),
        ];
        for (part, offered, delivered, counters) in balances {
            if offered as u64 + counters.duplicated
                != delivered as u64 + counters.lost + counters.dropped
            {
                return Err(format!(
                    "the {part} of {} delivers {delivered} of {offered} packets, but has {counters:?}",
                    NAMES[node]
                ));
            }
        }
    }
    Ok(())
}

type Relation = fn(&Scenario, &Run) -> Result<(), String>;

const VARIANTS: [(&str, Relation); 6] = [
    (
        "with switches to the same values",
        repeated_steps_change_nothing,
    ),
    ("with another order of nodes", node_order_does_not_matter),
    ("with changes of the path from a to c", other_paths_stay),
    ("with longer delays", delay_leaves_loss_alone),
    ("with corruption", corruption_leaves_timing_alone),
    (
        "without loss and below all rates",
        nothing_is_lost_below_the_rate,
    ),
];

/// Compares `run` with the run of a variant of its scenario. Seeds take turns at the variants.
pub(crate) fn check_variant(scenario: &Scenario, run: &Run, seed: u64) -> Result<(), String> {
    let turn = usize::try_from(seed % VARIANTS.len() as u64).unwrap_or_default();
    let (name, relation) = VARIANTS[turn];
    let result = if scenario.seed.is_some() {
        relation(scenario, run)
    } else {
        let seeded = Scenario {
            seed: Some(1),
            ..scenario.clone()
        };
        relation(&seeded, &rerun(&seeded)?)
    };
    result.map_err(|error| format!("{name}: {error}"))
}

fn repeated_steps_change_nothing(scenario: &Scenario, run: &Run) -> Result<(), String> {
    check_same(run, &rerun(&with_repeated_steps(scenario))?, pairs())
}

fn node_order_does_not_matter(scenario: &Scenario, run: &Run) -> Result<(), String> {
    let variant = Scenario {
        order: [2, 0, 1],
        ..scenario.clone()
    };
    check_same(run, &rerun(&variant)?, pairs())
}

fn other_paths_stay(scenario: &Scenario, run: &Run) -> Result<(), String> {
    let mut variant = with_repeated_steps(scenario);
    if variant.driver == Driver::Set {
        // Steps now change two values. The new driver must not matter either.
        variant.driver = Driver::Schedule;
    }
    for (_, network) in variant.steps.iter_mut().skip(1).step_by(2) {
        network.paths[0][2].all.delay += 40;
        network.paths[0][2].all.loss += 5;
    }
    check_same(
        run,
        &rerun(&variant)?,
        pairs().filter(|path| *path != (0, 2)),
    )
}

fn delay_leaves_loss_alone(scenario: &Scenario, run: &Run) -> Result<(), String> {
    let other = rerun(&scenario.map_paths(|path| path.all.delay += 17))?;
    let [run, other] = [run.clone(), other].map(|mut run| {
        for node in &mut run.nodes {
            node.wire.iter_mut().for_each(|arrival| arrival.at = 0.0);
        }
        run
    });
    check_same(&run, &other, pairs())
}

fn corruption_leaves_timing_alone(scenario: &Scenario, run: &Run) -> Result<(), String> {
    let first = &scenario.steps[0].1;
    let variant = scenario.map(|network| {
        // Unimpaired paths must stay so, as their packets bypass the line.
        for (from, to) in pairs().filter(|(from, to)| first.paths[*from][*to].all.delay > 0) {
            network.paths[from][to].all.corrupt += 3;
        }
    });
    check_same(run, &rerun(&variant)?, pairs())
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The load is positive and small.
fn nothing_is_lost_below_the_rate(scenario: &Scenario, _: &Run) -> Result<(), String> {
    let load: f64 = scenario
        .flows
        .iter()
        .map(|flow| flow.rate(scenario.mtu))
        .sum();
    // The queues have room for the packets that are sent back to back.
    let widen = |link: &mut Option<Link>, queue| {
        *link = link.map(|_| Link {
            rate: 2 * load as u32 + 10,
            queue,
        });
    };
    let variant = scenario.map(|network| {
        for link in network.up.iter_mut().chain(&mut network.down) {
            widen(link, Some(Queue::Packets(5_000)));
        }
    });
    let mut variant = variant.map_paths(|path: &mut Path| {
        path.remove_loss();
        widen(&mut path.all.link, None);
        path.rules().for_each(|rule| widen(&mut rule.link, None));
    });
    variant.driver = Driver::Schedule;
    let run = rerun(&variant)?;
    for to in 0..NODES {
        for (index, copies) in run.by_frame(&run.nodes[to].received).iter().enumerate() {
            let flow = run.frames[index].flow;
            if flow.takes(flow.from, to) && copies.is_empty() {
                return Err(format!("{} is lost", run.describe(index)));
            }
        }
    }
    Ok(())
}

fn rerun(scenario: &Scenario) -> Result<Run, String> {
    offline::run(scenario, Run::planned(scenario))
}

/// Repeats each step halfway to the next.
fn with_repeated_steps(scenario: &Scenario) -> Scenario {
    let mut steps = Vec::new();
    for (index, &(at, network)) in scenario.steps.iter().enumerate() {
        let next = scenario
            .steps
            .get(index + 1)
            .map_or(at + 400, |step| step.0);
        steps.extend([(at, network), (at.midpoint(next), network)]);
    }
    Scenario {
        steps,
        ..scenario.clone()
    }
}

fn arrivals(run: &Run, to: usize, selects: impl Fn(&Flow) -> bool) -> Vec<Arrival> {
    let arrivals = run.nodes[to].wire.iter().copied();
    arrivals
        .filter(|arrival| selects(&run.frames[arrival.frame].flow))
        .collect()
}

/// Checks that `paths` deliver the same frames at the same times in two runs.
fn check_same(
    run: &Run,
    other: &Run,
    paths: impl Iterator<Item = (usize, usize)>,
) -> Result<(), String> {
    for (from, to) in paths {
        let [before, after] =
            [run, other].map(|run| run.by_frame(&arrivals(run, to, |flow| flow.from == from)));
        for (frame, (before, after)) in before.iter().zip(&after).enumerate() {
            let has_moved = before
                .iter()
                .zip(after)
                .any(|(a, b)| (a.at - b.at).abs() > run.tolerance);
            if has_moved || before.len() != after.len() {
                return Err(format!(
                    "from {} to {}, {} arrives as {after:?} instead of {before:?}",
                    NAMES[from],
                    NAMES[to],
                    run.describe(frame)
                ));
            }
        }
    }
    Ok(())
}
