//! A lab's event loop: relays requests to agents and responses to clients until the lab ends.

mod forwarding;
mod replay_line;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags};
use nix::sys::signalfd::SignalFd;
use nix::sys::socket::MsgFlags;
use nix::sys::wait::{WaitPidFlag, waitpid};

use self::replay_line::ReplayLine;
use super::control_protocol::{
    ClientMessage, LabInfo, LabRequest, LabResponse, LabResponseMessage, RequestHeader,
};
use super::delay_gap_log::DelayGapLog;
use super::job_evidence::EvidenceCollector;
use super::lock_queue::LockQueue;
use longhaul_agent::lease::LeaseTime;
use longhaul_agent::line_io::LineStream;
use longhaul_agent::peer_version::PROTOCOL;
use longhaul_agent::process_control::{ProcessHandle, ready, send_files};
use longhaul_agent::protocol::{CancelMessage, ResponseMessage};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_agent::supervised_process::SupervisedProcess;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::TestbedError;
use longhaul_testbed::network_namespace::NodeNamespaces;

const FIRST_CLIENT: u64 = 0;

/// The operations on a lab's nodes that the relay cannot perform through its sockets.
pub(super) trait NodeOperations {
    /// Returns the namespaces of a node. The index after the last node refers to the gateway, if
    /// any.
    fn namespaces(&self, node: NodeIndex) -> io::Result<NodeNamespaces>;
    /// Clears the delays of a node whose agent has exited unexpectedly.
    fn agent_died(&self, node: NodeIndex);
    fn loopback_servers(&self) -> Vec<(NodeIndex, std::net::SocketAddr)>;
    fn reset_abandoned(&self) -> io::Result<()>;
    fn raise_tcp_buffers(&self, bytes_in_flight: u64) -> Result<(), TestbedError>;
}

/// The sockets of a lab and its in-flight requests.
///
/// Clients choose their request IDs independently, so the relay renumbers each request and restores
/// the ID in the response. When a client disconnects, its entries in `pending` are cancelled, and
/// when an agent exits, they fail. An agent is never restarted: its node is cleared, and `gap_log`
/// records the gap.
pub(super) struct RequestRelay<'a> {
    info: LabInfo,
    host: &'a dyn NodeOperations,
    listener: UnixListener,
    clients: BTreeMap<u64, LineStream>,
    next_client: u64,
    /// The agent of each node; `None` after it has exited.
    agents: Vec<Option<SupervisedProcess>>,
    /// The reason for each agent's exit, such as `has ended`.
    exit_reasons: BTreeMap<NodeIndex, String>,
    gap_log: DelayGapLog,
    evidence: Option<EvidenceCollector>,
    /// Requests that agents have yet to answer, by the relay's request ID.
    pending: BTreeMap<u64, PendingRequest>,
    next_request: u64,
    lock_queue: LockQueue,
    /// How long an agent, or a client that holds the lab's lock, may be silent.
    lease: Duration,
    /// The origin of every `LeaseTime`.
    epoch: Instant,
    /// Time of the next check for silent agents and an expired lab lock.
    next_check: LeaseTime,
    is_out_of_files: bool,
    /// True if the lab outlives the client that started it.
    detached: bool,
    stopping: bool,
}

const CHECKS_PER_LEASE: u32 = 6;

/// Timeout for starting an agent. It is long because many agents start at once.
const AGENT_START_TIMEOUT: Duration = Duration::from_secs(120);

const AGENT_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

struct PendingRequest {
    client: u64,
    id: u64,
    node: NodeIndex,
}

#[derive(Clone, Copy)]
enum PollSource {
    Signals,
    Listener,
    Client(u64),
    Agent(NodeIndex),
}

impl<'a> RequestRelay<'a> {
    /// Creates a relay. `agents` are in node order, and `listener` accepts further clients.
    pub(super) fn new(
        info: LabInfo,
        host: &'a dyn NodeOperations,
        listener: UnixListener,
        first_client: UnixStream,
        agents: Vec<(UnixStream, ProcessHandle)>,
        lease: Duration,
        evidence: Option<EvidenceCollector>,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let agents = agents
            .into_iter()
            .map(|(stream, process)| {
                SupervisedProcess::new(process, stream, AGENT_START_TIMEOUT, LeaseTime::ZERO)
                    .map(Some)
            })
            .collect::<io::Result<_>>()?;
        let clients = BTreeMap::from([(FIRST_CLIENT, LineStream::new(first_client)?)]);
        Ok(Self {
            info,
            host,
            listener,
            clients,
            next_client: FIRST_CLIENT + 1,
            agents,
            exit_reasons: BTreeMap::new(),
            gap_log: DelayGapLog::default(),
            evidence,
            pending: BTreeMap::new(),
            next_request: 0,
            lock_queue: LockQueue::default(),
            lease,
            epoch: Instant::now(),
            next_check: LeaseTime::ZERO,
            is_out_of_files: false,
            detached: false,
            stopping: false,
        })
    }

