//! The downlink: a delay line for the packets that a node receives.
//!
//! ```text
//! ingress of eth0 ─filter─► lhin0 ═veth═ lhin1 ─► queue ─► lhin1 ═veth═ lhin0 ─filter─► eth0
//! ```

use std::collections::BTreeMap;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::LinkAttribute;

use super::device::DeviceNames;
use super::downlink_filters::{self, DownlinkObjects, MARK};
use super::link_layer::{self, Medium};
use super::read::TcSnapshot;
use super::tc_objects::filters_at;
use super::{KernelTc, device, hook_object, offloads};
use crate::TcError;
use crate::codec::u32_filter::{KIND, KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject};
use crate::netlink::link::{self, VethEnd};
use crate::netlink::{Connection, Request};
use longhaul_line::{BARE_RETURN_ADDRESS, DelayLine, LineConfig};
use longhaul_shaping::{DeviceKind, KernelObjectConfig, KernelObjectKey, KernelOperation};

/// `ETH_P_ALL`.
const ALL_PROTOCOLS: u16 = 3;

pub(super) struct RunningDownlink {
    pub(super) line: DelayLine,
    config: KernelObjectConfig,
    /// The interface index of the device that the line was started for.
    device: u32,
}

impl KernelTc {
    /// Returns the settings of the downlink if its line runs, and its packets can return.
    pub(super) fn working_downlink(
        &mut self,
        snapshot: &TcSnapshot,
    ) -> Result<Option<KernelObjectConfig>, TcError> {
        let (Some(running), Some(device), Some(interface)) = (
            &self.downlink,
            &snapshot.downlink.device,
            snapshot.interface,
        ) else {
            return Ok(None);
        };
        if device.index != running.device || !device.up {
            return Ok(None);
        }
        let returns = filters_at(&mut self.connection, device.index, Handle::INGRESS)?.iter().any(|filter| {
            matches!(U32Options::parse(filter.options()), Ok(U32Options::Rule(rule)) if rule.action == RuleAction::ReceiveOn { interface })
        });
        let address = return_address(&mut self.connection, &self.interface)?;
        let has_address =
            link::hardware_address(&mut self.connection, &device.name)? == Some(address);
        Ok((returns && has_address).then(|| running.config.clone()))
    }

    /// Executes an operation on the downlink or on one of its filters.
    pub(super) fn change_downlink(
        &mut self,
        operation: &KernelOperation,
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        match (operation.key(), operation.setting()) {
            (KernelObjectKey::Sender(sender), _) => downlink_filters::execute(
                &mut self.connection,
                operation,
                *sender,
                &mut snapshot.downlink,
                snapshot.interface,
                &self.interface,
            ),
            (
                _,
                Some(config @ (KernelObjectConfig::Downlink(_) | KernelObjectConfig::Incoming(..))),
            ) => {
                if self.working_downlink(snapshot)?.is_some()
                    && let Some(running) = &mut self.downlink
                {
                    configure(&running.line, config)?;
                    running.config = config.clone();
                    return Ok(());
                }
                self.start_downlink(config, snapshot)
            }
            _ => self.remove_downlink(snapshot),
        }
    }

    fn remove_downlink(&mut self, snapshot: &mut TcSnapshot) -> Result<(), TcError> {
        // Drop the line first, so that it flushes its queued packets.
        self.downlink = None;
        snapshot.downlink = DownlinkObjects::default();
        downlink_filters::remove_filters(&mut self.connection, &self.interface)?;
        downlink_filters::remove(&mut self.connection, Some(&self.interface), false).map(drop)
    }

