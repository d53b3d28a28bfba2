//! Errors of a delay line.

use std::io;

#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error("no interface `{interface}` in this network namespace")]
    NoInterface { interface: String },
    #[error("cannot {operation} {subject}: {source}")]
    Kernel {
        operation: &'static str,
        subject: String,
        source: io::Error,
    },
    #[error("the delay line has stopped: {reason}")]
    Stopped { reason: String },
}

impl LineError {
    pub(crate) fn not_central() -> Self {
        let source = io::Error::other("only a lab's central delay line supports them");
        Self::kernel("use shared links on", "this node", source)
    }

    pub(crate) fn kernel(
        operation: &'static str,
        subject: &str,
        source: impl Into<io::Error>,
    ) -> Self {
        Self::Kernel {
            operation,
            subject: subject.to_owned(),
            source: source.into(),
        }
    }
}
