//! Lets the TCP buffers of a testbed grow with its paths.

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::port::RuleEditOutcome;
use longhaul_network::intended::IntendedNetwork;

impl ConnectedTestbed {
    /// Raises the nodes' TCP buffers to what `intended` needs, if the testbed controls them.
    pub fn fit_tcp_buffers(&mut self, intended: &IntendedNetwork) -> Result<(), TestbedError> {
        self.raise_tcp_buffers(|| intended.bytes_in_flight())
    }

    /// Raises them to what both directions of the changed paths need.
    pub(super) fn follow_with_tcp_buffers(
        &mut self,
        outcome: &RuleEditOutcome,
    ) -> Result<(), TestbedError> {
        let row = |node: usize| outcome.intents[node].1.row();
        let in_flight = |(from, to): (usize, usize)| {
            let path = row(from).to_node(&outcome.nodes[to]);
            let back = row(to).to_node(&outcome.nodes[from]).all.delay;
            let downlink = row(to).downlink.as_ref().map(|downlink| downlink.link);
            let services = path.ports.iter().map(|(_, service)| service);
            let all = services.chain([&path.all]);
            all.map(|path| path.bytes_in_flight(downlink, back)).max()
        };
        let has_rates = |node| {
            let mut paths = row(node).paths.iter().map(|path| &path.impairment);
            row(node).downlink.is_some()
                || paths.any(|path| {
                    path.rate.is_some() || path.uplink.is_some() || path.route.is_some()
                })
        };
        self.raise_tcp_buffers(|| {
            if !(0..outcome.intents.len()).any(has_rates) {
                return 0;
            }
            let paths = outcome.paths.iter();
            let both = paths.flat_map(|path| [(path.from, path.to), (path.to, path.from)]);
            both.filter_map(in_flight).max().unwrap_or(0)
        })
    }

    fn raise_tcp_buffers(&mut self, in_flight: impl FnOnce() -> u64) -> Result<(), TestbedError> {
        match self.facts.tcp.is_some().then(in_flight) {
            None | Some(0) => Ok(()),
            Some(bytes) => self.adapter.raise_tcp_buffers(bytes),
        }
    }
}
