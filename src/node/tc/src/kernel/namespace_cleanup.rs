//! [`remove_all`]: removes all longhaul state from a network namespace and reports what it found.
//!
//! It is meant for emergencies, and for interfaces that were renamed.

use std::thread::sleep;
use std::time::Instant;

use netlink_packet_route::RouteNetlinkMessage;

use super::qdisc_cache::QdiscCache;
use super::root_qdisc::{delete_pass_filter, is_pass_filter};
use super::sweep;
use super::tc_objects::filters_at;
use super::u32_rules::{FilterOwnership, HashTableIndex, family_of, preference};
use super::{GRACE, GRACE_POLL, device, downlink_filters, hook_object, interim_line};
use crate::codec::{Handle, TcObject, u32_filter};
use crate::netlink::link::{self, Link};
use crate::netlink::{Connection, Request};
use crate::{TcError, bpf};
use longhaul_shaping::{FilterKey, IpFamily};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovalReport {
    /// Objects that were removed, or would be in a dry run.
    pub removed: Vec<String>,
    /// Objects of other programs that were found among longhaul's and were kept.
    pub left: Vec<String>,
    /// Objects that could not be removed, with the reason.
    pub stuck: Vec<String>,
}

/// Removes all longhaul state from every interface of the calling thread's network namespace.
///
/// If `only` is given, does nothing if longhaul's device serves another interface. If `dry` is set,
/// nothing is changed.
pub fn remove_all(only: Option<&str>, dry: bool) -> Result<RemovalReport, TcError> {
    let mut connection = Connection::open()?;
    let links = link::list(&mut connection)?;
    let devices: Vec<ManagedDevice> = links.iter().filter_map(ManagedDevice::from_link).collect();
    let mut removal = RemovalReport::default();
    let single = devices
        .iter()
        .find(|device| device.link.name == device::NAME);
    let serves = single.and_then(|device| device.serves.as_deref());
    if only.is_some() && serves.is_some() && only != serves {
        return Ok(removal);
    }
    for served in downlink_filters::remove(&mut connection, only, dry)? {
        let what = format!("the ingress queue of {served}");
        removal.removed.push(what);
    }
    let mut qdiscs = QdiscCache::list(&mut connection)?;
    let mut hooked = Vec::new();
    for link in &links {
        let hook = qdiscs.under(&mut connection, link.index, Handle::CLSACT)?;
        if hook.is_some() {
            hooked.push(link);
        }
    }
    let mut sweeper = StateRemover {
        connection: &mut connection,
        dry,
        removal: &mut removal,
    };
    for link in &links {
        sweeper.program(link);
    }
    for link in hooked {
        if downlink_filters::remove_stale_filters(sweeper.connection, link, dry)? {
            let what = format!("the downlink filters on {}", link.name);
            sweeper.removal.removed.push(what);
        }
        let own = devices
            .iter()
            .find(|device| device.serves.as_deref() == Some(&link.name));
        sweeper.interface(link, own.or(single))?;
    }
    let interim = interim_line::left(&links);
    for (device, served) in interim.filter(|(_, served)| only.is_none_or(|only| only == *served)) {
        let gone = if dry {
            Ok(())
        } else {
            interim_line::remove(sweeper.connection, &links, device)
        };
        match gone {
            Ok(()) => sweeper
                .removal
                .removed
                .push(format!("{} and its filters on {served}", device.name)),
            Err(error) => sweeper
                .removal
                .stuck
                .push(format!("{}: {error}", device.name)),
        }
    }
    for device in &devices {
        sweeper.attempt(device.link.name.clone(), &[link::delete(&device.link)]);
    }
    Ok(removal)
}

struct ManagedDevice {
    link: Link,
    /// The interface that the device was created for, or `None` if its creation was interrupted.
    serves: Option<String>,
    owns_hook: bool,
}

impl ManagedDevice {
    /// Recognises one of longhaul's devices, or returns `None` for any other link. longhaul never
    /// brings a device up before setting its alias.
    fn from_link(link: &Link) -> Option<Self> {
        if !device::DeviceNames::is_near(&link.name)
            || !matches!(link.kind.as_deref(), Some("ifb" | "veth"))
        {
            return None;
        }
        match device::read_alias(
            device::ALIAS_MARKER,
            link.alias.as_deref().unwrap_or_default(),
        ) {
            Some((serves, owns_hook)) => Some(Self {
                link: link.clone(),
                serves: Some(serves.to_owned()),
                owns_hook,
            }),
            None if link.alias.is_none() && !link.up => Some(Self {
                link: link.clone(),
                serves: None,
                owns_hook: false,
            }),
            None => None,
        }
    }
}

struct StateRemover<'a> {
    connection: &'a mut Connection,
    dry: bool,
    removal: &'a mut RemovalReport,
}

