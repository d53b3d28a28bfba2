//! Parses the output of container engines. Performs no I/O.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;
use serde::Deserialize;

use super::published_ports::PublishedPort;
use longhaul_shaping::TransportProtocol;

/// A container as its engine describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Container {
    pub id: String,
    pub name: String,
    /// PID of the init process; `None` if the container is not running.
    pub pid: Option<u32>,
    /// Exit code of the container's last run.
    pub exit_code: i32,
    pub labels: BTreeMap<String, String>,
    /// Addresses by network.
    pub networks: BTreeMap<String, Vec<IpAddr>>,
}

/// A container together with its health and restart state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerDetails {
    pub container: Container,
    pub published: Vec<PublishedPort>,
    /// The ID of the container whose network this one has joined.
    pub network_owner: Option<String>,
    /// `starting`, `healthy` or `unhealthy`; `None` without a health check.
    pub health: Option<String>,
    /// True if the container has exited and its engine will restart it.
    pub is_restarting: bool,
    /// Start time of the container's last run, in the engine's format.
    pub started_at: String,
}

/// The fields of the `container inspect` output that Docker, Podman and nerdctl have in common.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectOutput {
    id: String,
    name: String,
    state: InspectedState,
    config: Option<InspectedConfig>,
    host_config: Option<HostConfig>,
    network_settings: Option<NetworkSettings>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedState {
    #[serde(default)]
    pid: u32,
    #[serde(default)]
    exit_code: i32,
    #[serde(default)]
    restarting: bool,
    #[serde(default)]
    started_at: String,
    health: Option<Health>,
    /// The name of the `Health` field before Podman 4.
    healthcheck: Option<Health>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    #[serde(default)]
    status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HostConfig {
    network_mode: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedConfig {
    labels: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSettings {
    networks: Option<BTreeMap<String, Option<NetworkEndpoint>>>,
    /// The bindings of each port, which is written as `80/tcp`.
    ports: Option<BTreeMap<String, Option<Vec<PortBinding>>>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PortBinding {
    #[serde(default)]
    host_ip: String,
    #[serde(default)]
    host_port: String,
}

impl NetworkSettings {
    fn published(&self) -> Vec<PublishedPort> {
        let mut all = Vec::new();
        for (port, bindings) in self.ports.iter().flatten() {
            all.extend(
                bindings
                    .iter()
                    .flatten()
                    .filter_map(|binding| binding.published(port))
                    .flatten(),
            );
        }
        all
    }
}

impl PortBinding {
    fn published(&self, port: &str) -> Option<Vec<PublishedPort>> {
        let (port, transport) = match port.split_once('/')? {
            (port, "tcp") => (port.parse().ok()?, TransportProtocol::Tcp),
            (port, "udp") => (port.parse().ok()?, TransportProtocol::Udp),
            _ => return None,
        };
        let outer_port = self.host_port.parse().ok()?;
        let addresses: Vec<IpAddr> = match self.host_ip.as_str() {
            "" => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
            address => vec![address.parse().ok()?],
        };
        let published = addresses.into_iter().map(|address| PublishedPort {
            transport,
            outer: SocketAddr::new(address, outer_port),
            port,
        });
        Some(published.collect())
    }
}

#[derive(Deserialize)]
struct NetworkEndpoint {
    #[serde(rename = "IPAddress", default)]
    ipv4: String,
    #[serde(rename = "IPPrefixLen", default)]
    prefix_length: u8,
    #[serde(rename = "GlobalIPv6Address", default)]
    ipv6: String,
}

impl NetworkEndpoint {
    /// Returns the name of the endpoint's network. nerdctl invents a name from the interface, which
    /// does not identify the network, so the subnet is used instead.
    fn network(&self, name: String) -> String {
        let subnet = self
            .ipv4
            .parse()
            .ok()
            .and_then(|address| IpNet::new(address, self.prefix_length).ok());
        match subnet {
            Some(subnet) if name.starts_with("unknown-") => subnet.trunc().to_string(),
            _ => name,
        }
    }

    /// Returns the endpoint's addresses, skipping empty strings.
    fn addresses(&self) -> Vec<IpAddr> {
        let texts = [&self.ipv4, &self.ipv6];
        texts.iter().filter_map(|text| text.parse().ok()).collect()
    }
}

/// Parses the JSON list that `container inspect` prints.
pub(super) fn read(json: &str) -> serde_json::Result<Vec<ContainerDetails>> {
    let outputs: Vec<InspectOutput> = longhaul_core::json::from_str(json)?;
    Ok(outputs.into_iter().map(details).collect())
}

fn details(mut output: InspectOutput) -> ContainerDetails {
    let health = output
        .state
        .health
        .take()
        .or(output.state.healthcheck.take());
    ContainerDetails {
        network_owner: output
            .host_config
            .take()
            .and_then(|config| Some(config.network_mode?.strip_prefix("container:")?.to_owned())),
        published: output
            .network_settings
            .iter()
            .flat_map(NetworkSettings::published)
            .collect(),
        health: health
            .map(|health| health.status)
            .filter(|status| !status.is_empty()),
        is_restarting: output.state.restarting,
        started_at: std::mem::take(&mut output.state.started_at),
        container: container(output),
    }
}

fn container(output: InspectOutput) -> Container {
    let networks = output
        .network_settings
        .and_then(|all| all.networks)
        .unwrap_or_default()
        .into_iter()
        .filter_map(|(name, endpoint)| {
            endpoint.map(|endpoint| (endpoint.network(name), endpoint.addresses()))
        });
    Container {
        id: output.id,
        // Docker prefixes container names with a slash.
        name: output.name.trim_start_matches('/').to_owned(),
        pid: Some(output.state.pid).filter(|pid| *pid > 0),
        exit_code: output.state.exit_code,
        labels: output.config.and_then(|all| all.labels).unwrap_or_default(),
        networks: networks
            .filter(|(_, addresses)| !addresses.is_empty())
            .collect(),
    }
}

/// Parses the table that `ctr tasks ls` prints: ID, PID and state.
pub(super) fn read_tasks(table: &str) -> Vec<Container> {
    table.lines().filter_map(read_task).collect()
}

fn read_task(line: &str) -> Option<Container> {
    let mut columns = line.split_whitespace();
    let id = columns.next()?.to_owned();
    let pid: u32 = columns.next()?.parse().ok()?;
    let is_running = columns.next() != Some("STOPPED");
    Some(Container {
        name: id.clone(),
        id,
        pid: Some(pid).filter(|pid| *pid > 0 && is_running),
        ..Container::default()
    })
}

impl Container {
    /// Returns `true` if `name` is the container's name, or at least the first four characters of
    /// its ID.
    pub(super) fn matches_name(&self, name: &str) -> bool {
        let is_id = name.len() >= 4 && self.id.starts_with(name);
        self.name == name || is_id
    }
}

pub const PROJECT: &str = "com.docker.compose.project";

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Shortened example from Docker's documentation.
    const DOCKER: &str = r#"[{
        "Id": "4fa6e0f0c678", "Name": "/shop-db-1",
        "State": {"Status": "running", "Running": true, "Pid": 4711},
        "Config": {"Labels": {"com.docker.compose.service": "db"}},
        "NetworkSettings": {"SandboxKey": "/var/run/docker/netns/4fa6e0f0c678", "Networks": {
            "shop_back": {"IPAddress": "172.18.0.2", "IPPrefixLen": 16, "GlobalIPv6Address": "fd00::2"},
            "shop_idle": {"IPAddress": "", "GlobalIPv6Address": ""}}}
    }]"#;

    /// Shortened output of Podman 4 for a stopped container.
    const PODMAN: &str = r#"[{
        "Id": "d11012618ed2", "Name": "t1", "State": {"Status": "exited", "Running": false, "Pid": 0, "ExitCode": 3},
        "Config": {"Labels": null}, "NetworkSettings": {"Networks": null}
    }]"#;

    #[test]
    fn nerdctl_networks_are_named_by_subnet() {
        let answer = r#"[{"Id": "1", "Name": "db", "State": {"Pid": 7, "Health": {"Status": "starting"}},
            "NetworkSettings": {"Networks": {"unknown-eth0": {"IPAddress": "10.4.1.9", "IPPrefixLen": 24}}}}]"#;
        let db = read(answer).unwrap().remove(0);
        assert_eq!(
            db.container.networks.keys().collect::<Vec<_>>(),
            ["10.4.1.0/24"]
        );
        assert_eq!(db.health.as_deref(), Some("starting"));
    }

    #[test]
    fn parses_output_of_each_container_engine() {
        let db = read(DOCKER).unwrap().remove(0).container;
        assert_eq!((db.name.as_str(), db.pid), ("shop-db-1", Some(4711)));
        assert_eq!(db.labels["com.docker.compose.service"], "db");
        let addresses = ["172.18.0.2", "fd00::2"].map(|address| address.parse().unwrap());
        let networks = BTreeMap::from([("shop_back".to_owned(), addresses.to_vec())]);
        assert_eq!(db.networks, networks);
        let stopped = read(PODMAN).unwrap().remove(0).container;
        assert_eq!((stopped.name.as_str(), stopped.pid), ("t1", None));
        assert_eq!(stopped.exit_code, 3);
        assert!(
            stopped.matches_name("d110")
                && !stopped.matches_name("d11")
                && !stopped.matches_name("t")
        );
        let table =
            "TASK    PID     STATUS    \nweb     812     RUNNING\nold     813     STOPPED\n";
        let tasks = read_tasks(table);
        let tasks: Vec<_> = tasks.iter().map(|task| (&*task.name, task.pid)).collect();
        assert_eq!(tasks, [("web", Some(812)), ("old", None)]);
    }
}
