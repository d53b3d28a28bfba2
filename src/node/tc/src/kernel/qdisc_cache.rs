//! [`QdiscCache`]: a cache of a network namespace's qdiscs that tolerates incomplete dumps.
//!
//! The kernel dumps qdiscs in parts and resumes by counting interfaces. If one is deleted
//! meanwhile, it silently skips another. A qdisc that the dump lacks is therefore queried directly
//! before it counts as absent.

use std::collections::BTreeMap;

use netlink_packet_route::RouteNetlinkMessage;

use crate::TcError;
use crate::codec::{Handle, TcObject};
use crate::netlink::Connection;

#[derive(Debug, Default)]
pub(super) struct QdiscCache(BTreeMap<(u32, Handle), TcObject>);

impl QdiscCache {
    pub(super) fn list(connection: &mut Connection) -> Result<Self, TcError> {
        let message = RouteNetlinkMessage::GetQdisc(TcObject::default().to_message());
        let listed: Vec<TcObject> = connection.dump_as(&message)?;
        Ok(Self(
            listed
                .into_iter()
                .map(|qdisc| ((qdisc.interface, qdisc.parent), qdisc))
                .collect(),
        ))
    }

    pub(super) fn under(
        &mut self,
        connection: &mut Connection,
        interface: u32,
        parent: Handle,
    ) -> Result<Option<&TcObject>, TcError> {
        let key = (interface, parent);
        if !self.0.contains_key(&key)
            && let Some(missed) = query(connection, interface, parent)?
        {
            self.0.insert(key, missed);
        }
        Ok(self.0.get(&key))
    }

    /// Returns `true` if an interface has an egress qdisc with a handle, which the kernel's
    /// defaults lack.
    pub(super) fn has_configured(
        &mut self,
        connection: &mut Connection,
        interface: u32,
    ) -> Result<bool, TcError> {
        self.under(connection, interface, Handle::ROOT)?;
        Ok(self.0.values().any(|qdisc| {
            qdisc.interface == interface
                && qdisc.parent != Handle::CLSACT
                && qdisc.handle != Handle::default()
                && qdisc.kind != "noqueue"
        }))
    }

    /// Returns the leaf qdisc of a class, whose handle the kernel reports in the class's `info`.
    pub(super) fn leaf(
        &mut self,
        connection: &mut Connection,
        class: &TcObject,
    ) -> Result<Option<&TcObject>, TcError> {
        if class.info == 0 {
            Ok(None)
        } else {
            self.under(connection, class.interface, class.handle)
        }
    }
}

fn query(
    connection: &mut Connection,
    interface: u32,
    parent: Handle,
) -> Result<Option<TcObject>, TcError> {
    let object = TcObject::at(interface, parent);
    match connection.get_qdisc_as(&RouteNetlinkMessage::GetQdisc(object.to_message())) {
        // The kernel's placeholder for a deleted qdisc.
        Err(error) if error.errno() == Some(libc::EINVAL) => Ok(None),
        result => Ok(result?),
    }
}
