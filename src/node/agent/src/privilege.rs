//! Checks for the capabilities that an agent needs, and drops all others permanently.
#![allow(unsafe_code)] // capget, capset and their prctl have no safe wrapper

use std::io;

use anyhow::Context;
use nix::errno::Errno;
use nix::sys::prctl;

/// The required capabilities: their numbers (`linux/capability.h`) and descriptions.
const NEEDED: [(u32, &str); 2] = [
    (12, "CAP_NET_ADMIN (to set up traffic control)"),
    (
        13,
        "CAP_NET_RAW (to send probes, and to forward packets from the user-space delay line)",
    ),
];

/// Optional capabilities, kept if present: `CAP_SYS_NICE` for accurate timing on a busy machine,
/// and `CAP_PERFMON` and `CAP_BPF` to load BPF programs.
const USEFUL: [u32; 3] = [23, 38, 39];

/// `_LINUX_CAPABILITY_VERSION_3`.
const VERSION: u32 = 0x2008_0522;

/// An upper bound on capability numbers.
const MAX_CAPABILITIES: u32 = 64;

#[repr(C)]
struct CapabilityHeader {
    version: u32,
    pid: i32,
}

/// One 32-bit half of each capability set. The kernel expects an array of two such structs.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct CapabilityData {
    effective: u32,
    permitted: u32,
    inheritable: u32,
}

/// Fails if a required capability is missing.
pub(crate) fn check() -> anyhow::Result<()> {
    let Some(missing) = missing(permitted()?) else {
        return Ok(());
    };

    // With capabilities, `longhaul` itself could no longer start commands in a user's lab.
    let program = match std::env::current_exe() {
        Ok(program) if !program.ends_with("longhaul") => program,
        _ => "on a copy named longhaul-agent".into(),
    };
    anyhow::bail!(
        "longhaul-agent lacks {missing} in this network namespace; run it as root (sudo \
         needs a NOPASSWD rule), or grant the capabilities: \
         setcap cap_net_admin,cap_net_raw,cap_sys_nice+ep {}; only to measure, it is enough that \
         the sysctl net.ipv4.ping_group_range includes the user's group",
        program.display()
    );
}

/// Drops all capabilities that an agent does not need, for this process and its children. The
/// process must be single-threaded.
pub(crate) fn reduce() -> anyhow::Result<()> {
    prctl::set_no_new_privs()
        .map_err(io::Error::from)
        .context("cannot set no_new_privs")?;
    for number in 0..MAX_CAPABILITIES {
        // SAFETY: the call takes only integers. It fails without CAP_SETPCAP, and for capabilities
        // unknown to this kernel. Without CAP_SETPCAP, `no_new_privs` alone prevents regaining
        // dropped capabilities.
        let _ = unsafe { libc::prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(number), 0, 0, 0) };
    }
    // An empty inheritable set also empties the ambient one.
    keep(kept(permitted()?))
}

/// Returns the subset of `permitted` that an agent keeps.
fn kept(permitted: u64) -> u64 {
    let numbers = NEEDED.iter().map(|(number, _)| *number).chain(USEFUL);
    numbers.map(|number| 1u64 << number).sum::<u64>() & permitted
}

/// Describes the required capabilities that `permitted` lacks, or returns `None` if it has them
/// all.
fn missing(permitted: u64) -> Option<String> {
    let lacking = NEEDED
        .iter()
        .filter(|(number, _)| permitted & 1 << number == 0);
    let descriptions: Vec<&str> = lacking.map(|(_, description)| *description).collect();
    (!descriptions.is_empty()).then(|| descriptions.join(" and "))
}

/// Returns this thread's permitted capabilities as a bit mask.
fn permitted() -> anyhow::Result<u64> {
    let header = CapabilityHeader {
        version: VERSION,
        pid: 0,
    };
    let mut parts = [CapabilityData::default(); 2];
    // SAFETY: with version 3, the kernel reads the header and writes two `CapabilityData`s, which
    // fit in the array.
    let answer = unsafe { libc::syscall(libc::SYS_capget, &raw const header, parts.as_mut_ptr()) };
    Errno::result(answer)
        .map_err(io::Error::from)
        .context("cannot read the process's capabilities")?;
    Ok(u64::from(parts[1].permitted) << 32 | u64::from(parts[0].permitted))
}

/// Drops all capabilities except those in `set`.
fn keep(set: u64) -> anyhow::Result<()> {
    #[allow(clippy::cast_possible_truncation)] // the truncation takes one half
    let parts = [set as u32, (set >> 32) as u32].map(|half| CapabilityData {
        effective: half,
        permitted: half,
        inheritable: 0,
    });
    let header = CapabilityHeader {
        version: VERSION,
        pid: 0,
    };
    // SAFETY: with version 3, the kernel reads the header and two `CapabilityData`s, which are all
    // initialised.
    let answer = unsafe { libc::syscall(libc::SYS_capset, &raw const header, parts.as_ptr()) };
    Errno::result(answer)
        .map_err(io::Error::from)
        .context("cannot drop capabilities")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn missing_capabilities_are_described() {
        assert_eq!(missing(u64::MAX), None);
        assert_eq!(
            missing(!(1 << 12)).unwrap(),
            "CAP_NET_ADMIN (to set up traffic control)"
        );
        assert_eq!(
            missing(1 << 21).unwrap(),
            "CAP_NET_ADMIN (to set up traffic control) and CAP_NET_RAW (to send probes, and to forward packets from the user-space delay line)"
        );
    }

    #[test]
    fn keeps_only_useful_permitted_capabilities() {
        assert_eq!(
            kept(u64::MAX),
            1 << 12 | 1 << 13 | 1 << 23 | 1 << 38 | 1 << 39
        );
        assert_eq!(kept(1 << 12 | 1 << 21), 1 << 12);
    }

    #[test]
    fn permitted_matches_proc_status() {
        let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
        let shown = status
            .lines()
            .find_map(|line| line.strip_prefix("CapPrm:"))
            .unwrap();
        assert_eq!(
            permitted().unwrap(),
            u64::from_str_radix(shown.trim(), 16).unwrap()
        );
    }
}
