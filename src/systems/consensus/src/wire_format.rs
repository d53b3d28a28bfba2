//! The versioned wire format between managers.
//!
//! From version 2 on, a datagram starts with its version. When a newer manager sends a version 1
//! datagram, it appends the latest version it supports as a trailer, which version 1 managers
//! ignore.

use serde::{Deserialize, Serialize};

use crate::migration_ledger::MigrationStage;
use crate::raft_packet::{LogEntry, RaftPacket};
use crate::{DomainModel, Migration, NamedMigration, legacy_log_format};

/// The first protocol version, whose datagrams have no version header.
pub(crate) const FIRST: u8 = 1;

/// The latest protocol version that this build supports.
pub(crate) const LATEST: u8 = 2;

/// First byte of every versioned datagram. No version 1 datagram starts with it.
const MARK: u8 = b'l';

/// Marks the trailer of a version 1 datagram. The sender's latest version follows it.
const TRAILER: [u8; 2] = *b"lh";

/// Maximum snapshot bytes per datagram, small enough to avoid fragmentation.
const MAX_PART_BYTES: usize = 1_100;

/// Maximum number of parts per snapshot, enough for about 10,000 services with long names.
const MAX_PARTS: u32 = 10_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ManagerPacket {
    Raft(RaftPacket),
    Propose {
        round: u64,
        migration: NamedMigration,
    },
    Vote {
        round: u64,
        yes: bool,
    },
    Ping(u64),
    Pong(u64),
    Gossip(Vec<u8>),
    Part(SnapshotChunk),
    /// An order from the Raft leader to run one step of the migration in progress.
    Order {
        id: u64,
        stage: MigrationStage,
        term: u64,
    },
    Outcome {
        id: u64,
        stage: MigrationStage,
        is_success: bool,
    },
}

/// Part of a snapshot that is too long for one datagram.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    /// The Raft packet that carries the snapshot, with the snapshot's data removed.
    packet: RaftPacket,
    number: u32,
    count: u32,
    data: Vec<u8>,
}

/// A version 1 packet, which refers to services and domains by index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum V1Packet {
    Raft(RaftPacket),
    Propose { round: u64, migration: Migration },
    Vote { round: u64, yes: bool },
    Ping(u64),
    Pong(u64),
    Gossip(Vec<u8>),
}

impl ManagerPacket {
    /// Returns `true` if the packet names no service or domain, and so means the same in all
    /// protocol versions.
    pub(crate) fn is_common(&self) -> bool {
        match self {
            Self::Raft(raft) => raft.entries.iter().all(|entry| entry.data.is_empty()),
            Self::Propose { .. } | Self::Part(_) | Self::Order { .. } | Self::Outcome { .. } => {
                false
            }
            Self::Vote { .. } | Self::Ping(_) | Self::Pong(_) | Self::Gossip(_) => true,
        }
    }
}

/// The reason why a datagram is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatagramError {
    Malformed,
    /// The datagram has this protocol version, which is newer than any that this build supports.
    Later(u8),
}

/// Encodes a packet as datagrams of the given `version`. Returns an empty list if that version
/// cannot express the packet, such as a snapshot in version 1.
pub(crate) fn write(packet: &ManagerPacket, version: u8, domains: &DomainModel) -> Vec<Vec<u8>> {
    if version == FIRST {
        let packet = numbered(packet, domains);
        let datagram = packet.map(|packet| framed(&[], &packet, &[TRAILER[0], TRAILER[1], LATEST]));
        return datagram.into_iter().collect();
    }
    let head = [MARK, LATEST];
    if let ManagerPacket::Raft(raft) = packet
        && raft.is_snapshot()
        && raft
            .entries
            .iter()
            .any(|entry| entry.data.len() > MAX_PART_BYTES)
    {
        let parts = parts(raft).map(ManagerPacket::Part);
        return parts.map(|part| framed(&head, &part, &[])).collect();
    }
    vec![framed(&head, packet, &[])]
}

fn framed(head: &[u8], packet: &impl Serialize, tail: &[u8]) -> Vec<u8> {
    // Serializing numbers and strings cannot fail.
    let body = postcard::to_vec(packet).unwrap_or_default();
    [head, &body, tail].concat()
}

