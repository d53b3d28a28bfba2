//! The error type of all testbeds, and its kinds.

use std::error::Error;

use crate::OperationError;
use longhaul_tc::netlink::NetlinkError;
use std::{fmt, io};

/// An error of the testbed as a whole, as reported by its adapter.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct TestbedError(pub(crate) Box<dyn Error + Send + Sync>);

/// The cause of a [`TestbedError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// This user cannot create the namespaces of a lab.
    NoUserNamespaces,
    /// No lab of that name is running.
    NoSuchLab,
    /// The selection matches no running node.
    NoNodes,
    /// The nodes are in use by another command or a Kubernetes object, or already have delays or a
    /// replay that the operation must not replace.
    Held,
    /// The delays do not match the testbed's nodes.
    Mismatch,
    /// This kind of testbed does not support the operation.
    Unsupported,
    /// Some nodes failed a request.
    Node,
    /// A container engine, Compose or `kubectl` failed.
    Tool,
    Other,
    /// Another command has changed a cluster's object since this one read it.
    Conflict,
}

#[derive(Debug, thiserror::Error)]
#[error("{error}")]
struct ClassifiedError {
    kind: ErrorKind,
    error: Box<dyn Error + Send + Sync>,
}

impl TestbedError {
    /// Creates an error of the given kind from a message or another error.
    pub fn new(kind: ErrorKind, error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(Box::new(ClassifiedError {
            kind,
            error: error.into(),
        }))
    }

    /// Wraps an error, so that [`downcast`](Self::downcast) can recover it.
    pub fn boxed(error: impl Error + Send + Sync + 'static) -> Self {
        Self(Box::new(error))
    }

    pub fn downcast<E: Error + 'static>(self) -> Result<Box<E>, Self> {
        self.0.downcast().map_err(Self)
    }

    pub fn kind(&self) -> ErrorKind {
        self.0
            .downcast_ref::<ClassifiedError>()
            .map_or(ErrorKind::Other, |classified| classified.kind)
    }

    /// Appends advice to the message, and keeps the kind.
    #[must_use]
    pub fn with_advice(self, advice: &str) -> Self {
        Self::new(self.kind(), format!("{self}; {advice}"))
    }
}

impl From<String> for TestbedError {
    fn from(message: String) -> Self {
        Self(message.into())
    }
}

impl From<OperationError> for TestbedError {
    fn from(error: OperationError) -> Self {
        match error {
            OperationError::Testbed(error) => error,
            OperationError::OtherSize { .. } => Self::new(ErrorKind::Mismatch, error),
            _ => Self::new(ErrorKind::Node, error),
        }
    }
}

pub fn system(operation: impl fmt::Display) -> impl FnOnce(io::Error) -> TestbedError {
    move |source| format!("{operation}: {source}").into()
}

impl From<serde_json::Error> for TestbedError {
    fn from(error: serde_json::Error) -> Self {
        format!("cannot serialise a request: {error}").into()
    }
}

impl From<NetlinkError> for TestbedError {
    fn from(error: NetlinkError) -> Self {
        format!("cannot build the lab's network: {error}").into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_kind_survives_conversions() {
        let error = OperationError::from(TestbedError::new(ErrorKind::Held, "taken"));
        let error = TestbedError::from(error).with_advice("wait");
        assert_eq!(error.kind(), ErrorKind::Held);
        assert_eq!(error.to_string(), "taken; wait");
    }
}