impl StateRemover<'_> {
    /// Detaches the capture programs of a link, which must happen before their device is deleted.
    fn program(&mut self, link: &Link) {
        if !bpf::is_on(link.index) {
            return;
        }
        let what = format!("the capture program of {}", link.name);
        let swept = if self.dry {
            Ok(())
        } else {
            bpf::sweep(link.index)
        };
        match swept {
            Ok(()) => self.removal.removed.push(what),
            Err(error) => self.removal.stuck.push(format!("{what}: {error}")),
        }
    }

    /// Removes longhaul's filter lists from an interface, and its `clsact` qdisc if longhaul owns
    /// it.
    fn interface(&mut self, link: &Link, device: Option<&ManagedDevice>) -> Result<(), TcError> {
        let filters = filters_at(self.connection, link.index, Handle::EGRESS)?;
        let mut found = false;
        for family in IpFamily::ALL {
            let list: Vec<&TcObject> = filters
                .iter()
                .filter(|object| {
                    family_of(object.preference()) == Some(family) && object.chain == 0
                })
                .collect();
            found |= self.list(
                link,
                family,
                &list,
                device.map_or(0, |device| device.link.index),
            )?;
        }
        if !self.dry && filters.iter().any(is_pass_filter) {
            delete_pass_filter(self.connection, link.index)?;
        }

        let Some(device) = device.filter(|device| device.owns_hook) else {
            return Ok(());
        };
        if !found && device.serves.as_deref() != Some(&link.name) {
            return Ok(());
        }
        let others = filters
            .iter()
            .filter(|object| family_of(object.preference()).is_none() && !is_pass_filter(object))
            .count();
        let ingress = filters_at(self.connection, link.index, Handle::INGRESS)?.len();
        if others + ingress == 0 && self.removal.left.is_empty() {
            let message = RouteNetlinkMessage::DelQdisc(hook_object(link.index).to_message());
            self.attempt(
                format!("clsact of {}", link.name),
                &[Request::delete(message, "delete")],
            );
        }
        Ok(())
    }

    /// Removes longhaul's objects from the filter list at longhaul's tc preference. Returns `true`
    /// if the list existed.
    fn list(
        &mut self,
        link: &Link,
        family: IpFamily,
        list: &[&TcObject],
        device: u32,
    ) -> Result<bool, TcError> {
        let mut own_objects = Vec::new();
        let mut others = Vec::new();
        let mut read = Vec::new();
        for object in list {
            if object.kind != u32_filter::KIND {
                others.push(*object);
            } else if !object.options().is_empty() {
                read.push((*object, u32_filter::U32Options::parse(object.options())?));
            }
        }
        let handles = read
            .iter()
            .map(|(object, options)| (object.handle.0, options));
        let tables = HashTableIndex::from_list(family, handles);
        for (object, options) in &read {
            match tables.recognise(object.handle.0, options, device) {
                FilterOwnership::Ours(key, _) => own_objects.push((key, *object)),
                FilterOwnership::Top | FilterOwnership::Unused => {}
                FilterOwnership::Foreign => others.push(*object),
            }
        }
        let name = format!("{family} filters of {}", link.name);
        for object in &others {
            let what = format!("a {} filter with handle {:x}", object.kind, object.handle.0);
            self.removal.left.push(format!(
                "{what} at preference {} of {}",
                preference(family),
                link.name
            ));
        }
        if others.is_empty() {
            if !list.is_empty() {
                self.attempt(name, &[delete(&sweep::list(link.index, family))]);
            }
        } else if !own_objects.is_empty() {
            // Links to a table are deleted before it, and tables inside a bucket before the table
            // of that bucket.
            own_objects.sort_by_key(|(key, _)| std::cmp::Reverse(*key));
            let requests: Vec<Request> = own_objects
                .iter()
                .filter(|(key, _)| !matches!(key, FilterKey::Chain(_)))
                .map(|(_, object)| delete(object))
                .collect();
            self.attempt(name, &requests);
        }
        Ok(!list.is_empty())
    }

    /// Executes the requests and records the outcome. Retries deleting hash tables, which stay busy
    /// briefly after the last rule that links to them is deleted.
    fn attempt(&mut self, what: String, requests: &[Request]) {
        let deadline = Instant::now() + GRACE;
        for request in requests.iter().filter(|_| !self.dry) {
            while let Err(error) = self.connection.execute_one(request.clone()) {
                match error.errno() {
                    Some(libc::EBUSY) if Instant::now() < deadline => sleep(GRACE_POLL),
                    // Another program has already deleted the object.
                    Some(libc::ENOENT | libc::ENODEV) => break,
                    Some(errno) => {
                        let why = nix::Error::from_raw(errno).desc();
                        return self.removal.stuck.push(format!("{what}: {why}"));
                    }
                    None => return self.removal.stuck.push(format!("{what}: {error}")),
                }
            }
        }
        self.removal.removed.push(what);
    }
}

fn delete(object: &TcObject) -> Request {
    let bare = TcObject {
        options: None,
        ..object.clone()
    };
    let message = RouteNetlinkMessage::DelFilter(bare.to_message());
    Request::delete(message, "delete")
}
