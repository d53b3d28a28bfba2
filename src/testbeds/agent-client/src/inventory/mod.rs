//! The inventory: a testbed's hosts, their addresses, and how to reach them. Performs no I/O.
//!
//! ```yaml
//! apiVersion: longhaul/v1
//! testbed: edge
//! defaults: {user: root, interface: auto}
//! hosts:
//!   - {name: paris, ssh: 192.0.2.11, addresses: [10.0.0.1, "fd00::1"]}
//!   - {name: tokyo, ssh: jump-tokyo, addresses: [10.0.0.2, "fd00::2"], networks: [10.42.2.0/24]}
//!   - {name: oslo, container: shop-db-1}
//! ```

mod document;
mod host_access;
pub mod name_list;
mod ssh_target;
mod validation;

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use longhaul_agent::protocol::ALL_INTERFACES;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::LookupNode;

pub use host_access::{ContainerName, Engine, HostAccess};
pub use name_list::NameListError;
pub use ssh_target::SshTarget;
pub use validation::is_interface_name;
pub use validation::parse;

/// Maximum number of hosts in a testbed, as each needs a local process.
pub const MAX_HOSTS: usize = 1_000;

/// The validated list of a testbed's hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// Name of the testbed, which hosts record as the owner of their delays.
    pub testbed: String,
    /// The command used to reach hosts, with its leading arguments; `None` for the user's `ssh`.
    pub ssh_command: Option<Vec<String>>,
    pub hosts: Vec<Host>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    pub name: NodeName,
    pub reach: HostAccess,
    /// The ssh target. For hosts that are not reached by ssh, it is just the host's name.
    pub ssh: SshTarget,
    /// Additional ssh options in `ssh_config` syntax, such as `IdentityFile=~/.ssh/edge`.
    pub ssh_options: Vec<String>,
    /// Path or name of the agent on the host; `None` if unspecified.
    pub agent: Option<String>,
    /// True if the agent may use `sudo -n` for rights that the login lacks.
    pub sudo: bool,
    pub interface: InterfaceChoice,
    /// Addresses in the networks to impair; empty for those of the interface, or for all.
    pub addresses: Vec<IpAddr>,
    /// Additional networks that are reached through the host.
    pub networks: Vec<IpNet>,
    /// The host's region, for tables of delays between regions.
    pub region: Option<String>,
    /// The pod's IP address, if the host is a Kubernetes pod. `ssh` then leads to the pod's cluster
    /// node, where the agent enters the pod's network namespace.
    pub pod: Option<IpAddr>,
}

impl Host {
    /// Returns the name and the region by which tables and plans select the host.
    pub fn lookup_node(&self) -> LookupNode {
        LookupNode {
            name: self.name.clone(),
            service: None,
            region: self.region.clone(),
        }
    }

    /// Returns `true` if this is a container whose traffic is delayed on all of its interfaces.
    pub(crate) fn has_all_interfaces(&self) -> bool {
        matches!(&self.interface, InterfaceChoice::Named(name) if name == ALL_INTERFACES)
    }

    /// Returns `true` if this is the machine of the containers. No inventory file can describe it.
    pub(crate) fn is_machine(&self) -> bool {
        self.reach == HostAccess::Address && self.has_all_interfaces()
    }

    /// Returns `true` if the host's agent is this very program, which therefore needs no ssh.
    pub(crate) fn is_this_machine(&self) -> bool {
        self.agent.as_deref() == Some(crate::ssh::OWN_PROGRAM)
    }

    /// Like [`for_ssh`](Self::for_ssh), for this machine, which its peers know as `target`.
    pub fn for_this_machine(name: NodeName, target: SshTarget, region: Option<String>) -> Self {
        Self {
            agent: Some(crate::ssh::OWN_PROGRAM.to_owned()),
            ..Self::for_ssh(name, target, region)
        }
    }

    /// Creates a host of a list, whose interfaces and addresses are discovered.
    pub fn for_ssh(name: NodeName, ssh: SshTarget, region: Option<String>) -> Self {
        Self {
            name,
            reach: HostAccess::Program,
            ssh,
            ssh_options: Vec::new(),
            agent: None,
            sudo: true,
            interface: InterfaceChoice::Auto,
            addresses: Vec::new(),
            networks: Vec::new(),
            region,
            pod: None,
        }
    }

    /// Creates a host for a container, with default settings.
    pub fn for_container(name: NodeName, container: ContainerName, region: Option<String>) -> Self {
        Self {
            reach: HostAccess::Container(container),
            ssh: SshTarget::named(name.as_str()),
            ssh_options: Vec::new(),
            agent: None,
            sudo: false,
            interface: InterfaceChoice::Auto,
            addresses: Vec::new(),
            networks: Vec::new(),
            region,
            pod: None,
            name,
        }
    }
}

/// Selects the interface that connects to the other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InterfaceChoice {
    Named(String),
    /// The interface that routes to the other nodes.
    Auto,
}

/// An error in an inventory, with its location and a remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}:{column}: {}", OneLine(message))]
pub struct InventoryError {
    pub file: String,
    /// Line number, starting at 1.
    pub line: u64,
    /// Column number, starting at 1.
    pub column: u64,
    pub message: String,
}

#[cfg(test)]
mod tests;
