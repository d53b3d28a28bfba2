//! Pairs the invocations and completions of a Jepsen history. Performs no I/O.

use std::collections::BTreeMap;

use serde_json::Value;

use super::jepsen_syntax::EventReader;
use super::{
    HistoryError, HistoryLine, HistoryLineError, MAX_LINE_BYTES, OperationKind, operation,
};
use crate::programs::history::{ClientOperation, MAX_OPERATIONS, Outcome};
use longhaul_core::sanitize::excerpt;
use longhaul_experiment::plan::plain_text;

const NANOSECONDS_PER_SECOND: f64 = 1e9;

#[derive(Debug, thiserror::Error)]
pub(super) enum JepsenError {
    #[error("malformed {}; check its brackets and values", excerpt(.0))]
    Syntax(String),
    #[error("expected a complete map of at most {MAX_LINE_BYTES} bytes")]
    Incomplete,
    #[error("no `{0}` closes the list after it; copy the whole file")]
    Unclosed(char),
    #[error("a value is nested too deeply; write it as a string")]
    TooDeep,
    #[error("unknown type `{}`; expected invoke, ok, fail or info", excerpt(.0))]
    Type(String),
    #[error("cannot check the function `{}`; expected read, write, cas or add", excerpt(.0))]
    Function(String),
    #[error("its process has no open invocation; keep all events in their order")]
    NotInvoked,
    #[error("expected the value [{0}]")]
    NotAPair(&'static str),
}

/// The operations so far, in the order of their invocations.
#[derive(Default)]
struct EventPairs {
    /// Each operation with its line. Its outcome is unknown until it completes.
    operations: Vec<(usize, HistoryLine)>,
    /// The index of each process's open operation.
    open: BTreeMap<String, usize>,
    /// The time of the latest event, in seconds.
    time: f64,
    /// True if values are `[key value]`, as `jepsen.independent` writes them.
    has_keys: bool,
}

pub(super) fn operations(
    mut events: EventReader<'_>,
) -> Result<Vec<ClientOperation>, HistoryError> {
    let mut pairs = EventPairs::default();
    pairs.read(&mut events).map_err(|problem| HistoryError {
        line: events.line,
        problem,
    })?;
    let has_keys = pairs.has_keys;
    pairs
        .operations
        .into_iter()
        .map(|(line, paired)| {
            unpack(paired, has_keys).map_err(|problem| HistoryError { line, problem })
        })
        .collect()
}

impl EventPairs {
    fn read(&mut self, events: &mut EventReader<'_>) -> Result<(), HistoryLineError> {
        while let Some(event) = events.next_event()? {
            let process = plain_text(
                event
                    .get("process")
                    .ok_or(HistoryLineError::Missing("process"))?,
            );
            if process == "nemesis" {
                continue;
            }
            // Jepsen orders events by their position, also if times are equal or missing.
            self.time = match event["time"].as_f64() {
                Some(time) => (time / NANOSECONDS_PER_SECOND).max(self.time.next_up()),
                None => self.time + 1.0,
            };
            match plain_text(&event["type"]).as_str() {
                "invoke" => self.invoke(process, event, events.line)?,
                "ok" => self.complete(&process, event, Outcome::Ok)?,
                "fail" => self.complete(&process, event, Outcome::Failed)?,
                "info" => self.complete(&process, event, Outcome::Unknown)?,
                other => return Err(JepsenError::Type(other.to_owned()).into()),
            }
        }
        Ok(())
    }

    fn invoke(
        &mut self,
        process: String,
        mut event: Value,
        line: usize,
    ) -> Result<(), HistoryLineError> {
        if self.operations.len() == MAX_OPERATIONS {
            return Err(HistoryLineError::TooMany);
        }
        let op = match plain_text(&event["f"]).as_str() {
            "read" | "final-read" => OperationKind::Read,
            "write" => OperationKind::Write,
            "cas" => OperationKind::Cas,
            "add" => OperationKind::Add,
            other => return Err(JepsenError::Function(other.to_owned()).into()),
        };
        let value = event["value"].take();
        self.has_keys |= match op {
            OperationKind::Read => {
                matches!(value.as_array().map(Vec::as_slice), Some([_, Value::Null]))
            }
            OperationKind::Cas => value[0].is_number() && value[1].is_array(),
            OperationKind::Write | OperationKind::Add => false,
        };
        let invoked = HistoryLine {
            op,
            key: event["key"].take(),
            value: Some(value),
            expected: None,
            start: self.time,
            end: None,
            outcome: Outcome::Unknown,
            node: event.get("node").cloned(),
            client: None,
            process: Some(event["process"].take()),
        };
        self.open.insert(process, self.operations.len());
        self.operations.push((line, invoked));
        Ok(())
    }

