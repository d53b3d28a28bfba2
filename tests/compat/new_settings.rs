//! Tests how the Rust types of 0.2.0 show settings that they have no field for.

use longhaul::shaping::{Impairment, Queue};
use serde_json::json;

use crate::program::load;

/// Returns a path with these settings, which must read the same from a file and from an agent.
fn released_path(settings: &str) -> Impairment {
    let intended = load(&format!("paths: [{{from: a, to: b, {settings}}}]"));
    let sent: Impairment = serde_json::from_value(json!(intended.impairment(0, 1))).unwrap();
    assert_eq!(intended.path(0, 1), sent);
    sent
}

#[test]
fn queue_discipline_reads_as_its_size() {
    for kind in ["codel", "fq_codel", "pie"] {
        let path = released_path(&format!("rate: 1mbit, queue: {kind} limit 40"));
        assert_eq!(path.queue, Some(Queue::Packets(40)));
    }
}

#[test]
fn options_do_not_show_in_other_fields() {
    assert_eq!(
        released_path("jitter: 1ms, keepOrder: true, perPacket: true"),
        released_path("jitter: 1ms")
    );
}
