//! Writes the managers' input files and parses their logs.

use serde_json::{Value, json};

use crate::domains::manager_group::{LogEntry, LogEvent, PORT};
use longhaul_consensus::manager::ManagerSettings;
use longhaul_consensus::simulated_voting::LeaderRotation;
use longhaul_consensus::{DomainModel, EventRecord};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Moment, Span};

/// Name of the application file that managers read.
pub(super) const APPLICATION: &str = "application.yaml";

/// Name of the file with the key that authenticates the managers' packets.
pub(super) const KEY: &str = "managers.key";

pub(super) fn log_name(node: NodeIndex) -> String {
    format!("manager-{}.log", node + 1)
}

/// Returns the content of the application file: the services, their affinities, and any wrong
/// assumptions about which domain a service is in.
pub(super) fn application(domains: &DomainModel) -> Value {
    let locations = &domains.homes;
    let mut services = Vec::new();
    let mut affinities = Vec::new();
    let mut load_estimates = Vec::new();
    for (index, service) in domains.services.iter().enumerate() {
        let home = domains.names[locations.real[index]].as_str();
        services.push(json!({"name": service, "domain": home, "fixed": domains.fixed[index]}));
        for ((other, strength), believed) in
            domains.links[index].iter().zip(&locations.believed[index])
        {
            let linked = &domains.services[*other];
            if index < *other {
                affinities.push(json!({"between": [service, linked], "strength": strength}));
            }
            if locations.real[*other] != *believed {
                load_estimates.push(json!({"by": [service], "of": linked, "domain": domains.names[*believed].as_str()}));
            }
        }
    }
    json!({
        "apiVersion": "longhaul/v1",
        "services": services,
        "affinities": affinities,
        "beliefs": load_estimates,
    })
}

pub(super) fn config(settings: &ManagerSettings, nodes: &[Node], seed: u64) -> Value {
    let names = &settings.domains.names;
    let rules = &settings.rules;
    let mut managers = Vec::new();
    for ((name, node), known) in names.iter().zip(nodes).zip(&settings.told) {
        managers.push(match (known, node.ipv4) {
            (Some(_), Some(ip)) => json!({"domain": name, "address": format!("{ip}:{PORT}")}),
            _ => json!({"domain": name}),
        });
    }
    let order: Vec<&String> = settings
        .order
        .iter()
        .map(|domain| &names[*domain])
        .collect();
    json!({
        "apiVersion": "longhaul/v1",
        "domain": names[settings.own],
        "application": APPLICATION,
        "managers": managers,
        "key": KEY,
        "propose": {"every": settings.every.to_string(), "timeout": settings.timeout.to_string()},
        "order": order,
        "rotation": if settings.rotation == LeaderRotation::WhenIdle { "idle" } else { "each" },
        "rules": {
            "least": rules.least,
            "longest": rules.longest.to_string(),
            "proposalScale": rules.proposal_scale,
            "voters": rules.voters,
        },
        "state": format!("manager-{}.state", settings.own + 1),
        // Skip syncing, because the nodes share one disk whose queue would delay votes. This is
        // safe because trials kill only managers, not the machine.
        "sync": false,
        "log": log_name(settings.own),
        // The trial finds the current leader in the logs.
        "logIdle": true,
        "seed": seed,
    })
}

/// Parses a manager's log, with times relative to `start_ns` on the monotonic clock. A last line
/// truncated by a kill is ignored.
pub(super) fn logged(
    domains: &DomainModel,
    node: NodeIndex,
    start_ns: u64,
    text: &str,
) -> serde_json::Result<Vec<LogEntry>> {
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    whole
        .lines()
        .map(|line| {
            let entry: EventRecord = longhaul_core::json::from_str(line)?;
            let at = Moment::START + Span::from_nanos(entry.at_ns.saturating_sub(start_ns));
            Ok(entry.happened.event(domains).map(|event| LogEntry {
                at,
                by: node,
                what: LogEvent::Reported(event),
            }))
        })
        .filter_map(Result::transpose)
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn application_file_round_trips() {
        let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
        let text = include_bytes!("../../../../../../graphs/dreams-10.yaml");
        let domains = DomainModel::parse("ten", text, &names).unwrap();
        let again = DomainModel::parse(
            "again",
            application(&domains).to_string().as_bytes(),
            &names,
        )
        .unwrap();
        assert_eq!(again.homes, domains.homes);
        assert_eq!(
            (again.cut(&again.homes), again.services),
            (630, domains.services)
        );
    }
}
