//! Disables the capture device's offloads that a packet socket cannot describe, so that the kernel
//! does that work before the capture.
//!
//! For example, a TCP segment in a VXLAN tunnel would be captured as plain TCP and be corrupted
//! when it is sent.
#![allow(unsafe_code)] // The ethtool requests have no safe wrapper.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};

use crate::TcError;

/// Name prefixes of the features to disable. VLAN tags then end up in the frame, and SCTP
/// checksums, which use another algorithm, are completed.
const UNSUPPORTED_FEATURES: [&str; 11] = [
    "tx-udp_tnl-",
    "tx-gre-",
    "tx-ipxip",
    "tx-tunnel-",
    "tx-gso-partial",
    "tx-gso-list",
    "tx-sctp-",
    "tx-esp-",
    "tx-checksum-fcoe",
    "tx-checksum-sctp",
    "tx-vlan-",
];
/// UDP segmentation, which packet sockets support since kernel 6.2.
const UDP_SEGMENTATION: &str = "tx-udp-segmentation";
const UDP_SEGMENTATION_SINCE: [u32; 2] = [6, 2];

/// Constants from `linux/ethtool.h`.
const GET_STRING_COUNTS: u32 = 0x37;
const GET_STRINGS: u32 = 0x1b;
const SET_FEATURES: u32 = 0x3b;
const FEATURE_STRINGS: u32 = 4;
const NAME_SIZE: usize = 32;
/// Upper bound on the number of ethtool features that a device reports.
const MAX_FEATURES: usize = 1024;

pub(super) fn restrict(device: &str) -> Result<(), TcError> {
    let release =
        nix::sys::utsname::uname().map(|name| name.release().to_string_lossy().into_owned());
    let datagrams = describes_datagrams(&release.unwrap_or_default());
    disable_features(device, datagrams).map_err(|error| TcError::Conflict {
        operation: format!("configure offloading on {device}"),
        why: format!("the kernel rejected the request: {error}"),
    })
}

fn disable_features(device: &str, datagrams: bool) -> io::Result<()> {
    let socket = socket(
        AddressFamily::Inet,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    let names = names(&socket, device)?;
    ethtool(&socket, device, &mut switch_off(&names, datagrams))
}

/// Returns `true` if this kernel's packet sockets support UDP segmentation. An unparsable release
/// counts as old.
fn describes_datagrams(release: &str) -> bool {
    let numbers: Vec<u32> = release
        .split(['.', '-'])
        .map_while(|part| part.parse().ok())
        .take(2)
        .collect();
    numbers.as_slice() >= UDP_SEGMENTATION_SINCE.as_slice()
}

fn is_unsupported(name: &str, datagrams: bool) -> bool {
    UNSUPPORTED_FEATURES
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || !datagrams && name == UDP_SEGMENTATION
}

/// Builds the request that disables the unsupported features among `names` and keeps the others.
fn switch_off(names: &[String], datagrams: bool) -> Vec<u32> {
    let words = names.chunks(32).flat_map(|names| {
        let bits = names
            .iter()
            .enumerate()
            .filter(|(_, name)| is_unsupported(name, datagrams))
            .map(|(bit, _)| 1 << bit);
        // Mask of changed features, and their values.
        [bits.sum(), 0]
    });
    let blocks = u32::try_from(names.len().div_ceil(32)).unwrap_or(0);
    [SET_FEATURES, blocks].into_iter().chain(words).collect()
}

fn names(socket: &OwnedFd, device: &str) -> io::Result<Vec<String>> {
    // Two words of the request are a mask of the wanted string sets, followed by one count per set.
    let mut counts = [GET_STRING_COUNTS, 0, 0, 0, 0];
    let mask = (1u64 << FEATURE_STRINGS).to_ne_bytes();
    for (word, half) in counts[2..4].iter_mut().zip(mask.chunks(4)) {
        *word = half
            .first_chunk()
            .map_or(0, |half| u32::from_ne_bytes(*half));
    }
    ethtool(socket, device, &mut counts)?;
    let count = usize::try_from(counts[4])
        .unwrap_or(MAX_FEATURES)
        .min(MAX_FEATURES);
    let mut strings = vec![0; 3 + count * NAME_SIZE / size_of::<u32>()];
    strings[..3].copy_from_slice(&[GET_STRINGS, FEATURE_STRINGS, counts[4]]);
    ethtool(socket, device, &mut strings)?;
    let bytes: Vec<u8> = strings[3..]
        .iter()
        .flat_map(|word| word.to_ne_bytes())
        .collect();
    Ok(bytes
        .chunks(NAME_SIZE)
        .map(|name| {
            String::from_utf8_lossy(name)
                .trim_end_matches('\0')
                .to_owned()
        })
        .collect())
}

/// Runs an ethtool request on `device`. The kernel overwrites `request` with its reply.
fn ethtool(socket: &OwnedFd, device: &str, request: &mut [u32]) -> io::Result<()> {
    // SAFETY: all-zero is a valid value of this plain structure.
    let mut ifreq: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in ifreq
        .ifr_name
        .iter_mut()
        .take(libc::IFNAMSIZ - 1)
        .zip(device.bytes())
    {
        *to = libc::c_char::from_ne_bytes([from]);
    }
    ifreq.ifr_ifru.ifru_data = request.as_mut_ptr().cast();
    // SAFETY: the kernel reads and writes no more than the counts in the request say, for which
    // `request` has room.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut ifreq) };
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disables_only_unsupported_features() {
        let mut names: Vec<String> = (0..40).map(|bit| format!("rx-{bit}")).collect();
        for (bit, name) in [
            (1, "tx-tcp-segmentation"),
            (3, "tx-udp_tnl-segmentation"),
            (35, "tx-udp-segmentation"),
        ] {
            name.clone_into(&mut names[bit]);
        }
        assert_eq!(switch_off(&names, true), [SET_FEATURES, 2, 1 << 3, 0, 0, 0]);
        let found = switch_off(&names, false);
        assert_eq!(found, [SET_FEATURES, 2, 1 << 3, 0, 1 << 3, 0]);
        let able = [
            "6.18.44-fc-v2836",
            "6.2.0",
            "7.0-rc1",
            "6.1.0-31-amd64",
            "5.15.0",
            "",
        ]
        .map(describes_datagrams);
        assert_eq!(able, [true, true, true, false, false, false]);
    }
}
