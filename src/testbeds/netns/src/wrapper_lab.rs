//! Recognises the lab of a wrapped command.

use super::Lab;
use super::job_evidence::FaultNotice;
use longhaul_core::topology::Node;
use longhaul_testbed::TestbedError;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::evidence::HostNames;

pub const CLIENT: &str = "client";

pub const SERVER: &str = "server";

/// The source of the lab, in place of a file name.
pub const SOURCE: &str = "wrap";

/// Returns `true` if these are the nodes of a wrapped command.
pub fn is_wrapper(nodes: &[Node]) -> bool {
    nodes
        .iter()
        .map(|node| node.name.as_str())
        .eq([CLIENT, SERVER])
}

/// Returns `true` if `wrap` has started this lab.
pub fn is_wrapper_lab(lab: &Lab) -> bool {
    lab.info().source == SOURCE && is_wrapper(&lab.info().nodes)
}

/// Returns `true` if this process belongs to a wrapped command.
pub fn is_inside_wrapper() -> bool {
    let lab = std::env::var(LAB_VARIABLE)
        .ok()
        .and_then(|name| Lab::connect(&name).ok());
    lab.is_some_and(|lab| is_wrapper_lab(&lab))
}

/// Tells the lab which addresses belong to one host, of which only one has to meet traffic.
pub fn name_hosts(lab: &str, names: HostNames) -> Result<(), TestbedError> {
    FaultNotice::Hosts(names).send(&mut Lab::connect(lab)?)
}
