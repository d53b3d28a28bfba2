//! Finds hardware addresses that a program has changed or added on a lab's node.

use crate::difference::Difference;
use crate::kernel_node::error::NodeError;
use crate::lab_link::LabLink;
use longhaul_tc::netlink::{Connection, link};

/// Returns the hardware addresses on a lab's link by which other nodes do not recognise this one.
pub(super) fn unknown_hardware(
    interface: &str,
    lab: &LabLink,
) -> Result<Vec<Difference>, NodeError> {
    let mut kernel = Connection::open()?;
    let mut found = Vec::new();
    if link::hardware_address(&mut kernel, interface)?
        .is_some_and(|address| address != lab.hardware)
    {
        found.push(Difference::HardwareAddress {
            interface: interface.to_owned(),
            original: lab.hardware.map(|byte| format!("{byte:02x}")).join(":"),
        });
    }
    for link in link::list(&mut kernel)? {
        if link.up && link.kind.as_deref() == Some("macvlan") {
            found.push(Difference::Macvlan {
                name: link.name,
                interface: interface.to_owned(),
            });
        }
    }
    Ok(found)
}
