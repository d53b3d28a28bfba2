//! The testbed adapter for `--hosts` and `--containers`: lists of names, and inventories of
//! longhaul and Ansible. The hosts of `--targets` are only probed.

mod adapter;
mod ansible;
mod followed_lists;
mod source;
mod targets;
mod trial_nodes;

pub use adapter::InventorySelection;
pub use ansible::{AnsibleError, parse_ansible_output};
pub use source::{HostSourceError, hosts_option_warning, read_hosts_option};
pub use targets::connect_targets;
