//! Entry point of a lab's uplink process.

use std::io::{self, Write};
use std::sync::Arc;

use super::client::Lab;
use super::lab_process::raise_file_limit;
use super::namespaces::enter_user;
use super::socket_relay::RelayLoop;
use super::uplink::Uplink;
use super::uplink_choice::Firewall;
use super::uplink_error::UplinkError;
use super::uplink_pasta::no_relay_warning;
use super::wrapper_lab::is_wrapper_lab;
use longhaul_agent::process_control::leave_starter;
use longhaul_core::message::Message;
use longhaul_testbed::network_namespace::{NodeNamespaces, run_in};

/// Runs an uplink until its lab ends, and returns an exit code.
pub fn main(lab: Option<&str>) -> i32 {
    let Some(name) = lab else {
        let _ = writeln!(
            io::stdout(),
            "this command is internal and cannot be started directly; use `longhaul lab up \
             --outside`"
        );
        return 2;
    };
    let connected = connect(name);
    let report = connected.as_ref().map(|(_, _, warning)| warning);
    // The starting command may be gone.
    let _ = serde_json::to_writer(io::stdout(), &report);
    let _ = io::stdout().flush();
    let Ok((uplink, mut lab, _)) = connected else {
        return 2;
    };
    // Closing standard output lets the starting command continue.
    if leave_starter().is_ok() {
        lab.wait_for_end();
    }
    drop(uplink);
    0
}

/// Connects the lab, and also returns a warning if the connection is limited.
fn connect(name: &str) -> Result<(Uplink, Lab, Option<Message>), UplinkError> {
    let mut lab = Lab::connect(name)?;
    let gateway = lab.gateway()?;
    let uplink = Uplink::connect(&gateway)?;
    // `wrap` runs the relay itself, as it must wait for the command's last data.
    let warning = if matches!(uplink, Uplink::Pasta(_)) && !is_wrapper_lab(&lab) {
        relay_tcp(&gateway)
            .err()
            .map(|error| Message::warning(no_relay_warning(&error)))
    } else {
        uplink.firewall().map(Firewall::warning)
    };
    Ok((uplink, lab, warning))
}

/// Takes the gateway's TCP over from `pasta`, until this process exits.
fn relay_tcp(gateway: &NodeNamespaces) -> io::Result<()> {
    tracing::debug!("relaying TCP to other hosts in place of pasta");
    // Must come first, as a process with several threads cannot change its user namespace.
    if let Some(user) = &gateway.user {
        enter_user(user).map_err(|error| io::Error::other(error.to_string()))?;
    }
    raise_file_limit();
    let event_loop = RelayLoop::start()?;
    run_in(&gateway.net, || {
        event_loop.serve_outbound(Arc::default(), |port, error| {
            tracing::debug!("cannot relay a connection to port {port}: {error}");
        })
    })
}
