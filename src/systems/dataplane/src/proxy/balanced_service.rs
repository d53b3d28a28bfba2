//! [`BalancedService`]: the instances of one service and the policy that chooses among them.

use std::collections::{BTreeMap, HashMap};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::histogram::Histogram;
use tokio::sync::oneshot;

use super::config::{BalancerConfig, ServiceConfig};
use super::instance_file::InstanceEntry;
use super::metrics::{InstanceLabels, Metrics};
use super::traffic_counters::ServiceTraffic;
use super::upstream::UpstreamInstance;
use crate::serving::Clock;
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_external_policies::live_balancer::LiveBalancer;
use longhaul_policies::balance::{
    Balancer, Completion, InstanceId, Outcome, Questions, RequestId, Setting, build,
};
use longhaul_sim::RandomStreams;

pub(super) struct BalancedService {
    pub(super) config: ServiceConfig,
    pub(super) traffic: Arc<ServiceTraffic>,
    latency: Histogram,
    /// True if an external balancing program is queried for each request.
    picks_asynchronously: bool,
    state: Mutex<BalancerState>,
}

/// A built-in policy or an external program supplied by the user.
enum InstanceSelector {
    Policy(Box<dyn Balancer>),
    Program(Box<LiveBalancer>),
}

impl Deref for InstanceSelector {
    type Target = dyn Balancer;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Policy(policy) => &**policy,
            Self::Program(program) => &**program,
        }
    }
}

impl DerefMut for InstanceSelector {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::Policy(policy) => &mut **policy,
            Self::Program(program) => &mut **program,
        }
    }
}

/// The mutable part of a service.
///
/// `balancer`, `upstreams` and `ids` have the same instances whenever the lock is free. An entry
/// that changes or returns gets a new ID, so the results of its earlier requests are not attributed
/// to it.
struct BalancerState {
    balancer: InstanceSelector,
    upstreams: HashMap<InstanceId, Arc<UpstreamInstance>>,
    /// IDs of the instances that the instance file currently lists.
    ids: BTreeMap<InstanceEntry, InstanceId>,
    /// Removed instances that still have requests in flight.
    retired: Vec<Arc<UpstreamInstance>>,
    /// Version number of the instance file from which the instances were loaded.
    generation: Option<u64>,
    /// Number of picks so far, which is also the latest request ID.
    requests: u64,
}

/// An instance as the admin socket shows it.
pub(super) struct InstanceStatus {
    pub(super) upstream: Arc<UpstreamInstance>,
    /// Fraction of requests that the policy aims to send to this instance.
    pub(super) weight: f64,
    /// True if the instance was removed and gets no new requests.
    pub(super) is_retired: bool,
}

/// Allocator of unique instance IDs.
#[derive(Debug, Default)]
pub(super) struct InstanceIdAllocator(u32);

impl InstanceIdAllocator {
    fn next(&mut self) -> InstanceId {
        self.0 += 1;
        InstanceId(self.0)
    }
}

impl BalancerState {
    /// Returns an instance that is not in `tried`, chosen round-robin by the request count.
    fn other_than(&self, tried: &[InstanceId]) -> Option<InstanceId> {
        let others: Vec<InstanceId> = self
            .ids
            .values()
            .filter(|id| !tried.contains(id))
            .copied()
            .collect();
        let index = self.requests % (others.len().max(1) as u64);
        others
            .get(usize::try_from(index).unwrap_or_default())
            .copied()
    }

    /// Assigns a request to `chosen`, or to another instance if `chosen` has already been tried.
    fn enter(
        &mut self,
        now: Moment,
        request: RequestId,
        chosen: InstanceId,
        tried: &[InstanceId],
    ) -> Option<(Option<RequestId>, Arc<UpstreamInstance>)> {
        let other = if tried.contains(&chosen) {
            self.other_than(tried)
        } else {
            None
        };
        if other.is_some() {
            let failed = Completion {
                request,
                instance: chosen,
                latency: Span::ZERO,
                outcome: Outcome::Failed,
            };
            self.balancer.complete(now, &failed);
        }
        let upstream = Arc::clone(self.upstreams.get(&other.unwrap_or(chosen))?);
        // Count the request while holding the lock, so that a removed instance with no requests can
        // never get a new one.
        upstream.enter();
        Some((other.is_none().then_some(request), upstream))
    }
}

