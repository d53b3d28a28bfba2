//! [`DirectoryError`]: why a run directory cannot be used, and how to fix it.

use std::io;
use std::path::{Path, PathBuf};

use super::provenance::Difference;
use longhaul_core::wording::{excerpt, shown_path};

/// An error that prevents a run directory from being used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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
    #[error("{} holds a run {}; name a new directory with --output, or set the same values", shown_path(.path), describe_settings(.settings))]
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
    #[error("{} began with {difference}; use the same, or name a new directory with --output", shown_path(.path))]
    OtherProvenance {
        path: PathBuf,
        difference: Box<Difference>,
    },
    #[error("cannot use {}: {reason}", shown_path(.path))]
    Refused { path: PathBuf, reason: Refusal },
}

/// The reason why the intact folder of a run or trial cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    #[error("another longhaul command is writing to it; wait until that has ended")]
    Locked,
    #[error("it was interrupted while it was extended; finish that with `longhaul run --resume`")]
    Interrupted,
    #[error("it is a trial of another plan, seed, --set value or file; remove it")]
    OtherInputs,
    #[error("it ran with another version of its strategy's program; remove it")]
    OtherProgram,
    #[error("the plan has no such trial; use `longhaul merge` to join runs")]
    Unplanned,
}

impl Refusal {
    pub(crate) fn at(self, folder: &Path) -> DirectoryError {
        DirectoryError::Refused {
            path: folder.to_path_buf(),
            reason: self,
        }
    }
}

/// Describes a run's overrides for an error message.
pub(crate) fn describe_settings(settings: &[(String, String)]) -> String {
    if settings.is_empty() {
        return "of the plan as written".to_owned();
    }
    let options = settings
        .iter()
        .map(|(path, value)| format!("--set {path}={value}"));
    format!("with {}", options.collect::<Vec<_>>().join(" "))
}
