//! Combines delays, tables and rules into the impairment of each path.

use std::collections::{BTreeMap, BTreeSet};

use super::AccessProfile;
use super::distribution_files::DistributionFiles;
use super::error::{ImpairmentFileErrorKind, LocatedFileError, NetworkLoadError};
use super::file_syntax::{ImpairmentDocument, NodeSettings};
use super::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use super::impairment_grids::ImpairmentGrids;
use super::node_resolver::{NodeResolver, RegionalDelays, Regions};
use super::provenance::{ImpairmentProvenance, ProvenanceTable};
use super::resolved_rule::ResolvedRule;
use super::rule_field_types::NodeSelector;
use super::rule_fields::Rule;
use super::shared_links::{SharedLinkError, topology_of};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_matrix::DelayMatrix;
use longhaul_shaping::{
    AccessLink, Impairment, PathImpairments, ProtocolPorts, QueueConfig, Route, Topology,
};

/// A region-to-region delay matrix, expanded with extra entries for services and nodes.
pub(super) struct ExpandedRegionMatrix<'a> {
    /// The original delay matrix. Its regions are the first entries of the expanded one.
    pub(super) regions: &'a DelayMatrix,
    /// The region index of each entry in the expanded matrix.
    pub(super) homes: Vec<NodeIndex>,
    /// Each region and service, with the matrix entries that belong to it.
    pub(super) groups: Regions,
}

impl Rule {
    fn names_both_ends(&self) -> bool {
        self.between.is_some() || (self.from.is_some() && self.to.is_some())
    }
}

/// Returns the settings of each node. Its own override those of its regions and patterns.
fn node_settings(
    document: &ImpairmentDocument,
    nodes: &NodeResolver,
) -> Result<Vec<NodeSettings>, LocatedFileError> {
    let mut settings = vec![NodeSettings::default(); nodes.names().len()];
    let entries = &document.nodes.0;
    for (name, shared) in entries
        .iter()
        .filter(|(name, _)| nodes.index(&name.value).is_none())
    {
        let selector = Located {
            value: NodeSelector::One(name.value.clone()),
            spot: name.spot,
        };
        let selected = nodes.select(Some(&selector))?;
        if !shared.networks.is_empty() {
            let message = "a network is reached through a single node; move `networks` to one";
            return Err((name.spot, ImpairmentFileErrorKind::Form(message.to_owned())));
        }
        for (own, _) in settings
            .iter_mut()
            .zip(selected)
            .filter(|(_, is_in)| *is_in)
        {
            own.overlay(shared);
        }
    }
    for (name, own) in entries {
        if let Some(node) = nodes.index(&name.value) {
            settings[node].overlay(own);
        }
    }
    Ok(settings)
}

/// The paths that have impairments other than delay.
pub(super) type ImpairedPaths = BTreeMap<(NodeIndex, NodeIndex), PathImpairments>;

/// Resolves each path's impairment from the matrix, tables and rules.
pub(super) struct ImpairmentResolver<'a> {
    file: &'a str,
    document: &'a ImpairmentDocument,
    nodes: NodeResolver,
    matrix: &'a DelayMatrix,
    grids: &'a ImpairmentGrids,
    defaults: ResolvedRule<'a>,
    rules: Vec<ResolvedRule<'a>>,
    /// Delays between regions, with their source location.
    regional: Option<(RegionalDelays, YamlLocation)>,
    /// The region of each node, if the matrix was expanded from a table of regions.
    homes: Option<&'a [NodeIndex]>,
    settings: Vec<NodeSettings>,
    /// Each node's uplink, which all of its outgoing paths share.
    uplinks: BTreeMap<NodeIndex, AccessLink>,
    /// Each node's downlink, which all of its incoming paths share.
    pub(super) downlinks: BTreeMap<NodeIndex, AccessLink>,
    pub(super) topology: Option<Topology>,
}

