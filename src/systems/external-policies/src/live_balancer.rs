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
    time_scaling: TimeScaling,
    /// The program's mode, or `Picks` if it could not be started.
    query_kind: QueryKind,
    connection: Option<ProgramConnection>,
    /// The error message if the connection to the program could not be set up.
    start_error: Option<String>,
    /// Channel for replies to weight queries.
    weight_replies: (Sender<TimedReply>, Receiver<TimedReply>),
    instances: BTreeMap<InstanceId, BalancerInstance>,
    /// Names of recently removed instances. They are kept because a reply to an earlier query may
    /// name one, and a busy machine can delay that reply arbitrarily.
    removed: VecDeque<String>,
    shares: Shares,
    /// The instances that the pending weight query covers, with their names at that time.
    queried_instances: Vec<(InstanceId, String)>,
    /// True if a weight query is still unanswered.
    awaits_weights: bool,
    /// Instance changes that have not been sent to the program yet.
    unsent_changes: PendingInstanceChanges,
    /// True if a removal has flushed earlier changes, so that the next request must query weights.
    needs_weight_query: bool,
    /// Number of queries, including those that were not sent because the program was behind.
    query_count: u64,
    /// Number of queries without a timely reply, and of invalid picks.
    late_count: u64,
    /// The timeout for a reply, in real time.
    reply_timeout: Duration,
}

/// The number of removed instances whose names are remembered.
const MAX_REMOVED: usize = 256;