    /// Creates the device and starts the line. Filters that led to an earlier device are moved to
    /// the new one.
    fn start_downlink(
        &mut self,
        config: &KernelObjectConfig,
        snapshot: &mut TcSnapshot,
    ) -> Result<(), TcError> {
        let interface = snapshot.index_of(&self.interface)?;
        let senders = std::mem::take(&mut snapshot.downlink.senders);
        self.remove_downlink(snapshot)?;
        let names = self.names.inbound();
        let device = make_device(&mut self.connection, &names, &self.interface, interface)?;
        let line = DelayLine::start_downlink(&LineConfig {
            capture: names.far,
            emit: self.interface.clone(),
            ..LineConfig::default()
        })?;
        configure(&line, config)?;
        self.downlink = Some(RunningDownlink {
            line,
            config: config.clone(),
            device: device.index,
        });
        snapshot.downlink.device = Some(device);
        for sender in senders.keys() {
            self.change_downlink(
                &KernelOperation::Add(
                    KernelObjectKey::Sender(*sender),
                    KernelObjectConfig::Present,
                ),
                snapshot,
            )?;
        }
        let filters = filters_at(&mut self.connection, interface, Handle::INGRESS)?;
        snapshot.downlink =
            DownlinkObjects::read(&mut self.connection, &self.names, &self.interface, &filters)?;
        Ok(())
    }
}

fn configure(delay_line: &DelayLine, config: &KernelObjectConfig) -> Result<(), TcError> {
    match config {
        KernelObjectConfig::Downlink(link) => {
            delay_line.set_incoming(Some(*link), &BTreeMap::new())?;
        }
        KernelObjectConfig::Incoming(link, paths) => delay_line.set_incoming(*link, paths)?,
        _ => {}
    }
    Ok(())
}

/// Creates the veth pair, and the filter that returns packets to the interface with this `index`.
fn make_device(
    connection: &mut Connection,
    names: &DeviceNames,
    interface: &str,
    index: u32,
) -> Result<link::Link, TcError> {
    let address = return_address(connection, interface)?;
    connection.execute_one(link::create_veth(
        VethEnd::here(&names.near),
        VethEnd::here(&names.far),
        None,
    ))?;
    for name in [&names.near, &names.far] {
        device::hide_from_ip(name);
        let end = device::existing(connection, name)?;
        let alias = LinkAttribute::IfAlias(device::alias(MARK, interface, false));
        connection.execute(&[
            link::set_attributes(&end, vec![alias]),
            link::set_attributes(&end, device::pass_through_attributes(DeviceKind::Veth)),
            link::set_up_without_arp(&end),
        ])?;
    }
    offloads::restrict(&names.near)?;
    let near = device::existing(connection, &names.near)?;
    let rule = U32Rule {
        location: TOP,
        keys: vec![KeyMatch::ANY],
        action: RuleAction::ReceiveOn { interface: index },
    };
    let filter = TcObject {
        info: TcObject::info(1, ALL_PROTOCOLS),
        kind: KIND.to_owned(),
        options: Some(U32Options::Rule(rule).emit()),
        ..TcObject::at(near.index, Handle::INGRESS)
    };
    connection.execute(&[
        link::set_attributes(&near, vec![LinkAttribute::Address(address)]),
        Request::create(
            RouteNetlinkMessage::NewQdisc(hook_object(near.index).to_message()),
            format!("add clsact on {}", near.name),
        ),
        Request::create(
            RouteNetlinkMessage::NewFilter(filter.to_message()),
            format!("redirect packets from {} back to {interface}", near.name),
        ),
    ])?;
    Ok(near)
}

/// Returns the hardware address that the device needs, so that the kernel takes returned packets
/// as addressed to this host.
fn return_address(connection: &mut Connection, interface: &str) -> Result<Vec<u8>, TcError> {
    let message =
        link::get(connection, interface)?.ok_or_else(|| TcError::no_interface(interface))?;
    Ok(match link_layer::detect_incoming(&message, interface)? {
        Medium::Ethernet => link::hardware_address(connection, interface)?.unwrap_or_default(),
        Medium::Bare => BARE_RETURN_ADDRESS.to_vec(),
    })
}

/// Adapts the downlink of `interface`, if it has one, to a new hardware address.
pub fn follow_hardware_address(interface: &str) -> Result<(), TcError> {
    let mut connection = Connection::open()?;
    if let Some(device) = downlink_filters::find(&mut connection, &DeviceNames::only(), interface)?
    {
        let address = LinkAttribute::Address(return_address(&mut connection, interface)?);
        connection.execute_one(link::set_attributes(&device, vec![address]))?;
    }
    Ok(())
}
