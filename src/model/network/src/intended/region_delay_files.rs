//! Impairment files that specify delays between regions. Their rules may name regions, or the
//! services and nodes in them.

use std::collections::BTreeMap;
use std::path::Path;

use super::error::LocatedFileError;
use super::file_loader::NetworkFileLoader;
use super::file_syntax::{ImpairmentDocument, RegionDelays};
use super::impairment_grids::ImportedQuantities;
use super::impairment_resolver::ExpandedRegionMatrix;
use super::lookup_table::{LookupNode, find_region};
use super::node_resolver::NodeResolver;
use super::{
    ImpairmentFileErrorKind, ImpairmentTableFiles, IntendedNetwork, NetworkLoadError, Regions,
    display_name,
};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_formats::{
    Problem, ReadError, ReadOptions, RegionTable, cloud_local_delays, parse_table,
};
use longhaul_matrix::DelayMatrix;

impl IntendedNetwork {
    /// Sets the delays within regions, if `source` selects cloud regions.
    pub(super) fn add_cloud_local_delays(&mut self, source: &Path) {
        self.within = cloud_local_delays(source, self.matrix.names());
        self.is_within_built_in = !self.within.is_empty();
    }

    /// Returns the delay within a region, or else `local_delay`. Unless that is zero, it also
    /// replaces the value of a built-in table.
    pub fn within_or(&self, region: NodeIndex, local_delay: Delay) -> Delay {
        if self.is_within_built_in && local_delay > Delay::ZERO {
            return local_delay;
        }
        self.within(region).unwrap_or(local_delay)
    }

    /// Reads an impairment file for nodes that are in regions.
    ///
    /// The matrix may have delays within regions, `delays` needs no list of regions, and rules may
    /// name the `nodes` and their services.
    pub fn load_for_members(
        path: &Path,
        beside: &ImpairmentTableFiles,
        options: ReadOptions,
        nodes: &[LookupNode],
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, NetworkLoadError> {
        let loader = NetworkFileLoader { options, read };
        let error = match loader.load(path, beside) {
            Ok(intended) => return Ok(intended),
            Err(error) => error,
        };
        let name = display_name(path);
        let Ok(mut document) = ImpairmentDocument::parse(&name, &(loader.read)(path)?) else {
            return Err(error);
        };
        let folder = path.parent().unwrap_or(Path::new(""));
        let Some((table, imported)) = loader.region_table(&name, &mut document, folder)? else {
            return Err(error);
        };
        let in_file = document.matrices.files(folder);
        let grids = loader.sides(beside, &in_file, imported, &table.matrix, None)?;
        let resolved = loader.resolved(&name, &document, folder, &table.matrix, &grids, None);
        // Otherwise the rules may name members.
        if let Ok(resolved) = resolved {
            return Ok(resolved.with_within(table.within));
        }
        let (entries, expanded_region_matrix) = expand(&table.matrix, nodes);
        let expanded = table
            .spread(&entries)
            .map_err(|error| NetworkLoadError::new(&name, YamlLocation::File, error.into()))?;
        let grids = loader.sides(
            beside,
            &in_file,
            grids.imported,
            &expanded.matrix,
            Some(&expanded_region_matrix),
        )?;
        let within = expanded_region_matrix
            .homes
            .iter()
            .map(|home| table.within(*home));
        Ok(Self {
            within: within.collect(),
            region_entries: table.matrix.len(),
            ..loader.resolved(
                &name,
                &document,
                folder,
                &expanded.matrix,
                &grids,
                Some(&expanded_region_matrix),
            )?
        })
    }
}

impl<R: Fn(&Path) -> Result<Vec<u8>, ReadError>> NetworkFileLoader<R> {
    /// Reads the delays between and within regions. Returns `None` if the file does not specify
    /// delays by region.
    fn region_table(
        &self,
        name: &str,
        document: &mut ImpairmentDocument,
        folder: &Path,
    ) -> Result<Option<(IntendedNetwork, ImportedQuantities)>, NetworkLoadError> {
        let file = match (&document.matrix, &document.matrices.delay) {
            (Some(_), Some(_)) => return Ok(None),
            (first, second) => first.as_ref().or(second.as_ref()),
        };
        let Some(file) = file else {
            let has_table_options = self.options.split_rtt.is_some() || self.options.rows.is_some();
            if has_table_options || !document.regions.0.is_empty() {
                return Ok(None);
            }
            return document
                .delays
                .take()
                .map(|delays| listed(&delays).map(|table| (table, ImportedQuantities::default())))
                .transpose()
                .map_err(|(location, problem)| NetworkLoadError::new(name, location, problem));
        };
        let path = folder.join(&file.value);
        let bytes = (self.read)(&path)?;
        Ok(Some(self.table(&display_name(&path), &bytes)?))
    }

