//! Maintains the desired state, reapplying it after a worker is lost or other programs change the
//! node.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use super::request_forwarding::{PendingRequest, failure};
use super::saved_replay::{SavedReplay, continues_replay, last_switch_ns};
use super::{AgentDaemon, LeaseTime};
use crate::heartbeat::HeartbeatStatus;
use crate::keeper::watchdog::WatchdogProcess;
use crate::protocol::ALL_INTERFACES;
use crate::replay::now_ns;
use crate::worker_restarts;

/// Maximum number of attempts to apply impairments that crash the worker process.
const ATTEMPTS: u32 = 3;

/// The node's desired impairments, and the progress of applying or clearing them.
///
/// A request becomes the desired state only after the worker has confirmed it, so a rejected one is
/// never reapplied. Reapplying is retried for as long as the worker returns errors, but is
/// abandoned once `ATTEMPTS` workers in a row have been lost during it.
#[derive(Debug, Default)]
pub(super) struct Reconciler {
    /// The impairments that sessions have requested, if any.
    pub(super) wanted: Option<DesiredState>,
    /// A timeline that was accepted and is ready to start.
    ordered: Option<String>,
    /// The interface's index at the last check.
    pub(super) index: Option<u32>,
    /// True if an interface has changed or an apply request has failed since the last check.
    pub(super) needs_check: bool,
    /// The time of the next attempt to reapply `wanted`.
    pub(super) retry_at: Option<LeaseTime>,
    /// The reasons for the latest worker restarts, oldest first.
    restarts: Vec<String>,
    /// Progress of clearing the node before the keeper exits.
    clearing: ClearProgress,
}

/// The desired state that sessions have requested: fixed impairments, or a timeline of them.
#[derive(Debug)]
pub(super) struct DesiredState {
    state: DesiredImpairments,
    /// Why the desired state is not in place; `None` if it is.
    missing: Option<String>,
    /// Number of worker processes that crashed or hung while applying this state.
    attempts: u32,
}

#[derive(Debug)]
enum DesiredImpairments {
    Row(Value),
    Timeline(SavedReplay),
}

#[derive(Debug, Default, PartialEq, Eq)]
enum ClearProgress {
    #[default]
    No,
    UnderWay,
    Done,
}

impl DesiredState {
    const fn in_place(state: DesiredImpairments) -> Self {
        Self {
            state,
            missing: None,
            attempts: 0,
        }
    }

    fn timeline(&mut self) -> Option<&mut SavedReplay> {
        match &mut self.state {
            DesiredImpairments::Row(_) => None,
            DesiredImpairments::Timeline(replay) => Some(replay),
        }
    }
}

impl Reconciler {
    pub(super) fn applied(&mut self, request: Value) {
        if let Some(replay) = self.timeline().filter(|_| continues_replay(&request)) {
            return replay.set_rules(request);
        }
        self.wanted = Some(DesiredState::in_place(DesiredImpairments::Row(request)));
        self.retry_at = None;
        self.ordered = None;
    }

    /// Records that a timeline was accepted or refused. Either way, any earlier replay has ended.
    pub(super) fn ordered(&mut self, order: String, response: &Value) {
        self.stopped(response);
        self.ordered = response.get("replaying").map(|_| order);
    }

    /// Records that the most recently accepted timeline starts or restarts.
    pub(super) fn begun(&mut self, start_ns: u64) {
        let Some(order) = self.ordered.take() else {
            if let Some(replay) = self.timeline() {
                replay.restart(start_ns);
            }
            return;
        };
        let before = self.wanted.take().and_then(|wanted| match wanted.state {
            DesiredImpairments::Row(request) => Some(request),
            DesiredImpairments::Timeline(_) => None,
        });
        let replay = SavedReplay::new(order, start_ns, before);
        self.wanted = Some(DesiredState::in_place(DesiredImpairments::Timeline(replay)));
        self.retry_at = None;
    }

    /// Records the end of a replay, if there was one. The impairments of its last applied step
    /// become the desired state.
    pub(super) fn stopped(&mut self, response: &Value) {
        self.ordered = None;
        let Some(replay) = self.timeline() else {
            return;
        };
        let row = replay.row(last_switch_ns(response).unwrap_or_else(now_ns));
        if let (Some(request), Some(wanted)) = (row, self.wanted.as_mut()) {
            wanted.state = DesiredImpairments::Row(request);
        } else {
            self.wanted = None;
            self.retry_at = None;
        }
    }

