//! Human-readable description of the placement problem for reports.

use super::{Capacity, Placing, Services, Start};
use longhaul_core::units::Delay;

pub(super) fn words(placing: &Placing) -> Vec<(String, String)> {
    let capacity = match &placing.capacity {
        Capacity::Fixed(capacities) => capacities.in_words(),
        Capacity::Slack(slack) => {
            let capacity = format!("{slack} times an even share of what all services ask for");
            vec![("each node has".to_owned(), capacity)]
        }
    };
    let start = match placing.start {
        Start::Spread => "one after the other over all nodes",
        Start::Random => "each on a random node",
        Start::Fitting => "each on a random node with room for it",
        Start::Nowhere => "nowhere: they are new",
    };
    let weights = placing.weights;
    let traffic = format!(
        "requests × {}, responses × {}",
        weights.request, weights.response
    );
    let mut words = vec![
        ("services run at the start", start.to_owned()),
        ("traffic counts", traffic),
    ];
    if placing.round_trips {
        words.push(("delay of each direction", "there and back".to_owned()));
    }
    if placing.same_node > Delay::ZERO {
        words.push(("delay within a node", placing.same_node.to_string()));
    }
    if let Some(time) = placing.time {
        words.push(("policies return after", time.to_string()));
    }
    let overload = match placing.overload_price {
        Some(price) => format!("{price} KB·ms for a core or GiB too much"),
        None => "forbidden".to_owned(),
    };
    words.push(("overload", overload));
    let words = words
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    let services = ("services".to_owned(), services(&placing.services));
    std::iter::once(services)
        .chain(capacity)
        .chain(words)
        .collect()
}

fn services(services: &Services) -> String {
    match services {
        Services::Graph { file, graph } => {
            let count = graph.services.len();
            format!("{file}: {count} services, {} calls", graph.calls())
        }
        Services::Generated(generated) => {
            let callers = match generated.callers {
                Some(count) => count.to_string(),
                None => "all others".to_owned(),
            };
            let apart = if generated.application < generated.services {
                format!(" of its {}", generated.application)
            } else {
                String::new()
            };
            format!(
                "{} by lot, each called by {callers}{apart}, up to {} KB each way, up to {} thousandths of a core",
                generated.services, generated.kilobytes, generated.cpu
            )
        }
        Services::Alike {
            counts,
            cpu,
            memory,
            kilobytes,
        } => {
            let counts: Vec<String> = counts.iter().map(ToString::to_string).collect();
            let counts = counts.join(", ");
            let traffic = match kilobytes {
                0 => String::new(),
                _ => format!(", {kilobytes} KB from each to each"),
            };
            format!(
                "{counts} of one group, {cpu} thousandths of a core and {memory} MiB each{traffic}"
            )
        }
    }
}
