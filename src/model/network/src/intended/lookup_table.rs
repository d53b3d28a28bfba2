//! Uses an [`IntendedNetwork`] as an impairment lookup table for nodes that come and go. The table
//! is keyed by region, service or node name.

use std::collections::BTreeMap;
use std::sync::Arc;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{ImpairmentFileErrorKind, IntendedNetwork, Regions};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::{
    AccessLink, Impairment, NetworkImpairments, PathImpairments, ProtocolPorts, QuantileTables,
    Topology,
};

/// A node with the keys under which its impairments are looked up: name, service and region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupNode {
    pub name: NodeName,
    /// The service that the node is a replica of.
    pub service: Option<String>,
    pub region: Option<String>,
}

/// Finds the region that a label value refers to. Labels have no spaces, so `washington-dc` matches
/// `Washington DC`.
pub fn find_region<N: ToString>(regions: &[N], label: &str) -> Option<usize> {
    let names: Vec<String> = regions.iter().map(N::to_string).collect();
    names.iter().position(|name| name == label).or_else(|| {
        let label = fold(label);
        names.iter().position(|name| fold(name) == label)
    })
}

pub(super) fn fold(name: &str) -> String {
    name.to_lowercase()
        .replace(|c: char| !c.is_alphanumeric(), "-")
}

impl IntendedNetwork {
    /// Returns the matrix index of each member. Matches by node or service name, and also by region
    /// if that leaves any member unmatched.
    pub fn entries(&self, nodes: &[LookupNode]) -> Vec<Option<NodeIndex>> {
        let names = self.matrix.names();
        let by_name: Vec<Option<NodeIndex>> =
            nodes.iter().map(|node| self.entry_by_name(node)).collect();
        if !by_name.contains(&None) {
            return by_name;
        }
        nodes
            .iter()
            .zip(by_name)
            .map(|(node, by_name)| {
                let region = node
                    .region
                    .as_ref()
                    .and_then(|region| find_region(names, region));
                if self.region_entries > 0 {
                    by_name.or(region)
                } else {
                    region.or(by_name)
                }
            })
            .collect()
    }

    fn entry_by_name(&self, node: &LookupNode) -> Option<NodeIndex> {
        // A service that is scaled down to one replica loses the number in its name.
        let first_replica = format!("{}-1", node.name);
        [
            Some(node.name.as_str()),
            node.service.as_deref(),
            node.service.as_ref().map(|_| first_replica.as_str()),
        ]
        .into_iter()
        .flatten()
        .find_map(|wanted| {
            (self.region_entries..self.matrix.len())
                .find(|entry| self.matrix.names()[*entry].as_str() == wanted)
        })
    }

    /// Builds the network between `nodes`, each of which is given with the table entry whose
    /// impairments it gets.
    pub fn for_nodes(&self, nodes: &[(NodeName, NodeIndex)]) -> Result<Self, MatrixError> {
        let mut spread = self.spread(nodes)?;
        let mut networks = self.networks.clone();
        for (node, (_, entry)) in nodes.iter().enumerate() {
            // A network can be behind only one node, so the first node of an entry gets it.
            spread
                .networks
                .extend(networks.remove(entry).map(|networks| (node, networks)));
        }
        spread.has_programs = self.has_programs;
        Ok(spread)
    }

    /// Replaces the impairments of all paths, and the IP networks that are reached through each
    /// node.
    pub fn with_network(mut self, network: NetworkImpairments) -> Result<Self, MatrixError> {
        let n = self.matrix.len();
        let delays = network.paths.iter().map(|path| path.all.delay).collect();
        let mut matrix = DelayMatrix::new(self.matrix.names().to_vec(), delays)?;
        matrix.keep_origin_of(&self.matrix);
        self.matrix = matrix;
        self.paths = (0..)
            .zip(network.paths)
            .filter(|(_, path)| *path != PathImpairments::all(Impairment::delay(path.all.delay)))
            .map(|(index, path)| ((index / n, index % n), path))
            .collect();
        self.networks = network.networks;
        self.downlinks = network.downlinks;
        self.topology = network.topology;
        Ok(self)
    }

