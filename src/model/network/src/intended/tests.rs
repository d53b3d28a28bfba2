//! Tests of impairment files, loaded from memory.

#![allow(clippy::unwrap_used)]

use std::collections::HashMap;

use super::*;
use longhaul_core::yaml::YamlLocation;
use longhaul_harness::messages::assert_message;
use longhaul_shaping::Distribution;

const NET: &str = ",a1,a2,b1\na1,0,10,20\na2,10,0,30\nb1,20,30,0\n";
const HEAD: &str = "apiVersion: longhaul/v1\nmatrix: net.csv\n";

/// Loads `text` as `net.yaml` from a folder that also holds `net.csv` and `files`.
fn load(text: &str, files: &[(&str, &str)]) -> Result<IntendedNetwork, String> {
    let mut files: HashMap<&str, &str> = files.iter().copied().collect();
    files.extend([("net.yaml", text), ("net.csv", NET)]);
    let read = |path: &Path| match files.get(path.to_str().unwrap()) {
        Some(text) => Ok(text.as_bytes().to_vec()),
        None => longhaul_formats::read_bytes(path),
    };
    IntendedNetwork::load(Path::new("net.yaml"), ReadOptions::default(), read)
        .map_err(|error| error.to_string())
}

/// Describes each path's impairment.
fn describe(intended: &IntendedNetwork) -> Vec<String> {
    intended
        .matrix()
        .paths()
        .map(|(from, to)| {
            let intent = intended.path_intent(from, to);
            let names = intended.matrix().names();
            let mut parts = vec![format!("{}>{} {}", names[from], names[to], intent.all)];
            for (ports, impairment) in &intent.ports {
                parts.push(format!("{ports}: {impairment}"));
            }
            for service in &intent.except {
                parts.push(format!("except {service}"));
            }
            parts.join(" ")
        })
        .collect()
}

fn resolve(rules: &str) -> Result<Vec<String>, String> {
    load(&format!("{HEAD}{rules}"), &[]).map(|intended| describe(&intended))
}

#[test]
fn later_rules_win_field_by_field() {
    let rules = "defaults: {jitter: 1ms, loss: 0.1%}\npaths:\n  - {from: a*, to: b1, loss: 5%, rate: 10mbit}\n  - {from: a2, loss: 0%}\n";
    assert_eq!(
        resolve(rules).unwrap(),
        [
            "a1>a2 10ms jitter 1ms uniform loss 0.1%",
            "a1>b1 20ms jitter 1ms uniform loss 5% rate 10mbit",
            "a2>a1 10ms jitter 1ms uniform",
            "a2>b1 30ms jitter 1ms uniform rate 10mbit",
            "b1>a1 20ms jitter 1ms uniform loss 0.1%",
            "b1>a2 30ms jitter 1ms uniform loss 0.1%",
        ]
    );
}

#[test]
fn sender_applies_round_trip_if_peer_cannot_delay() {
    let plain = load(
        &format!("{HEAD}paths: [{{from: a1, to: b1, loss: 1%}}]\n"),
        &[],
    )
    .unwrap();
    let expected = [
        "a1>a2 10ms",
        "a1>b1 40ms loss 1%",
        "a2>a1 10ms",
        "a2>b1 60ms",
        "b1>a1 0ms",
        "b1>a2 0ms",
    ];
    assert_eq!(describe(&plain.with_far_ends(&[2]).unwrap()), expected);
    let back = load(
        &format!("{HEAD}paths: [{{from: b1, to: a2, loss: 1%}}]\n"),
        &[],
    )
    .unwrap();
    let error = back.with_far_ends(&[2]).unwrap_err().to_string();
    assert!(
        error.starts_with("`b1` has no agent, so its path to `a2`"),
        "{error}"
    );
    let down = load(&format!("{HEAD}nodes: {{b1: {{down: 1mbit}}}}\n"), &[]).unwrap();
    assert!(down.clone().with_far_ends(&[0]).is_ok());
    let error = down.with_far_ends(&[2]).unwrap_err().to_string();
    assert!(
        error.starts_with("`b1` has no agent, so it cannot have a downlink"),
        "{error}"
    );
}

