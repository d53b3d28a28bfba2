//! The placement at the start of a trial.

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::explain::{Shortage, overloads};
use longhaul_policies::placement::problem::Draft;
use longhaul_policies::placement::{Placement, Problem, ProblemError};

use super::rescheduler::{ServicesAndNodes, empty};
use super::{InitialPlacement, ReschedulingScenario};
use longhaul_experiment::kind_traits::Trial;

/// Builds the problem of placing all replicas. Those that the plan gives an initial node are
/// already on it.
fn problem(services_and_nodes: &ServicesAndNodes) -> Result<Problem, ProblemError> {
    let services = services_and_nodes
        .replicas
        .iter()
        .map(|replica| services_and_nodes.service(replica, replica.start));
    Problem::new(Draft {
        services: services.collect(),
        ..empty(services_and_nodes)
    })
}

/// Returns the initial node of each replica.
pub(super) fn begin(plan: &ReschedulingScenario, trial: &Trial) -> Result<Placement, ProblemError> {
    let services_and_nodes = ServicesAndNodes::new(plan, trial);
    let order = services_and_nodes.order;
    if plan.initial == InitialPlacement::Kubernetes {
        let listed = problem(&services_and_nodes)?;
        return Ok(order.apply(&listed)?.start());
    }
    let names = services_and_nodes.nodes;
    let services = services_and_nodes.services.iter();
    let positions = order.service_positions(services.map(|service| service.name.as_str()));
    let all: Vec<NodeIndex> = (0..names.len()).collect();
    let mut random = trial.streams.stream("start", 0);
    let mut nodes = Vec::new();
    for replica in &services_and_nodes.replicas {
        let choices = replica.allowed.as_ref().unwrap_or(&all);
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Below the length.
        let choice = if plan.initial == InitialPlacement::Random {
            (longhaul_sim::unit_interval(&mut random) * choices.len() as f64) as usize
        } else {
            let turns = order.nodes(choices.iter().map(|node| &names[*node]));
            turns[(positions[replica.service] + replica.number) % turns.len()]
        };
        nodes.push(replica.start.unwrap_or(choices[choice]));
    }
    Ok(Placement::new(nodes))
}

/// Returns a caveat if the services start on nodes that lack the capacity for them.
pub(super) fn overload_caveat(
    plan: &ReschedulingScenario,
    trial: &Trial,
) -> Result<Option<String>, ProblemError> {
    let services_and_nodes = ServicesAndNodes::new(plan, trial);
    let mut nodes: Vec<&str> = overloads(&problem(&services_and_nodes)?, &begin(plan, trial)?)
        .into_iter()
        .filter_map(|shortage| match shortage {
            Shortage::Node(node, ..) => Some(services_and_nodes.nodes[node].as_str()),
            _ => None,
        })
        .collect();
    nodes.dedup();
    Ok((!nodes.is_empty()).then(|| {
        format!(
            "The initial placement exceeds the capacity of these nodes: {}.",
            nodes.join(", ")
        )
    }))
}
