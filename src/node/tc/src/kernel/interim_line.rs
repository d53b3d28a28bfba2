//! [`InterimLine`]: keeps delaying packets while an interface's other longhaul state is recreated.
//!
//! It has its own delay line, device and capture, so neither the old nor the new state touches
//! them. If its process is killed, leftover filters drop packets until [`tidy`] or
//! [`remove_all`](super::remove_all) removes them.

use std::collections::BTreeMap;
use std::thread::sleep;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::LinkAttribute;

use super::delay_line::start_line;
use super::link_layer::Medium;
use super::qdisc_cache::QdiscCache;
use super::sweep::delete_hook;
use super::tc_objects::{filters_at, unless_absent};
use super::u32_rules::{INTERIM_PREFERENCE, family_of, protocol};
use super::{device, hook_object, link_layer, offloads};
use crate::TcError;
use crate::bpf::CaptureProgram;
use crate::codec::u32_filter::{KIND, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject};
use crate::netlink::link::{self, Link, VethEnd};
use crate::netlink::{Connection, Request};
use longhaul_core::log::OrLog;
use longhaul_core::units::Delay;
use longhaul_line::DelayLine;
use longhaul_shaping::{
    Backend, DeviceKind, Impairment, IpFamily, KernelCapabilities, KernelObjectConfig,
    KernelObjectKey, KernelState, PacketSelector, Row, desired,
};

/// Names of the veth pair: the end that packets are redirected to, and the end that the line reads.
/// The pairs of further interfaces have the suffix `-INDEX`.
const NAMES: [&str; 2] = ["lh2", "lh3"];
/// Marker at the start of the device's alias, followed by the interface name and, if the temporary
/// delay line owns that qdisc, `clsact`.
const MARK: &str = "longhaul-interim";

/// A temporary delay line that keeps packets delayed while the regular one is recreated.
pub struct InterimLine {
    interface: String,
    line: DelayLine,
    /// The capture, unless filters do that.
    program: Option<CaptureProgram>,
    longest: Delay,
}

impl InterimLine {
    /// Captures all packets of `interface` and impairs them according to `row`. The regular filters
    /// see no packets from now on. A BPF capture program still runs first, so only the packets that
    /// it passes arrive here.
    pub fn start(interface: &str, row: &Row) -> Result<Self, TcError> {
        let mut connection = Connection::open()?;
        tidy(interface)?;
        let bare = link_layer::detect(&mut connection, interface)? == Medium::Bare;
        let outer = device::existing(&mut connection, interface)?;
        let has_hook = QdiscCache::list(&mut connection)?
            .under(&mut connection, outer.index, Handle::CLSACT)?
            .is_some();
        let inherits =
            regular_device(&mut connection, &outer)?.is_some_and(|device| device.owns_hook);
        let alias = device::alias(MARK, interface, !has_hook || inherits);
        let is_first = link::find(&mut connection, NAMES[0])?.is_none();
        let suffix = if is_first {
            String::new()
        } else {
            format!("-{}", outer.index)
        };
        let names = NAMES.map(|name| format!("{name}{suffix}"));
        let names = names.each_ref().map(String::as_str);
        let [near, far] = names.map(VethEnd::here);
        connection.execute_one(link::create_veth(near, far, None))?;
        for name in names {
            device::hide_from_ip(name);
            let made = device::existing(&mut connection, name)?;
            connection.execute(&[
                link::set_attributes(&made, device::pass_through_attributes(DeviceKind::Veth)),
                link::set_attributes(&made, vec![LinkAttribute::IfAlias(alias.clone())]),
                link::set_up_without_arp(&made),
            ])?;
        }
        offloads::restrict(names[0])?;
        let paths = paths(row)?;
        let line = start_line(names[1], interface, &[])?;
        line.set_paths(&paths)?;
        let device = device::existing(&mut connection, names[0])?.index;

        // The kernel stops an interface while it adds or removes a `clsact` qdisc, which drops the
        // packets of the VLANs and macvlans on it.
        let program = if has_hook {
            None
        } else {
            CaptureProgram::interim(outer.index, device, bare)
                .or_log("the temporary delay line uses filters")
        };
        if program.is_none() {
            add_filters(&mut connection, &outer, device, has_hook)?;
        }

        let longest = paths
            .values()
            .map(Impairment::longest_delay)
            .max()
            .unwrap_or_default();
        Ok(Self {
            interface: interface.to_owned(),
            line,
            program,
            longest,
        })
    }

