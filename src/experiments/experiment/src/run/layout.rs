//! The names of files and folders in a run directory.

use std::path::Path;

/// Name of the file that stores the `CampaignMetadata`.
pub(super) const OUTLINE: &str = "campaign.json";

pub(crate) const TRIALS: &str = "trials";

/// Subfolder for the simulations that are run for comparison with a testbed's trials.
pub(super) const SIMULATED: &str = "simulated";

/// Subfolder for the logs of trials whose program failed.
pub(super) const FAILED: &str = "failed";

/// Name of the file with a failure's message. It is written last, and marks the trial as failed.
pub(super) const FAILURE_MESSAGE: &str = "failure.txt";

/// Name of the file that stores a `Failure`.
pub(super) const FAILURE_RECORD: &str = "failure.json";

/// Marks a folder into which a plan is being written, and which may therefore be cleared.
pub(crate) const STARTING: &str = ".longhaul-starting";

/// Name of the file with the messages exchanged with a failed program.
pub const CONVERSATION: &str = "conversation.txt";

/// Name of the staging folder while the new plan's files are written. The run is still untouched in
/// this phase.
pub(super) const PREPARING: &str = ".extension-preparing";

/// Name of the staging folder while trials are moved into it under their new IDs.
pub(super) const MOVING: &str = ".extension-moving";

/// Name of the staging folder while its entries replace those of the run.
pub(super) const REPLACING: &str = ".extension-replacing";

pub(super) fn is_interrupted(run: &Path) -> bool {
    run.join(MOVING).exists() || run.join(REPLACING).exists()
}
