//! [`Recording`]: the users' requests in a file of traces.

use std::collections::HashMap;

use super::call_tree::{self, TracedCall};
use super::span_table::{SpanKind, SpanTable};
use super::span_tree::SpanTree;
use super::{Omissions, TraceError, aliases, connections};

/// An operation that services call this many times as often as others is an internal one.
const INTERNAL_RATIO: usize = 10;

#[derive(Debug)]
pub(super) struct Recording {
    pub(super) table: SpanTable,
    pub(super) requests: Vec<TracedCall>,
    pub(super) omissions: Omissions,
}

impl Recording {
    pub(super) fn new(mut table: SpanTable) -> Result<Self, TraceError> {
        if table.spans.is_empty() {
            return Err(TraceError::NoSpans);
        }
        aliases::resolve(&mut table);
        connections::mark_new(&mut table.spans);
        table.spans.sort_by_key(|span| (span.trace, span.id));

        let servers = table
            .spans
            .iter()
            .filter(|span| span.kind == SpanKind::Server);
        let servers = servers.filter_map(|span| span.service).collect();
        let mut omissions = Omissions::default();
        let (mut requests, mut orphans) = (Vec::new(), Vec::new());
        for spans in table.spans.chunk_by(|one, other| one.trace == other.trace) {
            let Some(tree) = SpanTree::new(spans) else {
                omissions.incomplete_traces += 1;
                continue;
            };
            omissions.unawaited_spans += tree.strays;
            for &root in &tree.roots {
                let request =
                    call_tree::request(&tree, root, &servers, &table.names, &mut omissions);
                match tree.spans[root].parent {
                    None => requests.extend(request),
                    Some(_) => orphans.extend(request.map(|it| (spans[0].trace, it))),
                }
            }
        }

        let mut lost = remove_fragments(&mut orphans, &requests);
        lost.dedup();
        omissions.incomplete_traces += lost.len();
        requests.extend(orphans.into_iter().map(|(_, request)| request));
        if requests.is_empty() {
            return Err(TraceError::NoTraces(omissions.into()));
        }
        Ok(Self {
            table,
            requests,
            omissions,
        })
    }

    /// Removes the calls that are not awaited or stay in their process. Their time stays with the
    /// caller.
    pub(super) fn keep_network_calls(&mut self) {
        let mut open = Vec::from_iter(&mut self.requests);
        while let Some(call) = open.pop() {
            call.calls
                .retain(|inner| inner.is_awaited && !inner.is_local());
            open.extend(&mut call.calls);
        }
    }
}

/// Removes the requests without a parent that are the rest of a lost trace, and returns their traces.
/// The others come from a balancer or a browser.
fn remove_fragments(orphans: &mut Vec<(u128, TracedCall)>, whole: &[TracedCall]) -> Vec<u128> {
    let key = |call: &TracedCall| (call.service, call.operation);
    // Counts the calls of each operation from a service, and those without a parent.
    let mut counts: HashMap<_, (usize, usize)> = HashMap::new();
    for (_, orphan) in orphans.iter() {
        counts.entry(key(orphan)).or_default().1 += 1;
    }
    let mut open = Vec::from_iter(whole.iter().chain(orphans.iter().map(|(_, it)| it)));
    while let Some(call) = open.pop() {
        for inner in &call.calls {
            counts.entry(key(inner)).and_modify(|count| count.0 += 1);
        }
        open.extend(&call.calls);
    }

    let fragments = orphans.extract_if(.., |(_, orphan)| {
        let (called, orphaned) = counts[&key(orphan)];
        called > 0 && (!whole.is_empty() || called > INTERNAL_RATIO * orphaned)
    });
    fragments.map(|(trace, _)| trace).collect()
}
