//! Tests that messages match `docs/guides/custom-policies.md` and that invalid replies are
//! rejected.

use longhaul_policies::balance::{InstanceId, RequestId};

use super::*;
use crate::common_messages::parameters;

const QOS: Qos = Qos {
    within: Span::from_millis(80),
    at_least: 0.9,
    window: Span::from_millis(10_000),
};

fn at(micros: u64) -> Moment {
    Moment::from_nanos(micros * 1_000)
}

fn completion(latency: Span, outcome: Outcome) -> Completion {
    Completion {
        request: RequestId(93),
        instance: InstanceId(1),
        latency,
        outcome,
    }
}

#[test]
fn messages_match_documented_format() {
    let parameters = parameters(&[("power".to_owned(), "2".to_owned())]);
    let nodes = [("Paris", 4711), ("Oslo", 4712)];
    assert_eq!(
        hello(&parameters, &QOS, nodes.into_iter()),
        r#"{"hello":"longhaul/policy/v1","kind":"balancing","parameters":{"power":2},"qos":{"withinMs":80,"atLeast":0.9,"windowMs":10000},"nodes":{"Paris":{"seed":4711},"Oslo":{"seed":4712}}}"#
    );
    let add = InstanceChanges {
        add: vec![
            ("i10", Some(Rtt::from_micros(12_400))),
            ("i2", Some(Rtt::from_micros(3_100))),
        ],
        ..InstanceChanges::default()
    };
    assert_eq!(
        changes(at(0), "Paris", &add),
        r#"{"atMs":0,"node":"Paris","add":{"i10":12.4,"i2":3.1}}"#
    );
    let rest = InstanceChanges {
        add: vec![],
        remove: vec!["i1"],
        measured: vec![("i2", Rtt::from_millis(3))],
    };
    assert_eq!(
        changes(at(500), "Paris", &rest),
        r#"{"atMs":0.5,"node":"Paris","remove":["i1"],"measured":{"i2":3}}"#
    );
    assert_eq!(
        pick(at(1_017_300), "Paris", 93),
        r#"{"atMs":1017.3,"node":"Paris","pick":93}"#
    );
    let answered = completion(Span::from_micros(14_600), Outcome::Answered);
    assert_eq!(
        end(at(1_031_900), "Paris", "i2", &answered),
        r#"{"atMs":1031.9,"node":"Paris","end":93,"instance":"i2","latencyMs":14.6,"outcome":"answered"}"#
    );
}

#[test]
fn weight_query_counts_completed_requests() {
    let mut first = CompletionStats::default();
    first.count(&completion(Span::from_millis(10), Outcome::Answered), &QOS);
    first.count(&completion(Span::from_millis(81), Outcome::Answered), &QOS);
    first.count(&completion(Span::from_millis(2), Outcome::Failed), &QOS);
    assert_eq!(
        done(at(1_000_000), "Paris", [("i1", first)].into_iter()),
        r#"{"atMs":1000,"node":"Paris","done":{"i1":{"n":3,"late":1,"failed":1,"meanMs":31}}}"#
    );
    assert_eq!(
        done(at(0), "Paris", [].into_iter()),
        r#"{"atMs":0,"node":"Paris","done":{}}"#
    );
}

fn error_message<T: std::fmt::Debug>(answer: Result<T, ReplyError>) -> String {
    match answer {
        Err(ReplyError::Wrong(error_message)) => error_message,
        other => panic!("{other:?} is no wrong answer"),
    }
}

#[test]
fn hello_reply_selects_query_kind() {
    let every = Span::from_secs(1);
    let weights = r#"{"ready":true,"asks":"weights","everyMs":1000}"#;
    assert_eq!(ready(weights), Ok(QueryKind::Weights { every }));
    assert_eq!(
        ready(r#"{"ready":true,"asks":"picks"}"#),
        Ok(QueryKind::Picks)
    );
    for (reply, expected) in [
        (r#"{"ready":true}"#, "`asks` is missing"),
        (r#"{"ready":false,"asks":"picks"}"#, "`ready` is false"),
        (r#"{"ready":true,"asks":"weights"}"#, "`everyMs` is missing"),
        (
            r#"{"ready":true,"asks":"weights","everyMs":0}"#,
            "`everyMs` is 0;",
        ),
        (
            r#"{"ready":true,"asks":"picks","everyMs":5}"#,
            "`everyMs` applies only to",
        ),
        (r#"{"ready":true,"asks":"pikcs"}"#, "`asks` is `pikcs`;"),
        (r#"{"ready":true,"ask":"picks"}"#, "unknown field `ask`"),
        ("Hello", "expected value at column 1"),
    ] {
        let found = error_message(ready(reply));
        assert!(found.starts_with(expected), "{reply}: {found}");
    }
}

fn parse_weights(reply: &str) -> Result<PolicyDecision<Vec<f64>>, ReplyError> {
    weights(reply, ["i1", "i2", "i3"].into_iter())
}

#[test]
fn weights_are_normalised_and_validated() {
    assert_eq!(
        parse_weights(r#"{"weights":{"i2":3,"i1":1,"gone":5},"tookMs":0.5}"#),
        Ok(PolicyDecision {
            decided: vec![0.25, 0.75, 0.0],
            took: Span::from_micros(500)
        })
    );
    for (reply, expected) in [
        (
            r#"{"weights":{"i1":1,"gone":-1}}"#,
            "the weight of `gone` is -1;",
        ),
        (
            r#"{"weights":{"gone":1}}"#,
            "the weights of the available instances add up to 0;",
        ),
        (
            r#"{"weights":{"i1":"1"}}"#,
            "invalid type: string \"1\", expected f64",
        ),
        (r#"{"weights":{"i1":NaN}}"#, "expected value"),
        (r#"{"weights":{"i1":1},"tookMs":-1}"#, "`tookMs` is -1;"),
        (r#"{"instance":"i1"}"#, "unknown field `instance`"),
        ("", "EOF while parsing"),
    ] {
        let found = error_message(parse_weights(reply));
        assert!(found.starts_with(expected), "{reply}: {found}");
    }
}

fn parse_pick(reply: &str) -> Result<PolicyDecision<usize>, ReplyError> {
    picked(reply, ["i1", "i2"].into_iter())
}

#[test]
fn picked_instance_must_be_known() {
    let decision = PolicyDecision {
        decided: 1,
        took: Span::from_micros(50),
    };
    assert_eq!(
        parse_pick(r#"{"instance":"i2","tookMs":0.05}"#),
        Ok(decision)
    );
    assert_eq!(
        error_message(parse_pick(r#"{"instance":"i3"}"#)),
        "`i3` is not one of the available instances"
    );
}
