//! Reads and edits single paths of a [`Row`].

use std::sync::Arc;

use ipnet::IpNet;

use super::row::selectors_for;
use super::stream_ids::{self, with_own_stream};
use super::{Impairment, PacketSelector, PathImpairments, ProtocolPorts, Row, RowPath, Topology};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Probability;

impl Row {
    /// Returns the impairments of packets to `node`, omitting the list of exempt services.
    pub fn to_node(&self, node: &Node) -> PathImpairments {
        let mut intent = PathImpairments::default();
        for path in &self.paths {
            match service_to(path, node) {
                None => {}
                Some(ProtocolPorts::All) => intent.all = path.impairment.clone(),
                Some(service) => intent.ports.push((service, path.impairment.clone())),
            }
        }
        intent.ports.sort_unstable_by_key(|(service, _)| *service);
        intent
    }

    /// Sets the impairments from `nodes[from]` to `nodes[to]`, leaving other paths unchanged.
    pub fn set_to_node(
        &mut self,
        nodes: &[Node],
        (from, to): (NodeIndex, NodeIndex),
        new: &PathImpairments,
    ) {
        let node = &nodes[to];
        let all = (ProtocolPorts::All, new.all.clone());
        for ((service, impairment), number) in [all].iter().chain(&new.ports).zip(0..) {
            // A path that already has its own stream keeps it. A new service has a copy of its
            // path's.
            let is_new_service = *service != ProtocolPorts::All
                && self
                    .paths
                    .iter()
                    .all(|path| service_to(path, node) != Some(*service));
            let mut impairment =
                if impairment.stream == 0 || !impairment.has_memory() || is_new_service {
                    let seeded = impairment.clone().with_seed(self.seed.or(impairment.seed));
                    let mut own = with_own_stream(seeded, [from, to], (number, *service), nodes);
                    own.stream = self.unshared_stream(own.stream, node, *service);
                    own
                } else {
                    impairment.clone()
                };
            if let Some(spread) = &mut impairment.spread {
                spread.seed = self.seed.unwrap_or_default();
            }
            self.set_service(node, *service, impairment);
        }
        self.paths.retain(|path| {
            service_to(path, node).is_none_or(|service| {
                service == ProtocolPorts::All
                    || new.ports.iter().any(|(known, _)| *known == service)
            })
        });
    }

    /// Makes the path to `nodes[to]` lose every packet, including those of services and exceptions
    /// and those to the networks that `base` routes through that node. Only the delay remains, as
    /// netem delivers a packet that it both duplicates and loses.
    pub fn cut(&mut self, nodes: &[Node], (from, to): (NodeIndex, NodeIndex), base: &Self) {
        let node = &nodes[to];
        let mut prefixes = node.prefixes();
        let known = base
            .paths
            .iter()
            .filter(|path| service_to(path, node).is_some());
        for selector in known.flat_map(|path| &path.selectors) {
            if !prefixes.contains(&selector.prefix) {
                prefixes.push(selector.prefix);
            }
        }
        let before = self.to_node(node).all;
        let mut lost = Impairment::delay(before.delay).with_uplink(before.uplink);
        lost.loss = Probability::ONE.into();
        self.set_to_node(nodes, (from, to), &PathImpairments::all(lost));
        self.exclusions
            .retain(|selector| !prefixes.contains(&selector.prefix));
        for path in &mut self.paths {
            if service_to(path, node).is_some() {
                path.selectors = selectors_for(&prefixes, ProtocolPorts::All);
            }
        }
    }

    /// Returns `stream`, unless a path other than that of `ports` to `node` has it. In that case
    /// the service keeps its current number, or gets an unused one.
    fn unshared_stream(&self, stream: u16, node: &Node, ports: ProtocolPorts) -> u16 {
        let is_shared = stream != 0
            && self.paths.iter().any(|path| {
                path.impairment.stream == stream && service_to(path, node) != Some(ports)
            });
        if !is_shared {
            return stream;
        }
        self.paths
            .iter()
            .find(|path| service_to(path, node) == Some(ports))
            .map(|path| path.impairment.stream)
            .filter(|current| ![0, stream].contains(current))
            .or_else(|| stream_ids::unused(&self.paths).next())
            .unwrap_or(stream)
    }

    /// Returns `true` if `prefix` lies strictly within the prefix of some path.
    fn has_path_around(&self, prefix: &IpNet) -> bool {
        self.paths
            .iter()
            .flat_map(|path| &path.selectors)
            .any(|other| other.prefix != *prefix && other.prefix.contains(prefix))
    }

    fn set_service(&mut self, node: &Node, ports: ProtocolPorts, impairment: Impairment) {
        let index = self
            .paths
            .iter()
            .position(|path| service_to(path, node) == Some(ports));
        let selectors = selectors_for(&node.prefixes(), ports);
        match index {
            Some(index) if impairment.is_nothing() => {
                let removed = self.paths.remove(index).selectors;
                let excluded: Vec<PacketSelector> = removed
                    .into_iter()
                    .filter(|selector| {
                        ports != ProtocolPorts::All || self.has_path_around(&selector.prefix)
                    })
                    .collect();
                self.exclusions.extend(excluded);
            }
            Some(index) => self.paths[index].impairment = impairment,
            None if impairment.is_nothing() => {}
            None => {
                self.exclusions
                    .retain(|selector| !selectors.contains(selector));
                self.paths.push(RowPath {
                    selectors,
                    impairment,
                });
            }
        }
    }

    /// Returns `true` if any path [splits the segments that are hit](Impairment::splits_on_hit).
    pub fn splits_on_hit(&self) -> bool {
        self.paths
            .iter()
            .any(|path| path.impairment.splits_on_hit())
    }

    /// Returns `true` if packets to or from different nodes can wait in the same queue.
    pub fn has_common_queue(&self) -> bool {
        self.downlink.is_some()
            || self.shared_links().is_some_and(|links| links.has_rates())
            || self
                .paths
                .iter()
                .any(|path| path.impairment.uplink.is_some())
    }

    /// Returns the links, if the node's packets share them with those of other nodes.
    pub fn shared_links(&self) -> Option<&Arc<Topology>> {
        self.topology
            .as_ref()
            .filter(|topology| topology.is_shared())
    }
}

/// Returns the service that `path` matches, or `None` if its destination is not `node`.
fn service_to(path: &RowPath, node: &Node) -> Option<ProtocolPorts> {
    let prefixes = node.prefixes();
    path.selectors
        .iter()
        .find(|selector| prefixes.contains(&selector.prefix))
        .map(|selector| selector.service)
}
