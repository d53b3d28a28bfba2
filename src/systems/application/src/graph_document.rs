//! Parses and validates the file format of a [`ServiceGraph`].

use std::collections::BTreeMap;

use serde::Deserialize;

use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::yaml::{self, Located, OrderedMap, YamlLocation};
use longhaul_policies::placement::problem::{Edge, MAX_SERVICES};

use super::application::{Application, CallTimes};
use super::call_traffic::{CallTraffic, HTTP_HEADER_BYTES};
use super::call_tree_builder::{CallTreeBuilder, StepDocument};
use super::mubench;
use super::request_kind::RequestKind;
use super::service_graph::{GraphService, KILOBYTE, ServiceGraph};
use super::traces;

/// The version of the file's format.
const VERSION: &str = "longhaul/v1";

/// An error in a service graph file.
#[derive(Debug, thiserror::Error)]
#[error("{file}{}", OneLine(format_args!("{}: {}", .location, .message)))]
pub struct GraphError {
    file: String,
    location: YamlLocation,
    message: String,
}

impl GraphError {
    /// Returns the error message without the file and position.
    pub fn message(&self) -> &str {
        &self.message
    }
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct GraphDocument {
    /// Version of the format: `longhaul/v1`. Optional inside a plan.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    api_version: Located<String>,
    /// Marks the round trips as estimates from one recording. Predictions show this mark.
    #[serde(default)]
    estimated: bool,
    /// Services with the resources that they request.
    services: Located<Vec<ServiceDocument>>,
    /// Traffic between services. Defaults to the traffic caused by `weight` requests of each kind.
    calls: Option<Vec<Located<CallDocument>>>,
    /// Named steps that several requests can reuse.
    #[serde(default)]
    parts: OrderedMap<Located<StepDocument>>,
    /// First call of each kind of request, by name.
    #[serde(default)]
    requests: OrderedMap<Located<StepDocument>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(ServiceGraph: GraphDocument);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct ServiceDocument {
    /// Name of the service.
    name: Located<String>,
    /// Requested millicores.
    cpu: u64,
    /// Requested MiB.
    memory: u64,
    /// Whether the service stays where it starts.
    #[serde(default)]
    pinned: bool,
}

/// A call from one service to another, with the request and response traffic in kilobytes.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct CallDocument {
    /// Calling service.
    from: String,
    /// Called service.
    to: String,
    /// Traffic to the called service, in kilobytes.
    request: u32,
    /// Traffic back to the caller, in kilobytes.
    response: u32,
}

impl ServiceGraph {
    /// Parses a service graph or a muBench work model. `file` is used in errors.
    pub fn parse(file: &str, bytes: &[u8]) -> Result<Self, GraphError> {
        Ok(Application::parse(file, bytes)?.graph)
    }
}

impl Application {
    /// Parses a service graph or a muBench work model. `file` is used in errors.
    pub fn parse(file: &str, bytes: &[u8]) -> Result<Self, GraphError> {
        let with_file = |(location, message): (YamlLocation, String)| GraphError {
            file: file.to_owned(),
            location,
            message,
        };
        if mubench::recognises(bytes) {
            return mubench::parse(bytes).map(Self::from).map_err(with_file);
        }
        if traces::recognises(bytes) {
            let message = "the file has traces; convert them with `longhaul import`";
            return Err(with_file((YamlLocation::File, message.to_owned())));
        }
        let document: GraphDocument =
            yaml::parse(bytes).map_err(|error| with_file((error.spot, error.words)))?;
        let version = &document.api_version;
        if version.value != VERSION {
            let message = format!(
                "unsupported apiVersion `{}`; expected {VERSION}",
                excerpt(&version.value)
            );
            return Err(with_file((version.spot, message)));
        }
        Self::from_document(&document).map_err(with_file)
    }

