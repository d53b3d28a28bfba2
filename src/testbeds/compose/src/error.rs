//! The error of selecting the containers of a project.

use longhaul_agent_client::engine::engine_error::{EngineError, join};
use longhaul_agent_client::inventory::MAX_HOSTS;
use longhaul_core::topology::NameError;
use longhaul_testbed::{ErrorKind, TestbedError};

/// The reason why the nodes of a compose project cannot be listed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProjectError {
    #[error("cannot reach any container engine: {}; start one, and check that this user may use it", join(.0))]
    NoEngine(Vec<EngineError>),
    #[error("container `{container}`: {cause}")]
    Name { container: String, cause: NameError },
    #[error(
        "compose project `{project}` has {count} containers, but a testbed supports at most \
         {MAX_HOSTS}"
    )]
    TooMany { project: String, count: usize },
}

impl From<ProjectError> for TestbedError {
    fn from(error: ProjectError) -> Self {
        let kind = match error {
            ProjectError::NoEngine(_) => ErrorKind::Tool,
            ProjectError::Name { .. } | ProjectError::TooMany { .. } => ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
