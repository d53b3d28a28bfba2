//! A seccomp filter that shows each call of `connect` to another process before it proceeds.
#![allow(unsafe_code)] // Neither the standard library nor `nix` wraps seccomp.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use nix::errno::Errno;

/// The classic BPF instructions that load a word, compare it and return.
const LOAD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

/// `SECCOMP_USER_NOTIF_FLAG_CONTINUE`.
const CONTINUE: u32 = 1;

nix::ioctl_readwrite!(receive, b'!', 0, libc::seccomp_notif);
nix::ioctl_readwrite!(respond, b'!', 1, libc::seccomp_notif_resp);

/// Filters the calling thread and its future children, and returns the descriptor for [`inspect`].
pub(super) fn install() -> io::Result<OwnedFd> {
    let connect = u32::try_from(libc::SYS_connect).map_err(io::Error::other)?;
    // The architecture needs no test, as every call proceeds.
    let mut filter = [
        (LOAD, 0, 0),
        (JUMP_IF_EQUAL, 1, connect),
        (RETURN, 0, libc::SECCOMP_RET_USER_NOTIF),
        (RETURN, 0, libc::SECCOMP_RET_ALLOW),
    ]
    .map(|(code, jf, k)| libc::sock_filter { code, jt: 0, jf, k });
    let program = libc::sock_fprog {
        len: 4,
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
