//! Tests that replay conversations against in-process fake programs.

use serde_json::json;

use super::*;

/// A fake program that answers by calling a closure and records the notifications it receives.
struct Program<F>(F, Vec<String>);

impl<F: FnMut(&Value) -> Value + Send> PolicyConnection for Program<F> {
    fn tell(&mut self, line: &str) {
        self.1.push(line.to_owned());
    }

    fn ask(&mut self, line: &str) -> Result<String, ReplyError> {
        let question = serde_json::from_str(line).expect("JSON");
        Ok((self.0)(&question).to_string())
    }
}

fn play(
    replay: &ConversationReplay,
    program: impl FnMut(&Value) -> Value + Send,
) -> Result<ReplaySummary, ReplayError> {
    replay.play(&mut Program(program, Vec::new()))
}

fn balancing() -> ConversationReplay {
    built_in("balancing", &json!({})).expect("there is one")
}

fn weigh_i2(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true, "asks": "weights", "everyMs": 1000}),
        None => json!({"weights": {"i2": 1}}),
    }
}

#[test]
fn weights_subscriber_gets_no_pick_queries() {
    let replayed = play(&balancing(), weigh_i2).expect("right answers");
    assert_eq!(replayed.questions, 1 + 2 * 10);
    assert_eq!(replayed.answers["Oslo"].len(), 10);
    let alone = play(&balancing().only("Oslo"), weigh_i2).expect("right answers");
    assert_eq!(alone.answers.get("Oslo"), replayed.answers.get("Oslo"));
    assert_eq!(alone.questions, 1 + 10);
}

fn pick_i2(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true, "asks": "picks"}),
        None => json!({"instance": "i2"}),
    }
}

#[test]
fn completion_message_names_the_picked_instance() {
    let mut program = Program(pick_i2, Vec::new());
    balancing().play(&mut program).expect("right answers");
    let ends: Vec<&String> = program
        .1
        .iter()
        .filter(|line| line.contains("\"end\":"))
        .collect();
    assert_eq!(ends.len(), 20);
    assert!(ends.iter().all(|line| line.contains("\"instance\":\"i2\"")));
}

fn weigh_i1(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true, "asks": "weights", "everyMs": 1000}),
        None => json!({"weights": {"i1": 1}}),
    }
}

fn move_front_to_n2(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true}),
        None => json!({"placement": {"front": "n2"}}),
    }
}

#[test]
fn replay_stops_at_first_invalid_answer() {
    // i1 is removed after seven seconds.
    let wrong = play(&balancing(), weigh_i1).expect_err("i1 is gone");
    assert!(matches!(&wrong.cause, ReplyError::Wrong(why) if why.contains("add up to 0")));
    let placement = built_in("placement", &json!({})).expect("there is one");
    let wrong = play(&placement, move_front_to_n2).expect_err("front is fixed");
    assert_eq!(wrong.line, 2);
}

fn move_b_to_n1(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true}),
        None => json!({"placement": {"b": "n1"}}),
    }
}

#[test]
fn rescheduling_reply_must_respect_capacity() {
    let text = "→ {\"hello\":\"longhaul/policy/v1\",\"kind\":\"placement\"}\n\
                → {\"why\":{\"targetMs\":170},\"nodes\":{\"n1\":{\"cpu\":1000,\"memory\":64},\"n2\":{\"cpu\":1000,\"memory\":64}},\
                \"services\":{\"a\":{\"on\":\"n1\",\"cpu\":1000,\"memory\":1,\"fixed\":false},\
                \"b\":{\"on\":\"n2\",\"cpu\":1000,\"memory\":1,\"fixed\":false}}}\n";
    let replay = |text: &str| {
        play(
            &ConversationReplay::parse(text).expect("a conversation"),
            move_b_to_n1,
        )
    };
    let expected =
        "node `n1` has 1000 of cpu available, but the services placed on it request 2000";
    let wrong = replay(text).expect_err("n1 is full");
    assert_eq!(wrong.cause, ReplyError::Wrong(expected.to_owned()));
    let first = text.replace("\"why\":{\"targetMs\":170},", "");
    assert!(replay(&first).is_ok());
}

