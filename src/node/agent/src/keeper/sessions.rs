//! Admits, serves and closes a keeper's sessions.

use std::io;
use std::time::Duration;

use serde::Serialize;

use super::{AgentDaemon, FIRST_SESSION, LeaseTime};
use crate::handshake::{CloseMessage, HandshakeReply, HandshakeRequest, InterfaceOwner, PROTOCOL};
use crate::interface_lock::SocketPeer;
use crate::line_io::LineStream;
use crate::protocol::{Response, ResponseMessage};
use crate::request_failure::RequestFailure;

/// Minimum lease duration. With a shorter lease, a session on a busy machine could be mistaken for
/// a dead one.
const MIN_LEASE: Duration = Duration::from_millis(100);

/// A connection to the keeper.
///
/// Its first line is a handshake, after which it has joined, waits for the keeper's exit, or is
/// closed. Only input after joining renews its lease. The end of its input releases its lease and
/// its locks at once, although the connection may stay open for responses.
pub(super) struct Session {
    pub(super) lines: LineStream,
    peer: SocketPeer,
    pub(super) joined: bool,
    /// True if the session has closed its input. Pending responses are still sent.
    pub(super) is_input_closed: bool,
    /// True if the session is waiting for the keeper to exit.
    awaits_exit: bool,
}

