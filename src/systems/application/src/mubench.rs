//! Parses muBench work models: JSON that lists each service's own work and the groups of services
//! that it calls.
//!
//! Groups are called in parallel, and the services of a group in sequence. From each group,
//! `seq_len` services are drawn and each is called with its probability, so edges carry the average
//! traffic of a request. Request kinds are only derived if all calls are deterministic.

use std::collections::BTreeMap;

use serde::Deserialize;

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::scaled_decimal;
use longhaul_core::yaml::{self, Located, OrderedMap, YamlLocation};
use longhaul_policies::placement::problem::{Edge, MAX_SERVICES};

use super::request_kind::{MAX_CALLS, RequestKind, ServiceCall, check_name};
use super::service_graph::{GraphService, KILOBYTE, ServiceGraph};

type LocatedError = (YamlLocation, String);

/// Returns `true` if `bytes` looks like a muBench work model, judging by a field that all muBench
/// services have.
pub(super) fn recognises(bytes: &[u8]) -> bool {
    const KEY: &[u8] = b"\"external_services\"";
    bytes.trim_ascii_start().starts_with(b"{") && bytes.windows(KEY.len()).any(|part| part == KEY)
}

/// One service of a work model. Fields unrelated to calls, sizes and resources are ignored.
#[derive(Debug, Deserialize)]
struct ServiceModel {
    external_services: Vec<Located<CalledServiceGroup>>,
    internal_service: Option<BTreeMap<String, InternalFunction>>,
    #[serde(rename = "cpu-requests")]
    cpu: Option<Located<String>>,
    #[serde(rename = "memory-requests")]
    memory: Option<Located<String>>,
}

/// A group of services, some of which are called in sequence.
#[derive(Debug, Deserialize)]
struct CalledServiceGroup {
    seq_len: u32,
    services: Vec<String>,
    #[serde(default)]
    probabilities: BTreeMap<String, f64>,
}

#[derive(Debug, Deserialize)]
struct InternalFunction {
    /// Mean response size in kilobytes.
    mean_response_size: Option<f64>,
}

impl CalledServiceGroup {
    /// Returns the probability that a request calls `service`.
    fn share(&self, service: &str) -> f64 {
        let drawn = f64::from(self.seq_len) / self.services.len().max(1) as f64;
        let called = self.probabilities.get(service).copied().unwrap_or(1.0);
        drawn.min(1.0) * called.clamp(0.0, 1.0)
    }
}

pub(super) fn parse(bytes: &[u8]) -> Result<ServiceGraph, LocatedError> {
    let model: OrderedMap<Located<ServiceModel>> =
        yaml::parse(bytes).map_err(|error| (error.spot, error.words))?;
    let model = &model.0;
    if !(1..=MAX_SERVICES).contains(&model.len()) {
        return Err((
            YamlLocation::File,
            format!("a work model must have 1 to {MAX_SERVICES} services"),
        ));
    }
    let names = model.iter().map(|(name, _)| name.value.as_str());
    let reader = WorkModelReader {
        indices: names.zip(0..).collect(),
        models: model.iter().map(|(_, work)| work).collect(),
        sizes: model
            .iter()
            .map(|(name, model)| response(&name.value, model))
            .collect::<Result<_, _>>()?,
    };
    let mut services = Vec::new();
    for (name, work) in model {
        check_name(name)?;
        services.push(GraphService {
            name: name.value.clone(),
            cpu: quantity(work.value.cpu.as_ref(), &CPU)?,
            memory: quantity(work.value.memory.as_ref(), &MEMORY)?,
        });
    }
    let edges = reader.edges()?;
    let requests = reader.requests(&services, &edges)?;
    Ok(ServiceGraph {
        services,
        edges,
        requests,
    })
}

/// Returns the response size of a service in bytes.
fn response(name: &str, model: &Located<ServiceModel>) -> Result<u32, LocatedError> {
    let functions = model.value.internal_service.iter().flatten();
    let mut sizes = functions.filter_map(|(_, function)| function.mean_response_size);
    let size = sizes.next().ok_or_else(|| {
        let name = excerpt(name);
        let message = format!(
            "service `{name}` has no response size; pass a muBench work model with \
             `mean_response_size` in each `internal_service`, not the service mesh file"
        );
        (model.spot, message)
    })?;
    let bytes = (size * KILOBYTE as f64).round();
    if !(0.0..=f64::from(1u32 << 24)).contains(&bytes) {
        let message = format!("invalid response size {size} kB; expected 0 to 16777 kilobytes");
        return Err((model.spot, message));
    }
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // in range by the check above
    Ok(bytes as u32)
}

/// The Kubernetes quantity notation for a resource: its suffixes, longest first, with their
/// multipliers.
struct QuantityNotation {
    what: &'static str,
    units: &'static [(&'static str, u64)],
    /// Divisor that converts a parsed quantity to the unit used in service graphs.
    scale: u128,
}

