//! Decides which addresses belong to a host that is given only by name. Performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::layout::{HostLayout, HostView};
use longhaul_core::topology::NodeIndex;

/// Interfaces that wrap packets into others, which then take another interface.
const TUNNELS: [&str; 14] = [
    "geneve",
    "gre",
    "gretap",
    "ip6gre",
    "ip6gretap",
    "ip6tnl",
    "ipip",
    "ovpn",
    "sit",
    "tun",
    "vti",
    "vxlan",
    "wireguard",
    "xfrm",
];

impl HostView {
    pub(super) fn is_tunnel(&self, name: &str) -> bool {
        self.survey.interfaces.iter().any(|(own, interface)| {
            // The `tun` ports of a bridge lead to virtual machines.
            let is_port = interface.controller.as_deref() == Some(name) && interface.kind != "tun";
            (own == name || is_port) && TUNNELS.contains(&interface.kind.as_str())
        })
    }

    pub(super) fn is_tunnelled(&self, address: IpAddr) -> bool {
        self.interface_of(address)
            .is_some_and(|name| self.is_tunnel(name))
    }

    /// Returns the host's own address at which ssh has reached it from elsewhere.
    fn ssh_address(&self) -> Option<IpAddr> {
        self.ssh
            .map(|ssh| ssh.server.ip())
            .filter(|address| self.interface_of(*address).is_some())
    }
}

impl HostLayout {
    /// Returns the addresses that the peers of `node` find under any of the `names`.
    pub fn resolved(&self, node: NodeIndex, names: &[String]) -> BTreeSet<IpAddr> {
        let answers = self
            .peers(node)
            .flat_map(|(_, peer)| names.iter().filter_map(|name| peer.survey.names.get(name)));
        answers
            .flatten()
            .copied()
            .filter(|address| !address.is_loopback() && !address.is_unspecified())
            .collect()
    }

    /// Finds the addresses by which hosts are named, but which none has, as behind NAT. One that
    /// several hosts go by is that of their gateway.
    pub(super) fn find_public_addresses(&mut self) {
        let named: Vec<BTreeSet<IpAddr>> = self
            .hosts
            .iter()
            .enumerate()
            .map(|(node, host)| self.resolved(node, &host.ssh_names))
            .collect();
        for (host, own) in self
            .hosts
            .iter_mut()
            .zip(&named)
            .filter(|(host, _)| host.is_surveyed())
        {
            host.public = own
                .iter()
                .copied()
                .filter(|address| {
                    !self.owners.contains_key(address)
                        && named.iter().filter(|other| other.contains(address)).count() == 1
                })
                .collect();
        }
    }

    /// Returns `true` if a peer has `node` as its gateway to `address`, outside a tunnel.
    fn is_routed_to(&self, node: NodeIndex, address: IpAddr) -> bool {
        let mut gateways = self
            .peers(node)
            .filter_map(|(_, peer)| peer.survey.routes.get(&address))
            .flat_map(|route| {
                route
                    .gateway
                    .iter()
                    .chain(&route.alternative_gateways)
                    .copied()
            });
        gateways.any(|gateway| {
            self.owners.get(&gateway) == Some(&Some(node))
                && !self.hosts[node].is_tunnelled(gateway)
        })
    }

    /// Updates the `stored` addresses of a host with those that were `found`. One that has merely
    /// vanished stays until another replaces it, as its interface may come up again.
    pub fn updated_addresses(
        &self,
        node: NodeIndex,
        mut stored: Vec<IpAddr>,
        found: &[IpAddr],
    ) -> Vec<IpAddr> {
        let mut added = found.to_vec();
        added.retain(|address| !stored.contains(address));

        let mut still_named = Vec::new();
        stored.retain(|address| {
            if let Some(owner) = self.owners.get(address) {
                return owner.is_none_or(|owner| owner == node);
            }

            let is_replaced = added
                .iter()
                .any(|new| self.owners.contains_key(new) && new.is_ipv6() == address.is_ipv6());
            if !is_replaced || !self.hosts[node].public.contains(address) {
                return !is_replaced;
            }
            // A former address that the host's name still resolves to looks like one of NAT.
            let mut routes = self
                .peers(node)
                .filter_map(|(_, peer)| peer.survey.routes.get(address));
            let is_translated = routes.all(|route| route.gateway.is_some());
            if !is_translated {
                still_named.push(*address);
            }
            is_translated
        });
        [stored, added, still_named].concat()
    }

