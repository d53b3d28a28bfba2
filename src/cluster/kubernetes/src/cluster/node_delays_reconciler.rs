//! Reconciler of `NodeDelays`. A session with the node's agent keeps the delays applied while the
//! object asks for them.

use std::time::{Duration, Instant, SystemTime};

use kube::api::DynamicObject;
use kube::{Api, Client, ResourceExt};
use longhaul_agent::hold_request;
use longhaul_agent::protocol::ReplayResumption;
use longhaul_network::intended::Expiry;
use longhaul_shaping::Row;
use longhaul_shaping::RowPath;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::delay_cleanup::sweep_node;
use super::delay_session::DelaySession;
use super::delay_status::{
    DelayInterruptions, DelayState, renewed, status, stopped_at, update_pause,
};
use super::last_valid::{InForce, LastValid};
use super::node_resource_watch::{follow, objects};
use super::requested_measurement;
use super::status_conditions::rfc3339;
use super::timeout_client::{ConflictPolicy, ThrottlingPolicy, client, is_answer, patch_status};
use crate::connectivity_monitor::ConnectivityMonitor;
use crate::delay_lifetime::resolved_spec;
use crate::delay_verification::VerificationOutcome;
use crate::node_delays::{
    DELAYS_KIND, NodeDelays, NodeDelaysSpec, NodeDelaysStatus, ValidatedSpec,
};
use crate::node_timeline::{NodeTimeline, time_to_next_step};
use crate::spec_parsing::{SpecError, parse_spec};
use crate::testbeds::NODE_DELAYS_TOKEN;

/// Interval between checks that the delays are still applied and the API server is reachable.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between connectivity checks while the API server does not respond.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between verifications of the delays by ping.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);
/// Attempts at a verification during which the delays do not change.
const VERIFY_ATTEMPTS: usize = 3;
/// Time after a step is due at which the agent is asked about it.
const STEP_MARGIN: Duration = Duration::from_millis(200);
/// Timeout for a request to the API server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Applies the delays of the node's `NodeDelays` object until `shutdown` completes.
pub(super) async fn run(
    client: Client,
    node: &str,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    // A previous agent that was killed may have left delays behind.
    sweep_node();
    let api = objects::<NodeDelays>(client);
    let (sender, object) = watch::channel(None);
    let mut reconciler = NodeDelaysReconciler::new(api.clone(), node, sender.clone());
    let measurements = requested_measurement::serve(api.clone(), node, object.clone());
    tokio::select! {
        ended = measurements => ended?,
        () = follow(api, node.to_owned(), sender) => anyhow::bail!("the watch on the NodeDelays object `{node}` ended unexpectedly"),
        ended = reconciler.run(object) => ended?,
        () = shutdown => {}
    }
    reconciler.stop().await;
    Ok(())
}

/// Waits until the `NodeDelays` object is deleted, replaced or gets a new spec. Ignores status
/// changes, which the agent itself makes.
async fn replaced(
    object: &mut watch::Receiver<Option<DynamicObject>>,
    desired: &DesiredState,
) -> Result<(), watch::error::RecvError> {
    loop {
        object.changed().await?;
        if object.borrow_and_update().as_ref().map(version).as_ref() != Some(&desired.version) {
            return Ok(());
        }
    }
}

/// The desired state of a node, read from its `NodeDelays` object. The spec may be invalid.
struct DesiredState {
    /// UID and generation of the object.
    version: (Option<String>, i64),
    spec: Result<NodeDelaysSpec, SpecError>,
    /// The fault of the object, if `spec` is its last valid one.
    fault: Option<SpecError>,
    replay: Option<ReplayResumption>,
    status: NodeDelaysStatus,
    update_pause: Duration,
}

#[derive(PartialEq)]
struct DelayContent {
    paths: Vec<RowPath>,
    timeline: Option<NodeTimeline>,
    next_rule_end: Option<SystemTime>,
}

impl DesiredState {
    fn from_object(object: &DynamicObject, last_valid: &mut LastValid) -> Self {
        let status = object.data.get("status").cloned();
        let read = |object: &Value| {
            let spec = parse_spec::<NodeDelaysSpec>(&resolved_spec(object)?)?;
            spec.task(SystemTime::now()).map(|_| spec)
        };
        let whole = json!(object);
        let InForce { spec, fault } = last_valid.in_force(&whole, read(&whole), |it| read(it).ok());
        Self {
            version: version(object),
            replay: spec.as_ref().ok().and_then(|spec| spec.replay().ok()?),
            spec,
            fault,
            update_pause: update_pause(object.data["spec"].to_string().len()),
            status: status
                .and_then(|status| longhaul_core::json::from_value(status).ok())
                .unwrap_or_default(),
        }
    }

