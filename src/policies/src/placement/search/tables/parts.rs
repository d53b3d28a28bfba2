//! Partition crossover using cost tables. See [`recombine`](super::super::recombine).

use super::graph::Graph;
use super::tableau::Tableau;

/// Minimum relative cost reduction for a change to be adopted. Smaller ones are rounding errors.
const MIN_GAIN: f64 = 1e-9;

/// Splits the difference between `base` and `found` into connected components, and applies those
/// that improve `best`. If reverting components of `found` to `base` gives a better placement, uses
/// that instead.
pub(super) fn recombine<'a>(best: &mut Tableau<'a>, base: &[u32], mut found: Tableau<'a>) {
    let parts = parts(best.graph, base, &found.at);
    if parts.is_empty() {
        return;
    }
    let mut forth = best.clone();
    let at = found.at.clone();
    adopt_parts(&mut forth, &parts, &at);
    adopt_parts(&mut found, &parts, base);
    let better = if found.total < forth.total {
        found
    } else {
        forth
    };
    if better.total < best.total {
        *best = better;
    }
}

/// Returns the connected components of the services on which `a` and `b` differ.
fn parts(graph: &Graph, a: &[u32], b: &[u32]) -> Vec<Vec<u32>> {
    let mut differs: Vec<bool> = a.iter().zip(b).map(|(a, b)| a != b).collect();
    let mut parts = Vec::new();
    for first in (0u32..).take(differs.len()) {
        if std::mem::take(&mut differs[first as usize]) {
            let mut part = vec![first];
            let mut next = 0;
            while let Some(service) = part.get(next).copied() {
                next += 1;
                for link in graph.links(service) {
                    if std::mem::take(&mut differs[link.peer as usize]) {
                        part.push(link.peer);
                    }
                }
            }
            parts.push(part);
        }
    }
    parts
}

/// Moves each group of services to its nodes in `from` if that is an improvement. Rejected groups
/// are retried as long as others are accepted.
fn adopt_parts(tableau: &mut Tableau<'_>, parts: &[Vec<u32>], from: &[u32]) {
    let mut remaining: Vec<&Vec<u32>> = parts.iter().collect();
    let mut homes = Vec::new();
    loop {
        let before = remaining.len();
        remaining.retain(|part| {
            homes.clear();
            homes.extend(part.iter().map(|service| tableau.at[*service as usize]));
            let total = tableau.total;
            apply_moves(
                tableau,
                part.iter()
                    .map(|service| (*service, from[*service as usize])),
            );
            let is_better = tableau.total < total - MIN_GAIN * total.abs() && tableau.fits();
            if !is_better {
                apply_moves(tableau, part.iter().copied().zip(homes.iter().copied()));
                tableau.total = total;
            }
            !is_better
        });
        if remaining.is_empty() || remaining.len() == before {
            return;
        }
    }
}

fn apply_moves(tableau: &mut Tableau<'_>, moves: impl Iterator<Item = (u32, u32)>) {
    for (service, to) in moves {
        if tableau.at[service as usize] != to {
            tableau.shift(service, to);
        }
    }
}
