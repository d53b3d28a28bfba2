//! Tests of the checks: on histories with known verdicts, and against an exhaustive search.
#![allow(clippy::unwrap_used)]

use std::fmt::Write;

use longhaul_core::random::{ChaCha8Rng, RandomStreams, below};
use longhaul_harness::seeds::scaled;
use proptest::prelude::*;
use serde_json::json;

use super::*;

/// Parses operations such as `write 1 0 2 ok; cas 1>2 3 4 unknown; read [1,2] 5 6 ok`.
pub(super) fn history(text: &str) -> Vec<ClientOperation> {
    let mut lines = String::new();
    for operation in text.split(';').filter(|text| !text.trim().is_empty()) {
        let words: Vec<&str> = operation.split_whitespace().collect();
        let (expected, value) = words[1].split_once('>').unwrap_or(("null", words[1]));
        writeln!(
            lines,
            r#"{{"op": "{}", "expected": {expected}, "value": {value}, "start": {}, "end": {}, "outcome": "{}", "key": {}, "client": {}, "node": {}}}"#,
            words[0], words[2], words[3], words[4], words.get(5).unwrap_or(&"null"), words.get(6).unwrap_or(&"null"), words.get(7).unwrap_or(&"null")
        )
        .unwrap();
    }
    parse(&lines).unwrap()
}

fn stale(read: usize, newer: usize) -> Result<(), ConsistencyViolation> {
    let newer = Some(newer);
    Err(ConsistencyViolation::Stale { read, newer })
}

#[test]
fn known_histories_get_their_verdict_on_linearizability() {
    for (text, expected) in [
        ("write 1 0 1 ok; read 1.0 2 3 ok", Ok(())),
        ("write 1 0 5 ok; read null 1 2 ok; read 1 6 7 ok", Ok(())),
        ("write 1 0 1 ok; read null 2 3 ok", stale(1, 0)),
        (
            "write 1 0 9 ok; read 1 1 2 ok; read null 3 4 ok",
            stale(2, 1),
        ),
        // A write that has timed out takes effect at any later time, or never, but only once.
        ("write 1 0 1 unknown; write 2 2 3 ok; read 1 8 9 ok", Ok(())),
        ("write 1 0 1 ok; write 2 2 3 timeout; read 1 8 9 ok", Ok(())),
        (
            "write 1 0 1 unknown; read 1 2 3 ok; write 2 4 5 ok; read 1 6 7 ok",
            stale(3, 2),
        ),
        (
            "write 2 0 1 ok; read 1 2 3 ok; write 1 4 5 unknown",
            Err(ConsistencyViolation::Unwritten { read: 1 }),
        ),
        (
            "write 1 0 1 failed; read 1 2 3 ok",
            Err(ConsistencyViolation::Unwritten { read: 1 }),
        ),
        ("write 1 0 1 ok; read 7 2 3 unknown; read 1 4 5 ok", Ok(())),
        (
            "write 1 0 1 ok; cas 1>2 2 3 unknown; cas 2>3 2 3 unknown; read 3 4 5 ok",
            Ok(()),
        ),
        (
            "write 1 0 1 ok; cas 1>2 2 3 ok; cas 1>3 4 5 ok",
            Err(ConsistencyViolation::WrongCas {
                cas: 2,
                newer: Some(1),
            }),
        ),
        (
            "write 1 0 1 ok 1; read null 2 3 ok 2; read 1 2 3 ok 1",
            Ok(()),
        ),
        (
            "read null 0 1 ok; write 1 2 3 ok",
            Err(ConsistencyViolation::NoRead),
        ),
        (
            "write 1 0 1 ok; add 2 2 3 failed",
            Err(ConsistencyViolation::NotASet { operation: 1 }),
        ),
        ("", Err(ConsistencyViolation::Empty)),
        (
            "write 1 0 1 ok; read 1 2 3 failed",
            Err(ConsistencyViolation::NoRead),
        ),
        (
            "write 1 0 1 ok 1; read null 2 3 ok 2",
            Err(ConsistencyViolation::NoRead),
        ),
        (
            "add 1 0 1 ok; read [1] 2 3 ok",
            Err(ConsistencyViolation::NoRead),
        ),
        (
            "write 1 0 1 unknown; read null 2 3 ok",
            Err(ConsistencyViolation::NoWrite),
        ),
    ] {
        assert_eq!(
            ConsistencyCheck::Linearizable.check(&history(text)),
            expected,
            "{text}"
        );
    }
}

