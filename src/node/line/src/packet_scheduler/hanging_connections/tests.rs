//! Tests of the data that a hanging path passes, holds and releases.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::frame_parser::{LinkFraming, LinkLayer};
use crate::packet_buffer::{BufferPool, OFFLOAD_HEADER, Packet};
use crate::packet_preprocessor::PacketPreprocessor;
use crate::path_table::PathTable;
use longhaul_shaping::Impairment;

const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

const SERVER: [u16; 2] = [443, 40_000];
const CLIENT: [u16; 2] = [40_000, 443];

/// One direction of a connection, whose sequence numbers soon wrap around.
struct Sender {
    schedule: PacketScheduler<Packet>,
    ports: [u16; 2],
    next: Sequence,
    received: u32,
}

impl Sender {
    fn new(ports: [u16; 2], hang: HeldData) -> Self {
        let mut sender = Self {
            schedule: PacketScheduler::new(1 << 30, 0, LinkFraming::ETHERNET, &[]),
            ports,
            next: Sequence(u32::MAX - 20),
            received: 500,
        };
        sender.set(Some(hang));
        sender
    }

    /// Replaces the path, and returns the data that then leaves.
    fn set(&mut self, hang: Option<HeldData>) -> Vec<u8> {
        let mut path = Impairment::default();
        path.hang = hang;
        let paths = BTreeMap::from([("10.4.5.6/32".parse().unwrap(), path)]);
        self.schedule
            .replace(PathTable::new(&paths), MonotonicTime::START);
        self.sent()
    }

    fn sent(&mut self) -> Vec<u8> {
        let mut data = Vec::new();
        while let Some(held) = self
            .schedule
            .pop_due(MonotonicTime::END, MonotonicTime::END)
        {
            data.extend(held.packet.tcp_segment(LinkLayer::Ethernet).unwrap().data);
        }
        data
    }

    fn offer(&mut self, start: Sequence, flags: u8, data: &[u8]) -> Vec<u8> {
        let length = u16::try_from(40 + data.len()).unwrap().to_be_bytes();
        let ports = self.ports.map(u16::to_be_bytes);
        let frame = [
            &[0; OFFLOAD_HEADER][..],
            &[2; 12],
            &[8, 0, 0x45, 0],
            &length,
            &[0, 0, 0x40, 0, 64, 6, 0, 0, 10, 1, 2, 3, 10, 4, 5, 6],
            ports.as_flattened(),
            &start.0.to_be_bytes(),
            &self.received.to_be_bytes(),
            &[0x50, flags, 0, 0, 0, 0, 0, 0],
            data,
        ];
        PacketPreprocessor::default().offer(
            MonotonicTime::START,
            Packet::Copied(frame.concat().into()),
            &mut self.schedule,
            None,
            &mut BufferPool::default(),
        );
        self.sent()
    }

    /// Sends the next data, and returns `true` if it passes.
    fn send(&mut self, data: &[u8]) -> bool {
        let start = self.next;
        self.next = start.plus(data.len());
        self.offer(start, ACK, data) == data
    }
}

fn record(kind: u8, length: u8) -> Vec<u8> {
    [vec![kind, 3, 3, 0, length], vec![9; length.into()]].concat()
}

fn server_hello() -> Vec<u8> {
    vec![22, 3, 3, 0, 6, 2, 0, 0, 2, 3, 3]
}

#[test]
fn replies_arrive_once_when_the_hang_ends() {
    let mut server = Sender::new(SERVER, HeldData::OfServers);
    let start = server.next;
    assert!(!server.send(b"the first reply, ") && !server.send(b"and the second"));
    assert_eq!(server.offer(start, ACK, b"the first reply, "), b"");
    assert_eq!(server.set(Some(HeldData::OfServers)), b"");

    assert_eq!(server.set(None), b"the first reply, and the second");
    let counts = server.schedule.counts;
    assert_eq!((counts.captured, counts.lost), (5, 3));
    assert_eq!(server.schedule.bytes, 0);
}

#[test]
fn requests_pass_unless_all_data_is_held() {
    assert!(Sender::new(CLIENT, HeldData::OfServers).send(b"request"));
    assert!(!Sender::new(CLIENT, HeldData::OfAll).send(b"request"));
}

#[test]
fn handshake_decides_the_role_whatever_the_ports() {
    for (ports, flags, passes) in [(SERVER, SYN, true), (CLIENT, SYN | ACK, false)] {
        let mut sender = Sender::new(ports, HeldData::OfServers);
        sender.offer(sender.next, flags, b"");
        assert_eq!(sender.send(b"data"), passes);
    }
}

#[test]
fn connection_with_unclear_roles_still_hangs() {
    for ports in [[40_000, 40_001], [40_001, 40_000], [80, 81], [81, 80]] {
        assert!(!Sender::new(ports, HeldData::OfServers).send(b"data"));
    }
}

#[test]
fn reset_discards_the_held_data() {
    let mut server = Sender::new(SERVER, HeldData::OfServers);
    server.send(b"reply");
    server.offer(server.next, RST, b"");
    assert_eq!((server.set(None), server.schedule.bytes), (Vec::new(), 0));
}

#[test]
fn tls_1_3_hangs_after_its_handshake() {
    let mut server = Sender::new(SERVER, HeldData::OfServers);
    // The first hello asks for another key share.
    assert!(server.send(&[server_hello(), record(20, 1)].concat()));
    server.received += 300;
    assert!(server.send(&server_hello()));
    server.received += 6;
    assert!(server.send(&record(23, 200)));

    server.received += 58;
    assert!(!server.send(&record(23, 30)));
}

#[test]
fn tls_1_2_hangs_after_its_handshake_even_with_a_false_start() {
    let mut server = Sender::new(SERVER, HeldData::OfServers);
    assert!(server.send(&[server_hello(), record(22, 200)].concat()));
    server.received += 200;
    let flight = [record(22, 100), record(20, 1), record(22, 40)].concat();
    assert!(flight.chunks(70).all(|part| server.send(part)));
    assert!(!server.send(&record(23, 30)));
}

proptest! {
    #[test]
    fn every_byte_arrives_once_and_in_order(
        parts in prop::collection::vec((0..100_u32, prop_oneof![
            Just(server_hello()),
            (20..24_u8, 0..20_u8).prop_map(|(kind, length)| record(kind, length)),
            prop::collection::vec(any::<u8>(), 1..30),
        ]), 1..12),
    ) {
        let mut server = Sender::new(SERVER, HeldData::OfServers);
        let mut arrived = Vec::new();
        for (received, data) in &parts {
            server.received += received;
            if server.send(data) {
                arrived.extend(data);
            }
        }
        arrived.extend(server.set(None));
        let sent: Vec<u8> = parts.into_iter().flat_map(|(_, data)| data).collect();
        prop_assert_eq!(arrived, sent);
    }
}
