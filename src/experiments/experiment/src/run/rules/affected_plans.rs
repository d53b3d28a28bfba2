//! The conditions under which an error affects a plan. Performs no I/O.

use serde_json::Value;

use crate::run::migrate;
use crate::run::stored_plan::{StoredPlan, descendants};

/// The policies that have the parameter `anew`.
const SCHEDULERS: [&str; 8] = [
    "kubernetes",
    "random",
    "argmax",
    "annealing",
    "aco",
    "ilp",
    "nsga2",
    "tiered",
];

/// Returns `true` if longhaul moves the services itself, and not a cluster's controller.
pub(super) fn reschedules(plan: &StoredPlan) -> bool {
    plan.has("rescheduling") && !plan.has("rescheduling.application.manifests")
}

pub(super) fn measures_recovery(plan: &StoredPlan) -> bool {
    plan.has("rescheduling") && plan.has_event(&["matrix", "link"])
}

pub(super) fn depends_on_order(plan: &StoredPlan) -> bool {
    plan.has("placement") || reschedules(plan) || plan.has_value("rescheduling.start", "spread")
}

pub(super) fn draws_nodes(plan: &StoredPlan) -> bool {
    // In virtual time, `redraw: true` has always drawn the links anew.
    let shares_links =
        plan.has_value("timeline.*.do.link.between", "random") && !plan.has_value("redraw", true);
    shares_links
        || plan.has_value("balancing.instances.kCenter.first", "random")
        || plan.has_event(&["join.nodes", "leave.nodes", "fail.hosts"])
}

pub(super) fn checks_histories(plan: &StoredPlan) -> bool {
    let checks = plan.values("programs.check");
    checks
        .into_iter()
        .flat_map(descendants)
        .any(|check| check == "linearizable" || check == "noLostWrites")
}

pub(super) fn limits_rates(plan: &StoredPlan) -> bool {
    plan.has_packets() && (migrate::has_rates(plan.description) || plan.has_event(&["link.rate"]))
}

pub(super) fn has_jitter(plan: &StoredPlan) -> bool {
    migrate::has_jitter(plan.description) || plan.has_event(&["link.jitter", "link.profile"])
}

pub(super) fn changes_random_effects(plan: &StoredPlan) -> bool {
    let is_random = migrate::has_jitter(plan.description) || migrate::has_damage(plan.description);
    plan.has_packets() && is_random && plan.has_event(&["matrix", "link"])
}

pub(super) fn damages_packets(plan: &StoredPlan) -> bool {
    let has_damage = migrate::has_damage(plan.description)
        || plan.has_event(&["link.duplicate", "link.corrupt", "link.profile"])
        || plan
            .values("timeline.*.do.link.loss")
            .iter()
            .any(|loss| *loss != "100%" && *loss != "0%");
    plan.has_packets() && has_damage && !plan.has_field("perPacket")
}

pub(super) fn adjusts_matrix_events(plan: &StoredPlan) -> bool {
    let scales = plan.values("topologies.*.scale");
    let is_scaled = scales.iter().any(|scale| scale.as_f64() != Some(1.0));
    (is_scaled || plan.has("topologies.*.add")) && plan.has_event(&["matrix"])
}

/// Returns `true` if a step between two services has no sizes, or a muBench service no response
/// size. Placement plans ignore the steps of a graph that lists its `calls`.
pub(super) fn has_calls_without_sizes(plan: &StoredPlan) -> bool {
    let inline = plan.values("rescheduling.application");
    let graphs = plan.files.iter().chain(inline);
    let mut values = graphs
        .filter(|graph| plan.has("rescheduling") || graph["calls"].is_null())
        .flat_map(descendants);
    values.any(|value| {
        let mut steps = ["then", "together", "parts"]
            .into_iter()
            .flat_map(|field| descendants(&value[field]));
        steps.any(lacks_sizes) || value["mean_response_size"] == 0
    })
}

fn lacks_sizes(step: &Value) -> bool {
    let is_zero = |field: &str| step[field].as_u64().unwrap_or(0) == 0;
    step["to"].is_string() && is_zero("requestBytes") && is_zero("responseBytes")
}

pub(super) fn has_idle_placer(plan: &StoredPlan) -> bool {
    plan.points.iter().any(|point| {
        let is_running = point["rescheduling"].is_object()
            || (point["placement"].is_object() && point["placement"]["start"] != "nowhere");
        let mut strategies = point["strategies"].as_array().into_iter().flatten();
        is_running
            && strategies.any(|strategy| {
                SCHEDULERS.iter().any(|name| strategy["policy"] == *name)
                    && strategy["parameters"]["anew"].is_null()
            })
    })
}

/// Returns `true` if the metric `regions` has regions that the names of the nodes do not show.
pub(super) fn counts_named_regions(plan: &StoredPlan) -> bool {
    let mut metrics = plan.description.metrics.iter();
    let has_regions =
        plan.has("topologies.*.each") || plan.files.iter().any(|file| file["regions"].is_object());
    plan.has("placement") && has_regions && metrics.any(|metric| metric.name == "regions")
}

pub(super) fn solves_routes(plan: &StoredPlan) -> bool {
    let solver = "strategies.*.parameters.solver";
    plan.has("chains") && (plan.has_value(solver, "labels") || plan.has_value(solver, "milp"))
}
