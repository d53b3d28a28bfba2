//! Tests of the text, YAML and JSON forms of queue settings, and of delivery times.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use longhaul_core::yaml;

#[test]
fn text_yaml_and_json_agree() {
    for (text, fields) in [
        ("fq_codel", "{kind: fq_codel, ecn: true}"),
        ("fq_codel noecn", "{kind: fq_codel, ecn: false}"),
        (
            "codel limit 150kB ecn",
            "{kind: codel, limit: 150kB, ecn: true}",
        ),
        (
            "pie limit 50 target 20ms interval 30ms",
            "{kind: pie, limit: 50, target: 20ms, interval: 30ms}",
        ),
        ("pie", "pie"),
        ("50", "{kind: fifo, limit: 50}"),
        ("50", "50"),
    ] {
        let queue: Queue = text.parse().unwrap();
        assert_eq!(queue.to_string(), text);
        assert_eq!(
            yaml::parse::<QueueDocument>(fields.as_bytes()).unwrap().0,
            queue
        );
        let json = serde_json::to_string(&queue).unwrap();
        assert_eq!(serde_json::from_str::<Queue>(&json).unwrap(), queue);
        assert_eq!(json.contains("managed"), text != "50", "{json}");
    }
}

#[test]
fn byte_sizes_never_collide_with_settings_handles() {
    let managed: Queue = "codel".parse().unwrap();
    let Queue::Bytes(handle) = managed else {
        panic!("{managed:?}")
    };
    assert_eq!(managed.size(), Queue::Packets(1_000));
    assert_eq!(
        serde_json::to_string(&Queue::Bytes(9)).unwrap(),
        r#"{"bytes":9}"#
    );
    let from_json: Queue = serde_json::from_str(&format!(r#"{{"bytes":{handle}}}"#)).unwrap();
    assert_eq!(from_json.settings().kind, Discipline::TailDrop);
}

#[test]
fn invalid_queues_give_specific_errors() {
    for (text, message) in [
        ("cake", "is not a queue"),
        ("codel flows 8", "`flows` is not an option"),
        ("codel limit", "`limit` of a queue needs a value"),
        ("codel limit pie", "`limit` of a queue needs a value"),
        ("pie target 5", "`target` of a queue needs a value"),
        ("pie interval 0ms", "from 100us to 60s"),
        ("fifo ecn", "has only a limit"),
    ] {
        let error = text.parse::<Queue>().unwrap_err().to_string();
        assert!(error.contains(message), "{text}: {error}");
    }
    for millis in [&[][..], &[0], &[2, 1], &[1 << 32]] {
        assert!(DeliveryTimes::new(millis, 0).is_err(), "{millis:?}");
    }
}

proptest! {
    #[test]
    fn delivery_times_repeat_and_round_trip(gaps_ms in prop::collection::vec(0u32..4, 1..20), micros in 0u64..200_000) {
        let Ok(times) = DeliveryTimes::try_from(WrittenDeliveries { run: 7, gaps_ms }) else { return Ok(()) };
        let json = serde_json::to_string(&times).unwrap();
        prop_assert_eq!(&serde_json::from_str::<DeliveryTimes>(&json).unwrap(), &times);
        let time = Span::from_micros(micros);
        let expected = (0..10_000).find(|index| times.time(*index) > time);
        prop_assert_eq!(Some(times.first_after(time)), expected);
    }

    #[test]
    fn parsed_queues_round_trip(text in "(fifo|codel|pie|x)( (ecn|noecn|limit|target|interval|5|5ms|1e99s|-1)){0,3}") {
        if let Ok(queue) = text.parse::<Queue>() {
            prop_assert_eq!(queue.to_string().parse(), Ok(queue));
        }
    }
}