impl<'a> ImpairmentResolver<'a> {
    /// Resolves the names in all rules. `file` is the name used in error messages.
    pub(super) fn new(
        file: &'a str,
        document: &'a ImpairmentDocument,
        matrix: &'a DelayMatrix,
        grids: &'a ImpairmentGrids,
        distributions: &DistributionFiles,
        expanded: Option<&'a ExpandedRegionMatrix<'_>>,
    ) -> Result<Self, NetworkLoadError> {
        let groups = expanded.map(|expanded| expanded.groups.clone());
        let nodes = NodeResolver::in_groups(matrix.names(), groups, document)
            .map_err(NetworkLoadError::in_file(file))?;
        let rules = document
            .paths
            .iter()
            .map(|rule| ResolvedRule::new(file, rule, &nodes, distributions))
            .collect::<Result<_, _>>()?;
        let defaults = ResolvedRule::new(file, &document.defaults, &nodes, distributions)?;
        let regional = match &document.delays {
            Some(delays) => Some((
                nodes
                    .delays(delays)
                    .map_err(NetworkLoadError::in_file(file))?,
                delays.spot,
            )),
            None => None,
        };
        let mut uplinks = BTreeMap::new();
        let mut downlinks = BTreeMap::new();
        let settings = node_settings(document, &nodes).map_err(NetworkLoadError::in_file(file))?;
        let imported = &grids.imported.impairments;
        for (node, mut extras) in settings.iter().cloned().enumerate() {
            let home = expanded.map_or(node, |expanded| expanded.homes[node]);
            let [up, down] =
                (extras.profile).map_or([None; 2], |profile| profile.0.rates().map(Some));
            for (setting, typical, rates) in [
                (&mut extras.up, up, &imported.uplinks),
                (&mut extras.down, down, &imported.downlinks),
            ] {
                let default = typical.or(rates.get(&home).copied());
                *setting = setting.or(default.map(|rate| Located {
                    value: FromStrValue(rate),
                    spot: YamlLocation::File,
                }));
            }
            let [up, down] = extras.links().map_err(NetworkLoadError::in_file(file))?;
            uplinks.extend(up.map(|link| (node, link)));
            downlinks.extend(down.map(|link| (node, link)));
        }
        Ok(Self {
            topology: topology_of(document, &nodes).map_err(NetworkLoadError::in_file(file))?,
            file,
            document,
            nodes,
            matrix,
            grids,
            defaults,
            rules,
            regional,
            homes: expanded.map(|expanded| expanded.homes.as_slice()),
            settings,
            uplinks,
            downlinks,
        })
    }

    /// Returns the row-major delays of all paths, and the impairments of those paths that have more
    /// than a delay.
    pub(super) fn paths(
        &self,
    ) -> Result<(Vec<Delay>, ImpairedPaths, ProvenanceTable), NetworkLoadError> {
        let n = self.matrix.len();
        let mut delays = vec![Delay::ZERO; n * n];
        let mut intents = ImpairedPaths::new();
        let mut provenances = ProvenanceTable::new();
        let routing = self.topology.as_ref().map(Topology::router);
        for from in 0..n {
            let routes = routing
                .as_ref()
                .map_or_else(Vec::new, |router| router.routes(from));
            let rules: Vec<&ResolvedRule<'_>> = self
                .rules
                .iter()
                .filter(|step| step.matches_from(from))
                .collect();
            for to in (0..n).filter(|to| *to != from) {
                let base = self.base((from, to), routes.get(to).cloned().flatten())?;
                let intent = self.path((from, to), &base, &rules, &mut provenances)?;
                delays[from * n + to] = intent.all.delay;
                if intent != PathImpairments::all(Impairment::delay(intent.all.delay)) {
                    intents.insert((from, to), intent);
                }
            }
        }
        Ok((delays, intents, provenances))
    }

    /// Returns the IP networks that are reached through each node, in addition to its own
    /// addresses.
    pub(super) fn networks(&self) -> BTreeMap<NodeIndex, Vec<ipnet::IpNet>> {
        let nodes = (0..).zip(&self.settings);
        nodes
            .filter(|(_, own)| !own.networks.is_empty())
            .map(|(node, own)| {
                (
                    node,
                    own.networks.iter().map(|network| network.0.0).collect(),
                )
            })
            .collect()
    }

    pub(super) fn profiles(&self) -> BTreeMap<NodeName, AccessProfile> {
        let nodes = self.matrix.names().iter().zip(&self.settings);
        nodes
            .filter_map(|(name, own)| Some((name.clone(), own.profile?.0)))
            .collect()
    }

    pub(super) fn node_queues(&self) -> BTreeMap<NodeIndex, QueueConfig> {
        let nodes = (0..).zip(&self.settings);
        nodes
            .filter(|(_, own)| own.has_separate_queues())
            .map(|(node, own)| {
                (
                    node,
                    own.queue
                        .map_or(QueueConfig::DEFAULT, |queue| queue.value.0),
                )
            })
            .collect()
    }

    pub(super) fn default_queue(&self) -> Option<QueueConfig> {
        self.defaults
            .rule
            .queue
            .map(|queue| queue.value.0)
            .filter(|_| self.defaults.is_for(ProtocolPorts::All))
    }

    pub(super) fn regions(&self) -> Regions {
        self.nodes.regions.clone()
    }

    fn error(&self, (location, problem): LocatedFileError) -> NetworkLoadError {
        NetworkLoadError::new(self.file, location, problem)
    }

    /// Returns `true` if only rules that name both ends apply to a path: it lies within one region
    /// of an expanded matrix, or between separate parts of a topology.
    fn is_exempt(&self, path: (NodeIndex, NodeIndex)) -> bool {
        let (from, to) = self.in_file(path);
        from == to || self.is_unreachable(path)
    }

    fn is_unreachable(&self, path: (NodeIndex, NodeIndex)) -> bool {
        let unreachable = &self.grids.imported.impairments.unreachable;
        unreachable.contains(&self.in_file(path))
    }

