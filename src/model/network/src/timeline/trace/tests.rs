//! Tests of trace parsing and its errors, and of replays against a brute-force model.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::timeline::{Timeline, TraceBaseline, parse_deliveries, write_moment};
use longhaul_core::topology::Node;
use longhaul_core::units::Delay;
use longhaul_harness::messages::assert_message;
use longhaul_shaping::{AccessLink, Row};

fn describe(text: &str) -> Result<Vec<String>, String> {
    let trace = parse_trace("t.csv", text).map_err(|error| error.to_string())?;
    let names = trace.names();
    Timeline::from_trace(names, &trace).map_err(|error| error.to_string())?;
    Ok(trace
        .entries()
        .iter()
        .map(|entry| {
            let at = write_moment(entry.at);
            format!("{at} {}>{} {}", entry.from, entry.to, entry.does)
        })
        .collect())
}

#[test]
fn accepts_all_unit_notations() {
    for text in [
        "time,from,to,delay\n0,a,b,20\n1.5,a,b,30\n",
        "# unit: us\ntime;from;to;delay\n0;a;b;20000\n1500ms;a;b;30ms\n",
        "# unit = us\ntime,from,to,delay\n0,a,b,20000\n1.5,a,b,30000\n",
        "# delays, us\ntime,from,to,delay\n0,a,b,20000\n1.5,a,b,30000\n",
        "# decimal = comma\ntime;from;to;delay\n0;a;b;20,000\n1,500;a;b;30,000\n",
        "#time,from,to,delay\n0,a,b,20\n#1,a,b,99\n1.5,a,b,30\n",
        "time|src_node|dst_node|one-way delay [µs]\n0|a|b|20000\n1.5|a|b|30000\n",
        "time_ms,from,to,delay_s\n\n# later\n1500,a,b,0.03\n0,a,b,0.02\n",
        "TIME (ms),FROM,TO,DELAY (us)\r\n0,\"a\",b,20000\r\n1500,a,b,30000\r\n",
        "# start: 1700000000\nto,from,time,delay\nb,a,1700000000,20\nb,a,1700000001.5,30\n",
        "# start: 2023-11-14T22:13:20Z\ntime,from,to,delay\n1700000000,a,b,20\n1700000001.5,a,b,30\n",
        "time,from,to,delay,\n,,,,\n0,a,b,20,\n1.5,a,b,30,\n,,,,\n",
        "sep=;\ntime;from;to;delay\n0,0;a;b;20,0\n1,5;a;b;3E+1\n",
        "Paths of Monday (us);;;\ntime;src;dst;latency\n0;a;b;20.000,0\n1,5;a;b;30.000,0\n",
        ",timestamp,source,target,delay\n0,1700000000000,a,b,20\n1,1700000001500,a,b,30\n",
        "time,from,to,delay\n2026-11-21 10:00:01.5,a,b,30\n2026-11-21 10:00:00,a,**b**,20\n",
    ] {
        let found = describe(text).unwrap();
        assert_eq!(found, ["0s a>b 20ms", "1.5s a>b 30ms"], "{text}");
    }
    for (text, expected) in [
        (
            "time,from,to,delay,jitter,loss,rate\n0,a,b,20,1,0.5%,10mbit\n",
            "jitter 1ms uniform loss 0.5% rate 10mbit",
        ),
        (
            "rate (Mbit/s);loss_pct;time;from;to;delay\n10;0,5;0;a;b;20\n",
            "loss 0.5% rate 10mbit",
        ),
        (
            "time,from,to,delay,bandwidth_mbps,loss,jitter\n0,a,b,20,10,0,0.0\n",
            "rate 10mbit",
        ),
        (
            "time,from,to,delay,bitrate,packet loss (%)\n0,a,b,20,10 Mbit/s,0\n",
            "rate 10mbit",
        ),
        (
            "time,from,to,delay,Throughput (kbit/s)\n0,a,b,20,10000\n",
            "rate 10mbit",
        ),
    ] {
        let found = describe(text).unwrap();
        assert_eq!(found, [format!("0s a>b 20ms {expected}")], "{text}");
    }
}

