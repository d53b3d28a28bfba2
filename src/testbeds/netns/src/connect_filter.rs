//! A seccomp filter that shows calls of `connect` and `sendto` to another process before they
//! proceed.
#![allow(unsafe_code)] // Neither the standard library nor `nix` wraps seccomp.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use nix::errno::Errno;

/// The classic BPF instructions that load a word, compare it and return.
const LOAD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

/// The offset of the low half of `sendto`'s last argument in `seccomp_data`.
const ADDRESS_LENGTH: u32 = if cfg!(target_endian = "little") {
    56
} else {
    60
};

/// `SECCOMP_USER_NOTIF_FLAG_CONTINUE`.
const CONTINUE: u32 = 1;

nix::ioctl_readwrite!(receive, b'!', 0, libc::seccomp_notif);
nix::ioctl_readwrite!(respond, b'!', 1, libc::seccomp_notif_resp);

/// Filters the calling thread and its future children, and returns the descriptor for [`inspect`].
pub(super) fn install() -> io::Result<OwnedFd> {
    let connect = u32::try_from(libc::SYS_connect).map_err(io::Error::other)?;
    let sendto = u32::try_from(libc::SYS_sendto).map_err(io::Error::other)?;
    // The architecture needs no test, as every call proceeds. To keep IP fast, `sendto` passes
    // without an address, and with one of the size for IPv4, IPv6 or any family.
    let mut filter = [
        (LOAD, 0, 0, 0),
        (JUMP_IF_EQUAL, 6, 0, connect),
        (JUMP_IF_EQUAL, 0, 6, sendto),
        (LOAD, 0, 0, ADDRESS_LENGTH),
        (JUMP_IF_EQUAL, 4, 0, 0),
        (JUMP_IF_EQUAL, 3, 0, 16),
        (JUMP_IF_EQUAL, 2, 0, 28),
        (JUMP_IF_EQUAL, 1, 0, 128),
        (RETURN, 0, 0, libc::SECCOMP_RET_USER_NOTIF),
        (RETURN, 0, 0, libc::SECCOMP_RET_ALLOW),
    ]
    .map(|(code, jt, jf, k)| libc::sock_filter { code, jt, jf, k });
    let program = libc::sock_fprog {
        len: 10,
        filter: filter.as_mut_ptr(),
    };
    // `TSYNC_ESRCH` has no effect here, but kernels that cannot let a call proceed refuse it.
    let required = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
        | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW
        | libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH;
    let attach = |flags: libc::c_ulong| {
        // SAFETY: `program` and its instructions outlive the call, which only reads them.
        Errno::result(unsafe {
            libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                &raw const program,
            )
        })
    };
    // Since Linux 5.19, a signal need not interrupt a call that is being inspected.
    let listener = attach(required | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
        .or_else(|_| attach(required))?;
    let listener = RawFd::try_from(listener).map_err(io::Error::other)?;
    // SAFETY: the kernel has just created this descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(listener) })
}

/// Returns the location and length of the address in the caller's memory.
pub(super) fn address(call: &libc::seccomp_notif) -> [u64; 2] {
    let first = if libc::c_long::from(call.data.nr) == libc::SYS_sendto {
        4
    } else {
        1
    };
    [call.data.args[first], call.data.args[first + 1]]
}

/// Passes the next waiting call to `observe`, and then lets it proceed.
pub(super) fn inspect(
    listener: &OwnedFd,
    observe: impl FnOnce(&libc::seccomp_notif),
) -> nix::Result<()> {
    // SAFETY: the structure consists of integers, and the kernel requires them to be zero.
    let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: `call` is valid for writes, and has the size that the request encodes.
    unsafe { receive(listener.as_raw_fd(), &raw mut call) }?;
    observe(&call);
    let mut response = libc::seccomp_notif_resp {
        id: call.id,
        val: 0,
        error: 0,
        flags: CONTINUE,
    };
    // SAFETY: likewise for `response`.
    unsafe { respond(listener.as_raw_fd(), &raw mut response) }.map(drop)
}
