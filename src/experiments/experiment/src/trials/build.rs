//! Builds a [`Plan`] from its document: resolves all names and validates each sweep point as a
//! separate plan.

mod referenceable_names;
mod run_settings;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use crate::kind_registry::kind_names;
use crate::kind_traits::{ExperimentKind, Scenario, SweepPoint};
use crate::plan::document::{FAULTS, PlanDocument, PlanValueOverrides};
use crate::plan::error_collector::ErrorCollector;
use crate::plan::file_reader::PlanFileReader;
use crate::plan::kind_section::{TopLevelFields, mistakes, parse};
use crate::plan::topology::{Simulator, topology};
use crate::plan::{
    DocumentTree, NodeDraw, NodeDraws, PlanBuildError, PlanErrorKind, ScenarioInput, Strategy,
    TestbedKind, TestbedOptions, Topology, claim, custom_figure, folder_name,
    simulation_cross_check, sweep,
};
use crate::time_scale::TimeScale;
use longhaul_core::file_kind::FileKind;
use longhaul_core::message::{Message, Role, with_role};
use longhaul_core::units::{Delay, Moment};
use longhaul_core::yaml::{self, Located, MAX_ERRORS, YamlLocation};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::Regions;

use self::run_settings::{repetitions, time_scale};
use super::resolved_plan::Plan;
use super::strategy::strategy;
use super::testbed_checks;

/// The supported version of the plan format.
const VERSION: &str = "longhaul/v1";

/// A parsed plan that has not been validated yet.
struct ParsedPlan<'a> {
    bytes: &'a [u8],
    fields: TopLevelFields,
    document: PlanDocument,
    drawn: RefCell<BTreeSet<NodeDraw>>,
    warnings: RefCell<BTreeSet<Message>>,
    event_labels: RefCell<Vec<(Moment, String)>>,
}

/// Builds and validates a plan. The error lists every problem found.
pub(super) fn plan(
    bytes: &[u8],
    overrides: PlanValueOverrides,
    read: PlanFileReader,
) -> Result<Plan, PlanBuildError> {
    let mut errors = ErrorCollector::default();
    let mut text = ParsedPlan::parse(bytes, &mut errors)?;
    text.document.apply(overrides);
    let document = &text.document;
    let name = document.name.as_ref().map(folder_name);
    let name = name.and_then(|name| errors.take(name));
    let testbed = errors.take(document.testbed()).flatten();
    let repetitions = errors.take(repetitions(document));
    let time_scale = errors.take(time_scale(document));
    if let (Some(testbed), Some(scale)) = (testbed, time_scale) {
        errors.take(testbed_checks::check_clock(document, testbed, scale));
    }
    let written = text.point(read, &mut errors);
    let parameters = written.scenario.as_deref().map(Scenario::report_parameters);
    let names = text.names(&written, parameters.as_ref());
    let claims = document
        .claims
        .iter()
        .filter_map(|claim| errors.take(claim::claim(claim, &names)))
        .collect();
    let cross_check = match (&document.cross_check, names.metrics) {
        (Some(at), Some(metrics)) => {
            errors.take(simulation_cross_check::bounds(&at.value, metrics))
        }
        _ => Some(Vec::new()),
    };
    let figures = errors.take(custom_figure::figures(&document.figures, &names));
    let (varied, texts): (Vec<_>, Vec<_>) = text.varied(read, &mut errors).into_iter().unzip();
    errors.finish()?;
    // Without errors, all parts are present.
    let (Some(written), Some(name), Some(testbed)) = (written.into_point(), name, testbed) else {
        return Err((YamlLocation::File, PlanErrorKind::Incomplete).into());
    };
    let (points, options) = std::iter::once(written).chain(varied).unzip();
    let drawn = text.drawn.take();
    let redraw = document.redraws();
    let mut point_texts = Vec::new();
    if redraw && drawn.contains(&NodeDraw::Links) {
        point_texts.extend(std::iter::once(bytes.to_vec()).chain(texts));
    }
    let plan = Plan {
        name,
        question: document.question.iter().map(|text| text.trim()).collect(),
        testbed,
        seed: document.seed(),
        repetitions: repetitions.unwrap_or(1),
        trial: document.trial.as_ref().map(|at| at.value.clone()),
        draws: NodeDraws { drawn, redraw },
        point_texts,
        has_faults: text.fields.value(FAULTS).is_some(),
        time_scale: time_scale.unwrap_or(TimeScale::ONE),
        points,
        options,
        claims,
        figures: figures.unwrap_or_default(),
        cross_check: cross_check.unwrap_or_default(),
        folder: PathBuf::new(),
        files: BTreeMap::new(),
        text: String::from_utf8_lossy(bytes).into_owned(),
        settings: Vec::new(),
        warnings: text.warnings.take(),
        event_labels: text.event_labels.take(),
    };
    let trials: u64 = plan
        .points
        .iter()
        .map(|point| (point.topologies.len() * point.strategies.len()) as u64)
        .sum();
    let trials = trials * u64::from(plan.repetitions);
    if trials > crate::plan::MAX_TRIALS {
        return Err((YamlLocation::File, PlanErrorKind::TooMany(trials)).into());
    }
    testbed_checks::check(document, &plan)?;
    Ok(plan)
}

