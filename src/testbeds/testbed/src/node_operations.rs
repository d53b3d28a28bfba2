//! Operations on all nodes of a testbed, such as clearing and querying status, and their errors.

use std::fmt::Write;
use std::time::{Duration, Instant};

use super::{NodeResponses, Testbed, TestbedError};
use longhaul_agent::protocol::{NodeStatus, Request, Response, RowDiff};
use longhaul_agent::request_failure::{FailureCode, RequestFailure};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};

/// Maximum number of failed nodes in an error message.
const SHOWN_FAILURES: usize = 10;

/// The failure of a request on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFailure {
    pub node: NodeName,
    pub message: String,
    pub code: FailureCode,
}

impl NodeFailure {
    pub fn new(node: &Node, failure: impl Into<RequestFailure>) -> Self {
        let RequestFailure { message, code } = failure.into();
        Self {
            node: node.name.clone(),
            message,
            code,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OperationError {
    /// The size of the matrix differs from the number of nodes.
    #[error("the matrix has {matrix} nodes, but the testbed has {testbed}")]
    OtherSize { matrix: usize, testbed: usize },
    #[error("{}", describe(.0))]
    Nodes(Vec<NodeFailure>),
    #[error("{}; {}", describe(.failures), rollback_summary(.left))]
    NotApplied {
        failures: Vec<NodeFailure>,
        /// The nodes that could not be rolled back.
        left: Vec<NodeFailure>,
    },
    /// Some nodes could not be cleared. All other nodes were cleared.
    #[error("{}; {}", describe(.failures), others_cleared(*.cleared, *.operations))]
    NotCleared {
        failures: Vec<NodeFailure>,
        cleared: usize,
        operations: usize,
    },
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    /// A node has no address of the family used for probing.
    #[error(
        "node `{node}` has no {family} address; all nodes need an address of the same IP version \
         to be measured"
    )]
    NoAddress {
        node: NodeName,
        /// The missing address family: `IPv4` or `IPv6`.
        family: &'static str,
    },
}

impl OperationError {
    /// Returns `true` if every failed node failed by missing the common start time.
    pub(super) fn missed_start(&self) -> bool {
        matches!(self, Self::Nodes(failures) if failures.iter().all(|failure| failure.code == FailureCode::StartMissed))
    }
}

fn rollback_summary(left: &[NodeFailure]) -> String {
    if left.is_empty() {
        return "every node keeps its previous delays".to_owned();
    }
    format!(
        "all other nodes keep their previous delays; the state of this node is unknown: {}",
        describe(left)
    )
}

fn others_cleared(cleared: usize, operations: usize) -> String {
    tracing::debug!(operations, "cleared {cleared} nodes");
    match cleared {
        0 => "no node was cleared".to_owned(),
        1 => "the other node was cleared".to_owned(),
        _ => format!("the other {cleared} nodes were cleared"),
    }
}

fn describe(failures: &[NodeFailure]) -> String {
    match failures {
        [] => return "no node failed".to_owned(),
        [only] => return format!("node `{}`: {}", only.node, only.message),
        _ => {}
    }
    let mut text = format!("{} nodes failed:", failures.len());
    for NodeFailure { node, message, .. } in failures.iter().take(SHOWN_FAILURES) {
        let _ = write!(text, "\n  {node}: {message}");
    }
    if failures.len() > SHOWN_FAILURES {
        let _ = write!(text, "\n  and {} more", failures.len() - SHOWN_FAILURES);
    }
    text
}

/// Operations on all nodes. Results are in node order unless stated otherwise.
impl dyn Testbed + '_ {
    /// Returns the capabilities of the first agent's kernel, which in a lab all nodes share.
    pub fn abilities(&mut self) -> Result<KernelCapabilities, OperationError> {
        let node = (0..self.nodes().len()).find(|node| self.has_agent(*node));
        let mut answers =
            self.ask_some(
                vec![(node.unwrap_or(0), Request::Hello)],
                |response| match response {
                    Response::Hello { abilities, .. } => Ok(*abilities),
                    other => Err(other),
                },
            )?;
        let abilities = answers.pop();
        abilities.ok_or_else(|| TestbedError::from("no node answered".to_owned()).into())
    }

    /// Clears every node and returns the number of kernel operations. A failing node does not keep
    /// the others from being cleared.
    pub fn clear(&mut self) -> Result<usize, OperationError> {
        self.reserve()?;
        let responses = self.ask_everyone(&Request::Clear);
        self.release();
        let mut cleared = 0;
        let mut operations = 0;
        let mut failures = Vec::new();
        for (node, answer) in self.nodes().iter().zip(responses?) {
            match answer {
                Ok(Response::Cleared { operations: own }) => {
                    cleared += 1;
                    operations += own;
                }
                other => failures.push(NodeFailure::new(node, failure_of(other))),
            }
        }
        if failures.is_empty() {
            return Ok(operations);
        }
        Err(OperationError::NotCleared {
            failures,
            cleared,
            operations,
        })
    }

    /// Returns the status of every node, or an error message for those that do not respond.
    pub fn statuses(&mut self) -> Result<Vec<Result<NodeStatus, String>>, TestbedError> {
        let responses = self.ask_everyone(&Request::Status)?;
        Ok(responses
            .into_iter()
            .map(|answer| match answer {
                Ok(Response::Status(status)) => Ok(*status),
                other => Err(failure_of(other).message),
            })
            .collect())
    }

