//! [`Omissions`]: what the traces contain and the application does not.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::call_tree::MAX_CALL_DEPTH;
use crate::request_kind::MAX_CALLS;

/// Number of operations that are named as examples.
const EXAMPLES: usize = 3;

/// Number of operations or services that a warning names.
const MAX_NAMED: usize = 10;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Omissions {
    /// Traces that lack a parent span or a finished root.
    pub(super) incomplete_traces: usize,
    /// Traces that start with a message, or with a call that a service makes on its own.
    pub(super) background_traces: usize,
    pub(super) oversized_traces: usize,
    /// Traces of health checks and scrapes.
    pub(super) probe_traces: usize,
    pub(super) unawaited_spans: usize,
    /// Spans that seem to call a store without naming it, by the first word of their name.
    unnamed_peers: BTreeMap<String, usize>,
    /// Calls to stores that the delay did not slow down, and these stores.
    pub(super) local_calls: usize,
    pub(super) local_stores: BTreeSet<String>,
    /// Operations with calls that the delayed recording lacks.
    pub(super) unmeasured: BTreeSet<String>,
    /// Services that wait for the network without any span of a call.
    pub(super) unknown_waits: BTreeSet<String>,
}

impl Omissions {
    pub(super) fn add_unnamed_peer(&mut self, operation: &str) {
        let word = operation.split('-').next().unwrap_or_default();
        *self.unnamed_peers.entry(word.to_owned()).or_default() += 1;
    }

    /// Returns `true` if no trace or span is left out.
    pub fn is_empty(&self) -> bool {
        self.phrases().is_empty()
    }

    /// Describes what a delayed recording could not measure.
    pub fn unmeasured(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.unmeasured.is_empty() {
            lines.push(format!(
                "the delayed recording lacks these operations, or calls of them that end in time: {}",
                list(&self.unmeasured)
            ));
        }
        if !self.unknown_waits.is_empty() {
            lines.push(format!(
                "round trips within {} are taken for those of a large response; if they go to a peer \
                 without spans, instrument its client",
                list(&self.unknown_waits)
            ));
        }
        lines
    }

    /// Returns a phrase for each kind of omission that occurred.
    pub fn phrases(&self) -> Vec<String> {
        let oversized = format!(
            "with over {MAX_CALLS} calls, calls nested over {MAX_CALL_DEPTH} deep, or a call of over 1h"
        );
        let unnamed = format!("to stores or hosts without a name{}", self.examples());
        let local = format!(
            "that the delay did not slow down, to {}",
            list(&self.local_stores)
        );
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
            (self.probe_traces, "trace", "of health checks and scrapes"),
            (self.unawaited_spans, "span", "that no request waits for"),
            (unnamed_count, "call", &unnamed),
            (self.local_calls, "call", &local),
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

fn list(names: &BTreeSet<String>) -> String {
    let shown = Vec::from_iter(names.iter().take(MAX_NAMED).map(String::as_str)).join(", ");
    match names.len().saturating_sub(MAX_NAMED) {
        0 => shown,
        others => format!("{shown} and {others} more"),
    }
}

impl fmt::Display for Omissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.phrases().join("; "))
    }
}
