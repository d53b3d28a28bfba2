//! Forwards the requests of sessions to the worker, and its responses back.

use std::time::Duration;

use longhaul_core::log::{LogLine, OrLog, Verbosity};

use super::saved_replay::continues_replay;
use super::{AgentDaemon, LeaseTime};
use crate::hold_request::HoldRequest;
use crate::protocol::{
    CancelMessage, HeartbeatMessage, Request, RequestMessage, Response, ResponseMessage, is_alive,
};
use crate::protocol::{ReplayRequest, ReplayResumption};
use crate::request_failure::RequestFailure;
use crate::session::request_id;

/// A request that the worker has yet to answer.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum PendingRequest {
    Forwarded {
        session: u64,
        id: u64,
        /// The part of the request that the keeper needs to handle the response.
        kind: RequestKind,
    },
    /// The keeper's own request to reapply the node's impairments.
    Reapply,
    /// The keeper's own request to check that the delays are intact.
    Check,
    /// The keeper's own request to clear the node, sent once all leases have ended.
    Clear,
    /// The keeper's own request to end the delays, after which it may keep running.
    EndNetwork,
}

/// The kind of a session's request, with the data that the keeper needs from it.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum RequestKind {
    /// Applies impairments to the node. Contains the whole request.
    Apply(Box<Request>),
    Clear,
    Replay(Box<ReplayRequest>),
    /// Starts the most recently accepted timeline at this time.
    Begin(u64),
    /// Joins a timeline that started earlier.
    TakeUp(Box<ReplayResumption>),
    Stop,
    /// Queries the progress of a replay.
    Switches,
    /// Queries the status. The keeper adds the list of worker restarts to the response.
    Status,
    Other,
}

impl RequestKind {
    fn classify(request: &Request) -> Self {
        match request {
            Request::Apply { .. } => Self::Apply(Box::new(request.clone())),
            Request::Clear => Self::Clear,
            Request::Replay(order) => Self::Replay(Box::new(order.clone())),
            Request::BeginReplay { start_realtime_ns } => Self::Begin(*start_realtime_ns),
            Request::TakeUp(replay) => Self::TakeUp(replay.clone()),
            Request::StopReplay => Self::Stop,
            Request::Switches { .. } => Self::Switches,
            Request::Status => Self::Status,
            _ => Self::Other,
        }
    }
}

impl PendingRequest {
    pub(super) const fn session(&self) -> Option<u64> {
        match self {
            Self::Forwarded { session, .. } => Some(*session),
            _ => None,
        }
    }

    /// Returns `true` if a session has sent this request to change the node's impairments.
    pub(super) const fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Forwarded {
                kind: RequestKind::Apply(_) | RequestKind::Clear | RequestKind::Replay(_),
                ..
            }
        )
    }

    pub(super) const fn id(&self) -> Option<u64> {
        match self {
            Self::Forwarded { id, .. } => Some(*id),
            _ => None,
        }
    }
}

