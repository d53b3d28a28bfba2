//! [`ScenarioInput`]: the view of a plan from which an experiment kind builds its scenario.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::Strategy;
use super::delay_adjustments::adjusted;
use super::document::{FIELDS, PlanDocument, REQUIRED, TIMELINE};
use super::error::{LocatedPlanError, PlanBuildError, PlanErrorKind, joined};
use super::file_reader::PlanFileReader;
use super::node_draws::NodeDraw;
use super::topology::{Simulator, Topology};
use super::traced_application;
use crate::folder_listing;
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{self, Located, MAX_ERRORS, OrderedMap, YamlLocation};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::PathRule;
use longhaul_policies::parameters::Value;

/// The parameter with which a placer also places the running services.
const ANEW: &str = "anew";

/// The input from which an experiment kind builds its scenario.
#[derive(Clone, Copy)]
pub struct ScenarioInput<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) fields: &'a TopLevelFields,
    pub(crate) document: &'a PlanDocument,
    pub topologies: &'a [Topology],
    /// The changes of a topology that follows a trace, with their times.
    pub recorded: &'a [Located<(Span, PathRule)>],
    pub(crate) read: PlanFileReader<'a>,
    pub(crate) seed: u64,
    /// True if trials draw other nodes for `between: random` than this copy of the plan.
    pub(crate) redraws: bool,
    pub(crate) drawn: &'a RefCell<BTreeSet<NodeDraw>>,
    pub(crate) warnings: &'a RefCell<BTreeSet<Message>>,
    pub(crate) strategies: &'a [Option<Strategy>],
    pub(crate) event_labels: &'a RefCell<Vec<(Moment, String)>>,
    /// The simulator, if trials are simulated, possibly in addition to a testbed.
    pub(crate) simulator: Option<Simulator>,
}

impl ScenarioInput<'_> {
    /// Declares that the scenario draws nodes. Verdicts name that if all repetitions share a draw.
    pub fn draws(&self, what: NodeDraw) {
        self.drawn.borrow_mut().insert(what);
    }

    /// Warns of each strategy that places only new services, in a scenario that has none.
    pub fn warn_of_idle_placers(&self) {
        for strategy in self.strategies.iter().flatten() {
            let mut parameters = strategy.parameters.iter();
            if parameters.any(|parameter| parameter == (ANEW, Value::Flag(false))) {
                self.warn(&format!(
                    "{} places nothing, as no service is new and `{ANEW}` is false; remove that \
                     parameter",
                    excerpt(&strategy.name)
                ));
            }
        }
    }

    /// Returns `true` if the sweep varies the field at the dot-separated `path`, or a field around
    /// it.
    pub fn sweeps(&self, path: &str) -> bool {
        self.document.sweep.iter().any(|axis| {
            let rest = path.strip_prefix(axis.vary.value.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        })
    }

    /// Names the events at this time in the report.
    pub fn label_event(&self, at: Moment, label: String) {
        self.event_labels.borrow_mut().push((at, label));
    }

    /// Warns of a field that does not have the effect that it suggests.
    pub fn warn(&self, warning: &str) {
        self.warnings
            .borrow_mut()
            .insert(Message::new(Role::Warning, warning));
    }

    /// Refuses a field that would give misleading results. A stored run can still be repeated.
    pub fn refuse_if_new(&self, reason: &str) {
        self.warnings.borrow_mut().insert(Message::failure(reason));
    }

    /// Reports that a path loses packets. TCP would resend them at the wrong time in slow motion.
    pub fn loses_packets(&self) {
        let scale = self.document.time_scale.as_ref();
        if scale.is_some_and(|at| (at.value - 1.0).abs() > f64::EPSILON) {
            self.refuse_if_new(
                "`timeScale` does not scale TCP's timers, so lost packets would cost the wrong \
                 time; remove `timeScale`, or the loss, cuts and outages",
            );
        }
    }

    /// Returns `true` if trials are simulated, possibly in addition to a testbed.
    pub fn is_simulated(&self) -> bool {
        self.simulator.is_some()
    }

    /// Returns the delays that the `matrix` of an event leads to in each topology.
    pub fn event_delays(&self, matrix: &DelayMatrix) -> Result<Vec<DelayMatrix>, PlanBuildError> {
        let mut all = Vec::new();
        for topology in self.document.topologies.iter().flat_map(|at| &at.value) {
            all.push(adjusted(topology, matrix.clone())?);
        }
        Ok(all)
    }

    /// Deserializes the fields of `T` from the plan and ignores the others. Reports all errors in
    /// these fields.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, PlanBuildError> {
        parse_all(self.bytes)
    }

    pub fn spot(&self, field: &str) -> YamlLocation {
        self.fields.value(field).unwrap_or_default()
    }

    /// Fails if the plan has a timeline, jitter or loss. Used by kinds that compute their results
    /// instead of simulating traffic.
    pub fn undisturbed(&self) -> Result<(), PlanBuildError> {
        let timeline: Timeline = self.parse()?;
        let impaired = self.topologies.iter().any(Topology::has_impairments);
        let (location, field) = match timeline.timeline.first() {
            Some(entry) => (entry.spot, "timeline"),
            None if !self.recorded.is_empty() => (self.spot("topologies"), "a trace"),
            None if impaired => (self.spot("topologies"), "jitter or loss"),
            None => return Ok(()),
        };
        let to = "experiments that send traffic";
        Err((location, PlanErrorKind::Belongs { field, to }).into())
    }

    /// Reads a file that the plan names.
    pub fn read(&self, path: &Path) -> Result<Vec<u8>, PlanBuildError> {
        let bytes = (self.read)(path)?;
        for warning in traced_application::warnings(&bytes) {
            self.warn(&format!("{}: {warning}", path.display()));
        }
        Ok(bytes)
    }

    /// Returns the files in a folder that the plan names, or `None` if it is not a folder.
    pub fn list(&self, folder: &Path) -> Option<Vec<PathBuf>> {
        let names = (self.read)(&folder.join(folder_listing::NAME)).ok()?;
        let names = String::from_utf8_lossy(&names);
        Some(names.lines().map(|name| folder.join(name)).collect())
    }
}

