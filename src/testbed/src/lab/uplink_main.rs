//! Entry point of a lab's uplink process.

use std::io::{self, Write};

use super::client::Lab;
use super::uplink::{READY, Uplink};
use crate::TestbedError;
use longhaul_agent::process_control::leave_starter;

/// Runs an uplink until its lab ends, and returns an exit code.
pub fn main(lab: Option<&str>) -> i32 {
    let connected = lab
        .ok_or_else(|| {
            "this command is internal and cannot be started directly; use `longhaul lab up \
             --outside`"
                .to_owned()
        })
        .map_err(TestbedError::from)
        .and_then(|name| {
            let mut lab = Lab::connect(name)?;
            let gateway = lab.gateway()?;
            Ok((Uplink::connect(&gateway)?, lab))
        });
    let (message, connected) = match connected {
        Ok(connected) => (READY.to_owned(), Some(connected)),
        Err(error) => (error.to_string(), None),
    };
    let _ = io::stdout().write_all(message.as_bytes());
    let _ = io::stdout().flush();
    let Some((uplink, mut lab)) = connected else {
        return 2;
    };
    // Closing standard output lets the starting command continue.
    if leave_starter().is_ok() {
        lab.wait_for_end();
    }
    drop(uplink);
    0
}