    pub fn longest(&self) -> Delay {
        self.longest
    }

    /// Stops capturing, and waits until the queued packets of all `lines` have been sent.
    pub fn end_all(mut lines: Vec<Self>) -> Result<(), TcError> {
        let mut connection = Connection::open()?;
        for line in &mut lines {
            line.program = None;
            if let Some(outer) = link::find(&mut connection, &line.interface)? {
                delete_filters(&mut connection, &outer)?;
            }
        }
        let longest = lines.iter().map(Self::longest).max().unwrap_or_default();
        sleep(longest.as_duration());
        lines.into_iter().try_for_each(|interim| {
            drop(interim.line);
            tidy(&interim.interface)
        })
    }
}

/// Finds the device of the regular state, whether `outer` is the only impaired interface or not.
fn regular_device(
    connection: &mut Connection,
    outer: &Link,
) -> Result<Option<device::CaptureDevice>, TcError> {
    let own_names = device::DeviceNames::for_interface(outer);
    if let Some(device) = device::find(connection, &own_names, &outer.name)? {
        return Ok(Some(device));
    }
    match device::find(connection, &device::DeviceNames::only(), &outer.name) {
        Err(TcError::Busy { .. }) => Ok(None),
        found => found,
    }
}

/// Removes the kernel objects left by a temporary delay line, unless another process is still using
/// them.
pub fn tidy(interface: &str) -> Result<(), TcError> {
    let mut connection = Connection::open()?;
    let links = link::list(&mut connection)?;
    match left(&links).find(|(_, served)| *served == interface) {
        Some((device, _)) => remove(&mut connection, &links, device),
        None => Ok(()),
    }
}

/// Returns `true` if one of `links` is the device of a running temporary delay line for `interface`.
pub(super) fn stands_in(links: &[Link], interface: &str) -> bool {
    links
        .iter()
        .filter_map(|link| device::read_alias(MARK, link.alias.as_deref()?))
        .any(|(served, _)| served == interface)
        && left(links).all(|(_, served)| served != interface)
}

/// Finds the devices of temporary delay lines whose process is gone, each with the interface that
/// it was created for.
pub(super) fn left(links: &[Link]) -> impl Iterator<Item = (&Link, &str)> {
    let sockets = std::fs::read_to_string("/proc/thread-self/net/packet").unwrap_or_default();
    let pairs = links
        .iter()
        .filter(|link| link.kind.as_deref() == Some("veth"));
    pairs.filter_map(move |device| {
        let suffix = device.name.strip_prefix(NAMES[0])?;
        let far = links
            .iter()
            .find(|link| link.name.strip_prefix(NAMES[1]) == Some(suffix))?;
        let (interface, _) = device::read_alias(MARK, device.alias.as_deref()?)?;
        (!listens(&sockets, far.index)).then_some((device, interface))
    })
}

/// Deletes the filters, `clsact` qdisc and device of a temporary delay line.
pub(super) fn remove(
    connection: &mut Connection,
    links: &[Link],
    device: &Link,
) -> Result<(), TcError> {
    let marked = device
        .alias
        .as_deref()
        .and_then(|alias| device::read_alias(MARK, alias));
    let outer = marked.and_then(|(interface, _)| links.iter().find(|link| link.name == interface));
    if let Some(outer) = outer {
        delete_filters(connection, outer)?;
        if marked.is_some_and(|(_, hook)| hook) {
            leave_hook(connection, outer)?;
        }
    }
    Ok(connection.execute_one(link::delete(device))?)
}

