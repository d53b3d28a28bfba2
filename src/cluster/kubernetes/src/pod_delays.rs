//! The `PodDelays` custom resource: delays between pods, by region. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::SystemTime;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::delay_lifetime::end;
use super::node_delays::{is_default, path_impairment};
use super::region_pod::{RegionPod, region_of};
use super::serde_units;
use super::spec_parsing::SpecError;
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::{Delay, Probability, Rate, Span};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{BackendChoice, Impairment, NetworkImpairments, PathImpairments, Row};

/// Kind of the objects that declare delays between pods.
pub const POD_DELAYS_KIND: &str = "PodDelays";
/// Plural resource name of the kind, as used in API paths.
pub const POD_DELAYS_PLURAL: &str = "poddelays";
/// Default name of a `PodDelays` object.
pub const POD_DELAYS_NAME: &str = "longhaul";

/// The spec of a `PodDelays` object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PodDelaysSpec {
    /// Label selector for the pods, in kubectl's syntax.
    pub pods: String,
    /// Expiry time of the delays, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// True if the delays never expire.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub permanent: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub backend: BackendChoice,
    pub paths: Vec<RegionPath>,
}

/// Impairment of packets from the pods of one region to those of another, or of the same region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RegionPath {
    pub from: String,
    pub to: String,
    #[serde(with = "serde_units")]
    pub delay: Delay,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub jitter: Option<Span>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub loss: Option<Probability>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub rate: Option<Rate>,
    /// The whole impairment in the format of the agent protocol, as an alternative to individual
    /// fields such as `delay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
}

/// State of the delays on each node. Each agent writes the entry for its node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PodDelaysStatus {
    #[serde(default)]
    pub nodes: BTreeMap<String, NodeState>,
}

/// One node's entry in the status of a `PodDelays` object, written by that node's agent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeState {
    /// Fingerprint of the object's generation and of all pods that this node delays packets to.
    /// Empty while some of this node's pods are not delayed.
    pub peers: String,
    /// Generation of the object that this report refers to.
    #[serde(default)]
    pub generation: i64,
    /// UID prefixes of the starting pods that this node's pods already delay packets to.
    #[serde(default)]
    pub starting: Vec<String>,
    /// Number of delayed pods on this node.
    pub delayed: usize,
    #[serde(default)]
    pub problems: Vec<String>,
    /// One of the `problems`, if its cause is that a command or another object holds a pod.
    #[serde(default)]
    pub conflict: Option<String>,
}

/// Error for an impairment that a `PodDelays` object cannot express.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "a PodDelays object does not support {what} (path from `{from}` to `{to}`); remove the \
     setting, or omit --for so that the delays last only while the command runs"
)]
pub struct UnsupportedImpairment {
    what: &'static str,
    from: String,
    to: String,
}

impl PodDelaysSpec {
    /// Builds a spec from a table of impairments between regions. `within` is the default delay
    /// inside a region.
    pub fn from_table(
        labels: &str,
        between: &IntendedNetwork,
        within: Delay,
    ) -> Result<Self, UnsupportedImpairment> {
        let regions = between.matrix().names();
        let mut paths = Vec::new();
        for (from, sender) in regions.iter().enumerate() {
            for (to, receiver) in regions.iter().enumerate() {
                let intent = if from == to {
                    let delay = between.within_or(from, within);
                    PathImpairments::all(Impairment::delay(delay))
                } else {
                    between.path_intent(from, to).map(|path| path.collapsed())
                };
                let what = match intent.all.own_table() {
                    _ if intent.has_rules_for_services() => "rules for individual services",
                    Some(_) => "a custom delay distribution",
                    None => "",
                };
                if !what.is_empty() {
                    return Err(UnsupportedImpairment {
                        what,
                        from: sender.to_string(),
                        to: receiver.to_string(),
                    });
                }
                paths.push(RegionPath::new(sender, receiver, intent.all));
            }
        }
        Ok(Self {
            pods: labels.to_owned(),
            paths,
            ..Self::default()
        })
    }

    /// Validates the spec and returns its expiry time, if any, and its delays.
    pub fn task(&self) -> Result<(Option<SystemTime>, RegionDelays), SpecError> {
        let end = end(self.expires.as_deref(), self.permanent)?;
        let mut delays = RegionDelays::default();
        for (number, path) in (1..).zip(&self.paths) {
            let ends = [&path.from, &path.to].map(|region| delays.region(region));
            let impairment = path.impairment(number).map_err(|cause| SpecError::Path {
                to: path.to.clone(),
                cause,
            })?;
            delays.paths.insert(ends, impairment);
        }
        Ok((end, delays))
    }
}

impl RegionPath {
    pub(crate) fn new(from: &impl ToString, to: &impl ToString, impairment: Impairment) -> Self {
        let is_plain = impairment == Impairment::delay(impairment.delay);
        Self {
            from: from.to_string(),
            to: to.to_string(),
            delay: impairment.delay,
            jitter: None,
            loss: None,
            rate: None,
            impairment: (!is_plain).then_some(impairment),
        }
    }

