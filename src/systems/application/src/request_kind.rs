//! [`RequestKind`]: the tree of sequential and parallel calls that serves a request.

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::{Located, YamlLocation};

use crate::RoundTrips;

/// Maximum number of calls per request.
pub(super) const MAX_CALLS: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestKind {
    pub name: String,
    /// Index of the earlier kind under whose name this one is reported. Both are one *operation*.
    pub variant_of: Option<usize>,
    /// All calls in pre-order. The first one is the client's.
    pub calls: Vec<ServiceCall>,
}

/// A request to a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceCall {
    /// Index of the called service in the graph.
    pub to: usize,
    /// Request size in bytes.
    pub request_bytes: u32,
    /// Response size in bytes.
    pub response_bytes: u32,
    pub round_trips: RoundTrips,
    /// The calls that the service makes before it answers: sequential steps, each with the indices
    /// of the calls that start it. A step ends when these and their followers are answered.
    pub steps: Vec<Vec<usize>>,
    /// The calls of the same step that start when this one is answered.
    pub followers: Vec<usize>,
}

impl ServiceCall {
    /// Returns a call of one round trip, without sizes or further calls.
    pub const fn new(to: usize) -> Self {
        Self {
            to,
            request_bytes: 0,
            response_bytes: 0,
            round_trips: RoundTrips::ONE,
            steps: Vec::new(),
            followers: Vec::new(),
        }
    }
}

type LocatedError = (YamlLocation, String);

impl RequestKind {
    /// Returns the latency of a request in an idle system.
    ///
    /// `delays` gives the round-trip time between a caller (`None` for the client) and a service.
    /// `works` gives a service's processing time.
    pub fn idle_time(
        &self,
        delays: impl Fn(Option<usize>, usize) -> Span,
        works: impl Fn(usize) -> Span,
    ) -> Span {
        // Iterate in reverse, so that nested calls are computed before their callers.
        let mut took = vec![Span::ZERO; self.calls.len()];
        for (index, call) in self.calls.iter().enumerate().rev() {
            took[index] = works(call.to);
            for step in &call.steps {
                for member in self.with_followers(step).into_iter().rev() {
                    let inner = &self.calls[member];
                    let network = inner.round_trips.of(delays(Some(call.to), inner.to));
                    took[member] = took[member] + network + latest(&took, &inner.followers);
                }
                took[index] = took[index] + latest(&took, step);
            }
        }
        self.calls
            .first()
            .map_or(Span::ZERO, |first| took[0] + delays(None, first.to))
    }

    /// Returns all calls of the step that starts with `first`, in ascending order.
    pub(crate) fn with_followers(&self, first: &[usize]) -> Vec<usize> {
        let mut members = first.to_vec();
        let mut next = 0;
        while let Some(&member) = members.get(next) {
            members.extend(&self.calls[member].followers);
            next += 1;
        }
        members.sort_unstable();
        members
    }

    /// Returns the calls that the service of `call` makes for it.
    pub fn inner_calls<'a>(
        &'a self,
        call: &'a ServiceCall,
    ) -> impl Iterator<Item = &'a ServiceCall> {
        let members = call.steps.iter().flat_map(|step| self.with_followers(step));
        members.map(|index| &self.calls[index])
    }
}

fn latest(times: &[Span], indices: &[usize]) -> Span {
    let times = indices.iter().map(|index| times[*index]);
    times.max().unwrap_or_default()
}

/// Checks that a name can be used verbatim in an HTTP header.
pub(super) fn check_name(name: &Located<String>) -> Result<(), LocatedError> {
    if !name.value.is_empty()
        && name
            .value
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    {
        return Ok(());
    }
    let message = format!(
        "`{}` is not a valid request name; use letters, digits, `-`, `_` and `.`",
        excerpt(&name.value)
    );
    Err((name.spot, message))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ServiceGraph;

    const GRAPH: &str = "\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}, {name: c, cpu: 1, memory: 1}]
calls: []
requests:
  post:
    to: a
    then:
      - together: [{to: b, requestBytes: 10, then: [{to: c}]}, {to: c}]
      - {to: b, responseBytes: 7}
";

    fn graph(text: &str) -> Result<ServiceGraph, String> {
        ServiceGraph::parse("g.yaml", text.as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn builds_sequential_and_parallel_calls() {
        let graph = graph(GRAPH).unwrap();
        let [post] = &graph.requests[..] else {
            panic!()
        };
        assert_eq!(
            post.calls.iter().map(|call| call.to).collect::<Vec<_>>(),
            [0, 1, 2, 2, 1]
        );
        assert_eq!(post.calls[0].steps, [vec![1, 3], vec![4]]);
        assert_eq!(
            (post.calls[1].request_bytes, post.calls[4].response_bytes),
            (10, 7)
        );
        // Service a works for 1 ms, calls b (which calls c) and c in parallel, and then calls b
        // again: 1 + (8 + 2 + 8 + 3) + (8 + 2) ms, plus 5 ms for the round trip to the client.
        let ms = Span::from_millis;
        let delay = |from: Option<usize>, _| if from.is_none() { ms(5) } else { ms(8) };
        assert_eq!(
            post.idle_time(delay, |service| ms(service as u64 + 1)),
            ms(1 + 21 + 10 + 5)
        );
        assert_eq!(
            ["post", "post/4"].map(|text| graph.call(text)),
            [Some((0, 0)), Some((0, 4))]
        );
        assert!(
            ["post/5", "post/", "other", "post/1/1"]
                .iter()
                .all(|wrong| graph.call(wrong).is_none())
        );
    }

    #[test]
    fn followers_and_round_trips_lengthen_a_step() {
        let text = GRAPH.replace(
            "{to: c}]\n",
            "{to: c}, {to: b, after: 2, roundTrips: 2.5}]\n",
        );
        let second = Span::from_secs(1);
        let time = graph(&text).unwrap().requests[0].idle_time(|_, _| second, |_| Span::ZERO);
        assert_eq!(time, Span::from_millis(5_500));

        for (from, to, error) in [
            ("after: 2", "after: 3", "an earlier single call"),
            ("responseBytes: 7", "after: 1", "only inside `together`"),
            ("2.5", "-1", "from 0 to 1000"),
            (
                "    to: a",
                "    roundTrips: 2\n    to: a",
                "between services",
            ),
            (
                "    to: a",
                "    variantOf: post\n    to: a",
                "an earlier request",
            ),
        ] {
            let found = graph(&text.replacen(from, to, 1)).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }

    #[test]
    fn invalid_calls_report_position() {
        let error_of = |from: &str, to: &str| graph(&GRAPH.replacen(from, to, 1)).unwrap_err();
        assert_eq!(
            error_of("to: b, responseBytes: 7", "to: d"),
            "g.yaml:9:9: there is no service `d`"
        );
        assert!(error_of("    to: a\n", "").contains("a call needs `to`"));
        assert!(
            error_of("- together:", "- to: a\n        together:").contains("may have only one of")
        );
        assert!(
            error_of("requestBytes: 10", "requestBytes: 999999999")
                .contains("`responseBytes` must be at most 16777216")
        );
        assert!(error_of("  post:", "  a/b:").contains("`a/b` is not a valid request name"));
        let twice = error_of("  post:", "  post: {to: b}\n  post:");
        assert!(
            twice.contains("post") && twice.contains("g.yaml:6"),
            "{twice}"
        );
    }
}
