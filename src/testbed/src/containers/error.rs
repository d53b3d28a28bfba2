//! Errors of querying container engines and of selecting the containers of a project.

use std::io;

use crate::inventory::{Engine, MAX_HOSTS};
use crate::{ErrorKind, TestbedError};
use longhaul_core::topology::NameError;

/// A failed command of a container engine.
#[derive(Debug, thiserror::Error)]
pub(super) enum EngineError {
    #[error("`{}` is not installed", .0.program())]
    NotInstalled(Engine),
    #[error("cannot run `{}`: {cause}", .engine.program())]
    Run { engine: Engine, cause: io::Error },
    #[error("{}: {message}", .engine.program())]
    Failed { engine: Engine, message: String },
    #[error("cannot parse the output of `{}`: {cause}", .engine.program())]
    Unreadable {
        engine: Engine,
        cause: serde_json::Error,
    },
}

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

/// Joins the messages of `errors` with semicolons.
pub(super) fn join<'a>(errors: impl IntoIterator<Item = &'a EngineError>) -> String {
    let messages: Vec<String> = errors.into_iter().map(ToString::to_string).collect();
    messages.join("; ")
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
