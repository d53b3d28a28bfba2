//! The ingress filters that redirect packets from other nodes to a downlink's device.

use std::collections::BTreeMap;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use netlink_packet_route::RouteNetlinkMessage;

use super::device::{self, DeviceNames, INBOUND_NAME};
use super::tc_objects::{filters_at, unless_absent};

use super::u32_rules::protocol;
use crate::TcError;
use crate::codec::u32_filter::{KIND, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject};
use crate::netlink::link::{self, Link};
use crate::netlink::{Connection, Request};

use longhaul_shaping::{IpFamily, KernelObjectConfig, KernelObjectKey, KernelOperation};

/// Marker at the start of the downlink device's alias, followed by the interface name.
pub(super) const MARK: &str = "longhaul-in";
/// The tc preference of the IPv4 filter list, which sorts after commonly used values. The IPv6 list
/// uses the next value.
const PREFERENCE: u16 = 49_150;
/// The interface index that the kernel reports for a redirect to a deleted device.
const DELETED: u32 = 0;

/// The parts of the downlink that exist in the kernel.
#[derive(Debug, Default)]
pub(super) struct DownlinkObjects {
    pub(super) device: Option<Link>,
    /// Filter handles by the sender network that they match.
    pub(super) senders: BTreeMap<IpNet, u32>,
}

impl DownlinkObjects {
    pub(super) fn read(
        connection: &mut Connection,
        names: &DeviceNames,
        interface: &str,
        ingress: &[TcObject],
    ) -> Result<Self, TcError> {
        let device = find(connection, names, interface)?;
        let index = device.as_ref().map_or(DELETED, |device| device.index);
        Ok(Self {
            device,
            senders: senders(ingress, index)?,
        })
    }

    pub(super) fn is_used(&self) -> bool {
        !self.senders.is_empty()
    }

    /// Returns the state of the kernel's objects. The rate and the queue are known only to the
    /// line.
    pub(super) fn state(&self) -> impl Iterator<Item = (KernelObjectKey, KernelObjectConfig)> {
        // Filters that have lost their device are a broken downlink, to be repaired or removed.
        let exists = self.device.is_some() || self.is_used();
        let queue = exists.then_some((KernelObjectKey::Inbound, KernelObjectConfig::Present));
        let senders = self.senders.keys().map(|sender| {
            (
                KernelObjectKey::Sender(*sender),
                KernelObjectConfig::Present,
            )
        });
        queue.into_iter().chain(senders)
    }
}

/// Adds or deletes the filter for a sender. `index` is the interface index of `interface`, if it
/// exists.
pub(super) fn execute(
    connection: &mut Connection,
    operation: &KernelOperation,
    sender: IpNet,
    downlink: &mut DownlinkObjects,
    index: Option<u32>,
    interface: &str,
) -> Result<(), TcError> {
    let is_new = operation.setting().is_some();
    let message = filter(operation, sender, is_new, downlink, index, interface)?.to_message();
    let what = format!("{operation} on {interface}");
    let request = if is_new {
        Request::create(RouteNetlinkMessage::NewFilter(message), what)
    } else {
        Request::delete(RouteNetlinkMessage::DelFilter(message), what)
    };
    Ok(connection.execute_one(request)?)
}

/// Builds the ingress filter for a sender's packets. If `new` is set, the kernel assigns the
/// handle.
fn filter(
    operation: &KernelOperation,
    sender: IpNet,
    new: bool,
    downlink: &mut DownlinkObjects,
    index: Option<u32>,
    interface: &str,
) -> Result<TcObject, TcError> {
    let family = IpFamily::from_prefix(&sender);
    let device = match &downlink.device {
        Some(device) => device.index,
        None if new => return Err(TcError::missing(operation, KernelObjectKey::Inbound)),
        None => DELETED,
    };
    let mut handle = 0;
    if !new {
        let known = downlink.senders.remove(&sender);
        handle =
            known.ok_or_else(|| TcError::missing(operation, KernelObjectKey::Sender(sender)))?;
    }
    let rule = U32Rule {
        location: TOP,
        keys: keys(&sender),
        action: RuleAction::Redirect {
            priority: None,
            interface: device,
        },
    };
    Ok(TcObject {
        handle: Handle(handle),
        info: TcObject::info(PREFERENCE + family as u16, protocol(family)),
        kind: KIND.to_owned(),
        options: new.then(|| U32Options::Rule(rule).emit()),
        ..TcObject::at(
            index.ok_or_else(|| TcError::no_interface(interface))?,
            Handle::INGRESS,
        )
    })
}

/// Returns the keys that match the source address.
fn keys(sender: &IpNet) -> Vec<KeyMatch> {
    match sender {
        IpNet::V4(net) => vec![KeyMatch::new(
            net.netmask().to_bits(),
            net.network().to_bits(),
            12,
        )],
        IpNet::V6(net) => {
            let [mask, address] = [net.netmask(), net.network()].map(std::net::Ipv6Addr::to_bits);
            (0..4)
                .map(|number| {
                    KeyMatch::new(
                        address_word(mask, number),
                        address_word(address, number),
                        8 + 4 * number,
                    )
                })
                .filter(|key| key.mask != 0 || key.offset == 8)
                .collect()
        }
    }
}

/// Returns the 32-bit word at index `number`, counted from the most significant.
#[allow(clippy::cast_possible_truncation)] // One word of four.
fn address_word(bits: u128, number: i32) -> u32 {
    (bits >> (96 - 32 * number)) as u32
}

