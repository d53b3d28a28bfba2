//! Tests of impairment files whose `matrix` has more than delays.
#![allow(clippy::unwrap_used)]

use super::*;

const KOLLAPS: &str = "<experiment>
<service name='a'/><service name='b'/><service name='c'/><service name='d'/>
<link origin='a' dest='b' latency='20' jitter='2' drop='0.01' upload='5Mbps' download='6Mbps'/>
<link origin='c' dest='d' latency='10' upload='1Mbps' download='1Mbps'/>
</experiment>";

const CONTAINERLAB: &str = "topology:
  nodes: {a: {}, b: {}}
  links: [{endpoints: [a:1, b:1], netem: [{delay: 9ms, jitter: 1ms, corruption: 2, rate: 800}]}]";

const SHADOW: &str = r#"graph [
  node [ id 0 label "a" host_bandwidth_up "5 Mbit" host_bandwidth_down "20 Mbit" ]
  node [ id 1 label "b" ]
  edge [ source 0 target 1 latency "15 ms" bandwidth "9 Mbit" ]
]"#;

const PLAIN: &str = "from,to,delay\na,b,10\n";

/// Loads an impairment file with `rules`, for a node `web` in the region `a`.
fn load(matrix: &str, rules: &str) -> IntendedNetwork {
    let yaml = format!("apiVersion: longhaul/v1\nmatrix: m\n{rules}");
    let nodes = [LookupNode {
        name: "web".parse().unwrap(),
        service: None,
        region: Some("a".to_owned()),
    }];
    IntendedNetwork::load_for_members(
        Path::new("net.yaml"),
        &ImpairmentTableFiles::default(),
        ReadOptions::default(),
        &nodes,
        |path| {
            Ok(if path == Path::new("m") {
                matrix
            } else {
                &yaml
            }
            .into())
        },
    )
    .unwrap()
}

#[test]
fn a_file_has_the_same_network_directly_and_as_matrix() {
    for (text, expected) in [
        (
            KOLLAPS,
            "20ms jitter 2ms normal loss 1% out of order rate 5mbit",
        ),
        (
            CONTAINERLAB,
            "9ms jitter 1ms uniform corrupt 2% out of order rate 800kbit",
        ),
        (SHADOW, "15ms rate 9mbit uplink 5mbit queue 100ms"),
        (
            r#"[{"from": "a", "to": "b", "delay": 40, "std": 4}]"#,
            "40ms jitter 4ms normal",
        ),
    ] {
        let direct =
            IntendedNetwork::load(Path::new("m"), ReadOptions::default(), |_| Ok(text.into()))
                .unwrap();
        assert_eq!(direct.impairment(0, 1).to_string(), expected);
        assert_eq!(load(text, "").to_network(), direct.to_network());
        assert_eq!(load(text, "").matrix(), direct.matrix());
    }
}

#[test]
fn imported_values_lie_between_defaults_and_rules() {
    let network = load(
        KOLLAPS,
        "defaults: {queue: 50ms, jitter: 1ms}\npaths: [{loss: 3%}]",
    );
    assert_eq!(
        [(0, 1), (2, 3), (0, 2)].map(|(from, to)| network.impairment(from, to).to_string()),
        [
            "20ms jitter 2ms normal loss 3% out of order rate 5mbit queue 50ms",
            "10ms jitter 1ms uniform loss 3% rate 1mbit queue 50ms",
            "0ms loss 100%"
        ]
    );
    assert!(network.matrix().remarks()[1].starts_with("`jitter` under `defaults` applies only"));

    let network = load(SHADOW, "nodes: {a: {up: 1mbit, queue: 7ms}}");
    assert_eq!(
        network.impairment(0, 1).uplink.unwrap().to_string(),
        "1mbit queue 7ms"
    );
    assert_eq!(
        network.node_downlink(0).unwrap().to_string(),
        "20mbit queue 7ms"
    );
}

