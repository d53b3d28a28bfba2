//! Applies TCP settings to a lab's nodes, and reads back what is in force.

use std::os::fd::OwnedFd;
use std::path::Path;
use std::{fs, io};

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteMetric, RouteType,
};

use super::namespaces::enter_network;
use super::{LabOptions, registry};
use longhaul_network::intended::{BufferSize, TcpSettings};
use longhaul_tc::netlink::{Connection, NetlinkError, Request};
use longhaul_testbed::TestbedError;
use longhaul_testbed::effective_tcp::EffectiveTcpSettings;
use longhaul_testbed::error::system;

/// Name of the file in a lab's directory that holds its [`EffectiveTcpSettings`].
const FILE: &str = "tcp.json";

const CONGESTION: &str = "/proc/sys/net/ipv4/tcp_congestion_control";
const AVAILABLE: &str = "/proc/sys/net/ipv4/tcp_available_congestion_control";
const SEND_BUFFER: &str = "/proc/sys/net/ipv4/tcp_wmem";
const RECEIVE_BUFFER: &str = "/proc/sys/net/ipv4/tcp_rmem";

#[derive(Debug, thiserror::Error)]
enum TcpSettingsError {
    #[error(
        "this kernel has no TCP congestion control `{name}`; choose one of {available}, or load it with `sudo modprobe tcp_{name}`"
    )]
    Unavailable { name: String, available: String },
    #[error("cannot apply the TCP settings: {file}: {error}")]
    Sysctl {
        file: &'static str,
        error: io::Error,
    },
    #[error("cannot set the TCP congestion control on a node's routes: {0}")]
    Route(#[from] NetlinkError),
    #[error("the kernel did not accept the TCP settings; a node reports {0}")]
    NotInForce(EffectiveTcpSettings),
}

/// Applies the TCP settings of `options` in each network namespace, and records the result in the lab's `folder`.
pub(super) fn configure(
    nodes: &[OwnedFd],
    options: &LabOptions,
    folder: &Path,
) -> Result<(), TestbedError> {
    let state = std::thread::scope(|scope| scope.spawn(|| enter_and_apply(nodes, options)).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    fs::write(folder.join(FILE), serde_json::json!(state).to_string())
        .map_err(system("cannot record the lab's TCP settings"))
}

/// Leaves the calling thread in the namespace of a node.
fn enter_and_apply(
    nodes: &[OwnedFd],
    options: &LabOptions,
) -> Result<Option<EffectiveTcpSettings>, TestbedError> {
    let Some(first) = nodes.first() else {
        return Ok(None);
    };
    enter_network(first)?;
    // All nodes have the same defaults, and a lab also works where they cannot be read.
    let mut state = read_settings().ok();
    let needed = BufferSize::for_bytes_in_flight(options.bytes_in_flight);
    let raised = |default: u32| needed.filter(|needed| needed.bytes() > default);
    let settings = options.tcp.clone().or(&TcpSettings {
        congestion: None,
        send_buffer: state.as_ref().and_then(|tcp| raised(tcp.send_buffer)),
        receive_buffer: state.as_ref().and_then(|tcp| raised(tcp.receive_buffer)),
    });

    if !settings.is_empty() {
        for node in nodes {
            enter_network(node)?;
            state = Some(apply(&settings).map_err(|error| error.to_string())?);
        }
    }
    Ok(state)
}

fn apply(settings: &TcpSettings) -> Result<EffectiveTcpSettings, TcpSettingsError> {
    if let Some(name) = &settings.congestion {
        set_congestion(name.as_str())?;
    }
    for (file, size) in [
        (SEND_BUFFER, settings.send_buffer),
        (RECEIVE_BUFFER, settings.receive_buffer),
    ] {
        if let Some(max) = size.map(BufferSize::bytes) {
            let [min, initial, _] = read_sizes(file)?.map(|bytes| bytes.min(max));
            fs::write(file, format!("{min} {initial} {max}")).map_err(sysctl(file))?;
        }
    }
    let state = read_settings()?;
    if state.satisfies(settings) {
        Ok(state)
    } else {
        Err(TcpSettingsError::NotInForce(state))
    }
}

fn set_congestion(name: &str) -> Result<(), TcpSettingsError> {
    match fs::write(CONGESTION, name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(TcpSettingsError::Unavailable {
                name: name.to_owned(),
                available: read(AVAILABLE).map_or_else(
                    |_| format!("those in {AVAILABLE}"),
                    |names| names.replace(' ', ", "),
                ),
            })
        }
        // The default of a namespace must be in the machine's `tcp_allowed_congestion_control`,
        // even for root. A route may name any algorithm.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(set_on_routes(name)?),
        result => result.map_err(sysctl(CONGESTION)),
    }
}