    /// Runs until a client stops the lab or the client that started it goes away without detaching
    /// it.
    pub(super) fn run(&mut self, signals: &SignalFd) -> io::Result<()> {
        while !self.stopping {
            let sources = self.wait(signals)?;
            if let Some(evidence) = &mut self.evidence {
                evidence.expire();
            }
            for source in sources {
                match source {
                    PollSource::Signals => reap(signals),
                    PollSource::Listener => self.accept(),
                    PollSource::Client(client) => self.serve_client(client),
                    PollSource::Agent(node) => self.serve_agent(node),
                }
            }
            self.check_leases();
        }
        Ok(())
    }

    fn wait(&self, signals: &SignalFd) -> io::Result<Vec<PollSource>> {
        let mut accepts = PollFlags::empty();
        accepts.set(PollFlags::POLLIN, !self.is_out_of_files);
        let signals = PollFd::new(signals.as_fd(), PollFlags::POLLIN);
        let mut files = vec![
            (PollSource::Signals, signals),
            (
                PollSource::Listener,
                PollFd::new(self.listener.as_fd(), accepts),
            ),
        ];
        for (client, lines) in &self.clients {
            files.push((PollSource::Client(*client), lines.poll_fd(true)));
        }
        for (node, agent) in self.agents.iter().enumerate() {
            if let Some(agent) = agent {
                files.push((PollSource::Agent(node), agent.lines.poll_fd(true)));
            }
        }
        let to_check = self.next_check.saturating_sub(self.epoch.elapsed());
        let to_expiry = self
            .evidence
            .as_ref()
            .and_then(EvidenceCollector::time_to_expiry);
        ready(files, to_check.min(to_expiry.unwrap_or(Duration::MAX)))
    }

