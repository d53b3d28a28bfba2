//! Finds hardware addresses that a program has changed or added on a lab's node.

use crate::kernel_node::error::NodeError;
use crate::lab_link::LabLink;
use longhaul_tc::netlink::{Connection, link};

/// Describes the hardware addresses on a lab's link by which other nodes do not recognise this one.
pub(super) fn unknown_hardware(interface: &str, lab: &LabLink) -> Result<Vec<String>, NodeError> {
    let mut kernel = Connection::open()?;
    let mut found = Vec::new();
    if link::hardware_address(&mut kernel, interface)?
        .is_some_and(|address| address != lab.hardware)
    {
        let address = lab.hardware.map(|byte| format!("{byte:02x}")).join(":");
        found.push(format!(
            "the MAC address of {interface} was changed, so it receives no multicast; restore it \
             with: ip link set {interface} address {address}"
        ));
    }
    for link in link::list(&mut kernel)? {
        if link.up && link.kind.as_deref() == Some("macvlan") {
            found.push(format!("the macvlan {} has its own MAC address, so packets to it are not impaired; add its addresses to {interface} instead", link.name));
        }
    }
    Ok(found)
}
