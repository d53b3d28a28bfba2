//! Entry points for fuzz targets, and for tests that predict a packet's impairment.

use std::collections::BTreeMap;

use longhaul_shaping::{Corruption, Impairment, PacketSelector};

use super::frame_parser::{self, LinkLayer};
use super::packet_buffer::OFFLOAD_HEADER;
use super::path_table::PathTable;
use super::schedulable_packet::{damaged, length};
use super::segmentation;
use super::tcp_segment::TcpSegment;
use super::tls_handshake::ServerHandshake;

/// Returns the impairment that applies to an Ethernet frame, if any.
pub fn impairment_of(
    frame: &[u8],
    paths: &BTreeMap<PacketSelector, Impairment>,
) -> Option<Impairment> {
    let paths = PathTable::new(paths);
    let path = paths.lookup(&frame_parser::flow(frame, LinkLayer::Ethernet)?)?;
    Some(paths.impairment(path).clone())
}

/// Checks invariants on arbitrary bytes with an offload header: parsing stays in bounds, the length
/// on the wire is plausible, and corruption changes only one byte and the checksum.
pub fn frame(bytes: &[u8]) -> Result<(), String> {
    let frame = bytes.get(OFFLOAD_HEADER..).unwrap_or_default();
    for link_layer in [LinkLayer::Ethernet, LinkLayer::Bare] {
        let _ = frame_parser::flow(frame, link_layer);
        let _ = segmentation::split(bytes, link_layer);
        if let Some(segment) = TcpSegment::parse(frame, link_layer) {
            ServerHandshake::default().includes(&segment);
        }
    }
    let on_wire = length(bytes);
    if on_wire < frame.len() || on_wire > frame.len().saturating_mul(frame.len() + 1) {
        return Err(format!(
            "a frame of {} bytes has an implausible wire length of {on_wire} bytes",
            frame.len()
        ));
    }
    let corruption = Corruption {
        byte: u32::try_from(frame.len() / 2).unwrap_or(0),
        bit: 3,
    };
    let Some(found) = damaged(bytes.to_vec(), corruption) else {
        return Ok(());
    };
    if found.len() != bytes.len() {
        return Err(format!(
            "corruption changed the packet length from {} to {} bytes",
            bytes.len(),
            found.len()
        ));
    }
    let pairs = frame.iter().zip(&found[OFFLOAD_HEADER..]);
    let changed = pairs.filter(|(old, new)| old != new).count();
    if changed > 3 {
        return Err(format!(
            "corruption changed {changed} bytes of the frame, but at most 3 may change"
        ));
    }
    Ok(())
}
