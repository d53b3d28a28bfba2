//! [`LongestChain`]: the round trips that an operation waits for one after another.

use std::fmt;

use crate::{Application, RequestKind, RoundTrips};

/// Number of pairs of services that are shown.
const MAX_SHOWN: usize = 6;

/// The mean round trips between each caller and callee, in the order in which they first occur.
#[derive(Debug, Clone, PartialEq)]
pub struct LongestChain<'a>(Vec<([&'a str; 2], f64)>);

impl LongestChain<'_> {
    pub fn round_trips(&self) -> f64 {
        self.0.iter().fold(0.0, |sum, (_, count)| sum + count)
    }
}

impl Application {
    /// Returns the chain of the kind `operation` and its variants, if all paths are equally long.
    pub fn longest_chain(&self, operation: usize) -> LongestChain<'_> {
        let name = |service: usize| self.graph.services[service].name.as_str();
        let mut links: Vec<([&str; 2], f64)> = Vec::new();
        for (kind, share) in self.variants(operation) {
            for (caller, callee, count) in below(&self.graph.requests[kind], 0) {
                let pair = [caller, callee].map(name);
                match links.iter_mut().find(|(known, _)| *known == pair) {
                    Some((_, sum)) => *sum += count * share,
                    None => links.push((pair, count * share)),
                }
            }
        }
        links.retain(|(_, count)| *count >= 0.05);
        LongestChain(links)
    }
}

/// Callers and callees, with their round trips.
type Links = Vec<(usize, usize, f64)>;

fn below(kind: &RequestKind, index: usize) -> Links {
    let call = &kind.calls[index];
    let steps = call.steps.iter();
    steps
        .flat_map(|step| longest(kind, call.to, step))
        .collect()
}

/// Returns the longest chain that starts with one of the parallel calls `first`.
fn longest(kind: &RequestKind, caller: usize, first: &[usize]) -> Links {
    let chains = first.iter().rev().map(|&index| {
        let call = &kind.calls[index];
        let mut links = vec![(caller, call.to, call.round_trips.as_f64())];
        links.extend(below(kind, index));
        links.extend(longest(kind, caller, &call.followers));
        links
    });
    let length = |links: &Links| RoundTrips::nearest(links.iter().map(|link| link.2).sum());
    chains.max_by_key(length).unwrap_or_default()
}

impl fmt::Display for LongestChain<'_> {
    /// Writes, for example, `web → cart → redis ×10, web → pay`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut last = None;
        for ([caller, callee], count) in self.0.iter().take(MAX_SHOWN) {
            match last {
                None => write!(f, "{caller}")?,
                Some(service) if service == caller => {}
                Some(_) => write!(f, ", {caller}")?,
            }
            write!(f, " → {callee}")?;
            let count = RoundTrips::nearest((count * 10.0).round() / 10.0);
            if count != RoundTrips::ONE {
                write!(f, " ×{count}")?;
            }
            last = Some(callee);
        }
        if self.0.len() > MAX_SHOWN {
            f.write_str(", …")?;
        }
        Ok(())
    }
}
