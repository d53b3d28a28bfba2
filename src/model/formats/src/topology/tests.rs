//! Tests for reading containerlab and Kollaps topologies.

#![allow(clippy::unwrap_used)]
use proptest::prelude::*;

use super::*;
use crate::parse;
use longhaul_core::units::Delay;

fn read_paths(text: &str) -> Result<TopologyPaths, String> {
    let paths = parse_topology("t", text.as_bytes(), ReadOptions::default());
    paths
        .map(|found| found.unwrap().0)
        .map_err(|error| error.to_string())
}

fn names(matrix: &DelayMatrix) -> Vec<&str> {
    matrix.names().iter().map(NodeName::as_str).collect()
}

/// Formats the impairments of one path.
fn describe(paths: &TopologyPaths, from: usize, to: usize) -> String {
    let effects = paths.effects[from * paths.matrix.len() + to];
    let rate = effects.rate.map_or("-".to_owned(), |rate| rate.to_string());
    format!(
        "{} {} {} {} {rate}",
        effects.delay, effects.jitter, effects.loss, effects.corrupt
    )
}

const LAB: &str = "\
name: wan
topology:
  groups:
    switches: {kind: bridge}
  nodes:
    r1: {kind: linux, image: alpine}
    r2: {kind: linux}
    r3:
    core: {group: switches}
  links:
    - endpoints: [\"r1:eth1\", \"core:p1\"]
      netem:
        - {delay: 30ms, jitter: 3ms, loss: 10}
        - {}
    - type: veth
      endpoints:
        - {node: core, interface: p2, netem: {delay: 20ms, jitter: 4ms, loss: 0.5, rate: 10000}}
        - {node: r2, interface: eth1, netem: {delay: 1ms, corruption: 0.1}}
    - endpoints: [r3:eth1, r2:eth2]
    - endpoints: [r3:eth9, host:r3-eth9]
    - {type: mgmt-net, endpoint: {node: r1, interface: eth5}, host-interface: r1-5}
";

#[test]
fn containerlab_netem_applies_to_egress() {
    let paths = read_paths(LAB).unwrap();
    assert_eq!(names(&paths.matrix), ["r1", "r2", "r3"]);
    assert_eq!(describe(&paths, 0, 1), "50ms 5ms 10.45% 0% 10mbit");
    assert_eq!(describe(&paths, 1, 0), "1ms 0ms 0% 0.1% -");
    assert_eq!(describe(&paths, 0, 2), "50ms 5ms 10.45% 0% 10mbit");
    assert_eq!(describe(&paths, 1, 2), "0ms 0ms 0% 0% -");
    assert_eq!(
        paths.matrix.metadata.comments,
        ["dropped: 2 links leading out of the topology"]
    );
}

#[test]
fn containerlab_link_syntaxes_are_equivalent() {
    let expected = read_paths(LAB).unwrap().effects;
    for (from, to) in [
        ("type: veth", "type: veth-stitch"),
        ("type: veth", "type: VEth"),
        ("type: veth", "type: brief"),
        (
            "type: veth",
            "type: veth\n      mtu: 1500\n      vars: {1: [a], b: {c: 2}}",
        ),
        ("        - {}\n", ""),
        ("type: mgmt-net", "type: vxlan-stitch"),
    ] {
        assert!(LAB.contains(from));
        let paths = read_paths(&LAB.replace(from, to)).unwrap();
        assert_eq!(paths.effects, expected, "{to}");
    }
}

#[test]
fn ignored_keys_and_elements_are_reported() {
    for (text, from, to, note) in [
        (
            LAB,
            "",
            "",
            "ignored 2 links leading out of the topology, such as the `host` link in line 20",
        ),
        (
            LAB,
            "netem: {delay: 1ms",
            "netm: {delay: 1ms",
            "`netm` of a link",
        ),
        (
            LAB,
            "interface: p2",
            "vars: {delay: 5ms}",
            "`delay` in `vars`",
        ),
        (
            LAB,
            "  groups:",
            "  wires: []\n  groups:",
            "`wires` of the topology",
        ),
        (
            LAB,
            "image: alpine",
            "netem: {delay: 5ms}",
            "`netem` of a node",
        ),
        (
            LAB,
            "type: veth",
            "mtu: 9500",
            "ignored `mtu: 9500` in line",
        ),
        (EXPERIMENT, "jitter='3'", "jiter='3'", "`jiter` of <link>"),
        (
            EXPERIMENT,
            "latency='40'",
            "latncy='40'",
            "`latncy` of <schedule>",
        ),
        (
            EXPERIMENT,
            "<bridge ",
            "<bridge latency='5' ",
            "`latency` of <bridge>",
        ),
        (EXPERIMENT, "<links>", "<routes/><links>", "<routes>"),
        (
            EXPERIMENT,
            " supervisor='true'",
            "",
            "ignored 1 service without links, such as `board`",
        ),
        (
            EXPERIMENT,
            "",
            "",
            "2 events in <dynamic> in which bridges or services",
        ),
    ] {
        assert!(text.contains(from));
        let paths = read_paths(&text.replacen(from, to, 1)).unwrap();
        let notes = paths.matrix.remarks().join("\n");
        assert!(notes.contains(note), "{to}: {notes}");
    }
    for text in [LAB, EXPERIMENT] {
        let notes = read_paths(text).unwrap().matrix.remarks().join("\n");
        assert!(!notes.contains("ignored settings"), "{notes}");
    }
}

#[test]
fn link_with_a_lower_mtu_than_a_lab_is_refused() {
    let with_mtu = |mtu: u32| read_paths(&LAB.replacen("type: veth", &format!("mtu: {mtu}"), 1));
    let error = with_mtu(1_400).unwrap_err();
    assert!(
        error.contains("`mtu: 1400` would have no effect"),
        "{error}"
    );

    let remarks = with_mtu(1_500).unwrap().matrix.remarks().join("\n");
    assert!(!remarks.contains("mtu"), "{remarks}");
}

#[test]
fn invalid_containerlab_files_are_rejected() {
    for (from, to, message) in [
        ("loss: 10", "loss: lots", "t:13: `lots` is not a percentage"),
        (
            "rate: 10000",
            "rate: 10mbit",
            "`10mbit` is not a containerlab rate; write a number in kbit/s",
        ),
        (
            "delay: 30ms",
            "delay: 30",
            "`30` is not a delay; write a number and a unit",
        ),
        ("delay: 30ms", "latency: 30ms", "unknown field `latency`"),
        (
            "        - {}\n",
            "        - {}\n        - {}\n",
            "t:11: `netem` has 3 entries; write at most one for each",
        ),
        ("type: veth", "type: wire", "t:15: unknown link type `wire`"),
        (
            "type: veth",
            "type: veth\n      delay: 5ms",
            "t:15: unknown containerlab link field `delay`",
        ),
        (
            "interface: p2",
            "latency: 5ms",
            "t:15: unknown containerlab link field `latency`",
        ),
        (
            "type: veth",
            "type: veth\n      netem: [{delay: 5ms}]",
            "t:15: `core` has `netem` settings on both the link and the endpoint",
        ),
        (
            "r3:eth1, ",
            "",
            "t:19: a link needs two endpoints, but this one has 1",
        ),
        ("r3:eth1", "r4:eth1", "t:19: the link names `r4`"),
        (
            "    - endpoints: [r3:eth1, r2:eth2]\n",
            "",
            "t: there is no route from `r1` to `r3`",
        ),
        ("    core:", "    r1:", "duplicate"),
    ] {
        assert!(LAB.contains(from));
        let error = read_paths(&LAB.replacen(from, to, 1)).unwrap_err();
        assert!(error.contains(message), "{from} → {to}: {error}");
    }
    let plain = "topology:\n  nodes: {a: {}, b: {}}\n  links: [{endpoints: [a:1, b:1]}]\n";
    let error = read_paths(plain).unwrap_err();
    assert!(error.contains("has no `netem` on its links"), "{error}");
}

const EXPERIMENT: &str = "\
<?xml version='1.0'?>
<!-- <graphml/> -->
<experiment boot='x'>
<services><service name='board' supervisor='true'/><service name='a'/><service name='b'/><service name='c'/></services>
<bridges><bridge name='s'/></bridges>
<links>
<link origin='a' dest='s' latency='10' jitter='3' drop='0.1' upload='100Mbps' download='50Mbps'/>
<link origin='s' dest='b' latency='5.5' jitter='4' drop='0.1' upload='20Mbps' download='1Gbps'/>
<link origin='c' dest='s' latency='1' upload='1Gbps' download='1Gbps'/>
</links>
<dynamic>
<schedule name='a' time='0.0' action='join'/>
<schedule origin='a' dest='s' time='2.5' latency='40'/>
<schedule origin='a' dest='s' time='1' upload='1Mbps' download='2Mbps' drop='0'/>
<schedule name='s' time='4' action='leave'/>
<schedule name='s' time='5' action='join'/>
<schedule origin='a' dest='c' time='5' action='join' latency='7' upload='1Gbps'/>
<schedule name='a' time='9' action='crash'/>
</dynamic></experiment>";

#[test]
fn kollaps_loss_is_a_fraction_and_rates_are_per_direction() {
    let paths = read_paths(EXPERIMENT).unwrap();
    assert_eq!(names(&paths.matrix), ["a", "b", "c"]);
    assert_eq!(paths.jitter, JitterShape::Normal);
    assert_eq!(describe(&paths, 0, 1), "15.5ms 5ms 19% 0% 20mbit");
    assert_eq!(describe(&paths, 1, 0), "15.5ms 5ms 19% 0% 50mbit");
    assert_eq!(describe(&paths, 2, 0), "11ms 3ms 10% 0% 50mbit");
    let remarks = paths.matrix.remarks().join("\n");
    assert!(
        remarks.contains("ignored 3 link changes in <dynamic>"),
        "{remarks}"
    );
}

#[test]
fn kollaps_dynamic_events_become_schedule_steps() {
    let (schedule, _) = parse_schedule("t", EXPERIMENT).unwrap().unwrap();
    let steps: Vec<String> = schedule
        .steps
        .iter()
        .map(|step| {
            let [ab, ba, ac] =
                [(0, 1), (1, 0), (0, 2)].map(|(from, to)| describe(&step.paths, from, to));
            format!("{} {}: {ab} | {ba} | {ac}", step.at, step.name)
        })
        .collect();
    assert_eq!(
        steps,
        [
            "0ms start: 15.5ms 5ms 19% 0% 20mbit | 15.5ms 5ms 19% 0% 50mbit | 11ms 3ms 10% 0% 100mbit",
            "1s a → s changes: 15.5ms 5ms 10% 0% 1mbit | 15.5ms 5ms 10% 0% 2mbit | 11ms 3ms 0% 0% 1mbit",
            "2.5s a → s changes: 45.5ms 5ms 10% 0% 1mbit | 15.5ms 5ms 10% 0% 2mbit | 41ms 3ms 0% 0% 1mbit",
            "4s s leaves: 0ms 0ms 100% 0% - | 0ms 0ms 100% 0% - | 0ms 0ms 100% 0% -",
            "5s s joins, and 1 more: 45.5ms 5ms 10% 0% 1mbit | 15.5ms 5ms 10% 0% 2mbit | 7ms 0ms 0% 0% 1gbit",
        ]
    );
    assert_eq!(schedule.until, Some(Span::from_secs(9)));
    let remarks = schedule.steps[0].paths.matrix.remarks().join("\n");
    assert!(
        remarks.contains("ignored 2 events starting or stopping services"),
        "{remarks}"
    );
}

#[test]
fn invalid_kollaps_files_are_rejected() {
    for (from, to, message) in [
        (
            "drop='0.1'",
            "drop='10'",
            "t:7: `10` is not a loss ratio; Kollaps expects a number from 0 to 1",
        ),
        (
            "latency='10'",
            "delay='10'",
            "t:7: unknown Kollaps link attribute `delay`",
        ),
        (
            "<link origin='c'",
            "<Link origin='c'",
            "t:9: <links> may contain only <link>, not <Link>",
        ),
        (
            "name='s' time='4'",
            "name='z' time='4'",
            "t:15: the schedule names `z`",
        ),
        (
            "<links>",
            "<config><property shortest_path='cost'/></config><links>",
            "t:6: unknown `shortest_path` `cost`",
        ),
        ("latency='10'", "", "t:7: a link has no `latency`"),
        (
            "upload='100Mbps'",
            "upload='100'",
            "t:7: `100` is not a rate",
        ),
        ("origin='c'", "origin='d'", "t:9: the link names `d`"),
        (
            "time='1'",
            "time='soon'",
            "t:14: `soon` is not a Kollaps time",
        ),
        (
            "time='4' action='leave'",
            "time='4' action='crash'",
            "t:15: `crash` is not a valid action",
        ),
        (
            "origin='a' dest='s' time='1'",
            "time='1'",
            "t:14: the schedule entry names neither a service or bridge",
        ),
        (
            "origin='a' dest='s' time='1'",
            "origin='a' dest='b' time='1'",
            "t:14: there is no link from `a` to `b`",
        ),
        (
            "name='s' time='4' action='leave'",
            "name='b' time='4' action='disconnect' amount='2'",
            "`b` has several replicas",
        ),
    ] {
        assert!(EXPERIMENT.contains(from));
        let text = EXPERIMENT.replacen(from, to, 1);
        let error = parse_schedule("t", &text).unwrap_err().to_string();
        assert!(error.contains(message), "{from} → {to}: {error}");
    }
}

#[test]
fn matrix_import_rejects_impairments_other_than_delay() {
    let error = parse("t", EXPERIMENT.as_bytes(), ReadOptions::default())
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("t:7: the link has a jitter of 3ms, but a delay matrix"),
        "{error}"
    );
    let ignoring = ReadOptions {
        ignore_unsupported: true,
        ..ReadOptions::default()
    };
    let matrix = parse("t", EXPERIMENT.as_bytes(), ignoring).unwrap();
    assert_eq!(matrix.delay(0, 1), Delay::from_micros(15_500));
    let halves = ReadOptions {
        split_rtt: Some(crate::RttSplit::Halves),
        ..ignoring
    };
    let error = parse("t", LAB.as_bytes(), halves).unwrap_err().to_string();
    assert!(error.contains("holds one-way delays"), "{error}");
}

