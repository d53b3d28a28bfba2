//! Changes the rules of hosts, each of which has its own copy. Performs no I/O.
//!
//! Every slice of rules here has one copy for each node of the observation, in its order.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::NodePair;
use super::store::StoredNetwork;
use crate::TestbedError;
use crate::membership::has_network;
use crate::port::mismatch;
use crate::reconcile::{Observation, ObservedNode};
use longhaul_agent::membership::MemberRole;
use longhaul_core::random::fnv1a;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{
    Expiry, LookupNode, NameScope, RefreshStamp, Regions, RuleChange, RuleError, Rules,
};
use longhaul_shaping::{ProtocolPorts, Row};

#[derive(Default)]
pub(super) struct RecordedChange {
    /// The paths that the change selects.
    pub(super) paths: BTreeSet<NodePair>,
    /// Set if the change heals a partition that none of the hosts has.
    pub(super) unknown: Option<RuleError>,
    /// The unnamed or unreachable members that act on a rule which `set --clear` has removed.
    pub(super) uncleared: BTreeSet<NodeName>,
}

/// Records a change in the copy of each host.
pub(super) fn record(
    stored: &StoredNetwork,
    observation: &Observation,
    copies: &mut [Rules],
    (change, regions): (&RuleChange, &Regions),
    base: &[Row],
) -> Result<RecordedChange, TestbedError> {
    let named = &observation.scope;
    let hosts = &observation.nodes;
    let number = hosts
        .iter()
        .map(|host| host.rules().last_change() + 1)
        .fold(stored.now.0, u64::max);
    let present: BTreeMap<_, _> = hosts
        .iter()
        .map(|host| (observation.name(host), host.rules()))
        .collect();
    // A holder may remember changes that only a host which has rebooted since had seen.
    let any_lacks_network = stored.agents().any(|(_, status)| !has_network(status));

    let mut paths = BTreeSet::new();
    let mut unknown = Vec::new();
    let mut uncleared = BTreeSet::new();
    let is_clearing = change.cleared_ports().is_some();
    // The distinct copies so far, each with a host that has recorded the change in it.
    let mut recorded: Vec<(Rules, usize)> = Vec::new();
    for (index, host) in hosts.iter().enumerate() {
        let scope = host.scope(named);
        let mut peers = scope.nodes.iter();
        let are_all_present = peers.all(|peer| present.contains_key(&peer.name))
            && !(any_lacks_network && has_network(&host.status));
        let mut rules = copies[index].clone();
        let name = observation.name(host);
        rules.begin_change(name, named, &present, are_all_present, number);

        let alike = recorded.iter().find(|(known, _)| known.is_alike(&rules));
        let selected = if let Some((_, peer)) = alike {
            rules.repeat_change(&copies[*peer]);
            Ok(Vec::new())
        } else {
            let before = rules.clone();
            let wider = is_clearing.then(|| with_departed_hosts(named, host, &rules));
            rules
                .record(change, wider.as_ref().unwrap_or(named), regions, base)
                .inspect(|_| recorded.push((before, index)))
        };
        match selected {
            Ok(selected) => paths.extend(selected),
            Err(error @ RuleError::NoSuchPartition(..)) => {
                // The host may have missed an earlier `heal`, and have caught up just now.
                if rules.partitions().eq(host.rules().partitions()) {
                    unknown.push(error);
                }
            }
            Err(error) => return Err(mismatch(error)),
        }

        if is_clearing {
            let senders = rules.senders_of_removed(&copies[index], &scope).into_iter();
            let is_missed = |name: &NodeName| {
                let node = named.nodes.iter().position(|node| node.name == *name);
                let may_return = |node| stored.absent.get(&node).is_some_and(|it| it.may_return);
                node.map_or_else(|| host.knows(name), may_return)
            };
            let senders = senders.map(|node| scope.nodes[node].name.clone());
            let missed = rules.note_uncleared(senders.filter(is_missed));
            uncleared.extend(missed.into_iter().filter(is_missed));
        }
        rules.set_standalone(!has_network(&host.status));
        copies[index] = rules;
    }

    paths.retain(|(from, to)| *from.max(to) < named.nodes.len());
    let is_unknown = unknown.len() == hosts.len();
    Ok(RecordedChange {
        paths,
        unknown: unknown.pop().filter(|_| is_unknown),
        uncleared,
    })
}

/// Adds the hosts of `rules` that have left the testbed. No command could remove their rules
/// otherwise.
fn with_departed_hosts(named: &NameScope, host: &ObservedNode, rules: &Rules) -> NameScope {
    let mut scope = named.clone();
    for name in rules.hosts_of_settings() {
        if !host.knows(name) && named.nodes.iter().all(|node| node.name != *name) {
            scope.nodes.push(Node {
                name: name.clone(),
                ipv4: None,
                ipv6: None,
                networks: Vec::new(),
            });
            scope.members.push(LookupNode {
                name: name.clone(),
                service: None,
                region: None,
            });
        }
    }
    scope
}