#[test]
fn zero_values_clear_earlier_settings() {
    let all = "jitter: 1ms, distribution: normal, jitterCorrelation: 10%, loss: 1%, lossCorrelation: 20%, duplicate: 1%, \
               duplicateCorrelation: 5%, corrupt: 2%, corruptCorrelation: 6%, reorder: 3%, reorderCorrelation: 7%, gap: 4, rate: 1mbit";
    let nothing = "jitter: 0ms, loss: 0%, duplicate: 0%, corrupt: 0%, reorder: 0%, rate: none";
    let rules = format!(
        "defaults: {{{all}}}\npaths:\n  - {{from: a1, {nothing}}}\n  - {{from: a2, gap: 9}}\n"
    );
    let paths = resolve(&rules).unwrap();
    assert_eq!(paths[0], "a1>a2 10ms");
    assert_eq!(
        paths[2],
        "a2>a1 10ms jitter 1ms normal correlation 10% loss 1% correlation 20% duplicate 1% correlation 5% corrupt 2% \
         correlation 6% reorder 3% correlation 7% gap 9 rate 1mbit"
    );
}

#[test]
fn loss_models_replace_each_other() {
    let rules = "defaults: {bursts: {toBad: 1%, toGood: 10%, badLoss: 50%}}\npaths:\n  - {from: a1, states: {p13: 1%}}\n  - {from: a2, loss: 1%}\n";
    let paths = resolve(rules).unwrap();
    assert_eq!(paths[0], "a1>a2 10ms loss by states 1% 99% 0% 100% 0%");
    assert_eq!(paths[2], "a2>a1 10ms loss 1%");
    assert_eq!(paths[4], "b1>a1 20ms loss in bursts 1% 10% 50% 0%");
}

#[test]
fn applies_absolute_and_relative_delays() {
    let rules = "defaults: {delay: +1ms}\npaths:\n  - {from: a1, delay: 7ms}\n  - {from: a2, delay: -5ms}\n";
    let intended = load(&format!("{HEAD}{rules}"), &[]).unwrap();
    assert_eq!(
        describe(&intended).join(", "),
        "a1>a2 7ms, a1>b1 7ms, a2>a1 6ms, a2>b1 26ms, b1>a1 21ms, b1>a2 31ms"
    );
    assert_eq!(intended.matrix().delay(1, 2).to_string(), "26ms");
}

#[test]
fn regions_select_their_nodes() {
    let regions = "regions:\n  left: [a*]\n  right: [b1]\n";
    let rules = "paths: [{from: left, to: right, loss: 1%}]\n";
    let plain = resolve(&format!("{regions}{rules}")).unwrap();
    assert_eq!(
        plain.join(", "),
        "a1>a2 10ms, a1>b1 20ms loss 1%, a2>a1 10ms, a2>b1 30ms loss 1%, b1>a1 20ms, b1>a2 30ms"
    );
    let named = "paths: [{from: 'region:left', to: ['region:right'], loss: 1%}]\n";
    assert_eq!(resolve(&format!("{regions}{named}")).unwrap(), plain);
    let between = resolve(&format!("{regions}delays: {{left: {{right: 99ms}}}}\n")).unwrap();
    assert_eq!(
        between.join(", "),
        "a1>a2 10ms, a1>b1 99ms, a2>a1 10ms, a2>b1 99ms, b1>a1 99ms, b1>a2 99ms"
    );
}

#[test]
fn regions_with_delays_need_no_matrix() {
    let file = "apiVersion: longhaul/v1\nregions:\n  eu: [paris, oslo]\n  us: [nyc]\ndelays:\n  eu: {eu: 5ms, us: 40ms}\n  us: {eu: 45ms}\npaths: [{from: nyc, to: oslo, delay: +1ms}]\n";
    assert_eq!(
        describe(&load(file, &[]).unwrap()).join(", "),
        "paris>oslo 5ms, paris>nyc 40ms, oslo>paris 5ms, oslo>nyc 40ms, nyc>paris 45ms, nyc>oslo 46ms"
    );
}

