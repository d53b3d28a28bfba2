//! Runs a trial's programs on remote hosts, through a connection to each host's steward (the agent
//! process that supervises them).

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use longhaul_agent_client::clock::MonotonicClock;
use longhaul_agent_client::session::{Session, SessionEvent};
use longhaul_core::topology::NodeIndex;
use longhaul_netns::program::{
    Executable, LauncherMessage, LauncherRequest, ProgramConfig, ProgramExit, StateReport,
    TrialPaths,
};
use longhaul_testbed::TestbedError;

/// Timeout from the login to the first answer, also used for slow requests.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for a host to terminate all of a trial's programs.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(40);

/// Connections to the agent processes that supervise a trial's programs, one per node. Dropping
/// this stops all programs and waits for them to exit.
pub struct RemoteProgramConnections {
    /// The names of the nodes, for error messages.
    names: Vec<String>,
    sessions: Vec<Option<Session>>,
    incoming: Receiver<(NodeIndex, SessionEvent)>,
    paths: Vec<TrialPaths>,
    /// The node of each program, by program ID.
    nodes: BTreeMap<u64, NodeIndex>,
    ready: Vec<u64>,
    /// The last reported state of each program.
    states: BTreeMap<u64, StateReport>,
    exits: BTreeMap<u64, ProgramExit>,
}

impl RemoteProgramConnections {
    /// Connects to each node's program supervisor by running `calls`, one command per node.
    pub fn connect(calls: Vec<Command>, names: Vec<String>) -> Result<Self, TestbedError> {
        let (sender, incoming) = channel();
        let clock = MonotonicClock::start();
        let mut sessions = Vec::new();
        let nodes: Vec<NodeIndex> = (0..calls.len()).collect();
        let started = Session::start_all(&nodes, calls, &sender, clock);
        for (node, session) in started.into_iter().enumerate() {
            let session =
                session.map_err(|error| format!("cannot connect to {}: {error}", names[node]))?;
            sessions.push(Some(session));
        }
        let mut programs = Self {
            names,
            sessions,
            incoming,
            paths: Vec::new(),
            nodes: BTreeMap::new(),
            ready: Vec::new(),
            states: BTreeMap::new(),
            exits: BTreeMap::new(),
        };
        programs.paths = programs.answers(|response| match response {
            LauncherMessage::Here(place) => Some(place),
            _ => None,
        })?;
        Ok(programs)
    }

    /// Returns the directories that the trial uses on each node.
    pub fn places(&self) -> &[TrialPaths] {
        &self.paths
    }

    /// Returns the directories that the trial uses on the node that runs program `id`.
    pub fn place(&self, id: u64) -> &TrialPaths {
        &self.paths[self.nodes[&id]]
    }

    /// Creates the trial's directories on each node, and lets its programs resolve the host `names`
    /// (in `/etc/hosts` format).
    pub fn prepare(&mut self, names: &str) -> Result<(), TestbedError> {
        for node in 0..self.sessions.len() {
            let names = names.to_owned();
            self.send(node, &LauncherRequest::Prepare { names })?;
        }
        let done =
            self.answers(|response| matches!(response, LauncherMessage::Prepared).then_some(()));
        done.map(drop)
    }

    /// Looks up the executables with these names on each node.
    pub fn find(
        &mut self,
        names: &[String],
    ) -> Result<Vec<BTreeMap<String, Executable>>, TestbedError> {
        for node in 0..self.sessions.len() {
            self.send(node, &LauncherRequest::Find(names.to_vec()))?;
        }
        self.answers(|response| match response {
            LauncherMessage::Found(tools) => Some(tools),
            _ => None,
        })
    }

    /// Starts a program and returns its ID.
    pub fn start(&mut self, node: NodeIndex, order: ProgramConfig) -> Result<u64, TestbedError> {
        let id = self.nodes.len() as u64;
        let order = Box::new(order);
        self.send(node, &LauncherRequest::Start { id, order })?;
        self.nodes.insert(id, node);
        Ok(id)
    }

    /// Suspends all processes of a program.
    pub fn stop(&mut self, id: u64) -> Result<(), TestbedError> {
        self.send(self.nodes[&id], &LauncherRequest::Stop(id))
    }

    /// Resumes a suspended program.
    pub fn resume(&mut self, id: u64) -> Result<(), TestbedError> {
        self.send(self.nodes[&id], &LauncherRequest::Continue(id))
    }

