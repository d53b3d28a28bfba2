//! The lock that gives one session the exclusive right to change the node.
//!
//! A command that changes several hosts locks all of them first, so that two commands never leave a
//! mix of their delays. The lock is released when its session ends for any reason.

use std::time::SystemTime;

use super::AgentDaemon;
use crate::hold_request::DelayHolder;
use crate::protocol::{Request, Response};
use longhaul_core::sanitize::OneLine;

#[derive(Debug)]
pub(super) struct NodeChangeLock {
    session: u64,
    by: String,
    since: SystemTime,
}

impl AgentDaemon<'_> {
    /// Answers lock requests, and rejects changes while another session has the lock. Returns
    /// `None` for all other requests.
    pub(super) fn answer_lock_request(
        &mut self,
        session: u64,
        request: &Request,
    ) -> Option<Response> {
        match (request, self.taken_by_other(session)) {
            (Request::Reserve { .. }, Some(taken)) => Some(taken),
            (Request::Reserve { by }, None) => {
                self.lock = Some(NodeChangeLock {
                    session,
                    by: OneLine(by).to_string(),
                    since: SystemTime::now(),
                });
                Some(Response::Reserved)
            }
            (Request::Release, _) => {
                self.release_lock(session);
                Some(Response::Released)
            }
            (
                Request::Apply { .. }
                | Request::Clear
                | Request::Replay(_)
                | Request::BeginReplay { .. }
                | Request::StopReplay
                | Request::TakeUp(_),
                Some(Response::Taken { by, since }),
            ) => {
                let message = format!("the node is being changed by {by} since {since}");
                Some(Response::Failed(message.into()))
            }
            _ => None,
        }
    }

    pub(super) fn hold(&mut self, session: u64, holder: DelayHolder) -> Response {
        let mut holds = self.holds.values();
        if let Some((other, since)) = holds.find(|(other, _)| other.token != holder.token) {
            return Response::Taken {
                by: OneLine(&other.by).to_string(),
                since: humantime::format_rfc3339_seconds(*since).to_string(),
            };
        }
        self.leases.hold(session);
        self.holds.insert(session, (holder, SystemTime::now()));
        Response::Reserved
    }

    /// Releases the lock if `session` has it.
    pub(super) fn release_lock(&mut self, session: u64) {
        self.lock.take_if(|lock| lock.session == session);
    }

    fn taken_by_other(&self, session: u64) -> Option<Response> {
        let lock = self.lock.as_ref().filter(|lock| lock.session != session)?;
        let since = humantime::format_rfc3339_seconds(lock.since).to_string();
        Some(Response::Taken {
            by: lock.by.clone(),
            since,
        })
    }
}