    fn task(&self, now: SystemTime) -> Result<ValidatedSpec, SpecError> {
        self.spec.as_ref().map_err(Clone::clone)?.task(now)
    }

    /// Returns the first end of a rule after `now`.
    fn next_rule_end(&self, now: SystemTime) -> Option<SystemTime> {
        let Ok(ValidatedSpec::Delay(intent, ..)) = self.task(now) else {
            return None;
        };
        let mut rules = intent.rules().clone();
        rules.expire(Expiry::at(now), None);
        rules.next_expiry().map(Expiry::time)
    }

    /// Returns the parts of the spec that decide the delays at `now`. Its expiry is none of them.
    fn content(&self, now: SystemTime) -> Option<DelayContent> {
        let Ok(ValidatedSpec::Delay(intent, ..)) = self.task(now) else {
            return None;
        };
        let timeline = self.spec.as_ref().ok()?.timeline.clone();
        Some(DelayContent {
            paths: if timeline.is_some() {
                Vec::new()
            } else {
                intent.row().paths.clone()
            },
            timeline,
            next_rule_end: self.next_rule_end(now),
        })
    }

    /// Returns the time until the delays or one of their rules expire.
    fn time_left(&self, now: SystemTime) -> Duration {
        let Ok(ValidatedSpec::Delay(_, _, until)) = self.task(now) else {
            return Duration::MAX;
        };
        let end = until.into_iter().chain(self.next_rule_end(now)).min();
        end.map_or(Duration::MAX, |end| {
            end.duration_since(now).unwrap_or_default()
        })
    }
}

pub(super) fn version(object: &impl ResourceExt) -> (Option<String>, i64) {
    (object.uid(), object.meta().generation.unwrap_or_default())
}

/// State of the reconciler for this node's delays.
///
/// The delays are applied only while the object asks for them and `connectivity` allows them, so
/// that they cannot keep the node cut off from the API server. A change of the object cancels
/// `reconcile` at any `await`, so all lasting state belongs in these fields.
struct NodeDelaysReconciler<'a> {
    api: Api<DynamicObject>,
    node: &'a str,
    /// Publishes a newer version of the `NodeDelays` object when polling finds one before the watch
    /// does.
    object: watch::Sender<Option<DynamicObject>>,
    session: DelaySession,
    last_valid: LastValid,
    start: Instant,
    connectivity: ConnectivityMonitor,
    /// True if the API server responded to the last poll.
    is_answering: bool,
    /// UID and generation of the object that the `connectivity`, `interruptions` and `verification`
    /// fields refer to.
    current_version: Option<(Option<String>, i64)>,
    interruptions: DelayInterruptions,
    /// The time at which `connectivity` had the delays removed. It is added to `interruptions` when
    /// they return.
    interrupted_since: Option<(SystemTime, Instant)>,
    verification: Option<(Instant, Row, VerificationOutcome)>,
    next_rule_end: Option<SystemTime>,
    /// The applied delays, and the time at which they last changed.
    applied: Option<(Option<DelayContent>, SystemTime)>,
    /// True until this agent has applied delays for the first time.
    is_first: bool,
}

impl<'a> NodeDelaysReconciler<'a> {
    fn new(
        api: Api<DynamicObject>,
        node: &'a str,
        object: watch::Sender<Option<DynamicObject>>,
    ) -> Self {
        Self {
            api,
            node,
            object,
            session: DelaySession::new(
                node,
                None,
                hold_request::DelayHolder {
                    by: format!("{DELAYS_KIND} `{node}`"),
                    token: NODE_DELAYS_TOKEN.to_owned(),
                },
            ),
            last_valid: LastValid::default(),
            start: Instant::now(),
            connectivity: ConnectivityMonitor::new(Duration::ZERO),
            is_answering: false,
            current_version: None,
            interruptions: DelayInterruptions::default(),
            interrupted_since: None,
            verification: None,
            next_rule_end: None,
            applied: None,
            is_first: true,
        }
    }

