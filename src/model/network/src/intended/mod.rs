//! [`IntendedNetwork`]: the desired network of a testbed, parsed from a matrix or impairment file.
//!
//! Parsing is pure: the caller supplies the function that reads files.
//!
//! ```text
//! file ──document──► located fields ──resolve──► impairment per path, or a located error
//!         matrices, tables, samples ──load──┘
//! ```

mod access_links;
mod access_profile;
mod burst_length;
mod changes;
mod delay_change;
mod distribution_files;
mod error;
mod file_loader;
mod file_syntax;
mod from_topology;
mod impairment_builder;
mod impairment_grids;
mod impairment_resolver;
mod lookup_table;
mod mtu;
mod node_profiles;
mod node_resolver;
mod path_rule;
mod provenance;
mod region_delay_files;
mod region_expansion;
mod resolved_rule;
mod rule_field_types;
mod rule_fields;
mod rules;
mod setting_warnings;
mod shared_links;
mod summary;
mod tcp_settings;
mod traffic_selector;
pub(crate) mod unused_burst_length;
mod whole_segments;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ipnet::IpNet;

pub use access_links::LinkChange;
pub use access_profile::{AccessProfile, ProfileFigures, UnknownProfile};
pub use changes::{ChangedSetting, NetworkChanges, NetworkState};
pub use error::{ImpairmentFileErrorKind, NetworkLoadError};
pub use file_loader::is_impairment_file;
pub use longhaul_shaping::PathOverride;
pub use lookup_table::{EncodedTable, LookupNode, find_region};
pub use mtu::{InvalidMtu, Mtu};
pub use node_resolver::Regions;
pub use path_rule::{DelayChange, PathChanges, PathRule, RateOrNone};
pub(crate) use provenance::{ImpairmentProvenance, ProvenanceTable};
pub use rule_fields::{RULE_FIELDS, RuleField};
pub use rules::{
    ActiveFault, ActiveRejection, AffectedServices, Expiry, FaultCommand, NameScope, NodeRejection,
    NodeRules, PacketClass, Partition, PortFilter, RefreshStamp, Rejection, RejectionSettings,
    RuleChange, RuleError, Rules, ServerFilter,
};
pub(crate) use shared_links::{LinkProvenance, LinkSet, SharedLinkError, converge};
pub use shared_links::{LinkState, link_notes};
pub use tcp_settings::{BufferSize, CongestionControl, InvalidTcpSetting, TcpSettings};
pub use traffic_selector::{TrafficSelector, TrafficSelectorError};

use file_loader::{NetworkFileLoader, display_name};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability};
use longhaul_formats::{ReadError, ReadOptions};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::{
    AccessLink, CorrelatedProbability, Impairment, LossModel, NetworkImpairments, PacketSelector,
    PathImpairments, QueueConfig, Row, Topology,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntendedNetwork {
    matrix: DelayMatrix,
    /// Impairments other than delay, by path. Paths that are not listed only have a delay.
    paths: BTreeMap<(NodeIndex, NodeIndex), PathImpairments>,
    provenances: ProvenanceTable,
    /// Networks that are reached through each node, in addition to its addresses.
    networks: BTreeMap<NodeIndex, Vec<IpNet>>,
    /// Downlink of each node that has one.
    downlinks: BTreeMap<NodeIndex, AccessLink>,
    /// The `queue` setting in the file's `defaults` section. It also applies to paths that get
    /// their rate from a trace.
    default_queue: Option<QueueConfig>,
    /// The queue of an access link that a trace adds, for each node with `upQueue` or `downQueue`.
    pub(crate) node_queues: BTreeMap<NodeIndex, QueueConfig>,
    /// For each node, the incoming traffic that is excluded from impairment on every path.
    protected: Vec<Vec<PacketSelector>>,
    regions: Regions,
    profiles: BTreeMap<NodeName, AccessProfile>,
    /// Delay within each region, if the matrix entries are regions.
    within: Vec<Option<Delay>>,
    /// True if `within` comes from a built-in table, and not from the user's file.
    is_within_built_in: bool,
    /// Number of leading matrix entries that are regions, if the matrix also has entries for the
    /// services in those regions.
    region_entries: usize,
    /// True if the file lists programs for a lab to start.
    has_programs: bool,
    mtu: Option<Mtu>,
    tcp: TcpSettings,
    /// The links that the routes of the paths cross.
    topology: Option<Arc<Topology>>,
    /// The links of another tool's topology, until a lab routes the paths over them.
    imported: Option<shared_links::ImportedLinks>,
    pub(crate) link_provenance: LinkProvenance,
    /// The links and ends that [`apply_rule`](Self::apply_rule) has failed.
    failures: LinkSet,
}

/// File paths of the jitter, loss and rate tables that accompany the delay matrix.
///
/// A value in place of a path, such as `1%`, applies to all paths between the nodes of the matrix.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ImpairmentTableFiles {
    pub jitter: Option<PathBuf>,
    pub loss: Option<PathBuf>,
    pub rate: Option<PathBuf>,
}

