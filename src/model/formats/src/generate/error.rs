//! [`GenerateError`]: invalid parameters for a matrix generator.

use longhaul_core::topology::NameError;
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::{MAX_DELAY, MAX_NODES, MatrixError};

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum GenerateError {
    #[error("cannot generate {nodes} nodes ({what}); a matrix needs between 2 and {MAX_NODES}")]
    Nodes { nodes: usize, what: String },
    #[error("{what} can produce a delay of {delay}; at most {MAX_DELAY} is allowed")]
    TooLong { what: &'static str, delay: Delay },
    #[error("a noise of {0} is too large; at most 10s is allowed")]
    Noise(Rtt),
    #[error("the listed pairs form no route from `{from}` to `{to}`; add pairs that connect them")]
    Unconnected { from: String, to: String },
    #[error(
        "the table has no delay within region `{0}`; set one with an option such as `--local-delay \
         0.7ms`"
    )]
    Within(String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
}

impl GenerateError {
    pub(super) fn check_nodes(nodes: usize, what: impl Into<String>) -> Result<(), Self> {
        if (2..=MAX_NODES).contains(&nodes) {
            Ok(())
        } else {
            Err(Self::Nodes {
                nodes,
                what: what.into(),
            })
        }
    }

    pub(super) fn check_longest(delay: Delay, what: &'static str) -> Result<(), Self> {
        if delay <= MAX_DELAY {
            Ok(())
        } else {
            Err(Self::TooLong { what, delay })
        }
    }
}
