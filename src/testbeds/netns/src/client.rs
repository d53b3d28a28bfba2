//! The client of a lab: starts, finds and stops labs, and queries and enters their nodes.

mod interface;

use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use nix::sys::socket::MsgFlags;
use serde::Serialize;

use super::addressing::{self, MAX_LAB_NODES};
pub use super::control_protocol::HostNetworkAccess;
use super::control_protocol::{
    ClientMessage, LabConfig, LabInfo, LabOptions, LabRequest, LabResponse, LabResponseMessage,
    StartResult,
};
use super::lab_lookup::connection_error;
use super::lab_process::HOLDER_COMMAND;
use super::preflight::{killed_by_seccomp, require_proc};
use super::uplink_error::UplinkError;
use super::{holder_error, registry, uplink};
use longhaul_agent::line_io::write_json;
use longhaul_agent::peer_version::{PROTOCOL, PeerVersion};
use longhaul_agent::process_control::receive_files;
use longhaul_agent::protocol::Request;
use longhaul_core::child::{Child, Start};
use longhaul_core::log::{self, Verbosity};
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeIndex, NodeName, lookup};
use longhaul_core::units::Span;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::own_process::own_program;
use longhaul_testbed::{ErrorKind, Standalone, TestbedError};

/// How long the lab's holder (its supervising process) may be silent before it is pinged. After a
/// second such period it counts as hung. The holder supervises the agents itself, so every request
/// eventually gets a response or an error.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long a lab's agent may be silent before it is killed and its node cleared.
/// [`LEASE_VARIABLE`] overrides it.
const LEASE: Span = Span::from_millis(10_000);

/// Environment variable that sets how long the agents of a new lab may be silent, such as `2s`.
const LEASE_VARIABLE: &str = "LONGHAUL_LAB_LEASE";

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A connection to a running lab. Dropping the connection that started the lab stops the lab,
/// unless the lab was detached.
pub struct Lab {
    info: LabInfo,
    reader: BufReader<UnixStream>,
    partial: Vec<u8>,
    next_id: u64,
    holder: Option<Child>,
    uplink_warning: Option<Message>,
}

impl Lab {
    /// Starts a lab and waits until all nodes and agents are ready. `environment` is passed to the
    /// agents.
    pub fn start(
        name: &str,
        names: &[NodeName],
        source: &str,
        environment: Vec<(String, String)>,
    ) -> Result<Self, TestbedError> {
        Self::start_with(name, names, source, environment, None)
    }

    /// Like [`start`](Self::start), but connects the lab to the host's network if `host_access` is
    /// given.
    pub fn start_with(
        name: &str,
        names: &[NodeName],
        source: &str,
        environment: Vec<(String, String)>,
        host_access: Option<HostNetworkAccess>,
    ) -> Result<Self, TestbedError> {
        let options = LabOptions {
            outside: host_access,
            ..LabOptions::default()
        };
        Self::start_with_options(name, names, source, environment, options)
    }

    pub fn start_with_options(
        name: &str,
        names: &[NodeName],
        source: &str,
        environment: Vec<(String, String)>,
        options: LabOptions,
    ) -> Result<Self, TestbedError> {
        // `wrap` starts its uplink itself, as it also works without one.
        let has_uplink = options.outside.is_some() && !options.is_wrapper;
        if names.len() > MAX_LAB_NODES {
            return Err(format!(
                "a lab supports at most {MAX_LAB_NODES} nodes, but this matrix has {}; use a \
                 subset of its nodes",
                names.len()
            )
            .into());
        }
        registry::check_name(name)?;
        require_proc()?;
        let config = LabConfig {
            info: LabInfo {
                name: name.to_owned(),
                nodes: addressing::nodes(names),
                source: source.to_owned(),
                holder: 0,
                since: humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string(),
                program: PeerVersion::own(),
                mtu: options.mtu.unwrap_or_default(),
            },
            environment,
            lease_ms: lease()?,
            log: Verbosity::current(),
            options,
        };
        tracing::debug!(nodes = names.len(), "starting lab `{name}`");
        let (stream, mut child) = spawn_holder(&config).map_err(lost)?;
        let mut reader = BufReader::new(stream);
        let mut line = String::new();
        reader.read_line(&mut line).map_err(lost)?;
        if let Ok(StartResult::Log(lines)) = longhaul_core::json::from_str(&line) {
            log::show("lab", &lines);
            line.clear();
            reader.read_line(&mut line).map_err(lost)?;
        }
        reader.get_ref().set_read_timeout(None).map_err(lost)?;
        match longhaul_core::json::from_str(&line) {
            Ok(StartResult::Ready(info)) => {
                let mut lab = Self {
                    info,
                    reader,
                    partial: Vec::new(),
                    next_id: 0,
                    holder: Some(child),
                    uplink_warning: None,
                };
                if has_uplink {
                    lab.uplink_warning = uplink::start(name).map_err(UplinkError::for_option)?;
                }
                Ok(lab)
            }
            Ok(StartResult::Failed { message }) => Err(message.into()),
            Ok(StartResult::Refused { message }) => {
                Err(TestbedError::new(ErrorKind::NoUserNamespaces, message))
            }
            Ok(StartResult::Log(_)) | Err(_) => {
                let status = child.wait().map_err(lost)?;
                if status.signal() == Some(libc::SIGSYS) {
                    return Err(killed_by_seccomp());
                }
                Err(holder_error(format_args!(
                    "exited before the lab was up ({status})"
                )))
            }
        }
    }

