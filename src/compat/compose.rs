//! Queries of compose projects, with their errors as text.

use longhaul_agent_client::inventory::Inventory;
use longhaul_compose::compose as engine;
use longhaul_compose::compose::StoppedContainer;

pub fn runs(project: &str) -> Result<bool, String> {
    engine::runs(project).map_err(|error| error.to_string())
}

pub fn has_nodes(project: &str) -> Result<bool, String> {
    engine::has_nodes(project).map_err(|error| error.to_string())
}

pub fn inventory(project: &str) -> Result<Inventory, String> {
    engine::inventory(project).map_err(|error| error.to_string())
}

pub fn stopped(project: &str) -> Result<Vec<StoppedContainer>, String> {
    engine::stopped(project).map_err(|error| error.to_string())
}
