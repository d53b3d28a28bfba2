//! [`DirectoryError`]: why a run directory cannot be used, and how to fix it.

use std::io;
use std::path::{Path, PathBuf};

use super::provenance_mismatch::ProvenanceMismatch;
use super::rules::KnownErrors;
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_core::shell_quoting::quoted;

/// An error that prevents a run directory from being used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DirectoryError {
    #[error("cannot {operation} {}: {error}", shown_path(.path))]
    File {
        operation: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    #[error("{}: not in the format that longhaul writes: {}", shown_path(.path), excerpt(.what))]
    Content { path: PathBuf, what: String },
    #[error("{} contains a run of a different plan; name a new directory with --output", shown_path(.0))]
    OtherPlan(PathBuf),
    #[error("`{}` has changed since the run in {} was started; name a new directory with --output", excerpt(.name), shown_path(.run))]
    OtherInput { run: PathBuf, name: String },
    #[error("{} is outside the plan's folder; copy it into that folder", shown_path(.0))]
    OutsidePlan(PathBuf),
    #[error("`files` lists {}, which does not exist in the plan's folder", shown_path(.0))]
    MissingInput(PathBuf),
    #[error("{} contains a run {}; name a new directory with --output, or use the same options as that run", shown_path(.path), describe_settings(.settings))]
    OtherSettings {
        path: PathBuf,
        settings: Vec<(String, String)>,
    },
    #[error("{} is not a run directory: it has no plan.json; name a directory created by `longhaul run`", shown_path(.0))]
    NoRun(PathBuf),
    #[error("{} already exists and is not a run directory; name a new directory with --output", shown_path(.0))]
    Taken(PathBuf),
    #[error("{} contains trials of {strategy} that used a different version of its program; name a new directory with --output", shown_path(.path))]
    OtherProgram { path: PathBuf, strategy: String },
    #[error("{} already contains a run; add --resume to continue it", shown_path(.0))]
    Unasked(PathBuf),
    #[error("{} was started with {difference}; restore the original setup, or name a new directory with --output", shown_path(.path))]
    OtherProvenance {
        path: PathBuf,
        difference: Box<ProvenanceMismatch>,
    },
    #[error("cannot resume {}: its trials ran by rules that have since been corrected ({errors}); repeat it with `longhaul run {} --output NEW`", shown_path(.path), quoted(&.path.join("plan.yaml").to_string_lossy()))]
    OtherRules { path: PathBuf, errors: KnownErrors },
    #[error("{} was written by a newer version of longhaul; upgrade longhaul", shown_path(.0))]
    Newer(PathBuf),
    #[error("cannot use {}: {reason}", shown_path(.path))]
    Refused {
        path: PathBuf,
        reason: UnusableFolderReason,
    },
}

/// The reason why the intact folder of a run or trial cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnusableFolderReason {
    #[error("another longhaul command is writing to it; wait for that command to finish")]
    Locked,
    #[error("the run was interrupted while being extended; finish it with `longhaul run --resume`")]
    Interrupted,
    #[error(
        "its interrupted extension is now complete, so its plan.yaml has grown; resume it with that plan"
    )]
    PlanReplaced,
    #[error("this trial ran with a different plan, seed, --set value or input file; remove it")]
    OtherInputs,
    #[error("this trial ran with a different version of its strategy's program; remove it")]
    OtherProgram,
    #[error("the plan has no such trial; use `longhaul merge` to join runs")]
    Unplanned,
    #[error(
        "the plan must begin with this run's strategies, in their order; add new ones at the end of the list"
    )]
    ReorderedStrategies,
}

impl UnusableFolderReason {
    pub(crate) fn at(self, folder: &Path) -> DirectoryError {
        DirectoryError::Refused {
            path: folder.to_path_buf(),
            reason: self,
        }
    }
}

/// Describes a run's overrides for an error message.
fn describe_settings(settings: &[(String, String)]) -> String {
    if settings.is_empty() {
        return "without --set options".to_owned();
    }
    let options = settings
        .iter()
        .map(|(path, value)| format!("--set {path}={value}"));
    format!("with {}", options.collect::<Vec<_>>().join(" "))
}
