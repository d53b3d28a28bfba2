//! Uses an external program as the sidecars or the central scheduler of a simulation.
//!
//! Virtual time stops while the program computes, and then advances by the decision time that it
//! reports.

use std::collections::VecDeque;

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Span};
use longhaul_external_policies::chains_protocol::{
    self as lines, InstanceProperties, QueryKind, TrialConfig,
};
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_policies::chains::{Central, Place, Sidecars, Solver};

use super::super::ChainsScenario;
use super::super::failures::PartStates;
use super::{ChainSimulation, HostSelector, SimulationEvent};
use crate::placement::program_seed;
use longhaul_experiment::kind_traits::Trial;

/// The external program and the names used in its messages.
///
/// As the central scheduler, the program decides one path at a time, in the order of `waiting`.
/// Slots are reused, so messages identify a request by a number that is not.
pub(super) struct ExternalScheduler<'a> {
    connection: &'a mut dyn PolicyConnection,
    query_kind: QueryKind,
    regions: Vec<&'a str>,
    services: Vec<String>,
    instances: Vec<String>,
    /// The protocol ID of each request, indexed by its slot in the request table.
    request_ids: Vec<u64>,
    sent: u64,
    /// Slots of the requests that are waiting for the program to choose their path.
    waiting: VecDeque<u32>,
    /// True while the virtual time of a path decision elapses, until its `Chosen` event.
    is_busy: bool,
    /// The error that stopped the program.
    error: Option<ReplyError>,
}

impl<'a> ExternalScheduler<'a> {
    /// Performs the handshake that describes the trial to the program.
    pub(super) fn start(
        connection: &'a mut dyn PolicyConnection,
        plan: &ChainsScenario,
        trial: &'a Trial,
        delays: &[Vec<Span>],
    ) -> Result<Self, ReplyError> {
        let services: Vec<String> = numbered('s', plan.services);
        let instances: Vec<String> = numbered('i', plan.replicas);
        let regions: Vec<&str> = trial
            .topology
            .matrix
            .names()
            .iter()
            .map(NodeName::as_str)
            .collect();
        let config = TrialConfig {
            regions: regions.clone(),
            services: &services,
            instances: instances
                .iter()
                .enumerate()
                .map(|(replica, name)| {
                    let region = replica % regions.len();
                    let instance = InstanceProperties {
                        region: regions[region],
                        places: plan.actors,
                        carbon: plan.carbon[region],
                    };
                    (String::as_str(name), instance)
                })
                .collect(),
            work: plan.work,
        };
        let parameters = parameters(&trial.strategy.free);
        let hello = lines::hello(&parameters, program_seed(trial), &config);
        let query_kind = lines::ready(&connection.ask(&hello)?)?;
        let mut program = Self {
            connection,
            query_kind,
            regions,
            services,
            instances,
            request_ids: Vec::new(),
            sent: 0,
            waiting: VecDeque::new(),
            is_busy: false,
            error: None,
        };
        program.tell_delays(Moment::START, delays);
        Ok(program)
    }

