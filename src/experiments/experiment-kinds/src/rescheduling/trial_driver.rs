//! Drives a trial through the [`RunningApplication`] trait, which simulation and testbeds
//! implement.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::placement_protocol::ProgramPlacer;
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::trade::rescheduling_trigger::Reason;
use longhaul_policies::placement::{Placement, Placer, Policy, ProblemError, Setting, build};

use super::migration::{
    InstanceCommand, InstanceEvent, Migration, MigrationProgress, ServiceInstanceId,
};
use super::rescheduler::{LoadCounters, Rescheduler, ServiceMove, ServicesAndNodes};
use super::{ReschedulingScenario, TimelineEvent};
use crate::placement::program_seed;
use longhaul_experiment::kind_traits::{Trial, TrialClock};
use longhaul_experiment::link_change_event::LinkChangeEvent;

/// A running application, simulated or on a testbed.
pub(super) trait RunningApplication {
    /// Error of an operation.
    type Error: From<ProblemError> + From<ReplyError>;

    /// Runs until `until`, or until an instance reports an event, which is then returned.
    fn advance(&mut self, until: Moment) -> Result<Option<(Moment, InstanceEvent)>, Self::Error>;

    /// Registers a new instance of `service` on `node` and returns its ID.
    fn instance(&mut self, service: usize, node: NodeIndex) -> ServiceInstanceId;

    /// Executes a command on an instance.
    fn execute(&mut self, command: InstanceCommand) -> Result<(), Self::Error>;

    /// Handles the unexpected exit of a service instance. This never happens in simulation.
    fn lose(&mut self, _why: &str) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Makes the next new instance of a service fail before it receives any requests.
    fn fail_next(&mut self, service: usize);

    /// Replaces all delays with `matrix`.
    fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), Self::Error>;

    /// Changes individual links.
    fn set_link(&mut self, link: &LinkChangeEvent) -> Result<(), Self::Error>;

    /// Returns the request and traffic counters accumulated since the load started.
    fn counted(&mut self) -> Result<LoadCounters, Self::Error>;

    /// Measures the row-major matrix of delays between nodes.
    fn measure(&mut self) -> Result<Vec<Delay>, Self::Error>;

    /// Returns `true` in simulation, where time is paused while an external program decides.
    fn is_virtual(&self) -> bool;
}

/// An entry in a trial's history.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct HistoryEntry {
    pub(super) at: Moment,
    pub(super) what: HistoryEvent,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum HistoryEvent {
    Delays,
    /// Individual links changed. Holds a description of the change.
    Links(String),
    /// A new placement was computed. Holds the reason, a description of its gain, the number of
    /// moves, and the computing time.
    Placed(Reason, String, usize, Span),
    /// A service has moved.
    Moved(ServiceMove),
    /// An attempted move was not completed. Holds the move and the reason.
    Stayed(ServiceMove, String),
}

/// Policy or program that decides where services run.
pub(super) enum PlacementDecider<'a> {
    Policy(Box<dyn Placer>),
    Program(Box<ProgramPlacer<'a>>),
}

impl<'a> PlacementDecider<'a> {
    /// Builds the decider for a built-in policy.
    pub(super) fn policy(policy: &Policy, trial: &Trial) -> Self {
        Self::Policy(build(
            policy,
            Setting {
                parameters: trial.strategy.parameters.clone(),
                stream: trial.streams.stream("policy", 0),
            },
        ))
    }

    /// Builds the decider for an external program.
    pub(super) fn program(
        connection: &'a mut dyn PolicyConnection,
        trial: &Trial,
    ) -> Result<Self, ReplyError> {
        Ok(Self::Program(Box::new(program_placer(connection, trial)?)))
    }
}

/// Performs the handshake with an external program. Since it places running services, its
/// placements must not exceed node capacities by more than the current placement does.
pub(super) fn program_placer<'a>(
    connection: &'a mut dyn PolicyConnection,
    trial: &Trial,
) -> Result<ProgramPlacer<'a>, ReplyError> {
    let parameters = parameters(&trial.strategy.free);
    ProgramPlacer::start(connection, &parameters, program_seed(trial), true)
}

/// The timeline, periodic checks and migrations of one trial.
///
/// `placement` and `instances` are indexed by replica. They change together, and only when a
/// migration is done, so a failed move leaves both as they were.
pub(super) struct TrialDriver<'a, 'p> {
    plan: &'a ReschedulingScenario,
    topology: usize,
    services_and_nodes: ServicesAndNodes<'a>,
    rescheduler: Rescheduler,
    decider: PlacementDecider<'p>,
    /// Moves that an external program has decided on, with the time at which they start.
    scheduled_moves: Option<(Moment, Vec<ServiceMove>)>,
    clock: TrialClock<'a>,
    placement: Placement,
    /// The ID of the current instance of each replica.
    instances: Vec<ServiceInstanceId>,
    /// The unfinished moves, each with the ID of its new instance.
    migrations: Vec<(ServiceMove, ServiceInstanceId, Migration)>,
    history: Vec<HistoryEntry>,
}

impl<'a, 'p> TrialDriver<'a, 'p> {
    /// Creates the initial state from `placement`. Each replica's first instance has the replica's
    /// index as its ID.
    pub(super) fn new(
        plan: &'a ReschedulingScenario,
        decider: PlacementDecider<'p>,
        trial: &Trial<'a>,
        placement: Placement,
        clock: TrialClock<'a>,
    ) -> Self {
        Self {
            plan,
            topology: trial.id.topology,
            services_and_nodes: ServicesAndNodes::new(plan, trial),
            rescheduler: Rescheduler::for_scenario(plan),
            decider,
            scheduled_moves: None,
            clock,
            instances: (0..placement.len()).collect(),
            placement,
            migrations: Vec::new(),
            history: Vec::new(),
        }
    }

