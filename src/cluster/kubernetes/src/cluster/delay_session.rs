//! A session with the agent of a node or pod. The delays last as long as the session.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail};
use longhaul_agent::hold_request;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{NodeStatus, ReplayPhase, ReplayProgress, ReplayResumption};
use longhaul_agent_client::inventory::{Host, InterfaceChoice};
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{IcmpProber, ProbeError, Prober, StopSignal, percentile};
use longhaul_shaping::{Backend, BackendChoice, Row, RowPath};
use longhaul_tc::netlink::{Connection, route_lookup};
use longhaul_testbed::{Sessions, Testbed};

use super::measurement_status::round_trips;
use super::measuring_agent::order;
use crate::delay_verification::{PingTarget, VerificationOutcome, judge, peers};
use crate::node_timeline::{intent_at, unix_nanos};
use crate::testbeds::{host, inventory};

/// Number of pings sent to each peer when verifying the delays.
const PINGS: u32 = 3;
/// Lead time before the first ping.
const LEAD_TIME: Duration = Duration::from_millis(50);
/// The time that an agent may take to switch to the next step.
const SWITCH_TIME: Duration = Duration::from_secs(2);
/// The time after which a timeline is applied again. Until then, a command that has replaced it may
/// be about to replace its object.
const HANDOVER_TIME: Duration = Duration::from_secs(30);

const NO_ANSWER: &str = "the node's agent did not answer the request to apply the delays";

/// A guard that keeps delays applied on this node or in one of its pods. Dropping it removes them.
pub(super) struct DelaySession {
    name: String,
    /// The address of the pod; `None` for the node itself.
    pod: Option<IpAddr>,
    claim: hold_request::DelayHolder,
    applied: Option<AppliedDelays>,
    /// The time since which the agent has not followed the applied timeline.
    out_of_step_since: Option<Instant>,
}

impl Drop for DelaySession {
    fn drop(&mut self) {
        self.release();
    }
}

struct AppliedDelays {
    hosts: Box<dyn Testbed>,
    plan: DelayPlan,
    backend: Backend,
}

#[derive(PartialEq, Eq)]
enum DelayPlan {
    Fixed(Box<NodeIntent>, BackendChoice),
    Timeline(Box<ReplayResumption>),
}

impl AppliedDelays {
    /// Returns the agent's status, unless another session has replaced the delays.
    fn status(&mut self) -> Option<NodeStatus> {
        let status = self.hosts.statuses().ok()?.pop()?.ok()?;
        let is_own = match &self.plan {
            DelayPlan::Fixed(intent, _) => {
                status.backend.is_some()
                    && status.replay.is_none()
                    && (status.intent == **intent || differs_by_expiry(intent, &status.intent))
            }
            DelayPlan::Timeline(replay) => status.replay.as_ref().is_some_and(|progress| {
                progress.name == replay.order.name && progress.phase != ReplayPhase::Stopped
            }),
        };
        is_own.then_some(status)
    }

    fn is_in_force(&mut self) -> bool {
        self.status().is_some()
    }

    /// Returns `true` if the agent has made every switch of `replay` that is overdue.
    fn is_in_step(&mut self, replay: &ReplayResumption) -> bool {
        let overdue = unix_nanos(SystemTime::now() - SWITCH_TIME);
        let due = replay.order.latest(replay.start_realtime_ns, overdue);
        self.status()
            .and_then(|status| status.replay)
            .is_some_and(|progress| progress.last.map_or(0, |last| last.number) >= due)
    }
}

/// Returns `true` if the agent can have derived `current` from `sent` by ending temporary rules.
fn differs_by_expiry(sent: &NodeIntent, current: &NodeIntent) -> bool {
    sent.rules().next_expiry().is_some()
        && sent.rules().version() == current.rules().version()
        && sent.base().paths == current.base().paths
}

impl DelaySession {
    pub(super) fn new(name: &str, pod: Option<IpAddr>, claim: hold_request::DelayHolder) -> Self {
        Self {
            name: name.to_owned(),
            pod,
            claim,
            applied: None,
            out_of_step_since: None,
        }
    }

