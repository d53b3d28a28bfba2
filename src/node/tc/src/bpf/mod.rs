//! Packet capture by a BPF program, which redirects matching packets to the delay line while this
//! process holds its link.
//!
//! ```text
//!            tables: v4 trie, v6 trie, services
//!                      ▲ look up
//! egress of eth0 ─► program ─redirect─► lh0 ═veth═ lh1 ─► delay line
//!                      └─pass─► other programs, filters, qdisc, driver
//! ```
//!
//! Nothing is pinned: program, maps and link exist only through open file descriptors. However the
//! process exits, the kernel detaches the program and packets flow undelayed. The program is
//! assembled at run time, so no compiler is needed. It requires kernel 6.6 (TCX), and `CAP_BPF` and
//! `CAP_NET_ADMIN` in the initial user namespace.

mod assembler;
mod capture_maps;
mod capture_program;
mod lpm_trie;
mod syscall;

use std::os::fd::{AsFd, OwnedFd};
use std::thread::sleep;
use std::time::{Duration, Instant};

use ipnet::{Ipv4Net, Ipv6Net};
use longhaul_shaping::CaptureAction;
use nix::errno::Errno;

use self::capture_maps::{CaptureMaps, name};
use self::capture_program::ProgramInputs;
use self::syscall::AttachedProgram;

/// Name of the program, which `bpftool` shows and by which longhaul recognises it.
const PROGRAM_NAME: &str = "longhaul";
/// Name of a temporary line's program, which shares the interface with the regular one.
const INTERIM_NAME: &str = "lh_interim";
/// The kernel requires a licence string. The program uses no GPL-only helpers.
const LICENSE: &std::ffi::CStr = c"Apache-2.0";
/// Time to wait for the BPF program of an exiting process to be detached.
const EXIT_GRACE: Duration = Duration::from_millis(500);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);
const LOG_LINES: usize = 6;

#[derive(Debug, thiserror::Error)]
pub enum BpfError {
    #[error("cannot {operation}: {}", errno.desc())]
    Kernel { operation: String, errno: Errno },
    #[error("cannot load the capture program: {}; BPF verifier log: {log}", errno.desc())]
    Verifier { errno: Errno, log: String },
    #[error(
        "another longhaul process has already attached its capture program (ID {program}) to the \
         interface; clear its delays first, or stop its agent"
    )]
    Taken { program: u32 },
}

impl BpfError {
    fn context(operation: impl Into<String>) -> impl Fn(Errno) -> Self {
        let operation = operation.into();
        move |errno| Self::Kernel {
            operation: operation.clone(),
            errno,
        }
    }