#[test]
fn known_histories_get_their_verdict_on_lost_writes() {
    let lost = |write, read| {
        Err(ConsistencyViolation::Lost {
            writes: vec![write],
            read,
        })
    };
    for (text, expected) in [
        ("add 1 0 1 ok; add 2 1 2 ok; read [2,1] 3 4 ok", Ok(())),
        ("add 1 0 1 ok; add 2 1 2 ok; read [2] 3 4 ok", lost(0, 2)),
        ("add 1 0 1 ok; read null 3 4 ok", lost(0, 1)),
        ("add 1 0 1 ok; read [] 3 4 ok; read [1] 3 4 ok", lost(0, 1)),
        (
            "write 1 0 1 ok; cas 1>2 2 5 ok; cas 2>3 3 4 ok; read 2 6 7 ok",
            lost(2, 3),
        ),
        (
            "write 1 0 1 ok; write 2 2 3 ok; cas 5>1 4 5 unknown; read 1 6 7 ok",
            lost(1, 3),
        ),
        (
            "add 1 0 1 ok; add 2 1 2 unknown; add 3 1 2 failed; read [1] 3 4 ok",
            Ok(()),
        ),
        ("add 1 0 1 ok; read [] 2 3 ok; read [1] 4 5 ok", Ok(())),
        ("add 1 0 1 ok; read [1] 2 3 ok; read [] 4 5 ok", lost(0, 2)),
        ("write 1 0 1 ok; write 2 2 3 ok; read 1 4 5 ok", lost(1, 2)),
        ("write 1 0 3 ok; write 2 2 3 ok; read 1 4 5 ok", Ok(())),
        ("write 1 0 1 unknown; write 2 2 3 ok; read 1 4 5 ok", Ok(())),
        (
            "write 1 0 1 failed; write 2 2 3 ok; read 1 4 5 ok",
            Err(ConsistencyViolation::FailedPresent {
                read: 2,
                writes: vec![0],
            }),
        ),
        (
            "write 1 0 1 ok 1; write 1 0 1 ok 2; read null 2 3 ok 2",
            lost(1, 2),
        ),
        (
            "add 1 0 1 ok; read [1] 2 3 ok; add 2 4 5 ok; read [1] 6 7 unknown",
            Err(ConsistencyViolation::NoFinalRead { write: 2 }),
        ),
        (
            "add 1 0 1 ok; read 1 2 3 ok",
            Err(ConsistencyViolation::NotASet { operation: 1 }),
        ),
        (
            "add 1 0 1 unknown; read [] 2 3 ok",
            Err(ConsistencyViolation::NoWrite),
        ),
        (
            "write 1 0 1 ok; read 1 2 3 ok; add 1 0 1 fail 2",
            Err(ConsistencyViolation::NoAdd),
        ),
        (
            "add 1 0 1 ok 0 7; read [] 3 3 ok 0 7; read [1] 3 3 ok 0 7",
            Ok(()),
        ),
        ("", Err(ConsistencyViolation::Empty)),
    ] {
        assert_eq!(
            ConsistencyCheck::NoLostWrites.check(&history(text)),
            expected,
            "{text}"
        );
    }
}

