//! Builds an [`Inventory`] from a list of ssh names or container names.

use std::collections::BTreeSet;

use super::{ContainerName, Host, HostAccess, InterfaceChoice, Inventory, MAX_HOSTS, SshTarget};
use longhaul_core::random::fnv1a;
use longhaul_core::sanitize::{OneLine, excerpt, short};
use longhaul_core::topology::NodeName;

/// The testbed of all hosts that are given by name. A host belongs to one testbed at a time, so
/// lists that overlap must have the same.
const HOSTS_TESTBED: &str = "hosts";

/// Maximum length of a message that repeats an invalid entry.
const MAX_MESSAGE_CHARS: usize = 200;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameListError {
    #[error("expected 1 to {MAX_HOSTS} names, found {0}")]
    Count(usize),
    #[error("`{}` is listed twice; remove one", OneLine(.0))]
    Duplicate(NodeName),
    #[error("{}", OneLine(.0))]
    InvalidName(String),
}

fn invalid(error: impl std::fmt::Display) -> NameListError {
    NameListError::InvalidName(short(&error.to_string(), MAX_MESSAGE_CHARS))
}

/// An entry of a list of hosts: `[LABEL=][USER@]HOST[:PORT]`.
struct ListEntry {
    label: Option<NodeName>,
    ssh: SshTarget,
}

impl ListEntry {
    fn parse(text: &str) -> Result<Self, NameListError> {
        let (label, target) = match text.split_once('=') {
            Some((label, target)) => (Some(label), target.trim()),
            None => (None, text.trim()),
        };
        if text.trim_start().starts_with('-')
            || text.contains(',')
            || target.contains(['=', ' ', '\t'])
        {
            return Err(invalid(
                "expected one host per entry, such as web1, admin@web1:2222 or paris=web1",
            ));
        }
        Ok(Self {
            label: label
                .map(str::parse::<NodeName>)
                .transpose()
                .map_err(invalid)?,
            ssh: SshTarget::read(target).map_err(invalid)?,
        })
    }

    /// Returns the host's name, with the port if several `entries` share that name.
    fn host_name(&self, entries: &[Self]) -> Result<NodeName, NameListError> {
        let ssh = &self.ssh;
        let is_shared = entries
            .iter()
            .any(|other| other.ssh.host == ssh.host && other.ssh.port != ssh.port);
        let name = match ssh.port.filter(|_| is_shared) {
            Some(port) => format!("{}-{port}", ssh.host),
            None => ssh.host.clone(),
        };
        name.parse::<NodeName>().map_err(invalid)
    }
}

/// Returns the non-blank lines with their numbers. Comments are removed, and indentation is kept.
pub fn content_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().filter_map(|(index, line)| {
        let content = line.split('#').next()?.trim_end();
        (!content.is_empty()).then_some((index + 1, content))
    })
}

fn check_count(count: usize) -> Result<(), NameListError> {
    if (1..=MAX_HOSTS).contains(&count) {
        Ok(())
    } else {
        Err(NameListError::Count(count))
    }
}

/// Sorts hosts that are labelled `n1` to `nN`, as a matrix with these names is matched by position.
fn sort_numbered(hosts: &mut [Host]) {
    let numbered: Vec<NodeName> = (1..=hosts.len()).map(NodeName::numbered).collect();
    if hosts.iter().all(|host| {
        host.region.as_deref() == Some(host.name.as_str()) && numbered.contains(&host.name)
    }) {
        hosts.sort_by_cached_key(|host| numbered.iter().position(|name| *name == host.name));
    }
}

impl Inventory {
    /// Parses ssh targets such as `web1,paris=admin@db1:2222`. A label is the host's region. If no
    /// label is repeated, it is also the node's name. Other nodes are named after their hosts.
    pub fn from_ssh_names(list: &str) -> Result<Self, NameListError> {
        let entries = list.split(',').map(ListEntry::parse);
        Self::from_entries(&entries.collect::<Result<Vec<_>, _>>()?)
    }

    /// Parses a file with one entry of [`Self::from_ssh_names`] per line.
    pub fn from_name_lines(text: &str) -> Result<Self, NameListError> {
        let entries = content_lines(text).map(|(number, line)| {
            ListEntry::parse(line).map_err(|error| invalid(format!("line {number}: {error}")))
        });
        Self::from_entries(&entries.collect::<Result<Vec<_>, _>>()?)
    }

    /// Returns `true` for ssh hosts whose interfaces and addresses are all left to be discovered.
    pub fn is_name_list(&self) -> bool {
        self.testbed == HOSTS_TESTBED
            && self.hosts.iter().all(|host| {
                host.reach == HostAccess::Program
                    && host.interface == InterfaceChoice::Auto
                    && host.addresses.is_empty()
            })
    }

