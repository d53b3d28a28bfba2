//! Translates operations into netlink requests, for objects that need only one request each.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use netlink_packet_route::RouteNetlinkMessage;

use super::read::{FilterIndex, TcSnapshot};
use super::u32_rules::{
    SUBTABLES, class_handle, fixed_handle, location, options, preference, protocol,
};
use crate::TcError;
use crate::codec::u32_filter::{KIND, TOP};
use crate::codec::{Handle, TcObject, htb, netem};
use crate::netlink::Request;
use longhaul_shaping::{
    ClassId, DeviceKind, FilterKey, IpFamily, KernelObjectConfig, KernelObjectKey, KernelOperation,
};

/// Base of the netem qdiscs' major numbers.
const LEAVES: u16 = 0x1000;

/// Deletions that need no request, because a later deletion in the same batch includes them.
#[derive(Debug)]
pub(super) struct ImpliedDeletions {
    tree: bool,
    capture_lists: bool,
    tables: BTreeSet<KernelObjectKey>,
}

impl ImpliedDeletions {
    pub(super) fn new(operations: &[KernelOperation], snapshot: &TcSnapshot) -> Self {
        let deleted: BTreeSet<KernelObjectKey> = operations
            .iter()
            .filter_map(|operation| match operation {
                KernelOperation::Delete(key) => Some(*key),
                _ => None,
            })
            .collect();
        let all_lists_go = IpFamily::ALL.into_iter().map(FilterKey::Chain).all(|list| {
            !snapshot.capture.handles.contains_key(&list)
                || deleted.contains(&KernelObjectKey::Capture(list))
        });
        Self {
            tree: deleted.contains(&KernelObjectKey::Device(DeviceKind::Ifb)),
            // Tables live until the hook's last u32 list is deleted, so with a foreign list they
            // must be deleted explicitly.
            capture_lists: all_lists_go
                && !snapshot.capture.other_u32
                && !snapshot.ingress.other_u32,
            tables: deleted,
        }
    }

    /// Returns `true` if `filter` is a rule in a table that is being deleted.
    fn goes_with_table(&self, wrap: fn(FilterKey) -> KernelObjectKey, filter: &FilterKey) -> bool {
        match filter {
            FilterKey::Rule(table, ..) => self.tables.contains(&wrap(FilterKey::Table(*table))),
            _ => false,
        }
    }

    fn covers(&self, key: &KernelObjectKey) -> bool {
        match key {
            KernelObjectKey::Root | KernelObjectKey::Class(_) | KernelObjectKey::Leaf(_) => {
                self.tree
            }
            KernelObjectKey::Classify(filter) => {
                self.tree || self.goes_with_table(KernelObjectKey::Classify, filter)
            }
            KernelObjectKey::Capture(FilterKey::Chain(_)) => false,
            KernelObjectKey::Capture(filter) => {
                self.capture_lists || self.goes_with_table(KernelObjectKey::Capture, filter)
            }
            _ => false,
        }
    }
}

/// Builds the request for an operation, or `None` if a later one covers it. Updates the snapshot's
/// handles.
pub(super) fn request(
    operation: &KernelOperation,
    snapshot: &mut TcSnapshot,
    implied_deletions: &ImpliedDeletions,
    interface: &str,
) -> Result<Option<Request>, TcError> {
    let device = snapshot
        .device
        .as_ref()
        .map_or(0, |device| device.link.index);
    let object = match operation.key() {
        KernelObjectKey::Root => TcObject {
            handle: htb::ROOT,
            ..on_tree(device, Handle::ROOT, htb::KIND, Some(htb::root_options()))
        },
        KernelObjectKey::Class(class) => TcObject {
            handle: class_handle(*class),
            ..on_tree(device, htb::ROOT, htb::KIND, class_options(operation))
        },
        KernelObjectKey::Leaf(class) => TcObject {
            handle: leaf_handle(*class),
            ..on_tree(
                device,
                class_handle(*class),
                netem::KIND,
                leaf_options(operation),
            )
        },
        KernelObjectKey::Classify(filter) => {
            // On netem's device, redirects lead to the accompanying delay line.
            let line_device = snapshot.line_device().unwrap_or(0);
            TcObject {
                interface: device,
                parent: htb::ROOT,
                ..filter_object(operation, filter, &mut snapshot.classify, line_device)?
            }
        }
        KernelObjectKey::Capture(filter) => TcObject {
            interface: snapshot.index_of(interface)?,
            parent: Handle::EGRESS,
            ..filter_object(operation, filter, &mut snapshot.capture, device)?
        },
        key => {
            return Err(TcError::Conflict {
                operation: operation.to_string(),
                why: format!("{key} needs more than one netlink request"),
            });
        }
    };
    if matches!(operation, KernelOperation::Delete(_)) && implied_deletions.covers(operation.key())
    {
        return Ok(None);
    }
    Ok(Some(framed(operation, &object, interface)))
}

