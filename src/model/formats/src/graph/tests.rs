//! Tests for converting between graphs and matrices.

#![allow(clippy::unwrap_used, clippy::float_cmp)]

use proptest::prelude::*;

use super::*;
use crate::{RttSplit, parse};
use longhaul_core::units::{Delay, DelayUnit};

fn read(text: &str) -> Result<DelayMatrix, String> {
    parse("g.gml", text.as_bytes(), ReadOptions::default()).map_err(|error| error.to_string())
}

fn assert_rejected(text: &str, part: &str) {
    assert_rejected_with(ReadOptions::default(), text, part);
}

fn assert_rejected_with(options: ReadOptions, text: &str, part: &str) {
    let error = parse("g.gml", text.as_bytes(), options).unwrap_err();
    assert!(error.to_string().contains(part), "{error}");
}

fn table(matrix: &DelayMatrix) -> (Vec<&str>, Vec<f64>) {
    let names = matrix.names().iter().map(NodeName::as_str).collect();
    (names, matrix.millis())
}

const SHADOW: &str = r#"# a comment
Creator "somebody"
graph [
  directed 0
  node [ id 0 label "caf&#233; &quot;x&quot;" ]
  node [ id 7 ]
  node [ id 2 label "c" graphics [ x 1.5 y -2e3 ] ]
  edge [ source 0 target 0 latency "1 ms" packet_loss 0.0 ]
  edge [ source 0 target 7 latency "10 ms" jitter "0 ms" packet_loss 0.0 ]
  edge [ source 7 target 2 latency "2500 microseconds" packet_loss 0.0 ]
  edge [ source 0 target 2 latency "1 s" ]
]
"#;

#[test]
fn matrix_holds_shortest_path_delays() {
    let links = SHADOW.replace(
        "latency \"1 s\" ]",
        "latency \"1 s\" ] node [ id 9 ] edge [ source 2 target 9 latency \"1 ms\" ]",
    );
    let matrix = read(&links).unwrap();
    let expected = [
        0.0, 10.0, 12.5, 13.5, 10.0, 0.0, 2.5, 3.5, 12.5, 2.5, 0.0, 1.0, 13.5, 3.5, 1.0, 0.0,
    ];
    let names = vec!["café \"x\"", "7", "c", "9"];
    assert_eq!(table(&matrix), (names, expected.to_vec()));
    let loops = "dropped: 1 edge from a node to itself";
    assert_eq!(matrix.metadata.comments, [loops]);
    assert_eq!(
        matrix.remarks(),
        [
            "2 paths use a route that is shorter than their direct edge, such as café \"x\" → c (12.5ms instead of 1s); to use only direct edges, give \
          every pair of nodes an edge"
        ]
    );
}

#[test]
fn complete_graph_keeps_edge_delays() {
    let matrix = read(SHADOW).unwrap();
    let expected = [0.0, 10.0, 1_000.0, 10.0, 0.0, 2.5, 1_000.0, 2.5, 0.0];
    assert_eq!(matrix.millis(), expected);
    assert_eq!(matrix.remarks(), [""; 0]);
}

#[test]
fn directed_edges_are_one_way() {
    let directed = SHADOW.replace("directed 0", "directed 1");
    assert_rejected(&directed, "there is no route from `7` to `café \"x\"`");
}

const GRAPHML: &str = r#"<?xml version="1.0" encoding="utf-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
  <key id="d7" for="edge" attr.name="latency" attr.type="string"/>
  <key id="d9" for="edge" attr.name="packetloss" attr.type="double"/>
  <key id="d1" for="node" attr.name="label" attr.type="string"/>
  <graph edgedefault="directed">
    <node id="a"><data key="d1">Paris &amp; Lyon</data></node>
    <node id="b"/>
    <edge source="a" target="b"><data key="d7">10.000001 ms</data><data key="d9">0.25</data></edge>
    <edge source="b" target="a"><data key="d7">12</data></edge>
  </graph>
</graphml>
"#;

