//! Protocol messages for external balancers. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::balance::{Completion, Outcome, Qos};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ReplyError;
use crate::common_messages::{
    HelloReply, Millis, OrderedJsonObject, PolicyDecision, VERSION, answer, line, took,
};

/// Value of the `kind` field in a balancer's hello message.
pub const KIND: &str = "balancing";

/// Allowed range of the interval between weight queries, in milliseconds.
const INTERVAL_RANGE_MS: (f64, f64) = (1.0, 3_600_000.0);

/// The kind of query that a program subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryKind {
    /// The program is asked for instance weights at this interval, and whenever the instances
    /// change.
    Weights { every: Span },
    /// The program picks the instance for each request.
    Picks,
}

/// Formats the hello message, with the parameters, the quality target and each node's seed.
pub fn hello<'a>(
    parameters: &Value,
    qos: &Qos,
    nodes: impl Iterator<Item = (&'a str, u64)> + Clone,
) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Quality {
        within_ms: Millis,
        at_least: f64,
        window_ms: Millis,
    }
    #[derive(Serialize)]
    struct Seed {
        seed: u64,
    }
    #[derive(Serialize)]
    struct Handshake<'a, N: Serialize> {
        hello: &'a str,
        kind: &'a str,
        parameters: &'a Value,
        qos: Quality,
        nodes: N,
    }
    line(&Handshake {
        hello: VERSION,
        kind: KIND,
        parameters,
        qos: Quality {
            within_ms: qos.within.into(),
            at_least: qos.at_least,
            window_ms: qos.window.into(),
        },
        nodes: OrderedJsonObject(nodes.map(|(name, seed)| (name, Seed { seed }))),
    })
}

/// Parses the reply to the hello message.
pub fn ready(reply: &str) -> Result<QueryKind, ReplyError> {
    let ready = HelloReply::parse(reply)?;
    match (ready.asks.as_deref(), ready.every_ms) {
        (Some("picks"), None) => Ok(QueryKind::Picks),
        (Some("picks"), Some(_)) => Err(ReplyError::Wrong(
            "`everyMs` applies only to `\"asks\":\"weights\"`; with \"picks\", the program is queried for each request"
                .to_owned(),
        )),
        (Some("weights"), Some(ms)) if (INTERVAL_RANGE_MS.0..=INTERVAL_RANGE_MS.1).contains(&ms) => {
            let every = Span::from_millis_f64(ms).unwrap_or_default();
            Ok(QueryKind::Weights { every })
        }
        (Some("weights"), Some(ms)) => Err(ReplyError::Wrong(format!(
            "`everyMs` is {ms}; it must be from 1 to 3600000"
        ))),
        (Some("weights"), None) => Err(ReplyError::Wrong(
            "`everyMs` is missing; set it to the interval between queries for weights, such as 1000".to_owned(),
        )),
        (Some(other), _) => Err(ReplyError::Wrong(format!(
            "`asks` is `{}`; expected \"weights\" or \"picks\"",
            excerpt(other)
        ))),
        (None, _) => Err(ReplyError::Wrong(
            "`asks` is missing; set it to \"weights\" or \"picks\"".to_owned(),
        )),
    }
}

/// Changes to the set of instances that a node knows.
#[derive(Debug, Clone, Default)]
pub struct InstanceChanges<'a> {
    pub add: Vec<(&'a str, Option<Rtt>)>,
    pub remove: Vec<&'a str>,
    pub measured: Vec<(&'a str, Rtt)>,
}

/// Formats a notification of instance changes. An unknown RTT is `null`.
pub fn changes(at: Moment, node: &str, changes: &InstanceChanges) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Line<'a> {
        at_ms: Millis,
        node: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        add: Option<BTreeMap<InstanceNameKey<'a>, Option<Millis>>>,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        remove: &'a [&'a str],
        #[serde(skip_serializing_if = "Option::is_none")]
        measured: Option<BTreeMap<InstanceNameKey<'a>, Option<Millis>>>,
    }
    let add = changes.add.iter().copied();
    let measured = changes.measured.iter();
    line(&Line {
        at_ms: at.into(),
        node,
        add: distances(add),
        remove: &changes.remove,
        measured: distances(measured.map(|(name, rtt)| (*name, Some(*rtt)))),
    })
}

/// A map key that serializes as an instance's name but sorts by the instance's index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct InstanceNameKey<'a>(usize, &'a str);

impl Serialize for InstanceNameKey<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.1)
    }
}

