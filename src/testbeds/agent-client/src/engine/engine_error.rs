//! The error of querying a container engine.

use crate::inventory::Engine;
use std::io;

/// A failed command of a container engine.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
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

/// Joins the messages of `errors` with semicolons.
pub fn join<'a>(errors: impl IntoIterator<Item = &'a EngineError>) -> String {
    let messages: Vec<String> = errors.into_iter().map(ToString::to_string).collect();
    messages.join("; ")
}
