//! The nodes that a plan draws at random, and whether each repetition draws its own.
//!
//! Versions up to 0.4.0 drew them once per topology, so that the seed alone could change a verdict.
//! Their runs keep those draws when they are resumed or repeated.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How nodes are drawn if a plan has no field `redraw`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DrawDefault {
    #[default]
    EachRepetition,
    /// Once per topology, as up to 0.4.0.
    Once,
}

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
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDraws {
    pub(crate) drawn: BTreeSet<NodeDraw>,
    /// True if each repetition has its own draws.
    pub(crate) redraw: bool,
}

impl NodeDraws {
    /// Returns `true` if the trials differ from those with a single draw.
    pub(crate) fn vary(&self) -> bool {
        self.redraw && !self.drawn.is_empty()
    }
}
