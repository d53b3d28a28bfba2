//! Holds and counts packets on the engine's bridges, which every packet of a container crosses.
//!
//! A new bridge port is *closed*: packets between it and the project are held, until its container
//! has its delays or turns out to need none. Packets that pass are counted unless both ends delay
//! them. The counters outlive the ports, so a container is judged even if it ran only for a moment.

mod bridge_ports;
mod bypass_count;
mod bypass_detection;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use self::bridge_ports::{BridgePorts, in_network_of, machine_addresses};
use self::bypass_count::UndelayedPacketCount;
use self::bypass_detection::{
    BridgeEndpoint, BypassCause, EndpointRole, MACHINE, UndelayedTraffic,
};
use super::compose::ProjectNode;
use super::project_nodes::ProjectNodes;
use super::{Adoption, compose};
use longhaul_agent_client::engine::inspect::{Container, PROJECT};
use longhaul_agent_client::engine::{engine_cli, procfs};
use longhaul_agent_client::inventory::Engine;
use longhaul_core::topology::NodeIndex;
use longhaul_tc::bridge_table::{NftSets, NftTable};
use longhaul_tc::held_packet::HeldPacket;
use longhaul_tc::held_packet::{BridgePortIndex, FlowKey};
use longhaul_testbed::port::MonitorEvent;
use longhaul_testbed::port::node_matching::NO_REGION;

/// Longest time for which a packet is held. A port that no engine lists by then is opened.
const HOLD_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of held packets. Further ones are lost.
const MAX_HELD: usize = 4096;

/// Interval between readings of the counters.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Interval between searches for new ports.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// Time for which the engine is asked about a new port.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct BridgeMonitor {
    project: String,
    adoption: Option<Adoption>,
    table: NftTable,
    sets: NftSets,
    /// False until the first containers are admitted. Before that, nothing is expected to be
    /// delayed.
    is_armed: bool,
    endpoints: BTreeMap<BridgePortIndex, BridgeEndpoint>,
    /// The bridges that nodes have been connected to.
    bridges: BTreeSet<u32>,
    held: Vec<(Instant, HeldPacket)>,
    /// The number of packets of each flow that have been judged.
    judged: BTreeMap<FlowKey, u64>,
    counts: BTreeMap<UndelayedTraffic, UndelayedPacketCount>,
    next_count: Instant,
    next_scan: Instant,
    /// The time at which each port was first seen.
    first_seen: BTreeMap<BridgePortIndex, Instant>,
    has_overflowed: bool,
    /// Process IDs and names of the nodes that are in a network without a bridge on this machine.
    unguarded: BTreeMap<u32, String>,
}

impl BridgeMonitor {
    pub(super) fn start(
        project: &str,
        host_region: Option<&str>,
        adoption: Option<Adoption>,
    ) -> io::Result<Self> {
        let machine = BridgeEndpoint {
            name: "host".to_owned(),
            role: match host_region {
                Some(NO_REGION) => EndpointRole::Exempt,
                Some(_) => EndpointRole::MachineWithRegion,
                None => EndpointRole::MachineWithoutRegion,
            },
            pid: Some(std::process::id()),
            mac: None,
            addresses: BTreeSet::new(),
        };
        let mut sets = NftSets {
            open: BridgePorts::read()?.all(),
            ..NftSets::default()
        };
        sets.open.insert(MACHINE);
        Ok(Self {
            project: project.to_owned(),
            adoption,
            table: NftTable::create()?,
            sets,
            is_armed: false,
            endpoints: [(MACHINE, machine)].into(),
            bridges: BTreeSet::new(),
            held: Vec::new(),
            judged: BTreeMap::new(),
            counts: BTreeMap::new(),
            next_count: Instant::now(),
            next_scan: Instant::now(),
            first_seen: BTreeMap::new(),
            has_overflowed: false,
            unguarded: BTreeMap::new(),
        })
    }

    pub(super) const fn unguarded(&self) -> &BTreeMap<u32, String> {
        &self.unguarded
    }

    /// Returns `true` if packets are waiting for a container to be looked up.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Returns `true` if a recent port has no known container. This finds new containers even if
    /// the engine's events are lost.
    pub(super) fn has_new_ports(&self) -> bool {
        self.first_seen.iter().any(|(port, since)| {
            since.elapsed() < IDENTIFY_TIMEOUT
                && !self.sets.open.contains(port)
                && !self.endpoints.contains_key(port)
        })
    }

