//! Logs in to a lost node in the background, whenever its [`NodeLink`] allows it.

use std::convert::Infallible;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::sys::signal::SigSet;
use serde_json::Value;

use crate::agent_upgrade::{Push, SessionStarter};
use crate::clock::MonotonicClock;
use crate::observer::{MAX_SILENCE, PING_ID, ping};
use crate::session::{Session, SessionEvent};
use crate::{HostConnection, HostTestbed, RESPONSE_TIMEOUT, agent_push};
use longhaul_agent::protocol::ResponseMessage;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_link::{Attempt, Backoff, NodeLink};
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{Sessions, TestbedError};

const PING_INTERVAL: Duration = Duration::from_millis(500);

/// Lower bound on the time after which a silent session is replaced, which is half an interval.
const MIN_SILENCE: Duration = Duration::from_secs(2);

/// A session outside the rounds. It stops reading once its `events` are dropped.
struct StandbySession {
    session: Session,
    events: Receiver<(NodeIndex, SessionEvent)>,
}

impl StandbySession {
    /// Pings the agent, and waits for an answer. Fails with `Disconnected` if the session ends.
    fn ping(&mut self, timeout: Duration) -> Result<(), RecvTimeoutError> {
        ping(&self.session).or_log("cannot ping the agent");
        while let (_, SessionEvent::Line { line, .. }) = self.events.recv_timeout(timeout)? {
            let response = longhaul_core::json::from_slice::<ResponseMessage<Value>>(&line);
            if response.is_ok_and(|response| response.id == PING_ID) {
                self.session.has_answered = true;
                return Ok(());
            }
        }
        Err(RecvTimeoutError::Disconnected)
    }
}

pub(super) struct LoginThread {
    session: Receiver<Option<StandbySession>>,
    /// Dropping it ends the thread.
    _cancel: Sender<Infallible>,
}

struct RepeatedLogin {
    starter: SessionStarter,
    node: NodeIndex,
    clock: MonotonicClock,
    link: Arc<Mutex<NodeLink>>,
    backoff: Backoff,
    max_silence: Duration,
    boot_id: String,
}

impl RepeatedLogin {
    fn run(mut self, cancelled: &Receiver<Infallible>) -> Option<StandbySession> {
        loop {
            let (attempt, at) = lock(&self.link).next_attempt()?;
            let pause = at.saturating_duration_since(Instant::now());
            if cancelled.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return None;
            }

            let outcome = match attempt {
                Attempt::StartSession => self.log_in(),
                Attempt::ReadBootId => self.require_reboot().and_then(|()| self.log_in()),
            };
            match outcome {
                Ok(session) => {
                    lock(&self.link).on_session(Instant::now());
                    return Some(session);
                }
                Err(loss) => self.fail(loss),
            }
        }
    }

    fn fail(&self, mut loss: NodeLoss) {
        // The causes that ssh tells apart, and their pauses, do not apply to pods.
        if self.starter.ssh.is_exec() {
            loss.kind = LossKind::Other;
        }
        let name = &self.starter.inventory.hosts[self.node].name;
        tracing::debug!("[{name}] cannot reconnect: {}", loss.message);
        lock(&self.link).on_failure(Instant::now(), loss, self.backoff);
    }

    fn require_reboot(&self) -> Result<(), NodeLoss> {
        let host = &self.starter.inventory.hosts[self.node];
        if self.starter.ssh.read_boot_id(host)? == self.boot_id {
            return Err("it has been up since `longhaul panic`".to_owned().into());
        }
        Ok(())
    }

    /// Returns a silent session if it was merely slow.
    fn resume(&self, mut silent: StandbySession) -> Option<StandbySession> {
        match silent.ping(self.max_silence) {
            Ok(()) => return Some(silent),
            Err(RecvTimeoutError::Timeout) => {
                silent.session.wait_until(Instant::now());
                self.fail(NodeLoss::new(LossKind::Down, "it stays silent".to_owned()));
            }
            Err(RecvTimeoutError::Disconnected) => self.fail(self.starter.reap(silent.session)),
        }
        None
    }

    fn start(&mut self) -> Result<StandbySession, String> {
        let (sender, events) = channel();
        self.starter.incoming = sender;
        let session = self
            .starter
            .start(self.node, self.clock)
            .map_err(|error| error.to_string())?;
        Ok(StandbySession { session, events })
    }

    /// Returns a session whose agent has answered.
    fn log_in(&mut self) -> Result<StandbySession, NodeLoss> {
        let mut first = self.start()?;
        let began = Instant::now();
        let mut answer = first.ping(self.max_silence);
        if answer.is_ok() {
            // The first answer includes the start of the agent.
            let asked = Instant::now();
            answer = first.ping(self.max_silence);
            first.session.allowance = Duration::ZERO;
            first.session.allow_for(asked.elapsed());
        }

        while answer == Err(RecvTimeoutError::Timeout) {
            if began.elapsed() > RESPONSE_TIMEOUT {
                first.session.wait_until(Instant::now());
                break;
            }
            // `kubectl exec` may go on hanging after the API server has recovered.
            if self.starter.ssh.is_exec() {
                let mut second = self.start()?;
                if second.ping(self.max_silence).is_ok() {
                    return Ok(second);
                }
            }
            answer = first.ping(PING_INTERVAL);
        }
        if answer.is_ok() {
            return Ok(first);
        }

        let loss = self.starter.reap(first.session);
        // A host that was down at the start, or has been reinstalled, lacks the agent.
        let needs_copy = match loss.kind {
            LossKind::NoAgent => self.starter.push != Push::Never,
            LossKind::Other => self.starter.push.copies_first(),
            _ => false,
        };
        if needs_copy {
            let SessionStarter {
                inventory,
                ssh,
                version,
                ..
            } = &self.starter;
            let host = std::slice::from_ref(&inventory.hosts[self.node]);
            let mut outcome = Ok(());
            agent_push::push_all(host, std::slice::from_mut(&mut outcome), ssh, version)
                .map_err(|error| error.to_string())?;
            outcome?;
        }
        Err(loss)
    }
}

