//! Lets the TCP buffers of a testbed grow with its paths.

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::port::RuleEditOutcome;
use longhaul_network::intended::{BufferSize, IntendedNetwork};
use longhaul_network::timeline::Timeline;
use longhaul_shaping::Impairment;

impl ConnectedTestbed {
    /// Raises the nodes' TCP buffers to what `intended` needs, if the testbed controls them.
    pub fn fit_tcp_buffers(&mut self, intended: &IntendedNetwork) -> Result<(), TestbedError> {
        self.raise_tcp_buffers(|| intended.bytes_in_flight())
    }

    /// Raises them to what any step of `timeline` needs.
    pub fn fit_tcp_buffers_to_steps(&mut self, timeline: &Timeline) -> Result<(), TestbedError> {
        self.raise_tcp_buffers(|| most_in_flight(timeline))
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
        let Some(tcp) = &self.facts.tcp else {
            return Ok(());
        };
        let bytes = in_flight();
        let needed = BufferSize::for_bytes_in_flight(bytes).map_or(0, BufferSize::bytes);
        if needed > tcp.send_buffer.min(tcp.receive_buffer) {
            self.adapter.raise_tcp_buffers(bytes)?;
            self.facts.tcp = self.adapter.facts().tcp;
        }
        Ok(())
    }
}

/// Returns the largest product of a path's rate and its round-trip time at any step, in bytes.
fn most_in_flight(timeline: &Timeline) -> u64 {
    let nodes = timeline.names().len();
    let mut paths = vec![Impairment::default(); nodes * nodes];
    let mut downlinks = vec![None; nodes];
    let mut most = 0;
    for update in timeline.updates() {
        let mut changed = Vec::new();
        for path in update.paths {
            paths[path.from * nodes + path.to] = path.after.all;
            changed.extend([(path.from, path.to), (path.to, path.from)]);
        }
        for (to, link) in update.downlinks {
            downlinks[to] = link;
            changed.extend((0..nodes).map(|from| (from, to)));
        }
        for (from, to) in changed {
            let back = paths[to * nodes + from].delay;
            most = most.max(paths[from * nodes + to].bytes_in_flight(downlinks[to], back));
        }
    }
    most
}