/// Returns `true` for the testbed name of `--containers`. Such lists may overlap.
fn is_container_list(testbed: &str) -> bool {
    testbed.strip_prefix("containers-").is_some_and(|digest| {
        digest.len() == 8 && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

impl AgentDaemon<'_> {
    pub(super) fn accept(&mut self) {
        let connected = self.listener.accept().and_then(|(stream, _)| {
            Ok((SocketPeer::from_stream(&stream)?, LineStream::new(stream)?))
        });
        match connected {
            Ok((peer, lines)) => {
                self.next_session += 1;
                let session = Session {
                    lines,
                    peer,
                    joined: false,
                    is_input_closed: false,
                    awaits_exit: false,
                };
                self.sessions.insert(self.next_session, session);
                // Give the connection a lease, so that it is closed soon if it sends nothing.
                self.leases
                    .join(self.next_session, self.hang_timeout, self.now());
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            // Out of descriptors. The listener stays readable, so ignore it until a session closes.
            Err(_) => self.is_out_of_files = true,
        }
    }

    pub(super) fn serve_session(&mut self, number: u64) {
        let now = self.now();
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        if session.is_input_closed && !session.lines.wants_to_write() {
            // No events were requested, so this is the peer hanging up.
            return self.drop_session(number);
        }
        let written = session.lines.flush();
        let before = session.lines.received();
        let (lines, end) = if session.is_input_closed {
            (Vec::new(), None)
        } else {
            session.lines.read_lines()
        };
        if session.joined && session.lines.received() > before {
            self.leases.renew(number, now);
        }
        for line in lines {
            match self.sessions.get(&number) {
                Some(session) if session.joined => self.handle_line(number, &line),
                Some(_) => self.greet(number, &line, now),
                None => return,
            }
        }
        if written.is_err() {
            self.drop_session(number);
        } else if let Some(error) = end {
            if error.kind() == io::ErrorKind::InvalidData {
                return self.dismiss(number, &error.to_string().into());
            }
            self.leave(number);
        }
    }

    fn greet(&mut self, number: u64, line: &[u8], now: LeaseTime) {
        let Some(peer) = self.sessions.get(&number).map(|session| session.peer) else {
            return;
        };
        let welcome = match longhaul_core::json::from_slice(line) {
            Err(error) => HandshakeReply::Refused {
                message: format!("invalid handshake: {error}"),
            },
            Ok(HandshakeRequest::Who) => HandshakeReply::Holder(self.holder()),
            Ok(_) if !peer.is_trusted() => {
                let user = peer.user();
                let own = &self.user;
                HandshakeReply::Refused {
                    message: format!("user {user} may not use an agent that user {own} started"),
                }
            }
            Ok(HandshakeRequest::End) => {
                self.shutdown_reason = Some(RequestFailure::stopped());
                HandshakeReply::Ending
            }
            Ok(HandshakeRequest::Join {
                protocol,
                testbed,
                lease_ms,
            }) => self.join(number, protocol, &testbed, lease_ms, now),
        };
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        session.joined = welcome == HandshakeReply::Joined;
        session.awaits_exit = welcome == HandshakeReply::Ending;
        let stays = session.joined || session.awaits_exit;
        let written = session.lines.write_json(&welcome);
        if !session.joined {
            self.leases.leave(number, now);
        }
        if written.is_err() || !stays {
            self.drop_session(number);
        }
    }

    fn join(
        &mut self,
        number: u64,
        protocol: u32,
        testbed: &str,
        lease_ms: u64,
        now: LeaseTime,
    ) -> HandshakeReply {
        let mut refusal = None;
        if protocol != PROTOCOL {
            refusal = Some(format!(
                "{} (this agent supports only version {PROTOCOL} of the handshake)",
                self.holder().refusal(),
            ));
        } else if testbed != self.config.testbed
            && !(is_container_list(testbed) && is_container_list(&self.config.testbed))
        {
            refusal = Some(self.holder().refusal());
        } else if self.shutdown_reason.is_some() {
            refusal = Some("the agent is shutting down".to_owned());
        }
        if let Some(message) = refusal {
            return HandshakeReply::Refused { message };
        }
        let lease = Duration::from_millis(lease_ms).max(MIN_LEASE);
        self.leases.join(number, lease, now);
        self.leases.leave(FIRST_SESSION, now);
        self.set_limit();
        HandshakeReply::Joined
    }

    pub(super) fn holder(&self) -> InterfaceOwner {
        let left = self
            .leases
            .detached_until()
            .and_then(|until| until.checked_sub(self.now()));
        let worker = self.worker.as_ref().map(|worker| &worker.process);
        let watchdog = self.watchdog.as_ref().map(|watchdog| &watchdog.process);
        let joined = self.sessions.values().filter(|session| session.joined);
        InterfaceOwner {
            interface: self.config.interface.clone(),
            testbed: self.config.testbed.clone(),
            user: self.user.clone(),
            since: self.started_at.clone(),
            keeper: nix::unistd::Pid::this().as_raw(),
            worker: worker.map(|process| process.pid().as_raw()),
            guardian: watchdog.map(|process| process.pid().as_raw()),
            sessions: joined.count(),
            detached_seconds: left.map(|left| left.as_secs()),
        }
    }

    /// Handles the end of a session's input. Its requests are still answered, but its measurements
    /// are cancelled.
    fn leave(&mut self, number: u64) {
        self.withdraw(number);
        if let Some(session) = self.sessions.get_mut(&number) {
            session.is_input_closed = true;
        }
        self.close_if_answered(number);
    }

    /// Releases a session's lease, change lock and in-use mark, and cancels its requests. The
    /// connection stays open.
    fn withdraw(&mut self, number: u64) {
        let now = self.now();
        self.leases.leave(number, now);
        self.release_lock(number);
        self.holds.remove(&number);
        self.set_limit();
        self.cancel_pending(|pending| pending.session() == Some(number));
    }

    /// Closes a session whose input has ended, once all its requests are answered. The last session
    /// stays open until the node has been cleared.
    pub(super) fn close_if_answered(&mut self, number: u64) {
        let Some(session) = self.sessions.get(&number) else {
            return;
        };
        let asked = self
            .pending
            .values()
            .any(|pending| pending.session() == Some(number));
        let last = !self.leases.wanted(self.now());
        if session.is_input_closed
            && !asked
            && !session.lines.wants_to_write()
            && !last
            && !session.awaits_exit
        {
            self.send_close(number, &"".into());
            self.drop_session(number);
        }
    }

    /// Sends a session the reason for closing it. An empty reason means a normal close.
    pub(super) fn send_close(&mut self, number: u64, why: &RequestFailure) {
        if let Some(session) = self.sessions.get_mut(&number) {
            let _ = session.lines.write_json(&CloseMessage {
                farewell: why.message.clone(),
                code: why.code,
            });
        }
    }

    pub(super) fn drop_session(&mut self, number: u64) {
        if self.sessions.remove(&number).is_some() {
            self.is_out_of_files = false;
            self.withdraw(number);
        }
    }

    pub(super) fn expire(&mut self, now: LeaseTime) {
        self.leases.expire_detached(now);
        for number in self.leases.expired(now) {
            self.leases.leave(number, now);
            if self.sessions.contains_key(&number) {
                self.dismiss(
                    number,
                    &"the session expired: it sent no heartbeat within the lease timeout".into(),
                );
            }
        }
    }

    /// Fails a session's pending requests with the reason `why`, and closes it.
    pub(super) fn dismiss(&mut self, number: u64, why: &RequestFailure) {
        let asked = self
            .pending
            .values()
            .filter(|pending| pending.session() == Some(number));
        for id in asked
            .filter_map(super::PendingRequest::id)
            .collect::<Vec<_>>()
        {
            self.answer(number, id, Response::Failed(why.clone()));
        }
        self.send_close(number, why);
        self.drop_session(number);
    }

    /// Sends a response that comes from the keeper itself rather than from the worker.
    pub(super) fn answer(&mut self, number: u64, id: u64, response: Response) {
        self.send_line(number, &ResponseMessage::new(id, response));
    }

    pub(super) fn send_line(&mut self, number: u64, line: &impl Serialize) {
        let Some(session) = self.sessions.get_mut(&number) else {
            return;
        };
        if session.lines.write_json(line).is_err() {
            self.drop_session(number);
        }
    }

    /// Sets the timeout for detecting hung processes to the shortest session lease.
    fn set_limit(&mut self) {
        self.hang_timeout = self.leases.shortest().unwrap_or(self.hang_timeout);
        if let Some(watchdog) = &mut self.watchdog {
            watchdog.heartbeat.set_limit(self.hang_timeout);
        }
    }
}
