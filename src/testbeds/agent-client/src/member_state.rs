//! Leaves the members of a testbed with its agents, and reads them back in this command's names.

use std::net::IpAddr;
use std::time::SystemTime;

use super::{HostTestbed, node_list};
use crate::inventory::Host;
use longhaul_agent::difference::Difference;
use longhaul_agent::host_protocol::{HostSettings, ROUTED_INTERFACES};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_agent::membership::{ListedHost, Member, MemberRole, Membership};
use longhaul_agent::protocol::{NodeStatus, Request};
use longhaul_core::message::Message;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::{Expiry, LookupNode, NameScope};
use longhaul_shaping::Row;
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::port::ConnectPurpose;
use longhaul_testbed::real_delays::PathBaselines;

/// The difference by which two readings of the same clocks may vary.
const MAX_LEAD_ERROR_MS: i64 = 5_000;

pub struct MemberState {
    pub(super) purpose: ConnectPurpose,
    /// The values of `--interface`.
    given_interfaces: Vec<String>,
    /// The name or address that ssh's configuration gives to each host.
    pub(super) host_names: Vec<Option<String>>,
    pub(super) push_messages: Vec<Message>,
    /// The last membership that each host reported. It outlasts a restart of the host.
    pub(super) stored: Vec<Option<Membership>>,
    /// True if another command has chosen other addresses since the nodes were built.
    pub(super) is_stale: bool,
    pub(super) layout: HostLayout,
    pub(super) new_baselines: PathBaselines,
    pub(super) new_owner: Option<MatrixOwner>,
    pub(super) clock_leads_ms: Vec<i64>,
    /// The last end among the delays and rules that the hosts have reported.
    last_end: Option<Expiry>,
}

impl MemberState {
    pub fn new(purpose: ConnectPurpose, hosts: usize, given_interfaces: &[String]) -> Self {
        let mut given_interfaces = given_interfaces.to_vec();
        given_interfaces.sort();
        given_interfaces.dedup();
        Self {
            purpose,
            given_interfaces,
            host_names: Vec::new(),
            push_messages: Vec::new(),
            stored: vec![None; hosts],
            is_stale: false,
            layout: HostLayout::default(),
            new_baselines: PathBaselines::new(),
            new_owner: None,
            clock_leads_ms: vec![0; hosts],
            last_end: None,
        }
    }

    /// Returns the interfaces that `node` is narrowed to. The choice lasts until the next `apply`.
    pub(super) fn interfaces(&self, node: NodeIndex) -> Vec<String> {
        let stored = self.stored[node]
            .as_ref()
            .or_else(|| self.stored.iter().flatten().next());
        stored
            .filter(|_| !self.purpose.replaces_network())
            .map_or(&self.given_interfaces, |stored| &stored.interfaces)
            .clone()
    }

    /// Describes why `--interface` cannot be followed.
    pub(super) fn interface_conflict(&self) -> Option<String> {
        let hosts = &self.layout.hosts;
        let other = hosts.iter().find(|host| {
            !self.given_interfaces.is_empty() && host.allowed != self.given_interfaces
        });
        if let Some(host) = other {
            let current = if host.allowed.is_empty() {
                "all its networks".to_owned()
            } else {
                host.allowed.join(", ")
            };
            return Some(format!(
                "the agent of `{}` impairs {current}; leave out --interface, or clear the hosts first",
                host.name
            ));
        }
        let unknown = self.given_interfaces.iter().find(|name| {
            hosts
                .iter()
                .all(|host| host.is_surveyed() && !host.survey.interfaces.contains_key(*name))
        })?;
        Some(format!(
            "--interface: no host has an interface `{unknown}` that is up; `ip address` on a host lists them"
        ))
    }

    /// Returns what `node`, or else any peer, has stored about it.
    pub(super) fn member(&self, node: NodeIndex, name: &NodeName) -> Option<&Member> {
        let mut copies = self.stored[node].iter().chain(self.stored.iter().flatten());
        copies.find_map(|stored| stored.find(name))
    }

    /// Returns the addresses that `node`, or else any peer, has stored for it.
    pub(super) fn addresses(&self, node: NodeIndex, name: &NodeName) -> Vec<IpAddr> {
        self.member(node, name).map_or_else(Vec::new, |member| {
            [false, true]
                .into_iter()
                .flat_map(|ipv6| node_list::host_addresses(&member.node, ipv6))
                .collect()
        })
    }

