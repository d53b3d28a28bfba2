//! Replays a timeline on all nodes of a testbed simultaneously, each by its own clock.

use std::time::Duration;

use super::node_operations::failure_of;
use super::{OperationError, Testbed, TestbedError};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{
    ReplayRequest, ReplayResumption, ReplayState, ReplayStep, Request, Response,
};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::nanos;
use longhaul_measure::NodeClocks;
use longhaul_network::intended::{NameScope, Rules};
use longhaul_network::timeline::Timeline;
use longhaul_shaping::{Backend, BackendChoice, Row};

/// Maximum number of attempts to start a replay, in case nodes miss the start time.
const ATTEMPTS: u32 = 3;

/// Time between preparing a replay's first delay change and making it. The scheduler penalises a
/// process that has just run, and other nodes are still busy until then.
const SETTLE_TIME: Duration = Duration::from_millis(250);

/// Safety margin added to a start time that cannot be postponed.
const START_MARGIN: Duration = Duration::from_millis(500);

/// A node's response to a timeline that it has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayAcceptance {
    pub backend: Backend,
    pub reason: String,
    /// Number of kernel writes for each step, in the first pass through the timeline.
    pub operations: Vec<usize>,
}

/// The start time of a running replay, in nanoseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayStart {
    /// The start time on the controller's clock.
    pub start_ns: u64,
    /// The start time on each node's clock.
    pub theirs_ns: Vec<u64>,
}

/// The progress of a node's replay, or the reason why it is unavailable.
pub type NodeReplayResult = Result<ReplayState, String>;