#[test]
fn trailing_cells_are_optional() {
    let text = "time,from,to,delay,jitter,loss,rate\n0,a,b,20,1,0.5%,10mbit\n1,a,b,20\n";
    assert_eq!(describe(text).unwrap()[1], "1s a>b 20ms rate 10mbit");
}

#[test]
fn errors_report_location() {
    for case in [
        " => t.csv: the trace has no data after the header … add lines of the form",
        "0,a,b,20\n => t.csv:1: missing column `time` … time,from,to,delay",
        "time,from,to,delay,colour\n0,a,b,20,red\n => t.csv:1: column 5 (header): column `colour` is not supported in this file; remove it",
        "time,from,to,rtt\n0,a,b,20\n => t.csv:1: column 4 (header): `rtt` holds round-trip times … add `--split-rtt halves` to use half for each direction",
        "Ping RTT (ms),,,\ntime,from,to,delay\n0,a,b,20\n => t.csv:1: `Ping RTT (ms)` indicates round-trip times … add `--split-rtt halves`, or replace this line with `# kind: one-way`",
        "# times in ms\ntime,from,to,delay\n0,a,b,20\n => t.csv:1: `times in ms` sets the unit of the time column … remove … `time_ms`",
        "time,from,to,delay,\n0,a,b,20,us\n => t.csv:2: column 5 has no header … name the column, or remove it",
        "time,from,to,delay_ds\n0,a,b,20\n => t.csv:1: column 4 (header): unknown word `ds` in the label `delay_ds` … use only the quantity and its unit, such as `delay_ms`",
        "time,from,to,delay\n0,Paris,b,20\n1,paris,b,20\n => t.csv:3: column 2 (from): node name `paris` is too similar to `Paris` in line 2 … spell both the same",
        "time,from,to,delay\n10:00:00,a,b,1\n => t.csv:2: column 1 (time): `10:00:00` … not a time … 2026-11-21T10:00:00Z",
        "time,from,to,delay\n1700000000,a,b,1\n5,a,b,1\n => t.csv:3: this timestamp is relative to the start, but the one in \
         line 2 is absolute; use the same format for all timestamps",
        "time,from,to,delay\n40000000,a,b,1\n => t.csv:2: `40000000s` is more than 366 days after the start … times count from the start",
        "time,from,to,delay\n0,a,b,1\n# unit: us\n => t.csv:3: `unit: us` comes after the last line of data; move it \
         to the top of the file",
        "time,from,to\n0,a,b\n => t.csv:1: missing column `delay` … time,from,to,delay",
        "time,time,to,delay\n0,0,b,1\n => t.csv:1: column 2 (header): column `time` means the same as column 1; remove one",
        "time,from,to,delay\n0,a,b\n => t.csv:2: the line has 3 fields, but the header has 4",
        "time,from,to,delay\n# x\nsoon,a,b,20\n => t.csv:3: column 1 (time): `soon` … not a time … 300ms",
        "time,from,to,delay\n0,a,b,twenty\n => t.csv:2: column 4 (delay): `twenty` … not a duration … 20ms",
        "time,from,to,delay\n0,a,b,-2\n => t.csv:2: column 4 (delay): `-2` is negative",
        "time,from,to,delay\n0,a,b,60001\n => t.csv:2: column 4 (delay): `60001` exceeds the maximum path delay \
         of 60s",
        "time,from,to,delay\n#VALUE!,a,b,500\n10,a,b,20\n => t.csv:2: column 1 (time): `#VALUE!` … not a time … 300ms",
        "time,from,to,delay\n0,#REF!,b,500\n => t.csv:2: column 2 (from): `#REF!` is a spreadsheet formula error … enter the node name",
        "time,from,to,delay (ticks)\n0,a,b,500\n => t.csv:1: column 4 (header): `ticks` in `delay (ticks)` is not a \
         known unit; write ms, us, s or ns instead",
        "time,from,to,delay\n0,,b,1\n => t.csv:2: column 2 (from): a node name is empty; enter a valid name",
        "time,from,to,delay\n0,a,a,1\n => t.csv:2: column 3 (to): the path from `a` to itself cannot be impaired",
        "time,from,to,delay,loss\n0,a,b,1,5\n => t.csv:2: column 5 (loss): `5` … not a probability … 0.5%",
        "time,from,to,delay,jitter\n0,a,b,1,2\n => t.csv:2: … jitter of 2ms … delay of 1ms … lower the jitter or raise the delay",
        "time,from,to,delay\n0,a,b,1\n0,b,a,1\n0s,a,b,2\n => t.csv:4: the path from `a` to `b` already has a different value for this time in line 2; remove one",
        "time,from,to,delay,up\n0,a,b,1,1mbit\n => t.csv:1: column 5 (header): … needs the column `node` together with `up`, `down` or `queue`; add the missing column",
        "time,from,to,delay,node,up\n0,a,b,1,,1mbit\n => t.csv:2: this line has values for both a path and a node … write from,to,delay on one line",
        "time,from,to,delay,node,up\n0,a,b,1,a,1mbit\n => t.csv:2: this line has values for both a path and a node … write from,to,delay on one line",
        "time,node,down\n0,a,1bit\n => t.csv:2: column 3 (down): a rate of 1bit is below the minimum of 8bit",
        "time,node,queue\n0,a,5ms\n => t.csv:2: `queue` has no effect without `up` or `down`; add a rate limit \
         with one of them",
        "time,node,up\n0,a,1mbit\n0,a,2mbit\n => t.csv:3: node `a` already has different values for this time in line 2; remove one",
        "time,from,to,delay,queue\n0,a,b,1,5ms\n => t.csv:2: a queue needs a rate limit",
        "# start: 10\ntime,from,to,delay\n9,a,b,1\n => t.csv:3: column 1 (time): timestamp `9` is before the start at `10`",
        "# unit: min\ntime,from,to,delay\n => t.csv:1: unknown unit `min`; write ms, us, s or ns",
    ] {
        let (text, message) = case.split_once(" => ").unwrap();
        assert_message(&describe(text).unwrap_err(), message);
    }
}

