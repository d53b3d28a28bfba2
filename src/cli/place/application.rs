//! Reads an application, or its traces, in the place of a table of traffic.

use std::path::Path;

use anyhow::anyhow;
use serde_json::{Value, json};

use crate::cli::matrix::print_note;
use longhaul_application::Application;
use longhaul_core::sanitize::shown_path;
use longhaul_experiment::traces_file;
use longhaul_policies::placement::problem::{Draft, Edge};

/// A table of traffic without rows.
pub(super) const NO_TRAFFIC: &str = "from,to,request,response\n";

pub(super) fn from_traces(path: &Path) -> anyhow::Result<Application> {
    let name = shown_path(path);
    let imported = traces_file::import(path).map_err(|error| anyhow!("{name}: {error}"))?;
    if !imported.omissions.is_empty() {
        print_note(&format!("{name}: left out {}", imported.omissions));
    }
    Ok(imported.application)
}

/// Returns `true` if `text` is a service graph, and no table.
pub(super) fn is_graph(text: &str) -> bool {
    let has_field = |name: &str| text.lines().any(|line| line.starts_with(name));
    has_field("apiVersion:") && has_field("services:")
}

/// Returns the application's services in the format of `--services`.
pub(super) fn services_file(application: &Application) -> String {
    let services = application.graph.services.iter().map(|service| {
        let requests = json!({
            "cpu": format!("{}m", service.cpu),
            "memory": format!("{}Mi", service.memory),
        });
        (service.name.as_str(), json!({"requests": requests}))
    });
    json!({"apiVersion": "longhaul/v1", "services": services.collect::<Value>()}).to_string()
}

/// Adds the application's traffic to `draft`, and keeps its pinned services on their nodes.
/// Returns the position of each of its services in `draft`.
pub(super) fn apply(application: &Application, draft: &mut Draft) -> anyhow::Result<Vec<usize>> {
    let names = draft.services.iter().map(|service| service.name.as_str());
    let known: std::collections::BTreeMap<&str, usize> = names.zip(0..).collect();
    let mut indices = Vec::new();
    for service in &application.graph.services {
        let name = service.name.as_str();
        let missing = || anyhow!("--services lacks `{name}`, a service of the application; add it");
        indices.push(*known.get(name).ok_or_else(missing)?);
    }

    let edges = application.graph.edges.iter().map(|edge| Edge {
        from: indices[edge.from],
        to: indices[edge.to],
        ..*edge
    });
    draft.edges = edges.collect();

    let mut free = Vec::new();
    for pinned in &application.pinned {
        let service = &mut draft.services[indices[*pinned]];
        match service.current {
            Some(node) => service.allowed = Some(vec![node]),
            None if service.allowed.is_none() => free.push(service.name.clone()),
            None => {}
        }
    }
    anyhow::ensure!(
        free.is_empty() || draft.hosts.len() == 1,
        "these services are pinned, but have no node: {}; give their nodes with --current",
        free.join(", ")
    );
    Ok(indices)
}