/// The parts of one sweep point that were built without errors.
struct SweepPointParts {
    kind: Option<&'static dyn ExperimentKind>,
    /// The point's topologies, with `None` for each invalid one.
    topologies: Vec<Option<Topology>>,
    strategies: Vec<Option<Strategy>>,
    scenario: Option<Arc<dyn Scenario>>,
    options: Option<TestbedOptions>,
}

impl SweepPointParts {
    /// Returns the point if all parts are valid.
    fn into_point(self) -> Option<(SweepPoint, TestbedOptions)> {
        let point = SweepPoint {
            varied: Vec::new(),
            topologies: self.topologies.into_iter().collect::<Option<_>>()?,
            strategies: self.strategies.into_iter().collect::<Option<_>>()?,
            scenario: self.scenario?,
        };
        Some((point, self.options?))
    }
}

impl<'a> ParsedPlan<'a> {
    /// Parses the plan's text. If this fails, nothing else can be validated.
    fn parse(bytes: &'a [u8], errors: &mut ErrorCollector) -> Result<Self, PlanBuildError> {
        FileKind::Plan
            .check(bytes)
            .map_err(|error| (error.spot, PlanErrorKind::Form(error.words)))?;
        let (fields, field_errors) = TopLevelFields::parse(bytes, &kind_names())?;
        let checked = yaml::check::<PlanDocument>(bytes);
        let syntax_errors = mistakes(checked.complaints);
        let Some(document) = checked.value else {
            errors.extend(field_errors.into_iter().chain(syntax_errors));
            errors.finish()?;
            return Err((YamlLocation::File, PlanErrorKind::Incomplete).into());
        };
        if let Some(version) = &document.api_version
            && version.value != VERSION
        {
            // Stop here, because another format version may have different fields.
            return Err((version.spot, PlanErrorKind::Version(version.value.clone())).into());
        }
        errors.extend(field_errors.into_iter().chain(syntax_errors));
        Ok(Self {
            bytes,
            fields,
            document,
            drawn: RefCell::default(),
            warnings: RefCell::default(),
            event_labels: RefCell::default(),
        })
    }

    /// Returns all fields as a tree that a sweep can modify.
    fn tree(&self) -> Result<DocumentTree, PlanBuildError> {
        let mut tree: DocumentTree = parse(self.bytes)?;
        if let Some(at) = &self.document.seed {
            tree.insert("seed", at.value.into());
        }
        if let Some(at) = &self.document.repetitions {
            tree.insert("repetitions", at.value.into());
        }
        tree.insert("redraw", self.document.redraws().into());
        Ok(tree)
    }

