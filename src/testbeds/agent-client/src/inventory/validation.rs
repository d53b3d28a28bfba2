//! Parses and validates an [`Inventory`]. Every error gives its location and a remedy.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use ipnet::IpNet;

use super::document::{HostDefaults, HostEntry, InventoryDocument};
use super::{
    ContainerName, Host, HostAccess, InterfaceChoice, Inventory, InventoryError, MAX_HOSTS,
    SshTarget,
};
use longhaul_core::file_kind::FileKind;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::{Located, YamlLocation};

/// The supported `apiVersion`.
const API_VERSION: &str = "longhaul/v1";

const MAX_INTERFACE: usize = 15;

/// The folder in which `ip netns` keeps its namespaces.
const NAMESPACES: &str = "/run/netns";

/// The location and message of a validation error.
type ValidationError = (YamlLocation, String);

/// Parses an inventory. `file` is the name used in error messages.
pub fn parse(file: &str, text: &str) -> Result<Inventory, InventoryError> {
    FileKind::Inventory
        .parse::<InventoryDocument>(text.as_bytes())
        .map_err(|error| (error.spot, error.words))
        .and_then(|document| inventory(&document))
        .map_err(|(location, message)| {
            let (line, column) = location.position();
            InventoryError {
                file: file.to_owned(),
                line,
                column,
                message,
            }
        })
}

fn inventory(document: &InventoryDocument) -> Result<Inventory, ValidationError> {
    let version = &document.api_version;
    if version.value != API_VERSION {
        let message = format!(
            "unsupported apiVersion `{}`; expected {API_VERSION}",
            version.value
        );
        return Err(at(version, message));
    }
    let testbed = testbed_name(&document.testbed)?;
    let ssh_command = document.ssh_command.as_ref().map(ssh_command).transpose()?;
    let entries = &document.hosts.value;
    if !(2..=MAX_HOSTS).contains(&entries.len()) {
        let message = format!(
            "a testbed needs 2 to {MAX_HOSTS} hosts, found {}",
            entries.len()
        );
        return Err(at(&document.hosts, message));
    }
    let hosts: Vec<Host> = entries
        .iter()
        .map(|entry| host(entry, &document.defaults))
        .collect::<Result<_, ValidationError>>()?;
    check_names(entries, &hosts)?;
    check_targets(entries, &hosts)?;
    check_addresses(entries, &hosts)?;
    Ok(Inventory {
        testbed,
        ssh_command,
        hosts,
    })
}

fn at<T>(field: &Located<T>, message: String) -> ValidationError {
    (field.spot, message)
}

/// Validates a testbed's name. The rules are those for labs, as the name is used in paths.
fn testbed_name(field: &Located<String>) -> Result<String, ValidationError> {
    let name = field.value.as_str();
    let begins = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if begins
        && name.len() <= 64
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        return Ok(name.to_owned());
    }
    let rule = "use up to 64 letters, digits, `.`, `_` and `-`, beginning with a letter or digit";
    Err(at(field, format!("invalid testbed name `{name}`: {rule}")))
}

fn ssh_command(field: &Located<Vec<String>>) -> Result<Vec<String>, ValidationError> {
    match field.value.first() {
        Some(program) if !program.is_empty() => Ok(field.value.clone()),
        _ => Err(at(
            field,
            "sshCommand is empty; expected a command, such as [ssh, -F, edge.conf]".to_owned(),
        )),
    }
}

fn host(entry: &HostEntry, defaults: &HostDefaults) -> Result<Host, ValidationError> {
    let name = entry
        .name
        .value
        .parse::<NodeName>()
        .map_err(|error| at(&entry.name, error.to_string()))?;
    let options = defaults.ssh_options.iter().chain(&entry.ssh_options);
    let agent_field = entry.agent.as_ref().or(defaults.agent.as_ref());
    let reach = reach(entry)?;
    let inherited = defaults
        .interface
        .as_ref()
        .filter(|_| reach == HostAccess::Program);
    let interface_field = entry.interface.as_ref().or(inherited);
    let only_address = entry.address.iter();
    Ok(Host {
        ssh: match reach {
            HostAccess::Program => ssh_target(entry, defaults)?,
            _ => SshTarget::named(&entry.name.value),
        },
        reach,
        ssh_options: options
            .map(ssh_option)
            .collect::<Result<_, ValidationError>>()?,
        agent: agent_field.map(agent).transpose()?,
        sudo: entry.sudo.or(defaults.sudo).unwrap_or(true),
        interface: interface_field.map_or(Ok(InterfaceChoice::Auto), interface)?,
        addresses: only_address
            .chain(&entry.addresses)
            .map(address)
            .collect::<Result<_, _>>()?,
        networks: entry
            .networks
            .iter()
            .map(network)
            .collect::<Result<_, _>>()?,
        region: entry.region.clone(),
        pod: None,
        name,
    })
}