    fn accept(&mut self) {
        match self
            .listener
            .accept()
            .and_then(|(stream, _)| LineStream::new(stream))
        {
            Ok(lines) => {
                self.clients.insert(self.next_client, lines);
                self.next_client += 1;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            // Out of descriptors. The listener stays readable, so ignore it until a client
            // disconnects.
            Err(_) => self.is_out_of_files = true,
        }
    }

    fn serve_client(&mut self, client: u64) {
        let Some(lines) = self.clients.get_mut(&client) else {
            return;
        };
        let written = lines.flush();
        let (requests, end) = lines.read_lines();
        self.lock_queue.touch(client, self.epoch.elapsed());
        for request in requests {
            self.handle_line(client, request);
        }
        if written.is_err() || end.is_some() {
            self.drop_client(client);
        }
    }

    fn handle_line(&mut self, client: u64, line: Vec<u8>) {
        if let Some(replay) = ReplayLine::parse(&line) {
            let forwarded = self.forward(client, replay.id, replay.node, |agent, id| {
                agent.write_owned(replay.readdress(line, id))
            });
            if let Err(message) = forwarded {
                self.fail(client, replay.id, message);
            }
            return;
        }
        match longhaul_core::json::from_slice(&line) {
            Ok(message) => self.handle(client, message),
            Err(error) => {
                // The ID can be parsed even if the request is from another version.
                let id =
                    longhaul_core::json::from_slice(&line).map_or(0, |RequestHeader { id }| id);
                self.fail(client, id, RequestFailure::invalid_request(error).message);
            }
        }
    }

    fn drop_client(&mut self, client: u64) {
        self.clients.remove(&client);
        self.is_out_of_files = false;
        self.lock_queue.leave(client, self.epoch.elapsed());
        self.grant_lock();
        for (cancel, pending) in self.take_pending(|pending| pending.client == client) {
            if let Some(agent) = &mut self.agents[pending.node] {
                // As with requests, a write error is detected later as the end of the stream.
                let _ = agent.lines.write_json(&CancelMessage { cancel });
            }
        }
        self.stopping |= client == FIRST_CLIENT && !self.detached;
    }

    fn handle(&mut self, client: u64, line: ClientMessage) {
        if line.protocol != PROTOCOL && !line.ask.is_in_every_protocol() {
            return self.fail(client, line.id, self.info.other_protocol());
        }

        let response = match line.ask {
            LabRequest::Info => LabResponse::Info(self.info.clone()),
            LabRequest::Gaps => LabResponse::Gaps(self.gap_log.gaps().to_vec()),
            LabRequest::Evidence => {
                LabResponse::Evidence(self.evidence.as_mut().map(EvidenceCollector::report))
            }
            LabRequest::Fault(notice) => {
                if let Some(evidence) = &mut self.evidence {
                    evidence.note(notice);
                }
                LabResponse::Done
            }
            LabRequest::LoopbackServers => {
                LabResponse::LoopbackServers(self.host.loopback_servers())
            }
            LabRequest::ResetAbandoned => match self.host.reset_abandoned() {
                Ok(()) => LabResponse::Done,
                Err(error) => LabResponse::Failed {
                    message: format!(
                        "cannot reset closed connections, which needs CONFIG_INET_DIAG_DESTROY: {error}"
                    ),
                },
            },
            LabRequest::RaiseTcpBuffers(bytes) => match self.host.raise_tcp_buffers(bytes) {
                Ok(()) => LabResponse::Done,
                Err(error) => LabResponse::Failed {
                    message: error.to_string(),
                },
            },
            LabRequest::Relay { node, request } => {
                match self.relay(client, line.id, node, &request, line.log) {
                    Ok(()) => return,
                    Err(message) => LabResponse::Failed { message },
                }
            }
            LabRequest::Enter { node } => match self.enter(client, line.id, node) {
                Ok(()) => return,
                Err(error) => LabResponse::Failed {
                    message: format!(
                        "cannot open the namespaces of node {}: {error}",
                        number(node)
                    ),
                },
            },
            LabRequest::Reserve => {
                self.lock_queue
                    .reserve(client, line.id, self.epoch.elapsed());
                return self.grant_lock();
            }
            LabRequest::Release => {
                self.lock_queue.leave(client, self.epoch.elapsed());
                self.grant_lock();
                LabResponse::Done
            }
            LabRequest::Detach => {
                self.detached = true;
                LabResponse::Done
            }
            LabRequest::Stop => {
                self.stopping = true;
                return;
            }
        };
        self.respond(client, line.id, response);
    }

    fn enter(&mut self, client: u64, id: u64, node: NodeIndex) -> io::Result<()> {
        let namespaces = self.host.namespaces(node)?.into_fds();
        let Some(lines) = self.clients.get(&client) else {
            return Ok(());
        };
        let mut line = serde_json::to_vec(&LabResponseMessage {
            id,
            tell: LabResponse::Namespaces,
            log: Vec::new(),
        })?;
        line.push(b'\n');
        let files: Vec<RawFd> = namespaces.iter().map(AsRawFd::as_raw_fd).collect();
        let socket = lines.stream().as_fd();
        Ok(send_files(socket, &line, &files, MsgFlags::empty())?)
    }

    fn serve_agent(&mut self, node: NodeIndex) {
        let Some(agent) = self.agents[node].as_mut() else {
            return;
        };
        let (responses, has_ended) = agent.read(self.epoch.elapsed(), self.lease);
        for response in responses {
            let Ok(line) =
                longhaul_core::json::from_slice::<ResponseMessage<serde_json::Value>>(&response)
            else {
                continue;
            };
            self.gap_log
                .observe(&self.info.nodes[node].name, &line.response);
            if let Some(evidence) = &mut self.evidence {
                evidence.observe_response(node, &line.response);
            }
            if let Some(PendingRequest { client, id, .. }) = self.pending.remove(&line.id) {
                let ResponseMessage { response, log, .. } = line;
                let tell = LabResponse::Relayed { response };
                self.send(client, &LabResponseMessage { id, tell, log });
            }
        }
        if has_ended {
            self.remove_agent(node, "has exited");
        }
    }

    /// Pings silent agents, kills unresponsive ones, and expires an idle client's lock.
    fn check_leases(&mut self) {
        let now = self.epoch.elapsed();
        if now < self.next_check {
            return;
        }
        self.next_check = now + self.lease / CHECKS_PER_LEASE;
        let mut hanging = Vec::new();
        for (node, agent) in self.agents.iter_mut().enumerate() {
            let hangs = agent
                .as_mut()
                .is_some_and(|agent| agent.hangs(now, self.next_request));
            hanging.extend(hangs.then_some(node));
        }
        let what = format!(
            "did not respond for {} and was killed",
            humantime::format_duration(self.lease)
        );
        for node in hanging {
            self.remove_agent(node, &what);
        }
        let busy: BTreeSet<u64> = self
            .pending
            .values()
            .map(|pending| pending.client)
            .collect();
        self.lock_queue
            .expire(self.lease, now, |client| busy.contains(&client));
        self.grant_lock();
    }

    /// Notifies the client that has just acquired the lock, if any.
    fn grant_lock(&mut self) {
        if let Some(evidence) = &mut self.evidence {
            evidence.commit();
        }
        while let Some((client, id)) = self.lock_queue.take_grant() {
            self.respond(client, id, LabResponse::Done);
        }
    }

    fn remove_agent(&mut self, node: NodeIndex, what: &str) {
        if let Some(agent) = self.agents[node].take() {
            agent.process.kill();
            // The agent may still finish its current step; the node is cleared after that.
            agent.process.ends_within(AGENT_EXIT_TIMEOUT);
        }
        self.host.agent_died(node);
        self.exit_reasons.insert(node, what.to_owned());
        let name = &self.info.nodes[node].name;
        self.gap_log
            .record(name, format!("has lost its delays: its agent {what}"));
        let message = format!("the agent of node `{name}` {what}; its delays are removed");
        for (_, pending) in self.take_pending(|pending| pending.node == node) {
            self.fail(pending.client, pending.id, message.clone());
        }
    }

    fn take_pending(
        &mut self,
        is_taken: impl Fn(&PendingRequest) -> bool,
    ) -> Vec<(u64, PendingRequest)> {
        let taken = self.pending.iter().filter(|(_, pending)| is_taken(pending));
        let numbers: Vec<u64> = taken.map(|(number, _)| *number).collect();
        numbers
            .into_iter()
            .filter_map(|number| Some((number, self.pending.remove(&number)?)))
            .collect()
    }

    fn fail(&mut self, client: u64, id: u64, message: String) {
        self.respond(client, id, LabResponse::Failed { message });
    }

    fn respond(&mut self, client: u64, id: u64, tell: LabResponse) {
        let log = Vec::new();
        self.send(client, &LabResponseMessage { id, tell, log });
    }

    fn send(&mut self, client: u64, message: &LabResponseMessage) {
        let Some(lines) = self.clients.get_mut(&client) else {
            return;
        };
        if lines.write_json(message).is_err() {
            self.drop_client(client);
        }
    }
}

impl Drop for RequestRelay<'_> {
    /// Kills the agents while their sockets are still open. Otherwise each would first clear its
    /// node, which takes seconds for hundreds of nodes and is pointless as they are destroyed.
    fn drop(&mut self) {
        for agent in self.agents.iter().flatten() {
            agent.process.kill();
        }
    }
}

