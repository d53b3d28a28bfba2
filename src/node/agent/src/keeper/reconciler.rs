//! Maintains the desired state, reapplying it after a worker is lost or other programs change the
//! node.

use std::time::{Duration, SystemTime};

use super::request_forwarding::{PendingRequest, failure};
use super::saved_replay::{SavedReplay, continues_replay, last_switch_ns};
use super::{AgentDaemon, LeaseTime};
use crate::difference::Difference;
use crate::heartbeat::HeartbeatStatus;
use crate::host_protocol::ROUTED_INTERFACES;
use crate::keeper::watchdog::WatchdogProcess;
use crate::protocol::{ALL_INTERFACES, ReplayRequest, ReplayResumption, Request, Response};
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
    pub(super) desired: Option<DesiredState>,
    /// A timeline that was accepted and is ready to start.
    accepted_timeline: Option<ReplayRequest>,
    /// The interface's index at the last check.
    pub(super) interface_index: Option<u32>,
    /// True if an interface has changed or an apply request has failed since the last check.
    pub(super) needs_check: bool,
    /// The time of the next attempt to reapply `desired`.
    pub(super) retry_at: Option<LeaseTime>,
    /// The reasons for the latest worker restarts, oldest first.
    restarts: Vec<String>,
    /// Progress of clearing the node before the keeper exits.
    clear_progress: ClearProgress,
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
#[allow(clippy::large_enum_variant)] // A keeper has only one.
enum DesiredImpairments {
    Row(Request),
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
    pub(super) fn applied(&mut self, request: Request) {
        if let Some(replay) = self.timeline().filter(|_| continues_replay(&request)) {
            return replay.set_rules(request);
        }
        self.desired = Some(DesiredState::in_place(DesiredImpairments::Row(request)));
        self.retry_at = None;
        self.accepted_timeline = None;
    }

    /// Records that a timeline was accepted or refused. Either way, any earlier replay has ended.
    pub(super) fn ordered(&mut self, order: ReplayRequest, response: &Response) {
        self.stopped(response);
        self.accepted_timeline = matches!(response, Response::Replaying { .. }).then_some(order);
    }

    /// Records that the most recently accepted timeline starts or restarts.
    pub(super) fn begun(&mut self, start_ns: u64) {
        let Some(order) = self.accepted_timeline.take() else {
            if let Some(replay) = self.timeline() {
                replay.restart(start_ns);
            }
            return;
        };
        let before = self.desired.take().and_then(|desired| match desired.state {
            DesiredImpairments::Row(request) => Some(request),
            DesiredImpairments::Timeline(_) => None,
        });
        let replay = SavedReplay::new(order, start_ns, before);
        self.desired = Some(DesiredState::in_place(DesiredImpairments::Timeline(replay)));
        self.retry_at = None;
    }

    /// Records that the node has joined a timeline that started earlier.
    pub(super) fn taken_up(&mut self, replay: ReplayResumption) {
        self.accepted_timeline = Some(replay.order);
        self.begun(replay.start_realtime_ns);
    }

    /// Records the end of a replay, if there was one. The impairments of its last applied step
    /// become the desired state.
    pub(super) fn stopped(&mut self, response: &Response) {
        self.accepted_timeline = None;
        let Some(replay) = self.timeline() else {
            return;
        };
        let row = replay.row(last_switch_ns(response).unwrap_or_else(now_ns));
        if let (Some(request), Some(desired)) = (row, self.desired.as_mut()) {
            desired.state = DesiredImpairments::Row(request);
        } else {
            self.desired = None;
            self.retry_at = None;
        }
    }

    fn timeline(&mut self) -> Option<&mut SavedReplay> {
        self.desired.as_mut()?.timeline()
    }

    /// Returns the reason why a replay is interrupted, if no worker has resumed it yet.
    pub(super) fn unresumed_replay(&mut self) -> Option<&str> {
        self.timeline()?;
        self.missing()
    }

