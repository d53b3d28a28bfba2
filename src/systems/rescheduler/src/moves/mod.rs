//! Moves one pod of a Deployment to another node, without editing the Deployment.
//!
//! 1. **Release** the pod from its `ReplicaSet` by removing its template hash. It keeps serving,
//!    and the `ReplicaSet` creates a replacement.
//! 2. **Steer** the replacement to the target node with an admission webhook.
//! 3. **Wait** until the replacement serves.
//! 4. **Drain** an old pod that has no `preStop` hook: take it out of its Services, and wait.
//! 5. **Evict** the old pod.
//!
//! Patching the template or raising `replicas` would be simpler, but tools that deploy from Git and
//! autoscalers revert both, and scheduling gates would strand pods if the controller died.
//!
//! Restoring its labels undoes a move. Every step is derived from the `PodMove` and the pods, and
//! the status is written before the action, so a new executor can continue after a crash.

pub mod client;
mod executor;
mod impact;
mod leader_lease;
mod move_validation;
mod pod_move;
mod release;
pub mod rollback;
mod state_machine;
#[cfg(test)]
mod tests;
mod webhook_decisions;
pub mod zone_migration;

pub use executor::PodMoveExecutor;
pub use impact::MoveImpact;
pub use leader_lease::LeaderLease;
pub use pod_move::{AffinityMode, MoveSpec, MoveStatus, Phase, PodMove};
pub use webhook_decisions::SharedWebhookState;

/// The name of the rescheduler's Deployment, Service, Lease, webhook and role bindings.
pub const NAME: &str = "longhaul-rescheduler";
