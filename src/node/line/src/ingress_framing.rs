//! Frames a downlink's packets for their return to the interface that received them. Performs no
//! I/O.
//!
//! They get a VLAN tag with the ID 0. The filters that captured them match only untagged IP
//! packets, and the kernel removes such a tag before it delivers a packet.

use crate::frame_parser::LinkLayer;
use crate::packet_buffer::OFFLOAD_HEADER;

/// The destination address of returned packets that had no link header.
pub const BARE_RETURN_ADDRESS: [u8; 6] = [0x02, 0x6c, 0x68, 0xff, 0xff, 0xff];

const ADDRESSES: usize = 12;
const TAG: [u8; 4] = [0x81, 0x00, 0x00, 0x00];

/// Converts a captured packet with its offload header into a tagged Ethernet frame.
pub(crate) fn tagged(bytes: &[u8], link_layer: LinkLayer) -> Option<Vec<u8>> {
    let (header, frame) = bytes.split_at_checked(OFFLOAD_HEADER)?;
    let mut tagged = match link_layer {
        LinkLayer::Ethernet => {
            let (addresses, rest) = frame.split_at_checked(ADDRESSES)?;
            [header, addresses, &TAG, rest].concat()
        }
        LinkLayer::Bare => {
            let ethertype: u16 = if frame.first()? >> 4 == 6 {
                0x86dd
            } else {
                0x0800
            };
            [
                header,
                &BARE_RETURN_ADDRESS,
                &[0; 6],
                &TAG,
                &ethertype.to_be_bytes(),
                frame,
            ]
            .concat()
        }
    };
    let added = u16::try_from(tagged.len() - bytes.len()).ok()?;
    // Move the header length and the checksum start, where they are set.
    for offset in [2, 6] {
        let field = tagged[offset..].first_chunk_mut()?;
        if *field != [0; 2] {
            *field = u16::from_ne_bytes(*field)
                .saturating_add(added)
                .to_ne_bytes();
        }
    }
    Some(tagged)
}
