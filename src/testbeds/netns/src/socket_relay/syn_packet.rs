//! [`SynPacket`]: the IPv4 packet that opens a TCP connection. Performs no I/O.

use std::net::{Ipv4Addr, SocketAddrV4};

const MIN_HEADER: usize = 20;
const TCP_CHECKSUM: usize = 16;

pub(super) struct SynPacket {
    pub(super) client: SocketAddrV4,
    pub(super) server: SocketAddrV4,
    bytes: Vec<u8>,
}

impl SynPacket {
    /// Also completes the checksum, which the sender has left to its interface.
    pub(super) fn parse(mut bytes: Vec<u8>) -> Option<Self> {
        let header = usize::from(*bytes.first()? & 0xf) * 4;
        let (ip, tcp) = bytes.split_at_mut_checked(header)?;
        if ip.len() < MIN_HEADER || tcp.len() < MIN_HEADER {
            return None;
        }
        let [high, low] = u16::try_from(tcp.len()).ok()?.to_be_bytes();
        tcp[TCP_CHECKSUM..][..2].fill(0);
        let sum = checksum(&[&ip[12..20], &[0, ip[9], high, low][..], &*tcp].concat());
        tcp[TCP_CHECKSUM..][..2].copy_from_slice(&sum);
        let client = address(&ip[12..], tcp)?;
        let server = address(&ip[16..], &tcp[2..])?;
        Some(Self {
            client,
            server,
            bytes,
        })
    }

    /// Returns the packet in an Ethernet frame for the loopback interface.
    pub(super) fn frame(&self, source: [u8; 6]) -> Vec<u8> {
        [&[0; 6][..], &source, &[8, 0], self.bytes.as_slice()].concat()
    }

    /// Returns the ICMP message "destination unreachable" for this packet.
    pub(super) fn unreachable(&self, code: u8) -> Vec<u8> {
        let mut message = vec![3, code, 0, 0, 0, 0, 0, 0];
        message.extend(self.bytes.iter().take(128));
        let sum = checksum(&message);
        message[2..4].copy_from_slice(&sum);
        message
    }
}

fn address(host: &[u8], port: &[u8]) -> Option<SocketAddrV4> {
    Some(SocketAddrV4::new(
        Ipv4Addr::from(*host.first_chunk::<4>()?),
        u16::from_be_bytes(*port.first_chunk()?),
    ))
}

fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum = bytes.chunks(2).fold(0_u16, |sum, pair| {
        let word = u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]);
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    });
    (!sum).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_matches_rfc_1071() {
        assert_eq!(
            checksum(&[0, 1, 0xf2, 3, 0xf4, 0xf5, 0xf6, 0xf7]),
            [0x22, 0x0d]
        );
    }

    proptest::proptest! {
        #[test]
        fn any_packet_is_refused_or_gets_a_valid_answer(bytes: Vec<u8>) {
            if let Some(packet) = SynPacket::parse(bytes) {
                assert_eq!(checksum(&packet.unreachable(1)), [0, 0]);
            }
        }
    }
}