    async fn run(
        &mut self,
        mut object: watch::Receiver<Option<DynamicObject>>,
    ) -> anyhow::Result<()> {
        loop {
            let desired = object
                .borrow_and_update()
                .as_ref()
                .map(|object| DesiredState::from_object(object, &mut self.last_valid));
            let Some(desired) = desired else {
                self.session.release();
                self.applied = None;
                self.interrupted_since = None;
                object.changed().await?;
                continue;
            };
            // A change of the object, or its expiry, cancels any pending request or verification.
            let time_left = desired.time_left(SystemTime::now());
            tokio::select! {
                biased;
                changed = replaced(&mut object, &desired) => changed?,
                _ = tokio::time::timeout(time_left, self.reconcile(&desired)) => {}
            }
        }
    }

    /// Removes the delays at shutdown and records that in the status, because there may be no
    /// successor agent to do so.
    async fn stop(mut self) {
        let was_delaying = self.session.release();
        let read = |object| DesiredState::from_object(object, &mut self.last_valid);
        let object = self.object.borrow().clone();
        let desired = object.as_ref().map(read);
        if let Some(desired) = desired.filter(|_| was_delaying) {
            let mut status = status(
                DelayState::Stopped,
                &self.interruptions,
                desired.version.1,
                SystemTime::now(),
                &desired.status,
            );
            status.last_valid = desired.status.last_valid;
            self.write(&status).await;
        }
    }

    /// Reconciles the node with its `NodeDelays` object, then sleeps until the next check is due.
    async fn reconcile(&mut self, desired: &DesiredState) {
        if self.current_version.as_ref() != Some(&desired.version) {
            self.current_version = Some(desired.version.clone());
            self.connectivity = ConnectivityMonitor::new(self.start.elapsed());
            self.interruptions = DelayInterruptions::default();
            self.verification = None;
        }
        let next_rule_end = desired.next_rule_end(SystemTime::now());
        if next_rule_end != self.next_rule_end && self.connectivity.is_cut_off() {
            // The rule that has ended may have been the cause.
            self.connectivity = ConnectivityMonitor::new(self.start.elapsed());
        }
        self.next_rule_end = next_rule_end;
        // `longhaul panic` deletes the object before it removes the delays.
        if self.session.is_lost() && !self.poll_server(desired).await {
            return;
        }
        let state = self.apply(desired).await;
        if !self.poll_server(desired).await {
            return;
        }
        if state == DelayState::CheckingContact {
            // Return without the usual sleep, so that a response restores the delays at once.
            // Requests may also fail immediately, so pause briefly to avoid a busy loop.
            if self.connectivity.is_on_trial() {
                tokio::time::sleep(RETRY_INTERVAL / 10).await;
            }
            return;
        }

        let status = self.status(state, desired);
        if status != desired.status && self.is_answering {
            self.write(&status).await;
        }

        let mut pause = if self.connectivity.is_fine() {
            CHECK_INTERVAL
        } else {
            RETRY_INTERVAL
        };
        if let Some(replay) = &desired.replay
            && let Some(next_step) = time_to_next_step(replay, SystemTime::now())
        {
            pause = pause.min(desired.update_pause.max(next_step + STEP_MARGIN));
        }
        tokio::time::sleep(pause.min(self.connectivity.time_left(self.start.elapsed()))).await;
    }

    fn status(&mut self, state: DelayState, desired: &DesiredState) -> NodeDelaysStatus {
        let now = SystemTime::now();
        let state = match &desired.fault {
            Some(fault) => DelayState::Invalid {
                fault: fault.clone(),
                keeps_earlier: matches!(state, DelayState::Held(..)),
            },
            None => state,
        };
        let is_held = matches!(state, DelayState::Held(..));
        let generation = desired.version.1;
        let mut status = status(state, &self.interruptions, generation, now, &desired.status);
        if !is_held {
            status.last_valid = desired
                .fault
                .as_ref()
                .and_then(|_| self.last_valid.to_stored());
            self.applied = None;
            return status;
        }

        let content = desired.content(now);
        self.applied.take_if(|(applied, _)| *applied != content);
        let (_, changed_at) = self.applied.get_or_insert((content, now));
        status.changed_at = Some(rfc3339(*changed_at));

        if let Some(progress) = self.session.progress()
            && let Some(last) = progress.last
        {
            status.step = Some(last.step + 1);
            status.step_name = Some(progress.step);
        }
        renewed(status, &desired.status, desired.update_pause, now)
    }