fn link(from: &str, to: &str, ms: u32) -> String {
    format!("<link origin='{from}' dest='{to}' latency='{ms}' upload='1Gbps' download='1Gbps'/>")
}

#[test]
fn routing_prefers_fewer_hops_then_lower_delay() {
    let links = [
        link("a", "b", 100),
        link("a", "s", 1),
        link("s", "b", 1),
        link("s", "c", 1),
        link("a", "t", 3),
        link("t", "c", 3),
    ];
    let services = ["a", "b", "c"].map(|name| format!("<service name='{name}'/>"));
    let bridges = "<bridge name='s'/><bridge name='t'/>";
    let text = format!(
        "<experiment>{}{bridges}{}</experiment>",
        services.concat(),
        links.concat()
    );
    let paths = read_paths(&text).unwrap();
    assert_eq!(
        paths.matrix.millis(),
        [0.0, 100.0, 2.0, 100.0, 0.0, 2.0, 2.0, 2.0, 0.0]
    );
    assert!(
        paths.matrix.remarks()[0].starts_with("several routes from a to c have the same hop count")
    );
    let config = "<experiment><config><property shortest_path='latency'/></config>";
    let by_latency = read_paths(&text.replace("<experiment>", config)).unwrap();
    assert_eq!(
        by_latency.matrix.millis(),
        [0.0, 2.0, 2.0, 2.0, 0.0, 2.0, 2.0, 2.0, 0.0]
    );
}

