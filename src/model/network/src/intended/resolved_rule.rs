//! [`ResolvedRule`]: a rule with its nodes and files resolved, ready to apply to paths.

use super::distribution_files::{DistributionFiles, ResolvedDistribution};
use super::error::{ImpairmentFileErrorKind, NetworkLoadError};
use super::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use super::node_resolver::NodeResolver;
use super::rule_field_types::{DistributionSpec, EndpointPair, NodeSelector};
use super::rule_fields::Rule;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::{
    FlowDelaySpread, Impairment, ImpairmentField, PathImpairments, ProtocolPorts,
};

pub(super) type NodePair = (NodeIndex, NodeIndex);

pub(super) struct ResolvedRule<'a> {
    /// Name of the rule's file, for error messages.
    file: &'a str,
    pub(super) rule: &'a Rule,
    from: Vec<bool>,
    to: Vec<bool>,
    /// True if the rule also applies in the reverse direction.
    both_ways: bool,
    shape: Option<ResolvedDistribution>,
    /// The spread from a file of samples.
    spread: Option<FlowDelaySpread>,
}

impl<'a> ResolvedRule<'a> {
    pub(super) fn new(
        file: &'a str,
        rule: &'a Rule,
        nodes: &NodeResolver,
        distributions: &DistributionFiles,
    ) -> Result<Self, NetworkLoadError> {
        rule.check().map_err(NetworkLoadError::in_file(file))?;
        let jitter = rule.jitter.as_ref().map(|jitter| jitter.value.0);
        let distribution = match &rule.distribution {
            Some(shape) => distributions.prepared(&shape.value, jitter)?,
            None => None,
        };
        let (first, second) = rule.ends();
        let from = nodes
            .select(first)
            .map_err(NetworkLoadError::in_file(file))?;
        let to = nodes
            .select(second)
            .map_err(NetworkLoadError::in_file(file))?;
        let is_single_node = from.iter().filter(|selected| **selected).count() == 1;
        if is_single_node && from == to {
            let location = second.map_or(YamlLocation::File, |ends| ends.spot);
            let problem = if rule.between.is_some() {
                ImpairmentFileErrorKind::NoPathBetween
            } else {
                ImpairmentFileErrorKind::NoPath
            };
            return Err(NetworkLoadError::new(file, location, problem));
        }
        Ok(Self {
            file,
            rule,
            from,
            to,
            both_ways: rule.between.is_some(),
            shape: distribution,
            spread: distributions.spread(rule)?,
        })
    }

    /// Prepares a rule of a command for [`changed`](Self::changed). The caller selects the paths.
    pub(super) fn without_ends(rule: &'a Rule) -> Result<Self, ImpairmentFileErrorKind> {
        Ok(Self {
            file: "",
            rule,
            from: Vec::new(),
            to: Vec::new(),
            both_ways: false,
            shape: Self::named_shape(rule)?,
            spread: None,
        })
    }

    /// Returns the distribution of a rule that cannot read files.
    pub(super) fn named_shape(
        rule: &Rule,
    ) -> Result<Option<ResolvedDistribution>, ImpairmentFileErrorKind> {
        match rule.distribution.as_ref().map(|shape| &shape.value) {
            Some(DistributionSpec::Named(distribution)) => Ok(Some((distribution.clone(), None))),
            Some(DistributionSpec::File(_)) => {
                let message = "only an impairment file can load a jitter distribution from a file; use a \
                     built-in distribution here, such as normal";
                Err(ImpairmentFileErrorKind::Form(message.to_owned()))
            }
            None => Ok(None),
        }
    }

    pub(super) fn matches(&self, (from, to): NodePair) -> bool {
        self.from[from] && self.to[to] || self.both_ways && self.from[to] && self.to[from]
    }

    /// Returns `true` if the rule matches any path from this node.
    pub(super) fn matches_from(&self, from: NodeIndex) -> bool {
        self.from[from] || self.both_ways && self.to[from]
    }

    /// Returns `true` if the rule covers all packets of a service.
    pub(super) fn is_for(&self, ports: ProtocolPorts) -> bool {
        self.rule
            .service
            .is_none_or(|wider| wider.value.covers(&ports))
    }