/// Returns the handles of the filters that redirect to `device`, by sender network.
fn senders(ingress: &[TcObject], device: u32) -> Result<BTreeMap<IpNet, u32>, TcError> {
    let mut senders = BTreeMap::new();
    for object in ingress.iter().filter(|object| is_ours(object)) {
        if !object.options().is_empty()
            && let U32Options::Rule(rule) = U32Options::parse(object.options())?
            && let Some(sender) = sender(object, &rule, device)
        {
            senders.insert(sender, object.handle.0);
        }
    }
    Ok(senders)
}

/// Returns the sender network of a filter that redirects to `device`.
fn sender(object: &TcObject, rule: &U32Rule, device: u32) -> Option<IpNet> {
    if !matches!(rule.action, RuleAction::Redirect { priority: None, interface } if interface == device)
    {
        return None;
    }
    let net = if object.preference() == PREFERENCE {
        let [key] = rule.keys[..] else { return None };
        let length = u8::try_from(key.mask.leading_ones()).ok()?;
        IpNet::V4(Ipv4Net::new(key.value.into(), length).ok()?)
    } else {
        let mut mask = 0;
        let mut address = 0;
        for key in &rule.keys {
            let shift = 96 - 8 * u32::try_from(key.offset.checked_sub(8)?).ok()?;
            mask |= u128::from(key.mask).checked_shl(shift)?;
            address |= u128::from(key.value).checked_shl(shift)?;
        }
        let length = u8::try_from(mask.leading_ones()).ok()?;
        IpNet::V6(Ipv6Net::new(address.into(), length).ok()?)
    };
    (keys(&net) == rule.keys).then_some(net)
}

/// Returns `true` if an ingress filter is in one of longhaul's filter lists.
pub(super) fn is_ours(object: &TcObject) -> bool {
    let preferences = IpFamily::ALL.map(|family| PREFERENCE + family as u16);
    object.kind == KIND && preferences.contains(&object.preference())
}

/// Finds the downlink's device, if it was created for `interface`.
pub(super) fn find(
    connection: &mut Connection,
    names: &DeviceNames,
    interface: &str,
) -> Result<Option<Link>, TcError> {
    Ok(link::find(connection, &names.inbound().near)?
        .filter(|link| serves(link) == Some(interface)))
}

/// Returns the interface that a downlink device was created for.
fn serves(link: &Link) -> Option<&str> {
    let alias = link
        .alias
        .as_deref()
        .filter(|_| link.name.starts_with(INBOUND_NAME))?;
    device::read_alias(MARK, alias).map(|(interface, _)| interface)
}

/// Removes the filters and the devices, even if they are incomplete, and returns the interfaces
/// that they served.
///
/// If `only` is given, filters and devices of other interfaces are kept. If `dry` is set, nothing
/// is changed.
pub(super) fn remove(
    connection: &mut Connection,
    only: Option<&str>,
    dry: bool,
) -> Result<Vec<String>, TcError> {
    let mut served = Vec::new();
    for device in link::list(connection)? {
        let Some(interface) = serves(&device).filter(|name| only.is_none_or(|only| only == *name))
        else {
            continue;
        };
        if !dry {
            remove_filters(connection, interface)?;
            connection.execute_one(link::delete(&device))?;
        }
        served.push(interface.to_owned());
    }
    Ok(served)
}

/// Removes the filters of `interface` if their device is gone, and returns `true` in that case.
/// If `dry` is set, nothing is changed.
pub(super) fn remove_stale_filters(
    connection: &mut Connection,
    interface: &Link,
    dry: bool,
) -> Result<bool, TcError> {
    let ingress = filters_at(connection, interface.index, Handle::INGRESS)?;
    let is_stale = !senders(&ingress, DELETED)?.is_empty();
    if is_stale && !dry {
        remove_filters(connection, &interface.name)?;
    }
    Ok(is_stale)
}

/// Removes the filters from `interface`, including those whose device is gone.
pub(super) fn remove_filters(connection: &mut Connection, interface: &str) -> Result<(), TcError> {
    if let Some(outer) = link::find(connection, interface)? {
        for family in IpFamily::ALL {
            let list = TcObject {
                info: TcObject::info(PREFERENCE + family as u16, protocol(family)),
                kind: KIND.to_owned(),
                ..TcObject::at(outer.index, Handle::INGRESS)
            };
            let filters = filters_at(connection, outer.index, Handle::INGRESS)?;
            if filters.iter().any(|object| object.info == list.info) {
                let message = RouteNetlinkMessage::DelFilter(list.to_message());
                let what = format!("delete the {family} ingress filters on {interface}");
                unless_absent(connection.execute_one(Request::delete(message, what)))?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn redirect_rule(net: &IpNet, interface: u32) -> U32Rule {
        U32Rule {
            location: TOP,
            keys: keys(net),
            action: RuleAction::Redirect {
                priority: None,
                interface,
            },
        }
    }

    #[test]
    fn sender_is_recovered_from_filter() {
        for text in [
            "10.0.0.7/32",
            "10.1.0.0/16",
            "fd00::7/128",
            "fd00:1::/48",
            "fd00::/20",
        ] {
            let net: IpNet = text.parse().unwrap();
            let object = TcObject {
                info: TcObject::info(PREFERENCE + IpFamily::from_prefix(&net) as u16, 0),
                ..TcObject::default()
            };
            assert_eq!(
                sender(&object, &redirect_rule(&net, 3), 3),
                Some(net),
                "{text}"
            );
            assert_eq!(sender(&object, &redirect_rule(&net, 4), 3), None, "{text}");
        }
    }
}
