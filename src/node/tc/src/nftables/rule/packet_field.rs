//! Conditions and actions on the fields of packets, also in tables for bridges.

use super::{
    FIRST, LINK_HEADER, META_MARK, META_TRANSPORT, NETWORK_HEADER, Rule, TRANSPORT_HEADER, VERDICT,
    data,
};
use crate::netlink::raw_socket::{attribute, nested, number, text};
use longhaul_shaping::IpFamily;

const META_ETHER_TYPE: u32 = 1;
const META_TIME: u32 = 30;
const META_INPUT: u32 = 4;
const META_OUTPUT: u32 = 5;

/// The first of the registers of four bytes.
const FIRST_WORD: u32 = 8;
const NOT_EQUAL: u32 = 1;
const SHIFT_RIGHT: u32 = 2;
const ADD: u32 = 0;
const DROP: u32 = 0;
const ACCEPT: u32 = 1;

/// A property of a packet. Interface indices are in native byte order, and 0 if there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PacketField {
    InputInterface,
    OutputInterface,
    HardwareDestination,
    EtherType,
    Source(IpFamily),
    Destination(IpFamily),
    Protocol,
    SourcePort,
    DestinationPort,
    IcmpType,
}

impl PacketField {
    /// Returns the length in bytes, and the number of the data type by which `nft` prints it.
    pub(in crate::nftables) const fn layout(self) -> (u32, u32) {
        match self {
            Self::InputInterface | Self::OutputInterface => (4, 20),
            Self::HardwareDestination => (6, 9),
            Self::EtherType => (2, 10),
            Self::Source(IpFamily::V4) | Self::Destination(IpFamily::V4) => (4, 7),
            Self::Source(IpFamily::V6) | Self::Destination(IpFamily::V6) => (16, 8),
            Self::Protocol => (1, 12),
            Self::SourcePort | Self::DestinationPort => (2, 13),
            Self::IcmpType => (1, 14),
        }
    }
}

impl Rule {
    pub fn when(self, field: PacketField, value: &[u8]) -> Self {
        self.load_field(field, FIRST).equals(value)
    }

    pub fn unless(self, field: PacketField, value: &[u8]) -> Self {
        self.load_field(field, FIRST).with(
            "cmp",
            &[number(1, FIRST), number(2, NOT_EQUAL), data(3, value)],
        )
    }

    pub fn when_in(self, field: PacketField, set: &str) -> Self {
        self.when_key_in(&[field], set)
    }

    pub fn when_key_in(self, key: &[PacketField], set: &str) -> Self {
        self.load_key(key)
            .with("lookup", &[text(1, set), number(2, FIRST_WORD)])
    }

    /// Matches multicast and broadcast frames.
    pub fn multicast(self) -> Self {
        self.load(LINK_HEADER, 0, 1).mask(&[1]).equals(&[1])
    }

    /// Counts the packet in the element of `set` for these fields, which is added if necessary.
    pub fn count_by(self, key: &[PacketField], set: &str) -> Self {
        let counter = nested(7, &[text(1, "counter"), nested(2, &[])]);
        self.load_key(key).with(
            "dynset",
            &[text(1, set), number(3, ADD), number(4, FIRST_WORD), counter],
        )
    }

    /// Copies the packet to the [`PacketLog`](crate::nftables::PacketLog) of this group at once.
    pub fn log(self, group: u16) -> Self {
        self.with(
            "log",
            &[
                attribute(1, &group.to_be_bytes()),
                attribute(4, &1_u16.to_be_bytes()),
            ],
        )
    }

    /// The time of [`log_with_time`](Self::log_with_time) counts units of two to this power of
    /// nanoseconds. It is exact to a microsecond, and wraps after 73 minutes.
    pub const TIME_SHIFT: u32 = 10;

    /// Like [`log`](Self::log), with 32 bits of the wall clock in place of the mark. The log has no
    /// timestamps of its own for packets that are sent.
    pub fn log_with_time(self, group: u16) -> Self {
        let [mark, time, shifted] = [0, 2, 6].map(|word| FIRST_WORD + word);
        // A shift expects the high word first. If the low word is first, its copy follows.
        let high_word = time + u32::from(cfg!(target_endian = "little"));
        let shift = [
            number(1, high_word),
            number(2, shifted),
            number(3, 8),
            number(6, SHIFT_RIGHT),
            data(7, &Self::TIME_SHIFT.to_ne_bytes()),
        ];
        self.with("meta", &[number(1, mark), number(2, META_MARK)])
            .with("meta", &[number(1, time), number(2, META_TIME)])
            .with("meta", &[number(2, META_MARK), number(3, time)])
            .with("meta", &[number(1, time + 2), number(2, META_MARK)])
            .with("bitwise", &shift)
            .with("meta", &[number(2, META_MARK), number(3, shifted + 1)])
            .log(group)
            .with("meta", &[number(2, META_MARK), number(3, mark)])
    }

    /// Lets the packet pass this table. Other tables may still drop it.
    pub fn accept(self) -> Self {
        self.decide(ACCEPT)
    }

    pub fn discard(self) -> Self {
        self.decide(DROP)
    }

    fn decide(self, code: u32) -> Self {
        let verdict = nested(2, &[number(1, code)]);
        self.with("immediate", &[number(1, VERDICT), nested(2, &[verdict])])
    }

    fn load_key(mut self, key: &[PacketField]) -> Self {
        let mut register = FIRST_WORD;
        for field in key {
            self = self.load_field(*field, register);
            register += field.layout().0.div_ceil(4);
        }
        self
    }

    fn load_field(self, field: PacketField, register: u32) -> Self {
        let meta = |key| ("meta", vec![number(2, key)]);
        let payload = |header, offset| {
            (
                "payload",
                vec![
                    number(2, header),
                    number(3, offset),
                    number(4, field.layout().0),
                ],
            )
        };
        let (name, mut attributes) = match field {
            PacketField::InputInterface => meta(META_INPUT),
            PacketField::OutputInterface => meta(META_OUTPUT),
            PacketField::EtherType => meta(META_ETHER_TYPE),
            PacketField::Protocol => meta(META_TRANSPORT),
            PacketField::HardwareDestination => payload(LINK_HEADER, 0),
            PacketField::Source(IpFamily::V4) => payload(NETWORK_HEADER, 12),
            PacketField::Destination(IpFamily::V4) => payload(NETWORK_HEADER, 16),
            PacketField::Source(IpFamily::V6) => payload(NETWORK_HEADER, 8),
            PacketField::Destination(IpFamily::V6) => payload(NETWORK_HEADER, 24),
            PacketField::SourcePort | PacketField::IcmpType => payload(TRANSPORT_HEADER, 0),
            PacketField::DestinationPort => payload(TRANSPORT_HEADER, 2),
        };
        attributes.push(number(1, register));
        self.with(name, &attributes)
    }
}