    /// Returns `true` if `address` leads to the host `node` no more, as far as that host has said.
    pub fn has_left(&self, node: NodeIndex, address: IpAddr) -> bool {
        let host = &self.hosts[node];
        host.is_surveyed()
            && host.interface_of(address).is_none()
            && !host.public.contains(&address)
    }

    /// Returns `true` if a host lacks an address, and no router lies before it that could translate
    /// it.
    pub fn is_misplaced(&self, node: NodeIndex, address: IpAddr) -> bool {
        let mut routes = self
            .peers(node)
            .filter_map(|(_, peer)| peer.survey.routes.get(&address));
        self.hosts[node].interface_of(address).is_none()
            && routes.any(|route| route.gateway.is_none())
    }

    /// Returns the addresses that an inventory has `listed` for a host, unless the host has given
    /// up all of one family. Those of its `interface` then take their place. `were_own` are the
    /// listed addresses that it is known to have had.
    pub fn follow_listed(
        &self,
        node: NodeIndex,
        listed: &[IpAddr],
        were_own: &[IpAddr],
        interface: &str,
    ) -> Vec<IpAddr> {
        let mut addresses = listed.to_vec();
        for ipv6 in [false, true] {
            let mut family = listed.iter().filter(|address| address.is_ipv6() == ipv6);
            // An address that another member has may be a mistake in the inventory.
            let has_moved = family.clone().all(|it| !self.owners.contains_key(it))
                && family.any(|it| were_own.contains(it) || self.is_misplaced(node, *it));
            let current: Vec<IpAddr> = self
                .own_addresses(node)
                .filter(|(address, own)| *own == interface && address.is_ipv6() == ipv6)
                .map(|(address, _)| address)
                .collect();

            if has_moved && !current.is_empty() {
                addresses.retain(|address| address.is_ipv6() != ipv6);
                addresses.extend(current);
            }
        }
        addresses
    }

    /// Returns the addresses to impair, with the best one for probes first. For a host behind
    /// NAT, `answering` has those that reply to pings.
    pub fn choose_addresses(&self, node: NodeIndex, answering: &BTreeSet<IpAddr>) -> Vec<IpAddr> {
        let host = &self.hosts[node];
        // The name that the user typed is the one that programs use. `HostName` is only for ssh.
        let typed: Vec<String> = host
            .ssh_names
            .iter()
            .take(1)
            .chain([&host.name])
            .cloned()
            .collect();
        let named = self.resolved(node, &typed);
        let ssh = host.ssh_address();
        let mut chosen: Vec<IpAddr> = self
            .own_addresses(node)
            .filter(|(address, interface)| {
                if !host.allowed.is_empty() {
                    return host.allowed.iter().any(|allowed| allowed == interface);
                }
                // The bridge of local containers or virtual machines may have the address of a
                // stranger in a peer's network.
                host.survey.interfaces[*interface].kind != "bridge"
                    || self.faces_peers(node, interface)
                    || self.is_routed_to(node, *address)
                    || named.contains(address)
                    || ssh == Some(*address)
            })
            .map(|(address, _)| address)
            .collect();
        // Impairing a tunnel and the network beneath it would double the delay. If ssh needs the
        // tunnel, its outer addresses are unknown.
        let needs_tunnel = ssh
            .or_else(|| {
                chosen
                    .iter()
                    .copied()
                    .find(|address| named.contains(address))
            })
            .is_some_and(|address| host.is_tunnelled(address));
        if host.allowed.is_empty()
            && chosen
                .iter()
                .any(|address| host.is_tunnelled(*address) == needs_tunnel)
        {
            chosen.retain(|address| host.is_tunnelled(*address) == needs_tunnel);
        }
        if host.allowed.is_empty() || ssh.is_some_and(|ssh| chosen.contains(&ssh)) {
            chosen.extend(&host.public);
        }
        chosen.sort_by_cached_key(|address| {
            let routes: Vec<_> = self
                .peers(node)
                .map(|(_, peer)| peer.survey.routes.get(address))
                .collect();
            let is_public = host.public.contains(address);
            let is_usable = routes.iter().all(Option::is_some)
                && (host.public.is_empty() || answering.contains(address));
            let is_direct = routes.iter().flatten().all(|route| route.gateway.is_none());
            (
                !is_usable,
                // Programs cannot listen on a public address.
                is_public,
                !named.contains(address),
                !is_direct,
                ssh != Some(*address),
            )
        });
        chosen
    }
}
