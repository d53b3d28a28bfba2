//! The kinds of output files.

use std::path::Path;

use longhaul_core::storage::{self, WriteError, own};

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
    const fn to_engine(self) -> own::Content {
        match self {
            Self::Matrix(notes) => own::Content::Matrix(notes),
            Self::Json => own::Content::Json,
            Self::Requests => own::Content::Requests,
            Self::Placement => own::Content::Placement,
            Self::Picture => own::Content::Picture,
            Self::ManPage => own::Content::ManPage,
            Self::Plan => own::Content::Plan,
        }
    }
}

pub fn may_replace(path: &Path, content: Content, force: bool) -> Result<bool, WriteError> {
    storage::may_replace(path, content.to_engine(), force)
}

pub fn may_replace_bytes(existing: &[u8], content: Content, force: bool) -> bool {
    own::may_replace(existing, content.to_engine(), force)
}
