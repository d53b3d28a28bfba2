//! The released methods of `IntendedNetwork`, and rules that change paths.

use std::fmt;
use std::path::Path;

use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::{Probability, Span};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::ReadError;
use longhaul_matrix::DelayMatrix;
use longhaul_shaping::PacketSelector;
use serde::Deserialize;

use super::{
    Distribution, Impairment, Link, NetworkIntent, PathIntent, Queue, Row, SetPath, ToEngine,
    forward, mirror, released, wrapper,
};
use crate::intended::{
    self as engine, DelayChange, ImpairmentFileErrorKind, IntendedNetwork, NetworkLoadError,
    RateOrNone, Regions,
};

// `.clippy.toml` keeps the engine from calling these.
impl IntendedNetwork {
    pub fn everywhere(
        matrix: DelayMatrix,
        impairment: Impairment,
    ) -> Result<Self, ImpairmentFileErrorKind> {
        Self::uniform(matrix, &impairment.to_engine())
    }

    pub fn path(&self, from: NodeIndex, to: NodeIndex) -> Impairment {
        released(self.impairment(from, to))
    }

    pub fn downlink(&self, node: NodeIndex) -> Option<Link> {
        released(self.node_downlink(node))
    }

    pub const fn default_queue(&self) -> Option<Queue> {
        match self.fallback_queue() {
            Some(queue) => Some(Queue::size_of(queue)),
            None => None,
        }
    }

    pub fn intent(&self, from: NodeIndex, to: NodeIndex) -> PathIntent {
        released(self.path_intent(from, to))
    }

    pub fn network(&self) -> NetworkIntent {
        released(self.to_network())
    }

    pub fn rows(&self, nodes: &[Node]) -> Vec<Row> {
        released(self.to_rows(nodes))
    }

    pub fn change(
        &mut self,
        rule: &PathRule,
        location: YamlLocation,
        applied: &Self,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Vec<(NodeIndex, NodeIndex)>, NetworkLoadError> {
        self.apply_rule(&rule.0, location, applied, read)
    }
}

wrapper! {
    #[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
    #[serde(transparent)]
    pub struct PathRule(engine::PathRule);
}

impl PathRule {
    forward! { to [.0]
        pub fn puts_back(&self) -> bool;
        pub fn is_random(&self) -> bool;
        #[must_use]
        pub fn between(&self, first: &NodeName, second: &NodeName) -> Self;
    }

    pub fn new(ends: [&str; 2], both_ways: bool, changes: &PathChanges) -> Self {
        Self(engine::PathRule::new(ends, both_ways, &changes.to_engine()))
    }

    pub fn on_rows(
        &self,
        nodes: &[Node],
        rows: &[Row],
        regions: &Regions,
    ) -> Result<SetRows, ImpairmentFileErrorKind> {
        released(self.0.on_rows(nodes, &rows.to_vec().to_engine(), regions))
    }
}

impl fmt::Display for PathRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub struct PathChanges: extended engine::PathChanges {
        pub delay: Option<DelayChange>,
        pub jitter: Option<Span>,
        pub distribution: Option<Distribution>,
        pub loss: Option<Probability>,
        pub duplicate: Option<Probability>,
        pub corrupt: Option<Probability>,
        pub reorder: Option<Probability>,
        pub rate: Option<RateOrNone>,
        pub queue: Option<Queue>,
        pub uplink: Option<LinkChange>,
        pub downlink: Option<LinkChange>,
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub struct LinkChange: extended engine::LinkChange {
        pub rate: Option<RateOrNone>,
        pub queue: Option<Queue>,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct SetRows: exact engine::RowChanges {
        pub rows: Vec<Row>,
        pub paths: Vec<SetPath>,
    }
}

impl SetRows {
    #[must_use]
    pub fn protecting(self, before: &[Row], protected: &[Vec<PacketSelector>]) -> Self {
        released(
            self.to_engine()
                .protecting(&before.to_vec().to_engine(), protected),
        )
    }
}