    /// Builds the sweep's points with their texts, unless the base plan already has errors.
    fn varied(
        &self,
        read: PlanFileReader,
        errors: &mut ErrorCollector,
    ) -> Vec<((SweepPoint, TestbedOptions), Vec<u8>)> {
        let Some(axis) = self.document.sweep.first() else {
            return Vec::new();
        };
        let tree = self.tree();
        let varied = tree.and_then(|tree| sweep::varied(&tree, &self.document.sweep));
        let varied = errors.take(varied).unwrap_or_default();
        let mut points = Vec::new();
        if !errors.is_empty() {
            return points;
        }
        let mut warnings = self.warnings.borrow_mut();
        let idle = self.document.sweep.iter().filter_map(sweep::warning);
        warnings.extend(with_role(Role::Warning, idle));
        let mut failures = 0;
        for varied in varied {
            let text = varied.text.into_bytes();
            let drawn = &mut self.drawn.borrow_mut();
            let overrides = PlanValueOverrides::default();
            match point(&text, overrides, read, drawn, &mut warnings) {
                Ok((mut point, options)) => {
                    point.varied = varied.values;
                    points.push(((point, options), text));
                }
                Err(error) => {
                    errors.at_point(axis.over.spot, &varied.values, error);
                    failures += 1;
                }
            }
            if failures == MAX_ERRORS {
                break;
            }
        }
        points
    }

    fn point(&self, read: PlanFileReader, errors: &mut ErrorCollector) -> SweepPointParts {
        let topologies = self.topologies(read, errors);
        let name = self.fields.value("name").unwrap_or_default();
        let kind = errors.take(self.fields.kind(name));
        if let Some(location) = self.fields.value(FAULTS)
            && kind.is_some_and(|kind| !kind.draws_faults())
        {
            let to = "plans with `programs:`";
            errors.add((location, PlanErrorKind::Belongs { field: FAULTS, to }));
        }
        let strategies = kind.map_or_else(Vec::new, |kind| self.strategies(kind, errors));
        let scenario =
            kind.and_then(|kind| self.scenario(kind, &topologies, &strategies, read, errors));
        let testbed = self.document.testbed().ok().flatten();
        let options =
            testbed.and_then(|testbed| errors.take(TestbedOptions::new(&self.document, testbed)));
        SweepPointParts {
            kind,
            topologies,
            strategies,
            scenario,
            options,
        }
    }

    /// Returns the simulator if trials are simulated, possibly in addition to a testbed.
    fn simulator(&self) -> Option<Simulator> {
        let testbed = self.document.testbed().ok().flatten();
        let is_simulated =
            testbed.is_some_and(TestbedKind::is_simulated) || self.document.cross_check.is_some();
        let kind = self.fields.kind(YamlLocation::File);
        is_simulated.then(|| Simulator {
            has_rates: kind.is_ok_and(ExperimentKind::simulates_rates),
        })
    }

    fn topologies(
        &self,
        read: PlanFileReader,
        errors: &mut ErrorCollector,
    ) -> Vec<Option<Topology>> {
        let Some(Located { value, spot }) = &self.document.topologies else {
            return Vec::new();
        };
        if value.is_empty() {
            errors.add((*spot, PlanErrorKind::NoneOf("topology")));
        }
        let simulator = self.simulator();
        if let Ok(Some(testbed)) = self.document.testbed() {
            errors.take(testbed_checks::check_tcp(&self.document, testbed));
        }
        let built = value
            .iter()
            .enumerate()
            .map(|(number, entry)| {
                self.warnings
                    .borrow_mut()
                    .extend(with_role(Role::Warning, entry.warning()));
                let built = topology(entry, number, simulator, self.document.tcp.as_ref(), read);
                errors.take_near(entry.location().unwrap_or(*spot), built)
            })
            .collect();
        let names: Vec<String> = value
            .iter()
            .enumerate()
            .map(|(number, entry)| entry.name(number))
            .collect();
        errors.take(check_unique(&names, "topologies").map_err(|problem| (*spot, problem)));
        built
    }

    fn strategies(
        &self,
        kind: &dyn ExperimentKind,
        errors: &mut ErrorCollector,
    ) -> Vec<Option<Strategy>> {
        let Some(Located { value, spot }) = &self.document.strategies else {
            return Vec::new();
        };
        if value.is_empty() {
            errors.add((*spot, PlanErrorKind::NoneOf("strategy")));
        }
        let built = value
            .iter()
            .map(|entry| errors.take(strategy(entry, kind)))
            .collect();
        let names: Vec<String> = value
            .iter()
            .filter_map(|entry| entry.value.name())
            .map(str::to_owned)
            .collect();
        errors.take(check_unique(&names, "strategies").map_err(|problem| (*spot, problem)));
        built
    }

