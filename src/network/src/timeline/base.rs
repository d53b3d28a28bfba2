//! [`TraceBase`]: the baseline impairments of a trace, which supply every value that the trace has
//! no column for.

use std::collections::BTreeMap;

use longhaul_core::sheet::Field;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::trace::NodeEntry;
use super::trace_error::TraceProblem;
use crate::intended::Intended;
use longhaul_shaping::{Impairment, Jitter, Link, PathIntent, Queue};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TraceBase {
    /// Impairments of all paths, in row-major order.
    pub paths: Vec<Impairment>,
    pub downlinks: BTreeMap<NodeIndex, Link>,
    /// Queue of a path that gets its rate from the trace and has no queue of its own.
    pub queue: Option<Queue>,
}

impl TraceBase {
    pub fn from_intended(intended: &Intended) -> Self {
        let network = intended.to_network();
        Self {
            paths: network.paths.iter().map(PathIntent::pings).collect(),
            downlinks: network.downlinks,
            queue: intended.fallback_queue(),
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "renamed to `from_intended`")]
    pub fn of(intended: &Intended) -> Self {
        Self::from_intended(intended)
    }

    /// Merges a trace line into the path at `index`. `fields` are the trace's columns.
    pub(super) fn path(
        &self,
        index: usize,
        line: Impairment,
        fields: Option<&[Field]>,
    ) -> Result<Impairment, TraceProblem> {
        let base = self.paths[index].clone();
        let mut path = fields.map_or(line.clone(), |fields| {
            with_columns(base.clone(), line.clone(), fields)
        });
        let inherited = base.queue.or(self.queue).filter(|_| path.rate.is_some());
        path.queue = line.queue.or(inherited);
        path = path.with_per_packet(base.per_packet);
        path.checked().map_err(|cause| match line.checked() {
            Ok(_) => TraceProblem::WithBase(cause),
            Err(_) => cause.into(),
        })
    }

    /// Merges a trace line into the uplink and downlink of `node`; `n` is the number of nodes.
    pub(super) fn links(
        &self,
        node: NodeIndex,
        n: usize,
        entry: &NodeEntry,
    ) -> Result<[Option<Link>; 2], TraceProblem> {
        let up = self.paths[node * n..][..n]
            .iter()
            .find_map(|path| path.uplink);
        let down = self.downlinks.get(&node).copied();
        let queue = entry
            .queue
            .or(up.or(down).map(|link| link.queue))
            .unwrap_or(Queue::DEFAULT);
        let links = [(entry.up, up), (entry.down, down)].map(|(given, base)| {
            let rate = given.map_or(base.map(|link| link.rate), |rate| rate.0)?;
            Some(Link { rate, queue })
        });
        if entry.queue.is_some() && links == [None, None] {
            return Err(TraceProblem::QueueAlone);
        }
        links[1].map(Link::checked).transpose()?;
        Ok(links)
    }
}

/// Returns `base` with the delay of `line` and its values for `fields`.
fn with_columns(base: Impairment, line: Impairment, fields: &[Field]) -> Impairment {
    let mut path = base;
    path.delay = line.delay;
    if fields.contains(&Field::Jitter) {
        path.jitter.span = line.jitter.span;
        if path.jitter.span == Span::ZERO {
            path.jitter = Jitter::default();
        }
    }
    if fields.contains(&Field::Loss) {
        path.loss = line.loss;
    }
    if fields.contains(&Field::Rate) {
        path.rate = line.rate;
    }
    path
}