impl IntendedNetwork {
    /// Creates a network with delays only.
    pub fn plain(matrix: DelayMatrix) -> Self {
        Self {
            matrix,
            paths: BTreeMap::new(),
            provenances: ProvenanceTable::new(),
            networks: BTreeMap::new(),
            downlinks: BTreeMap::new(),
            default_queue: None,
            node_queues: BTreeMap::new(),
            protected: Vec::new(),
            regions: Regions::default(),
            profiles: BTreeMap::new(),
            within: Vec::new(),
            is_within_built_in: false,
            region_entries: 0,
            has_programs: false,
            mtu: None,
            tcp: TcpSettings::default(),
            topology: None,
            imported: None,
            link_provenance: LinkProvenance::default(),
            failures: LinkSet::default(),
        }
    }

    /// Returns `true` if the file lists programs for a lab to start.
    pub const fn has_programs(&self) -> bool {
        self.has_programs
    }

    /// Returns the MTU of a lab that is started for this file.
    pub const fn mtu(&self) -> Option<Mtu> {
        self.mtu
    }

    /// Returns the TCP settings of a lab that is started for this file.
    pub const fn tcp(&self) -> &TcpSettings {
        &self.tcp
    }

    /// Overrides the file's TCP settings with the fields that `tcp` sets.
    #[must_use]
    pub fn with_tcp(mut self, tcp: TcpSettings) -> Self {
        self.tcp = tcp.or(&self.tcp);
        self
    }

    /// Creates a network with the delays of `matrix` and the other impairments of `beyond` on every
    /// path.
    pub fn uniform(
        matrix: DelayMatrix,
        beyond: &Impairment,
    ) -> Result<Self, ImpairmentFileErrorKind> {
        let mut paths = BTreeMap::new();
        for path in matrix.paths() {
            paths.insert(
                path,
                PathImpairments::all(with_delay(beyond.clone(), &matrix, path)?),
            );
        }
        Ok(Self {
            paths,
            ..Self::plain(matrix)
        })
    }

    /// Replaces the delays with those of a matrix for the same nodes. Fails if an impairment
    /// becomes invalid.
    pub fn with_delays(mut self, delays: &DelayMatrix) -> Result<Self, ImpairmentFileErrorKind> {
        for (path, intent) in &mut self.paths {
            intent.all = with_delay(intent.all.clone(), delays, *path)?;
        }
        self.matrix = delays.clone();
        Ok(self)
    }

    /// Replaces the delays, paths and downlinks with others for the same nodes. The caller ensures
    /// that they are valid and agree.
    #[must_use]
    pub fn with_paths(
        mut self,
        matrix: DelayMatrix,
        path: impl Fn(NodeIndex, NodeIndex) -> PathImpairments,
        downlink: impl Fn(AccessLink) -> AccessLink,
    ) -> Self {
        self.paths = matrix
            .paths()
            .map(|(from, to)| ((from, to), path(from, to)))
            .collect();
        for link in self.downlinks.values_mut() {
            *link = downlink(*link);
        }
        Self { matrix, ..self }
    }

