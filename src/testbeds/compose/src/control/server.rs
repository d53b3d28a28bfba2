//! The holder's end of the socket. Each client has a thread, so that neither a slow client nor its
//! probes keep the holder from following the containers.

use std::io::{self, BufReader};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};

use nix::unistd::Uid;

use super::{
    ControlMessage, ControlReply, ControlRequest, JobSocket, ProjectDescription, addresses,
    is_trusted, peer,
};
use longhaul_agent::line_io::{InputLine, MAX_LINE, read_line, write_json};
use longhaul_agent::peer_version::PROTOCOL;
use longhaul_agent::protocol::Request;
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_core::log::OrLog;
use longhaul_core::program::version;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::{Testbed, TestbedError};

/// Maximum number of clients accepted at a time, so that a flood cannot stall the holder.
const MAX_ACCEPTS: usize = 64;

/// Maximum number of open connections through a job's socket.
const MAX_JOB_CLIENTS: usize = 256;

type PendingRequest = (ControlRequest, Sender<ControlReply>);

pub(crate) struct Server {
    listeners: Vec<UnixListener>,
    job: Option<Arc<JobSocket>>,
    /// Each session holds a reference, so that they can be counted.
    sessions: Arc<()>,
    /// The user who may call besides root and the holder's own.
    guest: Option<Uid>,
    sender: Sender<PendingRequest>,
    calls: Receiver<PendingRequest>,
}

impl Server {
    pub(crate) fn listen(
        project: &str,
        token: Option<&str>,
        job: Option<Arc<JobSocket>>,
    ) -> io::Result<Self> {
        let mut listeners = Vec::new();
        for address in addresses(project, token)? {
            let listener = UnixListener::bind_addr(&address)?;
            listener.set_nonblocking(true)?;
            listeners.push(listener);
        }
        let (sender, calls) = mpsc::channel();
        Ok(Self {
            listeners,
            job,
            sessions: Arc::default(),
            guest: None,
            sender,
            calls,
        })
    }

    pub(crate) const fn admit(&mut self, guest: Option<Uid>) {
        self.guest = guest;
    }

    /// Accepts new clients, and returns the calls that wait for the holder.
    pub(crate) fn pending(&self) -> Vec<PendingRequest> {
        for listener in &self.listeners {
            for stream in listener.incoming().map_while(Result::ok).take(MAX_ACCEPTS) {
                // The client reports a connection that ends without a reply.
                self.start_session(stream).or_log("cannot serve a command");
            }
        }
        if let Some(job) = &self.job {
            let room = MAX_JOB_CLIENTS.saturating_sub(Arc::strong_count(&self.sessions));
            for stream in job.listener.incoming().map_while(Result::ok).take(room) {
                self.spawn(stream, false).or_log("cannot serve a command");
            }
        }
        self.calls.try_iter().collect()
    }

    fn start_session(&self, mut stream: UnixStream) -> io::Result<()> {
        let user = peer(&stream)?;
        if !is_trusted(user) && Some(user) != self.guest {
            let message = "this user may not change the project's delays; allow the user with `longhaul ci \
                 --user`";
            return write_json(&mut stream, &ControlReply::Failed(message.to_owned()));
        }
        self.spawn(stream, is_trusted(user))
    }

    fn spawn(&self, stream: UnixStream, may_apply: bool) -> io::Result<()> {
        let mut session = Session {
            may_apply,
            _count: Arc::clone(&self.sessions),
            holder: self.sender.clone(),
            description: None,
            hosts: None,
        };
        std::thread::Builder::new()
            .name("holder-client".to_owned())
            .spawn(move || session.run(&stream))
            .map(drop)
    }
}

struct Session {
    may_apply: bool,
    _count: Arc<()>,
    holder: Sender<PendingRequest>,
    description: Option<ProjectDescription>,
    /// The session's own connection to the described nodes, opened on first use.
    hosts: Option<HostTestbed>,
}

