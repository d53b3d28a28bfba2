//! Tests that messages match `docs/guides/custom-policies.md` and that invalid replies are
//! rejected.

use serde_json::json;

use super::*;

fn instance(region: &str, carbon: f64) -> InstanceProperties<'_> {
    InstanceProperties {
        region,
        places: 8,
        carbon,
    }
}

#[test]
fn messages_match_documented_format() {
    let services = ["s1", "s2"].map(str::to_owned);
    let config = TrialConfig {
        regions: vec!["n1", "n2"],
        services: &services,
        instances: vec![("i1", instance("n1", 161.0)), ("i2", instance("n2", 228.5))],
        work: Span::from_millis(50),
    };
    assert_eq!(
        hello(&json!({"weight": 2}), 4_711, &config),
        r#"{"hello":"longhaul/policy/v1","kind":"chains","parameters":{"weight":2},"seed":4711,"regions":["n1","n2"],"services":["s1","s2"],"workMs":50,"instances":{"i1":{"region":"n1","places":8,"carbon":161},"i2":{"region":"n2","places":8,"carbon":228.5}}}"#
    );
    let rows = [[0, 7], [4, 0]].map(|row| row.map(Span::from_millis).to_vec());
    assert_eq!(
        delays(Moment::START, &rows),
        r#"{"atMs":0,"oneWayMs":[[0,7],[4,0]]}"#
    );
    let at = Moment::from_nanos(12_300_000);
    let load = [("i1", 3), ("i2", 0)].into_iter();
    assert_eq!(
        pick(at, 93, "s2", "n1", load.clone()),
        r#"{"atMs":12.3,"pick":93,"service":"s2","from":"n1","load":{"i1":3,"i2":0}}"#
    );
    let all = [("s1", load.clone()), ("s2", load)].into_iter();
    assert_eq!(
        path(at, 93, "n1", all),
        r#"{"atMs":12.3,"path":93,"from":"n1","load":{"s1":{"i1":3,"i2":0},"s2":{"i1":3,"i2":0}}}"#
    );
    assert_eq!(
        end(at, 93, Span::from_millis(7)),
        r#"{"atMs":12.3,"end":93,"latencyMs":7}"#
    );
}

fn error_message<T: std::fmt::Debug>(answer: Result<T, ReplyError>) -> String {
    match answer {
        Err(ReplyError::Wrong(error_message)) => error_message,
        other => panic!("{other:?} is no wrong answer"),
    }
}

fn picks_every(ms: u64) -> QueryKind {
    QueryKind::Picks {
        every: Span::from_millis(ms),
    }
}

#[test]
fn hello_reply_selects_query_kind() {
    for (reply, asks) in [
        (r#"{"ready":true,"asks":"picks"}"#, picks_every(0)),
        (
            r#"{"ready":true,"asks":"picks","everyMs":2000}"#,
            picks_every(2_000),
        ),
        (r#"{"ready":true,"asks":"paths"}"#, QueryKind::Paths),
    ] {
        assert_eq!(ready(reply), Ok(asks));
    }
    for (reply, expected) in [
        (
            r#"{"ready":true}"#,
            "`asks` is missing; set it to \"picks\"",
        ),
        (
            r#"{"ready":true,"asks":"weights","everyMs":5}"#,
            "`asks` is `weights`; expected \"picks\" or \"paths\"",
        ),
        (
            r#"{"ready":true,"asks":"picks","everyMs":-1}"#,
            "`everyMs` is -1; it must be 0, or from 1",
        ),
        (
            r#"{"ready":true,"asks":"paths","everyMs":5}"#,
            "`everyMs` applies only to `\"asks\":\"picks\"`",
        ),
    ] {
        let found = error_message(ready(reply));
        assert!(found.starts_with(expected), "{reply}: {found}");
    }
}

fn parse_path(reply: &str) -> Result<PolicyDecision<Vec<usize>>, ReplyError> {
    chosen(reply, 2, ["i1", "i2"].into_iter())
}

#[test]
fn path_needs_one_instance_per_service() {
    let decision = PolicyDecision {
        decided: vec![1, 0],
        took: Span::from_millis(2),
    };
    assert_eq!(
        parse_path(r#"{"instances":["i2","i1"],"tookMs":2}"#),
        Ok(decision)
    );
    for (reply, expected) in [
        (
            r#"{"instances":["i1"]}"#,
            "`instances` has 1 names; expected one for each of the 2 services",
        ),
        (r#"{"instances":["i1","i3"]}"#, "there is no instance `i3`"),
        (r#"{"instance":"i1"}"#, "unknown field `instance`"),
    ] {
        let found = error_message(parse_path(reply));
        assert!(found.starts_with(expected), "{reply}: {found}");
    }
}
