//! Moves all replicas of a workload from one zone of a cluster to another. Used by domain managers
//! (see `docs/systems/domains.md`).

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::client::{MoveError, follow, request};
use super::move_validation::{AdmissionError, admit};
use super::pod_move::{MoveSpec, Phase, PodMove};
use crate::api::{ApiClient, ApiError, POD_MOVES, list};
use crate::cluster::{ClusterSnapshot, Pod, PodAssignment};

/// How long to wait between two moves for a workload's replicas to be ready.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum ZoneError {
    #[error("{0}")]
    Refused(String),
    #[error("{0}: {1}")]
    NotMoved(Box<MoveSpec>, String),
    #[error(transparent)]
    Move(#[from] MoveError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Counts of a workload's active pods inside and outside a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ZoneReplicaCounts {
    pub inside: usize,
    pub outside: usize,
    pub unready: usize,
}

fn replicas<'a>(snapshot: &'a ClusterSnapshot, workload: &str) -> Vec<&'a Pod> {
    let indices = snapshot.workloads().remove(workload).unwrap_or_default();
    indices
        .into_iter()
        .map(|index| &snapshot.pods[index])
        .collect()
}

fn is_in(snapshot: &ClusterSnapshot, pod: &Pod, zone: &str) -> bool {
    pod.node().and_then(|node| snapshot.node(node)?.zone()) == Some(zone)
}

pub fn count(
    api: &dyn ApiClient,
    namespace: &str,
    workload: &str,
    zone: &str,
) -> Result<ZoneReplicaCounts, ApiError> {
    let snapshot = ClusterSnapshot::read(api, namespace)?;
    let pods = replicas(&snapshot, workload);
    let inside = pods
        .iter()
        .filter(|pod| is_in(&snapshot, pod, zone))
        .count();
    Ok(ZoneReplicaCounts {
        inside,
        outside: pods.len() - inside,
        unready: pods.iter().filter(|pod| !pod.is_ready()).count(),
    })
}

/// Returns, for each workload, the reason why it cannot move all its replicas out of a zone.
pub fn obstacles_to_leaving(
    snapshot: &ClusterSnapshot,
    workloads: &[String],
    zone: &str,
) -> Vec<Option<String>> {
    let all = snapshot.workloads();
    workloads
        .iter()
        .map(|name| {
            let Some(replicas) = all.get(name) else {
                return Some("the workload has no running pods".to_owned());
            };
            replicas
                .iter()
                .map(|index| &snapshot.pods[*index])
                .find_map(|pod| {
                    if is_in(snapshot, pod, zone) {
                        snapshot
                            .check_movable(pod, replicas)
                            .err()
                            .map(|why| why.to_string())
                    } else {
                        Some(format!("the workload has pods outside the zone {zone}"))
                    }
                })
        })
        .collect()
}

/// Moves every replica of a workload into a zone. It can be repeated after an interruption.
/// A `rollback` also moves a workload that is unready, scaling or rolling out.
pub fn gather(
    api: &dyn ApiClient,
    namespace: &str,
    workload: &str,
    zone: &str,
    rollback: bool,
) -> Result<(), ZoneError> {
    let earlier: Vec<PodMove> = list(api, &POD_MOVES.path(Some(namespace)))?;
    for open in earlier
        .iter()
        .filter(|pod_move| pod_move.spec.workload == workload && !pod_move.status.phase.is_final())
    {
        follow(api, namespace, &open.metadata.name, |_| {})?;
    }
    let mut last_move = Instant::now();
    loop {
        let spec = match next_move(
            &ClusterSnapshot::read(api, namespace)?,
            workload,
            zone,
            rollback,
        ) {
            Ok(Some(spec)) => spec,
            Ok(None) => return Ok(()),
            Err(AdmissionError::Immovable(why))
                if why.is_transient() && last_move.elapsed() < SETTLE_TIMEOUT =>
            {
                sleep(Duration::from_secs(1));
                continue;
            }
            Err(refusal) => return Err(ZoneError::Refused(refusal.to_string())),
        };
        let status = follow(api, namespace, &request(api, namespace, &spec)?, |_| {})?;
        if status.phase != Phase::Done {
            return Err(ZoneError::NotMoved(Box::new(spec), status.message));
        }
        last_move = Instant::now();
    }
}

/// Returns a move for a replica that is outside the zone. The target is the permitted node in the
/// zone with the fewest replicas, with ties broken by the most free CPU.
pub(super) fn next_move(
    snapshot: &ClusterSnapshot,
    workload: &str,
    zone: &str,
    rollback: bool,
) -> Result<Option<MoveSpec>, AdmissionError> {
    let pods = replicas(snapshot, workload);
    if pods.is_empty() {
        return Err(AdmissionError::NoWorkload(workload.to_owned()));
    }
    let Some(from) = pods
        .iter()
        .filter(|pod| !is_in(snapshot, pod, zone))
        .find_map(|pod| pod.node())
    else {
        return Ok(None);
    };
    let assignment = PodAssignment::new(snapshot);
    let mut nodes: Vec<_> = snapshot.nodes.iter().enumerate().collect();
    nodes.retain(|(_, node)| node.zone() == Some(zone));
    nodes.sort_by_cached_key(|(index, node)| {
        let own = pods
            .iter()
            .filter(|pod| pod.node() == Some(&node.metadata.name))
            .count();
        let free = assignment
            .capacity(*index, "cpu", 100)
            .saturating_sub(assignment.load(*index, "cpu"));
        (own, std::cmp::Reverse(free))
    });
    let mut error = AdmissionError::EmptyZone(zone.to_owned());
    for (_, node) in nodes {
        let spec = MoveSpec {
            workload: workload.to_owned(),
            from: from.to_owned(),
            to: node.metadata.name.clone(),
            rollback,
            ..MoveSpec::default()
        };
        match admit(&spec, snapshot) {
            Ok(_) => return Ok(Some(spec)),
            Err(why) => error = why,
        }
    }
    Err(error)
}
