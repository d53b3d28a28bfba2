//! Loads an [`IntendedNetwork`] from a matrix, topology or impairment file and the files it refers
//! to.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::distribution_files::DistributionFiles;
use super::error::{ImpairmentFileErrorKind, NetworkLoadError};
use super::file_syntax::{ImpairmentDocument, MatrixFiles};
use super::impairment_grids::{ImpairmentGrid, ImpairmentGrids, ImportedQuantities};
use super::impairment_resolver::{ExpandedRegionMatrix, ImpairmentResolver};
use super::node_resolver::NodeResolver;
use super::region_delay_files::between_members;
use super::rule_fields::Rule;
use super::shared_links::topology_of;
use super::{ImpairmentTableFiles, IntendedNetwork};
use crate::timeline::{TraceInput, TraceOptions};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_formats::topology::parse_topology;
use longhaul_formats::{
    Grid, NonDelayImpairments, Quantity, ReadError, ReadOptions, cloud_selection, import,
};
use longhaul_matrix::DelayMatrix;

/// Loader of a file and of all files that it refers to.
pub(super) struct NetworkFileLoader<R> {
    pub(super) options: ReadOptions,
    pub(super) read: R,
}

impl<R: Fn(&Path) -> Result<Vec<u8>, ReadError>> NetworkFileLoader<R> {
    pub(super) fn load(
        &self,
        path: &Path,
        files: &ImpairmentTableFiles,
    ) -> Result<IntendedNetwork, NetworkLoadError> {
        let mut network = self.load_file(path, files)?;
        if cloud_selection(path).is_some() {
            network.regions.add_cloud_regions(network.matrix.names());
            network.add_cloud_local_delays(path);
        }
        Ok(network)
    }

    fn load_file(
        &self,
        path: &Path,
        files: &ImpairmentTableFiles,
    ) -> Result<IntendedNetwork, NetworkLoadError> {
        let name = display_name(path);
        let bytes = (self.read)(path)?;
        if let Some((paths, links)) = parse_topology(&name, &bytes, self.options)? {
            if *files != ImpairmentTableFiles::default() {
                return Err(NetworkLoadError::new(
                    &name,
                    YamlLocation::File,
                    ImpairmentFileErrorKind::TopologyHasAll,
                ));
            }
            return IntendedNetwork::from_topology(paths)
                .map(|intended| intended.with_imported_links(links.as_ref()))
                .map_err(|problem| NetworkLoadError::new(&name, YamlLocation::File, problem));
        }
        if is_impairment_file(path) {
            let document = ImpairmentDocument::parse(&name, &bytes)?;
            let folder = path.parent().unwrap_or(Path::new(""));
            let in_file = document.matrices.files(folder);
            let (matrix, imported) = self.matrix(&name, &document, folder)?;
            let grids = self.sides(files, &in_file, imported, &matrix, None)?;
            let mut network = self.resolved(&name, &document, folder, &matrix, &grids, None)?;
            if let Some(file) = document
                .matrix
                .as_ref()
                .or(document.matrices.delay.as_ref())
            {
                network.add_cloud_local_delays(&folder.join(&file.value));
            }
            return Ok(network);
        }
        let (matrix, imported) = self.import(&name, &bytes)?;
        let mut only_links = NonDelayImpairments::default();
        only_links.links.clone_from(&imported.impairments.links);
        if *files == ImpairmentTableFiles::default() && imported.impairments == only_links {
            return Ok(
                IntendedNetwork::plain(matrix).with_imported_links(only_links.links.as_ref())
            );
        }
        let grids = self.sides(
            files,
            &ImpairmentTableFiles::default(),
            imported,
            &matrix,
            None,
        )?;
        self.resolved(
            &name,
            &ImpairmentDocument::empty(),
            Path::new(""),
            &matrix,
            &grids,
            None,
        )
    }

    /// Parses a file of delays, together with its other quantities.
    pub(super) fn import(
        &self,
        file: &str,
        bytes: &[u8],
    ) -> Result<(DelayMatrix, ImportedQuantities), ReadError> {
        let options = TraceOptions {
            file,
            split: self.options.split_rtt,
            ..TraceOptions::default()
        };
        let medians = TraceInput::from_text(&String::from_utf8_lossy(bytes)).medians(&options)?;
        let table = medians
            .as_ref()
            .map_or(bytes, |medians| medians.list.as_bytes());
        let mut import = import(file, table, self.options)?;
        for note in medians.into_iter().flat_map(|medians| medians.notes) {
            import.matrix.remark(note);
        }
        let imported = ImportedQuantities {
            file: file.to_owned(),
            impairments: import.impairments,
        };
        Ok((import.matrix, imported))
    }

