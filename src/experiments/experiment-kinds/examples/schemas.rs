//! Prints the derived JSON Schemas and the built-in policies, which `schemas/update` assembles.

use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Value, json};

use longhaul_agent_client::inventory::Inventory;
use longhaul_consensus::DomainModel;
use longhaul_experiment::plan::{PolicyDescriptor, ScenarioInput};
use longhaul_experiment_kinds::{
    KINDS, balancing, chains, domains, placement, programs, rescheduling,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_network::timeline::Schedule;
use longhaul_policies::parameters::{Definition, Kind};

fn main() {
    let mut generator = SchemaSettings::draft07().into_generator();
    let files = json!({
        "plan": generator.subschema_for::<ScenarioInput>(),
        "impairments": generator.subschema_for::<IntendedNetwork>(),
        "schedule": generator.subschema_for::<Schedule>(),
        "inventory": generator.subschema_for::<Inventory>(),
        "domains": generator.subschema_for::<DomainModel>(),
    });
    let mut kinds = Vec::new();
    for kind in KINDS {
        kinds.push(json!({
            "name": kind.name(),
            "sections": sections(kind.name(), &mut generator),
            "policies": kind.policies().iter().map(policy).collect::<Value>(),
        }));
    }
    let parts = json!({
        "files": files,
        "kinds": kinds,
        "labPrograms": generator.subschema_for::<programs::LabPrograms>(),
        "definitions": generator.take_definitions(true),
    });
    println!("{parts}");
}

/// Returns the schema of the top-level fields that a kind of experiment parses itself.
fn sections(kind: &str, generator: &mut SchemaGenerator) -> Schema {
    match kind {
        "balancing" => generator.subschema_for::<balancing::BalancingScenario>(),
        "chains" => generator.subschema_for::<chains::ChainsScenario>(),
        "domains" => generator.subschema_for::<domains::DomainsScenario>(),
        "placement" => generator.subschema_for::<placement::PlacementScenario>(),
        "programs" => generator.subschema_for::<programs::ProgramsScenario>(),
        "rescheduling" => generator.subschema_for::<rescheduling::ReschedulingScenario>(),
        _ => panic!("the kind `{kind}` has no schema; add it here"),
    }
}

fn policy(policy: &PolicyDescriptor) -> Value {
    let parameters = policy.parameters.iter().map(|it| (it.name, parameter(it)));
    json!({
        "name": policy.name,
        "description": policy.what,
        "parameters": parameters.collect::<Value>(),
    })
}

fn parameter(definition: &Definition) -> Value {
    let description = format!(
        "{}. Takes {}. Default: {}.",
        definition.what,
        definition.wanted(),
        definition.default
    );
    match definition.kind {
        Kind::Choice(choices) => json!({ "description": description, "enum": choices }),
        _ => json!({ "description": description }),
    }
}
