//! Gives each host the addresses that its peers must impair, from the layout and the stored
//! members.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::member_state::MemberState;
use super::node_list::HostProblem;
use super::{HostTestbed, node_list};
use crate::inventory::{Host, HostAccess};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::layout::{HostLayout, HostView};
use longhaul_testbed::phrases::first_items;
use longhaul_testbed::port::ConnectPurpose;
use longhaul_testbed::{TestbedError, ping};

type HostProblems = Vec<(NodeIndex, HostProblem)>;

impl HostTestbed {
    /// Builds the nodes, and completes the layout. Returns the problems of single hosts, the first
    /// of which is also the layout's obstacle.
    pub(super) fn build_nodes(
        &mut self,
        members: &mut MemberState,
    ) -> Result<HostProblems, TestbedError> {
        let answering = self.answering_addresses(members);
        let mut inventory = self.starter.inventory.clone();
        let is_name_list = inventory.is_name_list();
        let is_holding = !self.recovery.held.is_empty();

        let mut reported = self.interfaces.clone();
        let mut problems = HostProblems::new();
        for (node, host) in inventory.hosts.iter_mut().enumerate() {
            let view = &members.layout.hosts[node];
            if view.is_surveyed() {
                problems.extend(foreign_address(&members.layout, node));
                let found = members.layout.choose_addresses(node, &answering);
                host.addresses = members.choose_addresses(node, host, found, is_holding);
                reported[node] = None;
                if host.addresses.is_empty() {
                    let message = no_address(&members.layout.hosts[node]);
                    problems.push((node, HostProblem::NoAddress(message)));
                }
            } else if host.reach != HostAccess::Program {
                // The engine knows the addresses of a container.
            } else if !self.is_connected(node) {
                host.addresses = last_addresses(members, node, host);
                reported[node].take_if(|place| place.addresses.is_empty());
            }
        }

        let (nodes, node_problems) = node_list::build_all(&inventory, &reported);
        self.nodes = if node_problems.is_empty() {
            nodes
        } else {
            node_list::build(&inventory, &vec![None; reported.len()])?
        };
        problems.extend(node_problems);
        for ((view, host), place) in members
            .layout
            .hosts
            .iter_mut()
            .zip(inventory.hosts)
            .zip(reported)
        {
            view.impaired = place
                .filter(|_| host.addresses.is_empty())
                .map_or(host.addresses, |place| place.addresses);
        }
        if members.purpose != ConnectPurpose::Inspect {
            problems.extend(missed_routes(&members.layout, is_name_list));
        }

        let first = problems.first().map(|(_, problem)| problem.to_string());
        members.layout.obstacle = members.interface_conflict().or(first);
        complete_layout(members);
        Ok(problems)
    }

    /// Returns those addresses of hosts behind NAT that answer a peer. The private ones may be in
    /// another cloud, and a firewall may close the public ones.
    fn answering_addresses(&mut self, members: &MemberState) -> BTreeSet<IpAddr> {
        let mut targets = ping::Targets::new();
        for (node, host) in members.layout.hosts.iter().enumerate() {
            if let Some((peer, _)) = members.layout.peers(node).next()
                && !host.public.is_empty()
                && members.stored[node].is_none()
            {
                targets
                    .entry(peer)
                    .or_default()
                    .extend(members.layout.choose_addresses(node, &BTreeSet::new()));
            }
        }
        let replies =
            ping::run(self, &targets, Duration::ZERO).or_log("cannot ping the public addresses");
        replies
            .into_iter()
            .flatten()
            .map(|((_, address), _)| address)
            .collect()
    }
}

/// Adds the warnings and the ssh connections, which depend on the impaired addresses.
fn complete_layout(members: &mut MemberState) {
    let layout = &mut members.layout;
    for (node, host) in layout.hosts.iter().enumerate() {
        for interface in layout.settings(node).interfaces {
            tracing::debug!(
                "[{}] using interface {interface}, as it leads to a peer",
                host.name
            );
        }
    }

    if members.purpose != ConnectPurpose::Inspect {
        layout.warnings.extend(layout.router_warnings());
        layout.warnings.extend(crate::host_warnings::find(layout));
    }
    layout.ssh_origins = (0..layout.hosts.len())
        .filter_map(|node| Some((node, layout.find_ssh_origin(node)?)))
        .collect();
    members.is_stale = false;
}

/// Returns the addresses of a host that does not answer. A refresh leaves out those that another
/// host has got since.
fn last_addresses(members: &MemberState, node: NodeIndex, host: &Host) -> Vec<IpAddr> {
    let mut addresses = members.addresses(node, &host.name);
    let is_guessed = addresses.is_empty();
    if is_guessed {
        addresses.clone_from(&host.addresses);
    }
    if is_guessed || members.purpose == ConnectPurpose::Refresh {
        addresses.retain(|address| !members.layout.owners.contains_key(address));
    }
    addresses
}

/// Finds a listed address of `node` that another host has, as their names may be swapped.
fn foreign_address(layout: &HostLayout, node: NodeIndex) -> Option<(NodeIndex, HostProblem)> {
    let host = &layout.hosts[node];
    host.listed.iter().find_map(|address| {
        let owner = layout.owners.get(address)?.filter(|owner| *owner != node)?;
        let other = &layout.hosts[owner].name;
        Some((
            node,
            HostProblem::foreign_address(*address, &host.name, other),
        ))
    })
}

fn no_address(host: &HostView) -> String {
    if host.selected.is_empty() {
        return format!(
            "`{}` has no address that the other hosts lack; name it by its public address",
            host.name
        );
    }
    let known = host
        .survey
        .interfaces
        .iter()
        .filter(|(_, interface)| !interface.addresses.is_empty());
    format!(
        "`{}` has no address of its own on {}; its interfaces with addresses are {}",
        host.name,
        host.selected.join(", "),
        first_items(known.map(|(name, _)| name.clone()))
    )
}

/// Finds the hosts that are restricted to interfaces which a route to a peer misses.
fn missed_routes(layout: &HostLayout, is_name_list: bool) -> HostProblems {
    let remedy = if is_name_list {
        "clear the hosts, and add that interface to --interface or leave the option out"
    } else {
        "correct `interface` or `addresses` in the inventory"
    };

    let hosts = layout.hosts.iter().enumerate();
    let restricted = hosts.filter(|(_, host)| !host.allowed.is_empty());
    restricted
        .filter_map(|(node, host)| {
            let missed = layout.missed_route(node, &host.allowed, |_| true)?;
            Some((
                node,
                HostProblem::WrongDescription(format!("{missed}; {remedy}")),
            ))
        })
        .collect()
}
