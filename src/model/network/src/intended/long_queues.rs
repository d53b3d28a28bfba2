//! The note on rate limits whose default queue is long.

use std::collections::BTreeSet;

use super::IntendedNetwork;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_shaping::{AccessLink, Impairment};

/// Threshold above which a path's maximum queueing delay is reported.
const LONG: Span = Span::from_millis(1_000);

impl IntendedNetwork {
    /// Returns the [`long_queue_remark`] for all paths and their services.
    pub fn long_queue_remark(&self) -> Option<String> {
        let paths = self.paths.iter().flat_map(|(&(from, to), path)| {
            let services = path.ports.iter().map(|(_, impairment)| impairment);
            services
                .chain([&path.all])
                .map(move |impairment| (from, to, impairment.clone()))
        });
        long_queue_remark(self.matrix.names(), paths)
    }
}

/// Describes the path with the longest possible queueing delay, if that delay is long and the path
/// has no explicit queue size. `paths` may list a path once for each of its services.
pub fn long_queue_remark(
    names: &[NodeName],
    paths: impl Iterator<Item = (NodeIndex, NodeIndex, Impairment)>,
) -> Option<String> {
    let waits: Vec<_> = paths
        .filter(|(_, _, path)| path.queue.is_none() && !path.has_outage())
        .filter_map(|(from, to, path)| {
            let rate = path.rate?;
            let queue = path.effective_queue();
            let wait = AccessLink { rate, queue }.longest_wait();
            (wait > LONG).then_some((wait, rate, (from, to)))
        })
        .collect();
    let (wait, rate, (from, to)) = waits.iter().max()?;
    let distinct: BTreeSet<_> = waits.iter().map(|(_, _, ends)| ends).collect();
    let more = match distinct.len() - 1 {
        0 => String::new(),
        1 => ", and 1 more path has a long queue".to_owned(),
        more => format!(", and {more} more paths have long queues"),
    };
    let seconds = wait.as_nanos() / 1_000_000_000;
    Some(format!(
        "packets from {} to {} may wait for {seconds} s in the queue of the {rate} rate \
         limit{more}; set a shorter `queue` in a file, or `--queue 50ms` in `set` or `wrap`",
        names[*from], names[*to]
    ))
}
