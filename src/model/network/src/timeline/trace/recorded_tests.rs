//! Tests of traces as tools record them, over the bases that impairment files give.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use super::*;
use crate::intended::IntendedNetwork;
use crate::timeline::{TableTimeline, Timeline, TimelineBuilder, TraceBaseline, parse_deliveries};
use longhaul_core::topology::Node;
use longhaul_formats::ReadOptions;
use longhaul_shaping::{LossModel, Row};

/// Returns a network of `a` and `b`, 20 ms apart.
fn network(rules: &str) -> IntendedNetwork {
    let text = format!(
        "apiVersion: longhaul/v1\nregions: {{r: [a, b]}}\ndelays: {{r: {{r: 20ms}}}}\n{rules}"
    );
    IntendedNetwork::load(Path::new("n.yaml"), ReadOptions::default(), |_| {
        Ok(text.clone().into())
    })
    .unwrap()
}

fn parse(text: &str) -> Trace {
    parse_trace_with("t.csv", text, Some(RttSplit::Halves)).unwrap()
}

fn replay(trace: &Trace, base: &IntendedNetwork) -> Result<Timeline, TraceError> {
    let names = base.matrix().names().to_vec();
    Timeline::from_trace_over(names, trace, &TraceBaseline::from_intended(base))
}

/// Describes the path from node `from` in each step.
fn steps(trace: &Trace, rules: &str, from: usize) -> Vec<String> {
    let timeline = replay(trace, &network(rules)).unwrap();
    (0..timeline.steps().len())
        .map(|step| timeline.path(step, from, 1 - from).to_string())
        .collect()
}

fn ends() -> [NodeName; 2] {
    ["a", "b"].map(|name| name.parse().unwrap())
}

#[test]
fn a_trace_equals_a_rule_below_those_of_services() {
    const BASE: &str = "seed: 3
nodes: {a: {up: 5mbit, down: DOWN, queue: 30ms}, b: {networks: [192.0.2.0/24]}}
defaults: {burstLength: 5, jitter: 1ms, distribution: normal, queue: 40ms, except: [icmp]}
paths:
- {from: a, to: b, FIELDS}
- {service: 'udp:1', delay: +5ms}
- {service: 'udp:2', delay: 20ms, loss: 0%}
- {service: 'udp:3', rate: 1mbit, burstLength: 2, duplicate: 9%}";
    let nodes = [1, 2].map(|host| Node {
        name: ends()[usize::from(host) - 1].clone(),
        ipv4: Some([10, 0, 0, host].into()),
        ipv6: None,
        networks: Vec::new(),
    });
    let base = network(
        &BASE
            .replace("DOWN", "9mbit")
            .replace("FIELDS", "delay: +0ms"),
    );
    for (field, value) in [
        ("delay", "50ms"),
        ("jitter", "3ms"),
        ("loss", "10%"),
        ("rate", "2mbit"),
        ("duplicate", "1%"),
    ] {
        let trace = parse(&format!(
            "time,from,to,{field},node,down\n1,a,b,{value}\n1,,,,a,7mbit\n"
        ));
        let expected = network(
            &BASE
                .replace("DOWN", "7mbit")
                .replace("FIELDS", &format!("{field}: {value}")),
        );
        let timeline = replay(&trace, &base).unwrap();
        for node in 0..2 {
            let changes = timeline.rows_of(&nodes, node);
            let first = changes[0].on(&Row::default());
            assert_eq!(first, base.to_rows(&nodes)[node], "{field}");
            let second = changes[1].on(&first);
            let wanted = &expected.to_rows(&nodes)[node];
            assert_eq!(
                second.to_node(&nodes[1 - node]),
                wanted.to_node(&nodes[1 - node]),
                "{field}"
            );
            assert_eq!(second.downlink, wanted.downlink);
        }
        let tables = TableTimeline::from_changes(base.clone(), String::new(), timeline);
        assert_eq!(
            tables.table(1).unwrap().1.to_network(),
            expected.to_network(),
            "{field}"
        );

        let reversed = replay(&trace, &base.in_order(&[1, 0]).unwrap()).unwrap();
        assert_eq!(
            reversed.intent(1).paths[2],
            expected.path_intent(0, 1),
            "{field}"
        );
    }
}

#[test]
fn steps_of_files_have_the_network_of_their_file() {
    let files = [
        "nodes: {a: {down: 1mbit}}\npaths: [{service: udp, loss: 1%}]",
        "",
        "defaults: {loss: 2%}",
    ]
    .map(|rules| network(rules).to_network());
    let mut builder = TimelineBuilder::new(ends().to_vec());
    for (second, file) in (0..).zip(&files) {
        builder
            .add_intent(Span::from_secs(second), String::new(), file.clone())
            .unwrap();
    }
    let timeline = builder.finish().unwrap();
    assert_eq!([0, 1, 2].map(|step| timeline.intent(step)), files);
    assert_eq!(timeline.updates().nth(1).unwrap().downlinks, [(0, None)]);
}

#[test]
fn loss_keeps_the_bursts_of_the_base() {
    for model in [
        "loss: 5%, burstLength: 5",
        "bursts: {toBad: 1%, toGood: 20%, badLoss: 80%, goodLoss: 1%}",
        "states: {p13: 1%, p31: 20%, p32: 10%, p23: 50%, p14: 1%}",
    ] {
        let base = network(&format!("defaults: {{{model}}}"));
        for percent in [0, 1, 10, 80, 95, 100] {
            let trace = parse(&format!("time,from,to,loss\n0,a,b,{percent}%\n"));
            let path = replay(&trace, &base).unwrap().path(0, 0, 1);
            assert!(
                (path.expected_loss() * 100.0 - f64::from(percent)).abs() < 0.01,
                "{percent}: {path}"
            );
            let recovery = match path.loss {
                LossModel::Gilbert(model) => Some(model.to_good),
                LossModel::States(model) => Some(model.p31),
                _ => None,
            };
            assert!(percent != 10 || recovery == "20%".parse().ok(), "{path}");
        }
    }
}

