//! Keeps containers from using the network before their delays are in place, and reports those
//! that use it without any.
//!
//! The [gate](super::start_gate) pauses their programs, and the [guard](super::guard) holds and
//! counts their packets. Where the engine's bridges are out of reach, as with rootless engines, the
//! containers' own counters, their [neighbours](super::neighbour_scanner) and the engine's events
//! have to do.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use super::compose::ProjectNode;
use super::connection_snapshot::ConnectionSnapshot;
use super::events::{ContainerAction, ContainerEvent};
use super::guard::BridgeMonitor;
use super::neighbour_scanner::NeighbourScanner;
use super::project_nodes::ProjectNodes;
use super::run_tracker::{RunTracker, gap, run_of};
use super::start_gate::{self, StartGate};
use super::{Adoption, compose};
use longhaul_agent_client::engine::inspect::Container;
use longhaul_agent_client::engine::procfs;
use longhaul_agent_client::inventory::Engine;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_shaping::{PathImpairments, Row};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::node_matching::NO_REGION;
use longhaul_testbed::port::{MonitorEvent, UnresolvedDelays, missing_entry};

/// Pause between the lookups for held packets, whose container the engine may not list yet.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(200);

/// The reason why packets are not counted.
#[derive(Debug, thiserror::Error)]
enum UnmonitoredReason {
    #[error(
        "this user cannot access the container engine's bridges; with Podman, run `podman unshare \
         --rootless-netns longhaul ci --keep …`"
    )]
    NotPermitted,
    #[error(
        "counting them needs Linux 5.12 with CONFIG_NF_TABLES_BRIDGE, which WSL2's kernel lacks ({0})"
    )]
    Unsupported(io::Error),
    #[error("`{0}` is in a network without a bridge on this machine")]
    NoBridge(String),
    #[error("the delays were cleared")]
    Cleared,
}

/// Holds back new containers until they have their delays.
///
/// For each lookup, the owner calls `prepare`, applies the delays, and calls `admit`, which
/// releases the containers in `listed`. Once `bridge_monitor` is an error, it stays one.
pub(super) struct NetworkAdmission {
    gate: StartGate,
    bridge_monitor: Result<BridgeMonitor, UnmonitoredReason>,
    pub(super) runs: RunTracker,
    neighbours: NeighbourScanner,
    /// The containers of the last lookup.
    listed: Vec<Container>,
    last_lookup: Instant,
    is_machine_left_out: bool,
}

fn is_cut(row: &Row, receiver: &longhaul_core::topology::Node) -> bool {
    let path: PathImpairments = row.to_node(receiver);
    let prefixes = receiver.prefixes();
    // A port that `--except` spares is an exclusion if it has no impairment.
    let spares_port = row
        .exclusions
        .iter()
        .any(|selector| prefixes.contains(&selector.prefix));
    path.all.expected_loss() >= 1.0 && path.ports.is_empty() && !spares_port
}

fn guard_error(error: impl std::fmt::Display) -> TestbedError {
    format!("cannot monitor packets on the container engine's network bridges: {error}").into()
}

impl NetworkAdmission {
    pub(super) fn start(
        project: &str,
        host_region: Option<&str>,
        gate: StartGate,
        adoption: Option<Adoption>,
    ) -> Self {
        let bridge_monitor =
            BridgeMonitor::start(project, host_region, adoption).map_err(|error| {
                match error.kind() {
                    io::ErrorKind::PermissionDenied => UnmonitoredReason::NotPermitted,
                    _ => UnmonitoredReason::Unsupported(error),
                }
            });
        Self {
            gate,
            bridge_monitor,
            runs: RunTracker::default(),
            neighbours: NeighbourScanner::default(),
            listed: Vec::new(),
            last_lookup: Instant::now(),
            is_machine_left_out: host_region == Some(NO_REGION),
        }
    }