    /// Connects to the running lab `name`.
    pub fn connect(name: &str) -> Result<Self, TestbedError> {
        let stream = UnixStream::connect(registry::socket_path(name)?)
            .map_err(|error| connection_error(name, &error))?;
        let mut lab = Self {
            info: LabInfo::default(),
            reader: BufReader::new(stream),
            partial: Vec::new(),
            next_id: 0,
            holder: None,
            uplink_warning: None,
        };
        match lab.exchange(LabRequest::Info)? {
            LabResponse::Info(info) => lab.info = info,
            other => return Err(unexpected(other)),
        }
        Ok(lab)
    }

    /// Returns the warning of the uplink, if this connection has started one.
    pub fn uplink_warning(&self) -> Option<Message> {
        self.uplink_warning.clone()
    }

    pub fn info(&self) -> &LabInfo {
        &self.info
    }

    /// Returns the index of the node with this name, host name or number.
    pub fn find_node(&self, node: &str) -> Result<NodeIndex, TestbedError> {
        let LabInfo { name, nodes, .. } = &self.info;
        let found = longhaul_testbed::port::node_matching::find(nodes, node);
        found.ok_or_else(|| {
            let hint = lookup::suggest(node, nodes.iter().map(|known| known.name.as_str()));
            let hint = hint.map_or_default(|hint| format!("; {hint}"));
            let nodes = name_list(nodes);
            format!("lab `{name}` has no node `{node}`; its nodes are {nodes}{hint}").into()
        })
    }

    /// Returns the namespaces of a node, for running a program in it.
    pub fn namespaces(&mut self, node: NodeIndex) -> Result<NodeNamespaces, TestbedError> {
        let id = self.send(LabRequest::<()>::Enter { node })?;
        let (line, files) = receive_files(self.reader.get_ref().as_fd(), MsgFlags::empty())
            .map_err(|errno| lost(errno.into()))?;
        if line.is_empty() {
            return Err(gone());
        }
        let answer: LabResponseMessage =
            longhaul_core::json::from_slice(&line).map_err(|error| lost(error.into()))?;
        match answer.tell {
            LabResponse::Namespaces if answer.id == id => {
                let namespaces = NodeNamespaces::from_fds(files);
                namespaces.ok_or_else(|| holder_error("did not send the node's namespaces"))
            }
            other => Err(unexpected(other)),
        }
    }

    /// Returns the namespaces of the lab's NAT gateway, which exists only if the lab has outside
    /// access.
    pub fn gateway(&mut self) -> Result<NodeNamespaces, TestbedError> {
        self.namespaces(self.info.nodes.len())
    }

    pub fn detach(mut self) -> Result<LabInfo, TestbedError> {
        match self.exchange(LabRequest::Detach)? {
            LabResponse::Done => {}
            other => return Err(unexpected(other)),
        }
        // Do not wait for the holder, as the lab outlives this process.
        self.holder = None;
        Ok(self.info.clone())
    }

    /// Stops the lab and waits until its last process has exited.
    pub fn stop(mut self) -> Result<(), TestbedError> {
        self.shut_down()
    }

    pub fn check(&mut self) -> Result<(), TestbedError> {
        self.exchange(LabRequest::Info).map(|_| ())
    }

