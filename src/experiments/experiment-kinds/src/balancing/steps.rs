//! Converts a plan's timeline into ordered steps, which simulation and lab both execute through
//! [`TrialBackend`].

use super::node_assignment::find;
use super::{BalancingScenario, TimelineEvent};
use crate::trial_backend::TrialBackend;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_matrix::DelayMatrix;

/// A simulated or real environment with clients and service instances.
/// Instances are indexed from 0.
pub(super) trait BalancingBackend: TrialBackend {
    /// Starts an instance without routing to it yet. Does nothing in simulation.
    fn deploy(&mut self, _instance: usize) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Starts routing requests to an instance.
    fn announce(&mut self, instance: usize, node: NodeIndex) -> Result<(), Self::Error>;

    /// Stops routing to an instance, which exits after answering its pending requests.
    fn withdraw(&mut self, instance: usize) -> Result<(), Self::Error>;

    /// Kills an instance, losing its pending requests.
    fn fail(&mut self, instance: usize) -> Result<(), Self::Error>;

    /// Adds or removes clients for the given timeline event. Does nothing in a lab, where the
    /// pregenerated request traces already reflect the change.
    fn change_load(&mut self, _event: usize) -> Result<(), Self::Error> {
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BalancingStep {
    pub(super) at: Moment,
    pub(super) action: StepAction,
    /// Index of the timeline event that this step carries out; `None` for a step that only prepares
    /// one.
    pub(super) event: Option<usize>,
}

/// The action of a step. Instances are indexed from 0, the initial ones first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StepAction {
    Deploy(usize),
    /// Start routing to this instance on this node.
    Announce(usize, NodeIndex),
    /// Stop routing to this instance.
    Withdraw(usize),
    Fail(usize),
    /// Apply the delay matrix of the timeline event with this index.
    Delays(usize),
    /// Apply the link change of the timeline event with this index.
    Link(usize),
    /// Cut a node off from the network, or reconnect it.
    Cut(NodeIndex, bool),
    /// Add or remove the clients of the timeline event with this index.
    Load(usize),
}

/// Returns the steps of a trial with `instances` initial instances. Instances added later are
/// started `lead` before requests are routed to them.
pub(super) fn steps(
    plan: &BalancingScenario,
    matrix: &DelayMatrix,
    instances: usize,
    lead: Span,
) -> Vec<BalancingStep> {
    let mut next = instances;
    let mut steps = Vec::new();
    let mut deployments = Vec::new();
    for (number, (at, change)) in plan.events.iter().enumerate() {
        let action = match change {
            TimelineEvent::Join(_) | TimelineEvent::Leave(_) => Some(StepAction::Load(number)),
            TimelineEvent::Add(name) => find(matrix, name).map(|node| {
                let instance = next;
                next += 1;
                if *at > Moment::START + lead {
                    deployments.push(BalancingStep {
                        at: Moment::START + at.since(Moment::START + lead),
                        action: StepAction::Deploy(instance),
                        event: None,
                    });
                }
                StepAction::Announce(instance, node)
            }),
            TimelineEvent::Remove(instance) => Some(StepAction::Withdraw(*instance)),
            TimelineEvent::Fail(instance) => Some(StepAction::Fail(*instance)),
            TimelineEvent::Matrix(_) => Some(StepAction::Delays(number)),
            TimelineEvent::Link(_) => Some(StepAction::Link(number)),
            TimelineEvent::Cut(name) => find(matrix, name).map(|node| StepAction::Cut(node, true)),
            TimelineEvent::Rejoin(name) => {
                find(matrix, name).map(|node| StepAction::Cut(node, false))
            }
        };
        steps.extend(action.map(|action| BalancingStep {
            at: *at,
            action,
            event: Some(number),
        }));
    }
    steps.extend(deployments);
    steps.sort_by_key(|step| step.at);
    steps
}

/// Runs a trial from the start of its load until its last request is sent.
pub(super) fn play<W: BalancingBackend>(
    plan: &BalancingScenario,
    topology: usize,
    steps: &[BalancingStep],
    world: &mut W,
) -> Result<(), W::Error> {
    for step in steps {
        world.advance(step.at)?;
        match step.action {
            StepAction::Deploy(instance) => world.deploy(instance)?,
            StepAction::Announce(instance, node) => world.announce(instance, node)?,
            StepAction::Withdraw(instance) => world.withdraw(instance)?,
            StepAction::Fail(instance) => world.fail(instance)?,
            StepAction::Cut(node, apart) => world.cut(node, apart)?,
            StepAction::Load(event) => world.change_load(event)?,
            StepAction::Delays(event) => {
                if let TimelineEvent::Matrix(new) = &plan.events[event].1 {
                    world.set_delays(new.in_topology(topology))?;
                }
            }
            StepAction::Link(event) => {
                if let TimelineEvent::Link(link) = &plan.events[event].1 {
                    world.set_link(link)?;
                }
            }
        }
        if let Some(event) = step.event {
            world.note(event);
        }
    }
    world.advance(Moment::START + plan.duration)
}