    /// Returns the status of every node. Fails unless all respond.
    pub fn status(&mut self) -> Result<Vec<NodeStatus>, OperationError> {
        self.ask_all(&Request::Status, |response| match response {
            Response::Status(status) => Ok(*status),
            other => Err(other),
        })
    }

    /// Computes the changes that `apply` would make, without making them.
    pub fn compare(
        &mut self,
        rows: Vec<Row>,
        backends: &[BackendChoice],
    ) -> Result<Vec<RowDiff>, OperationError> {
        let requests = rows
            .into_iter()
            .enumerate()
            .map(|(from, row)| {
                let backend = backends.get(from).copied().unwrap_or_default();
                let intent = row.into();
                (from, Request::Compare { intent, backend })
            })
            .collect();
        self.ask_some(requests, |response| match response {
            Response::Compared(compared) => Ok(*compared),
            other => Err(other),
        })
    }

    /// Makes every node keep its delays for `stay` after this connection closes.
    pub fn keep_for(&mut self, stay: Duration) -> Result<(), OperationError> {
        let all: Vec<NodeIndex> = (0..self.nodes().len()).collect();
        self.keep_some_for(&all, stay)
    }

    /// Like [`keep_for`](Self::keep_for), but also ends delays earlier than an earlier call has.
    pub(crate) fn keep_exactly_for(&mut self, stay: Duration) -> Result<(), OperationError> {
        let all: Vec<NodeIndex> = (0..self.nodes().len()).collect();
        self.detach(&all, stay, true)
    }

    pub(crate) fn keep_some_for(
        &mut self,
        nodes: &[NodeIndex],
        stay: Duration,
    ) -> Result<(), OperationError> {
        self.detach(nodes, stay, false)
    }

    fn detach(
        &mut self,
        nodes: &[NodeIndex],
        stay: Duration,
        may_shorten: bool,
    ) -> Result<(), OperationError> {
        let seconds = stay.as_secs();
        let requests = nodes.iter().map(|node| {
            (
                *node,
                Request::Detach {
                    seconds,
                    may_shorten,
                },
            )
        });
        self.ask_some(requests.collect(), |response| match response {
            Response::Detached { .. } => Ok(()),
            other => Err(other),
        })?;
        Ok(())
    }

    /// Returns how far ahead a common start time must be for every agent to meet it. This is
    /// several times the round-trip time of a request to all nodes, to allow for opening sockets
    /// and for load.
    pub(super) fn lead(&mut self) -> Result<Duration, OperationError> {
        let margin = Duration::from_millis(50 + self.nodes().len() as u64);
        if let Some((_, round_trip)) = self.most_distant() {
            // Distance does not grow with load, and the request travels only one way.
            let under_load = (5 * round_trip).min(Duration::from_millis(150));
            return Ok(margin + round_trip.max(under_load));
        }
        // The first round waits for any work left over from an interrupted command.
        self.wait_until_ready()?;
        let asked = Instant::now();
        self.wait_until_ready()?;
        Ok(margin + 5 * asked.elapsed())
    }

    /// Returns the node that delays a periodic measurement most, with its round-trip time.
    pub fn most_distant(&self) -> Option<(NodeIndex, Duration)> {
        (0..self.nodes().len())
            .filter_map(|node| Some((node, self.state(node).distant_round_trip?)))
            .max_by_key(|(_, round_trip)| *round_trip)
    }

    fn wait_until_ready(&mut self) -> Result<(), OperationError> {
        self.ask_all(&Request::Ready, |response| match response {
            Response::Ready { .. } => Ok(()),
            other => Err(other),
        })?;
        Ok(())
    }

    pub(super) fn ask_everyone(
        &mut self,
        request: &Request,
    ) -> Result<NodeResponses, TestbedError> {
        let nodes = 0..self.nodes().len();
        self.ask(nodes.map(|node| (node, request.clone())).collect())
    }

    /// Sends `request` to every node, and extracts a value from each response with `expect`. Fails
    /// if any response is unexpected.
    pub(super) fn ask_all<T>(
        &mut self,
        request: &Request,
        expect: impl Fn(Response) -> Result<T, Response>,
    ) -> Result<Vec<T>, OperationError> {
        let nodes = 0..self.nodes().len();
        self.ask_some(nodes.map(|node| (node, request.clone())).collect(), expect)
    }

    /// Like `ask_all`, but sends each of the given nodes its own request.
    pub(super) fn ask_some<T>(
        &mut self,
        requests: Vec<(NodeIndex, Request)>,
        expect: impl Fn(Response) -> Result<T, Response>,
    ) -> Result<Vec<T>, OperationError> {
        let asked: Vec<NodeIndex> = requests.iter().map(|(node, _)| *node).collect();
        let answers = self.ask(requests)?;
        let mut values = Vec::with_capacity(answers.len());
        let mut failures = Vec::new();
        for (node, answer) in asked.into_iter().zip(answers) {
            let outcome = match answer {
                Ok(response) => expect(response).map_err(|other| failure_of(Ok(other))),
                Err(why) => Err(why.into()),
            };
            match outcome {
                Ok(value) => values.push(value),
                Err(failure) => failures.push(NodeFailure::new(&self.nodes()[node], failure)),
            }
        }
        if failures.is_empty() {
            Ok(values)
        } else {
            Err(OperationError::Nodes(failures))
        }
    }
}

/// Converts an error or an unexpected response into a [`RequestFailure`].
pub fn failure_of(answer: Result<Response, String>) -> RequestFailure {
    match answer {
        Err(message) => message.into(),
        Ok(Response::Failed(failure)) => failure,
        Ok(other) => format!("unexpected response: {other:?}").into(),
    }
}
