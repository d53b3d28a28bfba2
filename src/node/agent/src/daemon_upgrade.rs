//! Replaces an interface's keeper (the agent's daemon) with one of this version, without
//! interrupting the delays.

use std::io::{self, BufRead, BufReader, Read};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::net::UnixStream;
use std::thread::sleep;
use std::time::Duration;

use super::handshake::{HandshakeReply, HandshakeRequest, InterfaceOwner, UnexpectedReply};
use super::interface_lock;
use super::interim_process::{InterimProcess, InterimProcessError};
use super::join::{DaemonConnectError, ask, join};
use super::keeper::{DaemonConfig, HostKernel};
use super::line_io::write_json;
use super::protocol::{RequestMessage, ResponseMessage};
use crate::protocol::{ReplayPhase, Request, Response};
use longhaul_core::units::Delay;
use longhaul_shaping::{Backend, BackendChoice, Impairment, Row, RowPath};

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(super) enum UpgradeError {
    #[error(
        "cannot replace the agent while another command is using {0}; try again when that command \
         has finished"
    )]
    InUse(String),
    #[error(
        "cannot replace the agent while a replay is running on {0}; try again when the replay has \
         finished"
    )]
    Replaying(String),
    #[error("the agent of interface {0} did not report its delays")]
    NoStatus(String),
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

/// Replaces the interface's daemon with a new one that has the same impairments and expiry time. A
/// temporary process delays packets in between. Does nothing unless there are detached delays,
/// which outlive their session.
pub(super) fn renew(config: &DaemonConfig, host: &mut dyn HostKernel) -> Result<(), UpgradeError> {
    let interface = &config.interface;
    // If another testbed owns the interface, joining reports that later.
    let Some(holder) = holder(config)?.filter(|holder| holder.testbed == config.testbed) else {
        return Ok(());
    };
    if holder.sessions > 0 {
        return Err(UpgradeError::InUse(interface.clone()));
    }
    let Some(seconds) = holder.detached_seconds else {
        return Ok(());
    };
    let Response::Status(status) = BlockingSession::join(config, host)?.ask(Request::Status)?
    else {
        return Err(UpgradeError::NoStatus(interface.clone()));
    };
    if let Some(ReplayPhase::Armed | ReplayPhase::Running) =
        status.replay.map(|replay| replay.phase)
    {
        return Err(UpgradeError::Replaying(interface.clone()));
    }

    host.probe_early();
    let backend = match status.backend {
        Some(Backend::Netem) => BackendChoice::Netem,
        Some(Backend::Userspace) => BackendChoice::Userspace,
        None => return replace(config, host, seconds, None),
    };
    let interim = InterimProcess::start(host, &status.row)?;
    let apply = Request::Apply {
        row: status.row,
        backend,
    };
    let replaced = drain(config, host, &interim, backend)
        .and_then(|()| replace(config, host, seconds, Some(apply)));
    let ended = interim.end(host);
    replaced.and(ended.map_err(UpgradeError::from))
}

/// Stops the keeper and starts another one, which executes `apply` and keeps the delays for
/// `seconds`.
fn replace(
    config: &DaemonConfig,
    host: &mut dyn HostKernel,
    seconds: u64,
    apply: Option<Request>,
) -> Result<(), UpgradeError> {
    end(config)?;
    let mut session = BlockingSession::join(config, host)?;
    if let Some(apply) = apply {
        session.ask(apply).map_err(|why| UpgradeError::Reapply {
            interface: config.interface.clone(),
            why: Box::new(why),
        })?;
    }
    session
        .ask(Request::Detach {
            seconds: seconds.max(1),
        })
        .map(|_| ())
}

/// Waits until the old keeper has no queued packets, as it would send them early or drop them on
/// exit.
///
/// The old keeper's filters see no packets once the interim process runs. Its capture program runs
/// before the interim's filters, but lets packets pass once its row selects none.
fn drain(
    config: &DaemonConfig,
    host: &mut dyn HostKernel,
    interim: &InterimProcess,
    backend: BackendChoice,
) -> Result<(), UpgradeError> {
    sleep(interim.longest);
    BlockingSession::join(config, host)?.ask(Request::Apply {
        row: idle_row(),
        backend,
    })?;
    sleep(interim.longest);
    Ok(())
}

/// Returns a row that selects no packet. An empty one would end the delay line, which then sends
/// its queued packets at once.
fn idle_row() -> Row {
    let unspecified = IpAddr::V4(Ipv4Addr::UNSPECIFIED).into();
    let impairment = Impairment::delay(Delay::from_millis(1));
    Row {
        paths: vec![RowPath::to(&[unspecified], impairment)],
        ..Row::default()
    }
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
        let stream = join(config, host)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self(BufReader::new(stream)))
    }

    fn ask(&mut self, request: Request) -> Result<Response, UpgradeError> {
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
        let answer: ResponseMessage<Response> =
            longhaul_core::json::from_str(&answer).map_err(io::Error::from)?;
        match answer.response {
            Response::Failed(why) => Err(UpgradeError::Rejected(why.message)),
            response => Ok(response),
        }
    }
}