    /// Records an engine event. Returns `true` if the project's set of containers may have changed.
    pub(super) fn note(&mut self, project: &str, event: ContainerEvent) -> bool {
        if event.action == ContainerAction::Removed {
            self.gate.forget(&event.id);
        }
        self.neighbours.note(&event);
        self.runs.note(project, event)
    }

    /// Returns `true` if a program, a packet or a new port is waiting for a lookup.
    pub(super) fn is_holding(&self) -> bool {
        let is_waiting = self
            .bridge_monitor
            .as_ref()
            .is_ok_and(|monitor| monitor.is_holding() || monitor.has_new_ports());
        self.gate.is_holding() || (is_waiting && self.last_lookup.elapsed() >= LOOKUP_INTERVAL)
    }

    /// Returns notes on the containers and the machine that have the region `none`, which no
    /// partition affects.
    pub(super) fn left_out(&self, project: &str) -> Vec<String> {
        let machine = self.is_machine_left_out.then(|| {
            format!(
                "this machine has the region `{NO_REGION}`, so traffic through published ports \
                 bypasses the partition"
            )
        });
        self.listed
            .iter()
            .filter(|Container { labels, .. }| {
                compose::region(labels) == Some(NO_REGION)
                    && compose::owner(labels).is_some_and(|owner| owner == project)
            })
            .map(|Container { name, .. }| {
                format!(
                    "`{name}` has the region `{NO_REGION}`, so the partition does not affect it"
                )
            })
            .chain(machine)
            .collect()
    }

    /// Returns the reason why some packets are not counted, if any.
    fn blind_spot(&self) -> Option<String> {
        match &self.bridge_monitor {
            Ok(monitor) => {
                let name = monitor.unguarded().values().next()?;
                Some(UnmonitoredReason::NoBridge(name.clone()).to_string())
            }
            Err(why) => Some(why.to_string()),
        }
    }

    /// Takes note of a lookup, before any delays are changed. Removes from `project_nodes` the
    /// containers that have no entry in the delay table. `unchanged` has the init PIDs of the nodes
    /// that keep their agents.
    pub(super) fn prepare(
        &mut self,
        project_nodes: &mut ProjectNodes,
        UnresolvedDelays { table, place, .. }: &UnresolvedDelays,
        unchanged: &BTreeSet<u32>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        let mut uncovered = Vec::new();
        let entries = table.entries(&project_nodes.nodes());
        for (node, entry) in std::mem::take(&mut project_nodes.nodes)
            .into_iter()
            .zip(entries)
        {
            if entry.is_some() {
                project_nodes.nodes.push(node);
            } else {
                let why = missing_entry(&node.node, table, place);
                uncovered.push((node, why));
            }
        }
        self.listed = std::mem::take(&mut project_nodes.listed);
        if let Ok(monitor) = &mut self.bridge_monitor {
            monitor
                .prepare(project_nodes, &uncovered, &self.listed, unchanged)
                .map_err(guard_error)?;
        }
        let is_blind = self.blind_spot().is_some();
        for (node, why) in &uncovered {
            if self.runs.settled.insert(run_of(node)) && is_blind {
                events.push(gap(
                    node.node.name.as_str(),
                    format!("has no delays: {why}"),
                ));
            }
        }
        for (node, why) in project_nodes.obstacles() {
            // Its packets count as those of the namespace's owner, which hides a region of its own.
            let is_hidden = is_blind || node.node.region.is_some();
            let run = run_of(node);
            if is_hidden && procfs::is_online(run.1) && !self.runs.settled.contains(&run) {
                events.push(gap(
                    node.node.name.as_str(),
                    format!("has no delays: it {why}"),
                ));
            }
        }
        self.runs
            .settled
            .extend(project_nodes.unconnected.iter().map(run_of));
        Ok(())
    }

