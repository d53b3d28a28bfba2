//! The unvalidated inventory file, with the source location of each field.

use serde::Deserialize;

use longhaul_core::yaml::Located;

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct InventoryDocument {
    /// Version of the format: `longhaul/v1`.
    pub(super) api_version: Located<String>,
    /// Name under which the hosts keep the delays.
    pub(super) testbed: Located<String>,
    /// Command that replaces `ssh`, such as `[ssh, -F, edge.conf]`.
    pub(super) ssh_command: Option<Located<Vec<String>>>,
    /// Settings for all ssh hosts.
    #[serde(default)]
    pub(super) defaults: HostDefaults,
    /// Nodes of the testbed.
    pub(super) hosts: Located<Vec<HostEntry>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::Inventory: InventoryDocument);

#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct HostDefaults {
    /// User name for ssh.
    pub(super) user: Option<Located<String>>,
    /// Port of the ssh server.
    pub(super) port: Option<Located<i64>>,
    /// Options for ssh, such as `[IdentityFile=~/.ssh/edge]`.
    pub(super) ssh_options: Vec<Located<String>>,
    /// Path of an installed agent.
    pub(super) agent: Option<Located<String>>,
    /// `false` forbids `sudo -n`, which otherwise supplies the rights that the login lacks.
    pub(super) sudo: Option<bool>,
    /// Name of the interface, or `auto` for the one that leads to the other nodes.
    pub(super) interface: Option<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct HostEntry {
    /// Name of the host in the matrix.
    pub(super) name: Located<String>,
    /// Destination for ssh, as `user@host:port` or an alias. Default: the name.
    pub(super) ssh: Option<Located<String>>,
    /// Local container, instead of `ssh`.
    pub(super) container: Option<Located<String>>,
    /// Name or path of a local network namespace, instead of `ssh`.
    pub(super) netns: Option<Located<String>>,
    /// Address of a host without an agent, instead of `ssh`.
    pub(super) address: Option<Located<String>>,
    /// Options for ssh, such as `[IdentityFile=~/.ssh/edge]`.
    #[serde(default)]
    pub(super) ssh_options: Vec<Located<String>>,
    /// Path of an installed agent.
    pub(super) agent: Option<Located<String>>,
    /// `false` forbids `sudo -n`, which otherwise supplies the rights that the login lacks.
    pub(super) sudo: Option<bool>,
    /// Name of the interface, or `auto` for the one that leads to the other nodes.
    pub(super) interface: Option<Located<String>>,
    /// Addresses that select the networks to delay. Default: that of `interface`, or all.
    #[serde(default)]
    pub(super) addresses: Vec<Located<String>>,
    /// Networks behind the host, such as `[10.42.1.0/24]`.
    #[serde(default)]
    pub(super) networks: Vec<Located<String>>,
    /// Row of the host in a table of regions.
    pub(super) region: Option<String>,
}
