//! [`VersionedCodec`]: negotiates the protocol version with each manager.

use crate::raft_packet::RaftPacket;
use crate::wire_format::{
    self, DatagramError, FIRST, LATEST, ManagerPacket, SnapshotAssembler, SnapshotChunk,
};
use crate::{DomainIndex, DomainModel};

/// Encodes and decodes datagrams in a version that each peer supports.
#[derive(Debug)]
pub(super) struct VersionedCodec {
    /// The highest protocol version that each manager is known to support.
    versions: Vec<Option<u8>>,
    assemblers: Vec<SnapshotAssembler>,
}

impl VersionedCodec {
    pub(super) fn new(domains: usize) -> Self {
        Self {
            versions: vec![None; domains],
            assemblers: (0..domains).map(|_| SnapshotAssembler::default()).collect(),
        }
    }

    /// Encodes a packet for another manager.
    ///
    /// If the peer's version is unknown, packets that name no service or domain use version 1. All
    /// others use the latest version: an old manager just drops them, whereas a new manager with a
    /// different application could misread version 1 indices.
    pub(super) fn encode(
        &self,
        to: DomainIndex,
        packet: &ManagerPacket,
        domains: &DomainModel,
    ) -> Vec<Vec<u8>> {
        let unknown = if packet.is_common() { FIRST } else { LATEST };
        wire_format::write(packet, self.versions[to].unwrap_or(unknown), domains)
    }

    /// Decodes a datagram from another manager and records the highest protocol version that both
    /// support, which may be newer than that of the datagram.
    pub(super) fn decode(
        &mut self,
        from: DomainIndex,
        bytes: &[u8],
        domains: &DomainModel,
    ) -> Result<ManagerPacket, DatagramError> {
        let (packet, version) = wire_format::read(bytes, domains)?;
        self.versions[from] = Some(version);
        Ok(packet)
    }

    /// Buffers one fragment of a snapshot. Returns the reassembled packet once all fragments have
    /// arrived.
    pub(super) fn add_part(
        &mut self,
        from: DomainIndex,
        chunk: SnapshotChunk,
    ) -> Option<RaftPacket> {
        self.assemblers[from].add(chunk)
    }

    pub(super) fn all_support_latest(&self, own: DomainIndex) -> bool {
        self.versions.iter().enumerate().all(|(domain, version)| {
            domain == own || version.is_some_and(|version| version > FIRST)
        })
    }
}