    pub(crate) fn impairment(
        &self,
        number: u16,
    ) -> Result<Impairment, longhaul_shaping::ImpairmentError> {
        match self.impairment.clone() {
            Some(impairment) => impairment.checked(),
            None => path_impairment(self.delay, self.jitter, self.loss, self.rate, number),
        }
    }
}

/// Impairments between regions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RegionDelays {
    regions: Vec<String>,
    paths: BTreeMap<[usize; 2], Impairment>,
}

impl RegionDelays {
    fn region(&mut self, text: &str) -> usize {
        let known = self.regions.iter().position(|name| name == text);
        known.unwrap_or_else(|| {
            self.regions.push(text.to_owned());
            self.regions.len() - 1
        })
    }

    /// Returns `true` if the region label `region` matches the sender or receiver of any path.
    pub fn knows(&self, region: &str) -> bool {
        region_of(&self.regions, region).is_some()
    }

    /// Returns all regions that appear as the sender or receiver of a path.
    pub(crate) fn regions(&self) -> &[String] {
        &self.regions
    }

    /// Returns the impairments of all paths between `pods`.
    pub(crate) fn network(&self, pods: &[RegionPod]) -> NetworkImpairments {
        let homes: Vec<Option<usize>> = pods
            .iter()
            .map(|pod| region_of(&self.regions, &pod.region))
            .collect();
        let paths = (0..pods.len().pow(2)).map(|index| {
            let [from, to] = [index / pods.len(), index % pods.len()];
            let ends = homes[from].zip(homes[to]).filter(|_| from != to);
            let impairment = ends.and_then(|ends| self.paths.get(&<[usize; 2]>::from(ends)));
            PathImpairments::all(impairment.cloned().unwrap_or_default())
        });
        NetworkImpairments {
            paths: paths.collect(),
            ..NetworkImpairments::default()
        }
    }

    /// Returns the impairments of packets from `pods[from]` to the other pods.
    pub fn row(&self, pods: &[RegionPod], from: usize) -> Row {
        let nodes: Vec<Node> = pods.iter().map(node).collect();
        self.network(pods).row(&nodes, from)
    }
}

pub(crate) fn node(pod: &RegionPod) -> Node {
    // Every valid pod name is also a valid node name.
    let name = pod.name.parse().unwrap_or_else(|_| NodeName::numbered(0));
    with_addresses(name, &pod.addresses)
}

pub(crate) fn with_addresses(name: NodeName, addresses: &[IpAddr]) -> Node {
    let mut node = Node {
        name,
        ipv4: None,
        ipv6: None,
        networks: Vec::new(),
    };
    for address in addresses {
        match address {
            IpAddr::V4(v4) if node.ipv4.is_none() => node.ipv4 = Some(*v4),
            IpAddr::V6(v6) if node.ipv6.is_none() => node.ipv6 = Some(*v6),
            further => node.networks.push(IpNet::from(*further)),
        }
    }
    node
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::pod_delays_validation::tests::pod;
    use crate::spec_parsing::parse_spec;

    fn impairment_to(row: &Row, host: u8) -> String {
        row.pings_to([10, 0, 0, host].into()).to_string()
    }

    fn spec() -> PodDelaysSpec {
        let paths = json!([
            {"from": "eu", "to": "eu", "delay": "1ms"},
            {"from": "eu", "to": "Washington DC", "delay": "40ms", "loss": "1%"},
        ]);
        parse_spec(&json!({"pods": "app=geth", "permanent": true, "paths": paths})).unwrap()
    }

    #[test]
    fn pod_delays_depend_on_region() {
        let (end, delays) = spec().task().unwrap();
        assert_eq!(end, None);
        let pods = [
            pod("a", "eu", 1),
            pod("b", "eu", 2),
            pod("c", "washington-dc", 3),
        ];
        let row = delays.row(&pods, 0);
        assert_eq!(
            [impairment_to(&row, 2), impairment_to(&row, 3)],
            ["1ms", "40ms loss 1%"]
        );
        assert_eq!(delays.row(&pods, 2).paths, []);
        assert!(delays.knows("washington-dc") && !delays.knows("mars"));
    }

    #[test]
    fn region_table_round_trips_through_spec() {
        let names = ["eu", "us"].map(|name| name.parse().unwrap());
        let delays = [0, 20, 30, 0].map(Delay::from_millis);
        let matrix = longhaul_matrix::DelayMatrix::new(names.to_vec(), delays.to_vec()).unwrap();
        let lossy = Impairment::default().with_loss(longhaul_shaping::LossModel::Random(
            longhaul_shaping::CorrelatedProbability::new("1%".parse().unwrap()),
        ));
        let between = IntendedNetwork::uniform(matrix, &lossy).unwrap();
        let mut spec =
            PodDelaysSpec::from_table("app=geth", &between, Delay::from_millis(2)).unwrap();
        spec.permanent = true;
        let spec: PodDelaysSpec = parse_spec(&serde_json::to_value(&spec).unwrap()).unwrap();
        let pods = [pod("a", "eu", 1), pod("b", "eu", 2), pod("c", "us", 3)];
        let (_, delays) = spec.task().unwrap();
        let row = delays.row(&pods, 0);
        assert_eq!(
            [impairment_to(&row, 2), impairment_to(&row, 3)],
            ["2ms", "20ms loss 1%"]
        );
    }
}