    /// Records the result of reapplying the desired state. After a failure, the next attempt is at
    /// `next`.
    pub(super) fn reapplied(&mut self, response: &Response, next: LeaseTime) {
        let Some(desired) = &mut self.desired else {
            return;
        };
        let failure = failure(response);
        if let Some(replay) = desired.timeline() {
            replay.resumed(response);
        }
        desired.attempts = 0;
        self.retry_at = failure.is_some().then_some(next);
        desired.missing = failure;
    }

    /// Records that the node was cleared because no delays are wanted.
    pub(super) fn cleared(&mut self) {
        self.desired = None;
        self.retry_at = None;
        self.clear_progress = ClearProgress::Done;
    }

    /// Removes the desired state, and returns the request that would apply it.
    pub(super) fn hand_over(&mut self) -> Option<Request> {
        self.retry_at = None;
        match self.desired.take()?.state {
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
        self.accepted_timeline = None;
        if let Some(desired) = &mut self.desired {
            if let Some(replay) = desired.timeline() {
                replay.lost(&why, now_ns());
            }
            desired.attempts += u32::from(was_reapplying);
            desired.missing = Some(why);
            self.retry_at = Some(LeaseTime::ZERO);
            if desired.attempts >= ATTEMPTS {
                note = format!("{note}; gave up reapplying the delays after {ATTEMPTS} attempts");
                self.desired = None;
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
    pub(super) fn missing(&self) -> Option<&str> {
        self.desired.as_ref()?.missing.as_deref()
    }

    /// Adds the worker restarts to a status response, and a note if the desired impairments are not
    /// applied.
    pub(super) fn extend_status(&self, response: &mut Response) {
        let missing = self
            .missing()
            .map(|why| Difference::NotApplied(why.to_owned()));
        match (response, missing) {
            (Response::Failed(failure), Some(missing)) => {
                failure.message = format!("{}; {missing}", failure.message);
            }
            (Response::Status(status), missing) => {
                status.restarts.clone_from(&self.restarts);
                status.differences.extend(missing);
            }
            _ => {}
        }
    }
}

impl AgentDaemon<'_> {
    /// Sends heartbeats to the watchdog, and replaces it if it is gone or hangs.
    pub(super) fn monitor_watchdog(&mut self, now: LeaseTime) -> std::io::Result<()> {
        if let Some(watchdog) = &mut self.watchdog {
            let answers = watchdog.read_beats(now);
            let finding = watchdog.heartbeat.check(now);
            if answers && finding == HeartbeatStatus::Ask {
                watchdog.heartbeat.asked(now);
                watchdog.beat(self.hang_timeout);
            }
            if !answers
                || finding == HeartbeatStatus::Hangs
                || watchdog.process.ends_within(Duration::ZERO)
            {
                let _ = watchdog.process.end(Duration::ZERO);
                self.watchdog = None;
            }
        }
        if self.watchdog.is_none() {
            let watchdog =
                WatchdogProcess::start(&self.listener, self.host, self.hang_timeout, now)?;
            if let Some(worker) = &self.worker {
                watchdog.watch(&worker.process);
            }
            self.watchdog = Some(watchdog);
        }
        Ok(())
    }

    /// Checks for changes to the interface, and reapplies the desired state if it is due.
    pub(super) fn reconcile(&mut self, now: LeaseTime) {
        // A check that is under way may have looked before the latest change.
        let is_checking = self
            .pending
            .values()
            .any(|pending| *pending == PendingRequest::Check);
        if !is_checking && std::mem::take(&mut self.reconciler.needs_check) {
            let index = self.host.index();
            let before = std::mem::replace(&mut self.reconciler.interface_index, index);
            let interface = self.config.interface.clone();
            match (before, index) {
                _ if self.reconciler.desired.is_none() => {}
                (Some(_), _) if before != index && interface == ALL_INTERFACES => {
                    self.lose_worker(Some("the container has joined or left a network"));
                }
                (Some(_), _) if before != index && interface == ROUTED_INTERFACES => {
                    self.lose_worker(Some(
                        "an impaired interface was deleted, renamed or recreated",
                    ));
                }
                (Some(before), Some(after)) if before != after => {
                    self.lose_worker(Some(&format!("{interface} was deleted and recreated")));
                }
                (Some(_), None) => {
                    self.lose_worker(Some(&format!("{interface} was deleted or renamed")));
                }
                (_, None) => {}
                // Wait before retrying, as the failed attempt may itself have caused this change.
                _ if self.reconciler.missing().is_some() => {
                    self.reconciler.retry_at = Some(now + self.hang_timeout / 10);
                }
                _ => self.send_once(PendingRequest::Check, Request::Status),
            }
        }
        if self
            .reconciler
            .retry_at
            .is_some_and(|retry_at| retry_at <= now)
        {
            self.reconciler.retry_at = None;
            if let Some(desired) = &self.reconciler.desired {
                let request = match &desired.state {
                    DesiredImpairments::Row(request) => request.clone(),
                    DesiredImpairments::Timeline(replay) => replay.request(),
                };
                self.send_once(PendingRequest::Reapply, request);
            }
        }
    }

    /// Sends one of the keeper's own requests, unless one of the same kind is already pending.
    fn send_once(&mut self, pending: PendingRequest, request: Request) {
        if !self.pending.values().any(|other| *other == pending) {
            self.send(pending, request);
        }
    }

    /// Handles the worker's response to an integrity check, and replaces the worker if the applied
    /// delays are no longer intact.
    pub(super) fn handle_check(&mut self, response: &Response) {
        if self.reconciler.desired.is_none() || self.reconciler.missing().is_some() {
            return;
        }
        // A restart would fail the change, which may itself repair the node, as a rollback does.
        if self.pending.values().any(PendingRequest::is_change) {
            self.reconciler.needs_check = true;
            return;
        }

        let differences = match response {
            Response::Status(status) => status.differences.len(),
            _ => 0,
        };
        match (failure(response), differences) {
            (None, 0) => {}
            (None, count) => self.lose_worker(Some(&format!(
                "another program changed {count} of longhaul's traffic control objects"
            ))),
            (Some(message), _) => self.lose_worker(Some(&message)),
        }
    }

    /// Clears the node once no session needs its delays. Returns `true` when the node is clear.
    pub(super) fn settle(&mut self, now: LeaseTime) -> bool {
        let is_gone = self.config.ends_with_interface && self.reconciler.interface_index.is_none();
        // A session may still ask for the delays, to move them to the container's next network.
        if is_gone && self.sessions.is_empty() {
            self.leases.cleared();
        }
        let is_exiting = is_gone
            || self.shutdown_reason.is_some()
            || self.reconciler.clear_progress == ClearProgress::UnderWay;
        if !is_exiting && self.end_unleased_delays(now) {
            return false;
        }
        let wanted = self.shutdown_reason.is_none() && self.leases.wanted(now);
        let under_way = self
            .pending
            .values()
            .any(|pending| pending.session().is_some());
        match self.reconciler.clear_progress {
            ClearProgress::Done if wanted || under_way => {
                self.reconciler.clear_progress = ClearProgress::No;
                for number in self.sessions.keys().copied().collect::<Vec<_>>() {
                    self.close_if_answered(number);
                }
            }
            ClearProgress::Done => return true,
            ClearProgress::UnderWay => {}
            ClearProgress::No if wanted => {}
            ClearProgress::No => {
                if let Some(why) = self.shutdown_reason.clone() {
                    let joined = self.sessions.iter().filter(|(_, session)| session.joined);
                    for number in joined.map(|(number, _)| *number).collect::<Vec<_>>() {
                        self.dismiss(number, &why);
                    }
                } else if under_way {
                    return false;
                }
                self.reconciler.clear_progress = ClearProgress::UnderWay;
                self.send(PendingRequest::Clear, Request::Clear);
            }
        }
        false
    }
}