    pub fn kill(&mut self, id: u64) -> Result<(), TestbedError> {
        self.send(self.nodes[&id], &LauncherRequest::Kill(id))
    }

    /// Returns how a program ended, or `None` while it is running. Fails if its node is lost.
    pub fn end(&mut self, id: u64) -> Result<Option<ProgramExit>, TestbedError> {
        self.drain_events()?;
        let node = self.nodes[&id];
        match (self.exits.get(&id), &self.sessions[node]) {
            (None, None) => Err(format!("lost the connection to {}", self.names[node]).into()),
            (end, _) => Ok(end.cloned()),
        }
    }

    /// Returns `true` if a program's port has accepted a connection.
    pub fn is_ready(&mut self, id: u64) -> Result<bool, TestbedError> {
        self.drain_events()?;
        Ok(self.ready.contains(&id))
    }

    /// Returns the last reported state of a program.
    pub fn state(&mut self, id: u64) -> Result<Option<StateReport>, TestbedError> {
        self.drain_events()?;
        Ok(self.states.get(&id).cloned())
    }

    fn send(&mut self, node: NodeIndex, request: &LauncherRequest) -> Result<(), TestbedError> {
        let line = serde_json::to_string(request)?;
        if let Some(session) = &self.sessions[node] {
            session.send(line);
        }
        Ok(())
    }

    fn drain_events(&mut self) -> Result<(), TestbedError> {
        while let Ok((node, incoming)) = self.incoming.try_recv() {
            self.take(node, incoming)?;
        }
        Ok(())
    }

    /// Handles a message from a node. Records program events, and returns any other response.
    fn take(
        &mut self,
        node: NodeIndex,
        incoming: SessionEvent,
    ) -> Result<Option<LauncherMessage>, TestbedError> {
        let line = match incoming {
            SessionEvent::Line { line, .. } => line,
            SessionEvent::Ended => {
                let session = self.sessions[node].take();
                let why = session.map_or_else(String::new, |session| session.remove().message);
                return Err(self.lost(node, &why));
            }
        };
        // Lines that are not answers come from the host's shell.
        match longhaul_core::json::from_slice(&line) {
            Ok(LauncherMessage::Ready(id)) => self.ready.push(id),
            Ok(LauncherMessage::Ended(end)) => {
                self.exits.insert(end.id, end);
            }
            Ok(LauncherMessage::Failed(why)) => {
                return Err(format!("{}: {why}", self.names[node]).into());
            }
            Ok(LauncherMessage::Report(id, report)) => {
                self.states.insert(id, report);
            }
            Ok(answer) => return Ok(Some(answer)),
            Err(_) => {}
        }
        Ok(None)
    }

    fn lost(&self, node: NodeIndex, why: &str) -> TestbedError {
        let name = &self.names[node];
        if self.paths.is_empty() {
            let advice = "to run programs, the node needs the full `longhaul` binary of this release; on \
                 hosts, --push copies it";
            return format!("{name}: {why}; {advice}").into();
        }
        format!("lost the connection to {name}: {why}").into()
    }

    /// Waits for one response from each node.
    fn answers<T>(
        &mut self,
        wanted: impl Fn(LauncherMessage) -> Option<T>,
    ) -> Result<Vec<T>, TestbedError> {
        let mut answers = BTreeMap::new();
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        while answers.len() < self.sessions.len() {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.incoming.recv_timeout(left) {
                Ok((node, incoming)) => {
                    let answer = self.take(node, incoming)?.and_then(&wanted);
                    answers.extend(answer.map(|answer| (node, answer)));
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    let missing = (0..self.names.len()).find(|node| !answers.contains_key(node));
                    let name = missing.map_or("a node", |node| self.names[node].as_str());
                    return Err(
                        format!("{name} did not respond within {RESPONSE_TIMEOUT:?}").into(),
                    );
                }
            }
        }
        Ok(answers.into_values().collect())
    }
}

impl Drop for RemoteProgramConnections {
    fn drop(&mut self) {
        let mut sessions: Vec<&mut Session> = self.sessions.iter_mut().flatten().collect();
        for session in &mut sessions {
            session.close();
        }
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        for session in sessions {
            session.wait_until(deadline);
        }
    }
}
