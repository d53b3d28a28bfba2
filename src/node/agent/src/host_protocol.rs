//! The messages by which a command learns a host's networks, and leaves its state with the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::membership::Membership;
use longhaul_shaping::PacketSelector;

/// The interface name that means those of [`HostSettings::interfaces`]. No real name has a colon.
/// If a client sends no settings, the agent derives them from [its routes](crate::peer_routes).
pub const ROUTED_INTERFACES: &str = "auto:routes";

/// Returns the words for what a daemon with this interface name impairs.
pub(crate) fn daemon_scope(interface: &str) -> &str {
    if interface == ROUTED_INTERFACES {
        "this host"
    } else {
        interface
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SurveyRequest {
    /// Host names to resolve.
    pub names: BTreeSet<String>,
    /// Addresses whose routes to look up.
    pub destinations: BTreeSet<IpAddr>,
}

/// The networks of a host, as it sees them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The interfaces that are up, by name.
    pub interfaces: BTreeMap<String, HostInterface>,
    /// The addresses of each name. A name is missing if the resolver did not answer in time.
    pub names: BTreeMap<String, Vec<IpAddr>>,
    /// The routes to the destinations, except for own and unreachable ones.
    pub routes: BTreeMap<IpAddr, HostRoute>,
    /// True if the keeper belongs to a login, with which systemd may end it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_login: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostInterface {
    /// The driver, such as `bridge`; empty for hardware.
    pub kind: String,
    /// The bridge or bond that this is a port of.
    pub controller: Option<String>,
    pub addresses: Vec<IpAddr>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub link_local: Vec<IpAddr>,
    /// The ways in which other programs' filters may conflict with an impairment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRoute {
    pub interface: String,
    pub gateway: Option<IpAddr>,
    /// The interfaces that some packets take instead, by policy or multipath routing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub alternatives: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub alternative_gateways: BTreeSet<IpAddr>,
}

/// The settings of a host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostSettings {
    /// The interfaces that lead to the peers.
    pub interfaces: BTreeSet<String>,
    /// Destinations that only this interface may impair, as their packets then pass a second one.
    /// The first address of a network stands for all.
    pub stacked: BTreeMap<IpAddr, String>,
    /// Further addresses of peers, each with the network whose impairments it gets.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub aliases: BTreeMap<IpAddr, IpNet>,
    /// The outer packets of impaired tunnels, which must not be impaired again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tunnelled: BTreeSet<PacketSelector>,
    /// The packets of longhaul's own ssh connections, which pass a path that is cut.
    pub control: BTreeSet<PacketSelector>,
    /// The link-local addresses of the peers, each with an impaired address of its host.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub link_local: BTreeMap<IpAddr, IpAddr>,
    /// The lead of the host's clock over the one that the ends of new rules refer to.
    pub clock_lead_ms: i64,
    /// The testbed's members and owner; `None` in a dry run. With them, the host's temporary rules
    /// outlast its leases, and the time of a detach request counts from that request.
    pub membership: Option<Membership>,
    /// True if the interfaces and connections of earlier commands remain.
    pub is_addition: bool,
}

impl HostSettings {
    pub(crate) fn add(&mut self, earlier: &Self) {
        self.interfaces.extend(earlier.interfaces.iter().cloned());
        self.control.extend(&earlier.control);
        self.aliases.extend(&earlier.aliases);
        self.tunnelled.extend(&earlier.tunnelled);
        // A host that has a new address of this kind no longer needs its old one.
        let described: BTreeSet<IpAddr> = self.link_local.values().copied().collect();
        for (alias, address) in &earlier.link_local {
            if !described.contains(address) {
                self.link_local.entry(*alias).or_insert(*address);
            }
        }
        for (address, interface) in &earlier.stacked {
            self.stacked
                .entry(*address)
                .or_insert_with(|| interface.clone());
        }
    }
}

/// The part of a status that only the members of a testbed of hosts have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub settings: HostSettings,
    /// The end of the applied network, unless a running command holds it, in milliseconds since
    /// the Unix epoch on the clock of the last command that changed the host.
    pub end_ms: Option<u64>,
}