    fn timeline(&mut self) -> Option<&mut SavedReplay> {
        self.wanted.as_mut()?.timeline()
    }

    /// Returns the reason why a replay is interrupted, if no worker has resumed it yet.
    pub(super) fn unresumed_replay(&mut self) -> Option<&str> {
        self.timeline()?;
        self.missing()
    }

    /// Records the result of reapplying the desired state. After a failure, the next attempt is at
    /// `next`.
    pub(super) fn reapplied(&mut self, response: &Value, next: LeaseTime) {
        let Some(wanted) = &mut self.wanted else {
            return;
        };
        let failure = failure(response);
        if let Some(replay) = wanted.timeline() {
            replay.resumed(response);
        }
        wanted.attempts = 0;
        self.retry_at = failure.is_some().then_some(next);
        wanted.missing = failure;
    }

    /// Records that the node was cleared because no delays are wanted.
    pub(super) fn cleared(&mut self) {
        self.wanted = None;
        self.retry_at = None;
        self.clearing = ClearProgress::Done;
    }

    /// Removes the desired state, and returns the request that would apply it.
    pub(super) fn hand_over(&mut self) -> Option<Value> {
        self.retry_at = None;
        match self.wanted.take()?.state {
            DesiredImpairments::Row(request) => Some(request),
            DesiredImpairments::Timeline(replay) => replay.row(now_ns()),
        }
    }

    /// Records the loss of a worker for the reason `why`. `renewed` is the result of clearing the
    /// node and starting a new one.
    pub(super) fn lost(&mut self, why: String, renewed: &anyhow::Result<()>, was_reapplying: bool) {
        let mut note = format!(
            "{}: {why}",
            humantime::format_rfc3339_seconds(SystemTime::now())
        );
        if let Err(error) = renewed {
            note = format!("{note}; {error}");
        }
        self.ordered = None;
        if let Some(wanted) = &mut self.wanted {
            if let Some(replay) = wanted.timeline() {
                replay.lost(&why, now_ns());
            }
            wanted.attempts += u32::from(was_reapplying);
            wanted.missing = Some(why);
            self.retry_at = Some(LeaseTime::ZERO);
            if wanted.attempts >= ATTEMPTS {
                note = format!("{note}; gave up reapplying the delays after {ATTEMPTS} attempts");
                self.wanted = None;
                self.retry_at = None;
            }
        }
        worker_restarts::record(&mut self.restarts, note);
    }

    /// Records that the replay was interrupted because the worker has been hung for the duration
    /// `since`.
    pub(super) fn replay_stalled(&mut self, since: Duration) {
        if let Some(replay) = self.timeline() {
            let since = u64::try_from(since.as_nanos()).unwrap_or(u64::MAX);
            replay.lost(
                "the agent's subprocess was restarted: it did not respond within the lease timeout",
                now_ns().saturating_sub(since),
            );
        }
    }

    /// Returns why the desired state is not in place, if it is not.
    fn missing(&self) -> Option<&str> {
        self.wanted.as_ref()?.missing.as_deref()
    }

    /// Adds the worker restarts to a status response, and a note if the desired impairments are not
    /// applied.
    pub(super) fn extend_status(&self, response: &mut Value) {
        let missing = self
            .missing()
            .map(|why| format!("the node's delays are not in place: {why}"));
        if let (Some(Value::String(message)), Some(missing)) =
            (response.pointer_mut("/failed/message"), &missing)
        {
            *message = format!("{message}; {missing}");
        }
        let Some(status) = response.get_mut("status").and_then(Value::as_object_mut) else {
            return;
        };
        if !self.restarts.is_empty() {
            status.insert("restarts".to_owned(), json!(self.restarts));
        }
        if let (Some(missing), Some(Value::Array(differences))) =
            (missing, status.get_mut("differences"))
        {
            differences.push(json!(missing));
        }
    }
}