#[test]
fn rejects_unknown_node() {
    let trace = parse_trace("t.csv", "time,from,to,delay\n0,a,b,1\n1,a,c,1\n").unwrap();
    let names = ["a", "b"].map(|name| name.parse().unwrap()).to_vec();
    let error = Timeline::from_trace(names, &trace).unwrap_err();
    let found = error.to_string();
    assert_eq!(found, "t.csv:3: there is no node `c`; known nodes: a, b");
}

#[test]
fn base_applies_until_first_line() {
    let names = ["a", "b"].map(|name| name.parse().unwrap()).to_vec();
    let base = [0, 7, 9, 0].map(|ms| Impairment::delay(Delay::from_millis(ms)));
    let delays = |text: &str| -> Vec<(u64, Vec<u64>)> {
        let trace = parse_trace("t.csv", text).unwrap();
        assert_eq!(trace.base(), Some("calm.csv"));
        let timeline = Timeline::from_trace_on(names.clone(), &trace, &base).unwrap();
        let mut steps = Vec::new();
        for (step, index) in timeline.steps().iter().zip(0..) {
            let network = timeline.network(index);
            let delays = network.iter().map(|path| path.delay.as_nanos() / 1_000_000);
            steps.push((step.at.as_nanos() / 1_000_000, delays.collect()));
        }
        steps
    };
    let head = "# base = calm.csv\ntime,from,to,delay\n";
    let calm = vec![0, 7, 9, 0];
    let changed = vec![0, 20, 9, 0];
    let at_once = delays(&format!("{head}0,a,b,20\n"));
    assert_eq!(at_once, [(0, changed.clone())]);
    let later = delays(&format!("{head}2,a,b,20\n"));
    assert_eq!(later, [(0, calm), (2_000, changed)]);
}

