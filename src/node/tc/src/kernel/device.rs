//! Creates and recognises longhaul's device `lh0`. State that must survive an agent restart is
//! stored in its alias.

use netlink_packet_route::link::{
    AfSpecInet6, AfSpecUnspec, In6AddrGenMode, InfoKind, LinkAttribute,
};

use crate::TcError;
use crate::netlink::Connection;
use crate::netlink::link::{self, Link, VethEnd};
use longhaul_core::log::OrLog;
use longhaul_shaping::DeviceKind;

/// Name of the device; for a veth pair, of the end that packets are redirected to.
pub(super) const NAME: &str = "lh0";
/// Name of the veth pair's second end, from which the delay line reads.
pub(super) const FAR_NAME: &str = "lh1";
/// Names of the veth pair for a delay line that runs alongside netem.
const SIDE_NAME: &str = "lh4";
const SIDE_FAR_NAME: &str = "lh5";
/// Names of the veth pair for received packets.
pub(super) const INBOUND_NAME: &str = "lhin0";
const INBOUND_FAR_NAME: &str = "lhin1";

/// Names of the devices that longhaul creates to impair one interface.
#[derive(Debug, Clone)]
pub(super) struct DeviceNames {
    pub(super) near: String,
    pub(super) far: String,
}

impl DeviceNames {
    /// Returns the names for a network namespace with one impaired interface.
    pub(super) fn only() -> Self {
        Self {
            near: NAME.to_owned(),
            far: FAR_NAME.to_owned(),
        }
    }

    /// Returns the names for one of several interfaces: `lh0-7` serves the interface with index 7.
    pub(super) fn for_interface(interface: &Link) -> Self {
        Self {
            near: format!("{NAME}-{}", interface.index),
            far: format!("{FAR_NAME}-{}", interface.index),
        }
    }

    /// Returns the veth pair's names for a delay line that runs alongside netem.
    pub(super) fn beside_netem(&self) -> Self {
        Self {
            near: self.near.replace(NAME, SIDE_NAME),
            far: self.far.replace(FAR_NAME, SIDE_FAR_NAME),
        }
    }

    /// Returns the veth pair's names for the delay line of received packets.
    pub(super) fn inbound(&self) -> Self {
        Self {
            near: self.near.replace(NAME, INBOUND_NAME),
            far: self.far.replace(FAR_NAME, INBOUND_FAR_NAME),
        }
    }

    /// Returns `true` if `name` is `lh0` or `lh4`, with or without `-INDEX`.
    pub(super) fn is_near(name: &str) -> bool {
        match name.split_once('-') {
            Some((first, index)) => {
                [NAME, SIDE_NAME].contains(&first) && index.parse::<u32>().is_ok()
            }
            None => [NAME, SIDE_NAME].contains(&name),
        }
    }
}

/// First field of a longhaul device's alias, followed by the interface and, if longhaul created it,
/// `clsact`.
pub(super) const ALIAS_MARKER: &str = "longhaul";

/// `ETH_MAX_MTU` of the kernel.
const MAX_MTU: u32 = 65_535;

#[derive(Debug, Clone)]
pub(super) struct CaptureDevice {
    pub(super) link: Link,
    pub(super) kind: DeviceKind,
    pub(super) complete: bool,
    /// True if longhaul created the interface's `clsact` qdisc, and must therefore remove it.
    pub(super) owns_hook: bool,
}

pub(super) fn existing(connection: &mut Connection, name: &str) -> Result<Link, TcError> {
    link::find(connection, name)?.ok_or_else(|| TcError::no_interface(name))
}

/// Finds longhaul's device. Fails if the name belongs to a foreign device or one that serves
/// another interface.
pub(super) fn find(
    connection: &mut Connection,
    names: &DeviceNames,
    interface: &str,
) -> Result<Option<CaptureDevice>, TcError> {
    let Some(link) = link::find(connection, &names.near)? else {
        return Ok(None);
    };
    let kind = match link.kind.as_deref() {
        Some("ifb") => DeviceKind::Ifb,
        Some("veth") => DeviceKind::Veth,
        _ => return Err(foreign(link)),
    };
    let alias = link.alias.clone().unwrap_or_default();
    let (complete, owns_hook) = match read_alias(ALIAS_MARKER, &alias) {
        Some((served, owns_hook)) if served == interface => (link.up, owns_hook),
        Some((other, _)) => {
            return Err(TcError::Busy {
                device: names.near.clone(),
                other: other.to_owned(),
            });
        }
        None if alias.is_empty() => (false, false),
        None => return Err(foreign(link)),
    };
    Ok(Some(CaptureDevice {
        link,
        kind,
        complete,
        owns_hook,
    }))
}