    fn matrix(
        &self,
        name: &str,
        document: &ImpairmentDocument,
        folder: &Path,
    ) -> Result<(DelayMatrix, ImportedQuantities), NetworkLoadError> {
        let file = match (&document.matrix, &document.matrices.delay) {
            (Some(_), Some(second)) => {
                return Err(NetworkLoadError::new(
                    name,
                    second.spot,
                    ImpairmentFileErrorKind::TwoMatrices,
                ));
            }
            (first, second) => first.as_ref().or(second.as_ref()),
        };
        if let Some(file) = file {
            let path = folder.join(&file.value);
            let bytes = (self.read)(&path)?;
            let file = display_name(&path);
            let imported = self.import(&file, &bytes);
            let first_region = document.regions.0.first().map(|(region, _)| &region.value);
            let may_have_regions = first_region.is_some_and(|region| match &imported {
                Ok((matrix, _)) => matrix.names().iter().any(|name| name.as_str() == region),
                Err(_) => true,
            });
            if may_have_regions
                && let Ok((table, others)) = self.table(&file, &bytes)
                && others.impairments == NonDelayImpairments::default()
                && let Some(matrix) =
                    between_members(&table, document).map_err(NetworkLoadError::in_file(name))?
            {
                return Ok((matrix, others));
            }
            return Ok(imported?);
        }
        let delays = document.delays.as_ref();
        let first_link = document.links.0.first().map(|(link, _)| link.spot);
        let Some(location) = delays.map(|delays| delays.spot).or(first_link) else {
            return Err(NetworkLoadError::new(
                name,
                YamlLocation::File,
                ImpairmentFileErrorKind::NoDelays,
            ));
        };
        if self.options.split_rtt.is_some() {
            return Err(NetworkLoadError::new(
                name,
                location,
                ImpairmentFileErrorKind::NothingToSplit,
            ));
        }
        if self.options.rows.is_some() {
            return Err(NetworkLoadError::new(
                name,
                location,
                ImpairmentFileErrorKind::NoRows,
            ));
        }
        let names = NodeResolver::listed(document).map_err(NetworkLoadError::in_file(name))?;
        let nodes = NodeResolver::new(&names, document).map_err(NetworkLoadError::in_file(name))?;
        let links = topology_of(document, &nodes).map_err(NetworkLoadError::in_file(name))?;
        Ok((
            nodes
                .matrix(delays, links.as_ref())
                .map_err(NetworkLoadError::in_file(name))?,
            ImportedQuantities::default(),
        ))
    }

    /// Reads the jitter, loss and rate tables. Those that are `given` override those `in_file`.
    pub(super) fn sides(
        &self,
        given: &ImpairmentTableFiles,
        in_file: &ImpairmentTableFiles,
        imported: ImportedQuantities,
        matrix: &DelayMatrix,
        expanded: Option<&ExpandedRegionMatrix<'_>>,
    ) -> Result<ImpairmentGrids, NetworkLoadError> {
        Ok(ImpairmentGrids {
            jitter: self.side(
                "jitter",
                given.jitter.as_deref(),
                in_file.jitter.as_deref(),
                matrix,
                expanded,
            )?,
            imported,
            loss: self.side(
                "loss",
                given.loss.as_deref(),
                in_file.loss.as_deref(),
                matrix,
                expanded,
            )?,
            rate: self.side(
                "rate",
                given.rate.as_deref(),
                in_file.rate.as_deref(),
                matrix,
                expanded,
            )?,
        })
    }

    pub(super) fn resolved(
        &self,
        name: &str,
        document: &ImpairmentDocument,
        folder: &Path,
        matrix: &DelayMatrix,
        grids: &ImpairmentGrids,
        expanded: Option<&ExpandedRegionMatrix<'_>>,
    ) -> Result<IntendedNetwork, NetworkLoadError> {
        let rules = std::iter::once(&document.defaults).chain(&document.paths);
        let distributions = DistributionFiles::load(rules, folder, &self.read)?;
        let resolver =
            ImpairmentResolver::new(name, document, matrix, grids, &distributions, expanded)?;
        let (delays, paths, provenances) = resolver.paths()?;
        if let Some(location) = document.paths.iter().find_map(Rule::location_if_empty)
            && !self.options.ignore_unsupported
        {
            let problem = ImpairmentFileErrorKind::EmptyRule;
            return Err(NetworkLoadError::new(name, location, problem));
        }
        let networks = resolver.networks();
        let mut effective = DelayMatrix::new(matrix.names().to_vec(), delays)
            .map_err(|error| NetworkLoadError::new(name, YamlLocation::File, error.into()))?;
        effective.keep_origin_of(matrix);
        let notes = [
            side_notes(grids.jitter.as_ref()),
            side_notes(grids.loss.as_ref()),
            side_notes(grids.rate.as_ref()),
            grids.imported.overridden(&document.defaults),
            grids.overridden(&document.paths),
        ];
        for note in notes.concat() {
            effective.remark(note);
        }
        // Links of its own take the place of those that the file of delays has.
        let imported = grids.imported.impairments.links.as_ref();
        let imported = imported.filter(|_| resolver.topology.is_none() && expanded.is_none());
        let intended = IntendedNetwork {
            paths,
            provenances,
            networks,
            regions: resolver.regions(),
            profiles: resolver.profiles(),
            node_queues: resolver.node_queues(),
            default_queue: resolver.default_queue(),
            downlinks: resolver.downlinks,
            has_programs: document.programs.is_some(),
            mtu: document.mtu.map(|mtu| mtu.0),
            tcp: document.tcp.clone(),
            topology: resolver.topology.map(Arc::new),
            link_provenance: document.link_provenance(),
            ..IntendedNetwork::plain(effective)
        };
        let mut intended = intended.with_imported_links(imported);
        let has_rate_rules =
            grids.rate.is_some() || document.paths.iter().any(|rule| rule.rate.is_some());
        intended
            .configure_imported_links(document.routing.as_ref(), has_rate_rules)
            .map_err(NetworkLoadError::in_file(name))?;
        Ok(intended)
    }