const CPU: QuantityNotation = QuantityNotation {
    what: "a CPU request such as 500m or 2",
    units: &[("m", 1), ("", 1_000)],
    scale: 1,
};
const MEMORY: QuantityNotation = QuantityNotation {
    what: "a memory request such as 512Mi or 1Gi",
    units: &[
        ("Ki", 1 << 10),
        ("Mi", 1 << 20),
        ("Gi", 1 << 30),
        ("k", 1_000),
        ("M", 1_000_000),
        ("G", 1_000_000_000),
        ("", 1),
    ],
    scale: 1 << 20,
};

/// Parses a resource request. A missing request counts as 0.
fn quantity(
    text: Option<&Located<String>>,
    notation: &QuantityNotation,
) -> Result<u64, LocatedError> {
    let Some(text) = text else { return Ok(0) };
    let value = text.value.trim();
    notation
        .units
        .iter()
        .find_map(|(unit, scale)| {
            let number = value.strip_suffix(unit)?;
            scaled_decimal(number, *scale)
        })
        .map(|amount| amount.div_ceil(notation.scale))
        .and_then(|amount| u64::try_from(amount).ok())
        .ok_or_else(|| {
            let message = format!("`{}` is not {}", excerpt(value), notation.what);
            (text.spot, message)
        })
}

struct WorkModelReader<'a> {
    indices: BTreeMap<&'a str, usize>,
    models: Vec<&'a Located<ServiceModel>>,
    sizes: Vec<u32>,
}

impl WorkModelReader<'_> {
    fn index_of(&self, name: &str, location: YamlLocation) -> Result<usize, LocatedError> {
        self.indices
            .get(name)
            .copied()
            .ok_or_else(|| (location, format!("there is no service `{}`", excerpt(name))))
    }

    /// Returns the caller-to-callee edges, each with the average traffic caused by one request to
    /// the caller.
    fn edges(&self) -> Result<Vec<Edge>, LocatedError> {
        let mut sums: BTreeMap<(usize, usize), f64> = BTreeMap::new();
        for (from, model) in self.models.iter().enumerate() {
            for group in &model.value.external_services {
                for name in &group.value.services {
                    let to = self.index_of(name, group.spot)?;
                    *sums.entry((from, to)).or_default() += group.value.share(name);
                }
            }
        }
        let edges = sums
            .into_iter()
            .filter(|((from, to), calls)| from != to && *calls > 0.0)
            .map(|((from, to), calls)| {
                let sizes = match self.sizes[to] {
                    0 => [crate::HTTP_HEADER_BYTES; 2],
                    size => [0, u64::from(size)],
                };
                #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
                // small and positive
                let [request, response] = sizes.map(|size| (calls * size as f64).round() as u64);
                Edge {
                    from,
                    to,
                    request,
                    response,
                }
            });
        Ok(edges.collect())
    }

    /// Returns one request kind per service that has no caller, or none if any call is random.
    fn requests(
        &self,
        services: &[GraphService],
        edges: &[Edge],
    ) -> Result<Vec<RequestKind>, LocatedError> {
        if !self.models.iter().all(|work| is_deterministic(&work.value)) {
            return Ok(Vec::new());
        }
        let mut kinds = Vec::new();
        for (index, service) in services.iter().enumerate() {
            if edges.iter().any(|edge| edge.to == index) {
                continue;
            }
            let mut calls = Vec::new();
            self.call(index, &mut calls, &mut Vec::new())?;
            kinds.push(RequestKind {
                variant_of: None,
                name: service.name.clone(),
                calls,
            });
        }
        Ok(kinds)
    }

    /// Adds a call and its nested calls, and returns its index.
    fn call(
        &self,
        to: usize,
        calls: &mut Vec<ServiceCall>,
        open: &mut Vec<usize>,
    ) -> Result<usize, LocatedError> {
        let model = self.models[to];
        if open.contains(&to) {
            return Err((
                model.spot,
                "this service is part of a call cycle".to_owned(),
            ));
        }
        let index = calls.len();
        if index == MAX_CALLS {
            let message = format!("a request may cause at most {MAX_CALLS} calls");
            return Err((model.spot, message));
        }
        calls.push(ServiceCall {
            response_bytes: self.sizes[to],
            ..ServiceCall::new(to)
        });
        open.push(to);
        let groups: Vec<_> = model
            .value
            .external_services
            .iter()
            .filter(|group| !group.value.services.is_empty())
            .collect();
        let mut steps = Vec::new();
        for group in &groups {
            for name in &group.value.services {
                let inner = self.call(self.index_of(name, group.spot)?, calls, open)?;
                steps.push(vec![inner]);
            }
        }
        // With several groups, each has one service and all are called in parallel.
        if groups.len() > 1 {
            steps = vec![steps.concat()];
        }
        open.pop();
        calls[index].steps = steps;
        Ok(index)
    }
}