impl Session {
    fn run(&mut self, mut stream: &UnixStream) -> io::Result<()> {
        let mut input = BufReader::new(stream);
        while let Some(InputLine::Whole(line)) = read_line(&mut input, MAX_LINE)? {
            let reply = self
                .answer(&line)
                .unwrap_or_else(|error| ControlReply::Failed(error.to_string()));
            write_json(&mut stream, &reply)?;
        }
        Ok(())
    }

    fn answer(&mut self, line: &[u8]) -> Result<ControlReply, TestbedError> {
        let Ok(ControlMessage {
            protocol: PROTOCOL,
            request: call,
        }) = longhaul_core::json::from_slice(line)
        else {
            return Err(format!(
                "the project's delays are maintained by longhaul {}, which speaks another \
                 protocol; use that version, or `longhaul panic --compose …`",
                version()
            )
            .into());
        };
        match call {
            ControlRequest::Ask(requests) => self.ask(requests),
            ControlRequest::Apply { .. } if !self.may_apply => {
                Err("this user may not replace the project's delays"
                    .to_owned()
                    .into())
            }
            call => {
                let (sender, replies) = mpsc::channel();
                // Without a holder, the call is dropped and `recv` fails.
                let _ = self.holder.send((call, sender));
                let reply = replies.recv().map_err(|_| {
                    "the longhaul command that maintained the project's delays has exited"
                        .to_owned()
                })?;
                if let ControlReply::Description(description) = &reply {
                    self.description = Some(description.clone());
                    self.hosts = None;
                }
                Ok(reply)
            }
        }
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<ControlReply, TestbedError> {
        let description =
            self.description
                .as_ref()
                .filter(|ProjectDescription { nodes, .. }| {
                    requests
                        .iter()
                        .all(|(node, request)| *node < nodes.len() && is_harmless(request, nodes))
                });
        let Some(ProjectDescription { inventory, .. }) = description else {
            return Err(
                "the longhaul command that maintains the project's delays forwards only read-only \
                 and probe requests to its nodes"
                    .to_owned()
                    .into(),
            );
        };
        let hosts = match &mut self.hosts {
            Some(hosts) => hosts,
            none => none.insert(HostTestbed::connect(
                inventory,
                &RemoteShell::Here,
                version(),
            )?),
        };
        let answers = hosts.ask(requests)?;
        let stopped =
            (0..hosts.nodes().len()).filter(|node| hosts.has_exited(*node) || hosts.is_down(*node));
        Ok(ControlReply::Answers(answers, stopped.collect()))
    }
}

/// Returns `true` if a request changes nothing, and sends packets to `nodes` at most.
fn is_harmless(request: &Request, nodes: &[Node]) -> bool {
    match request {
        Request::Status
        | Request::Ready
        | Request::Survey(_)
        | Request::Hello
        | Request::FinishProbe { .. } => true,
        Request::Probe(order) => order.addresses.iter().all(|address| {
            let mut prefixes = nodes.iter().flat_map(Node::prefixes);
            address.is_unspecified() || prefixes.any(|prefix| prefix.contains(address))
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{from_value, json};

    use super::*;
    use longhaul_core::units::Span;

    #[test]
    fn clients_may_only_read_and_probe_nodes() {
        let nodes: Vec<Node> = from_value(json!([{"name": "a", "ipv4": "192.0.2.1"}])).unwrap();
        let probe = |address: &str| -> Request {
            from_value(json!({"probe": {
                "run": 1, "me": 0, "addresses": ["0.0.0.0", address], "probes": 1, "warm_up": 0,
                "interval": Span::ZERO, "start_realtime_ns": 0, "grace": Span::ZERO,
            }}))
            .unwrap()
        };
        assert!(is_harmless(&probe("192.0.2.1"), &nodes));
        for request in [probe("192.0.2.2"), Request::Clear, Request::HandOver] {
            assert!(!is_harmless(&request, &nodes), "{request:?}");
        }
    }
}
