//! Tests that a line of a trace means the same for a link as for a path.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use super::*;
use crate::intended::IntendedNetwork;
use crate::timeline::{Timeline, TraceBaseline};
use longhaul_formats::ReadOptions;

/// Describes the direction from `a` to `b` in each step of a trace over a network.
fn steps(network: &str, trace: &str) -> Vec<String> {
    let text = format!("apiVersion: longhaul/v1\n{network}");
    let read = |_: &Path| Ok(text.clone().into());
    let base = IntendedNetwork::load(Path::new("n.yaml"), ReadOptions::default(), read).unwrap();
    let split = trace.contains("rtt").then_some(RttSplit::Halves);
    let trace = parse_trace_with("t.csv", trace, split).unwrap();
    let names = base.matrix().names().to_vec();
    let baseline = TraceBaseline::from_intended(&base);
    let timeline = Timeline::from_trace_over(names, &trace, &baseline).unwrap();
    let b = timeline
        .names()
        .iter()
        .position(|name| name.as_str() == "b")
        .unwrap();
    let describe = |step| {
        let path = timeline.path(step, 0, b);
        let mut own = match &path.route {
            Some(route) if route.hops.is_empty() => return route.to_string(),
            Some(route) => route.hops[0].impairment.clone(),
            None => path.clone(),
        };
        // Only links keep the order by default, and name their default queue.
        (own.keep_order, own.queue) = (None, None);
        own.to_string()
    };
    (0..timeline.steps().len()).map(describe).collect()
}

#[test]
fn links_and_paths_read_cells_alike() {
    const FIELDS: &str = "delay: 20ms, loss: 2%, burstLength: 4, rate: 5mbit";
    let path = format!("regions: {{r: [a, b]}}\ndelays: {{r: {{r: 1ms}}}}\ndefaults: {{{FIELDS}}}");
    let link = format!("links: {{ab: {{between: [a, b], {FIELDS}}}}}");
    for (columns, lines) in [
        ("delay_us", ["30000", "NaN", "40000"]),
        ("rtt", ["100", "", "60"]),
        ("rtt,std", ["100,4", "100,NaN", "100,0"]),
        ("delay,std", ["30,2", "30,?", "30,3"]),
        ("loss", ["5%", "null", "0"]),
        ("bandwidth_mbps", ["2", "0", "none"]),
    ] {
        let trace = |header: &str, names: &str| {
            let lines = (1..)
                .zip(lines)
                .map(|(time, cells)| format!("{time},{names},{cells}"));
            format!(
                "time,{header},{columns}\n{}\n",
                lines.collect::<Vec<_>>().join("\n")
            )
        };
        let on_path = steps(&path, &trace("from,to", "a,b"));
        assert_eq!(steps(&link, &trace("link", "ab")), on_path, "{columns}");
    }
}

#[test]
fn failed_router_keeps_its_links_down() {
    let network = "routers: [r]\nlinks:\n  ar: {between: [a, r], delay: 5ms}\n  \
                   rb: {between: [r, b], delay: 5ms}";
    let trace = "time,node,link,state\n0,r,,up\n1,r,,failed\n2,,ar,failed\n3,r,,up\n4,,ar,up\n";
    let steps = steps(network, trace);
    let is_down: Vec<bool> = steps.iter().map(|step| step.contains("without")).collect();
    assert_eq!((is_down[0], is_down[is_down.len() - 1]), (false, false));
    assert!(is_down.len() > 2 && is_down[1..is_down.len() - 1].iter().all(|down| *down));
}

#[test]
fn regions_stand_for_their_nodes() {
    let network = "regions: {r: [a, c], s: [b]}\ndelays: {r: {r: 1ms, s: 1ms}}";
    let trace = "time,from,to,delay\n0,region:r,s,7\n";
    assert_eq!(steps(network, trace), ["7ms"]);
    // A line for the direction itself wins over the other half of a round trip.
    let trace = "time,from,to,rtt\n0,s,r,50\n0,a,b,100\n";
    assert_eq!(steps(network, trace), ["50ms"]);
}
