//! [`TcObject`]: a qdisc, class or filter as a netlink message carries it.

use std::fmt;

use netlink_packet_core::{DecodeError, DefaultNla, NetlinkDeserializable, NetlinkHeader};
use netlink_packet_route::tc::{TcAttribute, TcHandle, TcHeader, TcMessage};

use super::attributes::{NESTED, find, text};

const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_CHAIN: u16 = 11;
/// Size of `struct tcmsg`.
const HEADER: usize = 20;

/// The 32-bit handle of a qdisc, class or filter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct Handle(pub(crate) u32);

impl Handle {
    pub(crate) const ROOT: Self = Self(0xffff_ffff);
    pub(crate) const CLSACT: Self = Self(0xffff_fff1);
    pub(crate) const INGRESS: Self = Self(0xffff_fff2);
    pub(crate) const EGRESS: Self = Self(0xffff_fff3);

    pub(crate) const fn new(major: u16, minor: u16) -> Self {
        Self((major as u32) << 16 | minor as u32)
    }

    pub(crate) const fn major(self) -> u16 {
        (self.0 >> 16) as u16
    }

    #[allow(clippy::cast_possible_truncation)] // it is the lower half
    pub(crate) const fn minor(self) -> u16 {
        self.0 as u16
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}:{:x}", self.major(), self.minor())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct TcObject {
    pub(crate) interface: u32,
    pub(crate) handle: Handle,
    pub(crate) parent: Handle,
    /// For filters: preference in the upper half, protocol in network order in the lower.
    pub(crate) info: u32,
    /// The object's type, such as `htb`, `netem` or `u32`; empty where the kernel does not need it.
    pub(crate) kind: String,
    pub(crate) options: Option<Vec<u8>>,
    /// For filters: the tc chain index. longhaul only uses chain 0.
    pub(crate) chain: u32,
}

fn word(payload: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*payload.get(offset..)?.first_chunk()?))
}

impl TcObject {
    pub(crate) fn at(interface: u32, parent: Handle) -> Self {
        Self {
            interface,
            parent,
            ..Self::default()
        }
    }

    pub(crate) const fn preference(&self) -> u16 {
        (self.info >> 16) as u16
    }

    pub(crate) fn info(preference: u16, protocol: u16) -> u32 {
        u32::from(preference) << 16 | u32::from(protocol.to_be())
    }

    pub(crate) fn to_message(&self) -> TcMessage {
        let mut header = TcHeader::default();
        header.index = self.interface.cast_signed();
        header.handle = TcHandle::from(self.handle.0);
        header.parent = TcHandle::from(self.parent.0);
        header.info = self.info;

        let mut attributes = Vec::new();
        if !self.kind.is_empty() {
            attributes.push(TcAttribute::Kind(self.kind.clone()));
        }
        if let Some(options) = &self.options {
            attributes.push(TcAttribute::Other(DefaultNla::new(
                TCA_OPTIONS | NESTED,
                options.clone(),
            )));
        }
        TcMessage::from_parts(header, attributes)
    }

    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let attributes = payload.get(HEADER..)?;
        Some(Self {
            interface: word(payload, 4)?,
            handle: Handle(word(payload, 8)?),
            parent: Handle(word(payload, 12)?),
            info: word(payload, 16)?,
            kind: find(attributes, TCA_KIND).map_or_default(text),
            options: find(attributes, TCA_OPTIONS).map(<[u8]>::to_vec),
            chain: find(attributes, TCA_CHAIN)
                .and_then(super::attributes::number)
                .unwrap_or(0),
        })
    }

    pub(crate) fn options(&self) -> &[u8] {
        self.options.as_deref().unwrap_or_default()
    }
}

impl NetlinkDeserializable for TcObject {
    fn deserialize(_: &NetlinkHeader, payload: &[u8]) -> Result<Self, DecodeError> {
        Self::parse(payload).ok_or_else(|| DecodeError::from("the kernel sent a truncated message"))
    }
}