impl HostTestbed {
    /// Starts the thread of a lost node. It first waits for the `silent` session, if there is one.
    pub(crate) fn start_login(&mut self, node: NodeIndex, silent: Option<Session>) {
        let login = RepeatedLogin {
            starter: self.starter.clone(),
            node,
            clock: self.clock,
            link: Arc::clone(&self.recovery.nodes[node].link),
            backoff: self.backoff(node),
            max_silence: self.observer.interval.map_or(MAX_SILENCE, |interval| {
                (interval / 2).clamp(MIN_SILENCE, MAX_SILENCE)
            }),
            boot_id: self.boot_ids[node].clone(),
        };
        let silent = silent.map(|session| {
            let (sender, events) = channel();
            session.redirect(node, sender);
            StandbySession { session, events }
        });

        let may_log_in = self.may_log_in(node);
        let (cancel, cancelled) = channel();
        let (sender, session) = channel();
        let spawned = std::thread::Builder::new().spawn(move || {
            // Leave signals to the main thread, which may wait for them.
            SigSet::all().thread_block().or_log("cannot block signals");
            let mut session = silent.and_then(|silent| login.resume(silent));
            if session.is_none() && may_log_in {
                session = login.run(&cancelled);
            }
            // Sending fails if the login has been cancelled, which closes the session.
            drop(sender.send(session));
        });
        if spawned
            .or_log("cannot start a thread to reconnect")
            .is_some()
        {
            self.recovery.nodes[node].login = Some(LoginThread {
                session,
                _cancel: cancel,
            });
        }
    }

    /// Takes over the sessions of the threads that have succeeded, and returns their nodes.
    pub(super) fn adopt_logins(&mut self) -> Result<Vec<NodeIndex>, TestbedError> {
        let mut back = Vec::new();
        for node in 0..self.nodes.len() {
            let Some(login) = self.recovery.nodes[node].login.take() else {
                continue;
            };
            match login.session.try_recv() {
                Ok(Some(StandbySession { session, events })) => {
                    // The end of an earlier session must not be taken for that of the new one.
                    self.newly_lost();
                    session.redirect(node, self.starter.incoming.clone());
                    let has_ended = events
                        .try_iter()
                        .any(|(_, event)| matches!(event, SessionEvent::Ended));
                    self.connections[node] = HostConnection::Up(session);
                    if has_ended {
                        self.remove(node);
                    }
                    back.push(node);
                }
                Err(TryRecvError::Empty) => self.recovery.nodes[node].login = Some(login),
                Ok(None) | Err(TryRecvError::Disconnected) => {}
            }
        }

        self.greet(&back)?;
        Ok(back)
    }
}
