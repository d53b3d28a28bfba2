//! Starts the lab of a wrapped command, with outside access if this machine allows it.

use super::nodes;
use longhaul_agent::entry_points::wrap_environment;
use longhaul_agent::lab_link::IPV4_NETWORK;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_netns::uplink_choice::{UplinkChoice, kernel_forwards};
use longhaul_netns::uplink_error::UplinkError;
use longhaul_netns::wrapper_lab::{SOURCE, is_inside_wrapper};
use longhaul_netns::{HostNetworkAccess, Lab, LabOptions, gateway, uplink};
use longhaul_shaping::Row;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::node_marker::enclosing_lab;

/// The hosts that a wrapped command reaches besides `localhost`, with the uplink's warning.
#[derive(Debug, Clone)]
pub struct Reach(Result<Option<Message>, UplinkError>);

impl Reach {
    /// Predicts the reach from this machine's settings, without starting a lab.
    pub fn predict() -> Self {
        let choice = check_routes().and_then(|()| UplinkChoice::detect());
        Self(choice.map(|choice| match choice {
            UplinkChoice::BlockedVeth(firewall) => Some(firewall.warning()),
            _ => None,
        }))
    }

    pub fn has_outside(&self) -> bool {
        self.0.is_ok()
    }

    /// Returns the reason if only `localhost` is reachable.
    pub fn error(&self) -> Option<String> {
        self.0.as_ref().err().map(ToString::to_string)
    }

    pub fn note(&self) -> Option<Message> {
        Some(match self.0.as_ref().err()? {
            UplinkError::Nested => Message::warning(
                "inside another `wrap`, this machine's servers and other hosts refuse \
                 connections; use one `wrap`, and `longhaul set --only PORT` for different ports",
            ),
            error => Message::note(format!("the command reaches only localhost; {error}")),
        })
    }

    pub fn warning(&self) -> Option<Message> {
        self.0.as_ref().ok()?.clone()
    }
}

/// Returns a warning if this machine has a route to addresses that the lab uses itself.
fn overlap_warning() -> Option<Message> {
    let routes = gateway::routes(None).or_log("cannot read this machine's routes")?;
    routes
        .iter()
        .any(|route| IPV4_NETWORK.contains(&route.destination))
        .then(|| {
            Message::warning(format!(
                "the command cannot reach your hosts in {IPV4_NETWORK}, which `wrap` uses itself"
            ))
        })
}

/// Fails if an uplink would lead nowhere.
fn check_routes() -> Result<(), UplinkError> {
    let routes = gateway::routes(None).map_err(system("cannot read this machine's routes"))?;
    // With outside access, the router of a wrapped command is the node `server`.
    if gateway::default_router(&routes) == Some(gateway::ADDRESS) && is_inside_wrapper() {
        return Err(UplinkError::Nested);
    }
    // The kernel also uses routes that appear later, whereas `pasta` needs one to start.
    if routes.is_empty() && !kernel_forwards() {
        return Err(UplinkError::Offline);
    }
    Ok(())
}

/// Starts a lab whose TCP buffers suffice for `rows`.
pub fn start_lab(name: &str, rows: &[Row]) -> Result<(Lab, Reach), TestbedError> {
    // All labs use the same addresses, so the outer lab's names would lead to the wrong nodes.
    if let Some(outer) = enclosing_lab() {
        return Err(format!(
            "`wrap` cannot run on a node of lab `{outer}`, as it would hide the other nodes; \
             impair this node with `longhaul set NODE`, as in `--profile lte`"
        )
        .into());
    }
    let environment = wrap_environment();
    let error = match start_connected(name, rows, environment.clone()) {
        Ok(started) => return Ok(started),
        Err(_) if is_inside_wrapper() => UplinkError::Nested,
        Err(error) => error,
    };
    Ok((start(name, rows, environment, None)?, Reach(Err(error))))
}

fn start_connected(
    name: &str,
    rows: &[Row],
    environment: Vec<(String, String)>,
) -> Result<(Lab, Reach), UplinkError> {
    check_routes()?;
    let lab = start(name, rows, environment, Some(HostNetworkAccess::detect()?))?;
    let warning = uplink::start(name)?;
    Ok((lab, Reach(Ok(warning.or_else(overlap_warning)))))
}

fn start(
    name: &str,
    rows: &[Row],
    environment: Vec<(String, String)>,
    outside: Option<HostNetworkAccess>,
) -> Result<Lab, TestbedError> {
    let names: Vec<NodeName> = nodes().into_iter().map(|node| node.name).collect();
    let options = LabOptions {
        outside,
        is_wrapper: true,
        bytes_in_flight: bytes_in_flight(rows),
        ..LabOptions::default()
    };
    Lab::start_with_options(name, &names, SOURCE, environment, options)
}

/// Returns the larger of the two directions' products of rate and round-trip time.
fn bytes_in_flight(rows: &[Row]) -> u64 {
    let nodes = nodes();
    let paths = [0, 1].map(|from| rows[from].to_node(&nodes[1 - from]).all);
    let [up, down] = [(0, 1), (1, 0)].map(|(from, to)| {
        let downlink = rows[to].downlink.as_ref().map(|downlink| downlink.link);
        paths[from].bytes_in_flight(downlink, paths[to].delay)
    });
    up.max(down)
}