#[test]
fn graphml_resolves_key_names() {
    assert_rejected(GRAPHML, "g.gml:9: `packetloss` is 0.25");
    let options = ReadOptions {
        ignore_unsupported: true,
        ..ReadOptions::default()
    };
    assert_rejected_with(options, GRAPHML, "g.gml:10: latency `12` has no unit");
    let options = ReadOptions {
        latency_unit: Some(DelayUnit::Us),
        ..options
    };
    let matrix = parse("g.xml", GRAPHML.as_bytes(), options).unwrap();
    let expected = (vec!["Paris & Lyon", "b"], vec![0.0, 10.000_001, 0.012, 0.0]);
    assert_eq!(table(&matrix), expected);
    assert_eq!(
        matrix.metadata.comments,
        ["dropped: attribute `packetloss` of 1 edge"]
    );
}

#[test]
fn graphml_supports_defaults_and_synonyms() {
    let text = GRAPHML.replace(
        "\"latency\" attr.type=\"string\"/>",
        "\"delay\" attr.type=\"string\"><default>3 ms</default></key>",
    );
    let text = text
        .replace("<data key=\"d7\">12</data>", "")
        .replace("0.25", "0");
    assert_eq!(read(&text).unwrap().millis(), [0.0, 10.000_001, 3.0, 0.0]);
    let other = SHADOW.replace(" latency ", " delay ");
    assert_eq!(read(&other), read(SHADOW));
}

#[test]
fn rejects_deep_nesting() {
    let deep = format!("graph [ {}", "a [ ".repeat(100_000));
    assert_rejected(&deep, "g.gml:1: lists are nested more than 16");
    assert!(read(&format!("<?xml version=\"1.0\"?>{}", "<a>".repeat(100_000))).is_err());
}

fn first(text: &str, options: ReadOptions) -> f64 {
    parse("g.gml", text.as_bytes(), options).unwrap().millis()[1]
}

const IN_MS: ReadOptions = ReadOptions {
    split_rtt: None,
    latency_unit: Some(DelayUnit::Ms),
    ignore_unsupported: false,
    rows: None,
};
const HALVES: ReadOptions = ReadOptions {
    split_rtt: Some(RttSplit::Halves),
    latency_unit: None,
    ignore_unsupported: false,
    rows: None,
};

/// Returns GML with two nodes and one edge that has the attributes `edge`.
fn pair(edge: &str) -> String {
    format!(
        "graph [\n node [ id 0 name \"K&#xF6;ln\" ]\n node [ id 1 name \"Orl&eacute;ans\" ]\n edge [ source 0 target 1 {edge} ]\n]\n"
    )
}

#[test]
fn reads_igraph_and_networkx_output() {
    let matrix = parse("g.gml", pair("latency 5.0E-2").as_bytes(), IN_MS).unwrap();
    let expected = (vec!["Köln", "Orléans"], vec![0.0, 0.05, 0.05, 0.0]);
    assert_eq!(table(&matrix), expected);
    let igraph = r#"<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE graphml SYSTEM "http://graphml.graphdrawing.org/dtds/1.0rc/graphml.dtd">
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
  <key id="v_name" for="node" attr.name="name" attr.type="string"/>
  <key id="e_latency" for="edge" attr.name="latency" attr.type="double"/>
  <graph id="G" edgedefault="undirected">
    <node id="n0"><data key="v_name">a</data></node><node id="n1"><data key="v_name">b</data></node>
    <edge source="n0" target="n1"><data key="e_latency">1.25e-05</data></edge>
  </graph>
</graphml>"#;
    let in_seconds = ReadOptions {
        latency_unit: Some(DelayUnit::S),
        ..IN_MS
    };
    let matrix = parse("g.graphml", igraph.as_bytes(), in_seconds).unwrap();
    let expected = (vec!["a", "b"], vec![0.0, 0.0125, 0.0125, 0.0]);
    assert_eq!(table(&matrix), expected);
}

fn with_entities(first: &str, body: &str) -> String {
    format!(
        "<!DOCTYPE graphml [<!ENTITY a \"{first}\">{body}]><graphml><graph><node id=\"x\"><data key=\"label\">&z;</data></node></graph></graphml>"
    )
}

#[test]
fn rejects_external_entities_and_entity_bombs() {
    let mut bomb = Vec::new();
    for c in 'b'..='z' {
        let before = format!("&{};", char::from(c as u8 - 1)).repeat(10);
        bomb.push(format!("<!ENTITY {c} \"{before}\">"));
    }
    assert_rejected(&with_entities("lol", &bomb.concat()), "invalid XML");
    assert!(
        read(&with_entities(
            "",
            "<!ENTITY z SYSTEM \"file:///etc/hostname\">"
        ))
        .is_err()
    );
}

