//! [`StoredPlan`]: the plan of a run as it is written, which shows whether an error affects it.
//!
//! The plan is not built, because this version may refuse it, and its files may be missing.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::plan_file_copies::PlanFileCopies;
use crate::plan::document::PlanDocument;
use crate::plan::kind_section::parse;
use crate::plan::value_override::applied;
use crate::plan::{PlanOverride, TestbedKind, sweep};
use longhaul_shaping::Backend;

pub(super) struct StoredPlan<'a> {
    pub(super) description: &'a RunDescription,
    /// The plan at each sweep point, with the run's overrides.
    pub(super) points: Vec<Value>,
    /// The YAML and JSON files that the plan names.
    pub(super) files: Vec<Value>,
    /// True if a trial has recorded that netem delayed its packets.
    pub(super) has_netem: bool,
    /// True if a CSV file from which a metric was read has no final newline.
    pub(super) has_unterminated_results: bool,
}

impl<'a> StoredPlan<'a> {
    /// Reads the plan of `run`. Whatever cannot be read is left out.
    pub(super) fn read(run: &RunDirectory, description: &'a RunDescription) -> Self {
        let mut networks = description
            .trial_ids()
            .into_iter()
            .filter_map(|id| run.network(id).ok()?.backends);
        let mut plan = Self {
            description,
            points: points(run.path(), &description.settings).unwrap_or_default(),
            files: files(run.path()),
            has_netem: networks
                .any(|backends| backends.nodes.values().any(|node| *node == Backend::Netem)),
            has_unterminated_results: false,
        };
        let mut metrics = plan.values("programs.metrics.*");
        metrics.retain(|metric| metric["path"].is_null());
        plan.has_unterminated_results =
            (metrics.iter().filter_map(|metric| metric["from"].as_str()))
                .any(|name| is_unterminated(run.path(), name));
        plan
    }

    /// Returns the values at a dot-separated path in all sweep points. `*` is any entry.
    pub(super) fn values(&self, path: &str) -> Vec<&Value> {
        let mut values: Vec<&Value> = self.points.iter().collect();
        for part in path.split('.') {
            values = match part {
                "*" => values.into_iter().flat_map(children).collect(),
                _ => values.iter().filter_map(|value| value.get(part)).collect(),
            };
        }
        values
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.values(path).iter().any(|value| !value.is_null())
    }

    pub(super) fn has_value(&self, path: &str, expected: impl Into<Value>) -> bool {
        self.values(path).contains(&&expected.into())
    }

    /// Returns `true` if the timeline has an event with one of these actions.
    pub(super) fn has_event(&self, actions: &[&str]) -> bool {
        actions
            .iter()
            .any(|action| self.has(&format!("timeline.*.do.{action}")))
    }

    pub(super) fn has_policy(&self, name: &str) -> bool {
        self.has_value("strategies.*.policy", name)
    }

    /// Returns the values of all fields called `name`, at any depth of the plan and its files.
    pub(super) fn fields(&self, name: &str) -> Vec<&Value> {
        let documents = self.points.iter().chain(&self.files);
        documents
            .flat_map(descendants)
            .filter_map(|value| value.get(name))
            .collect()
    }

    pub(super) fn has_field(&self, name: &str) -> bool {
        !self.fields(name).is_empty()
    }

    /// Returns `true` if trials send real packets.
    pub(super) fn has_packets(&self) -> bool {
        TestbedKind::named(&self.description.testbed).is_some_and(|kind| !kind.is_simulated())
    }
}

/// Returns `true` if a node of any trial has left the CSV file `name` without a final newline.
fn is_unterminated(run: &Path, name: &str) -> bool {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files = entries(&run.join("trials"))
        .flat_map(|trial| entries(&trial.path().join("results")))
        .filter_map(|node| fs::read(node.path().join(name)).ok());
    files.any(|bytes| bytes.contains(&b'\n') && !bytes.ends_with(b"\n"))
}

fn children(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(entries) => entries.iter().collect(),
        Value::Object(fields) => fields.values().collect(),
        _ => Vec::new(),
    }
}

/// Returns `value` and everything in it.
pub(super) fn descendants(value: &Value) -> Vec<&Value> {
    let inner = children(value).into_iter().flat_map(descendants);
    std::iter::once(value).chain(inner).collect()
}

/// Returns the plan of `run` at each sweep point.
pub(super) fn points(run: &Path, settings: &[(String, String)]) -> Option<Vec<Value>> {
    let overrides: Vec<_> = settings.iter().map(PlanOverride::from_words).collect();
    let written = fs::read(run.join("plan.yaml")).ok()?;
    let text = applied(&parse(&written).ok()?, &overrides).ok()?;
    let varied = varied(&text).unwrap_or_default();
    std::iter::once(text)
        .chain(varied)
        .map(|text| parse(text.as_bytes()).ok())
        .collect()
}

fn varied(text: &str) -> Option<Vec<String>> {
    let document: PlanDocument = parse(text.as_bytes()).ok()?;
    if document.sweep.is_empty() {
        return None;
    }
    let points = sweep::varied(&parse(text.as_bytes()).ok()?, &document.sweep).ok()?;
    Some(points.into_iter().map(|point| point.text).collect())
}

fn files(run: &Path) -> Vec<Value> {
    let copies = PlanFileCopies::beside(run)
        .ok()
        .flatten()
        .unwrap_or_default();
    copies
        .copies(run)
        .filter(|(name, _)| {
            name.extension()
                .is_some_and(|end| end == "yaml" || end == "yml" || end == "json")
        })
        .filter_map(|(_, copy)| parse(&fs::read(copy).ok()?).ok())
        .collect()
}