fn subscribe_to_picks(_: &Value) -> Value {
    json!({"ready": true, "asks": "picks"})
}

#[test]
fn mismatched_question_kind_is_reported() {
    let hello =
        "→ {\"hello\":\"longhaul/policy/v1\",\"kind\":\"balancing\",\"nodes\":{\"Oslo\":{}}}\n";
    let replay = |text: &str| {
        play(
            &ConversationReplay::parse(text).expect("a conversation"),
            subscribe_to_picks,
        )
    };
    let wrong =
        replay(&format!("{hello}→ {{\"node\":\"Oslo\",\"done\":{{}}}}\n")).expect_err("no picks");
    let expected = "`asks` is `picks`, but the replayed conversation asks only for weights";
    assert_eq!(wrong.line, 1);
    assert_eq!(wrong.cause, ReplyError::Wrong(expected.to_owned()));
    assert!(replay(hello).is_ok(), "nothing else was asked");
}

#[test]
fn answer_comparison_ignores_decision_time() {
    let mut ms = 0;
    let mut program = |question: &Value| {
        ms += 1;
        match question.get("hello") {
            Some(_) => json!({"ready": true, "asks": "weights", "everyMs": 1000}),
            None => json!({"weights": {"i2": 1}, "tookMs": ms}),
        }
    };
    let together = play(&balancing(), &mut program).expect("right answers");
    let alone = play(&balancing().only("Oslo"), &mut program).expect("right answers");
    assert_eq!(alone.answers.get("Oslo"), together.answers.get("Oslo"));
}

fn move_nothing(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true}),
        None => json!({"placement": {}}),
    }
}

#[test]
fn new_answers_are_compared_with_recorded_ones() {
    let text = "→ {\"hello\":\"longhaul/policy/v1\",\"kind\":\"placement\"}\n← {\"ready\":true}\n\
                → {\"nodes\":{\"n1\":{}},\"services\":{\"a\":{\"on\":\"n1\",\"fixed\":false}}}\n← {\"placement\":{\"a\":\"n1\"}}\n";
    let replay = ConversationReplay::parse(text).expect("a conversation");
    let replayed = play(&replay, move_nothing).expect("right answers");
    assert_eq!((replayed.questions, replayed.differing), (2, 1));
    for (text, expected) in [
        ("", "the conversation must begin with the `hello` message"),
        (
            "{}",
            "line 1 is `{}`; each line of a conversation must begin with",
        ),
        ("← {}", "line 1: this answer has no preceding question"),
        ("→ {", "line 1: EOF while parsing"),
    ] {
        let found = ConversationReplay::parse(text).expect_err(text);
        assert!(found.starts_with(expected), "{text}: {found}");
    }
}

fn chain_program(asks: &'static str) -> impl Fn(&Value) -> Value {
    move |question: &Value| match question.get("hello") {
        Some(_) => json!({"ready": true, "asks": asks}),
        None if question.get("path").is_some() => json!({"instances": ["i2", "i3"]}),
        None => json!({"instance": "i2"}),
    }
}

fn pick_i4(question: &Value) -> Value {
    match question.get("hello") {
        Some(_) => json!({"ready": true, "asks": "picks"}),
        None => json!({"instance": "i4"}),
    }
}

#[test]
fn chain_scheduler_gets_only_subscribed_questions() {
    let chains = built_in("chains", &json!({})).expect("there is one");
    let sidecars = play(&chains, chain_program("picks")).expect("right answers");
    let central = play(&chains, chain_program("paths")).expect("right answers");
    assert_eq!((sidecars.questions, central.questions), (1 + 12, 1 + 6));
    let wrong = play(&chains, pick_i4).expect_err("there are three");
    assert_eq!(wrong.line, 3);
}