    fn is_known_by_login(&self, node: NodeIndex, host: &Host) -> bool {
        self.stored[node]
            .as_ref()
            .is_some_and(|stored| has_same_login(&stored.members[stored.own], host))
    }

    /// Combines the addresses that were `found` with those that the current delays refer to.
    pub(super) fn choose_addresses(
        &mut self,
        node: NodeIndex,
        host: &Host,
        found: Vec<IpAddr>,
        is_holding: bool,
    ) -> Vec<IpAddr> {
        if self.stored[node].is_none() {
            return found;
        }

        let mut stored = self.addresses(node, &host.name);
        if self.purpose.replaces_network() && !is_holding {
            stored.retain(|address| found.contains(address));
        } else if self.layout.peers(node).next().is_none() {
            // Without peers, an address that all hosts have looks like an own one.
            return stored;
        }
        let current = self.layout.updated_addresses(node, stored.clone(), &found);
        if self.purpose == ConnectPurpose::Change
            && !is_holding
            && !self.is_known_by_login(node, host)
        {
            // Peers can recognise this host only by its addresses, so a vanished one must stay.
            stored.retain(|address| {
                !self.layout.owners.contains_key(address) && !current.contains(address)
            });
            return [current, stored].concat();
        }
        if self.purpose != ConnectPurpose::Inspect {
            return current;
        }

        if current != stored {
            let moved = node_list::node(host, &current);
            self.layout.moved.insert(node, moved);
        }
        stored
    }
}

impl HostTestbed {
    /// Returns the hosts as rules select them.
    pub(super) fn scope(&self) -> NameScope {
        let members = self.starter.inventory.hosts.iter().map(|host| LookupNode {
            name: host.name.clone(),
            service: None,
            region: host.region.clone(),
        });
        NameScope {
            nodes: self.nodes.clone(),
            members: members.collect(),
            ..NameScope::default()
        }
    }

    /// Like [`scope`](Self::scope), with the further members that `node` knows.
    pub(super) fn scope_of(&self, node: NodeIndex) -> NameScope {
        match self
            .members
            .as_ref()
            .and_then(|members| members.stored[node].as_ref())
        {
            Some(stored) => stored.extend(&self.scope()),
            None => self.scope(),
        }
    }

    /// Rewrites a status in this command's names, and adds any route that misses the delays.
    pub(super) fn adopt_status(&mut self, node: NodeIndex, status: &mut NodeStatus) {
        let Some(mut stored) = status.membership().cloned() else {
            return;
        };
        let scope = self.scope();
        let (Some(members), Some(member)) = (&mut self.members, &mut status.member) else {
            return;
        };

        // The agent converts its end with the lead that its clock had at the last change.
        let step_ms = members.clock_leads_ms[node] - member.settings.clock_lead_ms;
        if step_ms.abs() > MAX_LEAD_ERROR_MS {
            member.end_ms = member.end_ms.map(|end| end.saturating_add_signed(-step_ms));
        }

        let rules_end = status.intent.rules().last_expiry();
        members.last_end = members
            .last_end
            .max(member.end_ms.map(Expiry))
            .max(rules_end);

        let hosts = &self.starter.inventory.hosts;
        // A holder follows its hosts to new addresses.
        let are_labels = self.starter.inventory.is_name_list() && self.recovery.held.is_empty();
        // Engines give a container's address to the next one.
        if let Some(mut names) = stored.translate(
            &scope,
            node,
            |peer| !hosts[peer].reach.is_local(),
            |member, peer| has_same_login(member, &hosts[peer]),
            are_labels,
        ) {
            member.settings.membership = Some(stored.clone());
            // The labels of a list are no reason to move a fault.
            if self.starter.inventory.is_name_list() {
                for (_, now) in &mut names {
                    now.region = None;
                }
            }
            status.intent.rename(&names);
        }
        if node < members.layout.hosts.len() && !member.settings.interfaces.is_empty() {
            let interfaces: Vec<String> = member.settings.interfaces.iter().cloned().collect();
            let missed = members.layout.missed_route(node, &interfaces, |address| {
                impairs(status.intent.row(), address)
            });
            status
                .differences
                .extend(missed.map(Difference::MissedRoute));
        }
        let own = |known: &Membership| known.members[known.own].node.clone();
        members.is_stale |= members.stored[node].as_ref().map(own) != Some(own(&stored));
        members.stored[node] = Some(stored);
    }

