//! The placement at the start of a trial.

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::explain::{Shortage, overloads};
use longhaul_policies::placement::problem::Draft;
use longhaul_policies::placement::{Placement, Problem, ProblemError, start};

use super::rescheduler::{ServicesAndNodes, empty};
use super::service_layout::Replica;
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
    if plan.initial == InitialPlacement::Kubernetes {
        return Ok(start(&problem(&services_and_nodes)?));
    }
    let all: Vec<NodeIndex> = (0..services_and_nodes.nodes.len()).collect();
    let mut random = trial.streams.stream("start", 0);
    let nodes = services_and_nodes.replicas.iter().map(
        |Replica {
             service,
             number,
             start,
             allowed,
         }| {
            let choices = allowed.as_ref().unwrap_or(&all);
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Below the length.
            let choice = match plan.initial {
                InitialPlacement::Random => {
                    (longhaul_sim::unit_interval(&mut random) * choices.len() as f64) as usize
                }
                _ => (service + number) % choices.len(),
            };
            start.unwrap_or(choices[choice])
        },
    );
    Ok(Placement::new(nodes.collect()))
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
