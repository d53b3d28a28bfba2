//! Reads a [`TcSnapshot`] of longhaul's kernel objects, their handles, and foreign objects next to
//! them.

use std::collections::{BTreeMap, BTreeSet};

use netlink_packet_route::RouteNetlinkMessage;

use super::device::{self, CaptureDevice};
use super::downlink_filters::{self, DownlinkObjects};
use super::qdisc_cache::QdiscCache;
use super::root_qdisc::is_pass_filter;
use super::tc_objects::{dump, filters_at};
use super::u32_rules::{
    FilterOwnership, HashTableIndex, TableHandleLookup, class_of, family_of, is_interim_filter,
};
use crate::TcError;
use crate::codec::{Handle, TcObject, htb, netem, u32_filter};
use crate::netlink::{Connection, link};
use longhaul_shaping::{
    DeviceKind, FilterKey, IpFamily, KernelObjectConfig, KernelObjectKey, KernelState, U32HashTable,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HookQdisc {
    Absent,
    /// A `clsact` qdisc, created by longhaul or another program.
    Clsact,
    /// The older ingress qdisc, which cannot coexist with `clsact`.
    Ingress,
}

#[derive(Debug, Default)]
pub(super) struct FilterIndex {
    pub(super) handles: BTreeMap<FilterKey, u32>,
    pub(super) configs: BTreeMap<FilterKey, KernelObjectConfig>,
    /// Filter handles in use, except those of hash tables.
    pub(super) used: BTreeSet<u32>,
    /// Table numbers in use, by longhaul or other programs.
    pub(super) tables: BTreeSet<u32>,
    pub(super) others: usize,
    /// Number of the filters counted in `others` that belong to a temporary delay line
    /// (`Interim`).
    pub(super) passing: usize,
    /// True if another program has a u32 filter here, whose hash tables share a number space with
    /// longhaul's.
    pub(super) other_u32: bool,
    pub(super) has_pass_filter: bool,
}

#[derive(Debug)]
pub(super) struct TcSnapshot {
    pub(super) interface: Option<u32>,
    pub(super) device: Option<CaptureDevice>,
    /// The veth end that packets are redirected to, for a delay line that runs alongside netem.
    pub(super) side: Option<CaptureDevice>,
    pub(super) hook: HookQdisc,
    pub(super) has_configured_qdisc: bool,
    pub(super) capture: FilterIndex,
    /// Foreign filters on the interface's ingress.
    pub(super) ingress: FilterIndex,
    pub(super) downlink: DownlinkObjects,
    pub(super) classify: FilterIndex,
    pub(super) tree: BTreeMap<KernelObjectKey, KernelObjectConfig>,
}

impl TcSnapshot {
    pub(super) fn read(
        connection: &mut Connection,
        names: &device::DeviceNames,
        interface: &str,
    ) -> Result<Self, TcError> {
        let qdiscs = QdiscCache::list(connection)?;
        Self::read_beside(connection, names, interface, qdiscs)
    }

    /// Reads a snapshot, using the already dumped `qdiscs`.
    pub(super) fn read_beside(
        connection: &mut Connection,
        names: &device::DeviceNames,
        interface: &str,
        mut qdiscs: QdiscCache,
    ) -> Result<Self, TcError> {
        let index = link::find(connection, interface)?.map(|link| link.index);
        let device = device::find(connection, names, interface)?;
        let device_index = device.as_ref().map_or(0, |device| device.link.index);
        let mut snapshot = Self {
            interface: index,
            hook: index.map_or(Ok(HookQdisc::Absent), |index| {
                hook(connection, &mut qdiscs, index)
            })?,
            has_configured_qdisc: index
                .map_or(Ok(false), |index| qdiscs.has_configured(connection, index))?,
            capture: FilterIndex::default(),
            ingress: FilterIndex::default(),
            downlink: DownlinkObjects::default(),
            classify: FilterIndex::default(),
            tree: BTreeMap::new(),
            side: None,
            device,
        };
        let mut ingress = Vec::new();
        if let (Some(interface_index), HookQdisc::Clsact) = (index, snapshot.hook) {
            let location = format!("the egress hook of {interface}");
            let egress = TcObject::at(interface_index, Handle::EGRESS);
            snapshot.capture = filters(connection, &egress, device_index, &location)?;
            ingress = filters_at(connection, interface_index, Handle::INGRESS)?;
            snapshot.ingress = others_among(&ingress);
            // Ingress and egress of a `clsact` share their table numbers.
            snapshot.capture.tables.extend(&snapshot.ingress.tables);
        }
        // The downlink's queue has its own device, which a replay creates before `clsact`.
        snapshot.downlink = DownlinkObjects::read(connection, names, interface, &ingress)?;
        if snapshot.has_netem() {
            // A foreign device of this name only matters once the pair has to be created.
            let side = device::find(connection, &names.beside_netem(), interface);
            snapshot.side = side.ok().flatten().filter(|side| side.complete);
        }
        if device_index != 0 {
            snapshot.read_tree(connection, device_index, &mut qdiscs)?;
        }
        Ok(snapshot)
    }

    fn read_tree(
        &mut self,
        connection: &mut Connection,
        device: u32,
        qdiscs: &mut QdiscCache,
    ) -> Result<(), TcError> {
        let Some(root) = qdiscs.under(connection, device, Handle::ROOT)? else {
            return Ok(());
        };
        if root.kind != htb::KIND || root.handle != htb::ROOT {
            return Ok(());
        }
        self.tree
            .insert(KernelObjectKey::Root, KernelObjectConfig::Present);
        let on = TcObject::at(device, Handle::default());
        for class in dump(connection, &on, RouteNetlinkMessage::GetClass)? {
            let (htb::KIND, Some(id)) = (class.kind.as_str(), class_of(class.handle)) else {
                continue;
            };
            self.tree.insert(
                KernelObjectKey::Class(id),
                KernelObjectConfig::Class(htb::parse_class(class.options())?),
            );
            if let Some(leaf) = qdiscs
                .leaf(connection, &class)?
                .filter(|leaf| leaf.kind == netem::KIND)
            {
                self.tree.insert(
                    KernelObjectKey::Leaf(id),
                    KernelObjectConfig::Leaf(netem::parse(leaf.options())?),
                );
            }
        }
        let under_root = TcObject::at(device, htb::ROOT);
        self.classify = filters(
            connection,
            &under_root,
            self.line_device().unwrap_or(0),
            device::NAME,
        )?;
        Ok(())
    }

    pub(super) fn has_netem(&self) -> bool {
        self.device
            .as_ref()
            .is_some_and(|device| device.kind == DeviceKind::Ifb)
    }

    /// Returns the index of the device that leads to the delay line.
    pub(super) fn line_device(&self) -> Option<u32> {
        let device = if self.has_netem() {
            &self.side
        } else {
            &self.device
        };
        device.as_ref().map(|device| device.link.index)
    }

    pub(super) fn index_of(&self, interface: &str) -> Result<u32, TcError> {
        self.interface
            .ok_or_else(|| TcError::no_interface(interface))
    }

    fn is_hook_used(&self) -> bool {
        !self.capture.configs.is_empty() || self.downlink.is_used()
    }

    /// Converts the snapshot into a state, without the delay line's paths.
    pub(super) fn state(&self) -> KernelState {
        // Chained in key order, which makes building a large state fast.
        let tree = self
            .tree
            .iter()
            .map(|(key, setting)| (*key, setting.clone()));
        let classify = self.classify.state(KernelObjectKey::Classify);
        let capture = self.capture.state(KernelObjectKey::Capture);
        let inbound = self.downlink.state();
        let mut state: KernelState = tree.chain(classify).chain(inbound).chain(capture).collect();
        if let Some(device) = self.device.as_ref().filter(|device| device.complete) {
            state.insert(
                KernelObjectKey::Device(device.kind),
                KernelObjectConfig::Present,
            );
        }
        // `clsact` is part of the state while longhaul's rules are on it, even if another program
        // created it.
        let made_by_us = self.device.as_ref().is_some_and(|device| device.owns_hook);
        if self.hook == HookQdisc::Clsact && (made_by_us || self.is_hook_used()) {
            state.insert(KernelObjectKey::Clsact, KernelObjectConfig::Present);
        }
        state
    }
}

fn hook(
    connection: &mut Connection,
    qdiscs: &mut QdiscCache,
    interface: u32,
) -> Result<HookQdisc, TcError> {
    let qdisc = qdiscs.under(connection, interface, Handle::CLSACT)?;
    Ok(match qdisc.map(|qdisc| qdisc.kind.as_str()) {
        None => HookQdisc::Absent,
        Some("clsact") => HookQdisc::Clsact,
        Some(_) => HookQdisc::Ingress,
    })
}

/// Counts the ingress filters of other programs. longhaul's own filters are not counted, but they
/// also occupy table numbers and keep all hash tables of the `clsact` qdisc alive.
fn others_among(ingress: &[TcObject]) -> FilterIndex {
    let mut book = FilterIndex::default();
    for object in ingress {
        book.note_other(object);
        book.others -= usize::from(downlink_filters::is_ours(object));
    }
    book
}

fn filters(
    connection: &mut Connection,
    at: &TcObject,
    device: u32,
    location: &str,
) -> Result<FilterIndex, TcError> {
    let mut book = FilterIndex::default();
    let mut own_objects: [Vec<(TcObject, u32_filter::U32Options)>; 2] = Default::default();
    for object in dump(connection, at, RouteNetlinkMessage::GetFilter)? {
        match family_of(object.preference()).filter(|_| object.chain == 0) {
            None if is_pass_filter(&object) => book.has_pass_filter = true,
            None => book.note_other(&object),
            Some(_) if object.kind != u32_filter::KIND => return Err(foreign(location, &object)),
            Some(family) if object.options().is_empty() => {
                book.insert(FilterKey::Chain(family), 0, KernelObjectConfig::Present);
            }
            Some(family) => {
                let options = u32_filter::U32Options::parse(object.options())?;
                own_objects[family as usize].push((object, options));
            }
        }
    }
    for (family, objects) in IpFamily::ALL.into_iter().zip(&own_objects) {
        let handles = objects
            .iter()
            .map(|(object, options)| (object.handle.0, options));
        let tables = HashTableIndex::from_list(family, handles);
        for (object, options) in objects {
            match tables.recognise(object.handle.0, options, device) {
                FilterOwnership::Ours(key, target) => {
                    let setting =
                        target.map_or(KernelObjectConfig::Present, KernelObjectConfig::Rule);
                    book.insert(key, object.handle.0, setting);
                }
                FilterOwnership::Top | FilterOwnership::Unused => {}
                FilterOwnership::Foreign => return Err(foreign(location, object)),
            }
        }
    }
    Ok(book)
}

impl TableHandleLookup for FilterIndex {
    fn handle(&self, table: U32HashTable) -> Option<u32> {
        self.handles.get(&FilterKey::Table(table)).copied()
    }
}

impl FilterIndex {
    fn note_other(&mut self, object: &TcObject) {
        self.others += 1;
        self.passing += usize::from(is_interim_filter(object));
        if object.kind == u32_filter::KIND {
            self.other_u32 = true;
            self.tables.insert(object.handle.0 >> 20);
        }
    }

    fn state(
        &self,
        key: fn(FilterKey) -> KernelObjectKey,
    ) -> impl Iterator<Item = (KernelObjectKey, KernelObjectConfig)> {
        self.configs
            .iter()
            .map(move |(filter, setting)| (key(*filter), setting.clone()))
    }

    /// Removes an object and returns its handle.
    pub(super) fn remove(&mut self, key: &FilterKey) -> Option<u32> {
        self.configs.remove(key);
        let handle = self.handles.remove(key)?;
        match key {
            FilterKey::Table(_) | FilterKey::Stray(..) => self.tables.remove(&(handle >> 20)),
            _ => self.used.remove(&handle),
        };
        Some(handle)
    }

    pub(super) fn insert(&mut self, key: FilterKey, handle: u32, config: KernelObjectConfig) {
        self.handles.insert(key, handle);
        match key {
            FilterKey::Table(_) | FilterKey::Stray(..) => _ = self.tables.insert(handle >> 20),
            _ => _ = self.used.insert(handle),
        }
        self.configs.insert(key, config);
    }
}

fn foreign(location: &str, object: &TcObject) -> TcError {
    TcError::Foreign {
        place: location.to_owned(),
        found: format!(
            "a {} filter at preference {} with handle {:x}",
            object.kind,
            object.preference(),
            object.handle.0
        ),
    }
}