    /// Renames the entries. `names` must have one name per entry.
    pub fn renamed(mut self, names: Vec<NodeName>) -> Result<Self, MatrixError> {
        self.matrix = DelayMatrix::new(names, self.matrix.delays().to_vec())?;
        Ok(self)
    }
}

/// A serializable impairment table, for sending to another process of the same longhaul version.
#[derive(Debug, Serialize, Deserialize)]
pub struct EncodedTable {
    distributions: QuantileTables,
    names: Vec<NodeName>,
    delays: Vec<Delay>,
    within: Vec<Option<Delay>>,
    region_entries: usize,
    paths: Vec<EncodedPath>,
    networks: BTreeMap<NodeIndex, Vec<IpNet>>,
    downlinks: BTreeMap<NodeIndex, AccessLink>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topology: Option<Arc<Topology>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct EncodedPath {
    ends: (NodeIndex, NodeIndex),
    all: Impairment,
    services: Vec<(ProtocolPorts, Impairment)>,
    except: Vec<ProtocolPorts>,
}

impl From<&IntendedNetwork> for EncodedTable {
    fn from(table: &IntendedNetwork) -> Self {
        let impairments = table.paths.values().flat_map(|path| {
            path.ports
                .iter()
                .map(|(_, impairment)| impairment)
                .chain([&path.all])
        });
        Self {
            distributions: QuantileTables::new(impairments.filter_map(Impairment::own_table)),
            names: table.matrix.names().to_vec(),
            delays: table.matrix.delays().to_vec(),
            within: table.within.clone(),
            region_entries: table.region_entries,
            paths: table
                .paths
                .iter()
                .map(|(ends, path)| EncodedPath {
                    ends: *ends,
                    all: path.all.clone(),
                    services: path.ports.clone(),
                    except: path.except.clone(),
                })
                .collect(),
            networks: table.networks.clone(),
            downlinks: table.downlinks.clone(),
            topology: table.topology.clone(),
        }
    }
}

impl TryFrom<EncodedTable> for IntendedNetwork {
    type Error = ImpairmentFileErrorKind;