fn distances<'a>(
    all: impl Iterator<Item = (&'a str, Option<Rtt>)>,
) -> Option<BTreeMap<InstanceNameKey<'a>, Option<Millis>>> {
    let all: BTreeMap<_, _> = all
        .enumerate()
        .map(|(index, (name, rtt))| (InstanceNameKey(index, name), rtt.map(Millis::from)))
        .collect();
    (!all.is_empty()).then_some(all)
}

/// Statistics of a node's requests to one instance that completed since the last query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CompletionStats {
    n: u64,
    late: u64,
    failed: u64,
    nanos: u64,
}

impl CompletionStats {
    pub fn count(&mut self, completion: &Completion, qos: &Qos) {
        self.n += 1;
        let is_answered = completion.outcome == Outcome::Answered;
        self.failed += u64::from(!is_answered);
        self.late += u64::from(is_answered && completion.latency > qos.within);
        self.nanos += completion.latency.as_nanos();
    }

    pub fn is_empty(&self) -> bool {
        self.n == 0
    }
}

/// Formats a query for instance weights, with statistics of the requests completed since the last
/// query.
pub fn done<'a>(
    at: Moment,
    node: &str,
    completions: impl Iterator<Item = (&'a str, CompletionStats)> + Clone,
) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Entry {
        n: u64,
        late: u64,
        failed: u64,
        mean_ms: Millis,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Question<'a, D: Serialize> {
        at_ms: Millis,
        node: &'a str,
        done: D,
    }
    line(&Question {
        at_ms: at.into(),
        node,
        done: OrderedJsonObject(completions.map(|(name, completions)| {
            let entry = Entry {
                n: completions.n,
                late: completions.late,
                failed: completions.failed,
                mean_ms: Span::from_nanos(
                    completions.nanos.checked_div(completions.n).unwrap_or(0),
                )
                .into(),
            };
            (name, entry)
        })),
    })
}

/// Parses a reply with weights, and returns one weight per instance in `present`, normalised to sum
/// to 1. Omitted instances get 0.
pub fn weights<'a>(
    reply: &str,
    present: impl Iterator<Item = &'a str>,
) -> Result<PolicyDecision<Vec<f64>>, ReplyError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "camelCase")]
    struct Answer {
        weights: BTreeMap<String, f64>,
        took_ms: Option<f64>,
    }
    let answer: Answer = answer(reply)?;
    let took = took(answer.took_ms)?;
    if let Some((name, weight)) = answer.weights.iter().find(|(_, weight)| **weight < 0.0) {
        let name = excerpt(name);
        return Err(ReplyError::Wrong(format!(
            "the weight of `{name}` is {weight}; it must be 0 or more"
        )));
    }
    let decided: Vec<f64> = present
        .map(|name| answer.weights.get(name).copied().unwrap_or(0.0))
        .collect();
    let sum: f64 = decided.iter().sum();
    if sum > 0.0 && sum.is_finite() {
        let decided = decided.into_iter().map(|weight| weight / sum).collect();
        return Ok(PolicyDecision { decided, took });
    }
    Err(ReplyError::Wrong(format!(
        "the weights of the available instances add up to {sum}; the sum must be more than 0"
    )))
}

/// Formats a query that asks which instance should serve a request.
pub fn pick(at: Moment, node: &str, request: u64) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Question<'a> {
        at_ms: Millis,
        node: &'a str,
        pick: u64,
    }
    line(&Question {
        at_ms: at.into(),
        node,
        pick: request,
    })
}

/// Parses a reply that names an instance, and returns its index in `present`.
pub fn picked<'a>(
    reply: &str,
    mut present: impl Iterator<Item = &'a str>,
) -> Result<PolicyDecision<usize>, ReplyError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "camelCase")]
    struct Answer {
        instance: String,
        took_ms: Option<f64>,
    }
    let answer: Answer = answer(reply)?;
    let took = took(answer.took_ms)?;
    let index = present.position(|name| name == answer.instance);
    let decided = index.ok_or_else(|| {
        let name = excerpt(&answer.instance);
        ReplyError::Wrong(format!("`{name}` is not one of the available instances"))
    })?;
    Ok(PolicyDecision { decided, took })
}

/// Formats a notification that a request completed, for programs that pick instances.
pub fn end(at: Moment, node: &str, instance: &str, completion: &Completion) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Line<'a> {
        at_ms: Millis,
        node: &'a str,
        end: u64,
        instance: &'a str,
        latency_ms: Millis,
        outcome: &'a str,
    }
    line(&Line {
        at_ms: at.into(),
        node,
        end: completion.request.0,
        instance,
        latency_ms: completion.latency.into(),
        outcome: match completion.outcome {
            Outcome::Answered => "answered",
            Outcome::Failed => "failed",
            Outcome::TimedOut => "timedOut",
        },
    })
}

#[cfg(test)]
mod tests;