    /// Reads a matrix, a topology, or an impairment file when the name ends in .yaml or .yml.
    ///
    /// `read` returns the bytes of a file; `-` is standard input. Paths in an impairment file are
    /// relative to it.
    pub fn load(
        path: &Path,
        options: ReadOptions,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, NetworkLoadError> {
        Self::load_beside(path, &ImpairmentTableFiles::default(), options, read)
    }

    /// Like [`load`](Self::load), with jitter, loss and rate tables that override those named in
    /// the file.
    pub fn load_beside(
        path: &Path,
        beside: &ImpairmentTableFiles,
        options: ReadOptions,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, NetworkLoadError> {
        NetworkFileLoader { options, read }.load(path, beside)
    }

    /// Excludes each node's `protected` traffic from impairment, unless a path has an explicit rule
    /// for that traffic.
    #[must_use]
    pub fn protecting(self, protected: Vec<Vec<PacketSelector>>) -> Self {
        Self { protected, ..self }
    }

    /// Adapts the delays for nodes that cannot delay what they send: packets to them get the whole
    /// round-trip delay.
    pub fn with_far_ends(mut self, ends: &[NodeIndex]) -> Result<Self, ImpairmentFileErrorKind> {
        let n = self.matrix.len();
        let mut delays = self.matrix.delays().to_vec();
        for end in ends {
            if self.downlinks.contains_key(end) {
                return Err(ImpairmentFileErrorKind::FarDownlink(
                    self.matrix.names()[*end].clone(),
                ));
            }
            for other in (0..n).filter(|other| other != end) {
                let back = std::mem::take(&mut delays[end * n + other]);
                let is_plain = self
                    .paths
                    .remove(&(*end, other))
                    .is_none_or(|intent| intent == PathImpairments::all(Impairment::delay(back)));
                if !is_plain {
                    let [end, other] = [*end, other].map(|node| self.matrix.names()[node].clone());
                    return Err(ImpairmentFileErrorKind::FarEnd(end, other));
                }
                if !ends.contains(&other) {
                    let there = &mut delays[other * n + end];
                    *there = Delay::from_nanos(there.as_nanos() + back.as_nanos());
                }
            }
        }
        let mut matrix = DelayMatrix::new(self.matrix.names().to_vec(), delays)?;
        matrix.metadata = self.matrix.metadata.clone();
        self.with_delays(&matrix)
    }

    /// Makes these paths lose every packet, including those of services and exceptions.
    #[must_use]
    pub fn cutting(mut self, paths: impl IntoIterator<Item = (NodeIndex, NodeIndex)>) -> Self {
        for (from, to) in paths {
            let cut = Impairment::delay(self.matrix.delay(from, to))
                .with_loss(LossModel::Random(CorrelatedProbability {
                    probability: Probability::ONE,
                    ..CorrelatedProbability::default()
                }))
                // All paths of a node must name the same uplink.
                .with_uplink(self.impairment(from, to).uplink);
            self.paths.insert((from, to), PathImpairments::all(cut));
        }
        self
    }

    pub fn matrix(&self) -> &DelayMatrix {
        &self.matrix
    }

    pub fn into_matrix(self) -> DelayMatrix {
        self.matrix
    }

    /// Returns the groups of nodes that rules may refer to.
    pub fn regions(&self) -> &Regions {
        &self.regions
    }

    /// Replaces the regions.
    #[must_use]
    pub fn with_regions(self, regions: Regions) -> Self {
        Self { regions, ..self }
    }

    /// Reorders the nodes: new node `i` is old node `order[i]`.
    pub fn in_order(&self, order: &[NodeIndex]) -> Result<Self, MatrixError> {
        let names = order.iter().map(|old| self.matrix.names()[*old].clone());
        let mut delays = Vec::new();
        for from in order {
            delays.extend(order.iter().map(|to| self.matrix.delay(*from, *to)));
        }
        let mut new = Self::plain(DelayMatrix::new(names.collect(), delays)?);
        let mut new_index = vec![None; self.matrix.len()];
        for (index, old) in order.iter().enumerate().rev() {
            new_index[*old] = Some(index);
        }
        for ((from, to), intent) in &self.paths {
            if let (Some(from), Some(to)) = (new_index[*from], new_index[*to]) {
                new.paths.insert((from, to), intent.clone());
            }
        }
        new.provenances = self
            .provenances
            .iter()
            .filter_map(|((from, to), services)| {
                Some(((new_index[*from]?, new_index[*to]?), services.clone()))
            })
            .collect();
        for (node, networks) in &self.networks {
            if let Some(node) = new_index[*node] {
                new.networks.insert(node, networks.clone());
            }
        }
        new.downlinks = self
            .downlinks
            .iter()
            .filter_map(|(node, link)| Some((new_index[*node]?, *link)))
            .collect();
        new.protected = order
            .iter()
            .filter_map(|old| self.protected.get(*old))
            .cloned()
            .collect();
        new.node_queues = self
            .node_queues
            .iter()
            .filter_map(|(node, queue)| Some((new_index[*node]?, *queue)))
            .collect();
        new.default_queue = self.default_queue;
        new.mtu = self.mtu;
        new.tcp = self.tcp.clone();
        new.regions = self.regions.in_order(order);
        new.inherit_links(self, order);
        Ok(new)
    }

    /// Returns the impairment of a path for packets without a service rule.
    pub fn impairment(&self, from: NodeIndex, to: NodeIndex) -> Impairment {
        self.path_intent(from, to).all
    }

    pub(crate) fn provenances(&self) -> &ProvenanceTable {
        &self.provenances
    }

    /// Returns the node's downlink, if it has one.
    pub fn node_downlink(&self, node: NodeIndex) -> Option<AccessLink> {
        self.downlinks.get(&node).copied()
    }

    /// Returns the queue for paths that have a rate limit but no queue setting of their own.
    pub const fn fallback_queue(&self) -> Option<QueueConfig> {
        self.default_queue
    }

    /// Returns the impairments of a path, including services and exceptions.
    pub fn path_intent(&self, from: NodeIndex, to: NodeIndex) -> PathImpairments {
        self.paths
            .get(&(from, to))
            .cloned()
            .unwrap_or_else(|| PathImpairments::all(Impairment::delay(self.matrix.delay(from, to))))
    }

    /// Returns the impairments of all paths, with the nodes' networks and downlinks.
    pub fn to_network(&self) -> NetworkImpairments {
        let n = self.matrix.len();
        let paths = (0..n * n)
            .map(|index| match (index / n, index % n) {
                (from, to) if from == to => PathImpairments::default(),
                (from, to) => self.path_intent(from, to),
            })
            .collect();
        NetworkImpairments {
            paths,
            networks: self.networks.clone(),
            downlinks: self.downlinks.clone(),
            topology: self.topology.clone(),
        }
    }

    /// Returns the outgoing impairments and the downlink of each of `nodes`, which must be in the
    /// matrix's order.
    pub fn to_rows(&self, nodes: &[Node]) -> Vec<Row> {
        let network = self.to_network();
        (0..nodes.len())
            .map(|from| network.row(nodes, from).protecting(&self.protected, from))
            .collect()
    }
}

/// Sets the impairment's delay to that of a path in `matrix`, and validates the result.
fn with_delay(
    impairment: Impairment,
    matrix: &DelayMatrix,
    (from, to): (NodeIndex, NodeIndex),
) -> Result<Impairment, ImpairmentFileErrorKind> {
    let delay = matrix.delay(from, to);
    impairment
        .with_delay(delay)
        .checked()
        .map_err(|cause| ImpairmentFileErrorKind::Nonsense {
            from: matrix.names()[from].clone(),
            to: matrix.names()[to].clone(),
            cause,
        })
}

#[cfg(test)]
mod import_tests;
#[cfg(test)]
mod tests;