    /// Records the containers of a lookup, and closes the ports of all nodes whose process is not
    /// in `unchanged`. Call it before any delays are changed.
    pub(super) fn prepare(
        &mut self,
        project_nodes: &ProjectNodes,
        uncovered: &[(ProjectNode, String)],
        listed: &[Container],
        unchanged: &BTreeSet<u32>,
    ) -> io::Result<()> {
        let ports = BridgePorts::read()?;
        for ProjectNode {
            node, container, ..
        } in &project_nodes.nodes
        {
            let name = node.name.as_str();
            let own = self.record(&ports, container, name, &EndpointRole::Node);
            self.bridges
                .extend(own.iter().filter_map(|port| ports.bridge_of(*port)));
            // A container that is leaving a network lacks the address as well as the port.
            if own.len() < container.networks.len()
                && let Some(pid) = container.pid
                && procfs::check_identity(pid, container).is_ok()
                && procfs::is_online(pid)
            {
                self.unguarded.insert(pid, name.to_owned());
            }
        }
        for (
            ProjectNode {
                node, container, ..
            },
            why,
        ) in uncovered
        {
            self.record(
                &ports,
                container,
                node.name.as_str(),
                &EndpointRole::Uncovered(why.clone()),
            );
        }
        let members = project_nodes
            .nodes
            .iter()
            .chain(uncovered.iter().map(|(resident, _)| resident));
        let members: BTreeSet<_> = members.map(|node| &node.container.id).collect();
        for container in listed
            .iter()
            .filter(|container| !members.contains(&container.id))
        {
            self.record_outsider(&ports, container);
        }
        for (port, endpoint) in &self.endpoints {
            if endpoint.role == EndpointRole::Node
                && !endpoint.pid.is_some_and(|pid| unchanged.contains(&pid))
            {
                self.sets.open.remove(port);
                self.sets.delayed.remove(port);
            }
        }
        self.write()
    }

    /// Opens the ports of the nodes whose process is in `running`. `delayed` has the nodes whose
    /// delays are in force.
    pub(super) fn admit(
        &mut self,
        running: &BTreeSet<u32>,
        delayed: &ProjectNodes,
    ) -> io::Result<()> {
        let pids: BTreeSet<_> = delayed
            .nodes
            .iter()
            .map(|node| node.container.pid)
            .collect();
        self.sets.addresses.clear();
        for (port, endpoint) in &mut self.endpoints {
            if let Some(machine) = delayed.machine.as_ref().filter(|_| *port == MACHINE) {
                endpoint.addresses.extend(machine.host().addresses);
            } else if !endpoint.pid.is_some_and(|pid| running.contains(&pid)) {
                continue;
            }
            self.sets.open.insert(*port);
            if *port == MACHINE || pids.contains(&endpoint.pid) {
                self.sets.delayed.insert(*port);
                self.sets.addresses.extend(&endpoint.addresses);
            }
        }
        let was_armed = std::mem::replace(&mut self.is_armed, true);
        self.write()?;
        if !was_armed {
            self.table.arm()?;
        }
        Ok(())
    }

    /// Cuts these paths between the nodes of `project_nodes`, and no others, for multicast and for
    /// addresses that the nodes do not know.
    pub(super) fn cut(
        &mut self,
        project_nodes: &ProjectNodes,
        paths: &[(NodeIndex, NodeIndex)],
    ) -> io::Result<()> {
        let mut ports: Vec<Vec<BridgePortIndex>> = Vec::new();
        for node in &project_nodes.nodes {
            let own = self
                .endpoints
                .iter()
                .filter(|(_, endpoint)| endpoint.pid == node.container.pid);
            ports.push(own.map(|(port, _)| *port).collect());
        }
        ports.push(vec![MACHINE]);
        self.sets.cut.clear();
        for &(from, to) in paths {
            for sender in &ports[from] {
                self.sets
                    .cut
                    .extend(ports[to].iter().map(|receiver| [*sender, *receiver]));
            }
        }
        self.table.update(&self.sets)
    }

    /// Opens all ports after the delays could not be applied. Their packets are still counted.
    pub(super) fn open_all(&mut self) -> io::Result<()> {
        self.sets.open.extend(BridgePorts::read()?.all());
        self.write()
    }

    /// Records the role of a container's ports, and returns them.
    fn record(
        &mut self,
        ports: &BridgePorts,
        container: &Container,
        name: &str,
        role: &EndpointRole,
    ) -> Vec<BridgePortIndex> {
        // A container without networks uses the ports of another, if any.
        let Some(pid) = container.pid.filter(|_| !container.networks.is_empty()) else {
            return Vec::new();
        };
        let mut own = Vec::new();
        for (port, mac) in ports.leading_to(pid) {
            // Podman reports the networks of a node for its sidecars too.
            if *role != EndpointRole::Node
                && self
                    .endpoints
                    .get(&port)
                    .is_some_and(|known| known.role == EndpointRole::Node && known.pid != Some(pid))
            {
                continue;
            }
            let endpoint = BridgeEndpoint {
                name: name.to_owned(),
                role: role.clone(),
                pid: Some(pid),
                mac,
                addresses: container.networks.values().flatten().copied().collect(),
            };
            self.endpoints.insert(port, endpoint);
            if *role != EndpointRole::Node {
                self.sets.open.insert(port);
                self.sets.delayed.remove(&port);
            }
            own.push(port);
        }
        own
    }

    fn record_outsider(&mut self, ports: &BridgePorts, container: &Container) {
        let role = if compose::region(&container.labels) == Some(NO_REGION) {
            EndpointRole::Exempt
        } else if compose::owner(&container.labels).is_some_and(|owner| *owner != self.project) {
            EndpointRole::OtherProject
        } else {
            EndpointRole::Stranger
        };
        self.record(ports, container, &container.name, &role);
    }

