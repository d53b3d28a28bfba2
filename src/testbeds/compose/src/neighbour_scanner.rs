//! Finds undelayed peers in the nodes' ARP tables, for users who cannot count packets on the
//! engine's bridges. An entry outlives the container that caused it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use procfs::net::{ARPEntry, ARPFlags, RouteEntry};
use procfs::process::Process;

use super::compose;
use super::compose::GUEST_OF;
use super::events::{ContainerAction, ContainerEvent};
use super::project_nodes::ProjectNodes;
use super::run_tracker::gap;
use longhaul_agent_client::engine::inspect::Container;
use longhaul_core::message::Message;
use longhaul_testbed::port::MonitorEvent;
use longhaul_testbed::port::node_matching::{NO_REGION, REGION};

const READ_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct NeighbourScanner {
    /// The name and init PID of each running node.
    nodes: Vec<(String, u32)>,
    /// The addresses of nodes and of containers that are left out, and entries from before the
    /// delays.
    accepted: BTreeSet<IpAddr>,
    /// Every address in a table, with the first node that had it.
    found: BTreeMap<IpAddr, String>,
    /// IDs of the containers that are left out, and whose addresses no lookup has seen.
    unseen: BTreeSet<String>,
    /// True if such a container has been removed.
    has_removed_unseen: bool,
    last_read: Option<Instant>,
}

impl NeighbourScanner {
    pub(super) fn note(&mut self, event: &ContainerEvent) {
        if let ContainerAction::Started { labels, .. } = &event.action
            && compose::region(labels) == Some(NO_REGION)
        {
            self.unseen.insert(event.id.clone());
        } else if event.action == ContainerAction::Removed {
            self.has_removed_unseen |= self.unseen.remove(&event.id);
        }
    }

    /// Records the result of a lookup.
    pub(super) fn update(&mut self, delayed: &ProjectNodes, listed: &[Container]) {
        self.nodes.clear();
        for node in &delayed.nodes {
            let container = &node.container;
            self.accepted.extend(container.networks.values().flatten());
            self.nodes
                .extend(container.pid.map(|pid| (node.node.name.to_string(), pid)));
        }
        for container in listed {
            if container.pid.is_some() && compose::region(&container.labels) == Some(NO_REGION) {
                self.accepted.extend(container.networks.values().flatten());
                self.unseen.remove(&container.id);
            }
        }
        // ARP tables have no IPv6 addresses, and an engine may never reuse one.
        self.accepted.retain(IpAddr::is_ipv4);
        if self.last_read.is_none() {
            self.read();
            self.accepted.extend(self.found.keys());
        }
    }

    fn read(&mut self) {
        self.last_read = Some(Instant::now());
        for (name, pid) in &self.nodes {
            let Ok(process) = Process::new(pid.cast_signed()) else {
                continue;
            };
            let arp = process.arp().unwrap_or_default();
            let routes = process.route().unwrap_or_default();
            for address in peers(&arp, &routes) {
                self.found
                    .entry(address.into())
                    .or_insert_with(|| name.clone());
            }
        }
    }

    /// Reads the tables when that is due. Reports only with `is_final`, when every new node has
    /// been looked up.
    pub(super) fn step(&mut self, is_final: bool) -> Vec<MonitorEvent> {
        if self
            .last_read
            .is_some_and(|last| is_final || last.elapsed() >= READ_INTERVAL)
        {
            self.read();
        }
        // The address may have been that of a container which was left out and exited unobserved.
        let is_certain = self.unseen.is_empty() && !self.has_removed_unseen;
        self.found
            .iter()
            .filter(|(address, _)| is_final && !self.accepted.contains(address))
            .map(|(address, node)| {
                let cause = format!(
                    "exchanged packets without delays with {address}; give that container the \
                     label `{REGION}`, and `{GUEST_OF}` if it belongs to another project"
                );
                if is_certain {
                    gap(node, cause)
                } else {
                    MonitorEvent::Note(Message::note(format!("`{node}` {cause}")))
                }
            })
            .collect()
    }
}