    fn complete(
        &mut self,
        process: &str,
        mut event: Value,
        outcome: Outcome,
    ) -> Result<(), JepsenError> {
        let index = self.open.remove(process).ok_or(JepsenError::NotInvoked)?;
        let (_, invoked) = &mut self.operations[index];
        invoked.end = Some(self.time);
        invoked.outcome = outcome;
        if let Some(node) = event.get("node") {
            invoked.node = Some(node.clone());
        }
        // Some clients choose the value of a write, and give it only here.
        let takes_value = match invoked.op {
            OperationKind::Read => outcome == Outcome::Ok,
            _ => invoked.value.as_ref().is_none_or(Value::is_null),
        };
        if takes_value {
            invoked.value = event.get_mut("value").map(Value::take);
        }
        Ok(())
    }
}

/// Moves the key and the expected value out of an operation's value.
fn unpack(mut paired: HistoryLine, has_keys: bool) -> Result<ClientOperation, HistoryLineError> {
    if has_keys {
        paired.key = take_first(&mut paired.value, "key value")?;
    }
    if matches!(paired.op, OperationKind::Cas) {
        paired.expected = Some(take_first(&mut paired.value, "old new")?);
    }
    operation(paired)
}

/// Returns the first element of a pair, and leaves the second in its place.
fn take_first(pair: &mut Option<Value>, shape: &'static str) -> Result<Value, JepsenError> {
    match pair.take() {
        Some(Value::Array(mut elements)) if elements.len() == 2 => {
            *pair = elements.pop();
            Ok(elements.remove(0))
        }
        _ => Err(JepsenError::NotAPair(shape)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use longhaul_core::random::{RandomStreams, below};

    use crate::programs::history::parse;
    use crate::programs::history::tests::history;

    const KEYED: &str = r#"; A comment.
[{:type :invoke, :f :cas, :value [7 [nil 1]], :process 0}
 {:type :info, :f :start, :value [:isolated {"n1" #{"n2"}}], :process :nemesis}
 #jepsen.history.Op{:type :invoke, :f :read, :value [8 nil], :process 1}
 {:type :info, :f :cas, :value :timed-out, :process 0, :error [1.5M "é"]}
 {:type :ok, :f :read, :value [8 #{2 1}], :process 1}
 {:type :invoke, :f :add, :value [8 3], :process 1}]"#;

    #[test]
    fn events_are_paired_by_process() {
        let expected = "cas null>1 1 3 unknown 7 0; read [1,2] 2 4 ok 8 1; add 3 5 5 unknown 8 1";
        assert_eq!(parse(KEYED).unwrap(), history(expected));
        let events = [
            r#"{"type": "invoke", "f": "write", "value": [1, 2], "process": 0, "time": 2000000000}"#,
            r#"{"type": "fail", "f": "write", "process": 0, "time": 5000000000}"#,
        ];
        for text in [events.join("\n"), format!("[{}]", events.join(","))] {
            assert_eq!(
                parse(&text).unwrap(),
                history("write [1,2] 2 5 failed null 0")
            );
        }
    }

    #[test]
    fn printed_values_are_read_and_stay_distinct() {
        let values = r#"5N 2.5M "2.5M" ##Inf ##NaN "\b" "\f" "\u0000" #"a\d}" #'a/b :a "a" ":a" a"#;
        let mut seen = Vec::new();
        for value in values.split(' ') {
            let text = format!("{{:type :invoke, :f :write, :process 0, :value {value}}}");
            let operations = parse(&text).unwrap();
            assert!(!seen.contains(&operations), "{value}");
            seen.push(operations);
        }
        assert_eq!(seen[0], history("write 5 1 1 unknown null 0"));
    }

    #[test]
    fn operations_without_a_node_are_in_their_file() {
        let text = "{:type :invoke :f :add :value 1 :process 0} {:type :ok :process 0}";
        let mut saved = crate::programs::history::History::default();
        saved
            .add(text, "a.edn", |node| Some(node.to_owned()))
            .unwrap();
        let checks = saved.default_checks();
        let message = saved.describe(&saved.judge(&checks)).unwrap();
        assert!(message.contains("add 1 in a.edn"), "{message}");
        assert!(saved.caveats(&checks)[0].contains("a.edn lacks a final read"));
    }

    #[test]
    fn errors_name_their_line() {
        for (old, new, line, part) in [
            (":add", ":txn", 7, "the function `txn`"),
            ("[8 3]", "3", 7, "[key value]"),
            ("[{:type :invoke", "[{:type :ok", 2, "no open invocation"),
            (":process 1}]", ":process 1}", 7, "closes the list"),
            (":timed-out", ")", 5, "malformed EDN"),
        ] {
            let error = parse(&KEYED.replace(old, new)).unwrap_err();
            assert!(
                error.line == line && error.to_string().contains(part),
                "{error}"
            );
        }
    }

    #[test]
    fn damaged_histories_gain_no_operations() {
        let rng = &mut RandomStreams::new(1).stream("damage", 0);
        for _ in 0..500 {
            let mut characters: Vec<char> = KEYED.chars().collect();
            let count = characters.len();
            characters.swap(below(rng, count), below(rng, count));
            match parse(&String::from_iter(characters)) {
                Ok(operations) => assert!(operations.len() <= 3),
                Err(error) => assert!((1..=7).contains(&error.line), "{error}"),
            }
        }
    }
}
