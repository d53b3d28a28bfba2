//! The nodes that a plan draws at random, and whether each repetition draws its own.
//!
//! Versions up to 0.4.0 drew them once per topology, so that the seed alone could change a verdict.
//! Their runs keep those draws when they are resumed or repeated. Runs up to 0.5.0 likewise keep
//! drawing loss for whole segments, and the listed order of services and nodes. Runs up to 0.6.0
//! keep their rules for moves, and runs up to 0.7.0 those for placers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The draws of a plan without the fields `redraw` and `perPacket`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DrawDefault {
    #[default]
    EachRepetition,
    /// Like [`Self::EachRepetition`], with the rules for placers of 0.7.0.
    EarlierPlacers,
    /// Like [`Self::EarlierPlacers`], with the rules for moves of 0.6.0.
    EarlierMoves,
    /// Nodes for each repetition, but schedulers get services and nodes in the listed order, and
    /// faults may hit programs that are down.
    ListedOrder,
    /// Like [`Self::ListedOrder`], with loss for whole segments, as in 0.5.0.
    WholeSegments,
    /// Nodes once per topology and loss for whole segments, as up to 0.4.0.
    Once,
}

impl DrawDefault {
    /// Returns the default with which a plan or run got its `draws`.
    pub(crate) fn from_draws(draws: Option<&NodeDraws>) -> Self {
        match draws {
            None => Self::Once,
            Some(draws) if draws.revised_placers => Self::EachRepetition,
            Some(draws) if draws.revised_moves || draws.victims == Some(VictimDraw::Running) => {
                Self::EarlierPlacers
            }
            Some(draws) if draws.order => Self::EarlierMoves,
            Some(draws) if draws.per_packet => Self::ListedOrder,
            Some(_) => Self::WholeSegments,
        }
    }

    /// Returns `false` for runs up to 0.5.0, whose `matrix` events ignore `scale` and `add`.
    pub(crate) fn scales_events(self) -> bool {
        !matches!(self, Self::Once | Self::WholeSegments)
    }

    pub(crate) fn is_per_packet(self) -> bool {
        !matches!(self, Self::Once | Self::WholeSegments)
    }

    pub(crate) fn includes_order(self) -> bool {
        self.has_revised_moves() || self == Self::EarlierMoves
    }

    pub(crate) fn has_revised_moves(self) -> bool {
        self.has_revised_placers() || self == Self::EarlierPlacers
    }

    pub(crate) fn has_revised_placers(self) -> bool {
        self == Self::EachRepetition
    }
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
    /// The order of services and nodes. Runs record it in a field of its own, because earlier
    /// versions reject unknown variants.
    Order,
    /// The victims of faults, which runs also record in a field of their own.
    Victims,
}

/// The programs among which a trial draws the victims of its faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum VictimDraw {
    Running,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools)] // Independent fields of stored runs.
pub struct NodeDraws {
    pub(crate) drawn: BTreeSet<NodeDraw>,
    /// True if each repetition has its own draws.
    pub(crate) redraw: bool,
    /// True if loss, duplication and corruption are drawn for each wire packet by default.
    #[serde(
        default,
        rename = "perPacket",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub(crate) per_packet: bool,
    /// True if trials depend on the order of services and nodes, which `redraw` then draws.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) order: bool,
    /// `None` without random faults, and for runs up to 0.5.0, which draw among all programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) victims: Option<VictimDraw>,
    /// True if trials move services, by the rules since 0.7.0.
    #[serde(
        default,
        rename = "revisedMoves",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub(crate) revised_moves: bool,
    /// True if trials run placers, by the rules since 0.8.0.
    #[serde(
        default,
        rename = "revisedPlacers",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub(crate) revised_placers: bool,
}

impl NodeDraws {
    /// Returns `true` if `redraw` has no effect.
    pub(crate) fn is_empty(&self) -> bool {
        self.drawn.is_empty() && !self.order
    }

    /// Returns `true` if each repetition has its own order of services and nodes.
    pub(crate) fn vary_order(&self) -> bool {
        self.redraw && self.order
    }

    /// Returns `true` if the trials differ from those with a single draw.
    pub(crate) fn vary(&self) -> bool {
        self.redraw && !self.drawn.is_empty()
    }
}
