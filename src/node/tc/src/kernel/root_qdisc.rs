//! Sends the delay line's packets through a root qdisc that someone has configured.
//!
//! Those packets meet the capture again. The BPF program knows them by their priority, whereas u32
//! filters need a pass filter ahead of them. The kernel's default qdiscs never hold a packet that
//! the driver would take, so the line bypasses them.

use netlink_packet_route::RouteNetlinkMessage;

use super::KernelTc;
use super::read::TcSnapshot;
use super::tc_objects::unless_absent;
use crate::TcError;
use crate::codec::{Handle, TcObject, mark_filter};
use crate::netlink::{Connection, Request};
use longhaul_line::EMITTED_MARK;

/// The first of longhaul's preferences.
pub(super) const PASS_PREFERENCE: u16 = 19_525;
const ALL_PROTOCOLS: u16 = 3;

impl KernelTc {
    /// Adapts a running line to the interface's qdisc.
    pub(super) fn follow_root_qdisc(&mut self, snapshot: &mut TcSnapshot) -> Result<(), TcError> {
        let (Some(running), Some(interface)) = (&self.line, snapshot.interface) else {
            return Ok(());
        };

        let capture = &mut snapshot.capture;
        if snapshot.has_configured_qdisc && !capture.handles.is_empty() && !capture.has_pass_filter
        {
            let filter = TcObject {
                options: Some(mark_filter::options(EMITTED_MARK)),
                ..pass_filter(interface)
            };
            self.connection.execute_one(Request::create(
                RouteNetlinkMessage::NewFilter(filter.to_message()),
                format!(
                    "add the bpf filter that keeps the root qdisc of {} in force",
                    self.interface
                ),
            ))?;
            capture.has_pass_filter = true;
        }

        Ok(running.line.use_qdisc(snapshot.has_configured_qdisc)?)
    }
}

fn pass_filter(interface: u32) -> TcObject {
    TcObject {
        info: TcObject::info(PASS_PREFERENCE, ALL_PROTOCOLS),
        kind: mark_filter::KIND.to_owned(),
        ..TcObject::at(interface, Handle::EGRESS)
    }
}

pub(super) fn is_pass_filter(object: &TcObject) -> bool {
    object.preference() == PASS_PREFERENCE && object.kind == mark_filter::KIND && object.chain == 0
}

pub(super) fn delete_pass_filter(
    connection: &mut Connection,
    interface: u32,
) -> Result<(), TcError> {
    let message = RouteNetlinkMessage::DelFilter(pass_filter(interface).to_message());
    unless_absent(connection.execute_one(Request::delete(message, "delete the pass filter")))
}
