//! Parses files of `PromQL` queries and converts the query results to traffic edges. Performs no
//! I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;

use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml;
use longhaul_sheet::Sheet;

use super::workload_graph::sum;
use super::{TrafficEdge, TrafficEndpoint, TrafficError, TrafficGraph};

/// The built-in metric sources, in the order in which auto-detection tries them.
pub const SOURCES: [(&str, &str); 3] = [
    ("istio", include_str!("queries/istio.yaml")),
    ("linkerd", include_str!("queries/linkerd.yaml")),
    ("opentelemetry", include_str!("queries/opentelemetry.yaml")),
];

const VERSION: &str = "longhaul/v1";

/// The `PromQL` queries of one metric source. If a quantity has several queries, their results are
/// summed.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct MetricSourceQueries {
    api_version: String,
    pub(super) name: String,
    /// Labels that the results keep, so that clusters can be distinguished.
    #[serde(skip)]
    pub(super) cluster_labels: Vec<String>,
    note: Option<String>,
    labels: LabelNames,
    #[serde(default)]
    reporters: Vec<String>,
    /// The reporter that is a proxy in a pod of its own, between the caller and the callee.
    relay: Option<String>,
    /// Ignored, but stored files of queries have it. Replicas always count equally.
    balanced: Option<bool>,
    /// Label values that denote an unknown peer.
    #[serde(default)]
    unknown: Vec<String>,
    /// Alternative values for the `$scope` placeholder in the queries.
    #[serde(default)]
    scopes: Vec<String>,
    #[serde(default)]
    calls: Vec<String>,
    #[serde(default)]
    failed: Vec<String>,
    #[serde(default)]
    milliseconds: Vec<String>,
    #[serde(default)]
    request: Vec<String>,
    #[serde(default)]
    response: Vec<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct LabelNames {
    from: LabelAlternatives,
    from_namespace: Option<String>,
    to: LabelAlternatives,
    to_namespace: Option<String>,
    reporter: Option<String>,
}

/// Alternative label names. The first one present in a series is used.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
enum LabelAlternatives {
    One(String),
    Many(Vec<String>),
}

impl LabelAlternatives {
    fn names(&self) -> &[String] {
        match self {
            Self::One(name) => std::slice::from_ref(name),
            Self::Many(names) => names,
        }
    }
}

/// One element of an instant vector.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Sample {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) value: f64,
}

/// The result of a query: values by traffic edge and by reporter, the side of the call that
/// exported the metric.
type QueryResults = BTreeMap<(TrafficEndpoint, TrafficEndpoint), BTreeMap<usize, f64>>;

/// The namespace and the window of a query.
#[derive(Debug, Clone, Copy)]
pub(super) struct QueryScope<'a> {
    pub(super) namespace: &'a str,
    pub(super) window: Duration,
    pub(super) names: &'a WorkloadNameMap,
}

impl MetricSourceQueries {
    pub fn parse(file: &str, bytes: &[u8]) -> Result<Self, TrafficError> {
        let queries: Self = yaml::parse(bytes).map_err(|error| {
            TrafficError::File(format!("{file}{}: {}", error.spot, error.words))
        })?;
        let mistake = if queries.api_version != VERSION {
            format!(
                "unsupported apiVersion `{}`; expected {VERSION}",
                excerpt(&queries.api_version)
            )
        } else if queries.calls.is_empty() && queries.request.is_empty() {
            "the file must define queries for `calls`, or for `request` and `response`".to_owned()
        } else if queries.labels.reporter.is_some() == queries.reporters.is_empty() {
            "`labels.reporter` and `reporters` must be set together".to_owned()
        } else {
            return Ok(queries);
        };
        Err(TrafficError::File(format!("{file}: {mistake}")))
    }

    /// Returns the built-in source called `name`, or all built-in sources if `name` is `None`.
    pub fn built_in(name: Option<&str>) -> Result<Vec<Self>, TrafficError> {
        SOURCES
            .iter()
            .filter(|(known, _)| name.is_none_or(|name| name == *known))
            .map(|(name, text)| Self::parse(name, text.as_bytes()))
            .collect()
    }

