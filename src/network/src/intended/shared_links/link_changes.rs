//! Applies rules to links: those of the file, and the changes of `set`, traces and plans.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::SharedLinkError;
use crate::intended::error::LocatedFileError;
use crate::intended::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use crate::intended::path_rule::at;
use crate::intended::resolved_rule::ResolvedRule;
use crate::intended::rule_field_types::NodeSelector;
use crate::intended::rule_fields::Rule;
use crate::intended::{ImpairmentFileErrorKind, PathRule};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::{Hop, Impairment, ImpairmentField, QueueConfig, Topology};

/// The fields of a rule that a link takes.
const FIELDS: [&str; 10] = [
    "delay",
    "jitter",
    "distribution",
    "loss",
    "burst_length",
    "bursts",
    "states",
    "corrupt",
    "rate",
    "queue",
];
/// Maximum number of links that an error message lists.
const SHOWN_LINKS: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkState {
    Up,
    Failed,
}

impl FromStr for LinkState {
    type Err = ImpairmentFileErrorKind;

    fn from_str(text: &str) -> Result<Self, ImpairmentFileErrorKind> {
        match text.to_lowercase().as_str() {
            "up" => Ok(Self::Up),
            "failed" => Ok(Self::Failed),
            _ => Err(ImpairmentFileErrorKind::Form(format!(
                "unknown link state `{}`; expected up or failed",
                excerpt(text)
            ))),
        }
    }
}

impl fmt::Display for LinkState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Failed => "failed",
        })
    }
}

/// Applies `rules` in order to one direction of the link `name`. Errors in fields that no rule sets
/// are reported at `spot`.
pub(super) fn changed(
    name: &str,
    impairment: Impairment,
    rules: &[&Rule],
    spot: YamlLocation,
) -> Result<Impairment, LocatedFileError> {
    let invalid = |cause: String| {
        let link = name.to_owned();
        ImpairmentFileErrorKind::from(SharedLinkError::Invalid { link, cause })
    };
    let mut layer = ImpairmentBuilder::new(impairment, FieldSourceLocation { file: "", spot });
    for rule in rules {
        rule.check()?;
        let shape = ResolvedRule::named_shape(rule).map_err(|_| {
            let spot = rule.distribution.as_ref().map_or(spot, |shape| shape.spot);
            (
                spot,
                invalid("links support only the built-in jitter distributions".to_owned()),
            )
        })?;
        rule.apply("", shape, &mut layer)?;
        if let Some(change) = rule.delay {
            let before = layer.impairment.delay;
            layer.impairment.delay = change.value.0.applied(before).map_err(|less| {
                (
                    change.spot,
                    invalid(format!("cannot subtract {less} from its delay of {before}")),
                )
            })?;
        }
    }
    let delay = layer.impairment.delay;
    if delay > MAX_DELAY {
        let cause = format!("a delay of {delay} exceeds the maximum of {MAX_DELAY}");
        return Err((layer.origin(ImpairmentField::Delay).spot, invalid(cause)));
    }
    let mut impairment = layer.finish().map_err(|cause| {
        (
            layer.origin(cause.aspect()).spot,
            invalid(cause.to_string()),
        )
    })?;
    impairment.queue = impairment
        .rate
        .map(|_| impairment.queue.unwrap_or(QueueConfig::DEFAULT));
    Ok(impairment)
}

/// Makes the routes take notice of the state of the link `name`.
pub(crate) fn converge(topology: &mut Topology, name: &str) {
    for hop in &mut topology.hops {
        if hop.link == name && hop.is_avoided != hop.is_failed {
            Arc::make_mut(hop).is_avoided = hop.is_failed;
        }
    }
}

impl PathRule {
    /// Aims the rule at the link `name`, or only at its direction that starts at `from`.
    #[doc(hidden)]
    #[must_use]
    pub fn for_link(self, name: &str, from: Option<&str>, state: Option<LinkState>) -> Self {
        Self(Rule {
            name: Some(at(name.to_owned())),
            from: from.map(|from| at(NodeSelector::One(from.to_owned()))),
            state: state.map(at),
            ..self.0
        })
    }