    /// Gives the intent of `request` the host's interfaces and members, unless it has its earlier
    /// ones for a rollback.
    pub(super) fn add_settings(&self, node: NodeIndex, request: &mut Request) {
        let is_dry_run = matches!(request, Request::Compare { .. });
        if let Some(intent) = request.intent_mut().filter(|intent| intent.host.is_none()) {
            intent.host = self.settings_for(node, intent, is_dry_run).map(Box::new);
        }
    }

    fn settings_for(
        &self,
        node: NodeIndex,
        intent: &NodeIntent,
        is_dry_run: bool,
    ) -> Option<HostSettings> {
        let members = self.members.as_ref()?;
        let mut settings = HostSettings {
            clock_lead_ms: members.clock_leads_ms[node],
            is_addition: !members.purpose.replaces_network()
                || self.recovery.is_repairing
                || intent.differs_from_base(),
            membership: (!is_dry_run).then(|| self.membership(members, node, intent.base())),
            ..members.layout.settings(node)
        };
        if settings.interfaces.is_empty()
            && self.interfaces[node].as_ref()?.interface == ROUTED_INTERFACES
        {
            // No peer is reachable, but the intent needs an interface to stay with.
            let view = &members.layout.hosts[node];
            settings.interfaces.extend(
                view.impaired
                    .iter()
                    .find_map(|address| view.interface_of(*address))
                    .map(str::to_owned),
            );
        }
        Some(settings)
    }

    /// Returns the members that `node` keeps with `base`. A rule keeps no host in the network.
    fn membership(&self, members: &MemberState, node: NodeIndex, base: &Row) -> Membership {
        let stored = members.stored[node].as_ref();
        let is_network = members.purpose.replaces_network();
        let is_list = self.starter.inventory.is_name_list();
        let named = self.nodes.iter().enumerate().map(|(peer, now)| {
            let known = stored.and_then(|stored| stored.find(&now.name));
            let now = known
                .filter(|_| now.addresses().next().is_none())
                .map_or(now, |stopped| &stopped.node);
            // A host that has changed its address is taken to be where it was.
            let same_path = known.filter(|known| {
                let before = known.node.addresses().next();
                before == now.addresses().next()
                    || before.is_some_and(|address| members.layout.has_left(peer, address))
            });
            let host = &self.starter.inventory.hosts[peer];
            Member {
                node: now.clone(),
                region: host.region.clone(),
                role: if is_network {
                    MemberRole::Network
                } else {
                    known.map_or(MemberRole::Rules, |known| known.role)
                },
                target: is_list.then(|| host.ssh.to_string()),
                listed: (!is_list && self.is_ssh_host(peer)).then(|| ListedHost {
                    target: host.ssh.to_string(),
                }),
                public: if members.layout.hosts[peer].is_surveyed() {
                    members.layout.public_by_name(peer)
                } else {
                    known.map_or_default(|known| known.public.clone())
                },
                kept_until: None,
                baseline: members
                    .new_baselines
                    .get(&(node, peer))
                    .or_else(|| same_path?.baseline.as_ref())
                    .cloned(),
            }
        });
        let unnamed = stored
            .into_iter()
            .flat_map(|stored| stored.unnamed(&self.nodes))
            .filter(|member| {
                member
                    .kept_until
                    .is_none_or(|end| SystemTime::now() < end.time())
            })
            .map(|member| {
                let is_left_out = is_network
                    && !member
                        .node
                        .addresses()
                        .any(|address| impairs(base, address));
                if !is_left_out {
                    return member.clone();
                }
                Member {
                    role: MemberRole::Former,
                    kept_until: member.kept_until.or(members.last_end),
                    ..member.clone()
                }
            });
        Membership {
            own: node,
            members: named.chain(unnamed).collect(),
            interfaces: members.interfaces(node),
            owner: if is_network {
                members.new_owner.clone()
            } else {
                stored.and_then(|stored| stored.owner.clone())
            },
        }
    }
}

fn impairs(row: &Row, address: IpAddr) -> bool {
    row.paths
        .iter()
        .flat_map(|path| &path.selectors)
        .any(|selector| selector.prefix.contains(&address))
}

/// Returns `true` if this command names `host` just as the one that stored `member`.
fn has_same_login(member: &Member, host: &Host) -> bool {
    let listed = member.listed.as_ref().map(|listed| &listed.target);
    member.node.name == host.name
        && member.target.as_ref().or(listed) == Some(&host.ssh.to_string())
}