impl dyn Testbed + '_ {
    /// Sends a timeline to every node, which validates and stores it. If one node rejects it, all
    /// discard it.
    ///
    /// The timeline's nodes must be those of the testbed, in the same order. `name` is shown to
    /// users, and `rules` apply on top of every step.
    pub fn order_replay(
        &mut self,
        rules: &Rules,
        scope: &NameScope,
        name: &str,
        timeline: &Timeline,
        backends: &[BackendChoice],
    ) -> Result<Vec<ReplayAcceptance>, OperationError> {
        self.check_size(timeline.names().len())?;
        let requests = self
            .replay_requests(rules, scope, name, timeline, backends)
            .into_iter()
            .map(Request::Replay)
            .enumerate();
        let accepted = self.ask_some(requests.collect(), |response| match response {
            Response::Replaying {
                backend,
                reason,
                operations,
            } => Ok(ReplayAcceptance {
                backend,
                reason,
                operations,
            }),
            other => Err(other),
        });
        // Nodes that accepted must not keep the timeline for a later start.
        self.all_or_none(accepted)
    }

    /// Returns the part of a timeline that each node gets.
    pub fn replay_requests(
        &self,
        rules: &Rules,
        scope: &NameScope,
        name: &str,
        timeline: &Timeline,
        backends: &[BackendChoice],
    ) -> Vec<ReplayRequest> {
        let requests = (0..self.nodes().len()).map(|from| {
            let changes = timeline.row_changes(self.nodes(), from);
            let steps = timeline.steps().iter().zip(changes);
            ReplayRequest {
                name: name.to_owned(),
                steps: steps
                    .map(|(step, change)| ReplayStep {
                        at: step.at,
                        name: step.name.clone(),
                        change,
                    })
                    .collect(),
                intent: NodeIntent::new(Row::default(), rules.for_node(scope, from)).into(),
                pace: timeline.pace(),
                backend: backends.get(from).copied().unwrap_or_default(),
            }
        });
        requests.collect()
    }

    /// Has `node` validate a timeline that may have started already, and join it at its current
    /// step. Returns the backend.
    pub fn join_replay(
        &mut self,
        node: NodeIndex,
        replay: &ReplayResumption,
    ) -> Result<Vec<Backend>, OperationError> {
        let order = Request::Replay(replay.order.clone());
        let backends = self.ask_some(vec![(node, order)], |response| match response {
            Response::Replaying { backend, .. } => Ok(backend),
            other => Err(other),
        })?;

        let take_up = Request::TakeUp(Box::new(replay.clone()));
        self.ask_some(vec![(node, take_up)], |response| match response {
            Response::Switched(_) => Ok(()),
            other => Err(other),
        })?;
        Ok(backends)
    }

    /// Returns a start time that all nodes can meet with a wide margin, in nanoseconds since the
    /// Unix epoch. Use it for a start that is shared with other activities and cannot be postponed.
    pub fn common_start(&mut self) -> Result<u64, OperationError> {
        let ahead = START_MARGIN + 4 * self.lead()?;
        Ok(self.now_ns().saturating_add(nanos(ahead)))
    }

    /// Starts the stored replay on all nodes at the earliest common time. If one node fails, all
    /// stop.
    pub fn begin_replay(&mut self) -> Result<ReplayStart, OperationError> {
        let clocks = self.clocks()?;
        let mut lead = SETTLE_TIME + self.lead()?;
        for _ in 1..ATTEMPTS {
            let start = self.now_ns().saturating_add(nanos(lead));
            match self.try_begin_replay(&clocks, start) {
                // Nodes that did start are restarted by the next attempt.
                Err(error) if error.missed_start() => lead *= 4,
                outcome => return self.all_or_none(outcome),
            }
        }
        let start = self.now_ns().saturating_add(nanos(lead));
        self.begin_replay_at(&clocks, start)
    }

    /// Like `begin_replay`, at a given time on the controller's clock, which
    /// is converted to each node's clock.
    ///
    /// The caller must have read the `clocks` beforehand, as a node that is measuring does not
    /// answer clock requests.
    pub fn begin_replay_at(
        &mut self,
        clocks: &NodeClocks,
        start_realtime_ns: u64,
    ) -> Result<ReplayStart, OperationError> {
        let start = self.try_begin_replay(clocks, start_realtime_ns);
        self.all_or_none(start)
    }

    fn try_begin_replay(
        &mut self,
        clocks: &NodeClocks,
        start_ns: u64,
    ) -> Result<ReplayStart, OperationError> {
        let nodes = 0..self.nodes().len();
        let theirs_ns: Vec<u64> = nodes.map(|node| clocks.theirs(node, start_ns)).collect();
        let requests = theirs_ns
            .iter()
            .map(|&start_realtime_ns| Request::BeginReplay { start_realtime_ns })
            .enumerate()
            .collect();
        self.ask_some(requests, |response| match response {
            Response::ReplayBegun => Ok(()),
            other => Err(other),
        })?;
        Ok(ReplayStart {
            start_ns,
            theirs_ns,
        })
    }

    /// Stops the replay on all nodes if `outcome` reports that some nodes failed.
    fn all_or_none<T>(&mut self, outcome: Result<T, OperationError>) -> Result<T, OperationError> {
        if matches!(outcome, Err(OperationError::Nodes(_))) {
            self.ask_everyone(&Request::StopReplay)
                .or_log("cannot stop the replay");
        }
        outcome
    }

    /// Returns the replay progress of these nodes, with the timestamps of the delay changes
    /// numbered `from` or higher.
    pub fn switches(
        &mut self,
        nodes: &[NodeIndex],
        from: u64,
    ) -> Result<Vec<NodeReplayResult>, TestbedError> {
        self.replay_states(nodes, &Request::Switches { from })
    }

    /// Stops the replay on these nodes and returns their progress. The current delays stay in
    /// place.
    pub fn stop_replay(
        &mut self,
        nodes: &[NodeIndex],
    ) -> Result<Vec<NodeReplayResult>, TestbedError> {
        self.replay_states(nodes, &Request::StopReplay)
    }

    fn replay_states(
        &mut self,
        nodes: &[NodeIndex],
        request: &Request,
    ) -> Result<Vec<NodeReplayResult>, TestbedError> {
        let answers = self.ask(nodes.iter().map(|node| (*node, request.clone())).collect())?;
        Ok(answers
            .into_iter()
            .map(|answer| match answer {
                Ok(Response::Switched(state)) => Ok(state),
                other => Err(failure_of(other).message),
            })
            .collect())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fake::fake;
    use longhaul_agent::replay::now_ns;
    use longhaul_agent::request_failure::RequestFailure;
    use longhaul_measure::clock_offset::{ClockReading, HostClock, RemoteClock};

    const HOUR: u64 = 3_600_000_000_000;

    /// The recorded requests, each as a node and its start time, or `None` for a stop request.
    type Asked = Vec<(NodeIndex, Option<u64>)>;

    /// Starts a replay on two hosts. The second host's clock is an hour ahead, and it responds with
    /// `second`.
    fn begin(
        start: Option<u64>,
        mut second: impl FnMut() -> Result<Response, String> + Send,
    ) -> (Result<ReplayStart, OperationError>, Asked) {
        let mut asked = Vec::new();
        let mut testbed = fake(2, |node, request| match request {
            Request::BeginReplay { start_realtime_ns } => {
                asked.push((node, Some(start_realtime_ns)));
                if node == 1 {
                    return second();
                }
                Ok(Response::ReplayBegun)
            }
            Request::StopReplay => {
                asked.push((node, None));
                Err("not asked for its answer".to_owned())
            }
            _ => Ok(Response::Ready { now_realtime_ns: 0 }),
        });
        let now = now_ns();
        let hosts = [("one", 0), ("two", HOUR)].map(|(boot, ahead)| HostClock {
            boot: boot.to_owned(),
            clock: RemoteClock::from_readings(&[ClockReading {
                asked_ns: now,
                answered_ns: now + 10,
                theirs_ns: now + 5 + ahead,
            }]),
        });
        let clocks = NodeClocks::from_hosts(hosts.to_vec());
        testbed.clocks = clocks.clone();
        let testbed: &mut dyn Testbed = &mut testbed;
        let start = match start {
            Some(start) => testbed.begin_replay_at(&clocks, start),
            None => testbed.begin_replay(),
        };
        (start, asked)
    }

    #[test]
    fn start_is_converted_to_host_clocks() {
        let start = now_ns() + 7_000_000;
        let (begun, asked) = begin(Some(start), || Ok(Response::ReplayBegun));
        assert_eq!(begun.unwrap().theirs_ns, [start, start + HOUR]);
        assert_eq!(asked, [(0, Some(start)), (1, Some(start + HOUR))]);
    }

    #[test]
    fn missed_start_postpones_replay_on_all_nodes() {
        let missed = || Ok(Response::Failed(RequestFailure::start_missed("5s")));
        let mut is_late = true;
        let (begun, asked) = begin(None, || {
            if std::mem::take(&mut is_late) {
                return missed();
            }
            Ok(Response::ReplayBegun)
        });
        let begun = begun.unwrap().theirs_ns;
        let starts: Vec<u64> = asked.iter().filter_map(|(_, start)| *start).collect();
        assert_eq!(starts[2..], begun);
        assert!(starts.len() == 4 && starts[2] > starts[0], "{starts:?}");
        for answer in [missed(), Err("gone".to_owned())] {
            let (begun, asked) = begin(None, || answer.clone());
            begun.unwrap_err();
            assert_eq!(asked[asked.len() - 2..], [(0, None), (1, None)]);
        }
    }
}