#[derive(Deserialize)]
struct Timeline {
    #[serde(default)]
    timeline: Vec<Located<IgnoredAny>>,
}

/// The version field, with which every plan starts.
#[derive(Deserialize)]
struct ApiVersionField {
    #[serde(rename = "apiVersion")]
    _api_version: IgnoredAny,
}

/// Deserializes a plan as `T`, stopping at the first error.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, LocatedPlanError> {
    yaml::parse(bytes).map_err(|error| (error.spot, PlanErrorKind::Form(error.words)))
}

/// Deserializes a plan as `T`, reporting all errors.
pub fn parse_all<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, PlanBuildError> {
    let checked = yaml::check(bytes);
    match (checked.value, mistakes(checked.complaints)) {
        (_, Some(error)) => Err(error),
        (Some(value), None) => Ok(value),
        (None, None) => Ok(parse(bytes)?),
    }
}

/// Combines the parser's errors into one, or returns `None` if there are none.
pub(crate) fn mistakes(yaml_errors: Vec<yaml::YamlError>) -> Option<PlanBuildError> {
    let errors = yaml_errors.into_iter().map(|error| {
        let problem = PlanErrorKind::Form(error.words);
        PlanBuildError::from((error.spot, problem))
    });
    joined(errors)
}

/// The top-level fields of a plan with their locations.
pub(crate) struct TopLevelFields(OrderedMap<Located<IgnoredAny>>);

impl TopLevelFields {
    /// Parses the top-level fields, and returns them with any errors about unknown or missing ones.
    /// `kinds` names the sections of all kinds of experiment. Fails if there are no fields.
    pub(crate) fn parse(
        bytes: &[u8],
        kinds: &[&str],
    ) -> Result<(Self, Option<PlanBuildError>), PlanBuildError> {
        let checked = yaml::check(bytes);
        let messages = mistakes(checked.complaints);
        let fields = Self(checked.value.unwrap_or_default());
        if fields.0.0.is_empty() {
            // Let the parser report the reason.
            parse::<ApiVersionField>(bytes)?;
        }
        let errors = fields
            .unknown(kinds)
            .take(MAX_ERRORS)
            .chain(fields.missing())
            .map(PlanBuildError::from)
            .chain(messages);
        let errors = joined(errors);
        Ok((fields, errors))
    }

    /// Returns an error for each top-level field that is neither a common field nor the section of
    /// an experiment kind.
    fn unknown(&self, kinds: &[&str]) -> impl Iterator<Item = LocatedPlanError> {
        let mut known = FIELDS.to_vec();
        let timeline = FIELDS
            .iter()
            .position(|field| *field == TIMELINE)
            .unwrap_or(0);
        known.splice(timeline..timeline, kinds.iter().copied());
        self.0
            .0
            .iter()
            .map(|(name, _)| name)
            .filter_map(move |name| {
                let is_known = known.contains(&name.value.as_str());
                (!is_known).then(|| {
                    let message = format!(
                        "unknown field `{}`, expected one of {}",
                        excerpt(&name.value),
                        known.join(", ")
                    );
                    let message =
                        match longhaul_core::yaml::unknown_field_remedy(&name.value, &known) {
                            Some(remedy) => format!("{message}; {remedy}"),
                            None => message,
                        };
                    (name.spot, PlanErrorKind::Form(message))
                })
            })
    }

    /// Returns an error for each missing required field, located at the plan's last field.
    fn missing(&self) -> impl Iterator<Item = LocatedPlanError> {
        let last = self.0.0.last().map(|(name, _)| name.spot);
        REQUIRED
            .iter()
            .filter(|field| self.value(field).is_none())
            .map(move |field| {
                let remedy = longhaul_core::yaml::missing_field_remedy(field);
                let message = format!("missing field `{field}`; {remedy}");
                (last.unwrap_or_default(), PlanErrorKind::Form(message))
            })
    }

    pub(crate) fn value(&self, field: &str) -> Option<YamlLocation> {
        let (_, value) = self.0.0.iter().find(|(name, _)| name.value == field)?;
        Some(value.spot)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn number_of_unknown_field_errors_is_limited() {
        let text = (0..10 * MAX_ERRORS)
            .map(|number| format!("x{number}: 1\n"))
            .collect::<Vec<_>>()
            .concat();
        let (_, errors) = TopLevelFields::parse(text.as_bytes(), &[]).unwrap();
        let count = errors.unwrap().each().len();
        assert_eq!(count, MAX_ERRORS + REQUIRED.len());
    }
}
