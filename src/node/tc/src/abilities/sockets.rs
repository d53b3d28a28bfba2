//! Detects support for socket features, scheduling priorities and the TUN device.
#![allow(unsafe_code)] // ioctl has no safe wrapper here

use std::fs::OpenOptions;
use std::io::{Error, ErrorKind};
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, setsockopt, socket, sockopt};

use longhaul_line::CpuPriority;
use longhaul_shaping::CapabilityStatus;

/// Buffer size above any system's default limit.
const LARGE: usize = 64 << 20;
const TUN: &str = "/dev/net/tun";

fn to_ability(what: &str, result: Result<(), Errno>, remedy: &str) -> CapabilityStatus {
    match result {
        Ok(()) => CapabilityStatus::Present,
        Err(errno) => CapabilityStatus::missing(format!("{what}: {}", errno.desc()), remedy),
    }
}

pub(super) fn packet_socket() -> CapabilityStatus {
    let made = socket(
        AddressFamily::Packet,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        None,
    );
    to_ability(
        "cannot open a packet socket",
        made.map(drop),
        "run with CAP_NET_RAW, on a kernel with CONFIG_PACKET",
    )
}

/// Checks whether socket buffers may exceed `net.core.rmem_max`.
pub(super) fn large_buffers() -> CapabilityStatus {
    let set = socket(
        AddressFamily::Inet,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        None,
    )
    .and_then(|socket| setsockopt(&socket, sockopt::RcvBufForce, &LARGE));
    to_ability(
        "cannot enlarge a socket's receive buffer",
        set,
        "run as root (CAP_NET_ADMIN outside of user namespaces), or raise net.core.rmem_max",
    )
}

pub(super) fn priority() -> CapabilityStatus {
    match CpuPriority::available() {
        CpuPriority::RealTime | CpuPriority::Raised => CapabilityStatus::Present,
        CpuPriority::Normal => CapabilityStatus::missing(
            "neither the real-time class nor a negative niceness is permitted",
            "run as root (CAP_SYS_NICE outside of user namespaces), or raise `ulimit -r` to 1",
        ),
    }
}

pub(super) fn tun() -> CapabilityStatus {
    let remedy = "run `modprobe tun` as root and make /dev/net/tun writable, or use a kernel with CONFIG_TUN";
    let file = match OpenOptions::new().read(true).write(true).open(TUN) {
        Ok(file) => file,
        Err(error) => {
            return CapabilityStatus::missing(format!("{TUN}: {}", describe(&error)), remedy);
        }
    };
    let mut request = [0u8; 40];
    request[..6].copy_from_slice(b"probe3");
    let flags = u16::try_from(libc::IFF_TAP | libc::IFF_NO_PI).unwrap_or_default();
    request[16..18].copy_from_slice(&flags.to_ne_bytes());
    // SAFETY: TUNSETIFF reads and writes a `struct ifreq`, which is 40 bytes; the array is as long
    // and outlives the call.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) };
    to_ability(
        "cannot create a TAP device",
        Errno::result(result).map(drop),
        remedy,
    )
}

fn describe(error: &Error) -> String {
    match (error.raw_os_error(), error.kind()) {
        (Some(errno), _) => Errno::from_raw(errno).desc().to_owned(),
        (None, ErrorKind::NotFound) => "not found".to_owned(),
        (None, kind) => kind.to_string(),
    }
}
