//! Expands the request definitions in a service graph file into call trees, resolving repetitions
//! and parts (named, reusable steps).

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, de};

use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::{Located, MAX_VALUES, OrderedMap, YamlLocation};

use super::request_kind::{MAX_CALLS, RequestKind, ServiceCall, check_name};

/// Maximum number of calls in a file after reusable steps (`parts`) are expanded. It equals the
/// number of calls that a file could list explicitly.
const MAX_TOTAL_CALLS: usize = MAX_VALUES;

/// Maximum size of a request or response, in bytes.
const MAX_MESSAGE_BYTES: u32 = 1 << 24;

/// Maximum depth to which reusable steps (`parts`) may refer to each other.
const MAX_NESTING: usize = 8;

/// A request step as written in a file: either the name of a reusable step or a map of fields.
#[derive(Debug)]
pub(super) enum StepDocument {
    Part(String),
    Fields(Box<StepFields>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(StepDocument: String, StepFields);

/// The fields of a request step: a single call, parallel calls, or a reference to a reusable step.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct StepFields {
    /// Called service.
    to: Option<String>,
    /// Size of the request in bytes.
    request_bytes: u32,
    /// Size of the response in bytes.
    response_bytes: u32,
    /// Steps that the called service takes in order before it answers.
    then: Vec<Located<StepDocument>>,
    /// Steps that run in parallel.
    together: Vec<Located<StepDocument>>,
    /// Name of an entry of `parts` to use as this step.
    part: Option<String>,
    /// Number of times the step is repeated. Repetitions are sequential, except inside a `together`
    /// step, where they are parallel.
    times: Option<u32>,
}

impl<'de> Deserialize<'de> for StepDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(StepVisitor)
    }
}

struct StepVisitor;

impl<'de> Visitor<'de> for StepVisitor {
    type Value = StepDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a call such as {to: cart}, or the name of an entry in `parts`")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<StepDocument, E> {
        Ok(StepDocument::Part(name.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<StepDocument, A::Error> {
        let fields = de::Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(StepDocument::Fields(Box::new(fields)))
    }
}

type LocatedError = (YamlLocation, String);

/// Builds the call tree of each request kind.
pub(super) struct CallTreeBuilder<'a> {
    /// Service indices by name.
    services: &'a BTreeMap<&'a str, usize>,
    parts: BTreeMap<&'a str, &'a Located<StepDocument>>,
    /// Names of the reusable steps that are currently being expanded, outermost first.
    open: Vec<&'a str>,
    /// Calls of the current request.
    calls: Vec<ServiceCall>,
    /// Number of calls built for all earlier requests and reusable steps.
    built: usize,
}

impl<'a> CallTreeBuilder<'a> {
    /// Creates a builder and validates all reusable steps, including unused ones.
    pub(super) fn new(
        services: &'a BTreeMap<&'a str, usize>,
        parts: &'a OrderedMap<Located<StepDocument>>,
    ) -> Result<Self, LocatedError> {
        let named = parts
            .0
            .iter()
            .map(|(name, step)| (name.value.as_str(), step));
        let mut builder = Self {
            services,
            parts: named.collect(),
            open: Vec::new(),
            calls: Vec::new(),
            built: 0,
        };
        for (name, step) in &parts.0 {
            builder.part(&name.value, step.spot)?;
            builder.take();
        }
        Ok(builder)
    }

    /// Builds a request kind, starting from the call that the client makes.
    pub(super) fn request(
        &mut self,
        name: &Located<String>,
        document: &'a Located<StepDocument>,
    ) -> Result<RequestKind, LocatedError> {
        check_name(name)?;
        let steps = self.steps(document)?;
        let calls = self.take();
        let is_one = matches!(steps.as_slice(), [step] if step.len() == 1);
        if !is_one {
            let message = "a request must start with a single call; use `times` and `together` \
                only in the calls that follow it";
            return Err((document.spot, message.to_owned()));
        }
        Ok(RequestKind {
            name: name.value.clone(),
            calls,
        })
    }

    fn take(&mut self) -> Vec<ServiceCall> {
        self.built += self.calls.len();
        std::mem::take(&mut self.calls)
    }