#[test]
fn invalid_lines_are_reported_with_their_number() {
    for (line, message) in [
        (
            r#"{"op": "read", "start": 1, "end": 2, "outcome": "ok"}"#,
            "missing field `value`",
        ),
        (
            r#"{"op": "add", "value": 1, "start": 1, "outcome": "ok"}"#,
            "missing field `end`",
        ),
        (
            r#"{"op": "cas", "value": 1, "start": 1, "outcome": "fail"}"#,
            "field `expected`",
        ),
        (
            r#"{"op": "add", "value": 1, "start": 2, "end": 1, "outcome": "ok"}"#,
            "ends before",
        ),
        (
            r#"{"op": "put", "value": 1}"#,
            "unknown variant `put`, expected one of `read`",
        ),
        (
            r#"{"op": "add", "value": 1, "start": 1, "end": 2}"#,
            "missing field `outcome`",
        ),
        (
            r#"{"op": "add", "value": [18446744073709551617], "start": 1, "outcome": "fail"}"#,
            "too large",
        ),
        (r#"{"op": "add", "val"#, "EOF"),
    ] {
        let error = parse(&format!("\n{line}")).unwrap_err().to_string();
        assert!(
            error.starts_with("line 2: ") && error.contains(message),
            "{error}"
        );
    }
}

/// Tries every order of the operations.
fn is_linearizable(rest: &[&ClientOperation], value: &JsonValue) -> bool {
    let required = rest.iter().filter(|one| one.outcome == Outcome::Ok);
    let Some(deadline) = required.map(|one| one.end).reduce(f64::min) else {
        return true;
    };
    rest.iter().enumerate().any(|(index, first)| {
        let next = match &first.action {
            _ if first.client.is_some()
                && rest[..index].iter().any(|earlier| {
                    earlier.client == first.client && earlier.outcome == Outcome::Ok
                }) =>
            {
                None
            }
            _ if first.start > deadline || first.outcome == Outcome::Failed => None,
            OperationAction::Read(read, _) => (read == value).then_some(value),
            OperationAction::Cas { expected, .. } if expected != value => None,
            _ => first.written(),
        };
        let others = [&rest[..index], &rest[index + 1..]].concat();
        next.is_some_and(|next| is_linearizable(&others, next))
    })
}

/// Returns the history of a correct register with `values` different values. One operation in ten
/// times out, and may take effect much later.
fn correct_history(rng: &mut ChaCha8Rng, count: usize, values: usize) -> Vec<ClientOperation> {
    let mut value = json!(null);
    let mut lines = String::new();
    for instant in (0..count).map(|number| 100 + 2 * number) {
        let is_unknown = below(rng, 10) == 0;
        let has_effect = !is_unknown || below(rng, 2) == 0;
        let start = instant - below(rng, if is_unknown { 50 } else { 6 });
        let end = if is_unknown {
            start
        } else {
            instant + below(rng, 6)
        };
        let op = ["read", "write", "cas"][below(rng, 3)];
        let new = if op == "read" {
            value.clone()
        } else {
            json!(below(rng, values))
        };
        let outcome = if is_unknown { "unknown" } else { "ok" };
        let line = json!({"op": op, "expected": value, "value": new, "start": start, "end": end, "outcome": outcome});
        writeln!(lines, "{line}").unwrap();
        if has_effect {
            value = new;
        }
    }
    parse(&lines).unwrap()
}

#[test]
fn verdicts_agree_with_an_exhaustive_search() {
    let mut rng = RandomStreams::new(1).stream("histories", 0);
    let mut verdicts = [0; 2];
    for _ in 0..6_000 {
        let mut text = String::new();
        for _ in 0..3 + below(&mut rng, 5) {
            let [first, second] = [(); 2].map(|()| ["null", "1", "2", "3"][below(&mut rng, 4)]);
            let op = ["read", "write", "write", "cas"][below(&mut rng, 4)];
            let start = below(&mut rng, 10);
            let end = start + below(&mut rng, 4);
            let outcome = ["ok", "ok", "ok", "unknown", "unknown", "failed"][below(&mut rng, 6)];
            write!(text, "{op} {first}>{second} {start} {end} {outcome};").unwrap();
        }
        let history = history(&text);
        let expected = is_linearizable(&Vec::from_iter(&history), &JsonValue::new(&json!(null)));
        let verdict = ConsistencyCheck::Linearizable.check(&history);
        let found = verdict
            .as_ref()
            .err()
            .is_none_or(|finding| finding.rank() > 0);
        assert_eq!(found, expected, "{text}: {verdict:?}");
        // A lost write is never linearizable.
        let lost = ConsistencyCheck::NoLostWrites.check(&history);
        let touches = history
            .iter()
            .any(|a| history.iter().any(|b| a.start.total_cmp(&b.end).is_eq()));
        assert!(
            touches || !expected || !matches!(lost, Err(ConsistencyViolation::Lost { .. })),
            "{text}"
        );
        verdicts[usize::from(found)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > 1_500), "{verdicts:?}");
}

#[test]
fn long_seeded_histories_with_timeouts_are_decided() {
    for (count, values) in [(5_000, usize::MAX), (scaled(400), 5)] {
        let mut history = correct_history(
            &mut RandomStreams::new(2).stream("history", 0),
            count,
            values,
        );
        assert_eq!(
            ConsistencyCheck::Linearizable.check(&history),
            Ok(()),
            "{values}"
        );
        let last = history
            .iter()
            .rposition(ClientOperation::is_successful_read)
            .unwrap();
        history[last].action = OperationAction::Read(JsonValue::new(&json!(null)), None);
        let violation = ConsistencyCheck::Linearizable.check(&history).unwrap_err();
        assert!(matches!(violation, ConsistencyViolation::Stale { read, .. } if read == last));
    }
}

#[test]
fn too_many_overlapping_writes_do_not_pass() {
    let mut text = "write 0 0 1 ok; read 0 2 3 ok;".to_owned();
    for value in 0..40 {
        write!(text, "write {value} 0 1 ok;").unwrap();
    }
    let history = history(&text);
    let verdict = linearizable::check_key(&history.iter().enumerate().collect(), &mut 100_000);
    assert!(
        matches!(verdict[..], [ConsistencyViolation::TooConcurrent { .. }]),
        "{verdict:?}"
    );
}

#[test]
fn seeded_values_and_clients_agree_with_an_exhaustive_search() {
    let rng = &mut RandomStreams::new(3).stream("histories", 0);
    let mut verdicts = [0; 2];
    for round in 0..scaled(30_000) {
        let is_unique = round % 3 > 0;
        let mut text = String::new();
        let mut clocks = [0; 3];
        let mut values = vec!["null".to_owned()];
        for number in 0..3 + below(rng, 6) {
            let op = ["read", "read", "write", "write", "cas"][below(rng, 5)];
            let old = values[values.len() - 1 - below(rng, values.len().min(2))].clone();
            let new = if op == "read" {
                &old
            } else {
                values.push(if is_unique { number } else { number % 2 }.to_string());
                values.last().unwrap()
            };
            let client = below(rng, 3);
            let start = clocks[client] + below(rng, 2);
            let end = start + below(rng, 3);
            clocks[client] = end;
            let outcome = if is_unique && below(rng, 6) == 0 {
                "info"
            } else {
                "ok"
            };
            write!(text, "{op} {old}>{new} {start} {end} {outcome} 0 {client};").unwrap();
        }
        let history = history(&text);
        let findings = ConsistencyCheck::Linearizable.findings(&history);
        let expected = is_linearizable(&Vec::from_iter(&history), &JsonValue::new(&json!(null)));
        assert_eq!(
            findings.iter().all(|finding| finding.rank() > 0),
            expected,
            "{text}: {findings:?}"
        );
        verdicts[usize::from(expected)] += 1;
    }
    assert!(
        verdicts.iter().all(|count| *count > scaled(5_000)),
        "{verdicts:?}"
    );
}

#[test]
fn histories_do_not_pass_by_accident() {
    use ConsistencyCheck::{Linearizable, NoLostWrites};
    for (check, text, message, count) in [
        (
            Linearizable,
            "write 1 0 1 ok; read null 1 2 ok",
            "equal times",
            1,
        ),
        (
            Linearizable,
            "write 1 0 1 ok 0 7; read null 1 2 ok 0 7",
            "stale",
            1,
        ),
        (
            Linearizable,
            "write 1 0 5 ok; read null 1 2 ok",
            "nothing to check",
            1,
        ),
        (
            Linearizable,
            "write 1 0 1 ok; read null 2 3 ok; read 1 4 5 ok; read null 6 7 ok",
            "stale",
            2,
        ),
        (
            NoLostWrites,
            "write 1 0 1 ok; write 2 1 2 ok; read 1 3 4 ok",
            "equal times",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; read [] 2 3 ok null 1 1; read [1] 4 5 ok null 2 2",
            "write is lost",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; read [] 2 3 ok null 1 1; add 2 4 5 ok; read [1,2] 6 7 ok",
            "still writing",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; read [1,1] 2 3 ok; read [1] 4 5 ok",
            "more often",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; read [1,2] 2 3 ok",
            "no write can",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; add 2 0 1 fail; read [1,2] 2 3 ok",
            "had failed",
            1,
        ),
        (
            NoLostWrites,
            "add 1 0 1 ok; add 2 0 1 info; read [1,2] 2 3 ok; read [1] 4 5 ok",
            "had been read",
            1,
        ),
    ] {
        let findings = check.findings(&history(text));
        assert!(
            findings.len() == count && findings[0].to_string().contains(message),
            "{text}: {findings:?}"
        );
    }
}

proptest! {
    #[test]
    fn written_operations_are_read_back(key in ".*", value in any::<i64>(), start in 0u32.., took in 0u16..) {
        let [start, end] = [f64::from(start), f64::from(start) + f64::from(took)];
        let line = json!({"op": "write", "key": key, "value": value, "start": start, "end": end, "outcome": "ok", "more": 1});
        let expected = ClientOperation {
            action: OperationAction::Write(JsonValue(value.to_string())),
            key: JsonValue(json!(key).to_string()),
            start,
            end,
            outcome: Outcome::Ok,
            node: None,
            client: None,
        };
        prop_assert_eq!(parse(&format!("{line}\r\n\n")).unwrap(), [expected]);
    }
}

#[test]
fn times_that_contradict_the_order_of_a_client_are_noticed() {
    for (text, expected) in [
        ("read 1 2 3 ok 0 7; write 1 0 1 ok 0 7", true),
        ("read 1 2 3 ok 0 7; write 1 0 1 ok 0 8", false),
        ("read 1 2 3 ok; write 1 0 1 ok", false),
        ("write 1 1 1 ok 0 7; read 1 1 1 ok 0 7", false),
    ] {
        assert_eq!(
            order::has_reversed_times(&history(text)),
            expected,
            "{text}"
        );
    }
}

#[test]
fn missing_evidence_is_no_violation_of_the_system() {
    use longhaul_experiment::program_failure::FailureKind::{Setup, Undecided, Violation};

    for (finding, kind) in [
        (ConsistencyViolation::Unwritten { read: 0 }, Violation),
        (
            ConsistencyViolation::NotRecovered { operation: 0 },
            Violation,
        ),
        (ConsistencyViolation::Empty, Setup),
        (ConsistencyViolation::NoWrite, Setup),
        (ConsistencyViolation::NoAdd, Setup),
        (ConsistencyViolation::NoRead, Setup),
        (ConsistencyViolation::NoFinalRead { write: 0 }, Setup),
        (ConsistencyViolation::NoRecoveryShown, Undecided),
    ] {
        assert_eq!(finding.failure_kind(), kind, "{finding}");
    }
}
