//! Serves the nodes of a central line. Each connection has a thread, which parses its requests so
//! that the threads that handle packets only have to install them.
#![allow(unsafe_code)] // Received descriptors arrive as plain numbers.

use std::io::{self, BufRead, BufReader, IoSliceMut, Write};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};

use super::threads::LineThreads;
use super::{Request, Response, from_row};
use crate::capture::{CaptureSockets, MAX_SOCKETS};
use crate::command_queue::{DelayLineCommand, SenderHandle};
use crate::frame_emitter::FrameEmitter;
use crate::interface_sender::InterfaceSender;
use crate::sender_limit::SenderLimit;
use crate::{LineError, schedule};

const STACK_SIZE: usize = 256 << 10;
/// Time to wait after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);

/// Runs a central line for the nodes that connect to `listener`. Returns only if it fails.
pub fn serve(listener: &UnixListener) -> Result<(), LineError> {
    let threads = Arc::new(Mutex::new(LineThreads::default()));
    for stream in listener.incoming() {
        let stream = match stream {
            Ok(stream) => stream,
            Err(error) if is_transient(&error) => {
                thread::sleep(ACCEPT_PAUSE);
                continue;
            }
            Err(source) => {
                return Err(LineError::kernel(
                    "accept a connection to",
                    "the delay line",
                    source,
                ));
            }
        };
        let threads = Arc::clone(&threads);
        // If there is no thread, or the connection fails, the node sees it close.
        let builder = thread::Builder::new().stack_size(STACK_SIZE);
        builder
            .spawn(move || serve_connection(&stream, threads))
            .or_log("cannot start a thread for a node");
    }
    Ok(())
}

/// Returns `true` for an error of `accept` that concerns one connection, or a passing shortage.
fn is_transient(error: &io::Error) -> bool {
    use libc::{ECONNABORTED, EINTR, EMFILE, ENFILE, ENOBUFS, ENOMEM, EPROTO};
    matches!(
        error.raw_os_error(),
        Some(ECONNABORTED | EINTR | EMFILE | ENFILE | ENOBUFS | ENOMEM | EPROTO)
    )
}

fn serve_connection(mut stream: &UnixStream, threads: Arc<Mutex<LineThreads>>) -> io::Result<()> {
    let mut connection = Connection {
        threads,
        sockets: receive_sockets(stream)?,
        handle: None,
    };
    for line in BufReader::new(stream).split(b'\n') {
        let response = match longhaul_core::json::from_slice(&line?) {
            Ok(request) => connection
                .answer(request)
                .unwrap_or_else(|error| match error {
                    LineError::Stopped { reason } => Response::Failed(reason),
                    other => Response::Failed(other.to_string()),
                }),
            Err(error) => Response::Failed(format!("cannot read a request: {error}")),
        };
        let mut line = serde_json::to_vec(&response)?;
        line.push(b'\n');
        stream.write_all(&line)?;
    }
    Ok(())
}

/// Reads the first byte of a connection, and returns the descriptors that are attached to it.
fn receive_sockets(stream: &UnixStream) -> io::Result<Vec<OwnedFd>> {
    let mut byte = [0];
    let mut parts = [IoSliceMut::new(&mut byte)];
    let mut space = nix::cmsg_space!([RawFd; MAX_SOCKETS + 3]);
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(stream.as_raw_fd(), &mut parts, Some(&mut space), flags)?;
    let mut sockets = Vec::new();
    // The list is truncated if this process has too many open files, which `attach` reports.
    for control in message.cmsgs().into_iter().flatten() {
        if let ControlMessageOwned::ScmRights(numbers) = control {
            // SAFETY: the kernel has just installed these descriptors for this call.
            sockets.extend(
                numbers
                    .into_iter()
                    .map(|number| unsafe { OwnedFd::from_raw_fd(number) }),
            );
        }
    }
    Ok(sockets)
}

struct Connection {
    threads: Arc<Mutex<LineThreads>>,
    /// The node's sockets, until it attaches them.
    sockets: Vec<OwnedFd>,
    handle: Option<SenderHandle>,
}

impl Connection {
    fn answer(&mut self, request: Request) -> Result<Response, LineError> {
        match request {
            Request::Attach {
                config,
                neighbours,
                paths,
                has_limit,
            } => {
                let mut sockets = std::mem::take(&mut self.sockets);
                let limit = sockets.pop_if(|_| has_limit);
                if sockets.len() < 3 {
                    let reason =
                        "the central delay line has too many open files; raise `ulimit -Hn`";
                    return Ok(Response::Failed(reason.to_owned()));
                }
                let emit = FrameEmitter::from_socket(sockets.remove(0), &config.emit)?
                    .with_egress(sockets.remove(0));
                let schedule = schedule(&config, emit.framing()?, &neighbours);
                let interface = config.capture;
                let capture = Arc::new(CaptureSockets { interface, sockets });
                let (id, commands) = lock(&self.threads).add_sender()?;
                let mut sender = InterfaceSender::new(id, capture, &emit, schedule);
                sender.limit = limit.map(SenderLimit::new);
                self.handle = Some(SenderHandle::attach(
                    &commands,
                    sender,
                    emit,
                    &from_row(paths),
                )?);
            }
            Request::SetPaths(paths) => self.handle()?.set_paths(&from_row(paths))?,
            Request::SetLinks(hops) => self.handle()?.set_links(hops)?,
            Request::SetEgress(egress) => egress.store(&self.handle()?.shared),
            Request::Counters => {
                let handle = self.handle()?;
                // The counters of a thread that has ended would look like those of an idle one.
                handle.commands.check()?;
                return Ok(Response::Counters(Box::new(handle.counters())));
            }
            Request::Detach => self.handle = None,
            Request::ReadLinks { with_history } => {
                let commands = lock(&self.threads).start(0)?;
                let links = commands.ask(|reply| DelayLineCommand::ReadLinks {
                    with_history,
                    reply,
                })?;
                return Ok(Response::Links(links));
            }
            Request::RecordLinks { step } => {
                let commands = lock(&self.threads).start(0)?;
                commands.ask(|reply| DelayLineCommand::RecordLinks(step, reply))?;
            }
        }
        Ok(Response::Done)
    }

    fn handle(&self) -> Result<&SenderHandle, LineError> {
        self.handle.as_ref().ok_or_else(|| LineError::Stopped {
            reason: "this node is not attached to the central delay line".to_owned(),
        })
    }
}
