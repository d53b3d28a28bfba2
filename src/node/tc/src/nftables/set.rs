//! Named sets. The key of an element is a list of fields, each padded to four bytes.

use std::io;

use super::{CREATE, PacketField, Table};
use crate::netlink::raw_socket::{self, DUMP, attribute, nested, number, text};

const NEW_SET: u8 = 9;
const NEW_ELEMENT: u8 = 12;
const GET_ELEMENT: u8 = 13;
const DELETE_ELEMENT: u8 = 14;
const DYNAMIC: u32 = 0x20;
const TYPE_BITS: u32 = 6;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetEdit {
    Create(Vec<PacketField>),
    /// Creates a set for [`Rule::count_by`](super::Rule::count_by), with up to five fields.
    CreateCounting {
        key: Vec<PacketField>,
        capacity: u32,
    },
    Insert(Vec<u8>),
    Remove(Vec<u8>),
}

impl Table {
    /// Returns the keys of a counting set, each with its number of packets.
    pub fn counts(&self, set: &str) -> io::Result<Vec<(Vec<u8>, u64)>> {
        let request = self.message(GET_ELEMENT, DUMP, &[text(2, set)]);
        self.socket
            .exchange(&request)?
            .iter()
            .filter_map(|body| raw_socket::find(body.get(4..)?, 3))
            .flat_map(crate::codec::attributes::read)
            .map(|(_, element)| {
                parse_element(element).ok_or_else(|| io::ErrorKind::InvalidData.into())
            })
            .collect()
    }

    pub(super) fn encode_set(&self, name: &str, edit: &SetEdit) -> Vec<u8> {
        let (kind, flags, attributes) = match edit {
            SetEdit::Create(key) => (NEW_SET, CREATE, encode_key(key)),
            SetEdit::CreateCounting { key, capacity } => {
                let size = nested(9, &[number(1, *capacity)]);
                (
                    NEW_SET,
                    CREATE,
                    [encode_key(key), number(3, DYNAMIC), size].concat(),
                )
            }
            SetEdit::Insert(key) => (NEW_ELEMENT, CREATE, encode_element(key)),
            SetEdit::Remove(key) => (DELETE_ELEMENT, 0, encode_element(key)),
        };
        self.message(kind, flags, &[text(2, name), attributes])
    }
}

fn encode_key(key: &[PacketField]) -> Vec<u8> {
    let kind = key
        .iter()
        .fold(0, |kind, field| kind << TYPE_BITS | field.layout().1);
    let length = key.iter().map(|field| field.layout().0.next_multiple_of(4));
    // The kernel requires an ID, although rules refer to sets by name.
    [number(4, kind), number(5, length.sum()), number(10, 0)].concat()
}

fn encode_element(key: &[u8]) -> Vec<u8> {
    nested(3, &[nested(1, &[nested(1, &[attribute(1, key)])])])
}

fn parse_element(element: &[u8]) -> Option<(Vec<u8>, u64)> {
    let key = raw_socket::find(raw_socket::find(element, 1)?, 1)?;
    let counter = raw_socket::find(raw_socket::find(element, 7)?, 2)?;
    let packets = raw_socket::field(raw_socket::find(counter, 2)?, 0)?;
    Some((key.to_vec(), u64::from_be_bytes(packets)))
}
