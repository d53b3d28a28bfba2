//! Errors of a replay that has started.

use crate::measurement::MAX_PROBES;
use longhaul_core::remedy;
use longhaul_core::storage::WriteError;
use longhaul_core::storage::output_directory::OutputDirectoryError;
use longhaul_core::units::Span;
use longhaul_matrix::MatrixError;
use longhaul_report::plot::PlotError;
use longhaul_testbed::{OperationError, TestbedError};

/// An error in following, measuring or judging a replay.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    #[error("--measure needs a replay that ends; add --until, such as --until 10m")]
    Endless,
    #[error(
        "--interval {interval} is too short: a node would send more than {MAX_PROBES} probes; use \
         at least {min_interval}"
    )]
    TooManyProbes { interval: Span, min_interval: Span },
    #[error("lost the connection to all nodes")]
    AllNodesLost,
    #[error("the measuring thread panicked")]
    Panicked,
    #[error("cannot measure during the replay")]
    Measure(#[source] OperationError),
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
    #[error(transparent)]
    Folder(#[from] OutputDirectoryError),
    #[error(transparent)]
    Plot(#[from] PlotError),
    #[error(transparent)]
    Write(#[from] WriteError),
    // Not transparent, so that callers can find a closed pipe among the sources.
    #[error("cannot write the output")]
    Output(#[source] std::io::Error),
}

impl From<std::io::Error> for ReplayError {
    fn from(error: std::io::Error) -> Self {
        Self::Output(remedy::writing(error))
    }
}
