//! [`DirectoryError`]: why a run directory cannot be used, and how to fix it.

use std::io;
use std::path::PathBuf;

use longhaul_core::wording::{excerpt, shown_path};

/// An error that prevents a run directory from being used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("{operation} {}: {error}", shown_path(.path))]
    File {
        operation: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    #[error("{}: not in the format that longhaul writes: {}", shown_path(.path), excerpt(.what))]
    Content { path: PathBuf, what: String },
    #[error("{} holds a run of another plan; name a new directory with --output", shown_path(.0))]
    OtherPlan(PathBuf),
    #[error("`{}` is not what {} began with; name a new directory with --output", excerpt(.name), shown_path(.run))]
    OtherInput { run: PathBuf, name: String },
    #[error("{} is not below the folder of the plan; copy it there", shown_path(.0))]
    OutsidePlan(PathBuf),
    #[error("files: names {}, and there is no such file beside the plan", shown_path(.0))]
    MissingInput(PathBuf),
    #[error("{} holds a run {}; name a new directory with --output, or set the same values", shown_path(.path), with(.settings))]
    OtherSettings {
        path: PathBuf,
        settings: Vec<(String, String)>,
    },
    #[error("{} is not the folder of a run: it has no plan.json; name one that `longhaul run` made", shown_path(.0))]
    NoRun(PathBuf),
    #[error("{} exists already and is not a run; name a new directory with --output", shown_path(.0))]
    Taken(PathBuf),
    #[error("{} has trials of {strategy} with another version of its program; name a new directory with --output", shown_path(.path))]
    OtherProgram { path: PathBuf, strategy: String },
    #[error("{} holds a run already; add --resume to continue it", shown_path(.0))]
    Unasked(PathBuf),
}

/// Describes a run's overrides for an error message.
fn with(settings: &[(String, String)]) -> String {
    if settings.is_empty() {
        return "of the plan as written".to_owned();
    }
    let options = settings
        .iter()
        .map(|(path, value)| format!("--set {path}={value}"));
    format!("with {}", options.collect::<Vec<_>>().join(" "))
}
