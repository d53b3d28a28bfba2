//! The lock that gives one session the exclusive right to change the node.
//!
//! A command that changes several hosts locks all of them first, so that two commands never leave a
//! mix of their delays. The lock is released when its session ends for any reason.

use std::time::SystemTime;

use serde_json::Value;

use super::AgentDaemon;
use crate::hold_request::{DelayHolder, HoldRequest};
use crate::protocol::{Request, Response};
use crate::request_failure::RequestFailure;
use longhaul_core::sanitize::OneLine;

#[derive(Debug)]
pub(super) struct NodeChangeLock {
    session: u64,
    by: String,
    since: SystemTime,
}

/// The requests that change the node or its timeline.
const CHANGES: [&str; 6] = [
    "apply",
    "clear",
    "replay",
    "begin_replay",
    "stop_replay",
    "take_up",
];

impl AgentDaemon<'_> {
    /// Answers lock and hold requests, and rejects changes while another session has the lock.
    /// Returns `None` for all other requests.
    pub(super) fn answer_lock_request(
        &mut self,
        session: u64,
        request: &Value,
    ) -> Option<Response> {
        let name = request
            .as_str()
            .or_else(|| request.as_object()?.keys().next().map(String::as_str))?;
        match name {
            "reserve" => {
                let by = match longhaul_core::json::from_value(request.clone()) {
                    Ok(Request::Reserve { by }) => by,
                    Ok(_) => {
                        return Some(Response::Failed(RequestFailure::unknown_request("reserve")));
                    }
                    Err(error) => {
                        return Some(Response::Failed(RequestFailure::unknown_request(error)));
                    }
                };
                Some(self.taken_by_other(session).unwrap_or_else(|| {
                    self.lock = Some(NodeChangeLock {
                        session,
                        by: OneLine(by).to_string(),
                        since: SystemTime::now(),
                    });
                    Response::Reserved
                }))
            }
            "hold" => Some(match longhaul_core::json::from_value(request.clone()) {
                Ok(HoldRequest::Hold(holder)) => self.hold(session, holder),
                Err(error) => Response::Failed(RequestFailure::unknown_request(error)),
            }),
            "release" => {
                self.release_lock(session);
                Some(Response::Released)
            }
            name if CHANGES.contains(&name) => {
                self.taken_by_other(session).map(|taken| match taken {
                    Response::Taken { by, since } => Response::Failed(
                        format!("the node is being changed by {by} since {since}").into(),
                    ),
                    other => other,
                })
            }
            _ => None,
        }
    }

    fn hold(&mut self, session: u64, holder: DelayHolder) -> Response {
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
