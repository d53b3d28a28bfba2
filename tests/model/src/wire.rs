//! Encodes and recognises Ethernet frames. The payload of a frame repeats its index.
#![allow(clippy::cast_possible_truncation)] // Indices and lengths fit their fields.

use std::net::{Ipv4Addr, Ipv6Addr};

use longhaul_line::Neighbour;

use crate::scenario::NODES;
use crate::traffic::{Arrival, ETHERNET_HEADER, Frame, UDP_HEADER};

const UDP: u8 = 17;
const IPV6_FRAGMENT: u8 = 44;
const SOURCE_PORT: u16 = 6_000;
const MAC_LENGTH: usize = 6;

/// The addresses of each node.
pub(crate) struct Addresses(pub [Neighbour; NODES]);

impl Addresses {
    /// Numbers the nodes in the given order, as a lab does.
    pub(crate) fn new(order: [usize; NODES]) -> Self {
        Self(std::array::from_fn(|node| {
            let number = 1 + order.iter().take_while(|other| **other != node).count() as u8;
            Neighbour {
                // Recognisable even with a flipped bit.
                hardware: [2, 0, 0, number, number, number],
                ipv4: Ipv4Addr::new(10, 77, 0, number),
                ipv6: Ipv6Addr::new(0xfd4c, 0x48, 0, 0, 0, 0, 0, number.into()),
            }
        }))
    }

    /// Returns the receiver of a frame, or `None` if it is for all nodes.
    pub(crate) fn receiver(&self, bytes: &[u8]) -> Option<usize> {
        self.0.iter().position(|node| {
            node.hardware
                .iter()
                .zip(bytes)
                .filter(|(a, b)| a != b)
                .count()
                <= 1
        })
    }

    pub(crate) fn encode(&self, frames: &[Frame], index: usize, marked: bool) -> Vec<u8> {
        let frame = &frames[index];
        let flow = &frame.flow;
        let from = &self.0[flow.from];
        let all_nodes = Neighbour {
            hardware: if flow.ipv6 {
                [0x33, 0x33, 0, 0, 0, 1]
            } else {
                [1, 0, 0x5e, 0, 0, 1]
            },
            ipv4: Ipv4Addr::new(224, 0, 0, 1),
            ipv6: Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1),
        };
        let to = flow.to.map_or(&all_nodes, |to| &self.0[to]);
        let ecn = 2 * u8::from(flow.ecn) + u8::from(marked);
        let has_more = frames
            .get(index + 1)
            .is_some_and(|next| next.datagram == frame.datagram);
        let length = (frame.bytes - ETHERNET_HEADER) as u16;
        let offset = frame.offset as u16;
        let mut bytes = [to.hardware, from.hardware].concat();
        let mut put = |field: &[u8]| bytes.extend_from_slice(field);
        if flow.ipv6 {
            let is_fragment = has_more || offset > 0;
            put(&[0x86, 0xdd, 0x60, ecn << 4, 0, 0]);
            put(&(length - 40).to_be_bytes());
            put(&[if is_fragment { IPV6_FRAGMENT } else { UDP }, 64]);
            put(&from.ipv6.octets());
            put(&to.ipv6.octets());
            if is_fragment {
                put(&[UDP, 0]);
                put(&(offset | u16::from(has_more)).to_be_bytes());
                put(&(frame.datagram as u32).to_be_bytes());
            }
        } else {
            put(&[0x08, 0x00, 0x45, ecn]);
            put(&length.to_be_bytes());
            put(&(frame.datagram as u16).to_be_bytes());
            put(&((offset / 8) | (u16::from(has_more) << 13)).to_be_bytes());
            put(&[64, UDP, 0, 0]);
            put(&from.ipv4.octets());
            put(&to.ipv4.octets());
            set_checksum(&mut bytes[ETHERNET_HEADER..]);
        }
        if offset == 0 {
            for field in [SOURCE_PORT, flow.port, (UDP_HEADER + flow.size) as u16, 0] {
                bytes.extend_from_slice(&field.to_be_bytes());
            }
        }
        bytes.append(&mut (index as u32).to_be_bytes().repeat(frame.payload / 4));
        bytes
    }

    /// Recognises a frame, which may have one flipped bit.
    pub(crate) fn decode(&self, frames: &[Frame], bytes: &[u8], at: f64) -> Arrival {
        let (_, words) = bytes[bytes.len() - 12..].as_rchunks();
        let majority = if words[0] == words[1] {
            words[0]
        } else {
            words[2]
        };
        let frame = u32::from_be_bytes(majority) as usize;
        let flow = &frames[frame].flow;
        let class = bytes[ETHERNET_HEADER + 1] >> if flow.ipv6 { 4 } else { 0 };
        let marked = flow.ecn && class & 1 == 1;
        let mut intact = self.encode(frames, frame, marked);
        if let Some(to) = self.receiver(bytes) {
            intact[..MAC_LENGTH].copy_from_slice(&self.0[to].hardware);
        }
        Arrival {
            frame,
            at,
            marked,
            corrupt: bytes != intact,
        }
    }
}

fn set_checksum(header: &mut [u8]) {
    let (words, _) = header.as_chunks();
    let mut sum: u32 = words
        .iter()
        .map(|word| u32::from(u16::from_be_bytes(*word)))
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    header[10..12].copy_from_slice(&(!(sum as u16)).to_be_bytes());
}
