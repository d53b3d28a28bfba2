//! Routes, and the packets of all senders on the links that they share.

use std::collections::BTreeMap;

use super::{Node, Packet, serve};
use crate::scenario::{HOPS, NODES, Network, Routing, others, pairs};
use crate::statistics::Statistics;

/// The remaining directions of each packet, by its frame and receiver.
type Routes = BTreeMap<(usize, usize), Vec<usize>>;

/// Checks the packets that reach the downlinks. The paths must have no random effects.
pub(super) fn check(
    mut node: Node,
    routing: Routing,
    statistics: &mut Statistics,
) -> Result<(), String> {
    let run = node.run;
    let seen: [_; NODES] = std::array::from_fn(|to| run.by_frame(&run.nodes[to].wire));
    let mut routes = Routes::new();
    let mut packets = Vec::new();
    for from in 0..NODES {
        node.index = from;
        let sent = node.uplink(&seen);
        for to in others(from) {
            let mut entered = sent.clone();
            entered.retain(|packet| node.is_impaired(packet.frame, to));
            for packet in node.path_limiters(to, entered, &seen[to]) {
                let network = network_at(&mut node, packet.at);
                let Some(route) = route(network, routing, from, to) else {
                    node.drop_packet(packet, packet.at);
                    continue;
                };
                routes.insert((packet.frame, to), route);
                let delay = network.paths[from][to].settings(node.port(&packet)).delay;
                packets.push(Packet {
                    at: packet.at + f64::from(delay),
                    receiver: to,
                    ..packet
                });
            }
        }
    }
    for hop in 0..HOPS.len() {
        let crossing = packets.extract_if(.., |packet| {
            routes[&(packet.frame, packet.receiver)].contains(&hop)
        });
        let crossing = crossing.collect();
        packets.extend(cross(&mut node, hop, crossing));
    }
    node.settle(&packets);
    for (from, to) in pairs() {
        node.index = from;
        let frames = (0..run.frames.len()).filter(|frame| run.frames[*frame].flow.takes(from, to));
        let exceptions = frames.clone().filter(|frame| !node.is_impaired(*frame, to));
        let own = packets
            .iter()
            .filter(|packet| packet.receiver == to && run.frames[packet.frame].flow.from == from);
        let expected: Vec<_> = own
            .copied()
            .chain(exceptions.map(|frame| node.packet(frame)))
            .collect();
        node.check_times(&expected, &seen[to]);
        node.check_copies(frames, &expected, &seen[to], statistics);
    }
    node.first_failure()
}

/// Returns the network in force at a time.
fn network_at<'a>(node: &mut Node<'a>, at: f64) -> &'a Network {
    let switches = node.switches;
    let step = switches
        .iter()
        .filter(|switch| node.is_later(at, switch.begun, at))
        .count();
    &node.scenario.steps[step].1
}

/// Tries all routes, and returns the shortest, then that of the fewest links. The graph has no two
/// routes of equal delay and length.
fn route(network: &Network, routing: Routing, from: usize, to: usize) -> Option<Vec<usize>> {
    let mut complete = Vec::new();
    let mut open = vec![(from, Vec::new())];
    while let Some((end, route)) = open.pop() {
        if end == to {
            complete.push(route);
            continue;
        }
        for (hop, (_, start, next)) in HOPS.into_iter().enumerate() {
            let is_new = route.iter().all(|earlier: &usize| HOPS[*earlier].1 != next);
            if start == end && is_new && !network.hops[hop].is_avoided {
                open.push((next, [&route[..], &[hop]].concat()));
            }
        }
    }
    complete.into_iter().min_by_key(|route| {
        let delay: u32 = route.iter().map(|hop| network.hops[*hop].delay).sum();
        (if routing.by_hops { 0 } else { delay }, route.len())
    })
}

/// Returns the packets that reach the far end of one direction of a link.
fn cross(node: &mut Node, hop: usize, mut packets: Vec<Packet>) -> Vec<Packet> {
    packets.sort_by(|a, b| a.at.total_cmp(&b.at));
    let has_queue = node
        .scenario
        .networks()
        .any(|network| network.hops[hop].link.is_some());
    for pair in packets.windows(2).filter(|_| has_queue) {
        let [first, second] =
            [pair[0], pair[1]].map(|packet| (node.run.frames[packet.frame].flow, packet.receiver));
        if first != second {
            node.is_later(pair[1].at, pair[0].at, pair[0].at);
        }
    }
    let entries: BTreeMap<_, _> = packets
        .iter()
        .map(|packet| ((packet.frame, packet.receiver), packet.at))
        .collect();
    // A link that has failed has an empty queue.
    let limit = |network: &Network| {
        network.hops[hop]
            .link
            .filter(|_| !network.hops[hop].is_failed)
    };
    let mut arrivals: Vec<Packet> = Vec::new();
    for packet in serve(node, packets, limit, |_| None) {
        let entered = entries[&(packet.frame, packet.receiver)];
        if let Some(at) = failure(node, hop, entered, packet.at) {
            node.drop_packet(packet, at);
            continue;
        }
        let delay = network_at(node, packet.at).hops[hop].delay;
        let previous = arrivals.last().map_or(0.0, |last| last.at);
        let at = previous.max(packet.at + f64::from(delay));
        match failure(node, hop, packet.at, at) {
            Some(failed) => node.drop_packet(packet, failed),
            None => arrivals.push(Packet { at, ..packet }),
        }
    }
    arrivals
}

/// Returns the first time from `start` to `end` at which a link is in a failure.
fn failure(node: &mut Node, hop: usize, start: f64, end: f64) -> Option<f64> {
    if network_at(node, start).hops[hop].is_failed {
        return Some(start);
    }
    let steps = node
        .scenario
        .steps
        .iter()
        .filter(|(_, network)| network.hops[hop].is_failed);
    let at = steps.map(|(at, _)| f64::from(*at)).find(|at| *at > start)?;
    // The failure itself ends a packet's time in the queue.
    (end.total_cmp(&at).is_eq() || node.is_later(end, at, at)).then_some(at)
}
