//! [`PathRule`]: a runtime change of some paths, in the rule syntax of impairment files.

use std::fmt;
use std::path::Path;

use serde::Deserialize;

use super::IntendedNetwork;
use super::access_links::LinkChange;
pub use super::delay_change::DelayChange;
use super::distribution_files::DistributionFiles;
use super::error::{ImpairmentFileErrorKind, NetworkLoadError};
use super::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use super::node_resolver::NodeResolver;
use super::resolved_rule::ResolvedRule;
pub use super::rule_field_types::RateOrNone;
use super::rule_field_types::{DistributionSpec, EndpointPair, NodeSelector};
use super::rule_fields::{Rule, RuleField};
use super::shared_links::SharedLinkError;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability, Span};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_formats::ReadError;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::QueueDocument;
use longhaul_shaping::{AccessLink, Distribution, Impairment, PathImpairments, QueueConfig};

/// A rule that changes paths at run time. A rule that has nothing but endpoints resets its paths.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct PathRule(pub(super) Rule);

#[cfg(feature = "schema")]
longhaul_core::written_as!(PathRule: Rule);

impl PathRule {
    /// Returns `true` if the rule resets its paths to the applied state.
    pub fn puts_back(&self) -> bool {
        let ends = Rule {
            from: self.0.from.clone(),
            to: self.0.to.clone(),
            between: self.0.between.clone(),
            name: self.0.name.clone(),
            ..Rule::default()
        };
        self.0 == ends
    }

    /// Returns `true` if the rule resets all paths to the applied state.
    pub fn puts_back_all(&self) -> bool {
        self.puts_back() && self.0.names().iter().all(|names| names == &["*"])
    }

    /// Creates a rule that applies `changes` between two comma-separated lists of nodes, in one or
    /// both directions.
    pub fn new([from, to]: [&str; 2], both_ways: bool, changes: &PathChanges) -> Self {
        let mut rule = Rule {
            delay: changes.delay.map(|delay| at(FromStrValue(delay))),
            jitter: changes.jitter.map(|jitter| at(FromStrValue(jitter))),
            distribution: changes
                .distribution
                .clone()
                .map(|shape| at(DistributionSpec::Named(shape))),
            loss: changes.loss.map(|loss| at(FromStrValue(loss))),
            duplicate: changes.duplicate.map(|share| at(FromStrValue(share))),
            corrupt: changes.corrupt.map(|share| at(FromStrValue(share))),
            reorder: changes.reorder.map(|share| at(FromStrValue(share))),
            rate: changes.rate.map(at),
            queue: changes.queue.map(|queue| at(QueueDocument(queue))),
            uplink: changes.uplink,
            downlink: changes.downlink,
            ..Rule::default()
        };
        if both_ways {
            rule.between = Some(at(EndpointPair::Ends(parse_ends(from), parse_ends(to))));
        } else {
            rule.from = Some(parse_ends(from));
            rule.to = Some(parse_ends(to));
        }
        Self(rule)
    }

    /// Creates a rule for one path, whose nodes may have any names.
    pub(crate) fn for_path(from: &NodeName, to: &NodeName, changes: &PathChanges) -> Self {
        let [from, to] = [from, to].map(|name| Some(at(NodeSelector::One(name.to_string()))));
        Self(Rule {
            from,
            to,
            ..Self::new(["*"; 2], false, changes).0
        })
    }

    /// Returns a rule that matches all paths and sets nothing yet.
    pub fn everywhere() -> Self {
        Self(Rule::default())
    }

    /// Sets a field from text.
    pub fn set(&mut self, field: RuleField, text: &str) -> Result<(), ImpairmentFileErrorKind> {
        self.0
            .set(field, text)
            .map_err(ImpairmentFileErrorKind::Form)
    }

    /// Returns a rule with only the delay of this one, and a rule with all the rest.
    pub fn split_delay(&self) -> (Self, Self) {
        let mut delay = self.filtered(|field| field == "delay");
        (delay.0.uplink, delay.0.downlink) = (None, None);
        (delay, self.filtered(|field| field != "delay"))
    }

    /// Returns the rule with only the fields whose name `keep` accepts.
    pub(crate) fn filtered(&self, keep: impl Fn(&str) -> bool) -> Self {
        let mut rule = self.clone();
        rule.0.retain(keep);
        rule
    }

