//! Opens the objects that 0.8.0 stored in an API server, and checks that the schemas would keep
//! them as they are written now.
//!
//! Their matrix has 10 ms between the first two nodes, 40 ms between the first and the third, and
//! 45 ms between the last two.
#![allow(clippy::unwrap_used)]

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::pod_delays_validation::ValidatedPodDelays;
use crate::pod_delays_validation::tests::pod;
use crate::spec_parsing::parse_spec;
use crate::{
    NodeDelaysSpec, NodeState, PodDelaysSpec, UnvalidatedNodeDelays, ValidatedSpec, instant,
};
use longhaul_agent::intent::NodeIntent;
use longhaul_network::intended::Rules;
use longhaul_shaping::Impairment;

const NODE_FILES: [&str; 3] = [
    "nodedelays-rules",
    "nodedelays-timeline",
    "nodedelays-trace",
];

fn objects(file: &str) -> Vec<Value> {
    let text = longhaul_harness::fixtures::text("0.8.0", &format!("cluster/{file}.json"));
    let list: Value = text.parse().unwrap();
    list["items"].as_array().unwrap().clone()
}

fn spec(object: Value) -> NodeDelaysSpec {
    UnvalidatedNodeDelays::read(object).unwrap().spec.unwrap()
}

/// Returns the intent of each node, some `minutes` after its object was created.
fn node_intents(file: &str, minutes: u64) -> Vec<NodeIntent> {
    let rows = objects(file).into_iter().map(|object| {
        let created = instant(object["metadata"]["creationTimestamp"].as_str().unwrap());
        let now = created.unwrap() + Duration::from_mins(minutes);
        match spec(object).task(now).unwrap() {
            ValidatedSpec::Delay(row, _, Some(end)) => {
                let left = end.duration_since(now).unwrap();
                assert_eq!(left.as_secs() / 3_600, 7 * 24 - 1);
                row
            }
            other => panic!("{other:?}"),
        }
    });
    rows.collect()
}

fn path(intent: &NodeIntent, to: u8) -> Impairment {
    intent.row().pings_to([10, 77, 0, 10 + to].into())
}

/// Checks the paths that have `keepOrder`, `perPacket: false` and `perPacket: true`. A rule adds
/// 40 ms to the first.
fn assert_impairments(rows: &[NodeIntent], delay_to_third: &str) {
    let ordered = path(&rows[0], 2);
    assert_eq!(ordered.to_string(), "50ms jitter 2ms uniform in order");
    assert!(ordered.keep_order == Some(true) && ordered.reorder.is_none());

    let segments = path(&rows[0], 3);
    assert!(segments.whole_segments && !segments.per_packet);
    assert_eq!(segments.delay.to_string(), delay_to_third);
    assert!(segments.to_string().contains("loss 1%"), "{segments}");

    let packets = path(&rows[1], 1);
    assert!(packets.per_packet && !packets.whole_segments);
    assert_eq!(packets.delay.to_string(), "10ms");
    assert_eq!(packets.jitter.span.to_string(), "1ms");

    assert_eq!(path(&rows[2], 1).to_string(), "40ms");
}

fn assert_partition(rows: &[NodeIntent]) {
    for cut in [path(&rows[1], 3), path(&rows[2], 2)] {
        assert!(cut.to_string().contains("loss 100%"), "{cut}");
    }
}

#[test]
fn node_rules_open() {
    let rows = node_intents("nodedelays-rules", 1);
    assert_impairments(&rows, "40ms");
    assert_partition(&rows);
    assert_eq!(rows[0].row().exclusions.len(), 14);

    let beneath = path(&rows[0].base().clone().into(), 2);
    assert_eq!(beneath.to_string(), "10ms jitter 2ms uniform in order");
    assert_eq!(path(&rows[1].base().clone().into(), 3).to_string(), "45ms");

    let rules = json!(Rules::newest(rows.iter().map(NodeIntent::rules)));
    let stored = &objects("nodedelays-rules")[0]["spec"]["row"]["rules"]["json"];
    assert_eq!(rules, stored.as_str().unwrap().parse::<Value>().unwrap());
}

#[test]
fn timeline_with_a_rule_opens() {
    for (minutes, delay_to_third) in [(1, "40ms"), (11, "60ms"), (21, "40ms")] {
        assert_impairments(
            &node_intents("nodedelays-timeline", minutes),
            delay_to_third,
        );
    }
}

#[test]
fn delivery_trace_opens() {
    let rows = node_intents("nodedelays-trace", 1);
    let traced = path(&rows[1], 3);
    assert_eq!(traced.delay.to_string(), "45ms");
    assert_eq!(traced.rate, "3mbit".parse().ok());
    assert_eq!(traced.effective_queue(), "1000".parse().unwrap());
    // The trace delivers at 1, 3, 3, 8 and 20 ms.
    assert_eq!(json!(traced.deliveries)["gapsMs"], json!([1, 2, 0, 5, 12]));
    assert_eq!(path(&rows[2], 2).to_string(), "45ms");
}

#[test]
fn pod_rules_open() {
    let task = ValidatedPodDelays::read(&objects("poddelays")[0]).unwrap();
    assert_eq!(task.labels, "app=geth");
    assert_eq!(task.end, instant("2027-01-15T20:23:03Z"));
    assert!(task.is_active(SystemTime::UNIX_EPOCH));

    let pods = [("eu", 11), ("us", 12), ("ap", 13)].map(|(region, host)| {
        let mut pod = pod(&format!("{region}-0"), region, host);
        pod.addresses = vec![[10, 77, 0, host].into()];
        pod
    });
    let rows = task.intents(&pods, &[], |_| true).into_iter();
    let rows: Vec<NodeIntent> = rows.map(|(_, row)| row).collect();
    assert_impairments(&rows, "40ms");
    assert_partition(&rows);
}

/// Returns the schema of the `part` of an object, such as `spec`.
fn schema(definition: &str, part: &str) -> Value {
    let kind: Value = serde_saphyr::from_str(definition).unwrap();
    kind["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"][part].clone()
}

/// Fails if an API server would drop a field of `value` as unknown.
fn assert_kept(schema: &Value, value: &Value) {
    for item in value.as_array().into_iter().flatten() {
        assert_kept(&schema["items"], item);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let known = schema["properties"].get(name);
        match known.or(schema.get("additionalProperties")) {
            Some(schema) => assert_kept(schema, field),
            None => assert_eq!(
                schema["x-kubernetes-preserve-unknown-fields"], true,
                "{name}"
            ),
        }
    }
}

#[test]
fn node_schema_keeps_rewritten_objects() {
    let definition = include_str!("../../../../manifests/testbed/nodedelays.yaml");
    let schema = schema(definition, "spec");
    for stored in NODE_FILES.into_iter().flat_map(objects).map(spec) {
        let written = json!(stored);
        assert_kept(&schema, &written);
        assert_eq!(parse_spec(&written), Ok(stored));
    }
}

#[test]
fn pod_schema_keeps_rewritten_objects() {
    let definition = include_str!("../../../../manifests/pods/poddelays.yaml");
    let mut stored = objects("poddelays")[0]["spec"].take();
    stored.as_object_mut().unwrap().remove("rules");
    let stored: PodDelaysSpec = parse_spec(&stored).unwrap();

    let written = json!(stored);
    assert_kept(&schema(definition, "spec"), &written);
    assert_eq!(parse_spec(&written), Ok(stored));

    let status = json!({"nodes": {"n1": NodeState::default()}});
    assert_kept(&schema(definition, "status"), &status);
}