#[test]
fn nodes_get_the_imported_values_of_their_region() {
    let table = load(SHADOW, "paths: [{from: web, loss: 1%}]");
    let nodes =
        [(1, 2), (2, 2), (3, 1)].map(|(n, entry)| (format!("n{n}").parse().unwrap(), entry));
    let network = table.spread(&nodes).unwrap();
    assert_eq!(
        network.impairment(0, 2).to_string(),
        "15ms loss 1% rate 9mbit uplink 5mbit queue 100ms"
    );
    assert_eq!(
        network.impairment(0, 1).to_string(),
        "0ms uplink 5mbit queue 100ms"
    );
    assert_eq!(network.node_downlink(1).unwrap().rate.to_string(), "20mbit");
}

#[test]
fn ineffective_rates_and_queues_are_noted() {
    for (matrix, rules, expected) in [
        (
            PLAIN,
            "defaults: {queue: 5ms}",
            Some("`queue` under `defaults` has no effect"),
        ),
        (SHADOW, "defaults: {queue: 5ms}", None),
        (
            SHADOW,
            "paths: [{service: udp, rate: none}]",
            Some("udp has `rate: none`"),
        ),
        (
            SHADOW,
            "paths: [{service: udp, rate: 10mbit}]",
            Some("limits it on a → b and 1 more"),
        ),
        (SHADOW, "paths: [{service: udp, rate: 9mbit}]", None),
        (PLAIN, "paths: [{service: udp, rate: 10mbit}]", None),
    ] {
        let notes = load(matrix, rules).notes().concat();
        assert!(
            expected.map_or(notes.is_empty(), |part| notes.contains(part)),
            "{rules}: {notes}"
        );
    }
}

/// Loads `file` for a node `web` in the region `a`, with the tables or values of the command line.
fn load_with(
    file: &str,
    [jitter, loss, rate]: [&str; 3],
) -> Result<IntendedNetwork, NetworkLoadError> {
    let nodes = [LookupNode {
        name: "web".parse().unwrap(),
        service: None,
        region: Some("a".to_owned()),
    }];
    let tables = ImpairmentTableFiles {
        jitter: Some(jitter.into()),
        loss: Some(loss.into()),
        rate: Some(rate.into()),
    };
    let head = "apiVersion: longhaul/v1\nmatrix: m\ndefaults: {loss: 9%}\n";
    let read = |path: &Path| {
        let text = match path.to_str().unwrap() {
            "m" => ",a,b\na,0,10\nb,10,0\n".to_owned(),
            "rules.yaml" => format!("{head}paths: [{{from: b, to: a, loss: 5%}}]"),
            "members.yaml" => format!("{head}paths: [{{from: b, to: web, loss: 5%}}]"),
            "3%" => ",a,b\na,,4%\nb,,\n".to_owned(),
            name => match name.strip_suffix(".csv") {
                Some(value) => format!(",a,b\na,,{value}\nb,{value},\n"),
                None => return longhaul_formats::read_bytes(Path::new("/nonexistent")),
            },
        };
        Ok(text.into_bytes())
    };
    let options = ReadOptions::default();
    IntendedNetwork::load_for_members(Path::new(file), &tables, options, &nodes, read)
}

#[test]
fn single_value_equals_table_of_that_value() {
    for file in ["m", "rules.yaml", "members.yaml"] {
        let values = load_with(file, ["2ms", "1%", "10mbit"]).unwrap();
        let tables = load_with(file, ["2ms.csv", "1%.csv", "10mbit.csv"]).unwrap();
        assert_eq!(values.to_network(), tables.to_network(), "{file}");
        let path = values.impairment(0, 1).to_string();
        let note = "--loss 1% does not apply where a rule under `paths` sets another value";
        let notes: &[&str] = if file == "m" { &[] } else { &[note] };
        assert_eq!(values.matrix().remarks(), notes);
        assert_eq!(
            path, "10ms jitter 2ms uniform loss 1% rate 10mbit",
            "{file}"
        );
    }
}

#[test]
fn existing_file_takes_precedence_over_value() {
    let network = load_with("m", ["0ms", "3%", "1mbit"]).unwrap();
    assert!(network.impairment(0, 1).to_string().contains("loss 4%"));
    assert!(!network.impairment(1, 0).to_string().contains("loss"));
}

#[test]
fn error_names_the_option_of_a_value() {
    let error = load_with("m", ["20ms", "1%", "1mbit"]).unwrap_err();
    assert!(error.to_string().contains("--jitter 20ms"), "{error}");
    assert!(load_with("m", ["2ms", "missing", "1mbit"]).is_err());
}
