//! Resolves node names, patterns and regions to sets of nodes.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde::{Deserialize, Serialize};

use super::error::{ImpairmentFileErrorKind, LocatedFileError};
use super::file_syntax::{ImpairmentDocument, RegionDelays};
use super::rule_field_types::NodeSelector;
use super::shared_links::SharedLinkError;
use longhaul_core::topology::{NodeIndex, NodeName, lookup};
use longhaul_core::units::Delay;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_formats::{cloud_region, cloud_selection};
use longhaul_matrix::DelayMatrix;
use longhaul_shaping::Topology;

/// Prefix that marks a name as a region where a node name is also allowed.
pub(super) const REGION: &str = "region:";

/// Groups of nodes that rules may name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Regions {
    /// Name of each region, with a membership flag per node.
    all: Vec<(String, Vec<bool>)>,
}

impl Regions {
    /// Creates regions with the given `names`; `homes` has the region index of each node.
    pub fn new<N: ToString>(names: &[N], homes: &[NodeIndex]) -> Self {
        let all = names
            .iter()
            .enumerate()
            .map(|(region, name)| {
                let inside = homes.iter().map(|home| *home == region).collect();
                (name.to_string(), inside)
            })
            .collect();
        Self { all }
    }

    /// Returns the name of each region, with a membership flag per node.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[bool])> {
        self.all.iter().map(|(name, inside)| (&**name, &**inside))
    }

    /// Adds a group, unless one of this name exists.
    pub fn add(&mut self, name: &str, inside: Vec<bool>) {
        if self.all.iter().all(|(known, _)| known != name) {
            self.all.push((name.to_owned(), inside));
        }
    }

    /// Adds the region of each node with a generated name such as `us-east-1-n2`.
    pub fn add_cloud_regions(&mut self, names: &[NodeName]) {
        let regions: BTreeSet<&str> = names.iter().filter_map(cloud_region).collect();
        for region in regions {
            let inside = names.iter().map(|name| cloud_region(name) == Some(region));
            self.add(region, inside.collect());
        }
    }

    /// Reorders the nodes: new node `i` is old node `order[i]`.
    pub(super) fn in_order(&self, order: &[NodeIndex]) -> Self {
        let reordered = self.all.iter().map(|(name, inside)| {
            let inside = order.iter().map(|old| inside[*old]);
            (name.clone(), inside.collect())
        });
        Self {
            all: reordered.collect(),
        }
    }
}

#[derive(Debug)]
pub(super) struct NodeResolver {
    names: Vec<NodeName>,
    /// Node index by name, for fast lookups in files with thousands of rules.
    indices: HashMap<String, NodeIndex>,
    pub(super) regions: Regions,
}

/// Delays between nodes, derived from their regions.
#[derive(Debug)]
pub(super) struct RegionalDelays {
    /// Region of each node; `None` for nodes without one.
    homes: Vec<Option<usize>>,
    /// Row-major delays between regions, as listed in the file.
    between: Vec<Option<Delay>>,
    regions: usize,
}

impl RegionalDelays {
    /// Returns the delay between two nodes' regions, falling back to the reverse direction.
    pub(super) fn delay(&self, from: NodeIndex, to: NodeIndex) -> Option<Delay> {
        let from = self.homes[from]?;
        let to = self.homes[to]?;
        let there = self.between[from * self.regions + to];
        there.or(self.between[to * self.regions + from])
    }
}

impl NodeResolver {
    /// Returns the nodes listed in the region definitions, for a file that has no delay matrix.
    pub(super) fn listed(document: &ImpairmentDocument) -> Result<Vec<NodeName>, LocatedFileError> {
        let mut names: Vec<NodeName> = Vec::new();
        let mut known: HashSet<NodeName> = HashSet::new();
        let members = document
            .regions
            .0
            .iter()
            .flat_map(|(_, members)| &members.value);
        // Without regions, only the links name the nodes.
        let ends = if document.regions.0.is_empty() {
            document.link_ends()?
        } else {
            Vec::new()
        };
        for end in members.chain(&ends) {
            if end.value.contains('*') {
                let problem = ImpairmentFileErrorKind::PatternWithoutMatrix(end.value.clone());
                return Err((end.spot, problem));
            }
            let name = end
                .value
                .parse::<NodeName>()
                .map_err(|error| (end.spot, ImpairmentFileErrorKind::Name(error)))?;
            if known.insert(name.clone()) {
                names.push(name);
            }
        }
        Ok(names)
    }