/// Decodes a datagram. Also returns the latest version that its sender is known to support.
pub(crate) fn read(
    bytes: &[u8],
    domains: &DomainModel,
) -> Result<(ManagerPacket, u8), DatagramError> {
    let [MARK, version, body @ ..] = bytes else {
        return read_first(bytes, domains);
    };
    match *version {
        LATEST => postcard::from_bytes(body)
            .map(|packet| (packet, LATEST))
            .map_err(|_| DatagramError::Malformed),
        later if later > LATEST => Err(DatagramError::Later(later)),
        _ => Err(DatagramError::Malformed),
    }
}

fn read_first(bytes: &[u8], domains: &DomainModel) -> Result<(ManagerPacket, u8), DatagramError> {
    let (packet, rest) =
        postcard::take_from_bytes::<V1Packet>(bytes).map_err(|_| DatagramError::Malformed)?;
    let version = match rest {
        [first, second, version] if [*first, *second] == TRAILER => (*version).clamp(FIRST, LATEST),
        _ => FIRST,
    };
    Ok((named(packet, domains), version))
}

fn numbered(packet: &ManagerPacket, domains: &DomainModel) -> Option<V1Packet> {
    Some(match packet {
        ManagerPacket::Raft(raft) if raft.is_snapshot() => return None,
        ManagerPacket::Raft(raft) => V1Packet::Raft(with_data(raft.clone(), |data| {
            legacy_log_format::numbered(domains, data)
        })),
        ManagerPacket::Propose { round, migration } => V1Packet::Propose {
            round: *round,
            migration: migration.migration(domains)?,
        },
        ManagerPacket::Vote { round, yes } => V1Packet::Vote {
            round: *round,
            yes: *yes,
        },
        ManagerPacket::Ping(at) => V1Packet::Ping(*at),
        ManagerPacket::Pong(at) => V1Packet::Pong(*at),
        ManagerPacket::Gossip(gossip) => V1Packet::Gossip(gossip.clone()),
        ManagerPacket::Part(_) | ManagerPacket::Order { .. } | ManagerPacket::Outcome { .. } => {
            return None;
        }
    })
}

fn named(packet: V1Packet, domains: &DomainModel) -> ManagerPacket {
    match packet {
        V1Packet::Raft(raft) => ManagerPacket::Raft(with_data(raft, |data| {
            legacy_log_format::named(domains, data)
        })),
        V1Packet::Propose { round, migration } => ManagerPacket::Propose {
            round,
            migration: legacy_log_format::moved(domains, migration),
        },
        V1Packet::Vote { round, yes } => ManagerPacket::Vote { round, yes },
        V1Packet::Ping(at) => ManagerPacket::Ping(at),
        V1Packet::Pong(at) => ManagerPacket::Pong(at),
        V1Packet::Gossip(gossip) => ManagerPacket::Gossip(gossip),
    }
}

/// Applies `change` to the data of each log entry in `packet`. Empty entries, such as the one a new
/// leader appends, are skipped.
fn with_data(mut packet: RaftPacket, change: impl Fn(&[u8]) -> Vec<u8>) -> RaftPacket {
    for entry in packet
        .entries
        .iter_mut()
        .filter(|entry| !entry.data.is_empty())
    {
        entry.data = change(&entry.data);
    }
    packet
}

fn parts(packet: &RaftPacket) -> impl Iterator<Item = SnapshotChunk> {
    let snapshot = packet.entries.first();
    let data = snapshot.map_or(&[][..], |snapshot| &snapshot.data);
    let count = u32::try_from(data.len().div_ceil(MAX_PART_BYTES)).unwrap_or(u32::MAX);
    let bare = with_data(packet.clone(), |_| Vec::new());
    (0..)
        .zip(data.chunks(MAX_PART_BYTES))
        .map(move |(number, data)| SnapshotChunk {
            packet: bare.clone(),
            number,
            count,
            data: data.to_vec(),
        })
}

/// Reassembles a snapshot from its parts. The sender resends the parts until all have arrived.
#[derive(Debug, Default)]
pub(crate) struct SnapshotAssembler {
    snapshot: LogEntry,
    data: Vec<Option<Vec<u8>>>,
}

