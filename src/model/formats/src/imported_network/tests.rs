//! Tests that an import keeps every quantity or names what it drops.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::read::import;
use crate::topology::parse_schedule;
use crate::{ReadOptions, parse};

fn read(text: &str) -> ImportedNetwork {
    import("f", text.as_bytes(), ReadOptions::default()).unwrap()
}

fn rate(import: &ImportedNetwork, from: NodeIndex, to: NodeIndex) -> String {
    let rates = import.impairments.rate.as_ref().unwrap();
    rates
        .get(from, to)
        .map_or("none".to_owned(), |rate| rate.to_string())
}

#[track_caller]
fn assert_noted(matrix: &DelayMatrix, part: &str) {
    let notes = matrix.remarks().join("\n");
    assert!(notes.contains(part), "no {part} in: {notes}");
}

const GML: &str = r#"graph [
  node [ id 0 host_bandwidth_up "5 Mbit" host_bandwidth_down "1024 Kibit" ]
  node [ id 1 ] node [ id 2 ]
  edge [ source 0 target 1 latency "1 ms" bandwidth "8 Mbit" ]
  edge [ source 1 target 2 latency "1 ms" capacity_mbps 2 ]
]"#;

const GRAPHML: &str = "<graphml><key id='latency'><default>1 ms</default></key>
<key id='b' for='edge' attr.name='bandwidth'><default>8 Mbit</default></key>
<graph edgedefault='undirected'>
<node id='0'><data key='bandwidthUp'>5 Mbit</data><data key='down'>1 Mibit</data></node>
<node id='1'/><node id='2'/>
<edge source='0' target='1'/><edge source='1' target='2'><data key='b'>2Mbps</data></edge>
</graph></graphml>";

const NODE_LINK: &str = r#"{
"nodes": [{"id": 0, "upload_mbps": 5, "bandwidth_down": "1048576 bit"}, {"id": 1}, {"id": 2}],
"links": [{"source": 0, "target": 1, "delay": "1ms", "bw": "8mbit"},
          {"source": 1, "target": 2, "delay": "1ms", "rate_kbps": 2000}]}"#;

#[test]
fn graphs_keep_bandwidths_of_nodes_and_edges() {
    for text in [GML, GRAPHML, NODE_LINK] {
        let import = read(text);
        let NonDelayImpairments {
            uplinks, downlinks, ..
        } = &import.impairments;
        assert_eq!(
            *uplinks,
            [(0, Rate::from_bits_per_second(5_000_000))].into(),
            "{text}"
        );
        assert_eq!(
            *downlinks,
            [(0, Rate::from_bits_per_second(1 << 20))].into(),
            "{text}"
        );
        assert_eq!(
            [rate(&import, 1, 0), rate(&import, 0, 2)],
            ["8mbit", "2mbit"]
        );
        assert_noted(
            &import.matrix,
            "1 → 2 can carry up to 2 times its rate of 2mbit (2 paths)",
        );
        assert_eq!(import.matrix.remarks().len(), 1, "{text}");

        let matrix = parse("f", text.as_bytes(), ReadOptions::default()).unwrap();
        assert_noted(&matrix, "edge bandwidths are dropped");
        assert_noted(&matrix, "node bandwidths are dropped");
    }
}

#[test]
fn paths_of_a_complete_graph_have_the_rate_of_their_edge() {
    let import = read(&GML.replace("\n]", "edge [ source 0 target 2 latency_ms 9 ] ]"));
    assert_eq!(
        [rate(&import, 0, 1), rate(&import, 0, 2)],
        ["8mbit", "none"]
    );
    assert_eq!(import.matrix.remarks(), [""; 0]);
}

#[test]
fn unusable_rates_are_refused() {
    for (text, key) in [
        (GML.replace("\"8 Mbit\"", "8"), "`bandwidth` is 8"),
        (
            GML.replace("mbps 2", "mbps 2 rate_mbps 1"),
            "`rate_mbps` is 1",
        ),
    ] {
        let error = import("f", text.as_bytes(), ReadOptions::default()).unwrap_err();
        assert!(error.to_string().contains(key), "{error}");
    }
}

