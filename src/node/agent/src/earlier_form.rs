//! Rewrites messages and objects for programs that speak an earlier protocol. Performs no I/O.
//!
//! Up to protocol 11, an impairment has no field `per_packet`, and programs refuse one that has.
//! They express the setting as a queue without a limit. Any other queue implies it.

use serde_json::{Value, json};

/// The first protocol whose programs read messages as this version writes them.
pub const CURRENT_FORM: u32 = 12;

/// Gives every impairment in `document` the form of protocol 11.
pub fn convert(document: &mut Value) {
    match document {
        Value::Array(items) => items.iter_mut().for_each(convert),
        Value::Object(fields) => {
            if fields.get("per_packet") == Some(&Value::Bool(true)) {
                fields.remove("per_packet");
                let queue = fields.entry("queue");
                queue.or_insert_with(|| json!({ "packets": u32::MAX }));
            }
            fields.values_mut().for_each(convert);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::json::from_ref;
    use longhaul_shaping::{Impairment, Row, RowPath};

    fn converted(path: &Impairment) -> Value {
        let mut row = json!(Row::from_iter([RowPath::to(&[], path.clone())]));
        convert(&mut row);
        row["paths"][0]["impairment"].take()
    }

    #[test]
    fn per_packet_becomes_a_queue_unless_there_is_one() {
        let alone = Impairment::default().with_per_packet(true);
        let earlier = converted(&alone);
        assert_eq!(
            earlier,
            json!({"delay": 0, "queue": {"packets": 4_294_967_295_u32}})
        );
        assert_eq!(from_ref::<Impairment>(&earlier).unwrap(), alone);

        let queued = alone.with_queue("5ms".parse().ok());
        assert_eq!(from_ref::<Impairment>(&json!(queued)).unwrap(), queued);
        assert_eq!(converted(&queued), json!(queued.with_per_packet(false)));
    }
}