impl SnapshotAssembler {
    /// Adds a snapshot part, and returns the reassembled packet once all parts have arrived.
    pub(crate) fn add(&mut self, chunk: SnapshotChunk) -> Option<RaftPacket> {
        let mut packet = chunk.packet;
        let is_valid =
            packet.is_snapshot() && chunk.number < chunk.count && chunk.count <= MAX_PARTS;
        let [bare] = packet.entries.as_mut_slice() else {
            return None;
        };
        if !is_valid || !bare.data.is_empty() {
            return None;
        }
        let count = chunk.count as usize;
        if self.snapshot != *bare || self.data.len() != count {
            self.snapshot = bare.clone();
            self.data = vec![None; count];
        }
        self.data[chunk.number as usize] = Some(chunk.data);
        if self.data.iter().any(Option::is_none) {
            return None;
        }
        let data = std::mem::take(&mut self.data).into_iter().flatten();
        bare.data = data.flatten().collect();
        Some(packet)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TEN: &str = include_str!("../../../../graphs/dreams-10.yaml");

    fn domains() -> DomainModel {
        let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
        DomainModel::parse("ten", TEN.as_bytes(), &names).unwrap()
    }

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
            .collect()
    }

    /// Datagrams recorded from version 1 managers.
    const RECORDED: [(&str, &str); 5] = [
        (
            "00000102020202010203030901020200000000",
            r#""service":"ms10","from":"europe-west3","to":"asia-southeast1""#,
        ),
        (
            "0101090102",
            r#"Propose { round: 1, migration: NamedMigration { service: "ms10", from: "europe-west3", to: "asia-southeast1" } }"#,
        ),
        ("020101", "Vote { round: 1, yes: true }"),
        ("0380e2e38dad2c", "Ping("),
        (
            "051901007f000001ea39d1b2b2a3aa340000007f000001d63a0006",
            "Gossip(",
        ),
    ];

    #[test]
    fn version_1_round_trips() {
        let domains = domains();
        for (hex, expected) in RECORDED {
            let (packet, version) = read(&bytes(hex), &domains).unwrap();
            let mut shown = format!("{packet:?}");
            if let ManagerPacket::Raft(raft) = &packet {
                shown = String::from_utf8(raft.entries[0].data.clone()).unwrap();
            }
            assert!(shown.contains(expected) && version == FIRST, "{shown}");
            // Version 1 managers ignore trailing bytes.
            let answer = write(&packet, FIRST, &domains).concat();
            assert_eq!(
                answer,
                [&bytes(hex)[..], b"lh", &[LATEST]].concat(),
                "{expected}"
            );
            assert_eq!(read(&answer, &domains), Ok((packet.clone(), LATEST)));
            let latest = write(&packet, LATEST, &domains).concat();
            assert!(
                postcard::from_bytes::<V1Packet>(&latest).is_err(),
                "they would take it for something else"
            );
            assert_eq!(read(&latest, &domains), Ok((packet, LATEST)));
        }
    }

    #[test]
    fn rejects_unknown_versions() {
        for (bytes, expected) in [
            (
                &[MARK, LATEST + 1, 3, 7][..],
                DatagramError::Later(LATEST + 1),
            ),
            (&[MARK, FIRST, 3, 7], DatagramError::Malformed),
            (&[MARK], DatagramError::Malformed),
            (&[MARK, LATEST, 200], DatagramError::Malformed),
            (&[], DatagramError::Malformed),
        ] {
            assert_eq!(read(bytes, &domains()), Err(expected), "{bytes:?}");
        }
    }

    #[test]
    fn snapshot_is_reassembled_despite_packet_loss() {
        let domains = domains();
        let data: Vec<u8> = (0..50_000_u32)
            .map(|number| number.to_le_bytes()[0])
            .collect();
        let snapshot = RaftPacket::with_snapshot(LogEntry {
            term: 3,
            index: 9,
            data,
        });
        let sent = write(&ManagerPacket::Raft(snapshot.clone()), LATEST, &domains);
        assert!(sent.len() > 40 && sent.iter().all(|datagram| datagram.len() < 1_300));
        assert_eq!(
            write(&ManagerPacket::Raft(snapshot.clone()), FIRST, &domains),
            [] as [Vec<u8>; 0]
        );
        let mut assemblers = SnapshotAssembler::default();
        let mut add = |bytes: &Vec<u8>| match read(bytes, &domains) {
            Ok((ManagerPacket::Part(chunk), _)) => assemblers.add(chunk),
            other => panic!("{other:?}"),
        };
        assert!(sent.iter().step_by(2).all(|bytes| add(bytes).is_none()));
        let joined: Vec<RaftPacket> = sent.iter().rev().filter_map(&mut add).collect();
        assert_eq!(joined.first(), Some(&snapshot));
    }
}
