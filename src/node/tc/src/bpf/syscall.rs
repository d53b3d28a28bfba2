//! Safe wrappers for the bpf(2) commands that the capture needs.
//!
//! Each structure is a prefix of `union bpf_attr` for its command; the kernel treats the rest as
//! zero.
#![allow(unsafe_code)] // bpf(2) has no safe wrapper

use std::ffi::CStr;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use nix::errno::Errno;

use super::assembler::Instruction;

const PROGRAM_LOAD: i32 = 5;
const PROGRAM_BY_ID: i32 = 13;
const INFO: i32 = 15;
const PROGRAM_QUERY: i32 = 16;
const LINK_CREATE: i32 = 28;
const LINK_UPDATE: i32 = 29;
const LINK_BY_ID: i32 = 30;
const LINK_DETACH: i32 = 34;

const PROGRAM_TYPE_CLASSIFIER: u32 = 3;
const TCX_EGRESS: u32 = 47;
const LOG_SIZE: usize = 1 << 16;
/// Number of attempts to load a program, since the kernel aborts loading when a signal arrives.
const LOAD_ATTEMPTS: usize = 5;
/// Upper bound on the number of programs on one interface.
const MAX_PROGRAMS: usize = 64;

/// An object name as other tools show it: at most 15 characters.
pub(super) type BpfObjectName = [u8; 16];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AttachedProgram {
    pub(super) program: u32,
    /// ID of the BPF link, or 0 if the program was attached without one.
    pub(super) link: u32,
}

#[derive(Debug)]
pub(super) struct ProgramLoadError {
    pub(super) errno: Errno,
    /// Log of the verifier; empty unless requested.
    pub(super) log: String,
}

#[repr(C)]
#[derive(Default)]
struct ProgramLoadAttr {
    kind: u32,
    count: u32,
    instructions: u64,
    license: u64,
    log_level: u32,
    log_size: u32,
    log: u64,
    kernel: u32,
    flags: u32,
    name: BpfObjectName,
    device: u32,
    attach_type: u32,
}

#[repr(C)]
#[derive(Default)]
struct LinkCreateAttr {
    program: u32,
    interface: u32,
    attach_type: u32,
    flags: u32,
    relative: u32,
    padding: u32,
    revision: u64,
}

#[repr(C)]
struct LinkUpdateAttr {
    link: u32,
    program: u32,
    flags: u32,
    old_program: u32,
}

#[repr(C)]
struct GetByIdAttr {
    id: u32,
    next: u32,
    flags: u32,
}

#[repr(C)]
struct ObjectInfoAttr {
    descriptor: u32,
    length: u32,
    address: u64,
}

#[repr(C)]
#[derive(Default)]
struct ProgramQueryAttr {
    interface: u32,
    attach_type: u32,
    flags: u32,
    attach_flags: u32,
    programs: u64,
    count: u32,
    padding: u32,
    program_flags: u64,
    links: u64,
    link_flags: u64,
    revision: u64,
}

#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LinkInfo {
    kind: u32,
    pub(super) id: u32,
    pub(super) program: u32,
    padding: u32,
    /// Index of the interface that the BPF link is attached to, or 0 if the interface is gone.
    pub(super) interface: u32,
    attach_type: u32,
}

#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ProgramInfo {
    kind: u32,
    id: u32,
    tag: [u8; 8],
    sizes: [u32; 2],
    instructions: [u64; 2],
    loaded: u64,
    user: u32,
    map_count: u32,
    maps: u64,
    pub(super) name: BpfObjectName,
}

/// Calls bpf(2) with the given attributes.
///
/// # Safety
/// `T` must be the start of `union bpf_attr` for `command`, and every address in it must be valid
/// for that command.
pub(super) unsafe fn call<T>(command: i32, attributes: &mut T) -> Result<i32, Errno> {
    // SAFETY: the kernel reads and writes at most the given size of the structure. The caller
    // guarantees the rest.
    let result = unsafe {
        libc::syscall(
            libc::SYS_bpf,
            command,
            std::ptr::from_mut(attributes),
            size_of::<T>(),
        )
    };
    Errno::result(result).map(|result| i32::try_from(result).unwrap_or(-1))
}