    /// Applies the rule to `builder`, the impairment that earlier rules have built up for the path.
    pub(super) fn apply(
        &self,
        names: &[NodeName],
        path: NodePair,
        builder: &mut ImpairmentBuilder<'a>,
    ) -> Result<(), NetworkLoadError> {
        let file = self.file;
        if let Some(change) = &self.rule.delay {
            let location = change.spot;
            let fixed = builder.impairment.fixed_delay().as_nanos();
            let delay =
                Delay::from_nanos(builder.impairment.delay.as_nanos().saturating_sub(fixed));
            let own = change.value.0.applied(delay).map_err(|less| {
                let problem = ImpairmentFileErrorKind::BelowZero {
                    from: names[path.0].clone(),
                    to: names[path.1].clone(),
                    delay,
                    less,
                };
                NetworkLoadError::new(file, location, problem)
            })?;
            builder.impairment.delay = Delay::from_nanos(own.as_nanos().saturating_add(fixed));
            builder.note(
                ImpairmentField::Delay,
                FieldSourceLocation { file, location },
            );
        }
        if let Some(spread) = &self.spread {
            builder.impairment.spread = Some(spread.clone()).filter(|spread| !spread.is_zero());
        }
        self.rule
            .apply(file, self.shape.clone(), builder)
            .map_err(NetworkLoadError::in_file(file))
    }

    /// Applies the rule on top of the impairments `before`. Errors in fields that the rule does not
    /// set are reported at the source location `location`.
    pub(super) fn changed(
        &self,
        names: &[NodeName],
        path: NodePair,
        before: PathImpairments,
        location: YamlLocation,
    ) -> Result<PathImpairments, NetworkLoadError> {
        let file = self.file;
        let apply = |ports: ProtocolPorts, impairment: Impairment| {
            if !self.is_for(ports) {
                return Ok(impairment);
            }
            let mut builder =
                ImpairmentBuilder::new(impairment, FieldSourceLocation { file, location });
            self.apply(names, path, &mut builder)?;
            builder.checked(names, path)
        };
        let mut after = before;
        if let Some(new) = &self.rule.service {
            after.set_apart(new.value);
        }
        after.all = apply(ProtocolPorts::All, after.all)?;
        for (ports, impairment) in &mut after.ports {
            *impairment = apply(*ports, impairment.clone())?;
        }
        for service in &self.rule.except {
            if !after.except.contains(&service.value) {
                after.except.push(service.value);
            }
        }
        after.except.sort_unstable();
        Ok(after)
    }
}

impl Rule {
    /// Returns the names at the rule's two endpoints.
    pub(super) fn names(&self) -> [Vec<String>; 2] {
        let (from, to) = self.ends();
        [from, to].map(|ends| match ends.map(|ends| &ends.value) {
            None => vec!["*".to_owned()],
            Some(NodeSelector::One(name)) => vec![name.clone()],
            Some(NodeSelector::Several(names)) => {
                names.iter().map(|name| name.value.clone()).collect()
            }
        })
    }

    /// Returns the rule's two endpoints; `None` means all nodes.
    pub(super) fn ends(
        &self,
    ) -> (
        Option<&Located<NodeSelector>>,
        Option<&Located<NodeSelector>>,
    ) {
        match self.between.as_ref().map(|between| &between.value) {
            Some(EndpointPair::Ends(first, second)) => (Some(first), Some(second)),
            _ => (self.from.as_ref(), self.to.as_ref()),
        }
    }
}

impl ImpairmentBuilder<'_> {
    /// Returns the validated impairment of a path.
    pub(super) fn checked(
        &self,
        names: &[NodeName],
        path: NodePair,
    ) -> Result<Impairment, NetworkLoadError> {
        let ends = || (names[path.0].clone(), names[path.1].clone());
        let delay = self.impairment.delay;
        if delay > MAX_DELAY {
            let FieldSourceLocation { file, location } = self.origin(ImpairmentField::Delay);
            let (from, to) = ends();
            let problem = ImpairmentFileErrorKind::TooLong { from, to, delay };
            return Err(NetworkLoadError::new(file, location, problem));
        }
        self.finish().map_err(|cause| {
            let FieldSourceLocation { file, location } = self.origin(cause.aspect());
            let (from, to) = ends();
            NetworkLoadError::new(
                file,
                location,
                ImpairmentFileErrorKind::Nonsense { from, to, cause },
            )
        })
    }
}