#[test]
fn rejects_options_without_effect() {
    assert_eq!(first(&pair("latency \"10 ms\""), HALVES), 5.0);
    assert_eq!(first(&pair("rtt_us 10"), HALVES), 0.005);
    assert_rejected(&pair("rtt_us 10"), "add `--split-rtt halves`");
    for edge in ["latency \"10 ms\"", "latency_ms 10"] {
        assert_rejected_with(IN_MS, &pair(edge), "`--latency-unit` has no effect");
    }
    let written = to_gml(&read(&pair("delay \"1 ms\"")).unwrap());
    assert_rejected_with(HALVES, &written, "holds one-way delays");
}

#[test]
fn recognizes_latency_key_spellings() {
    for edge in [
        "latencyms 10",
        "delay_us 10000",
        "latencyMs 1.E+01",
        "rtt_ms 90 latency \"10 ms\"",
        "avg_latency_ms 10 loss 0",
    ] {
        assert_eq!(first(&pair(edge), ReadOptions::default()), 10.0, "{edge}");
    }
    // If round trips are to be split, they take precedence over delays.
    let both = pair("latency \"10 ms\" rtt \"20 ms\"");
    assert_eq!(first(&both, HALVES), 10.0);
    assert_rejected_with(IN_MS, &pair("value 10"), "no edge has a `latency`");
    let lossy = pair("latency_ms 10 packetLoss 0.5");
    assert_rejected(&lossy, "`packetLoss` is 0.5");
}

#[test]
fn name_is_used_when_label_repeats_id() {
    let text = pair("latency_ms 10")
        .replace("id 0 name", "id 0 label \"0\" name")
        .replace("id 1 name", "id 1 label \"b\" name");
    assert_eq!(table(&read(&text).unwrap()).0, ["Köln", "b"]);
    let drawn = "<graphml><key id='d' for='edge' attr.name='delay'/><graph edgedefault='undirected'><node id='n0'><data key='x'><ShapeNode><NodeLabel>Paris</NodeLabel></ShapeNode></data></node><node id='n1'/><edge source='n0' target='n1'><data key='d'>3 ms</data></edge></graph></graphml>";
    let expected = (vec!["Paris", "n1"], vec![0.0, 3.0, 3.0, 0.0]);
    assert_eq!(table(&read(drawn).unwrap()), expected);
}

#[test]
fn identifies_files_of_other_tools() {
    for case in [
        "<?xml version='1.0'?><network/> => is an SNDlib network",
        "?SNDlib native format; type: network; version: 1.0\n => is an SNDlib network",
        "<gexf/> => save it as GraphML",
        "PING b (10.0.0.2) 56(84) bytes of data.\n => --from ping",
    ] {
        let (text, message) = case.split_once(" => ").unwrap();
        assert_rejected(text, message);
    }
}

fn two_edges(back: &str, mark: &str) -> String {
    let back = format!("edge [ source 1 target 0 latency \"{back}\"");
    let text = pair(&format!("latency \"10 ms\" ] {back}"));
    text.replace("graph [", &format!("graph [ {mark}"))
}

#[test]
fn duplicate_edges_must_agree() {
    for (back, mark, delays) in [
        ("10 ms", "", [0.0, 10.0, 10.0, 0.0]),
        ("12 ms", "directed 1", [0.0, 10.0, 12.0, 0.0]),
        ("12 ms", "multigraph 1", [0.0, 10.0, 10.0, 0.0]),
    ] {
        assert_eq!(read(&two_edges(back, mark)).unwrap().millis(), delays);
    }
    let problem = "the edge between `Köln` and `Orléans` is given twice, with 10ms and 12ms";
    assert_rejected(&two_edges("12 ms", ""), problem);
}

#[test]
fn node_errors_precede_edge_errors() {
    let no_unit = "edge [ source 0 target 1 latency 5 ]";
    let unknown = "edge [ source 0 target 7 latency 5 ]";
    let to_itself = "edge [ source 0 target 0 latency 5 ]";
    for (first, second, message) in [
        (no_unit, unknown, ":2: latency `5` has no unit"),
        (unknown, no_unit, ":2: the edge names node `7`"),
        (to_itself, unknown, ":3: the edge names node `7`"),
        (no_unit, "node [ id 0 ]", ":4: node id `0` already appears"),
        (no_unit, "?", ":3: invalid GML"),
    ] {
        let text = format!("graph [\n{first}\n{second}\nnode [ id 0 ] node [ id 1 ] ]");
        assert_rejected(&text, message);
    }
}

