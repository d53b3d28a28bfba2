//! Short built-in conversations for testing a policy program when no recording is available.

mod chains;

use std::fmt::Write;

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::balance::{Completion, InstanceId, Outcome, Qos, RequestId};
use serde_json::Value;

use super::ConversationReplay;
use crate::balancing_protocol::{self, CompletionStats, InstanceChanges};
use crate::placement_protocol;
use crate::policy_process::SENT_PREFIX;

const NODES: [&str; 2] = ["Paris", "Oslo"];

/// Instance names, each with its RTTs from the two client nodes in milliseconds.
const INSTANCES: [(&str, [u64; 2]); 4] = [
    ("i1", [3, 28]),
    ("i2", [12, 19]),
    ("i3", [31, 2]),
    ("i4", [9, 9]),
];

/// Duration of the conversation in seconds.
const SECONDS: u64 = 10;

const QOS: Qos = Qos {
    within: Span::from_millis(80),
    at_least: 0.9,
    window: Span::from_millis(10_000),
};

/// Two placement questions: an initial one, and one triggered by slow responses.
const QUESTIONS: &str = r#"{"atMs":0,"nodes":{"n1":{"cpu":1000,"memory":1024},"n2":{"cpu":1000,"memory":1024},"n3":{"cpu":500,"memory":512}},"oneWayMs":[[0,7,30],[4,0,25],[30,25,0]],"services":{"front":{"on":"n1","cpu":200,"memory":64,"fixed":true},"text":{"on":"n3","cpu":150,"memory":64,"fixed":false},"store":{"on":"n2","cpu":400,"memory":256,"fixed":false}},"calls":[{"from":"front","to":"text","n":450,"requestBytes":450000,"responseBytes":450000},{"from":"text","to":"store","n":900,"requestBytes":90000,"responseBytes":1800000}]}
{"atMs":75000,"why":{"meanMs":212,"targetMs":170},"nodes":{"n1":{"cpu":1000,"memory":1024},"n2":{"cpu":1000,"memory":1024},"n3":{"cpu":500,"memory":512}},"oneWayMs":[[0,40,3],[40,0,25],[3,25,0]],"services":{"front":{"on":"n1","cpu":200,"memory":64,"fixed":true},"text":{"on":"n1","cpu":150,"memory":64,"fixed":false},"store":{"on":"n2","cpu":400,"memory":256,"fixed":false}},"calls":[{"from":"front","to":"text","n":450,"requestBytes":450000,"responseBytes":450000},{"from":"text","to":"store","n":900,"requestBytes":90000,"responseBytes":1800000}]}"#;

/// Returns the built-in conversation of this `kind`, or `None` if the kind is unknown.
pub fn built_in(kind: &str, parameters: &Value) -> Option<ConversationReplay> {
    let lines = match kind {
        balancing_protocol::KIND => balancing_lines(parameters),
        crate::chains_protocol::KIND => chains::lines(parameters),
        placement_protocol::KIND => {
            let questions = QUESTIONS.lines().map(str::to_owned);
            let hello = placement_protocol::hello(parameters, 4_711);
            std::iter::once(hello).chain(questions).collect()
        }
        _ => return None,
    };
    let text = lines.iter().fold(String::new(), |mut text, line| {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{SENT_PREFIX}{line}");
        text
    });
    ConversationReplay::parse(&text).ok()
}

/// Returns a conversation with two nodes and three instances, in which one instance is added and
/// one removed.
fn balancing_lines(parameters: &Value) -> Vec<String> {
    let seeds = NODES.into_iter().zip(4_711..);
    let mut lines = vec![balancing_protocol::hello(parameters, &QOS, seeds)];
    let mut present = vec![0, 1, 2];
    for node in 0..NODES.len() {
        lines.push(added(Moment::START, node, &present));
    }
    for second in 0..SECONDS {
        let now = Moment::from_millis(second * 1_000);
        for (node, name) in NODES.into_iter().enumerate() {
            match second {
                5 => lines.push(added(now, node, &[3])),
                7 => {
                    let remove = InstanceChanges {
                        remove: vec![INSTANCES[0].0],
                        ..InstanceChanges::default()
                    };
                    lines.push(balancing_protocol::changes(now, name, &remove));
                }
                _ => {}
            }
        }
        match second {
            5 => present.push(3),
            7 => present.retain(|instance| *instance != 0),
            _ => {}
        }
        for node in 0..NODES.len() {
            let ended = if second == 0 { &[][..] } else { &present };
            lines.push(weights(now, node, ended));
        }
        for node in 0..NODES.len() {
            lines.extend(request(now, node, second, present[0]));
        }
    }
    lines
}

fn added(now: Moment, node: usize, instances: &[usize]) -> String {
    let add = InstanceChanges {
        add: instances
            .iter()
            .map(|instance| {
                let (name, rtts) = INSTANCES[*instance];
                (name, Some(Rtt::from_millis(rtts[node])))
            })
            .collect(),
        ..InstanceChanges::default()
    };
    balancing_protocol::changes(now, NODES[node], &add)
}

fn completion(node: usize, instance: usize, request: u64) -> Completion {
    // Every seventh request is slow.
    let queue = if request % 7 == 6 { 90 } else { 5 };
    Completion {
        request: RequestId(request),
        instance: InstanceId(0),
        latency: Span::from_millis(INSTANCES[instance].1[node] + queue),
        outcome: Outcome::Answered,
    }
}

/// Returns a query for new weights, which reports ten completed requests to each instance.
fn weights(now: Moment, node: usize, instances: &[usize]) -> String {
    let completions = instances.iter().map(|instance| {
        let mut completions = CompletionStats::default();
        for request in 0..10 {
            completions.count(&completion(node, *instance, request), &QOS);
        }
        (INSTANCES[*instance].0, completions)
    });
    balancing_protocol::done(now, NODES[node], completions)
}

/// Returns two messages: a query to pick an instance for a request, and the notification that
/// `instance` completed it.
fn request(now: Moment, node: usize, second: u64, instance: usize) -> [String; 2] {
    let number = second * 2 + node as u64 + 1;
    let completion = completion(node, instance, number);
    let sent = now + Span::from_millis(100);
    let end = sent + completion.latency;
    [
        balancing_protocol::pick(sent, NODES[node], number),
        balancing_protocol::end(end, NODES[node], INSTANCES[instance].0, &completion),
    ]
}
