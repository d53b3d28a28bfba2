//! The built-in conversation for call-chain schedulers: two services with three instances each, and
//! a network delay that grows.

use longhaul_core::units::{Moment, Span};
use serde_json::Value;

use crate::chains_protocol::{self, InstanceProperties, TrialConfig};

const REGIONS: [&str; 2] = ["east", "west"];
const INSTANCES: [&str; 3] = ["i1", "i2", "i3"];

/// Number of requests in the conversation.
const REQUESTS: u32 = 6;

pub(super) fn lines(parameters: &Value) -> Vec<String> {
    let services = ["front", "store"].map(str::to_owned);
    let instances = (0..).map(|index: usize| InstanceProperties {
        region: REGIONS[index % 2],
        places: 4,
        carbon: [161.0, 567.0][index % 2],
    });
    let config = TrialConfig {
        regions: REGIONS.to_vec(),
        services: &services,
        instances: INSTANCES.into_iter().zip(instances).collect(),
        work: Span::from_millis(50),
    };
    let mut lines = vec![
        chains_protocol::hello(parameters, 4_711, &config),
        delays(Moment::START, 30),
    ];
    for request in 1..=REQUESTS {
        let now = Moment::from_millis(u64::from(request) * 100);
        if request == REQUESTS / 2 {
            lines.push(delays(now, 80));
        }
        let load = INSTANCES
            .into_iter()
            .zip((0..).map(|index: u32| request * (index + 1) % 5));
        let number = u64::from(request);
        for (service, from) in services.iter().zip(REGIONS) {
            lines.push(chains_protocol::pick(
                now,
                number,
                service,
                from,
                load.clone(),
            ));
        }
        let all = services
            .iter()
            .map(|service| (service.as_str(), load.clone()));
        lines.push(chains_protocol::path(now, number, REGIONS[0], all));
        let latency = Span::from_millis(130);
        lines.push(chains_protocol::end(now + latency, number, latency));
    }
    lines
}

/// Returns a notification that the delay between the regions is now `ms` milliseconds.
fn delays(at: Moment, ms: u64) -> String {
    let [near, far] = [1, ms].map(Span::from_millis);
    chains_protocol::delays(at, &[vec![near, far], vec![far, near]])
}