    fn from_document(document: &GraphDocument) -> Result<Self, (YamlLocation, String)> {
        let services = &document.services.value;
        if !(1..=MAX_SERVICES).contains(&services.len()) {
            return Err((
                document.services.spot,
                format!("a service graph must have 1 to {MAX_SERVICES} services"),
            ));
        }
        let mut indices = BTreeMap::new();
        for (index, service) in services.iter().enumerate() {
            if indices.insert(service.name.value.as_str(), index).is_some() {
                let message = format!(
                    "there are two services called `{}`",
                    excerpt(&service.name.value)
                );
                return Err((service.name.spot, message));
            }
        }
        let pinned = (0..services.len()).filter(|index| services[*index].pinned);
        let services = services.iter().map(|service| GraphService {
            name: service.name.value.clone(),
            cpu: service.cpu,
            memory: service.memory,
        });
        let mut builder = CallTreeBuilder::new(&indices, &document.parts)?;
        let mut requests = Vec::new();
        let mut times = CallTimes::new();
        let mut weights = Vec::new();
        for (kind, (name, step)) in document.requests.0.iter().enumerate() {
            let built = builder.request(name, step, &requests)?;
            let calls = built.times.into_iter().enumerate();
            times.extend(calls.filter_map(|(index, time)| Some(((kind, index), time?))));
            requests.push(built.kind);
            weights.push(built.weight);
        }
        if let Some((name, _)) = document.requests.0.first()
            && weights.iter().all(|weight| *weight == 0)
        {
            let message = "every request has `weight: 0`; give one a greater weight";
            return Err((name.spot, message.to_owned()));
        }

        let edges = match &document.calls {
            Some(calls) => calls
                .iter()
                .map(|call| edge(call, &indices))
                .collect::<Result<_, _>>()?,
            None if requests.is_empty() => {
                let message =
                    "the graph has no traffic between services; add `calls`, or `requests`";
                return Err((document.services.spot, message.to_owned()));
            }
            None => derive_edges(&requests, &weights),
        };
        Ok(Self {
            graph: ServiceGraph {
                services: services.collect(),
                edges,
                requests,
            },
            times,
            weights,
            pinned: pinned.collect(),
            is_estimate: document.estimated,
        })
    }
}

fn edge(
    call: &Located<CallDocument>,
    indices: &BTreeMap<&str, usize>,
) -> Result<Edge, (YamlLocation, String)> {
    let index_of = |name: &str| {
        indices.get(name).copied().ok_or_else(|| {
            (
                call.spot,
                format!("there is no service `{}`", excerpt(name)),
            )
        })
    };
    let from = index_of(&call.value.from)?;
    let to = index_of(&call.value.to)?;
    if from == to {
        let message = format!(
            "service `{}` calls itself; remove this call",
            excerpt(&call.value.from)
        );
        return Err((call.spot, message));
    }
    Ok(Edge {
        from,
        to,
        request: u64::from(call.value.request) * KILOBYTE,
        response: u64::from(call.value.response) * KILOBYTE,
    })
}

/// Returns the traffic of `weights` requests of each kind. Self-calls are omitted, since they do
/// not use the network.
pub(crate) fn derive_edges(requests: &[RequestKind], weights: &[u32]) -> Vec<Edge> {
    let mut sums: BTreeMap<(usize, usize), CallTraffic> = BTreeMap::new();
    for (kind, weight) in requests.iter().zip(weights) {
        let weight = u64::from(*weight);
        for call in &kind.calls {
            for inner in kind.inner_calls(call) {
                let traffic = sums.entry((call.to, inner.to)).or_default();
                let add = |sum: u64, bytes| sum.saturating_add(weight * u64::from(bytes));
                traffic.calls += weight;
                traffic.request = add(traffic.request, inner.request_bytes);
                traffic.response = add(traffic.response, inner.response_bytes);
            }
        }
    }

    sums.into_iter()
        .filter(|((from, to), traffic)| from != to && traffic.calls > 0)
        .map(|((from, to), traffic)| {
            let (request, response) =
                traffic.bytes(traffic.is_without_sizes().then_some(HTTP_HEADER_BYTES));
            Edge {
                from,
                to,
                request,
                response,
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn calls_without_sizes_count_their_headers() {
        let text = "apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}, {name: c, cpu: 1, memory: 1}]
requests: {get: {to: a, then: [{to: b, times: 3}, {to: c, responseBytes: 900}]}}
";
        let graph = ServiceGraph::parse("g.yaml", text.as_bytes()).unwrap();
        let sizes = graph.edges.iter().map(|edge| (edge.request, edge.response));
        assert_eq!(sizes.collect::<Vec<_>>(), [(450, 450), (0, 900)]);
    }

    #[test]
    fn invalid_graphs_report_position() {
        let error_of = |text: &str| {
            ServiceGraph::parse("g.yaml", text.as_bytes())
                .expect_err("wrong")
                .to_string()
        };
        let head = "apiVersion: longhaul/v1\nservices: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]\n";
        let call = |from: &str, to: &str| {
            format!("{head}calls: [{{from: {from}, to: {to}, request: 1, response: 1}}]\n")
        };
        assert_eq!(
            error_of(&call("a", "c")),
            "g.yaml:3:9: there is no service `c`"
        );
        assert_eq!(
            error_of(&call("b", "b")),
            "g.yaml:3:9: service `b` calls itself; remove this call"
        );
        let twice = call("a", "b").replace("name: b", "name: a");
        assert_eq!(
            error_of(&twice),
            "g.yaml:2:49: there are two services called `a`"
        );
        let version = call("a", "b").replace("longhaul/v1", "longhaul/v2");
        assert_eq!(
            error_of(&version),
            "g.yaml:1:13: unsupported apiVersion `longhaul/v2`; expected longhaul/v1"
        );
        let graph = ServiceGraph::parse("g.yaml", call("a", "b").as_bytes()).expect("a graph");
        assert_eq!(
            graph.edges,
            [Edge {
                from: 0,
                to: 1,
                request: 1000,
                response: 1000
            }]
        );
    }
}