/// Takes ownership of a descriptor that a command returned.
///
/// # Safety
/// `descriptor` must have no other owner.
pub(super) unsafe fn own(descriptor: i32) -> OwnedFd {
    // SAFETY: the caller guarantees that the descriptor has no other owner.
    unsafe { OwnedFd::from_raw_fd(descriptor) }
}

pub(super) fn number(descriptor: BorrowedFd<'_>) -> u32 {
    descriptor.as_raw_fd().cast_unsigned()
}

fn try_load(
    instructions: &[Instruction],
    name: BpfObjectName,
    license: &CStr,
    log: &mut [u8],
) -> Result<OwnedFd, Errno> {
    let mut attributes = ProgramLoadAttr {
        kind: PROGRAM_TYPE_CLASSIFIER,
        count: u32::try_from(instructions.len()).unwrap_or(u32::MAX),
        instructions: instructions.as_ptr() as u64,
        license: license.as_ptr() as u64,
        name,
        attach_type: TCX_EGRESS,
        ..ProgramLoadAttr::default()
    };
    if !log.is_empty() {
        attributes.log_level = 1;
        attributes.log_size = u32::try_from(log.len()).unwrap_or(u32::MAX);
        attributes.log = log.as_mut_ptr() as u64;
    }
    // SAFETY: instructions and license are only read, the log is written up to its length; all
    // outlive the call.
    unsafe { call(PROGRAM_LOAD, &mut attributes).map(|descriptor| own(descriptor)) }
}

pub(super) fn load(
    instructions: &[Instruction],
    name: BpfObjectName,
    license: &CStr,
) -> Result<OwnedFd, ProgramLoadError> {
    let mut result = try_load(instructions, name, license, &mut []);
    for _ in 1..LOAD_ATTEMPTS {
        if !matches!(result, Err(Errno::EAGAIN | Errno::EINTR)) {
            break;
        }
        result = try_load(instructions, name, license, &mut []);
    }
    result.map_err(|errno| {
        let mut log = vec![0; LOG_SIZE];
        // Retry with a log to get the reason. ENOSPC only means that the log was truncated.
        let errno = try_load(instructions, name, license, &mut log)
            .err()
            .filter(|again| *again != Errno::ENOSPC)
            .unwrap_or(errno);
        let length = log.iter().position(|byte| *byte == 0).unwrap_or(log.len());
        ProgramLoadError {
            errno,
            log: String::from_utf8_lossy(&log[..length]).into_owned(),
        }
    })
}

/// Attaches a program after all others on the egress of an interface in the calling thread's
/// namespace. Returns a BPF link; closing its last descriptor detaches the program.
pub(super) fn attach(program: BorrowedFd<'_>, interface: u32) -> Result<OwnedFd, Errno> {
    let mut attributes = LinkCreateAttr {
        program: number(program),
        interface,
        attach_type: TCX_EGRESS,
        ..LinkCreateAttr::default()
    };
    // SAFETY: the structure contains no pointers, and the call returns a new descriptor.
    unsafe { call(LINK_CREATE, &mut attributes).map(|descriptor| own(descriptor)) }
}

pub(super) fn replace(link: BorrowedFd<'_>, program: BorrowedFd<'_>) -> Result<(), Errno> {
    let mut attributes = LinkUpdateAttr {
        link: number(link),
        program: number(program),
        flags: 0,
        old_program: 0,
    };
    // SAFETY: the structure contains no pointers.
    unsafe { call(LINK_UPDATE, &mut attributes).map(drop) }
}