    /// Looks for the containers that the lookups of the project do not list.
    pub(super) fn find_strangers(&mut self, engines: &[Engine]) -> io::Result<()> {
        // If an engine fails, its containers are named by their addresses.
        let found: Vec<_> = engines
            .iter()
            .flat_map(|engine| engine_cli::running(*engine).unwrap_or_default())
            .collect();
        let ports = BridgePorts::read()?;
        for container in found.iter().map(|details| &details.container) {
            let labels = &container.labels;
            let is_adopted = self
                .adoption
                .as_ref()
                .is_some_and(|adoption| adoption.covers(&container.id, labels));
            if !is_adopted
                && compose::region(labels).is_none()
                && compose::label(labels, PROJECT) != self.project
            {
                self.record_outsider(&ports, container);
            }
        }
        self.write()
    }

    /// Returns `true` if a packet is held for a port whose container is unknown.
    pub(super) fn is_holding_strangers(&self) -> bool {
        let mut ports = self
            .held
            .iter()
            .flat_map(|(_, packet)| [packet.from, packet.to]);
        ports.any(|port| !self.endpoints.contains_key(&port))
    }

    fn is_in_project(&self, port: BridgePortIndex) -> bool {
        self.endpoints
            .get(&port)
            .is_some_and(|endpoint| endpoint.role.is_in_project())
    }

    /// Brings the kernel's sets up to date.
    fn write(&mut self) -> io::Result<()> {
        self.sets.project = self
            .endpoints
            .keys()
            .copied()
            .filter(|port| self.is_in_project(*port))
            .collect();
        let role = &self.endpoints[&MACHINE].role;
        self.sets.machine.clear();
        self.sets.gateways.clear();
        for (interface, address) in machine_addresses()? {
            if *role != EndpointRole::Exempt {
                self.sets.machine.insert(address);
            }
            // A test may start a container on any bridge.
            let may_have_nodes = self.adoption.is_some() || self.bridges.contains(&interface);
            if *role == EndpointRole::MachineWithRegion && may_have_nodes {
                self.sets.gateways.insert(address);
            }
        }
        self.table.update(&self.sets)
    }

    /// Sends the held packets that may pass now, and returns the findings that are due. With
    /// `is_final`, all are due.
    pub(super) fn step(
        &mut self,
        engines: &[Engine],
        is_final: bool,
    ) -> io::Result<Vec<MonitorEvent>> {
        let now = Instant::now();
        self.held.extend(
            self.table
                .take_held(MAX_HELD)?
                .into_iter()
                .map(|packet| (now, packet)),
        );
        self.held.truncate(MAX_HELD);
        let is_due = is_final || now >= self.next_count;
        if is_due || self.is_holding() || now >= self.next_scan {
            let mut present = BridgePorts::read()?.all();
            self.next_scan = now + SCAN_INTERVAL;
            self.first_seen.retain(|port, _| present.contains(port));
            for port in &present {
                self.first_seen.entry(*port).or_insert(now);
            }
            present.insert(MACHINE);
            self.release(&present)?;
            if is_due {
                self.next_count = now + COUNT_INTERVAL;
                self.count(engines, &present, is_final)?;
            }
        }
        Ok(self.report(is_final))
    }

    fn release(&mut self, present: &BTreeSet<BridgePortIndex>) -> io::Result<()> {
        let mut by_sender: BTreeMap<u32, Vec<HeldPacket>> = BTreeMap::new();
        for (since, packet) in std::mem::take(&mut self.held) {
            let ports = [packet.from, packet.to];
            let [from, to] = ports.map(|port| self.endpoints.get(&port));
            let is_flooded = packet.to != MACHINE
                && to.is_some_and(|to| !to.addresses.contains(&packet.destination));
            if !present.contains(&packet.to) {
                continue;
            }
            if !present.contains(&packet.from) {
                if from.is_none()
                    && !is_flooded
                    && let Some(to) = to.filter(|to| to.role.is_in_project())
                {
                    let undelayed = UndelayedTraffic {
                        node: to.name.clone(),
                        peer: packet.source.to_string(),
                        cause: BypassCause::Vanished,
                    };
                    self.add(undelayed, 1);
                }
            } else if ports.iter().all(|port| self.sets.open.contains(port)) {
                if !is_flooded && let Some(pid) = from.and_then(|from| from.pid) {
                    by_sender.entry(pid).or_default().push(packet);
                }
            } else if since.elapsed() < HOLD_TIMEOUT {
                self.held.push((since, packet));
            } else {
                self.sets.open.extend(
                    ports
                        .iter()
                        .filter(|port| !self.endpoints.contains_key(port)),
                );
            }
        }
        for (pid, packets) in by_sender {
            // A packet that cannot be sent is lost, as it is when a partition refuses it.
            in_network_of(pid, || packets.iter().for_each(|packet| _ = packet.send()));
        }
        self.table.update(&self.sets)
    }
}