    /// Expands a query template into `PromQL` that sums the time series by traffic edge and by the
    /// side that reported them.
    fn expand(&self, template: &str, scope: QueryScope<'_>) -> String {
        let LabelNames {
            from,
            from_namespace,
            to,
            to_namespace,
            reporter,
        } = &self.labels;
        let labels: Vec<&str> = [from_namespace, to_namespace, reporter]
            .into_iter()
            .flatten()
            .chain(from.names())
            .chain(to.names())
            .chain(&self.cluster_labels)
            .map(String::as_str)
            .collect();
        let mut alternatives: Vec<String> = self
            .scopes
            .iter()
            .map(|matchers| format!("({})", template.replace("$scope", matchers)))
            .collect();
        if alternatives.is_empty() {
            alternatives.push(template.to_owned());
        }
        format!(
            "sum by ({}) ({})",
            labels.join(", "),
            alternatives.join(" or ")
        )
        .replace("$namespace", scope.namespace)
        .replace("$window", &format!("{}s", scope.window.as_secs()))
    }

    fn peer(
        &self,
        sample: &Sample,
        names: &LabelAlternatives,
        namespace: Option<&String>,
        scope: QueryScope<'_>,
    ) -> TrafficEndpoint {
        let name = names
            .names()
            .iter()
            .find_map(|label| sample.labels.get(label));
        let Some(name) = name.filter(|name| !name.is_empty() && !self.unknown.contains(name))
        else {
            return TrafficEndpoint::Unknown;
        };
        if let Some(workload) = scope.names.0.get(name) {
            return TrafficEndpoint::Workload(workload.clone());
        }
        match namespace.map(|label| sample.labels.get(label)) {
            None => TrafficEndpoint::Workload(name.clone()),
            Some(Some(namespace)) if namespace == scope.namespace => {
                TrafficEndpoint::Workload(name.clone())
            }
            Some(Some(namespace)) if !self.unknown.contains(namespace) => {
                TrafficEndpoint::Workload(format!("{namespace}/{name}"))
            }
            Some(_) => TrafficEndpoint::Unknown,
        }
    }

    fn reports(&self, samples: &[Sample], scope: QueryScope<'_>) -> QueryResults {
        let labels = &self.labels;
        let mut reports = QueryResults::new();
        for sample in samples.iter().filter(|sample| sample.value.is_finite()) {
            let from = self.peer(sample, &labels.from, labels.from_namespace.as_ref(), scope);
            let to = self.peer(sample, &labels.to, labels.to_namespace.as_ref(), scope);
            let reporter = labels
                .reporter
                .as_ref()
                .and_then(|label| sample.labels.get(label));
            let rank = self
                .reporters
                .iter()
                .position(|known| Some(known) == reporter);
            *reports
                .entry((from, to))
                .or_default()
                .entry(rank.unwrap_or(usize::MAX))
                .or_default() += sample.value;
        }
        reports
    }

    /// Runs all queries. Returns `None` if Prometheus has no time series from this metric source.
    pub(super) fn evaluate(
        &self,
        scope: QueryScope<'_>,
        mut query: impl FnMut(&str) -> Result<Vec<Sample>, TrafficError>,
    ) -> Result<Option<TrafficGraph>, TrafficError> {
        let mut run = |templates: &[String]| -> Result<Vec<QueryResults>, TrafficError> {
            templates
                .iter()
                .map(|template| Ok(self.reports(&query(&self.expand(template, scope))?, scope)))
                .collect()
        };
        let mut edges = BTreeMap::<(TrafficEndpoint, TrafficEndpoint), TrafficEdge>::new();
        let mut call_reporters = BTreeMap::new();
        let relay = self
            .reporters
            .iter()
            .position(|name| Some(name) == self.relay.as_ref());
        let mut relayed = BTreeSet::new();
        for (ends, reporter, value) in run(&self.calls)?.iter().flat_map(preferred) {
            call_reporters.entry(ends.clone()).or_insert(reporter);
            let edge = edges.entry(ends.clone()).or_default();
            edge.calls = sum(edge.calls, Some(value));
            relayed.extend((Some(reporter) == relay).then(|| ends.clone()));
            edge.failed = (!self.failed.is_empty()).then_some(0.0);
        }
        for (ends, reporter, value) in run(&self.request)?.iter().flat_map(preferred) {
            relayed.extend((Some(reporter) == relay).then(|| ends.clone()));
            let edge = edges.entry(ends.clone()).or_default();
            edge.request = sum(edge.request, Some(value));
        }
        for (ends, _, value) in run(&self.response)?.iter().flat_map(preferred) {
            let edge = edges.entry(ends.clone()).or_default();
            edge.response = sum(edge.response, Some(value));
        }
        if edges.is_empty() {
            return Ok(None);
        }
        let failed = run(&self.failed)?;
        let milliseconds = run(&self.milliseconds)?;
        let mut traffic = TrafficGraph::new(&self.name, scope.window);
        traffic.notes.extend(self.note.clone());
        if self.balanced.is_some() {
            let note = "`balanced` has no effect, as replicas are judged by their locations";
            traffic.notes.push(note.to_owned());
        }
        for (ends, mut edge) in edges {
            // Failures and times must come from the reporter that counted the calls.
            if let Some(reporter) = call_reporters.get(&ends) {
                edge.failed = sum(edge.failed, reported(&failed, &ends, *reporter));
                edge.milliseconds = reported(&milliseconds, &ends, *reporter);
            }
            traffic.add(ends.0, ends.1, &edge);
        }
        traffic.route_through_waypoints(&relayed);
        Ok(Some(traffic))
    }
}