    /// Returns the program's role: sidecars or central scheduler. Decision times come from its
    /// replies.
    pub(super) fn place(&self) -> Place {
        match self.query_kind {
            QueryKind::Picks { every } => Place::Sidecars(Sidecars {
                takes: Span::ZERO,
                is_measured: false,
                refresh: every,
                counts_own: true,
            }),
            QueryKind::Paths => Place::Central(Central {
                takes: Span::ZERO,
                solver: Solver::Assumed,
                schedulers: 1,
                through: false,
            }),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    pub(super) fn finish(self) -> Result<(), ReplyError> {
        self.error.map_or(Ok(()), Err)
    }

    /// Sends the delays between regions to the program.
    pub(super) fn tell_delays(&mut self, now: Moment, delays: &[Vec<Span>]) {
        self.connection.tell(&lines::delays(now, delays));
    }

    /// Assigns an ID to a new request.
    pub(super) fn begin(&mut self, slot: u32) {
        let slot = slot as usize;
        self.sent += 1;
        self.request_ids
            .resize(self.request_ids.len().max(slot + 1), 0);
        self.request_ids[slot] = self.sent;
    }

    pub(super) fn end(&mut self, now: Moment, slot: u32, latency: Span) {
        let line = lines::end(now, self.request_ids[slot as usize], latency);
        self.connection.tell(&line);
    }

    /// Asks the program for the replica of a request's next service. Returns the replica and the
    /// decision time.
    fn pick(
        &mut self,
        now: Moment,
        slot: u32,
        hop: usize,
        region: usize,
        loads: &[Option<u32>],
    ) -> Option<(usize, Span)> {
        let number = self.request_ids[slot as usize];
        let names = self.instances.iter().map(String::as_str);
        let load = offered(names.clone(), loads);
        let service = &self.services[hop];
        let from = self.regions[region];
        let question = lines::pick(now, number, service, from, load);
        let answer = self.connection.ask(&question);
        match answer.and_then(|reply| lines::picked(&reply, names)) {
            Ok(answer) => Some((answer.decided, answer.took)),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }

    /// Asks the program for a request's replica of every service. Returns the replicas and the
    /// decision time. The client is in the first region.
    fn path(
        &mut self,
        now: Moment,
        slot: u32,
        loads: &[Option<u32>],
    ) -> Option<(Vec<usize>, Span)> {
        let number = self.request_ids[slot as usize];
        let names = self.instances.iter().map(String::as_str);
        let loads = loads.chunks(self.instances.len());
        let load = loads.map(|loads| offered(names.clone(), loads));
        let services = self.services.iter().map(String::as_str);
        let question = lines::path(now, number, self.regions[0], services.zip(load));
        let answer = self.connection.ask(&question);
        match answer.and_then(|reply| lines::chosen(&reply, self.services.len(), names)) {
            Ok(answer) => Some((answer.decided, answer.took)),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }
}

/// Pairs the names of the instances that are on offer with their loads.
fn offered<'a>(
    names: impl Iterator<Item = &'a str> + Clone,
    loads: &[Option<u32>],
) -> impl Iterator<Item = (&'a str, u32)> + Clone {
    names
        .zip(loads)
        .filter_map(|(name, load)| Some((name, (*load)?)))
}

/// Hides the loads of the replicas, starting at host `first`, that are known to be down.
fn visible(parts: &PartStates, first: usize, loads: &[u32]) -> Vec<Option<u32>> {
    let offers = parts.offers(first..first + loads.len());
    (loads.iter().enumerate())
        .map(|(replica, load)| offers(replica).then_some(*load))
        .collect()
}

fn numbered(prefix: char, count: usize) -> Vec<String> {
    (1..=count)
        .map(|number| format!("{prefix}{number}"))
        .collect()
}

impl ChainSimulation<'_> {
    /// Asks the program for the next replica of a request at host `chooser`.
    pub(super) fn ask_pick(
        &mut self,
        now: Moment,
        slot: u32,
        chooser: usize,
        region: usize,
    ) -> Option<(usize, Span)> {
        let HostSelector::Program(program) = &mut self.selector else {
            return None;
        };
        let hop = self.requests[slot as usize].hop as usize;
        let replicas = self.plan.replicas;
        let first = hop * replicas;
        let loads: Vec<u32> = if program.query_kind == (QueryKind::Picks { every: Span::ZERO }) {
            let hosts = &self.hosts[first..first + replicas];
            hosts.iter().map(|host| host.load).collect()
        } else {
            let (loads, own) = self.load_estimates.loads(chooser, first, replicas);
            let mut loads: Vec<u32> = loads.collect();
            for replica in own {
                loads[*replica as usize] += 1;
            }
            loads
        };
        program.pick(now, slot, hop, region, &visible(&self.parts, first, &loads))
    }

    /// Queues a request for the program to choose its path.
    pub(super) fn wait_for_path(&mut self, now: Moment, slot: u32) {
        if let HostSelector::Program(program) = &mut self.selector {
            program.waiting.push_back(slot);
            self.ask_paths(now);
        }
    }

    /// Queries the paths of waiting requests, stopping at the first decision that has a non-zero
    /// decision time.
    fn ask_paths(&mut self, now: Moment) {
        while let HostSelector::Program(program) = &mut self.selector
            && !program.is_busy
            && let Some(slot) = program.waiting.pop_front()
        {
            let loads: Vec<u32> = self.hosts.iter().map(|host| host.load).collect();
            let services = self.plan.services;
            let replicas = self.plan.replicas;
            let loads: Vec<Option<u32>> = (loads.chunks(replicas).enumerate())
                .flat_map(|(hop, loads)| visible(&self.parts, hop * replicas, loads))
                .collect();
            let Some((path, took)) = program.path(now, slot, &loads) else {
                return;
            };
            let offset = slot as usize * services;
            for (hop, replica) in path.into_iter().enumerate() {
                let host = hop * replicas + replica;
                self.paths[offset + hop] = u32::try_from(host).unwrap_or(u32::MAX);
            }
            self.stats.decided = self.stats.decided + took;
            if took > Span::ZERO {
                program.is_busy = true;
                self.queue.at(now + took, SimulationEvent::Chosen(slot));
                return;
            }
            self.begin_path(now, slot);
        }
    }

    /// Applies the path that the program chose.
    pub(super) fn chosen(&mut self, now: Moment, slot: u32) {
        if let HostSelector::Program(program) = &mut self.selector {
            program.is_busy = false;
        }
        self.begin_path(now, slot);
        self.ask_paths(now);
    }
}
