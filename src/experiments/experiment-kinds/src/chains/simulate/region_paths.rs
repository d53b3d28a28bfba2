//! Simulated paths between regions: their effect on requests and the schedulers' view of them.

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::chains::{Place, Sidecars};
use longhaul_sim::{JitterAndLoss, SendOutcome, SimulatedNetwork};

use super::super::ChainsScenario;
use super::{ChainSimulation, HostSelector, SimulationEvent, transfers};
use longhaul_experiment::kind_traits::Trial;

/// Builds the network of a trial, whose nodes are regions.
pub(super) fn network(plan: &ChainsScenario, trial: &Trial) -> SimulatedNetwork {
    let matrix = &trial.topology.matrix;
    let one_way = plan.link.within_region.as_nanos();
    let network = SimulatedNetwork::new(matrix, Rtt::from_nanos(2 * one_way));
    let Some(intended) = &trial.topology.impaired else {
        return network;
    };
    network.disturbed(JitterAndLoss::new(
        matrix.len(),
        |from, to| intended.impairment(from, to),
        trial.streams,
    ))
}

/// Returns the one-way delays between regions.
pub(super) fn delays(network: &SimulatedNetwork) -> Vec<Vec<Span>> {
    let regions = 0..network.nodes();
    regions
        .clone()
        .map(|from| {
            regions
                .clone()
                .map(|to| network.delay(from, to).into())
                .collect()
        })
        .collect()
}

impl ChainSimulation<'_> {
    /// Sends a request from a region to a host.
    pub(super) fn transmit(&mut self, now: Moment, slot: u32, from: usize, host: usize) {
        let request = &mut self.requests[slot as usize];
        request.host = u32::try_from(host).unwrap_or(u32::MAX);
        request.from = u32::try_from(from).unwrap_or(u32::MAX);
        self.pass(now, slot, 0);
    }

    /// Sends a request over its path, and retransmits it like TCP if it is lost.
    pub(super) fn pass(&mut self, now: Moment, slot: u32, losses: u32) {
        let request = self.requests[slot as usize];
        let from = request.from as usize;
        let to = self.replica_costs.regions[request.host as usize % self.plan.replicas];
        if let SendOutcome::Takes(latency) = self.network.pass(now, from, to) {
            let arrival = now + self.plan.transfer(latency);
            self.queue.at(arrival, SimulationEvent::Arrive(slot));
            return;
        }
        let losses = losses + 1;
        let again = now + self.network.retransmit_after(from, to, losses);
        self.queue.at(again, SimulationEvent::Again(slot, losses));
    }

    /// Applies a link change of the plan.
    pub(super) fn change(&mut self, now: Moment, event: u32) {
        let (_, link) = &self.plan.events[event as usize];
        for (path, intent) in link.paths(self.topology) {
            self.network.set_path(*path, &intent.all, self.streams);
        }
        self.has_changed = true;
        let refresh = match self.place {
            Place::Sidecars(Sidecars { refresh, .. }) => refresh,
            Place::Central(_) => Span::ZERO,
        };
        if refresh == Span::ZERO {
            self.learn_delays(now);
        }
    }

    /// Updates the schedulers' view of the delays. Called on each load refresh, or immediately
    /// after a change if the schedulers always see current loads.
    pub(super) fn learn_delays(&mut self, now: Moment) {
        if !std::mem::take(&mut self.has_changed) {
            return;
        }
        let delays = delays(&self.network);
        self.replica_costs.learn(&delays);
        self.transfers = transfers(self.plan, &delays);
        if let HostSelector::Program(program) = &mut self.selector {
            program.tell_delays(now, &delays);
        }
    }
}