/// Returns baseline impairments for two nodes, with 10 ms, `rate` and `queue` from a to b.
fn base(rate: Option<&str>, queue: Option<&str>) -> TraceBaseline {
    let mut paths = vec![Impairment::default(); 4];
    paths[1] = Impairment::delay(Delay::from_millis(10))
        .with_rate(rate.map(|rate| rate.parse().unwrap()))
        .with_queue(queue.map(|queue| queue.parse().unwrap()));
    TraceBaseline::from_paths(paths)
}

/// Describes, for each step, the path from a to b and the downlink in a's row.
fn rows(trace: &Trace, base: &TraceBaseline) -> Result<Vec<String>, String> {
    let nodes = [("a", 1), ("b", 2)].map(|(name, host)| Node {
        name: name.parse().unwrap(),
        ipv4: Some([10, 0, 0, host].into()),
        ipv6: None,
        networks: Vec::new(),
    });
    let names = nodes.iter().map(|node| node.name.clone()).collect();
    let timeline =
        Timeline::from_trace_over(names, trace, base).map_err(|error| error.to_string())?;
    let mut row = Row::default();
    let mut steps = Vec::new();
    for change in timeline.rows_of(&nodes, 0) {
        row = change.on(&row);
        let path = row.to_node(&nodes[1]).all;
        steps.push(match &row.downlink {
            Some(downlink) => format!("{path}, down {}", downlink.link),
            None => path.to_string(),
        });
    }
    Ok(steps)
}

#[test]
fn missing_columns_keep_base_values() {
    let mut base = base(Some("1mbit"), Some("200ms"));
    base.network.paths[1].all.jitter.span = Span::from_millis(2);
    let first =
        |text: &str| rows(&parse_trace("t.csv", text).unwrap(), &base).map(|rows| rows[0].clone());
    for (columns, cells, expected) in [
        ("", "", "30ms jitter 2ms uniform rate 1mbit queue 200ms"),
        (",jitter,rate", ",,2mbit", "30ms rate 2mbit queue 200ms"),
        (",jitter,rate", ",,", "30ms rate 1mbit queue 200ms"),
        (",jitter,rate", ",,none", "30ms"),
        (",jitter,queue_ms", ",0,50", "30ms rate 1mbit queue 50ms"),
        (",jitter,queue (kB)", ",0,50", "30ms rate 1mbit queue 50kB"),
        (",jitter,queue", ",0,50", "30ms rate 1mbit queue 50"),
    ] {
        let text = format!("time,from,to,delay{columns}\n0,a,b,30{cells}\n");
        assert_eq!(first(&text).unwrap(), expected, "{text}");
    }
    let error = first("time,from,to,delay\n0,a,b,1\n").unwrap_err();
    assert!(
        error.starts_with(
            "t.csv:2: this line is invalid together with the trace's base network: a jitter of 2ms"
        ),
        "{error}"
    );
}

#[test]
fn trace_rates_get_default_queue() {
    let mut base = base(None, None);
    base.queue = "50ms".parse().ok();
    let mut deliveries = Trace::empty("t");
    let ends = ["a", "b"].map(|name| name.parse().unwrap());
    let trace = parse_deliveries("t", "100\n").unwrap();
    deliveries.add_rates(&ends, &trace, Span::from_millis(100));
    let lines = parse_trace("t.csv", "time,from,to,delay,rate\n0,a,b,10,120kbit\n").unwrap();
    for trace in [deliveries, lines] {
        assert_eq!(
            rows(&trace, &base).unwrap(),
            ["10ms rate 120kbit queue 50ms"]
        );
    }
}

#[test]
fn node_lines_change_access_links() {
    let mut base = base(None, None);
    let link = AccessLink {
        rate: "4mbit".parse().unwrap(),
        queue: "50ms".parse().unwrap(),
    };
    base.network.downlinks.insert(0, link);
    let text = "time,from,to,delay,node,up_mbit,down,queue\n1,,,,a,8,2mbit,20ms\n2,a,b,30\n3,,,,a,none,1mbit\n4,,,,a,,-\n";
    assert_eq!(
        rows(&parse_trace("t.csv", text).unwrap(), &base).unwrap(),
        [
            "10ms, down 4mbit queue 50ms",
            "10ms uplink 8mbit queue 20ms, down 2mbit queue 20ms",
            "30ms uplink 8mbit queue 20ms, down 2mbit queue 20ms",
            "30ms, down 1mbit queue 50ms",
            "30ms"
        ]
    );
    let up = parse_trace("t.csv", "time,node,up\n0,a,8mbit\n").unwrap();
    assert_eq!(
        rows(&up, &base).unwrap(),
        ["10ms uplink 8mbit queue 50ms, down 4mbit queue 50ms"]
    );
}