fn set_on_routes(name: &str) -> Result<(), NetlinkError> {
    let mut connection = Connection::open()?;
    let mut requests = Vec::new();
    for mut route in routes(&mut connection)? {
        // The kernel reports flags, such as `linkdown`, that it does not accept.
        route.header.flags = RouteFlags::empty();
        route
            .attributes
            .push(RouteAttribute::Metrics(vec![RouteMetric::CcAlgo(
                name.to_owned(),
            )]));
        requests.push(Request::replace(
            RouteNetlinkMessage::NewRoute(route),
            format!("select congestion control {name}"),
        ));
    }
    connection.execute(&requests)
}

/// Returns the routes to other nodes and to the outside. The link-local route is left out, because
/// the kernel adds it asynchronously.
fn routes(connection: &mut Connection) -> Result<Vec<RouteMessage>, NetlinkError> {
    let messages = connection.dump(&RouteNetlinkMessage::GetRoute(RouteMessage::default()))?;
    Ok(messages
        .into_iter()
        .filter_map(|message| match message {
            RouteNetlinkMessage::NewRoute(route) => Some(route),
            _ => None,
        })
        .filter(|route| {
            route.header.kind == RouteType::Unicast && route.header.table == libc::RT_TABLE_MAIN
        })
        .filter(|route| !route.attributes.iter().any(is_link_local))
        .collect())
}

fn is_link_local(attribute: &RouteAttribute) -> bool {
    matches!(attribute, RouteAttribute::Destination(RouteAddress::Inet6(ip)) if ip.is_unicast_link_local())
}

fn algorithm(route: &RouteMessage) -> Option<&String> {
    let metrics = route
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            RouteAttribute::Metrics(metrics) => Some(metrics),
            _ => None,
        })?;
    metrics.iter().find_map(|metric| match metric {
        RouteMetric::CcAlgo(name) => Some(name),
        _ => None,
    })
}

fn read(file: &'static str) -> Result<String, TcpSettingsError> {
    Ok(fs::read_to_string(file)
        .map_err(sysctl(file))?
        .trim()
        .to_owned())
}

/// Reads the minimum, initial and maximum size of a buffer.
fn read_sizes(file: &'static str) -> Result<[u32; 3], TcpSettingsError> {
    let sizes: Vec<u32> = read(file)?
        .split_whitespace()
        .map_while(|size| size.parse().ok())
        .collect();
    sizes
        .try_into()
        .map_err(|_| sysctl(file)(io::ErrorKind::InvalidData.into()))
}

fn sysctl(file: &'static str) -> impl FnOnce(io::Error) -> TcpSettingsError {
    move |error| TcpSettingsError::Sysctl { file, error }
}

/// Returns the settings with which the running lab `name` started.
pub fn lab_tcp_settings(name: &str) -> Option<EffectiveTcpSettings> {
    let bytes = fs::read(registry::folder(name).ok()?.join(FILE)).ok()?;
    longhaul_core::json::from_slice(&bytes).ok()
}

/// Reads the settings of the calling thread's network namespace.
fn read_settings() -> Result<EffectiveTcpSettings, TcpSettingsError> {
    let routes = routes(&mut Connection::open()?)?;
    let algorithms: Option<Vec<&String>> = routes.iter().map(algorithm).collect();
    let selected = algorithms.and_then(|names| names.first().copied());
    Ok(EffectiveTcpSettings {
        congestion: selected.cloned().map_or_else(|| read(CONGESTION), Ok)?,
        by_route: selected.is_some(),
        send_buffer: read_sizes(SEND_BUFFER)?[2],
        receive_buffer: read_sizes(RECEIVE_BUFFER)?[2],
    })
}
