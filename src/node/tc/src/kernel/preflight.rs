//! Read-only preflight check of whether an interface can be impaired ([`examine`]).

use super::read::{HookQdisc, TcSnapshot};
use super::{device, interim_line};
use crate::netlink::link::{self, Link};
use crate::netlink::{Connection, NetlinkError};
use crate::{TcError, bpf};

/// Link kinds that spread packets over several ports, so that one port only sees some of them.
const AGGREGATE_KINDS: [&str; 2] = ["bond", "team"];

/// A device that exists on every Cilium node. Cilium's programs give a final verdict on all
/// packets, so later programs and filters see none.
const CILIUM: &str = "cilium_host";

/// Checks that `interface` can be impaired and that no object of another program conflicts with
/// longhaul's. Changes nothing.
pub fn examine(interface: &str) -> Result<(), TcError> {
    examine_with(&device::DeviceNames::only(), interface)
}

fn unfit(interface: &str, why: String) -> Result<(), TcError> {
    Err(TcError::Unfit {
        interface: interface.to_owned(),
        why,
    })
}

/// Like [`examine`], but with the given `names` for longhaul's devices.
pub(super) fn examine_with(names: &device::DeviceNames, interface: &str) -> Result<(), TcError> {
    let mut connection = Connection::open()?;
    if [device::NAME, device::FAR_NAME].contains(&interface) {
        return unfit(
            interface,
            "it is longhaul's own device; specify the interface that leads to the other nodes"
                .to_owned(),
        );
    }
    let link = device::existing(&mut connection, interface)?;
    if link.loopback {
        let why = "it is the loopback interface, which carries no traffic to other hosts";
        return unfit(interface, why.to_owned());
    }
    if let Some(controller) = controller(&mut connection, &link)?
        && let Some(kind) = controller
            .kind
            .as_deref()
            .filter(|kind| AGGREGATE_KINDS.contains(kind))
    {
        let name = &controller.name;
        return unfit(
            interface,
            format!(
                "it is a member of the {kind} interface `{name}`, which spreads packets over its members; specify `{name}` instead"
            ),
        );
    }
    let snapshot = TcSnapshot::read(&mut connection, names, interface)?;
    if snapshot.hook == HookQdisc::Ingress {
        return Err(TcError::Foreign {
            place: format!("interface {interface}"),
            found: "an ingress qdisc (incompatible with clsact)".to_owned(),
        });
    }
    if snapshot.device.is_some() {
        // An already impaired interface is maintained even while it is down.
        return Ok(());
    }
    if let Some(far) = link::find(&mut connection, &names.far)? {
        return Err(TcError::ForeignDevice {
            device: far.name,
            alias: far.alias,
        });
    }
    let has_others =
        snapshot.capture.others > snapshot.capture.passing || bpf::has_others(link.index);
    // An agent may not read the names of programs, so that of a temporary line looks foreign.
    if has_others
        && link::find(&mut connection, CILIUM)?.is_some()
        && !interim_line::stands_in(&link::list(&mut connection)?, interface)
    {
        return unfit(
            interface,
            "Cilium's BPF programs on it handle packets before longhaul sees them; use nodes without Cilium".to_owned(),
        );
    }
    if !link.up {
        return unfit(
            interface,
            format!(
                "it is down; bring it up (`ip link set {interface} up`) or specify another interface"
            ),
        );
    }
    Ok(())
}

/// Returns `true` if the interface exists and is up.
pub fn is_up(interface: &str) -> Result<bool, TcError> {
    Ok(link::find(&mut Connection::open()?, interface)?.is_some_and(|link| link.up))
}

fn controller(connection: &mut Connection, port: &Link) -> Result<Option<Link>, NetlinkError> {
    let Some(index) = port.controller else {
        return Ok(None);
    };
    Ok(link::list(connection)?
        .into_iter()
        .find(|link| link.index == index))
}
