//! Tests of the expansion of steps into calls.
#![allow(clippy::unwrap_used)]
use crate::ServiceGraph;

const HEAD: &str = "\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}, {name: c, cpu: 1, memory: 1}]
";

fn graph(text: &str) -> Result<ServiceGraph, String> {
    ServiceGraph::parse("g.yaml", format!("{HEAD}{text}").as_bytes())
        .map_err(|error| error.to_string())
}

#[test]
fn parts_and_repeats_expand_to_calls() {
    let short = "\
parts:
  store: {to: c, requestBytes: 5}
  save: {to: b, then: [store, {part: store, times: 2}]}
requests:
  post: {to: a, then: [save, {together: [{to: c, times: 2}, store]}, {to: b, times: 2}]}
";
    let store = "{to: c, requestBytes: 5}";
    let long = format!(
        "requests:\n  post: {{to: a, then: [{{to: b, then: [{store}, {store}, {store}]}}, \
             {{together: [{{to: c}}, {{to: c}}, {store}]}}, {{to: b}}, {{to: b}}]}}\n"
    );
    let short = graph(short).unwrap();
    assert_eq!(short, graph(&long).unwrap());
    assert_eq!(
        short.requests[0].calls[0].steps,
        [vec![1], vec![5, 6, 7], vec![8], vec![9]]
    );
}

/// Files written for earlier versions may set byte counts on a `together` step.
#[test]
fn together_step_ignores_byte_counts() {
    let with = |bytes: &str| {
        let step = format!("{{together: [{{to: b}}, {{to: c}}]{bytes}}}");
        graph(&format!("requests: {{post: {{to: a, then: [{step}]}}}}\n")).unwrap()
    };
    assert_eq!(with(", responseBytes: 5"), with(""));
}

#[test]
fn edges_are_derived_from_requests() {
    let requests = "\
requests:
  read: {to: a, then: [{to: b, times: 3, requestBytes: 10, responseBytes: 7}]}
  write: {to: a, then: [{to: b, requestBytes: 1, then: [{to: a}, {to: b}]}]}
";
    let derived = graph(requests).unwrap();
    let edges: Vec<_> = derived
        .edges
        .iter()
        .map(|edge| (edge.from, edge.to, edge.request, edge.response))
        .collect();
    assert_eq!(edges, [(0, 1, 31, 21), (1, 0, 150, 150)]);
    let none = graph(&format!("calls: []\n{requests}")).unwrap();
    assert!(none.edges.is_empty() && none.requests == derived.requests);
}

#[test]
fn invalid_parts_report_position() {
    let error_of = |parts: &str, then: &str| {
        let text = format!("parts: {{{parts}}}\nrequests:\n  post: {{to: a, then: [{then}]}}\n");
        graph(&text).unwrap_err()
    };
    for (parts, then, expected) in [
        (
            "p: {to: b}",
            "q",
            "g.yaml:5:24: there is no part `q`; defined parts: p",
        ),
        (
            "",
            "q",
            "g.yaml:5:24: there is no part `q`; the file has no `parts`",
        ),
        (
            "p: {to: b}",
            "b",
            "`b` is a service, not an entry in `parts`; write {to: b}",
        ),
        ("p: {to: d}", "", "g.yaml:3:12: there is no service `d`"),
        (
            "p: {to: b, then: [q]}, q: [p]",
            "",
            "sequence, expected a call such as",
        ),
        (
            "p: {to: b, then: [q]}, q: {part: p}",
            "",
            "the part `p` contains itself",
        ),
        ("", "{to: b, times: 0}", "`times` must be at least 1"),
        (
            "",
            "{to: b, times: 1000}",
            "a request may cause at most 1000 calls",
        ),
        (
            "p: {to: b}",
            "{part: p, to: c}",
            "one of `to`, `together` and `part`",
        ),
        (
            "p: {to: b}",
            "{part: p, requestBytes: 5}",
            "apply only to a call with `to`",
        ),
        (
            "",
            "{together: [{together: [{to: b}]}]}",
            "`together` cannot be nested",
        ),
        (
            "",
            "{to: b, weight: 2}",
            "`weight` applies only to an entry of `requests`",
        ),
        ("", "{to: b, cv: 1}", "add `time`, or remove `cv`"),
        (
            "",
            "{to: b, time: 1ms, cv: 11}",
            "`cv` must be from 0 to 10",
        ),
        (
            "",
            "{together: [{to: b}], time: 1ms}",
            "`time` and `cv` apply only",
        ),
        ("", "5", "or the name of an entry in `parts`"),
    ] {
        let message = error_of(parts, then);
        assert!(message.contains(expected), "{message}");
    }
    let twice = graph("requests: {post: {to: a, times: 2}}\n").unwrap_err();
    assert!(
        twice.contains("a request must start with a single call"),
        "{twice}"
    );
    let nothing = graph("").unwrap_err();
    assert!(nothing.contains("`calls`, or `requests`"), "{nothing}");
}

#[test]
fn total_call_count_is_limited() {
    let names = (0..300).map(|number| format!("r{number}: full"));
    let requests = names.collect::<Vec<_>>().join(", ");
    let text = format!(
        "parts: {{full: {{to: a, then: [{{to: b, times: 999}}]}}}}\nrequests: {{{requests}}}\n"
    );
    let message = graph(&text).unwrap_err();
    assert!(
        message.contains("together may have at most 250000 calls"),
        "{message}"
    );
}