/// Determines how a host is reached. At most one of `container`, `netns` and `address` may be set.
fn reach(entry: &HostEntry) -> Result<HostAccess, ValidationError> {
    let ways = [
        ("container", &entry.container),
        ("netns", &entry.netns),
        ("address", &entry.address),
    ];
    let mut ways = ways
        .iter()
        .filter_map(|(name, field)| Some((*name, field.as_ref()?)));
    let Some((name, field)) = ways.next() else {
        return Ok(HostAccess::Program);
    };
    if let Some((other, second)) = ways.next() {
        let message = format!("a host can have `{name}` or `{other}`, not both");
        return Err(at(second, message));
    }
    let ssh_fields = [
        ("ssh", entry.ssh.as_ref()),
        ("sshOptions", entry.ssh_options.first()),
        ("agent", entry.agent.as_ref()),
    ];
    let ssh_field = ssh_fields
        .iter()
        .find_map(|(name, field)| Some((name, (*field)?)));
    if let Some((other, second)) = ssh_field {
        let message = format!("`{other}` applies only to ssh hosts, but this host has `{name}`");
        return Err(at(second, message));
    }
    match name {
        "container" => ContainerName::read(&field.value)
            .map(HostAccess::Container)
            .map_err(|error| at(field, error.to_string())),
        "netns" => namespace(field),
        _ => match (&entry.interface, entry.addresses.first()) {
            (Some(second), _) | (_, Some(second)) => {
                let message = "a host with `address` has no agent, so it cannot have `interface` or \
                     `addresses`; remove them";
                Err(at(second, message.to_owned()))
            }
            _ => Ok(HostAccess::Address),
        },
    }
}

/// Parses a network namespace, given as an `ip netns` name or an absolute path.
fn namespace(field: &Located<String>) -> Result<HostAccess, ValidationError> {
    let name = field.value.as_str();
    if name.starts_with('/') && !name.chars().any(char::is_control) {
        return Ok(HostAccess::Namespace(name.into()));
    }
    if name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']) {
        let message =
            format!("invalid network namespace `{name}`; expected a name that `ip netns` lists");
        return Err(at(field, message));
    }
    Ok(HostAccess::Namespace(Path::new(NAMESPACES).join(name)))
}

/// Returns the ssh target from the `ssh` field, or else the host's name, which may be an alias. A
/// missing user or port is taken from the defaults.
fn ssh_target(entry: &HostEntry, defaults: &HostDefaults) -> Result<SshTarget, ValidationError> {
    let field = entry.ssh.as_ref().unwrap_or(&entry.name);
    let mut target = SshTarget::read(&field.value).map_err(|error| {
        let missing = entry.ssh.is_none().then(|| {
            format!(
                "host `{}` needs an `ssh` field, as its name is not a valid target: ",
                entry.name.value
            )
        });
        at(field, missing.unwrap_or_default() + &error.to_string())
    })?;
    if let (None, Some(user)) = (&target.user, &defaults.user) {
        SshTarget::read(&format!("{}@host", user.value))
            .map_err(|_| at(user, format!("`{}` is not a valid user name", user.value)))?;
        target.user = Some(user.value.clone());
    }
    if let (None, Some(port)) = (target.port, &defaults.port) {
        let number = u16::try_from(port.value).ok().filter(|number| *number > 0);
        target.port = Some(number.ok_or_else(|| {
            at(
                port,
                format!("`{}` is not a port number; use 1 to 65535", port.value),
            )
        })?);
    }
    Ok(target)
}

fn ssh_option(field: &Located<String>) -> Result<String, ValidationError> {
    let option = field.value.as_str();
    let named = option.split_once(['=', ' ']).is_some_and(|(name, value)| {
        !value.trim().is_empty()
            && !name.is_empty()
            && name.chars().all(|c| c.is_ascii_alphanumeric())
    });
    if named && !option.chars().any(char::is_control) {
        return Ok(option.to_owned());
    }
    let message = format!(
        "`{option}` is not an ssh option; expected NAME=VALUE, such as \
             IdentityFile=~/.ssh/edge"
    );
    Err(at(field, message))
}

