//! The nodes that a plan draws at random, and whether each repetition draws its own.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The purpose for which a scenario draws nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeDraw {
    Instances,
    /// The nodes on which clients join or leave.
    Clients,
    /// The nodes of `between: random`.
    Links,
    Failures,
    /// The order in which schedulers get services and nodes.
    Order,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDraws {
    // 0.8.0 ignores the format number. Without its key `drawn`, it cannot resume a run wrongly.
    #[serde(rename = "subjects")]
    pub(crate) drawn: BTreeSet<NodeDraw>,
    /// True if each repetition has its own draws.
    pub(crate) redraw: bool,
}

impl NodeDraws {
    /// Returns `true` if `redraw` has no effect.
    pub(crate) fn is_empty(&self) -> bool {
        self.drawn.is_empty()
    }

    /// Returns `true` if anything besides the order is drawn.
    pub(crate) fn has_nodes(&self) -> bool {
        self.drawn.iter().any(|draw| *draw != NodeDraw::Order)
    }

    /// Returns `true` if each repetition has its own order of services and nodes.
    pub(crate) fn vary_order(&self) -> bool {
        self.redraw && self.drawn.contains(&NodeDraw::Order)
    }

    /// Returns `true` if each repetition has its own nodes.
    pub(crate) fn vary(&self) -> bool {
        self.redraw && self.has_nodes()
    }
}