    /// Applies `intent` unless it is already applied. Returns the
    /// backend in use, or `None` for a node with no paths to impair. A pod without paths keeps its
    /// session, so that it counts as delayed.
    pub(super) fn hold(
        &mut self,
        intent: &NodeIntent,
        choice: BackendChoice,
    ) -> anyhow::Result<Option<Backend>> {
        let has_own_rules =
            intent.rules().next_expiry().is_some() || !intent.node_rules().rejections().is_empty();
        let all_paths = [&intent.row().paths[..], &intent.base().paths].concat();
        if all_paths.is_empty() && !has_own_rules && self.pod.is_none() {
            self.release();
            return Ok(None);
        }
        if self.is_lost() {
            self.applied = None;
        }

        let plan = DelayPlan::Fixed(Box::new(intent.clone()), choice);
        if let Some(applied) = &self.applied
            && applied.plan == plan
        {
            return Ok(Some(applied.backend));
        }

        let mut hosts = self.take_connection(&all_paths)?;
        let applied = hosts.apply(vec![intent.clone()], &[choice])?;
        let backend = applied.first().context(NO_ANSWER)?.backend;
        self.applied = Some(AppliedDelays {
            hosts,
            plan,
            backend,
        });
        Ok(Some(backend))
    }

    /// Like [`hold`](Self::hold), for a timeline. The agent joins it at its current step.
    pub(super) fn replay(&mut self, replay: &ReplayResumption) -> anyhow::Result<Option<Backend>> {
        if self.is_lost() {
            self.applied = None;
        }

        let plan = DelayPlan::Timeline(Box::new(replay.clone()));
        if let Some(applied) = &mut self.applied
            && applied.plan == plan
        {
            if applied.is_in_step(replay) {
                self.out_of_step_since = None;
                return Ok(Some(applied.backend));
            }
            let since = self.out_of_step_since.get_or_insert_with(Instant::now);
            if since.elapsed() < HANDOVER_TIME {
                bail!("the node is not at the current step of its timeline");
            }
        }
        self.out_of_step_since = None;

        let now = SystemTime::now();
        let mut all_paths = intent_at(replay, now).row().paths.clone();
        for step in replay.order.steps.iter() {
            all_paths.extend_from_slice(&step.change.row().paths);
        }
        // Earlier delays must not last until the first step.
        if all_paths.is_empty()
            || replay
                .order
                .latest(replay.start_realtime_ns, unix_nanos(now))
                == 0
        {
            self.release();
        }
        if all_paths.is_empty() {
            return Ok(None);
        }

        let mut hosts = self.take_connection(&all_paths)?;
        hosts.reserve()?;
        let backends = hosts.join_replay(0, replay);
        hosts.release();
        let backend = backends?.pop().context(NO_ANSWER)?;
        self.applied = Some(AppliedDelays {
            hosts,
            plan,
            backend,
        });
        Ok(Some(backend))
    }

    /// Returns the session of the applied delays, or else a new one for these `paths`.
    fn take_connection(&mut self, paths: &[RowPath]) -> anyhow::Result<Box<dyn Testbed>> {
        Ok(match self.applied.take() {
            Some(applied) => applied.hosts,
            None => Box::new(self.connect(paths)?),
        })
    }

    /// Returns the progress of the applied timeline, if there is one.
    pub(super) fn progress(&mut self) -> Option<ReplayProgress> {
        self.applied.as_mut()?.status()?.replay
    }

    /// Returns `true` if the delays ended unexpectedly, because the agent exited or a command
    /// removed them.
    pub(super) fn is_lost(&mut self) -> bool {
        let applied = self.applied.as_mut();
        applied.is_some_and(|applied| {
            // The only host is this node.
            !applied.hosts.newly_lost().is_empty() || applied.hosts.is_lost(0)
        })
    }

    /// Returns `true` if the delays were applied but have since been lost. If so, the next
    /// [`hold`](Self::hold) applies them again.
    pub(super) fn take_interruption(&mut self) -> bool {
        self.applied
            .take_if(|applied| !applied.is_in_force())
            .is_some()
    }

    /// Removes the delays unless another session has replaced them. Returns `true` if this guard
    /// had delays applied.
    pub(super) fn release(&mut self) -> bool {
        let Some(mut applied) = self.applied.take() else {
            return false;
        };
        // Clear the delays explicitly, as other sessions, such as that of `apply`, may keep them in
        // place.
        if applied.is_in_force()
            && let Err(error) = applied.hosts.clear()
        {
            tracing::warn!(%error, "cannot remove the delays now; they will be removed when the agent's session ends");
        }
        true
    }

