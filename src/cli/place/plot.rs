//! Draws the result of `longhaul place` as a picture.

use std::collections::BTreeMap;

use super::report::PlacementReport;
use longhaul_policies::placement::{Loads, Problem};
use longhaul_report::plot::{PlacementDiagram, TopologyLink, TopologyNode, topology};

/// Maximum number of links for which the picture labels every link.
const MAX_LABELS: usize = 12;

pub(super) fn svg(report: &PlacementReport<'_>) -> String {
    let problem = report.problem;
    let placement = &report.decision.placed.placement;
    let ring = ring(problem);
    let position: BTreeMap<_, _> = ring.iter().zip(0..).collect();
    let loads = Loads::from_placement(problem, placement);
    let nodes = ring.iter().map(|node| {
        let shares = loads
            .asked(*node)
            .iter()
            .zip(problem.free(*node))
            .map(|(asked, free)| *asked as f64 / (*free).max(1) as f64);
        let here = placement.iter().filter(|(_, at)| at == node);
        let services = here.map(|(service, at)| {
            let name = problem.services()[service].name.clone();
            (name, problem.is_moved(service, at))
        });
        TopologyNode {
            name: problem.hosts()[*node].name.as_str().to_owned(),
            load: shares.fold(0.0, f64::max),
            services: services.collect(),
        }
    });
    let mut costs: BTreeMap<(usize, usize), f64> = BTreeMap::new();
    for (service, at) in placement.iter() {
        for link in problem.links(service) {
            let other = placement.node(link.peer);
            if link.peer > service && at != other {
                let both = (at.min(other), at.max(other));
                *costs.entry(both).or_default() += problem.link_cost(link, at, other);
            }
        }
    }
    let total: f64 = costs.values().sum::<f64>().max(f64::MIN_POSITIVE);
    let few = costs.len() <= MAX_LABELS;
    let links = costs.iter().map(|((from, to), cost)| TopologyLink {
        from: position[from],
        to: position[to],
        share: cost / total,
        label: if few || cost / total > 0.1 {
            format!("{cost:.0} KB·ms")
        } else {
            String::new()
        },
    });
    topology(&PlacementDiagram {
        title: format!(
            "Placement of {} services on {} nodes: {}",
            placement.len(),
            ring.len(),
            report.decision.name
        ),
        subtitle: report.headline(),
        links: links.collect(),
        nodes: nodes.collect(),
    })
}

/// Orders the nodes so that each is followed by the nearest remaining one.
fn ring(problem: &Problem) -> Vec<usize> {
    let mut remaining: Vec<usize> = (1..problem.hosts().len()).collect();
    let mut ring = vec![0];
    while !remaining.is_empty() {
        let last = ring[ring.len() - 1];
        let Some(index) = (0..remaining.len()).min_by(|a, b| {
            round_trip_ms(problem, last, remaining[*a]).total_cmp(&round_trip_ms(
                problem,
                last,
                remaining[*b],
            ))
        }) else {
            break;
        };
        ring.push(remaining.remove(index));
    }
    ring
}

fn round_trip_ms(problem: &Problem, from: usize, to: usize) -> f64 {
    problem.delay_ms(from, to) + problem.delay_ms(to, from)
}
