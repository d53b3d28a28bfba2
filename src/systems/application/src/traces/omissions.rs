//! [`Omissions`]: what the traces contain and the application does not.

use std::collections::BTreeMap;
use std::fmt;

use super::call_tree::MAX_CALL_DEPTH;
use super::request_shapes::MAX_TOTAL_CALLS;
use crate::request_kind::MAX_CALLS;

/// Number of operations that are named as examples.
const EXAMPLES: usize = 3;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Omissions {
    /// Traces that lack a parent span or a finished root.
    pub(super) incomplete_traces: usize,
    /// Traces that start with a message or consist of one query.
    pub(super) background_traces: usize,
    pub(super) oversized_traces: usize,
    /// Traces of the rarest kinds of request, for which the application has no room.
    pub(super) rare_traces: usize,
    pub(super) unawaited_spans: usize,
    /// Spans that seem to call a store without naming it, by the first word of their name.
    unnamed_peers: BTreeMap<String, usize>,
    /// Groups of overlapping calls in which one call follows another.
    pub(super) groups_with_sequences: usize,
}

impl Omissions {
    pub(super) fn add_unnamed_peer(&mut self, operation: &str) {
        let word = operation.split('-').next().unwrap_or_default();
        *self.unnamed_peers.entry(word.to_owned()).or_default() += 1;
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns a phrase for each kind of omission that occurred.
    pub fn phrases(&self) -> Vec<String> {
        let oversized = format!(
            "with over {MAX_CALLS} calls, calls nested over {MAX_CALL_DEPTH} deep, or a call of over 1h"
        );
        let rare = format!("of rare kinds, as an application has at most {MAX_TOTAL_CALLS} calls");
        let unnamed = format!("to stores or hosts without a name{}", self.examples());
        let unnamed_count = self.unnamed_peers.values().sum();

        [
            (
                self.incomplete_traces,
                "trace",
                "with a missing parent span or an unfinished root",
            ),
            (
                self.background_traces,
                "trace",
                "of background work, such as consumers",
            ),
            (self.oversized_traces, "trace", &oversized),
            (self.rare_traces, "trace", &rare),
            (self.unawaited_spans, "span", "that no request waits for"),
            (unnamed_count, "call", &unnamed),
            (
                self.groups_with_sequences,
                "sequence",
                "within parallel calls, which hide round trips",
            ),
        ]
        .into_iter()
        .filter(|(count, ..)| *count > 0)
        .map(|(count, noun, rest)| {
            let plural = if count == 1 { "" } else { "s" };
            format!("{count} {noun}{plural} {rest}")
        })
        .collect()
    }

    fn examples(&self) -> String {
        let mut words: Vec<_> = self.unnamed_peers.iter().collect();
        words.retain(|(word, _)| !word.is_empty());
        words.sort_by_key(|(_, count)| std::cmp::Reverse(**count));

        let words: Vec<&str> = words
            .iter()
            .take(EXAMPLES)
            .map(|(word, _)| word.as_str())
            .collect();
        if words.is_empty() {
            String::new()
        } else {
            format!(", such as {}", words.join(", "))
        }
    }
}

impl fmt::Display for Omissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.phrases().join("; "))
    }
}
