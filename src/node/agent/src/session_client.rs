//! The front of a session: the client process that a command or `ssh` starts.
//!
//! It connects to the keeper (the agent's daemon) of its interface, starting one if necessary, and
//! relays lines in both directions until either side closes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::Pid;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::handshake::CloseMessage;
use super::interface_lock::SocketPeer;
use super::join::join;
use super::keeper::{DaemonConfig, HostKernel};
use super::line_io::{LineStream, write_json};
use super::process_control::ready;
use super::protocol::{HeartbeatMessage, Response, ResponseMessage, is_alive};
use super::request_failure::{EXIT_STOPPED, FailureCode, RequestFailure};
use super::{awake, daemon_upgrade, pod_namespaces};

/// Interval between checks that the pod still exists.
const POD_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const POD_ENDED: &str = "the pod has terminated";

#[derive(Debug, Clone, Copy)]
pub(crate) struct SessionOptions {
    /// True if a running keeper (the agent's daemon) should be replaced before the session starts.
    pub(crate) renew: bool,
    /// True if the CPUs should be kept awake while packets are delayed, until the agent's daemon
    /// exits.
    pub(crate) keep_awake: bool,
}

/// Serves one session from `input` to `output`. A session in a `pod` ends with the pod.
///
/// Returns the exit code: 0 if the input ended and every request was answered, [`EXIT_STOPPED`]
/// after `longhaul panic`, and 2 if the session could not start or continue for another reason.
pub(crate) fn run(
    config: &DaemonConfig,
    options: SessionOptions,
    pod: Option<IpAddr>,
    host: &mut dyn HostKernel,
    input: OwnedFd,
    output: &mut dyn Write,
) -> io::Result<u8> {
    let input = File::from(input);
    if options.renew
        && let Err(error) = daemon_upgrade::renew(config, host)
    {
        return refuse(&error.to_string().into(), &input, output);
    }
    match join(config, host) {
        Ok(stream) => {
            if options.keep_awake {
                awake::start_beside(Pid::from_raw(SocketPeer::from_stream(&stream)?.pid))?;
            }
            relay(config, pod, stream, &input, output)
        }
        Err(error) => refuse(&error.to_string().into(), &input, output),
    }
}

/// The session's requests that have no answer yet.
#[derive(Debug, Default)]
struct PendingRequests {
    ids: BTreeSet<u64>,
    /// Bytes received after the last newline.
    rest: Vec<u8>,
}

/// The ID of a request or response. Lines without an ID are answered with ID 0.
#[derive(Deserialize)]
struct MessageHeader {
    id: u64,
    #[serde(alias = "response")]
    #[allow(dead_code)] // Only its presence matters.
    request: IgnoredAny,
}

impl PendingRequests {
    /// Records the requests in `bytes` as unanswered, and returns the complete lines.
    fn record(&mut self, bytes: &[u8]) -> Vec<Vec<u8>> {
        let known = self.rest.len();
        self.rest.extend_from_slice(bytes);
        // Search only the new bytes, as a long line arrives in many parts.
        let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') else {
            return Vec::new();
        };
        let rest = self.rest.split_off(known + end + 1);
        let mut whole = std::mem::replace(&mut self.rest, rest);
        whole.pop();
        let lines: Vec<Vec<u8>> = whole
            .split(|byte| *byte == b'\n')
            .map(<[u8]>::to_vec)
            .collect();
        self.ids
            .extend(lines.iter().filter_map(|line| line_id(line)));
        lines
    }

    fn answered(&mut self, line: &[u8]) {
        if let Some(id) = line_id(line) {
            self.ids.remove(&id);
        }
    }
}

fn line_id(line: &[u8]) -> Option<u64> {
    let line: MessageHeader = longhaul_core::json::from_slice(line).ok()?;
    Some(line.id)
}

#[derive(PartialEq)]
enum PollSource {
    Input,
    Keeper,
}

