//! Helpers for setting up the interfaces of a lab's nodes and gateway.

use std::{fs, io};

use super::namespaces::refused;
use longhaul_tc::namespaces::{NamespaceSetupError, SetupStep};
use longhaul_tc::netlink::link::{self, Link};
use longhaul_tc::netlink::{Connection, NetlinkError};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// Looks up an interface that must exist.
pub fn find(connection: &mut Connection, name: &str) -> Result<Link, NetlinkError> {
    link::find(connection, name)?
        .ok_or_else(|| NetlinkError::Malformed(format!("interface {name} no longer exists")))
}

/// Stops the kernel from sending unsolicited IPv6 packets, which would disturb measurements.
pub(super) fn quiet_ipv6() -> Result<(), TestbedError> {
    for setting in [
        "accept_dad",
        "dad_transmits",
        "router_solicitations",
        "accept_ra",
    ] {
        let path = format!("/proc/sys/net/ipv6/conf/default/{setting}");
        match fs::write(&path, "0") {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                let error = NamespaceSetupError::from_io(SetupStep::WriteSysctl, &source);
                if error.is_denied() {
                    return Err(refused(error));
                }
                return Err(system(format!("cannot write {path}"))(source));
            }
            // A missing setting means that the kernel lacks IPv6. Adding the addresses then fails
            // with a clearer message.
            _ => {}
        }
    }
    Ok(())
}