proptest! {
    /// Whatever the order of lines, each path follows its latest line at every instant.
    #[test]
    fn replay_matches_brute_force(
        lines in prop::collection::vec((0u64..20, 0usize..3, 1usize..3, 0u64..50), 1..40),
        shuffle in any::<u64>(),
        instants in prop::collection::vec(0u64..25_000, 1..20),
    ) {
        let mut wanted: BTreeMap<(u64, usize, usize), u64> = BTreeMap::new();
        for (second, from, further, delay) in &lines {
            wanted.entry((*second, *from, (from + further) % 3)).or_insert(*delay);
        }
        let mut rows: Vec<_> = wanted.iter().collect();
        let pivot = usize::try_from(shuffle % rows.len() as u64).unwrap();
        rows.rotate_left(pivot);
        let line = |((second, from, to), delay): (&(u64, usize, usize), &u64)| {
            format!("{second},n{},n{},{delay}\n", from + 1, to + 1)
        };
        let text = format!("time,from,to,delay\n{}", rows.into_iter().map(line).collect::<String>());
        let names: Vec<NodeName> = (1..=3).map(NodeName::numbered).collect();
        let timeline = Timeline::from_trace(names, &parse_trace("t.csv", &text).unwrap()).unwrap();
        for instant in instants {
            let in_force = timeline.switches().take_while(|switch| switch.at <= Span::from_millis(instant)).last();
            for (from, to) in (0..3).flat_map(|from| (0..3).map(move |to| (from, to))).filter(|(from, to)| from != to) {
let latest = wanted.range(..=(instant / 1_000, usize::MAX, usize::MAX)).rev().filter(|((_, f, t), _)| (*f, *t) == (from, to)).map(|(_, delay)| *delay).next();
                let found = in_force.map_or_default(|switch| timeline.path(switch.step, from, to));
                prop_assert_eq!(found.clone(), Impairment::delay(Delay::from_millis(latest.unwrap_or(0))));
                if let Some(switch) = in_force {
                    prop_assert_eq!(found, timeline.network(switch.step)[from * 3 + to].clone());
                }
            }
        }
    }

}

fn step_impairments(text: &str) -> Result<Vec<String>, String> {
    let trace = parse_trace("t.csv", text).map_err(|error| error.to_string())?;
    let timeline =
        Timeline::from_trace(trace.names(), &trace).map_err(|error| error.to_string())?;
    let paths = timeline.steps().iter().flat_map(|step| step.paths.iter());
    Ok(paths
        .map(|(_, impairment)| impairment.to_string())
        .collect())
}

#[test]
fn rule_fields_work_as_columns() {
    let text = "time;from;to;delay;loss;burst_length;keepOrder;Duplicate\n\
                0;a;b;20;20%;2,5;TRUE;0,5%\n1;a;b;30;1%;;;\n";
    assert_eq!(
        step_impairments(text).unwrap(),
        [
            "20ms loss in bursts 10% 40% 100% 0% duplicate 0.5% in order",
            "30ms loss 1%"
        ]
    );
    for (text, expected) in [
        (
            "time,from,to,delay,corrupt\n0,a,b,20,often\n",
            "t.csv:2: column 5",
        ),
        ("time,from,to,delay,gap\n0,a,b,20,3\n", "gap has no effect"),
        (
            "time,from,to,delay,corrupt\n0,a,b,20,1%\n0,a,b,20,2%\n",
            "already has a different value for this time",
        ),
    ] {
        let message = step_impairments(text).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}