const PLAIN: &str = "<graphml><key id='d' for='edge' attr.name='delay'/><graph edgedefault='undirected'>\
<node id='a'/><node id='b'/><edge source='a' target='b'><data key='d'>3 ms</data></edge></graph></graphml>";

#[test]
fn ignored_attributes_and_elements_are_reported() {
    let gml = pair("latency_ms 10");
    let gml = gml.as_str();
    for (text, from, to, note) in [
        (
            gml,
            "target 1",
            "target 1 weight 5",
            "ignored edge attributes: `weight`",
        ),
        (gml, "target 1", "target 1 delay_ticks 5", "`delay_ticks`"),
        (gml, "target 1", "target 1 rtt_ms 5", "`rtt_ms`"),
        (
            gml,
            "id 1",
            "id 1 delay 0",
            "ignored node attributes: `delay`",
        ),
        (
            gml,
            "id 1 name",
            "id 1 hostname",
            "by their ids, not by `hostname`",
        ),
        (
            gml,
            "graph [",
            "graph [ unit \"us\"",
            "ignored graph attributes: `unit`",
        ),
        (
            gml,
            "graph [",
            "graph [ stats [ nodes 2 ]",
            "ignored elements: `stats`",
        ),
        (gml, "graph [", "graph [ avg_delay 5", "`avg_delay`"),
        (
            gml,
            "graph [",
            "graph [ loss 0.0",
            "ignored graph attributes: `loss`",
        ),
        (
            gml,
            "\n]",
            "edge [ source 0 target 1 latency_ms 4 ] ]",
            "ignored 1 parallel edge;",
        ),
        (
            PLAIN,
            "id='b'/>",
            "id='b'><data key='d'>0</data></node>",
            "ignored node attributes: `delay`",
        ),
        (
            PLAIN,
            "</edge>",
            "<data key='cost'>1</data></edge>",
            "ignored edge attributes: `cost`",
        ),
        (PLAIN, "<edge ", "<edge latency='0ms' ", "`latency=`"),
    ] {
        assert!(text.contains(from));
        assert_eq!(read(text).unwrap().remarks(), [""; 0]);
        let notes = read(&text.replacen(from, to, 1))
            .unwrap()
            .remarks()
            .join("\n");
        assert!(notes.contains(note), "{to}: {notes}");
    }
}

#[test]
fn parts_that_would_change_the_network_are_refused() {
    const JSON: &str = r#"{"graph": {}, "nodes": [{"id": "a"}, {"id": "b"}],
        "links": [{"source": "a", "target": "b", "delay": "3 ms"}]}"#;
    let gml = pair("latency_ms 10");
    let gml = gml.as_str();
    let lenient = ReadOptions {
        ignore_unsupported: true,
        ..ReadOptions::default()
    };
    for (text, from, to, expected) in [
        (
            gml,
            "graph [",
            "graph [ bandwidth \"1 Mbit\"",
            "`bandwidth` of the graph",
        ),
        (
            gml,
            "graph [",
            "graph [ packet_loss 0.1",
            "`packet_loss` of the graph",
        ),
        (
            gml,
            "graph [",
            "graph [ edge_default [ loss 0.1 ]",
            "`loss` of the graph",
        ),
        (gml, "id 1", "id 1 delay 5", "`delay` of a node"),
        (gml, "id 1", "id 1 graph [ ]", "further `graph`"),
        (
            gml,
            "graph [",
            "graph [ Edge [ source 0 ]",
            "further `Edge`",
        ),
        (gml, "\n]", "\n] graph [ ]", "further `graph`"),
        (
            PLAIN,
            "<node ",
            "<data key='d'>1 ms</data><node ",
            "`delay` of the graph",
        ),
        (
            PLAIN,
            "<edge ",
            "<edge latency='9ms' ",
            "`latency` of an XML tag",
        ),
        (
            PLAIN,
            "</graph>",
            "<hyperedge/></graph>",
            "further `hyperedge`",
        ),
        (PLAIN, "</graph>", "</graph><graph/>", "further `graph`"),
        (
            PLAIN,
            "id='b'/>",
            "id='b'><graph/></node>",
            "further `graph`",
        ),
        (JSON, "{}", r#"{"jitter": "2 ms"}"#, "`jitter` of the graph"),
    ] {
        let import = |text: &str, options| crate::import("g", text.as_bytes(), options);
        import(text, ReadOptions::default()).unwrap();

        let changed = text.replacen(from, to, 1);
        let error = import(&changed, ReadOptions::default()).unwrap_err();
        assert!(error.to_string().contains(expected), "{to}: {error}");
        import(&changed, lenient).unwrap();
    }
}