    /// Returns the name of the link, if the rule is for one.
    #[doc(hidden)]
    pub fn link(&self) -> Option<&str> {
        self.0.name.as_ref().map(|name| name.value.as_str())
    }

    /// Returns `true` if the rule may fail or repair a link.
    #[doc(hidden)]
    pub fn changes_state(&self) -> bool {
        self.0.state.is_some() || self.link().is_some() && self.puts_back()
    }

    pub(crate) fn fails_link(&self) -> bool {
        self.0
            .state
            .is_some_and(|state| state.value == LinkState::Failed)
    }

    /// Returns the end at which the direction of a rule for a link starts, if it names one.
    pub(crate) fn link_start(&self) -> Option<&str> {
        match &self.0.from.as_ref()?.value {
            NodeSelector::One(name) => Some(name),
            NodeSelector::Several(names) => names.first().map(|name| name.value.as_str()),
        }
    }

    pub(crate) fn selects(&self, hop: &Hop) -> bool {
        self.link() == Some(&hop.link) && self.link_start().is_none_or(|from| from == hop.from)
    }

    /// Changes the rule's link. A rule without fields restores it from `applied`. Routes take
    /// notice of a new state only if they converge at once.
    pub(crate) fn on_link(
        &self,
        topology: &mut Topology,
        applied: &Topology,
    ) -> Result<(), LocatedFileError> {
        let name = self.checked_link(topology)?;
        let state = self.0.state.map(|state| state.value);
        let fields = Rule {
            name: None,
            state: None,
            ..self.0.clone()
        };
        for (index, hop) in topology.hops.iter_mut().enumerate() {
            if !self.selects(hop) {
                continue;
            }
            let hop = Arc::make_mut(hop);
            if let Some(original) = applied.hops.get(index).filter(|_| self.puts_back()) {
                hop.impairment = original.impairment.clone();
                hop.is_failed &= original.is_failed || self.link_start().is_some();
            } else {
                hop.impairment =
                    changed(&name.value, hop.impairment.clone(), &[&fields], name.spot)?;
                hop.is_failed = state.map_or(hop.is_failed, |state| state == LinkState::Failed);
            }
        }
        if self.changes_state() && topology.convergence == Span::ZERO {
            converge(topology, &name.value);
        }
        Ok(())
    }

    /// Returns the name of the rule's link. Fails unless `topology` has it, and the rule has only
    /// fields of links.
    fn checked_link(&self, topology: &Topology) -> Result<&Located<String>, LocatedFileError> {
        let rule = &self.0;
        let Some(name) = &rule.name else {
            return Err((YamlLocation::File, SharedLinkError::StateAlone.into()));
        };
        let has_list = matches!(rule.from.as_ref().map(|from| &from.value), Some(NodeSelector::Several(all)) if all.len() != 1);
        let others = [
            ("to", rule.to.is_some()),
            ("between", rule.between.is_some()),
            ("service", rule.service.is_some()),
            ("except", !rule.except.is_empty()),
        ];
        let other = others
            .into_iter()
            .find_map(|(field, is_set)| is_set.then_some(field));
        let problem =
            if let Some(field) = other.or(rule.fields().find(|field| !FIELDS.contains(field))) {
                SharedLinkError::PathField(field.replace('_', " "))
            } else if has_list {
                SharedLinkError::Ends
            } else if rule.state.is_some() && rule.from.is_some() {
                SharedLinkError::OneWayState
            } else if topology.hops.iter().any(|hop| self.selects(hop)) {
                return Ok(name);
            } else if let Some(hop) = topology.hops.iter().find(|hop| hop.link == name.value) {
                SharedLinkError::UnknownStart {
                    link: name.value.clone(),
                    from: excerpt(self.link_start().unwrap_or_default()),
                    ends: format!("{} and {}", hop.from, hop.to),
                }
            } else {
                let names = topology.link_names();
                let more = if names.len() > SHOWN_LINKS {
                    ", …"
                } else {
                    ""
                };
                SharedLinkError::UnknownLink {
                    name: excerpt(&name.value),
                    known: names[..names.len().min(SHOWN_LINKS)].join(", ") + more,
                }
            };
        Err((name.spot, problem.into()))
    }
}
