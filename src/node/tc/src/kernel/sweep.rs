//! [`sweep`]: forcibly removes an interface's longhaul state, so that a supervising process can
//! clean up after a failed one.

use netlink_packet_route::RouteNetlinkMessage;

use super::tc_objects::{filters_at, unless_absent};
use super::u32_rules::{preference, protocol};
use super::{KernelTc, device, downlink_filters, hook_object};
use crate::codec::{Handle, TcObject, u32_filter};
use crate::netlink::{Connection, Request, link};
use crate::{TcError, bpf, clear};
use longhaul_core::log::OrLog;
use longhaul_shaping::IpFamily;

/// Removes all longhaul state from `interface`, in the calling thread's network namespace.
///
/// Tries [`clear`] first. If that fails because of a foreign rule, a vanished interface or a
/// half-created device, it deletes the lists and the device without reading them.
pub fn sweep(interface: &str) -> Result<(), TcError> {
    detach_programs(interface);
    let cleared = KernelTc::open(interface).is_ok_and(|mut tc| clear(&mut tc).is_ok());
    let mut connection = Connection::open()?;
    downlink_filters::remove(&mut connection, Some(interface), false)?;
    if let Ok(Some(side)) = device::find(
        &mut connection,
        &device::DeviceNames::only().beside_netem(),
        interface,
    ) {
        connection.execute_one(link::delete(&side.link))?;
    }
    // Leftovers of a killed process are not part of the state that `clear` removes.
    if cleared && link::find(&mut connection, device::NAME)?.is_none() {
        return Ok(());
    }
    let outer = link::find(&mut connection, interface)?;
    if let Some(outer) = &outer {
        downlink_filters::remove_stale_filters(&mut connection, outer, false)?;
    }
    let index = outer.map(|link| link.index);
    if let Some(index) = index {
        for family in IpFamily::ALL {
            delete_list(&mut connection, index, family, interface)?;
        }
        super::root_qdisc::delete_pass_filter(&mut connection, index)?;
    }
    let Some(device) = device::find(&mut connection, &device::DeviceNames::only(), interface)?
    else {
        return Ok(());
    };
    if let Some(index) = index.filter(|_| device.owns_hook) {
        delete_hook(&mut connection, index, interface)?;
    }
    Ok(connection.execute_one(link::delete(&device.link))?)
}

/// Detaches the capture programs, because the program of a hung process would keep redirecting
/// packets to the deleted device.
fn detach_programs(interface: &str) {
    let index =
        Connection::open().and_then(|mut connection| link::find(&mut connection, interface));
    if let Ok(Some(link)) = index {
        // Without the permission, either there is no program or it stays until its process exits.
        bpf::sweep(link.index).or_log("cannot detach the capture program");
    }
}

fn delete_list(
    connection: &mut Connection,
    index: u32,
    family: IpFamily,
    interface: &str,
) -> Result<(), TcError> {
    let message = RouteNetlinkMessage::DelFilter(list(index, family).to_message());
    let what = format!("delete the {family} filters on {interface}");
    unless_absent(connection.execute_one(Request::delete(message, what)))
}

pub(super) fn list(interface: u32, family: IpFamily) -> TcObject {
    TcObject {
        info: TcObject::info(preference(family), protocol(family)),
        kind: u32_filter::KIND.to_owned(),
        ..TcObject::at(interface, Handle::EGRESS)
    }
}

/// Deletes an interface's `clsact` qdisc, unless it has filters.
pub(super) fn delete_hook(
    connection: &mut Connection,
    index: u32,
    interface: &str,
) -> Result<(), TcError> {
    for hook in [Handle::EGRESS, Handle::INGRESS] {
        if !filters_at(connection, index, hook)?.is_empty() {
            return Ok(());
        }
    }
    let message = RouteNetlinkMessage::DelQdisc(hook_object(index).to_message());
    let what = format!("delete clsact on {interface}");
    unless_absent(connection.execute_one(Request::delete(message, what)))
}
