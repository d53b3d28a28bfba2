//! Reads the guard's counters, and adds them up to findings.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use super::BridgeMonitor;
use super::bridge_ports::BridgePorts;
use super::bypass_detection::{BridgeEndpoint, BypassCause, UndelayedTraffic, judge};
use crate::run_tracker::gap;
use crate::start_gate;
use longhaul_agent_client::inventory::Engine;
use longhaul_core::message::Message;
use longhaul_tc::bridge_table::MAX_FLOWS;
use longhaul_tc::held_packet::{BridgePortIndex, FlowKey};
use longhaul_testbed::port::MonitorEvent;

/// Time for which the packets of a finding are added up before it is first reported.
const REPORT_DELAY: Duration = Duration::from_secs(3);

pub(super) struct UndelayedPacketCount {
    /// Packets that have not been reported yet.
    packets: u64,
    /// `None` after the first report; the rest is reported at the end.
    due: Option<Instant>,
}

impl BridgeMonitor {
    /// Judges the packets that were counted since the last call.
    pub(super) fn count(
        &mut self,
        engines: &[Engine],
        present: &BTreeSet<BridgePortIndex>,
        is_final: bool,
    ) -> io::Result<()> {
        let flows = self.table.flows()?;
        self.has_overflowed |= flows.len() >= MAX_FLOWS as usize;
        let senders: BTreeSet<_> = flows.keys().map(|flow| (flow.from, flow.source)).collect();
        let mut has_searched = false;
        for (flow, packets) in &flows {
            let ports = [flow.from, flow.to];
            let judged = self.judged.get(flow).copied().unwrap_or(0);
            if *packets <= judged || !ports.iter().any(|port| self.is_in_project(*port)) {
                continue;
            }
            let unknown = ports
                .iter()
                .find(|port| !self.endpoints.contains_key(port) && present.contains(port));
            if let Some(port) = unknown {
                // The role of a container that is still starting will be known later.
                if !self.sets.open.contains(port) && !is_final {
                    continue;
                }
                if judged == 0 && !std::mem::replace(&mut has_searched, true) {
                    self.find_strangers(engines)?;
                }
            }
            self.judged.insert(*flow, *packets);
            let [from, to] =
                [(flow.from, flow.source), (flow.to, flow.destination)].map(|(port, address)| {
                    self.endpoints
                        .get(&port)
                        .cloned()
                        .unwrap_or_else(|| BridgeEndpoint::unlisted(address))
                });
            if let Some(undelayed) = judge(
                flow,
                &from,
                &to,
                senders.contains(&(flow.to, flow.destination)),
            ) {
                self.add(undelayed, packets - judged);
            }
        }
        self.forget_removed_ports(&flows, present)
    }

    /// Forgets the ports that were gone before `flows` was read, so that their counts are complete.
    fn forget_removed_ports(
        &mut self,
        flows: &BTreeMap<FlowKey, u64>,
        before: &BTreeSet<BridgePortIndex>,
    ) -> io::Result<()> {
        let present = before | &BridgePorts::read()?.all();
        let (ended, kept): (Vec<FlowKey>, Vec<FlowKey>) = flows.keys().partition(|flow| {
            let ports = [flow.from, flow.to];
            // The other end may still turn out to belong to the project.
            let is_undecided = ports
                .iter()
                .any(|port| present.contains(port) && !self.sets.open.contains(port));
            !is_undecided && !ports.iter().all(|port| present.contains(port))
        });
        self.table.remove_flows(&ended)?;
        for flow in &ended {
            self.judged.remove(flow);
        }
        let mut needed = present;
        needed.extend(kept.iter().flat_map(|flow| [flow.from, flow.to]));
        self.endpoints.retain(|port, _| needed.contains(port));
        self.sets.open.retain(|port| needed.contains(port));
        self.sets.delayed.retain(|port| needed.contains(port));
        self.write()
    }

    pub(super) fn add(&mut self, undelayed: UndelayedTraffic, packets: u64) {
        let due = Some(Instant::now() + REPORT_DELAY);
        self.counts
            .entry(undelayed)
            .or_insert(UndelayedPacketCount { packets: 0, due })
            .packets += packets;
    }

    pub(super) fn report(&mut self, is_final: bool) -> Vec<MonitorEvent> {
        let mut events = Vec::new();
        for (undelayed, tally) in &mut self.counts {
            let is_due = tally.due.take_if(|due| *due <= Instant::now()).is_some();
            if tally.packets == 0 || !(is_due || is_final) {
                continue;
            }
            let text = undelayed.describe(
                std::mem::take(&mut tally.packets),
                &self.project,
                start_gate::advice(),
            );
            // Many programs announce themselves by multicast without anyone listening.
            events.push(match undelayed.cause {
                BypassCause::Multicast => {
                    MonitorEvent::Note(Message::note(format!("`{}` {text}", undelayed.node)))
                }
                _ => gap(&undelayed.node, text),
            });
        }
        if is_final {
            self.counts.clear();
            if std::mem::take(&mut self.has_overflowed) {
                let cause = format!(
                    "could not be checked for undelayed packets, because this machine's network \
                     bridges reached the limit of {MAX_FLOWS} tracked flows"
                );
                events.push(gap(&self.project, cause));
            }
        }
        events
    }
}