    pub(super) fn errno(&self) -> Option<Errno> {
        match self {
            Self::Kernel { errno, .. } | Self::Verifier { errno, .. } => Some(*errno),
            Self::Taken { .. } => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttachmentState {
    /// The program was never attached, or its interface is gone.
    Nowhere,
    /// The program is attached to the expected interface and redirects to the expected device.
    Here,
    /// Attached to another interface or redirecting to another device, for example after either was
    /// recreated.
    Elsewhere,
}

#[derive(Debug)]
pub(super) struct CaptureProgram {
    pub(super) maps: CaptureMaps,
    attachment: Option<TcxAttachment>,
}

#[derive(Debug)]
struct TcxAttachment {
    link: OwnedFd,
    /// The device that the program redirects to.
    device: u32,
}

impl CaptureProgram {
    pub(super) fn new() -> Result<Self, BpfError> {
        Ok(Self {
            maps: CaptureMaps::make()?,
            attachment: None,
        })
    }

    /// Attaches the program to the egress of `interface`, after any others, redirecting to
    /// `device`.
    ///
    /// A program that this capture attached earlier is replaced atomically. Both indices refer to
    /// the calling thread's network namespace. Packets of a `bare` interface have no link header.
    pub(super) fn attach(
        &mut self,
        interface: u32,
        device: u32,
        bare: bool,
    ) -> Result<(), BpfError> {
        let program = self.load(PROGRAM_NAME, device, bare)?;
        if let Some(attachment) = &mut self.attachment
            && syscall::link_info(attachment.link.as_fd())
                .is_ok_and(|link| link.interface == interface)
        {
            syscall::replace(attachment.link.as_fd(), program.as_fd())
                .map_err(BpfError::context("replace the capture program"))?;
            attachment.device = device;
            return Ok(());
        }
        wait_until_free(interface)?;
        let failed = BpfError::context("attach the capture program to the interface");
        let link = syscall::attach(program.as_fd(), interface).map_err(failed)?;
        self.attachment = Some(TcxAttachment { link, device });
        Ok(())
    }

    /// Redirects to `device` all packets that the earlier programs on `interface` let pass.
    pub(super) fn interim(interface: u32, device: u32, bare: bool) -> Result<Self, BpfError> {
        let mut capture = Self::new()?;
        for everything in [Ipv4Net::default().into(), Ipv6Net::default().into()] {
            capture
                .maps
                .set_prefix(&everything, Some(CaptureAction::Take))?;
        }
        let program = capture.load(INTERIM_NAME, device, bare)?;
        let failed = BpfError::context("attach the temporary capture program to the interface");
        let link = syscall::attach(program.as_fd(), interface).map_err(failed)?;
        capture.attachment = Some(TcxAttachment { link, device });
        Ok(capture)
    }

    pub(super) fn detach(&mut self) {
        self.attachment = None;
    }

    pub(super) fn place(
        &self,
        interface: Option<u32>,
        device: Option<u32>,
    ) -> Result<AttachmentState, BpfError> {
        let Some(attachment) = &self.attachment else {
            return Ok(AttachmentState::Nowhere);
        };
        let link = syscall::link_info(attachment.link.as_fd())
            .map_err(BpfError::context("query the capture program's BPF link"))?;
        if link.interface == 0 {
            return Ok(AttachmentState::Nowhere);
        }
        if interface != Some(link.interface) || device != Some(attachment.device) {
            return Ok(AttachmentState::Elsewhere);
        }
        let all = syscall::attached(link.interface).map_err(list_failed())?;
        let listed = all.contains(&AttachedProgram {
            program: link.program,
            link: link.id,
        });
        Ok(if listed {
            AttachmentState::Here
        } else {
            AttachmentState::Elsewhere
        })
    }

    fn load(&self, program_name: &str, device: u32, bare: bool) -> Result<OwnedFd, BpfError> {
        let inputs = ProgramInputs {
            ipv4: self.maps.ipv4.descriptor(),
            ipv6: self.maps.ipv6.descriptor(),
            services: self.maps.services.descriptor(),
            device,
            bare,
        };
        let instructions = capture_program::assemble(&inputs);
        syscall::load(&instructions, name(program_name), LICENSE).map_err(|refused| {
            BpfError::Verifier {
                errno: refused.errno,
                log: last_lines(&refused.log),
            }
        })
    }
}

/// Waits until no other capture program is on the interface, since an exiting process takes a
/// moment to release it.
fn wait_until_free(interface: u32) -> Result<(), BpfError> {
    let start = Instant::now();
    while let Some(other) = capture_programs(interface)?.first() {
        if start.elapsed() > EXIT_GRACE {
            return Err(BpfError::Taken {
                program: other.program,
            });
        }
        sleep(EXIT_POLL_INTERVAL);
    }
    Ok(())
}

/// Tests whether BPF capture works by attaching an empty capture program to `interface` and
/// detaching it again.
pub(super) fn try_on(interface: u32) -> Result<(), BpfError> {
    CaptureProgram::new()?.attach(interface, interface, false)
}

/// Detaches all capture programs from `interface`, so that a supervisor can clean up after an
/// unresponsive process. Without the required privilege, the programs stay attached until their
/// process exits.
pub(super) fn sweep(interface: u32) -> Result<(), BpfError> {
    for attached in capture_programs(interface)? {
        let link = syscall::link_by_id(attached.link)
            .map_err(BpfError::context("open a capture program's BPF link"))?;
        syscall::detach(link.as_fd()).map_err(BpfError::context("detach a capture program"))?;
    }
    Ok(())
}

/// Returns `true` if a capture program is attached to `interface`. Returns `false` if listing
/// programs is not permitted.
pub(super) fn is_on(interface: u32) -> bool {
    capture_programs(interface).is_ok_and(|captures| !captures.is_empty())
}

/// Returns `true` if other tools have attached programs to `interface`. Returns `false` if listing
/// programs is not permitted.
pub(super) fn has_others(interface: u32) -> bool {
    let all = syscall::attached(interface).map_or(0, |all| all.len());
    all > capture_programs(interface).map_or(0, |captures| captures.len())
}

/// Lists longhaul's programs on an interface. The list is empty if listing is not permitted or
/// supported.
fn capture_programs(interface: u32) -> Result<Vec<AttachedProgram>, BpfError> {
    let all = match syscall::attached(interface) {
        Ok(all) => all,
        Err(Errno::EPERM | Errno::EINVAL | Errno::ENOSYS | Errno::ENODEV) => return Ok(Vec::new()),
        Err(errno) => return Err(list_failed()(errno)),
    };
    Ok(all
        .into_iter()
        .filter(|attached| {
            program_info(attached.program).is_ok_and(|info| info.name == name(PROGRAM_NAME))
        })
        .collect())
}

fn program_info(id: u32) -> Result<syscall::ProgramInfo, Errno> {
    syscall::program_info(syscall::program_by_id(id)?.as_fd())
}

fn list_failed() -> impl Fn(Errno) -> BpfError {
    BpfError::context("list the BPF programs on the interface")
}

fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    if lines.is_empty() {
        return "nothing".to_owned();
    }
    lines[lines.len().saturating_sub(LOG_LINES)..].join(" | ")
}

/// Attaches a pass-through program with the given name, as another tool would.
#[cfg(test)]
pub(super) fn other_program(called: &str, interface: u32) -> OwnedFd {
    let mut code = assembler::Assembler::default();
    code.set(assembler::Register::R0, -1);
    code.exit();
    let loaded = syscall::load(&code.finish(), name(called), LICENSE).ok();
    let link = loaded.and_then(|program| syscall::attach(program.as_fd(), interface).ok());
    link.unwrap_or_else(|| panic!("cannot attach the program `{called}`"))
}

/// Returns the names of the programs on an interface, in execution order.
#[cfg(test)]
pub(super) fn names_on(interface: u32) -> Vec<String> {
    syscall::attached(interface)
        .unwrap_or_default()
        .iter()
        .map(|attached| match program_info(attached.program) {
            Ok(info) => String::from_utf8_lossy(&info.name)
                .trim_end_matches('\0')
                .to_owned(),
            Err(_) => "?".to_owned(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
