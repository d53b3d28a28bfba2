//! Describes the paths and links that `longhaul set` has overridden.

use serde_json::{Value, json};

use longhaul_agent::intent::NodeIntent;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::PathOverride;
use longhaul_shaping::{PathImpairments, Row, Topology};

/// Maximum number of paths printed individually.
const SHOWN_PATHS: usize = 12;

/// Returns `true` if a path has changed, other than by the settings of the links on its route.
pub(super) fn is_visible(path: &PathOverride) -> bool {
    match path.now.all.route {
        Some(_) => describe(&path.now) != describe(&path.before),
        None => path.now != path.before,
    }
}

/// A direction of a link overridden with `longhaul set`.
#[derive(serde::Serialize)]
pub(super) struct LinkOverride {
    link: String,
    from: String,
    to: String,
    does: String,
    did: String,
}

impl LinkOverride {
    /// Returns the directions that differ between two states of the links.
    pub(super) fn between([before, now]: [&Topology; 2]) -> Vec<Self> {
        let hops = before.hops.iter().zip(&now.hops);
        let all = hops.map(|(before, now)| Self {
            link: now.link.clone(),
            from: now.from.clone(),
            to: now.to.clone(),
            does: now.settings(),
            did: before.settings(),
        });
        all.filter(|link| link.does != link.did).collect()
    }

    /// Formats the change, as in `link atlantic (eu → us)  40ms, failed (before: 40ms)`.
    pub(super) fn line(&self) -> String {
        let Self {
            link,
            from,
            to,
            does,
            did,
        } = self;
        format!("link {link} ({from} → {to})  {does} (before: {did})")
    }
}

/// A downlink overridden with `longhaul set`.
pub(super) struct DownlinkOverride {
    node: NodeName,
    before: String,
    now: String,
}

impl DownlinkOverride {
    /// Returns how a node's downlink differs between the impairments `before` and `now`, or `None`
    /// if it is the same.
    pub(super) fn between(node: &Node, before: &Row, now: &Row) -> Option<Self> {
        let [before, now] = [before, now].map(|row| match &row.downlink {
            Some(downlink) => downlink.link.to_string(),
            None => "none".to_owned(),
        });
        (before != now).then(|| Self {
            node: node.name.clone(),
            before,
            now,
        })
    }

    /// Formats the change, as in `n1: downlink 1gbit queue 100ms (before: none)`.
    pub(super) fn line(&self) -> String {
        format!(
            "{}: downlink {} (before: {})",
            self.node, self.now, self.before
        )
    }

    pub(super) fn document(&self) -> Value {
        json!({ "node": self.node, "does": self.now, "did": self.before })
    }
}

/// Formats one line per overridden path, as in `n1 → n2  60ms loss 1% (before: 10ms)`.
pub(super) fn lines(paths: &[PathOverride], nodes: &[Node]) -> Vec<String> {
    let mut lines: Vec<String> = paths
        .iter()
        .take(SHOWN_PATHS)
        .map(|path| {
            let from = &nodes[path.from].name;
            let to = &nodes[path.to].name;
            let [now, before] = [&path.now, &path.before].map(describe);
            format!("{from} → {to}  {now} (before: {before})")
        })
        .collect();
    if paths.len() > SHOWN_PATHS {
        lines.push(format!("and {} more paths", paths.len() - SHOWN_PATHS));
    }
    lines
}

/// Formats the impairments of a path and of its individual services, as in `60ms loss 1%, tcp:80
/// 5ms`.
pub(super) fn describe(intent: &PathImpairments) -> String {
    let mut parts = vec![intent.all.to_string()];
    parts.extend(
        intent
            .ports
            .iter()
            .map(|(service, impairment)| format!("{service} {impairment}")),
    );
    parts.join(", ")
}

/// Returns an overridden path as JSON.
pub(super) fn document(path: &PathOverride, nodes: &[Node]) -> Value {
    json!({
        "from": nodes[path.from].name,
        "to": nodes[path.to].name,
        "delay_ms": path.now.all.delay.as_millis_f64(),
        "does": describe(&path.now),
        "did": describe(&path.before),
    })
}

/// Returns a line for each path whose access links are slower than its own rate. `rows` are those
/// before and after the change.
pub(super) fn rates_in_effect(
    paths: &[PathOverride],
    nodes: &[Node],
    intents: &[(NodeIntent, NodeIntent)],
) -> Vec<String> {
    let lines = paths.iter().filter_map(|path| {
        let [from, to] = [path.from, path.to].map(|node| &nodes[node].name);
        let uplink = path.now.all.uplink.map(|link| (link.rate, "up", from));
        let (_, receiver) = &intents[path.to];
        let downlink = receiver
            .row()
            .downlink
            .as_ref()
            .map(|own| (own.link.rate, "down", to));
        let (rate, direction, node) = uplink.into_iter().chain(downlink).min()?;

        let services = path.now.ports.iter().map(|(_, impairment)| impairment);
        let stated = services
            .chain([&path.now.all])
            .filter_map(|own| own.rate)
            .min();
        stated.is_none_or(|stated| stated > rate).then(|| {
            format!(
                "{from} → {to}  {rate} in effect, from the {direction}link of {node}; change it \
                 with --{direction}"
            )
        })
    });
    lines.take(SHOWN_PATHS).collect()
}
