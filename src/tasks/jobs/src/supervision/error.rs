//! Errors in receiving signals and in supervising a command.

use std::ffi::OsString;
use std::io;
use std::num::ParseIntError;

use nix::errno::Errno;

use super::process_tree::COMMAND;

#[derive(Debug, thiserror::Error)]
pub enum SupervisionError {
    #[error("cannot create a signalfd")]
    SignalFd(#[source] Errno),
    #[error("{COMMAND} needs a process ID and a command")]
    MissingArguments,
    #[error(transparent)]
    InvalidParent(#[from] ParseIntError),
    #[error("cannot become the subreaper of the command's processes")]
    Subreaper(#[source] Errno),
    #[error("cannot run {}", .program.display())]
    Spawn {
        program: OsString,
        source: io::Error,
    },
    #[error(transparent)]
    Signal(#[from] Errno),
    #[error(transparent)]
    Wait(#[from] io::Error),
}
