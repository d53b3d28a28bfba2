//! [`SpanTree`]: the spans of one trace, linked to their parents.

use super::call_tree::{CLOCK_RESOLUTION, end};
use super::span_table::{SpanKind, TraceSpan};

/// Maximum number of spans without a known parent in a usable trace.
const MAX_ORPHANS: usize = 1_000;

#[derive(Debug)]
pub(super) struct SpanTree {
    /// Each span has a service, which defaults to that of its parent.
    pub(super) spans: Vec<TraceSpan>,
    pub(super) children: Vec<Vec<usize>>,
    /// Number of spans in the subtree of each span, including itself.
    pub(super) sizes: Vec<usize>,
    /// The spans that start a request. A browser's trace may have several.
    pub(super) roots: Vec<usize>,
    /// Number of spans that lack their parent, and that no request waits for.
    pub(super) strays: usize,
    /// Length of the longest chain of spans.
    pub(super) depth: usize,
}

impl SpanTree {
    /// Links records that are sorted by ID. Returns `None` if a request lacks a part, or if its root
    /// has no service or duration.
    pub(super) fn new(records: &[TraceSpan]) -> Option<Self> {
        let mut spans: Vec<TraceSpan> = records
            .chunk_by(|one, other| one.id == other.id)
            .flat_map(halves)
            .flatten()
            .collect();

        let mut children = vec![Vec::new(); spans.len()];
        let (mut roots, mut orphans) = (Vec::new(), Vec::new());
        for (index, span) in spans.iter().enumerate() {
            if index > 0 && spans[index - 1].id == span.id {
                children[index - 1].push(index);
            } else if let Some(parent) = span.parent {
                // A shared ID refers to the server's span.
                let last = spans.partition_point(|span| span.id <= parent);
                match last.checked_sub(1).filter(|last| spans[*last].id == parent) {
                    Some(last) => children[last].push(index),
                    None => orphans.push(index),
                }
            } else {
                roots.push(index);
            }
        }
        let strays = adopt(&spans, orphans, &mut roots, &mut children)?;
        let is_whole = |root: &usize| spans[*root].service.and(spans[*root].duration).is_some();
        if roots.is_empty() || !roots.iter().all(is_whole) {
            return None;
        }

        // Visit parents before their children.
        let mut order = Vec::from_iter(roots.iter().chain(&strays).map(|top| (*top, 1)));
        let mut next = 0;
        while let Some(&(parent, depth)) = order.get(next) {
            for child in &children[parent] {
                spans[*child].service = spans[*child].service.or(spans[parent].service);
                order.push((*child, depth + 1));
            }
            next += 1;
        }

        let mut sizes = vec![1; spans.len()];
        for (parent, _) in order.iter().rev() {
            sizes[*parent] += children[*parent]
                .iter()
                .map(|child| sizes[*child])
                .sum::<usize>();
        }
        let depth = order.last()?.1;
        (order.len() == spans.len()).then(|| Self {
            strays: strays.iter().map(|stray| sizes[*stray]).sum(),
            spans,
            children,
            sizes,
            roots,
            depth,
        })
    }
}

/// Places the spans whose parent is missing, as behind a balancer that exports none, and returns
/// those that belong to no request. Returns `None` if a request has lost more than such a parent.
fn adopt(
    spans: &[TraceSpan],
    mut orphans: Vec<usize>,
    roots: &mut Vec<usize>,
    children: &mut [Vec<usize>],
) -> Option<Vec<usize>> {
    if orphans.len() > MAX_ORPHANS {
        return None;
    }
    orphans.sort_by_key(|orphan| spans[*orphan].start);

    let servers = Vec::from_iter(orphans.extract_if(.., |at| spans[*at].kind == SpanKind::Server));
    for server in servers {
        let is_caller = |at: &usize| {
            spans[*at].service != spans[server].service
                && starts_within(&spans[server], &spans[*at])
        };
        let Some(root) = roots.iter().copied().find(is_caller) else {
            roots.push(server);
            continue;
        };
        let clients = (0..spans.len()).filter(|at| {
            let span = &spans[*at];
            span.kind == SpanKind::Client && span.system.is_none() && children[*at].is_empty()
        });
        let client = clients.filter(is_caller).min_by_key(|at| spans[*at].start);
        children[client.unwrap_or(root)].push(server);
    }

    let is_awaited = |orphan: &usize| {
        let span = &spans[*orphan];
        !matches!(span.kind, SpanKind::Producer | SpanKind::Consumer)
            && roots.iter().any(|root| starts_within(span, &spans[*root]))
    };
    (!orphans.iter().any(is_awaited)).then_some(orphans)
}

fn starts_within(inner: &TraceSpan, outer: &TraceSpan) -> bool {
    let (Some(at), Some(start), Some(duration)) = (inner.start, outer.start, outer.duration) else {
        return false;
    };
    start <= end(at, CLOCK_RESOLUTION) && at < end(start, duration)
}

/// Merges the records of one ID. In Zipkin, a client and its server may share an ID, and then stay
/// two spans, in this order.
fn halves(records: &[TraceSpan]) -> [Option<TraceSpan>; 2] {
    let Some(server) = records.iter().find(|span| span.kind == SpanKind::Server) else {
        return [records.iter().copied().reduce(merge), None];
    };

    let is_servers = |span: &TraceSpan| match span.kind {
        SpanKind::Server => true,
        SpanKind::Internal => span.service == server.service,
        _ => false,
    };
    [false, true].map(|side| {
        let half = records.iter().filter(|span| is_servers(span) == side);
        half.copied().reduce(merge)
    })
}

fn merge(one: TraceSpan, other: TraceSpan) -> TraceSpan {
    TraceSpan {
        parent: one.parent.or(other.parent),
        kind: match one.kind {
            SpanKind::Internal => other.kind,
            kind => kind,
        },
        service: one.service.or(other.service),
        operation: one.operation.or(other.operation),
        peer: one.peer.or(other.peer),
        start: one.start.or(other.start),
        duration: one.duration.max(other.duration),
        ..one
    }
}
