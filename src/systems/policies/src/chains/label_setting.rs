//! Finds the path with the lowest carbon emission within a latency bound, using a label-setting
//! algorithm. It is exact, because later hops depend only on the last replica and the accumulated
//! latency.

use std::collections::BTreeMap;

use super::{Chain, Path};

/// A partial path that ends at a replica and is Pareto-optimal in latency and emission.
#[derive(Debug, Clone, Copy)]
struct ParetoLabel {
    latency: f64,
    emission: f64,
    /// Index of the previous label in the list of all labels.
    parent: usize,
    /// Index of the replica among the candidates for its hop.
    index: usize,
}

/// Returns the best path, or `None` if no path meets the latency bound.
pub fn solve(chain: &Chain) -> Option<Path> {
    let mut all: Vec<ParetoLabel> = Vec::new();
    // Index and region of each label of the previous hop.
    let mut ends: Vec<(usize, usize)> = vec![(usize::MAX, chain.client)];
    for replicas in &chain.hops {
        let mut next = Vec::new();
        for (index, replica) in replicas.iter().enumerate() {
            let mut labels = Vec::new();
            for (parent, region) in &ends {
                let path = all.get(*parent);
                let latency = path.map_or(0.0, |path| path.latency);
                let label = ParetoLabel {
                    latency: latency + chain.latencies[*region][replica.region],
                    emission: path.map_or(0.0, |path| path.emission) + replica.emission,
                    parent: *parent,
                    index,
                };
                if label.latency <= chain.longest {
                    labels.push(label);
                }
            }
            keep_undominated(&mut labels, |label| *label);
            for label in labels {
                next.push((all.len(), replica.region));
                all.push(label);
            }
        }
        ends = merge_by_region(&all, next);
    }
    let best = ends
        .into_iter()
        .map(|(end, _)| end)
        .min_by(|a, b| all[*a].emission.total_cmp(&all[*b].emission))?;
    let mut places = Vec::new();
    let mut at = best;
    while let Some(label) = all.get(at) {
        places.push(label.index);
        at = label.parent;
    }
    places.reverse();
    Some(Path {
        places,
        emission: all[best].emission,
    })
}

/// Keeps only the paths that are Pareto-optimal in latency and emission.
fn keep_undominated<T>(paths: &mut Vec<T>, label: impl Fn(&T) -> ParetoLabel) {
    paths.sort_by(|a, b| {
        let a = label(a);
        let b = label(b);
        a.latency
            .total_cmp(&b.latency)
            .then(a.emission.total_cmp(&b.emission))
    });
    let mut min_emission = f64::INFINITY;
    paths.retain(|path| {
        let emission = label(path).emission;
        let is_better = emission < min_emission;
        min_emission = min_emission.min(emission);
        is_better
    });
}

/// Keeps only the Pareto-optimal partial paths that end in each region, since a region's replicas
/// are equivalent for later hops.
fn merge_by_region(all: &[ParetoLabel], ends: Vec<(usize, usize)>) -> Vec<(usize, usize)> {
    let mut regions: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (end, region) in ends {
        regions.entry(region).or_default().push(end);
    }
    let mut kept = Vec::new();
    for (region, mut ends) in regions {
        keep_undominated(&mut ends, |end| all[*end]);
        kept.extend(ends.into_iter().map(|end| (end, region)));
    }
    kept
}
