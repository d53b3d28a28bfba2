//! [`SavedSelection`]: tells later commands which ports bypass the network of a `wrap`.

use std::fs;
use std::io::{self, ErrorKind};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::selection::{ServerSelection, networks};
use longhaul_netns::registry;
use longhaul_netns::wrapper_lab::is_wrapper;
use longhaul_network::intended::{PortFilter, ServerFilter};
use longhaul_shaping::{PacketSelector, ProtocolPorts};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_testbed::runtime_folder::in_folder;

const FILE: &str = "selection.json";

#[derive(Debug, Serialize, Deserialize)]
pub struct SavedSelection {
    /// The options as they were given, such as `--only 5432`. Empty if all servers are selected.
    pub options: String,
    servers: ServerFilter,
}

impl SavedSelection {
    pub(super) fn save(selection: &ServerSelection, lab: &str) -> Result<(), TestbedError> {
        let saved = Self {
            options: selection.unused(&[]).join(" "),
            servers: selection.filter(),
        };
        let folder = registry::folder(lab)?;
        serde_json::to_vec(&saved)
            .map_err(io::Error::other)
            .and_then(|text| fs::write(folder.join(FILE), text))
            .map_err(in_folder(&folder))
    }

    /// Returns `None` unless the testbed is the network of a `wrap`.
    pub fn load(testbed: &ConnectedTestbed) -> Result<Option<Self>, TestbedError> {
        if testbed.identity.kind != "lab" || !is_wrapper(testbed.nodes()) {
            return Ok(None);
        }

        let lab = &testbed.identity.name;
        let folder = registry::folder(lab)?;
        let text = match fs::read_to_string(folder.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result.map_err(in_folder(&folder))?,
        };
        longhaul_core::json::from_str(&text)
            .map(Some)
            .map_err(|error| format!("cannot read {FILE} of lab `{lab}`: {error}").into())
    }

    /// Returns the selected servers with these ports, on `host` or anywhere. Fails if there are
    /// none.
    pub fn servers(
        &self,
        host: Option<&str>,
        ports: &PortFilter,
    ) -> Result<ServerFilter, TestbedError> {
        let mut servers = ServerFilter::from_ports(ports);
        if let Some(host) = host {
            let named: Vec<_> = networks(host)?
                .into_iter()
                .map(PacketSelector::all)
                .collect();
            servers.only = intersect_all(&servers.only, &named);
        }

        servers.only = intersect_all(&servers.only, &self.servers.only);
        servers.except.extend(&self.servers.except);
        servers.only.retain(|own| {
            !servers
                .except
                .iter()
                .any(|spared| intersect(*own, *spared) == Some(*own))
        });
        if servers.only.is_empty() {
            let options = &self.options;
            return Err(format!(
                "this would have no effect, as these servers bypass the network of `wrap \
                 {options}`; start `wrap` with options that select them"
            )
            .into());
        }
        Ok(servers)
    }

    /// Returns `true` if all packets of the service take the impaired path.
    pub fn includes(&self, service: ProtocolPorts) -> bool {
        let ServerFilter { only, except } = &self.servers;
        only.iter().any(|own| covers(*own, service))
            && !except.iter().any(|own| overlaps(*own, service))
    }

    /// Returns `true` if no packet of the service takes the impaired path.
    pub fn bypasses(&self, service: ProtocolPorts) -> bool {
        let ServerFilter { only, except } = &self.servers;
        !only.iter().any(|own| overlaps(*own, service))
            || except.iter().any(|own| covers(*own, service))
    }
}

fn covers(servers: PacketSelector, service: ProtocolPorts) -> bool {
    let has_host = service
        .host()
        .map_or(servers.prefix.prefix_len() == 0, |host| {
            servers.prefix.contains(&host)
        });
    has_host && servers.service.covers(&service)
}

fn overlaps(servers: PacketSelector, service: ProtocolPorts) -> bool {
    (service.host()).is_none_or(|host| common_network(servers.prefix, host).is_some())
        && servers.service.intersection(service).is_some()
}

fn intersect_all(these: &[PacketSelector], others: &[PacketSelector]) -> Vec<PacketSelector> {
    these
        .iter()
        .flat_map(|one| others.iter().filter_map(|other| intersect(*one, *other)))
        .collect()
}

fn intersect(one: PacketSelector, other: PacketSelector) -> Option<PacketSelector> {
    Some(PacketSelector {
        prefix: common_network(one.prefix, other.prefix)?,
        service: one.service.intersection(other.service)?,
    })
}

fn common_network(one: IpNet, other: IpNet) -> Option<IpNet> {
    if one.contains(&other) {
        return Some(other);
    }
    other.contains(&one).then_some(one)
}
