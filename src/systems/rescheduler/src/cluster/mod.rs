//! The state of a cluster, and the rules that decide whether and where a pod may move.

mod cache;
mod job;
mod local_data;
mod move_eligibility;
mod network_objects;
mod objects;
mod pod;
mod pod_assignment;
mod pod_drain;
mod resource_amounts;
mod scheduling_constraints;
mod scheduling_obstacle;
mod selector;
mod snapshot;
#[cfg(test)]
mod tests;

pub use cache::ClusterCache;
pub use job::Job;
pub use local_data::LocalData;
pub use move_eligibility::MoveBlocker;
pub(crate) use move_eligibility::{OVERLAP, has_hook, needs_brief_overlap};
pub use network_objects::{BlockAffinity, Endpoints};
pub use objects::{Condition, EndpointSlice, Metadata, Node, PartialObject, Service};
pub(crate) use objects::{Deployment, ReplicaSet};
pub use pod::{LEAVING, Pod};
pub(crate) use pod::{STEERED_TO, STEERING, TEMPLATE_HASH};
pub(crate) use pod_assignment::PodAssignment;
pub use pod_drain::DrainBlocker;
pub(crate) use pod_drain::DrainPlan;
pub use scheduling_obstacle::SchedulingObstacle;
pub use selector::Toleration;
pub use snapshot::ClusterSnapshot;