/// Detaches a link's program from its interface, even if other processes hold the link.
pub(super) fn detach(link: BorrowedFd<'_>) -> Result<(), Errno> {
    let mut attributes = number(link);
    // SAFETY: the structure contains no pointers.
    unsafe { call(LINK_DETACH, &mut attributes).map(drop) }
}

/// Opens a BPF link by ID. Requires `CAP_SYS_ADMIN`.
pub(super) fn link_by_id(id: u32) -> Result<OwnedFd, Errno> {
    by_id(LINK_BY_ID, id)
}

/// Opens a program by ID. Requires `CAP_SYS_ADMIN`.
pub(super) fn program_by_id(id: u32) -> Result<OwnedFd, Errno> {
    by_id(PROGRAM_BY_ID, id)
}

fn by_id(command: i32, id: u32) -> Result<OwnedFd, Errno> {
    let mut attributes = GetByIdAttr {
        id,
        next: 0,
        flags: 0,
    };
    // SAFETY: the structure contains no pointers, and the call returns a new descriptor.
    unsafe { call(command, &mut attributes).map(|descriptor| own(descriptor)) }
}

pub(super) fn link_info(link: BorrowedFd<'_>) -> Result<LinkInfo, Errno> {
    info(link, LinkInfo::default())
}

pub(super) fn program_info(program: BorrowedFd<'_>) -> Result<ProgramInfo, Errno> {
    info(program, ProgramInfo::default())
}

/// Queries an object's info. `T` must be a prefix of the info structure for that kind of
/// descriptor, with all pointers zero.
fn info<T: Copy>(descriptor: BorrowedFd<'_>, mut empty: T) -> Result<T, Errno> {
    let length = u32::try_from(size_of::<T>()).unwrap_or(0);
    let mut attributes = ObjectInfoAttr {
        descriptor: number(descriptor),
        length,
        address: std::ptr::from_mut(&mut empty) as u64,
    };
    // SAFETY: the kernel writes at most `length` bytes to `address`, and nothing through null
    // pointers.
    unsafe { call(INFO, &mut attributes)? };
    Ok(empty)
}

/// Lists the programs on the egress of an interface, in execution order.
pub(super) fn attached(interface: u32) -> Result<Vec<AttachedProgram>, Errno> {
    let mut programs = [0u32; MAX_PROGRAMS];
    let mut links = [0u32; MAX_PROGRAMS];
    let mut attributes = ProgramQueryAttr {
        interface,
        attach_type: TCX_EGRESS,
        programs: programs.as_mut_ptr() as u64,
        links: links.as_mut_ptr() as u64,
        count: u32::try_from(MAX_PROGRAMS).unwrap_or(0),
        ..ProgramQueryAttr::default()
    };
    // SAFETY: the kernel writes at most `count` numbers to either array; both outlive the call.
    unsafe { call(PROGRAM_QUERY, &mut attributes)? };
    let count = usize::try_from(attributes.count)
        .unwrap_or(0)
        .min(MAX_PROGRAMS);
    Ok(programs
        .into_iter()
        .zip(links)
        .take(count)
        .map(|(program, link)| AttachedProgram { program, link })
        .collect())
}

/// Runs a program on a frame and returns its verdict.
#[cfg(test)]
pub(super) fn test_run(program: BorrowedFd<'_>, frame: &[u8]) -> Result<i32, Errno> {
    const TEST_RUN: i32 = 10;
    #[repr(C)]
    #[derive(Default)]
    struct TestRun {
        program: u32,
        verdict: u32,
        size_in: u32,
        size_out: u32,
        packet_in: u64,
        /// Unused fields.
        rest: [u64; 8],
    }
    let mut attributes = TestRun {
        program: number(program),
        size_in: u32::try_from(frame.len()).unwrap_or(0),
        packet_in: frame.as_ptr() as u64,
        ..TestRun::default()
    };
    // SAFETY: the frame is only read, and nothing is written beyond the structure.
    unsafe { call(TEST_RUN, &mut attributes)? };
    Ok(attributes.verdict.cast_signed())
}