impl AgentDaemon<'_> {
    /// Sends heartbeats to the guardian, and replaces it if it is gone or hangs.
    pub(super) fn watch_guardian(&mut self, now: LeaseTime) -> std::io::Result<()> {
        if let Some(guardian) = &mut self.guardian {
            let answers = guardian.read_beats(now);
            let finding = guardian.heartbeat.check(now);
            if answers && finding == HeartbeatStatus::Ask {
                guardian.heartbeat.asked(now);
                guardian.beat(self.limit);
            }
            if !answers
                || finding == HeartbeatStatus::Hangs
                || guardian.process.ends_within(Duration::ZERO)
            {
                let _ = guardian.process.end(Duration::ZERO);
                self.guardian = None;
            }
        }
        if self.guardian.is_none() {
            let guardian = WatchdogProcess::start(&self.listener, self.host, self.limit, now)?;
            if let Some(worker) = &self.worker {
                guardian.watch(&worker.process);
            }
            self.guardian = Some(guardian);
        }
        Ok(())
    }

    /// Checks for changes to the interface, and reapplies the desired state if it is due.
    pub(super) fn reconcile(&mut self, now: LeaseTime) {
        if std::mem::take(&mut self.upkeep.needs_check) {
            let index = self.host.index();
            let before = std::mem::replace(&mut self.upkeep.index, index);
            let interface = self.config.interface.clone();
            match (before, index) {
                _ if self.upkeep.wanted.is_none() => {}
                (Some(_), _) if before != index && interface == ALL_INTERFACES => {
                    self.lose_worker(Some("the container has joined or left a network"));
                }
                (Some(before), Some(after)) if before != after => {
                    self.lose_worker(Some(&format!("{interface} was deleted and recreated")));
                }
                (Some(_), None) => {
                    self.lose_worker(Some(&format!("{interface} was deleted or renamed")));
                }
                (_, None) => {}
                // Wait before retrying, as the failed attempt may itself have caused this change.
                _ if self.upkeep.missing().is_some() => {
                    self.upkeep.retry_at = Some(now + self.limit / 10);
                }
                _ => self.send_once(PendingRequest::Check, "status".into()),
            }
        }
        if self.upkeep.retry_at.is_some_and(|retry_at| retry_at <= now) {
            self.upkeep.retry_at = None;
            if let Some(wanted) = &self.upkeep.wanted {
                let request = match &wanted.state {
                    DesiredImpairments::Row(request) => request.clone(),
                    DesiredImpairments::Timeline(replay) => replay.request(),
                };
                self.send_once(PendingRequest::Reapply, request);
            }
        }
    }

    /// Sends one of the keeper's own requests, unless one of the same kind is already pending.
    fn send_once(&mut self, pending: PendingRequest, request: Value) {
        if !self.pending.values().any(|other| *other == pending) {
            self.send(pending, request);
        }
    }

    /// Handles the worker's response to an integrity check, and replaces the worker if the applied
    /// delays are no longer intact.
    pub(super) fn handle_check(&mut self, response: &Value) {
        if self.upkeep.wanted.is_none() || self.upkeep.missing().is_some() {
            return;
        }
        let differences = response
            .pointer("/status/differences")
            .and_then(Value::as_array);
        match (failure(response), differences.map_or(0, Vec::len)) {
            (None, 0) => {}
            (None, count) => self.lose_worker(Some(&format!(
                "another program changed {count} of longhaul's traffic control objects"
            ))),
            (Some(message), _) => self.lose_worker(Some(&message)),
        }
    }

    /// Clears the node once no session needs its delays. Returns `true` when the node is clear.
    pub(super) fn settle(&mut self, now: LeaseTime) -> bool {
        let is_gone = self.config.ends_with_interface && self.upkeep.index.is_none();
        // A session may still ask for the delays, to move them to the container's next network.
        if is_gone && self.sessions.is_empty() {
            self.leases.cleared();
        }
        let wanted = self.shutdown_reason.is_none() && self.leases.wanted(now);
        let under_way = self
            .pending
            .values()
            .any(|pending| pending.session().is_some());
        match self.upkeep.clearing {
            ClearProgress::Done if wanted || under_way => {
                self.upkeep.clearing = ClearProgress::No;
                for number in self.sessions.keys().copied().collect::<Vec<_>>() {
                    self.close_if_answered(number);
                }
            }
            ClearProgress::Done => return true,
            ClearProgress::UnderWay => {}
            ClearProgress::No if wanted => {}
            ClearProgress::No => {
                if let Some(why) = self.shutdown_reason {
                    let joined = self.sessions.iter().filter(|(_, session)| session.joined);
                    for number in joined.map(|(number, _)| *number).collect::<Vec<_>>() {
                        self.dismiss(number, why);
                    }
                } else if under_way {
                    return false;
                }
                self.upkeep.clearing = ClearProgress::UnderWay;
                self.send(PendingRequest::Clear, "clear".into());
            }
        }
        false
    }
}
