//! Finds the links whose rate their paths can exceed together, since each path is limited alone.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::Route;
use crate::interpretation_notes::first_few;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Rate;

/// The load of each rate-limited link, by its ends and its rate.
#[derive(Debug, Default)]
pub(crate) struct LinkLoads(BTreeMap<(NodeIndex, NodeIndex, Rate), LinkLoad>);

/// The number of paths over a link, and the sum of their rates.
#[derive(Debug, Clone, Copy, Default)]
struct LinkLoad {
    paths: usize,
    bits_per_second: f64,
}

impl LinkLoad {
    fn add(&mut self, other: Self) {
        self.paths += other.paths;
        self.bits_per_second += other.bits_per_second;
    }
}

impl LinkLoads {
    /// Adds the paths from one node to the first `hosts` nodes. Its `routes` form a tree.
    pub(super) fn add(&mut self, routes: &[Option<Route>], hosts: usize) {
        let mut leaves_first: Vec<(NodeIndex, &Route)> = routes
            .iter()
            .enumerate()
            .filter_map(|(node, route)| Some((node, route.as_ref()?)))
            .collect();
        leaves_first.sort_unstable_by_key(|(_, route)| Reverse(route.links));
        let mut loads = vec![LinkLoad::default(); routes.len()];
        for (node, route) in leaves_first {
            let (Some((previous, link_rate)), Some(path_rate)) = (route.last, route.effects.rate)
            else {
                continue;
            };
            let mut load = loads[node];
            if node < hosts {
                load.add(LinkLoad {
                    paths: 1,
                    bits_per_second: path_rate.bits_per_second() as f64,
                });
            }
            loads[previous].add(load);
            if let Some(rate) = link_rate {
                self.0.entry((previous, node, rate)).or_default().add(load);
            }
        }
    }

    /// Returns a note on the links that can carry more than their rate, the worst first.
    pub(crate) fn note(&self, names: &[NodeName]) -> Option<String> {
        let mut links: Vec<_> = self
            .0
            .iter()
            .map(|(link @ (.., rate), load)| {
                (
                    load.bits_per_second / rate.bits_per_second() as f64,
                    link,
                    load.paths,
                )
            })
            .filter(|(factor, ..)| *factor > 1.0)
            .collect();
        links.sort_by(|a, b| b.0.total_cmp(&a.0));
        let labels = links.iter().map(|(factor, (from, to, rate), paths)| {
            let factor = (factor * 100.0).round() / 100.0;
            format!(
                "{} → {} can carry up to {factor} times its rate of {rate} ({paths} paths)",
                names[*from], names[*to]
            )
        });
        (!links.is_empty()).then(|| {
            format!(
                "each path gets the full rate of its links, so links that several paths share can \
                 exceed their rate: {}",
                first_few(labels, links.len())
            )
        })
    }
}
