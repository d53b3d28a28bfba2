//! The side effects of a move, which `place` and `move` state beforehand. Performs no I/O.

use std::fmt;

use serde::Serialize;

use super::state_machine::serving_time;
use crate::cluster::{ClusterSnapshot, OVERLAP, Pod, has_hook, needs_brief_overlap};
use crate::recommend::describe_unknown;
use crate::traffic::{TrafficEndpoint, TrafficGraph};

/// Kubernetes' default for `terminationGracePeriodSeconds`.
const DEFAULT_GRACE_SECONDS: u64 = 30;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveImpact {
    /// The time from the readiness of the new pod to the eviction of the old one.
    pub overlap_seconds: u64,
    /// The longest time that the old pod may then take to exit.
    pub shutdown_seconds: u64,
    /// The connections that the old pod has accepted, if a traffic agent has counted them.
    pub open_connections: Option<usize>,
    /// True if the old pod may exit before its Services stop sending requests to it.
    pub may_lose_requests: bool,
    /// True if the overlap is kept as short as in a rollout.
    #[serde(skip)]
    pub(crate) is_brief: bool,
    /// A description of an outside server that the workload calls, if its delay becomes unknown.
    pub unknown_delay: Option<String>,
}

impl MoveImpact {
    /// The annotation that lets a single replica be drained.
    pub const OVERLAP: &str = OVERLAP;

    pub(crate) fn new(
        snapshot: &ClusterSnapshot,
        pod: &Pod,
        to: &str,
        traffic: Option<&TrafficGraph>,
    ) -> Self {
        let (_, workload) = pod.workload();
        let Some(deployment) = snapshot.deployment(workload) else {
            return Self::default();
        };
        let is_brief = needs_brief_overlap(pod, deployment);
        let drain = snapshot.drain(pod, deployment).unwrap_or_default();
        let is_served = snapshot
            .services
            .iter()
            .any(|service| service.selects(&pod.metadata.labels));
        let serving = serving_time(is_brief, deployment.spec.min_ready_seconds);
        let unknown_server = traffic.and_then(|traffic| {
            traffic.edges.keys().find(|(from, server)| {
                from.local() == Some(workload)
                    && matches!(server, TrafficEndpoint::Outside(_))
                    && traffic.outside_round_trip_ms(to, server).is_none()
            })
        });
        Self {
            may_lose_requests: is_served && drain.is_none() && !has_hook(pod, deployment),
            // The rescheduler takes about a second to react at each step.
            overlap_seconds: 1
                + serving.as_secs()
                + drain.map_or(0, |drain| 1 + drain.time.0.as_secs()),
            shutdown_seconds: pod
                .spec
                .termination_grace_period_seconds
                .unwrap_or(DEFAULT_GRACE_SECONDS),
            open_connections: traffic
                .and_then(|traffic| traffic.open_connections.get(&pod.metadata.name).copied()),
            is_brief,
            unknown_delay: unknown_server.map(|(_, server)| describe_unknown(server, to)),
        }
    }

    /// Returns `true` if only the lack of [`Self::OVERLAP`] keeps the pod from being drained.
    pub fn lacks_overlap(&self) -> bool {
        self.is_brief && self.may_lose_requests
    }
}

impl fmt::Display for MoveImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Two copies run for about {} s, plus the start of the new one and up to {} s for the old one to exit. ",
            self.overlap_seconds, self.shutdown_seconds
        )?;
        match self.open_connections {
            Some(0) => f.write_str("No connections to it are open.")?,
            Some(1) => f.write_str("1 open connection will break.")?,
            Some(count) => write!(f, "{count} open connections will break.")?,
            None => {
                f.write_str("Its open connections will break; no traffic agent has counted them.")?;
            }
        }
        if self.may_lose_requests {
            f.write_str(" As in its rollout, requests may fail.")?;
        }
        if let Some(server) = &self.unknown_delay {
            write!(f, " It calls {server}.")?;
        }
        Ok(())
    }
}
