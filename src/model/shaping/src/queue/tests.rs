//! Tests of the text, YAML and JSON forms of queue settings, and of delivery times.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use crate::DeliveryTimes;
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
        let queue: QueueConfig = text.parse().unwrap();
        assert_eq!(queue.to_string(), text);
        assert_eq!(
            yaml::parse::<QueueDocument>(fields.as_bytes()).unwrap().0,
            queue
        );
        let json = serde_json::to_string(&queue).unwrap();
        assert_eq!(
            longhaul_core::json::from_str::<QueueConfig>(&json).unwrap(),
            queue
        );
        assert_eq!(json.contains("managed"), text != "50", "{json}");
    }
}

#[test]
fn invalid_queues_give_specific_errors() {
    for (text, message) in [
        ("cake", "is not a queue size or discipline"),
        ("codel flows 8", "unknown queue option `flows`"),
        ("codel limit", "option `limit` needs a valid value"),
        ("codel limit pie", "option `limit` needs a valid value"),
        ("pie target 5", "option `target` needs a valid value"),
        ("pie interval 0ms", "between 100us and 60s"),
        ("fifo ecn", "accepts only the option `limit`"),
    ] {
        let error = text.parse::<QueueConfig>().unwrap_err().to_string();
        assert!(error.contains(message), "{text}: {error}");
    }
    for millis in [&[][..], &[0], &[2, 1], &[1 << 32]] {
        assert!(DeliveryTimes::new(millis, 0).is_err(), "{millis:?}");
    }
}

proptest! {

    #[test]
    fn parsed_queues_round_trip(text in "(fifo|codel|pie|x)( (ecn|noecn|limit|target|interval|5|5ms|1e99s|-1)){0,3}") {
        if let Ok(queue) = text.parse::<QueueConfig>() {
            prop_assert_eq!(queue.to_string().parse(), Ok(queue));
        }
    }
}

#[test]
fn parses_queue_sizes() {
    for (text, queue, shown) in [
        ("50ms", QueueConfig::time(Span::from_millis(50)), "50ms"),
        ("0.5s", QueueConfig::time(Span::from_millis(500)), "500ms"),
        ("100", QueueConfig::packets(100), "100"),
        ("150kB", QueueConfig::bytes(150_000), "150kB"),
        ("1.5 MB", QueueConfig::bytes(1_500_000), "1500kB"),
        ("1514B", QueueConfig::bytes(1_514), "1514B"),
    ] {
        let read: QueueConfig = text.parse().unwrap();
        assert_eq!((read, read.to_string().as_str()), (queue, shown));
        assert_eq!(read.to_string().parse(), Ok(queue));
    }
    for text in ["", "-5", "1.5", "100 packets", "150kbit", "kB", "-1ms"] {
        let error = text.parse::<QueueConfig>().unwrap_err().to_string();
        assert!(
            error.contains("is not a queue size or discipline; expected a time"),
            "{error}"
        );
    }
}