#[derive(Default)]
struct BalancerInstance {
    name: String,
    rtt: Option<Rtt>,
    /// The requests that have ended since the last weight query.
    completions: CompletionStats,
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
        let time_scaling = config.pace;
        let qos = time_scaling.qos(qos);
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
            time_scaling,
            query_kind: asks.unwrap_or(QueryKind::Picks),
            connection,
            start_error,
            weight_replies: channel(),
            instances: BTreeMap::new(),
            removed: VecDeque::new(),
            shares: Shares::new(rng),
            queried_instances: Vec::new(),
            awaits_weights: false,
            unsent_changes: PendingInstanceChanges::default(),
            needs_weight_query: false,
            query_count: 0,
            late_count: 0,
            reply_timeout: time_scaling.to_real(limit).as_duration(),
        }
    }

    fn notify(&self, line: String) {
        if let Some(connection) = &self.connection {
            connection.tell(line);
        }
    }

    /// Sends pending changes to the program. Returns `true` if they require a new weight query.
    fn flush_changes(&mut self, now: Moment) -> bool {
        let mut pending = std::mem::take(&mut self.unsent_changes);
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
        let add = pending.add.iter().filter_map(|id| self.instances.get(id));
        let measured = pending
            .measured
            .iter()
            .filter_map(|id| self.instances.get(id));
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
        is_changed && self.query_kind != QueryKind::Picks
    }

    /// Sends a weight query. If the previous one is still unanswered, counts a late reply instead.
    fn ask_weights(&mut self, now: Moment) {
        self.take_weights();
        if self.instances.is_empty() {
            return;
        }
        self.query_count += 1;
        if self.awaits_weights {
            self.late_count += 1;
            return;
        }
        let done = self
            .instances
            .values()
            .map(|instance| (instance.name.as_str(), instance.completions));
        let question = lines::done(now, &self.node, done.filter(|(_, done)| !done.is_empty()));
        for instance in self.instances.values_mut() {
            instance.completions = CompletionStats::default();
        }
        self.queried_instances = self
            .shares
            .instances()
            .iter()
            .filter_map(|id| Some((*id, self.instances.get(id)?.name.clone())))
            .collect();
        self.awaits_weights = true;
        let answers = self.weight_replies.0.clone();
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
        while let Ok((reply_line, took)) = self.weight_replies.1.try_recv() {
            self.awaits_weights = false;
            if took > self.reply_timeout {
                self.late_count += 1;
                continue;
            }
            let names = self.queried_instances.iter().map(|(_, name)| name.as_str());
            match lines::weights(&reply_line, names) {
                Ok(answer) => {
                    let ids: Vec<InstanceId> =
                        self.queried_instances.iter().map(|(id, _)| *id).collect();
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
        self.query_kind == QueryKind::Picks
    }

    /// Returns the timeout for a reply, in real time.
    pub fn limit(&self) -> Duration {
        self.reply_timeout
    }

    /// Asks the program which instance should serve a request, without blocking. `reply` receives
    /// the answer, or is dropped if no answer can arrive in time.
    pub fn ask(
        &mut self,
        now: Moment,
        request: RequestId,
        reply: impl FnOnce(String) + Send + 'static,
    ) {
        let now = self.time_scaling.moment(now);
        let _ = self.flush_changes(now);
        if self.instances.is_empty() {
            return;
        }
        self.query_count += 1;
        let connection = self.connection.as_ref();
        if let Some(connection) =
            connection.filter(|connection| !connection.is_behind(self.reply_timeout))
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
            self.late_count += 1;
            return Some(nearest);
        };
        let names = self
            .instances
            .values()
            .map(|instance| &*instance.name)
            .chain(self.removed.iter().map(String::as_str));
        match lines::picked(reply_line, names) {
            Ok(answer) => Some(
                *self
                    .instances
                    .keys()
                    .nth(answer.decided)
                    .unwrap_or(&nearest),
            ),
            Err(error) => {
                self.fail(&error, reply_line);
                self.late_count += 1;
                Some(nearest)
            }
        }
    }

    fn nearest(&self) -> Option<InstanceId> {
        self.instances
            .iter()
            .min_by_key(|(_, instance)| instance.rtt.map_or(u64::MAX, Rtt::as_nanos))
            .map(|(id, _)| *id)
    }
}

impl Balancer for LiveBalancer {
    fn name(&mut self, instance: InstanceId, name: &str) {
        name.clone_into(&mut self.instances.entry(instance).or_default().name);
    }

    fn add(&mut self, _: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        self.instances.entry(instance).or_default().rtt = rtt.map(|rtt| self.time_scaling.rtt(rtt));
        self.shares.add(instance);
        self.unsent_changes.add.push(instance);
    }

    fn remove(&mut self, now: Moment, instance: InstanceId) {
        // Flush first, in case the program has not been notified of this instance yet. The next
        // request sends the weight query.
        let is_due = self.flush_changes(self.time_scaling.moment(now));
        self.needs_weight_query |= is_due;
        self.shares.remove(instance);
        if let Some(known) = self.instances.remove(&instance) {
            self.removed.truncate(MAX_REMOVED - 1);
            self.removed.push_front(known.name.clone());
            self.unsent_changes.remove.push(known.name);
        }
    }

    fn measured(&mut self, _: Moment, instance: InstanceId, rtt: Rtt) {
        if let Some(known) = self.instances.get_mut(&instance) {
            known.rtt = Some(self.time_scaling.rtt(rtt));
            if !self.unsent_changes.measured.contains(&instance) {
                self.unsent_changes.measured.push(instance);
            }
        }
    }

    fn interval(&self) -> Option<Span> {
        match self.query_kind {
            QueryKind::Weights { every } => Some(self.time_scaling.to_real(every)),
            QueryKind::Picks => None,
        }
    }

    fn maintain(&mut self, now: Moment) {
        let now = self.time_scaling.moment(now);
        let _ = self.flush_changes(now);
        self.ask_weights(now);
    }

    fn pick(&mut self, now: Moment, request: RequestId) -> Option<InstanceId> {
        if self.asks_for_picks() {
            let (sender, answer) = channel();
            self.ask(now, request, move |line| drop(sender.send(line)));
            let line = answer.recv_timeout(self.reply_timeout).ok();
            return self.choose(line.as_deref());
        }
        let now = self.time_scaling.moment(now);
        let has_changes = self.flush_changes(now);
        if std::mem::take(&mut self.needs_weight_query) || has_changes {
            self.ask_weights(now);
        }
        self.take_weights();
        self.shares.pick()
    }

    fn complete(&mut self, now: Moment, completion: &Completion) {
        let completion = self.time_scaling.completion(completion);
        let Some(known) = self.instances.get_mut(&completion.instance) else {
            return;
        };
        if self.query_kind == QueryKind::Picks {
            let now = self.time_scaling.moment(now);
            let line = lines::end(now, &self.node, &known.name, &completion);
            self.notify(line);
        } else {
            known.completions.count(&completion, &self.qos);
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
            asked: self.query_count,
            late: self.late_count,
            failure: failure.or_else(|| self.start_error.clone()),
        })
    }
}

#[cfg(test)]
mod tests;
