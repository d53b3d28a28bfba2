//! [`LiveBalancer`]: an external program as the real-time balancer of one node.
//!
//! A background thread talks to the program, so a slow program delays a request by no more than the
//! reply timeout.

mod connection;
mod time_scaling;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::balance::{
    Balancer, Completion, InstanceId, Qos, Questions, RequestId, Shares,
};
use rand_chacha::ChaCha8Rng;

use self::connection::ProgramConnection;
use crate::ReplyError;
use crate::balancing_protocol::{self as lines, CompletionStats, InstanceChanges, QueryKind};
use crate::common_messages::parameters;

pub use self::connection::finish;
pub use self::time_scaling::TimeScaling;

/// Timeout for a reply, in plan time.
pub const LIMIT: Duration = Duration::from_millis(50);

/// Configuration of an external balancer for one node.
#[derive(Debug, Clone, PartialEq)]
pub struct LiveBalancerConfig {
    pub command: Vec<String>,
    /// Working directory of the program.
    pub folder: PathBuf,
    /// The node's name in protocol messages.
    pub node: String,
    pub parameters: Vec<(String, String)>,
    /// Speed of plan time relative to real time. The program sees plan time.
    pub pace: TimeScaling,
}

/// A reply from the program and the time that it took.
type TimedReply = (String, Duration);

/// A balancer that leaves its decisions to an external program.
///
/// The program chooses one of two modes in its handshake. If it picks instances, each request waits
/// for a reply until the timeout, and goes to the nearest instance without one. If it sets weights,
/// requests never wait: at most one query is outstanding, and the previous weights stay in force
/// unless its reply is valid and on time.
///
/// Changes to the instances are buffered, and always sent before the next query. Callers pass real
/// times, and the program sees plan time.
pub struct LiveBalancer {
    node: String,
    /// Quality target in plan time.
    qos: Qos,
    pace: TimeScaling,
    /// The program's mode, or `Picks` if it could not be started.
    asks: QueryKind,
    connection: Option<ProgramConnection>,
    /// The error message if the connection to the program could not be set up.
    start_error: Option<String>,
    /// Channel for replies to weight queries.
    answers: (Sender<TimedReply>, Receiver<TimedReply>),
    known: BTreeMap<InstanceId, BalancerInstance>,
    /// Names of recently removed instances. They are kept because a reply to an earlier query may
    /// name one, and a busy machine can delay that reply arbitrarily.
    removed: VecDeque<String>,
    shares: Shares,
    /// The instances that the pending weight query covers, with their names at that time.
    asked_about: Vec<(InstanceId, String)>,
    /// True if a weight query is still unanswered.
    is_open: bool,
    /// Instance changes that have not been sent to the program yet.
    pending: PendingInstanceChanges,
    /// True if a removal has flushed earlier changes, so that the next request must query weights.
    is_due: bool,
    /// Number of queries, including those that were not sent because the program was behind.
    questions: u64,
    /// Number of queries without a timely reply, and of invalid picks.
    late: u64,
    /// The timeout for a reply, in real time.
    limit: Duration,
}

/// The number of removed instances whose names are remembered.
const MAX_REMOVED: usize = 256;

#[derive(Default)]
struct BalancerInstance {
    name: String,
    rtt: Option<Rtt>,
    /// The requests that have ended since the last weight query.
    done: CompletionStats,
}

#[derive(Default)]
struct PendingInstanceChanges {
    add: Vec<InstanceId>,
    remove: Vec<String>,
    measured: Vec<InstanceId>,
}

impl LiveBalancer {
    /// Starts the program. If it fails, requests go to the nearest instance and
    /// [`Balancer::questions`] reports why.
    pub fn start(config: &LiveBalancerConfig, qos: Qos, seed: u64, rng: ChaCha8Rng) -> Self {
        let pace = config.pace;
        let qos = pace.qos(qos);
        let nodes = [(config.node.as_str(), seed)];
        let hello = lines::hello(&parameters(&config.parameters), &qos, nodes.into_iter());
        let (connection, asks, start_error) = match ProgramConnection::start(config, hello) {
            Ok((connection, asks)) => (Some(connection), asks, None),
            Err(error) => (None, None, Some(error.to_string())),
        };
        let limit = Span::from_nanos(u64::try_from(LIMIT.as_nanos()).unwrap_or(u64::MAX));
        Self {
            node: config.node.clone(),
            qos,
            pace,
            asks: asks.unwrap_or(QueryKind::Picks),
            connection,
            start_error,
            answers: channel(),
            known: BTreeMap::new(),
            removed: VecDeque::new(),
            shares: Shares::new(rng),
            asked_about: Vec::new(),
            is_open: false,
            pending: PendingInstanceChanges::default(),
            is_due: false,
            questions: 0,
            late: 0,
            limit: pace.to_real(limit).as_duration(),
        }
    }

