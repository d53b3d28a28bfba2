//! Leaves out the callers that no request waits for, such as metrics collectors. Performs no I/O.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{TrafficEndpoint, TrafficGraph};
use crate::api::parse_name;
use crate::cluster::ClusterSnapshot;

/// The names that the usual metrics collectors give their workloads, or the `NAME_LABELS`.
const COLLECTORS: [&str; 12] = [
    "alloy",
    "ama-metrics",
    "datadog-agent",
    "grafana-agent",
    "managed-prometheus-collector",
    "opentelemetry-collector",
    "prometheus",
    "prometheus-agent",
    "prometheus-server",
    "telegraf",
    "vmagent",
    "vmsingle",
];

const NAME_LABELS: [&str; 3] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/component",
    "app",
];

/// A workload, written `NAME` or `NAMESPACE/NAME`, or all of a namespace, written `NAMESPACE/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct CallerPattern {
    namespace: Option<String>,
    name: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "expected a workload, such as `cron` or `monitoring/scraper`, or a namespace, such as `monitoring/`"
)]
pub struct InvalidCallerPattern;

impl FromStr for CallerPattern {
    type Err = InvalidCallerPattern;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, name) = match text.split_once('/') {
            Some((namespace, "" | "*")) => (Some(namespace), None),
            Some((namespace, name)) => (Some(namespace), Some(name)),
            None => (None, Some(text)),
        };
        let [namespace, name] = [namespace, name].map(|part| part.map(parse_name).transpose());
        Ok(Self {
            namespace: namespace.or(Err(InvalidCallerPattern))?,
            name: name.or(Err(InvalidCallerPattern))?,
        })
    }
}

impl TryFrom<String> for CallerPattern {
    type Error = InvalidCallerPattern;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<CallerPattern> for String {
    fn from(pattern: CallerPattern) -> Self {
        pattern.to_string()
    }
}

impl fmt::Display for CallerPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(namespace) = &self.namespace {
            write!(f, "{namespace}/")?;
        }
        f.write_str(self.name.as_deref().unwrap_or_default())
    }
}

impl CallerPattern {
    /// Returns `true` if the pattern names `workload`, whose name is relative to `own_namespace`.
    fn matches(&self, workload: &str, own_namespace: &str) -> bool {
        let (namespace, name) = workload
            .split_once('/')
            .unwrap_or((own_namespace, workload));
        self.namespace.as_deref().unwrap_or(own_namespace) == namespace
            && self.name.as_ref().is_none_or(|wanted| wanted == name)
    }
}

/// The callers whose calls neither count as load nor keep a workload in place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct IgnoredCallers {
    pub ignore_callers: Vec<CallerPattern>,
    /// True if metrics collectors count like any other caller.
    pub count_collectors: bool,
}

impl TrafficGraph {
    /// Removes the calls of `ignored` callers, and adds a note that names them.
    pub fn ignore_callers(&mut self, snapshot: &ClusterSnapshot, ignored: &IgnoredCallers) {
        let callers: BTreeSet<String> = self
            .edges
            .keys()
            .filter_map(|(from, _)| match from {
                TrafficEndpoint::Workload(name) => Some(name.clone()),
                _ => None,
            })
            .collect();

        let mut named = BTreeSet::new();
        for pattern in &ignored.ignore_callers {
            let mut matching = callers.clone();
            matching.retain(|caller| pattern.matches(caller, &snapshot.namespace));
            if matching.is_empty() {
                let suffix = format!("/{pattern}");
                let hint = match callers.iter().find(|caller| caller.ends_with(&suffix)) {
                    Some(caller) => format!("; did you mean `{caller}`?"),
                    None => String::new(),
                };
                self.notes.push(format!(
                    "no caller matches `{pattern}`, so it leaves nothing out{hint}"
                ));
            }
            named.extend(matching);
        }
        self.remove_callers(&named, "these callers");

        if !ignored.count_collectors {
            let labelled = labelled_collectors(snapshot);
            let mut collectors = &callers - &named;
            collectors.retain(|caller| {
                let name = caller.rsplit('/').next().unwrap_or(caller);
                COLLECTORS.contains(&name) || labelled.contains(caller)
            });
            self.remove_callers(&collectors, "metrics collectors");
        }
    }

    fn remove_callers(&mut self, callers: &BTreeSet<String>, description: &str) {
        if callers.is_empty() {
            return;
        }

        self.edges.retain(|ends, _| !starts_at(ends, callers));
        self.pairs.retain(|ends, _| !starts_at(ends, callers));
        self.relayed.retain(|ends, _| !starts_at(ends, callers));
        self.response_times
            .retain(|ends, _| !starts_at(ends, callers));

        let names: Vec<&str> = callers.iter().map(String::as_str).collect();
        self.notes.push(format!(
            "the calls of {description} are left out, and may get slower: {}",
            longhaul_core::sanitize::short(&names.join(", "), 300)
        ));
    }
}

fn starts_at((from, _): &(TrafficEndpoint, TrafficEndpoint), callers: &BTreeSet<String>) -> bool {
    matches!(from, TrafficEndpoint::Workload(name) if callers.contains(name))
}

/// Returns the workloads whose pods have the label of a metrics collector.
fn labelled_collectors(snapshot: &ClusterSnapshot) -> BTreeSet<String> {
    snapshot
        .pods
        .iter()
        .filter(|pod| {
            NAME_LABELS
                .iter()
                .filter_map(|key| pod.metadata.label(key))
                .any(|value| COLLECTORS.contains(&value))
        })
        .map(|pod| snapshot.workload_of(pod))
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::test_fixtures::{shop, traffic};

    const CALLERS: [&str; 6] = [
        "batch/report",
        "front",
        "monitoring/prometheus",
        "prometheus-fan",
        "scraper",
        "store",
    ];

    fn remaining(patterns: &[&str], count_collectors: bool) -> (Vec<String>, Vec<String>) {
        let mut snapshot = shop();
        let label = json!({"metadata": {"labels": {"app.kubernetes.io/name": "vmagent"}}});
        snapshot.deploy("scraper", &["n1"], &label);
        let mut graph = traffic(&CALLERS.map(|name| format!("{name},cart,1,1,1")).join("\n"));

        let ignored = IgnoredCallers {
            ignore_callers: patterns.iter().map(|text| text.parse().unwrap()).collect(),
            count_collectors,
        };
        graph.ignore_callers(&snapshot, &ignored);
        let callers = graph.edges.keys().map(|(from, _)| from.to_string());
        (callers.collect(), graph.notes)
    }

    #[test]
    fn collectors_are_known_by_name_or_label() {
        let (callers, notes) = remaining(&[], false);
        assert_eq!(
            callers,
            ["batch/report", "front", "prometheus-fan", "store"]
        );
        assert!(
            notes[0].ends_with(": monitoring/prometheus, scraper"),
            "{notes:?}"
        );
        assert_eq!(remaining(&[], true).0, CALLERS);
    }

    #[test]
    fn patterns_select_workloads_and_namespaces() {
        let (callers, notes) = remaining(&["batch/", "shop/store", "scraper", "report"], true);
        assert_eq!(
            callers,
            ["front", "monitoring/prometheus", "prometheus-fan"]
        );
        assert!(
            notes[0].starts_with("no caller matches `report`"),
            "{notes:?}"
        );
        for invalid in ["", "/", "/a", "a/b/c", "A"] {
            assert!(invalid.parse::<CallerPattern>().is_err(), "{invalid}");
        }
    }
}
