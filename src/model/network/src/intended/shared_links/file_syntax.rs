//! Reads `links`, `routers` and `routing` of an impairment file.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use serde::Deserialize;

use super::link_changes::changed;
use super::{LinkProvenance, SharedLinkError};
use crate::intended::burst_length::BurstLength;
use crate::intended::error::LocatedFileError;
use crate::intended::file_syntax::ImpairmentDocument;
use crate::intended::node_resolver::{NodeResolver, REGION};
use crate::intended::rule_field_types::{
    DistributionSpec, EndpointPair, FourStateSpec, GilbertElliottSpec, NodeSelector, RateOrNone,
};
use crate::intended::rule_fields::Rule;
use crate::intended::{DelayChange, ImpairmentFileErrorKind};
use longhaul_core::routing::RoutingMetric;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Probability, Span};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_formats::MAX_DIRECTED_LINKS;
use longhaul_shaping::{Hop, Impairment, NodeAttachment, QueueDocument, Topology};

/// A link, or the settings of its reverse direction.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
#[cfg_attr(feature = "schema", schemars(extend("required" = ["between"])))]
pub(in crate::intended) struct LinkDocument {
    /// Two nodes, regions or routers that the link joins.
    between: Option<Located<EndpointPair>>,
    /// One-way delay, such as 10ms.
    delay: Option<Located<FromStrValue<Delay>>>,
    /// Variation of the delay, such as 2ms.
    jitter: Option<Located<FromStrValue<Span>>>,
    /// Distribution of the jitter: `uniform`, `normal`, `pareto` or `paretonormal`.
    distribution: Option<Located<DistributionSpec>>,
    /// Share of packets that are lost, such as 1%.
    loss: Option<Located<FromStrValue<Probability>>>,
    /// Mean number of packets that are lost in a row.
    burst_length: Option<Located<FromStrValue<BurstLength>>>,
    /// Bursty loss by the Gilbert-Elliott model.
    bursts: Option<Located<GilbertElliottSpec>>,
    /// Loss by netem's four-state Markov model.
    states: Option<Located<FourStateSpec>>,
    /// Share of packets with a flipped bit.
    corrupt: Option<Located<FromStrValue<Probability>>>,
    /// Bandwidth of each direction, such as 10mbit.
    rate: Option<Located<RateOrNone>>,
    /// Size or discipline of the queue for `rate`. Default: 100ms.
    queue: Option<Located<QueueDocument>>,
    /// Other values for the direction from the second end to the first.
    back: Option<Located<Box<LinkDocument>>>,
}

#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::intended) struct RoutingDocument {
    /// Quantity that routes minimise: `delay` or `hops`. Default: `delay`.
    pub(super) by: Option<RoutingMetric>,
    /// Time until routes follow a failure or repair. Default: 0s.
    convergence: Option<FromStrValue<Span>>,
}

impl RoutingDocument {
    pub(super) fn convergence(&self) -> Span {
        self.convergence.map_or(Span::ZERO, |time| time.0)
    }
}

impl LinkDocument {
    /// Returns the names of the two ends. `name` is that of the link.
    fn ends(&self, name: &Located<String>) -> Result<[Located<String>; 2], LocatedFileError> {
        let Some(Located {
            value: EndpointPair::Ends(first, second),
            spot,
        }) = &self.between
        else {
            let location = self
                .between
                .as_ref()
                .map_or(name.spot, |between| between.spot);
            return Err((location, SharedLinkError::Ends.into()));
        };
        let ends = [single(first)?, single(second)?];
        if ends[0].value == ends[1].value {
            return Err((*spot, SharedLinkError::Loop(ends[0].value.clone()).into()));
        }
        Ok(ends)
    }

    fn rule(&self) -> Rule {
        Rule {
            delay: self.delay.map(|delay| Located {
                value: FromStrValue(DelayChange::To(delay.value.0)),
                spot: delay.spot,
            }),
            jitter: self.jitter,
            distribution: self.distribution.clone(),
            loss: self.loss,
            burst_length: self.burst_length,
            bursts: self.bursts,
            states: self.states,
            corrupt: self.corrupt,
            rate: self.rate,
            queue: self.queue,
            ..Rule::default()
        }
    }

    /// Returns the two directions of the link `name`.
    fn hops(&self, name: &Located<String>) -> Result<[Arc<Hop>; 2], LocatedFileError> {
        let [first, second] = self.ends(name)?;
        let there = self.rule();
        let mut rules = vec![&there];
        let forward = changed(&name.value, Impairment::default(), &rules, name.spot)?;
        let back = self.back.as_ref().map(|back| back.value.rule());
        if let Some(Located { value, spot }) = &self.back
            && (value.between.is_some() || value.back.is_some())
        {
            let message = "`back` describes the reverse direction of its link, so it cannot contain \
                 `between` or another `back`; remove them";
            return Err((*spot, ImpairmentFileErrorKind::Form(message.to_owned())));
        }
        rules.extend(&back);
        let reverse = changed(&name.value, Impairment::default(), &rules, name.spot)?;
        let directions = [(&first, &second, forward), (&second, &first, reverse)];
        Ok(directions.map(|(from, to, impairment)| {
            Arc::new(Hop {
                link: name.value.clone(),
                from: from.value.clone(),
                to: to.value.clone(),
                impairment,
                is_failed: false,
                is_avoided: false,
            })
        }))
    }
}

