//! Loads the IFB driver without its default devices.
//!
//! If the driver is a module, creating an IFB in any namespace loads it and leaves `ifb0` and
//! `ifb1` on the host. It is therefore loaded beforehand with `numifbs=0`.

use std::process::{Command, ExitStatus, Stdio};

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{InfoKind, LinkAttribute, LinkInfo, LinkMessage};

use crate::netlink::{Connection, NetlinkError};
use longhaul_core::child::Start;
use longhaul_core::log::OrLog;
use longhaul_shaping::CapabilityStatus;

/// Sysctl with the path of the kernel's module loader.
const MODPROBE_SYSCTL: &str = "/proc/sys/kernel/modprobe";

/// Loads the driver if necessary, so that creating an IFB leaves no trace on the host. Must be
/// called in a namespace whose only interface is `lo`.
pub(super) fn load(connection: &mut Connection) -> CapabilityStatus {
    if !is_loaded(connection).unwrap_or(true) {
        // The result is ignored: another program may have loaded the driver meanwhile.
        run_modprobe().or_log("cannot load the ifb driver");
    }
    if is_loaded(connection).unwrap_or(true) {
        return CapabilityStatus::Present;
    }
    CapabilityStatus::missing(
        "the driver is not loaded, and `modprobe ifb numifbs=0` could not load it as this user",
        "run that command as root (`numifbs=0` avoids creating ifb0 and ifb1 on the host), or use a kernel with CONFIG_IFB",
    )
}

/// Returns `true` if the driver is loaded, without loading it. The kernel filters a link dump by
/// kind only if it knows that kind; otherwise the dump contains `lo`.
fn is_loaded(connection: &mut Connection) -> Result<bool, NetlinkError> {
    let mut message = LinkMessage::default();
    message
        .attributes
        .push(LinkAttribute::LinkInfo(vec![LinkInfo::Kind(InfoKind::Ifb)]));
    Ok(connection
        .dump(&RouteNetlinkMessage::GetLink(message))?
        .is_empty())
}

/// Runs the module loader as the kernel would, but with `numifbs=0`.
fn run_modprobe() -> std::io::Result<ExitStatus> {
    Command::new(std::fs::read_to_string(MODPROBE_SYSCTL)?.trim())
        .args(["-q", "--", "ifb", "numifbs=0"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .run_to_end()
}