    /// Sends a request that has no result.
    pub(super) fn perform(&mut self, request: LabRequest<&Request>) -> Result<(), TestbedError> {
        match self.exchange(request)? {
            LabResponse::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    pub fn gaps(&mut self) -> Result<Vec<longhaul_testbed::port::DelayGap>, TestbedError> {
        match self.exchange(LabRequest::Gaps)? {
            LabResponse::Gaps(gaps) => Ok(gaps),
            other => Err(unexpected(other)),
        }
    }

    pub fn wait_for_end(&mut self) {
        let _ = io::copy(&mut self.reader, &mut io::sink());
    }

    /// Fails for a lab of another protocol, which can only be listed and stopped.
    pub(super) fn require_own_protocol(&self) -> Result<(), TestbedError> {
        if self.info.program.is_compatible() {
            return Ok(());
        }
        Err(TestbedError::new(
            ErrorKind::Unsupported,
            self.info.other_protocol(),
        ))
    }

    pub(super) fn exchange(
        &mut self,
        ask: LabRequest<&Request>,
    ) -> Result<LabResponse, TestbedError> {
        let id = self.send(ask)?;
        loop {
            let answer = self.receive()?;
            if answer.id == id {
                return Ok(answer.tell);
            }
        }
    }

    fn send(&mut self, ask: LabRequest<impl Serialize>) -> Result<u64, TestbedError> {
        if !ask.is_in_every_protocol() {
            self.require_own_protocol()?;
        }
        self.next_id += 1;
        let id = self.next_id;
        let log = Verbosity::current();
        // A timeline is too long to be held as text.
        let mut output = BufWriter::new(self.reader.get_mut());
        let message = ClientMessage {
            id,
            ask,
            log,
            protocol: PROTOCOL,
        };
        serde_json::to_writer(&mut output, &message).map_err(|error| lost(error.into()))?;
        output.write_all(b"\n").map_err(lost)?;
        output.flush().map_err(lost)?;
        Ok(id)
    }

    /// Waits for the next message from the lab's holder process, without a time limit as long as it
    /// responds to pings.
    fn receive(&mut self) -> Result<LabResponseMessage, TestbedError> {
        self.reader
            .get_ref()
            .set_read_timeout(Some(TIMEOUT))
            .map_err(lost)?;
        let mut pinged = false;
        loop {
            match self.reader.read_until(b'\n', &mut self.partial) {
                Ok(_) => break,
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut
                    ) =>
                {
                    if pinged {
                        return Err(holder_error("is not responding"));
                    }
                    pinged = true;
                    // Ping the holder. The reply is ignored.
                    self.send(LabRequest::<()>::Info)?;
                }
                Err(error) => return Err(lost(error)),
            }
        }
        self.reader.get_ref().set_read_timeout(None).map_err(lost)?;
        let line = std::mem::take(&mut self.partial);
        if line.is_empty() {
            return Err(gone());
        }
        longhaul_core::json::from_slice(&line).map_err(|error| lost(error.into()))
    }
}

/// Returns how long the agents of a new lab may be silent, in milliseconds.
fn lease() -> Result<u64, TestbedError> {
    let lease = match std::env::var(LEASE_VARIABLE) {
        Ok(text) => text
            .parse::<Span>()
            .map_err(|error| format!("{LEASE_VARIABLE}: {error}"))?,
        Err(_) => LEASE,
    };
    Ok((lease.as_nanos() / 1_000_000).max(100))
}

impl Drop for Lab {
    fn drop(&mut self) {
        if let Some(mut holder) = self.holder.take() {
            // Closing the socket makes the holder exit. Wait for it, so that nothing is left
            // behind.
            let _ = self.reader.get_ref().shutdown(std::net::Shutdown::Both);
            holder.reap();
        }
    }
}

fn name_list(nodes: &[Node]) -> String {
    const SHOWN: usize = 12;
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    match names.split_at_checked(SHOWN) {
        Some((shown, more @ [_, ..])) => format!("{} and {} more", shown.join(", "), more.len()),
        _ => names.join(", "),
    }
}

fn spawn_holder(config: &LabConfig) -> io::Result<(UnixStream, Child)> {
    let (local, remote) = UnixStream::pair()?;
    let mut command = own_program();
    command
        .arg(HOLDER_COMMAND)
        .stdin(Stdio::from(OwnedFd::from(remote)))
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let child = command.start()?;
    local.set_read_timeout(Some(START_TIMEOUT))?;
    write_json(&mut &local, config)?;
    Ok((local, child))
}

/// Waits until a lab has exited, even though its processes are not children of this process.
fn wait_until_gone(
    liveness: &registry::LivenessHandle,
    info: &LabInfo,
) -> Result<(), TestbedError> {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !liveness.has_ended() {
        if Instant::now() > deadline {
            let process = info.holder;
            return Err(holder_error(format_args!(
                "(PID {process}) did not exit in time"
            )));
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

fn gone() -> TestbedError {
    holder_error("has exited, so the lab is down")
}

#[allow(clippy::needless_pass_by_value)] // The signature that `map_err` needs.
fn lost(error: io::Error) -> TestbedError {
    holder_error(format_args!("cannot be reached: {error}"))
}

pub(super) fn unexpected(tell: LabResponse) -> TestbedError {
    match tell {
        LabResponse::Failed { message } => message.into(),
        other => holder_error(format_args!("sent an unexpected response: {other:?}")),
    }
}
