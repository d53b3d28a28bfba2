//! Decides which addresses belong to a host. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::layout::{HostLayout, HostView};
use longhaul_core::topology::NodeIndex;
use longhaul_tc::netlink::tunnels::TUNNELS;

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

    /// Returns the interfaces that have these addresses, or else lead to them.
    fn interfaces_toward(&self, addresses: &[IpAddr]) -> Vec<String> {
        let interfaces = addresses.iter().filter_map(|address| {
            let routed = || Some(self.survey.routes.get(address)?.interface.as_str());
            self.interface_of(*address).or_else(routed)
        });
        let distinct: BTreeSet<&str> = interfaces.collect();
        distinct.into_iter().map(str::to_owned).collect()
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

    /// Returns the public addresses of `node` by the names that stand for them.
    pub fn public_by_name(&self, node: NodeIndex) -> BTreeMap<String, Vec<IpAddr>> {
        let host = &self.hosts[node];
        let mut by_name = BTreeMap::new();
        if host.public.is_empty() {
            return by_name;
        }
        for name in &host.ssh_names {
            let mut addresses = Vec::from_iter(self.resolved(node, std::slice::from_ref(name)));
            addresses.retain(|address| host.public.contains(address));
            by_name.extend((!addresses.is_empty()).then(|| (name.clone(), addresses)));
        }
        by_name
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

    /// Finds the interfaces that the listed addresses and allowed interfaces select, once the
    /// routes are known. A host with neither takes those that lead to the others' networks. So does
    /// one whose addresses all lie behind a router, as they may be mistyped instead of public.
    pub fn select_networks(&mut self) {
        for node in 0..self.hosts.len() {
            let host = &self.hosts[node];
            if !host.is_surveyed() {
                continue;
            }
            let mut direct = host.listed.clone();
            direct.retain(|address| {
                let route = host.survey.routes.get(address);
                route.is_none_or(|route| route.gateway.is_none())
            });
            let mut selected = host.interfaces_toward(&direct);
            if selected.is_empty() {
                selected.clone_from(&host.allowed);
            }
            let mut translated = host.listed.clone();
            translated.retain(|address| {
                !self.owners.contains_key(address)
                    && !self.is_misplaced(node, *address)
                    && !host.public.contains(address)
            });
            self.hosts[node].selected = selected;
            self.hosts[node].public.extend(translated);
        }

        let selected: Vec<IpAddr> = (0..self.hosts.len())
            .flat_map(|node| {
                let host = &self.hosts[node];
                let own = self.own_addresses(node);
                own.filter(|(_, interface)| host.selected.iter().any(|it| it == interface))
            })
            .map(|(address, _)| address)
            .collect();
        for host in self.hosts.iter_mut().filter(|it| it.selected.is_empty()) {
            host.selected = host.interfaces_toward(&selected);
            if host.selected.is_empty() {
                host.selected = host.interfaces_toward(&host.listed);
            }
        }
    }

    /// Returns `true` if a peer of `node` reaches `address` by an interface that it may not impair.
    fn is_on_other_network(&self, node: NodeIndex, address: IpAddr) -> bool {
        self.peers(node).any(|(_, peer)| {
            let route = peer.survey.routes.get(&address);
            !peer.allowed.is_empty()
                && route.is_some_and(|it| !peer.allowed.contains(&it.interface))
        })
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
                if !host.selected.is_empty() {
                    return host.selected.iter().any(|selected| selected == interface);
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
        if host.selected.is_empty()
            && chosen
                .iter()
                .any(|address| host.is_tunnelled(*address) == needs_tunnel)
        {
            chosen.retain(|address| host.is_tunnelled(*address) == needs_tunnel);
        }
        let has_login_network =
            host.selected.is_empty() || ssh.is_some_and(|ssh| chosen.contains(&ssh));
        chosen.extend(host.public.iter().filter(|address| {
            host.listed.contains(address)
                || has_login_network && !self.is_on_other_network(node, **address)
        }));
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
                (host.listed.iter().position(|listed| listed == address)).unwrap_or(usize::MAX),
                !named.contains(address),
                !is_direct,
                ssh != Some(*address),
            )
        });
        chosen
    }
}