#[test]
fn combines_separate_matrices() {
    let file = "apiVersion: longhaul/v1\nmatrices: {delay: net.csv, jitter: j.csv, loss: l.csv, rate: r.csv}\ndefaults: {loss: 9%, distribution: normal, jitter: 1ms}\npaths: [{from: b1, loss: 0%}]\n";
    let files = [
        ("j.csv", "0,2,3\n4,0,-\n0,-,0\n"),
        // The nodes are in a different order.
        ("l.csv", "b1,a1,a2\n0%,1%,\n2%,0%,3%\n-,-,-\n"),
        ("r.csv", ",a1,a2,b1\na1,-,10mbit,-\na2,-,-,-\nb1,1gbit,,\n"),
    ];
    assert_eq!(
        describe(&load(file, &files).unwrap()),
        [
            "a1>a2 10ms jitter 2ms normal loss 3% rate 10mbit",
            "a1>b1 20ms jitter 3ms normal loss 2%",
            "a2>a1 10ms jitter 4ms normal loss 9%",
            "a2>b1 30ms jitter 1ms normal loss 9%",
            "b1>a1 20ms rate 1gbit",
            "b1>a2 30ms jitter 1ms normal",
        ]
    );
}

#[test]
fn between_applies_both_ways() {
    assert_eq!(
        resolve("paths: [{between: [a1, ['a*', b1]], loss: 1%}]\n").unwrap(),
        [
            "a1>a2 10ms loss 1%",
            "a1>b1 20ms loss 1%",
            "a2>a1 10ms loss 1%",
            "a2>b1 30ms",
            "b1>a1 20ms loss 1%",
            "b1>a2 30ms",
        ]
    );
}

/// Applies `changes` in order to the file `first`, and describes the resulting paths.
fn changed(first: &str, changes: &[&str]) -> Result<Vec<String>, String> {
    let applied = load(&format!("{HEAD}{first}"), &[]).unwrap();
    let mut now = applied.clone();
    for change in changes {
        let rule: PathRule = longhaul_core::yaml::parse(change.as_bytes()).unwrap();
        now.apply_rule(&rule, YamlLocation::Line(9), &applied, |path: &Path| {
            longhaul_formats::read_bytes(path)
        })
        .map_err(|error| error.to_string())?;
    }
    Ok(describe(&now))
}

#[test]
fn changes_keep_unspecified_fields() {
    let first = "regions: {left: [a*]}\ndefaults: {loss: 1%}\npaths: [{from: a1, service: 'tcp:80', delay: 5ms}]\n";
    let all = |changes: &[&str]| changed(first, changes).unwrap().join(", ");
    let untouched = "a2>b1 30ms loss 1%, b1>a1 20ms loss 1%, b1>a2 30ms loss 1%";
    let changes = [
        "{between: [left, left], delay: +1ms, jitter: 2ms}",
        "{from: a1, to: a2, loss: 100%}",
        "{from: a1, to: b1, service: tcp, rate: 1mbit}",
    ];
    assert_eq!(
        all(&changes),
        format!(
            "a1>a2 11ms jitter 2ms uniform loss 100% tcp:80: 6ms jitter 2ms uniform loss 100%, \
             a1>b1 20ms loss 1% tcp:80: 5ms loss 1% rate 1mbit tcp: 20ms loss 1% rate 1mbit, \
             a2>a1 11ms jitter 2ms uniform loss 1%, {untouched}"
        )
    );
    let back = [changes[0], changes[1], changes[2], "{}"];
    assert_eq!(all(&back), all(&[]));
}

#[test]
fn invalid_changes_report_location() {
    for (change, expected) in [
        (
            "{between: [a1, a2], delay: 1ms}",
            ":9: … a1 to a2 … jitter of 3ms … delay of 1ms … lower the jitter or raise the delay",
        ),
        (
            "{from: a1, service: tcp}",
            ":9: `service` … no effect on its own … add … `loss: 1%`",
        ),
        (
            "{from: a1, delay: -11ms}",
            ":1:19: … a1 to a2: cannot subtract 11ms from its delay of 10ms; subtract at most 10ms",
        ),
    ] {
        let refused = changed("defaults: {jitter: 3ms}\n", &[change]);
        assert_message(&refused.unwrap_err(), expected);
    }
}

#[test]
fn service_rules_override_path() {
    let rules = "defaults: {except: ['tcp:22']}\npaths:\n  - {from: a1, loss: 1%}\n  - {from: a1, service: tcp, delay: +5ms}\n  - {from: a1, to: b1, service: 'tcp:443', loss: 0%, except: []}\n";
    let paths = resolve(rules).unwrap();
    assert_eq!(
        paths[..3],
        [
            "a1>a2 10ms loss 1% tcp: 15ms loss 1% except tcp:22",
            "a1>b1 20ms loss 1% tcp:443: 25ms tcp: 25ms loss 1% except tcp:22",
            "a2>a1 10ms except tcp:22"
        ]
    );
}

