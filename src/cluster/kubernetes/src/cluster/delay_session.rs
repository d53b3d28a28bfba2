//! A session with the agent of a node or pod. The delays last as long as the session.

use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail};
use longhaul_agent::hold_request;
use longhaul_agent::host_protocol::ROUTED_INTERFACES;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::peer_routes::{Destinations, PeerRoutes};
use longhaul_agent::protocol::{NodeStatus, ReplayPhase, ReplayProgress, ReplayResumption};
use longhaul_agent_client::inventory::{Host, InterfaceChoice};
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{
    IcmpProber, ProbeError, ProbePattern, ProbeRequest, Prober, StopSignal, percentile,
};
use longhaul_shaping::{Backend, BackendChoice, Row};
use longhaul_testbed::{Sessions, Testbed};

use super::measurement_status::round_trips;
use super::measuring_agent::order;
use crate::delay_verification::{PingTarget, VerificationOutcome, judge, node_targets, peers};
use crate::node_timeline::{intent_at, unix_nanos};
use crate::testbeds::{host, inventory};

/// Number of pings sent to each peer when verifying the delays.
const PINGS: u32 = 3;
/// Number of peers that a pod pings.
const POD_PEERS: usize = 3;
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
    /// The destinations of a node, and its routes to them when the delays were applied.
    routes: Option<(Destinations, PeerRoutes)>,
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

    /// Returns `true` if the delays follow `plan`, on the interfaces that lead to the peers now.
    fn follows(&self, plan: &DelayPlan) -> bool {
        let is_rerouted = |(destinations, routes): &(Destinations, PeerRoutes)| {
            destinations.routes().is_ok_and(|now| now != *routes)
        };
        self.plan == *plan && !self.routes.as_ref().is_some_and(is_rerouted)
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
        let destinations = Destinations::of_intent(intent);
        if destinations.is_empty() && !has_own_rules && self.pod.is_none() {
            self.release();
            return Ok(None);
        }
        if self.is_lost() {
            self.applied = None;
        }

        let plan = DelayPlan::Fixed(Box::new(intent.clone()), choice);
        if let Some(applied) = &self.applied
            && applied.follows(&plan)
        {
            return Ok(Some(applied.backend));
        }

        self.replace(plan, destinations, |hosts| {
            let applied = hosts.apply(vec![intent.clone()], &[choice])?;
            Ok(applied.first().context(NO_ANSWER)?.backend)
        })
    }

    /// Like [`hold`](Self::hold), for a timeline. The agent joins it at its current step.
    pub(super) fn replay(&mut self, replay: &ReplayResumption) -> anyhow::Result<Option<Backend>> {
        if self.is_lost() {
            self.applied = None;
        }

        let plan = DelayPlan::Timeline(Box::new(replay.clone()));
        if let Some(applied) = &mut self.applied
            && applied.follows(&plan)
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
        let destinations = Destinations::of_replay(&replay.order);
        // Earlier delays must not last until the first step.
        if destinations.is_empty()
            || replay
                .order
                .latest(replay.start_realtime_ns, unix_nanos(now))
                == 0
        {
            self.release();
        }
        if destinations.is_empty() {
            return Ok(None);
        }

        self.replace(plan, destinations, |hosts| {
            hosts.reserve()?;
            let backends = hosts.join_replay(0, replay);
            hosts.release();
            backends?.pop().context(NO_ANSWER)
        })
    }

    /// Puts `plan` in force with `apply`. If the node refuses it, the earlier delays stay.
    fn replace(
        &mut self,
        plan: DelayPlan,
        destinations: Destinations,
        apply: impl FnOnce(&mut dyn Testbed) -> anyhow::Result<Backend>,
    ) -> anyhow::Result<Option<Backend>> {
        let routes = self
            .pod
            .is_none()
            .then(|| destinations.routes())
            .transpose()?;
        let routes = routes.map(|routes| (destinations, routes));
        let (hosts, backend) = if let Some(mut earlier) = self.applied.take() {
            match apply(&mut *earlier.hosts) {
                Ok(backend) => (earlier.hosts, backend),
                Err(error) => {
                    self.applied = earlier.is_in_force().then_some(earlier);
                    return Err(error);
                }
            }
        } else {
            let mut hosts: Box<dyn Testbed> = Box::new(self.connect()?);
            let backend = apply(&mut *hosts)?;
            (hosts, backend)
        };

        self.applied = Some(AppliedDelays {
            hosts,
            plan,
            backend,
            routes,
        });
        Ok(Some(backend))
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

    /// Opens a session with the agent for the pod or, for a node, for the network interfaces that
    /// lead to the other nodes and their pods.
    fn connect(&self) -> anyhow::Result<HostTestbed> {
        // The intent has all addresses that matter, and no peer is part of this session.
        let address = self.pod.unwrap_or(Ipv4Addr::LOCALHOST.into());
        let host = Host {
            interface: match self.pod {
                Some(_) => InterfaceChoice::Auto,
                None => InterfaceChoice::Named(ROUTED_INTERFACES.to_owned()),
            },
            pod: self.pod,
            ..host(&self.name, &self.name, vec![address])?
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
        let targets = if pod.is_some() {
            // A pod's additional addresses may be cluster IPs, which do not answer pings.
            for path in &mut row.paths {
                path.selectors.truncate(1);
            }
            peers(&row, POD_PEERS)
        } else {
            node_targets(&row)
        };
        if targets.is_empty() {
            return judge(&targets, &[], 0);
        }
        let before = self.packets();
        let pinged = targets.clone();
        // The replies are delayed too, so this may block for long.
        let pings = tokio::task::spawn_blocking(move || ping_from(pod, &pinged)).await;
        let round_trips = match pings.map_err(anyhow::Error::from).flatten() {
            Ok(round_trips) => round_trips,
            Err(error) => return unknown("NoProbes", error.to_string()),
        };
        let finding = judge(
            &targets,
            &round_trips,
            self.packets().saturating_sub(before),
        );

        let routes = self.applied.as_ref().and_then(|it| it.routes.as_ref());
        let mut answers = targets.iter().zip(&round_trips);
        if finding.status == "True"
            && routes.is_some_and(|(_, routes)| routes.is_incomplete)
            && !answers.any(|(target, rtt)| target.is_in_network && rtt.is_some())
        {
            let why = "cannot verify the delays of pods: their packets enter a tunnel, and no address \
                       of their networks answered pings";
            return unknown("NoAnswer", why.to_owned());
        }
        finding
    }
}

const fn unknown(reason: &'static str, message: String) -> VerificationOutcome {
    VerificationOutcome {
        status: "Unknown",
        reason,
        message,
    }
}

/// Runs `work` on a thread of its own, which stays in the network namespace of `pod`.
pub(super) fn in_pod<T: Send>(
    pod: IpAddr,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    std::thread::scope(|scope| {
        let thread =
            scope.spawn(|| longhaul_agent::pod_namespaces::enter(pod).and_then(|_| work()));
        thread.join().ok().context("the probing thread panicked")?
    })
}

/// Pings `targets` from the node or from a pod.
fn ping_from(pod: Option<IpAddr>, targets: &[PingTarget]) -> anyhow::Result<Vec<Option<Rtt>>> {
    match pod {
        Some(pod) => in_pod(pod, || ping(targets)),
        None => ping(targets),
    }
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
    let order = ProbeRequest {
        pattern: ProbePattern::Steady,
        ..order(SystemTime::now() + LEAD_TIME, 0, addresses, PINGS, grace)
    };
    let stop = StopSignal::new().map_err(ProbeError::Wait)?;
    let report = IcmpProber::new(stop).without_peers().run(&order)?;
    Ok((1..=targets.len())
        .map(|index| percentile(&round_trips(&report, index), 50))
        .collect())
}