impl AgentDaemon<'_> {
    /// Handles a line from a session that has completed the handshake.
    pub(super) fn handle_line(&mut self, session: u64, line: &[u8]) {
        if is_alive(line) {
            return;
        }
        if let Some(beat) = HeartbeatMessage::read(line) {
            return self.send_line(session, &beat);
        }
        if let Some(line) = CancelMessage::read(line) {
            return self.cancel(session, line.cancel);
        }

        let line = String::from_utf8_lossy(line);
        if let Ok(RequestMessage {
            id,
            request: HoldRequest::Hold(holder),
            ..
        }) = longhaul_core::json::from_str(&line)
        {
            let response = self.hold(session, holder);
            return self.answer(session, id, response);
        }
        match longhaul_core::json::from_str(&line) {
            Ok(message) => self.handle_request(session, message),
            Err(error) => {
                let failure = RequestFailure::invalid_request(error);
                self.answer(session, request_id(&line), Response::Failed(failure));
            }
        }
    }

    fn cancel(&mut self, session: u64, id: u64) {
        self.cancel_pending(|pending| {
            pending.session() == Some(session) && pending.id() == Some(id)
        });
    }

    /// Makes the worker cancel the pending requests that match `is_cancelled`.
    pub(super) fn cancel_pending(&mut self, is_cancelled: impl Fn(&PendingRequest) -> bool) {
        let Some(worker) = &mut self.worker else {
            return;
        };
        for (number, pending) in &self.pending {
            if is_cancelled(pending) {
                // As with requests, a write error is detected later as the worker's exit.
                let _ = worker.lines.write_json(&CancelMessage { cancel: *number });
            }
        }
    }

    fn handle_request(&mut self, session: u64, message: RequestMessage<Request>) {
        let RequestMessage {
            id,
            mut request,
            log,
        } = message;
        if let Some(response) = self.answer_lock_request(session, &request) {
            return self.answer(session, id, response);
        }

        let host = match self.take_settings(&mut request) {
            Ok(host) => host,
            Err(error) => {
                return self.answer(session, id, Response::Failed(error.to_string().into()));
            }
        };

        match &request {
            Request::Detach {
                seconds,
                may_shorten,
            } => {
                if *may_shorten {
                    self.leases.cancel_detached();
                }
                let response = self.detach(session, Duration::from_secs(*seconds));
                return self.answer(session, id, response);
            }
            Request::HandOver => {
                let response = self.hand_over();
                return self.answer(session, id, response);
            }
            Request::Apply { intent, .. } => {
                self.leases.hold(session);
                self.note_ends(intent.node_rules());
            }
            Request::Replay(order) => {
                self.leases.hold(session);
                self.note_ends(order.intent.node_rules());
            }
            _ => {}
        }

        let kind = RequestKind::classify(&request);
        if let Some(intent) = request.intent_mut() {
            intent.host = host;
        }
        self.send_logged(
            PendingRequest::Forwarded { session, id, kind },
            request,
            log,
        );
    }

    fn detach(&mut self, session: u64, stay: Duration) -> Response {
        let stay = if self.is_member() {
            self.leases.detach_now(session, stay, self.now())
        } else {
            self.leases.detach(session, stay)
        };
        Response::Detached {
            seconds: stay.as_secs(),
        }
    }

    /// Returns a response with the node's desired impairments, and makes the keeper exit.
    fn hand_over(&mut self) -> Response {
        let left = self
            .leases
            .detached_until()
            .and_then(|until| until.checked_sub(self.now()));
        self.leases.cleared();
        self.shutdown_reason = Some("the container's networks have changed".into());
        let wanted = self.reconciler.hand_over();
        Response::HandedOver {
            wanted: wanted.map(Box::new),
            seconds: left.map(|left| left.as_secs()),
        }
    }

    pub(super) fn send(&mut self, pending: PendingRequest, request: Request) {
        self.send_logged(pending, request, None);
    }

    fn send_logged(&mut self, pending: PendingRequest, request: Request, log: Option<Verbosity>) {
        if self.worker.is_none() {
            self.start_worker().or_log("cannot start the worker");
        }
        self.next_request += 1;
        let line = RequestMessage {
            id: self.next_request,
            request,
            log,
        };
        if let Some(worker) = &mut self.worker {
            // A write failure shows up as the worker's exit in the next iteration.
            let _ = worker.lines.write_json(&line);
            self.pending.insert(self.next_request, pending);
        } else {
            let why = "the agent's subprocess is not running and could not be restarted";
            self.fail(pending, why);
        }
    }

    /// Completes a request that no worker will answer.
    pub(super) fn fail(&mut self, pending: PendingRequest, why: &str) {
        let response = Response::Failed(why.into());
        self.complete(pending, response, Vec::new(), self.now());
    }

    pub(super) fn handle_response(&mut self, line: &[u8], now: LeaseTime) {
        let Ok(line) = longhaul_core::json::from_slice::<ResponseMessage<Response>>(line) else {
            return;
        };
        if let Some(pending) = self.pending.remove(&line.id) {
            self.complete(pending, line.response, line.log, now);
        }
    }

    fn complete(
        &mut self,
        pending: PendingRequest,
        mut response: Response,
        log: Vec<LogLine>,
        now: LeaseTime,
    ) {
        match pending {
            PendingRequest::Reapply => self
                .reconciler
                .reapplied(&response, now + self.hang_timeout),
            PendingRequest::Check => self.handle_check(&response),
            PendingRequest::EndNetwork => self.handle_network_end(response, now),
            PendingRequest::Clear => {
                if failure(&response).is_some() {
                    self.clear_without_worker();
                }
                self.reconciler.cleared();
            }
            PendingRequest::Forwarded { session, id, kind } => {
                self.track_response(kind, &mut response);
                self.send_line(session, &ResponseMessage { id, response, log });
                self.close_if_answered(session);
            }
        }
    }

    /// Updates the desired state from the response to a session's request, and adds the keeper's
    /// own information to the response.
    fn track_response(&mut self, kind: RequestKind, response: &mut Response) {
        match (kind, failure(response)) {
            (RequestKind::Apply(request), None) => self.reconciler.applied(*request),
            // A failed apply may have made partial changes, so check that the delays are intact.
            (RequestKind::Apply(request), Some(_)) => {
                if !continues_replay(&request) {
                    self.reconciler.stopped(response);
                }
                self.reconciler.needs_check = true;
            }
            (RequestKind::Clear, None) => {
                self.reconciler.stopped(response);
                self.reconciler.desired = None;
                self.leases.cleared();
            }
            (RequestKind::Replay(order), _) => self.reconciler.ordered(*order, response),
            (RequestKind::Begin(start_ns), None) => self.reconciler.begun(start_ns),
            (RequestKind::TakeUp(replay), None) => self.reconciler.taken_up(*replay),
            (RequestKind::Stop, _) | (RequestKind::Clear | RequestKind::TakeUp(_), Some(_)) => {
                self.reconciler.stopped(response);
            }
            (RequestKind::Switches, _) => {
                if let Some(why) = self.reconciler.unresumed_replay() {
                    let message = format!(
                        "{}: the replay has not resumed yet: {why}",
                        self.config.interface
                    );
                    *response = Response::Failed(message.into());
                }
            }
            (RequestKind::Status, _) => {
                self.reconciler.extend_status(response);
                self.add_member_status(response);
            }
            (RequestKind::Begin(_), Some(_)) | (RequestKind::Other, _) => {}
        }
    }
}

/// Returns the worker's error message if `response` is a failure.
pub(super) fn failure(response: &Response) -> Option<String> {
    match response {
        Response::Failed(failure) => Some(failure.message.clone()),
        _ => None,
    }
}