    /// Returns the event for a container that has just received its delays. `is_new` means that
    /// this run of the container had none before.
    pub(super) fn announce(&self, node: &ProjectNode, is_new: bool) -> MonitorEvent {
        let name = node.node.name.as_str();
        let pid = run_of(node).1;
        let is_guarded = self
            .bridge_monitor
            .as_ref()
            .is_ok_and(|monitor| !monitor.unguarded().contains_key(&pid));
        if !is_new {
            let cause = "briefly had no delays, because its networks changed or its agent exited; to cut \
                 it off, use `longhaul partition`";
            gap(name, cause.to_owned())
        } else if !is_guarded && procfs::has_had_traffic(pid) {
            let cause = "used the network before its delays were in place; wait a second between starting a \
                         container and using its network";
            gap(name, cause.to_owned())
        } else {
            MonitorEvent::Note(Message::result(format!(
                "container `{name}` had its network delays in place before its first packet"
            )))
        }
    }

    /// Lets the containers of the last lookup use the network. `delayed` has the nodes whose delays
    /// are in force, and is `None` if another command has cleared them.
    pub(super) fn admit(
        &mut self,
        delayed: Option<&ProjectNodes>,
        engines: &[Engine],
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        match (&mut self.bridge_monitor, delayed) {
            (Ok(monitor), Some(delayed)) => {
                let running = self
                    .listed
                    .iter()
                    .filter_map(|container| container.pid)
                    .collect();
                monitor.admit(&running, delayed).map_err(guard_error)?;
            }
            (Ok(_), None) => self.bridge_monitor = Err(UnmonitoredReason::Cleared),
            (
                Err(UnmonitoredReason::NotPermitted | UnmonitoredReason::Unsupported(_)),
                Some(delayed),
            ) => {
                self.neighbours.update(delayed, &self.listed);
            }
            (Err(_), _) => {}
        }
        for container in &self.listed {
            self.gate.admit(container);
        }
        if let Ok(monitor) = &mut self.bridge_monitor
            && monitor.is_holding_strangers()
        {
            monitor.find_strangers(engines).map_err(guard_error)?;
        }
        self.last_lookup = Instant::now();
        let missed = self.runs.take_missed_runs(&self.listed);
        if self.blind_spot().is_some() {
            let cause = format!(
                "ran and exited before its network delays could be applied; {}",
                start_gate::advice()
            );
            events.extend(missed.iter().map(|name| gap(name, cause.clone())));
        }
        Ok(())
    }

    /// Extends the total loss of paths in `rows` to the packets that the nodes do not impair.
    pub(super) fn cut<'a>(
        &mut self,
        ConnectionSnapshot {
            project_nodes,
            nodes,
            ..
        }: &ConnectionSnapshot,
        rows: impl IntoIterator<Item = &'a Row>,
    ) -> Result<(), TestbedError> {
        let Ok(monitor) = &mut self.bridge_monitor else {
            return Ok(());
        };
        let mut paths = Vec::new();
        for (from, row) in rows.into_iter().enumerate() {
            let cut = (0..nodes.len()).filter(|to| is_cut(row, &nodes[*to]));
            paths.extend(cut.map(|to| (from, to)));
        }
        monitor.cut(project_nodes, &paths).map_err(guard_error)
    }

    /// Stops holding programs and packets, after the delays could not be applied.
    pub(super) fn release_all(&mut self) {
        self.gate.release_all();
        if let Ok(monitor) = &mut self.bridge_monitor {
            // The caller reports the earlier error.
            monitor.open_all().or_log("cannot open the networks again");
        }
    }

    /// Passes held packets on, and returns the findings that are due. With `is_final`, all are due.
    pub(super) fn step(
        &mut self,
        engines: &[Engine],
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut events = match &mut self.bridge_monitor {
            Ok(monitor) => monitor.step(engines, is_final).map_err(guard_error)?,
            Err(_) => self.neighbours.step(is_final),
        };
        if is_final && let Some(why) = self.blind_spot() {
            events.push(MonitorEvent::BlindSpot(format!(
                "undelayed packets from this machine or other containers may go unnoticed: {why}"
            )));
        }
        Ok(events)
    }
}