impl BalancedService {
    /// Creates a service without instances.
    pub(super) fn new(config: ServiceConfig, seed: u64, metrics: &Metrics) -> Self {
        let streams = RandomStreams::new(seed).below("balancer", 0);
        let stream = streams.stream(&config.name, 0);
        let balancer = match &config.decider {
            BalancerConfig::Policy(policy, parameters) => {
                let setting = Setting {
                    qos: config.qos,
                    parameters: parameters.clone(),
                    stream,
                };
                InstanceSelector::Policy(build(policy, setting))
            }
            BalancerConfig::Program(program) => {
                let live = LiveBalancer::start(program, config.qos, seed, stream);
                InstanceSelector::Program(Box::new(live))
            }
        };
        let picks_asynchronously =
            matches!(&balancer, InstanceSelector::Program(program) if program.asks_for_picks());
        let state = BalancerState {
            balancer,
            upstreams: HashMap::new(),
            ids: BTreeMap::new(),
            retired: Vec::new(),
            generation: None,
            requests: 0,
        };
        Self {
            traffic: metrics.traffic.for_service(&config.name),
            latency: metrics.latency_of(&config.name),
            picks_asynchronously,
            config,
            state: Mutex::new(state),
        }
    }

    /// Takes over the instances of `before`, the service that this one replaces after a reload.
    /// They are marked as removed, but stay visible while they have requests in flight.
    pub(super) fn inherit(&self, before: &Self) {
        let before = before.state.lock();
        let upstreams = before.upstreams.values().chain(&before.retired).cloned();
        self.state.lock().retired.extend(upstreams);
    }

    /// Replaces the service's instances with `wanted`. Unchanged instances keep their ID and
    /// connections. `rtts` looks up the known round trip to an instance.
    pub(super) fn set_instances(
        &self,
        now: Moment,
        wanted: &[InstanceEntry],
        ids: &mut InstanceIdAllocator,
        rtts: &dyn Fn(&InstanceEntry) -> Option<Rtt>,
        metrics: &Metrics,
    ) {
        let state = &mut *self.state.lock();
        let mut gone: Vec<InstanceEntry> = state.ids.keys().cloned().collect();
        gone.retain(|known| !wanted.contains(known));
        for instance in gone {
            let Some(id) = state.ids.remove(&instance) else {
                continue;
            };
            state.balancer.remove(now, id);
            if let Some(upstream) = state.upstreams.remove(&id) {
                upstream.retire();
                state.retired.push(upstream);
            }
            metrics.forget(&self.config.name, &instance.name);
        }
        for instance in wanted {
            if state.ids.contains_key(instance) {
                continue;
            }
            let id = ids.next();
            let instance_metrics = metrics.for_instance(&self.config.name, &instance.name);
            let upstream =
                UpstreamInstance::new(id, instance, self.config.protocol, instance_metrics);
            state.upstreams.insert(id, Arc::new(upstream));
            state.ids.insert(instance.clone(), id);
            state.balancer.name(id, &instance.name);
            state.balancer.add(now, id, rtts(instance));
        }
    }

    /// Records the instance file's version number. Call this after setting the instances from that
    /// file.
    pub(super) fn set_generation(&self, generation: Option<u64>) {
        self.state.lock().generation = generation;
    }

    /// Picks the instance for a request, which counts as in flight there until
    /// [`UpstreamInstance::leave`].
    ///
    /// If the policy picks an instance in `tried`, it is told that the pick failed and another
    /// instance is used. No request ID is returned in that case.
    pub(super) fn pick(
        &self,
        now: Moment,
        tried: &[InstanceId],
    ) -> Option<(Option<RequestId>, Arc<UpstreamInstance>)> {
        let mut state = self.state.lock();
        state.requests += 1;
        let request = RequestId(state.requests);
        let chosen = state.balancer.pick(now, request)?;
        state.enter(now, request, chosen, tried)
    }

    /// Returns `true` if requests must use [`ask`](Self::ask) instead of [`pick`](Self::pick).
    pub(super) fn picks_asynchronously(&self) -> bool {
        self.picks_asynchronously
    }

