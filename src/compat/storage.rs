//! The kinds of output files.

use std::path::Path;

use longhaul_core::storage::{self, WriteError, overwrite_policy};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Json,
    Matrix(&'static [&'static str]),
    Requests,
    Placement,
    Picture,
    ManPage,
    Plan,
}

impl Content {
    const fn to_engine(self) -> overwrite_policy::OutputKind {
        match self {
            Self::Matrix(notes) => overwrite_policy::OutputKind::Matrix(notes),
            Self::Json => overwrite_policy::OutputKind::Json,
            Self::Requests => overwrite_policy::OutputKind::Requests,
            Self::Placement => overwrite_policy::OutputKind::Placement,
            Self::Picture => overwrite_policy::OutputKind::Picture,
            Self::ManPage => overwrite_policy::OutputKind::ManPage,
            Self::Plan => overwrite_policy::OutputKind::Plan,
        }
    }
}

pub fn may_replace(path: &Path, content: Content, force: bool) -> Result<bool, WriteError> {
    storage::may_replace(path, content.to_engine(), force)
}

pub fn may_replace_bytes(existing: &[u8], content: Content, force: bool) -> bool {
    overwrite_policy::may_replace(existing, content.to_engine(), force)
}
