//! The JSON form of a [`Row`], which lists each custom distribution and each link once.

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{AgentLocalSettings, Row, RowPath};
use crate::{
    Downlink, Hop, IncomingPath, PacketSelector, QuantileTableError, QuantileTables, Route,
    Topology,
};

#[derive(Serialize, Deserialize)]
pub(super) struct SerializedRow {
    #[serde(default, skip_serializing_if = "QuantileTables::is_empty")]
    tables: QuantileTables,
    paths: Vec<RowPath>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    exclusions: Vec<PacketSelector>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    incoming: Option<Box<IncomingPath>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    downlink: Option<Downlink>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topology: Option<Arc<Topology>>,
    /// The links of the routes that are not among those of `topology`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hops: Vec<Arc<Hop>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    routes: Vec<SerializedRoute>,
}

/// The route of a path, with its links as indices into those of the topology and then the others.
#[derive(Serialize, Deserialize)]
struct SerializedRoute {
    path: usize,
    hops: Vec<usize>,
    shared: bool,
    imported: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RowError {
    #[error(transparent)]
    Table(#[from] QuantileTableError),
    #[error("a route refers to a missing path or link")]
    Route,
}

impl TryFrom<SerializedRow> for Row {
    type Error = RowError;

    fn try_from(mut row: SerializedRow) -> Result<Self, RowError> {
        for path in &mut row.paths {
            row.tables
                .resolve(&mut path.impairment.jitter.distribution)?;
        }
        let hops: Vec<&Arc<Hop>> = listed_hops(row.topology.as_deref())
            .chain(&row.hops)
            .collect();
        for route in row.routes {
            let hops = route
                .hops
                .iter()
                .map(|index| hops.get(*index).copied().cloned());
            let path = row.paths.get_mut(route.path).ok_or(RowError::Route)?;
            path.impairment.route = Some(Route {
                hops: hops.collect::<Option<_>>().ok_or(RowError::Route)?,
                is_shared: route.shared,
                is_imported: route.imported,
            });
        }
        Ok(Self {
            topology: row.topology,
            local: AgentLocalSettings::default(),
            paths: row.paths,
            exclusions: row.exclusions,
            incoming: row.incoming,
            downlink: row.downlink,
            seed: row.seed,
        })
    }
}

impl From<Row> for SerializedRow {
    fn from(mut row: Row) -> Self {
        let listed = listed_hops(row.topology.as_deref()).count();
        let mut indices: HashMap<Arc<Hop>, usize> = listed_hops(row.topology.as_deref())
            .cloned()
            .zip(0..)
            .collect();
        let mut hops = Vec::new();
        let mut routes = Vec::new();
        for (index, path) in row.paths.iter_mut().enumerate() {
            let Some(route) = path.impairment.route.take() else {
                continue;
            };
            let numbers = route.hops.iter().map(|hop| {
                *indices.entry(Arc::clone(hop)).or_insert_with(|| {
                    hops.push(Arc::clone(hop));
                    listed + hops.len() - 1
                })
            });
            routes.push(SerializedRoute {
                path: index,
                hops: numbers.collect(),
                shared: route.is_shared,
                imported: route.is_imported,
            });
        }
        Self {
            topology: row.topology,
            hops,
            routes,
            tables: QuantileTables::new(
                row.paths
                    .iter()
                    .filter_map(|path| path.impairment.own_table()),
            ),
            paths: row.paths,
            exclusions: row.exclusions,
            incoming: row.incoming,
            downlink: row.downlink,
            seed: row.seed,
        }
    }
}

fn listed_hops(topology: Option<&Topology>) -> impl Iterator<Item = &Arc<Hop>> {
    topology.into_iter().flat_map(|topology| &topology.hops)
}
