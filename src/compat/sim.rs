//! Random effects on packets, and the simulated network.

use longhaul_core::random::{ChaCha8Rng, RandomStreams};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Rtt, Span};
use longhaul_matrix::DelayMatrix;
use longhaul_network::compat::{Impairment, Netem, ToEngine, forward, wrapper};
use longhaul_shaping::{Corruption, ImpairmentField};
use longhaul_sim::{self as engine, SendOutcome};

#[derive(Debug, Clone)]
pub struct PathDice(longhaul_shaping::PathRandomState);

impl PathDice {
    pub fn seeded(netem: &Netem, seed: u64) -> Self {
        Self(longhaul_shaping::PathRandomState::seeded(
            &netem.to_engine(),
            seed,
        ))
    }

    pub fn new(netem: &Netem, rng: ChaCha8Rng) -> Self {
        Self(longhaul_shaping::PathRandomState::new(
            &netem.to_engine(),
            rng,
        ))
    }

    #[must_use]
    pub fn turned_to(self, netem: &Netem) -> Self {
        Self(self.0.turned_to(&netem.to_engine()))
    }

    pub fn doubles(&mut self, netem: &Netem) -> bool {
        self.0.doubles(&netem.to_engine())
    }

    pub fn loses(&mut self, netem: &Netem) -> bool {
        self.0.loses(&netem.to_engine())
    }

    pub fn damages(&mut self, netem: &Netem) -> Option<Corruption> {
        self.0.damages(&netem.to_engine())
    }

    pub fn sends_ahead(&mut self, netem: &Netem) -> bool {
        self.0.sends_ahead(&netem.to_engine())
    }

    pub fn delays(&mut self, netem: &Netem) -> i64 {
        self.0.delays(&netem.to_engine())
    }

    pub fn strays(&mut self, netem: &Netem) -> i64 {
        self.0.strays(&netem.to_engine())
    }
}

#[derive(Debug, Clone, Default)]
pub struct Disturbances(engine::JitterAndLoss);

impl Disturbances {
    forward! { to [.0]
        pub fn spare(&self, from: NodeIndex, to: NodeIndex) -> bool;
        pub fn next(&mut self, from: NodeIndex, to: NodeIndex) -> Option<i64>;
    }

    pub fn new(
        nodes: usize,
        path: impl Fn(NodeIndex, NodeIndex) -> Impairment,
        streams: RandomStreams,
    ) -> Self {
        Self(engine::JitterAndLoss::new(
            nodes,
            |from, to| path(from, to).to_engine(),
            streams,
        ))
    }

    pub fn set(
        &mut self,
        nodes: usize,
        path: (NodeIndex, NodeIndex),
        impairment: &Impairment,
        streams: RandomStreams,
    ) {
        self.0.set(nodes, path, &impairment.to_engine(), streams);
    }

    pub fn beyond(impairment: &Impairment) -> Option<ImpairmentField> {
        engine::JitterAndLoss::beyond(&impairment.to_engine())
    }
}

wrapper! {
    #[derive(Debug, Clone)]
    pub struct Network(engine::SimulatedNetwork);
}

impl Network {
    forward! { to [.0]
        pub fn new(matrix: &DelayMatrix, local: Rtt) -> Self;
        pub fn nodes(&self) -> usize;
        pub fn pass(&mut self, from: NodeIndex, to: NodeIndex) -> SendOutcome;
        pub fn connects(&self, from: NodeIndex, to: NodeIndex) -> bool;
        pub fn delay(&self, from: NodeIndex, to: NodeIndex) -> Delay;
        pub fn round_trip(&self, from: NodeIndex, to: NodeIndex) -> Rtt;
        pub fn measure(&mut self, from: NodeIndex, to: NodeIndex) -> Option<Rtt>;
        pub fn retransmit_after(&self, from: NodeIndex, to: NodeIndex, losses: u32) -> Span;
        pub fn change(&mut self, matrix: &DelayMatrix);
        pub fn cut(&mut self, node: NodeIndex, is_cut: bool);
    }

    #[must_use]
    pub fn disturbed(self, disturbances: Disturbances) -> Self {
        Self(self.0.disturbed(disturbances.0))
    }

    pub fn set_path(
        &mut self,
        path: (NodeIndex, NodeIndex),
        impairment: &Impairment,
        streams: RandomStreams,
    ) {
        self.0.set_path(path, &impairment.to_engine(), streams);
    }
}