#[test]
fn unread_quantities_are_named() {
    for (text, key) in [
        (
            GML.replace("5 Mbit", "0 Mbit").as_str(),
            "host_bandwidth_up",
        ),
        (&GML.replace("host_bandwidth_up", "bandwidth"), "bandwidth"),
        (&GML.replace("graph [", "graph [ bw 0"), "bw"),
        (
            &NODE_LINK.replace("\"bw\"", "\"queue\": 5, \"bw\""),
            "queue",
        ),
        (
            r#"{"a": {"b": {"delay": 1, "bw": 5}}, "b": {"a": {"delay": 1}}}"#,
            "bw",
        ),
        (
            r#"{"delays": [[0, 1], [1, 0]], "loss": [[0, 1], [1, 0]]}"#,
            "loss",
        ),
        (
            r#"{"data": [{"from": "a", "to": "b", "delay": 1}], "rate": "5mbit"}"#,
            "rate",
        ),
        ("from,to,delay,rate\na,b,1,5mbit\n", "rate"),
    ] {
        assert_noted(&read(text).matrix, &format!("`{key}`"));
    }
}

#[test]
fn json_records_have_the_jitter_of_csv() {
    let json = read(r#"[{"from": "a", "to": "b", "delay_ms": 40, "std": 4}]"#).impairments;
    assert_eq!(json, read("from,to,delay_ms,std\na,b,40,4\n").impairments);
    assert!(json.is_jitter_deviation);
    assert_eq!(json.jitter.unwrap().get(0, 1), Some(Span::from_millis(4)));
}

fn dumbbell(middle: &str) -> String {
    let hosts =
        [("a", "left"), ("b", "left"), ("c", "right"), ("d", "right")].map(|(host, bridge)| {
            format!(
                "<service name='{host}'/>\
             <link origin='{host}' dest='{bridge}' latency='1' upload='100Mbps' download='1Gbps'/>"
            )
        });
    format!(
        "<experiment><bridge name='left'/><bridge name='right'/>{}{middle}</experiment>",
        hosts.concat()
    )
}

#[test]
fn shared_links_are_named_with_their_factor() {
    let text =
        dumbbell("<link origin='left' dest='right' latency='9' upload='5Mbps' download='1Gbps'/>");
    let import = read(&text);
    assert_eq!(rate(&import, 0, 2), "5mbit");
    assert!(import.matrix.remarks()[0].ends_with(
        ": left → right can carry up to 4 times its rate of 5mbit (4 paths), \
         c → right can carry up to 3 times its rate of 100mbit (3 paths), \
         d → right can carry up to 3 times its rate of 100mbit (3 paths), \
         a → left can carry up to 1.1 times its rate of 100mbit (3 paths), \
         b → left can carry up to 1.1 times its rate of 100mbit (3 paths)"
    ));
    let matrix = parse("f", text.as_bytes(), ReadOptions::default()).unwrap();
    assert_eq!(matrix.metadata.comments, ["dropped: link rates"]);
    assert_noted(&matrix, "link rates are dropped");
    assert_eq!(matrix.remarks().len(), 1);
}

#[test]
fn paths_between_separate_components_are_cut() {
    let text = dumbbell("");
    let ImportedNetwork {
        matrix,
        impairments,
    } = read(&text);
    let loss = impairments.loss.unwrap();
    assert_eq!(
        [loss.get(0, 1), loss.get(0, 2)],
        [None, Some(Probability::ONE)]
    );
    let (schedule, _) = parse_schedule("f", &text).unwrap().unwrap();
    for matrix in [&matrix, &schedule.steps[0].paths.matrix] {
        assert_noted(matrix, "the 8 paths between them, such as a → c, lose all");
    }
    assert!(parse("f", text.as_bytes(), ReadOptions::default()).is_err());

    let one_way = dumbbell("<link origin='left' dest='right' latency='9' upload='5Mbps'/>");
    let error = import("f", one_way.as_bytes(), ReadOptions::default()).unwrap_err();
    assert!(
        error.to_string().contains("no route from `c` to `a`"),
        "{error}"
    );
}