#[test]
fn later_rule_that_overrides_a_service_is_noted() {
    for (first, second, is_noted) in [
        ("service: 'tcp:443', loss: 0%", "loss: 1%", true),
        (
            "service: 'tcp:443', loss: 0%",
            "service: tcp, loss: 1%",
            true,
        ),
        (
            "service: 'tcp:443', loss: 0%",
            "service: udp, loss: 1%",
            false,
        ),
        ("service: 'tcp:443', loss: 0%", "jitter: 1ms", false),
        ("service: 'tcp:443', delay: 1ms", "delay: +1ms", false),
        (
            "service: tcp, loss: 1%",
            "service: 'tcp:443', loss: 0%",
            false,
        ),
    ] {
        let text = format!("{HEAD}paths:\n  - {{from: a1, {first}}}\n  - {{from: a1, {second}}}\n");
        let notes = load(&text, &[]).unwrap().notes().join("\n");
        let note = "overrides the loss of the rule for tcp:443 on a1 → a2 and 1 more path";
        assert_eq!(
            [notes.contains(note), !notes.is_empty()],
            [is_noted; 2],
            "{text}{notes}"
        );
    }
}

fn node(name: &str, host: u8) -> Node {
    Node {
        name: name.parse().unwrap(),
        ipv4: Some([10, 0, 0, host].into()),
        ipv6: None,
        networks: Vec::new(),
    }
}

#[test]
fn paths_include_node_networks() {
    let rules = "nodes: {b1: {networks: [10.42.1.0/24]}}\n";
    let intended = load(&format!("{HEAD}{rules}"), &[]).unwrap();
    let rows = intended.to_rows(&[node("a1", 1), node("a2", 2), node("b1", 3)]);
    let selectors = ["10.0.0.3", "10.42.1.0/24"].map(|text| text.parse().unwrap());
    assert_eq!(rows[0].paths[1].selectors, selectors);
    let reordered = intended.in_order(&[2, 0, 1]).unwrap();
    assert_eq!(reordered.networks.keys().collect::<Vec<_>>(), [&0]);
}

#[test]
fn senders_share_downlink() {
    let rules = "nodes: {a2: {down: 5mbit, queue: 20ms}}\n";
    let intended = load(&format!("{HEAD}{rules}"), &[]).unwrap();
    let rows = intended.to_rows(&[node("a1", 1), node("a2", 2), node("b1", 3)]);
    let downlink = rows[1].downlink.as_ref().unwrap();
    assert_eq!(downlink.link.to_string(), "5mbit queue 20ms");
    let senders = ["10.0.0.1/32", "10.0.0.3/32"].map(|text| text.parse().unwrap());
    assert_eq!(downlink.senders, senders);
    assert_eq!((&rows[0].downlink, &rows[2].downlink), (&None, &None));
    let summary = intended.beyond_delay().unwrap();
    assert_eq!(summary, "a downlink on 1 node");
    let reordered = intended.in_order(&[1, 0, 2]).unwrap();
    assert_eq!(reordered.downlinks.keys().collect::<Vec<_>>(), [&0]);
}

#[test]
fn loads_distributions_from_files() {
    let table: Vec<String> = (0..100).map(|n| (n * 80).to_string()).collect();
    let table = table.join(" ");
    let samples: Vec<String> = (0..200)
        .map(|n| (10.0 + f64::from(n) / 100.0).to_string())
        .collect();
    let samples = samples.join("\n");
    let rules = "paths:\n  - {from: a1, jitter: 2ms, distribution: {table: t.dist}}\n  - {from: a2, distribution: {samples: s.txt}}\n  - {from: b1, jitter: 3ms, distribution: {samples: s.txt}}\n";
    let files = [("t.dist", table.as_str()), ("s.txt", &samples)];
    let intended = load(&format!("{HEAD}{rules}"), &files).unwrap();
    assert_eq!(describe(&intended)[0], "a1>a2 10ms jitter 2ms t.dist");
    let Distribution::Own(own) = intended.impairment(0, 1).jitter.distribution else {
        panic!()
    };
    assert_eq!((own.entries().len(), own.entries()[99]), (100, 7920));
    // The standard deviation of evenly spread samples is their range divided by √12.
    let width = intended.impairment(1, 0).jitter.span.as_millis_f64();
    assert!((width - 2.0 / 12f64.sqrt()).abs() < 0.01, "{width}");
    assert_eq!(intended.impairment(2, 0).jitter.span.to_string(), "3ms");
}