    fn notify(&self, line: String) {
        if let Some(connection) = &self.connection {
            connection.tell(line);
        }
    }

    /// Sends pending changes to the program. Returns `true` if they require a new weight query.
    fn flush_changes(&mut self, now: Moment) -> bool {
        let mut pending = std::mem::take(&mut self.pending);
        let is_changed = !pending.add.is_empty() || !pending.remove.is_empty();
        if !is_changed && pending.measured.is_empty() {
            return false;
        }
        // Send removals first, because a new instance may reuse a removed one's name.
        if !pending.add.is_empty() && !pending.remove.is_empty() {
            let left = InstanceChanges {
                add: Vec::new(),
                remove: pending.remove.iter().map(String::as_str).collect(),
                measured: Vec::new(),
            };
            self.notify(lines::changes(now, &self.node, &left));
            pending.remove.clear();
        }
        let add = pending.add.iter().filter_map(|id| self.known.get(id));
        let measured = pending.measured.iter().filter_map(|id| self.known.get(id));
        let changes = InstanceChanges {
            add: add
                .map(|instance| (instance.name.as_str(), instance.rtt))
                .collect(),
            remove: pending.remove.iter().map(String::as_str).collect(),
            measured: measured
                .filter_map(|instance| Some((instance.name.as_str(), instance.rtt?)))
                .collect(),
        };
        self.notify(lines::changes(now, &self.node, &changes));
        is_changed && self.asks != QueryKind::Picks
    }

    /// Sends a weight query. If the previous one is still unanswered, counts a late reply instead.
    fn ask_weights(&mut self, now: Moment) {
        self.take_weights();
        if self.known.is_empty() {
            return;
        }
        self.questions += 1;
        if self.is_open {
            self.late += 1;
            return;
        }
        let done = self
            .known
            .values()
            .map(|instance| (instance.name.as_str(), instance.done));
        let question = lines::done(now, &self.node, done.filter(|(_, done)| !done.is_empty()));
        for instance in self.known.values_mut() {
            instance.done = CompletionStats::default();
        }
        self.asked_about = self
            .shares
            .instances()
            .iter()
            .filter_map(|id| Some((*id, self.known.get(id)?.name.clone())))
            .collect();
        self.is_open = true;
        let answers = self.answers.0.clone();
        if let Some(connection) = &self.connection {
            // Sending fails if the balancer was dropped meanwhile.
            connection.ask(
                question,
                Box::new(move |line, took| drop(answers.send((line, took)))),
            );
        }
    }

    /// Applies the weights from replies that arrived before the timeout.
    fn take_weights(&mut self) {
        while let Ok((reply_line, took)) = self.answers.1.try_recv() {
            self.is_open = false;
            if took > self.limit {
                self.late += 1;
                continue;
            }
            let names = self.asked_about.iter().map(|(_, name)| name.as_str());
            match lines::weights(&reply_line, names) {
                Ok(answer) => {
                    let ids: Vec<InstanceId> = self.asked_about.iter().map(|(id, _)| *id).collect();
                    self.shares.set_for(&ids, &answer.decided);
                }
                Err(error) => self.fail(&error, &reply_line),
            }
        }
    }

    fn fail(&self, error: &ReplyError, reply_line: &str) {
        if let Some(connection) = &self.connection {
            connection.fail(error, reply_line);
        }
    }

    /// Returns `true` if the program is queried for each request. In that case, callers that must
    /// not block can use [`ask`](Self::ask) and [`choose`](Self::choose).
    pub fn asks_for_picks(&self) -> bool {
        self.asks == QueryKind::Picks
    }

    /// Returns the timeout for a reply, in real time.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Asks the program which instance should serve a request, without blocking. `reply` receives
    /// the answer, or is dropped if no answer can arrive in time.
    pub fn ask(
        &mut self,
        now: Moment,
        request: RequestId,
        reply: impl FnOnce(String) + Send + 'static,
    ) {
        let now = self.pace.moment(now);
        let _ = self.flush_changes(now);
        if self.known.is_empty() {
            return;
        }
        self.questions += 1;
        let connection = self.connection.as_ref();
        if let Some(connection) = connection.filter(|connection| !connection.is_behind(self.limit))
        {
            let question = lines::pick(now, &self.node, request.0);
            connection.ask(question, Box::new(move |reply_line, _| reply(reply_line)));
        }
    }

