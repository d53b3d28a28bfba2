//! Recognises the lab of a wrapped command.

use super::Lab;
use longhaul_core::topology::Node;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;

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
