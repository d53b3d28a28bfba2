//! Tests that invalid input is rejected and changes nothing.

use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use longhaul_harness::skip_without_namespaces;
use longhaul_lab::{Builder, Error, Impairment};

use crate::{builder, ms, two_nodes};

#[track_caller]
fn assert_invalid<T: std::fmt::Debug>(result: Result<T, Error>, text: &str) {
    match result {
        Err(Error::Invalid(message)) => assert!(message.contains(text), "{message}"),
        other => panic!("expected `{text}`, got {other:?}"),
    }
}

fn pair() -> Builder {
    builder().nodes(["a", "b"])
}

#[test]
fn start_rejects_invalid_configuration() {
    skip_without_namespaces!();
    let file = "apiVersion: longhaul/v1\nregions: {all: [a, b]}\ndelays: {all: {all: 1ms}}\n";
    let misspelt = format!("{file}defaults: {{dely: 1ms}}");
    let programs = format!("{file}programs: {{start: [{{name: x, on: a, run: 'sleep 1'}}]}}");
    for (builder, text) in [
        (builder(), "exactly one of"),
        (pair().file("net.csv"), "exactly one of"),
        (builder().nodes(["a"]), "2 to 1000 nodes, got 1"),
        (builder().nodes(["a", "a"]), "`a`"),
        (builder().nodes(["db", "DB"]), "could not reach node `DB`"),
        (builder().file("missing.csv"), "missing.csv"),
        (builder().yaml(&misspelt), "inline.yaml:4"),
        (builder().yaml(&programs), "Node::command"),
        (pair().delay("a", "tokio", ms(1)), "`tokio`"),
        (pair().delay("a", "a", ms(1)), "path"),
        (pair().delay("a", "b", Duration::from_secs(61)), "60"),
        (pair().probes(0), "1 to 100000"),
        (pair().tolerance(f64::NAN, ms(1)), "0 to 100 %"),
    ] {
        assert_invalid(builder.start(), text);
    }
}

#[test]
fn invalid_changes_leave_network_unchanged() {
    skip_without_namespaces!();
    longhaul_harness::with_environment(|| {
        let lab = two_nodes(ms(20));
        let slow = Impairment::new().delay(ms(90));
        for (impairment, text) in [
            (Impairment::new(), "empty"),
            (slow.clone().loss_percent(101.0), "loss: "),
            (slow.clone().loss_percent(f64::NAN), "loss: "),
            (
                slow.clone().with("latency", "1ms"),
                "expected one of delay, jitter",
            ),
            (slow.with("queue", "10ms"), "rate"),
        ] {
            assert_invalid(lab.impair("paris", "tokyo", &impairment), text);
        }
        assert_invalid(lab.partition(["paris"], ["tokyo", "paris"]), "both sides");
        assert_invalid(lab.partition(["paris"], [""; 0]), "each side");
        let unknown = lab.partition(["paris"], ["oslo"]).unwrap_err();
        assert!(matches!(&unknown, Error::UnknownNode { name, .. } if name == "oslo"));
        let unknown = lab.node("paris").tcp_connect("oslo", 80).unwrap_err();
        assert_eq!(unknown.kind(), ErrorKind::NotFound);

        let verification = lab.verify().unwrap();
        verification.assert_pass();
        assert!(
            verification
                .paths()
                .iter()
                .all(|path| path.intended == ms(20) && path.lost == 0)
        );
    });
}

#[test]
fn panic_for_unknown_node_lists_known_names() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(1));

    let panic = catch_unwind(AssertUnwindSafe(|| lab.node("oslo").ipv4())).unwrap_err();

    let message = panic.downcast_ref::<String>().unwrap();
    let expected = "the lab has no node `oslo`; its nodes are paris, tokyo";
    assert!(message.contains(expected), "{message}");
}