    /// Runs the trial until its last request is sent, and returns its history.
    pub(super) fn play<R: RunningApplication>(
        mut self,
        running: &mut R,
    ) -> Result<Vec<HistoryEntry>, R::Error> {
        let end = Moment::START + self.plan.duration;
        let mut changes = self.plan.changes.iter().peekable();
        let mut next_check = Moment::START + self.plan.trigger.every;
        loop {
            let moves = self.scheduled_moves.as_ref().map_or(end, |(at, _)| *at);
            let next = changes
                .peek()
                .map_or(end, |(at, _)| *at)
                .min(moves)
                .min(next_check)
                .min(end);
            if let Some((at, event)) = running.advance(next)? {
                self.handle(at, &event, running)?;
                continue;
            }
            if next >= end {
                return Ok(self.history);
            }
            if let Some((_, moves)) = self.scheduled_moves.take_if(|(at, _)| *at <= next) {
                self.begin_moves(moves, running)?;
            }
            match changes.next_if(|(at, _)| *at <= next) {
                Some((at, TimelineEvent::Delays(new))) => {
                    running.set_delays(new.in_topology(self.topology))?;
                    self.history.push(HistoryEntry {
                        at: *at,
                        what: HistoryEvent::Delays,
                    });
                }
                Some((at, TimelineEvent::Link(link))) => {
                    running.set_link(link)?;
                    self.history.push(HistoryEntry {
                        at: *at,
                        what: HistoryEvent::Links(link.describe()),
                    });
                }
                Some((_, TimelineEvent::FailMove(service))) => running.fail_next(*service),
                None => {}
            }
            if next_check <= next {
                self.check_trigger(next_check, running)?;
                next_check += self.plan.trigger.every;
            }
        }
    }

    fn handle<R: RunningApplication>(
        &mut self,
        at: Moment,
        event: &InstanceEvent,
        running: &mut R,
    ) -> Result<(), R::Error> {
        if let InstanceEvent::Failed(instance, why) = event
            && self.migrations.iter().all(|(_, new, _)| new != instance)
        {
            running.lose(why)?;
        }
        for (planned, new, migration) in &mut self.migrations {
            for command in migration.handle(event) {
                running.execute(command)?;
            }
            // The history names services, not replicas.
            let of_service = ServiceMove {
                service: self.services_and_nodes.replicas[planned.service].service,
                ..*planned
            };
            let what = match migration.progress() {
                MigrationProgress::Done => {
                    self.placement.set(planned.service, planned.to);
                    self.instances[planned.service] = *new;
                    HistoryEvent::Moved(of_service)
                }
                MigrationProgress::Stayed(why) => HistoryEvent::Stayed(of_service, why.clone()),
                _ => continue,
            };
            self.history.push(HistoryEntry { at, what });
        }
        self.migrations
            .retain(|(.., migration)| !migration.is_over());
        Ok(())
    }

    fn check_trigger<R: RunningApplication>(
        &mut self,
        now: Moment,
        running: &mut R,
    ) -> Result<(), R::Error> {
        let is_moving = !self.migrations.is_empty() || self.scheduled_moves.is_some();
        // The first real requests open connections at every hop, which is no reason to move.
        let is_cold = !running.is_virtual() && now < Moment::START + self.plan.warm_up;
        let must_wait = is_moving || is_cold;
        let counters = running.counted()?;
        let Some(reason) = self.rescheduler.observe(now, counters, must_wait) else {
            return Ok(());
        };
        let delays = running.measure()?;
        let begun = (self.clock)();
        let placer: &mut dyn Placer = match &mut self.decider {
            PlacementDecider::Policy(placer) => &mut **placer,
            PlacementDecider::Program(placer) => {
                placer.context = self.rescheduler.situation(now, reason);
                placer.context.calls = self
                    .rescheduler
                    .replica_traffic(&self.services_and_nodes, &self.placement, &delays)
                    .split_calls(&placer.context.calls);
                &mut **placer
            }
        };
        // A lab's proxies count each further round trip as a call.
        let workload = self.plan.observed_workload(
            &self.services_and_nodes.replicas,
            &self.rescheduler.window_counts(),
            !running.is_virtual(),
        );
        let found = self.rescheduler.decide(
            &self.services_and_nodes,
            &self.placement,
            (delays, Some(workload)),
            placer,
        )?;
        let effective = match &mut self.decider {
            PlacementDecider::Policy(_) => Span::ZERO,
            PlacementDecider::Program(placer) => placer.check()?,
        };
        let took = (self.clock)().elapsed.saturating_sub(begun.elapsed);
        let what = HistoryEvent::Placed(reason, found.gain, found.moves.len(), took);
        self.history.push(HistoryEntry { at: now, what });
        // In real time, the decision time has already elapsed.
        if effective > Span::ZERO && running.is_virtual() {
            self.scheduled_moves = Some((now + effective, found.moves));
            return Ok(());
        }
        self.begin_moves(found.moves, running)
    }

    fn begin_moves<R: RunningApplication>(
        &mut self,
        moves: Vec<ServiceMove>,
        running: &mut R,
    ) -> Result<(), R::Error> {
        for planned in moves {
            let new = running.instance(
                self.services_and_nodes.replicas[planned.service].service,
                planned.to,
            );
            let (migration, first) = Migration::begin(self.instances[planned.service], new);
            self.migrations.push((planned, new, migration));
            running.execute(first)?;
        }
        Ok(())
    }
}
