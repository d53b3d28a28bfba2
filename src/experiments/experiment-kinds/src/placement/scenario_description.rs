//! Human-readable description of the placement problem for reports.

use super::{Capacity, InitialPlacement, PlacementScenario, ServiceSource};
use longhaul_core::units::Delay;

pub(super) fn describe(scenario: &PlacementScenario) -> Vec<(String, String)> {
    let capacity = match &scenario.capacity {
        Capacity::Fixed(capacities) => capacities.description(),
        Capacity::Slack(slack) => {
            let capacity = format!(
                "{slack} times the services' total resource requests, divided by the number of nodes"
            );
            vec![("capacity per node".to_owned(), capacity)]
        }
    };
    let start = match scenario.start {
        InitialPlacement::Spread => "round-robin over all nodes",
        InitialPlacement::Random => "each on a random node",
        InitialPlacement::Fitting => "each on a random node with enough free capacity",
        InitialPlacement::Nowhere => "none: all services are new",
    };
    let weights = scenario.weights;
    let traffic = format!(
        "requests × {}, responses × {}",
        weights.request, weights.response
    );
    let mut rows = vec![
        ("initial placement", start.to_owned()),
        ("traffic weights", traffic),
    ];
    if scenario.round_trips {
        rows.push((
            "delay used for each direction",
            "round-trip time".to_owned(),
        ));
    }
    if scenario.same_node > Delay::ZERO {
        rows.push(("delay within a node", scenario.same_node.to_string()));
    }
    if let Some(time) = scenario.time {
        rows.push(("time limit per placement", time.to_string()));
    }
    let overload = match scenario.overload_price {
        Some(price) => format!("{price} KB·ms per core or GiB over capacity"),
        None => "forbidden".to_owned(),
    };
    rows.push(("overload", overload));
    let rows = rows
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    let services = ("services".to_owned(), services(&scenario.services));
    std::iter::once(services)
        .chain(capacity)
        .chain(rows)
        .collect()
}

fn services(services: &ServiceSource) -> String {
    match services {
        ServiceSource::Graph {
            file,
            graph,
            pinned,
        } => {
            let count = graph.services.len();
            let text = format!("{file}: {count} services, {} calls", graph.calls());
            let names: Vec<&str> = pinned
                .iter()
                .map(|service| graph.services[*service].name.as_str())
                .collect();
            if names.is_empty() {
                text
            } else {
                format!("{text}; pinned: {}", names.join(", "))
            }
        }
        ServiceSource::Generated(settings) => {
            let callers = match settings.callers {
                Some(count) => count.to_string(),
                None => "all others".to_owned(),
            };
            let apart = if settings.application < settings.services {
                format!(
                    " within its application of {} services",
                    settings.application
                )
            } else {
                String::new()
            };
            format!(
                "{} random services, each called by {callers}{apart}, with up to {} KB per call \
                 direction and up to {} millicores per service",
                settings.services, settings.kilobytes, settings.cpu
            )
        }
        ServiceSource::Alike {
            counts,
            cpu,
            memory,
            kilobytes,
        } => {
            let counts: Vec<String> = counts.iter().map(ToString::to_string).collect();
            let counts = counts.join(", ");
            let traffic = match kilobytes {
                0 => String::new(),
                _ => format!(", {kilobytes} KB from each service to every other"),
            };
            format!(
                "{counts} identical services in one group, with {cpu} millicores and {memory} MiB each{traffic}"
            )
        }
    }
}