    fn side<T: Quantity>(
        &self,
        field: &str,
        given: Option<&Path>,
        in_file: Option<&Path>,
        matrix: &DelayMatrix,
        expanded: Option<&ExpandedRegionMatrix<'_>>,
    ) -> Result<Option<ImpairmentGrid<T>>, NetworkLoadError> {
        let Some(path) = given.or(in_file) else {
            return Ok(None);
        };
        let mut file = display_name(path);
        // A value in place of the name of a table applies to every path, unless such a file exists.
        let value = given.and_then(|path| path.to_str()?.parse().ok());
        let grid = match ((self.read)(path), value) {
            (Ok(bytes), _) => Grid::parse(&file, &bytes, self.options.rows)?,
            (Err(_), Some(value)) => {
                file = format!("--{field} {file}");
                let nodes = expanded.map_or(matrix, |expanded| expanded.regions);
                Grid::uniform(nodes.len(), value)
            }
            (Err(error), None) => return Err(error.into()),
        };
        let order = match expanded {
            Some(expanded) => order(&grid, expanded.regions.names())
                .map(|order| expanded.homes.iter().map(|home| order[*home]).collect()),
            None => order(&grid, matrix.names()),
        };
        match order {
            Ok(order) => Ok(Some(ImpairmentGrid { file, order, grid })),
            Err(why) => {
                let problem = ImpairmentFileErrorKind::OtherNodes(why.to_string());
                Err(NetworkLoadError::new(&file, YamlLocation::File, problem))
            }
        }
    }
}

fn side_notes<T: Quantity>(impairment_grid: Option<&ImpairmentGrid<T>>) -> Vec<String> {
    let Some(ImpairmentGrid { file, grid, .. }) = impairment_grid else {
        return Vec::new();
    };
    grid.notes()
        .iter()
        .map(|note| format!("{file}: {note}"))
        .collect()
}

/// A mismatch between the nodes of a jitter, loss or rate table and those of the delay matrix.
#[derive(Debug, thiserror::Error)]
enum NodeMismatch {
    #[error("it has {found} nodes, but the matrix has {expected}")]
    Count { found: usize, expected: usize },
    #[error("it has no node `{0}`")]
    Missing(NodeName),
}

/// Returns the index in `grid` of each matrix node. Fails if the table has different nodes.
fn order<T: Quantity>(grid: &Grid<T>, names: &[NodeName]) -> Result<Vec<NodeIndex>, NodeMismatch> {
    let found = grid.len();
    let expected = names.len();
    if found != expected {
        return Err(NodeMismatch::Count { found, expected });
    }
    let Some(grid_names) = &grid.names else {
        return Ok((0..expected).collect());
    };
    names
        .iter()
        .map(|name| {
            grid_names
                .iter()
                .position(|other| other == name)
                .ok_or_else(|| NodeMismatch::Missing(name.clone()))
        })
        .collect()
}

fn path_in(folder: &Path, at: Option<&Located<PathBuf>>) -> Option<PathBuf> {
    at.map(|at| folder.join(&at.value))
}

impl MatrixFiles {
    pub(super) fn files(&self, folder: &Path) -> ImpairmentTableFiles {
        ImpairmentTableFiles {
            jitter: path_in(folder, self.jitter.as_ref()),
            loss: path_in(folder, self.loss.as_ref()),
            rate: path_in(folder, self.rate.as_ref()),
        }
    }
}

/// Returns `true` if a file name is that of an impairment file; other files are matrices.
pub fn is_impairment_file(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    extension.eq_ignore_ascii_case("yaml") || extension.eq_ignore_ascii_case("yml")
}

pub(super) fn display_name(path: &Path) -> String {
    if path == Path::new("-") {
        "<stdin>".to_owned()
    } else {
        path.display().to_string()
    }
}