proptest! {
    /// In a chain of nodes, each path's delay is the sum of its link delays.
    #[test]
    fn path_delay_is_sum_of_links(delays in prop::collection::vec((0u32..500, 0u32..500), 1..8)) {
        let nodes: Vec<String> = (0..=delays.len()).map(|n| format!("n{n}: {{}}")).collect();
        let links = delays.iter().enumerate().map(|(n, (there, back))| format!(
            "  - {{endpoints: ['n{n}:r', 'n{}:l'], netem: [{{delay: {there}ms}}, {{delay: {back}ms}}]}}\n", n + 1
        ));
        let text = format!("topology:\n  nodes: {{{}}}\n  links:\n{}", nodes.join(", "), links.collect::<String>());
        let matrix = read_paths(&text).unwrap().matrix;
        for from in 0..=delays.len() {
            for to in from..=delays.len() {
                let there: u32 = delays[from..to].iter().map(|(there, _)| there).sum();
                let back: u32 = delays[from..to].iter().map(|(_, back)| back).sum();
                prop_assert_eq!(matrix.delay(from, to), Delay::from_millis(there.into()));
                prop_assert_eq!(matrix.delay(to, from), Delay::from_millis(back.into()));
            }
        }
    }
}

fn lab(command: &str, netem: &str) -> Result<TopologyPaths, String> {
    read_paths(&format!(
        "topology:\n  nodes:\n    a:\n      exec: [{command}]\n    b:\n    c:\n  links:\n    \
             - {{endpoints: [b:e2, c:e1], netem: [{{delay: 5ms}}, {{}}]}}\n    - {{endpoints: [a:e1, b:e1]{netem}}}\n"
    ))
}

#[test]
fn reports_traffic_shaping_commands() {
    let tc = "tc qdisc add dev e1 root netem delay 50ms";
    let error = lab(tc, "").unwrap_err();
    assert!(
        error.starts_with("t:4: this command shapes traffic"),
        "{error}"
    );
    let stated = lab(tc, ", netem: [{delay: 50ms}, {}]").unwrap();
    assert!(stated.matrix.remarks()[0].contains("ignored the traffic shaping command in line 4"));
    let plain = lab("ip link set e1 up", "").unwrap();
    assert_eq!(plain.matrix.remarks(), [""; 0]);
}
