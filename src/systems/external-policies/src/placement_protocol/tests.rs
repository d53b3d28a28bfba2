//! Tests of the messages in `docs/guides/custom-policies.md` and of invalid replies.

use longhaul_core::units::Delay;
use longhaul_policies::placement::problem::{Draft, Edge, Host, Resource, Service as ServiceSpec};

use super::*;

fn problem() -> Problem {
    let problem = Problem::new(Draft {
        resources: vec![resource("cpu"), resource("memory")],
        hosts: vec![host("n1"), host("n2")],
        services: vec![
            service("front", 900, 0, Some(vec![0])),
            service("text", 150, 1, None),
        ],
        edges: vec![Edge {
            from: 0,
            to: 1,
            request: 450_000,
            response: 900,
        }],
        delays: [0, 7, 4, 0].map(Delay::from_millis).to_vec(),
        ..Draft::default()
    });
    problem.expect("a problem")
}

fn resource(name: &str) -> Resource {
    Resource {
        name: name.to_owned(),
        unit: 1,
    }
}

fn host(name: &str) -> Host {
    Host {
        name: name.parse().expect("a name"),
        capacity: vec![1_000, 8_192],
        used: vec![0, 0],
    }
}

fn service(name: &str, cpu: u64, current: usize, allowed: Option<Vec<usize>>) -> ServiceSpec {
    ServiceSpec {
        name: name.to_owned(),
        demand: vec![cpu, 64],
        allowed,
        current: Some(current),
        group: 0,
    }
}

#[test]
fn messages_match_documented_format() {
    let context = QueryContext {
        at: Moment::from_millis(75_000),
        why: Some(ReschedulingTrigger {
            mean_ms: Some(212.5.into()),
            target_ms: 170.0.into(),
            failed: None,
        }),
        calls: BTreeMap::from([((0, 1), 450)]),
    };
    let expected = concat!(
        r#"{"atMs":75000,"why":{"meanMs":212.5,"targetMs":170},"nodes":{"n1":{"cpu":1000,"memory":8192},"n2":{"cpu":1000,"memory":8192}},"#,
        r#""oneWayMs":[[0,7],[4,0]],"#,
        r#""services":{"front":{"on":"n1","cpu":900,"memory":64,"fixed":true},"text":{"on":"n2","cpu":150,"memory":64,"fixed":false}},"#,
        r#""calls":[{"from":"front","to":"text","n":450,"requestBytes":450000,"responseBytes":900}]}"#
    );
    assert_eq!(question(&problem(), &context), expected);
    assert_eq!(
        hello(&serde_json::json!({}), 7),
        r#"{"hello":"longhaul/policy/v1","kind":"placement","parameters":{},"seed":7}"#
    );
}

#[test]
fn placement_reply_is_parsed_and_validated() {
    let problem = problem();
    let nodes =
        |reply| placed(reply, &problem).map(|answer| answer.decided.iter().collect::<Vec<_>>());
    assert_eq!(nodes(r#"{"placement":{}}"#), Ok(vec![(0, 0), (1, 1)]));
    let moved = r#"{"placement":{"text":"n1"},"tookMs":12}"#;
    assert_eq!(nodes(moved), Ok(vec![(0, 0), (1, 0)]));
    assert_eq!(
        placed(moved, &problem).map(|answer| answer.took),
        Ok(Span::from_millis(12))
    );
    for (reply, expected) in [
        (r#"{"placement":{"tex":"n1"}}"#, "there is no service `tex`"),
        (r#"{"placement":{"text":"n3"}}"#, "there is no node `n3`"),
        (
            r#"{"placement":{"front":"n2"}}"#,
            "`front` may not run on `n2`",
        ),
        (r#"{"placement":["n2"]}"#, "invalid type: sequence"),
        (r#"{"weights":{}}"#, "unknown field `weights`"),
    ] {
        match placed(reply, &problem) {
            Err(ReplyError::Wrong(found)) => {
                assert!(found.starts_with(expected), "{reply}: {found}");
            }
            other => panic!("{other:?}"),
        }
    }
}

/// A fake program that completes the handshake and then always gives the same reply.
struct Fixed(&'static str);

impl PolicyConnection for Fixed {
    fn tell(&mut self, _: &str) {}

    fn ask(&mut self, line: &str) -> Result<String, ReplyError> {
        let is_hello = line.starts_with("{\"hello\"");
        Ok(if is_hello { "{\"ready\":true}" } else { self.0 }.to_owned())
    }
}

fn overload_error(problem: &Problem, keeps_capacity: bool) -> Option<ReplyError> {
    let mut connection = Fixed(r#"{"placement":{"text":"n1"}}"#);
    let parameters = serde_json::json!({});
    let placer = ProgramPlacer::start(&mut connection, &parameters, 1, keeps_capacity);
    let mut placer = placer.expect("ready");
    placer.place(problem, longhaul_policies::placement::NO_DEADLINE);
    placer.check().err()
}

#[test]
fn placement_that_increases_overload_is_rejected() {
    let problem = problem();
    assert_eq!(overload_error(&problem, false), None);
    let expected =
        "node `n1` has 1000 of cpu available, but the services placed on it request 1050";
    assert_eq!(
        overload_error(&problem, true),
        Some(ReplyError::Wrong(expected.to_owned()))
    );
}
