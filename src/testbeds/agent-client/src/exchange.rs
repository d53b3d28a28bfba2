//! Sends requests through the hosts' sessions, and matches the responses to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::Value;

use super::observer::{finish_probes, ping};
use super::session::SessionEvent;
use super::{HostConnection, HostTestbed, TimedResponse};
use longhaul_agent::protocol::{CancelMessage, RequestMessage, ResponseMessage};
use longhaul_core::log::{self, Verbosity};
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::TestbedError;

/// Maps each request ID to the index of its answer, the host, and the send time.
type PendingRequests = BTreeMap<u64, (usize, NodeIndex, u64)>;

impl HostTestbed {
    /// Sends a request if the host is connected. Returns the request's ID and send time.
    pub(super) fn send(
        &mut self,
        node: NodeIndex,
        request: impl Serialize,
    ) -> Result<(u64, u64), TestbedError> {
        self.last_id += 1;
        let id = self.last_id;
        let log = Verbosity::current();
        let line = serde_json::to_string(&RequestMessage { id, request, log })?;
        let asked_ns = self.clock.now_ns();
        if let HostConnection::Up(session) = &self.connections[node] {
            tracing::trace!(host = %self.nodes[node].name, id, request = %excerpt(&line), "ask");
            session.send(line);
        }
        Ok((id, asked_ns))
    }

    /// Sends requests concurrently and waits up to `timeout`. Answers are in request order.
    pub(super) fn ask_values(
        &mut self,
        requests: Vec<(NodeIndex, impl Serialize)>,
        timeout: Duration,
    ) -> Result<Vec<Result<TimedResponse, String>>, TestbedError> {
        let mut answers = BTreeMap::new();
        let mut waiting = PendingRequests::new();
        for (index, (node, request)) in requests.into_iter().enumerate() {
            if let HostConnection::Lost(loss) = &self.connections[node] {
                answers.insert(index, Err(loss.message.clone()));
                continue;
            }
            let (id, asked_ns) = self.send(node, request)?;
            waiting.insert(id, (index, node, asked_ns));
        }
        let deadline = Instant::now() + timeout;
        let mut silences = BTreeMap::new();
        let mut next_ping = self.observer.next_ping();
        while !waiting.is_empty() {
            let left = deadline
                .min(next_ping)
                .saturating_duration_since(Instant::now());
            match self.incoming.recv_timeout(left) {
                Ok((node, SessionEvent::Line { line, at_ns })) => {
                    if let Some(silence) = silences.remove(&node)
                        && let HostConnection::Up(session) = &mut self.connections[node]
                    {
                        session.allow_for(silence);
                    }
                    // Lines that are not answers come from the host's shell; late answers have no
                    // waiting request.
                    let Ok(line) = longhaul_core::json::from_slice::<ResponseMessage<Value>>(&line)
                    else {
                        continue;
                    };
                    log::show(self.nodes[node].name.as_str(), &line.log);
                    let asked = waiting.get(&line.id).filter(|(_, asked, _)| *asked == node);
                    let Some((index, _, asked_ns)) = asked.copied() else {
                        continue;
                    };
                    waiting.remove(&line.id);
                    if let HostConnection::Up(session) = &mut self.connections[node] {
                        session.has_answered = true;
                    }
                    let ms = at_ns.saturating_sub(asked_ns) as f64 / 1e6;
                    tracing::trace!(host = %self.nodes[node].name, id = line.id, ms, "answer");
                    let response = TimedResponse {
                        value: line.response,
                        asked_ns,
                        answered_ns: at_ns,
                    };
                    answers.insert(index, Ok(response));
                }
                Ok((node, SessionEvent::Ended)) => drop(self.remove(node)),
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => {
                    self.ping_or_give_up(&waiting, &mut silences)?;
                    next_ping = self.observer.next_ping();
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
            waiting.retain(|_, (index, node, _)| match &self.connections[*node] {
                HostConnection::Up(_) => true,
                HostConnection::Lost(loss) => {
                    answers.insert(*index, Err(loss.message.clone()));
                    false
                }
            });
        }
        for (cancel, (index, node, _)) in waiting {
            let why = format!("no answer within {timeout:?}; the host or its agent may be hung");
            if let HostConnection::Up(session) = &self.connections[node] {
                session.send(serde_json::to_string(&CancelMessage { cancel })?);
            }
            // Each further request would make the other hosts wait as long again.
            if self.is_refreshing {
                self.lose(node, &why);
            }
            answers.insert(index, Err(why));
        }
        if self.observer.interval.is_some() {
            self.start_logins();
        }
        Ok(answers.into_values().collect())
    }

    /// Tells hung hosts from busy ones, if this command measures periodically. Silence is counted
    /// in calls, so that a suspension of this process does not add to it.
    fn ping_or_give_up(
        &mut self,
        waiting: &PendingRequests,
        silences: &mut BTreeMap<NodeIndex, Duration>,
    ) -> Result<(), TestbedError> {
        let Some(limit) = self.observer.answer_timeout() else {
            return Ok(());
        };
        let overdue_run = self.observer.take_overdue_run();
        let awaited: BTreeSet<NodeIndex> = waiting.values().map(|(_, node, _)| *node).collect();
        for node in awaited {
            let session = match &self.connections[node] {
                HostConnection::Up(session) if session.has_answered => session,
                _ => continue,
            };
            if let Some(run) = overdue_run {
                finish_probes(session, run)?;
            }
            let silence = *silences
                .entry(node)
                .and_modify(|silence| *silence += self.observer.ping_interval())
                .or_default();
            if silence.is_zero() {
                ping(session)?;
            } else if silence >= limit + session.allowance {
                for (&cancel, _) in waiting.iter().filter(|(_, request)| request.1 == node) {
                    session.send(serde_json::to_string(&CancelMessage { cancel })?);
                }
                self.set_aside(node, silence);
            }
        }
        Ok(())
    }
}
