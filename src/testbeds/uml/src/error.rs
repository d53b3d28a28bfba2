//! Errors of jobs in virtual time.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use longhaul_core::sanitize::shown_path;
use longhaul_core::units::Span;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UmlError {
    #[error(
        "virtual time needs User-Mode Linux, which runs only on x86-64; on this machine, use a \
         real-time lab (`testbed: lab`, or omit --virtual)"
    )]
    Architecture,
    #[error(
        "virtual time needs longhaul's kernel; install the package longhaul-kernel, run `longhaul \
         kernel build` once (10 to 20 minutes on one CPU), or set LONGHAUL_KERNEL to its path"
    )]
    NoKernel,
    #[error("{} is not a virtual-time kernel for this version of longhaul: {found}; run `longhaul \
         kernel build`, or correct LONGHAUL_KERNEL", shown_path(.path))]
    OtherKernel { path: PathBuf, found: String },
    #[error(
        "{0} needs a newer virtual-time kernel; run `longhaul kernel build`, or upgrade \
         longhaul-kernel"
    )]
    OldKernel(&'static str),
    #[error("there is no cache folder for the virtual-time kernel; set HOME or XDG_CACHE_HOME")]
    NoCache,
    #[error("the kernel build failed ({0})")]
    Build(ExitStatus),
    #[error(
        "the virtual-time kernel keeps its memory in a file, and needs a temporary folder with \
         {0} MiB free that is not mounted noexec; set TMPDIR to such a folder, or lower --memory"
    )]
    NoMemoryFolder(u32),
    #[error("cannot pass the path {} to the virtual-time kernel, because it contains a quotation mark \
         or a line break; rename it", shown_path(.0))]
    Path(PathBuf),
    #[error(
        "the virtual-time kernel exited before the job finished ({status}); if it ran out of \
         memory, raise --memory. End of the kernel log:\n{log}"
    )]
    Crashed { status: ExitStatus, log: String },
    #[error("in the virtual-time kernel: {0}")]
    Guest(String),
    #[error("the job did not finish within {0} of virtual time")]
    TimeLimit(Span),
    #[error(
        "`{0}` keeps computing without a system call, so virtual time cannot advance; make it sleep while it waits"
    )]
    Spinning(String),
    #[error(
        "the virtual-time kernel has made no progress for minutes; it may be blocked on a pipe, a \
         device or a network file system of the host"
    )]
    Stalled,
    #[error("the job printed more than {0} MiB; print less, or write the output to files")]
    TooMuchOutput(u64),
    #[error("interrupted")]
    Interrupted,
    #[error("{operation}: {error}")]
    System { operation: String, error: io::Error },
}

pub(crate) fn system<E: Into<io::Error>>(operation: &'static str) -> impl FnOnce(E) -> UmlError {
    move |error| UmlError::System {
        operation: operation.to_owned(),
        error: error.into(),
    }
}

pub(crate) fn at(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> UmlError {
    let operation = format!("{operation} {}", shown_path(path));
    move |error| UmlError::System { operation, error }
}