    /// Builds the scenario. Invalid topologies are replaced by a placeholder, and errors about
    /// nodes are then suppressed.
    fn scenario(
        &self,
        kind: &dyn ExperimentKind,
        topologies: &[Option<Topology>],
        strategies: &[Option<Strategy>],
        read: PlanFileReader,
        errors: &mut ErrorCollector,
    ) -> Option<Arc<dyn Scenario>> {
        let are_valid = !topologies.is_empty() && topologies.iter().all(Option::is_some);
        let placeholder = topologies
            .iter()
            .flatten()
            .next()
            .cloned()
            .or_else(|| if are_valid { None } else { placeholder() })?;
        let mut complete: Vec<Topology> = topologies
            .iter()
            .map(|topology| topology.clone().unwrap_or_else(|| placeholder.clone()))
            .collect();
        if complete.is_empty() {
            complete.push(placeholder);
        }
        let documents = self
            .document
            .topologies
            .as_ref()
            .map_or(&[][..], |all| &all.value);
        let recorded = errors.take_near(
            YamlLocation::File,
            crate::plan::recorded_topology::changes(documents, read),
        )?;
        let input = ScenarioInput {
            recorded: &recorded,
            bytes: self.bytes,
            fields: &self.fields,
            document: &self.document,
            topologies: &complete,
            read,
            seed: self.document.seed(),
            redraws: self.document.redraws(),
            drawn: &self.drawn,
            warnings: &self.warnings,
            strategies,
            event_labels: &self.event_labels,
            simulator: self.simulator(),
        };
        testbed_checks::check_topologies(&input);
        let scenario = kind.scenario(&input);
        let location = self.fields.value(kind.name()).unwrap_or_default();
        match scenario {
            Ok(scenario) => Some(scenario),
            Err(error) if are_valid => errors.take_near(location, Err(error)),
            Err(error) => {
                error
                    .each()
                    .into_iter()
                    .filter(|error| !error.is_about_nodes())
                    .for_each(|error| errors.add_near(location, error));
                None
            }
        }
    }
}

/// Builds a sweep point from `bytes`, a copy of the plan in which the swept values are filled in.
/// Adds what it draws to `drawn`, and its warnings to `warnings`.
pub(crate) fn point(
    bytes: &[u8],
    overrides: PlanValueOverrides,
    read: PlanFileReader,
    drawn: &mut BTreeSet<NodeDraw>,
    warnings: &mut BTreeSet<Message>,
) -> Result<(SweepPoint, TestbedOptions), PlanBuildError> {
    let mut errors = ErrorCollector::default();
    let mut text = ParsedPlan::parse(bytes, &mut errors)?;
    text.document.apply(overrides);
    let parts = text.point(read, &mut errors);
    drawn.extend(text.drawn.take());
    warnings.extend(text.warnings.take());
    errors.finish()?;
    parts
        .into_point()
        .ok_or_else(|| (YamlLocation::File, PlanErrorKind::Incomplete).into())
}

/// Returns a placeholder for a topology that cannot be built.
fn placeholder() -> Option<Topology> {
    const NODES: usize = 100;
    let names = (1..=NODES).map(|number| format!("n{number}").parse().ok());
    let delays = (0..NODES * NODES)
        .map(|index| {
            if index / NODES == index % NODES {
                Delay::ZERO
            } else {
                Delay::from_millis(1)
            }
        })
        .collect();
    Some(Topology {
        refusal: None,
        name: "topology".to_owned(),
        matrix: DelayMatrix::new(names.collect::<Option<_>>()?, delays).ok()?,
        impaired: None,
        regions: Regions::default(),
    })
}

fn check_unique(names: &[String], what: &'static str) -> Result<(), PlanErrorKind> {
    let mut seen: Vec<&String> = Vec::new();
    for name in names {
        if name.is_empty() || name.chars().count() > 100 || name.chars().any(char::is_control) {
            return Err(PlanErrorKind::Label(name.to_owned()));
        }
        if seen.contains(&name) {
            return Err(PlanErrorKind::Twice {
                what,
                name: name.to_owned(),
            });
        }
        seen.push(name);
    }
    Ok(())
}