    pub(super) fn in_regions(names: &[NodeName], regions: Regions) -> Self {
        let indices = names.iter().map(ToString::to_string).zip(0..);
        Self {
            names: names.to_vec(),
            indices: indices.collect(),
            regions,
        }
    }

    /// Resolves the regions of `document` against the nodes in `names`.
    pub(super) fn new(
        names: &[NodeName],
        document: &ImpairmentDocument,
    ) -> Result<Self, LocatedFileError> {
        Self::in_groups(names, None, document)
    }

    /// Like [`Self::new`], but with predefined `groups`, which the file's regions may list as
    /// members.
    pub(super) fn in_groups(
        names: &[NodeName],
        groups: Option<Regions>,
        document: &ImpairmentDocument,
    ) -> Result<Self, LocatedFileError> {
        let has_groups = groups.is_some();
        let mut nodes = Self::in_regions(names, groups.unwrap_or_default());
        for (region, members) in &document.regions.0 {
            if nodes.indices.contains_key(&region.value) {
                return Err((
                    region.spot,
                    ImpairmentFileErrorKind::RegionIsNode(region.value.clone()),
                ));
            }
            let mut inside = vec![false; names.len()];
            for member in &members.value {
                if has_groups {
                    nodes.add(&mut inside, &member.value, member.spot)?;
                } else {
                    nodes.add_named(&mut inside, &member.value, member.spot)?;
                }
            }
            nodes.regions.all.push((region.value.clone(), inside));
        }
        let matrix = document
            .matrix
            .as_ref()
            .filter(|_| document.delays.is_none());
        if matrix.is_some_and(|file| cloud_selection(&file.value).is_some()) {
            nodes.regions.add_cloud_regions(names);
        }
        Ok(nodes)
    }

    /// Returns for each node whether `selectors` selects it. `None` selects all nodes.
    pub(super) fn select(
        &self,
        selector: Option<&Located<NodeSelector>>,
    ) -> Result<Vec<bool>, LocatedFileError> {
        let Some(ends) = selector else {
            return Ok(vec![true; self.names.len()]);
        };
        let mut selected = vec![false; self.names.len()];
        match &ends.value {
            NodeSelector::One(text) => self.add(&mut selected, text, ends.spot)?,
            NodeSelector::Several(texts) => {
                for text in texts {
                    self.add(&mut selected, &text.value, text.spot)?;
                }
            }
        }
        Ok(selected)
    }

    pub(super) fn names(&self) -> &[NodeName] {
        &self.names
    }

    /// Returns the nodes of the region `name`, or the node of that name.
    pub(super) fn members(&self, name: &str) -> Option<Vec<NodeIndex>> {
        match self.regions.all.iter().find(|(known, _)| known == name) {
            Some((_, inside)) => Some((0..inside.len()).filter(|node| inside[*node]).collect()),
            None => Some(vec![*self.indices.get(name)?]),
        }
    }

    pub(super) fn index(&self, name: &str) -> Option<NodeIndex> {
        self.indices.get(name).copied()
    }

    /// Adds the most similar names of nodes and regions to an error about the name `wanted`.
    fn with_suggestion(
        &self,
        wanted: &str,
        error: ImpairmentFileErrorKind,
    ) -> ImpairmentFileErrorKind {
        let regions = self.regions.iter().map(|(name, _)| name);
        match lookup::suggest(
            wanted,
            self.names.iter().map(NodeName::as_str).chain(regions),
        ) {
            Some(hint) => ImpairmentFileErrorKind::Form(format!("{error}; {hint}")),
            None => error,
        }
    }

    fn add(
        &self,
        selected: &mut [bool],
        text: &str,
        location: YamlLocation,
    ) -> Result<(), LocatedFileError> {
        let region = text.strip_prefix(REGION);
        let name = region.unwrap_or(text);
        if let Some((_, inside)) = self.regions.all.iter().find(|(known, _)| known == name) {
            for (selected, inside) in selected.iter_mut().zip(inside) {
                *selected |= inside;
            }
            Ok(())
        } else if region.is_some() {
            Err((
                location,
                ImpairmentFileErrorKind::UnknownRegion(name.to_owned()),
            ))
        } else {
            self.add_named(selected, name, location)
        }
    }

