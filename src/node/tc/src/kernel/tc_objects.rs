//! Helpers for listing and deleting traffic-control objects.

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::tc::TcMessage;

use crate::TcError;
use crate::codec::{Handle, TcObject};
use crate::netlink::{Connection, NetlinkError};

/// Lists the objects with the interface and parent of `template`.
pub(super) fn dump(
    connection: &mut Connection,
    template: &TcObject,
    list: fn(TcMessage) -> RouteNetlinkMessage,
) -> Result<Vec<TcObject>, TcError> {
    Ok(connection.dump_as(&list(template.to_message()))?)
}

/// Lists all filters on the ingress or egress `hook` of an interface.
pub(super) fn filters_at(
    connection: &mut Connection,
    interface: u32,
    hook: Handle,
) -> Result<Vec<TcObject>, TcError> {
    let at = TcObject::at(interface, hook);
    dump(connection, &at, RouteNetlinkMessage::GetFilter)
}

/// Ignores the error from deleting an object that does not exist: `ENOENT` for a filter or filter
/// list, `EINVAL` for a `clsact` qdisc.
pub(super) fn unless_absent(result: Result<(), NetlinkError>) -> Result<(), TcError> {
    match result {
        Err(error) if matches!(error.errno(), Some(libc::ENOENT | libc::EINVAL)) => Ok(()),
        result => Ok(result?),
    }
}