    /// Resolves one path. `rules` are the rules that match any path of its sender.
    fn path(
        &self,
        (from, to): (NodeIndex, NodeIndex),
        base: &ImpairmentBuilder<'a>,
        rules: &[&ResolvedRule<'_>],
        provenances: &mut ProvenanceTable,
    ) -> Result<PathImpairments, NetworkLoadError> {
        let is_exempt = self.is_exempt((from, to));
        let rules: Vec<&ResolvedRule<'_>> = rules
            .iter()
            .filter(|step| step.matches((from, to)) && (!is_exempt || step.rule.names_both_ends()))
            .copied()
            .collect();
        let mut services = BTreeSet::new();
        let mut except = BTreeSet::new();
        for step in rules
            .iter()
            .copied()
            .chain((!is_exempt).then_some(&self.defaults))
        {
            services.extend(step.rule.service.map(|service| service.value));
            except.extend(step.rule.except.iter().map(|service| service.value));
        }
        let mut intent = PathImpairments::all(self.impairment(
            (from, to),
            base,
            &rules,
            ProtocolPorts::All,
            provenances,
        )?);
        for ports in services {
            let impairment = self.impairment((from, to), base, &rules, ports, provenances)?;
            intent.ports.push((ports, impairment));
        }
        intent.except.extend(except);
        Ok(intent)
    }

    /// Resolves the impairment of a service by applying, in file order, the general rules and those
    /// that cover the service.
    fn impairment(
        &self,
        path: (NodeIndex, NodeIndex),
        base: &ImpairmentBuilder<'a>,
        rules: &[&ResolvedRule<'_>],
        ports: ProtocolPorts,
        provenances: &mut ProvenanceTable,
    ) -> Result<Impairment, NetworkLoadError> {
        let names = self.matrix.names();
        let mut builder = base.clone();
        let mut provenance = ImpairmentProvenance::default();
        if !self.is_exempt(path) {
            if self.defaults.is_for(ports) {
                self.defaults.apply(names, path, &mut builder)?;
                provenance.record(self.defaults.rule);
            }
            self.grids
                .apply(path, self.in_file(path), self.defaults.rule, &mut builder);
        } else if self.is_unreachable(path) {
            builder.impairment.loss = Probability::ONE.into();
        }
        for step in rules.iter().filter(|step| step.is_for(ports)) {
            step.apply(names, path, &mut builder)?;
            provenance.record(step.rule);
        }
        if provenance != ImpairmentProvenance::default() {
            provenances
                .entry(path)
                .or_default()
                .push((ports, provenance));
        }
        for profile in [path.0, path.1]
            .into_iter()
            .filter_map(|end| self.settings[end].profile)
        {
            let delay = &mut builder.impairment.delay;
            *delay = Delay::from_nanos(
                delay
                    .as_nanos()
                    .saturating_add(profile.0.one_way().as_nanos()),
            );
            profile.0.disturb(&mut builder.impairment);
        }
        // A default queue only applies to paths that have a rate.
        let names_queue = rules.iter().any(|step| step.rule.queue.is_some());
        if builder.impairment.rate.is_none() && !names_queue {
            builder.impairment.queue = None;
        }
        builder.impairment.uplink = self.uplinks.get(&path.0).copied();
        builder.checked(names, path)
    }

    /// Returns a path as it is before any rule.
    fn base(
        &self,
        (from, to): (NodeIndex, NodeIndex),
        route: Option<Route>,
    ) -> Result<ImpairmentBuilder<'a>, NetworkLoadError> {
        let mut delay = self.matrix.delay(from, to);
        let mut location = YamlLocation::File;
        if let Some((delays, at)) = &self.regional
            && let Some(regional) = delays.delay(from, to)
        {
            delay = regional;
            location = *at;
        }
        let base = Impairment::delay(delay).with_seed(self.document.seed.map(|seed| seed.0.0));
        if let Some(route) = &route {
            let [from, to] = [from, to].map(|node| self.matrix.names()[node].clone());
            let first_link = self
                .document
                .links
                .0
                .first()
                .map_or(location, |(link, _)| link.spot);
            let links = route.delay();
            if route.hops.is_empty() {
                return Err(self.error((first_link, SharedLinkError::NoRoute(from, to).into())));
            }
            if delay != Delay::ZERO && links != Delay::ZERO {
                let problem = SharedLinkError::TwoDelays {
                    from,
                    to,
                    own: delay,
                    links,
                };
                return Err(self.error((first_link, problem.into())));
            }
        }
        let file = self.file;
        Ok(ImpairmentBuilder::new(
            base.rerouted(route),
            FieldSourceLocation { file, location },
        ))
    }

    /// Returns the path in the file of delays that a path has its values from.
    fn in_file(&self, (from, to): (NodeIndex, NodeIndex)) -> (NodeIndex, NodeIndex) {
        self.homes
            .map_or((from, to), |homes| (homes[from], homes[to]))
    }
}