    /// Opens a session with the agent for the pod or, for a node, for the network interface that
    /// leads to the other nodes.
    fn connect(&self, paths: &[RowPath]) -> anyhow::Result<HostTestbed> {
        let host = Host {
            interface: match self.pod {
                Some(_) => InterfaceChoice::Auto,
                None => InterfaceChoice::Named(interface_toward(paths)?),
            },
            pod: self.pod,
            ..host(&self.name, &self.name, Vec::from_iter(self.pod))?
        };
        let version = longhaul_core::program::version();
        let mut hosts = HostTestbed::connect(&inventory(vec![host]), &RemoteShell::Here, version)?;
        if let Some((_, why)) = hosts.lost().next() {
            bail!("{why}");
        }
        hosts.hold(&self.claim)?;
        Ok(hosts)
    }

    /// Returns the number of packets that the backend has handled so far.
    fn packets(&mut self) -> u64 {
        let statuses = self
            .applied
            .as_mut()
            .and_then(|applied| applied.hosts.statuses().ok());
        statuses
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|status| status.traffic)
            .map(|traffic| traffic.packets)
            .sum()
    }

    /// Returns the row in force, which lacks the rules that have ended since it was applied.
    pub(super) fn current_row(&mut self) -> Row {
        let Some(applied) = &mut self.applied else {
            return Row::default();
        };
        match (applied.status(), &applied.plan) {
            (Some(status), _) => status.row().clone(),
            (None, DelayPlan::Fixed(intent, _)) => intent.row().clone(),
            (None, DelayPlan::Timeline(replay)) => {
                intent_at(replay, SystemTime::now()).row().clone()
            }
        }
    }

    pub(super) async fn prove(&mut self) -> VerificationOutcome {
        let mut row = self.current_row();
        let pod = self.pod;
        if pod.is_some() {
            // A pod's additional addresses may be cluster IPs, which do not answer pings.
            for path in &mut row.paths {
                path.selectors.truncate(1);
            }
        }
        let targets = peers(&row);
        if targets.is_empty() {
            return judge(&targets, &[], 0);
        }
        let before = self.packets();
        let pinged = targets.clone();
        // The replies are delayed too, so this may block for long.
        let pings = tokio::task::spawn_blocking(move || ping_from(pod, &pinged)).await;
        match pings.map_err(anyhow::Error::from).flatten() {
            Ok(round_trips) => judge(
                &targets,
                &round_trips,
                self.packets().saturating_sub(before),
            ),
            Err(error) => VerificationOutcome {
                status: "Unknown",
                reason: "NoProbes",
                message: error.to_string(),
            },
        }
    }
}

fn interface_toward(paths: &[RowPath]) -> anyhow::Result<String> {
    let toward: BTreeSet<IpAddr> = paths
        .iter()
        .flat_map(|path| &path.selectors)
        .filter(|selector| selector.prefix.prefix_len() == selector.prefix.max_prefix_len())
        .map(|selector| selector.prefix.addr())
        .collect();
    Ok(route_lookup::interface_toward(&mut Connection::open()?, &Vec::from_iter(toward))?.name)
}

/// Pings `targets` from the node or from a pod. Pinging from a pod needs a dedicated thread, which
/// stays in the pod's network namespace.
fn ping_from(pod: Option<IpAddr>, targets: &[PingTarget]) -> anyhow::Result<Vec<Option<Rtt>>> {
    let Some(pod) = pod else {
        return ping(targets);
    };
    std::thread::scope(|scope| {
        let thread =
            scope.spawn(|| longhaul_agent::pod_namespaces::enter(pod).and_then(|_| ping(targets)));
        thread.join().ok().context("the ping thread panicked")?
    })
}

fn ping(targets: &[PingTarget]) -> anyhow::Result<Vec<Option<Rtt>>> {
    let longest = targets.iter().map(|peer| peer.delay.as_nanos()).max();
    // The return path may be equally slow.
    let grace = Span::from_nanos(2 * longest.unwrap_or_default() + 500_000_000);
    // Index 0 represents the node itself; its address is never used.
    let addresses = targets
        .first()
        .into_iter()
        .chain(targets)
        .map(|peer| peer.address)
        .collect();
    let order = order(SystemTime::now() + LEAD_TIME, 0, addresses, PINGS, grace);
    let report = IcmpProber::new(StopSignal::new().map_err(ProbeError::Wait)?).run(&order)?;
    Ok((1..=targets.len())
        .map(|index| percentile(&round_trips(&report, index), 50))
        .collect())
}