fn single(selectors: &Located<NodeSelector>) -> Result<Located<String>, LocatedFileError> {
    match &selectors.value {
        NodeSelector::One(name) if !name.contains('*') => Ok(Located {
            value: name.strip_prefix(REGION).unwrap_or(name).to_owned(),
            spot: selectors.spot,
        }),
        _ => Err((selectors.spot, SharedLinkError::Ends.into())),
    }
}

impl ImpairmentDocument {
    pub(in crate::intended) fn link_provenance(&self) -> LinkProvenance {
        let mut provenance = LinkProvenance::default();
        for (name, link) in &self.links.0 {
            let back = link.back.as_ref().and_then(|back| back.value.burst_length);
            let lengths = [link.burst_length, back.or(link.burst_length)];
            for (end, length) in link.ends(name).into_iter().flatten().zip(lengths) {
                let bursts = length.and_then(|length| length.value.0.loss(0.5).ok());
                let key = (name.value.clone(), end.value);
                provenance.bursts.extend(bursts.map(|bursts| (key, bursts)));
            }
        }
        provenance
    }

    /// Returns the ends of links that are not routers, in the order of the file.
    pub(in crate::intended) fn link_ends(&self) -> Result<Vec<Located<String>>, LocatedFileError> {
        let mut known: HashSet<String> = self
            .routers
            .iter()
            .map(|router| router.value.clone())
            .collect();
        let mut ends = Vec::new();
        for (name, link) in &self.links.0 {
            ends.extend(
                link.ends(name)?
                    .into_iter()
                    .filter(|end| known.insert(end.value.clone())),
            );
        }
        Ok(ends)
    }
}

/// Returns the links of a file between `nodes`, if it has any.
pub(in crate::intended) fn topology_of(
    document: &ImpairmentDocument,
    nodes: &NodeResolver,
) -> Result<Option<Topology>, LocatedFileError> {
    let links = &document.links.0;
    if let Some((name, _)) = links.get(MAX_DIRECTED_LINKS / 2) {
        return Err((name.spot, SharedLinkError::TooMany(links.len()).into()));
    }
    let mut hops = Vec::new();
    for (name, link) in links {
        check_name(name)?;
        hops.extend(link.hops(name)?);
    }
    let mut routers = BTreeSet::new();
    for router in &document.routers {
        check_name(router)?;
        let name = &router.value;
        if nodes.members(name).is_some() || !routers.insert(name) {
            return Err((
                router.spot,
                SharedLinkError::RouterName(name.clone()).into(),
            ));
        }
        if hops.iter().all(|hop| hop.from != *name) {
            return Err((
                router.spot,
                SharedLinkError::UnusedRouter(name.clone()).into(),
            ));
        }
    }
    if links.is_empty() {
        return Ok(None);
    }
    let routing = document.routing.as_ref().map(|routing| &routing.value);
    let mut topology = Topology {
        hops,
        nodes: attachments(document, nodes)?.into(),
        metric: routing.and_then(|routing| routing.by).unwrap_or_default(),
        convergence: routing.map_or(Span::ZERO, RoutingDocument::convergence),
        is_imported: false,
        is_unshared: false,
    };
    topology.seed(document.seed.map(|seed| seed.0.0));
    Ok(Some(topology))
}

/// Holds the name of a link or router to the rules for those of nodes.
fn check_name(name: &Located<String>) -> Result<(), (YamlLocation, ImpairmentFileErrorKind)> {
    let parsed = name.value.parse::<NodeName>();
    parsed.map(drop).map_err(|error| (name.spot, error.into()))
}

fn attachments(
    document: &ImpairmentDocument,
    nodes: &NodeResolver,
) -> Result<Vec<NodeAttachment>, LocatedFileError> {
    let names = nodes.names().iter().cloned();
    let mut attachments: Vec<NodeAttachment> = names
        .map(|node| NodeAttachment { node, end: None })
        .collect();
    for Located { value: end, spot } in document.link_ends()? {
        let Some(members) = nodes.members(&end) else {
            return Err((spot, SharedLinkError::UnknownEnd(end).into()));
        };
        for member in members {
            let attachment = &mut attachments[member];
            if let Some(first) = attachment.end.replace(end.clone()) {
                let node = attachment.node.clone();
                return Err((
                    spot,
                    SharedLinkError::Overlap {
                        node,
                        first,
                        second: end,
                    }
                    .into(),
                ));
            }
        }
    }
    Ok(attachments)
}
