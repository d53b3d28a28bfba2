//! A pod with the region that determines its delays. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// A pod that can be delayed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionPod {
    pub name: String,
    /// UID of the pod's object. A pod that is recreated under the same name gets a new one.
    pub uid: String,
    pub namespace: String,
    pub node: String,
    pub region: String,
    pub labels: BTreeMap<String, String>,
    pub addresses: Vec<IpAddr>,
    /// True if the pod is still pending, so that its main containers have not started.
    pub is_starting: bool,
    /// True if the pod has been deleted. Its containers may still run.
    pub is_ending: bool,
}

/// Returns the index of the region that a pod's or node's label names. Labels cannot contain
/// spaces, so `washington-dc` matches `Washington DC`.
pub fn region_of<N: ToString>(regions: &[N], label: &str) -> Option<usize> {
    longhaul_network::intended::find_region(regions, label)
}
