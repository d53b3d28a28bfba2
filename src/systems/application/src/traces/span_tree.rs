//! [`SpanTree`]: the spans of one trace, linked to their parents.

use super::span_table::{SpanKind, TraceSpan};

#[derive(Debug)]
pub(super) struct SpanTree {
    /// Each span has a service, which defaults to that of its parent.
    pub(super) spans: Vec<TraceSpan>,
    pub(super) children: Vec<Vec<usize>>,
    /// Number of spans in the subtree of each span, including itself.
    pub(super) sizes: Vec<usize>,
    pub(super) root: usize,
    /// Length of the longest chain of spans.
    pub(super) depth: usize,
}

impl SpanTree {
    /// Links records that are sorted by ID. Returns `None` unless all of them descend from one
    /// root, which has a service and a duration.
    pub(super) fn new(records: &[TraceSpan]) -> Option<Self> {
        let mut spans: Vec<TraceSpan> = records
            .chunk_by(|one, other| one.id == other.id)
            .flat_map(halves)
            .flatten()
            .collect();

        let mut children = vec![Vec::new(); spans.len()];
        let mut root = None;
        for (index, span) in spans.iter().enumerate() {
            if index > 0 && spans[index - 1].id == span.id {
                children[index - 1].push(index);
            } else if let Some(parent) = span.parent {
                // A shared ID refers to the server's span.
                let last = spans
                    .partition_point(|span| span.id <= parent)
                    .checked_sub(1);
                children[last.filter(|last| spans[*last].id == parent)?].push(index);
            } else {
                root = Some(index);
            }
        }
        let root = root.filter(|root| spans[*root].duration.is_some())?;
        spans[root].service?;

        // Visit parents before their children.
        let mut order = vec![(root, 1)];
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
        (order.len() == spans.len()).then_some(Self {
            spans,
            children,
            sizes,
            root,
            depth,
        })
    }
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