    /// Like [`pick`](Self::pick), but queries an external balancing program for the instance.
    pub(super) async fn ask(
        &self,
        clock: Clock,
        tried: &[InstanceId],
    ) -> Option<(Option<RequestId>, Arc<UpstreamInstance>)> {
        let (sender, answer) = oneshot::channel();
        let (request, limit) = {
            let mut state = self.state.lock();
            state.requests += 1;
            let request = RequestId(state.requests);
            let InstanceSelector::Program(program) = &mut state.balancer else {
                return None;
            };
            program.ask(clock.now(), request, |reply| drop(sender.send(reply)));
            (request, program.limit())
        };
        let reply = tokio::time::timeout(limit, answer).await;
        let reply = reply.ok().and_then(Result::ok);
        let mut state = self.state.lock();
        let InstanceSelector::Program(program) = &mut state.balancer else {
            return None;
        };
        let chosen = program.choose(reply.as_deref())?;
        state.enter(clock.now(), request, chosen, tried)
    }

    /// Reports a finished request to the policy and the metrics.
    pub(super) fn complete(
        &self,
        now: Moment,
        request: Option<RequestId>,
        latency: Span,
        outcome: Outcome,
        upstream: &UpstreamInstance,
    ) {
        if let Some(request) = request {
            let completion = Completion {
                request,
                instance: upstream.id,
                latency,
                outcome,
            };
            self.state.lock().balancer.complete(now, &completion);
        }
        match outcome {
            Outcome::Answered => upstream.metrics.answered.inc(),
            Outcome::Failed => upstream.metrics.failed.inc(),
            Outcome::TimedOut => upstream.metrics.timed_out.inc(),
        };
        self.latency.observe(latency.as_secs_f64());
    }

    /// Returns `true` if there are instances to choose from.
    pub(super) fn has_instances(&self) -> bool {
        !self.state.lock().ids.is_empty()
    }

    /// Returns the query statistics of the external balancing program, if there is one.
    pub(super) fn questions(&self) -> Option<Questions> {
        self.state.lock().balancer.questions()
    }

    /// Returns the interval between the policy's periodic updates, if it has any.
    pub(super) fn interval(&self) -> Option<Span> {
        self.state.lock().balancer.interval()
    }

    pub(super) fn maintain(&self, now: Moment) {
        self.state.lock().balancer.maintain(now);
    }

    /// Records a measured round trip for all instances whose probe address is `probe`.
    pub(super) fn measured(&self, now: Moment, probe: std::net::SocketAddr, rtt: Rtt) {
        let state = &mut *self.state.lock();
        // The iteration order is deterministic, which keeps runs reproducible.
        for (instance, id) in &state.ids {
            if instance.probe != Some(probe) {
                continue;
            }
            state.balancer.measured(now, *id, rtt);
            if let Some(upstream) = state.upstreams.get(id) {
                upstream.metrics.rtt.set(Span::from(rtt).as_secs_f64());
            }
        }
    }

    /// Returns the instance file's version number and the status of all instances, including
    /// removed ones that still have requests in flight.
    pub(super) fn statuses(&self) -> (Option<u64>, Vec<InstanceStatus>) {
        let mut state = self.state.lock();
        state.retired.retain(|upstream| upstream.in_flight() > 0);
        let mut statuses = Vec::new();
        for (id, weight) in state.balancer.weights() {
            if let Some(upstream) = state.upstreams.get(&id) {
                statuses.push(InstanceStatus {
                    upstream: Arc::clone(upstream),
                    weight,
                    is_retired: false,
                });
            }
        }
        statuses.extend(state.retired.iter().map(|upstream| InstanceStatus {
            upstream: Arc::clone(upstream),
            weight: 0.0,
            is_retired: true,
        }));
        (state.generation, statuses)
    }

    /// Closes idle connections and updates the weight metrics.
    pub(super) fn tidy(&self, now: Moment, metrics: &Metrics) {
        let mut state = self.state.lock();
        state.retired.retain(|upstream| upstream.in_flight() > 0);
        for (id, weight) in state.balancer.weights() {
            if let Some(upstream) = state.upstreams.get(&id) {
                let labels = InstanceLabels::new(&self.config.name, &upstream.name);
                metrics.weight.get_or_create(&labels).set(weight);
            }
        }
        for upstream in state.upstreams.values() {
            upstream.tidy(now);
        }
    }
}