/// Extends the rules of each host to the nodes that a refresh adds to its network.
pub(super) fn admit_newcomers(observation: &Observation, copies: &mut [Rules]) {
    for (host, copy) in observation.nodes.iter().zip(copies) {
        let members = host.membership().into_iter().flat_map(|it| &it.members);
        let network = members.filter(|member| match member.role {
            MemberRole::Network => true,
            MemberRole::Rules => !has_network(&host.status),
            MemberRole::Former => false,
        });
        let network: BTreeSet<_> = network.map(|member| member.node.name.clone()).collect();
        if !network.is_empty() {
            copy.admit_newcomers(&network, &observation.scope);
        }
    }
}

/// Gives the hosts that have lost their rules, by a reboot or with their network, those that their
/// peers keep for them. So it does for a host that was left out, as no change has named it since.
pub(super) fn restore(stored: &StoredNetwork, observation: &Observation, copies: &mut [Rules]) {
    let any_has_network = stored.agents().any(|(_, status)| has_network(status));
    let is_intact = |host: &ObservedNode| {
        if any_has_network {
            has_network(&host.status) && !observation.was_left_out(host)
        } else {
            host.status.backend.is_some()
        }
    };
    let hosts = observation.nodes.iter().zip(copies);
    let (intact, lost): (Vec<_>, Vec<_>) = hosts
        .filter(|(host, _)| !stored.agentless.contains(&host.node))
        .partition(|(host, _)| is_intact(host));

    let peers: BTreeMap<&NodeName, &Rules> = intact
        .iter()
        .map(|(host, copy)| (observation.name(host), &**copy))
        .collect();
    let nodes = &observation.scope.nodes;
    let absent: BTreeSet<NodeName> = stored
        .absent
        .keys()
        .map(|node| nodes[*node].name.clone())
        .collect();
    for (host, copy) in lost {
        copy.restore(observation.name(host), &peers, &absent, stored.now);
    }
}

/// Describes the faults that a refresh brings back between hosts which had all lost them, and those
/// whose commands have left out a host.
pub(super) fn refresh_notes(observation: &Observation, copies: &[Rules]) -> BTreeSet<String> {
    let before = observation.nodes.iter().map(|host| host.rules().clone());
    let before = Rules::from_copies(before.collect()).labels();
    let after = Rules::from_copies(copies.to_vec());

    let mut notes = after.confinement_notes(&observation.scope);
    if observation
        .nodes
        .iter()
        .any(|host| !has_network(&host.status))
    {
        let restored = after.labels().into_iter().filter(|it| !before.contains(it));
        notes.extend(
            restored.map(|rule| format!("the {rule} is restored from another host's copy")),
        );
    }
    notes
}

/// Records that the hosts get the rows `base` at the time `now`. Their addresses do not count.
pub(super) fn stamp(copies: &mut [Rules], nodes: &[Node], base: &[Row], now: Expiry) {
    let mut matrix: u64 = 0;
    for (sender, row) in nodes.iter().zip(base) {
        for receiver in nodes {
            let path = row.to_node(receiver);
            for (service, impairment) in [(ProtocolPorts::All, path.all)].iter().chain(&path.ports)
            {
                let text = format!("{} {} {service} {impairment}", sender.name, receiver.name);
                matrix = matrix.wrapping_add(fnv1a(text.bytes()));
            }
        }
    }

    for copy in copies {
        copy.refresh = Some(RefreshStamp { time: now, matrix });
    }
}

/// Returns the senders of healed paths that miss the change. The `copies` remember them, so that a
/// second `heal` does not succeed without them.
pub(super) fn note_unhealed(
    named: &NameScope,
    hosts: &mut [(&ObservedNode, &mut Rules)],
    unreachable: &BTreeSet<NodeName>,
) -> BTreeSet<NodeName> {
    let known = hosts
        .iter()
        .filter_map(|(host, _)| host.membership())
        .flat_map(|known| &known.members);
    let unnamed: BTreeSet<NodeName> = known
        .clone()
        .map(|member| member.node.name.clone())
        .filter(|name| named.nodes.iter().all(|node| node.name != *name))
        .collect();
    let mut unhealed: BTreeSet<NodeName> = known
        .filter(|member| member.role == MemberRole::Former)
        .map(|member| member.node.name.clone())
        .collect();

    // Without a network, an earlier `heal` may have left these hosts nothing to remember with.
    let has_nothing = |host: &ObservedNode| {
        !has_network(&host.status) && host.rules().partitions().next().is_none()
    };
    if hosts.iter().all(|(host, _)| has_nothing(host)) {
        unhealed.extend(unreachable.iter().cloned());
    }

    let mut missed = BTreeSet::new();
    let are_alike = |a: &ObservedNode, b: &ObservedNode| {
        a.rules().is_alike(b.rules()) && a.scope(named) == b.scope(named)
    };
    for alike in hosts.chunk_by(|(a, _), (b, _)| are_alike(a, b)) {
        let (host, after) = &alike[0];
        let scope = host.scope(named);
        for (from, _) in after.healed_paths(host.rules(), &scope) {
            let name = &scope.nodes[from].name;
            if from >= named.nodes.len() || unreachable.contains(name) {
                missed.insert(name.clone());
            }
        }
    }
    for (_, copy) in hosts {
        unhealed.extend(copy.note_unhealed(&missed));
    }

    unhealed.retain(|name| unreachable.contains(name) || unnamed.contains(name));
    unhealed
}
