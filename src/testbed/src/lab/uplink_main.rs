//! Entry point of a lab's uplink process.

use std::io::{self, Write};

use super::client::Lab;
use super::uplink::Uplink;
use super::uplink_error::UplinkError;
use longhaul_agent::process_control::leave_starter;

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
    let report = connected.as_ref().map(|(uplink, _)| uplink.firewall());
    // The starting command may be gone.
    let _ = serde_json::to_writer(io::stdout(), &report);
    let _ = io::stdout().flush();
    let Ok((uplink, mut lab)) = connected else {
        return 2;
    };
    // Closing standard output lets the starting command continue.
    if leave_starter().is_ok() {
        lab.wait_for_end();
    }
    drop(uplink);
    0
}

fn connect(name: &str) -> Result<(Uplink, Lab), UplinkError> {
    let mut lab = Lab::connect(name)?;
    let gateway = lab.gateway()?;
    Ok((Uplink::connect(&gateway)?, lab))
}