    fn try_from(mut table: EncodedTable) -> Result<Self, ImpairmentFileErrorKind> {
        for path in &mut table.paths {
            let services = path.services.iter_mut().map(|(_, impairment)| impairment);
            for impairment in services.chain([&mut path.all]) {
                table
                    .distributions
                    .resolve(&mut impairment.jitter.distribution)?;
            }
        }
        let paths = table.paths.into_iter().map(|path| {
            let intent = PathImpairments {
                all: path.all,
                ports: path.services,
                except: path.except,
            };
            (path.ends, intent)
        });
        Ok(Self {
            paths: paths.collect(),
            within: table.within,
            region_entries: table.region_entries,
            networks: table.networks,
            downlinks: table.downlinks,
            topology: table.topology,
            regions: Regions::default(),
            ..Self::plain(DelayMatrix::new(table.names, table.delays)?)
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use super::*;
    use crate::intended::ImpairmentTableFiles;
    use longhaul_formats::ReadOptions;

    const REGIONS: &str = "# kind: one-way\n,eu,us\neu,1,40\nus,40,2\n";

    fn member(name: &str, service: &str, region: &str) -> LookupNode {
        LookupNode {
            name: name.parse().unwrap(),
            service: Some(service.to_owned()),
            region: Some(region.to_owned()),
        }
    }

    fn shop() -> Vec<LookupNode> {
        vec![
            member("api-1", "api", "eu"),
            member("api-2", "api", "eu"),
            member("cache", "cache", "eu"),
            member("db", "db", "us"),
        ]
    }

    fn load(body: &str) -> Result<IntendedNetwork, String> {
        let file = format!("apiVersion: longhaul/v1\n{body}");
        IntendedNetwork::load_for_members(
            Path::new("net.yaml"),
            &ImpairmentTableFiles::default(),
            ReadOptions::default(),
            &shop(),
            |path| {
                let is_table = path == Path::new("regions.csv");
                Ok(if is_table { REGIONS } else { &file }.into())
            },
        )
        .map_err(|error| error.to_string())
    }

    /// Describes the paths from the first member to the others.
    fn paths_from_first(table: &IntendedNetwork, lookup_nodes: &[LookupNode]) -> Vec<String> {
        let nodes: Vec<_> = lookup_nodes
            .iter()
            .zip(table.entries(lookup_nodes))
            .map(|(node, entry)| (node.name.clone(), entry.unwrap()))
            .collect();
        let intended = table.for_nodes(&nodes).unwrap();
        (1..nodes.len())
            .map(|to| intended.impairment(0, to).to_string())
            .collect()
    }

    #[test]
    fn members_of_one_cloud_region_get_its_local_delay() {
        for (path, body, region, nanos) in [
            ("aws:all", "", "us-east-1", 2_674_500),
            ("azure:all", "", "eastus", 500_000),
            ("net.yaml", "", "us-east-1", 2_674_500),
            (
                "net.yaml",
                "paths: [{from: a, to: b, loss: 1%}]",
                "us-east-1",
                2_674_500,
            ),
            (
                "net.yaml",
                "regions: {us-east-1: [a, b]}",
                "us-east-1",
                2_674_500,
            ),
        ] {
            let members = [member("a", "a", region), member("b", "b", region)];
            let read = |file: &Path| {
                if file == Path::new("net.yaml") {
                    return Ok(
                        format!("apiVersion: longhaul/v1\nmatrix: aws:all\n{body}").into_bytes()
                    );
                }
                longhaul_formats::read_bytes(file)
            };
            let table = IntendedNetwork::load_for_members(
                Path::new(path),
                &ImpairmentTableFiles::default(),
                ReadOptions::default(),
                &members,
                read,
            )
            .unwrap();
            let nodes: Vec<_> = members
                .iter()
                .zip(table.entries(&members))
                .map(|(node, entry)| (node.name.clone(), entry.unwrap()))
                .collect();
            let delay = table.for_nodes(&nodes).unwrap().matrix().delay(0, 1);
            assert_eq!(delay, Delay::from_nanos(nanos), "{path} {body}");
            if body.is_empty() {
                let own = Delay::from_millis(9);
                assert_eq!(table.within_or(0, own), own);
            }
        }
    }

    #[test]
    fn accepts_region_tables() {
        for (body, expected) in [
            (
                "matrix: regions.csv\ndefaults: {loss: 1%}",
                ["1ms", "1ms", "40ms loss 1%"],
            ),
            ("delays: {eu: {eu: 3ms, us: 30ms}}", ["3ms", "3ms", "30ms"]),
            (
                "matrix: regions.csv\ndefaults: {loss: 1%}\npaths: [{from: api, to: cache, delay: 9ms}]",
                ["1ms", "9ms", "40ms loss 1%"],
            ),
            (
                "matrix: regions.csv\npaths: [{from: eu, to: db, loss: 2%}, {from: api-1, delay: +1ms}]",
                ["1ms", "1ms", "41ms loss 2%"],
            ),
        ] {
            let table = load(body).unwrap();
            assert_eq!(paths_from_first(&table, &shop()), expected, "{body}");
            let json = serde_json::to_string(&EncodedTable::from(&table)).unwrap();
            let decoded: EncodedTable = longhaul_core::json::from_str(&json).unwrap();
            let decoded = IntendedNetwork::try_from(decoded).unwrap();
            assert_eq!(paths_from_first(&decoded, &shop()), expected, "{body}");
        }
    }

    #[test]
    fn new_members_inherit_rules() {
        let table = load("matrix: regions.csv\npaths: [{from: api, to: us, loss: 2%}]").unwrap();
        let members = [
            member("api-3", "api", "eu"),
            member("tests", "tests", "us"),
            member("cache", "cache", "eu"),
        ];
        assert_eq!(paths_from_first(&table, &members), ["40ms loss 2%", "1ms"]);
        assert_eq!(table.entries(&[member("x", "x", "mars")]), [None]);
    }

    #[test]
    fn rejects_unknown_names() {
        let error = load("matrix: regions.csv\npaths: [{from: apo, loss: 2%}]").unwrap_err();
        assert!(
            error.contains("no node and no region called `apo`"),
            "{error}"
        );
    }
}