/// Returns the one-based number of a node, for messages. Accepts any index, as clients may send one
/// that is out of range.
fn number(node: NodeIndex) -> NodeIndex {
    node.saturating_add(1)
}

/// Reaps exited children, as this process is PID 1 of the lab's PID namespace.
fn reap(signals: &SignalFd) {
    while let Ok(Some(_)) = signals.read_signal() {}
    while let Ok(status) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        if status.pid().is_none() {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::fd::OwnedFd;
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Command, Stdio};

    use super::*;
    use nix::sys::signal::Signal;
    use nix::unistd::Pid;

    /// A stub lab host that has no nodes.
    struct NoNodes;

    impl NodeOperations for NoNodes {
        fn namespaces(&self, _node: NodeIndex) -> io::Result<NodeNamespaces> {
            Err(io::ErrorKind::NotFound.into())
        }

        fn agent_died(&self, _node: NodeIndex) {}

        fn loopback_servers(&self) -> Vec<(NodeIndex, std::net::SocketAddr)> {
            Vec::new()
        }

        fn reset_abandoned(&self) -> io::Result<()> {
            Ok(())
        }

        fn raise_tcp_buffers(&self, _bytes_in_flight: u64) -> Result<(), TestbedError> {
            Ok(())
        }
    }

    #[test]
    fn drop_kills_agents_before_closing_sessions() {
        let folder = tempfile::tempdir().unwrap();
        let (local, remote) = UnixStream::pair().unwrap();
        // A stand-in agent that exits with 0 when its session ends.
        let mut agent = Command::new("cat")
            .stdin(OwnedFd::from(remote))
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let process = ProcessHandle::open(Pid::from_raw(agent.id().cast_signed())).unwrap();
        let listener = UnixListener::bind(folder.path().join("control")).unwrap();
        let (client, _other_end) = UnixStream::pair().unwrap();
        drop(
            RequestRelay::new(
                LabInfo::default(),
                &NoNodes,
                listener,
                client,
                vec![(local, process)],
                Duration::from_secs(1),
                None,
            )
            .unwrap(),
        );
        assert_eq!(agent.wait().unwrap().signal(), Some(Signal::SIGKILL as i32));
    }
}