/// Finds one of iproute2's tables, which Linux distributions install in different folders.
fn find_tc_table(file: &str) -> PathBuf {
    std::fs::read_dir("/usr/lib")
        .unwrap()
        .map(|entry| entry.unwrap().path().join("tc"))
        .chain(["/usr/lib/tc".into(), "/usr/share/tc".into()])
        .map(|folder: PathBuf| folder.join(file))
        .find(|path| path.is_file())
        .expect("iproute2 is installed")
}

#[test]
fn named_tables_match_iproute2() {
    for named in [
        Distribution::Normal,
        Distribution::Pareto,
        Distribution::ParetoNormal,
    ] {
        let text = std::fs::read_to_string(find_tc_table(&format!("{named}.dist"))).unwrap();
        let rules = "defaults: {jitter: 1ms, distribution: {table: tc.dist}}\n";
        let intended = load(&format!("{HEAD}{rules}"), &[("tc.dist", &text)]).unwrap();
        let table = intended.impairment(0, 1).own_table().cloned().unwrap();
        assert_eq!(table.entries(), named.table(), "{named}");
    }
}

#[test]
fn yaml_1_1_boolean_words_parse_as_node_names() {
    let file = "apiVersion: longhaul/v1\nregions: {no: [y, n]}\ndelays: {no: {no: 5ms}}\npaths: [{from: y, to: no, loss: 1%}]\n";
    let intended = load(file, &[]).unwrap();
    assert_eq!(intended.matrix().names()[0].as_str(), "y");
    let error = load(&file.replace("from: y", "from: true"), &[]).unwrap_err();
    assert!(error.contains("expected a node"), "{error}");
}

#[test]
fn rejects_rule_from_node_to_itself() {
    let rules = "paths:\n  - {from: a1, to: [a1], loss: 1%}\n";
    assert_eq!(
        resolve(rules).unwrap_err(),
        "net.yaml:4:20: this rule matches no path: `from` and `to` are the same node; name two nodes"
    );
}

#[test]
fn paths_share_sender_uplink() {
    let rules = "nodes: {a1: {up: 100mbit}, b1: {up: 5mbit, queue: 20ms, networks: [10.9.0.0/16]}}\n\
                 defaults: {queue: 50ms}\npaths: [{from: a1, to: a2, rate: 10mbit}, {from: b1, to: a1, rate: 1mbit, queue: 100}]\n";
    assert_eq!(
        resolve(rules).unwrap(),
        [
            "a1>a2 10ms rate 10mbit queue 50ms uplink 100mbit queue 100ms",
            "a1>b1 20ms uplink 100mbit queue 100ms",
            "a2>a1 10ms",
            "a2>b1 30ms",
            "b1>a1 20ms rate 1mbit queue 100 uplink 5mbit queue 20ms",
            "b1>a2 30ms uplink 5mbit queue 20ms",
        ]
    );
    for (rules, expected) in [
        (
            "nodes: {a1: {queue: 5ms}}\n",
            "net.yaml:3:21: `queue` has no effect without `up` or `down`; add a rate limit with one of them",
        ),
        (
            "nodes: {a1: {down: 1bit}}\n",
            "net.yaml:3:20: a rate of 1bit is below the minimum of 8bit",
        ),
        (
            "nodes: {a1: {up: 1bit}}\n",
            "net.yaml:3:18: a rate of 1bit is below the minimum of 8bit",
        ),
        (
            "nodes: {a9: {up: 1mbit}}\n",
            "net.yaml:3:9: there is no node and no region called `a9`; did you mean `a1` or `a2`?",
        ),
        (
            "paths: [{from: a1, to: a2, queue: 5ms}]\n",
            "net.yaml:3:35: … a1 to a2: a queue needs a rate limit",
        ),
    ] {
        assert_message(&resolve(rules).unwrap_err(), expected);
    }
}

#[test]
fn default_queue_is_kept() {
    let intended = load(&format!("{HEAD}defaults: {{queue: 50ms}}\n"), &[]).unwrap();
    assert_eq!(intended.impairment(0, 1).queue, None);
    let reordered = intended.in_order(&[2, 1, 0]).unwrap();
    assert_eq!(reordered.fallback_queue(), "50ms".parse().ok());
}