#[test]
fn missing_samples_keep_the_previous_value() {
    let trace = parse(
        "time,from,to,delay,loss,rate_mbit\n2,a,b,,null,NaN\n0,a,b,NA,NA,NA\n1,a,b,30,1%,2\n3,a,b,30,,\n4,a,b,30,,none\n",
    );
    assert_eq!(
        steps(&trace, "defaults: {rate: 9mbit}", 0),
        [
            "20ms rate 9mbit",
            "30ms loss 1% rate 2mbit",
            "30ms loss 1% rate 2mbit",
            "30ms rate 2mbit",
            "30ms"
        ]
    );
    assert_eq!(
        trace.notes()[2],
        "column `rate_mbit` has missing samples on 2 of its lines, starting at line 2; the previous value is kept"
    );

    let trace = parse("time,node,up\n0,a,1mbit\n1,a,NaN\n2,a,\n3,a,none\n");
    assert_eq!(
        steps(&trace, "", 0)[1..],
        [
            "20ms uplink 1mbit queue 100ms",
            "20ms uplink 1mbit queue 100ms",
            "20ms"
        ]
    );
    assert_eq!(trace.notes().len(), 1);
}

#[test]
fn a_rate_of_zero_is_an_outage() {
    let trace = parse("time,from,to,rate,corrupt,node,up,down_kbit\n0,a,b,0,1%\n0,,,,,a,0.0,0\n");
    let network = replay(&trace, &network("")).unwrap().intent(0);
    assert_eq!(
        network.paths[1].all.to_string(),
        "20ms corrupt 1% rate 0bit uplink 0bit queue 100ms"
    );
    assert_eq!(network.downlinks[&0].rate.bits_per_second(), 0);
}

#[test]
fn each_access_link_keeps_its_queue() {
    let mut base =
        TraceBaseline::from_intended(&network("nodes: {a: {up: 1mbit, down: 1mbit, queue: 5ms}}"));
    base.network.downlinks.get_mut(&0).unwrap().queue = QueueConfig::packets(7);
    let trace = parse("time,node,up,down\n0,a,2mbit,3kbit\n");
    let network = Timeline::from_trace_over(ends().to_vec(), &trace, &base)
        .unwrap()
        .intent(0);
    assert_eq!(
        network.paths[1].all.to_string(),
        "20ms uplink 2mbit queue 5ms"
    );
    assert_eq!(network.downlinks[&0].to_string(), "3kbit queue 7");
}

#[test]
fn round_trips_are_split_between_both_directions() {
    for (text, there, back) in [
        (
            "time,from,to,rtt_us,loss\n0,a,b,60000,1%\n",
            "30ms loss 1%",
            "30ms",
        ),
        (
            "# kind: rtt\ntime,from,to,delay\n0,a,b,60\n0,b,a,80\n",
            "30ms",
            "40ms",
        ),
        ("# RTT (us)\ntime,from,to,delay\n0,a,b,6000\n", "3ms", "3ms"),
        ("time,from,to,delay\n0,a,b,60\n", "60ms", "20ms"),
        (
            "time,from,to,rtt,mdev\n0,a,b,60,1.414214\n",
            "30ms jitter 1ms normal",
            "30ms jitter 1ms normal",
        ),
    ] {
        assert_eq!(
            [0, 1].map(|from| steps(&parse(text), "", from)),
            [[there], [back]],
            "{text}"
        );
    }
}

#[test]
fn remarks_and_counts_with_a_zero_fraction_are_accepted() {
    let trace = parse("time,from,to,queue,reorder,gap,remarks\n0,a,b,1500.0,1%,3.0,in a tunnel\n");
    assert_eq!(
        steps(&trace, "defaults: {rate: 1mbit}", 0),
        ["20ms reorder 1% gap 3 rate 1mbit queue 1500"]
    );
    assert_eq!(trace.notes(), ["ignored columns: `remarks`"]);
    assert!(parse_trace("t", "time,from,to,queue\n0,a,b,1500.5\n").is_err());
}

#[test]
fn delays_play_beside_deliveries() {
    let delays = parse("time_ms,from,to,delay\n0,a,b,10\n150,a,b,80\n");
    let mut averaged = delays.clone();
    let deliveries = parse_deliveries("d", "100\n150\n200\n\n").unwrap();
    averaged.add_rates(&ends(), &deliveries, delays.length());
    assert_eq!(
        steps(&averaged, "", 0),
        [
            "10ms rate 120kbit",
            "10ms rate 240kbit",
            "80ms rate 240kbit",
            "80ms rate 120kbit"
        ]
    );

    let times = DeliveryTimes::new(&[100], 1).unwrap();
    let mut exact = delays.clone();
    exact.add_deliveries(ends(), times.clone(), delays.length());
    let base = network("paths: [{service: udp, loss: 1%}]");
    let path = &replay(&exact, &base).unwrap().intent(1).paths[1];
    assert_eq!(path.all.delay.to_string(), "80ms");
    assert_eq!(path.all.deliveries, Some(times.clone()));
    assert_eq!(path.ports[0].1.clone().with_loss(LossModel::None), path.all);

    let mut rates = parse("time,from,to,rate\n1,a,b,1mbit\n");
    rates.add_deliveries(ends(), times, delays.length());
    assert!(matches!(
        *replay(&rates, &base).unwrap_err().problem,
        TraceErrorKind::TwoRates
    ));
}
