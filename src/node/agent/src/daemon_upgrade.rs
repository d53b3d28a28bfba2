//! Replaces an interface's keeper (the agent's daemon) with one of this version, without
//! interrupting the delays.

use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::Value;

use super::handshake::{HandshakeReply, HandshakeRequest, InterfaceOwner, UnexpectedReply};
use super::interface_lock;
use super::interim_process::{InterimProcess, InterimProcessError};
use super::join::{DaemonConnectError, ask, join};
use super::keeper::{DaemonConfig, HostKernel};
use super::line_io::write_json;
use super::predecessor::PredecessorState;
use super::protocol::{Request, RequestMessage, ResponseMessage};
use longhaul_shaping::BackendChoice;

/// Timeout for a response, and the lease of the session that waits for the queues to drain.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(super) enum UpgradeError {
    #[error(
        "cannot replace the agent while another command is using {0}; try again when that command \
         has finished, or end it and the delays with `longhaul panic`"
    )]
    InUse(String),
    #[error(
        "cannot replace the agent while a replay is running on {0}; try again when the replay has \
         finished, or end it with `longhaul panic`"
    )]
    Replaying(String),
    #[error("cannot read the delays of the running agent: {0}; end it with `longhaul panic`")]
    Unreadable(serde_json::Error),
    #[error("the delays of {interface} could not be reapplied: {why}")]
    Reapply { interface: String, why: Box<Self> },
    #[error("cannot replace the agent daemon: {0}")]
    Io(#[from] io::Error),
    /// The keeper has rejected a request, with this message.
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Unexpected(#[from] UnexpectedReply),
    #[error(transparent)]
    Join(#[from] DaemonConnectError),
    #[error(transparent)]
    Interim(#[from] InterimProcessError),
}

/// Replaces the interface's keeper with a new one that has the same impairments, rules, members
/// and ends. A temporary process delays packets in between.
pub(super) fn renew(config: &DaemonConfig, host: &mut dyn HostKernel) -> Result<(), UpgradeError> {
    let interface = &config.interface;
    let Some(holder) = holder(config)? else {
        return Ok(());
    };
    let ends_at = Instant::now()
        + holder
            .detached_seconds
            // The keeper rounds down.
            .map_or(Duration::ZERO, |seconds| Duration::from_secs(seconds + 1));

    // The keeper refuses another testbed.
    let mut old = BlockingSession::join(config, host)?;
    let by = "an upgrade of the agent".to_owned();
    if holder.sessions > 0 || old.ask(Request::Reserve { by })? != "reserved" {
        return Err(UpgradeError::InUse(interface.clone()));
    }
    let state =
        PredecessorState::read(&old.ask(Request::Status)?).map_err(UpgradeError::Unreadable)?;
    if state.is_replaying() {
        return Err(UpgradeError::Replaying(interface.clone()));
    }
    let Some(backend) = state.backend() else {
        return end(config);
    };

    host.probe_early();
    let settings = state.settings().cloned().unwrap_or_default();
    let interim = InterimProcess::start(host, state.intent.row(), &settings)?;
    let replaced = drain(&mut old, &state, interim.longest).and_then(|()| {
        end(config)?;
        restore(config, host, &state, backend, ends_at).map_err(|why| UpgradeError::Reapply {
            interface: interface.clone(),
            why: Box::new(why),
        })
    });
    let ended = interim.end(host, &settings);
    replaced.and(ended.map_err(UpgradeError::from))
}

/// Waits until the old keeper has no queued packets, as it would send them early or drop them on
/// exit.
///
/// The old keeper's filters see no packets once the interim process runs. Its capture program runs
/// before the interim's capture, but lets packets pass once its row selects none.
fn drain(
    old: &mut BlockingSession,
    state: &PredecessorState,
    longest: Duration,
) -> Result<(), UpgradeError> {
    sleep(longest);
    old.ask(state.idle_request())?;
    sleep(longest);
    Ok(())
}

/// Starts a keeper with `state`. Its network lasts until `ends_at`, and its rules keep their ends.
fn restore(
    config: &DaemonConfig,
    host: &mut dyn HostKernel,
    state: &PredecessorState,
    backend: BackendChoice,
    ends_at: Instant,
) -> Result<(), UpgradeError> {
    let mut new = BlockingSession::join(config, host)?;
    let mut intent = state.intent.clone();
    intent.host = state.settings().cloned().map(Box::new);
    new.ask(Request::Apply { intent, backend })?;
    let seconds = ends_at.saturating_duration_since(Instant::now()).as_secs();
    new.ask(Request::Detach {
        seconds,
        may_shorten: false,
    })
    .map(drop)
}

/// Returns the description of the interface's keeper, if there is one.
fn holder(config: &DaemonConfig) -> Result<Option<InterfaceOwner>, UpgradeError> {
    match greet(config, &HandshakeRequest::Who)? {
        Some((_, HandshakeReply::Holder(holder))) => Ok(Some(holder)),
        Some((_, other)) => Err(UnexpectedReply(Box::new(other)).into()),
        None => Ok(None),
    }
}

/// Ends the keeper and waits until it has cleared the node.
fn end(config: &DaemonConfig) -> Result<(), UpgradeError> {
    match greet(config, &HandshakeRequest::End)? {
        Some((mut stream, HandshakeReply::Ending)) => {
            stream.set_read_timeout(Some(TIMEOUT))?;
            stream.read_to_end(&mut Vec::new())?;
            Ok(())
        }
        Some((_, HandshakeReply::Refused { message })) => Err(UpgradeError::Rejected(message)),
        Some((_, other)) => Err(UnexpectedReply(Box::new(other)).into()),
        None => Ok(()),
    }
}

fn greet(
    config: &DaemonConfig,
    handshake: &HandshakeRequest,
) -> Result<Option<(UnixStream, HandshakeReply)>, UpgradeError> {
    let Some(stream) = interface_lock::connect(&config.interface)? else {
        return Ok(None);
    };
    let welcome = ask(&stream, handshake, TIMEOUT)?;
    Ok(Some((stream, welcome)))
}

/// A session that sends one request at a time.
struct BlockingSession(BufReader<UnixStream>);

impl BlockingSession {
    fn join(config: &DaemonConfig, host: &mut dyn HostKernel) -> Result<Self, UpgradeError> {
        let config = DaemonConfig {
            lease: TIMEOUT,
            ..config.clone()
        };
        let stream = join(&config, host)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self(BufReader::new(stream)))
    }

    fn ask(&mut self, request: impl Serialize) -> Result<Value, UpgradeError> {
        write_json(
            self.0.get_mut(),
            &RequestMessage {
                id: 1,
                request,
                log: None,
            },
        )?;
        let mut answer = String::new();
        self.0.read_line(&mut answer)?;
        let answer: ResponseMessage<Value> =
            longhaul_core::json::from_str(&answer).map_err(io::Error::from)?;
        match answer.response["failed"]["message"].as_str() {
            Some(why) => Err(UpgradeError::Rejected(why.to_owned())),
            None => Ok(answer.response),
        }
    }
}
