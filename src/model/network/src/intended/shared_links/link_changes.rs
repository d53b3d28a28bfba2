//! Applies rules to links: those of the file, and the changes of `set`, traces and plans.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::link_set::END;
use super::{LinkSet, SharedLinkError};
use crate::intended::error::LocatedFileError;
use crate::intended::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use crate::intended::path_rule::at;
use crate::intended::resolved_rule::ResolvedRule;
use crate::intended::rule_field_types::NodeSelector;
use crate::intended::rule_fields::Rule;
use crate::intended::{ImpairmentFileErrorKind, PathRule};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::YamlLocation;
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
/// are reported at `location`.
pub(super) fn changed(
    name: &str,
    impairment: Impairment,
    rules: &[&Rule],
    location: YamlLocation,
) -> Result<Impairment, LocatedFileError> {
    let invalid = |cause: String| {
        let link = name.to_owned();
        ImpairmentFileErrorKind::from(SharedLinkError::Invalid { link, cause })
    };
    let mut builder =
        ImpairmentBuilder::new(impairment, FieldSourceLocation { file: "", location });
    for rule in rules {
        rule.check()?;
        let shape = ResolvedRule::named_shape(rule).map_err(|_| {
            let location = rule
                .distribution
                .as_ref()
                .map_or(location, |shape| shape.spot);
            (
                location,
                invalid("links support only the built-in jitter distributions".to_owned()),
            )
        })?;
        rule.apply("", shape, &mut builder)?;
        if let Some(change) = rule.delay {
            let before = builder.impairment.delay;
            builder.impairment.delay = change.value.0.applied(before).map_err(|less| {
                (
                    change.spot,
                    invalid(format!("cannot subtract {less} from its delay of {before}")),
                )
            })?;
        }
    }
    let delay = builder.impairment.delay;
    if delay > MAX_DELAY {
        let cause = format!("a delay of {delay} exceeds the maximum of {MAX_DELAY}");
        return Err((
            builder.origin(ImpairmentField::Delay).location,
            invalid(cause),
        ));
    }
    let impairment = builder.finish().map_err(|cause| {
        (
            builder.origin(cause.aspect()).location,
            invalid(cause.to_string()),
        )
    })?;
    Ok(with_default_queue(impairment))
}

/// Gives a link with a rate the default queue, unless it has one.
pub(crate) fn with_default_queue(mut link: Impairment) -> Impairment {
    link.queue = link
        .rate
        .map(|_| link.queue.unwrap_or(QueueConfig::DEFAULT));
    link
}

/// Makes the routes take notice of the state of the links that `name` refers to.
pub(crate) fn converge(topology: &mut Topology, name: &str) {
    let named = LinkSet::find(topology, name).unwrap_or_default();
    for hop in &mut topology.hops {
        if named.contains(hop) && hop.is_avoided != hop.is_failed {
            Arc::make_mut(hop).is_avoided = hop.is_failed;
        }
    }
}

impl PathRule {
    /// Aims the rule at the link `name`, or only at its direction that starts at `from`.
    #[must_use]
    pub fn for_link(self, name: &str, from: Option<&str>, state: Option<LinkState>) -> Self {
        Self(Rule {
            name: Some(at(name.to_owned())),
            from: from.map(|from| at(NodeSelector::One(from.to_owned()))),
            state: state.map(at),
            ..self.0
        })
    }

    /// Creates a rule that fails or repairs a comma-separated list of nodes, regions and routers,
    /// each with all its links.
    pub fn for_ends(names: &str, state: LinkState) -> Self {
        let ends = names.split(',').map(|name| format!("{END}{}", name.trim()));
        Self::everywhere().for_link(&ends.collect::<Vec<_>>().join(","), None, Some(state))
    }

    /// Returns the name of the link, if the rule is for one.
    pub fn link(&self) -> Option<&str> {
        self.0.name.as_ref().map(|name| name.value.as_str())
    }

    /// Returns `true` if the rule may fail or repair a link.
    pub fn changes_state(&self) -> bool {
        self.0.state.is_some() || self.link().is_some() && self.puts_back()
    }

    pub(crate) fn state(&self) -> Option<LinkState> {
        self.0.state.map(|state| state.value)
    }

    /// Returns the state that the rule leaves its links in. Resetting a whole link repairs it.
    pub(crate) fn resulting_state(&self) -> Option<LinkState> {
        let is_reset = self.puts_back() && self.link_start().is_none();
        self.state().or(is_reset.then_some(LinkState::Up))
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

    /// Changes the rule's link, and records a new state in `failures`. A rule without fields
    /// restores the link from `applied`. Routes take notice of a new state only if they converge at
    /// once.
    pub(crate) fn on_link(
        &self,
        topology: &mut Topology,
        applied: &Topology,
        failures: &mut LinkSet,
    ) -> Result<(), LocatedFileError> {
        let named = self.checked_links(topology)?;
        let location = self
            .0
            .name
            .as_ref()
            .map_or(YamlLocation::File, |name| name.spot);
        for (hop, original) in topology.hops.iter_mut().zip(&applied.hops) {
            if self.selects(hop) {
                let hop = Arc::make_mut(hop);
                hop.impairment = if self.puts_back() {
                    original.impairment.clone()
                } else {
                    changed(&hop.link, hop.impairment.clone(), &[&self.0], location)?
                };
            }
        }
        let Some(state) = self.resulting_state() else {
            return Ok(());
        };
        failures.record(&named, state);
        let converges_at_once = topology.convergence == Span::ZERO;
        for hop in topology.hops.iter_mut().filter(|hop| named.contains(hop)) {
            let hop = Arc::make_mut(hop);
            hop.is_failed = failures.contains(hop);
            if converges_at_once {
                hop.is_avoided = hop.is_failed;
            }
        }
        Ok(())
    }

    /// Returns the links that the rule names. Fails unless `topology` has them, and the rule has
    /// only fields of links. Only a change of state can name several links, or their ends.
    pub(crate) fn checked_links(&self, topology: &Topology) -> Result<LinkSet, LocatedFileError> {
        let rule = &self.0;
        let Some(name) = &rule.name else {
            return Err((YamlLocation::File, SharedLinkError::StateAlone.into()));
        };
        let is_only_state = rule.state.is_some() && rule.fields().next().is_none();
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
        let problem = if let Some(field) =
            other.or(rule.fields().find(|field| !FIELDS.contains(field)))
        {
            SharedLinkError::PathField(field.replace('_', " "))
        } else if has_list {
            SharedLinkError::Ends
        } else if rule.state.is_some() && rule.from.is_some() {
            SharedLinkError::OneWayState
        } else if is_only_state || topology.hops.iter().any(|hop| self.selects(hop)) {
            return LinkSet::find(topology, &name.value).map_err(|error| (name.spot, error.into()));
        } else if let Some(hop) = topology.hops.iter().find(|hop| hop.link == name.value) {
            SharedLinkError::UnknownStart {
                link: name.value.clone(),
                from: excerpt(self.link_start().unwrap_or_default()),
                ends: format!("{} and {}", hop.from, hop.to),
            }
        } else {
            SharedLinkError::unknown_link(topology, &name.value)
        };
        Err((name.spot, problem.into()))
    }
}