    fn add_named(
        &self,
        selected: &mut [bool],
        pattern: &str,
        location: YamlLocation,
    ) -> Result<(), LocatedFileError> {
        if let Some(index) = self.indices.get(pattern) {
            selected[*index] = true;
            if !pattern.contains('*') {
                return Ok(());
            }
        }
        let mut found = false;
        for (selected, name) in selected.iter_mut().zip(&self.names) {
            let is_match = matches_pattern(pattern, name.as_str());
            found |= is_match;
            *selected |= is_match;
        }
        if found {
            Ok(())
        } else {
            let unknown = ImpairmentFileErrorKind::UnknownNode(pattern.to_owned());
            Err((location, self.with_suggestion(pattern, unknown)))
        }
    }

    fn region_index(&self, name: &Located<String>) -> Result<usize, LocatedFileError> {
        self.regions
            .all
            .iter()
            .position(|(known, _)| *known == name.value)
            .ok_or_else(|| {
                (
                    name.spot,
                    ImpairmentFileErrorKind::UnknownRegion(name.value.clone()),
                )
            })
    }

    /// Returns the name of the first region that contains `node`, or an empty string.
    fn region_name(&self, node: NodeIndex) -> String {
        self.regions
            .all
            .iter()
            .find(|(_, inside)| inside[node])
            .map_or_else(String::new, |(name, _)| name.clone())
    }

    /// Resolves the delays between regions.
    pub(super) fn delays(
        &self,
        delays: &Located<RegionDelays>,
    ) -> Result<RegionalDelays, LocatedFileError> {
        let count = self.regions.all.len();
        let mut between: Vec<Option<Delay>> = vec![None; count * count];
        for (from, row) in &delays.value.0 {
            let from = self.region_index(from)?;
            for (to, delay) in &row.0 {
                between[from * count + self.region_index(to)?] = Some(delay.value.0);
            }
        }
        Ok(RegionalDelays {
            homes: self.homes(delays.spot)?,
            between,
            regions: count,
        })
    }

    fn homes(&self, location: YamlLocation) -> Result<Vec<Option<usize>>, LocatedFileError> {
        let mut homes = vec![None; self.names.len()];
        for (region, (_, inside)) in self.regions.all.iter().enumerate() {
            for (node, _) in inside.iter().enumerate().filter(|(_, inside)| **inside) {
                if let Some(first) = homes[node].replace(region) {
                    let region = self.regions.all[first].0.clone();
                    let problem =
                        ImpairmentFileErrorKind::InTwoRegions(self.names[node].clone(), region);
                    return Err((location, problem));
                }
            }
        }
        Ok(homes)
    }

    /// Builds a delay matrix from the delays between regions. A path between nodes at ends of
    /// `links` needs none.
    pub(super) fn matrix(
        &self,
        delays: Option<&Located<RegionDelays>>,
        links: Option<&Topology>,
    ) -> Result<DelayMatrix, LocatedFileError> {
        let n = self.names.len();
        let known = delays.map(|delays| self.delays(delays)).transpose()?;
        let location = delays.map_or(YamlLocation::File, |delays| delays.spot);
        let mut all = vec![Delay::ZERO; n * n];
        for (index, delay) in all.iter_mut().enumerate() {
            let from = index / n;
            let to = index % n;
            if from == to {
                continue;
            }
            let problem = match (
                known.as_ref().and_then(|known| known.delay(from, to)),
                links,
            ) {
                (Some(given), _) => {
                    *delay = given;
                    continue;
                }
                (None, Some(links))
                    if [from, to]
                        .iter()
                        .all(|node| links.nodes[*node].end.is_some()) =>
                {
                    continue;
                }
                (None, Some(_)) => {
                    SharedLinkError::NoRoute(self.names[from].clone(), self.names[to].clone())
                        .into()
                }
                (None, None) => ImpairmentFileErrorKind::NoRegionDelay(
                    self.region_name(from),
                    self.region_name(to),
                ),
            };
            return Err((location, problem));
        }
        DelayMatrix::new(self.names.clone(), all).map_err(|error| (location, error.into()))
    }
}

/// Matches a name against a pattern with at most one `*`.
pub(super) fn matches_pattern(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        None => name == pattern,
        Some((head, tail)) => {
            name.len() >= head.len() + tail.len() && name.starts_with(head) && name.ends_with(tail)
        }
    }
}