/// Hands the `clsact` qdisc over to longhaul's regular setup if that uses it, or removes the qdisc
/// if it is unused.
fn leave_hook(connection: &mut Connection, outer: &Link) -> Result<(), TcError> {
    let filters = filters_at(connection, outer.index, Handle::EGRESS)?;
    let is_used = filters
        .iter()
        .any(|object| family_of(object.preference()).is_some());
    if is_used && let Some(mut device) = regular_device(connection, outer)? {
        return device::note_hook(connection, &mut device, &outer.name, true);
    }
    delete_hook(connection, outer.index, &outer.name)
}

fn add_filters(
    connection: &mut Connection,
    outer: &Link,
    device: u32,
    has_hook: bool,
) -> Result<(), TcError> {
    if !has_hook {
        let message = RouteNetlinkMessage::NewQdisc(hook_object(outer.index).to_message());
        connection.execute_one(Request::create(message, "add a clsact qdisc".to_owned()))?;
    }
    let filters = IpFamily::ALL.map(|family| {
        let rule = filter(outer.index, family, Some(device)).to_message();
        let what = format!("redirect {family} packets on {}", outer.name);
        Request::create(RouteNetlinkMessage::NewFilter(rule), what)
    });
    Ok(connection.execute(&filters)?)
}

fn delete_filters(connection: &mut Connection, outer: &Link) -> Result<(), TcError> {
    for family in IpFamily::ALL {
        let list = filter(outer.index, family, None).to_message();
        let message = RouteNetlinkMessage::DelFilter(list);
        let what = format!("stop redirecting {family} packets on {}", outer.name);
        unless_absent(connection.execute_one(Request::delete(message, what)))?;
    }
    Ok(())
}

/// Builds the filter that redirects all packets of a family to `device`. If `device` is `None`,
/// builds the filter list that contains it.
fn filter(interface: u32, family: IpFamily, device: Option<u32>) -> TcObject {
    let options = device.map(|interface| {
        let rule = U32Rule {
            location: TOP,
            keys: vec![KeyMatch::ANY],
            action: RuleAction::Redirect {
                priority: None,
                interface,
            },
        };
        U32Options::Rule(rule).emit()
    });
    TcObject {
        info: TcObject::info(INTERIM_PREFERENCE + family as u16, protocol(family)),
        kind: KIND.to_owned(),
        options,
        ..TcObject::at(interface, Handle::EGRESS)
    }
}

fn paths(row: &Row) -> Result<BTreeMap<PacketSelector, Impairment>, TcError> {
    let state = desired(
        row,
        Backend::Userspace,
        &KernelCapabilities::all(),
        &KernelState::default(),
    )
    .map_err(|error| TcError::Line(format!("cannot configure the delay line: {error}")))?;
    let lines = state
        .iter()
        .filter_map(|(key, setting)| match (key, setting) {
            (KernelObjectKey::Line(selector), KernelObjectConfig::Line(impairment)) => {
                Some((*selector, impairment.clone()))
            }
            _ => None,
        });
    let exclusions = row
        .exclusions
        .iter()
        .map(|selector| (*selector, Impairment::default()));
    Ok(exclusions.chain(lines).collect())
}

/// Returns `true` if `sockets`, the content of `/proc/net/packet`, lists a socket bound to
/// `interface`.
fn listens(sockets: &str, interface: u32) -> bool {
    sockets
        .lines()
        .filter_map(|line| line.split_ascii_whitespace().nth(4)?.parse().ok())
        .any(|index: u32| index == interface)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_aliases_and_socket_list() {
        for hook in [true, false] {
            let alias = device::alias(MARK, "eth0", hook);
            assert_eq!(device::read_alias(MARK, &alias), Some(("eth0", hook)));
            assert_eq!(device::read_alias(device::ALIAS_MARKER, &alias), None);
        }
        let sockets =
            "sk RefCnt Type Proto Iface R Rmem User Inode\n00000000 3 3 0003 14 1 0 0 40961\n";
        assert!(listens(sockets, 14) && !listens(sockets, 3) && !listens("", 14));
    }
}