/// Returns `true` if every request makes the same calls, in a form that sequential steps can
/// express.
fn is_deterministic(model: &ServiceModel) -> bool {
    let groups: Vec<&CalledServiceGroup> = model
        .external_services
        .iter()
        .map(|group| &group.value)
        .filter(|group| !group.services.is_empty())
        .collect();
    let all_called = groups.iter().all(|group| {
        group
            .services
            .iter()
            .all(|service| group.share(service) >= 1.0)
    });
    all_called && (groups.len() < 2 || groups.iter().all(|group| group.services.len() == 1))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use crate::ServiceGraph;

    const MODEL: &str = r#"{
  "web": {
    "external_services": [
      {"seq_len": 9, "services": ["cart"]},
      {"seq_len": 1, "services": ["db"], "probabilities": {"db": 1}}
    ],
    "internal_service": {"compute_pi": {"mean_response_size": 10, "range_complexity": [1, 5]}},
    "cpu-requests": "1500m", "memory-requests": "1Gi", "workers": 4
  },
  "cart": {
    "external_services": [{"seq_len": 2, "services": ["db", "mail"]}],
    "internal_service": {"loader": {"mean_response_size": 0.5}}, "cpu-requests": "2"
  },
  "db": {"external_services": [], "internal_service": {"loader": {"mean_response_size": 3}}},
  "mail": {"external_services": [], "internal_service": {"loader": {"mean_response_size": 1}}}
}"#;

    fn read(text: &str) -> Result<ServiceGraph, String> {
        ServiceGraph::parse("m.json", text.as_bytes()).map_err(|error| error.to_string())
    }

    fn edges(graph: &ServiceGraph) -> Vec<(usize, usize, u64)> {
        graph
            .edges
            .iter()
            .map(|edge| (edge.from, edge.to, edge.response))
            .collect()
    }

    #[test]
    fn groups_are_parallel_and_services_sequential() {
        let graph = read(MODEL).unwrap();
        let services: Vec<_> = graph
            .services
            .iter()
            .map(|service| (service.name.as_str(), service.cpu, service.memory))
            .collect();
        assert_eq!(
            services,
            [
                ("web", 1500, 1024),
                ("cart", 2000, 0),
                ("db", 0, 0),
                ("mail", 0, 0)
            ]
        );
        assert_eq!(
            edges(&graph),
            [(0, 1, 500), (0, 2, 3000), (1, 2, 3000), (1, 3, 1000)]
        );
        let [request] = &graph.requests[..] else {
            panic!()
        };
        assert_eq!(request.name, "web");
        assert_eq!(request.calls[0].steps, [vec![1, 4]]);
        assert_eq!(request.calls[1].steps, [vec![2], vec![3]]);
        assert_eq!(request.calls[0].response_bytes, 10_000);
    }

    #[test]
    fn random_calls_are_weighted_by_probability() {
        let drawn = read(&MODEL.replace("\"seq_len\": 2", "\"seq_len\": 1")).unwrap();
        assert_eq!(edges(&drawn)[2..], [(1, 2, 1500), (1, 3, 500)]);
        assert_eq!(drawn.requests, []);
        let seldom = read(&MODEL.replace("{\"db\": 1}", "{\"db\": 0.1}")).unwrap();
        assert_eq!(edges(&seldom)[1], (0, 2, 300));
        assert_eq!(seldom.requests, []);
    }

    #[test]
    fn rejects_invalid_models() {
        for (from, to, message) in [
            (
                "[\"cart\"]",
                "[\"card\"]",
                "m.json:4:7: there is no service `card`",
            ),
            ("\"mean_response_size\": 3", "", "`db` has no response size"),
            ("1500m", "much", "`much` is not a CPU request"),
            (
                "\"db\": {\"external_services\": []",
                "\"db\": {\"external_services\": [{\"seq_len\": 1, \"services\": [\"cart\"]}]",
                "part of a call cycle",
            ),
        ] {
            assert!(MODEL.contains(from));
            let error = read(&MODEL.replacen(from, to, 1)).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }

    proptest! {
            /// In any acyclic model, each edge carries its callee's response size.
            #[test]
            fn edges_carry_response_sizes(calls in prop::collection::vec(prop::collection::btree_set(1usize..6, 0..4), 5)) {
                let services = calls.iter().enumerate().map(|(from, to)| {
    let groups = to.iter().filter(|to| **to > from).map(|to| format!("{{\"seq_len\": 1, \"services\": [\"s{to}\"]}}")).collect::<Vec<_>>().join(",");
                    format!("\"s{from}\": {{\"external_services\": [{groups}], \"internal_service\": {{\"f\": {{\"mean_response_size\": {from}}}}}}}")
                });
                let last = "\"s5\": {\"external_services\": [], \"internal_service\": {\"f\": {\"mean_response_size\": 5}}}";
                let text = format!("{{{},{last}}}", services.collect::<Vec<_>>().join(","));
                let graph = read(&text).unwrap();
                let expected = calls.iter().enumerate().flat_map(|(from, to)| {
    to.iter().filter(move |to| **to > from).map(move |to| (from, *to, *to as u64 * 1000))
                });
                prop_assert_eq!(edges(&graph), expected.collect::<Vec<_>>());
            }
        }
}