#[test]
fn validates_direction_flags() {
    let gml = pair("latency_ms 10");
    let one_way = "there is no route from";
    assert_rejected(&gml.replace("graph [", "graph [ directed true"), one_way);
    assert_rejected(&gml.replace("target 1", "target 1 directed 1"), one_way);
    assert_rejected(
        &gml.replace("graph [", "graph [ directed 2"),
        "invalid value `2` for `directed`",
    );
    assert_rejected(
        &gml.replace("target 1", "target 1 target 0"),
        "`target` appears twice",
    );
    assert_rejected(
        &PLAIN.replace("undirected", "both"),
        "invalid value `both` for `edgedefault`",
    );
    let both_ways = read(&PLAIN.replace("<edge ", "<edge directed='0' "));
    assert_eq!(both_ways.unwrap().millis(), [0.0, 3.0, 3.0, 0.0]);
}

#[test]
fn graphml_applies_all_defaults() {
    let keys =
        "<key id='loss'><default>0.1</default></key><key id='jitter'><default>0</default></key>";
    let text = PLAIN.replace("<graph ", &format!("{keys}<graph "));
    assert_rejected(&text, "`loss` is 0.1");
    assert_rejected(
        &text.replace("</edge>", "<data key='jitter'>0</data></edge>"),
        "`loss` is 0.1",
    );
    assert!(read(&text.replace("</edge>", "<data key='loss'>0</data></edge>")).is_ok());
}

fn matrices() -> impl Strategy<Value = DelayMatrix> {
    (2usize..6).prop_flat_map(|n| {
        let names = prop::collection::btree_set("[a-z\"&#;é東\\[\\] ]{0,6}[a-z]", n);
        let delays = prop::collection::vec(0u64..=60_000_000_000, n * n);
        let source = prop::option::of("\\PC{0,12}");
        let comments = prop::collection::vec("\\PC{0,12}", 0..3);
        (names, delays, source, comments).prop_map(move |(names, mut ns, source, comments)| {
            (0..n).for_each(|node| ns[node * n + node] = 0);
            let names = names
                .iter()
                .zip(0..)
                .map(|(name, index)| format!("{name}{index}").parse().unwrap());
            let delays = ns.into_iter().map(Delay::from_nanos);
            let mut matrix = DelayMatrix::new(names.collect(), delays.collect()).unwrap();
            matrix.metadata = Metadata {
                source,
                date: None,
                comments,
            };
            matrix
        })
    })
}

#[test]
fn overlong_entities_are_not_decoded() {
    let label = "&#1114111;&#00000000065;&amp;&&quot;&;";
    let text = format!(
        "graph [ node [ id 1 label \"{label}\" ] node [ id 2 ] edge [ source 1 target 2 latency \"1 ms\" ] ]"
    );
    let matrix = read(&text).unwrap();
    assert_eq!(matrix.names()[0].as_str(), "\u{10ffff}&#00000000065;&&\"&;");
}

#[test]
fn ampersands_parse_in_linear_time() {
    // This would take minutes if the parser searched the rest of the text for a semicolon at each
    // ampersand.
    let label = "&".repeat(4_000_000);
    let text = format!("graph [ node [ id 1 label \"{label}\" ] ]");
    assert_rejected(&text, "is longer than 253 characters");
}

#[test]
fn graphml_errors_have_line_numbers() {
    let text = "<graphml>\r\n<graph>\n<node id='a'/><node\n id='b'/>\n\n  <edge source='a'\n target='c'><data key='latency'>1ms</data></edge></graph></graphml>";
    assert_rejected(text, "g.gml:6: the edge names node `c`");
}

proptest! {
    #[test]
    fn graphs_round_trip(matrix in matrices()) {
        prop_assert_eq!(read(&to_gml(&matrix)), Ok(matrix.clone()));
        prop_assert_eq!(read(&to_graphml(&matrix)), Ok(matrix));
    }

}
