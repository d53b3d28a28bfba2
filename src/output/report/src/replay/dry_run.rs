//! Formats the values that the steps of a timeline set, for dry runs.

use std::fmt::Write;

use serde_json::{Value, json};

use super::MAX_SHOWN_STEPS;
use longhaul_core::formats::{REPLAY_PLAN, WithFormat};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Rate, Span};
use longhaul_network::timeline::{PathUpdate, StepUpdate, Timeline, write_moment};
use longhaul_shaping::{AccessLink, Impairment};

/// Lists the first changes of anything but the delay of a path. The text is empty if there are
/// none.
pub fn plan_details(timeline: &Timeline) -> String {
    let mut lines = timeline
        .steps()
        .iter()
        .zip(timeline.updates())
        .flat_map(|(step, update)| {
            let lines = describe(timeline.names(), &update).into_iter();
            lines.map(|line| (step.at, line))
        });
    let mut text = String::new();
    for (at, line) in lines.by_ref().take(MAX_SHOWN_STEPS) {
        if text.is_empty() {
            text.push_str("other impairments:\n");
        }
        let _ = writeln!(text, "  +{:7} {line}", write_moment(at));
    }
    if lines.next().is_some() {
        text.push_str("  and more; --json lists all changes\n");
    }
    text
}

fn describe(names: &[NodeName], update: &StepUpdate) -> Vec<String> {
    let hops = update.links.iter();
    let mut lines: Vec<String> = hops
        .map(|hop| format!("link {hop}  {}", hop.settings()))
        .collect();
    for PathUpdate {
        from,
        to,
        before,
        after,
        ..
    } in &update.paths
    {
        let mut delayed = before.clone();
        delayed.all.delay = after.all.delay;
        // A change of a link on the route has a line of its own.
        let [old, new] =
            [before, after].map(|path| path.all.route.as_ref().map(ToString::to_string));
        if old == new {
            delayed.all.route.clone_from(&after.all.route);
        }
        if delayed == *after {
            continue;
        }
        let ends = format!("{} → {}", names[*from], names[*to]);
        let outage = if after.all.has_outage() {
            " (outage)"
        } else {
            ""
        };
        lines.push(format!("{ends}  {}{outage}", after.all));
        for (ports, impairment) in &after.ports {
            lines.push(format!("{ends}  {ports}: {impairment}"));
        }
        for service in &after.except {
            lines.push(format!("{ends}  {service}: not impaired"));
        }
    }
    for (node, link) in &update.downlinks {
        let link = link.map_or("none".to_owned(), |link| link.to_string());
        lines.push(format!("{}: downlink {link}", names[*node]));
    }
    lines
}

/// Formats every step as JSON, with the paths and downlinks that it changes.
pub fn plan_json(timeline: &Timeline) -> String {
    let names = timeline.names();
    let mut steps = Vec::new();
    for (step, update) in timeline.steps().iter().zip(timeline.updates()) {
        let paths: Value = update
            .paths
            .iter()
            .map(|path| path_json(names, path))
            .collect();
        let downlinks: Value = update
            .downlinks
            .iter()
            .map(|(node, link)| (names[*node].as_str(), link.map(link_json)))
            .collect();
        let links = update.links.iter().map(
            |hop| json!({"link": hop.link, "from": hop.from, "to": hop.to, "does": hop.settings()}),
        );
        let links: Vec<Value> = links.collect();
        steps.push(json!({
            "step": steps.len() + 1,
            "at_ms": step.at.as_millis_f64(),
            "name": step.name,
            "paths": paths,
            "downlinks": downlinks,
        }));
        if let Some(step) = steps.last_mut().filter(|_| !links.is_empty()) {
            step["links"] = links.into();
        }
    }
    let mut document = json!({"nodes": names, "end_ms": timeline.end().map(Span::as_millis_f64)});
    document["steps"] = steps.into();
    WithFormat {
        format: REPLAY_PLAN,
        document,
    }
    .to_json()
}

fn path_json(names: &[NodeName], path: &PathUpdate) -> Value {
    let intent = &path.after;
    let mut value = impairment_json(&intent.all);
    value["from"] = json!(names[path.from]);
    value["to"] = json!(names[path.to]);
    value["uplink"] = intent.all.uplink.map(link_json).into();
    value["services"] = intent
        .ports
        .iter()
        .map(|(service, impairment)| (service.to_string(), impairment_json(impairment)))
        .collect();
    value["except"] = intent.except.iter().map(ToString::to_string).collect();
    value
}

fn impairment_json(impairment: &Impairment) -> Value {
    json!({
        "delay_ms": impairment.delay.as_millis_f64(),
        "jitter_ms": impairment.jitter.span.as_millis_f64(),
        "loss": impairment.collapsed().expected_loss(),
        "rate_bps": impairment.rate.map(Rate::bits_per_second),
        "queue": impairment.queue.map(|queue| queue.to_string()),
        "description": impairment.to_string(),
    })
}

fn link_json(link: AccessLink) -> Value {
    json!({"rate_bps": link.rate.bits_per_second(), "queue": link.queue.to_string()})
}