/// Selects one value per traffic edge, so that calls reported by both sides count once: that of the
/// first reporter that saw traffic.
fn preferred(
    reports: &QueryResults,
) -> impl Iterator<Item = (&(TrafficEndpoint, TrafficEndpoint), usize, f64)> {
    reports.iter().filter_map(|(ends, values)| {
        let active = values.iter().find(|(_, value)| **value > 0.0);
        let (reporter, value) = active.or(values.first_key_value())?;
        Some((ends, *reporter, *value))
    })
}

fn reported(
    results: &[QueryResults],
    ends: &(TrafficEndpoint, TrafficEndpoint),
    reporter: usize,
) -> Option<f64> {
    results
        .iter()
        .map(|reports| reports.get(ends)?.get(&reporter).copied())
        .fold(None, sum)
}

/// Maps the names that a metric source uses to workload names.
#[derive(Debug, Clone, Default)]
pub struct WorkloadNameMap(BTreeMap<String, String>);

impl WorkloadNameMap {
    /// Reads a table with the header `name,workload`.
    pub fn parse(file: &str, bytes: &[u8]) -> Result<Self, TrafficError> {
        let sheet =
            Sheet::parse(file, bytes).map_err(|error| TrafficError::File(error.to_string()))?;
        let mut names = BTreeMap::new();
        for (index, row) in sheet.rows().enumerate() {
            let is_valid = match (index, row.cells().collect::<Vec<_>>().as_slice()) {
                (0, [name, workload]) => {
                    name.eq_ignore_ascii_case("name") && workload.eq_ignore_ascii_case("workload")
                }
                (_, [name, workload]) if !workload.is_empty() => names
                    .insert((*name).to_owned(), (*workload).to_owned())
                    .is_none(),
                _ => false,
            };
            if !is_valid {
                return Err(TrafficError::File(format!(
                    "{file}:{}: expected the header `name,workload`, followed by one line per \
                     name with its workload",
                    row.line
                )));
            }
        }
        Ok(Self(names))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn sample(from: &str, reporter: &str, value: f64) -> Sample {
        let (namespace, name) = from.split_once('/').unwrap();
        let labels = [
            ("source_workload", name),
            ("source_workload_namespace", namespace),
            ("destination_workload", "cart"),
            ("destination_workload_namespace", "shop"),
            ("reporter", reporter),
        ];
        Sample {
            labels: labels
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            value,
        }
    }

    #[test]
    fn traffic_reported_by_both_sides_is_counted_once() {
        let scope = QueryScope {
            namespace: "shop",
            window: Duration::from_secs(60),
            names: &WorkloadNameMap::default(),
        };
        let istio = MetricSourceQueries::built_in(Some("istio"))
            .unwrap()
            .remove(0);
        let traffic = istio.evaluate(scope, |query| {
            Ok(if query.contains("response_code=~") {
                vec![sample("shop/front", "destination", 7.0)]
            } else if query.contains("requests_total") && !query.contains("grpc") {
                vec![
                    sample("shop/front", "destination", 29.0),
                    sample("shop/front", "source", 30.0),
                    sample("other/batch", "source", 0.0),
                    sample("other/batch", "destination", 10.0),
                    sample("unknown/unknown", "destination", 10.0),
                ]
            } else {
                Vec::new()
            })
        });
        let traffic = traffic.unwrap().unwrap();
        assert_eq!(
            traffic.to_csv(),
            "from,to,request,response,calls\nfront,cart,,,30\nother/batch,cart,,,10\n"
        );
        assert_eq!(traffic.arriving_at(&["cart".to_owned()]).failed, Some(0.0));
        assert!((traffic.unassigned_share(&[]) - 0.2).abs() < 1e-9);
        assert!(traffic.unassigned_share(&["cart".to_owned()]) < 1e-9);
    }

    #[test]
    fn built_in_sources_are_listed_under_their_declared_names() {
        let names: Vec<String> = MetricSourceQueries::built_in(None)
            .unwrap()
            .into_iter()
            .map(|queries| queries.name)
            .collect();
        assert_eq!(names, SOURCES.map(|(name, _)| name));
    }
}