/// Returns the resolved addresses of an ARP table, except for the engine's own: gateways, and the
/// first address of each subnet, which serves DNS in internal networks.
fn peers(arp: &[ARPEntry], routes: &[RouteEntry]) -> Vec<Ipv4Addr> {
    let mut engine = BTreeSet::new();
    for route in routes {
        let first = Ipv4Addr::from_bits(route.destination.to_bits().wrapping_add(1));
        engine.extend([first, route.gateway]);
    }
    // A container that is stopping has no routes left by which to recognise its gateway.
    if engine.is_empty() {
        return Vec::new();
    }
    arp.iter()
        .filter(|entry| entry.flags == ARPFlags::COM && !engine.contains(&entry.ip_address))
        .map(|entry| entry.ip_address)
        .collect()
}

#[cfg(test)]
mod tests {
    use procfs::FromBufRead;
    use procfs::net::{ArpEntries, RouteEntries};

    use super::*;

    #[test]
    fn gateways_and_unresolved_entries_are_no_peers() {
        let routes = b"Iface Destination Gateway
            eth0 00000000 FE00590A 3 0 0 0 00000000 0 0 0
            eth1 0001590A 00000000 1 0 0 0 00FFFFFF 0 0 0";
        let arp = b"IP address HW type Flags
            10.89.0.254 0x1 0x2 02:00:00:00:00:01 * eth0
            10.89.1.1 0x1 0x2 02:00:00:00:00:02 * eth1
            10.89.1.7 0x1 0x2 02:00:00:00:00:03 * eth1
            10.89.1.8 0x1 0x0 00:00:00:00:00:00 * eth1";
        let routes = RouteEntries::from_buf_read(&routes[..])
            .expect("valid routes")
            .0;
        let arp = ArpEntries::from_buf_read(&arp[..])
            .expect("valid neighbours")
            .0;
        assert_eq!(peers(&arp, &routes), [Ipv4Addr::new(10, 89, 1, 7)]);
        assert_eq!(peers(&arp, &[]), [] as [IpAddr; 0]);
    }

    #[test]
    fn unknown_peer_is_gap_unless_it_may_have_been_left_out() {
        let address = IpAddr::from([10, 89, 0, 7]);
        let mut neighbours = NeighbourScanner::default();
        neighbours.update(&ProjectNodes::default(), &[]);
        neighbours.found.insert(address, "db".to_owned());
        assert_eq!(neighbours.step(false), []);
        assert!(matches!(neighbours.step(true)[..], [MonitorEvent::Gap(_)]));

        let container = Container {
            pid: Some(1),
            labels: [(REGION.to_owned(), NO_REGION.to_owned())].into(),
            networks: [("default".to_owned(), vec![address])].into(),
            ..Container::default()
        };
        neighbours.note(&ContainerEvent {
            id: container.id.clone(),
            action: ContainerAction::Started {
                name: String::new(),
                labels: container.labels.clone(),
            },
        });
        assert!(matches!(neighbours.step(true)[..], [MonitorEvent::Note(_)]));
        neighbours.update(&ProjectNodes::default(), &[container]);
        assert_eq!(neighbours.step(true), []);
    }

    #[test]
    fn removed_container_leaves_only_its_uncertainty() {
        let mut neighbours = NeighbourScanner::default();
        neighbours
            .found
            .insert(IpAddr::from([10, 89, 0, 7]), "db".to_owned());
        neighbours.unseen.insert("7".to_owned());
        neighbours.note(&ContainerEvent {
            id: "7".to_owned(),
            action: ContainerAction::Removed,
        });
        assert!(neighbours.unseen.is_empty());
        assert!(matches!(neighbours.step(true)[..], [MonitorEvent::Note(_)]));
    }
}
