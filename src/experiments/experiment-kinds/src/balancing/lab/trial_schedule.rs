//! [`TrialSchedule`]: the schedule of a trial on a testbed.
//!
//! Clients, instances and random draws are the same as in simulation. Unless noted, times are in
//! testbed time, that is, with the plan's time scale applied.

use crate::balancing::node_assignment::{self, crowd};
use crate::balancing::request_generator::{ClientId, RequestGenerator};
use crate::balancing::steps::{BalancingStep, StepAction, steps};
use crate::balancing::{BalancingScenario, TimelineEvent};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_dataplane::workload::load::{RequestTrace, ScheduledRequest};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::time_scale::TimeScale;

/// How long an instance is started before the balancers learn of it, so that it is listening by
/// then.
const START_LEAD: Span = Span::from_secs(1);

/// The client and instance placement, requests and events of a trial on a testbed.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TrialSchedule {
    pub(super) clients: Vec<NodeIndex>,
    /// For each node, the trial-wide indices of its clients, in the order in which its load
    /// generator numbers them.
    pub(super) members: Vec<Vec<usize>>,
    /// The requests to send, per node.
    pub(super) traces: Vec<RequestTrace>,
    /// All instances of the trial, including those added later.
    pub(super) instances: Vec<ScheduledInstance>,
    /// Timeline steps in chronological order. Their times are the plan's, without time scaling.
    pub(super) steps: Vec<BalancingStep>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ScheduledInstance {
    /// Name used in generated files, zero-padded so that names sort numerically.
    pub(super) name: String,
    pub(super) node: NodeIndex,
    /// True if the instance starts before the first request.
    pub(super) started: bool,
    /// True if balancers know the instance from the start.
    pub(super) announced: bool,
}

/// The interval in which a client is active, without time scaling.
struct ActiveInterval {
    node: NodeIndex,
    client: ClientId,
    from: Moment,
    until: Moment,
}

impl TrialSchedule {
    pub(super) fn new(plan: &BalancingScenario, trial: &Trial, scale: TimeScale) -> Self {
        let active_intervals = presences(plan, trial);
        let mut members: Vec<Vec<usize>> = vec![Vec::new(); trial.topology.matrix.len()];
        let mut requests: Vec<Vec<ScheduledRequest>> = vec![Vec::new(); members.len()];
        for (number, active_interval) in active_intervals.iter().enumerate() {
            let local = u32::try_from(members[active_interval.node].len()).unwrap_or(u32::MAX);
            members[active_interval.node].push(number);
            requests[active_interval.node].extend(sent(plan, trial, number, active_interval).map(
                |(at, work)| ScheduledRequest {
                    at: scale.moment_on_testbed(at),
                    client: local,
                    work: Some(scale.on_testbed(work)),
                    request: None,
                },
            ));
        }
        let (instances, steps) = instances(plan, trial, scale);
        Self {
            clients: active_intervals
                .iter()
                .map(|active_interval| active_interval.node)
                .collect(),
            members,
            traces: requests.into_iter().map(RequestTrace::new).collect(),
            instances,
            steps,
        }
    }
}

/// Returns the active interval of each client, numbered as in simulation.
fn presences(plan: &BalancingScenario, trial: &Trial) -> Vec<ActiveInterval> {
    let matrix = &trial.topology.matrix;
    let end = Moment::START + plan.duration;
    let mut active_intervals: Vec<ActiveInterval> = Vec::new();
    for (node, name) in matrix.names().iter().enumerate() {
        let members = plan.members(name).into_iter();
        active_intervals.extend(members.map(|client| presence(end, node, client, Moment::START)));
    }
    for (number, (at, change)) in plan.events.iter().enumerate() {
        match change {
            TimelineEvent::Join(group) => {
                let client = plan.newcomer();
                for node in crowd(&group.nodes, matrix, trial.layout, number) {
                    active_intervals
                        .extend((0..group.each).map(|_| presence(end, node, client, *at)));
                }
            }
            TimelineEvent::Leave(group) => {
                for node in crowd(&group.nodes, matrix, trial.layout, number) {
                    active_intervals
                        .iter_mut()
                        .rev()
                        .filter(|active_interval| {
                            active_interval.node == node && active_interval.until == end
                        })
                        .take(group.each as usize)
                        .for_each(|active_interval| active_interval.until = *at);
                }
            }
            _ => {}
        }
    }
    active_intervals
}

fn presence(end: Moment, node: NodeIndex, client: ClientId, from: Moment) -> ActiveInterval {
    ActiveInterval {
        node,
        client,
        from,
        until: end,
    }
}

/// Returns a client's send times and service times without time scaling, drawn as in simulation.
fn sent<'a>(
    plan: &'a BalancingScenario,
    trial: &Trial<'a>,
    number: usize,
    active_interval: &'a ActiveInterval,
) -> impl Iterator<Item = (Moment, Span)> + use<'a> {
    let mut generator = RequestGenerator::new(
        plan,
        active_interval.client,
        trial,
        number,
        active_interval.from,
    );
    std::iter::from_fn(move || {
        let at = generator.due()?;
        (at < active_interval.until).then(|| (at, generator.take()))
    })
}

/// Returns all service instances and the timeline steps of the trial.
fn instances(
    plan: &BalancingScenario,
    trial: &Trial,
    scale: TimeScale,
) -> (Vec<ScheduledInstance>, Vec<BalancingStep>) {
    let matrix = &trial.topology.matrix;
    let from_start = node_assignment::instances(plan, matrix, trial.layout);
    let steps = steps(plan, matrix, from_start.len(), scale.in_plan(START_LEAD));
    let later = steps.iter().filter_map(|step| match step.action {
        StepAction::Announce(_, node) => Some(node),
        _ => None,
    });
    let nodes: Vec<NodeIndex> = from_start.iter().copied().chain(later).collect();
    let digits = nodes.len().to_string().len();
    (
        nodes
            .iter()
            .enumerate()
            .map(|(number, node)| ScheduledInstance {
                name: format!("i{:0digits$}", number + 1),
                node: *node,
                started: !steps
                    .iter()
                    .any(|step| step.action == StepAction::Deploy(number)),
                announced: number < from_start.len(),
            })
            .collect(),
        steps,
    )
}