    /// Parses a file of delays whose diagonal may hold the delays within regions.
    pub(super) fn table(
        &self,
        file: &str,
        bytes: &[u8],
    ) -> Result<(IntendedNetwork, ImportedQuantities), ReadError> {
        match self.import(file, bytes) {
            Err(error) if matches!(*error.problem, Problem::Diagonal { .. }) => {
                let table = RegionTable::parse(file, bytes, self.options)?;
                let within = (0..table.names.len()).map(|region| table.within(region));
                let matrix = parse_table(file, bytes, self.options)?;
                let table = IntendedNetwork::plain(matrix).with_within(within.collect());
                Ok((table, ImportedQuantities::default()))
            }
            other => other.map(|(matrix, imported)| {
                let mut table = IntendedNetwork::plain(matrix);
                table.add_cloud_local_delays(Path::new(file));
                (table, imported)
            }),
        }
    }
}

/// Returns the delays between the nodes under `regions`, if `table` has the delays between those
/// regions and not between nodes.
pub(super) fn between_members(
    table: &IntendedNetwork,
    document: &ImpairmentDocument,
) -> Result<Option<DelayMatrix>, LocatedFileError> {
    let entries = table.matrix.names();
    let mut nodes: BTreeMap<NodeName, NodeIndex> = BTreeMap::new();
    for (region, members) in &document.regions.0 {
        let Some(home) = entries
            .iter()
            .position(|entry| entry.as_str() == region.value)
        else {
            return Ok(None);
        };
        for member in &members.value {
            let name: NodeName = (member.value.parse())
                .map_err(|error| (member.spot, ImpairmentFileErrorKind::Name(error)))?;
            if entries.contains(&name) {
                return Ok(None);
            }
            if let Some(first) = nodes
                .insert(name.clone(), home)
                .filter(|first| *first != home)
            {
                let region = entries[first].to_string();
                return Err((
                    member.spot,
                    ImpairmentFileErrorKind::InTwoRegions(name, region),
                ));
            }
        }
    }
    let listed = NodeResolver::listed(document)?.into_iter();
    let listed: Vec<_> = listed
        .filter_map(|name| nodes.remove_entry(&name))
        .collect();
    let spread = table
        .spread(&listed)
        .map_err(|error| (YamlLocation::File, error.into()))?;
    Ok(Some(spread.into_matrix()))
}

/// Builds the delay table for the regions that `delays` mentions. A missing reverse delay defaults
/// to the forward one.
fn listed(
    delays: &Located<RegionDelays>,
) -> Result<IntendedNetwork, (YamlLocation, ImpairmentFileErrorKind)> {
    let mut regions: Vec<&Located<String>> = Vec::new();
    for (from, row) in &delays.value.0 {
        for region in [from].into_iter().chain(row.0.iter().map(|(to, _)| to)) {
            if regions.iter().all(|known| known.value != region.value) {
                regions.push(region);
            }
        }
    }
    let mut names = Vec::new();
    let mut cells = Vec::new();
    let mut within = Vec::new();
    for from in &regions {
        let name = from.value.parse::<NodeName>();
        names.push(name.map_err(|error| (from.spot, ImpairmentFileErrorKind::Name(error)))?);
        within.push(listed_delay(&delays.value, &from.value, &from.value));
        for to in &regions {
            let delay = if from.value == to.value {
                Some(Delay::ZERO)
            } else {
                listed_delay(&delays.value, &from.value, &to.value)
                    .or_else(|| listed_delay(&delays.value, &to.value, &from.value))
            };
            cells.push(delay.ok_or_else(|| {
                let problem =
                    ImpairmentFileErrorKind::NoRegionDelay(from.value.clone(), to.value.clone());
                (delays.spot, problem)
            })?);
        }
    }
    let matrix = DelayMatrix::new(names, cells).map_err(|error| (delays.spot, error.into()))?;
    Ok(IntendedNetwork::plain(matrix).with_within(within))
}

fn listed_delay(delays: &RegionDelays, from: &str, to: &str) -> Option<Delay> {
    let (_, row) = delays.0.iter().find(|(name, _)| name.value == from)?;
    let (_, delay) = row.0.iter().find(|(name, _)| name.value == to)?;
    Some(delay.value.0)
}

/// Lists every name that a rule may use, each with its region: first the regions, then the services
/// and nodes in them.
fn expand<'a>(
    regions: &'a DelayMatrix,
    nodes: &[LookupNode],
) -> (Vec<(NodeName, NodeIndex)>, ExpandedRegionMatrix<'a>) {
    let mut entries: Vec<(NodeName, NodeIndex)> =
        regions.names().iter().cloned().zip(0..).collect();
    let mut services = vec![None; entries.len()];
    for node in nodes {
        let region = node.region.as_ref();
        let Some(home) = region.and_then(|region| find_region(regions.names(), region)) else {
            continue;
        };
        let service = node.service.as_ref().and_then(|name| name.parse().ok());
        for name in service.into_iter().chain([node.name.clone()]) {
            if entries.iter().all(|(known, _)| *known != name) {
                entries.push((name, home));
                services.push(node.service.as_deref());
            }
        }
    }
    let homes: Vec<NodeIndex> = entries.iter().map(|(_, home)| *home).collect();
    let mut groups = Regions::new(regions.names(), &homes);
    for service in services.iter().flatten() {
        groups.add(
            service,
            services.iter().map(|own| *own == Some(*service)).collect(),
        );
    }
    let expanded = ExpandedRegionMatrix {
        regions,
        homes,
        groups,
    };
    (entries, expanded)
}
