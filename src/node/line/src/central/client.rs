//! The connection to a central line.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, IoSlice, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::{Request, Response, to_row};
use crate::capture::CaptureSockets;
use crate::frame_emitter::FrameEmitter;
use crate::sender_output::EgressUse;
use crate::{LineConfig, LineCounters, LineError, LinkUsage, Neighbour, sender_limit};
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_core::units::Span;
use longhaul_shaping::{Hop, Impairment, PacketSelector};

/// Timeout for a reply. It allows for a thousand nodes that change their paths at once.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to a central line. Dropping it sends the node's held packets at once.
#[derive(Debug)]
pub struct Client {
    /// The stream, or the reason why it is out of step.
    stream: Mutex<Result<BufReader<UnixStream>, String>>,
    /// The sockets that emit. The node keeps them open, so that the nodes close their sockets in
    /// parallel when the lab ends.
    emit: Option<[std::os::fd::OwnedFd; 2]>,
}

fn stopped(cause: impl std::fmt::Display) -> LineError {
    LineError::Stopped {
        reason: format!("the lab's central delay line does not respond ({cause}); restart the lab"),
    }
}

impl Client {
    pub fn connect(socket: &Path) -> Result<Self, LineError> {
        let stream = UnixStream::connect(socket).map_err(stopped)?;
        stream.set_read_timeout(Some(TIMEOUT)).map_err(stopped)?;
        stream.set_write_timeout(Some(TIMEOUT)).map_err(stopped)?;
        Ok(Self {
            stream: Mutex::new(Ok(BufReader::new(stream))),
            emit: None,
        })
    }

    /// Sends the first byte of the connection, with `files` attached.
    fn greet(&self, files: &[RawFd]) -> Result<(), LineError> {
        let stream = lock(&self.stream);
        let socket = stream.as_ref().map_err(stopped)?.get_ref().as_raw_fd();
        let rights = [ControlMessage::ScmRights(files)];
        let rights = if files.is_empty() { &[][..] } else { &rights };
        let parts = [IoSlice::new(b"\n")];
        sendmsg::<()>(socket, &parts, rights, MsgFlags::MSG_NOSIGNAL, None).map_err(stopped)?;
        Ok(())
    }

    /// Hands a node's sockets over to the central line.
    pub(crate) fn attach(
        &mut self,
        (capture, emit): (&CaptureSockets, FrameEmitter),
        config: &LineConfig,
        neighbours: &[Neighbour],
        paths: &BTreeMap<PacketSelector, Impairment>,
    ) -> Result<(), LineError> {
        let emit = emit.into_sockets()?;
        let limit = sender_limit::open_setting();
        let sockets = emit.iter().chain(&capture.sockets).chain(&limit);
        self.greet(&sockets.map(AsRawFd::as_raw_fd).collect::<Vec<_>>())?;
        self.ask(&Request::Attach {
            config: config.clone(),
            neighbours: neighbours.to_vec(),
            paths: to_row(paths),
            has_limit: limit.is_some(),
        })?;
        self.emit = Some(emit);
        Ok(())
    }

    pub(crate) fn set_paths(
        &self,
        paths: &BTreeMap<PacketSelector, Impairment>,
    ) -> Result<(), LineError> {
        self.ask(&Request::SetPaths(to_row(paths))).map(drop)
    }

    pub(crate) fn set_links(&self, hops: Vec<Arc<Hop>>) -> Result<(), LineError> {
        self.ask(&Request::SetLinks(hops)).map(drop)
    }

    pub(crate) fn set_egress(&self, egress: EgressUse) -> Result<(), LineError> {
        self.ask(&Request::SetEgress(egress)).map(drop)
    }

    pub(crate) fn counters(&self) -> Result<LineCounters, LineError> {
        match self.ask(&Request::Counters)? {
            Response::Counters(counters) => Ok(*counters),
            other => Err(stopped(format_args!("unexpected reply {other:?}"))),
        }
    }

    fn ask(&self, request: &Request) -> Result<Response, LineError> {
        let mut stream = lock(&self.stream);
        match exchange(stream.as_mut().map_err(stopped)?, request) {
            Ok(Response::Failed(reason)) => Err(LineError::Stopped { reason }),
            Ok(response) => Ok(response),
            Err(error) => {
                *stream = Err(error.to_string());
                Err(stopped(error))
            }
        }
    }
}

fn exchange(stream: &mut BufReader<UnixStream>, request: &Request) -> io::Result<Response> {
    let mut line = serde_json::to_vec(request)?;
    line.push(b'\n');
    stream.get_mut().write_all(&line)?;
    line.clear();
    if stream.read_until(b'\n', &mut line)? == 0 {
        return Err(io::Error::other("it closed the connection"));
    }
    Ok(longhaul_core::json::from_slice(&line)?)
}

impl Drop for Client {
    fn drop(&mut self) {
        if self.emit.is_some() {
            // A line that has ended holds no packets.
            self.ask(&Request::Detach)
                .or_log("cannot detach from the central line");
        }
    }
}

fn ask_once(socket: &Path, request: &Request) -> Result<Response, LineError> {
    let client = Client::connect(socket)?;
    client.greet(&[])?;
    client.ask(request)
}

/// Returns the use of all links that the central line at `socket` has had.
pub fn read_links(socket: &Path, with_history: bool) -> Result<Vec<LinkUsage>, LineError> {
    match ask_once(socket, &Request::ReadLinks { with_history })? {
        Response::Links(links) => Ok(links),
        other => Err(stopped(format_args!("unexpected reply {other:?}"))),
    }
}

/// Makes the central line at `socket` record the use of its links from now on, in intervals of at
/// least `step`.
pub fn record_links(socket: &Path, step: Span) -> Result<(), LineError> {
    ask_once(socket, &Request::RecordLinks { step }).map(drop)
}