    async fn apply(&mut self, desired: &DesiredState) -> DelayState {
        let (intent, choice) = match desired.task(SystemTime::now()) {
            Ok(ValidatedSpec::Delay(intent, choice, _)) => (intent, choice),
            other => {
                self.session.release();
                self.interrupted_since = None;
                return match other {
                    Err(fault) => DelayState::Invalid {
                        fault,
                        keeps_earlier: false,
                    },
                    Ok(ValidatedSpec::Suspended) => DelayState::Suspended,
                    Ok(_) => DelayState::Expired,
                };
            }
        };
        if !self.connectivity.allows_delays(self.start.elapsed()) {
            if self.session.release() {
                self.interrupted_since = Some((SystemTime::now(), Instant::now()));
            }
            return if self.connectivity.is_cut_off() {
                DelayState::CutOff
            } else {
                DelayState::CheckingContact
            };
        }

        let applied = match &desired.replay {
            Some(replay) => self.session.replay(replay),
            None => self.session.hold(&intent, choice),
        };
        match applied {
            Ok(backend) => {
                if let Some((at, since)) = self.interrupted_since.take() {
                    self.interruptions.add(at, since.elapsed());
                } else if let Some(at) =
                    self.is_first.then(|| stopped_at(&desired.status)).flatten()
                {
                    self.interruptions.restarted(at, SystemTime::now());
                }
                self.is_first = false;
                let paths = self.session.current_row().paths.len();
                DelayState::Held(backend, paths, self.proof().await)
            }
            Err(error) => {
                tracing::warn!(%error, "cannot apply the delays on this node");
                DelayState::Refused(error.to_string())
            }
        }
    }

    /// Fetches the object's version from the API server. Returns `false` if the server reports that
    /// the object has changed or was deleted.
    async fn poll_server(&mut self, desired: &DesiredState) -> bool {
        if self.connectivity.is_on_trial()
            // A connection that lost packets retransmits late. A new connection shows immediately
            // whether the server is reachable.
            && let Ok(client) = client(ThrottlingPolicy::Return).await
        {
            self.api = objects::<NodeDelays>(client);
        }
        let timeout = REQUEST_TIMEOUT.min(self.connectivity.time_left(self.start.elapsed()));
        let answer = tokio::time::timeout(timeout, self.api.get_metadata(self.node)).await;
        self.is_answering = answer
            .as_ref()
            .is_ok_and(|answer| answer.as_ref().map_or_else(is_answer, |_| true));
        if self.is_answering {
            self.connectivity.heard(self.start.elapsed());
        }
        match answer {
            Ok(Ok(found)) if version(&found) != desired.version => {
                match self.api.get(self.node).await {
                    Ok(newer) => {
                        self.object.send_replace(Some(newer));
                        false
                    }
                    Err(_) => true,
                }
            }
            // An unknown kind does not mean that the object was deleted: the server may be
            // starting.
            Ok(Err(kube::Error::Api(status)))
                if status.code == 404
                    && status
                        .details
                        .as_ref()
                        .is_some_and(|details| details.name == self.node) =>
            {
                self.object.send_replace(None);
                false
            }
            _ => true,
        }
    }

    async fn write(&self, status: &NodeDelaysStatus) {
        let patch = json!({ "status": status });
        patch_status(&self.api, self.node, patch, ConflictPolicy::Log).await;
    }

    /// Returns the latest result of verifying the delays by ping, verifying again if it is older
    /// than `VERIFY_INTERVAL` or the delays have changed.
    async fn proof(&mut self) -> VerificationOutcome {
        let mut row = self.session.current_row();
        if let Some((at, verified, finding)) = &self.verification
            && at.elapsed() < VERIFY_INTERVAL
            && *verified == row
        {
            return finding.clone();
        }

        for _ in 0..VERIFY_ATTEMPTS {
            let finding = self.session.prove().await;
            let verified = std::mem::replace(&mut row, self.session.current_row());
            // Pings may be faster than expected because a step or a rule has ended meanwhile.
            if finding.status == "True" || verified == row {
                self.verification = Some((Instant::now(), verified, finding.clone()));
                return finding;
            }
        }
        VerificationOutcome {
            status: "Unknown",
            reason: "Changing",
            message: "cannot verify the delays: they changed during each attempt".to_owned(),
        }
    }
}