/// Relays lines between the client and the agent's daemon until the daemon closes the connection.
fn relay(
    config: &DaemonConfig,
    pod: Option<IpAddr>,
    stream: UnixStream,
    input: &File,
    output: &mut dyn Write,
) -> io::Result<u8> {
    let mut keeper = LineStream::new(stream)?;
    let mut pending = PendingRequests::default();
    let mut is_open = true;
    let mut close_reason = None;
    loop {
        let mut files = vec![(PollSource::Keeper, keeper.poll_fd(true))];
        if is_open {
            files.push((
                PollSource::Input,
                PollFd::new(input.as_fd(), PollFlags::POLLIN),
            ));
        }
        let ready = ready(files, pod.map_or(Duration::MAX, |_| POD_CHECK_INTERVAL))?;
        if pod.is_some_and(pod_namespaces::is_gone) {
            close_reason = Some(RequestFailure::from(POD_ENDED));
            break;
        }
        if ready.contains(&PollSource::Input) {
            let bytes = read_some(input)?;
            pending.record(&bytes);
            is_open = !bytes.is_empty();
            // A write error is detected later, when the connection closes.
            let _ = keeper.write_bytes(&bytes);
        }
        let written = keeper.flush();
        if !is_open && !keeper.wants_to_write() {
            let _ = keeper.stream().shutdown(std::net::Shutdown::Write);
        }
        if !ready.contains(&PollSource::Keeper) && written.is_ok() {
            continue;
        }
        let (lines, end) = keeper.read_lines();
        for line in lines {
            if let Some(line) = CloseMessage::read(&line) {
                close_reason = Some(RequestFailure {
                    message: line.farewell,
                    code: line.code,
                });
            } else {
                pending.answered(&line);
                output.write_all(&[&line[..], b"\n"].concat())?;
            }
        }
        output.flush()?;
        if end.is_some() || written.is_err() {
            break;
        }
    }
    if close_reason == Some("".into()) && pending.ids.is_empty() {
        return Ok(0);
    }
    let why = close_reason.unwrap_or_else(|| {
        let scope = crate::host_protocol::daemon_scope(&config.interface);
        format!("the agent daemon for {scope} exited, and its delays were removed").into()
    });
    fail_all(is_open.then_some(input), pending, &why, output)?;
    Ok(if why.code == FailureCode::Stopped {
        EXIT_STOPPED
    } else {
        2
    })
}

/// Fails all unanswered requests with the reason `why`, including those still waiting in `input`.
fn fail_all(
    input: Option<&File>,
    mut pending: PendingRequests,
    why: &RequestFailure,
    output: &mut dyn Write,
) -> io::Result<()> {
    if let Some(input) = input {
        record_remaining(input, &mut pending)?;
    }
    for id in pending.ids {
        fail(id, why, output)?;
    }
    let _ = writeln!(io::stderr(), "error: {why}");
    Ok(())
}

/// Reads the requests still waiting in `input` into `pending`, so that they also get a response.
fn record_remaining(input: &File, pending: &mut PendingRequests) -> io::Result<()> {
    let mut fds = [PollFd::new(input.as_fd(), PollFlags::POLLIN)];
    while poll(&mut fds, PollTimeout::ZERO)? > 0 {
        let bytes = read_some(input).unwrap_or_default();
        if bytes.is_empty() {
            break;
        }
        pending.record(&bytes);
    }
    Ok(())
}

/// Reads the available bytes, blocking if there are none. Returns an empty vector at the end of the
/// input.
fn read_some(mut input: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0u8; 16 * 1024];
    loop {
        match input.read(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            length => {
                bytes.truncate(length?);
                return Ok(bytes);
            }
        }
    }
}

/// Rejects every request with the message `why`, until the input ends. Used when no session could
/// be opened.
fn refuse(why: &RequestFailure, input: &File, output: &mut dyn Write) -> io::Result<u8> {
    let _ = writeln!(io::stderr(), "error: {why}");
    let mut pending = PendingRequests::default();
    loop {
        let bytes = read_some(input)?;
        if bytes.is_empty() {
            return Ok(2);
        }
        for line in pending.record(&bytes) {
            if let Some(beat) = HeartbeatMessage::read(&line) {
                write_json(output, &beat)?;
            } else if !is_alive(&line) {
                fail(line_id(&line).unwrap_or_default(), why, output)?;
            }
        }
    }
}

fn fail(id: u64, why: &RequestFailure, output: &mut dyn Write) -> io::Result<()> {
    let response = Response::Failed(why.clone());
    write_json(output, &ResponseMessage::new(id, response))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracks_requests_split_across_reads() {
        let mut pending = PendingRequests::default();
        assert_eq!(pending.record(br#"{"id":1,"req"#), [] as [Vec<u8>; 0]);
        let lines = pending.record(b"uest\":\"ready\"}\n{\"alive\":true}\n{\"id\":2,");
        assert_eq!(lines.len(), 2);
        assert_eq!(pending.ids, BTreeSet::from([1]));
        pending.record(b"\"request\":\"clear\"}\n{\"id\":3}\n");
        pending.answered(br#"{"id":1,"response":"ready"}"#);
        assert_eq!(pending.ids, BTreeSet::from([2]));
    }
}
