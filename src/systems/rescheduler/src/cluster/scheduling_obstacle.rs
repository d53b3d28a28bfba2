//! [`SchedulingObstacle`]: why a node cannot take a pod. Performs no I/O.

/// The reason why a pod cannot move to a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchedulingObstacle {
    #[error("the node is not ready")]
    NotReady,
    #[error("the node is cordoned")]
    Cordoned,
    #[error("the node has the taint {0}")]
    Taint(String),
    #[error("the pod's node selector or node affinity excludes the node")]
    NodeSelector,
    #[error("a required pod affinity would be broken")]
    Affinity,
    #[error("a required pod anti-affinity would be broken")]
    AntiAffinity,
    #[error("the pod's topology spread constraint on {0} would be violated")]
    Spread(String),
    #[error("the node has insufficient {0}")]
    NoRoom(String),
    #[error("the replicas would be spread over fewer {0}")]
    Concentrates(&'static str),
}