fn on_tree(device: u32, parent: Handle, kind: &str, options: Option<Vec<u8>>) -> TcObject {
    TcObject {
        interface: device,
        parent,
        kind: kind.to_owned(),
        options,
        ..TcObject::default()
    }
}

/// Returns the handle of a class's netem qdisc: major 0x1001 for the first class.
fn leaf_handle(class: ClassId) -> Handle {
    Handle::new(LEAVES + (class.minor() >> 4), 0)
}

fn class_options(operation: &KernelOperation) -> Option<Vec<u8>> {
    match operation.setting()? {
        KernelObjectConfig::Class(shape) => Some(htb::class_options(shape)),
        _ => None,
    }
}

fn leaf_options(operation: &KernelOperation) -> Option<Vec<u8>> {
    match operation.setting()? {
        KernelObjectConfig::Leaf(leaf) => Some(netem::options(leaf)),
        _ => None,
    }
}

fn filter_object(
    operation: &KernelOperation,
    key: &FilterKey,
    book: &mut FilterIndex,
    device: u32,
) -> Result<TcObject, TcError> {
    let known = book
        .handles
        .get(key)
        .copied()
        .ok_or_else(|| TcError::missing(operation, *operation.key()));
    let handle = match operation {
        KernelOperation::Add(_, setting) => {
            book.allocate(key, setting.clone()).ok_or_else(|| {
                let why = "its parent does not exist, or no filter handle is free";
                TcError::conflict(operation, why)
            })?
        }
        KernelOperation::Change(..) => known?,
        KernelOperation::Delete(_) => {
            book.remove(key);
            known?
        }
    };
    let made = match operation.setting() {
        Some(KernelObjectConfig::Rule(target)) => options(key, Some(*target), device, &*book),
        Some(_) => options(key, None, device, &*book),
        None => None,
    };
    Ok(TcObject {
        handle: Handle(handle),
        info: TcObject::info(preference(key.family()), protocol(key.family())),
        kind: KIND.to_owned(),
        options: made.map(|options| options.emit()),
        ..TcObject::default()
    })
}

impl FilterIndex {
    /// Allocates the handle for a new filter object: its fixed one, or a free one. Returns `None`
    /// if none is left.
    ///
    /// In the root table only the u32 node ID can be chosen; the full handle is known after reading
    /// it back.
    pub(super) fn allocate(&mut self, key: &FilterKey, config: KernelObjectConfig) -> Option<u32> {
        let handle = match key {
            FilterKey::Chain(_) | FilterKey::Stray(..) => 0,
            FilterKey::Table(table) => fixed_handle(*table).or_else(|| self.free_table())?,
            _ => match location(key, self)? {
                (TOP, nodes) => *nodes.start(),
                (location, nodes) => self.free_node(location, nodes)?,
            },
        };
        self.insert(*key, handle, config);
        Some(handle)
    }

    fn free_table(&self) -> Option<u32> {
        let (first, last) = SUBTABLES.into_inner();
        // Prefer the number after the highest in use, and search for gaps only when those run out.
        let next = self
            .tables
            .range(first..=last)
            .next_back()
            .map_or(first, |number| number + 1);
        let free = (next..=last)
            .chain(first..next)
            .find(|number| !self.tables.contains(number));
        free.map(|number| number << 20)
    }

    fn free_node(&self, location: u32, nodes: RangeInclusive<u32>) -> Option<u32> {
        let mut taken = self
            .used
            .range(location | nodes.start()..=location | nodes.end())
            .peekable();
        nodes
            .map(|node| location | node)
            .find(|handle| taken.next_if_eq(&handle).is_none())
    }
}

fn framed(operation: &KernelOperation, object: &TcObject, interface: &str) -> Request {
    let on = match operation.key() {
        KernelObjectKey::Capture(_) => interface,
        _ => super::device::NAME,
    };
    let what = format!("{operation} on {on}");
    let message = object.to_message();
    let (new, delete): (fn(_) -> _, fn(_) -> _) = match operation.key() {
        KernelObjectKey::Class(_) => (RouteNetlinkMessage::NewClass, RouteNetlinkMessage::DelClass),
        KernelObjectKey::Root | KernelObjectKey::Leaf(_) => {
            (RouteNetlinkMessage::NewQdisc, RouteNetlinkMessage::DelQdisc)
        }
        _ => (
            RouteNetlinkMessage::NewFilter,
            RouteNetlinkMessage::DelFilter,
        ),
    };
    match operation {
        KernelOperation::Add(..) => Request::create(new(message), what),
        KernelOperation::Change(..) => Request::change(new(message), what),
        KernelOperation::Delete(_) => Request::delete(delete(message), what),
    }
}