    /// Returns the instance that a reply names, or the nearest one if the reply is missing or
    /// invalid.
    pub fn choose(&mut self, reply_line: Option<&str>) -> Option<InstanceId> {
        let nearest = self.nearest()?;
        let Some(reply_line) = reply_line else {
            self.late += 1;
            return Some(nearest);
        };
        let names = self
            .known
            .values()
            .map(|instance| &*instance.name)
            .chain(self.removed.iter().map(String::as_str));
        match lines::picked(reply_line, names) {
            Ok(answer) => Some(*self.known.keys().nth(answer.decided).unwrap_or(&nearest)),
            Err(error) => {
                self.fail(&error, reply_line);
                self.late += 1;
                Some(nearest)
            }
        }
    }

    fn nearest(&self) -> Option<InstanceId> {
        self.known
            .iter()
            .min_by_key(|(_, instance)| instance.rtt.map_or(u64::MAX, Rtt::as_nanos))
            .map(|(id, _)| *id)
    }
}

impl Balancer for LiveBalancer {
    fn name(&mut self, instance: InstanceId, name: &str) {
        name.clone_into(&mut self.known.entry(instance).or_default().name);
    }

    fn add(&mut self, _: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        self.known.entry(instance).or_default().rtt = rtt.map(|rtt| self.pace.rtt(rtt));
        self.shares.add(instance);
        self.pending.add.push(instance);
    }

    fn remove(&mut self, now: Moment, instance: InstanceId) {
        // Flush first, in case the program has not been notified of this instance yet. The next
        // request sends the weight query.
        let is_due = self.flush_changes(self.pace.moment(now));
        self.is_due |= is_due;
        self.shares.remove(instance);
        if let Some(known) = self.known.remove(&instance) {
            self.removed.truncate(MAX_REMOVED - 1);
            self.removed.push_front(known.name.clone());
            self.pending.remove.push(known.name);
        }
    }

    fn measured(&mut self, _: Moment, instance: InstanceId, rtt: Rtt) {
        if let Some(known) = self.known.get_mut(&instance) {
            known.rtt = Some(self.pace.rtt(rtt));
            if !self.pending.measured.contains(&instance) {
                self.pending.measured.push(instance);
            }
        }
    }

    fn interval(&self) -> Option<Span> {
        match self.asks {
            QueryKind::Weights { every } => Some(self.pace.to_real(every)),
            QueryKind::Picks => None,
        }
    }

    fn maintain(&mut self, now: Moment) {
        let now = self.pace.moment(now);
        let _ = self.flush_changes(now);
        self.ask_weights(now);
    }

    fn pick(&mut self, now: Moment, request: RequestId) -> Option<InstanceId> {
        if self.asks_for_picks() {
            let (sender, answer) = channel();
            self.ask(now, request, move |line| drop(sender.send(line)));
            let line = answer.recv_timeout(self.limit).ok();
            return self.choose(line.as_deref());
        }
        let now = self.pace.moment(now);
        let has_changes = self.flush_changes(now);
        if std::mem::take(&mut self.is_due) || has_changes {
            self.ask_weights(now);
        }
        self.take_weights();
        self.shares.pick()
    }

    fn complete(&mut self, now: Moment, completion: &Completion) {
        let completion = self.pace.completion(completion);
        let Some(known) = self.known.get_mut(&completion.instance) else {
            return;
        };
        if self.asks == QueryKind::Picks {
            let now = self.pace.moment(now);
            let line = lines::end(now, &self.node, &known.name, &completion);
            self.notify(line);
        } else {
            known.done.count(&completion, &self.qos);
        }
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let mut weights = self.shares.shares();
        weights.sort_by_key(|(instance, _)| *instance);
        weights
    }

    fn questions(&self) -> Option<Questions> {
        let failure = self
            .connection
            .as_ref()
            .and_then(ProgramConnection::failure);
        let connection = self.connection.as_ref().filter(|_| failure.is_some());
        Some(Questions {
            conversation: connection.map(ProgramConnection::conversation),
            asked: self.questions,
            late: self.late,
            failure: failure.or_else(|| self.start_error.clone()),
        })
    }
}

#[cfg(test)]
mod tests;
