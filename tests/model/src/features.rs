//! The features that the packets of a scenario meet.

use crate::scenario::{Driver, Flow, Link, Network, Queue, Scenario, others};

/// Returns each feature, and whether it applies to the packets of `flow` on their way to `to`.
pub(crate) fn of_flow(scenario: &Scenario, flow: &Flow, to: usize) -> Vec<(&'static str, bool)> {
    let first = &scenario.steps[0].1;
    let path = &first.paths[flow.from][to];
    let settings_in = |network: &Network| network.paths[flow.from][to].settings(flow.port);
    let links_in = |network: &Network| {
        let path = network.paths[flow.from][to].all.link;
        [
            network.up[flow.from],
            settings_in(network).link,
            path,
            network.down[to],
        ]
    };
    let settings = settings_in(first);
    let has_link =
        |test: fn(Link) -> bool| scenario.networks().flat_map(links_in).flatten().any(test);
    let changes = scenario
        .networks()
        .any(|network| settings_in(network) != settings || links_in(network) != links_in(first));
    let is_fragmented = flow.fragments(scenario.mtu).len() > 1;
    vec![
        ("jitter", settings.jitter > 0),
        ("normal distribution", settings.normal),
        ("keepOrder", settings.keep_order),
        ("loss", settings.loss > 0),
        ("burstLength", settings.burst_length > 0),
        ("duplicate", settings.duplicate > 0),
        ("corrupt", settings.corrupt > 0),
        ("reorder", settings.reorder > 0),
        ("rate", path.all.link.is_some()),
        ("up", first.up[flow.from].is_some()),
        ("down", first.down[to].is_some()),
        ("default queue", has_link(|link| link.queue.is_none())),
        (
            "queue in ms",
            has_link(|link| matches!(link.queue, Some(Queue::Millis(_)))),
        ),
        (
            "queue in packets",
            has_link(|link| matches!(link.queue, Some(Queue::Packets(_)))),
        ),
        (
            "queue in bytes",
            has_link(|link| matches!(link.queue, Some(Queue::Bytes(_)))),
        ),
        (
            "codel",
            has_link(|link| matches!(link.queue, Some(Queue::Codel { fair: false, .. }))),
        ),
        (
            "fq_codel",
            has_link(|link| matches!(link.queue, Some(Queue::Codel { fair: true, .. }))),
        ),
        ("pie", has_link(|link| link.queue == Some(Queue::Pie))),
        ("outage", has_link(|link| link.rate == 0)),
        ("service", path.service(flow.port).is_some()),
        ("service rate", settings.link != path.all.link),
        ("except", path.is_exception(flow.port)),
        ("seed", scenario.seed.is_some()),
        ("mtu", scenario.mtu != 1_500),
        ("trace", changes && scenario.driver == Driver::Trace),
        ("schedule", changes && scenario.driver == Driver::Schedule),
        ("set", changes && scenario.driver == Driver::Set),
        ("small packets", flow.size < 1_000),
        ("full packets", flow.size >= 1_000 && !is_fragmented),
        ("fragments", is_fragmented),
        ("packet trains", flow.burst > 1),
        ("multicast", flow.to.is_none()),
        ("IPv4", !flow.ipv6),
        ("IPv6", flow.ipv6),
        ("ECN", flow.ecn),
    ]
}

/// Returns the features that apply, for each flow and receiver.
pub(crate) fn combinations(scenario: &Scenario) -> Vec<Vec<&'static str>> {
    let mut combinations = Vec::new();
    for flow in &scenario.flows {
        for to in others(flow.from).filter(|to| flow.takes(flow.from, *to)) {
            let features = of_flow(scenario, flow, to).into_iter();
            combinations.push(
                features
                    .filter_map(|(name, applies)| applies.then_some(name))
                    .collect(),
            );
        }
    }
    combinations
}

pub(crate) fn of_scenario(scenario: &Scenario) -> Vec<&'static str> {
    let mut features = combinations(scenario).concat();
    features.sort_unstable();
    features.dedup();
    features
}
