//! The one transaction that changes the rules of a testbed, or the matrix beneath them.
//!
//! It locks a [`RuleStore`], reads it, records the change, and gives each node its new intent,
//! so concurrent commands lose no change, from whichever machine they run. Every store gets the
//! same treatment of nodes that fail:
//!
//! | edit | a node that is down | a running node that fails |
//! |---|---|---|
//! | adds rules | is skipped and named | all nodes are rolled back |
//! | removes rules | is skipped and named | the others get the change |
//! | refreshes the matrix | is skipped and named | the others get the matrix |

mod agent_store;
mod draft;
mod edit;
mod host_rules;
mod missed_nodes;
mod outcome;
mod preconditions;
mod store;

pub use self::agent_store::AgentStore;
pub use self::edit::{BaseChange, MatrixRefresh, RuleEdit};
pub use self::outcome::RuleEditOutcome;
pub(crate) use self::preconditions::refuse_replay;
pub use self::store::{
    Absence, AbsentNodes, NetworkUpdate, RuleLayout, RuleStore, StoredNetwork, WriteReport,
};

use self::draft::Draft;
use self::store::failures;
use crate::{ErrorKind, OperationError, TestbedError};

/// The number of times that an edit is tried on a store that other commands keep changing.
const MAX_ATTEMPTS: usize = 10;

/// Carries out `edit` on the contents of `store`.
pub fn commit(
    store: &mut dyn RuleStore,
    edit: &RuleEdit<'_>,
) -> Result<RuleEditOutcome, TestbedError> {
    let mut attempts = 0;
    loop {
        store.lock()?;
        let outcome = commit_locked(store, edit);
        store.unlock();

        attempts += 1;
        match outcome {
            Err(error) if error.kind() == ErrorKind::Conflict && attempts < MAX_ATTEMPTS => {
                tracing::debug!("repeating the change, as another came first: {error}");
            }
            outcome => return outcome,
        }
    }
}

fn commit_locked(
    store: &mut dyn RuleStore,
    edit: &RuleEdit<'_>,
) -> Result<RuleEditOutcome, TestbedError> {
    let draft = Draft::new(store.read()?, edit)?;
    let written = store.write(draft.update())?;

    let nodes = &edit.scope.nodes;
    if edit.is_atomic() && !written.failed.is_empty() {
        // The nodes that have failed are included, as their state is unknown.
        let restored = store.write(draft.rollback())?;
        return Err(OperationError::NotApplied {
            failures: failures(nodes, &written.failed, |_| true),
            left: failures(nodes, &restored.failed, |_| true),
        }
        .into());
    }
    draft.into_outcome(written)
}