    /// Applies the rule's fields, except the delay, to `impairment`, ignoring the rule's endpoints.
    pub fn on(&self, impairment: Impairment) -> Result<Impairment, ImpairmentFileErrorKind> {
        self.0.check().map_err(|(_, problem)| problem)?;
        let shape = match self.0.distribution.as_ref().map(|at| &at.value) {
            Some(DistributionSpec::Named(distribution)) => Some((distribution.clone(), None)),
            _ => None,
        };
        let mut builder = ImpairmentBuilder::new(
            impairment,
            FieldSourceLocation {
                file: "",
                location: YamlLocation::File,
            },
        );
        self.0
            .apply("", shape, &mut builder)
            .map_err(|(_, problem)| problem)?;
        builder
            .finish()
            .map_err(|error| ImpairmentFileErrorKind::Form(error.to_string()))
    }

    /// Returns `true` if both endpoints are chosen at random.
    pub fn is_random(&self) -> bool {
        self.0
            .between
            .as_ref()
            .is_some_and(|between| between.value == EndpointPair::Random)
    }

    /// Returns a copy of the rule that applies between two given nodes.
    #[must_use]
    pub fn between(&self, first: &NodeName, second: &NodeName) -> Self {
        let [first, second] = [first, second].map(|name| at(NodeSelector::One(name.to_string())));
        Self(Rule {
            between: Some(at(EndpointPair::Ends(first, second))),
            ..self.0.clone()
        })
    }

    pub(super) fn check(&self) -> Result<(), ImpairmentFileErrorKind> {
        let bare = Self(Rule {
            service: None,
            ..self.0.clone()
        });
        if self.0.service.is_some() && bare.puts_back() {
            return Err(ImpairmentFileErrorKind::ServiceAlone);
        }
        if self.0.state.is_some() && self.0.name.is_none() {
            return Err(SharedLinkError::StateAlone.into());
        }
        Ok(())
    }
}

/// Path changes from the command line; fields that are `None` keep their value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PathChanges {
    pub delay: Option<DelayChange>,
    pub jitter: Option<Span>,
    pub distribution: Option<Distribution>,
    pub loss: Option<Probability>,
    pub duplicate: Option<Probability>,
    pub corrupt: Option<Probability>,
    pub reorder: Option<Probability>,
    pub rate: Option<RateOrNone>,
    /// Queue of the rate limit.
    pub queue: Option<QueueConfig>,
    /// Change to the sending node's uplink, which all of its outgoing paths share.
    pub uplink: Option<LinkChange>,
    /// Change to the sending node's downlink, which all of its incoming paths share.
    pub downlink: Option<LinkChange>,
}

pub(super) fn at<T>(value: T) -> Located<T> {
    let location = YamlLocation::File;
    Located {
        value,
        spot: location,
    }
}

/// Parses a comma-separated list of nodes.
fn parse_ends(names: &str) -> Located<NodeSelector> {
    at(NodeSelector::Several(
        names
            .split(',')
            .map(|name| at(name.trim().to_owned()))
            .collect(),
    ))
}

/// Formats the rule like `between a and b, c: delay +5ms, loss 100%`.
impl fmt::Display for PathRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = &self.0;
        match (&rule.between, &rule.from, &rule.to) {
            (_, from, _) if rule.name.is_some() => {
                f.write_str(self.link().unwrap_or_default())?;
                if let Some(from) = from {
                    write!(f, " from {}", from.value)?;
                }
            }
            (Some(between), ..) => match &between.value {
                EndpointPair::Ends(first, second) => {
                    write!(f, "between {} and {}", first.value, second.value)?;
                }
                EndpointPair::Random => f.write_str("between random nodes")?,
            },
            (None, Some(from), Some(to)) => write!(f, "from {} to {}", from.value, to.value)?,
            (None, Some(from), None) => write!(f, "from {}", from.value)?,
            (None, None, Some(to)) => write!(f, "to {}", to.value)?,
            (None, None, None) => f.write_str("everywhere")?,
        }
        if self.puts_back() {
            return f.write_str(": reset");
        }
        write!(f, ": {}", rule.changes().join(", "))
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(name) => f.write_str(name),
            Self::Several(names) => {
                let names: Vec<&str> = names.iter().map(|name| name.value.as_str()).collect();
                f.write_str(&names.join(", "))
            }
        }
    }
}