/// Validates the agent's path or name. It is quoted for the host's shell, so `~` would not be
/// expanded.
fn agent(field: &Located<String>) -> Result<String, ValidationError> {
    let path = field.value.as_str();
    if path.is_empty() || path.starts_with(['-', '~']) || path.chars().any(char::is_control) {
        let advice = "expected a path, such as /usr/local/bin/longhaul-agent (a relative path starts at \
             the home folder)";
        let message = format!("invalid agent path `{path}`; {advice}");
        return Err(at(field, message));
    }
    Ok(path.to_owned())
}

/// Returns `true` if a network interface can have this name.
pub fn is_interface_name(name: &str) -> bool {
    (1..=MAX_INTERFACE).contains(&name.len())
        && !name.starts_with(['-', '.'])
        && !name
            .chars()
            .any(|c| c.is_whitespace() || c.is_control() || "/:".contains(c))
}

fn interface(field: &Located<String>) -> Result<InterfaceChoice, ValidationError> {
    let name = field.value.as_str();
    if name == "auto" {
        return Ok(InterfaceChoice::Auto);
    }
    if !is_interface_name(name) {
        let message =
            format!("invalid interface `{name}`; expected a name, such as eth1, or `auto`");
        return Err(at(field, message));
    }
    Ok(InterfaceChoice::Named(name.to_owned()))
}

fn address(field: &Located<String>) -> Result<IpAddr, ValidationError> {
    let text = field.value.as_str();
    let address: IpAddr = text.parse().map_err(|_| {
        let network = if text.contains('/') {
            "; remove the prefix length, or list prefixes under `networks`"
        } else {
            ""
        };
        at(field, format!("`{text}` is not an IP address{network}"))
    })?;
    let link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.segments()[0] & 0xffc0 == 0xfe80,
    };
    if address.is_unspecified() || address.is_loopback() || address.is_multicast() || link_local {
        let message = format!(
            "`{text}` is not a routable unicast address; use an address that all other hosts \
                 can reach"
        );
        return Err(at(field, message));
    }
    Ok(address)
}

fn network(field: &Located<String>) -> Result<IpNet, ValidationError> {
    let text = field.value.as_str();
    let wrong = format!("`{text}` is not a network; expected a CIDR prefix, such as 10.42.1.0/24");
    let network: IpNet = text.parse().map_err(|_| at(field, wrong))?;
    let trunc = network.trunc();
    if network != trunc {
        let message = format!("`{text}` has host bits set; the network is {trunc}");
        return Err(at(field, message));
    }
    if network.prefix_len() == 0 {
        let message = format!("`{text}` matches every address; use a narrower network");
        return Err(at(field, message));
    }
    Ok(network)
}

fn check_names(entries: &[HostEntry], hosts: &[Host]) -> Result<(), ValidationError> {
    let mut seen = BTreeMap::new();
    for (entry, host) in entries.iter().zip(hosts) {
        if let Some(line) = seen.insert(&host.name, entry.name.spot.position().0) {
            let message = format!(
                "duplicate host name `{}`; it is first used on line {line}, so rename one",
                host.name
            );
            return Err(at(&entry.name, message));
        }
    }
    Ok(())
}

fn check_targets(entries: &[HostEntry], hosts: &[Host]) -> Result<(), ValidationError> {
    let mut seen = BTreeMap::new();
    for (entry, host) in entries.iter().zip(hosts) {
        let fields = [&entry.ssh, &entry.container, &entry.netns];
        let field = fields.into_iter().flatten().next().unwrap_or(&entry.name);
        let what = match &host.reach {
            HostAccess::Program => format!("ssh target `{}`", host.ssh),
            HostAccess::Container(name) => format!("container `{name}`"),
            HostAccess::Namespace(_) => format!("network namespace `{}`", field.value),
            // An address-only host has no ssh target.
            HostAccess::Address => continue,
        };
        if let Some(other) = seen.insert(what.clone(), &host.name) {
            let message = format!("{what} is already used by host `{other}`; list each host once");
            return Err(at(field, message));
        }
    }
    Ok(())
}

/// Fails if an address or network is listed twice, for the same host or for different ones.
fn check_addresses(entries: &[HostEntry], hosts: &[Host]) -> Result<(), ValidationError> {
    let mut seen: BTreeMap<IpNet, &NodeName> = BTreeMap::new();
    for (entry, host) in entries.iter().zip(hosts) {
        let addresses = entry
            .address
            .iter()
            .chain(&entry.addresses)
            .zip(host.addresses.iter().map(|address| IpNet::from(*address)));
        let networks = entry.networks.iter().zip(host.networks.iter().copied());
        for (field, prefix) in addresses.chain(networks) {
            if let Some(other) = seen.insert(prefix, &host.name) {
                let message = format!("`{}` already belongs to host `{other}`", field.value);
                return Err(at(field, message));
            }
        }
    }
    Ok(())
}