    fn from_entries(entries: &[ListEntry]) -> Result<Self, NameListError> {
        check_count(entries.len())?;
        let mut labels = BTreeSet::new();
        let are_labels_names = entries
            .iter()
            .filter_map(|entry| entry.label.as_ref())
            .all(|label| labels.insert(label));
        let mut hosts = Vec::new();
        for entry in entries {
            let name = match &entry.label {
                Some(label) if are_labels_names => label.clone(),
                _ => entry.host_name(entries)?,
            };
            let region = entry.label.as_ref().map(ToString::to_string);
            hosts.push(Host::for_ssh(name, entry.ssh.clone(), region));
        }
        sort_numbered(&mut hosts);
        Self::from_ssh_hosts(hosts)
    }

    pub fn from_ssh_hosts(hosts: Vec<Host>) -> Result<Self, NameListError> {
        let inventory = Self::from_hosts(hosts, |_| HOSTS_TESTBED.to_owned())?;
        let mut targets = BTreeSet::new();
        for host in &inventory.hosts {
            if !targets.insert((&host.ssh, &host.ssh_options)) {
                let name = excerpt(&host.ssh.host);
                return Err(invalid(format!(
                    "`{name}` is listed under two names; remove one"
                )));
            }
        }
        Ok(inventory)
    }

    /// Parses container names such as `web,podman/db`.
    pub fn from_container_names(list: &str) -> Result<Self, NameListError> {
        let hosts = list.split(',').map(|text| {
            let container = ContainerName::read(text.trim()).map_err(invalid)?;
            let name = container.name.parse().map_err(invalid)?;
            Ok(Host::for_container(name, container, None))
        });
        // The process that follows restarts is found by this name, so each set needs its own.
        Self::from_hosts(hosts.collect::<Result<_, _>>()?, |names| {
            let bytes = names
                .iter()
                .flat_map(|name| name.as_str().bytes().chain(*b","));
            format!("containers-{:08x}", fnv1a(bytes) >> 32)
        })
    }

    fn from_hosts(
        hosts: Vec<Host>,
        testbed: fn(&BTreeSet<&NodeName>) -> String,
    ) -> Result<Self, NameListError> {
        check_count(hosts.len())?;
        let mut names = BTreeSet::new();
        if let Some(host) = hosts.iter().find(|host| !names.insert(&host.name)) {
            return Err(NameListError::Duplicate(host.name.clone()));
        }
        Ok(Self {
            testbed: testbed(&names),
            ssh_command: None,
            hosts,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn labels_are_names_unless_one_is_repeated() {
        for (list, expected) in [
            ("a", "a/"),
            ("paris=a,b", "paris/paris b/"),
            ("us=a,us=b,eu=c", "a/us b/us c/eu"),
            ("n2=a,n1=b", "n1/n1 n2/n2"),
        ] {
            let inventory = Inventory::from_ssh_names(list).unwrap();
            assert!(inventory.is_name_list());
            let hosts: Vec<String> = inventory
                .hosts
                .into_iter()
                .map(|host| format!("{}/{}", host.name, host.region.unwrap_or_default()))
                .collect();
            assert_eq!(hosts.join(" "), expected);
        }
    }

    #[test]
    fn error_in_a_file_names_its_line() {
        let error = Inventory::from_name_lines("a\n\nb c\n").unwrap_err();
        assert!(error.to_string().starts_with("line 3: "), "{error}");
    }

    proptest! {
        #[test]
        fn file_equals_the_list_of_its_lines(
            entries in prop::collection::vec("([a-c]=)?(me@)?[a-z]{1,4}(:[1-9])?", 1..6),
            separator in "( # a,b=c)?(\r?\n){1,2} ?",
        ) {
            let text = entries.join(&separator);
            let expected = Inventory::from_ssh_names(&entries.join(","));
            prop_assert_eq!(Inventory::from_name_lines(&text), expected);
        }
    }

    #[test]
    fn nodes_are_called_like_their_hosts() {
        let inventory = Inventory::from_ssh_names("web1, admin@db1:2222,vm:1,vm:2").unwrap();
        let names: Vec<&str> = inventory
            .hosts
            .iter()
            .map(|host| host.name.as_str())
            .collect();
        assert_eq!(names, ["web1", "db1", "vm-1", "vm-2"]);
        assert_eq!(inventory.hosts[1].ssh.to_string(), "admin@db1:2222");
        for list in [
            "a,a",
            "a,",
            "a,-oProxyCommand=x",
            "",
            "=a",
            "a=",
            "a=b=c",
            "a=x,b=x",
            "a=x,a",
        ] {
            assert!(Inventory::from_ssh_names(list).is_err(), "{list}");
        }
    }

    #[test]
    fn each_set_of_containers_is_one_testbed() {
        let testbed = |list| Inventory::from_container_names(list).unwrap().testbed;
        assert_eq!(testbed("web,db"), testbed("podman/db,web"));
        assert_ne!(testbed("web,db"), testbed("web,cache"));
    }
}
