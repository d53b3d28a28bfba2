//! The error type of this crate.

use std::fmt::Display;
use std::io;

use longhaul_testbed::{ErrorKind, TestbedError};

/// An error from starting, changing or verifying a lab.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This user may not create namespaces. The message explains the cause and how to fix it.
    #[error("{0}")]
    NoUserNamespaces(String),
    /// The lab has no node of this name.
    #[error("the lab has no node `{name}`; its nodes are {}", .known.join(", "))]
    UnknownNode {
        /// The name that was given.
        name: String,
        /// The names of the lab's nodes.
        known: Vec<String>,
    },
    /// A name, an impairment or a file is invalid. The lab is unchanged.
    #[error("{0}")]
    Invalid(String),
    /// The network was not as asked, or was not used, so the test proves nothing.
    #[error("{}", .0.join("\n"))]
    Void(Vec<String>),
    /// The kernel or a process of the lab failed.
    #[error("{0}")]
    System(String),
    /// An operation on a socket or a process failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Error {
    pub(crate) fn invalid(error: impl Display) -> Self {
        Self::Invalid(error.to_string())
    }

    // This is not a `From` impl, which would make the testbed's error type part of this crate's
    // API.
    pub(crate) fn testbed(error: impl Into<TestbedError>) -> Self {
        let error = error.into();
        match error.kind() {
            ErrorKind::NoUserNamespaces => Self::NoUserNamespaces(error.to_string()),
            _ => Self::System(error.to_string()),
        }
    }
}