impl Rule {
    /// Describes each field that affects packets, with its value.
    pub(super) fn changes(&self) -> Vec<String> {
        let service = self.service.map(|at| format!("for {}", at.value));
        let except: Vec<String> = self.except.iter().map(|at| at.value.to_string()).collect();
        let except = (!except.is_empty()).then(|| format!("except {}", except.join(" ")));
        service
            .into_iter()
            .chain(self.state.map(|state| state.value.to_string()))
            .chain(self.given())
            .chain(self.uplink.map(|link| format!("uplink {link}")))
            .chain(self.downlink.map(|link| format!("downlink {link}")))
            .chain(except)
            .collect()
    }
}

impl PathRule {
    /// Returns `true` if the rule changes the access links of nodes.
    pub(super) fn changes_links(&self) -> bool {
        self.0.uplink.is_some() || self.0.downlink.is_some()
    }
}

pub(super) fn set_uplink(intent: &mut PathImpairments, uplink: Option<AccessLink>) {
    intent.all.uplink = uplink;
    for (_, impairment) in &mut intent.ports {
        impairment.uplink = uplink;
    }
}

impl IntendedNetwork {
    pub(super) fn set_matrix(&mut self, delays: Vec<Delay>) -> Result<(), MatrixError> {
        let mut matrix = DelayMatrix::new(self.matrix.names().to_vec(), delays)?;
        matrix.keep_origin_of(&self.matrix);
        self.matrix = matrix;
        Ok(())
    }

    /// Applies `rule` and returns the paths that it matches.
    ///
    /// Fields that the rule does not set are kept; a rule without fields restores the paths from
    /// `applied`. Errors have an empty file name and point to the offending field, or else to
    /// `location`.
    pub fn apply_rule(
        &mut self,
        rule: &PathRule,
        location: YamlLocation,
        applied: &Self,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Vec<(NodeIndex, NodeIndex)>, NetworkLoadError> {
        let at_rule = |problem| NetworkLoadError::new("", location, problem);
        rule.check().map_err(at_rule)?;
        if rule.link().is_some() {
            let (now, original) = (self.topology.as_deref().zip(applied.topology.as_deref()))
                .ok_or_else(|| at_rule(SharedLinkError::NoLinks.into()))?;
            let mut topology = now.clone();
            rule.on_link(&mut topology, original, &mut self.failures)
                .map_err(NetworkLoadError::in_file(""))?;
            return self.reroute(topology).map_err(at_rule);
        }
        let names = self.matrix.names().to_vec();
        let nodes = NodeResolver::in_regions(&names, self.regions.clone());
        let distributions = DistributionFiles::load([&rule.0], Path::new(""), read)?;
        let step = ResolvedRule::new("", &rule.0, &nodes, &distributions)?;
        let mut delays = self.matrix.delays().to_vec();
        let paths: Vec<(NodeIndex, NodeIndex)> = self
            .matrix
            .paths()
            .filter(|path| step.matches(*path))
            .collect();
        let mut covers_all_paths = vec![true; names.len()];
        for (from, _) in self.matrix.paths().filter(|path| !step.matches(*path)) {
            covers_all_paths[from] = false;
        }
        for path in &paths {
            let intent = if rule.puts_back() {
                let route = self.impairment(path.0, path.1).route;
                let mut intent = applied.path_intent(path.0, path.1).rerouted(route.as_ref());
                // All paths of a node share its uplink, so it is only reset together with all of
                // them.
                if !covers_all_paths[path.0] {
                    let uplink = self.path_intent(path.0, path.1).all.uplink;
                    set_uplink(&mut intent, uplink);
                }
                intent
            } else {
                let mut before = self.path_intent(path.0, path.1);
                if let Some(change) = rule.0.uplink {
                    let original = applied.path_intent(path.0, path.1).all.uplink;
                    let uplink = change.base(before.all.uplink, original);
                    set_uplink(&mut before, uplink);
                }
                step.changed(&names, *path, before, location)?
            };
            delays[path.0 * names.len() + path.1] = intent.all.delay;
            self.paths.insert(*path, intent);
        }
        self.set_matrix(delays)
            .map_err(|error| at_rule(error.into()))?;
        Ok(paths)
    }
}