fn foreign(device: Link) -> TcError {
    TcError::ForeignDevice {
        device: device.name,
        alias: device.alias,
    }
}

/// Formats a device's alias: longhaul's marker, the impaired interface, and whether longhaul owns
/// that interface's `clsact` qdisc.
pub(super) fn alias(device: &str, interface: &str, owns_hook: bool) -> String {
    let hook = if owns_hook { ":clsact" } else { "" };
    format!("{device}:{interface}{hook}")
}

/// Parses an [`alias`] into the interface name and whether longhaul owns its `clsact`.
pub(super) fn read_alias<'a>(device: &str, alias: &'a str) -> Option<(&'a str, bool)> {
    let mut fields = alias.split(':');
    if fields.next() != Some(device) {
        return None;
    }
    Some((fields.next()?, fields.next() == Some("clsact")))
}

/// Creates the device without addresses, marks it as longhaul's and brings it up.
pub(super) fn make(
    connection: &mut Connection,
    kind: DeviceKind,
    names: &DeviceNames,
    interface: &str,
) -> Result<CaptureDevice, TcError> {
    if let Some(half_made) = find(connection, names, interface)? {
        connection.execute_one(link::delete(&half_made.link))?;
    }
    let near = names.near.as_str();
    let far = names.far.as_str();
    let (request, ends) = match kind {
        DeviceKind::Ifb => (link::create_plain(near, InfoKind::Ifb), vec![near]),
        DeviceKind::Veth => {
            let request = link::create_veth(VethEnd::here(near), VethEnd::here(far), None);
            (request, vec![far, near])
        }
    };
    connection.execute_one(request)?;
    let mut near = None;
    for name in ends {
        hide_from_ip(name);
        let made = existing(connection, name)?;
        // Set the alias just before bringing the device up, so that a device that is up and has the
        // alias is known to be complete.
        connection.execute(&[
            link::set_attributes(&made, pass_through_attributes(kind)),
            link::set_attributes(
                &made,
                vec![LinkAttribute::IfAlias(alias(
                    ALIAS_MARKER,
                    interface,
                    false,
                ))],
            ),
            link::set_up_without_arp(&made),
        ])?;
        near = Some(made);
    }
    let link = near.ok_or_else(|| TcError::NoInterface {
        interface: names.near.clone(),
    })?;
    Ok(CaptureDevice {
        link,
        kind,
        complete: true,
        owns_hook: false,
    })
}

/// Keeps the node from receiving the multicasts and broadcasts that a line captures on `device`.
/// Without an address, the device fails every reverse-path check. Without IPv6, it has no route
/// that could take the node's own multicasts.
pub(super) fn hide_from_ip(device: &str) {
    for (family, setting) in [("ipv6", "disable_ipv6"), ("ipv4", "rp_filter")] {
        // `/proc/sys` is read-only in many containers, where multicast is not impaired anyway.
        std::fs::write(
            format!("/proc/sys/net/{family}/conf/{device}/{setting}"),
            "1",
        )
        .or_log("cannot change a setting of the device");
    }
}

/// Records in the device's alias whether longhaul owns the interface's `clsact`.
pub(super) fn note_hook(
    connection: &mut Connection,
    device: &mut CaptureDevice,
    interface: &str,
    owns_hook: bool,
) -> Result<(), TcError> {
    let attribute = LinkAttribute::IfAlias(alias(ALIAS_MARKER, interface, owns_hook));
    connection.execute_one(link::set_attributes(&device.link, vec![attribute]))?;
    device.owns_hook = owns_hook;
    Ok(())
}

/// Returns the number of packets that the device has dropped since it was created.
pub(super) fn lost(connection: &mut Connection, names: &DeviceNames) -> Result<u64, TcError> {
    let Some(link) = link::get(connection, &names.near)? else {
        return Ok(0);
    };
    let lost = link
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            LinkAttribute::Stats64(statistics) => Some(statistics.tx_dropped),
            _ => None,
        });
    Ok(lost.unwrap_or(0))
}

/// Returns the attributes of a pass-through device. Without an IPv6 address it sends no packets of
/// its own. A veth pair drops packets above its MTU, so it gets the maximum.
pub(super) fn pass_through_attributes(kind: DeviceKind) -> Vec<LinkAttribute> {
    let mode = AfSpecInet6::AddrGenMode(In6AddrGenMode::None);
    let no_addresses = LinkAttribute::AfSpecUnspec(vec![AfSpecUnspec::Inet6(vec![mode])]);
    match kind {
        DeviceKind::Ifb => vec![no_addresses],
        DeviceKind::Veth => vec![
            no_addresses,
            LinkAttribute::Mtu(MAX_MTU),
            LinkAttribute::Address(longhaul_line::CAPTURE_ADDRESS.into()),
        ],
    }
}