    /// Expands a step and returns the resulting sequential steps, each as the indices of its
    /// parallel calls.
    fn steps(&mut self, step: &'a Located<StepDocument>) -> Result<Vec<Vec<usize>>, LocatedError> {
        let location = step.spot;
        let fields = match &step.value {
            StepDocument::Part(name) => return self.part(name, location),
            StepDocument::Fields(fields) => fields,
        };
        let times = fields.times.unwrap_or(1);
        if times == 0 {
            let message = "`times` must be at least 1; remove the call, or remove `times: 0`";
            return Err((location, message.to_owned()));
        }
        let mut steps = Vec::new();
        for _ in 0..times {
            match (&fields.to, fields.together.as_slice(), &fields.part) {
                (Some(to), [], None) => steps.push(vec![self.call(to, fields, location)?]),
                (None, together @ [_, ..], None) => {
                    steps.push(self.parallel_calls(together)?);
                }
                (None, [], Some(part)) => {
                    fields.check_no_call_fields(location)?;
                    steps.extend(self.part(part, location)?);
                }
                (None, [], None) => {
                    let message = "a call needs `to`, the service to call (in `then`, you may use \
                        `together` or `part` instead)";
                    return Err((location, message.to_owned()));
                }
                _ => {
                    let message = "a step may have only one of `to`, `together` and `part`";
                    return Err((location, message.to_owned()));
                }
            }
        }
        Ok(steps)
    }

    fn parallel_calls(
        &mut self,
        steps: &'a [Located<StepDocument>],
    ) -> Result<Vec<usize>, LocatedError> {
        let mut indices = Vec::new();
        for step in steps {
            if let StepDocument::Fields(fields) = &step.value
                && !fields.together.is_empty()
            {
                let message = "`together` cannot be nested; put all these calls in one list";
                return Err((step.spot, message.to_owned()));
            }
            indices.extend(self.steps(step)?.into_iter().flatten());
        }
        Ok(indices)
    }

    fn part(
        &mut self,
        name: &str,
        location: YamlLocation,
    ) -> Result<Vec<Vec<usize>>, LocatedError> {
        let Some((name, step)) = self.parts.get_key_value(name) else {
            return Err((location, self.unknown_part(name)));
        };
        let name = *name;
        let step = *step;
        if self.open.contains(&name) {
            let message = format!("the part `{}` contains itself", excerpt(name));
            return Err((location, message));
        }
        if self.open.len() == MAX_NESTING {
            let message = format!("parts are nested more than {MAX_NESTING} levels deep");
            return Err((location, message));
        }
        self.open.push(name);
        let steps = self.steps(step)?;
        self.open.pop();
        Ok(steps)
    }

    fn unknown_part(&self, name: &str) -> String {
        let name = excerpt(name);
        if self.services.contains_key(&*name) {
            return format!("`{name}` is a service, not an entry in `parts`; write {{to: {name}}}");
        }
        let known: Vec<&str> = self.parts.keys().copied().take(10).collect();
        match known.as_slice() {
            [] => format!("there is no part `{name}`; the file has no `parts`"),
            known => format!(
                "there is no part `{name}`; defined parts: {}",
                known.join(", ")
            ),
        }
    }

    /// Adds a call and its nested calls, and returns its index.
    fn call(
        &mut self,
        to: &str,
        fields: &'a StepFields,
        location: YamlLocation,
    ) -> Result<usize, LocatedError> {
        let Some(service) = self.services.get(to) else {
            return Err((location, format!("there is no service `{}`", excerpt(to))));
        };
        if fields.request_bytes.max(fields.response_bytes) > MAX_MESSAGE_BYTES {
            return Err((
                location,
                format!("`requestBytes` and `responseBytes` must be at most {MAX_MESSAGE_BYTES}"),
            ));
        }
        let index = self.calls.len();
        if index == MAX_CALLS {
            return Err((
                location,
                format!("a request may cause at most {MAX_CALLS} calls"),
            ));
        }
        if self.built + index == MAX_TOTAL_CALLS {
            return Err((
                location,
                format!("all requests and parts together may have at most {MAX_TOTAL_CALLS} calls"),
            ));
        }
        self.calls.push(ServiceCall {
            to: *service,
            request_bytes: fields.request_bytes,
            response_bytes: fields.response_bytes,
            steps: Vec::new(),
        });
        for step in &fields.then {
            let steps = self.steps(step)?;
            self.calls[index].steps.extend(steps);
        }
        Ok(index)
    }
}

impl StepFields {
    /// Fails if the step sets a field that is only valid on a single call.
    fn check_no_call_fields(&self, location: YamlLocation) -> Result<(), LocatedError> {
        if self.request_bytes == 0 && self.response_bytes == 0 && self.then.is_empty() {
            return Ok(());
        }
        let message = "`requestBytes`, `responseBytes` and `then` apply only to a call with `to`";
        Err((location, message.to_owned()))
    }
}

#[cfg(test)]
mod tests {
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
            let text =
                format!("parts: {{{parts}}}\nrequests:\n  post: {{to: a, then: [{then}]}}\n");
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
}
